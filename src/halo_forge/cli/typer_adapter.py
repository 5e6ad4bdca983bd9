"""Turns a class of options into a typer command, whose help groups the options under headings.

The class inherits whole groups from `halo_forge.cli.options`, and may add fields of its own. With typer alone, every
command would have to repeat all options in its signature.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections import Counter, UserDict
from collections.abc import Container, Iterable, Mapping
from copy import copy
from dataclasses import dataclass, field
from functools import partial
from pkgutil import resolve_name
from typing import Annotated, Any, ClassVar, NamedTuple, dataclass_transform, get_type_hints

import typer
from typer.core import TyperCommand

from halo_forge.advice import Wording
from halo_forge.cli import container
from halo_forge.cli.other_names import with_our_names
from halo_forge.cli.roles import roles_of
from halo_forge.cli.wording import as_current_command
from halo_forge.errors import require_linux
from halo_forge.host import with_line_continuations

ARGUMENTS_KEY = "arguments"  # the command line after typer has expanded wildcards, which it does on Windows
_COMMON_HEADING = "Common options"
_CONTAINER_HELP = "Run in Docker or podman, with its toolchains. On macOS and Windows, commands that need Linux do."
_BRIEF_HELP_KEY = "is_brief_help"
_DEFAULT_IN_PARENTHESES = re.compile(r"\[default: \((.*)\)\]$")  # [default: (the first)]


@dataclass_transform(frozen_default=True, kw_only_default=True, field_specifiers=(field,))
class Options:
    """The options of a command, or a group of them, as the user gave them. ``None`` stands for the default.

    Every subclass is a frozen dataclass with keyword-only fields. The docstring of a command's class is its help.

    Attributes:
        HEADING: a group's title in the help.
        COMMON: the options that ``--help`` shows first. ``-h`` shows only these, if there are any.
            For a command that inherits groups, the default is the options that its own class declares.
        LEFT_OUT: the inherited options that the command does not accept, each with the reason.
    """

    HEADING: ClassVar[str] = "Options"
    COMMON: ClassVar[tuple[str, ...]] = ()
    LEFT_OUT: ClassVar[Mapping[str, str]] = {}

    def __init_subclass__(cls) -> None:
        dataclass(frozen=True, kw_only=True, eq=False, repr=False)(cls)  # skip eq and repr: they slow the start-up
        if not cls.COMMON and Options not in cls.__bases__:
            cls.COMMON = tuple(inspect.get_annotations(cls))


def given_options(options: Options, names: Container[str]) -> dict[str, Any]:
    """The options that have a value and are among `names`, by name."""
    return {name: value for name, value in vars(options).items() if name in names and value is not None}


def typed_options(settings: Mapping[str, Any], context: typer.Context) -> dict[str, Any]:
    """Those of `settings` that were typed on the command line, and therefore override ``--config``."""
    sources = {name: context.get_parameter_source(name) for name in settings}
    return {name: settings[name] for name, source in sources.items() if source and source.name == "COMMANDLINE"}


def repeated_options(context: typer.Context) -> dict[str, list[Any]]:
    """All values of each option that was typed more than once, by its name. They are not converted or checked."""
    command = copy(context.command)
    command.params = list(map(copy, command.params))
    for parameter in command.params:
        parameter.multiple = True  # otherwise the parser keeps only the last value

    parser = command.make_parser(context)
    parser.ignore_unknown_options = True  # those of `other_names`, which are meant to override
    values, _, typed = parser.parse_args(sys.argv[1:])
    counts = Counter(parameter.name for parameter in typed)
    return {name: values[name] for name, count in counts.items() if name and count > 1}


class Command(NamedTuple):
    """References to the parts of a command. They are strings, so that only the command in use is imported.

    Attributes:
        options: ``MODULE.NAME`` of an `Options` class in `halo_forge.cli.commands`.
        handler: ``MODULE:FUNCTION`` in `halo_forge.cli.handlers`. It takes the options, and may return an exit status.
        needs_linux: whether the command runs programs, or stores a run.
        is_native: whether it only reads results, and so never runs in the container.
        parts: what it always needs in the container's image; ``None`` if it only inspects the image.
        fills_cache: whether it downloads for later runs, and so belongs in the container if they do.
        on_host: a handler that takes its place where the container is only the default. It can start the container.
    """

    options: str
    handler: str
    needs_linux: bool = True
    is_native: bool = False
    parts: tuple[str, ...] | None = ()
    fills_cache: bool = False
    on_host: str | None = None


class LazyCommands(UserDict[str, Any]):
    """The commands of a group by name. A `Command` is turned into typer's command when it is first looked up.

    Building all commands would take longer than the rest of the start-up.
    """

    def __getitem__(self, name: str) -> Any:
        if isinstance(self.data[name], Command):
            self.data[name] = _build_command(name, self.data[name])
        return self.data[name]


def _build_command(name: str, command: Command) -> Any:
    options = resolve_name(f"halo_forge.cli.commands.{command.options}")

    def callback(**values: Any) -> None:
        del values["container"]  # see `invoke`
        if command.needs_linux:
            require_linux()
        handler = resolve_name(f"halo_forge.cli.handlers.{command.handler}")
        raise typer.Exit(handler(options(**values)) or 0)

    class CommandWithHeadings(TyperCommand):
        def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
            ctx.meta[_BRIEF_HELP_KEY] = bool(options.COMMON) and "--help" not in args  # click can't tell -h from --help
            accepted = {name for parameter in self.params for name in parameter.opts}
            return super().parse_args(ctx, with_our_names(args, accepted))

        def invoke(self, ctx: Any) -> Any:
            option = ctx.find_root().params.get("container") or ctx.params["container"]
            needs_linux = command.needs_linux or (command.fills_cache and container.has_engine())
            if command.is_native or not container.is_wanted(option, needs_linux=needs_linux):
                names = {name.lstrip("-").replace("-", "_") for parameter in self.params for name in parameter.opts}
                with as_current_command(Wording(names)):
                    return super().invoke(ctx)
            raise typer.Exit(_run_in_container(command, options, ctx, is_explicit=bool(option)))

        def format_options(self, ctx: Any, formatter: Any) -> None:
            _format_options(options, self.get_params(ctx), ctx, formatter)

    # Typer reads the options from a function's signature, so the callback gets that of the dataclass.
    hints = get_type_hints(options, include_extras=True)
    parameters = [
        parameter.replace(annotation=hints[parameter.name])
        for parameter in inspect.signature(options).parameters.values()
        if parameter.name not in options.LEFT_OUT
    ]
    flag = Annotated[bool | None, typer.Option(help=_CONTAINER_HELP, hidden=command.is_native, show_default=False)]
    parameters.append(inspect.Parameter("container", inspect.Parameter.KEYWORD_ONLY, default=None, annotation=flag))
    callback.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    app.command(name, help=with_line_continuations(options.__doc__ or ""), cls=CommandWithHeadings)(callback)
    return typer.main.get_command(app)


def _run_in_container(command: Command, options: type[Options], context: Any, *, is_explicit: bool) -> int:
    from halo_forge.cli.container.launcher import run_in_container

    run = partial(run_in_container, context.meta[ARGUMENTS_KEY], context.params, roles_of(options), command.parts)
    if command.on_host is not None and not is_explicit:
        return int(resolve_name(f"halo_forge.cli.handlers.{command.on_host}")(run))
    return run()


def _format_options(options: type[Options], parameters: list[Any], context: Any, formatter: Any) -> None:
    records: dict[str, tuple[str, str]] = {}  # the usage and the help text, by parameter name
    for parameter in parameters:
        if (record := parameter.get_help_record(context)) is None:
            continue
        usage, text = record
        text = _DEFAULT_IN_PARENTHESES.sub(r"[default: \1]", text)  # typer puts a textual default in parentheses
        records[parameter.name] = (usage, text)

    def take(names: Iterable[str]) -> list[tuple[str, str]]:
        return [records.pop(name) for name in names if name in records]

    arguments = [parameter.name for parameter in parameters if parameter.param_type_name == "argument"]
    groups = [group for group in options.__mro__ if issubclass(group, Options)]
    tables = {"Arguments": take(arguments), _COMMON_HEADING: take(options.COMMON)}
    tables |= {group.HEADING: [] for group in groups}  # fixes the order of the headings
    for group in reversed(groups):  # a command may redefine an option, which stays in its group
        tables[group.HEADING] += take(inspect.get_annotations(group))
    if options.COMMON:
        tables["Container"] = take(["container"])
        tables[_COMMON_HEADING] += [("-h", "Show the common options."), ("--help", "Show all options.")]
    else:
        tables[options.HEADING] += records.values()  # --container, -h, --help

    shown_headings = ("Arguments", _COMMON_HEADING) if context.meta.get(_BRIEF_HELP_KEY) else tuple(tables)
    for heading, rows in tables.items():
        if rows and heading in shown_headings:
            with formatter.section(heading):
                formatter.write_dl(rows, col_max=24)
