"""vLLM's real CUDA build against stand-ins for NVIDIA's driver. `make nightly` runs this in an environment of its own.

vLLM checks our arguments, forks its engine process and starts its GPU worker. There it stops, because the first call
that needs a real device fails.
"""

from __future__ import annotations

import os
import subprocess
import sys
from importlib.metadata import distributions
from pathlib import Path

import pytest

from halo_forge.cli.selftest import model

if not any(distributions(name="vllm")) or Path("/dev/nvidiactl").exists():
    pytest.skip("needs the CUDA build of vLLM, and no real driver", allow_module_level=True)

pytestmark = pytest.mark.nightly
STAND_INS = Path(__file__).parents[2] / "support" / "simulated_cuda"
# Prints the reason, and vLLM's whole log, which halo-forge otherwise deletes.
START = """
import sys, threading
from pathlib import Path
from halo_forge.errors import EngineUnfit
from halo_forge.models.base import SamplingSettings
from halo_forge.models.vllm import engine, process

class Logged(process.VllmProcess):
    def close(self, timeout_s):
        self._log.seek(0)
        sys.stderr.write(self._log.read().decode())
        super().close(timeout_s)

engine.VllmProcess = Logged
vllm = engine.VllmEngine(Path(sys.argv[1]), SamplingSettings(max_tokens=4), 10)
try:
    vllm.load_model(threading.Event())
except EngineUnfit as error:
    print(vllm.info.engine_version, error)
"""


@pytest.fixture(scope="module")
def driver(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with NVML for one card, and a CUDA driver whose functions all say that there is no device."""
    import vllm

    folder = tmp_path_factory.mktemp("driver")
    libraries = map(str, Path(vllm.__file__).parent.rglob("*.so"))
    symbols = subprocess.run(["nm", "--dynamic", "--undefined-only", *libraries], capture_output=True, text=True).stdout
    functions = {"cuInit", *(name for name in symbols.split() if name[:2] == "cu" and name[2:3].isupper())}
    (folder / "cuda.c").write_text("".join(f"int {name}(void) {{ return 100; }}\n" for name in functions))
    for source, library in ((folder / "cuda.c", "libcuda.so.1"), (STAND_INS / "nvml.c", "libnvidia-ml.so.1")):
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", folder / library, source], check=True)
    return folder


@pytest.mark.parametrize(("capability", "dtype"), [("86", "bfloat16"), ("75", "float16")])
def test_the_start_reaches_the_gpu_worker(capability: str, dtype: str, driver: Path, tmp_path: Path) -> None:
    tiny = model.write_directory(model.random_weights(), tmp_path / "tiny")
    pretending = {"LD_LIBRARY_PATH": str(driver), "PYTHONPATH": str(STAND_INS), "PRETENDED_CAPABILITY": capability}
    done = subprocess.run(
        [sys.executable, "-c", START, tiny], env=os.environ | pretending, capture_output=True, text=True
    )
    assert f"cuda {dtype} " in done.stdout, done.stderr
    assert "gpu_worker.py" in done.stderr, done.stderr
    assert "in init_device" in done.stderr
    assert "cannot be loaded by vLLM" in done.stdout
    assert "NVIDIA driver" in done.stdout.partition("cannot be loaded by vLLM")[2]  # the worker's own words
