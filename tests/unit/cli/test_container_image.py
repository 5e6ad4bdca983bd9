"""Which parts the image gets, and what its build is given. A script stands in for the engine."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest

from halo_forge._util.image_parts import PROGRAMS, parts_with
from halo_forge.cli.container import image
from halo_forge.errors import UserError
from halo_forge.host import ALL_TOOLS
from halo_forge.tasks.image_needs import parts_for
from halo_forge.types import Language, Problem
from halo_forge.verifiers.registry import TOOLCHAINS

ENGINE = """#!/bin/sh
for last; do :; done
case "$1 $last" in
image*newest) echo go ;;
image*) exit 1 ;;
build*) echo "$@" >arguments; cp "$last/Dockerfile" "$last/../variables" .; echo "$SAYS"; [ -z "$SAYS" ] ;;
esac
"""


@pytest.fixture(autouse=True)
def engine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    Path("docker").write_text(ENGINE)
    Path("docker").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("HALO_FORGE_CONTAINER", "docker")
    monkeypatch.setenv("PIP_INDEX_URL", "https://ann:s3cret@packages.invalid/simple")


def test_a_build_keeps_earlier_parts_and_gets_a_password_only_as_a_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HALO_FORGE_CONTAINER_PACKAGES", "b>=1 npm:@a/c a")
    image.build(image.find_image().with_parts(["cpp", "go"]))

    dockerfile = Path("Dockerfile").read_text()
    assert re.findall(r"RUN .*install.sh (.*)", dockerfile) == ["python", "go", "cpp", "npm:@a/c", "'pip:a b>=1'"]
    assert "s3cret" in Path("variables").read_text()
    assert "s3cret" not in dockerfile + Path("arguments").read_text()


def test_a_failed_build_shows_its_cause_without_a_password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SAYS", "E: https://ann:s3cret@packages.invalid is down\nDockerfile:9\n" + " 9 | RUN\n" * 20)
    with pytest.raises(UserError) as raised:
        image.build(image.find_image())
    assert raised.value.__notes__ == ["  E: https://packages.invalid is down"]


def test_every_compiler_is_in_a_part_that_a_build_by_hand_installs() -> None:
    script, dockerfile = (Path(image.__file__).with_name(name).read_text() for name in ("install.sh", "Dockerfile"))
    compilers = {spec.compiler for specs in TOOLCHAINS.values() for spec in specs.values()} - {"bash"}
    assert all(set(parts_with([compiler])) & set(ALL_TOOLS) for compiler in compilers)
    assert set(ALL_TOOLS) <= set(re.findall(r'PARTS="(.*?)"', dockerfile)[0].split())
    assert set(PROGRAMS) <= set(" ".join(re.findall(r"(?m)^    ([a-z |-]+)\)", script)).split())


@pytest.mark.parametrize(
    ("language", "any_language", "verifier", "expected"),
    [
        (Language.PYTHON, False, "auto", set()),
        (Language.RUST, False, "auto", {"rust"}),
        (Language.CPP, True, "gcc", {"cpp"}),
        (Language.PYTHON, True, "auto", {"cpp", "rust", "go", "java", "node", "csharp", "php"}),
    ],
)
def test_a_problem_needs_the_languages_of_its_possible_answers(
    language: Language, any_language: bool, verifier: str, expected: set[str]
) -> None:
    assert set(parts_for(Problem("p", "", language, any_language=any_language), verifier)) == expected
