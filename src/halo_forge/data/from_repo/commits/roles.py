"""Decides which files are the project's source and which come with its tests, where their names would mislead.

For example, ``app/testing.py`` is source if the project imports it. The evidence is what the code and the tests import
or name, and which files define tests. A file that comes with the tests is *supplied*: the task provides it, and an
answer's version is not kept. In doubt, a changed file is supplied. A file that the project ships never is, because a
right answer may need its own version of it.
"""

from __future__ import annotations

import functools
import posixpath
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Set
from pathlib import PurePosixPath

from halo_forge.data.from_repo.commits.change import is_documentation, language_of
from halo_forge.problems.projects.tree import parent_directories
from halo_forge.tasks.commit import inline_tests
from halo_forge.types.languages import Language
from halo_forge.types.project import Roles, Tree, comes_with_tests, is_below, is_test_file

_DEFINES_TESTS = re.compile(  # def test_a(, func TestA(t *testing.T, @Test, it(", TEST_F(
    rb"^[ \t]*(?:(?:async )?def test_\w*\(|func Test\w*\(\w+ \*testing\.|@(?:Parameterized)?Test\b"
    rb"|(?:describe|it|test)(?:\.\w+)?\(\s*['\"`]|(?:TEST(?:_[FP]|_CASE\w*)?|SCENARIO|BOOST_AUTO_TEST_CASE)\s*\()",
    re.M,
)
_IMPORTS_RUNNER = re.compile(rb"^(?:import|from) (?:pytest|unittest)\b", re.M)
_CONFIGURES_TESTS = re.compile(
    r"(?:^|/)(?:pom\.xml|\.mvn/.*|\w+\.gradle(?:\.kts)?|\.mocharc\.\w+|mocha\.opts|CMakePresets\.json)$"
)
_REGISTERS_TESTS = re.compile(rb"^\s*(?:add_test|\w+_(?:discover|add)_tests)\s*\(", re.I | re.M)  # in CMake
_CMAKE_FILE = re.compile(r"(?:^|/)CMakeLists\.txt$|\.cmake$")
_BUILD_FILE = re.compile(
    r"(?:^|/)(?:CMakeLists\.txt|(?:GNU)?[Mm]akefile|meson\.build|setup\.py|build\.rs|build\.config\.\w+"
    r"|(?:tsup|tsdown|rollup|webpack)\.config\.\w+)$|\.cmake$"
)
_DATA = re.compile(  # by its extension, or by a directory such as testdata/
    r"\.(?:json[l5c]?|ya?ml|toml|xml|[ct]sv|txt|ini|html?|svg|png|jpe?g|gif|pdf|bin|dat|gz|zip|log|pem|npy"
    r"|golden|out|output|input|expected|std(?:err|out))$|(?i:(?:^|/)(?:test[-_]?(?:data|cases|files)|golden|snapshots)/)"
)
# Frameworks find these by the name of their directory.
_SHIPPED = re.compile(r"(?:^|/)(?:templates|jinja2|views|layouts|partials|static|public|locales?|i18n|translations)/")
_FOR_TESTS = re.compile(r"(?i:(?:^|/)(?:test[^/]*|golden|snapshots|expected|examples?)/)|\.(?:golden|expected)$")
_INCLUDES = re.compile(r"\.(?:html?|xml|txt|svg)$")  # a template that may include others
_GO_EMBED = re.compile(rb"^\s*//go:embed (.+)", re.M)  # "//go:embed pages/*.html static"
# mock_db.py
_MAY_HELP_TESTS = re.compile(r"(?i:(?:^|[/_.-])(?:(?:unit)?test|spec(?:/|s/)|mock|fake|stub))|^(?:examples?|docs\w*)/")
_NAMED_LIKE_A_SPEC = re.compile(r"_spec\.(?:py|go|rs|java|[ch](?:c|pp)?)$")  # no runner of these languages collects it
_NAME_IN_A_PATH = re.compile(rb"""(?:["'`/]|go:embed )([\w.@+-]+)(?=["'`/\n])""")  # data and a.json in "data/a.json"
_MANIFESTS = ("package.json", "pyproject.toml", "setup.py", "go.mod", "Cargo.toml")
_PYTHON_IMPORT = re.compile(r"^[ \t]*(?:from (\.*)([\w.]*) import (\([^)]*|.*)|import (.*))", re.M)
_PATH_IMPORT = re.compile(r"""(?:\bfrom|\bimport|\brequire|#\s*include)[\s(]*["'<]([^"'>\n]+)""")  # JavaScript, C
_GO_IMPORT = re.compile(r'^(?:import)?\s+(?:[\w.]+ )?"([\w.~/-]+)"\s*$', re.M)
_RUST_MODULE = re.compile(r"\bmod (\w+);")


def roles_of(tree: Tree, changed: Collection[str], supplied: Iterable[str] = ()) -> Roles:
    """The roles in a commit that changes some files. `tree` has those before and after it, without submodules.

    No answer may write to the directories `supplied` in any case.
    """
    setup = {path for path, content in tree.files.items() if configures_tests(path, content)}
    rest = [path for path in tree.files if not comes_with_tests(path) and path not in setup]
    unnamed_tests = {path for path in rest if not is_documentation(path) and _defines_tests(path, tree.files[path])}
    code = {path for path in rest if not is_documentation(path) and not _is_data(path)} - unnamed_tests
    with_own_tests = _imported_by(tree, code, unnamed_tests)  # some frameworks keep tests in the source
    code, unnamed_tests = code | with_own_tests, unnamed_tests - with_own_tests
    sources = _sources(tree, code)
    tests = {path for path in tree.files if is_test_file(path)}.difference(sources) | unnamed_tests

    # Only tests import a helper. A commit that changes nothing else is about the helper itself.
    helpers = set(filter(_MAY_HELP_TESTS.search, code.intersection(changed)))
    helpers -= _imported_by(tree, code - helpers, helpers)
    if helpers == code.intersection(changed):
        helpers = set()
    others = set(rest) - code - unnamed_tests
    data = _test_data(tree, others, (code - helpers) | sources, tests | helpers, changed)
    with_tests = {path for path in setup | unnamed_tests | helpers | data if not comes_with_tests(path)}
    return Roles(tuple(sorted(sources)), tuple(sorted({*_collapsed(with_tests, tree, sources), *supplied})))


def configures_tests(path: str, content: bytes) -> bool:
    """Whether a file declares the tests or their dependencies, besides those of `comes_with_tests`."""
    if _CMAKE_FILE.search(path):
        return _REGISTERS_TESTS.search(content) is not None
    return _CONFIGURES_TESTS.search(path) is not None


def is_build_file(path: str) -> bool:
    """Whether a file says how the project is built."""
    return _BUILD_FILE.search(path) is not None


def _is_data(path: str) -> bool:
    return _DATA.search(path) is not None and not is_build_file(path)


@functools.lru_cache(maxsize=65536)
def _defines_tests(path: str, content: bytes) -> bool:
    language = language_of(path)
    # Python's projects have functions such as test_connection, which no runner collects.
    if language is Language.PYTHON and not is_test_file(path) and not _IMPORTS_RUNNER.search(content):
        return False
    return language not in (None, Language.RUST) and _DEFINES_TESTS.search(content) is not None


def _sources(tree: Tree, code: Set[str]) -> set[str]:
    """The files that are named like tests, but that the project imports or ships."""
    named = {path for path in tree.files if is_test_file(path) and language_of(path) and not path.endswith("_test.go")}
    named = {path for path in named if not _defines_tests(path, tree.files[path])}
    shipped = {path for path in named if _is_shipped(path)}
    return shipped | _imported_by(tree, code | shipped, named)


def _is_shipped(path: str) -> bool:
    if path.endswith(".java"):
        return "/src/main/" in f"/{path}" and "/src/test/" not in f"/{path}"
    return _NAMED_LIKE_A_SPEC.search(path) is not None and not is_test_file(f"{posixpath.dirname(path)}/")


def _test_data(tree: Tree, others: Set[str], code: Set[str], tests: Set[str], changed: Collection[str]) -> set[str]:
    """Those of the `others`, which are data and documentation, that the tests read and the project does not."""
    in_code = set[str]().union(*(_names_in(tree.files[path]) for path in code if not is_build_file(path)))
    in_tests = set[str]().union(*(_names_in(tree.files[path]) for path in tests if language_of(path)))
    with_code = parent_directories(code)
    data = set()
    for file in map(PurePosixPath, others - _shipped_data(tree, others, code, in_code)):
        directories = {parent.name for parent in file.parents if str(parent) not in with_code}
        is_changed = str(file) in changed
        if is_documentation(str(file)):
            is_read = is_changed and (file.name in in_tests or not directories.isdisjoint(in_tests))
        elif not {file.name, file.stem}.isdisjoint(in_code) or "/src/main/" in f"/{file}":
            is_read = False
        elif file.name in in_tests:
            is_read = True
        else:
            is_read = directories.isdisjoint(in_code) and (is_changed or not directories.isdisjoint(in_tests))
        if is_read:
            data.add(str(file))
    return data


def _shipped_data(tree: Tree, others: Set[str], code: Set[str], in_code: Set[str]) -> set[str]:
    """Those of the `others` that the project ships without naming them: by a convention, or through each other."""
    embedded = tuple(
        posixpath.normpath(posixpath.join(posixpath.dirname(path), pattern.strip('"`').removeprefix("all:")))
        for path in code
        if path.endswith(".go")
        for line in _GO_EMBED.findall(tree.files[path])
        for pattern in line.decode(errors="replace").split()
    )
    candidates = {path for path in others if not is_documentation(path) and not _FOR_TESTS.search(path)}
    shipped = {path for path in candidates if _SHIPPED.search(path) or any(is_below(path, glob) for glob in embedded)}
    including = [path for path in candidates if path in shipped or posixpath.basename(path) in in_code]
    while including:
        names = set[str]().union(*(_names_in(tree.files[path]) for path in including if _INCLUDES.search(path)))
        including = [path for path in candidates - shipped if posixpath.basename(path) in names]
        shipped.update(including)
    return shipped


@functools.lru_cache(maxsize=65536)
def _names_in(content: bytes) -> frozenset[str]:
    """The words that may be names of files or directories."""
    return frozenset(name.decode() for name in _NAME_IN_A_PATH.findall(content) if not name.isdigit())


def _collapsed(supplied: Set[str], tree: Tree, sources: Set[str]) -> Iterator[str]:
    """Yield each supplied path, or instead its outermost directory that has only supplied files and tests."""
    own = (path for path in tree.files if path in sources or not (path in supplied or is_test_file(path)))
    with_own = {".", *parent_directories(own)}
    for path in supplied:
        outermost_first = map(str, reversed(PurePosixPath(path).parents))
        yield next((directory for directory in outermost_first if directory not in with_own), path)


def _imported_by(tree: Tree, importers: Iterable[str], targets: Set[str]) -> set[str]:
    """Those of the files `targets` that the `importers` import, directly or through each other."""
    by_name = defaultdict[str, list[str]](list)
    for path in targets:
        by_name[posixpath.basename(_module(path))].append(path)
    reached: set[str] = set()
    waiting = list(importers) if targets else []
    while waiting:
        importer = waiting.pop()
        for module in _imported(importer, tree.files[importer]):
            for path in by_name.get(posixpath.basename(module), ()):
                if path not in reached and _refers_to(module, path) and _are_in_one_package(tree, importer, path):
                    reached.add(path)
                    waiting.append(path)
    return reached


def _are_in_one_package(tree: Tree, importer: str, path: str) -> bool:
    """Whether a project can ship both files. A script or a benchmark next to the tests may import those too."""
    shared = posixpath.commonpath([posixpath.dirname(importer), posixpath.dirname(path)])
    is_top = not shared or any(f"{shared}/{manifest}" in tree.files for manifest in _MANIFESTS)
    return not is_top or posixpath.dirname(importer) == posixpath.dirname(path) or path.endswith(".go")


def _module(path: str) -> str:
    """The path by which a file is imported."""
    stem = posixpath.splitext(path)[0]
    is_directory = path.endswith(".go") or posixpath.basename(stem) in ("__init__", "index", "mod")
    return posixpath.dirname(path) if is_directory else stem


def _refers_to(module: str, path: str) -> bool:
    if path.endswith(".go"):
        return module.endswith(f"/{_module(path)}")
    return language_of(path) is not None and f"/{_module(path)}".endswith(f"/{module}")


@functools.lru_cache(maxsize=65536)
def _imported(path: str, content: bytes) -> tuple[str, ...]:
    """The modules that a file imports, as the ends of their paths."""
    text, directory, language = content.decode(errors="replace"), posixpath.dirname(path), language_of(path)
    if language is Language.PYTHON:
        return tuple(_python_imports(text, directory))
    if language is Language.GO:
        return tuple(_GO_IMPORT.findall(text))
    if language is Language.RUST:
        names = _RUST_MODULE.findall(inline_tests.removed(path, text))
        return tuple(posixpath.join(parent, name) for name in names for parent in (directory, _module(path)))
    if language in (Language.C, Language.CPP):
        return tuple(posixpath.splitext(name)[0].lstrip("./") for name in _PATH_IMPORT.findall(text))
    relative = (name for name in _PATH_IMPORT.findall(text) if name.startswith("."))
    paths = (posixpath.normpath(posixpath.join(directory, name)) for name in relative)
    return tuple(re.sub(r"(?:/index)?(?:\.[cm]?[jt]sx?)?$", "", name, count=1) for name in paths)


def _python_imports(text: str, directory: str) -> Iterator[str]:
    for dots, module, names, modules in _PYTHON_IMPORT.findall(text):
        yield from (name.replace(".", "/") for name in re.findall(r"[\w.]+", modules))
        if names:
            start = posixpath.join(directory, *[".."] * (len(dots) - 1)) if dots else ""
            package = posixpath.normpath(posixpath.join(start, module.replace(".", "/")))
            yield package
            yield from (posixpath.normpath(f"{package}/{name}") for name in re.findall(r"\w+", names))
