"""Turns a class of options into a typer command, whose help groups the options under headings.

The class inherits whole groups of settings, and may add fields of its own. With typer alone, every command would have
to repeat all options in its signature.
"""

from __future__ import annotations

import inspect
import re
import sys
from collections import Counter, UserDict
from collections.abc import Container, Iterable, Mapping
from copy import copy
from enum import Enum
from functools import partial
from inspect import Parameter
from pkgutil import resolve_name
from types import NoneType
from typing import (
    Annotated,
    Any,
    ClassVar,
    Literal,
    NamedTuple,
    dataclass_transform,
    get_args,
    get_origin,
    get_type_hints,
)

import typer
from typer.core import TyperCommand

from halo_forge.advice import Wording
from halo_forge.cli import completion, container
from halo_forge.cli.other_names import with_our_names
from halo_forge.cli.wording import as_current_command
from halo_forge.errors import option_of, require_linux
from halo_forge.host import with_line_continuations
from halo_forge.settings.declaring import REQUIRED, Mode, Setting, adopt, not_for
from halo_forge.settings.roles import Role, roles_of, with_role
from halo_forge.settings.values import expand_user_path

ARGUMENTS_KEY = "arguments"  # the command line after typer has expanded wildcards, which it does on Windows
_COMMON_HEADING = "Common options"
_CONTAINER_HELP = "Run in Docker or podman, with its toolchains. On macOS and Windows, commands that need Linux do."
_BRIEF_HELP_KEY = "is_brief_help"
_OF_ROLE = {Role.SET: ("SET", "problem_sets"), Role.MODEL: ("MODEL", "models")}  # the metavar and the completion
_DEFAULT_IN_PARENTHESES = re.compile(r"\[default: \((.*)\)\]$")  # [default: (the first)]


@dataclass_transform(frozen_default=True, kw_only_default=True)
class Options:
    """The options of a command, or a group of them, as the user gave them. ``None`` stands for the default.

    The docstring of a command's class is its help. Only type checkers see dataclasses: real ones slow the start-up.

    Attributes:
        HEADING: a group's title in the help.
        COMMON: the options that ``--help`` shows first. ``-h`` shows only these, if there are any.
            For a command that inherits groups, the default is the options that its own class declares.
        FIRST: the options with which a group starts. The class's own fields follow, and then the declared settings.
        MODE: the command lacks the inherited settings that are not for this mode.
    """

    HEADING: ClassVar[str] = "Options"
    COMMON: ClassVar[tuple[str, ...]] = ()
    FIRST: ClassVar[tuple[str, ...]] = ()
    MODE: ClassVar[Mode] = Mode.NONE

    def __init_subclass__(cls) -> None:
        adopt(cls, Options, _as_option)
        if not cls.COMMON and Options not in cls.__bases__:
            cls.COMMON = _own_options(cls)

    def __init__(self, **values: Any) -> None:
        vars(self).update(values)


def _own_options(options: type[Options]) -> tuple[str, ...]:
    return (*vars(options).get("FIRST", ()), *inspect.get_annotations(options))


def _as_option(name: str, setting: Setting) -> tuple[Any, Any]:
    """The annotation and the default of a setting's option. The spec validates its value, and fills in a ``None``."""
    kind, role, default = _typed_as(setting), setting.role, setting.default
    is_two_way = kind is bool and default is not False
    flag = f"{option_of(name)}/{option_of(f'no_{name}')}" if is_two_way else option_of(name)

    # Typer fills in only switches and words, so that a spec can tell whether a number or a folder was given.
    is_filled_in = isinstance(default, bool | str) and setting.shown is None and not role.is_output
    shown = default if setting.shown is None else setting.shown
    metavar, completes = _OF_ROLE.get(role, (setting.metavar, setting.completes))
    option = with_role(
        typer.Option,
        *setting.flags or [flag],
        role=role,
        help=setting.help,
        metavar=metavar,
        show_default=is_filled_in or (isinstance(shown, int | float | str) and str(shown)),
        parser=expand_user_path if role.is_output or (role.is_input and role is not Role.SERVERS) else None,
        autocompletion=completes and getattr(completion, completes),
    )
    is_optional = not is_filled_in and default is not REQUIRED
    if is_optional:
        return Annotated[kind | None, option], None
    return Annotated[kind, option], default.value if isinstance(default, Enum) else default  # a choice is a text


def _typed_as(setting: Setting) -> Any:
    """The type that typer gives a setting's text. Most stay texts, which the spec parses."""
    members = [one for one in get_args(setting.annotation | None) if one is not NoneType]
    if setting.is_on_off:
        return Literal["on", "off"]
    if setting.repeatable:
        return list[float] if float in members else list[str]
    if setting.metavar is None and (choices := [one for one in members if get_origin(one) is Literal]):
        return choices[0]
    return members[0] if members in ([bool], [int], [float]) else str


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

    # Typer reads the options from a function's signature, so the callback gets one with the fields of the class.
    left_out = (*Options.__annotations__, *not_for(options.MODE, options))
    parameters = [
        Parameter(name, Parameter.KEYWORD_ONLY, default=getattr(options, name, REQUIRED), annotation=hint)
        for name, hint in get_type_hints(options, include_extras=True).items()
        if name not in left_out
    ]
    flag = Annotated[bool | None, typer.Option(help=_CONTAINER_HELP, hidden=command.is_native, show_default=False)]
    parameters.append(Parameter("container", Parameter.KEYWORD_ONLY, default=None, annotation=flag))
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
        tables[group.HEADING] += take(_own_options(group))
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
