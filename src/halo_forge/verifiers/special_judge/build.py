"""Builds a checker or an interactor, once: the result is kept in memory, and in the user's cache for later runs.

It is built in the sandbox with the default compiler and flags of its language, whichever verifier judges the answers.
"""

from __future__ import annotations

import functools
import hashlib
import io
import itertools
import json
import re
import tarfile
import threading
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from importlib import import_module, resources
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory, evict
from halo_forge._util.image_parts import parts_with, require_parts
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import RESULT_PATH, Command, ResourceLimits
from halo_forge.types import Checker, Convention, Problem
from halo_forge.types.languages import LANGUAGE_BY_EXTENSION, Language
from halo_forge.verifiers.base import JudgeContext, failure
from halo_forge.verifiers.special_judge import testlib
from halo_forge.verifiers.toolchain import Toolchain, c_library

_INCLUDES_TESTLIB = re.compile(r'^[ \t]*#[ \t]*include[ \t]*["<]testlib\.h[">]', re.M)
_C_FAMILY = (Language.C, Language.CPP)
_BUILD_AND_PACK = 'result=$1 made=$2; shift 2; "$@" >&2 && exec tar -cf "$result" "$made"'
_ARCHIVE = "made.tar"
_CALLER_SCRIPT = "call_function.py"
_TIME_FACTOR = 3  # a checker gets this multiple of an answer's compile time; testlib.h alone takes a third of it
_MAX_BUILDS_IN_MEMORY, _CACHE_BYTES = 256, 1 << 30  # number of builds kept in memory, and size of the cache on disk


class _BuildError(JudgeError):
    """The checker's sources do not compile, so another attempt would fail too."""


@dataclass(slots=True)
class _CachedBuild:
    """The outcome of one build. Other threads wait for the one that holds the lock."""

    lock: threading.Lock = field(default_factory=threading.Lock)
    files: Mapping[str, bytes] | None = None
    error: str | None = None


_lookup_lock = threading.Lock()
_build_counter = itertools.count()  # counts uses of the disk cache, so that it is trimmed only now and then


@functools.lru_cache(_MAX_BUILDS_IN_MEMORY)
def _cached_build(cache_key: str) -> _CachedBuild:
    return _CachedBuild()


def prepare(problems: Iterable[Problem]) -> None:
    """Raise ToolchainError early if a compiler or testlib.h that a checker needs is missing. Builds nothing."""
    for problem in problems:
        for checker in filter(None, (problem.checker, problem.interactor)):
            if (language := _language_of(checker.main)) not in (None, Language.PYTHON):
                _toolchain(language)
            if _lacks_testlib(checker):
                testlib.header()


def start_command(context: JudgeContext, checker: Checker, limits: ResourceLimits) -> Command:
    """The command that starts a checker, without arguments. The caller adds the subject to an error's text."""
    files = {name: text.encode("utf-8", "replace") for name, text in checker.files.items()}
    if _lacks_testlib(checker):
        files[testlib.NAME] = testlib.header()
    language = _language_of(checker.main)
    if language is Language.PYTHON:
        python = context.interpreter
        program: tuple[str, ...] = (checker.main,)
        if checker.convention is Convention.FUNCTION:
            files[_CALLER_SCRIPT] = resources.files(__package__).joinpath(_CALLER_SCRIPT).read_bytes()
            program = (_CALLER_SCRIPT, checker.main, str(checker.function))
        argv = (str(python.executable), "-s", "-B", *program)
        return Command(argv, limits, files, read_only=python.read_only, env=python.env)
    if language is None:  # a script such as Kattis's "run", which a script "build" may have to prepare
        if "build" in files:
            files = dict(_build(context, Command(("./build",), limits, files), product=".", versions=""))
        return Command((f"./{checker.main}",), limits, files)
    toolchain = _toolchain(language)
    spec, source = toolchain.spec, checker.files[checker.main]
    names = spec.names_for(source)
    if language in _C_FAMILY:  # only one file is compiled, so it includes those that no other file includes
        other_sources = (name for name in sorted(files) if _language_of(name) in _C_FAMILY and name != checker.main)
        all_sources = "".join(checker.files.values())
        source += "".join(f'\n#include "{name}"' for name in other_sources if f'"{name}"' not in all_sources)
        toolchain = replace(toolchain, spec=replace(spec, flags=(*spec.flags, "-I.")))
    files[names.source] = spec.complete(source).encode("utf-8", "replace")
    if spec.product:  # otherwise the source itself is run
        compiler = replace(toolchain.command(spec.compile, spec.compile_env, names, limits), files=files)
        data_files = {name: files[name] for name in checker.files if _language_of(name) is None}
        files = {**data_files, **_build(context, compiler, spec.product, repr(toolchain.versions))}
    return replace(toolchain.command(spec.run, spec.run_env, names, limits), files=files)


def _language_of(name: str) -> Language | None:
    """The language of a file by its extension; ``None`` for data, and for a script that is executed directly."""
    return LANGUAGE_BY_EXTENSION.get(name.rpartition(".")[2]) if "." in name else None


def _lacks_testlib(checker: Checker) -> bool:
    return testlib.NAME not in checker.files and any(map(_INCLUDES_TESTLIB.search, checker.files.values()))


@functools.cache
def _toolchain(language: Language) -> Toolchain:
    default, *_ = import_module(f"halo_forge.verifiers.languages.{language}").TOOLCHAINS.values()
    require_parts(*parts_with(tool.name for tool in default.tools))
    return Toolchain.find(default.installed())


def _build(context: JudgeContext, compiler: Command, product: str, versions: str) -> Mapping[str, bytes]:
    """Run `compiler`, unless its result is cached, and return the files in `product`."""
    sources = {name: hashlib.sha256(content).hexdigest() for name, content in compiler.files.items()}
    cache_key = json.dumps([compiler.argv, sources, versions], sort_keys=True)
    with _lookup_lock:
        entry = _cached_build(cache_key)
    with entry.lock:
        if entry.files is None and entry.error is None:
            try:
                entry.files = _unpack(_cached_archive(cache_key, context, compiler, product))
            except _BuildError as error:
                entry.error = str(error)
    if entry.files is None:
        raise JudgeError(entry.error)
    return entry.files


def _cached_archive(cache_key: str, context: JudgeContext, compiler: Command, product: str) -> bytes:
    def fill(directory: Path) -> None:
        (directory / _ARCHIVE).write_bytes(_compile(context, compiler, product))

    try:
        directory = cached_directory("checkers", (cache_key, c_library()), fill, OSError)
        archive = (directory / _ARCHIVE).read_bytes()
        if next(_build_counter) % _MAX_BUILDS_IN_MEMORY == 0:  # not every time, because `evict` reads every directory
            evict(directory, max_bytes=_CACHE_BYTES)
    except OSError:  # the cache only saves time
        return _compile(context, compiler, product)
    return archive


def _compile(context: JudgeContext, compiler: Command, product: str) -> bytes:
    limits = context.compile_limits(address_space=False)
    limits = replace(limits, cpu_s=_TIME_FACTOR * limits.cpu_s)
    argv = ("/bin/sh", "-c", _BUILD_AND_PACK, "build", RESULT_PATH, product, *compiler.argv)
    execution = context.run(replace(compiler, argv=argv, limits=limits, wants_result=True))
    if (failed := failure(execution, limits)) is not None:
        is_permanent = execution.killed_by is None and execution.signal is None
        raise (_BuildError if is_permanent else JudgeError)(f"does not compile: {failed[1]}")
    return execution.result


def _unpack(archive: bytes) -> dict[str, bytes]:
    """The regular files of an archive that a sandbox made. None is written to this machine's disk."""
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        streams = ((member.name.removeprefix("./"), tar.extractfile(member)) for member in tar if member.isreg())
        return {
            name: stream.read()
            for name, stream in streams
            if stream is not None and not name.startswith("/") and ".." not in name.split("/")
        }
