"""Describes how a language is judged, and builds the commands of its compilers and interpreters.

The modules in `halo_forge.verifiers.languages` define each language as a `CompiledLanguage`. `Toolchain` adds the paths
of the installed tools, and the host directories that they need in the sandbox.
"""

from __future__ import annotations

import os
import platform
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Protocol

from halo_forge.answers.lexer import Lexer
from halo_forge.errors import JudgeError, ToolchainError, convert_errors
from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.types import Execution, Language, Problem
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.headers import Headers
from halo_forge.verifiers.joining import JoinedTests, SourceNames
from halo_forge.verifiers.toolchain_files import ToolchainFiles
from halo_forge.verifiers.tools.installed import Tool, find_command, find_tool
from halo_forge.verifiers.tools.launchers import Launchers

NO_DIRECTORY = Path("/nowhere")  # a placeholder for cached files that are not available
_MIN_HEAP_MB = 16


@dataclass(frozen=True, slots=True)
class PrecompileSpec:
    """How to build files that speed up every compile of a toolchain.

    Attributes:
        source: a program that uses what programs typically use.
        compile: a command, as in `CompiledLanguage`.
        product: the directory that the command creates, ending with ``/``. Other commands refer to it as ``{warm}``.
        cpu_s_without: the extra CPU time that a compile gets if the prebuilt files are missing.
    """

    source: str
    compile: tuple[str, ...]
    product: str
    cpu_s_without: float = 0.0


class Shortcut(Protocol):
    """A quicker way to compile, for a toolchain that has its `CompiledLanguage.warm` files."""

    def compile(self, toolchain: Toolchain, names: SourceNames, command: Command) -> Execution | None:
        """What running the usual `command` would give; ``None`` if that is not certain, so that it is run."""


@dataclass(frozen=True, slots=True)
class CompiledLanguage:
    """How one toolchain judges one language.

    A command is a tuple of arguments, which may contain placeholders. ``{NAME}`` is the path of the tool NAME.
    ``{source}`` and ``{main}`` are the names that `names` returns. ``{heap_mb}`` is the limit for the heap, and
    ``{warm}`` is the directory that `warm` produced. The arguments ``{flags}``, ``{libraries}`` and
    ``{other_sources}`` expand to the whole lists of these names.

    Attributes:
        names: the name of the source file, or a function that returns the `SourceNames` that a source requires.
        tools: the programs that have to be installed. The toolchain is named after the first one.
        compile: the command that builds `product`, or only checks the source.
        product: the result of `compile` that is run: a file, a directory (ends with ``/``), or the source itself
            (empty).
        complete: adds required text that answers often leave out, such as PHP's opening tag.
        run: the command that starts the program. If empty, programs can't be started here, and a problem is judged by
            compiling alone.
        self_test: a program that prints ``ready``.
        tests: how an answer and tests become one program.
        flags: the default flags; --compile-flags replaces all of them.
        with_flags: returns the toolchain for the user's flags, if they change more than `flags`.
        second_try: given the flags, the problem and the compiler's errors, the flags with which to compile again.
            It returns the same flags if there is nothing more to try. The user's own flags get no second try.
        keeps_first_errors: given the errors of both tries, whether a failed second try shows those of the first. It
            should if its flags were only a guess, because its own errors may then blame code that is right.
        ignores_default_warnings: whether only the user's flags set `Verdict.warned`, which lowers a partial reward.
        libraries: the flags for the linker, which ignores a library that precedes the source.
        compile_directories: the host's directories that the flags name.
        run_directories: the host's directories with the libraries that programs load.
        has_shadow_memory: see `ResourceLimits`.
        compile_env, run_env: environment variables, with the same placeholders as commands.
        warm: how to build files that speed up every compile.
        shortcut: makes the toolchain's `Shortcut`.
        headers: how to precompile the includes at the start of a source, if the compiler supports it.
        parses_before_running: the runtime parses the whole program before it runs any of it. A successful run then
            proves the syntax correct, and `compile`, which only checks it, is skipped.
        address_space: whether a program's memory limit also caps its virtual memory; see `ResourceLimits`.
        stack_mb: see `ResourceLimits`; ``None`` means most of the memory.
        non_heap_mb: how much of the memory limit the runtime needs outside the heap.
        read_only: glob patterns, relative to /etc, of directories that the tools need.
        preferred: a better toolchain, which is used instead if its compiler is installed.
        lexer: finds the comments, strings and braces of a source.
        with_main: makes a program of a source that has only functions or types, if appending `tests.empty` does not.
    """

    language: Language
    names: str | Callable[[str], SourceNames]
    tools: tuple[Tool, ...]
    compile: tuple[str, ...]
    self_test: str
    tests: JoinedTests
    product: str = "program"
    run: tuple[str, ...] = ("./program",)
    complete: Callable[[str], str] = str  # by default, the source is unchanged
    flags: tuple[str, ...] = ()
    with_flags: Callable[[CompiledLanguage, tuple[str, ...]], CompiledLanguage] | None = None
    libraries: tuple[str, ...] = ()
    compile_directories: tuple[Path, ...] = ()
    run_directories: tuple[Path, ...] = ()
    has_shadow_memory: bool = False
    compile_env: Mapping[str, str] = field(default_factory=dict)
    run_env: Mapping[str, str] = field(default_factory=dict)
    warm: PrecompileSpec | None = None
    shortcut: Callable[[JudgeContext], Shortcut] | None = None
    headers: Headers | None = None
    parses_before_running: bool = False
    address_space: bool = True
    stack_mb: int | None = None
    non_heap_mb: int = 0
    read_only: tuple[str, ...] = ()
    preferred: CompiledLanguage | None = None
    second_try: Callable[[tuple[str, ...], Problem, str], tuple[str, ...]] | None = None
    keeps_first_errors: Callable[[str, str], bool] = lambda _first, _second: False
    ignores_default_warnings: bool = False
    lexer: Lexer | None = None
    with_main: Callable[[str], str] | None = None

    @property
    def compiler(self) -> str:
        return self.tools[0].name

    def installed(self) -> CompiledLanguage:
        """The `preferred` toolchain if this machine has its compiler, or else this one."""
        if self.preferred is not None:
            with suppress(ToolchainError):
                find_command(self.preferred.tools[0])
                return self.preferred
        return self

    def configured(self, flags: tuple[str, ...]) -> CompiledLanguage:
        """The toolchain with these compiler flags."""
        return replace(self, flags=flags) if self.with_flags is None else self.with_flags(self, flags)

    def with_libraries_in(self, directories: Iterable[Path]) -> CompiledLanguage:
        """The toolchain whose programs also load libraries from these directories, after those that it has."""
        all_directories = tuple(dict.fromkeys((*self.run_directories, *directories)))
        if not all_directories:
            return self
        run_env = {**self.run_env, "LD_LIBRARY_PATH": literal(":".join(map(str, all_directories)))}
        return replace(self, run_directories=all_directories, run_env=run_env)

    def names_for(self, source: str) -> SourceNames:
        return SourceNames(self.names) if isinstance(self.names, str) else self.names(source)


@dataclass(frozen=True, slots=True)
class Toolchain:
    """A language and the paths and versions of its installed tools.

    Attributes:
        tools: the path that starts each tool in the sandbox.
        programs: the files that do the tools' work, which may be behind those paths.
        read_only: the host's paths that the tools need.
        parts: all files and directories of the tools, also those that every sandbox shows.
        launchers: the scripts of the tools that need further arguments or variables.
        warm: the directory of files that were built in advance, see `CompiledLanguage.warm`.
        cached: the cache's directories that the compiler needs: the one with `warm`, then those of a test framework.
    """

    spec: CompiledLanguage
    tools: Mapping[str, Path]
    programs: Mapping[str, Path]
    versions: Mapping[str, str]
    read_only: tuple[Path, ...]
    parts: tuple[Path, ...] = ()
    launchers: tuple[Launchers, ...] = ()
    warm: Path = NO_DIRECTORY
    cached: tuple[ToolchainFiles, ...] = ()

    @classmethod
    def find(cls, spec: CompiledLanguage) -> Toolchain:
        """Find the tools of a language."""
        installed = {tool.name: find_tool(tool) for tool in spec.tools}
        programs = {name: found.program for name, found in installed.items()}
        with convert_errors(JudgeError, to=ToolchainError):
            launchers = {
                name: Launchers({name: found.launcher})
                for name, found in installed.items()
                if found.launcher != found.program
            }

        configuration = configuration_directories(spec)
        read_only = (
            *(path for found in installed.values() for path in found.read_only),
            *(own.directory for own in launchers.values()),
            *configuration,
            *spec.compile_directories,
        )
        return cls(
            spec.with_libraries_in(path for found in installed.values() for path in found.runtime),
            tools=programs | {name: own.directory / name for name, own in launchers.items()},
            programs=programs,
            versions={name: found.version for name, found in installed.items()},
            read_only=tuple(dict.fromkeys(read_only)),
            parts=(*(path for found in installed.values() for path in found.parts), *configuration),
            launchers=tuple(launchers.values()),
        )

    @property
    def has_warm_files(self) -> bool:
        return not self.warm.is_relative_to(NO_DIRECTORY)

    def with_time_to_warm_up(self, limits: ResourceLimits) -> ResourceLimits:
        """The limits of a compile that has to do without the `warm` files."""
        return limits if self.spec.warm is None else replace(limits, cpu_s=limits.cpu_s + self.spec.warm.cpu_s_without)

    def for_tests(self) -> Toolchain:
        """A copy of this toolchain that uses the commands for programs that include their tests."""
        spec, tests = self.spec, self.spec.tests
        return replace(self, spec=replace(spec, compile=tests.compile or spec.compile, run=tests.run or spec.run))

    def argv(self, template: Iterable[str], names: SourceNames, limits: ResourceLimits) -> list[str]:
        """A command with its placeholders replaced."""
        list_placeholders = {
            "{flags}": self.spec.flags,
            "{libraries}": self.spec.libraries,
            "{other_sources}": names.other_sources,
        }
        argv: list[str] = []
        for text in template:
            argv += list_placeholders[text] if text in list_placeholders else [self._format(text, names, limits)]
        return argv

    def command(
        self, template: Iterable[str], env: Mapping[str, str], names: SourceNames, limits: ResourceLimits
    ) -> Command:
        """A command that sees the tools' directories, with the placeholders in `template` and `env` replaced."""
        for launchers in self.launchers:
            launchers.restore()
        variables = {name: self._format(value, names, limits) for name, value in env.items()}
        return Command(tuple(self.argv(template, names, limits)), limits, read_only=self.read_only, env=variables)

    def _format(self, text: str, names: SourceNames, limits: ResourceLimits) -> str:
        heap_mb = max(_MIN_HEAP_MB, limits.memory_mb - self.spec.non_heap_mb)
        return text.format(**self.tools, source=names.source, main=names.main, heap_mb=heap_mb, warm=self.warm)


def with_flag_replaced(flags: tuple[str, ...], old: str, new: str) -> tuple[str, ...]:
    """The flags with `new` in place of `old`."""
    return tuple(new if flag == old else flag for flag in flags)


def literal(text: str) -> str:
    """`text` as an argument of a command, in which its braces are no placeholders."""
    return text.replace("{", "{{").replace("}", "}}")


def configuration_directories(spec: CompiledLanguage) -> list[Path]:
    """The directories in /etc that the tools of a language need."""
    return sorted(path for pattern in spec.read_only for path in Path("/etc").glob(pattern) if path.is_dir())


def c_library() -> str:
    """Identifies the machine's current C library and CPU type, on which a toolchain's output may depend.

    Includes the library's path, size and modification time if they are known, which show updates that keep the version.
    """
    name = "CS_GNU_LIBC_VERSION"
    version = (os.confstr(name) if name in os.confstr_names else None) or ""
    libc_file = ""
    with suppress(OSError):
        lines = Path("/proc/self/maps").read_text(errors="surrogateescape").splitlines()
        paths = {line.split(maxsplit=5)[-1].removesuffix(" (deleted)") for line in lines}  # updated since it was loaded
        for path in sorted(path for path in paths if Path(path).name.startswith("libc.so.")):
            status = os.stat(path)
            libc_file = f"{path} {status.st_size} {status.st_mtime_ns}"
            break
    return f"{version} {platform.machine()} {libc_file}"
