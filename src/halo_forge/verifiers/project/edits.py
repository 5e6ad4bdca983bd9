"""Applies an answer to the files of a project, in memory. An answer is applied whole or not at all.

It is lenient where the meaning is clear: a file may be named without its directory, the only editable file needs no
name, and a SEARCH text may differ from the file in white space at the ends of lines. Changed files have LF line ends.
"""

from __future__ import annotations

import posixpath
import re
from collections import defaultdict
from collections.abc import Mapping

from halo_forge.errors import quote
from halo_forge.project import Project, is_inside
from halo_forge.types import Outcome, Problem, Sample, SampleForm
from halo_forge.verifiers.extract import MAX_CHARACTERS, THINKING_CUT, Refusal, extract_code, normalize, strip_reasoning
from halo_forge.verifiers.extract.turn import without_special_tokens
from halo_forge.verifiers.project.answers import BadEdit, Change, find_changes

_DEFINITION = re.compile(r"^(?:(?:pub|public|export|default|async|final) )*(?:def|class|func|fn|function) (\w+)", re.M)

Files = dict[str, str]
"""The texts of the files that differ from the project's, by path."""


def edited_files(problem: Problem, sample: Sample) -> Files | Refusal:
    """The files after this answer. A later try goes on from the files as the earlier ones left them."""
    files: Files = {}
    for turn in problem.history:
        after = _apply(problem, files, turn.answer, SampleForm.SOLUTION)
        files = files if isinstance(after, Refusal) else after
    return _apply(problem, files, sample.text, sample.form)


def _apply(problem: Problem, before: Files, text: str, form: SampleForm) -> Files | Refusal:
    assert problem.project is not None
    if len(text) > MAX_CHARACTERS:
        return Refusal(Outcome.BAD_EDIT, f"the answer has more than {MAX_CHARACTERS} characters")
    answer = strip_reasoning(normalize(text))
    if answer is None:
        return Refusal(Outcome.NO_CODE, THINKING_CUT)
    editor = _Editor(problem.project, before)
    try:
        if form is SampleForm.SOLUTION:
            changes = _chosen(problem, without_special_tokens(answer, problem.language), editor)
        else:
            changes = [Change(None, text)] if text.strip() else []
        if not changes:
            return Refusal(Outcome.NO_CODE, "no code in the answer")
        editor.apply(changes)
    except BadEdit as error:
        return Refusal(Outcome.BAD_EDIT, str(error))
    return editor.files


def _chosen(problem: Problem, answer: str, editor: _Editor) -> list[Change]:
    """The changes that the answer means. Blocks without a clear name count only for files that have no other."""
    found = find_changes(answer, editor.knows)
    named = [change for change in found if not change.is_guess]
    written = {editor.resolve(change.name) for change in named if change.name is not None}
    if any(change.search is not None for change in named) or editor.only_file in written:
        return named
    guesses = [change for change in found if change.is_guess]
    if editor.only_file is not None and not any(editor.knows(str(change.name)) for change in named):
        if named and not guesses:
            return named
        defined = _DEFINITION.search(editor.text(editor.only_file) or "")
        code = extract_code(answer, problem.language, defined[1] if defined else None)
        return named if code is None else [*named, Change(None, code.rstrip("\n") + "\n")]
    by_length = sorted(guesses, key=lambda change: len(change.text))
    longest = {editor.resolve(change.name): change for change in by_length if change.name is not None}
    return [*named, *(change for path, change in longest.items() if path not in written)] or guesses


class _Editor:
    """The files of a project while an answer changes them."""

    def __init__(self, project: Project, files: Mapping[str, str]) -> None:
        self.files = dict(files)
        self._project = project
        self._paths = {*project.paths(), *files}
        named = (pattern for pattern in project.editable if "*" not in pattern)
        self._editable = sorted({*named, *filter(project.is_editable, self._paths)})
        self._by_name = defaultdict[str, list[str]](list)
        for path in self._editable:
            self._by_name[path.rpartition("/")[2]].append(path)
        self._allowed = f"only {', '.join(project.editable)} may be written"
        self.only_file = self._editable[0] if len(self._editable) == 1 else None

    def text(self, path: str) -> str | None:
        text = self.files[path] if path in self.files else self._project.text(path)
        return None if text is None else normalize(text)

    def knows(self, name: str) -> bool:
        """Whether a name stands for a file that may be edited. Any word fits a pattern such as ``src/*``."""
        path = self.resolve(name)
        return self._project.is_editable(path) and (
            path in self._project.editable or path in self._paths or re.search(r"^[^ ]+\.\w++$", name) is not None
        )

    def resolve(self, name: str) -> str:
        """The path that a name stands for; the name itself if that is not clear."""
        name = name.replace("\\", "/").removeprefix("./")
        if name in self._paths or not is_inside(name) or self._project.is_editable(name):
            return name
        alike = self._by_name.get(name.rpartition("/")[2], ())
        fitting = [path for path in alike if path.endswith(f"/{name}") or name.endswith(f"/{path}")]
        beside = {posixpath.join(posixpath.dirname(pattern), name) for pattern in self._project.editable}
        fitting = fitting or [path for path in beside if "*" not in path and self._project.is_editable(path)]
        return fitting[0] if len(fitting) == 1 else name

    def apply(self, changes: list[Change]) -> None:
        """Apply changes in their order. A new file that is not editable is left out, since it is usually an example."""
        path, unwritten = None, []
        for change in changes:
            path = self._path_of(change, path)
            present = self.text(path)
            if self._project.is_editable(path):
                self._write(path, change.text if change.search is None else _replace(path, present, change))
            elif is_inside(path) and change.search is None and (present is None or _is_same(present, change.text)):
                unwritten.append(path)
            else:
                raise BadEdit(f"the answer changes {quote(path)}, but {self._allowed}")
        if len(unwritten) == len(changes):
            raise BadEdit(f"the answer writes {quote(unwritten[0])}, but {self._allowed}")

    def _path_of(self, change: Change, previous: str | None) -> str:
        if change.name is not None:
            return self.resolve(change.name)
        if self.only_file is not None:
            return self.only_file
        if change.search is not None:
            having = [path for path in self._editable if _replaced(self.text(path) or "", change) is not None]
            if previous is not None and (previous in having or not having):
                return previous
            if len(having) == 1:
                return having[0]
        raise BadEdit(
            f"a block does not say which file it is; write one of these above it: {', '.join(self._editable)}"
        )

    def _write(self, path: str, text: str) -> None:
        if path not in self._paths and any(
            f"{path}/".startswith(f"{p}/") or p.startswith(f"{path}/") for p in self._paths
        ):
            raise BadEdit(f"{quote(path)} can't be created, because a file and a directory would have the same name")
        self.files[path] = text
        self._paths.add(path)


def _replace(path: str, present: str | None, change: Change) -> str:
    if (text := _replaced(present or "", change)) is not None:
        return text
    if present is None:
        raise BadEdit(f"there is no file {quote(path)} to search in")
    raise BadEdit(f"{quote(path)} does not have these lines of a SEARCH block:\n{change.search}")


def _replaced(present: str, change: Change) -> str | None:
    """The text with the first occurrence replaced; ``None`` if there is none. An empty SEARCH text appends."""
    search, text = str(change.search), present if present.endswith("\n") or not present else f"{present}\n"
    if not search.strip():
        return text + change.text
    if (at := f"\n{text}".find(f"\n{search}")) >= 0:
        return text[:at] + change.text + text[at + len(search) :]
    lines, wanted = text.split("\n"), search.strip("\n").split("\n")
    bare, bare_wanted = ("".join(f"\n{line.strip()}" for line in group) + "\n" for group in (lines, wanted))
    if (at := bare.find(bare_wanted)) >= 0:
        first = bare.count("\n", 0, at)
        pairs = zip(wanted, lines[first:], strict=False)
        quoted, real = next((_indent(own), _indent(line)) for own, line in pairs if own.strip())
        new = [real + line.removeprefix(quoted) if line.strip() else line for line in change.text.split("\n")[:-1]]
        return "\n".join([*lines[:first], *new, *lines[first + len(wanted) :]])
    part = search.strip("\n")
    return text.replace(part, change.text.strip("\n")) if text.count(part) == 1 else None


def _indent(line: str) -> str:
    return line[: len(line) - len(line.lstrip())]


def _is_same(one: str, other: str) -> bool:
    return one.split() == other.split()
