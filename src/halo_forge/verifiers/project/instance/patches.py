"""Turns a prediction into changed files by the official rules, and changed files into a prediction.

Both run git in the sandbox, apart from the tests. So halo-forge sees what a patch really changes, however it is
written, before it decides which changes to leave out.
"""

from __future__ import annotations

import io
import os
import re
import tarfile
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.errors import JudgeError, last_line
from halo_forge.project import Instance
from halo_forge.sandbox.workspace import File
from halo_forge.types import Sample, SampleForm
from halo_forge.verifiers.base import failure
from halo_forge.verifiers.extract.blocks import find_fences
from halo_forge.verifiers.project import own_tests
from halo_forge.verifiers.project.changes import BadEdit
from halo_forge.verifiers.project.command import encoded
from halo_forge.verifiers.project.git_patches import MAX_PATCH_BYTES
from halo_forge.verifiers.project.instance import script
from halo_forge.verifiers.project.instance.checkout import ENTER, GIT, LIMITS, Tools, read_archive

_LIMITS = replace(LIMITS, cpu_s=120, file_mb=256, output_bytes=4 * 1024**2)
_NOT_APPLIED = 65  # an exit status
_DIFF_START = re.compile(r"^(?:diff --git |--- \S.*\n\+\+\+ )", re.M)
# The first attempt needs no tree. The others are the official ones, in their order.
_APPLY = f"""
result=$1 patch=$TMPDIR/patch
{ENTER}
tar -xof "$TMPDIR/{GIT}" && git read-tree HEAD || exit
clean() {{ git checkout --quiet -- .; git clean --quiet -fd; true; }}
if ! git apply --cached "$patch"; then
    command -v patch >/dev/null || {{ echo 'the program patch is not installed' >&2; exit 1; }}
    git reset --quiet --hard || exit
    {{
        git apply "$patch" ||
            git apply --3way "$patch" ||
            {{ clean && git apply --reject "$patch"; }} ||
            {{ clean && patch --batch --forward --fuzz=5 --no-backup-if-mismatch -p1 -i "$patch"; }} ||
            git apply --check --reverse "$patch"
    }} &>/dev/null </dev/null || exit {_NOT_APPLIED}
    git add --all --force || exit {_NOT_APPLIED}
fi
changed() {{ git diff --cached --name-only --no-renames --ignore-submodules -z "$@"; }}
mkdir -p ../out/new ../out/old && changed --diff-filter=D >../out/deleted || exit
changed --diff-filter=DMT >../before || exit
changed --diff-filter=d | git checkout-index -z --stdin --prefix=../out/new/ || exit {_NOT_APPLIED}
git read-tree HEAD && git checkout-index -z --stdin --prefix=../out/old/ <../before || exit
tar -C ../out -cf - deleted new old >>"$result"
"""
CHANGE = """
xargs -0r rm -f -- <"$TMPDIR/deleted" || exit
tar -xof "$TMPDIR/changes.tar" --recursive-unlink --unlink-first --warning=no-timestamp || exit
"""
"""Part of a script: changes the tree as the files of `change_files` say."""
_DIFF = f"""
result=$1
{ENTER}
tar -xof "$TMPDIR/{GIT}" && git read-tree -u --reset HEAD || exit
{CHANGE}
git add --all && git diff --cached --binary --no-renames >>"$result"
"""

Changes = Mapping[str, File | None]
"""The new files by path; ``None`` for a deleted one."""


@dataclass(frozen=True, slots=True)
class Applied:
    """What a patch does to a commit.

    Attributes:
        before: the earlier content of the files that were there.
    """

    changes: Changes
    before: Mapping[str, bytes]


def patch_in(sample: Sample) -> str:
    """The patch of a sample. For a chat answer, that is its first diff; empty if it has none."""
    if sample.form is SampleForm.PATCH:
        return sample.text
    if (start := _DIFF_START.search(sample.text)) is None:
        return ""
    patch = sample.text[start.start() :]
    # A fence that belongs to the diff has a mark in its first column.
    ends = (fence.start() for fence in find_fences(patch) if patch[fence.start()] in "`~")
    return patch[: next(ends, None)].removesuffix("\n") + "\n"


def apply(patch: str, git: Mapping[str, bytes], tools: Tools) -> Applied:
    """Apply a patch to the commit in the archive `git`.

    Raises:
        BadEdit: it can't be applied.
    """
    content = encoded(patch)
    if len(content) > MAX_PATCH_BYTES:
        raise BadEdit(f"the patch has more than {MAX_PATCH_BYTES // 1024**2} MB")
    execution = tools.run(_APPLY, files={**git, "patch": content}, limits=_LIMITS)
    if execution.exit_code == _NOT_APPLIED or execution.killed_by is not None:
        raise BadEdit(f"the patch can't be applied\n{execution.stderr.decode(errors='replace')}")
    if execution.exit_code != 0:
        raise JudgeError(f"the commit could not be unpacked: {last_line(execution.stderr)}")
    members = read_archive(execution.result)
    changes: dict[str, File | None] = dict.fromkeys(map(os.fsdecode, members["deleted"][1].split(b"\0")[:-1]))
    before = {}
    for name, (member, data) in members.items():
        side, _, path = name.partition("/")
        if side == "old":
            before[path] = data
        elif side == "new":
            changes[path] = File(link=member.linkname) if member.issym() else File(data, bool(member.mode & 0o100))
    return Applied(changes, before)


def to_patch(changes: Changes, git: Mapping[str, bytes], tools: Tools) -> str:
    """The patch that makes these changes to the commit in the archive `git`, except to the files that git ignores."""
    if not changes:
        return ""
    execution = tools.run(_DIFF, files={**git, **change_files(changes)}, limits=_LIMITS)
    if (ended := failure(execution, _LIMITS)) is not None:
        raise JudgeError(f"the changes could not be made a patch: {' '.join(ended[1].split())}")
    return execution.result.decode(errors="surrogateescape")


def change_files(changes: Changes) -> dict[str, bytes]:
    """The files that `CHANGE` needs."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=tarfile.GNU_FORMAT) as members:
        for path, file in changes.items():
            if file is not None:
                member = tarfile.TarInfo(path)
                member.size, member.mode = len(file.content), 0o755 if file.executable else 0o644
                member.mtime = int(time.time()) + 2  # bytecode takes a file of the same size and second as unchanged
                if file.link is not None:
                    member.type, member.linkname = tarfile.SYMTYPE, file.link
                members.addfile(member, io.BytesIO(file.content))
    deleted = (os.fsencode(path) + b"\0" for path, file in changes.items() if file is None)
    return {"changes.tar": archive.getvalue(), "deleted": b"".join(deleted)}


def belonging_to_tests(instance: Instance, test_script: str, applied: Applied) -> list[str]:
    """The changed paths that are files of the tests, or that steer their runner. Those that gold changes are not."""
    of_gold = script.patched_paths([instance.gold])
    patched = script.patched_paths([instance.test_patch, test_script])
    of_tests = patched | {
        name.partition("::")[0] for name in (*instance.fail_to_pass, *instance.pass_to_pass) if "::" in name
    }
    words = {word.removeprefix("./") for word in re.findall(r"[\w./-]+", script.test_command(test_script))}
    of_tests |= words
    # A runner finds modules such as its settings in its own directory.
    directories = {PurePosixPath(word).parent for word in words if "/" in word}
    of_tests |= {f"{directory}/{word}.py" for directory in directories for word in words}
    parents = {str(parent) for path in of_tests for parent in PurePosixPath(path).parents}

    def belongs(path: str, file: File | None) -> bool:
        # A file or link in place of a directory of tests, or the reverse, would keep the test patch from applying.
        is_below_a_test = any(str(parent) in patched for parent in PurePosixPath(path).parents)
        if path in of_tests or (file is not None and path in parents) or is_below_a_test:
            return True
        before, after = applied.before.get(path, b""), b"" if file is None else file.content
        is_link = file is not None and file.link is not None
        return own_tests.steers_runner(path, _text(before), "addopts" if is_link else _text(after))

    return [path for path, file in applied.changes.items() if path not in of_gold and belongs(path, file)]


def _text(content: bytes) -> str:
    return content.decode(errors="replace")
