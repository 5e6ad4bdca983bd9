"""Which files of a repository the process of an answer gets."""

from __future__ import annotations

from halo_forge.tasks.function.jobs import without_tests
from halo_forge.types.project import Project, Tree


def test_a_package_with_doctests_is_kept_for_an_answer_in_its_subpackage() -> None:
    sources = {"pkg/__init__.py": "", "pkg/sub/text.py": ""}
    project = Project(
        Tree(sources | {"checks.py": ""}),
        editable=("pkg/sub/text.py",),
        test="",
        expected_tests=("pkg/__init__.py::pkg.wrap", "checks.py::test_wrap"),
    )
    assert without_tests(project).tree.files == sources
