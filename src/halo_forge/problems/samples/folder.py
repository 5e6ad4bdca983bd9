"""Reads a folder of samples, in the layout of EvalPlus or MultiPL-E (docs/reference/formats.md).

Files with other names are ignored, such as MultiPL-E's ``NAME.results.json``.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path

from halo_forge._util.caching.cache import file_sha256
from halo_forge._util.readers.files import Source, open_file, read_records, read_text
from halo_forge.errors import SampleFileError, os_errors, quote
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.ids import IdIndex
from halo_forge.problems.samples.formats import GivenSample, list_format_key, read_file, text_answer
from halo_forge.types import SampleForm
from halo_forge.types.languages import LANGUAGE_BY_EXTENSION

_PROGRAM_FILE = re.compile(rf"[0-9]{{1,9}}\.({'|'.join(LANGUAGE_BY_EXTENSION)})(\.gz)?")
_COMPLETIONS_FILE = re.compile(r"(?!.*\.results\.json)[^.].*\.json(\.gz)?")


def read_folder(path: str, source: Source, problem_set: ProblemSet) -> Iterator[GivenSample]:
    programs, completions = _program_files(path, source), _completion_files(path, source)
    if programs and completions:
        program_name, completion_name = _relative(path, programs[0]), _relative(path, completions[0])
        raise source.invalid(f"it holds programs ({program_name}) and completions ({completion_name}); keep them apart")
    if not programs and not completions:
        with open_file(path, source):  # fails on a directory, with an error that suggests a file
            return
    languages = {problem.id: problem.language for problem in problem_set.problems}
    ids = IdIndex(languages, problem_set.ids_by_position)
    for program in programs:
        program_source = Source(str(program), SampleFileError)
        with open_file(str(program), program_source) as stream:
            text = read_text(stream, program_source)
        answer = text_answer(program.parent.name, text, SampleForm.SOLUTION, program_source)
        language = languages.get(next(iter(ids.matches(answer.problem)), ""))
        extension = program.name.removesuffix(".gz").partition(".")[2]
        if language is not None and language != LANGUAGE_BY_EXTENSION[extension]:
            raise answer.error(
                f"its extension is not that of {language}, which the problem asks for; rename it or use other problems"
            )
        yield answer
    for file in completions:
        yield from read_file(str(file), Source(str(file), SampleFileError), problem_set)


def fingerprint(path: str) -> str:
    """The SHA-256 of a file, or of the names and contents of a folder's sample files, as hexadecimal digits."""
    if not os.path.isdir(path):
        return file_sha256(Path(path))
    source = Source(path, SampleFileError)
    digest = hashlib.sha256()
    for file in [*_program_files(path, source), *_completion_files(path, source)]:
        digest.update(f"{_relative(path, file)}\0{file_sha256(file)}\n".encode("utf-8", "surrogateescape"))
    return digest.hexdigest()


def _program_files(path: str, source: Source) -> list[Path]:
    """All files ``PROBLEM/NUMBER.EXTENSION`` in a folder, sorted by problem and number."""
    folders = [entry for entry in _entries(Path(path), source) if entry.is_dir() and not entry.name.startswith(".")]
    files: list[Path] = []
    for folder in folders:
        programs = [file for file in _entries(folder, source) if _PROGRAM_FILE.fullmatch(file.name) and file.is_file()]
        files += sorted(programs, key=lambda file: (int(file.name.partition(".")[0]), file.name))
    return files


def _completion_files(path: str, source: Source) -> list[Path]:
    files = (file for file in _entries(Path(path), source) if _COMPLETIONS_FILE.fullmatch(file.name) and file.is_file())
    return [file for file in files if _is_multipl_e(file)]


def _is_multipl_e(file: Path) -> bool:
    source = Source(str(file), SampleFileError)
    try:
        with open_file(str(file), source) as stream:
            first = next(read_records(stream, source), None)
        return first is not None and list_format_key(first, source) == "completions"
    except SampleFileError:  # other JSON files, such as settings or results
        return False


def _entries(folder: Path, source: Source) -> list[Path]:
    with os_errors(source.invalid, f"{quote(folder.name)} cannot be looked into", "check its permissions"):
        return sorted(folder.iterdir())


def _relative(path: str, file: Path) -> str:
    return file.relative_to(path).as_posix()
