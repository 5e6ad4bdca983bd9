"""Compiles Go by calling its compiler and linker directly. The go command takes longer to plan than they take to work.

Only plain sources are compiled in this way: they import nothing but the standard library, and have no directive and no
special test function. For all others, this module only has their imports built, so that no answer pays for that.
"""

from __future__ import annotations

import json
import logging
import re
import shlex
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge._util.speedups import speedups_enabled
from halo_forge.answers.lexer import GO as LEXER
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import RESULT_PATH, Command
from halo_forge.types import Execution
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.joining import SourceNames
from halo_forge.verifiers.shortcuts.go_library import (
    PACKAGE,
    STUB_TEST,
    Recipe,
    build_packages,
    standard_packages,
    stored_recipe,
    vet_facts,
)
from halo_forge.verifiers.toolchain import Toolchain

_log = logging.getLogger(__name__)

_COMMENT = r"//[^\n]*+|/\*.*?\*/"
_SPACE = rf"(?:[\s;\ufeff]|{_COMMENT})*+"
_PATH = r"""["`]([^"`\n]*+)["`]"""
_SPEC = rf"[\w.]*+{_SPACE}{_PATH}{_SPACE}"
# The package clause and the imports
_HEADER = re.compile(
    rf"{_SPACE}package\b{_SPACE}(?P<name>\w+){_SPACE}(?:import\b{_SPACE}(?:{_SPEC}|\({_SPACE}(?:{_SPEC})*\){_SPACE}))*",
    re.S,
)
_IMPORTED = re.compile(f"{_COMMENT}|{_PATH}", re.S)
_READ_BY_GO_COMMAND = re.compile(r"//go:|\+build|[/*]line |[\0\ufeff]|\bpackage documentation\b")
_SPECIAL_FUNCTION = re.compile(r"\bfunc\s+((?:Test|Benchmark|Fuzz|Example)\w*)")
_PLAIN_TEST = re.compile(r"\bfunc (Test(?!Main\b)(?:[A-Z0-9_]\w*)?)\(\w+ \*\w+\.T\) \{")
_DIAGNOSTICS = re.compile(rb"(?:\./\w+\.go:\d+(?::\d+)?: (?!internal compiler error).*\n(?:\t.*\n)*)+")
_HAS_ERRORS = 100  # the exit status if the compiler rejects the sources
_FEW_COLLECTIONS = {"GOGC": "off", "GOMEMLIMIT": "256MiB", "GOMAXPROCS": "1"}
_RETRY_AFTER_S = 60.0


@dataclass(frozen=True, slots=True)
class _Package:
    """The sources of a compile.

    Attributes:
        tests: the names of the test functions; ``None`` for a program.
        is_plain: whether the go command would only pass the sources to its tools.
    """

    name: str
    files: Sequence[str]
    imports: frozenset[str]
    tests: Sequence[str] | None
    is_plain: bool

    @classmethod
    def of(cls, names: SourceNames, files: Mapping[str, bytes]) -> _Package:
        sources = [content.decode(errors="replace") for name, content in files.items() if name.endswith(".go")]
        headers = [header for header in map(_HEADER.match, sources) if header is not None]
        imports = frozenset(path for header in headers for path in _IMPORTED.findall(header[0]) if path)
        name = headers[0]["name"] if headers else ""

        own_files = (names.source, *names.other_sources)
        has_odd_import = any(header.string.startswith("import", header.end()) for header in headers)
        is_plain = len(headers) == len(files) == len(own_files) and not has_odd_import
        is_plain = is_plain and not any(map(_READ_BY_GO_COMMAND.search, sources))
        if not names.source.endswith("_test.go"):
            return cls(name, own_files, imports, None, is_plain and name == "main")

        code = "\n".join(map(LEXER.mask_literals, sources))
        tests = _PLAIN_TEST.findall(code)
        return cls(name, own_files, imports, tests, is_plain and tests == _SPECIAL_FUNCTION.findall(code))

    @property
    def path(self) -> str:
        """The import path that the go command gives it."""
        return f"{PACKAGE}_test" if self.name.endswith("_test") else PACKAGE


class DirectGo:
    """The shortcut for Go. Safe to use from several threads."""

    def __init__(self, context: JudgeContext) -> None:
        self._context = context
        self._standard: frozenset[str] = frozenset()
        self._retry_at = 0.0  # after a failed build

    def compile(self, toolchain: Toolchain, names: SourceNames, command: Command) -> Execution | None:
        self._standard = self._standard or standard_packages(toolchain)
        package = _Package.of(names, command.files)
        if (recipe := self._recipe(package, toolchain, command)) is None:
            return self._context.run(replace(command, limits=toolchain.with_time_to_warm_up(command.limits)))

        is_suitable = package.is_plain and package.imports <= self._standard and not toolchain.spec.flags
        if not (is_suitable and recipe.tools and speedups_enabled("direct-go")):
            return None
        execution = self._context.run(_direct_command(package, recipe, toolchain.cached[0].directory, command))
        return _as_of_go_command(package, execution)

    def _recipe(self, package: _Package, toolchain: Toolchain, command: Command) -> Recipe | None:
        """``None`` if the imports can't be built or stored, as on a full disk."""
        is_test = package.tests is not None
        recipe = stored_recipe(toolchain, is_test=is_test)
        if not (missing := ((package.imports & self._standard) | {"runtime"}) - recipe.imports):
            return recipe
        if time.monotonic() < self._retry_at:
            return None

        files = toolchain.cached[0]
        edition = files.restore()
        try:
            return build_packages(missing, toolchain, command, is_test=is_test)
        except JudgeError as error:
            if not files.is_intact(edition):
                raise
            _log.warning("go is slower than it could be: its packages could not be cached (%s)", error)
            self._retry_at = time.monotonic() + _RETRY_AFTER_S
            return None


def _direct_command(package: _Package, recipe: Recipe, cache: Path, command: Command) -> Command:
    archives = {name: str(cache / path) for name, path in recipe.archives.items()}
    import_config = "".join(f"packagefile {name}={path}\n" for name, path in archives.items())
    compiler = [*recipe.tools["compile"], "-dwarf=false", "-importcfg", "importcfg"]
    sources = [f"./{name}" for name in package.files]

    files = {}
    if package.tests is None:
        steps = [[*compiler, "-p", "main", "-o", "main.a", *sources]]
    else:
        import_config += f"packagefile {package.path}=tests.a\n"
        files["_testmain.go"] = _test_main(package, recipe)
        steps = [[*compiler, "-p", package.path, "-o", "tests.a", *sources]]
        if "vet" in recipe.tools:  # go test fails if vet objects
            files["vet.cfg"] = _vet_config(package, recipe, archives, cache)
            steps.append([*recipe.tools["vet"], "vet.cfg"])
        steps.append([*compiler, "-p", "main", "-o", "main.a", "_testmain.go"])

    files |= {"importcfg": import_config, "importcfg.link": import_config + recipe.build_info}
    steps.append([*recipe.tools["link"], "-s", "-w", "-importcfg", "importcfg.link", "-o", "program", "main.a"])
    first, *others = map(shlex.join, steps)
    script = f'{first} || exit {_HAS_ERRORS}; {" && ".join(others)} && exec cat program >"$0"'
    return replace(
        command,
        argv=("/bin/sh", "-c", script, RESULT_PATH),
        files={**command.files, **{name: text.encode() for name, text in files.items()}},
        env={**command.env, **_FEW_COLLECTIONS},
    )


def _test_main(package: _Package, recipe: Recipe) -> str:
    tests = "".join(STUB_TEST.replace("TestStub", name) for name in package.tests or ())
    return recipe.test_main.replace(STUB_TEST, tests).replace(f'_test "{PACKAGE}"', f'_test "{package.path}"')


def _vet_config(package: _Package, recipe: Recipe, archives: Mapping[str, str], cache: Path) -> str:
    with_facts = package.imports.intersection(recipe.vet_config["PackageVetx"])
    own_settings = {
        "ID": package.path,
        "ImportPath": package.path,
        "Dir": ".",
        "GoFiles": package.files,
        "PackageFile": {name: archives[name] for name in package.imports if name in archives},
        "PackageVetx": {name: str(cache / vet_facts(name)) for name in with_facts},
        "VetxOutput": "vet.out",
        "Stdout": "",
    }
    return json.dumps(recipe.vet_config | own_settings)


def _as_of_go_command(package: _Package, execution: Execution) -> Execution | None:
    """What the go command would have reported; ``None`` unless that is a silent success, or errors in the sources."""
    output = execution.stdout + execution.stderr
    if execution.killed_by is not None:
        return None
    if execution.exit_code == 0:
        return execution if execution.result and not output else None

    # go test parses the sources itself, and has its own words for a syntax error.
    has_other_words = package.tests is not None and b"syntax error" in output
    if execution.exit_code != _HAS_ERRORS or not _DIAGNOSTICS.fullmatch(output) or has_other_words:
        return None
    heading = f"# {package.path}\n" if package.tests is None else f"# {package.path} [{PACKAGE}.test]\n"
    return replace(execution, exit_code=1, stdout=b"", stderr=heading.encode() + output)
