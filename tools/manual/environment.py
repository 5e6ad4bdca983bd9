"""The page of environment variables, and the check that it describes every variable that the source reads."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path

from halo_forge.cli.variables import OF_SERVICES, OF_THE_SYSTEM, SECTIONS, SETTINGS

SET_BY_US = frozenset({
    *("HALO_FORGE_RESULT", "REPORT", "PYTHON", "PREBUILT"),  # for a problem's commands
    *("HALO_FORGE_TASK", "HALO_FORGE_CONTEXT", "HALO_FORGE_MAX_TOKENS", "HALO_FORGE_PROGRAM_DIR"),  # for agent programs
    *("HALO_FORGE_HOST", "HALO_FORGE_JOB", "SWE_DOWNLOADS", "REPEAT_REPORTS", "UNITTEST_REPORT"),  # for our own code
})  # fmt: skip
"""Variables that halo-forge sets for its child processes. Those that users need are on the page of their topic."""

_INTRODUCTION = """\
# Environment variables

[Services](services.md), [trackers](report.md#experiment-trackers) and [Ray](cluster.md) read further variables.\
"""
_NOT_SHOWN = (OF_SERVICES, OF_THE_SYSTEM)  # the first have their own page, and other programs document the second
_ENVIRONMENT = re.compile(r"(os\.)?environ|environment")
_OUR_NAME = re.compile(r"HALO_FORGE_[A-Z_]+")


def page() -> str:
    """The whole page, as Markdown."""
    lines = [_INTRODUCTION]
    for heading, read in SECTIONS.items():
        if read in _NOT_SHOWN:
            continue
        lines += ["", f"## {heading}", "", "| variable | meaning | in the [container](container.md) |", "|---|---|---|"]
        for one, names in groupby(read, read.__getitem__):
            lines.append(f"| {', '.join(f'`{name}`' for name in names)} | {one.meaning} | {one.entry.value} |")
    return "\n".join(lines) + "\n"


def mistakes(source: Path) -> Iterator[str]:
    """A line for each variable that is read below `source` but not described, or described but no longer read."""
    described = SET_BY_US.union(*SECTIONS.values())
    unread = {*SETTINGS, *OF_THE_SYSTEM}
    for file in sorted(file for file in source.rglob("*.py") if not file.match("cli/variables.py")):
        names = variables_read(file.read_text(encoding="utf-8"))
        unread -= names
        for name in sorted(names - described):
            yield f"{file} reads {name}; describe it in cli/variables.py, and run `make docs`"
    for name in sorted(unread):
        yield f"nothing reads {name}; remove it from cli/variables.py, and run `make docs`"


def variables_read(code: str) -> set[str]:
    """The variables that a module reads by a literal or a constant, and all of halo-forge's own that it names."""
    nodes = list(ast.walk(ast.parse(code)))
    constants = dict(_constants(nodes))
    names = {text for node in nodes if (text := _string(node)) and _OUR_NAME.fullmatch(text)}
    for node in nodes:
        key = _key_read(node)
        name = constants.get(key.id) if isinstance(key, ast.Name) else _string(key)
        if name is not None:
            names.add(name)
    return names


def _key_read(node: ast.AST) -> ast.expr | None:
    """The expression that names the variable, if `node` reads one."""
    match node:
        case ast.Call(func=ast.Attribute(attr="getenv") | ast.Name(id="getenv"), args=[key, *_]):
            return key
        case ast.keyword(arg="envvar", value=key):
            return key
        case (
            ast.Call(func=ast.Attribute(value=mapping, attr="get" | "setdefault"), args=[key, *_])
            | ast.Subscript(value=mapping, slice=key, ctx=ast.Load())
            | ast.Compare(left=key, ops=[ast.In() | ast.NotIn()], comparators=[mapping])
        ) if _ENVIRONMENT.fullmatch(ast.unparse(mapping)):
            return key
    return None


def _constants(nodes: list[ast.AST]) -> Iterator[tuple[str, str]]:
    """Names that are bound to a string: ``A = "x"``, ``A, B = "x", "y"`` and ``for a in ("x",)``."""
    for node in nodes:
        match node:
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                pairs = list(zip(targets, values, strict=False))
            case ast.Assign(targets=[target], value=value) | ast.comprehension(target, ast.Tuple(elts=[value])):
                pairs = [(target, value)]
            case _:
                continue
        for target, value in pairs:
            if isinstance(target, ast.Name) and (text := _string(value)):
                yield target.id, text


def _string(node: ast.AST | None) -> str | None:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else None
