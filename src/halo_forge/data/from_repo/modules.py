"""Lists a project's Python files, their definitions and imports, and the functions that may become problems."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import Literal, NamedTuple

from halo_forge.errors import JudgeError
from halo_forge.problems.projects.masked_functions import source_lines
from halo_forge.tasks.function.jobs import Checkout, JobReport, is_test

_OUTLINE_CPU_S = 300.0
_VENDORED_DIRECTORIES = frozenset({"vendor", "_vendor", "vendored", "_vendored", "third_party", "extern", "externals"})


class Definition(NamedTuple):
    """A function, a class or a variable of a module or of a class. Its lines count from 1.

    Attributes:
        name: qualified by the enclosing classes, such as ``Version.parse``.
        kind: a ``stub`` is a function whose body does nothing.
        summary: the first paragraph of its docstring; empty if there is none.
        first: its first line, which may be a decorator's.
        line: the line of ``def`` or ``class``.
        signature_end: the last line of its signature.
        docstring_end: the last line of its docstring, or `signature_end` if it has none.
        last: the last line of the whole definition.
        bases: a class's base classes, as written in the source.
        raises: for a function, the first line, the last line and the text of each ``raise`` with an exception.
        warns: for a function, the text of each call of ``warn``.
    """

    name: str
    kind: Literal["function", "stub", "class", "variable"]
    summary: str
    first: int
    line: int
    signature_end: int
    docstring_end: int
    last: int
    bases: Sequence[str] = ()
    raises: Sequence[tuple[int, int, str]] = ()
    warns: Sequence[str] = ()


class Import(NamedTuple):
    """``from module import name``, or ``import module`` if there is no name. A relative module starts with dots."""

    module: str
    name: str | None
    line: int


@dataclass(frozen=True, slots=True)
class Module:
    """A Python file of the project that is not a test. `name` is its dotted import name."""

    path: str
    name: str
    lines: list[str]
    definitions: list[Definition]
    imports: list[Import]


@dataclass(frozen=True, slots=True)
class Function:
    """A function or a method. Its `id` is also that of its problem."""

    id: str
    module: Module
    definition: Definition

    @property
    def body(self) -> list[str]:
        """The lines after its docstring."""
        return self.module.lines[self.definition.docstring_end : self.definition.last]


def read_modules(checkout: Checkout) -> list[Module]:
    """The modules that the project's Python can parse. Raises `JudgeError` if the sandbox fails."""
    lines = {}
    for path, content in checkout.tree.files.items():
        if path.endswith(".py") and not is_test(path):
            with suppress(ValueError):  # Python can't read it either
                lines[path] = source_lines(content)
    sources = {path: "\n".join(file_lines) for path, file_lines in lines.items()}
    execution = checkout.context.run(checkout.command("outline", checkout.limits(_OUTLINE_CPU_S), sources=sources))
    if execution.exit_code != 0:
        raise JudgeError(f"the project could not be parsed: {execution.failure_reason}")
    return [
        Module(
            outline["path"],
            _import_name(outline["path"], checkout.roots),
            lines[outline["path"]],
            [Definition(**fields) for fields in outline["definitions"]],
            [Import(*parts) for parts in outline["imports"]],
        )
        for outline in JobReport.of(execution).lines_with("path")
    ]


def _import_name(path: str, roots: tuple[str, ...]) -> str:
    file = PurePosixPath(path)
    relative_path = file.relative_to(next(root for root in roots if file.is_relative_to(root)))
    return ".".join(relative_path.with_suffix("").parts).removesuffix(".__init__")


def functions_of(modules: Iterable[Module]) -> list[Function]:
    """The project's own functions that have a body, in a pseudo-random but reproducible order."""
    functions = []
    seen = Counter[str]()
    for module in modules:
        if _VENDORED_DIRECTORIES.isdisjoint(PurePosixPath(module.path).parts):
            for definition in module.definitions:
                if definition.kind == "function":
                    name = f"{module.name}.{definition.name}"
                    seen[name] += 1  # a property's setter has the name of its getter
                    functions.append(Function(name if seen[name] == 1 else f"{name}-{seen[name]}", module, definition))
    return sorted(functions, key=lambda function: hashlib.sha256(function.id.encode()).digest())
