"""Builds the prompt of a Kattis package from its statement and sample cases. LaTeX is kept, since models read it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from halo_forge.problems.kattis.package import Package, PackageError, as_dict

_FOLDERS = ("statement", "problem_statement")
_COMMENT = re.compile(r"^[ \t]*%.*\n", re.M)
_TITLE = re.compile(r"\\problemname\{(.*)\}[ \t]*\n?")
_LATEX_INPUT = re.compile(r"\\input\{([^{}\n]+)\}")
_REQUEST = "Write a Python program that reads from standard input and writes to standard output."
_INTERACTIVE_NOTE = " It is interactive: flush the output after each line."
_INTERACTION_LABEL = "Sample interaction {} (lines with < are read, lines with > are written)"


def read_statement(package: Package) -> str | None:
    """The English statement, or else the first one; ``None`` if there is none in LaTeX or Markdown."""
    candidates = (path for folder in _FOLDERS for path in (package.path / folder).glob("problem*"))
    paths = [path for path in candidates if path.suffix in (".tex", ".md")]
    if not paths:
        return None
    path = min(paths, key=lambda file: (file.stem != "problem.en", file.stem != "problem", file.name))
    text = _text_for_prompt(package, path)
    if path.suffix == ".md":
        return text

    def expand_input(command: re.Match[str]) -> str:
        part = path.parent / (command[1] if command[1].endswith(".tex") else f"{command[1]}.tex")
        return _text_for_prompt(package, part) if part.is_file() else command[0]

    return _COMMENT.sub("", _LATEX_INPUT.sub(expand_input, text))


def write_prompt(package: Package, statement: str | None) -> str:
    """The prompt of a package: its title, statement and sample cases, and the request to write a program."""
    name = package.settings.get("name")  # a text, or texts by language: {"en": …, "sv": …}
    title = as_dict(name).get("en") or next(iter(as_dict(name).values()), name)
    if statement is not None and (heading := _TITLE.search(statement)):
        statement, title = statement.replace(heading[0], ""), heading[1] or title
    request = _REQUEST + (_INTERACTIVE_NOTE if "interactive" in package.types else "")
    parts = (f"# {title or package.path.resolve().name}", (statement or "").strip(), *_samples(package), request)
    return "\n\n".join(filter(None, parts))


def _samples(package: Package) -> Iterator[str]:
    """Yield the sample cases for the prompt. An interactive problem's input is secret, so it is not shown."""
    folder = package.path / "data" / "sample"
    files = {path.name: path for path in package.files(folder)}
    extensions = r"\.(?:in|interaction|in\.statement)$"
    stems = sorted({re.sub(extensions, "", name) for name in files if re.search(extensions, name)})
    is_interactive = "interactive" in package.types
    for number, stem in enumerate(stems, 1):
        choices = {
            _INTERACTION_LABEL: [".interaction"],
            "Sample input {}": [".in.statement"] if is_interactive else [".in.statement", ".in"],
            "Sample output {}": [".ans.statement"] if is_interactive else [".ans.statement", ".out", ".ans"],
        }
        for label, suffixes in choices.items():
            if path := next((files[stem + suffix] for suffix in suffixes if stem + suffix in files), None):
                yield f"{label.format(number)}:\n```\n{_text_for_prompt(package, path).rstrip()}\n```"


def _text_for_prompt(package: Package, path: Path) -> str:
    """Read a file for the prompt. Links out of the package are refused, because a prompt may go to a server."""
    if not path.resolve().is_relative_to(package.path.resolve()):
        raise PackageError(f"{package.name(path)} leads out of the package; put a copy in its place")
    return package.text(path)
