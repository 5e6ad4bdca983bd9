"""Turns the changes in a workspace into a patch, in the same way for every task. It applies no patch.

Every file that is left out is reported with a reason. git runs in a new sandbox, because the agent can change the index
and configuration in its workspace. That way, nothing that an agent does to its files can cause a judge error.
"""

from __future__ import annotations

import io
import os
import re
import tarfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from posixpath import basename, dirname

from halo_forge._util.scripts import shell_script
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import RESULT_PATH, Command, ResourceLimits
from halo_forge.sandbox.environment import MEBIBYTE
from halo_forge.sandbox.workspace import File, Workspace
from halo_forge.types import Answer, Execution, SampleForm
from halo_forge.verifiers.base import JudgeContext

MAX_PATCH_BYTES = 64 * MEBIBYTE
_GIT_LIMITS = ResourceLimits(
    cpu_s=120, memory_mb=4096, output_bytes=4 * MEBIBYTE, file_mb=2048, tmp_mb=4096, processes=64, address_space=False
)
_MAX_FILES = 5000
_MAX_FILE_BYTES = 16 * MEBIBYTE
_MAX_TOTAL_BYTES = 48 * MEBIBYTE  # a patch needs five characters for four bytes of a binary file
_MAX_PATH_BYTES = 1024  # below PATH_MAX, with the directory in which the patch is applied
_MAX_LISTED_PATHS = 5  # in one line of a verdict
_CACHES = frozenset({"__pycache__", ".pytest_cache", ".mypy_cache", ".hypothesis", ".tox"})
# git applies no patch with a name that Windows would take for .git, also on Linux.
_GIT_DIRECTORY = re.compile(r"(?:^|[/\\])(?:\.git|git~1)[ .]*(?:$|[/\\:])", re.IGNORECASE)
_IGNORE_FILE = ".gitignore"
_STARTED = b"started"  # printed before a script first reads the patch or a file of the agent

Changes = Mapping[str, File | None]
"""The new files by path; ``None`` for a deleted one."""


@dataclass(frozen=True, slots=True)
class PatchRules:
    """A task's rules for which changes go into the patch for one problem.

    Attributes:
        start: returns a tar archive of the tree in which the agent started: a ``.git`` directory whose HEAD is that
            tree, or plain files. Its argument is a predicate on paths; files that it rejects may be left out.
        is_editable: whether a change to this path counts.
        is_asked_for: whether a new file counts even if git ignores it.
        has_links: whether the tree may have symbolic links. Otherwise a link counts as no file.
        known_files: paths that the tree is known to have. If only such files have changed, git need not list any.
    """

    start: Callable[[Callable[[str], bool]], bytes]
    is_editable: Callable[[str], bool] = lambda path: True
    is_asked_for: Callable[[str], bool] = lambda path: False
    has_links: bool = True
    known_files: frozenset[str] = frozenset()


def collect_patch(context: JudgeContext, workspace: Workspace, rules: PatchRules) -> Answer:
    """The changes that count, as ``git diff --binary`` has them. Raises `JudgeError` if git can't read the old tree."""
    collector = _Collector(context, workspace, rules)
    patch = collector.patch()
    left_out = tuple(left_out_line(reason, sorted(paths)) for reason, paths in collector.left_out.items())
    return Answer(patch, SampleForm.PATCH, left_out)


def left_out_line(reason: str, paths: Sequence[str]) -> str:
    """The line of a verdict that names changed files which do not count."""
    named = ", ".join(_display_path(path) for path in paths[:_MAX_LISTED_PATHS])
    more = f" and {len(paths) - _MAX_LISTED_PATHS:,} more" if len(paths) > _MAX_LISTED_PATHS else ""
    return f"left out, because {reason}: {named}{more}"


def _display_path(path: str) -> str:
    short = path if len(path) <= 100 else f"{path[:50]}…{path[-49:]}"
    return short if short.isprintable() else ascii(short)


class _Collector:
    """Makes one patch, and remembers what it leaves out."""

    def __init__(self, context: JudgeContext, workspace: Workspace, rules: PatchRules) -> None:
        self._context = context
        self._workspace = workspace
        self._rules = rules
        self._sizes = workspace.changed_sizes()  # by changed path; None for a deleted file
        self.left_out: defaultdict[str, list[str]] = defaultdict(list)  # paths by the reason for leaving them out

    def patch(self) -> str:
        paths = self._filter(self._sizes, self._rules.is_editable, "the task does not let them be changed")
        paths = self._filter(paths, _is_valid_in_git, "git can't store such a path")
        if not paths:
            return ""
        tracked, ignored = self._tracked_and_ignored(paths)
        modified = [path for path in paths if path in tracked]
        added = [path for path in paths if path not in tracked and self._sizes[path] is not None]
        added = self._filter(added, lambda path: _CACHES.isdisjoint(path.lower().split("/")), "they are caches")
        added = self._filter(
            added, lambda path: path not in ignored or self._rules.is_asked_for(path), "git ignores them"
        )
        changes = self._read(self._within_limits(self._most_important_first(modified, added, ignored)))
        patch = self._diff(changes)
        if patch is None:  # retry without the new files, because a fix is usually in tracked files
            tracked_paths = self._filter(changes, tracked.__contains__, "git could not make a patch with them")
            changes = {path: changes[path] for path in tracked_paths}
            patch = self._diff(changes)
        if patch is None:
            self.left_out["git could not make a patch with them"] += changes
        return patch or ""

    def _filter(self, paths: Iterable[str], is_kept: Callable[[str], bool], reason: str) -> list[str]:
        """Return the paths for which `is_kept` is true, and record the rest in `left_out` under `reason`."""
        kept: list[str] = []
        for path in paths:
            if is_kept(path):
                kept.append(path)
            else:
                self.left_out[reason].append(path)
        return kept

    def _tracked_and_ignored(self, paths: Sequence[str]) -> tuple[set[str], set[str]]:
        """Which of `paths` were in the tree at the start, and which the agent's own ``git add`` would ignore."""
        if self._rules.known_files.issuperset(paths):
            return set(paths), set()
        rule_files = [path for path in self._sizes if basename(path) == _IGNORE_FILE and _is_valid_in_git(path)]
        ignore_files = _paths_that_fit(rule_files, self._sizes)
        changed_rules = self._workspace.changes(lambda path, size: path in ignore_files) if ignore_files else {}
        files = change_files({path: file for path, file in changed_rules.items() if file is None or file.link is None})
        files["written"] = _path_list(f"./{path}" for path in paths)  # git would read a leading colon as a pattern
        requested_paths = set(paths)
        run = self._git("list", lambda path: path in requested_paths or basename(path) == _IGNORE_FILE, files)
        listed_paths = os.fsdecode(run.result).split("\0")
        end = listed_paths.index("")  # an empty entry separates the tracked paths from the ignored ones
        return set(listed_paths[:end]), {path.removeprefix("./") for path in listed_paths[end:]}

    def _most_important_first(self, modified: list[str], added: list[str], ignored: Collection[str]) -> list[str]:
        """Sort the paths so that, if the patch gets too large, build output is dropped before the agent's fix."""
        sibling_counts = Counter(map(dirname, added))  # a directory with many new files is probably build output
        # Small changed files come first, and deleted ones last.
        modified = sorted(modified, key=lambda path: (self._sizes[path] is None, self._sizes[path] or 0))
        added = sorted(added, key=lambda path: (path in ignored, sibling_counts[dirname(path)], path.count("/")))
        return [*modified, *added]

    def _within_limits(self, paths: list[str]) -> list[str]:
        too_large = f"they are larger than {_MAX_FILE_BYTES // MEBIBYTE} MB"
        paths = self._filter(paths, lambda path: (self._sizes[path] or 0) <= _MAX_FILE_BYTES, too_large)
        too_many = f"a patch has at most {_MAX_FILES:,} files and {_MAX_TOTAL_BYTES // MEBIBYTE} MB"
        return self._filter(paths, _paths_that_fit(paths, self._sizes).__contains__, too_many)

    def _read(self, paths: list[str]) -> Changes:
        requested_paths = set(paths)
        changes = self._workspace.changes(lambda path, size: path in requested_paths)
        refused_links = {path for path, file in changes.items() if file is not None and file.link is not None}
        if self._rules.has_links:  # git still refuses this one link, because it could redirect a submodule
            refused_links = {path for path in refused_links if ".gitmodules" in path.lower().split("/")}
        self._filter(changes, lambda path: path not in refused_links, "they are links")  # only to record the reason
        return {**changes, **dict.fromkeys(refused_links)}  # a link that is left out counts as a deleted file

    def _diff(self, changes: Changes) -> str | None:
        """The patch that makes these changes; ``None`` if they make git fail, or the patch too long."""
        if not changes:
            return ""
        run = self._git("diff", changes.__contains__, change_files(changes))
        if run.exit_code != 0 or run.killed_by is not None or len(run.result) > MAX_PATCH_BYTES:
            return None
        return run.result.decode(errors="surrogateescape")

    def _git(self, job: str, is_needed: Callable[[str], bool], files: Mapping[str, bytes]) -> Execution:
        script = shell_script(__package__, "patches.sh")
        return run_git_script(self._context, script, [job], {**files, "start.tar": self._rules.start(is_needed)})


def run_git_script(
    context: JudgeContext, script: str, arguments: Iterable[str], files: Mapping[str, bytes], stdin: bytes = b""
) -> Execution:
    """Run a script in a new sandbox, with the result's path as ``$1``. Raises `JudgeError` if it does not start."""
    argv = ("/bin/sh", "-c", script, "patch", RESULT_PATH, *arguments)
    command = Command(argv, _GIT_LIMITS, files=files, stdin=stdin, wants_result=True, env={"GIT_CONFIG_NOSYSTEM": "1"})
    execution = context.run(command)
    if not execution.stdout.startswith(_STARTED):
        raise JudgeError(f"git is needed for patches, and could not read the task's files: {execution.failure_reason}")
    return execution


def _paths_that_fit(paths: Iterable[str], sizes: Mapping[str, int | None]) -> set[str]:
    fitting: set[str] = set()
    total = 0
    for path in paths:
        size = sizes[path] or 0
        if len(fitting) < _MAX_FILES and total + size <= _MAX_TOTAL_BYTES:
            fitting.add(path)
            total += size
    return fitting


def _is_valid_in_git(path: str) -> bool:
    return _GIT_DIRECTORY.search(path) is None and len(os.fsencode(path)) <= _MAX_PATH_BYTES


def change_files(changes: Changes) -> dict[str, bytes]:
    """Changes as files for a script: the archive ``changes.tar``, and the lists ``written`` and ``deleted``."""
    written = {path: file for path, file in changes.items() if file is not None}
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.GNU_FORMAT) as members:
        for path, file in written.items():
            member = tarfile.TarInfo(path)
            member.size = len(file.content)
            member.mode = 0o755 if file.executable else 0o644
            member.mtime = int(time.time()) + 2  # Python reuses bytecode if size and mtime in seconds are unchanged
            if file.link is not None:
                member.type = tarfile.SYMTYPE
                member.linkname = file.link
            members.addfile(member, io.BytesIO(file.content))
    deleted = (path for path in changes if path not in written)
    return {"changes.tar": archive.getvalue(), "written": _path_list(written), "deleted": _path_list(deleted)}


def _path_list(paths: Iterable[str]) -> bytes:
    return b"".join(os.fsencode(path) + b"\0" for path in paths)
