"""Records, predictions, recipes and the cache of SWE-bench, with an invented copy of its repository."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge._util.caching.cache import hold
from halo_forge.errors import UserError
from halo_forge.problems import load_problems
from halo_forge.problems.samples import read_samples
from halo_forge.problems.sets import swe_bench
from halo_forge.results.swe_bench import has_official_image
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.swe_bench import cache, clones, recipes
from halo_forge.tasks.swe_bench.environments import InstanceEnvironment, shorten_line
from halo_forge.tasks.swe_bench.system_packages import SystemPackages, conda_names
from halo_forge.types import Language, Problem
from halo_forge.types.project import Instance
from support.problems.instances import commit_files, prediction

RECORD = {
    "instance_id": "acme__shapes-1",
    "repo": "acme/shapes",
    "base_commit": "0" * 40,
    "problem_statement": "Fix it.",
    "version": "1.0",
    "FAIL_TO_PASS": '["a"]',
    "PASS_TO_PASS": ["b"],
}
INSTANCE = Instance("acme__shapes-1", "acme/shapes", "0" * 40, "", "", ("a",), ("b",), "", "1.0")
SPEC = {"python": "3.9", "install": "pip install -e .", "test_cmd": "pytest -rA", "pip_packages": ["Six==1.15.0"]}
SPECS = {"acme/shapes": {"1.0": SPEC, "0.9": SPEC | {"python": "3.7"}}}
LOCK = "dependencies:\n- python=3.9.20=h1_1\n- zlib=1.2.13=h2\n- pip=24.2=py39_0\n- pip: [six==1.16.0, shapes==9]\n"


@pytest.fixture
def official(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    files = {
        "swebench/harness/constants/python.py": f"MAP_REPO_VERSION_TO_SPECS_PY = {SPECS}",
        "swebench/resources/swebench-og/acme__shapes/1/environment.yml": LOCK,
        "swebench/resources/swebench-og/acme__shapes/8/environment.yml": LOCK.replace("24.2", "25.0"),
        swe_bench.SETS["swe-bench-lite"].path: json.dumps(RECORD),
        recipes.VERIFIED: json.dumps([RECORD, RECORD | {"instance_id": "acme__shapes-8", "version": "3.0"}]),
    }
    commit = commit_files(tmp_path / "host" / recipes.OFFICIAL_REPOSITORY, files)
    monkeypatch.setattr(clones, "_HOST", (tmp_path / "host").as_uri())
    monkeypatch.setattr(recipes, "SWE_BENCH_REPOSITORIES", {INSTANCE.repository})
    monkeypatch.setattr(recipes, "_RECIPES_COMMIT", commit)
    monkeypatch.setattr(swe_bench, "RECORDS_COMMIT", commit)
    monkeypatch.setattr(recipes, "RECORDS_COMMIT", commit)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.delenv(clones.VARIABLE, raising=False)
    yield
    cached = (
        recipes.official_clone,
        recipes._specs,
        recipes._locked_pins,
        recipes._locked_instances,
        recipes._verified_versions,
    )
    for function in cached:
        function.cache_clear()


@pytest.mark.usefixtures("official")
def test_a_named_set_is_cloned_and_read() -> None:
    (problem,) = load_problems("swe-bench-lite").problems
    assert (problem.instance, problem.category, problem.prompt) == (INSTANCE, "acme/shapes", "Fix it.")
    assert problem.metadata == {"repository": "acme/shapes"}
    assert not clones.needs_cloning(recipes.OFFICIAL_REPOSITORY)


@pytest.mark.usefixtures("official")
def test_recipes_come_from_the_official_files() -> None:
    recipe = recipes.recipe_of(INSTANCE, has_environment=False)
    own = recipes.Pins("3.9.20", (("pip", "24.2"),), (("zlib", "1.2.13"),), (("six", "1.16.0"),), is_trusted=True)
    assert (recipe.pins, recipe.install, recipe.test_command) == (own, "pip install -e .", "pytest -rA")
    without_lock = recipes.recipe_of(replace(INSTANCE, name="acme__shapes-7"), has_environment=False)
    assert without_lock.pins == replace(own, pip=(("six", "1.15.0"),))  # instance 8 is nearer, but of another version
    other_python = recipes.recipe_of(replace(INSTANCE, name="acme__shapes-2", version="0.9"), has_environment=False)
    assert other_python.pins == without_lock.pins
    with pytest.raises(DependencyError, match=r"do not say how to install acme/shapes 2\.0; .* --python ENV"):
        recipes.recipe_of(replace(INSTANCE, version="2.0"), has_environment=False)


@pytest.mark.parametrize(
    ("pin", "blas"),
    [
        ("blas=1.0=openblas", "openblas"),
        ("blas=1.0=mkl", "mkl"),
        ("libblas=3.9.0=26_linux64_mkl", "mkl"),
        ("libblas==3.9.0=31_h59b9bed_blis", "blis"),
        ("blas=1.0", "openblas"),
        ("numpy=1.19.2=py36_mkl", "openblas"),
    ],
)
def test_the_build_string_chooses_the_blas(pin: str, blas: str) -> None:
    assert recipes.read_pins(f"dependencies: [python=3.9, {pin}]", "a/b").blas == blas


def test_environments_keep_the_names_of_earlier_releases_unless_their_blas_is_another() -> None:
    usual, other = (
        InstanceEnvironment(recipes.read_pins(f"dependencies: [python=3.9.20, blas=1.0={blas}]", "a/b"))
        for blas in ("openblas", "mkl")
    )
    assert (usual.name, usual.directory.name) == ("environment fc84f793", "environment-python3.9-13da3c8d4876")
    assert other.name != usual.name
    assert other.directory != usual.directory


def test_another_programs_line_is_not_cut_inside_a_url() -> None:
    url = "https://example.invalid/a-library/a-library-1.0.tar.gz"
    *words, mark = shorten_line(" ".join([url] * 20)).split()
    assert (set(words), mark) == ({url}, "…")


def test_system_packages_are_those_that_the_recipe_installs() -> None:
    commands = [
        "apt-get -y update && A=b apt-get install -y ffmpeg libfreetype6-dev && make install all",
        "apt install gs",
    ]
    assert SystemPackages.installed_by(commands) == SystemPackages(("ffmpeg", "gs", "libfreetype6-dev"))
    assert SystemPackages.installed_by(["apt-get update && apt-get install -y locales", "pip install six"]) is None
    assert (conda_names("ffmpeg"), conda_names("libfreetype6-dev")) == (["ffmpeg"], ["libfreetype", "freetype"])


@pytest.mark.parametrize(
    ("instance", "is_official"),
    [
        (INSTANCE, False),
        (replace(INSTANCE, repository="django/django"), True),
        (replace(INSTANCE, repository="django/django", environment=LOCK), False),
    ],
)
def test_only_swe_benchs_own_instances_have_official_images(instance: Instance, is_official: bool) -> None:
    assert has_official_image(Problem("a", "", Language.PYTHON, instance=instance)) is is_official


@pytest.mark.parametrize(
    ("changes", "says"),
    [
        ({"repo": "../../etc"}, "'repo' must be"),
        ({"base_commit": "--upload-pack=x"}, "'base_commit' must be"),
        ({"FAIL_TO_PASS": "[]"}, "'FAIL_TO_PASS' is empty"),
        ({"eval_type": "fail_only"}, "only 'pass_and_fail'"),
        ({"environment": "dependencies: [python=3.9, {pip: ['-e git+x']}]"}, "'-e git.x' is not pinned"),
        ({"environment": "dependencies: [six=1]"}, "has no Python"),
    ],
)
def test_a_wrong_record_is_refused(tmp_path: Path, changes: dict[str, Any], says: str) -> None:
    (tmp_path / "set.jsonl").write_text(json.dumps(RECORD | changes))
    with pytest.raises(UserError, match=says):
        load_problems(str(tmp_path / "set.jsonl"))


ONE = prediction("a\r\nb\n")


@pytest.mark.parametrize(
    "text",
    [
        json.dumps(ONE),
        json.dumps([ONE], indent=1),
        json.dumps({"acme__shapes-1": ONE}),
        "\ufeff" + json.dumps({"acme__shapes-1": {"model_patch": "a\r\nb\n"}}, indent=1).replace("\n", "\r\n"),
    ],
)
def test_predictions_are_read_in_each_official_form(tmp_path: Path, text: str) -> None:
    (tmp_path / "set.jsonl").write_text(json.dumps(RECORD))
    (tmp_path / "preds.json").write_bytes(text.encode())
    (sample,) = read_samples(str(tmp_path / "preds.json"), load_problems(str(tmp_path / "set.jsonl")))
    assert (sample.problem_id, sample.text, sample.form) == ("acme__shapes-1", "a\r\nb\n", "patch")


def test_the_least_recently_used_entries_go_above_the_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv(cache.LIMIT_VARIABLE, "0.0000035")
    entries = [cache.entry("instance", number) for number in range(4)]
    for age, entry in enumerate(entries):
        cache.ensure(entry, lambda directory: (directory / "a").write_bytes(bytes(1000)), lambda: None)
        os.utime(entry, (age, age))
        hold(entries[0])
    assert [cache.is_complete(entry) for entry in entries] == [True, False, True, True]
