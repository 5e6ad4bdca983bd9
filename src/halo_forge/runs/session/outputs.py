"""Chooses the paths of a run's output files, and says how `halo_forge.store.ownership` recognises each of them.

`result_file` is for ``--output``, and `page_output` for ``--html``. `Outputs.declared` checks all files of a run.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge._util.privacy import without_home
from halo_forge._util.readers.files import stem
from halo_forge.advice import say
from halo_forge.errors import StoreError, UserError, quote_path
from halo_forge.results.causes.error_line import first_reason
from halo_forge.results.swe_bench import MODEL_KEY, PREDICTIONS, REPORT, instance_ids, official_folder
from halo_forge.store import JudgedSample, RunFiles
from halo_forge.store.files import ADVICE_FOR_ANY_PATH, atomic_write, is_special_file, store_errors
from halo_forge.store.lines import decode_line, intact_lines, read_lines
from halo_forge.store.ownership import Output, beside, declare, document_with, head_matches, lines_with, read_document
from halo_forge.store.record import RunRecord
from halo_forge.types import JSONObject, Outcome, Problem, Verdict

if TYPE_CHECKING:  # `report` and `compare` write files too, and need no settings of a run
    from halo_forge.runs.spec import RunSpec

_MAX_REASON_CHARS = 200  # characters, in a line of --results-jsonl
_OUR_VERDICT = re.compile(rf"passed$|timed out$|not judged: |failed: ({'|'.join(Outcome)})\b")  # see `to_human_eval`
_FOLDER_ENDINGS = ("", ".", "..")  # a path with one of these after its last slash cannot be a file
_IS_PAGE = head_matches(rb'<meta name="generator" content="halo-forge ')
_IS_RUNNING = lines_with("pace", "answers")
_IS_SAMPLES = lines_with("problem_id", "index", "text", "times")


@dataclass(frozen=True, slots=True)
class Outputs:
    """The paths of the optional output files of a run; ``None`` for a file that was not requested."""

    sample_results: Path | None  # the file of --results-jsonl
    page: Path | None  # the HTML report

    @classmethod
    def declared(cls, spec: RunSpec, result: Path, problems: Iterable[Problem] = ()) -> Outputs:
        """Check all files of the run whose result file is `result`, and return the paths of the optional ones."""
        sample_results = sample_results_output(spec, result) if spec.results_jsonl else None
        page = page_output(spec.html, result_name(result), creates=result.parent)
        official = official_outputs(result) if instance_ids(problems) else []
        declare(reads=spec.inputs, writes=[*run_outputs(result), *official, sample_results, page])
        return cls(path_of(sample_results), path_of(page))


def path_of(output: Output | None) -> Path | None:
    return None if output is None else output.path


def result_name(result: Path) -> str:
    """The name after which a run's other files are called. `Path.stem` would shorten ``qwen2.5-0.5b``."""
    return result.name.removesuffix(".json")


def run_outputs(result: Path) -> list[Output]:
    """The files of the run whose result file is `result`, with those of its later tries."""
    files = RunFiles.of(result)
    _refuse_twin(result)
    outputs = [
        _record_output(files),
        Output(result, _is_result),
        Output(files.samples, _IS_SAMPLES),
        Output(files.generated, _IS_SAMPLES),
        Output(files.cut, _IS_SAMPLES),
        Output(files.running, _IS_RUNNING),
        Output(files.steps, lines_with("problem_id", "problem_hash", "step")),
        Output(files.shelf, lines_with("problem_id", "prompt", "asked", "limits")),
        Output(files.spending, lines_with("usage", "usd")),
        Output(files.hardware, lines_with("session", "devices")),
        Output(files.pending, lines_with("run", "problems", "wanted")),
        Output(files.problems, lambda path: _is_copy_of_problems(files)),
        trackers_output(files),
        Output(files.tries, lambda path: _is_folder_of_tries(files), is_folder=True),
    ]
    with store_errors(result):
        later_tries = files.of_all_tries()
    for later in later_tries:
        outputs.append(Output(later.run, document_with("try", "feedback")))
        outputs += [Output(path, _IS_SAMPLES) for path in (later.samples, later.generated, later.cut)]
        outputs.append(Output(later.running, _IS_RUNNING))
    return outputs


def trackers_output(files: RunFiles) -> Output:
    return Output(files.trackers, lines_with("run", "tracker", "record"))


def _record_output(files: RunFiles) -> Output:
    return Output(files.run, document_with("model", "problems", "verifier"))


def _is_result(path: Path) -> bool:
    try:
        data = read_document(path)
    except ValueError:  # a copy that was cut off still starts with our first key
        return beside(_record_output(RunFiles.of(path)), head_matches(rb'\A\{\n  "total": '))(path)
    run = RunRecord.of_result(data)
    return "pass_at_k" in data and (run.is_ours or bool(run.looks))  # `decide` adds the looks


def _is_copy_of_problems(files: RunFiles) -> bool:
    """A user's problem file can have the same keys, so there also has to be a run, and no key that only users write."""
    has_run = _record_output(files).is_ours() or Output(files.samples, _IS_SAMPLES).is_ours()
    keys = next(intact_lines(files.problems, decode_line), {}).keys()
    return has_run and keys >= {"id", "prompt", "language"} and keys.isdisjoint({"solution", "expected_output"})


def _is_folder_of_tries(files: RunFiles) -> bool:
    """Whether it has the record of a try, or else nothing but reports that ``--html`` has put there."""
    contents = (path for path in files.tries.rglob("*") if not path.is_dir())
    return bool(files.of_all_tries()) or {path.is_file() and _IS_PAGE(path) for path in contents} == {True}


def _refuse_twin(result: Path) -> None:
    """The results ``v1.5`` and ``v1.5.json`` would have the same samples file, so only the first one may be made."""
    name = result_name(result)
    twin = result.parent / (f"{name}.json" if result.name == name else name)
    if result_name(twin) == name and not os.path.lexists(result) and Output(twin, _is_result).is_ours():
        shown = quote_path(str(twin))
        raise StoreError(f"{quote_path(str(result))} would share its files with {shown}; choose another [[--output]]")


def official_outputs(result: Path) -> list[Output]:
    """The files that a run writes in SWE-bench's own formats."""
    folder, record = official_folder(result), _record_output(RunFiles.of(result))
    return [
        Output(folder, beside(record), is_folder=True),
        Output(folder / PREDICTIONS, lines_with("instance_id", MODEL_KEY, "model_patch")),
        Output(folder / REPORT, document_with("total_instances", "failure_reasons")),
    ]


def safe_name(*parts: str) -> str:
    """A file name: the parts joined by dashes, with unusual characters replaced."""
    name = "".join(c if c.isalnum() or c in "._-" else "-" for c in "-".join(parts))
    return name.strip("-.") or "run"


def page_output(html: str | Path | None, name: str = "report", *, creates: Path = Path()) -> Output | None:
    """The HTML report of ``--html``, if one was requested. In a directory, it is called ``NAME.html``.

    `creates` is the folder of the command's other outputs. It counts as a directory even if it does not exist yet.
    """
    if html is None:
        return None
    if html == "":  # as from a shell variable that is not set
        raise UserError("an empty [[--html]] does not name a file; try [[--html report.html]]")

    file_name = f"{name.strip('.') or 'report'}.html"  # the folders . and .. have no name
    will_be_folder = Path(os.path.realpath(creates)).is_relative_to(os.path.realpath(html))
    page = Path(html, file_name) if will_be_folder else file_or_in_folder(str(html), file_name)
    check_writable(page.parent, say(f"[[--html {quote_path(str(html))}]]"), page.name)
    return Output(page, _IS_PAGE, say("[[--html]]"))


def validate_figures_folder(figures: str | None) -> Path | None:
    """The folder for figures, checked before the work starts; ``None`` if none were requested."""
    if figures is None:
        return None
    if figures == "":
        raise UserError("an empty [[--figures]] does not name a folder; try [[--figures figures/]]")
    folder = Path(figures)
    check_writable(folder, say(f"[[--figures {quote_path(figures)}]]"))
    from halo_forge.report.files.figures import check_installed

    check_installed()
    return folder


def write_file(path: Path, content: bytes) -> None:
    """Write a file atomically. Missing folders are created."""
    with store_errors(path, ADVICE_FOR_ANY_PATH):
        path.parent.mkdir(parents=True, exist_ok=True)
    atomic_write(path, [content])


def check_writable(folder: Path, what: str, file_name: str = "") -> None:
    """Check that `folder` and its `file_name` can be written. `what` is the start of the error message."""
    existing = next(parent for parent in (folder, *folder.absolute().parents) if os.path.lexists(parent))
    if not existing.is_dir():
        kind = "file" if os.path.exists(existing) else "broken link"
        raise UserError(what, f": {existing} is a {kind}, not a folder; choose another place")
    if not os.access(existing, os.W_OK):
        raise UserError(what, f": {existing} cannot be written to; choose another place")
    new_names = (folder / file_name).absolute().relative_to(existing.absolute()).parts
    longest = os.pathconf(existing, "PC_NAME_MAX") if hasattr(os, "pathconf") else 0  # Windows has none
    if any(len(os.fsencode(name)) > longest > 0 for name in new_names):
        raise StoreError(what, ": File name too long; choose a shorter one")


def sample_results_output(spec: RunSpec, result: Path) -> Output:
    """The file of ``--results-jsonl``: ``NAME_results.jsonl``, beside the scored samples or else beside the result."""
    named_after = result if spec.samples_file is None else Path(spec.samples_file)
    if named_after.name in ("", ".."):  # a folder of samples that is given as "." or ".."
        named_after = named_after.resolve()
    name = stem(named_after.name)
    if spec.samples_file is not None and spec.shard is not None:  # all shards read the same samples file
        name += "-" + spec.shard.replace("/", "-of-")
    file = named_after.with_name(f"{name}_results.jsonl")
    if os.path.isdir(file.parent):
        if not os.access(file.parent, os.W_OK):
            raise UserError(f"cannot write {file}; make its folder writable, or leave out [[--results-jsonl]]")
        check_writable(file.parent, say(f"[[--results-jsonl {quote_path(str(file))}]]"), file.name)
    return Output(file, _has_our_verdicts, say("[[--results-jsonl]]"), advice=say("leave out [[--results-jsonl]]"))


def _has_our_verdicts(file: Path) -> bool:
    """Other harnesses write the same keys, but word a failure differently."""
    lines = (decode_line(raw) for raw in read_lines(file) if raw.strip())
    return all("passed" in line and _OUR_VERDICT.match(line["result"]) for line in lines)


def human_eval_lines(problems: Iterable[Problem], samples: Iterable[JudgedSample]) -> Iterator[JSONObject]:
    """The lines of ``--results-jsonl`` for a model's samples, in the order of the problems."""
    lines: dict[str, dict[int, JSONObject]] = {problem.id: {} for problem in problems}
    for judged in samples:  # the store has them in the order of their verdicts
        sample = judged.sample
        lines[sample.problem_id][sample.index] = {sample.form.value: sample.text, **to_human_eval(judged.verdict)}
    for problem_id, by_index in lines.items():
        yield from ({"task_id": problem_id, **by_index[index]} for index in sorted(by_index))


def to_human_eval(verdict: Verdict) -> JSONObject:
    """A verdict as the two keys that human-eval adds to a sample's line: ``result`` as text, and ``passed``.

    ``passed`` is ``null`` if the sample could not be judged, because neither true nor false would be correct.
    """
    detail = without_home(verdict.detail)
    if verdict.outcome in (Outcome.COMPILE_ERROR, Outcome.RUNTIME_ERROR):  # their first line often says only where
        detail = first_reason(detail) or detail
    reason = detail.splitlines()[0][:_MAX_REASON_CHARS] if detail else ""
    match verdict.outcome:
        case Outcome.ACCEPTED:
            result = "passed"
        case Outcome.TIME_LIMIT:
            result = "timed out"
        case Outcome.JUDGE_ERROR:
            result = f"not judged: {reason}"
        case outcome:
            result = f"failed: {outcome.value}: {reason}".removesuffix(": ")
    return {"result": result, "passed": None if verdict.outcome is Outcome.JUDGE_ERROR else verdict.passed}


def _is_folder(user_path: str) -> bool:
    return os.path.basename(user_path) in _FOLDER_ENDINGS or os.path.isdir(user_path)


def file_or_in_folder(user_path: str, name: str) -> Path:
    """The path to write to: `user_path`, or the file `name` inside it if `user_path` is a directory."""
    return Path(user_path, name) if _is_folder(user_path) else Path(user_path)


def result_file(user_path: str | Path | None, name: str) -> Path:
    """The result file for ``--output``: ``a.json`` for ``a``, and ``a/NAME.json`` for ``a/`` or an existing directory.

    With ``-`` the JSON goes to standard output, and the files to the default path.
    """
    name = re.sub(r"\.run$", "-run", name)  # NAME.run.json is the name of a run's record
    if user_path is None or user_path == "-":
        return Path("results", f"{name}.json")
    if user_path == "":  # as from a shell variable that is not set
        raise StoreError("an empty [[--output]] does not name a file; try [[--output results/x.json]]")
    path = Path(user_path)
    if not os.path.exists(path.parent) and os.path.isdir(real_parent := os.path.realpath(path.parent)):  # "new/.."
        path = Path(real_parent, path.name)
    if os.path.basename(user_path) in _FOLDER_ENDINGS:
        return path / f"{name}.json"

    is_device = is_special_file(path)  # `declare` refuses it
    file = path if path.suffix or is_device else path.with_name(f"{path.name}.json")
    has_run = file != path and os.path.exists(f"{path}.run.json")
    # A stored run is resumed, even if a directory of the same name exists by now.
    return path / f"{name}.json" if os.path.isdir(path) and not has_run else file


def declare_named_output(spec: RunSpec) -> None:
    """Check the run's files at once if ``--output`` names its result. A default name needs the model to be open."""
    if spec.output not in (None, "-") and not _is_folder(str(spec.output)):
        Outputs.declared(spec, result_file(spec.output, "result"))
