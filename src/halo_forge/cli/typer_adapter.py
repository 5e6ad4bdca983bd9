"""Turns a dataclass of options into a command of typer, whose help shows the options under headings.

The dataclass inherits whole groups from `halo_forge.cli.options`, and may add fields of its own.
"""

from __future__ import annotations

import inspect
import re
from collections.abc import Container, Mapping
from dataclasses import dataclass, fields
from pkgutil import resolve_name
from typing import Any, ClassVar, get_type_hints

import typer
from typer.core import TyperCommand

from halo_forge.errors import require_linux

_COMMON = "Common options"
_IS_BRIEF = "is_brief_help"
_DEFAULT_IN_PARENTHESES = re.compile(r"\[default: \((.*)\)\]$")


@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of a command, or a group of them, as the user gave them. ``None`` stands for the default.

    Attributes:
        HEADING: a group's title in the help.
        COMMON: the options that ``--help`` shows first. ``-h`` shows only these, if there are any.
        LEFT_OUT: the options of its groups that the command does not take, each with the reason.
    """

    HEADING: ClassVar[str] = "Options"
    COMMON: ClassVar[tuple[str, ...]] = ()
    LEFT_OUT: ClassVar[Mapping[str, str]] = {}


def given(options: Options, names: Container[str]) -> dict[str, Any]:
    """The options that have a value and are among `names`, by name."""
    values = {field.name: getattr(options, field.name) for field in fields(options)}
    return {name: value for name, value in values.items() if name in names and value is not None}


def add_command(
    app: typer.Typer, name: str, help_text: str, options: type[Options], function: str, *, needs_linux: bool = True
) -> None:
    """Add a command that calls `function` with the parsed options, and exits with the status that it returns.

    Args:
        function: ``MODULE:NAME`` in `halo_forge.cli.handlers`. It is imported only when the command runs.
        needs_linux: whether the command runs programs, or stores a run.
    """

    def called(**values: Any) -> None:
        if needs_linux:
            require_linux()
        run = resolve_name(f"halo_forge.cli.handlers.{function}")
        raise typer.Exit(run(options(**values)) or 0)

    class Command(TyperCommand):
        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
            ctx.meta[_IS_BRIEF] = bool(options.COMMON) and "--help" not in args  # click treats both names alike
            return super().parse_args(ctx, args)

        def format_options(self, ctx: Any, formatter: Any) -> None:
            _format_options(options, self.get_params(ctx), ctx, formatter)

    hints = get_type_hints(options, include_extras=True)
    declared = inspect.signature(options).parameters.values()
    parameters = [one.replace(annotation=hints[one.name]) for one in declared if one.name not in options.LEFT_OUT]
    called.__annotations__ = {one.name: one.annotation for one in parameters}
    called.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    app.command(name, help=help_text, cls=Command)(called)


def _sections(options: type[Options]) -> dict[str, list[str]]:
    """The names of a command's options by heading: the common ones, its own, and then those of each group."""
    headings: dict[str, str] = {}
    for group in reversed(options.__mro__):  # a command may redefine an option, which stays in its group
        for name in inspect.get_annotations(group):
            headings.setdefault(name, getattr(group, "HEADING", ""))
    sections = {_COMMON: list(options.COMMON)}
    for group in options.__mro__:
        sections.setdefault(getattr(group, "HEADING", ""), [])
    for field in fields(options):
        if field.name not in options.COMMON:
            sections[headings[field.name]].append(field.name)
    return sections


def _format_options(options: type[Options], parameters: list[Any], context: Any, formatter: Any) -> None:
    arguments: list[tuple[str, str]] = []
    records: dict[str, tuple[str, str]] = {}
    for parameter in parameters:
        if (record := parameter.get_help_record(context)) is None:
            continue
        usage, text = record
        text = _DEFAULT_IN_PARENTHESES.sub(r"[default: \1]", text)  # typer puts them around a default that is a text
        if parameter.param_type_name == "argument":
            arguments.append((usage, text))
        else:
            records[parameter.name] = (usage, text)
    tables = {"Arguments": arguments}
    for heading, names in _sections(options).items():
        tables[heading] = [records.pop(name) for name in names if name in records]
    if options.COMMON:
        tables[_COMMON] += [("-h", "Show the common options."), ("--help", "Show all options.")]
    else:
        tables[options.HEADING] += records.values()  # -h, --help
    for heading, rows in tables.items():
        if rows and (heading in ("Arguments", _COMMON) or not context.meta.get(_IS_BRIEF)):
            with formatter.section(heading):
                formatter.write_dl(rows, col_max=24)
