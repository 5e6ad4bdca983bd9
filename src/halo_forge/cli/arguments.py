"""Loads the models, problems and few-shot examples that the command line names, and checks its output files.

Output files are checked before the work begins: they can be written, and replace nothing else. Downloads show a
progress bar.
"""

from __future__ import annotations

import contextlib
import json
import os
import threading
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path

from halo_forge.cli.options import SCRIPTED
from halo_forge.cli.progress import download
from halo_forge.cli.terminal import note
from halo_forge.errors import ModelError, ProblemFileError, UserError, quote_path
from halo_forge.models.base import FewShot, Sampler, SamplingSettings
from halo_forge.models.built_in import BuiltInModel, cached, fetch
from halo_forge.models.prompting import longest_answer, longest_prompt
from halo_forge.models.registry import EngineRequest, ModelSource, open_sampler
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.files import Source, open_file, read_text, stem
from halo_forge.store import JudgedSample, RunFiles
from halo_forge.store.files import atomic_write, store_errors
from halo_forge.types import JSONObject, Outcome, Verdict

_LONGEST_REASON = 200  # characters, in a line of --results-jsonl


@contextlib.contextmanager
def open_model(
    source: ModelSource,
    settings: SamplingSettings,
    problems: ProblemSet,
    cancel: threading.Event,
    concurrency: int | None,
    options: Mapping[str, str],
    chosen: Mapping[str, str],
) -> Iterator[Sampler]:
    """Yield a sampler for `problems`, and close it when the context ends."""
    if source.built_in is not None:
        source = replace(source, path=pulled(source.built_in, cancel))
    prompt, answer = (longest(problems.problems, settings) for longest in (longest_prompt, longest_answer))
    request = EngineRequest(source, settings, prompt, answer, concurrency, options, chosen)
    with contextlib.closing(open_sampler(request)) as sampler:
        why = f"{source.engine} could not" if sampler.info.engine == source.otherwise else source.why or "asked for"
        note(f"engine {sampler.info.engine} ({sampler.info.engine_version}): {why}")
        yield sampler


def trainable(source: ModelSource, cancel: threading.Event) -> Path:
    """The directory of a model's weights, fetched or unpacked if needed."""
    from halo_forge.models.dequantize import dequantized
    from halo_forge.models.hub import fetch

    if source.address is not None or source.engine == "scripted":
        raise ModelError(f"{source.name} has no weights here that could be trained; name a directory or a hub's model")
    if source.hub_id is not None:
        return fetch(source.hub_id)
    path = pulled(source.built_in, cancel) if source.built_in is not None else source.path
    assert path is not None
    return path if path.is_dir() else dequantized(path)


def load_chosen(prompts: str, limit: int | None, only: str | None) -> ProblemSet:
    """A problem set, restricted to the ids in the file `only` if that is given, one id a line."""
    problems = load_problems(prompts, limit)
    return problems if only is None else problems.only(_ids(only))


def _ids(only: str) -> list[str]:
    source = Source(f"--only {only}", ProblemFileError)
    with open_file(only, source, wanted="a file with an id a line") as stream:
        lines = read_text(stream, source).removeprefix("\ufeff").splitlines()
    return [line for line in lines if line.strip()]  # not stripped: an id may begin with a space


def pulled(model: BuiltInModel, cancel: threading.Event) -> Path:
    """The file with a built-in model's weights, downloaded with a progress bar unless it is cached."""
    if (path := cached(model)) is not None:
        return path
    with download(f"fetching {model.name} ({model.size_bytes / 1e6:.0f} MB)") as progress:
        return fetch(model, progress, cancel)


def load_few_shot(file: str | None, count: int | None, problems: ProblemSet) -> FewShot | None:
    """The few-shot examples for `problems`; ``None`` for none.

    Args:
        file: a problem file or the name of a set. Problems without a solution are skipped.
    """
    if count is not None and count < 0:
        raise UserError(f"--n-few-shot {count}: give 0 (no examples) or more")
    if file is None and count:
        raise UserError(f"--n-few-shot {count} needs the examples; add --few-shot FILE, problems with a 'solution'")
    if file is None:
        return None
    if count is None:
        raise UserError(f"--few-shot {file} needs the number of examples a problem; add --n-few-shot N")
    found = load_problems(file)
    for line in found.notes:
        note(f"note: --few-shot {file}: {line}")
    pool = tuple(problem for problem in found.problems if problem.solution is not None)
    if not pool:
        raise UserError(f"--few-shot {file}: no problem in it has a solution; add the key 'solution'")
    if len(pool) < count:
        raise UserError(f"--n-few-shot {count} is more than the {len(pool)} problems of {file} that have a solution")
    asked, shown = ({problem.language for problem in some} for some in (problems.problems, pool))
    if asked.isdisjoint(shown):
        raise UserError(
            f"--few-shot {file} is {', '.join(sorted(shown))}, and the problems are {', '.join(sorted(asked))}; "
            "take other examples, or add the key 'language' to them"
        )
    few_shot = FewShot(found.name, count, pool)
    for problem in problems.problems:
        if (got := len(few_shot.shots_for(problem))) < count:
            raise UserError(
                f"--n-few-shot {count}: problem '{problem.id}' is in {file} itself and would get {got} others; "
                "add examples, or lower it"
            )
    return few_shot if count else None


_START = 512  # bytes that are enough to recognise an HTML page


def checked_page(html: str | None, taken: Iterable[Path], name: str = "report") -> Path | None:
    """The path for the HTML report, checked before the work begins; ``None`` if no report was requested.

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
    if not _is_page(page):
        raise UserError(f"--html {quote_path(html)}: there is a file that is no HTML page; name another one")
    _check_writable(page.parent, f"--html {quote_path(html)}")
    return page


def _is_page(file: Path) -> bool:
    """Whether writing to `file` would replace nothing but an earlier HTML page."""
    try:
        with file.open("rb") as content:
            start = content.read(_START).lstrip().lower()
    except (FileNotFoundError, NotADirectoryError):
        return True
    except OSError:
        return False
    return not start or start.startswith((b"<!doctype html", b"<html"))


def checked_folder(figures: str | None) -> Path | None:
    """The folder for figures, checked before the work begins; ``None`` if none were requested."""
    if figures is None:
        return None
    folder = Path(figures)
    if folder.exists() and not folder.is_dir():
        raise UserError(f"--figures {quote_path(figures)}: not a folder; name one, and it is made where there is none")
    _check_writable(folder, f"--figures {quote_path(figures)}")
    from halo_forge.report.figures import check_installed

    check_installed()
    return folder


def write_file(path: Path, content: bytes) -> None:
    """Write a file atomically. Missing folders are created."""
    with store_errors(path):
        path.parent.mkdir(parents=True, exist_ok=True)
    atomic_write(path, [content])


def _check_writable(folder: Path, what: str) -> None:
    existing = next(parent for parent in (folder, *folder.absolute().parents) if parent.exists())
    if not existing.is_dir():
        raise UserError(f"{what}: {existing} is a file, not a folder; choose another place")
    if not os.access(existing, os.W_OK):
        raise UserError(f"{what}: {existing} cannot be written to; choose another place")


def sample_results_file(path: Path, result: Path) -> Path:
    """The file for ``--results-jsonl``, checked before the work begins.

    It is ``NAME_results.jsonl`` for ``NAME.jsonl``, ``NAME.json``, ``NAME.jsonl.gz`` or a folder ``NAME``.
    """
    file = path.with_name(f"{stem(path.name)}_results.jsonl")
    if file.resolve() in {other.resolve() for other in RunFiles.of(result).all()}:
        raise UserError(f"{file} is among the files of the result {result}; give another --output")
    if not _is_sample_results(file):
        raise UserError(f"{file} is there, and --results-jsonl did not write it; rename it, or leave out the option")
    if file.is_dir() or (file.parent.exists() and not os.access(file.parent, os.W_OK)):
        raise UserError(f"cannot write {file}; make its folder writable, or leave out --results-jsonl")
    return file


def _is_sample_results(file: Path) -> bool:
    """Whether writing to `file` would replace nothing but an earlier file of this kind."""
    if not file.is_file():
        return True
    try:
        with file.open("rb") as lines:
            line = lines.readline()
        return not line or {"result", "passed"} <= json.loads(line).keys()
    except (OSError, ValueError, AttributeError):
        return False


def write_sample_results(file: Path | None, lines: Iterable[JSONObject]) -> None:
    """Write the file atomically and print its path. Does nothing if `file` is ``None``."""
    if file is not None:
        atomic_write(file, (json.dumps(line).encode() + b"\n" for line in lines))
        note(f"results of each sample: {file}")


def lines_of_run(judged: Iterable[JudgedSample]) -> Iterator[JSONObject]:
    """The ``--results-jsonl`` lines of a run that generated its own samples."""
    for one in judged:
        sample = one.sample
        yield {"task_id": sample.problem_id, sample.form.value: sample.text, **to_human_eval(one.verdict)}


def to_human_eval(verdict: Verdict) -> JSONObject:
    """The two keys to add to a line of samples: ``result`` as text, and ``passed``.

    ``passed`` is ``null`` if the sample could not be judged, because neither true nor false would be correct.
    """
    reason = next(iter(verdict.detail.splitlines()), "")[:_LONGEST_REASON]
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


def file_or_in_folder(typed: str, name: str) -> Path:
    """The file to write: `typed`, or `name` in it if it is a directory or ends with a slash."""
    return Path(typed, name) if typed.endswith("/") or os.path.isdir(typed) else Path(typed)


def result_file(typed: str | None, name: str) -> Path:
    """The result file for ``--output``. A missing ``.json`` is added; in a directory the file is called `name`.

    With ``-`` the JSON goes to standard output, and the files to the default path.
    """
    if typed is None or typed == "-":
        return Path("results", f"{name}.json")
    path = Path(typed)
    is_device = path.exists() and not path.is_file() and not path.is_dir()  # such as /dev/null, which is refused later
    named = path if path.suffix or not path.name or is_device else path.with_name(f"{path.name}.json")
    if path.name and named.with_suffix(".run.json").exists():
        return named  # resume this run, even if a directory of the same name exists by now
    found = file_or_in_folder(typed, f"{name}.json")
    return named if found == path else found


def refuse_inputs(output: str | None, inputs: Iterable[str | None]) -> None:
    """Check that the files of a result would not overwrite a file that the command reads."""
    if output is None or output == "-":
        return
    written = {os.path.realpath(path) for path in RunFiles.of(result_file(output, "result")).all()}
    for name in inputs:
        if name is not None and os.path.realpath(read := name.removeprefix(SCRIPTED)) in written:
            raise UserError(f"--output {quote_path(output)} would replace {quote_path(read)}; choose another --output")
