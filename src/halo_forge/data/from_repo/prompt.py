"""Writes the prompt for a function: its file, and what that file imports from the project's other files.

The removed body is not shown, except for the exceptions that the tests expect. If the file is too long, the parts
farthest from the function are shortened first.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from halo_forge.answers.code_blocks import whole_files
from halo_forge.data.from_repo.imports import documented_base, resolve
from halo_forge.data.from_repo.modules import Definition, Function, Module
from halo_forge.problems.projects.masked_functions import answer_request, placeholder_for

FILE_CHARACTERS = 12_000  # with the imports about 4,500 tokens, so an answer and a retry fit into 8,192
IMPORTED_CHARACTERS = 4_000
_OMISSION_MARK = "# ..."
_MAX_VARIABLE_LINES = 8


def function_prompt(function: Function, modules: Mapping[str, Module], python: str, exceptions: Sequence[str]) -> str:
    """Build the prompt that asks a model to write the body of `function`.

    `python` is the Python version that runs the tests, and `exceptions` are the errors and warnings that they expect.
    """
    by_name = {item.name: item for item in modules.values()}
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


class _Excerpt:
    """The lines of a file, some of which are replaced or left out."""

    def __init__(self, lines: list[str]) -> None:
        self._lines = [line or " " for line in lines]  # an empty string stands for a line that is left out
        self._omitted_starts: set[int] = set()
        self.size = sum(map(len, self._lines))

    def replace(self, first: int, last: int, text: str) -> None:
        """Replace lines `first` to `last`, counted from 1, with `text`. Empty text is shown as an omission mark."""
        self.size += len(text) - sum(map(len, self._lines[first - 1 : last]))
        self._lines[first - 1 : last] = [text, *[""] * (last - first)]
        if not text:
            self._omitted_starts.add(first)

    def __str__(self) -> str:
        kept: list[str] = []
        for number, line in enumerate(self._lines, 1):
            follows_mark = kept[-1:] == [_OMISSION_MARK]  # blank lines and further omissions merge with the mark
            if line.strip() or (line and not follows_mark):
                kept.append(line.rstrip())
            elif number in self._omitted_starts and not follows_mark:
                kept.append(_OMISSION_MARK)
        return "\n".join(kept).rstrip()


def _masked_file_text(function: Function) -> tuple[str, bool]:
    """The text of the file without the function's body, and whether the file had to be shortened too."""
    target = function.definition
    excerpt = _Excerpt(function.module.lines)
    excerpt.replace(target.docstring + 1, target.last, placeholder_for(function.body))
    is_cut = excerpt.size > FILE_CHARACTERS
    for first, last, text in _cuts(function.module, target):
        if excerpt.size <= FILE_CHARACTERS:
            break
        excerpt.replace(first, last, text)
    return str(excerpt), is_cut


def _cuts(module: Module, target: Definition) -> Iterator[tuple[int, int, str]]:
    """Arguments for `_Excerpt.replace` that shorten the file around `target`, the most harmless first."""

    def distance(first: int, last: int) -> int:
        return max(target.first - last, first - target.last)

    constructor = target.name.rpartition(".")[0] + ".__init__"
    enclosing = [item for item in module.definitions if item.first <= target.first and target.last <= item.last]
    others = [item for item in module.definitions if item not in enclosing]
    others.sort(key=lambda item: (item.name == constructor, -distance(item.first, item.last)))

    # First drop the bodies of the other definitions, then those definitions entirely, and then single lines.
    for item in others:
        last = item.docstring if item.kind == "class" else item.last  # members are definitions of their own
        yield item.first, last, _without_body(module, item)
    for item in others:
        yield item.first, item.last, ""
    needed = set(range(target.first, target.last + 1))
    needed.update(item.line for item in enclosing)
    needed.update(item.line for item in module.imports)
    rest = set(range(1, len(module.lines) + 1)) - needed
    for line in sorted(rest, key=lambda line: -distance(line, line)):
        yield line, line, ""


def _without_body(module: Module, definition: Definition, *, with_docstring: bool = False) -> str:
    """A definition without its body. For a class, that is the part before its members."""
    last = definition.docstring if with_docstring else definition.header
    lines = module.lines[definition.first - 1 : last]
    margin = lines[0].removesuffix(lines[0].lstrip())
    indent = margin + ("\t" if "\t" in margin else "    ")
    if definition.kind == "variable":
        if len(lines) > _MAX_VARIABLE_LINES:
            return f"{margin}{definition.name.rpartition('.')[2]} = ..."
        return "\n".join(lines)
    if definition.summary and not with_docstring and definition.header < definition.last:
        lines.append(f'{indent}"""{definition.summary}"""')
    if definition.kind != "class" and definition.docstring < definition.last:
        lines.append(f"{indent}...")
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
    imports = [item for item in module.imports if not target.docstring < item.line <= target.last]
    imported = [part for item in imports for part in resolve(module, item.module, item.name, by_name)]
    imported.sort(key=lambda part: part.with_whole_module)
    unique = {(source.path, item.first): (source, item) for source, item, _ in imported if source is not module}
    return list(unique.values())
