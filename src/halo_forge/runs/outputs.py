"""Chooses the paths of a run's output files, and checks them before the run starts.

`result_file` is for ``--output``, `validate_report_path` for ``--html``, and `sample_results_file` for
``--results-jsonl``. A path that is not writable, or would overwrite an unrelated file, raises `UserError`.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from halo_forge._util.files import stem
from halo_forge._util.privacy import without_home
from halo_forge.errors import UserError, quote_path
from halo_forge.runs.fields import SCRIPTED
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.types import JSONObject, Outcome, Verdict

_MAX_REASON_CHARS = 200  # characters, in a line of --results-jsonl
_HEAD_BYTES = 512  # bytes that are enough to recognise an HTML page


@dataclass(frozen=True, slots=True)
class Outputs:
    """The paths of the optional output files of a run; ``None`` for a file that was not requested."""

    sample_results: Path | None  # the file of --results-jsonl
    page: Path | None  # the HTML report

    @classmethod
    def checked(cls, spec: RunSpec, result: Path) -> Outputs:
        """The checked paths of the optional outputs of the run whose result file is `result`."""
        named_after = result if spec.samples_file is None else Path(spec.samples_file)
        sample_results = sample_results_file(named_after, result) if spec.results_jsonl else None
        html = None if spec.html is None else str(spec.html)
        page = validate_report_path(html, taken=[named_after, *RunFiles.of(result).all()], name=result.stem)
        return cls(sample_results, page)


def safe_name(*parts: str) -> str:
    """A file name: the parts joined by dashes, with unusual characters replaced."""
    name = "".join(c if c.isalnum() or c in "._-" else "-" for c in "-".join(parts))
    return name.strip("-.") or "run"


def validate_report_path(html: str | None, taken: Iterable[Path], name: str = "report") -> Path | None:
    """The path for the HTML report, checked before the work starts; ``None`` if no report was requested.

    Args:
        taken: files that the report must not overwrite.
        name: the report's file name without ``.html``, if `html` is a directory.
    """
    if html is None:
        return None
    page = file_or_in_folder(html, f"{name}.html")
    if not page.name or page.is_dir():
        raise UserError(f"--html {quote_path(html)}: a directory; name a file, such as report.html")
    if page.exists() and not page.is_file():
        raise UserError(f"--html {quote_path(html)}: not a regular file; name one, such as report.html")
    if page.resolve() in {path.resolve() for path in taken}:
        raise UserError(f"--html {quote_path(html)}: a file of the results themselves; name another one")
    if not _is_missing_or_html(page):
        raise UserError(f"--html {quote_path(html)}: the existing file is not an HTML page; name another one")
    check_writable(page.parent, f"--html {quote_path(html)}")
    return page


def _is_missing_or_html(file: Path) -> bool:
    try:
        with file.open("rb") as content:
            start = content.read(_HEAD_BYTES).lstrip().lower()
    except (FileNotFoundError, NotADirectoryError):
        return True
    except OSError:
        return False
    return not start or start.startswith((b"<!doctype html", b"<html"))


def validate_figures_folder(figures: str | None) -> Path | None:
    """The folder for figures, checked before the work starts; ``None`` if none were requested."""
    if figures is None:
        return None
    folder = Path(figures)
    if folder.exists() and not folder.is_dir():
        raise UserError(f"--figures {quote_path(figures)}: not a folder; name one, and it is made where there is none")
    check_writable(folder, f"--figures {quote_path(figures)}")
    from halo_forge.report.figures import check_installed

    check_installed()
    return folder


def write_file(path: Path, content: bytes) -> None:
    """Write a file atomically. Missing folders are created."""
    with store_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
    atomic_write(path, [content])


def check_writable(folder: Path, what: str) -> None:
    """Check that `folder` can be created and written to. `what` is the start of the error message."""
    existing = next(parent for parent in (folder, *folder.absolute().parents) if parent.exists())
    if not existing.is_dir():
        raise UserError(f"{what}: {existing} is a file, not a folder; choose another place")
    if not os.access(existing, os.W_OK):
        raise UserError(f"{what}: {existing} cannot be written to; choose another place")


def sample_results_file(named_after: Path, result: Path) -> Path:
    """The file for ``--results-jsonl``, checked before the work starts.

    It is ``NAME_results.jsonl`` if `named_after` is ``NAME.jsonl``, ``NAME.json``, ``NAME.jsonl.gz`` or ``NAME/``.
    """
    file = named_after.with_name(f"{stem(named_after.name)}_results.jsonl")
    if file.resolve() in {other.resolve() for other in RunFiles.of(result).all()}:
        raise UserError(f"{file} is among the files of the result {result}; give another --output")
    if not _is_missing_or_sample_results(file):
        raise UserError(f"{file} is there, and --results-jsonl did not write it; rename it, or leave out the option")
    if file.is_dir() or (file.parent.exists() and not os.access(file.parent, os.W_OK)):
        raise UserError(f"cannot write {file}; make its folder writable, or leave out --results-jsonl")
    return file


def _is_missing_or_sample_results(file: Path) -> bool:
    if not file.is_file():
        return True
    try:
        with file.open("rb") as lines:
            line = lines.readline()
        return not line or {"result", "passed"} <= json.loads(line).keys()  # the keys of `to_human_eval`
    except (OSError, ValueError, AttributeError):
        return False


def to_human_eval(verdict: Verdict) -> JSONObject:
    """A verdict as the two keys that human-eval adds to a sample's line: ``result`` as text, and ``passed``.

    ``passed`` is ``null`` if the sample could not be judged, because neither true nor false would be correct.
    """
    first_line = verdict.detail.splitlines()[0] if verdict.detail else ""
    reason = without_home(first_line)[:_MAX_REASON_CHARS]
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
    return user_path.endswith("/") or os.path.isdir(user_path)


def file_or_in_folder(user_path: str, name: str) -> Path:
    """The path to write to: `user_path`, or the file `name` inside it if `user_path` is a directory."""
    return Path(user_path, name) if _is_folder(user_path) else Path(user_path)


def result_file(user_path: str | Path | None, name: str) -> Path:
    """The result file for ``--output``: ``a.json`` for ``a``, and ``a/NAME.json`` for ``a/`` or an existing directory.

    With ``-`` the JSON goes to standard output, and the files to the default path.
    """
    if user_path is None or user_path == "-":
        return Path("results", f"{name}.json")
    path = Path(user_path)
    is_device = path.exists() and not path.is_file() and not path.is_dir()  # such as /dev/null, which is refused later
    has_name = path.name != ""  # "." and "/" have none
    needs_extension = has_name and not path.suffix and not is_device
    file = path.with_name(f"{path.name}.json") if needs_extension else path
    if has_name and file.with_suffix(".run.json").exists():
        return file  # a run is stored there, so resume it, even if a directory of the same name exists by now
    return path / f"{name}.json" if _is_folder(str(user_path)) else file


def reject_overwriting_inputs(output: str | Path | None, inputs: Iterable[str | None]) -> None:
    """Check that the files of a result would not overwrite a file that the command reads."""
    if output is None or output == "-":
        return
    written = {os.path.realpath(path) for path in RunFiles.of(result_file(output, "result")).all()}
    input_paths = (name.removeprefix(SCRIPTED) for name in inputs if name is not None)
    for path in input_paths:
        if os.path.realpath(path) in written:
            option = f"--output {quote_path(str(output))}"
            raise UserError(f"{option} would replace {quote_path(path)}; choose another --output")
