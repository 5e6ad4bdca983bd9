"""Writes the prompt of a commit's task, and finds the names and texts that its tests need and an agent cannot know.

For example, a new test may expect the message "no such user", which an agent cannot guess. To find such tests, this
module makes a variant of the real change with those names and texts altered. `screening` runs the tests on the variant,
and drops those that fail. So a false alarm costs one test run, and at worst one task.

Limits: a test can also need behaviour that the message does not mention, which nothing here can see.
"""

from __future__ import annotations

import codecs
import posixpath
import re
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field

from halo_forge.answers.code_blocks import whole_files
from halo_forge.data.from_repo.commits.change import LEXERS, Change, Edit, is_source, language_of, text_of
from halo_forge.data.from_repo.commits.fairness.definitions import WORD, Definition, definitions
from halo_forge.data.from_repo.commits.fairness.standard_names import standard_names
from halo_forge.data.from_repo.commits.fairness.values import unstated_choices, with_other_numbers
from halo_forge.data.from_repo.commits.roles import is_build_file
from halo_forge.tasks.project import inline_tests
from halo_forge.tasks.project.own_tests import is_defined_as, split_tests
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree

DECLARATIONS_INTRO = "The hidden tests use these new or changed declarations. Their bodies and values are left out."
# In these languages, a test can use only names that some file declares.
_DECLARE_ALL_NAMES = (Language.C, Language.CPP, Language.CSHARP, Language.JAVA)
_CONSTRUCTORS = frozenset({"__init__", "__new__", "constructor"})
_IMPORT_KEYWORDS = frozenset({"as", "crate", "from", "self", "type"})
_PLACEHOLDER = re.compile(r"\\.|%(?:\(\w+\))?[-+#\d.]*[a-zA-Z]|\$?\{[^{}]*\}")  # \n, %s, {name}, ${name}
_COMMENT = re.compile(r"\s*(?:/[/*]|#)")
# A line whose string is an import's path or a docstring
_IMPORT = re.compile(r"""\s*(?:import\b|(?:[\w.]+ )?"[\w./-]+"\s*$|.*\b(?:from |require\()["']|[rR]?"{3})""")
_MESSAGE = re.compile(r"""["'`].*\w\w +\w\w""", re.S)  # a string with at least two words
_QUOTED_WORDS = re.compile(r"""(?<!\w)["'`“](\w[^"'`”]* [^"'`”]+)["'`”](?!\w)""")
# The code before and after a string with which something is compared: == "a", in ("a", "b"), "a" in
_BEFORE_OPERAND = re.compile(r"(?:[=!]=|\bcase|\bin\s*[(\[{][^()\[\]{}]*)\s*\Z")
_AFTER_OPERAND = re.compile(r"\s*(?:[=!]=|(?:not )?in\b)")
_MIN_TEXT_CHARS = 3
_MAX_LISTED_FILES = 10

Span = tuple[int, int]


@dataclass(frozen=True, slots=True)
class Disclosure:
    """What an agent is told about a commit, and what it cannot know.

    Attributes:
        prompt: the task.
        unknown: the names, texts and numbers of the change that its tests may need, and that the agent cannot know.
        variant: the new text, by path, of each source file in which the `unknown` names and texts were altered.
        other_numbers: the same for the `unknown` numbers.
        bystanders: the test functions that use none of the `unknown` names and texts.
    """

    prompt: str
    unknown: tuple[str, ...]
    variant: Mapping[str, str]
    other_numbers: Mapping[str, str] = field(default_factory=dict)
    bystanders: frozenset[str] = frozenset()

    def is_bystander(self, test: str) -> bool:
        """Whether a reported test can fail on `variant` only because an altered text was code, such as SQL."""
        return any(is_defined_as(test, name) for name in self.bystanders)


def disclosure_for(change: Change, message: str, usage: str) -> Disclosure:
    """The disclosure for a change with this commit message. `usage` is the command that runs the tests."""
    new_tests = "\n".join(line for edit in change.tests for line in edit.added_lines())
    new_test_words = set(WORD.findall(new_tests))
    disclosed, private_names = _interface(change, message, new_test_words)
    listings = whole_files({path: _listing(group) for path, group in disclosed.items()})
    closing = (
        f"Run the existing tests with {_how_to_run(usage)}. They have to keep passing, unless they contradict the "
        "description. Hidden tests will check your change."
    )
    declarations = [DECLARATIONS_INTRO, listings] if disclosed else []
    prompt = _prompt(change, message, [*declarations, *unstated_choices(change, message, new_tests), closing])

    visible = _VisibleText(prompt, change.before)
    shared_names = {word for edit in change.source for word in _new_identifiers(edit, change.after)} & new_test_words
    names = private_names | {word for word in shared_names if not visible.contains_name(word)}
    spans = {edit.path: list(_unknown_texts(edit, new_tests, visible)) for edit in change.source}
    texts = {edit.after[start:end] for edit in change.source for start, end in spans[edit.path]}
    numbers, other_numbers = with_other_numbers(change, prompt)
    unknown = tuple(sorted(names | texts | numbers))
    return Disclosure(prompt, unknown, _variant(change, names, spans), other_numbers, _bystanders(change, names, texts))


def with_visible_tests(change: Change, message: str, usage: str) -> Disclosure:
    """Like `disclosure_for`, for ``--show-tests``. The agent can read the tests, so nothing is unknown to it."""
    paths = [edit.path for edit in change.tests if edit.path in change.tested.files]
    listed = _code_list(paths[:_MAX_LISTED_FILES]) + (", …" if len(paths) > _MAX_LISTED_FILES else "")
    closing = (
        f"The repository already has the tests for this change, in {listed}. Run the tests with {_how_to_run(usage)}. "
        "Make the new ones pass, and keep the others passing."
    )
    return Disclosure(_prompt(change, message, [closing]), (), {})


def _interface(change: Change, message: str, new_test_words: Set[str]) -> tuple[dict[str, list[Definition]], set[str]]:
    """The new definitions that the prompt shows, by path, and the private names that the new tests use."""
    test_words = {word for edit in change.tests for word in WORD.findall(edit.after)}
    message_words = set(WORD.findall(message))
    added = [(edit.path, item) for edit in change.source for item in _new_definitions(edit)]
    may_disclose = {item: item.is_public or item.name in message_words for _, item in added}
    # The members of a private type that the tests do not use would only give the implementation away.
    internal = {item.name for _, item in added if not item.is_public} - test_words
    eligible = [(path, item) for path, item in added if may_disclose[item] and internal.isdisjoint(_owners(item))]
    needed = {item for _, item in eligible if _is_used(item, test_words)}
    # A new type that a test or a signature names comes with all its members.
    signature_words = {word for item in needed for word in WORD.findall(item.signature)}
    needed |= {item for _, item in eligible if item.is_type and item.name in signature_words}
    needed |= {item for _, item in eligible if item.owners and item.owners[-1].is_type and item.owners[-1] in needed}

    shown: dict[str, list[Definition]] = {}
    for path, item in eligible:
        if item in needed:
            shown.setdefault(path, []).append(item)
    private = {item.name for _, item in added if not may_disclose[item]} & new_test_words
    return shown, private - {item.name for item in needed}


def _new_definitions(edit: Edit) -> Iterator[Definition]:
    old = {definition.key for definition in definitions(edit.path, edit.before)}  # a new signature gives a new key
    # In Python, only the imports of an __init__.py count as re-exports.
    shows_imports = language_of(edit.path) is not Language.PYTHON or edit.path.endswith("__init__.py")
    for definition in definitions(edit.path, edit.after):
        if definition.key not in old and (shows_imports or not definition.is_import):
            yield definition


def _owners(definition: Definition) -> list[str]:
    """The names of the types that a definition is a member of, or the words of a Go method's receiver."""
    receiver = re.match(r"func \([^)]*\)", definition.signature)
    return [owner.name for owner in definition.owners] if receiver is None else WORD.findall(receiver[0])


def _is_used(definition: Definition, words: Set[str]) -> bool:
    if definition.name in _CONSTRUCTORS:
        return bool(definition.owners) and definition.owners[-1].name in words
    return definition.name in words and not (definition.is_import and definition.name in _IMPORT_KEYWORDS)


def _prompt(change: Change, message: str, closing: Sequence[str]) -> str:
    """The task's prompt, with notes on the build files that the agent cannot change."""
    parts = ["Make the following change to this repository.", message] if message else []
    read_only = [path for path in change.roles.supplied if is_build_file(path)]
    if read_only:
        parts.append(f"Your changes to {_code_list(read_only)} are not kept, because it defines tests.")
    build_files = [path for path in change.after.files if is_build_file(path) and change.roles.comes_with_tests(path)]
    build_text = "\n".join(text_of(change.after, path) for path in build_files)
    created = (edit.path for edit in change.source if edit.path not in change.before.files)
    if expected_files := [path for path in created if posixpath.basename(path) in build_text]:
        parts.append(f"The build will expect these new files: {_code_list(expected_files)}.")
    return "\n\n".join([*parts, *closing])


def _code_list(paths: Iterable[str]) -> str:
    return ", ".join(f"`{path}`" for path in paths)


def _how_to_run(usage: str) -> str:
    return f"`{usage}`, and read their results in the file `$REPORT`" if "REPORT" in usage else f"`{usage}`"


def _listing(group: Iterable[Definition]) -> str:
    """The signatures, each member indented below that of its owner."""
    lines: dict[tuple[str, ...], str] = {}
    for definition in group:
        signatures = [level.signature for level in (*definition.owners, definition)]
        for depth, signature in enumerate(signatures):
            lines.setdefault(tuple(signatures[: depth + 1]), textwrap.indent(signature, "    " * depth))
    return "\n".join(lines.values())


class _VisibleText:
    """Everything that an agent can read: its prompt and its tree."""

    def __init__(self, prompt: str, tree: Tree) -> None:
        self._prompt = " ".join(prompt.split())
        self._files = [*tree.files.values(), "\n".join(tree.files).encode()]

    def is_stated(self, text: str) -> bool:
        """Whether the prompt contains the text as whole words. The match is case-sensitive, as in a test."""
        return _has_phrase(self._prompt, " ".join(text.split()))

    def quotes_part_of(self, text: str) -> bool:
        """Whether the prompt has several words of the text in quotation marks."""
        return any(_has_phrase(text, words) for words in _QUOTED_WORDS.findall(self._prompt))

    def contains_name(self, name: str) -> bool:
        """Whether a name is known. The prompt may have it in any case, because the project's style decides that."""
        return _has_phrase(self._prompt.lower(), name.lower()) or self.contains(name)

    def contains(self, text: str) -> bool:
        """Whether the text occurs in the prompt or in the tree as whole words."""
        if self.is_stated(text):
            return True
        encoded = text.encode(errors="surrogateescape")
        return any(_has_phrase(file.decode(errors="surrogateescape"), text) for file in self._files if encoded in file)


def _has_phrase(text: str, phrase: str) -> bool:
    return phrase in text and re.search(rf"(?<!\w){re.escape(phrase)}(?!\w)", text) is not None


def _new_identifiers(edit: Edit, tree: Tree) -> set[str]:
    """The identifiers that the code of a file did not have before, apart from those of its language and libraries."""
    language = language_of(edit.path)
    if (lexer := LEXERS.get(language)) is None:
        return set(WORD.findall(edit.after)) - set(WORD.findall(edit.before))
    before, after = (set(WORD.findall(lexer.mask_literals(text))) for text in (edit.before, edit.after))
    if language in _DECLARE_ALL_NAMES:
        return {definition.name for definition in definitions(edit.path, edit.after)} & (after - before)
    project_names = {name.partition(".")[0] for path in tree.files for name in path.split("/")}
    return after - before - standard_names(language, edit.after, project_names)


def _unknown_texts(edit: Edit, tests: str, visible: _VisibleText) -> Iterator[Span]:
    """Yield the spans of the longest word sequences in new strings that the tests repeat and the agent cannot see."""
    old_wordings = {_message_words(edit.before[start:end]) for start, end in _new_strings(edit.reversed())} - {()}
    for start, end in _new_strings(edit):
        # A text that the code only recognises is the tests' input. The quoted words are enough to recognise it.
        if visible.quotes_part_of(edit.after[start:end]) and _is_compared(edit.after, start, end):
            continue

        # If a message only changes its punctuation or placeholders, the tree shows the old form, so check the prompt.
        is_known = visible.is_stated if _message_words(edit.after[start:end]) in old_wordings else visible.contains
        # A placeholder or an escape ends a sequence, because the tests have its value in that place.
        masked = _PLACEHOLDER.sub(lambda match: "\0" * len(match[0]), edit.after[start:end])
        words = list(WORD.finditer(masked))
        # From each word on, extend the sequence `words[first:last]` for as long as the tests contain it.
        first = 0
        while first < len(words):
            last = first
            while last < len(words) and _has_phrase(tests, masked[words[first].start() : words[last].end()]):
                last += 1
            if last > first:
                span = start + words[first].start(), start + words[last - 1].end()
                if span[1] - span[0] >= _MIN_TEXT_CHARS and not is_known(edit.after[span[0] : span[1]]):
                    yield span
            first = max(last, first + 1)


def _is_compared(code: str, start: int, end: int) -> bool:
    return bool(_BEFORE_OPERAND.search(code, 0, start) or _AFTER_OPERAND.match(code, end))


def _message_words(string: str) -> tuple[str, ...]:
    """The words of a quoted message. Empty for anything else, such as a pattern, a key or an unquoted line."""
    masked = _PLACEHOLDER.sub(" ", string)
    return tuple(WORD.findall(masked)) if _MESSAGE.match(masked) else ()


def _new_strings(edit: Edit) -> Iterator[Span]:
    """Yield the spans of a file's new string literals. If its language has no lexer, each new line counts as one."""
    lexer = LEXERS.get(language_of(edit.path))
    lines = (line.span() for line in re.finditer(r".+", edit.after))
    for start, end in lines if lexer is None else lexer.literals(edit.after):
        string, line = edit.after[start:end], edit.after[edit.after.rfind("\n", 0, start) + 1 : end]
        if not (_COMMENT.match(string) or _IMPORT.match(line) or string in edit.before):
            yield start, end


def _bystanders(change: Change, names: Set[str], texts: Set[str]) -> frozenset[str]:
    """The tests of the changed files whose new code has none of the names, and no string with a word of the texts."""
    text_words = {word for text in texts for word in WORD.findall(text.lower())}

    def may_use_them(edit: Edit) -> bool:
        strings = " ".join(edit.after[start:end] for start, end in _new_strings(edit))
        has_text = any(text in edit.after for text in texts) or not text_words.isdisjoint(WORD.findall(strings.lower()))
        return has_text or not names.isdisjoint(WORD.findall(edit.after))

    defined, users = set[str](), set[str]()
    for edit in change.tests:
        old_tests, old_rest = split_tests(edit.before)
        new_tests, new_rest = split_tests(edit.after)
        if may_use_them(Edit(edit.path, old_rest, new_rest)):  # any test may get them from a fixture or from data
            return frozenset()
        defined.update(new_tests)
        users.update(
            name for name in new_tests if may_use_them(Edit(edit.path, old_tests.get(name, ""), new_tests[name]))
        )
    return frozenset(defined - users)


def _variant(change: Change, names: Set[str], spans: Mapping[str, list[Span]]) -> dict[str, str]:
    """The source files that differ once the texts at `spans` are scrambled, and `names` are renamed everywhere."""
    variant = {edit.path: _scrambled(edit.after, spans[edit.path]) for edit in change.source if spans[edit.path]}
    if not names:
        return variant
    name_pattern = re.compile(rf"\b(?:{'|'.join(sorted(names))})\b")
    languages = {language_of(edit.path) for edit in change.source} - {None}
    edited = {edit.path for edit in change.source}
    for path in change.after.files:
        if path in edited or (is_source(path, change.roles) and language_of(path) in languages):
            text = variant.get(path) or inline_tests.without_tests(path, text_of(change.after, path))
            if name_pattern.search(text):
                variant[path] = name_pattern.sub(r"\g<0>Other", text)  # `parse` becomes `parseOther`
    return variant


def _scrambled(text: str, spans: Iterable[Span]) -> str:
    """The text with ROT13 applied to these spans, and non-ASCII letters there replaced. The length is unchanged."""
    for start, end in spans:
        letters = re.sub(r"[^\W\x00-\x7f]", "x", codecs.encode(text[start:end], "rot13"))
        text = text[:start] + letters + text[end:]
    return text
