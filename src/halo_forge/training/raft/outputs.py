"""Lists what ``sft train`` and RAFT read and write, for `halo_forge.store.ownership`."""

from __future__ import annotations

import re
from pathlib import Path

from halo_forge.models.prompts.prompt_style import choice_from_metadata
from halo_forge.models.weights.directories import short_name
from halo_forge.models.weights.gguf import read_header
from halo_forge.runs.session.outputs import official_outputs, run_outputs, trackers_output
from halo_forge.store import RunFiles
from halo_forge.store.ownership import Output, beside, document_with, lines_with, read_document
from halo_forge.training import done_marker
from halo_forge.training.job import FIGURES, JOB_FILE
from halo_forge.training.raft.plan import SPLITS, CyclePaths, RunPaths, phase_record

_IS_FIGURES = document_with("examples", "steps", "sum_lr")
_CYCLE_NAME = re.compile(r"cycle_[1-9]\d*")  # a cycle_0 would be the user's


def training_outputs(paths: CyclePaths, *, exports: bool) -> list[Output]:
    """The files of one training. Without `exports`, a GGUF file is among them only if it is ours."""
    examples = Output(paths.examples, lines_with("prompt", "answer", "problem_id", "cycle"))  # is written first
    done = Output(paths.root / done_marker.NAME, lambda path: paths.record.name in read_document(path)["files"])
    figures = Output(paths.figures, _IS_FIGURES)
    # Each of these shows that a training was here, because the user may have deleted the others.
    of_end = (done, figures, Output(paths.work / FIGURES, _IS_FIGURES))
    of_start = (examples, Output(paths.work / JOB_FILE, document_with("base", "examples", "place")), *of_end)

    def has_started(_: Path) -> bool:
        return any(record.is_ours() for record in of_start)

    def is_our_model(folder: Path) -> bool:
        return any(record.is_ours() for record in of_end) and _has_recorded_sizes(folder)

    gguf = Output(paths.gguf, lambda file: has_started(file) and _is_exported_here(paths, file))
    return [
        examples,
        Output(paths.record, _is_record),
        done,
        figures,
        Output(paths.energy, document_with("session", "devices")),
        Output(paths.log, has_started),
        Output(paths.work, has_started, is_folder=True),
        Output(paths.adapter, is_our_model, is_folder=True),
        Output(paths.final_model, is_our_model, is_folder=True),
        *([gguf] if exports or gguf.is_ours() else []),
    ]


def _is_record(file: Path) -> bool:
    is_listed = done_marker.recorded_sizes(file.parent).get(file) == file.stat().st_size  # even if it is damaged
    return is_listed or document_with("halo_forge", "training")(file)


def _has_recorded_sizes(model: Path) -> bool:
    """Whether those of a training's weights that are still in the folder `model` have kept their sizes."""
    sizes = done_marker.recorded_sizes(model.parent)
    return all(file.stat().st_size == sizes[file] for file in model.glob("*.safetensors") if file in sizes)


def _is_exported_here(paths: CyclePaths, file: Path) -> bool:
    metadata = read_header(file).values
    has_our_name = metadata.get("general.name") == short_name(paths.final_model)  # a file may record nothing else
    return has_our_name or choice_from_metadata(metadata) is not None


def phase_outputs(result: Path) -> list[Output]:
    return [*run_outputs(result), *official_outputs(result), Output(phase_record(result), lines_with("samples"))]


def raft_outputs(paths: RunPaths, *, exports: bool, cycles: int = 0) -> list[Output]:
    """The files of a RAFT run, with those of its first `cycles` and of all that exist."""
    plan = Output(paths.plan, document_with("base", "train", "cycles", "drawn"))
    outputs = [
        plan,
        *(Output(paths.ids(part), beside(plan)) for part in SPLITS),
        Output(paths.sessions, beside(plan, lines_with("started_at"))),
        Output(paths.corrected, beside(plan)),
        Output(paths.tested_before, beside(plan)),
        Output(paths.summary, beside(plan, document_with("chosen_cycle", "cycles"))),
        trackers_output(RunFiles.of(paths.summary)),
    ]
    for folder in (paths.gguf_folder, paths.greedy, paths.also, paths.base_dev.parent):
        outputs.append(Output(folder, beside(plan), is_folder=True))
    results = [paths.base_dev]
    for test in paths.tests():
        results += [test.baseline, test.final, test.sham_result]

    folders = {folder for folder in paths.root.glob("*") if _CYCLE_NAME.fullmatch(folder.name)}
    folders |= {paths.cycle(number).root for number in range(1, cycles + 1)}
    for cycle in (*map(CyclePaths, sorted(folders)), paths.sham):
        outputs.append(Output(cycle.root, beside(plan), is_folder=True))
        outputs.append(Output(cycle.selection, document_with("kept", "dropped")))
        outputs += training_outputs(cycle, exports=exports)
        results += [cycle.samples, cycle.dev]

    # Without our plan, a result with one of these names is that of another command.
    for result in results:
        for output in phase_outputs(result):
            outputs.append(Output(output.path, beside(plan, output.evidence), is_folder=output.is_folder))
    return outputs
