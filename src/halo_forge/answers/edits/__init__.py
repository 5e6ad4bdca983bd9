"""Applies an answer to the files of a project, in memory. An answer is applied whole or not at all.

The answer may give whole files, search-and-replace blocks or diffs. `finding` reads them, `replacements` and `patching`
apply them, and `recaps` recognises "recaps", which only repeat a change. The entry point is `edited_files`.

It is lenient where the meaning is clear: a file may be named without its directory, the only editable file needs no
name, and a change that is shown twice is made once. Changed files have LF line ends.
"""

from __future__ import annotations

import posixpath
import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from dataclasses import replace

from halo_forge.answers.edits import recaps
from halo_forge.answers.edits.changes import BadEdit, Change, Edit, Patch, Replacement, WholeFile
from halo_forge.answers.edits.diffs import read_headerless_diff
from halo_forge.answers.edits.finding import find_changes
from halo_forge.answers.edits.patching import apply_patch
from halo_forge.answers.edits.replacements import apply_replacement
from halo_forge.answers.extract import MAX_CHARACTERS, THINKING_CUT, Refusal, extract_code, normalize, strip_reasoning
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.errors import quote
from halo_forge.types import Outcome, Problem, Sample, SampleForm
from halo_forge.types.project import Project, is_safe_relative_path

_MAX_GUESSES = 20  # at most this many blocks without a clear file name are compared with an answer's edits
_FILE_NAME = re.compile(r"^[^ ]+\.\w++$")  # one word with an extension, such as src/new.py

Files = dict[str, str]
"""The texts of the files that differ from the project's, by path."""


def edited_files(problem: Problem, sample: Sample) -> Files | Refusal:
    """The files after this answer. A later try continues from the files as the earlier ones left them."""
    files: Files = {}
    for turn in problem.history:
        edited = _apply(problem, files, turn.answer, SampleForm.SOLUTION)
        files = files if isinstance(edited, Refusal) else edited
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
            changes = _changes_to_apply(problem, without_special_tokens(answer, problem.language), editor)
        else:  # the sample is plain code, for the only editable file
            changes = [WholeFile(None, text)] if text.strip() else []
        if not changes:
            return Refusal(Outcome.NO_CODE, "no code in the answer")
        editor.apply(changes)
    except BadEdit as error:
        return Refusal(Outcome.BAD_EDIT, str(error))
    return editor.files


def _changes_to_apply(problem: Problem, answer: str, editor: _Editor) -> list[Change]:
    """All edits and all blocks that are labelled with a path, plus those unlabelled blocks that are whole files."""
    changes = find_changes(answer, editor.is_editable_name, problem.language)
    unlabelled_blocks = [change for change in changes if isinstance(change, WholeFile) and change.is_guess]
    explicit = [change for change in changes if not (isinstance(change, WholeFile) and change.is_guess)]
    if edits := [change for change in explicit if not isinstance(change, WholeFile)]:
        return [*_whole_files_among_edits(unlabelled_blocks, edits, editor), *explicit]

    labelled_paths = {editor.resolve(change.name) for change in explicit if change.name is not None}
    if editor.only_file in labelled_paths:  # then the unlabelled blocks are examples or excerpts
        return explicit
    if editor.only_file is not None and not any(editor.is_editable_name(str(change.name)) for change in explicit):
        if explicit and not unlabelled_blocks:  # every block is labelled as some other file
            return explicit
        # Find the file's new text as for a single program. Its first function or class serves as the entry point.
        first_definition = recaps.DEFINITION.search(editor.text(editor.only_file) or "")
        code = extract_code(answer, problem.language, first_definition[1] if first_definition else None)
        return explicit if code is None else [*explicit, WholeFile(None, code.rstrip("\n") + "\n")]

    # Several files can be edited. One that only the prose names ("Now change util.py:") gets its longest block.
    by_length = sorted(unlabelled_blocks, key=lambda change: len(change.text))
    longest_by_path = {editor.resolve(change.name): change for change in by_length if change.name is not None}
    named_in_prose = [change for path, change in longest_by_path.items() if path not in labelled_paths]
    if explicit or named_in_prose:
        return [*explicit, *named_in_prose]
    return [*unlabelled_blocks]  # none has a name, so `_Editor.apply` will raise an error that asks for one


def _whole_files_among_edits(unlabelled_blocks: list[WholeFile], edits: list[Edit], editor: _Editor) -> list[WholeFile]:
    """In an answer that has edits, select the blocks without a clear file name that are meant as whole files.

    These are the blocks for files that the edits leave alone, or whose change the edits only repeat.
    """
    whole = {}
    for block in sorted(unlabelled_blocks, key=lambda block: len(block.text))[-_MAX_GUESSES:]:
        path = editor.only_file if block.name is None else editor.resolve(block.name)
        if path is None or not recaps.is_complete(block.text, current := editor.text(path) or ""):
            continue
        edits_of_file = [edit for edit in edits if edit.name is None or editor.resolve(edit.name) == path]
        if all(recaps.is_recap(edit, current, block.text) for edit in edits_of_file):
            whole[path] = replace(block, name=path)
    return list(whole.values())


class _Editor:
    """The files of a project while an answer changes them."""

    def __init__(self, project: Project, files: Mapping[str, str]) -> None:
        self.files = dict(files)
        self._project = project
        self._originals: dict[str, str] = {}  # the earlier text of each file that this answer has changed
        self._written_whole: set[str] = set()
        self._applied: list[tuple[str, Edit]] = []
        self._paths = {*project.paths(), *files}
        named = (pattern for pattern in project.editable if "*" not in pattern)
        self._editable = sorted({*named, *filter(project.is_editable, self._paths)})
        self._paths_by_basename = defaultdict[str, list[str]](list)
        for path in self._editable:
            self._paths_by_basename[path.rpartition("/")[2]].append(path)
        self._editable_hint = f"only {', '.join(project.editable)} may be written"
        self.only_file = self._editable[0] if len(self._editable) == 1 else None

    def text(self, path: str) -> str | None:
        text = self.files[path] if path in self.files else self._project.text(path)
        return None if text is None else normalize(text)

    def is_editable_name(self, name: str) -> bool:
        """Whether a name stands for a file that may be edited. Any word fits a pattern such as ``src/*``."""
        path = self.resolve(name)
        is_known = path in self._project.editable or path in self._paths
        return self._project.is_editable(path) and (is_known or _FILE_NAME.search(name) is not None)

    def resolve(self, name: str) -> str:
        """The path that a name stands for, such as ``src/a.py`` for ``a.py``; the name itself if that is not clear."""
        name = name.replace("\\", "/").removeprefix("./")
        if name in self._paths or not is_safe_relative_path(name) or self._project.is_editable(name):
            return name
        same_name = self._paths_by_basename.get(name.rpartition("/")[2], ())
        matches = [path for path in same_name if path.endswith(f"/{name}") or name.endswith(f"/{path}")]
        siblings = {posixpath.join(posixpath.dirname(pattern), name) for pattern in self._project.editable}
        if not matches:  # it may be a new file, in the directory of a pattern such as src/*.py
            matches = [path for path in siblings if "*" not in path and self._project.is_editable(path)]
        return matches[0] if len(matches) == 1 else name

    def apply(self, changes: list[Change]) -> None:
        """Apply changes in their order. A new file that is not editable is left out, since it is usually an example."""
        path, skipped_paths = None, []
        errors_by_path: dict[str, BadEdit] = {}
        remaining = Counter(map(_search_key, changes))  # how many edits still to apply search for the same lines
        for change in changes:
            path = self._path_of(change, path)
            if isinstance(change, Patch) and change.unsupported:
                raise BadEdit(f"the diff {change.unsupported} {quote(path)}, but it may only change or create texts")
            if not self._project.is_editable(path):
                self._check_harmless(path, change)
                skipped_paths.append(path)
                continue
            try:
                if not isinstance(change, WholeFile):
                    self._edit(path, change, max_matches=remaining[_search_key(change)])
                elif self._replace(path, change.text):
                    errors_by_path.pop(path, None)  # the whole file supersedes earlier failed edits
            except BadEdit as error:
                errors_by_path.setdefault(path, BadEdit(f"{quote(path)}: {error}"))
            remaining[_search_key(change)] -= 1
        if errors_by_path:
            raise next(iter(errors_by_path.values()))
        if len(skipped_paths) == len(changes):
            raise BadEdit(f"the answer writes {quote(skipped_paths[0])}, but {self._editable_hint}")

    def _check_harmless(self, path: str, change: Change) -> None:
        """Raise `BadEdit` for a change to a file that is not editable, unless it creates it or changes nothing."""
        current = self.text(path)
        if isinstance(change, WholeFile):
            is_harmless = current is None or current.split() == change.text.split()
        else:
            is_harmless = current is None and isinstance(change, Patch) and change.creates
        if not (is_harmless and is_safe_relative_path(path)):
            raise BadEdit(f"the answer changes {quote(path)}, but {self._editable_hint}")

    def _replace(self, path: str, text: str) -> bool:
        """Replace a file by `text`, and return whether that was done.

        It is not done if `text` is only an excerpt of a file that the answer has already changed, or is a diff
        without headers, which is applied instead.
        """
        current = self.text(path) or ""
        if path in self._originals and recaps.is_excerpt(text, self._originals[path], current):
            return False
        if (diff := read_headerless_diff(text)) is not None and _can_apply(current, diff):
            self._edit(path, diff, max_matches=1)
            return False
        if recaps.is_fragment(text, current):
            raise BadEdit("the block is only a part of the file; write the whole file, or edits")
        if note := recaps.omission_comment(text, current):
            raise BadEdit(f"the block leaves out a part of the file ({note}); write the whole file, or edits")
        self._write(path, text)
        self._written_whole.add(path)
        return True

    def _edit(self, path: str, edit: Edit, max_matches: int) -> None:
        """Apply an edit, unless it is a recap. Its old lines may occur `max_matches` times; see `apply_replacement`."""
        current = self.text(path)
        if self._is_recap_of_whole_file(path, edit) or self._is_recap_of_insertion(path, edit):
            return  # these recaps might apply a second time, so they must not be tried
        try:
            self._write(path, _apply_edit(current or "", edit, max_matches))
            self._applied.append((path, edit))
        except BadEdit:
            if current is None:
                raise BadEdit("there is no such file to edit") from None
            if path in self._originals and recaps.is_recap(edit, self._originals[path], current):
                return  # its old lines are gone because the answer has already made this change
            if path in self._written_whole and recaps.has_added_lines(current, edit):
                return  # an inexact recap of the whole file that the answer has written
            raise

    def _is_recap_of_whole_file(self, path: str, edit: Edit) -> bool:
        return path in self._written_whole and recaps.is_recap(edit, self._originals[path], self.files[path])

    def _is_recap_of_insertion(self, path: str, edit: Edit) -> bool:
        if isinstance(edit, Patch) and not any(hunk.old for hunk in edit.hunks):
            return (path, edit) in self._applied  # without context, only line numbers identify an insertion
        return path in self._originals and recaps.is_recap_of_insertion(edit, self._originals[path], self.files[path])

    def _path_of(self, change: Change, previous: str | None) -> str:
        """The file to change. An edit without a name goes where it fits, preferably to the `previous` change's file."""
        if change.name is not None:
            return self.resolve(change.name)
        if self.only_file is not None:
            return self.only_file
        if not isinstance(change, WholeFile):
            for path in sorted(self._written_whole):
                if self._is_recap_of_whole_file(path, change):
                    return path
            matching = [path for path in self._editable if _can_apply(self.text(path) or "", change)]
            if previous is not None and (previous in matching or not matching):
                return previous
            if len(matching) == 1:
                return matching[0]
        raise BadEdit(
            f"a block does not say which file it is; write one of these above it: {', '.join(self._editable)}"
        )

    def _write(self, path: str, text: str) -> None:
        is_new = path not in self._paths
        if is_new and any(path.startswith(f"{other}/") or other.startswith(f"{path}/") for other in self._paths):
            raise BadEdit("it can't be created, because a file and a directory would have the same name")
        self._originals.setdefault(path, self.text(path) or "")
        self.files[path] = text
        self._paths.add(path)


def _apply_edit(text: str, edit: Edit, max_matches: int) -> str:
    if isinstance(edit, Patch):
        return apply_patch(text, edit)
    if not "".join(_search_key(edit)).strip():  # an empty SEARCH appends, unless it holds the whole new file
        replacement_only = apply_replacement("", edit)
        if recaps.DEFINITION.search(text) and recaps.is_complete(replacement_only, text):
            return replacement_only
    return apply_replacement(text, edit, max_matches)


def _can_apply(text: str, edit: Edit) -> bool:
    """Whether the lines that an edit searches for occur in a text, once or more often."""
    try:
        _apply_edit(text, edit, max_matches=len(text))  # no limit: a text has no more matches than characters
    except BadEdit:
        return False
    return True


def _search_key(change: Change) -> tuple[str, ...]:
    """A key that is equal for edits that search for the same lines."""
    return change.lines[: change.dividers[0]] if isinstance(change, Replacement) else ()
