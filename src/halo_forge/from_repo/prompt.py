"""Writes the prompt for a function: its file, and what that file imports from the project's other files.

The removed body is not shown, except for the exceptions that the tests expect. If the file is too long, the parts
farthest from the function are shortened first.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from halo_forge.from_repo.imports import documented_base, resolve
from halo_forge.from_repo.modules import Definition, Function, Module
from halo_forge.problems.projects.blanks import answer_request, placeholder_for
from halo_forge.problems.projects.prompt import whole_files

FILE_CHARACTERS = 12_000  # together about 4,500 tokens, which leaves room for an answer and a second try in 8,192
IMPORTED_CHARACTERS = 4_000
_GAP = "# ..."
_LONGEST_VARIABLE = 8  # lines


def function_prompt(function: Function, modules: Mapping[str, Module], python: str, exceptions: Sequence[str]) -> str:
    """Build the prompt that asks a model to write the body of `function`.

    `python` is the Python version that runs the tests, and `exceptions` are the errors and warnings that they expect.
    """
    by_name = {one.name: one for one in modules.values()}
    module, name = function.module, function.definition.name
    what = f"{'method' if '.' in name else 'function'} `{name}`"
    parts = [f"Write the body of the {what} in the file {module.path} of a project for Python {python}."]
    if imported := _imported(function, by_name):
        parts += ["The file imports this from the project's other files. Bodies are left out:", whole_files(imported)]
    text, is_cut = _file(function)
    parts += [
        "This is the file. Some of it is left out, where it has `...`:" if is_cut else "This is the file:",
        whole_files({module.path: text}),
    ]
    if (base := documented_base(function, by_name)) is not None:
        documented = whole_files({base[0].path: _without_body(*base, with_docstring=True)})
        parts += [f"`{name}` overrides `{base[1].name}`, whose docstring applies to it:", documented]
    if exceptions:
        listed = "\n".join(f"- `{one}`" for one in exceptions)
        parts.append(f"The tests expect these errors or warnings from `{name}`, where they apply:\n\n{listed}")
    return "\n\n".join([*parts, answer_request(name, what)])


class _Excerpt:
    """The lines of a file, some of which are replaced or left out."""

    def __init__(self, lines: list[str]) -> None:
        self._lines = [line or " " for line in lines]
        self._gaps: set[int] = set()
        self.size = sum(map(len, self._lines))

    def replace(self, first: int, last: int, text: str) -> None:
        """Put `text` in place of these lines. If it is empty, they leave a gap."""
        self.size += len(text) - sum(map(len, self._lines[first - 1 : last]))
        self._lines[first - 1 : last] = [text, *[""] * (last - first)]
        if not text:
            self._gaps.add(first)

    def __str__(self) -> str:
        kept: list[str] = []
        for number, line in enumerate(self._lines, 1):
            if line.strip() or ((line or number in self._gaps) and kept[-1:] != [_GAP]):
                kept.append(line.rstrip() if line else _GAP)
        return "\n".join(kept).rstrip()


def _file(function: Function) -> tuple[str, bool]:
    """The text of the file without the function's body, and whether the file had to be shortened too."""
    module, target = function.module, function.definition
    excerpt = _Excerpt(module.lines)
    excerpt.replace(target.docstring + 1, target.last, placeholder_for(function.body))
    is_cut = excerpt.size > FILE_CHARACTERS
    constructor = target.name.rpartition(".")[0] + ".__init__"
    around = [one for one in module.definitions if one.first <= target.first and target.last <= one.last]

    def distance(first: int, last: int) -> int:
        return max(target.first - last, first - target.last)

    others = [one for one in module.definitions if one not in around]
    others.sort(key=lambda one: (one.name == constructor, -distance(one.first, one.last)))
    shortened = [
        (one.first, one.docstring if one.kind == "class" else one.last, _without_body(module, one)) for one in others
    ]
    dropped = [(one.first, one.last, "") for one in others]
    needed = {*range(target.first, target.last + 1), *(one.line for one in around), *(i.line for i in module.imports)}
    rest = sorted(set(range(1, len(module.lines) + 1)) - needed, key=lambda line: -distance(line, line))
    for first, last, text in (*shortened, *dropped, *((line, line, "") for line in rest)):
        if excerpt.size <= FILE_CHARACTERS:
            break
        excerpt.replace(first, last, text)
    return str(excerpt), is_cut


def _without_body(module: Module, one: Definition, *, with_docstring: bool = False) -> str:
    """A definition without its body. For a class, that is the part before its members."""
    lines = module.lines[one.first - 1 : one.docstring if with_docstring else one.header]
    margin = lines[0].removesuffix(lines[0].lstrip())
    indent = margin + ("\t" if "\t" in margin else "    ")
    if one.kind == "variable":
        return "\n".join(lines) if len(lines) <= _LONGEST_VARIABLE else f"{margin}{one.name.rpartition('.')[2]} = ..."
    if one.summary and not with_docstring and one.header < one.last:
        lines.append(f'{indent}"""{one.summary}"""')
    return "\n".join([*lines, f"{indent}..."] if one.kind != "class" and one.docstring < one.last else lines)


def _imported(function: Function, by_name: Mapping[str, Module]) -> dict[str, str]:
    """The imported definitions without bodies, as text by file path. Names imported explicitly get space first."""
    module, target = function.module, function.definition
    imports = [
        one for one in module.imports if not target.docstring < one.line <= target.last
    ]  # those in the body would reveal the solution
    found = [part for one in imports for part in resolve(module, one.module, one.name, by_name)]
    ordered = sorted(found, key=lambda part: part[2])
    wanted = list({(its.path, one.first): (its, one) for its, one, _ in ordered if its is not module}.values())
    texts = [_without_body(its, one, with_docstring=True) for its, one in wanted]
    for at in reversed(range(len(texts))):
        if sum(map(len, texts)) > IMPORTED_CHARACTERS:
            texts[at] = _without_body(*wanted[at])
    while sum(map(len, texts)) > IMPORTED_CHARACTERS:
        texts.pop()
    files: dict[str, list[str]] = {}
    for (its, _), text in sorted(zip(wanted, texts, strict=False), key=lambda pair: pair[0][1].first):
        files.setdefault(its.path, []).append(text)
    return {path: "\n\n".join(parts) for path, parts in sorted(files.items())}
