"""What the declaration of a setting can state, and how to find the settings of a class.

    @group
    class Agent:
        max_steps: int | None = setting("Allow at most N replies.", metavar="N", valid=at_least(1))

A spec that inherits the group gets a validated field (`halo_forge.runs.fields`), and a command an option
(`halo_forge.cli.typer_adapter`).
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass, field, replace
from enum import Enum, Flag, auto
from typing import Any, NamedTuple, dataclass_transform

from halo_forge.settings.roles import Role

REQUIRED = inspect.Parameter.empty  # as a default, it makes an option required


class Mode(Flag):
    """Where the settings of a group apply, unless they say otherwise."""

    NONE = 0
    AGENT = auto()
    AGENT_PROGRAM = auto()
    INFILLING = auto()
    FUNCTION = auto()  # a model that is a Python function

    SCORE = auto()
    RANKING = auto()  # the command line of benchmark suite
    SUITE_FILE = auto()  # the same, beside a suite's file, which has all other settings
    CHECKPOINTS = auto()
    DECIDE = auto()
    TRAINING = auto()  # raft train and benchmark full
    MODEL_EXPORT = auto()
    DATA_EXPORT = auto()
    AUDIT = auto()  # data check
    STRENGTHEN = auto()
    PREPARE = auto()
    FROM_REPO = auto()
    SERVE = auto()
    ENVIRONMENT = auto()  # `halo_forge.Environment`

    PHASES = auto()  # the runs of a training. It applies the other settings itself, or varies them between its runs
    RESUMING = auto()  # files of settings and suggested commands, which apply again whenever a run is resumed
    REPEATING = auto()  # the command in a result, which leaves out where and when the run was done


class Stale(Flag):
    """What a stored run has to redo if a setting changes."""

    NOTHING = 0
    RESULT = auto()
    PROBLEMS = auto()  # which ones it has
    VERDICTS = auto()
    ANSWERS = auto()


class Owner(Enum):
    """The only kind of entry in a suite's file that may have a setting, besides the top level."""

    SUITE = "the suite"
    MODEL = "a model"
    BENCHMARK = "a benchmark"


class ForTeacher(Enum):
    """Makes a setting a key of ``--teacher-option``, and says what the teacher gets without that."""

    INHERITED = auto()  # the student's value
    OWN = auto()  # the default, because the student's value would not fit another model


class Range(NamedTuple):
    """The values that a setting takes. The error for another one has `fault`, if that is given, and `advice`."""

    is_allowed: Callable[[Any], bool]
    advice: str
    fault: str | None = "is out of range"


def between(low: float, high: float, unit: str = "") -> Range:
    """The values from `low` to `high`, both included."""
    return Range(lambda value: low <= value <= high, f"give {low} to {high} {unit}".rstrip())


def at_least(low: int, fault: str | None = "is out of range") -> Range:
    return Range(lambda value: value >= low, f"give {low} or more", fault)


@dataclass(eq=False, repr=False)
class Setting:
    """All that is known about one setting."""

    help: str
    _: KW_ONLY
    default: Any = None
    valid: Range | list[Range] | None = None
    parse: str | None = None  # MODULE:FUNCTION in halo_forge, which converts a value first; --help does not import it
    is_secret: bool = False

    metavar: str | None = None  # without one, the help lists the choices of a `Literal`
    shown: object = None  # the default in the help, if `default` does not say it
    flags: tuple[str, ...] = ()  # the option's names, if they are more or other than the field's
    role: Role = Role.TEXT
    repeatable: bool = False
    is_on_off: bool = False  # whether a `bool` is typed as a word, and not as a switch
    completes: str | None = None  # a function of `halo_forge.cli.completion`

    not_for: Mode = Mode.NONE
    also_for: Mode = Mode.NONE  # for a mode that does not take the whole group
    owner: Owner | None = None
    teacher: ForTeacher | None = None
    is_swept: bool = False  # whether several values give a suite a row for each. Not for a limit, which can be raised

    stale: Stale = Stale.ANSWERS
    is_noted: bool = True  # whether a comparison lists a difference. Not if it expects one, or has a check of its own

    details: Any = None  # for the code that applies it, such as a `Control` for the engines
    annotation: Any = None  # the field's type, which `group` fills in


def _typed_as_any[**Facts](make: Callable[Facts, Setting]) -> Callable[Facts, Any]:
    return make


setting = _typed_as_any(Setting)  # a type checker then accepts it as the default of any field


@dataclass_transform(frozen_default=True, kw_only_default=True)
def group[Group](cls: type[Group]) -> type[Group]:
    """Make a class of settings a dataclass that specs and commands can inherit. It has no instances of its own."""
    annotations = inspect.get_annotations(cls, eval_str=True)
    own = {name: replace(vars(cls)[name], annotation=annotation) for name, annotation in annotations.items()}
    for name, one in own.items():
        # A factory leaves no class attribute, which pydantic would prefer to a spec's default.
        setattr(cls, name, field(default_factory=lambda default=one.default: default))  # type: ignore[misc]
    cls._settings = own  # type: ignore[attr-defined]
    return dataclass(frozen=True, kw_only=True, init=False, eq=False, repr=False)(cls)


def declared(*classes: type) -> dict[str, Setting]:
    """The settings of groups, specs or commands, by name."""
    bases = (base for cls in classes for base in reversed(cls.__mro__))
    return {name: one for base in bases for name, one in vars(base).get("_settings", {}).items()}


def not_for(mode: Mode, *classes: type) -> tuple[str, ...]:
    """The names of those settings of `classes` that `mode` does not take."""
    return tuple(name for name, one in declared(*classes).items() if mode & one.not_for)


def same_as(source: type, name: str, **changes: Any) -> Any:
    """One setting of the group `source`, for a class that does not inherit the group, or words its help otherwise."""
    return replace(declared(source)[name], **changes)


def adopt(cls: type, root: type, convert: Callable[[str, Setting], tuple[Any, Any]]) -> None:
    """Give a new subclass of `root` an ordinary field for each setting that it takes from a group.

    `convert` returns the field's annotation and its default. A field that the class declares itself is kept.
    """
    annotations = inspect.get_annotations(cls)
    of_groups = declared(*(base for base in cls.__bases__ if not issubclass(base, root)))
    settings = {name: one for name, one in vars(cls).items() if isinstance(one, Setting)}
    settings |= {name: one for name, one in of_groups.items() if name not in annotations}
    for name, one in settings.items():
        annotations[name], default = convert(name, one)
        setattr(cls, name, default)
    cls.__annotations__, cls._settings = annotations, settings  # type: ignore[attr-defined]
