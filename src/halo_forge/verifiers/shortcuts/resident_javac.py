"""Compiles Java with compilers that stay running, each in a sandbox. Starting javac takes most of its time.

A message is a sequence of `framed` fields. A request has javac's arguments, and the path and content of each source.
A reply has the exit status, the CPU seconds, the messages, and the path and content of each class file.

No code of an answer runs there: annotation processing is off, and only sources are sent, so none can name a plug-in.
"""

from __future__ import annotations

import io
import logging
import os
import re
import tarfile
import threading
from collections.abc import Iterable
from dataclasses import replace

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.scripts import shell_script
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import JudgeError, stop_if_cancelled
from halo_forge.sandbox.base import UNLIMITED_S, Command
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.sandbox.resident import ResidentProgram, fields_of, framed
from halo_forge.types import Execution
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.joining import SourceNames
from halo_forge.verifiers.toolchain import Toolchain

_log = logging.getLogger(__name__)

SOURCE = shell_script(__package__, "ResidentJavac.java")
_JVM_OPTIONS = (
    "-Xms32m",
    "-Xmx256m",
    "-XX:+ExitOnOutOfMemoryError",
    "-XX:+DisplayVMOutputToStderr",
    "-Dapplication.home=",  # as the command sets it; otherwise javac takes this JVM's class path for the program's
)
_SOURCE_PATH = re.compile(r"(?:\w+/)*\w+\.java")
_COMPILED, _HAS_ERRORS = 0, 1  # javac's other exit statuses are for its own failures
_SHARE_OF_LIMIT = 0.2  # a new javac is slower, so it decides on a source that takes more of the time limit than this
_MAX_FAILED_STARTS = 3


class ResidentJavac:
    """A pool of compilers, which are started on demand. Safe to use from several threads."""

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        # Running the programs takes longer than compiling them, so fewer compilers than CPUs keep all CPUs busy.
        self._slots = threading.Semaphore(len(os.sched_getaffinity(0)) // 2 + 1)
        self._idle: list[ResidentProgram] = []
        self._failed_starts = 0
        self._has_replied = False

    def compile(self, toolchain: Toolchain, names: SourceNames, command: Command) -> Execution | None:
        sandbox = self._context.sandbox
        if not isinstance(sandbox, FairSandbox) or not self._is_suitable(command):
            return None

        _, *arguments = toolchain.argv(toolchain.spec.compile, names, command.limits)
        with self._slots, sandbox.used_elsewhere():
            stop_if_cancelled(self._context.cancel)
            try:
                compiler = self._take_idle(sandbox) or sandbox.start_resident(_start(toolchain, arguments, command))
                return self._compile_with(compiler, arguments, command)
            except (JudgeError, OSError, RuntimeError) as error:  # the last if there is no thread for it
                _log.debug("the resident javac has failed: %s", error)
                self._failed_starts += not self._has_replied
                return None

    def _is_suitable(self, command: Command) -> bool:
        works_here = self._has_replied or self._failed_starts < _MAX_FAILED_STARTS
        has_only_sources = all(map(_SOURCE_PATH.fullmatch, command.files))
        has_own_flags = self._context.compile_flags is not None  # they may switch annotation processors on
        return speedups_enabled("resident-javac") and works_here and has_only_sources and not has_own_flags

    def _take_idle(self, sandbox: FairSandbox) -> ResidentProgram | None:
        while True:
            try:
                compiler = self._idle.pop()  # the one that was used last has the most code compiled
            except IndexError:
                return None
            if compiler.is_running and compiler.has_low_priority == sandbox.has_low_priority:
                return compiler
            compiler.close()

    def _compile_with(self, compiler: ResidentProgram, arguments: list[str], command: Command) -> Execution | None:
        fields = ["\0".join(argument for argument in arguments if not argument.startswith("-J")).encode()]
        for path, content in command.files.items():
            fields += [path.encode(), content]

        # At a low priority, a compiler gets only a small share of a busy CPU.
        timeout_s = command.limits.wall_s if compiler.has_low_priority else command.limits.cpu_s
        with on_failure(compiler.close):
            reply = compiler.ask(b"".join(map(framed, fields)), timeout_s, self._context.cancel)
            status, cpu_s, messages, *classes = fields_of(reply)
            if int(status) not in (_COMPILED, _HAS_ERRORS):
                raise JudgeError(f"its exit status is {int(status)}")
        self._has_replied = True
        self._idle.append(compiler)

        is_near_limit = float(cpu_s) > _SHARE_OF_LIMIT * command.limits.cpu_s
        has_no_class = int(status) == _COMPILED and not classes
        if is_near_limit or has_no_class or len(messages) >= command.limits.output_bytes:
            return None
        archive = _archive(zip(classes[::2], classes[1::2], strict=True))
        return Execution(int(status), None, b"", messages, cpu_s=float(cpu_s), wall_s=float(cpu_s), result=archive)


def _start(toolchain: Toolchain, javac_arguments: list[str], command: Command) -> Command:
    """The command that starts a compiler, with the options that javac's JVM has, and a smaller heap."""
    java = toolchain.programs["javac"].resolve().with_name("java")  # the one on the PATH may be of another JDK
    options = [argument.removeprefix("-J") for argument in javac_arguments if argument.startswith("-J")]
    argv = (str(java), *options, *_JVM_OPTIONS, "-cp", str(toolchain.warm), "ResidentJavac")
    return Command(argv, replace(command.limits, cpu_s=UNLIMITED_S), read_only=command.read_only, env=command.env)


def _archive(files: Iterable[tuple[bytes, bytes]]) -> bytes:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", encoding="utf-8") as tar:
        for path, content in files:
            member = tarfile.TarInfo(path.decode())
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return archive.getvalue()
