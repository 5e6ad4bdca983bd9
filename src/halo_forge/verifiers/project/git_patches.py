"""Makes and applies patches of a project's files with git, which runs in the sandbox.

A patch applies exactly or not at all; `edits` reads the looser diffs in a model's prose. Only its changes to editable
files count. Changes to hidden files are skipped unread, because an agent may create a file of the same name.
"""

from __future__ import annotations

import io
import re
import tarfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.errors import JudgeError, last_line, quote
from halo_forge.project import Project, Tree
from halo_forge.sandbox.base import RESULT_PATH, Command, ResourceLimits
from halo_forge.types import Execution, Outcome
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.extract import Refusal
from halo_forge.verifiers.project.command import archive, encoded

NO_CHANGE = "no editable file was changed"
MAX_PATCH_BYTES = 64 * 1024**2
_MAX_FILE_BYTES, _MAX_FILES = 16 * 1024**2, 5000
_LIMITS = ResourceLimits(
    cpu_s=60, memory_mb=2048, output_bytes=1024**2, file_mb=512, tmp_mb=1024, processes=64, address_space=False
)
# The attributes keep git from converting any content, whatever the project's .gitattributes say.
_START = """
tar -xof - && mkdir -p old new && git init -q --bare --template= repository && mkdir repository/info || exit
echo '* -text -ident -filter -working-tree-encoding !diff' >repository/info/attributes
export GIT_DIR="$PWD/repository" GIT_WORK_TREE=.
git config core.protectNTFS false && cd old || exit
"""
_DIFF = f"""{_START}
git add -Af && old=$(git write-tree) && rm -f "$GIT_DIR/index" && cd ../new && git add -Af || exit
git diff --cached --binary --no-renames "$old" >>"$1"
"""
_STARTED = b"started"
_APPLY = f"""{_START}
result=$1; shift; printf {_STARTED.decode()}
git apply --whitespace=nowarn "$@" ../patch && tar -cf - . >>"$result"
"""


@dataclass(frozen=True, slots=True)
class Patched:
    """What a patch does to the editable files.

    Attributes:
        files: the new text of each changed file, and an empty one for a deleted file.
        executable: those of `files` that are executable.
    """

    files: Mapping[str, str]
    deleted: frozenset[str] = frozenset()
    executable: frozenset[str] = frozenset()

    def archived(self, project: Project, kept: Mapping[str, str]) -> tuple[Project, dict[str, str]]:
        """The project and its changed files for `project_command`, with the changes to the paths in `kept`."""
        gone = self.deleted & kept.keys()
        contents = {path: content for path, content in project.tree.files.items() if path not in gone}
        tree = Tree(contents, (project.tree.executable - kept.keys()) | (self.executable & kept.keys()))
        files = {path: text for path, text in project.files.items() if path not in gone}
        return replace(project, tree=tree, files=files), {path: kept[path] for path in kept if path not in gone}


def file_content(project: Project, path: str) -> bytes:
    """The bytes of one of the project's files."""
    if path in project.files:
        return encoded(project.files[path])
    return project.tree.files[path]


def fitting_a_patch(is_wanted: Callable[[str], bool]) -> Callable[[str, int], bool]:
    """A filter for one call of `Workspace.changes`. It keeps the wanted files until a patch's limits are reached."""
    files = total_bytes = 0

    def fits(path: str, size: int) -> bool:
        nonlocal files, total_bytes
        if ".git" in path.lower().split("/") or not is_wanted(path):
            return False
        if size > _MAX_FILE_BYTES or files >= _MAX_FILES or total_bytes + size > MAX_PATCH_BYTES:
            return False
        files, total_bytes = files + 1, total_bytes + size
        return True

    return fits


def make_patch(context: JudgeContext, project: Project, new: Tree, deleted: frozenset[str]) -> str:
    """The patch that writes the files of `new` and removes those in `deleted`.

    Raises:
        JudgeError: git failed.
    """
    if not new.files and not deleted:
        return ""
    old = _part(project, [path for path in project.paths() if path in new.files or path in deleted])
    execution = _run(context, _DIFF, {"old/": old, "new/": new})
    if execution.exit_code != 0:
        raise JudgeError(f"git could not write the patch: {last_line(execution.stderr) or execution.killed_by}")
    return execution.result.decode(errors="surrogateescape")


def apply_patch(context: JudgeContext, project: Project, patch: str) -> Patched | Refusal:
    """The changes that a patch makes to the editable files of a project.

    Raises:
        JudgeError: git could not be started.
    """
    if not patch.strip():
        return Refusal(Outcome.NO_CODE, NO_CHANGE)
    named = [path for path in project.paths() if path in patch or not re.fullmatch(r"[ !#-\[\]-~]+", path)]  # or quoted
    old = _part(project, [path for path in named if project.is_visible(path)])
    skipped = ["--exclude=" + re.sub(r"[*?[\\]", r"\\\g<0>", path) for path in named if path not in old.files]
    execution = _run(context, _APPLY, {"old/": old, "": Tree({"patch": encoded(patch)})}, *skipped)
    if not execution.stdout.startswith(_STARTED):
        raise JudgeError(f"git is needed to apply a patch, and did not start: {last_line(execution.stderr)}")
    if execution.exit_code != 0:
        return Refusal(Outcome.BAD_EDIT, f"the patch does not apply\n{execution.stderr.decode(errors='replace')}")
    return _changes(project, old, execution.result)


def _changes(project: Project, old: Tree, result: bytes) -> Patched | Refusal:
    """Compare the editable files in the tar file `result` with those of `old`."""
    deleted = set(filter(project.is_editable, old.files))
    files, executable = {}, set()
    with tarfile.open(fileobj=io.BytesIO(result), mode="r:") as tar:
        for member in tar:
            path = member.name.removeprefix("./")
            if member.isdir() or not (project.is_editable(path) and project.is_visible(path)):
                continue
            if not member.isreg():
                return Refusal(Outcome.BAD_EDIT, f"the patch makes {quote(path)} a link, which a project cannot have")
            deleted.discard(path)
            content, is_executable = result[member.offset_data : member.offset_data + member.size], member.mode & 0o100
            if (content, bool(is_executable)) != (old.files.get(path), path in old.executable):
                files[path] = content.decode(errors="surrogateescape")
                executable |= {path} if is_executable else set()
    if not files and not deleted:
        return Refusal(Outcome.NO_CODE, NO_CHANGE)
    paths = {*project.paths(), *files} - deleted
    if clash := paths.intersection(str(parent) for path in paths for parent in PurePosixPath(path).parents):
        return Refusal(Outcome.BAD_EDIT, f"with the patch, {quote(min(clash))} is both a file and a directory")
    return Patched(files | dict.fromkeys(sorted(deleted), ""), frozenset(deleted), frozenset(executable))


def _part(project: Project, paths: list[str]) -> Tree:
    return Tree({path: file_content(project, path) for path in paths}, project.tree.executable.intersection(paths))


def _run(context: JudgeContext, script: str, trees: Mapping[str, Tree], *arguments: str) -> Execution:
    """Run a script in a directory that has each of `trees` under its prefix."""
    files = {prefix + path: content for prefix, tree in trees.items() for path, content in tree.files.items()}
    executable = frozenset(prefix + path for prefix, tree in trees.items() for path in tree.executable)
    stdin = archive(Project(Tree(files, executable), (), ""), {})
    argv = ("/bin/sh", "-c", script, "patch", RESULT_PATH, *arguments)
    return context.run(Command(argv, _LIMITS, stdin=stdin, wants_result=True, env={"GIT_CONFIG_NOSYSTEM": "1"}))
