"""Divides a commit into its change to the source, which an agent has to make, and its change to the tests."""

from __future__ import annotations

import difflib
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import PurePosixPath

from halo_forge.answers.lexer import Lexer, lexer_for
from halo_forge.problems.projects.commits import differing_paths
from halo_forge.tasks.project import inline_tests, own_tests
from halo_forge.tasks.project.command import encode_text
from halo_forge.types.languages import NAMES, Language
from halo_forge.types.project import Roles, Tree, comes_with_tests, is_test_file

_DOCUMENTATION = re.compile(r"(?:^|/)\.|^docs?/|\.(?:md|mdx|rst|adoc)$|(?:^|/)[A-Z-]+(?:\.txt)?$")  # .github/, LICENSE
_LANGUAGE_BY_EXTENSION = NAMES | {
    **dict.fromkeys(("cjs", "mjs", "jsx"), Language.JAVASCRIPT),
    **dict.fromkeys(("mts", "cts"), Language.TYPESCRIPT),
    **dict.fromkeys(("hh", "ipp", "inl"), Language.CPP),
}
_BUILD_SETTINGS = re.compile(
    r"(?:^|/)(?:pom\.xml|CMakeLists\.txt|\.[^/]*)$|\.(?:cmake|gradle|gradle\.kts)$"
    r"|(?:requirements|constraints)[\w./-]*\.txt$|compose[\w.-]*\.ya?ml$"
)
LEXERS: Mapping[Language | None, Lexer] = {
    language: lexer_for(language) for language in Language if language is not Language.BASH
}
_COMMENT = re.compile(r"/\*|//(?!go:)")  # go:embed and go:build are code
_COPYRIGHT = re.compile(r"copyright|©", re.IGNORECASE)
_MENTIONS_VERSION = re.compile(r"version", re.IGNORECASE)
# "FROM python:3.12", or "image: redis:7" in a compose file. The group is the part before the tag.
_DOCKER_TAG = re.compile(r"^(\s*(?:FROM(?: +--\S+)*|image:) +[^\s:@]+)[:@][\w.:@-]+(?=(?: +AS +\S+)?$)", re.I)
_ONLY_SETS_A_VERSION = re.compile(r"""[^<>()]*[=: ]\s*["']?v?\d+(?:\.\d+)+[\w.+-]*["']?[,;]?\s*""")  # VERSION = "1.2"
_MAX_LINE_CHARS = 200  # a longer line may be a whole minified program
_NUMBERS = re.compile(r"\d+(?:[.-]\d+)*")  # 1.2.3, 2019-2024
_MIN_RENUMBERED_LINES = 10  # a person may change fewer, such as the limits in a configuration


@dataclass(frozen=True, slots=True)
class Edit:
    """The text of a file, or of a part of it, before and after a commit. It is empty where the file is missing."""

    path: str
    before: str
    after: str

    def added_lines(self) -> list[str]:
        """The lines that are new. Lines that were only moved or re-indented do not count."""
        old = {line.strip() for line in self.before.split("\n")}
        return [line for line in self.after.split("\n") if line.strip() not in old]

    def reversed(self) -> Edit:
        """The edit that undoes this one."""
        return Edit(self.path, before=self.after, after=self.before)

    def changes_behaviour(self) -> bool:
        """Whether it changes more than comments, the years of a copyright, and lines that set a version."""
        return significant_lines(self.path, self.before) != significant_lines(self.path, self.after)

    def is_renumbered(self) -> bool:
        """Whether the file is not code, and most new lines only have other numbers, as in a regenerated catalogue."""
        old = {_NUMBERS.sub("", line) for line in self.reversed().added_lines()}
        added = self.added_lines()
        renumbered = sum(_NUMBERS.sub("", line) in old for line in added)
        return language_of(self.path) is None and renumbered >= max(_MIN_RENUMBERED_LINES, len(added) / 2)

    def patch(self) -> str:
        """The edit as a patch, for a file that exists before and after it."""
        old, new = (re.findall(r".*\n|.+", text) for text in (self.before, self.after))
        lines = difflib.unified_diff(old, new, f"a/{self.path}", f"b/{self.path}")
        terminated = (line if line.endswith("\n") else f"{line}\n\\ No newline at end of file\n" for line in lines)
        return f"diff --git a/{self.path} b/{self.path}\n{''.join(terminated)}" if old != new else ""


@dataclass(frozen=True, slots=True)
class Change:
    """A commit, as three trees and as edits.

    Attributes:
        before, after: the files before and after the commit.
        tested: the old source with the new tests, their data and their configuration. The new tests fail on it.
        source: the edits to everything but tests, their configuration and documentation.
        tests: the edits to test files, and to the tests inside source files.
        roles: which files count as source and which belong to the tests.
    """

    before: Tree
    tested: Tree
    after: Tree
    source: tuple[Edit, ...]
    tests: tuple[Edit, ...]
    roles: Roles

    @classmethod
    def of(cls, before: Tree, committed: Tree, paths: Sequence[str], roles: Roles) -> Change:
        """The change that a commit makes to the files `paths`. `committed` is the commit's own tree."""
        tested = _with_files(before, committed, filter(roles.comes_with_tests, paths))
        after = _with_files(before, committed, paths)
        source, tests = [], []
        for path in differing_paths(before, after):
            old, new = text_of(before, path), text_of(after, path)
            if is_source(path, roles):
                old_source, old_tests = inline_tests.split(path, old)
                new_source, new_tests = inline_tests.split(path, new)
                source.append(Edit(path, old_source, new_source))
                tests.append(Edit(path, old_tests, new_tests))
            elif is_test(path, roles):
                tests.append(Edit(path, old, new))
        return cls(
            before,
            tested,
            after,
            source=tuple(edit for edit in source if edit.before.strip() != edit.after.strip()),
            tests=tuple(edit for edit in tests if edit.after not in ("", edit.before)),  # not deleted or unchanged
            roles=roles,
        )

    @property
    def changes_only_test_files(self) -> bool:
        """Whether every edited test file defines tests, so that no helper or data that other tests use has changed."""
        return all(own_tests.defines_tests(edit.after) for edit in self.tests)

    def with_manifests_of(self, other: Tree, paths: Collection[str]) -> Change:
        """A copy in whose three trees the manifests `paths`, such as ``Cargo.lock``, are taken from `other`."""
        before, tested, after = (_with_files(tree, other, paths) for tree in (self.before, self.tested, self.after))
        return replace(self, before=before, tested=tested, after=after)

    def with_inline_tests(self) -> Change:
        """A copy in which `tested` also has the new tests that are inside source files, as in Rust."""
        files = dict(self.tested.files)
        for edit in self.tests:
            if is_source(edit.path, self.roles) and edit.path in files:
                source = inline_tests.without_tests(edit.path, text_of(self.before, edit.path))
                files[edit.path] = f"{source.rstrip()}{edit.after}\n".encode(errors="surrogateescape")
        return replace(self, tested=Tree(files, self.tested.executable))


def is_source(path: str, roles: Roles) -> bool:
    """Whether a change to this file may change what the project does."""
    return not roles.comes_with_tests(path) and not is_documentation(path)


def is_documentation(path: str) -> bool:
    """Whether a file is documentation, or configures a tool that is unrelated to the tests."""
    return _DOCUMENTATION.search(path) is not None


def is_test(path: str, roles: Roles) -> bool:
    """Whether a file is a test, a helper or data, as opposed to a declaration of tests or dependencies."""
    if not roles.comes_with_tests(path):
        return False
    if is_documentation(path) or _BUILD_SETTINGS.search(path):  # its name may mislead: .github/workflows/test.yml
        return is_test_file(path if language_of(path) else f"{PurePosixPath(path).parent}/")
    return is_test_file(path) or not comes_with_tests(path)


def language_of(path: str) -> Language | None:
    return _LANGUAGE_BY_EXTENSION.get(PurePosixPath(path).suffix.removeprefix("."))


def text_of(tree: Tree, path: str) -> str:
    """The text of a file; empty if the tree lacks it."""
    return tree.files.get(path, b"").decode(errors="surrogateescape")


def with_texts(tree: Tree, texts: Mapping[str, str], deleted: Collection[str]) -> Tree:
    """The tree after writing `texts`, which are keyed by path, and removing the files `deleted`."""
    files = {**tree.files, **{path: encode_text(text) for path, text in texts.items()}}
    return Tree({path: content for path, content in files.items() if path not in deleted}, tree.executable)


def significant_lines(path: str, text: str) -> list[str]:
    """The lines of a file that can change what it does."""
    language = language_of(path)

    def unless_comment(literal: str) -> str:
        return "" if _COMMENT.match(literal) or (language is Language.PYTHON and literal.startswith("#")) else literal

    if (lexer := LEXERS.get(language)) is not None:
        text = lexer.with_literals(text, unless_comment)
    lines = [_DOCKER_TAG.sub(r"\1", line.rstrip()) for line in text.split("\n") if line.strip()]
    return [_NUMBERS.sub("", line) if _is_copyright_or_version(line) else line for line in lines]


def _is_copyright_or_version(line: str) -> bool:
    if len(line) > _MAX_LINE_CHARS:
        return False
    return bool(_COPYRIGHT.search(line) or (_MENTIONS_VERSION.search(line) and _ONLY_SETS_A_VERSION.fullmatch(line)))


def _with_files(tree: Tree, other: Tree, paths: Iterable[str]) -> Tree:
    """A copy of `tree` in which `paths` are taken from `other`. Paths that `other` lacks are removed."""
    replaced_paths = set(paths)
    files = {path: content for path, content in tree.files.items() if path not in replaced_paths}
    files |= {path: other.files[path] for path in sorted(replaced_paths & other.files.keys())}
    return Tree(files, (tree.executable - replaced_paths) | (other.executable & replaced_paths))
