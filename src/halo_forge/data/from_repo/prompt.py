"""Writes the prompt for a function: its file, and what that imports from the project (docs/reference/from-repo.md)."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from halo_forge._util.text import indent_of
from halo_forge.answers.code_blocks import whole_files
from halo_forge.data.from_repo.imports import documented_base, resolve
from halo_forge.data.from_repo.modules import Definition, Function, Module
from halo_forge.problems.projects.masked_functions import answer_request, placeholder_for

FILE_CHARACTERS = 12_000  # with the imports about 4,500 tokens, so an answer and a retry fit into 8,192
IMPORTED_CHARACTERS = 4_000
_OMISSION_MARK = "# ..."
_MAX_VARIABLE_LINES = 8


def function_prompt(function: Function, by_name: Mapping[str, Module], python: str, exceptions: Sequence[str]) -> str:
    """Build the prompt that asks a model to write the body of `function`.

    `python` is the Python version that runs the tests, and `exceptions` are the errors and warnings that they expect.
    """
    path = function.module.path
    name = function.definition.name
    kind = "method" if "." in name else "function"
    what = f"{kind} `{name}`"
    parts = [f"Write the body of the {what} in the file {path} of a project for Python {python}."]

    if imported := _imported_texts(function, by_name):
        parts.append("The file imports this from the project's other files. Bodies are left out:")
        parts.append(whole_files(imported))

    text, is_cut = _masked_file_text(function)
    if is_cut:
        parts.append("This is the file. Some of it is left out, where it has `...`:")
    else:
        parts.append("This is the file:")
    parts.append(whole_files({path: text}))

    if (base := documented_base(function, by_name)) is not None:
        base_module, overridden = base
        documented = _without_body(base_module, overridden, with_docstring=True)
        parts.append(f"`{name}` overrides `{overridden.name}`, whose docstring applies to it:")
        parts.append(whole_files({base_module.path: documented}))

    if exceptions:
        listed = "\n".join(f"- `{item}`" for item in exceptions)
        parts.append(f"The tests expect these errors or warnings from `{name}`, where they apply:\n\n{listed}")
    return "\n\n".join([*parts, answer_request(name, what)])


class _AbridgedFile:
    """A file that is shortened step by step. Its lines keep their numbers, and ``None`` is an omission mark."""

    def __init__(self, lines: list[str]) -> None:
        self._lines: dict[int, str | None] = dict(enumerate(lines, 1))
        self.characters = _count_characters(lines)

    def replace(self, first: int, last: int, text: str | None) -> None:
        """Replace lines `first` to `last`, counted from 1, with `text`, or with an omission mark if it is ``None``."""
        removed = [self._lines.pop(number, None) for number in range(first, last + 1)]
        self._lines[first] = text
        self.characters += _count_characters([text]) - _count_characters(removed)

    def __str__(self) -> str:
        shown: list[str] = []
        for _, line in sorted(self._lines.items()):
            follows_mark = shown[-1:] == [_OMISSION_MARK]  # blank lines and further omissions merge with the mark
            if line is None:
                if not follows_mark:
                    shown.append(_OMISSION_MARK)
            elif line.strip() or not follows_mark:
                shown.append(line.rstrip())
        return "\n".join(shown).rstrip()


def _count_characters(lines: Sequence[str | None]) -> int:
    return sum(max(1, len(line)) for line in lines if line is not None)  # an empty line counts as 1


def _masked_file_text(function: Function) -> tuple[str, bool]:
    """The text of the file without the function's body, and whether the file had to be shortened too."""
    target = function.definition
    abridged = _AbridgedFile(function.module.lines)
    abridged.replace(target.docstring_end + 1, target.last, placeholder_for(function.body))
    is_cut = abridged.characters > FILE_CHARACTERS
    for first, last, text in _cuts(function.module, target):
        if abridged.characters <= FILE_CHARACTERS:
            break
        abridged.replace(first, last, text)
    return str(abridged), is_cut


def _cuts(module: Module, target: Definition) -> Iterator[tuple[int, int, str | None]]:
    """Arguments for `_AbridgedFile.replace` that shorten the file around `target`, the most harmless first."""

    def distance(first: int, last: int) -> int:
        return max(target.first - last, first - target.last)

    constructor = target.name.rpartition(".")[0] + ".__init__"
    enclosing = [item for item in module.definitions if item.first <= target.first and target.last <= item.last]
    others = [item for item in module.definitions if item not in enclosing]
    others.sort(key=lambda item: (item.name == constructor, -distance(item.first, item.last)))  # farthest first

    # First drop the bodies of the other definitions, then those definitions entirely, and then single lines.
    for item in others:
        last = item.docstring_end if item.kind == "class" else item.last  # members are definitions of their own
        yield item.first, last, _without_body(module, item)
    for item in others:
        yield item.first, item.last, None
    needed = set(range(target.first, target.last + 1))
    needed.update(item.line for item in enclosing)
    needed.update(item.line for item in module.imports)
    rest = set(range(1, len(module.lines) + 1)) - needed
    for line in sorted(rest, key=lambda line: -distance(line, line)):
        yield line, line, None


def _without_body(module: Module, definition: Definition, *, with_docstring: bool = False) -> str:
    """A definition without its body. For a class, that is the part before its members."""
    last = definition.docstring_end if with_docstring else definition.signature_end
    lines = module.lines[definition.first - 1 : last]
    indent = indent_of(lines[0])
    body_indent = indent + ("\t" if "\t" in indent else "    ")
    if definition.kind == "variable":
        if len(lines) > _MAX_VARIABLE_LINES:
            return f"{indent}{definition.name.rpartition('.')[2]} = ..."
        return "\n".join(lines)
    if definition.summary and not with_docstring and definition.signature_end < definition.last:  # if not on one line
        lines.append(f'{body_indent}"""{definition.summary}"""')
    if definition.kind != "class" and definition.docstring_end < definition.last:  # it has a body
        lines.append(f"{body_indent}...")
    return "\n".join(lines)


def _imported_texts(function: Function, by_name: Mapping[str, Module]) -> dict[str, str]:
    """The imported definitions without bodies, as text by file path."""
    definitions = _imported_definitions(function, by_name)
    texts = [_without_body(source, definition, with_docstring=True) for source, definition in definitions]

    # To fit the limit, first shorten the docstrings and then drop definitions, both from the end.
    for index in reversed(range(len(texts))):
        if sum(map(len, texts)) > IMPORTED_CHARACTERS:
            texts[index] = _without_body(*definitions[index])
    while sum(map(len, texts)) > IMPORTED_CHARACTERS:
        texts.pop()

    files: dict[str, dict[int, str]] = {}  # by path and first line
    for (source, definition), text in zip(definitions, texts, strict=False):
        files.setdefault(source.path, {})[definition.first] = text
    return {path: "\n\n".join(parts[line] for line in sorted(parts)) for path, parts in sorted(files.items())}


def _imported_definitions(function: Function, by_name: Mapping[str, Module]) -> list[tuple[Module, Definition]]:
    """What the function's file imports from other files, each once. Names imported explicitly come first."""
    module = function.module
    target = function.definition
    # The imports in the body would reveal the solution.
    imports = [item for item in module.imports if not target.docstring_end < item.line <= target.last]
    imported = [part for item in imports for part in resolve(module, item.module, item.name, by_name)]
    imported.sort(key=lambda part: part.with_whole_module)
    unique = {(source.path, item.first): (source, item) for source, item, _ in imported if source is not module}
    return list(unique.values())
