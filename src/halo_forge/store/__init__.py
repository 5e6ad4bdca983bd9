"""Stores a run on disk, so that a killed run can be resumed without losing a text or a verdict.

For the result ``x.json`` a run keeps these files:

- ``x.run.json``: the run's identity, which is the settings that determine its samples (`record`). Written first.
- ``x.pending.jsonl``: what the result will cover, for readers of an unfinished run. Removed at the end.
- ``x.generated.jsonl``: generated texts, so that no token is paid for twice. Removed at the end.
- ``x.steps.jsonl``: the steps of an agent's unfinished episodes, for the same reason. Removed at the end.
- ``x.running.jsonl``: the answers that the model is still writing, for the same reason. Removed at the end.
- ``x.cut.jsonl``: the answers that a higher token limit is to finish. Removed at the end.
- ``x.samples.jsonl``: one line for each judged sample.
- ``x.shelf.jsonl``: the answers to prompts that the user has edited since.
- ``x.spending.jsonl``: the tokens of each request to a paid model.
- ``x.hardware.jsonl``: hardware measurements, one line for each session.
- ``x.problems.jsonl``: the run's problems, for readers of the samples.
- ``x.trackers.jsonl``: what has been logged to MLflow and other trackers.
- ``x.tries/``: the later tries of samples that failed, see `halo_forge.store.tries`.
- ``x.json``: the result. Written last.

The store appends, resumes and loads. The process may be killed at any moment: everything added before is still stored,
exactly once. Two processes never write the same run.

Limits: a line is passed to the operating system at once, but it is only synced to the disk at the end. A power cut can
therefore cost the last lines, and those samples are then generated or judged again. The lock is an advisory ``flock``:
the file system has to support it, and a forked child that outlives a killed run holds it until the child ends. The
store does not know which samples a run needs or what its result contains.
"""

from halo_forge.store.files import RunFiles
from halo_forge.store.lines import GeneratedSample, JudgedSample, PhaseSpans, Times, phase_spans, read_samples_file
from halo_forge.store.resume import Scope
from halo_forge.store.run import RunStore

__all__ = [
    "GeneratedSample",
    "JudgedSample",
    "PhaseSpans",
    "RunFiles",
    "RunStore",
    "Scope",
    "Times",
    "phase_spans",
    "read_samples_file",
]
