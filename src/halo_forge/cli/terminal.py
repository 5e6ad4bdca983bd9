"""Terminal helpers: the consoles for stdout and stderr, command lines to suggest to the user, and Ctrl-C handling."""

from __future__ import annotations

import contextlib
import functools
import io
import os
import re
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from itertools import pairwise
from types import FrameType

from rich.console import Console
from rich.text import Text

from halo_forge._util.processes.signals import ignore_further_hangups
from halo_forge._util.secrets import without_url_secrets
from halo_forge.cli import STOPPED
from halo_forge.cli.wording import CURRENT_WORDING
from halo_forge.errors import option_of
from halo_forge.host import program, shell_join
from halo_forge.models.remote.connecting.credentials import without_field_secret, without_secret
from halo_forge.report.content.plan_text import full_text, to_json
from halo_forge.report.terminal.console import TextConsole, next_step, wrapped
from halo_forge.report.terminal.progress import Display
from halo_forge.settings.declaring import Mode, not_for
from halo_forge.settings.output import Output, StoredAnswers
from halo_forge.store.lines import encode_document
from halo_forge.types import JSONObject
from halo_forge.types.events import WARNING_LABEL, Listener, with_wording
from halo_forge.types.plan import DryRun

_STDERR = 2
_DRY_RUN_LAST_LINE = "dry run: nothing was generated or stored; leave --dry-run out to start"
_PLAN_INDENT = " " * 14  # of the texts beside the plan's labels


class _ResultConsole(TextConsole):
    def on_broken_pipe(self) -> None:
        """Raise the error, because `halo_forge.cli.app.run` handles it and exits with status 0."""
        raise BrokenPipeError


@functools.cache
def out() -> Console:
    """The console for results, on standard output."""
    return _ResultConsole()


@functools.cache
def err() -> Console:
    """The console for progress, notes and errors, on standard error."""
    return TextConsole(stderr=True)


def note(text: str) -> None:
    """Print a message to standard error."""
    err().print(wrapped(text, err()), soft_wrap=True)


def suggest(console: Console, description: str, command: str) -> None:
    """Print a next step: what it does, and its command."""
    console.print(next_step(description, command, console), soft_wrap=True)


def print_json(document: JSONObject) -> Console:
    """Print a document for ``--json``. Returns the console for the rest of the output, which is standard error."""
    print_document(encode_document(document).decode())
    return err()


def print_document(text: str) -> None:
    """Print JSON, CSV, Markdown or LaTeX. A file or a pipe gets UTF-8 in any locale, as the files that we write do."""
    file = out().file
    if isinstance(file, io.TextIOWrapper) and not file.isatty():
        file.flush()
        file.buffer.write(text.encode(errors="backslashreplace"))
    else:
        file.write(text)
    file.flush()


def print_plan(plan: DryRun, *, as_json: bool) -> int:
    """Print the plan of ``--dry-run``, and return the exit status."""
    console = print_json(to_json(plan)) if as_json else out()
    text = Text(wrapped(f"\n{full_text(plan)}\n\n{_DRY_RUN_LAST_LINE}", console, _PLAN_INDENT))
    text.highlight_regex(f"(?m)^  {WARNING_LABEL}", "bold red")
    console.print(text, soft_wrap=True)
    return 0


_SHORT_NAMES = {"--samples": "-n", "--output": "-o"}
# An option that may have a secret, in the same word as its value, or as a key of --teacher-option.
_ATTACHED_OPTION = re.compile(r"(?:--teacher-option=|--)?(header|request[-_]field)=")
_DISCARD_PROGRESS = tuple(map(option_of, not_for(Mode.RESUMING, Output, StoredAnswers)))  # never suggested again


def changed_command(changes: Mapping[str, str]) -> str:
    """The current command line, quoted for a shell, with the options in `changes` set."""
    arguments = [argument for argument in _without_secrets(sys.argv) if argument not in _DISCARD_PROGRESS]
    for option, value in changes.items():
        arguments = _without_option(arguments, option)
        arguments += [option, value]
    return f"{program()} {shell_join(arguments)}"


def as_suite_command() -> str:
    """The current ``benchmark run`` as ``benchmark suite``, without the options that only a single run has."""
    arguments = [argument for argument in _without_secrets(sys.argv) if argument not in _DISCARD_PROGRESS]
    arguments[arguments.index("run")] = "suite"
    for option in ("--output", "--model-name", "--config"):
        arguments = _without_option(arguments, option)
    return f"{program()} {shell_join(arguments)}"


def _without_secrets(command: list[str]) -> Iterator[str]:
    """The arguments of a command, without the secrets that were typed in headers, request fields and URLs."""
    for previous, argument in pairwise(command):
        attached = _ATTACHED_OPTION.match(argument)
        start, option = (attached[0], f"--{attached[1].replace('_', '-')}") if attached else ("", previous)
        hide = {"--header": without_secret, "--request-field": without_field_secret}.get(option, without_url_secrets)
        yield start + hide(argument.removeprefix(start))


def _without_option(arguments: list[str], option: str) -> list[str]:
    """`arguments` without `option` and its value, in any form: ``--samples 5``, ``--samples=5`` or ``-n5``."""
    short = _SHORT_NAMES.get(option)
    remaining: list[str] = []
    rest = iter(arguments)
    for argument in rest:
        has_attached_value = argument.startswith(f"{option}=") or (short is not None and argument.startswith(short))
        if argument in (option, short):
            next(rest, None)  # its value
        elif not has_attached_value:
            remaining.append(argument)
    return remaining


_SIGNALS = (signal.SIGINT, signal.SIGTERM)
_SHOW_CURSOR = b"\x1b[?25h\n"  # the progress display hid it


@contextlib.contextmanager
def stoppable() -> Iterator[threading.Event]:
    """Yield an event that Ctrl-C, SIGTERM or a closed terminal sets. A second signal ends the process at once."""
    cancel = threading.Event()

    def stop(_number: int, _frame: FrameType | None) -> None:
        if cancel.is_set():
            if sys.stderr.isatty():
                os.write(_STDERR, _SHOW_CURSOR)
            os._exit(STOPPED)
        cancel.set()
        ignore_further_hangups()

    previous_handlers = {number: signal.signal(number, stop) for number in _SIGNALS}
    try:
        yield cancel
    finally:
        for number, handler in previous_handlers.items():
            signal.signal(number, handler)


def for_command(listener: Listener) -> Listener:
    """Wrap `listener` to get only the remedies that the running command has."""
    return listener if (wording := CURRENT_WORDING.get()) is None else with_wording(listener, wording)


def with_progress[*Arguments, Value](
    work: Callable[[*Arguments, Listener, threading.Event], Value], *arguments: *Arguments
) -> Value:
    """Call ``work(*arguments, listener, cancel)``, show its events, and let Ctrl-C stop it."""
    with stoppable() as cancel, Display(err()) as display:
        return work(*arguments, for_command(display), cancel)
