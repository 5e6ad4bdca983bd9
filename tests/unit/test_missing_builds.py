"""An extra that has no build for this Python is refused with that reason, by pip and by halo-forge."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from halo_forge.errors import UserError, missing_build
from halo_forge.judge.cluster.ray_process import import_ray_nodes
from halo_forge.models.hardware.gpu import MachineGpu, Vendor
from halo_forge.models.hardware.gpu_advice import install_extra
from halo_forge.runs.fields import check_trackers
from support.system.machine import require_versions

PROJECT = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text(encoding="utf-8"))["project"]


@pytest.mark.parametrize("extra", PROJECT["optional-dependencies"])
def test_pip_and_our_messages_refuse_the_same_extras(extra: str) -> None:
    requirements = map(Requirement, PROJECT["optional-dependencies"][extra])
    versions = [str(one.specifier) for one in requirements if one.marker is None or one.marker.evaluate()]
    assert any("needs.python.3.14" in version for version in versions) == (missing_build(extra) is not None)


def test_no_message_advises_an_installation_that_fails() -> None:
    require_versions("python 3.15")
    with pytest.raises(UserError, match=r"Ray has no build for Python 3\.\d+; install halo-forge with Python"):
        import_ray_nodes()
    with pytest.raises(UserError, match=r"^--track trackio: trackio's orjson has no build"):
        check_trackers(["trackio"])

    gpu = MachineGpu(Vendor.NVIDIA, "RTX", cuda=(13, 0))
    assert install_extra("vllm", gpu).startswith("vLLM has no build")
    assert "vllm" not in install_extra("train", gpu)
