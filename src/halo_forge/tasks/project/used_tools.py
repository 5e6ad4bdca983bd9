"""Finds the programs that a problem's commands name, and their versions for the run's record."""

from __future__ import annotations

import re

from halo_forge.sandbox.base import Command
from halo_forge.tasks.project.command import commands_of
from halo_forge.types import Problem
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.registry import shell_tools, usual_tools
from halo_forge.verifiers.tools.installed import version_line
from halo_forge.verifiers.tools.shell import command_names, is_users_own

_PYTHON = re.compile(r"\$\{?PYTHON\b")
_VERSION = re.compile(r".*\d\.\d.*")


def naming_commands(context: JudgeContext, problem: Problem) -> str:
    """The commands of a problem, whose programs the sandbox shows. A server's clients must not choose what it shows."""
    if context.serves_clients:
        return ""
    if problem.project is not None:
        return commands_of(problem.project)
    return "" if problem.custom is None else problem.custom.command


def versions_used(context: JudgeContext, commands: str) -> dict[str, str]:
    """The version of each compiler, build tool or program of the user that `commands` start, if it states one.

    The distribution's other programs, such as ``cp`` and ``sed``, are left out, so that results from two machines can
    be compared.
    """
    versions = {"python": f"Python {context.interpreter.version}"} if _PYTHON.search(commands) else {}
    for name in command_names(commands):
        if (found := usual_tools().get(name)) is not None:
            versions[name] = found.version
        elif is_users_own(name):
            versions |= _stated_version(context, name)
    return versions


def _stated_version(context: JudgeContext, name: str) -> dict[str, str]:
    python = context.interpreter
    tools = shell_tools(python, name)
    argv = ("/usr/bin/env", name, "--version")
    limits = context.compile_limits(address_space=False)
    execution = context.run(Command(argv, limits, read_only=(*python.read_only, *tools.read_only), env=tools.env))
    stated = _VERSION.search(execution.stdout.decode(errors="replace"))
    return {} if stated is None or execution.exit_code != 0 else {name: version_line(name, stated[0])}
