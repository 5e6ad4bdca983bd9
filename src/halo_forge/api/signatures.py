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
from typing import TYPE_CHECKING, Any, Literal, ParamSpec, Protocol, TypedDict, TypeVar, get_args, overload

from halo_forge.data.from_repo.spec import NOT_FOR_FROM_REPO, RepositorySet
from halo_forge.models.function import ModelFunction
from halo_forge.results.schema import Result
from halo_forge.runs.experiments.decide_settings import NOT_FOR_DECIDE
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
_Keywords = ParamSpec("_Keywords")
_Function = TypeVar("_Function")
_Decorator = Callable[[Callable[..., Any]], _Function]


class SuiteKeywords(TypedDict, total=False):
    output: PathLike | None
    html: PathLike | None
    fresh: bool
    rejudge: bool
    max_cost: float | None
    max_time: str | float | None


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
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, samples: PathLike, prompts: Prompts, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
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
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, prompts: PathLike, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, prompts: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> TrainingResult: ...


class _SftFunction(Protocol[_Keywords]):
    @overload
    def __call__(  # type: ignore[overload-overlap]  # no spec has a field `dry_run`
        self, model: PathLike, data: PathLike, *, dry_run: Literal[True], **settings: Any
    ) -> DryRun: ...
    @overload
    def __call__(
        self, model: PathLike, data: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> TrainingResult: ...


class _FromRepoFunction(Protocol[_Keywords]):
    def __call__(self, repository: PathLike, *_: _Keywords.args, **settings: _Keywords.kwargs) -> RepositorySet: ...


class _ExportFunction(Protocol[_Keywords]):
    def __call__(
        self, source: Exported | Sequence[Exported], *_: _Keywords.args, **settings: _Keywords.kwargs
    ) -> DataExport: ...


def like_run(settings: Callable[_Keywords, object]) -> _Decorator[_RunFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_score(settings: Callable[_Keywords, object]) -> _Decorator[_ScoreFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_decide(settings: Callable[_Keywords, object]) -> _Decorator[_DecideFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_DECIDE)


def like_full(settings: Callable[_Keywords, object]) -> _Decorator[_FullFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_raft(settings: Callable[_Keywords, object]) -> _Decorator[_RaftFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_RAFT)


def like_sft(settings: Callable[_Keywords, object]) -> _Decorator[_SftFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings)


def like_from_repo(settings: Callable[_Keywords, object]) -> _Decorator[_FromRepoFunction[_Keywords]]:
    return lambda function: _with_keywords(function, settings, NOT_FOR_FROM_REPO)


def like_export(settings: Callable[_Keywords, object]) -> _Decorator[_ExportFunction[_Keywords]]:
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
