"""Applies a patch to a project's files with git, which runs in the sandbox.

A patch applies exactly or not at all; `halo_forge.answers.edits` reads the looser diffs in a model's prose. Only its
changes to editable files count. Changes to hidden files are skipped unread, because an agent may create a file of the
same name.
"""

from __future__ import annotations

import io
import re
import tarfile
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge.answers.extract import Refusal
from halo_forge.errors import quote
from halo_forge.tasks.patches import run_git_script
from halo_forge.tasks.project.command import encode_text, tree_archive
from halo_forge.types import Execution, Outcome
from halo_forge.types.project import NO_CHANGE, Project, Tree
from halo_forge.verifiers.base import JudgeContext

_UNQUOTED_PATH = re.compile(r"[ !#-\[\]-~]+")  # git writes any other path with escapes
_WILDCARD = re.compile(r"[*?[\\]")  # characters that git's --exclude takes as a pattern


@dataclass(frozen=True, slots=True)
class Patched:
    """What a patch does to the editable files.

    Attributes:
        files: the new text of each changed file, and an empty one for a deleted file.
        executable: the paths in `files` that are executable.
    """

    files: Mapping[str, str]
    deleted: frozenset[str] = frozenset()
    executable: frozenset[str] = frozenset()

    def apply_to(self, project: Project, kept: Mapping[str, str]) -> tuple[Project, dict[str, str]]:
        """Apply the deletions and mode changes of the `kept` files. Returns the arguments for `project_command`."""
        deleted_paths = self.deleted & kept.keys()
        executable = (project.tree.executable - kept.keys()) | (self.executable & kept.keys())
        contents = {path: content for path, content in project.tree.files.items() if path not in deleted_paths}
        texts = {path: text for path, text in project.files.items() if path not in deleted_paths}
        changed = {path: text for path, text in kept.items() if path not in deleted_paths}
        return replace(project, tree=Tree(contents, executable), files=texts), changed


def files_of(project: Project, paths: Iterable[str]) -> Tree:
    """Some of a project's files, as they are before an answer changes them."""
    files = {
        path: encode_text(project.files[path]) if path in project.files else project.tree.files[path] for path in paths
    }
    return Tree(files, project.tree.executable.intersection(files))


def apply_patch(context: JudgeContext, project: Project, patch: str) -> Patched | Refusal:
    """The changes that a patch makes to a project's editable files. Raises `JudgeError` if git can't be started."""
    if not patch.strip():
        return Refusal(Outcome.NO_CODE, NO_CHANGE)

    def may_be_in_patch(path: str) -> bool:
        return path in patch or not _UNQUOTED_PATH.fullmatch(path)

    # Only the files that the patch may name go into the sandbox, because a project may be large.
    mentioned_paths = list(filter(may_be_in_patch, project.paths()))
    old_tree = files_of(project, filter(project.is_visible, mentioned_paths))
    hidden_paths = [path for path in mentioned_paths if path not in old_tree.files]
    # The agent's workspace may have had a test file that the hidden tests remove. Skip changes to it too.
    removed_tests = set(project.hidden or ()).difference(project.paths())
    hidden_paths += filter(may_be_in_patch, sorted(removed_tests))
    execution = _run_git(context, old_tree, patch, hidden_paths)
    if execution.exit_code != 0:
        return Refusal(Outcome.BAD_EDIT, f"the patch does not apply\n{execution.stderr.decode(errors='replace')}")
    return _changes(project, old_tree, execution.result)


def _run_git(context: JudgeContext, old_tree: Tree, patch: str, skipped: Iterable[str]) -> Execution:
    files = {f"old/{path}": content for path, content in old_tree.files.items()}
    executable = frozenset(f"old/{path}" for path in old_tree.executable)
    exclusions = ["--exclude=" + _WILDCARD.sub(r"\\\g<0>", path) for path in skipped]
    archive = tree_archive(Tree({**files, "patch": encode_text(patch)}, executable))
    return run_git_script(context, shell_script(__package__, "applying.sh"), exclusions, files={}, stdin=archive)


def _changes(project: Project, old_tree: Tree, result: bytes) -> Patched | Refusal:
    """Compare the editable files in the tar file `result` with those of `old_tree`."""
    deleted = set(filter(project.is_editable, old_tree.files))  # until they turn up in the tar file
    files: dict[str, str] = {}
    executable: set[str] = set()
    with tarfile.open(fileobj=io.BytesIO(result), mode="r:") as tar:
        for member in tar:
            path = member.name.removeprefix("./")
            if member.isdir() or not (project.is_editable(path) and project.is_visible(path)):
                continue
            if not member.isreg():
                return Refusal(Outcome.BAD_EDIT, f"the patch makes {quote(path)} a link, which a project cannot have")
            deleted.discard(path)
            content = result[member.offset_data : member.offset_data + member.size]
            is_executable = bool(member.mode & 0o100)
            if content == old_tree.files.get(path) and is_executable == (path in old_tree.executable):
                continue
            files[path] = content.decode(errors="surrogateescape")
            if is_executable:
                executable.add(path)
    if not files and not deleted:
        return Refusal(Outcome.NO_CODE, NO_CHANGE)
    if clash := _both_file_and_directory({*project.paths(), *files} - deleted):
        return Refusal(Outcome.BAD_EDIT, f"with the patch, {quote(min(clash))} is both a file and a directory")
    return Patched(files | dict.fromkeys(sorted(deleted), ""), frozenset(deleted), frozenset(executable))


def _both_file_and_directory(paths: set[str]) -> set[str]:
    return paths.intersection(str(parent) for path in paths for parent in PurePosixPath(path).parents)
