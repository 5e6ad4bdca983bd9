"""Runs a loader: a user's Python function that yields exact rows (`halo_forge.problems.own_files.exact`).

A loader runs in this process with the user's rights, so code that takes a set's name from a stored file has to call
`refuse_stored_loader` first. Nothing is cached, because only the loader knows which data it reads.
"""

from __future__ import annotations

import os
import sys
import threading
import traceback
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import ExitStack, chdir, closing, contextmanager, redirect_stdout, suppress
from importlib import invalidate_caches
from pathlib import Path
from types import ModuleType

from halo_forge._util.privacy import without_home
from halo_forge._util.readers import files
from halo_forge._util.readers.files import Record, Source
from halo_forge._util.readers.loader_names import is_loader, without_function
from halo_forge.errors import ProblemFileError, UserError, did_you_mean, quote_path
from halo_forge.host import shell_quote

_MODULE = "halo_forge_loader"
_DEFAULT_FUNCTION = "problems"
_USUAL_STEM = "load"
_MAX_FOLDERS_IN_NAME = 3
_MAX_MESSAGE_CHARS = 300
_lock = threading.RLock()  # the import path, the working directory and standard output belong to the whole process

_READERS = {  # by a file's extension: a module, and the expression that gives the rows
    ".json": ("json", "json.load(file)"),
    ".csv": ("csv", "csv.DictReader(file)"),
    ".yaml": ("yaml", "yaml.safe_load(file)"),
    ".yml": ("yaml", "yaml.safe_load(file)"),
    ".jsonl": ("json", "map(json.loads, file)"),
}
_FOR_ROWS = """import {module}

def problems():
    with open({path!r}, encoding="utf-8") as file:
        for row in {rows}:
            yield {{"language": "python", "prompt": row["..."], "tests": row["..."]}}"""
_FOR_FOLDERS = """from pathlib import Path

def problems():
    for folder in sorted(Path({path!r}).glob("*/")):
        yield {{"id": folder.name, "language": "python",
               "prompt": (folder / "...").read_text(), "tests": (folder / "...").read_text()}}"""
_FOR_ANYTHING = """def problems():
    for row in ...:  # the rows of {path!r}
        yield {{"language": "python", "prompt": row["..."], "tests": row["..."]}}"""


def starter_loader(path: str) -> str:
    """A loader for the user to complete, for a set that was refused."""
    module, rows = _READERS.get(Path(path).suffix.lower(), ("", ""))
    template = _FOR_FOLDERS if os.path.isdir(path) else _FOR_ROWS if module else _FOR_ANYTHING
    advice = (
        "Complete this as load.py, and run `halo-forge data check load.py` (see halo-forge manual your-own-problems):"
    )
    return f"\n{advice}\n\n{template.format(module=module, path=path, rows=rows)}"


def folders_in_name(file: str) -> list[str]:
    """The folders that tell one ``load.py`` from another: those on the way to it from the working directory."""
    if Path(file).stem != _USUAL_STEM:
        return []
    try:
        folder = os.path.relpath(Path(file).parent)
    except ValueError:  # on another drive of Windows
        folder = str(Path(file).parent)
    # A result is published with this name, so it does not lead through the user's home.
    names = min(Path(folder).parts, Path(without_home(os.path.abspath(folder))).parts[1:], key=len)
    return [name for name in names if name != os.pardir][-_MAX_FOLDERS_IN_NAME:]


def refuse_stored_loader(name: str) -> None:
    """Raise `UserError` if `name`, which a result has recorded, is a loader. The result may be someone else's."""
    if is_loader(name):
        what = f"the problems come from the loader {quote_path(name)}, which runs only if you name it"
        raise UserError(f"{what}; add [[--prompts {shell_quote(name)}]]")


@contextmanager
def open_loader(name: str) -> Iterator[tuple[Iterator[Record], Source]]:
    """The rows of a loader, which runs as they are read."""
    typed = without_function(name)
    function = name[len(typed) + 1 :] or _DEFAULT_FUNCTION
    file = Path(typed).absolute()
    source = Source(name, ProblemFileError, folder=file.parent.resolve())

    with (
        _lock,
        _printing_to_stderr(),
        _running_as_script(file),
        _importing_from(file.parent),
        closing(_rows(file, function, source)) as rows,
    ):
        yield (_record(number, row, source) for number, row in enumerate(rows, 1)), source


def _rows(file: Path, function: str, source: Source) -> Generator[object]:
    module = sys.modules[_MODULE] = ModuleType(_MODULE)  # dataclasses look their module up
    module.__file__ = str(file)
    with _blaming_loader(file, source):
        exec(compile(file.read_bytes(), file, "exec", dont_inherit=True), vars(module))

    functions = {name: value for name, value in vars(module).items() if callable(value)}
    if function not in functions:
        what = f"there is no function {function}(){did_you_mean(function, functions)}"
        raise source.invalid(f"{what}; write a loader as in 'halo-forge manual your-own-problems'")

    with _blaming_loader(file, source):
        rows = functions[function]()
    if isinstance(rows, str | Mapping) or not isinstance(rows, Iterable):
        raise source.invalid(f"{function}() returned {type(rows).__name__}; yield one dict for each problem")

    is_empty = True
    with _blaming_loader(file, source):
        for row in rows:
            is_empty = False
            yield row
    if is_empty:
        raise source.invalid(f"{function}() gave no rows; yield one dict for each problem")


@contextmanager
def _blaming_loader(file: Path, source: Source) -> Iterator[None]:
    """Report an exception at the last line of the loader that it passed."""
    try:
        yield
    except (Exception, SystemExit) as error:
        # Python replaces a generator's StopIteration, so only the cause has its line.
        frames = (frame for one in (error.__cause__, error) if one for frame in traceback.extract_tb(one.__traceback__))
        lines = [frame.lineno for frame in frames if frame.filename == str(file)]
        if not lines and isinstance(error, SyntaxError):
            lines = [error.lineno]
        place = quote_path(without_function(source.name)) + (f":{lines[-1]}" if lines else "")
        message = " ".join(str(error).split())[:_MAX_MESSAGE_CHARS]
        raise source.error(f"{place}: {type(error).__name__}: {message}".removesuffix(": ")) from error


def _record(number: int, row: object, source: Source) -> Record:
    if not isinstance(row, Mapping):
        raise source.invalid(f"row {number} has the type {type(row).__name__}; yield a dict")

    record = Record(number, dict(row), "row")
    try:
        record.size = _size_of(record.data)
    except RecursionError:
        raise source.invalid("a value contains itself, or is nested too deeply; write 'tests' for it", record) from None
    if record.size > files.MAX_LINE_BYTES:
        raise source.invalid(f"larger than {files.MAX_LINE_BYTES // 1024**2} MB; give it fewer tests", record)
    return record


def _size_of(value: object) -> int:
    """Roughly the number of bytes that a value would take in a file."""
    if isinstance(value, str | bytes):
        return len(value) + 4
    if isinstance(value, dict):
        return sum(map(_size_of, value)) + sum(map(_size_of, value.values()))
    return sum(map(_size_of, value)) if isinstance(value, list | tuple | set | frozenset) else 4


@contextmanager
def _printing_to_stderr() -> Iterator[None]:
    """Keep what a loader and its child processes print out of ``--json``."""
    with ExitStack() as stack:
        with suppress(OSError, AttributeError):  # a standard stream may be closed
            sys.stdout.flush()
            original = os.dup(1)
            stack.callback(os.close, original)
            os.dup2(2, 1)
            stack.callback(os.dup2, original, 1)
            stack.callback(sys.stdout.flush)
        stack.enter_context(redirect_stdout(sys.stderr))
        yield


@contextmanager
def _running_as_script(file: Path) -> Iterator[None]:
    """Hide the command's arguments from a loader, and undo its change of the working directory."""
    arguments, sys.argv = sys.argv, [str(file)]
    try:
        with chdir(os.curdir):
            yield
    finally:
        sys.argv = arguments


@contextmanager
def _importing_from(folder: Path) -> Iterator[None]:
    """Let a loader import its neighbours, and forget them afterwards: they are data, and two sets may share a name."""
    path, known, writes_no_bytecode = list(sys.path), set(sys.modules), sys.dont_write_bytecode
    sys.path.insert(0, str(folder))
    sys.dont_write_bytecode = True  # cached bytecode misses an edit within the same second
    invalidate_caches()
    try:
        yield
    finally:
        added = {folder, *(Path(entry).absolute() for entry in sys.path if entry not in path)}
        new = sys.modules.keys() - known
        neighbours = {_MODULE, *(name for name in new if "." not in name and _is_in(sys.modules[name], added))}
        for name in new:
            if name.partition(".")[0] in neighbours:
                del sys.modules[name]
        sys.path[:], sys.dont_write_bytecode = path, writes_no_bytecode


def _is_in(module: object, folders: set[Path]) -> bool:
    spec = getattr(module, "__spec__", None)
    if spec is None:
        return False
    places = spec.submodule_search_locations or ([spec.origin] if spec.has_location else [])
    return any(Path(place).absolute().parent in folders for place in places)
