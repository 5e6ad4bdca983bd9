"""Finds and runs llama.cpp's own quantiser and converter. The build inside halo-forge (xllamacpp) has neither.

Unless the user has a converter, that of the bundled llama.cpp's source is downloaded, and kept in the cache.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from importlib.metadata import version
from pathlib import Path

from halo_forge._util.caching.cache import cached_directory
from halo_forge._util.image_parts import require_parts
from halo_forge._util.processes.child import run_child
from halo_forge.advice import say
from halo_forge.errors import ModelError, did_you_mean, last_line, os_errors, pip_install, stop_if_cancelled
from halo_forge.models.hardware.gpu import machine_gpu
from halo_forge.models.hardware.gpu_advice import install_extra
from halo_forge.models.llamacpp.source import fetch_source
from halo_forge.models.packages import not_installed

QUANTIZER, CONVERTER = "llama-quantize", "convert_hf_to_gguf.py"
CONVERTER_PACKAGES = ("sentencepiece",)  # besides torch and transformers
_CONVERTER_PARTS = (CONVERTER, "conversion", "gguf-py/gguf")
NO_PREDICTION_LAYERS = "--no-mtp"  # the converter's option to omit the layers for multi-token prediction
_QUANT_TYPE = re.compile(r"^\s*\d+\s+or\s+(\w+)\s*:", re.MULTILINE)  # a line of --help: "  15  or  Q4_K_M  :  4.58G, …"
_MISSING_MODULE = re.compile(r"No module named '(\w+)")
_ERROR_LINE = re.compile(rb"^.*(?:failed to quantize:|ERROR|Error:).*", re.MULTILINE)
_UNSUPPORTED_OPTION = re.compile(rb"not supported for|unrecognized arguments")


def bundled_converter() -> Path:
    """The converter of the bundled llama.cpp's version, which is downloaded once. Raises `ModelError`."""
    fetch = partial(fetch_source, parts=_CONVERTER_PARTS)
    try:
        return cached_directory("llamacpp", version("xllamacpp"), fetch, ModelError, "converter") / CONVERTER
    except ModelError as error:
        raise ModelError(
            f"this export needs {CONVERTER}: ", error, "; give a clone with [[--llama-cpp DIR]]"
        ) from error


def _install_quantizer() -> str:
    """The command that installs `QUANTIZER`, with a package manager that this machine has, if there is one."""
    if shutil.which("brew"):
        return "brew install llama.cpp"
    conda = next(filter(shutil.which, ("micromamba", "mamba")), "conda")
    return f"{conda} install -c conda-forge llama.cpp"


@dataclass(frozen=True, slots=True)
class LlamaCppTools:
    """llama.cpp's programs, in a `folder` that the user named (a clone or a release), or else on the ``PATH``."""

    folder: Path | None
    cancel: threading.Event

    def require(self, packages: Sequence[str] = (), *, quantizer: bool = False) -> None:
        """Raise `ModelError` with all that is missing of these Python `packages` and the quantiser."""
        missing = not_installed(packages)
        commands = [pip_install(*missing)] if missing else []
        if not set(missing) <= set(CONVERTER_PACKAGES):
            require_parts("train")
            commands = [install_extra("train", machine_gpu())]
        otherwise = ""
        if quantizer and not self.has_quantizer:
            missing.append(f"llama.cpp's {QUANTIZER}, which is not on the PATH")
            commands.append(_install_quantizer())
            otherwise = say(
                " ([[--llama-cpp DIR]] takes a release, and [[--quantization Q8_0]] without [[--imatrix]] needs none)"
            )
        if missing:
            raise ModelError(
                f"exporting a model needs {', '.join(missing)}", otherwise, f"; run: {' && '.join(commands)}"
            )

    @property
    def has_quantizer(self) -> bool:
        return self._find(QUANTIZER, os.X_OK) is not None

    @property
    def has_own_converter(self) -> bool:
        """Whether the user has a converter. The bundled llama.cpp may not load the files of a newer one."""
        return self._find(CONVERTER, os.R_OK) is not None

    def check_type(self, quantization: str) -> None:
        """Raise `ModelError` unless the quantiser is installed and supports this type."""
        types = _QUANT_TYPE.findall(self._run([self._quantizer(), "--help"])[1].decode(errors="replace"))
        if types and quantization not in types:
            raise ModelError(
                f"[[--quantization {quantization}]] is unknown to {QUANTIZER}{did_you_mean(quantization, types)}; "
                f"there are {', '.join(types)}"
            )

    def quantize(self, source: Path, target: Path, quantization: str, imatrix: Path | None) -> None:
        """Quantise a GGUF file. `imatrix` is an importance matrix, which the smallest types need."""
        options = [] if imatrix is None else ["--imatrix", os.path.abspath(imatrix)]
        threads = os.environ.get("OMP_NUM_THREADS", str(len(os.sched_getaffinity(0))))
        files = [os.path.abspath(source), os.path.abspath(target)]
        status, log = self._run([self._quantizer(), *options, *files, quantization, threads])
        if status:
            if imatrix is None and re.search(rb"importance matrix|imatrix", log):
                raise ModelError(
                    f"{quantization} needs an importance matrix; make one with llama-imatrix, and give [[--imatrix]]"
                )
            raise ModelError(f"{QUANTIZER} failed: {_last_error(log, status)}")

    def converter(self) -> str:
        """The path of the user's converter, or else of the `bundled_converter`."""
        return self._find(CONVERTER, os.R_OK) or str(bundled_converter())

    def convert(self, directory: Path, target: Path, file_type: str, options: Sequence[str] = ()) -> None:
        """Convert a directory of weights with llama.cpp's converter, which also gets `options`."""
        files = [os.path.abspath(directory), "--outfile", os.path.abspath(target)]
        status, log = self._run([sys.executable, self.converter(), *files, "--outtype", file_type, *options])
        if status and NO_PREDICTION_LAYERS in options and _UNSUPPORTED_OPTION.search(log):
            # Only some architectures take this option, and older converters do not know it.
            other_options = [option for option in options if option != NO_PREDICTION_LAYERS]
            self.convert(directory, target, file_type, other_options)
        elif status:
            cause = _last_error(log, status)
            missing = _MISSING_MODULE.search(cause)
            advice = "a newer llama.cpp may know the model" if missing is None else f"run: {pip_install(missing[1])}"
            raise ModelError(f"{CONVERTER} failed: {cause}; {advice}")

    def _quantizer(self) -> str:
        self.require(quantizer=True)
        return str(self._find(QUANTIZER, os.X_OK))

    def _find(self, name: str, mode: int) -> str | None:
        directories = [] if self.folder is None else [self.folder, self.folder / "bin", self.folder / "build" / "bin"]
        path = shutil.which(name, mode, os.pathsep.join([*map(str, directories), *os.get_exec_path()]))
        return None if path is None else os.path.abspath(path)

    def _run(self, command: Sequence[str]) -> tuple[int, bytes]:
        """A program's exit status and all its output."""
        with os_errors(ModelError, f"{command[0]} does not start", "install llama.cpp again"):
            process = run_child(command, lambda: stop_if_cancelled(self.cancel))
        return process.returncode, process.stdout + process.stderr


def _last_error(log: bytes, status: int) -> str:
    return last_line(b"\n".join(_ERROR_LINE.findall(log)) or log) or f"exit status {status}"
