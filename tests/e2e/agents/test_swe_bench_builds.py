"""An instance whose build compiles C, and needs a submodule and a download. Its environment comes from conda-forge."""

from __future__ import annotations

import hashlib
import io
import os
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx2
import pytest

from e2e.agents.test_swe_bench import SCORE, verdicts
from e2e.conftest import CommandLine
from e2e.machines.test_cluster import judge_server
from halo_forge.judge.opening import open_judge
from halo_forge.tasks.swe_bench.checkout import InstanceTools
from halo_forge.tasks.swe_bench.environments import LEFT_OUT_FILE, InstanceEnvironment
from halo_forge.tasks.swe_bench.recipes import Pins, read_pins
from halo_forge.tasks.swe_bench.system_packages import SystemPackages
from halo_forge.verifiers.config import JudgeConfig
from support.episodes.agents import scripted
from support.problems.instances import BUG, FIXED, REPOSITORY, Shapes, commit_files, commit_submodule, prediction
from support.servers.https import FileServer, serving_files
from support.servers.serving import serving

PYTHON = "3.9.20"
AREA = '#include "unit.h"\nint area(int width, int height) { return UNIT * (width + height); }\n'
MODULE = "import ctypes, os\narea = ctypes.CDLL(os.path.dirname(__file__) + '/area.so').area\n"
SETUP = """\
import io, os, subprocess, sys, urllib.request, zipfile, setuptools
sys.path.insert(0, "helpers")
from flags import FLAGS

SHA256 = {sha256!r}
if not os.path.exists("build/unit.h"):
    for name in ("first", "second"):  # the second is asked for once the first is there
        archive = urllib.request.urlopen("http://{host}/" + name + ".zip").read()
        zipfile.ZipFile(io.BytesIO(archive)).extractall("build")
subprocess.run(["cc", *FLAGS, "-Ibuild", "area.c", "-o", "area.so"], check=True)
setuptools.setup(name="shapes", py_modules=["shapes"])
"""
# The second test shows whether the library was compiled again.
SCRIPT = """\
touch ../started
python -m pip install --no-build-isolation -e .
python -c 'import shapes; assert shapes.area(3, 4) == 12' && echo PASSED area
[ area.so -nt ../started ] && echo FAILED compiled_once || echo PASSED compiled_once
"""
SUBTESTS = """\
import unittest, shapes

class Area(unittest.TestCase):
    def test_a(self):
        with self.subTest("wide", width=3):
            self.assertEqual(shapes.area(3, 1), 3)

    def test_b(self):
        pass

    def test_c(self):
        "Has a docstring."
        with self.subTest():
            1 / (shapes.area(1, 1) - 2)
"""


@pytest.fixture(scope="module")
def top(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory of the clones and the cache."""
    try:
        httpx2.head("https://conda.anaconda.org/conda-forge/noarch/repodata.json", timeout=10)
    except httpx2.HTTPError:
        pytest.skip("conda-forge can't be reached")
    return tmp_path_factory.mktemp("builds")


@pytest.fixture
def server(top: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FileServer]:
    """The server of the download. The environment is built first, because a client that trusts it trusts no other."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(top))
    InstanceEnvironment(Pins(PYTHON)).build(lambda: None)
    with serving_files(tmp_path) as served:
        yield served


def make_repository(clones: Path, server: FileServer) -> Shapes:
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as members:
        members.writestr("unit.h", f"#define UNIT 1 // {server.host}\n")
    server.files |= dict.fromkeys(("/first.zip", "/second.zip"), archive.getvalue())
    setup = SETUP.format(sha256=hashlib.sha256(archive.getvalue()).hexdigest(), host=server.host)
    helpers = commit_files(clones / "acme/helpers", {"flags.py": "FLAGS = ['-shared', '-fPIC', '-O2']\n"})
    commit_files(clones / REPOSITORY, {"setup.py": setup, "area.c": AREA, "shapes.py": MODULE})
    commit = commit_submodule(clones / REPOSITORY, "helpers", "https://github.com/acme/helpers.git", helpers)
    return Shapes(clones, commit)


def record_of(shapes: Shapes, gold: str) -> dict[str, Any]:
    return {
        "instance_id": "acme__shapes-1",
        "repo": REPOSITORY,
        "base_commit": shapes.commit,
        "problem_statement": "The area of a rectangle is wrong.",
        "patch": gold,
        "FAIL_TO_PASS": ["area"],
        "PASS_TO_PASS": ["compiled_once"],
        "eval_script": SCRIPT,
        "environment": f"dependencies: [python={PYTHON}]",
    }


@pytest.mark.nightly(after=1)
@pytest.mark.parametrize("sandbox", ["strict", "confined"])
@pytest.mark.nightly
def test_a_build_gets_its_sources_and_is_repeated_only_for_a_change_to_them(
    halo: CommandLine, server: FileServer, sandbox: str
) -> None:
    shapes = make_repository(halo.directory / "clones", server)
    env = {**server.env, "HALO_FORGE_REPOS": str(shapes.clones), "HALO_FORGE_SOURCES": ""}
    in_python = {"shapes.py": f"{MODULE}area = int.__mul__\n"}
    halo.write("set.jsonl", record_of(shapes, shapes.patch(in_python)))
    with_leftovers = shapes.patch({**in_python, "plot.pickle": b"\0"})
    in_c = shapes.patch({"area.c": AREA.replace("+", "*")})
    downloading = f"import urllib.request\nurllib.request.urlopen('https://{server.host}/other.zip')\n"
    halo.write("preds.jsonl", *map(prediction, (with_leftovers, in_c, shapes.patch({"setup.py": downloading}))))
    answer = halo(*SCORE, "--sandbox", sandbox, env=env)
    assert answer.status == 0, answer.err
    found = verdicts(halo)
    assert [line["outcome"] for line in found] == ["accepted", "wrong_answer", "wrong_answer"]
    assert found[1]["detail"].startswith("1 of 2 tests did not pass:\ncompiled_once: failed")
    assert server.requested == ["/first.zip", "/second.zip"]

    work = "echo >>helpers/flags.py; echo 'area = int.__mul__' >>shapes.py; echo __OPTIMIZE__ | cc -O2 -E -P -"
    with serving(scripted({"rectangle": [work]}), context=40_000) as model:
        options = ("-m", model.url, "-p", "set.jsonl", "--sandbox", sandbox, "--no-hardware-metrics")
        assert halo("benchmark", "run", *options, "-o", "r.json", "--fresh", env=env).status == 0
    (sample,) = verdicts(halo)
    assert (sample["outcome"], sample["text"]) == ("accepted", shapes.patch(in_python))
    assert "the task does not let them be changed: helpers/flags.py" in sample["detail"]
    (call,) = sample["episode"]["steps"][0]["calls"]
    assert call["output"] == "exit status 0\n__OPTIMIZE__\n"  # the macro is not defined


@pytest.mark.nightly
def test_plain_pip_installs_and_failures_get_their_real_causes(halo: CommandLine, server: FileServer) -> None:
    clones = halo.directory / "clones"
    setup = "import setuptools\nsetuptools.setup(name='shapes', package_dir={'': 'src'}, py_modules=['shapes'])\n"
    files = {"setup.py": setup, "src/shapes.py": BUG, "checks.py": SUBTESTS}
    shapes = Shapes(clones, commit_files(clones / REPOSITORY, files))
    record = record_of(shapes, shapes.patch({"src/shapes.py": FIXED})) | {
        "eval_script": "pip install --no-build-isolation -e .\npython -m unittest -v checks\n",
        "log_parser": "parse_log_django",
        "FAIL_TO_PASS": ["test_a (checks.Area)", "Has a docstring."],
        "PASS_TO_PASS": ["test_b (checks.Area)"],
    }
    halo.write(
        "set.jsonl", record, record | {"instance_id": "acme__shapes-2", "PASS_TO_PASS": ["test_d (checks.Area)"]}
    )
    halo.write("preds.jsonl", prediction(record["patch"]), prediction(shapes.patch({"a": ""})), prediction("", 2))
    left_out = InstanceEnvironment(Pins(PYTHON)).directory / LEFT_OUT_FILE
    left_out.write_text('["pint==0.24"]')  # only SWE-bench's own pins can be left out
    try:
        halo(*SCORE, env={"HALO_FORGE_REPOS": str(clones)})
    finally:
        left_out.write_text("[]")
    right, wrong, unjudged = verdicts(halo)
    assert (right["outcome"], wrong["outcome"], wrong["tests_passed"]) == ("accepted", "wrong_answer", 1)
    assert "test_a (checks.Area): failed\n\nHas a docstring.: failed\n" in wrong["detail"]
    cause = unjudged["detail"].partition("\n")[0]
    assert cause.endswith("'test_d (checks.Area)' did not run; these packages could not be installed: pint==0.24")


@pytest.mark.nightly
def test_openblas_is_installed_where_the_pins_name_it(top: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(top))
    environment = InstanceEnvironment(read_pins(f"dependencies: [python={PYTHON}, blas=1.0=openblas]", REPOSITORY))
    environment.build(lambda: None)
    assert list(environment.directory.glob("lib/libopenblas*"))
    assert not list(environment.directory.glob("lib/libmkl*"))


@pytest.mark.nightly
def test_a_server_downloads_no_sources(halo: CommandLine, server: FileServer) -> None:
    shapes = make_repository(halo.directory / "clones", server)
    halo.write("set.jsonl", record_of(shapes, ""))
    halo.write("preds.jsonl", prediction(""))
    with judge_server(env={**server.env, "HALO_FORGE_REPOS": str(shapes.clones)}) as (address, _):
        assert halo(*SCORE, "--cluster", address).status == 3
    assert "the submodule 'helpers' is missing: a server does not download it" in verdicts(halo)[0]["detail"]


@pytest.mark.nightly
def test_a_build_finds_the_system_packages(top: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(top))
    environment = InstanceEnvironment(Pins(PYTHON))
    system = SystemPackages(("libpng-dev", "pkg-config", "texlive"))
    for part in (environment, system):
        part.build(lambda: None)
    program = b"#include <png.h>\nint main() { puts(png_get_libpng_ver(0)); }\n"
    shell = "cc main.c $(pkg-config --cflags --libs libpng) $LDFLAGS && ./a.out && command -v pkg-config"
    with open_judge(JudgeConfig()) as judge:
        tools = InstanceTools.built(judge.context, environment, system)
        done = tools.run(shell, files={"main.c": program})
    assert os.fsdecode(done.stdout).split() == ["1.6.37", f"{system.directory}/bin/pkg-config"], done.stderr
    assert tools.left_out() == ["texlive"]
