"""Loads the inputs that a spec names: its problems, its few-shot examples, and the file of a GGUF model."""

from __future__ import annotations

import tempfile
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge._util.readers.files import Source, open_file, read_text
from halo_forge._util.text import format_bytes
from halo_forge.advice import say
from halo_forge.errors import ModelError, ProblemFileError, UserError, pluralise
from halo_forge.host import own_command
from halo_forge.models.base import Engine, FewShot, GrowsContext, Sampler, capabilities
from halo_forge.models.built_in import MODELS, BuiltInModel, cached, fetch
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.registry import ModelSource, with_gguf_file
from halo_forge.models.weights import hub
from halo_forge.models.weights.hub_gguf import HubGGUF
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.base import load_selected
from halo_forge.problems.records.gaps import reject_infilling_problems
from halo_forge.problems.records.keys import Keys
from halo_forge.problems.registry import load_rows
from halo_forge.problems.selection import Selection
from halo_forge.problems.vacuous import with_chosen_untested_problems
from halo_forge.runs.fields import Shard
from halo_forge.runs.resuming.earlier_settings import name_for_files
from halo_forge.runs.session.dependencies import mark_unavailable
from halo_forge.runs.session.judging import in_language_of
from halo_forge.runs.session.outputs import result_file, safe_name
from halo_forge.runs.spec import RunSpec
from halo_forge.settings.problems import Problems
from halo_forge.store.record import ShardRecord
from halo_forge.types import SamplingOverrides
from halo_forge.types.events import Listener, Note, Waiting, waiting

MIN_ANSWER_TOKENS = 32  # the context must leave at least this many for the answer
_MAX_PREVIEW_BYTES = 200_000_000
_WARM_UP_PROMPT = Prompt("a test", (Message("user", "?"),), "?", sampling=SamplingOverrides(max_tokens=1))


@dataclass(frozen=True, slots=True)
class ChosenProblems:
    """The problems that were selected for a run, with the shard that they belong to.

    Attributes:
        selection: the problems of all shards.
        shard: the shard of the selection that this run covers; ``None`` if it covers all.
        shard_settings: what a result records so that ``benchmark merge`` can join it with those of the other shards.
    """

    problems: ProblemSet
    selection: ProblemSet
    shard: Shard | None
    shard_settings: ShardRecord

    def result_file(self, output: str | Path | None, subject: str) -> Path:
        """The result's file for ``--output``. By default, it is named after `subject` and the set."""
        part = [] if self.shard is None else [f"{self.shard.number}-of-{self.shard.parts}"]

        def file_for(set_name: str) -> Path:
            return result_file(output, safe_name(subject, set_name, *part))

        return file_for(name_for_files(self.selection, lambda name: [file_for(name)]))


def preview_problems(spec: RunSpec, *, needs_real_ones: bool = False) -> ChosenProblems:
    """The problems for a dry run, which fetches no gigabytes. Stored answers can't be checked against stand-ins."""
    chosen = choose_problems(spec, is_preview=True)
    if (download := chosen.problems.download) is None or not needs_real_ones:
        return chosen
    if (download.size_bytes or 0) > _MAX_PREVIEW_BYTES:
        size = f"{download.what} ({format_bytes(download.size_bytes or 0)})"
        raise UserError(
            f"this dry run needs {size}; fetch that with {own_command()} data prepare, or leave [[--dry-run]] out"
        )
    return choose_problems(spec)


def select_problems(
    source: str | Path | Sequence[Mapping[str, Any]],
    settings: Problems,
    *,
    is_preview: bool = False,
    shares_id: bool = False,
) -> ProblemSet:
    """The problems of a set, a file or a list of rows that `settings` select. Every command selects them here."""
    only, keys = read_ids(settings.only), Keys.of(settings.key, shares_id=shares_id)
    filters: dict[str, Any] = {name: getattr(settings, name) for name in ("limit", "since", "until", "shuffle")}
    if isinstance(source, str | Path):
        selected = load_problems(str(source), **filters, only=only, key=keys, is_preview=is_preview)
    else:
        selected = load_selected(partial(load_rows, source), replace(Selection.of(**filters), keys=keys), only)
    return with_chosen_untested_problems(selected)


def choose_problems(spec: RunSpec, *, is_preview: bool = False) -> ChosenProblems:
    """Load the problem set of `spec`, and apply its filters and its shard."""
    problems = select_problems(spec.prompts, spec, is_preview=is_preview, shares_id=spec.samples_file is not None)
    problems = mark_unavailable(in_language_of(spec.verifier, problems))
    if spec.policy.is_for_training:
        problems = problems.in_training()
    chosen = ChosenProblems(problems, problems, shard=None, shard_settings=ShardRecord())
    if spec.shard is not None:
        shard = Shard.parse(spec.shard)
        source = spec.prompts if isinstance(spec.prompts, str) else problems.name
        settings = ShardRecord(
            number=shard.number, count=shard.parts, prompts=source, hash=problems.hash, shuffle=spec.shuffle
        )
        chosen = ChosenProblems(problems.shard(*shard), problems, shard, settings)
    if spec.harness is not None:
        reject_infilling_problems(chosen.problems.problems, say("[[--protocol]]"))
        spec.harness.check(chosen.problems.problems)
    return chosen


def fitting_problems(
    chosen: ChosenProblems, model: Engine | Sampler, listener: Listener, cancel: threading.Event | None
) -> ProblemSet:
    """Leave out the long-context problems (those with `Problem.prompt_tokens`) that do not fit the model's context.

    Raises `UserError` if none of the whole selection fits. A shard may be left empty, because merge needs its result.
    Returns `chosen.problems` itself if all fit. Pass ``cancel=None`` in a dry run, which sends no warm-up request.
    """
    problems = chosen.problems
    lengths = [problem.prompt_tokens for problem in problems.problems if problem.prompt_tokens is not None]
    if not lengths:
        return problems
    if isinstance(model, GrowsContext):
        model.use_whole_context()
    if cancel is not None and capabilities(model).tells_context_later and not isinstance(model, Sampler):
        list(model.reply([Request(_WARM_UP_PROMPT)], cancel))  # Ollama has a context only once the model is loaded
    context = capabilities(model).context
    if context is None or max(lengths) <= (limit := context - MIN_ANSWER_TOKENS):
        return problems
    if not chosen.selection.fitting(limit).problems:
        selected = f"{pluralise(len(chosen.selection.problems), 'problem')} of {problems.name} would be sampled"
        raise UserError(f"{selected}, but none fits the context of {context:,} tokens; give a longer context")
    too_long = [length for length in lengths if length > limit]
    left_out = f"{pluralise(len(too_long), 'problem')} of {min(too_long):,} tokens or more"
    listener(Note(f"note: left out, because the context has {context:,} tokens: {left_out}"))
    return problems.fitting(limit)


def read_ids(file: str | Path | None, option: str = say("[[--only]]")) -> list[str] | None:
    """The problem ids in the file that `option` names, one on each line; ``None`` if there is no file."""
    if file is None:
        return None
    source = Source(say(option, f" {file}"), ProblemFileError)
    with open_file(str(file), source, wanted="a file with an id a line", extension=".txt") as stream:
        lines = read_text(stream, source).splitlines()
    return [line for line in lines if line.strip()]  # not stripped: an id may start with a space


@contextmanager
def id_file(ids: Iterable[str]) -> Iterator[str]:
    """A temporary file with these problem ids, for the setting ``only``."""
    with tempfile.NamedTemporaryFile(prefix="halo-forge-ids-") as file:
        file.writelines(f"{name}\n".encode() for name in ids)
        file.flush()
        yield file.name


@contextmanager
def _download_progress(name: str, total_bytes: int, listener: Listener) -> Iterator[Callable[[int], None]]:
    """Report download progress until the context ends. Call the yielded function with the bytes received so far."""
    title = f"fetching {name} ({format_bytes(total_bytes)})"
    with waiting(listener, title, total_bytes):
        yield lambda done: listener(Waiting(title, done, total_bytes))


def _built_in_file(model: BuiltInModel, listener: Listener, cancel: threading.Event) -> Path:
    if (path := cached(model)) is not None:
        return path
    with _download_progress(model.name, model.size_bytes, listener) as report:
        return fetch(model, lambda done, total: report(done), cancel)


def _hub_file(model: HubGGUF, listener: Listener, cancel: threading.Event) -> Path:
    download = hub.find_gguf(model)
    if (path := download.cached) is not None:
        return path
    with _download_progress(str(model), sum(download.parts.values()), listener) as report:
        return download.fetch(report, cancel)


def download_model(source: ModelSource, listener: Listener, cancel: threading.Event) -> ModelSource:
    """Download the GGUF file if needed, and return `source` with its path. A built-in model may use a fallback."""
    if source.hub_gguf is not None and source.path is None:
        return with_gguf_file(source, _hub_file(source.hub_gguf, listener, cancel))
    model = source.built_in
    if model is None:
        return source
    try:
        return replace(source, path=_built_in_file(model, listener, cancel))
    except ModelError as error:
        if model.fallback is None:
            raise
        other = MODELS[model.fallback]
        try:
            path = _built_in_file(other, listener, cancel)
        except ModelError:
            raise error from None
    listener(Note(f"note: {model.name} could not be fetched; using {other.name} instead, made from {other.repository}"))
    name = other.name if source.name == model.name else source.name  # keep a name that the user has chosen
    return replace(source, name=name, built_in=other, path=path)


def load_few_shot(spec: RunSpec, problems: ProblemSet, listener: Listener) -> FewShot | None:
    """The few-shot examples for `problems`, or ``None``. Their set is refused only if no language matches."""
    if spec.few_shot is None or spec.n_few_shot is None:
        return None
    file, count = str(spec.few_shot), spec.n_few_shot
    examples = in_language_of(spec.verifier, load_problems(file))
    reject_infilling_problems(examples.problems, say("[[--few-shot]]"))
    for line in examples.notes:
        listener(Note(say(f"note: [[--few-shot {file}]]: ", line)))
    pool = tuple(problem for problem in examples.problems if problem.solution is not None)
    if not pool:
        raise UserError(f"[[--few-shot {file}]]: no problem in it has a solution; add the key 'solution'")
    if len(pool) < count:
        raise UserError(f"[[--n-few-shot {count}]]: {file} has only {pluralise(len(pool), 'problem')} with a solution")
    needed = {p.language for p in problems.problems if p.fault is None}  # an unreadable problem is marked as Python
    offered = {problem.language for problem in pool}
    if needed and needed.isdisjoint(offered):
        raise UserError(
            f"[[--few-shot {file}]] is {', '.join(sorted(offered))}, and the problems are {', '.join(sorted(needed))}; "
            "take other examples, or add the key 'language' to them"
        )
    few_shot = FewShot(examples.name, count, pool)
    for problem in problems.problems:
        if (got := len(few_shot.shots_for(problem))) < count:
            raise UserError(
                f"[[--n-few-shot {count}]]: problem '{problem.id}' is in {file} itself and would get only {got}; "
                "add examples, or lower it"
            )
    return few_shot if count else None


def refuse_untrainable(source: ModelSource) -> None:
    """Raise `ModelError` for a model that has no weights on this machine or on the hub."""
    if source.address is not None or source.engine == "scripted":
        raise ModelError(f"{source.name} has no weights here that could be trained; name a directory or a hub's model")


def trainable(source: ModelSource, listener: Listener, cancel: threading.Event) -> Path:
    """The directory of a model's weights, fetched or unpacked if needed."""
    from halo_forge.models.gguf_export.dequantize import dequantize_gguf

    refuse_untrainable(source)
    if source.hub_id is not None:
        return hub.fetch(source.hub_id)
    path = download_model(source, listener, cancel).path
    assert path is not None
    return path if path.is_dir() else dequantize_gguf(path)
