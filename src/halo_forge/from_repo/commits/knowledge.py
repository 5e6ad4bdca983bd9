"""Decides what an agent is told about a commit, and finds the names and texts of the change that it still cannot know.

Nothing is run here. The result is a variant of the change with other names and texts in their place. A test that the
variant fails needs one of them, and `screening` drops it. So a false alarm costs one run, and at worst a task.

Limits: a test can also need behaviour that the message does not mention, which nothing here can see.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator, Mapping, Set
from dataclasses import dataclass

from halo_forge.answers.code_blocks import whole_files
from halo_forge.from_repo.commits.change import Change, Edit, is_source, language_of, text_of
from halo_forge.from_repo.commits.definitions import SYNTAXES, WORD, Definition, definitions
from halo_forge.from_repo.commits.standard_names import standard_names
from halo_forge.languages import Language
from halo_forge.project import Tree
from halo_forge.tasks.commit import inline_tests

_TRAILER = re.compile(r"^(?:[\w-]+-by|Change-Id|Reviewed-on|Cc):.*\n?|^-{5,}\s*\Z", re.I | re.M)
_NO_DESCRIPTION = re.compile(r"^\w+(?:\([^)]*\))?!?: |https?://\S+|(?i:clos|fix|resolv)\w* #\d+", re.M)
_FEWEST_WORDS = 3
_NO_NEW_BEHAVIOUR = re.compile(r"(?:build|chore|ci|docs|perf|refactor|style|test)(?:\([^)]*\))?: ", re.I)
_CONSTRUCTORS = frozenset({"__init__", "__new__", "constructor"})
_IMPORT_KEYWORDS = frozenset({"as", "crate", "from", "self", "type"})
_PLACEHOLDER = re.compile(r"\\.|%(?:\(\w+\))?[-+#\d.]*[a-zA-Z]|\$?\{[^{}]*\}")
_NO_TEXT = re.compile(r"\s*(?:/[/*]|#)")  # a comment
_IMPORT = re.compile(r"""\s*(?:import\b|(?:[\w.]+ )?"[\w./-]+"\s*$|.*\b(?:from |require\()["']|[rR]?"{3})""")
_MESSAGE = re.compile(r"""["'`].*\w\w +\w\w""", re.S)
_SHORTEST_TEXT = 3  # characters

Span = tuple[int, int]


@dataclass(frozen=True, slots=True)
class Knowledge:
    """What an agent knows of a commit.

    Attributes:
        prompt: the task.
        unknown: the names and texts that the change shares with its tests, and that the agent cannot know.
        variant: by path, the source files of the change in which these are replaced.
    """

    prompt: str
    unknown: tuple[str, ...]
    variant: Mapping[str, str]


def without_trailers(message: str) -> str:
    """A commit's message without the lines that name people and reviews."""
    return _TRAILER.sub("", _TRAILER.sub("", message.replace("\r\n", "\n")).strip()).strip()


def says_too_little(message: str) -> bool:
    """Whether a message is too short to describe a change, as ``fix: typo`` is."""
    described = _NO_DESCRIPTION.sub("", message)
    ideographs = re.findall(r"[\u3040-\u9fff]", described)  # such scripts have no spaces between their words
    return len(WORD.findall(described)) + len(ideographs) // 2 < _FEWEST_WORDS


def denies_a_change(message: str) -> bool:
    """Whether a message's prefix says that the behaviour stays the same. It then cannot explain a failing test."""
    return _NO_NEW_BEHAVIOUR.match(message) is not None


def knowledge_of(change: Change, message: str, usage: str) -> Knowledge:
    """What an agent knows of a change that has this message. `usage` is the command that runs the tests."""
    in_tests = {word for edit in change.tests for word in WORD.findall(edit.after)}
    new_tests = "\n".join(line for edit in change.tests for line in edit.added_lines())
    in_new_tests = set(WORD.findall(new_tests))
    in_message = set(WORD.findall(message))

    shown: dict[str, list[Definition]] = {}
    private: set[str] = set()
    for edit in change.source:
        new = list(_new_definitions(edit))
        # The members of a private type that the tests do not use would only give the implementation away.
        internal = {definition.name for definition in new if not definition.is_public} - in_tests
        for definition in new:
            if not definition.is_public and definition.name not in in_message:
                private |= {definition.name} & in_new_tests
            elif _is_used(definition, in_tests) and internal.isdisjoint(_owners(definition)):
                shown.setdefault(edit.path, []).append(definition)
    private -= {definition.name for group in shown.values() for definition in group}
    prompt = _prompt(message, shown, usage)

    known = _Known(prompt, change.before)
    shared = {word for edit in change.source for word in _new_words(edit)} & in_new_tests
    names = private | {word for word in shared if not known.has_name(word)}
    spans = {edit.path: list(_unknown_texts(edit, new_tests, known)) for edit in change.source}
    texts = {edit.after[start:end] for edit in change.source for start, end in spans[edit.path]}
    return Knowledge(prompt, tuple(sorted(names | texts)), _variant(change, names, spans))


def _new_definitions(edit: Edit) -> Iterator[Definition]:
    """The definitions that are new in a file, or that have a new signature."""
    old = {definition.key for definition in definitions(edit.path, edit.before)}
    # Only a package imports names for others.
    shows_imports = language_of(edit.path) is not Language.PYTHON or edit.path.endswith("__init__.py")
    for definition in definitions(edit.path, edit.after):
        if definition.key not in old and (shows_imports or not definition.is_import):
            yield definition


def _owners(definition: Definition) -> list[str]:
    """The words of the line that a definition is a member of, or those of a Go method's receiver."""
    receiver = re.match(r"func \([^)]*\)", definition.signature)
    return WORD.findall(definition.owner if receiver is None else receiver[0])


def _is_used(definition: Definition, words: Set[str]) -> bool:
    if definition.name in _CONSTRUCTORS:
        return not words.isdisjoint(re.findall(r"\bclass\s+(\w+)", definition.owner))
    return definition.name in words and not (definition.is_import and definition.name in _IMPORT_KEYWORDS)


def _prompt(message: str, shown: Mapping[str, list[Definition]], usage: str) -> str:
    parts = ["Make the change to this repository that the following commit message describes.", message]
    if shown:
        parts += [
            "The hidden tests use these new or changed declarations. Their bodies and values are left out.",
            whole_files({path: _listing(group) for path, group in shown.items()}),
        ]
    results = ", and read their results in the file `$REPORT`" if "REPORT" in usage else ""
    parts.append(
        f"Run the existing tests with `{usage}`{results}. They have to keep passing, unless they contradict the "
        "message. Hidden tests will check your change."
    )
    return "\n\n".join(parts)


def _listing(group: Iterable[Definition]) -> str:
    """The signatures, each member below that of its owner."""
    by_owner: dict[str, dict[str, None]] = {}
    for definition in group:
        if definition.owner:
            by_owner.setdefault(definition.owner, {})[definition.signature] = None
        else:
            by_owner.setdefault(definition.signature, {})
    return "\n".join(line for owner, members in by_owner.items() for line in (owner, *members))


class _Known:
    """Everything that an agent can read: its prompt and its tree."""

    def __init__(self, prompt: str, tree: Tree) -> None:
        self._prompt = " ".join(prompt.split())
        self._files = [*tree.files.values(), "\n".join(tree.files).encode()]

    def is_stated(self, text: str) -> bool:
        """Whether the prompt has the text as whole words. Their case counts, as it does for a test."""
        return _has_words(self._prompt, " ".join(text.split()))

    def has_name(self, name: str) -> bool:
        """Whether a name is known. The prompt may have it in any case, because the project's style decides that."""
        return _has_words(self._prompt.lower(), name.lower()) or self.has(name)

    def has(self, text: str) -> bool:
        """Whether the text occurs in the prompt or in the tree as whole words."""
        if self.is_stated(text):
            return True
        wanted = text.encode(errors="surrogateescape")
        return any(_has_words(file.decode(errors="surrogateescape"), text) for file in self._files if wanted in file)


def _has_words(text: str, words: str) -> bool:
    return words in text and re.search(rf"(?<!\w){re.escape(words)}(?!\w)", text) is not None


def _new_words(edit: Edit) -> set[str]:
    """The identifiers that the code of a file did not have before, apart from those of its language."""
    if (syntax := SYNTAXES.get(language_of(edit.path))) is None:
        return set(WORD.findall(edit.after)) - set(WORD.findall(edit.before))
    before, after = (set(WORD.findall(syntax.lexer.mask_literals(text))) for text in (edit.before, edit.after))
    return after - before - standard_names(language_of(edit.path), edit.after)


def _unknown_texts(edit: Edit, tests: str, known: _Known) -> Iterator[Span]:
    """The longest runs of words in a file's new strings that the tests repeat, and that are not known."""
    undone = Edit(edit.path, before=edit.after, after=edit.before)
    removed = {_wording(edit.before[start:end]) for start, end in _new_strings(undone)} - {()}
    for start, end in _new_strings(edit):
        # If only the punctuation or the placeholders of a message change, the tree has its words, but not its new form.
        is_known = known.is_stated if _wording(edit.after[start:end]) in removed else known.has
        # A placeholder or an escape ends a run, because the tests have its value there.
        fixed = _PLACEHOLDER.sub(lambda found: "\0" * len(found[0]), edit.after[start:end])
        words = list(WORD.finditer(fixed))
        first = 0
        while first < len(words):
            last = first
            while last < len(words) and _has_words(tests, fixed[words[first].start() : words[last].end()]):
                last += 1
            if last > first:
                span = start + words[first].start(), start + words[last - 1].end()
                if span[1] - span[0] >= _SHORTEST_TEXT and not is_known(edit.after[span[0] : span[1]]):
                    yield span
            first = max(last, first + 1)


def _wording(string: str) -> tuple[str, ...]:
    """The words of a quoted message. A pattern, a key and a line of a language that has no lexer here have none."""
    fixed = _PLACEHOLDER.sub(" ", string)
    return tuple(WORD.findall(fixed)) if _MESSAGE.match(fixed) else ()


def _new_strings(edit: Edit) -> Iterator[Span]:
    """The string literals that a file did not have before. In a file of another kind, each new line is one."""
    syntax = SYNTAXES.get(language_of(edit.path))
    strings = re.finditer(r".+", edit.after) if syntax is None else syntax.lexer.literals(edit.after)
    for found in strings:
        line = edit.after[edit.after.rfind("\n", 0, found.start()) + 1 : found.end()]
        if not (_NO_TEXT.match(found[0]) or _IMPORT.match(line) or found[0] in edit.before):
            yield found.span()


def _variant(change: Change, names: Set[str], spans: Mapping[str, list[Span]]) -> dict[str, str]:
    """The source files that differ once the texts at `spans` are scrambled, and `names` are renamed everywhere."""
    variant = {edit.path: _scrambled(edit.after, spans[edit.path]) for edit in change.source if spans[edit.path]}
    if not names:
        return variant
    named = re.compile(rf"\b(?:{'|'.join(sorted(names))})\b")
    languages = {language_of(edit.path) for edit in change.source} - {None}
    edited = {edit.path for edit in change.source}
    for path in change.after.files:
        if path in edited or (is_source(path) and language_of(path) in languages):
            text = variant.get(path) or inline_tests.removed(path, text_of(change.after, path))
            if named.search(text):
                variant[path] = named.sub(r"\g<0>Other", text)
    return variant


def _scrambled(text: str, spans: Iterable[Span]) -> str:
    """The text with other letters in these spans. Its length stays the same."""
    for start, end in spans:
        letters = re.sub(r"[^\W\x00-\x7f]", "x", codecs.encode(text[start:end], "rot13"))
        text = text[:start] + letters + text[end:]
    return text
