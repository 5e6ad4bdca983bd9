"""Applies a prediction (a model's patch) by SWE-bench's rules, and finds the changes that belong to the tests.

git runs in the sandbox, before the tests. So halo-forge sees what a patch really changes, however it is written,
before it decides which changes to leave out.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge.answers.edits.changes import BadEdit
from halo_forge.answers.extract.blocks import find_fences
from halo_forge.errors import JudgeError, last_line
from halo_forge.sandbox.workspace import File
from halo_forge.tasks.patches import MAX_PATCH_BYTES, Changes
from halo_forge.tasks.project import own_tests, runner_config
from halo_forge.tasks.project.command import encode_text
from halo_forge.tasks.swe_bench import script
from halo_forge.tasks.swe_bench.checkout import ENTER, GIT, LIMITS, InstanceTools, read_archive
from halo_forge.types import Sample, SampleForm
from halo_forge.types.project import Instance

_LIMITS = replace(LIMITS, cpu_s=120, file_mb=256, output_bytes=4 * 1024**2)
_NOT_APPLIED = 65  # an exit status of predictions.sh
# An editable installation sees changes to these files by itself.
_NEEDS_NO_REBUILD = (".py", ".pyi", ".txt", ".rst", ".md", ".html", ".png", ".svg", ".pdf")
# Extensions of sources that a build compiles or expands
_COMPILED_SOURCE = re.compile(r"\.(?:[ch](?:pp|xx)?|cc|hh|pyx|px[di]|f\d*|rs|[ly]|in|tp|templ|src)$", re.IGNORECASE)
_CONFIGURES_BUILD = re.compile(r"setup|pyproject\.|meson|CMakeLists\.|Makefile|Cargo\.|.*\.cfg$")
_DIFF_START = re.compile(r"^(?:diff --git |--- \S.*\n\+\+\+ )", re.M)


@dataclass(frozen=True, slots=True)
class AppliedPatch:
    """What a patch does to a commit."""

    changes: Changes
    before: Mapping[str, bytes]  # the earlier content of the changed files that existed

    @property
    def affects_build(self) -> bool:
        """Whether an editable installation has to be repeated after these changes."""
        return any(_is_input_of_build(path, is_new=path not in self.before) for path in self.changes)

    def without(self, paths: Collection[str]) -> AppliedPatch:
        """The same, with these paths unchanged."""
        return replace(self, changes={path: file for path, file in self.changes.items() if path not in paths})


def _is_input_of_build(path: str, *, is_new: bool) -> bool:
    name = PurePosixPath(path).name
    if _CONFIGURES_BUILD.match(name):
        return True
    # A build may read any file of the commit. But most new files are leftovers of an agent's experiments.
    if is_new:
        return _COMPILED_SOURCE.search(name) is not None
    return not name.endswith(_NEEDS_NO_REBUILD)


def patch_in(sample: Sample) -> str:
    """The patch of a sample. For a chat answer, that is its first diff; empty if it has none."""
    if sample.form is SampleForm.PATCH:
        return sample.text
    if (start := _DIFF_START.search(sample.text)) is None:
        return ""
    patch = sample.text[start.start() :]
    # A code fence inside the diff starts with "+", "-" or a space, so only a fence in column 0 ends the diff.
    ends = (fence.start() for fence in find_fences(patch) if patch[fence.start()] in "`~")
    return patch[: next(ends, None)].removesuffix("\n") + "\n"


def apply(patch: str, git: bytes, tools: InstanceTools) -> AppliedPatch:
    """Apply a patch to the commit in the archive `git`. Raises `BadEdit` if it can't be applied."""
    content = encode_text(patch)
    if len(content) > MAX_PATCH_BYTES:
        raise BadEdit(f"the patch has more than {MAX_PATCH_BYTES // 1024**2} MB")
    shell = shell_script(__package__, ENTER, "predictions.sh")
    execution = tools.run(shell, files={GIT: git, "patch": content}, limits=_LIMITS)
    if execution.exit_code == _NOT_APPLIED or execution.killed_by is not None:
        raise BadEdit(f"the patch can't be applied\n{execution.stderr.decode(errors='replace')}")
    if execution.exit_code != 0:
        raise JudgeError(f"the commit could not be unpacked: {last_line(execution.stderr)}")
    members = read_archive(execution.result)
    _, deleted_list = members["deleted"]  # each path ends with a NUL
    changes: dict[str, File | None] = dict.fromkeys(map(os.fsdecode, deleted_list.split(b"\0")[:-1]))
    before = {}
    for name, (member, data) in members.items():
        side, _, path = name.partition("/")
        if side == "old":
            before[path] = data
        elif side == "new":
            changes[path] = File(link=member.linkname) if member.issym() else File(data, bool(member.mode & 0o100))
    return AppliedPatch(changes, before)


def belonging_to_tests(instance: Instance, test_script: str, applied: AppliedPatch) -> list[str]:
    """The changed paths that are test files or configure the runner, unless the gold patch changes them too."""
    gold_paths = script.patched_paths([instance.gold])
    test_patch_paths = script.patched_paths([instance.test_patch, test_script])
    command = script.test_command(test_script)
    words = {word.removeprefix("./") for word in re.findall(r"[\w./-]+", command)}
    programs = script.programs_of(command)
    # A runner finds modules in its own directory: "tests/runtests.py --settings=test_sqlite" has tests/test_sqlite.py.
    directories = {PurePosixPath(program).parent for program in programs if "/" in program}
    runner_files = programs | {f"{directory}/{word}.py" for directory in directories for word in words}
    runner_files |= {f"{module.replace('.', '/')}.py" for module in re.findall(r" -p ?([\w.]+)", command)}  # plug-ins
    test_paths = {name.partition("::")[0] for name in (*instance.fail_to_pass, *instance.pass_to_pass) if "::" in name}
    # The file of a doctest may be what has to be fixed, and only a gold patch shows whether it is.
    test_files = test_patch_paths | runner_files | (test_paths if gold_paths else set())
    mentioned_paths = test_files | words | test_paths
    parents = {str(parent) for path in mentioned_paths for parent in PurePosixPath(path).parents}

    def belongs(path: str, file: File | None) -> bool:
        # A file or link in place of a directory of tests, or the reverse, would keep the test patch from applying.
        is_below_a_test = any(str(parent) in test_patch_paths for parent in PurePosixPath(path).parents)
        if path in test_files or (file is not None and path in parents) or is_below_a_test:
            return True
        before = _text(applied.before.get(path, b""))
        # A command may also name the code under test, for its doctests or to measure its coverage.
        is_source = path.endswith(".py") and not own_tests.looks_like_tests(path, before)
        if path in mentioned_paths and not is_source:
            return True
        if path not in applied.before and runner_config.shadows_module(path):
            return True
        if file is not None and file.link is not None:
            # A link's target may have any setting, so pretend that the new text has one of pytest's.
            return runner_config.configures_runner(path, before, after="addopts")
        return runner_config.configures_runner(path, before, "" if file is None else _text(file.content))

    return [path for path, file in applied.changes.items() if path not in gold_paths and belongs(path, file)]


def _text(content: bytes) -> str:
    return content.decode(errors="replace")
