"""Stores a set in a folder: its source files, its problems, the rejected functions or commits, and a manifest.

Each function or commit is appended as soon as it is kept or rejected. So the folder is always a usable set, and an
interrupted build can be resumed.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from pydantic import BaseModel

from halo_forge.advice import from_stored, say
from halo_forge.data.from_repo.screening import LeftOut
from halo_forge.data.from_repo.survey import Survey
from halo_forge.errors import StoreError, quote_path
from halo_forge.problems.projects.objects import OBJECTS
from halo_forge.problems.projects.tree import read_tree
from halo_forge.problems.registry import SET_FILE
from halo_forge.problems.task_edits import EDITS_FILE
from halo_forge.store.files import Appender, atomic_write, lock, repair_tail, store_errors, unlock
from halo_forge.store.lines import decode_line, encode_line
from halo_forge.store.ownership import Output, beside, declare, document_with, lines_with, set_aside, set_aside_from
from halo_forge.tasks.originals import MANIFEST
from halo_forge.types import JSONObject
from halo_forge.types.project import Tree

TREE = "tree"
LEFT_OUT_FILE = "left-out.jsonl"
_LAST_CHECK_FILE = "checked.json"


class Manifest(BaseModel):
    """The inputs of a set and its test survey, stored for resuming. It contains no paths of this machine.

    Attributes:
        inputs: the values that determine the problems, keyed by the names that error messages use for them.
        survey: ``None`` for a set of commits.
    """

    inputs: JSONObject
    survey: Survey | None = None


class LastCheck(BaseModel):
    """The packages with which the tasks of a set of commits were last tested, and the tests that have been flaky."""

    packages: dict[str, str]
    flaky_tests: list[str]


class SetFolder:
    """The output folder of ``data from-repo``. It must be new or empty, or hold a set from an earlier call.

    Attributes:
        problems: maps the id of each stored problem to its ``in_process`` setting.
        left_out: the rejected functions or commits, by id.
        flaky_tests: the tests that have been flaky at any of its commits.
        with_own_packages: the package managers and the digest of each task that needs ``--install``, by id.
    """

    def __init__(self, path: Path) -> None:
        """Raises StoreError if `path` exists and is neither an empty folder nor a set from a repository."""
        self.path = path
        self.problems: dict[str, bool] = {}
        self.left_out: dict[str, LeftOut] = {}
        self.flaky_tests: set[str] = set()
        self.with_own_packages: dict[str, tuple[tuple[str, ...], str]] = {}
        self._appenders = {name: Appender(path / name) for name in (SET_FILE, LEFT_OUT_FILE)}
        self._has_grown = False  # whether this process has added a problem
        # The whole folder is left out of the repository's files from now on, so it can't be shared with others.
        declare(reads=[], writes=[*self._outputs(), Output(path, _is_folder_of_a_set, is_folder=True)])

    def _outputs(self) -> list[Output]:
        manifest = Output(self.path / MANIFEST, document_with("inputs", "survey"))
        return [
            manifest,
            Output(self.path / SET_FILE, beside(manifest, lines_with("id", "prompt"))),
            Output(self.path / LEFT_OUT_FILE, beside(manifest, lines_with("id", "reason"))),
            Output(self.path / _LAST_CHECK_FILE, document_with("packages", "flaky_tests")),
            Output(self.path / OBJECTS, beside(manifest), is_folder=True),
            Output(self.path / TREE, beside(manifest), is_folder=True),
        ]

    def stored_manifest(self, inputs: JSONObject) -> Manifest | None:
        """The stored manifest, or ``None`` for a new folder. Raises `StoreError` if unreadable or `inputs` differ."""
        advice = say("choose another -o, or keep it aside with [[--fresh]]")
        try:
            manifest = Manifest.model_validate(decode_line((self.path / MANIFEST).read_bytes()))
        except FileNotFoundError:
            return None
        except (OSError, ValueError):
            raise StoreError(f"{quote_path(str(self.path / MANIFEST))} cannot be read; ", advice) from None
        if differing := [name for name, value in inputs.items() if manifest.inputs.get(name) != value]:
            name = differing[0]
            how = "with" if manifest.inputs.get(name) is True else "with other"  # only flags have the value True
            if inputs[name] is True:  # a flag such as --show-tests is given now, and was not then
                how = "without"
            raise StoreError(
                f"the set in {quote_path(str(self.path))} was made {how} ", from_stored(name), "; ", advice
            )
        return manifest

    @contextmanager
    def opened(self, manifest: Manifest, tree: Tree | None, *, is_new: bool) -> Iterator[None]:
        """Start a new set or resume the stored one. No other process can write to it until the context ends."""
        with ExitStack() as stack:
            with store_errors(self.path):
                self.path.mkdir(parents=True, exist_ok=True)
                stack.callback(unlock, lock(self.path / MANIFEST))
                if is_new and (self.path / MANIFEST).stat().st_size:
                    set_aside_from(self.path, self._outputs())
                    stack.callback(unlock, lock(self.path / MANIFEST))
                if is_new:
                    # Write in place: an atomic replacement would swap out the file that we have locked.
                    (self.path / MANIFEST).write_bytes(encode_line(manifest.model_dump()))
                (self.path / SET_FILE).touch()  # so that a run recognises even an empty set
                if tree is not None:
                    self._write_tree(tree)
                self._read()
            for appender in self._appenders.values():
                stack.enter_context(closing(appender))
            yield

    @contextmanager
    def undoing_on_failure(self, undo: Callable[[], None]) -> Iterator[None]:
        """Call `undo` if the set stays empty, or if the work fails before it has added a problem."""
        has_succeeded = False
        try:
            yield
            has_succeeded = bool(self.problems)
        finally:
            if not has_succeeded and not self._has_grown:
                undo()

    def last_check(self) -> LastCheck | None:
        with suppress(OSError, ValueError):
            return LastCheck.model_validate(decode_line((self.path / _LAST_CHECK_FILE).read_bytes()))
        return None

    def save_last_check(self, last_check: LastCheck) -> None:
        atomic_write(self.path / _LAST_CHECK_FILE, [encode_line(last_check.model_dump())])

    def forget(self, is_retried: Callable[[LeftOut], bool]) -> None:
        """Forget some of the rejected entries, so that they are tried again. Call this before `add`."""
        self.left_out = {name: item for name, item in self.left_out.items() if not is_retried(item)}
        atomic_write(self.path / LEFT_OUT_FILE, map(_encode_left_out, self.left_out.values()))

    def add(self, entry: JSONObject | LeftOut) -> None:
        """Append a problem's record, or a rejected function or commit, to its file."""
        if isinstance(entry, LeftOut):
            self._appenders[LEFT_OUT_FILE].append(_encode_left_out(entry))
        else:
            self._appenders[SET_FILE].append(json.dumps(entry).encode() + b"\n")
            self._has_grown = True
        self._remember(entry)

    def _remember(self, entry: JSONObject | LeftOut) -> None:
        if isinstance(entry, LeftOut):
            self.left_out[entry.id] = entry
            self.flaky_tests.update(entry.flaky_tests or ())
        else:
            self.problems[entry["id"]] = bool(entry.get("in_process"))
            if commit := entry.get("repo_commit"):
                self.flaky_tests.update(commit["dropped_tests"]["flaky"])
                if "packages" in commit:
                    self.with_own_packages[entry["id"]] = tuple(commit["ecosystems"]), commit["packages"]

    def _write_tree(self, tree: Tree) -> None:
        directory = self.path / TREE
        with suppress(ValueError):  # the directory does not exist yet
            if read_tree(directory).digest == tree.digest:
                return
            set_aside(directory)  # it is incomplete, or was edited
        for path, content in tree.files.items():
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            (directory / path).write_bytes(content)
            (directory / path).chmod(0o755 if path in tree.executable else 0o644)

    def _read(self) -> None:
        try:
            for record in self._records(SET_FILE):
                self._remember(record)
            for record in self._records(LEFT_OUT_FILE):
                self._remember(LeftOut(**record))
        except (ValueError, LookupError, TypeError):
            raise StoreError(
                f"a line in {quote_path(str(self.path))} is damaged; make it again with [[--fresh]]"
            ) from None

    def _records(self, name: str) -> list[JSONObject]:
        file = self.path / name
        repair_tail(file, decode_line)
        return [decode_line(line) for line in file.read_bytes().splitlines() if line.strip()] if file.exists() else []


def _is_folder_of_a_set(path: Path) -> bool:
    """The user may have kept only the edits, for example in git."""
    return (path / MANIFEST).exists() or [file.name for file in path.iterdir()] == [EDITS_FILE]


def _encode_left_out(left_out: LeftOut) -> bytes:
    return json.dumps(left_out.model_dump(exclude_none=True)).encode() + b"\n"
