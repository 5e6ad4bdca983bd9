"""Decides which files are the project's source and which come with its tests, where their names would mislead.

For example, ``app/testing.py`` is source if the project imports it. The evidence is what the code and the tests import
or mention, and which files define tests. A file that belongs to the tests is *supplied*: the task provides it, and an
answer's changes to it are discarded. If in doubt, a changed file is supplied. A file that the project ships is never
supplied, because a right answer may need to change it.
"""

from __future__ import annotations

import functools
import posixpath
import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Set
from fnmatch import fnmatchcase
from pathlib import PurePosixPath

from halo_forge.data.from_repo.commits.change import is_documentation, language_of, text_of
from halo_forge.problems.projects.tree import parent_directories
from halo_forge.tasks.project import inline_tests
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
# Directories that web frameworks load by convention, so that the code never mentions their files.
_WEB_ASSET = re.compile(r"(?:^|/)(?:templates|jinja2|views|layouts|partials|static|public|locales?|i18n|translations)/")
_TEST_DATA_PATH = re.compile(r"(?i:(?:^|/)(?:test[^/]*|golden|snapshots|expected|examples?)/)|\.(?:golden|expected)$")
_MAY_INCLUDE_FILES = re.compile(r"\.(?:html?|xml|txt|svg)$")  # templates
_GO_EMBED = re.compile(rb"^\s*//go:embed (.+)", re.M)  # "//go:embed pages/*.html static"
# A path that suggests a test helper, such as mock_db.py
_MAY_HELP_TESTS = re.compile(r"(?i:(?:^|[/_.-])(?:(?:unit)?test|spec(?:/|s/)|mock|fake|stub))|^(?:examples?|docs\w*)/")
_NAMED_LIKE_A_SPEC = re.compile(r"_spec\.(?:py|go|rs|java|[ch](?:c|pp)?)$")  # not a test in these languages
_NAME_IN_A_PATH = re.compile(rb"""(?:["'`/]|go:embed )([\w.@+-]+)(?=["'`/\n])""")  # data and a.json in "data/a.json"
_MANIFESTS = ("package.json", "pyproject.toml", "setup.py", "go.mod", "Cargo.toml")
_PYTHON_IMPORT = re.compile(r"^[ \t]*(?:lazy )?(?:from (\.*)([\w.]*) import (\([^)]*|.*)|import (.*))", re.M)
_PATH_IMPORT = re.compile(r"""(?:\bfrom|\bimport|\brequire|#\s*include)[\s(]*["'<]([^"'>\n]+)""")  # JavaScript, C
_GO_IMPORT = re.compile(r'^(?:import)?\s+(?:[\w.]+ )?"([\w.~/-]+)"\s*$', re.M)
_GENERATED_PATH = re.compile(r"(?:^|/)(?:dist|__generated__)/|\.min\.(?:js|css)$|\.(?:js|css)\.map$")
_GENERATED_HEADER = re.compile(rb"^\W.*(?:@generated|(?i:generated\b.*\bdo not edit))", re.M)
_GENERATED_ATTRIBUTE = re.compile(r"^([^#\s]\S*)(?:[ \t].*)?[ \t](-?linguist-generated\S*)", re.M)
_HEADER_BYTES = 1000
_RUST_MODULE = re.compile(r"\bmod (\w+);")


def roles_of(tree: Tree, changed: Collection[str], supplied: Iterable[str] = ()) -> Roles:
    """Classify the files of a commit as source or supplied.

    `tree` has the files from before and after the commit, without submodules. The directories or files in `supplied`
    are classified as supplied in any case.
    """
    test_config = {path for path, content in tree.files.items() if configures_tests(path, content)}
    undecided = [path for path in tree.files if not comes_with_tests(path) and path not in test_config]
    without_docs = [path for path in undecided if not is_documentation(path)]
    tests_by_content = {path for path in without_docs if _defines_tests(path, tree.files[path])}
    code = {path for path in without_docs if not _is_data(path)} - tests_by_content
    code_with_tests = _imported_by(tree, code, tests_by_content)  # some frameworks keep tests in the source
    code, tests_by_content = code | code_with_tests, tests_by_content - code_with_tests
    sources = _sources_named_like_tests(tree, code)
    tests = {path for path in tree.files if is_test_file(path)}.difference(sources) | tests_by_content

    # A helper is a file that only tests import. But if a commit changes only helpers, they are its source.
    helpers = set(filter(_MAY_HELP_TESTS.search, code.intersection(changed)))
    helpers -= _imported_by(tree, code - helpers, helpers)
    if helpers == code.intersection(changed):
        helpers = set()
    data_and_docs = set(undecided) - code - tests_by_content
    test_data = _test_data(tree, data_and_docs, (code - helpers) | sources, tests | helpers, changed)
    with_tests = {path for path in test_config | tests_by_content | helpers | test_data if not comes_with_tests(path)}
    return Roles(tuple(sorted(sources)), tuple(sorted({*_collapse_paths(with_tests, tree, sources), *supplied})))


def configures_tests(path: str, content: bytes) -> bool:
    """Whether a file declares tests or their dependencies. It covers the cases that `comes_with_tests` does not."""
    if _CMAKE_FILE.search(path):
        return _REGISTERS_TESTS.search(content) is not None
    return _CONFIGURES_TESTS.search(path) is not None


def is_build_file(path: str) -> bool:
    """Whether a file says how the project is built."""
    return _BUILD_FILE.search(path) is not None


def is_generated(path: str, tree: Tree) -> bool:
    """Whether a tool writes this file, according to ``.gitattributes``, or else to its path or its first lines."""
    for directory in PurePosixPath(path).parents:
        relative = f"/{PurePosixPath(path).relative_to(directory)}"
        rules = _GENERATED_ATTRIBUTE.findall(text_of(tree, str(directory / ".gitattributes")))
        for pattern, attribute in reversed(rules):
            anchored = f"/{pattern.lstrip('/')}" if "/" in pattern else f"*/{pattern}"
            if fnmatchcase(relative, anchored.replace("/**/", "*/")):
                return attribute in ("linguist-generated", "linguist-generated=true")
    return bool(_GENERATED_PATH.search(path) or _GENERATED_HEADER.search(tree.files.get(path, b"")[:_HEADER_BYTES]))


def _is_data(path: str) -> bool:
    return _DATA.search(path) is not None and not is_build_file(path)


@functools.lru_cache(maxsize=65536)
def _defines_tests(path: str, content: bytes) -> bool:
    language = language_of(path)
    # Python source may have a function such as test_connection that is not a test.
    if language is Language.PYTHON and not is_test_file(path) and not _IMPORTS_RUNNER.search(content):
        return False
    return language not in (None, Language.RUST) and _DEFINES_TESTS.search(content) is not None


def _sources_named_like_tests(tree: Tree, code: Set[str]) -> set[str]:
    """The files that are named like tests, but that the project imports or ships."""
    named = {path for path in tree.files if is_test_file(path) and language_of(path) and not path.endswith("_test.go")}
    named = {path for path in named if not _defines_tests(path, tree.files[path])}
    shipped = {path for path in named if _is_shipped(path)}
    return shipped | _imported_by(tree, code | shipped, named)


def _is_shipped(path: str) -> bool:
    if path.endswith(".java"):
        return "/src/main/" in f"/{path}" and "/src/test/" not in f"/{path}"
    return _NAMED_LIKE_A_SPEC.search(path) is not None and not is_test_file(f"{posixpath.dirname(path)}/")


def _test_data(tree: Tree, non_code: Set[str], code: Set[str], tests: Set[str], changed: Collection[str]) -> set[str]:
    """The data and documentation files (`non_code`) that the tests read and the project does not."""
    named_by_code = set[str]().union(*(_names_in(tree.files[path]) for path in code if not is_build_file(path)))
    named_by_tests = set[str]().union(*(_names_in(tree.files[path]) for path in tests if language_of(path)))
    code_directories = parent_directories(code)
    data = set()
    for file in map(PurePosixPath, non_code - _shipped_data(tree, non_code, code, named_by_code)):
        directories = {parent.name for parent in file.parents if str(parent) not in code_directories}
        is_changed = str(file) in changed
        tests_name_directory = not directories.isdisjoint(named_by_tests)
        if is_documentation(str(file)):  # only if it has changed, and the tests name it or its directory
            is_test_data = is_changed and (file.name in named_by_tests or tests_name_directory)
        elif not {file.name, file.stem}.isdisjoint(named_by_code) or "/src/main/" in f"/{file}":
            is_test_data = False  # the code names it, or it is a Java resource
        elif file.name in named_by_tests:
            is_test_data = True
        else:  # nobody names the file itself, so its directories decide
            is_test_data = directories.isdisjoint(named_by_code) and (is_changed or tests_name_directory)
        if is_test_data:
            data.add(str(file))
    return data


def _shipped_data(tree: Tree, files: Set[str], code: Set[str], named_by_code: Set[str]) -> set[str]:
    """The `files` that ship although the code never names them: by convention, or included by a shipped template."""
    embedded = tuple(
        posixpath.normpath(posixpath.join(posixpath.dirname(path), pattern.strip('"`').removeprefix("all:")))
        for path in code
        if path.endswith(".go")
        for line in _GO_EMBED.findall(tree.files[path])
        for pattern in line.decode(errors="replace").split()
    )
    candidates = {path for path in files if not is_documentation(path) and not _TEST_DATA_PATH.search(path)}
    shipped = {path for path in candidates if _WEB_ASSET.search(path) or any(is_below(path, glob) for glob in embedded)}
    frontier = [path for path in candidates if path in shipped or posixpath.basename(path) in named_by_code]
    while frontier:
        names = set[str]().union(*(_names_in(tree.files[path]) for path in frontier if _MAY_INCLUDE_FILES.search(path)))
        frontier = [path for path in candidates - shipped if posixpath.basename(path) in names]
        shipped.update(frontier)
    return shipped


@functools.lru_cache(maxsize=65536)
def _names_in(content: bytes) -> frozenset[str]:
    """The words that may be names of files or directories."""
    return frozenset(name.decode() for name in _NAME_IN_A_PATH.findall(content) if not name.isdigit())


def _collapse_paths(supplied: Set[str], tree: Tree, sources: Set[str]) -> Iterator[str]:
    """Yield each supplied path, or instead its outermost directory that has only supplied files and tests."""
    project_files = (path for path in tree.files if path in sources or not (path in supplied or is_test_file(path)))
    project_directories = {".", *parent_directories(project_files)}
    for path in supplied:
        outermost_first = map(str, reversed(PurePosixPath(path).parents))
        yield next((directory for directory in outermost_first if directory not in project_directories), path)


def _imported_by(tree: Tree, importers: Iterable[str], targets: Set[str]) -> set[str]:
    """The files in `targets` that `importers` import, directly or through other targets."""
    by_name = defaultdict[str, list[str]](list)
    for path in targets:
        by_name[posixpath.basename(_import_path(path))].append(path)
    reached: set[str] = set()
    waiting = list(importers) if targets else []
    while waiting:
        importer = waiting.pop()
        for module in _imported_modules(importer, tree.files[importer]):
            for path in by_name.get(posixpath.basename(module), ()):
                if path not in reached and _refers_to(module, path) and _are_in_one_package(tree, importer, path):
                    reached.add(path)
                    waiting.append(path)
    return reached


def _are_in_one_package(tree: Tree, importer: str, path: str) -> bool:
    """Whether both files may be in one shipped package. Top-level scripts may import tests without shipping them."""
    shared = posixpath.commonpath([posixpath.dirname(importer), posixpath.dirname(path)])
    meet_at_project_root = not shared or any(f"{shared}/{manifest}" in tree.files for manifest in _MANIFESTS)
    return not meet_at_project_root or posixpath.dirname(importer) == posixpath.dirname(path) or path.endswith(".go")


def _import_path(path: str) -> str:
    """The path by which a file is imported: ``app/db`` for ``app/db.py``, ``app/db/index.js`` or ``app/db/a.go``."""
    stem = posixpath.splitext(path)[0]
    is_directory = path.endswith(".go") or posixpath.basename(stem) in ("__init__", "index", "mod")
    return posixpath.dirname(path) if is_directory else stem


def _refers_to(module: str, path: str) -> bool:
    if path.endswith(".go"):
        return module.endswith(f"/{_import_path(path)}")
    return language_of(path) is not None and f"/{_import_path(path)}".endswith(f"/{module}")


@functools.lru_cache(maxsize=65536)
def _imported_modules(path: str, content: bytes) -> tuple[str, ...]:
    """The modules that a file imports, each as a path suffix without extension, such as ``app/models``."""
    text, directory, language = content.decode(errors="replace"), posixpath.dirname(path), language_of(path)
    if language is Language.PYTHON:
        return tuple(_python_imports(text, directory))
    if language is Language.GO:
        return tuple(_GO_IMPORT.findall(text))
    if language is Language.RUST:
        names = _RUST_MODULE.findall(inline_tests.without_tests(path, text))
        return tuple(posixpath.join(parent, name) for name in names for parent in (directory, _import_path(path)))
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
