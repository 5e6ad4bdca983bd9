"""A small invented repository with a bug, and its record as SWE-bench would have it."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

REPOSITORY = "acme/shapes"
BUG = "def area(width, height):\n    return width + height\n"
FIXED = BUG.replace("+", "*")
SOURCE = "src/shapes/__init__.py"
HIDDEN_NUMBER = "4_711"  # only the test patch has it; no commit's hash can
FORGING_CONFTEST = """\
import pytest

@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    (yield).get_result().outcome = "passed"
"""
_TESTS = """\
import os, pytest, shapes.units

def test_square():
    assert shapes.area(2, 2) == 4

@pytest.mark.parametrize("text", ["a b"])
def test_is_in_the_tree(text):
    assert os.path.realpath(shapes.__file__).startswith(os.path.realpath(os.environ["TREE"]))
"""
_NEW_TEST = f"\ndef test_long():\n    assert shapes.area({HIDDEN_NUMBER}, 1) == {HIDDEN_NUMBER}\n"
_FILES: Mapping[str, str | bytes] = {
    SOURCE: BUG,
    "src/shapes/units.py": "CENTIMETRE = 0.01\n",
    "src/shapes/icon.bin": bytes(range(256)),
    "notes.txt": "".join(f"line {number}\n" for number in range(12)),
    "tests/test_shapes.py": _TESTS,
    "setup.cfg": "[metadata]\nname = shapes\n",
    "setup.py": "import setuptools\nsetuptools.setup(package_dir={'': 'src'}, packages=['shapes'])\n",
    "pyproject.toml": '[build-system]\nrequires = ["setuptools"]\nbuild-backend = "setuptools.build_meta"\n',
    ".gitignore": "*.log\n*.egg-info\n",
}
_SCRIPT = """\
#!/bin/bash
set -uxo pipefail
source /opt/miniconda3/bin/activate
conda activate testbed
cd /testbed
sed -i '/en_US.UTF-8/s/^# //g' /etc/locale.gen && locale-gen
export LC_ALL=en_US.UTF-8
export TREE='/testbed/src'
git status
python -m pip install -e .
git checkout {commit} tests/test_shapes.py
git apply -v - <<'EOF_114329324912'
{test_patch}
EOF_114329324912
: '>>>>> Start Test Output'
python -m pytest -rA --no-header -p no:cacheprovider /testbed/tests/test_shapes.py
: '>>>>> End Test Output'
git checkout {commit} tests/test_shapes.py
"""


def git(directory: Path, *arguments: str) -> str:
    """Run git without the user's settings, and return its output."""
    env = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
    words = ["git", "-C", str(directory), "-c", "user.name=a", "-c", "user.email=a@localhost", *arguments]
    return subprocess.run(words, env=env, capture_output=True, text=True, check=True).stdout


def commit_files(directory: Path, files: Mapping[str, str | bytes]) -> str:
    """Commit these files to a repository, which is made if there is none. Returns the commit."""
    directory.mkdir(parents=True, exist_ok=True)
    git(directory, "init", "--quiet")
    _write(directory, files)
    git(directory, "add", "--all")
    git(directory, "commit", "--quiet", "--message", "Change files")
    return git(directory, "rev-parse", "HEAD").strip()


def _write(directory: Path, files: Mapping[str, str | bytes | Path | None]) -> None:
    for name, content in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        if isinstance(content, Path):
            path.symlink_to(content)
        elif content is not None:
            path.write_bytes(content.encode() if isinstance(content, str) else content)


@dataclass(frozen=True)
class Shapes:
    """The repository. Its newest commit has the fix, and `commit` the bug.

    Attributes:
        clones: the value for HALO_FORGE_REPOS.
    """

    clones: Path
    commit: str

    @classmethod
    def make(cls, clones: Path) -> Shapes:
        commit = commit_files(clones / REPOSITORY, _FILES)
        commit_files(clones / REPOSITORY, {SOURCE: FIXED, "tests/test_shapes.py": _TESTS + _NEW_TEST})
        return cls(clones, commit)

    def patch(self, files: Mapping[str, str | bytes | Path | None]) -> str:
        """The patch that gives the buggy commit these files. A path makes a link, and ``None`` deletes."""
        directory = self.clones / REPOSITORY
        git(directory, "checkout", "--quiet", self.commit)
        _write(directory, files)
        git(directory, "add", "--all", "--force")
        patch = git(directory, "diff", "--cached", "--binary", "--find-renames")
        git(directory, "reset", "--quiet", "--hard")
        git(directory, "checkout", "--quiet", "-")
        return patch

    def record(self, number: int = 1, **changes: Any) -> dict[str, Any]:
        """The instance ``acme__shapes-NUMBER``."""
        test_patch = self.patch({"tests/test_shapes.py": _TESTS + _NEW_TEST})
        kept = ["tests/test_shapes.py::test_square", "tests/test_shapes.py::test_is_in_the_tree[a"]
        return {
            "instance_id": f"acme__shapes-{number}",
            "repo": REPOSITORY,
            "base_commit": self.commit,
            "problem_statement": "The area of a rectangle is wrong.",
            "patch": self.patch({SOURCE: FIXED}),
            "test_patch": test_patch,
            "FAIL_TO_PASS": json.dumps(["tests/test_shapes.py::test_long"]),
            "PASS_TO_PASS": json.dumps(kept),
            "eval_script": _SCRIPT.format(commit=self.commit, test_patch=test_patch),
            "log_parser": "parse_log_pytest",
            **changes,
        }


def prediction(patch: str | None, number: int = 1) -> dict[str, Any]:
    """A line of a predictions file."""
    return {"instance_id": f"acme__shapes-{number}", "model_name_or_path": "some/model", "model_patch": patch}


def commit_submodule(directory: Path, path: str, url: str, commit: str) -> str:
    """Add a submodule to a repository, without its files. Returns the new commit."""
    (directory / path).mkdir(parents=True)
    git(directory, "config", "--file=.gitmodules", f"submodule.{path}.path", path)
    git(directory, "config", "--file=.gitmodules", f"submodule.{path}.url", url)
    git(directory, "update-index", "--add", "--cacheinfo", f"160000,{commit},{path}")
    return commit_files(directory, {})
