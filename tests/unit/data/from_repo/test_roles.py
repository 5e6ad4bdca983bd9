"""Which files of a commit are the project's, and which come with its tests."""

from __future__ import annotations

import pytest

from halo_forge.data.from_repo.commits.roles import roles_of
from halo_forge.types.project import Roles, Tree

TEST = "def test_it():\n    assert f()\n"


def roles(files: dict[str, str], *changed: str) -> Roles:
    return roles_of(Tree({path: text.encode() for path, text in files.items()}), changed)


@pytest.mark.parametrize(
    ("importer", "statement", "path"),
    [
        ("web/app.py", "from .test.client import Client", "web/test/client.py"),
        ("web/app.py", "import web.fixtures.load", "web/fixtures/load.py"),
        ("src/a.ts", 'import { b } from "./fixtures/index.js";', "src/fixtures/index.ts"),
        ("a.go", 'import (\n\t"example.org/a/e2e"\n)', "e2e/keys.go"),
        ("src/lib.rs", "mod ab_test;", "src/ab_test.rs"),
        ("src/a.cpp", '#include "ab_test.hpp"', "src/ab_test.hpp"),
        ("till/a.py", "", "till/price_spec.py"),
        ("pom.xml", "", "src/main/java/ChiSquareTest.java"),
    ],
)
def test_a_file_that_the_project_imports_or_ships_is_source(importer: str, statement: str, path: str) -> None:
    assert roles({importer: statement, path: ""}).sources == (path,)


@pytest.mark.parametrize(
    ("importer", "statement", "path", "text"),
    [
        ("benchmarks/run.py", "from tests.helpers import make", "tests/helpers.py", ""),
        ("run.py", "import test_all", "test_all.py", TEST),
        ("src/lib.rs", "#[cfg(test)]\nmod tests;", "src/tests.rs", ""),
    ],
)
def test_a_test_stays_one_if_something_else_imports_it(importer: str, statement: str, path: str, text: str) -> None:
    assert roles({importer: statement, path: text}).comes_with_tests(path)


def test_data_is_supplied_if_the_tests_name_it_and_the_project_does_not() -> None:
    files = {"a.py": 'open("locales/" + name)', "test_a.py": f'{TEST}open("cases/" + name, "locales")'}
    data = {"cases/1.json": "", "cases/2.json": "", "locales/de.json": "", "settings/old.json": ""}
    assert roles(files | data, "a.py", "cases/2.json", "locales/de.json") == Roles(supplied=("cases",))


@pytest.mark.parametrize(
    ("files", "shipped"),
    [
        ({"shop/views.py": ""}, "shop/templates/row.html"),
        (
            {"shop/views.py": 'render("cart.html")', "shop/web/cart.html": '{% include "row.html" %}'},
            "shop/web/row.html",
        ),
        ({"server/errors.go": "//go:embed all:web/*.html logo.svg\n"}, "server/web/row.html"),
    ],
)
def test_a_page_that_the_project_ships_is_source_even_if_a_test_names_it(files: dict[str, str], shipped: str) -> None:
    of_tests = {"test_a.py": f'{TEST}uses("row.html", "want.html")', "test_data/templates/want.html": ""}
    found = roles(files | of_tests | {shipped: ""}, shipped, *of_tests)
    assert not found.comes_with_tests(shipped)
    assert found.comes_with_tests("test_data/templates/want.html")


def test_tests_with_other_names_their_helpers_and_what_registers_them_are_supplied() -> None:
    supplied = {"CMakeLists.txt": "add_test(a a)", "src/checks.cpp": "TEST(A, B) {}", "src/mock_clock.h": ""}
    own = {"src/CMakeLists.txt": "add_library(a a.cpp)", "src/a.cpp": "", "src/latest.h": ""}
    assert roles(supplied | own, *supplied, *own).supplied == tuple(supplied)


def test_a_helper_is_source_in_a_commit_that_changes_nothing_else() -> None:
    assert roles({"a/testing.py": "", "a/b.py": "", "test_a.py": TEST}, "a/testing.py", "test_a.py") == Roles()
