"""`models build-engine` compiles the real source, and runs then use the build."""

from pathlib import Path

import pytest

from e2e.conftest import CommandLine


@pytest.mark.nightly
def test_a_run_names_the_build_and_resumes_with_either(halo: CommandLine, small_file: Path, tmp_path: Path) -> None:
    if not {"avx512f", "avx_vnni", "asimddp"} & set(Path("/proc/cpuinfo").read_text().split()):
        pytest.skip("this CPU has no faster instructions than the wheel uses")
    cache = {"XDG_CACHE_HOME": str(tmp_path / "cache"), "HALO_FORGE_SPEEDUPS": ""}
    run = ("benchmark", "run", "-m", str(small_file), "-p", "composed", "--limit", "2", "--max-tokens", "8")

    def versions(samples: int, variables: dict[str, str]) -> list[str]:
        answer = halo(*run, "-n", str(samples), "-o", "r.json", env=variables)
        assert answer.status == 0, answer.err
        return [part for part in halo.json("r.json")["run"]["model"]["engine_version"].split("xllamacpp") if part]

    assert "models build-engine" in halo("doctor", env=cache).out
    (general,) = versions(1, cache)
    assert halo("models", "build-engine", env=cache).status == 0
    assert "models build-engine" not in halo("doctor", env=cache).out

    assert versions(2, cache | {"HALO_FORGE_SPEEDUPS": "no-native"}) == [general]
    assert versions(3, cache)[1].startswith(f"{general} with ")
