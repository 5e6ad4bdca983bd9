"""Reads the folder of ``--with-files``, and makes sure that it shows an agent no hidden test."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import UserError, os_errors, quote, quote_path
from halo_forge.runs.spec import RunSpec
from halo_forge.types import Problem
from halo_forge.types.overlay import Overlay
from halo_forge.types.project import Tree, is_safe_relative_path

_MAX_FILES, _MAX_MB = 1000, 16
_MIN_COPY_BYTES = 40  # shorter files, such as an empty __init__.py, are equal by chance


def read_overlay(with_files: str | Path | None, without_files: Sequence[str]) -> Overlay | None:
    """The overlay of these two options, if they ask for one. Raises `UserError` if its folder can't be used."""
    without = tuple(without_files)
    if with_files is None:
        return Overlay(Tree(), without) if without else None

    option = say(f"[[--with-files {quote_path(str(with_files))}]]")
    if not os.path.isdir(with_files):
        raise UserError(option, ": there is no such folder; give one that has the files, such as AGENTS.md")
    folder = Path(os.path.realpath(with_files))
    files: dict[str, bytes] = {}
    executable, size = set(), 0
    with os_errors(UserError, say(option, " can't be read")):
        for name, file in _walk(option, folder, [folder], prefix=""):
            status = file.stat()
            size += status.st_size
            if len(files) == _MAX_FILES or size > _MAX_MB * 1024**2:
                raise UserError(option, f" has more than {_MAX_FILES:,} files or {_MAX_MB} MB; give a smaller folder")
            files[name] = file.read_bytes()
            if status.st_mode & 0o100:
                executable.add(name)
    if not files:
        raise UserError(option, " has no files; for a run without any, leave the option out")
    return Overlay(Tree(files, frozenset(executable)), without, folder.name)


def _walk(option: str, top: Path, parents: Sequence[Path], prefix: str) -> Iterator[tuple[str, Path]]:
    """The name and the real path of each file below the last of `parents`. A link stands for a copy of its target."""
    for entry in sorted(parents[-1].iterdir()):
        name, real = prefix + entry.name, Path(os.path.realpath(entry))
        if entry.name == ".git":  # a skill may be a clone
            continue
        if not real.is_relative_to(top):
            raise UserError(option, f": the link {quote(name)} leaves the folder; replace it with a copy")
        if real.is_dir() and real not in parents:
            yield from _walk(option, top, [*parents, real], f"{name}/")
        elif real.is_file() and is_safe_relative_path(name):
            yield name, real
        else:
            raise UserError(option, f": {quote(name)} is no ordinary file, or a link to none; remove it")


def refuse_hidden_tests(overlay: Overlay, spec: RunSpec, output: Path, problems: Sequence[Problem]) -> None:
    """Raise `UserError` if the added files include the set, the results, or a hidden file of some task."""
    if spec.with_files is None:
        return
    option, advice = (
        say(f"[[--with-files {quote_path(str(spec.with_files))}]]"),
        "give a folder with only the agent's files",
    )
    sets = [spec.prompts] if isinstance(spec.prompts, str) and os.path.exists(spec.prompts) else []
    for path in (*sets, str(output)):
        if Path(os.path.realpath(path)).is_relative_to(os.path.realpath(spec.with_files)):
            raise UserError(option, f" contains {quote_path(path)}, which shows hidden tests; {advice}")

    added = overlay.tree.files
    names = {content: name for name, content in added.items() if len(content) >= _MIN_COPY_BYTES}
    for problem in problems:
        for path, text in _hidden_files(problem):
            if name := path if path in added else names.get(text.encode(errors="replace")):
                raise UserError(option, f": {quote(name)} is a hidden file of {quote(problem.id)}; {advice}")


def _hidden_files(problem: Problem) -> Iterable[tuple[str, str]]:
    return [("", problem.tests or "")] if problem.work is None else problem.work.hidden_files().items()
