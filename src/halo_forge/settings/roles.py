"""Lets an option declare what its text stands for, from which follows what the container gets for it."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum, auto
from typing import Any, get_type_hints


class Role(Enum):
    TEXT = auto()  # nothing of the user's system
    PATH = auto()  # a path or a name
    FILE = auto()  # a path that has to exist
    TOML = auto()  # a file with further options
    REPOSITORY = auto()
    SET = auto()
    MODEL = auto()
    VERIFIER = auto()
    SERVERS = auto()
    OUTPUT_FILE = auto()
    OUTPUT_FOLDER = auto()
    SETTING = auto()  # KEY=VALUE, whose value may be a path
    FLAGS = auto()  # of a compiler, which may name folders
    HEADER = auto()  # may use variables
    VARIABLE = auto()
    TRACKER = auto()

    @property
    def is_input(self) -> bool:
        """Whether the text may be the path of something that is read."""
        return self in (Role.PATH, Role.FILE, Role.SET, Role.MODEL, Role.SERVERS)

    @property
    def is_output(self) -> bool:
        return self in (Role.OUTPUT_FILE, Role.OUTPUT_FOLDER)


def with_role(make: Callable[..., Any], *names: str, role: Role, **settings: Any) -> Any:
    """Call typer's `Option` or `Argument`, and keep the role on the result."""
    parameter = make(*names, **settings)
    parameter.role = role
    return parameter


def roles_of(options: type) -> dict[str, Role]:
    """The roles that a class of options declares, by name."""
    return {
        name: parameter.role
        for name, hint in get_type_hints(options, include_extras=True).items()
        for parameter in getattr(hint, "__metadata__", ())
        if hasattr(parameter, "role")
    }
