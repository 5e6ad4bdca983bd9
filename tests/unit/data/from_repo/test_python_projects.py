"""Which environment and which runner a Python project gets."""

from __future__ import annotations

import base64
import hashlib
from collections import Counter
from pathlib import Path

import pytest

from halo_forge._util.masking import find_secrets, masked
from halo_forge.data.from_repo import environments
from halo_forge.data.from_repo.commits.packages.missing_requirements import package_note
from halo_forge.data.from_repo.commits.runners.known import PYTEST
from halo_forge.data.from_repo.commits.runners.python_runner import python_runner
from halo_forge.data.from_repo.history import History
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.types.project import Tree
from support.problems.histories import commit, git, write

CASE = "import unittest\nclass A(unittest.TestCase):\n    def test_a(self): pass\n"
DJANGO = {"manage.py": "import django", "shop/tests.py": CASE}


@pytest.mark.parametrize(
    ("files", "packages", "directory", "usage"),
    [
        (DJANGO, "django pytest", "", "python manage.py test --noinput"),
        (DJANGO | {"tox.ini": "[pytest]\nDJANGO_SETTINGS_MODULE = a"}, "django pytest", "", "python -m pytest"),
        ({f"src/{path}": text for path, text in DJANGO.items()}, "django", "src", "python manage.py test --noinput"),
        (
            DJANGO | {"shop/settings/base.py": "", "shop/settings/test.py": ""},
            "django",
            "",
            'python manage.py test --noinput --settings="${DJANGO_SETTINGS_MODULE:-shop.settings.test}"',
        ),
        (
            {"my site/manage.py": "import django", "test_a.py": CASE},
            "django",
            "",
            "python 'my site/manage.py' test --noinput",
        ),
        ({"example/manage.py": "import django", "test_a.py": CASE}, "django pytest", "", "python -m pytest"),
        ({"tests/__init__.py": "", "tests/test_a.py": CASE}, "", "", "python -m unittest"),
        ({"tests/test_a.py": CASE}, "", "", "python -m unittest $(find tests -name 'test*.py' | sort)"),
        ({"test_a.py": "def test_a(): pass"}, "", "", "python -m pytest"),
        ({"backend/pyproject.toml": "", "backend/tests/test_a.py": CASE}, "pytest", "backend", "python -m pytest"),
        ({"app/__init__.py": "", "app/manage.py": "", "app/tests/test_a.py": CASE}, "pytest", "", "python -m pytest"),
        ({"tests/requirements.txt": "", "tests/test_a.py": CASE}, "pytest", "", "python -m pytest"),
    ],
)
def test_the_runner_is_the_projects_own(files: dict[str, str], packages: str, directory: str, usage: str) -> None:
    runner = python_runner(Tree({path: text.encode() for path, text in files.items()}), packages.split())
    assert (runner.directory, runner.usage([])) == (directory, usage)


def test_reported_tests_are_selected_by_their_ids() -> None:
    names = ["tests.test_a.A.test_b[1-x]", "tests.test_a.test_c[\\n]", "elsewhere.test_d"]
    assert PYTEST.by_name is not None
    assert PYTEST.by_name(names, {"tests/test_a.py"}) == ["tests/test_a.py::A::test_b[1-x]", "tests/test_a.py::test_c"]


def make(path: Path, *packages: str) -> Path:
    installed = {f"lib/python3.12/site-packages/{name}-1.0.dist-info/METADATA": "" for name in packages}
    write(path, {"pyvenv.cfg": "", "bin/python": "", **installed})
    (path / "bin/python").chmod(0o755)
    return path


@pytest.fixture
def root(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("VIRTUAL_ENV", "CONDA_PREFIX", "UV_PROJECT_ENVIRONMENT", "XDG_CACHE_HOME", "XDG_CONFIG_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    commit(tmp_path / "shop", "Start", {"pyproject.toml": "", "environment.yml": "name: shop\n"})
    return tmp_path / "shop"


def found_in(root: Path) -> Path | None:
    return (found := environments.find_external(root, History(root))) and found.path


def test_the_active_environment_comes_before_those_of_tools(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    home = root.parent
    make(root / ".tox/lint", "ruff")
    assert make(root / ".tox/py312", "pytest") == found_in(root)
    write(home, {".conda/environments.txt": f"{home}/envs/other\n{home}/envs/shop\n"})
    assert make(home / "envs/shop", "Django") == found_in(root)
    digest = base64.urlsafe_b64encode(hashlib.sha256(bytes(root)).digest()).decode()[:8]
    assert make(home / f".cache/pypoetry/virtualenvs/shop-{digest}-py3.12", "pytest") == found_in(root)
    monkeypatch.setenv("VIRTUAL_ENV", str(home / "active"))
    assert make(home / "active", "pytest") == found_in(root)


def test_halo_forges_own_environment_and_a_tracked_one_are_never_taken(
    root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VIRTUAL_ENV", str(make(root.parent / "ours", "pytest", "halo_forge")))
    make(root / ".tox/py312", "pytest")
    git(root, "add", ".tox/py312/bin/python")
    assert found_in(root) is None


def test_only_values_that_may_be_secret_are_masked() -> None:
    variables = {"MODE": "test", "SETTINGS": "shop.settings", "API_KEY": "a&b7", "URL": 'db://me:"pw"@host'}
    secrets = find_secrets(variables, [b'default("shop.settings")'])
    shown = b'test shop.settings a&b7 a&amp;b7 db://me:\\"pw\\"@host'
    assert masked(shown, secrets) == b"test shop.settings ${API_KEY} ${API_KEY} ${URL}"


def test_a_package_that_only_old_commits_need_is_named_once() -> None:
    detail = "E   ModuleNotFoundError: No module named 'flask_allows'"
    counts, left_out = Counter[str](), LeftOut(id="a", reason=Reason.TESTS_DO_NOT_RUN, detail=detail)
    notes = [package_note(left_out, counts, installs=False) or "" for _ in range(5)]
    assert ["'flask_allows', which is missing" in note for note in notes] == [False, False, True, False, False]


def test_dating_lines_downloads_nothing_into_a_partial_clone(tmp_path: Path) -> None:
    origin, clone = tmp_path / "origin", tmp_path / "clone"
    commit(origin, "Add a", {"a.py": "a = 1\n"})
    commit(origin, "Add b", {"a.py": "a = 1\nb = 2\n"})
    git(origin, "config", "uploadpack.allowFilter", "true")
    git(tmp_path, "clone", "--quiet", "--filter=blob:none", origin.as_uri(), str(clone))
    files = set(clone.rglob("*"))

    history = History(clone)
    assert history.date_written("a.py", 1, ["a = 1"]) is None
    assert "clone it without --filter" in str(history.why_no_dates)
    assert set(clone.rglob("*")) == files
    assert History(origin).date_written("a.py", 1, ["a = 1"]) is not None
