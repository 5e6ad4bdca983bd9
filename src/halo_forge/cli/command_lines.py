"""Variants of the current command line, to suggest to the user. They never show a secret that was typed."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator, Mapping
from itertools import pairwise

from halo_forge._util.secrets import without_url_secrets
from halo_forge.errors import option_of
from halo_forge.host import program, shell_join
from halo_forge.models.remote.connecting.credentials import without_field_secret, without_secret
from halo_forge.settings.declaring import Mode, not_for
from halo_forge.settings.output import Output, StoredAnswers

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
