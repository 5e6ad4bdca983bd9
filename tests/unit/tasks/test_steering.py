"""Which of an answer's files a runner would load by itself."""

from __future__ import annotations

import pytest

from halo_forge.tasks.project.own_tests import belongs_to_tests
from halo_forge.types.project import Project, Tree

FILES = {
    "calendar.py": "DAYS = 7\n",
    "crate/Cargo.toml": '[package]\nname = "a"\n',
    "pyproject.toml": '[project]\nname = "a"\n\n[tool.pytest.ini_options]\naddopts = [\n  "-q",\n]\n',
    "setup.cfg": "[metadata]\nname = a\n\n[tool:pytest]\naddopts =\n  -q\n",
    "package.json": '{"version": "1", "mocha": {\n"require": []\n}}',
}
PROJECT = Project(Tree(), editable=("*",), test="true", files=FILES, reference={"vite.config.ts": "export {}"})


@pytest.mark.parametrize(
    "path",
    [
        *("x-1.dist-info/entry_points.txt", "src/x.egg-info/entry_points.txt", "a/conftest.py", ".coveragerc"),
        *("sitecustomize/__init__.py", "src/sitecustomize.abi3.so", "tests/__pycache__/helpers.cpython-311.pyc"),
        *("argparse.py", "json/__init__.py", "iniconfig.py", "pytest_cov.py", "_pytest/main.py"),
        *(".babelrc", "web/babel.config.cjs", ".npmrc", "__mocks__/assert.js", "src/node_modules/chai/index.js"),
        *("src/main/resources/META-INF/services/org.junit.jupiter.api.extension.Extension", ".mvn/jvm.config"),
        *("crate/build.rs", "rust-toolchain.toml", "go.work", "pkg/early_test.go", "CTestCustom.cmake"),
    ],
)
def test_a_file_that_is_loaded_unasked_is_left_out(path: str) -> None:
    assert belongs_to_tests(PROJECT, path, "x")


@pytest.mark.parametrize(
    "path",
    [
        *("calendar.py", "shop/json.py", "json/reader.py", "helpers.py", "dist/info.py", "src/mocks.js"),
        *("crate/src/build.rs", "src/main/resources/META-INF/services/java.sql.Driver", "config.js", "vite.config.ts"),
    ],
)
def test_the_projects_own_code_and_what_its_reference_changes_count(path: str) -> None:
    assert not belongs_to_tests(PROJECT, path, "x")


@pytest.mark.parametrize(
    ("path", "old", "new", "steers"),
    [
        ("pyproject.toml", '"-q",', '"-q", "-p", "mine",', True),
        ("setup.cfg", "  -q", "  -q -p mine", True),
        ("package.json", "[]", '["./mine.js"]', True),
        ("crate/Cargo.toml", 'name = "a"', 'name = "a"\nbuild = "mine.rs"', True),
        ("pyproject.toml", '"a"', '"b"', False),
        ("setup.cfg", "name = a", "name = b", False),
        ("package.json", '"1"', '"2"', False),
    ],
)
def test_a_manifest_is_left_out_only_for_its_test_settings(path: str, old: str, new: str, steers: bool) -> None:
    assert belongs_to_tests(PROJECT, path, FILES[path].replace(old, new)) == steers
