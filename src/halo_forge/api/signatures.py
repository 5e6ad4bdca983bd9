"""Shows the fields of a spec as the keywords of a `halo_forge.api` function, for type checkers, editors and `help`.

The settings are thereby declared only once, in their spec. Nothing here changes what a function does.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, Protocol, get_args, overload

from halo_forge.data.from_repo.spec import NOT_FOR_FROM_REPO, RepositorySet
from halo_forge.models.function import ModelFunction
from halo_forge.results.schema import Result
from halo_forge.runs.experiments.decide_settings import NOT_FOR_DECIDE
from halo_forge.runs.fields import PathName
from halo_forge.training.exporting.spec import DataExport
from halo_forge.training.result import TrainingResult
from halo_forge.training.spec import NOT_FOR_RAFT
from halo_forge.types.plan import DryRun

if TYPE_CHECKING:
    from halo_forge.comparison.decision import Decision

PathLike = str | os.PathLike[str]
Prompts = PathLike | Iterable[Mapping[str, Any]]
Contender = PathLike | ModelFunction | Result
Exported = PathLike | Result
_Keywords = ParamSpec("_Keywords")


class _RunFunction(Protocol[_Keywords]):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike | ModelFunction, prompts: Prompts, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike | ModelFunction, prompts: Prompts, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> Result: ...


class _ScoreFunction(Protocol[_Keywords]):
    def __call__(
        self, samples: PathLike, prompts: Prompts, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> Result: ...


class _DecideFunction(Protocol[_Keywords]):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, baseline: Contender, candidate: Contender, prompts: Prompts, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self,
        baseline: Contender,
        candidate: Contender,
        prompts: Prompts,
        *_: _Keywords.args,
        **settings: _Keywords.kwargs,
    ) -> Decision: ...


class _FullFunction(Protocol[_Keywords]):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, prompts: PathLike = "demo", *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, prompts: PathLike = "demo", *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> TrainingResult: ...


class _RaftFunction(Protocol[_Keywords]):
    def __call__(
        self, model: PathLike, prompts: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> TrainingResult: ...


class _SftFunction(Protocol[_Keywords]):
    def __call__(
        self, model: PathLike, data: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> TrainingResult: ...


class _FromRepoFunction(Protocol[_Keywords]):
    def __call__(self, repository: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs) -> RepositorySet: ...


class _ExportFunction(Protocol[_Keywords]):
    def __call__(
        self, source: Exported | Sequence[Exported], *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> DataExport: ...


def like_run(settings: Callable[_Keywords, object]) -> Callable[[Callable[..., Any]], _RunFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `run`, for type checkers and editors."""
    return lambda function: _with_keywords(function, settings)


def like_score(settings: Callable[_Keywords, object]) -> Callable[[Callable[..., Result]], _ScoreFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `score`."""
    return lambda function: _with_keywords(function, settings)


def like_decide(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., Any]], _DecideFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `decide`."""
    return lambda function: _with_keywords(function, settings, NOT_FOR_DECIDE)


def like_full(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., Any]], _FullFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `full`."""
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_raft(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., TrainingResult]], _RaftFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `train_raft`."""
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_sft(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., TrainingResult]], _SftFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `train_sft`."""
    return lambda function: _with_keywords(function, settings)


def like_from_repo(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., RepositorySet]], _FromRepoFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `problems_from_repo`."""
    return lambda function: _with_keywords(function, settings, NOT_FOR_FROM_REPO)


def like_export(
    settings: Callable[_Keywords, object],
) -> Callable[[Callable[..., DataExport]], _ExportFunction[_Keywords]]:
    """A decorator that declares the fields of `settings` as the keywords of `export`."""
    return lambda function: _with_keywords(function, settings)


def _with_keywords(function: Callable[..., Any], settings: Any, without: Sequence[str] = ()) -> Any:
    """Add the fields of `settings` to a function's ``__signature__``, which `help` and notebooks read at run time."""
    signature = inspect.signature(function)
    *own, _ = signature.parameters.values()
    keywords = []
    for name, field in settings.model_fields.items():
        if name not in without:
            default = inspect.Parameter.empty if field.is_required() else field.default
            kind = inspect.Parameter.KEYWORD_ONLY
            keywords.append(inspect.Parameter(name, kind, default=default, annotation=_plain(field.annotation)))
    function.__signature__ = signature.replace(parameters=[*own, *keywords])  # type: ignore[attr-defined]
    return function


def _plain(kind: Any) -> Any:
    """The type to show in a signature: ``PathLike | None`` for an optional `PathName`, to hide its validators."""
    return PathLike | None if PathName in get_args(kind) else kind
