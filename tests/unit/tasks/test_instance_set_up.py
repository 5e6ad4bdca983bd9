"""The plan of SWE-bench's set-up, its guard for free disk space, its clock, and what it fetches before it builds."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from halo_forge.errors import JudgeError, UserError
from halo_forge.judge.opening import open_judge
from halo_forge.tasks.swe_bench import archives, cache, clones, costs, set_up, verifier
from halo_forge.tasks.swe_bench.environments import InstanceEnvironment
from halo_forge.tasks.swe_bench.recipes import Pins, Recipe
from halo_forge.tasks.swe_bench.verifier import InstanceVerifier
from halo_forge.types.events import Event, Note, ignore
from halo_forge.types.project import Instance
from halo_forge.verifiers.config import JudgeConfig
from support.problems.instances import REPOSITORY, commit_files
from support.servers.https import FileServer, serving_files

INSTANCE = Instance("acme__shapes-1", REPOSITORY, "0" * 40, "gold", "", ("a",), ("b",), "", "1.0")
PINS = Pins("3.9.20", (("numpy", "1.0"),), (("qt", "5.9"),), (("six", "1.0"),), is_trusted=True)
RECIPE = Recipe(PINS, ("apt-get install -y ffmpeg texlive texlive-xetex cm-super dvipng",), "pip install -e .")
ARCHIVES = {"first.tar.gz": b"one library", "second.tgz": b"another library"}


@pytest.fixture
def server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FileServer]:
    """The site of the archives that version 1.0 is known to need. It does not have them yet."""
    with serving_files(tmp_path) as served:
        own = {"XDG_CACHE_HOME": str(tmp_path / "cache"), clones.VARIABLE: "", archives.VARIABLE: ""}
        for name, value in (served.env | own).items():
            monkeypatch.setenv(name, value)
        known = [
            archives.KnownArchive((f"https://{served.host}/{name}",), hashlib.sha256(content).hexdigest(), r"1\.0")
            for name, content in ARCHIVES.items()
        ]
        monkeypatch.setattr(archives, "_KNOWN", {REPOSITORY: known})
        monkeypatch.setattr(archives, "_WEB_ARCHIVE", f"https://{served.host}/copy/")
        monkeypatch.setattr(clones, "_HOST", (tmp_path / "host").as_uri())
        yield served


@pytest.fixture
def judge(server: FileServer, monkeypatch: pytest.MonkeyPatch) -> Iterator[InstanceVerifier]:
    monkeypatch.setattr(verifier, "recipe_of", lambda instance, has_environment: RECIPE)
    monkeypatch.setattr(InstanceEnvironment, "build", lambda *_: pytest.fail("an environment is built"))
    monkeypatch.setattr(set_up, "free_bytes", lambda path: 10**12)  # nothing is built, so the real disk may be small
    with open_judge(JudgeConfig()) as opened:
        yield InstanceVerifier(opened.context)


def test_the_plan_names_the_archives_and_only_packages_that_are_installed(
    judge: InstanceVerifier, server: FileServer
) -> None:
    assert [one.what.partition(" (")[0] for one in set_up.missing_downloads([INSTANCE], judge)] == [
        *(f"the archive https://{server.host}/{name}" for name in ARCHIVES),
        "a clone of acme/shapes",
        "1 environment for 1 instance",
        "the system packages ffmpeg",
        "1 instance to install and check",
    ]
    assert judge.missing_archives(replace(INSTANCE, version="2.0")) == []
    assert server.requested == []


def test_missing_archives_are_all_named_before_anything_is_cloned_or_built(
    judge: InstanceVerifier, server: FileServer
) -> None:
    server.files["/second.tgz"] = b"an error page"
    instances = [INSTANCE, replace(INSTANCE, name="acme__shapes-2")]
    faults = set_up.prepare_instances(instances, judge, ignore, builds=True, dry_run=False).faults
    assert faults["acme__shapes-2"] == faults[INSTANCE.name]
    assert faults[INSTANCE.name] == (
        f"acme/shapes can't be built: https://{server.host}/first.tar.gz is missing: "
        f"{server.host} answers with HTTP 404; "
        f"https://{server.host}/second.tgz is missing: no file of the commit has the SHA-256 of the download; "
        "put a copy of each archive into a directory, and set HALO_FORGE_SOURCES to that"
    )
    assert server.requested.count("/first.tar.gz") == 1
    assert not list(cache.root().glob("*"))


def test_a_machine_of_a_cluster_misses_the_archives_before_it_builds(judge: InstanceVerifier) -> None:
    with pytest.raises(JudgeError, match=r"first\.tar\.gz is missing.*second\.tgz is missing"):
        judge.checked(INSTANCE)


def test_fetched_archives_leave_the_plan(judge: InstanceVerifier, server: FileServer) -> None:
    server.files |= {f"/{name}": content for name, content in ARCHIVES.items()}
    judge.fetch_archives(INSTANCE)
    assert {file.name: file.read_bytes() for file in archives.cached_archives(REPOSITORY)} == ARCHIVES
    assert not any("archive" in one.what for one in set_up.missing_downloads([INSTANCE], judge))


def test_a_dry_run_checks_the_users_archives_against_a_fork(
    judge: InstanceVerifier, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(archives.VARIABLE, str(tmp_path))
    monkeypatch.setenv(clones.VARIABLE, str(tmp_path))
    (tmp_path / "first.tar.gz").write_bytes(b"repacked")
    commit = commit_files(tmp_path / REPOSITORY, {"setup.py": hashlib.sha256(b"repacked").hexdigest()})
    done = set_up.prepare_instances([replace(INSTANCE, commit=commit)], judge, ignore, builds=True, dry_run=True)
    assert "first" not in done.faults[INSTANCE.name].replace(str(tmp_path), "")
    assert f"{tmp_path}/second.tgz: No such file or directory" in done.faults[INSTANCE.name]


def test_the_guard_and_the_note_have_the_size_of_the_plan(
    judge: InstanceVerifier, monkeypatch: pytest.MonkeyPatch
) -> None:
    instance = replace(INSTANCE, version="2.0")
    planned = sum(one.size_bytes or 0 for one in set_up.missing_downloads([instance], judge))
    events: list[Event] = []
    monkeypatch.setattr(set_up, "free_bytes", lambda path: planned + 10)
    set_up.prepare_instances([instance], judge, events.append, builds=True, dry_run=False)
    (note,) = (event.text for event in events if isinstance(event, Note))
    assert f"about {planned / 1e9:.1f} GB" in note
    monkeypatch.setattr(set_up, "free_bytes", lambda path: planned - 10)
    with pytest.raises(UserError, match=re.escape(f"needs about {planned / 1e9:.1f} GB")):
        set_up.prepare_instances([instance], judge, ignore, builds=True, dry_run=False)


@pytest.mark.usefixtures("server")
def test_a_package_of_conda_is_planned_once() -> None:
    builds = costs.BuildEstimator()
    first, second = builds.environment(PINS), builds.environment(replace(PINS, pip=()))
    assert first.size_bytes > 900e6 > 100e6 > second.size_bytes
    (cache.root() / cache.CONDA_PACKAGES / "files/qt-5.9-h1_0").mkdir(parents=True)
    assert costs.BuildEstimator().environment(PINS).size_bytes < 250e6


def test_compiling_and_many_tests_take_longer() -> None:
    plain = costs.check_cost(INSTANCE).cpu_s
    assert costs.check_cost(replace(INSTANCE, repository="scikit-learn/scikit-learn")).cpu_s > 10 * plain
    assert costs.check_cost(replace(INSTANCE, pass_to_pass=("b",) * 1000)).cpu_s > 10 * plain


def test_an_activity_has_a_running_clock(judge: InstanceVerifier, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(verifier, "time", SimpleNamespace(monotonic=iter([100.0, 105.0, 825.0]).__next__))
    with judge._doing("installing a"):
        assert [*judge.activities(), *judge.activities()] == ["installing a … 0:05", "installing a … 12:05"]
    assert judge.activities() == []
