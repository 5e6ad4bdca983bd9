"""Makes rows of a directory that has a folder or a file for each problem. It gives the rows no meaning.

A file's path within its problem is its key, so ``--key`` can name it. Files with the usual names also get halo-forge's
own keys. Hidden files are skipped, and no link is followed out of the directory.
"""

from __future__ import annotations

import os
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Any

from halo_forge._util.readers.files import (
    MAX_LINE_BYTES,
    Record,
    Source,
    is_of_a_run,
    open_file,
    read_document,
    read_text,
)
from halo_forge.answers.code_blocks import code_block
from halo_forge.errors import UserError, first_few, os_errors, quote_path
from halo_forge.problems.checks.findings import is_test_key_name
from halo_forge.problems.datasets.shapes import DEFAULT_SHAPE
from halo_forge.problems.jsonl import ID_KEYS
from halo_forge.problems.records.keys import Keys
from halo_forge.types import JSONObject
from halo_forge.types.languages import LANGUAGE_BY_EXTENSION, Language

MAX_DEPTH = 8
MAX_FILES = 200_000
_OWN_NAME = "NAME"  # stands for the problem's name in a key, as in test_NAME.py
_SKIPPED_FOLDERS = ("__pycache__", "node_modules")
_DATA_EXTENSIONS = (".json", ".yaml", ".yml", ".toml")
_PROSE_EXTENSIONS = (".md", ".txt", ".rst", "")
_OUTPUT_EXTENSIONS = (".out", ".ans")
# The usual names of files, the likeliest first. "name" is `_OWN_NAME`.
_PROMPTS = ("prompt", *DEFAULT_SHAPE.statement, "instructions", "statement", "task", "spec", "name", "readme")
_REFERENCES = ("reference", "reference_solution", "canonical_solution", "solution", "name")
_STARTERS = ("starter", "starter_code", "stub", "skeleton")

_Files = dict[str, Path]  # by key


def read_folder(source: Source, keys: Keys) -> Iterator[Record] | None:
    """A record for each problem in the directory that `source` names; ``None`` if it has neither layout."""
    root = Path(source.name)
    with os_errors(source.invalid, "cannot be read", "check its permissions"):
        files = _list_files(root, source)
        groups = _grouped(root, files, keys)
        lists = [name for name, group in groups.items() if all(map(_is_json_list, group.values()))]
    if 2 * len(lists) >= len(groups):  # each file is a set of its own
        return None
    if lists:
        groups = {name: group for name, group in groups.items() if name not in lists}
        source.notes.append(f"files that are left out because they are lists: {first_few(lists, 5)}")

    used = {path.relative_to(root).parts[0] for group in groups.values() for path in group.values()}
    if others := sorted({file.parts[0] for file in files if file.parts[1:]} - used):
        source.notes.append(
            f"folders that are left out because they have no prompt like the others: {first_few(others, 5)}"
        )

    def record(number: int, name: str) -> Record:
        size = sum(path.stat().st_size for path in groups[name].values())
        if size > MAX_LINE_BYTES:
            raise source.invalid(f"{quote_path(name)} has more than {MAX_LINE_BYTES // 1024**2} MB; make it smaller")
        return Record(number, _row(name, groups[name], keys, source), f"{quote_path(name)}, item", size=size)

    return (record(number, name) for number, name in enumerate(sorted(groups, key=_natural_order), 1))


def _is_json_list(path: Path) -> bool:
    with path.open("rb") as file:
        return path.suffix == ".json" and file.read(100).lstrip().startswith(b"[")


def _natural_order(name: str) -> str:
    return re.sub("[0-9]+", lambda number: number[0].zfill(12), name)


def _list_files(root: Path, source: Source) -> list[Path]:
    """The paths of the regular files, relative to `root`."""
    files: list[Path] = []
    folders, real_root = [Path()], root.resolve()
    for folder in folders:
        if len(folder.parts) > MAX_DEPTH or len(files) + len(folders) > MAX_FILES:
            limits = f"{MAX_DEPTH} levels or {MAX_FILES:,} files"
            raise source.invalid(f"a directory with more than {limits}; name the folder that has only the problems")
        for path in sorted((root / folder).iterdir()):
            if path.name.startswith(".") or path.name in _SKIPPED_FOLDERS:
                continue
            if path.is_symlink() and (path.is_dir() or not Path(os.path.realpath(path)).is_relative_to(real_root)):
                raise source.invalid(f"{quote_path(str(path))} links to a folder or out of the set; copy it instead")
            if path.is_dir():
                folders.append(folder / path.name)
            elif path.is_file() and not is_of_a_run(str(path)):
                files.append(folder / path.name)
    return files


def _grouped(root: Path, files: list[Path], keys: Keys) -> dict[str, _Files]:
    """The files of each problem, by its id. Of the two layouts, the one that explains more files counts."""
    by_folder: defaultdict[str, _Files] = defaultdict(dict)
    folders = _problem_folders(files, keys)
    for file in files:
        if (folder := next((parent for parent in reversed(file.parents) if parent in folders), None)) is not None:
            name = folder.as_posix() if folder.parts else root.resolve().name
            by_folder[name][_key(file.relative_to(folder), name)] = root / file

    by_name: defaultdict[str, _Files] = defaultdict(dict)
    for file in files:
        name = (file.parent / re.sub(r"^test_|[_.](tests?|prompt|solution)$", "", file.stem)).as_posix()
        by_name[name][_key(Path(file.name), name)] = root / file
    named = {name: group for name, group in by_name.items() if _is_named_problem(group)}

    # In folders for problems, the same names occur again and again. In folders for categories, they do not.
    distinct = {PurePosixPath(name).name for name in named} - {PurePosixPath(name).name for name in by_folder}
    fills_folders = 2 * sum(map(len, named.values())) > sum(map(len, by_folder.values()))
    return named if not by_folder or (len(distinct) > len(by_folder) and fills_folders) else dict(by_folder)


def _problem_folders(files: list[Path], keys: Keys) -> set[Path]:
    """The folders with a prompt, or else those that have a file of the same name. Their parents may have a README."""
    prompts = [file for file in files if _key(Path(file.name), file.parent.name) in keys.fields.get("prompt", "")]
    prompts = prompts or [file for file in files if file.stem.lower() in _PROMPTS and file.stem.lower() != "readme"]
    prompts = prompts or [file for file in files if file.stem.lower() == "readme" and file.parts[1:]]
    if not prompts:
        names = {file: (len(file.parts), _key(Path(file.name), file.parent.name)) for file in files if file.parts[1:]}
        counts = Counter(names.values())
        shared = [name for name, count in counts.items() if 2 * count > max(counts.values()) and count > 1]
        depth = min(shared, default=(0, ""))[0]
        return {Path(*file.parts[: depth - 1]) for file in files if shared and len(file.parts) >= depth}

    folders = {file.parent for file in prompts}
    children = Counter(parent for folder in folders for parent in folder.parents)
    return {folder for folder in folders if children[folder] < 2}


def _is_named_problem(files: _Files) -> bool:
    """Whether files with the same name are a problem: one object, or a text with its code."""
    extensions = {path.suffix for path in files.values()}
    return bool(extensions & set(_DATA_EXTENSIONS)) or (len(files) > 1 and bool(extensions & set(_PROSE_EXTENSIONS)))


def _key(path: Path, problem: str) -> str:
    name = re.escape(PurePosixPath(problem).name).replace(r"\-", "[-_]")
    if not name or path.suffix in (".in", *_OUTPUT_EXTENSIONS):
        return path.as_posix()
    return path.with_stem(re.sub(rf"(?<![^\W_]){name}(?![^\W_])", _OWN_NAME, path.stem)).as_posix()


def _row(name: str, files: _Files, keys: Keys, source: Source) -> JSONObject:
    row: JSONObject = {}
    for key, path in files.items():
        value = _content(path, replace(source, name=str(path)), is_data="/" not in key or _has_tests(key))
        if isinstance(value, dict) and "/" not in key and key not in keys.used:
            row = {str(inner): item for inner, item in value.items()} | row
        elif isinstance(value, list) and len(files) == 1:
            raise source.invalid(f"a directory; name a file in it, such as {quote_path(str(path))}")
        elif value is not None:
            row[key] = value

    _add_usual_keys(row, {key: path for key, path in files.items() if key in row}, keys)
    return row if row.keys() & set(ID_KEYS) else {"id": name} | row


def _content(path: Path, source: Source, *, is_data: bool) -> Any:
    """The data or the text in a file; ``None`` for a picture or another binary file."""
    is_text = path.suffix in (".md", ".txt", ".in", *_OUTPUT_EXTENSIONS, *_DATA_EXTENSIONS) or _language(path.name)
    with nullcontext() if is_text else suppress(UserError), open_file(str(path), source) as stream:
        if is_data and path.suffix in _DATA_EXTENSIONS:
            return read_document(stream, source)
        return read_text(stream, source).replace("\r\n", "\n")
    return None


def _add_usual_keys(row: JSONObject, files: _Files, keys: Keys) -> None:
    """Give files with the usual names the keys of halo-forge's format, unless the row or --key has them already."""
    code = [key for key in files if _language(key) is not None and row[key].strip()]
    prose = [key for key in files if files[key].suffix in _PROSE_EXTENSIONS]
    tests = sorted(filter(_has_tests, code), key=lambda key: (_language(key) is Language.BASH, -len(row[key])))
    if _pop_cases(dict(row)):  # a script such as gen_tests.py or run_tests.sh then only serves those cases
        tests = [key for key in tests if re.search(r"^test|[_.]test$", files[key].stem)]
    lists = [key for key in files if isinstance(row[key], list) and _has_tests(key)]
    chosen = {
        "prompt": _first_named(prose, _PROMPTS) or _first_named(code, ("prompt",)),
        "solution": _first_named(
            [key for key in code if key not in tests and not _first_named([key], _STARTERS)], _REFERENCES
        ),
        "tests": None if "cases" in row else next(iter(lists + tests), None),
    }
    chosen |= {field: key if key in files else None for field, key in keys.sources if field in chosen}
    starter = _first_named(code, _STARTERS)

    answers = [key for key in (chosen["solution"], starter) if key is not None]
    for suite in {*tests, *keys.used}.intersection(code).difference(answers):
        row[suite] = _importing_solution(row[suite], [files[answer].stem for answer in answers])
    if languages := list(filter(None, map(_language, [chosen["tests"] or "", *answers]))):
        row.setdefault("language", languages[0].value)

    for field, key in chosen.items():
        is_free = row.get(field) is None or row[field] == key  # a manifest may only name the file
        if key is not None and field not in keys.fields and is_free:
            row[field] = row[key] if key in keys.used else row.pop(key)
    if starter in row and isinstance(row.get("prompt"), str) and row[starter].strip() not in row["prompt"]:
        row["prompt"] = f"{row['prompt'].rstrip()}\n\n{code_block(row[starter], str(_language(starter)))}"
    if row.keys().isdisjoint(("tests", "cases", "test_cases")) and (cases := _pop_cases(row)):
        row["test_cases"] = cases  # under this key, an answer may choose its language


def _language(key: str) -> Language | None:
    return LANGUAGE_BY_EXTENSION.get(PurePosixPath(key).suffix.removeprefix("."))


def _has_tests(key: str) -> bool:
    stem = PurePosixPath(key).stem
    return stem.startswith("test_") or (is_test_key_name(stem) and stem not in ("checker", "interactor"))


def _first_named(keys: list[str], names: tuple[str, ...]) -> str | None:
    """The file whose name, or whose folder's name, is the first of `names`."""
    ordered = sorted(keys, key=lambda key: not key.endswith(".py"))  # only Python's functions can be called
    parts = {key: re.split("[./]", key.replace(f"{_OWN_NAME}_", "").lower()) for key in ordered}
    return next((key for name in names for key in ordered if name in parts[key]), None)


def _importing_solution(tests: str, modules: list[str]) -> str:
    """Python tests that import the answer as ``solution``, and not by the name of the file that it replaces."""
    imported = set(re.findall(r"(?m)^[ \t]*(?:lazy )?(?:from|import) (?:[\w.]*\.)?(\w+)", tests))
    if len(imported & {"solution", *modules}) > 1:  # they would compare the answer with itself
        return tests
    for module in map(re.escape, modules):
        tests = re.sub(rf"(?m)^([ \t]*from )(?:[\w.]*\.)?{module}(?= import )", r"\1solution", tests)
        tests = re.sub(rf"(?m)^([ \t]*import ){module}(?= as )", r"\1solution", tests)
        tests = re.sub(rf"(?m)^([ \t]*import )(?!solution$)({module})$", r"\1solution as \2", tests)
    return tests


def _pop_cases(row: JSONObject) -> list[JSONObject]:
    """Remove pairs of files such as ``1.in`` and ``1.out``, or ``input1.txt`` and ``output1.txt``, and return them."""
    cases = []
    for key in sorted((key for key in row if "." in key), key=_natural_order):
        partners = [key.replace("input", "output"), *(re.sub(r"\.in$", other, key) for other in _OUTPUT_EXTENSIONS)]
        if key in row and (output := next((one for one in partners if one != key and one in row), None)):
            cases.append({"stdin": row.pop(key), "expected_output": row.pop(output)})
    return cases
