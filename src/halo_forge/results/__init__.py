"""Computes results from judged samples, and reads results from files.

Computing: `summary` builds a `halo_forge.results.schema.Result`, and `tries` adds the later tries. `symptoms`,
`common_failure`, `idle_tests` and `caveats` find reasons why a score may not reflect the model's skill.

Reading: `find` finds result files and gives the results short, unique names. `result_file` parses a result's JSON, or a
file with one line per sample. `beside` and `records` read the samples and problems that are stored next to a result.
`raft_run` reads the summary of a RAFT run, and `unfinished` a run that has no result yet.

Nothing is written or printed here. The counts in a file are trusted: only values that would break the arithmetic are
refused.
"""

from halo_forge.results.companion_files import evidence_of
from halo_forge.results.find import load_results

__all__ = ["evidence_of", "load_results"]
