"""Engine llama-server: when it is chosen, and that its process ends with the run."""

from __future__ import annotations

import logging
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import asdict
from pathlib import Path

import pytest

from halo_forge.errors import EngineError, ModelError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.hardware import gpu
from halo_forge.models.llamacpp import LlamaCppEngine, library, program
from halo_forge.models.llamacpp.build import Build, Gpu
from halo_forge.models.registry import EngineRequest, find_model
from halo_forge.runs.resuming.reuse import run_differences
from halo_forge.solvers.single import SingleTurn, open_sampler
from halo_forge.store.record import RunRecord
from halo_forge.types import Language, Problem
from support.models.fixtures_models import own_llama_server
from support.patience import LONG_S

pytestmark = pytest.mark.extended

SETTINGS = SamplingSettings(max_tokens=4)
REQUEST = GenerationRequest(Problem("p", "Say hello.", Language.PYTHON), 0, 1)
RADEON = "Vulkan0: Radeon 8060S Graphics (RADV GFX1151) (98304 MiB, 97000 MiB free)"


def put_on_path(folder: Path, monkeypatch: pytest.MonkeyPatch, device: str, otherwise: str = "exit 1") -> None:
    """A llama-server that lists one device, and runs `otherwise` for a model."""
    script = folder / "llama-server"
    script.write_text(
        f"#!/bin/sh\ncase $1 in\n--version) echo 'version: 9222 (3c585b3)' >&2;;\n"
        f"--list-devices) printf 'Available devices:\\n  %s\\n' '{device}';;\n*) {otherwise};;\nesac\n"
    )
    script.chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")


def wrap_the_real_one(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The same in front of the real one, which stays a child of the script."""
    own_llama_server()
    put_on_path(folder, monkeypatch, RADEON, f'"{shutil.which("llama-server")}" "$@"; exit $?')


def running(group: int) -> list[str]:
    """The states of the processes in a process group, without those that have ended."""
    found = []
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            state, _, its_group, *_ = stat.read_text().rpartition(")")[2].split()
        except OSError:
            continue
        found += [state] if int(its_group) == group and state != "Z" else []
    return found


@pytest.mark.parametrize(
    ("device", "own_gpus", "engine"),
    [
        (RADEON, [], "llama-server"),
        ("CUDA0: NVIDIA GeForce RTX 4090 (24080 MiB, 23500 MiB free)", [], "llama-server"),
        (RADEON, [Gpu("Vulkan0", 2**33)], "llamacpp"),
        ("BLAS: MKL (0 MiB, 0 MiB free)", [], "llamacpp"),
        ("Vulkan0: llvmpipe (LLVM 19.1.7, 256 bits) (7940 MiB, 7940 MiB free)", [], "llamacpp"),
    ],
)
def test_auto_prefers_it_if_it_alone_has_a_gpu(
    device: str, own_gpus: list[Gpu], engine: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    put_on_path(tmp_path, monkeypatch, device)
    monkeypatch.setattr(library, "gpus", lambda: own_gpus)
    assert find_model("smollm2-135m").engine == engine
    assert find_model("smollm2-135m", "llamacpp").engine == "llamacpp"


def test_auto_prefers_it_for_weights_that_do_not_fit_and_if_our_own_build_is_broken(
    small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    put_on_path(tmp_path, monkeypatch, RADEON)
    with monkeypatch.context() as patch:
        patch.setattr(library, "gpus", lambda: [Gpu("Vulkan0", 1)])
        assert "split it between GPU and CPU" in find_model(str(small_file)).why
    monkeypatch.setitem(sys.modules, "xllamacpp", None)
    assert find_model(str(small_file)).engine == "llama-server"


def test_one_that_is_broken_or_missing_is_an_error_only_if_it_is_asked_for(
    small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    request = EngineRequest(find_model(str(small_file), "llama-server"), SETTINGS, 10)
    with pytest.raises(ModelError, match="there is no llama-server on the PATH"):
        open_sampler(request)
    (tmp_path / "llama-server").write_text("#!/bin/sh\necho 'libcudart.so.13: cannot open' >&2; exit 127")
    (tmp_path / "llama-server").chmod(0o755)
    with pytest.raises(ModelError, match="libcudart"):
        open_sampler(request)
    assert find_model(str(small_file)).engine == "llamacpp"


@pytest.mark.parametrize(
    ("files", "has_build", "says"),
    [
        (
            {"dev/nvidia0": ""},
            False,
            "has an NVIDIA GPU, and engine llamacpp runs on the CPU; to use it, put the",
        ),
        ({"dev/dri/renderD128": "", "sys/class/drm/renderD128/device/vendor": "0x1002\n"}, False, "ROCm or Vulkan"),
        ({"dev/nvidia0": ""}, True, "leave --engine out"),
        ({"dev/nvidiactl": "", "dev/dri/renderD128": ""}, False, None),
    ],
)
def test_a_gpu_that_stays_idle_is_named(
    files: dict[str, str],
    has_build: bool,
    says: str | None,
    small_file: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(gpu, "_ROOT", tmp_path)
    put_on_path(tmp_path, monkeypatch, RADEON if has_build else "")
    with caplog.at_level(logging.WARNING):
        open_sampler(EngineRequest(find_model(str(small_file), "llamacpp"), SETTINGS, 10)).close()
    assert [says in message for message in caplog.messages] == [True] if says else not caplog.messages


def test_a_run_goes_on_with_the_other_build(small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    put_on_path(tmp_path, monkeypatch, RADEON)
    infos = [
        SingleTurn(LlamaCppEngine(small_file, SETTINGS, 10, build=build)).info for build in (None, program.build())
    ]
    assert infos[1].engine_version == "llama-server[Vulkan] 9222-3c585b3"
    assert run_differences(*(RunRecord.of({"model": asdict(info)}) for info in infos)) == []


def test_it_is_run_as_for_a_gpu_and_ends_when_it_is_closed(
    small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wrap_the_real_one(tmp_path, monkeypatch)
    monkeypatch.setenv("LLAMA_ARG_CHAT_TEMPLATE_FILE", "/not/there")
    with closing(open_sampler(EngineRequest(find_model(str(small_file)), SETTINGS, 10))) as sampler:
        assert (sampler.info.engine, sampler.info.deterministic, sampler.engine.on_processors) == (
            "llama-server",
            False,
            False,
        )
        assert len(list(sampler.generate([GenerationRequest(REQUEST.problem, 0, 70)], threading.Event()))) == 70
        group = os.getpgid(sampler.engine._model.process.pid)
        assert len(running(group)) == 3
    while running(group):
        time.sleep(0.01)


def test_it_ends_when_halo_forge_is_killed(small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    wrap_the_real_one(tmp_path, monkeypatch)
    code = (
        "import os, sys, threading, pathlib; from halo_forge.models.llamacpp import build, program\n"
        "model = program.build().load(build.ServerPlan(pathlib.Path(sys.argv[1]), 256), threading.Event())\n"
        "print(os.getpgid(model.process.pid), flush=True); sys.stdin.read()"
    )
    command = [sys.executable, "-c", code, str(small_file)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        group = int(process.stdout.readline())
        assert running(group)
        process.kill()
    until = time.monotonic() + LONG_S
    while running(group):
        assert time.monotonic() < until
        time.sleep(0.01)


def test_a_server_that_dies_ends_the_run(small_file: Path) -> None:
    with closing(SingleTurn(LlamaCppEngine(small_file, SETTINGS, 10, build=own_llama_server()))) as sampler:
        samples = sampler.generate([GenerationRequest(REQUEST.problem, 0, 5000)], threading.Event())
        next(samples)
        sampler.engine._model.process.send_signal(signal.SIGKILL)
        with pytest.raises(EngineError, match="llama-server was ended by SIGKILL"):
            list(samples)


@pytest.mark.parametrize("build", [own_llama_server, library.build])
@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [(b"llama", b"lemur", "unknown model architecture: 'lemur'"), (b"0.ffn_up", b"0.ffn_xx", "blk.0.ffn_up.weight")],
)
def test_a_file_that_cannot_be_loaded_gets_the_reason_of_llama_cpp(
    build: Callable[[], Build], old: bytes, new: bytes, reason: str, small_file: Path, tmp_path: Path
) -> None:
    broken = tmp_path / "broken.gguf"
    broken.write_bytes(small_file.read_bytes().replace(old, new))
    with pytest.raises(ModelError, match=f"cannot load .*broken.gguf.*{reason}") as caught:
        LlamaCppEngine(broken, SETTINGS, 10, build=build()).load_model(threading.Event())
    assert "\n" not in str(caught.value)


def test_loading_can_be_cancelled(small_file: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    put_on_path(tmp_path, monkeypatch, RADEON, 'test "$1" = --help || sleep 600')
    cancel = threading.Event()
    threading.Timer(0.2, cancel.set).start()
    with closing(SingleTurn(LlamaCppEngine(small_file, SETTINGS, 10, build=program.build()))) as sampler:
        assert list(sampler.generate([REQUEST], cancel)) == []
