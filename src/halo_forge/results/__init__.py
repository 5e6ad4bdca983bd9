"""Computes results from judged samples, and reads results from files. `schema` defines `Result` and its file.

Computing: `summary` builds a result, `tries` adds the later tries, and `hardware` measures memory and energy. `caveats`
finds reasons why a score may not reflect the model's skill, with `symptoms`, `common_failure` and `vacuous_tests`.

Reading: `find` finds and names result files, and `result_file` parses them. `companion_files`, `records` and
`inspecting` read the samples and problems that are stored next to a result. `raft_run` reads the summary of a RAFT run,
`swe_bench` an official report, and `unfinished` a run that has no result yet.

Nothing is written or printed here.
"""

from halo_forge.results.companion_files import evidence_of
from halo_forge.results.find import load_results

__all__ = ["evidence_of", "load_results"]
