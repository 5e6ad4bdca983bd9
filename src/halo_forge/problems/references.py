"""A problem's reference solution as a reader sees it beside an agent's work. Nothing here is used for judging."""

from __future__ import annotations

import difflib
from collections.abc import Iterator

from halo_forge.answers.edits.diffs import unquoted
from halo_forge.project import Project
from halo_forge.types import Problem, SampleForm

_HEADER = "diff --git "


def reference_text(problem: Problem) -> str | None:
    """The reference in the form of an agent's answer: a patch if the problem has a tree, or else the program."""
    if problem.instance is not None:
        return problem.instance.gold or None
    if problem.project is not None:
        return "".join(_patch_lines(problem.project)) or None
    if problem.solution is not None and problem.solution_form is SampleForm.COMPLETION:
        return problem.prompt + problem.solution
    return problem.solution


def reference_files(problem: Problem) -> list[str]:
    """The files that the reference changes; empty if there is no reference, or no tree."""
    if problem.instance is not None:
        return changed_files(problem.instance.gold)
    if problem.blank is not None and problem.project is not None:
        return list(problem.project.editable)
    if problem.project is not None:
        return [path for path, text in problem.project.reference.items() if text != problem.project.text(path)]
    return []


def changed_files(patch: str) -> list[str]:
    """The files that a patch of git changes, in its order. A file that is renamed has both of its names."""
    paths: list[str] = []
    for line in patch.split("\n"):
        if line.startswith(_HEADER):
            paths += _paths_of(line.removeprefix(_HEADER).rstrip("\r"))
    return list(dict.fromkeys(paths))


def _paths_of(names: str) -> list[str]:
    """The two paths in ``a/OLD b/NEW``. git puts a path in quotes if it has special characters."""
    middle = len(names) // 2
    old, new = names[:middle], names[middle + 1 :]  # equal paths may contain the separator themselves
    if old.replace("a/", "b/", 1) != new:
        separator = ' "b/' if names.endswith('"') else " b/"
        old, _, rest = names.partition(separator)
        new = separator[1:] + rest
    return [unquoted(path)[2:] for path in (old, new)]


def _patch_lines(project: Project) -> Iterator[str]:
    for path, new in project.reference.items():
        old = project.text(path)
        if new == old:
            continue
        yield f"{_HEADER}a/{path} b/{path}\n"
        old_name = "/dev/null" if old is None else f"a/{path}"
        lines = difflib.unified_diff((old or "").splitlines(), new.splitlines(), old_name, f"b/{path}", lineterm="")
        yield from (f"{line}\n" for line in lines)
