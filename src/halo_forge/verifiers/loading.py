"""Recognises a native program that the dynamic loader can't start, which is the machine's failure.

A program can print the loader's message itself. So the message is only a reason to ask the loader, which lists a
program's libraries and symbols without running any of its code.
"""

from __future__ import annotations

import re
from dataclasses import replace

from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import Command
from halo_forge.verifiers.base import JudgeContext

_MISSING = re.compile(r"^\s*(.*(?:not found|undefined symbol).*)", re.M)


def require_loadable(context: JudgeContext, command: Command, errors: str) -> None:
    """After the program of `command` has failed with `errors`, raise `JudgeError` if it has never started."""
    program = command.argv[0]
    if program not in (f"./{name}" for name in command.files) or f"{program}: " not in errors:
        return

    limits = context.compile_limits(address_space=False)
    listing = replace(command, argv=("/usr/bin/ldd", "-r", program), limits=limits, merge_stderr=True, streams=None)
    if missing := _MISSING.search(context.run(listing).stdout.decode(errors="replace")):
        raise JudgeError(f"the compiled program can't be started here: {missing[1]}")
