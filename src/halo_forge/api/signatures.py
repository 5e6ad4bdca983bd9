"""Decorators that give the functions of `halo_forge.api` their keywords, for type checkers, editors and `help`.

``run(model, prompts, **settings)`` takes every field of `RunSettings`. ``@like_run(RunSettings)`` declares that, so the
fields need not be repeated. Each function needs its own decorator and protocol, because Python's types cannot add
keywords to an arbitrary signature. Nothing here changes what a function does.
"""

from __future__ import annotations

import inspect
import os
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from inspect import Parameter
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypedDict, get_args, overload

from halo_forge.data.from_repo.spec import NOT_FOR_FROM_REPO, RepositorySet
from halo_forge.experiments.decide_settings import NOT_FOR_DECIDE
from halo_forge.models.function import ModelFunction
from halo_forge.results.schema import Result
from halo_forge.runs.fields import PathName
from halo_forge.training.enums import NOT_FOR_RAFT
from halo_forge.training.exporting.spec import DataExport
from halo_forge.training.result import TrainingResult
from halo_forge.types.plan import DryRun

if TYPE_CHECKING:
    from halo_forge.comparison.decision import Decision

PathLike = str | os.PathLike[str]
Prompts = PathLike | Iterable[Mapping[str, Any]]
Contender = PathLike | ModelFunction | Result  # one of the two models that `decide` compares
Exported = PathLike | Result  # a source for `export`
SuiteFile = PathLike | Mapping[str, Any]
type _Decorator[Function] = Callable[[Callable[..., Any]], Function]


class SuiteKeywords(TypedDict, total=False):
    output: PathLike | None
    html: PathLike | None
    note: str | None
    fresh: bool
    rejudge: bool
    max_cost: float | None
    max_time: str | float | None


class _RunFunction[**Keywords](Protocol):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike | ModelFunction, prompts: Prompts, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike | ModelFunction, prompts: Prompts, *_: Keywords.args, **settings: Keywords.kwargs
    ) -> Result: ...


class _ScoreFunction[**Keywords](Protocol):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, samples: PathLike, prompts: Prompts, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, samples: PathLike, prompts: Prompts, *_: Keywords.args, **settings: Keywords.kwargs
    ) -> Result: ...


class _DecideFunction[**Keywords](Protocol):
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
        *_: Keywords.args,
        **settings: Keywords.kwargs,
    ) -> Decision: ...


class _FullFunction[**Keywords](Protocol):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, prompts: PathLike = "demo", *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, prompts: PathLike = "demo", *_: Keywords.args, **settings: Keywords.kwargs
    ) -> TrainingResult: ...


class _RaftFunction[**Keywords](Protocol):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, prompts: PathLike, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, prompts: PathLike, *_: Keywords.args, **settings: Keywords.kwargs
    ) -> TrainingResult: ...


class _SftFunction[**Keywords](Protocol):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, data: PathLike, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, data: PathLike, *_: Keywords.args, **settings: Keywords.kwargs
    ) -> TrainingResult: ...


class _FromRepoFunction[**Keywords](Protocol):
    def __call__(self, repository: PathLike, *_: Keywords.args, **settings: Keywords.kwargs) -> RepositorySet: ...


class _ExportFunction[**Keywords](Protocol):
    def __call__(
        self, source: Exported | Sequence[Exported], *_: Keywords.args, **settings: Keywords.kwargs
    ) -> DataExport: ...


def like_run[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_RunFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_score[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_ScoreFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_decide[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_DecideFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_DECIDE)


def like_full[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_FullFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_raft[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_RaftFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_sft[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_SftFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_from_repo[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_FromRepoFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_FROM_REPO)


def like_export[**Keywords](settings: Callable[Keywords, object]) -> _Decorator[_ExportFunction[Keywords]]:
    return lambda function: _with_keywords(function, settings)


def _with_keywords(function: Callable[..., Any], settings: Any, excluded: Container[str] = ()) -> Any:
    """Add the fields of `settings` to a function's ``__signature__``, which `help` and notebooks read at run time."""
    signature = inspect.signature(function)
    *own_parameters, _ = signature.parameters.values()  # the last one is **settings
    keywords = []
    for name, field in settings.model_fields.items():
        if name not in excluded:
            default = Parameter.empty if field.is_required() else field.default
            # Show plain `PathLike`, because the pydantic type `PathName` would print its validators.
            annotation = PathLike | None if PathName in get_args(field.annotation) else field.annotation
            keywords.append(Parameter(name, Parameter.KEYWORD_ONLY, default=default, annotation=annotation))
    function.__signature__ = signature.replace(parameters=[*own_parameters, *keywords])  # type: ignore[attr-defined]
    return function
