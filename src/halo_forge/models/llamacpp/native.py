"""Builds llama.cpp's CPU backend for this machine's CPU, and makes the bundled llama.cpp use it.

xllamacpp's wheel runs on any CPU, so it leaves out AVX-512, VNNI, AMX and most of Arm's extensions. It exports ggml's
symbols, so libraries that are loaded globally before it replace its own copies. They are built from the source of the
same version, with ``grouped_attention.c``, and only when the user asks. ``HALO_FORGE_SPEEDUPS=no-native`` ignores them.

A build is cached under the wheel's files and the CPU's flags. So a cache that several machines share never gives a
build to a CPU that lacks one of its instructions.

Limits: a wheel with a GPU backend is left as it is. Sums are rounded differently, so texts differ between builds.
"""

from __future__ import annotations

import ctypes
import logging
import os
import re
import shutil
import sys
import sysconfig
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from functools import cache
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from tempfile import TemporaryDirectory
from types import ModuleType

from halo_forge._util.caching.cache import cache_path, cached_directory
from halo_forge._util.processes.child import run_child
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import ModelError, last_line, pip_install
from halo_forge.host import container_host, own_command
from halo_forge.models.base import limit_openmp_spinning
from halo_forge.models.llamacpp.source import fetch_source

_log = logging.getLogger(__name__)

_CACHE_PART = "llamacpp"
_LIBRARIES = ("libggml-base.so", "libggml-cpu.so")  # the second needs the first
# The instructions that make matrix products faster: the kernel's flag -> llama.cpp's name.
_INSTRUCTIONS = {
    "avx512f": "AVX512",
    "avx512_vnni": "AVX512_VNNI",
    "avx512_bf16": "AVX512_BF16",
    "avx_vnni": "AVX_VNNI",
    "amx_int8": "AMX_INT8",
    "asimddp": "DOTPROD",
    "i8mm": "MATMUL_INT8",
}
_ADDITION = Path(__file__).with_name("grouped_attention.c")
_PROJECT = f"""\
cmake_minimum_required(VERSION 4.4)
project(native C CXX)
set(GGML_LLAMAFILE ON)  # llama.cpp's default, which ggml alone lacks
add_subdirectory(ggml)
target_sources(ggml-cpu PRIVATE ${{CMAKE_SOURCE_DIR}}/{_ADDITION.name})
target_compile_features(ggml-cpu PRIVATE c_std_23)
target_link_options(ggml-cpu PRIVATE LINKER:--wrap=ggml_compute_forward_mul_mat_tiled)
"""
_CHECK = (
    "import ctypes, sys; [ctypes.CDLL(file, ctypes.RTLD_GLOBAL) for file in sys.argv[1:]]; "
    "import xllamacpp; print(xllamacpp.get_system_info())"
)


@cache
def import_xllamacpp() -> ModuleType:
    """Import xllamacpp, with the backend for this CPU if it has been built. Nothing else may import it first."""
    limit_openmp_spinning()
    if speedups_enabled("native") and "xllamacpp" not in sys.modules and is_built():
        try:
            for name in _LIBRARIES:
                ctypes.CDLL(str(_directory() / name), ctypes.RTLD_GLOBAL)
        except OSError as error:  # for example, it was built on a machine with a newer C library
            _log.warning("llama.cpp's build for this CPU does not load (%s), so the general one is used", error)
    import xllamacpp

    module: ModuleType = xllamacpp
    return module


def instructions_in_use() -> list[str]:
    """The fast instructions that llama.cpp uses in this process, by its own names."""
    return _listed_instructions(import_xllamacpp().get_system_info())


def unused_instructions() -> list[str]:
    """The fast instructions that this CPU has, if llama.cpp uses none, and `build` can change that."""
    if instructions_in_use() or _has_gpu_backend() or is_built() or not speedups_enabled("native"):
        return []
    return [name for flag, name in _INSTRUCTIONS.items() if flag in _cpu_flags()]


def build_advice() -> str | None:
    """A sentence with the command that builds the backend; ``None`` if that would gain nothing."""
    if not (unused := unused_instructions()):
        return None
    command = f"{own_command()} models build-engine"
    if _cmake() is None and container_host() is None:  # the image gets cmake by itself
        command = f"{pip_install('cmake')} && {command}"
    return f"llama.cpp does not use this CPU's {unused[0]}; to make it faster, run once: {command}"


def is_built() -> bool:
    try:
        return _directory().is_dir()
    except PackageNotFoundError:
        return False


def build(step: Callable[[str], AbstractContextManager[None]], tick: Callable[[], None]) -> Path:
    """Build the backend unless it is cached, and return its directory. Raises `ModelError`.

    Args:
        step: returns a context in which a slow step with that title is shown.
        tick: is called several times a second while the compiler runs, and may raise.
    """
    if _has_gpu_backend():
        raise ModelError("the installed xllamacpp is a build for GPUs, whose CPU backend can't be replaced")
    if not _cpu_flags() & _INSTRUCTIONS.keys():
        raise ModelError("this CPU has no faster instructions than those that the installed llama.cpp uses")

    def fill(directory: Path) -> None:
        cmake = _require_tools()
        with TemporaryDirectory(dir=directory) as work:
            with step("fetching llama.cpp's source"):
                fetch_source(Path(work), ["ggml"])
            with step("compiling llama.cpp for this CPU"):
                _compile(cmake, Path(work), tick)
            for file in Path(work, "lib").iterdir():
                shutil.move(file, directory)
        _check(directory, tick)

    return cached_directory(_CACHE_PART, _key(), fill, ModelError, "cpu")


def _require_tools() -> str:
    """The path of cmake. Raises `ModelError` with all that is missing."""
    cmake, missing = _cmake(), []
    if not any(map(shutil.which, ("c++", "g++", "clang++"))):
        missing.append("a C++ compiler (Debian's package g++)")
    if not shutil.which("make"):
        missing.append("make")
    if cmake is None:
        missing.append(f"cmake ({pip_install('cmake')})")
    if cmake is None or missing:
        raise ModelError(f"building llama.cpp needs {' and '.join(missing)}; install that first")
    return cmake


def _compile(cmake: str, work: Path, tick: Callable[[], None]) -> None:
    (work / "CMakeLists.txt").write_text(_PROJECT)
    shutil.copy(_ADDITION, work)
    settings = {
        "CMAKE_BUILD_TYPE": "Release",
        "BUILD_SHARED_LIBS": "ON",
        "GGML_NATIVE": "ON",
        "GGML_CCACHE": "OFF",
        "CMAKE_LIBRARY_OUTPUT_DIRECTORY": work / "lib",
        "CMAKE_SKIP_RPATH": "ON",
    }
    configure = [cmake, "-S", str(work), "-B", str(work / "build"), *(f"-D{k}={v}" for k, v in settings.items())]
    jobs = str(len(os.sched_getaffinity(0)))
    for command in (configure, [cmake, "--build", str(work / "build"), "--target", "ggml-cpu", "--parallel", jobs]):
        done = run_child(command, tick)
        if done.returncode:
            errors = re.findall(r"(?is)[^\n]*\berror\b.{0,200}", done.stderr.decode(errors="replace"))
            reason = " ".join(errors[0].split()) if errors else last_line(done.stderr)
            raise ModelError(f"llama.cpp could not be built for this CPU: {reason}")


def _check(directory: Path, tick: Callable[[], None]) -> None:
    """Try the build in a child process, so that one that fails or changes nothing is never cached."""
    done = run_child([sys.executable, "-P", "-c", _CHECK, *(str(directory / name) for name in _LIBRARIES)], tick)
    if done.returncode:
        reason = last_line(done.stderr) or f"status {done.returncode}"
        raise ModelError(f"llama.cpp's build for this CPU does not work with the installed xllamacpp: {reason}")
    if not _listed_instructions(done.stdout.decode(errors="replace")):
        raise ModelError("a build for this CPU uses no faster instructions than the installed llama.cpp, which stays")


def _listed_instructions(system_info: str) -> list[str]:
    return [name for name in re.findall(r"(\w+) = 1", system_info) if name in _INSTRUCTIONS.values()]


def _has_gpu_backend() -> bool:
    xllamacpp = import_xllamacpp()
    backends = re.findall(r"(\w+) : ", xllamacpp.get_system_info())  # CUDA is listed even without a card
    return backends != ["CPU"] or len(xllamacpp.get_device_info()) > 1


def _cmake() -> str | None:
    """pip installs cmake beside halo-forge, which need not be on the ``PATH``. The system's may be too old."""
    return shutil.which("cmake", path=sysconfig.get_path("scripts")) or shutil.which("cmake")


def _directory() -> Path:
    return cache_path(_CACHE_PART, _key(), "cpu")


def _key() -> object:
    wheel = distribution("xllamacpp")
    binaries = [file.hash.value for file in wheel.files or () if file.suffix == ".so" and file.hash]
    return wheel.version, binaries, _ADDITION.read_bytes(), sorted(_cpu_flags())


def _cpu_flags() -> set[str]:
    with suppress(OSError), open("/proc/cpuinfo") as lines:
        for line in lines:
            name, _, flags = line.partition(":")
            if name.strip() in ("flags", "Features"):  # on x86, and on Arm
                return set(flags.split())
    return set()
