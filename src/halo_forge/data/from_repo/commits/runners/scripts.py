"""Reads how the packages of a JavaScript project are tested and built, from the scripts in their ``package.json``.

A script that calls others is expanded, so that no package manager has to run in the sandbox. Nothing is run here.
"""

from __future__ import annotations

import fnmatch
import json
import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import dropwhile, takewhile

from halo_forge.data.from_repo.commits.runners.known import RUNNERS, Runner, in_directory
from halo_forge.models.messages import as_object
from halo_forge.tasks.dependencies.installed.base import paths_named
from halo_forge.types import JSONObject
from halo_forge.types.project import Tree

_QUOTED = r""""(?:[^"\\]|\\.)*"|'[^']*'"""
_SHELL_STEP = re.compile(rf"(?:{_QUOTED}|[^&;]|(?<!&)&(?!&))+")  # one command of "a && b; c"
_WORD = re.compile(rf"(?:{_QUOTED}|\S)+")
_ASSIGNMENT = re.compile(r"[A-Za-z_]\w*=")
_SCRIPT_CALL = re.compile(  # npm run lint -- --fix
    r"(?P<before>.*?)\b(?:npm(?: run(?:-script)?)?|pnpm(?: run)?|yarn(?: run)?|node --run)(?: -s| --silent)? "
    r"(?P<name>[\w:.-]+)(?: --(?= |$))?(?P<arguments>.*)"
)
_MULTI_SCRIPT_CALL = re.compile(r"(?:run-[sp]|npm-run-all2?) (.*)")  # run-s lint test:*
_NPX_PREFIX = re.compile(r"^(?:npx(?: --no-install)?|pnpm exec|yarn exec) (?!-)")
_PROGRAM = re.compile(r"(?:.*/)?_?(vitest|jest|mocha)(?:\.[cm]?js)?")  # node_modules/.bin/_mocha
_STYLE_CHECKER = re.compile(r"lint(?:er)?\b|prettier|biome|standard\b|\b(?:xo|tsd|format)\b|attw|knip|size-limit", re.I)
_LAUNCHER = re.compile(  # a word that may come before the program's name
    r"\w+=.*|-.*|(?:cross-)?env|p?np[mx]|yarn|bun|run|exec|(?:ts-)?node|tsx|(?:ba)?sh|xargs|concurrently|turbo|lerna"
)
# Options for reports, coverage and watching, which would conflict with those of `Runner.reporting`.
_DROPPED_OPTION = re.compile(
    r"--(?:(?:test-)?reporters?(?:-[\w-]+)?|outputFile\S*|(?:collect|experimental-test-|test-)?[cC]overage[\w.-]*"
    r"|watch(?:All)?|ui|bail|runInBand|maxWorkers|json|run)(?:=.*)?|-[ROwbi]"
)
_TAKES_A_VALUE = re.compile(
    r"--(?:(?:test-)?reporters?(?:-[\w-]+)?|outputFile|maxWorkers|require|import|(?:experimental-)?loader|timeout|slow|ui"
    r"|config|file|extension|ignore|exclude|f?grep|node-option|project|dir|root|environment|env|mode|pool|globals"
    r"|retries|conditions|env-file|rootDir|selectProjects|test(?:Timeout|Match|Regex|Environment|PathPatterns?)"
    r"|test-(?:timeout|concurrency|name-pattern)|testPathIgnorePatterns)|-[ROrtusgcnC]"
)
_DEPENDENCIES = ("dependencies", "devDependencies", "peerDependencies")
_MAX_CALL_DEPTH = 5


@dataclass(frozen=True, slots=True)
class NpmPackage:
    """A directory with a ``package.json``. `directory` is empty for the repository's root."""

    directory: str
    manifest: JSONObject

    @property
    def scripts(self) -> dict[str, str]:
        return {name: text for name, text in as_object(self.manifest.get("scripts")).items() if isinstance(text, str)}

    @property
    def dependencies(self) -> list[str]:
        return [name for key in _DEPENDENCIES for name in as_object(self.manifest.get(key))]

    def steps(self, script: str, depth: int = 0) -> Iterator[str]:
        """The commands of a script, with those of the scripts that it calls and of its ``pre`` script."""
        scripts = self.scripts
        text = " && ".join(scripts[name] for name in (f"pre{script}", script) if name in scripts)
        for step in map(str.strip, _SHELL_STEP.findall(text) if depth < _MAX_CALL_DEPTH else ()):
            if (call := _SCRIPT_CALL.fullmatch(step)) and call["name"] in scripts:
                # In "CI=1 npm run unit -- -x", "CI=1" and "-x" go to the last step of the script "unit".
                *earlier, last = list(self.steps(call["name"], depth + 1)) or [":"]  # ":" does nothing
                yield from (*earlier, call["before"] + last + call["arguments"])
            elif multi_call := _MULTI_SCRIPT_CALL.fullmatch(step):
                names = (name for word in multi_call[1].split() for name in fnmatch.filter(scripts, word.strip("'\"")))
                yield from (inner for name in names for inner in self.steps(name, depth + 1))
            elif step:
                yield _NPX_PREFIX.sub("", step)

    def script_runner(self) -> tuple[Runner, list[str]] | None:
        """The runner that the package's test script starts, and the script's earlier steps, which may be a build."""
        names = [name for name in self.scripts if re.match(r"test|unit|mocha|jest", name)]
        for name in sorted(names, key=lambda name: (name != "test", "unit" not in name, len(name))):
            earlier_steps: list[str] = []
            for step in self.steps(name):
                if (runner := _runner_of(step)) is not None:
                    return runner, earlier_steps
                if not _is_style_check(step):
                    earlier_steps.append(step)
        return None

    def runner(self) -> Runner | None:
        """The runner that is started here; ``None`` if the package's tests are run from further up, or not at all."""
        if (from_script := self.script_runner()) is not None:
            return from_script[0]
        if self.directory and "test" not in self.scripts:  # only the root needs no test script
            return None
        return next((RUNNERS[name] for name in ("vitest", "jest", "mocha") if name in self.dependencies), None)

    def build_steps(self) -> list[str]:
        script = next((name for name in ("build", "compile") if name in self.scripts), "")
        return [step for step in self.steps(script) if not _is_style_check(step)] if script else []

    def is_built(self, tree: Tree) -> bool:
        """Whether the tree already has the package's entry points (``main`` and ``exports``)."""
        entry_points = json.dumps([self.manifest.get("main"), self.manifest.get("exports")])
        entries = re.findall(r'"([^"*]+\.[cm]?js)"', entry_points)  # "dist/index.js"
        return all(posixpath.normpath(posixpath.join(self.directory, entry)) in tree.files for entry in entries)


def packages_in(tree: Tree) -> dict[str, NpmPackage]:
    """The packages of a tree, by directory."""
    packages = {}
    for path in paths_named(tree, "package.json"):
        with suppress(ValueError, TypeError):
            packages[posixpath.dirname(path)] = NpmPackage(posixpath.dirname(path), dict(json.loads(tree.files[path])))
    return packages


def builds_for(directories: Sequence[str], tree: Tree) -> list[str]:
    """Alternative build commands: no build, only the packages' workspace dependencies, or also the packages."""
    packages = packages_in(tree)
    by_name = {package.manifest.get("name"): package for package in packages.values() if package.directory}
    tested = [packages[directory] for directory in directories if directory in packages]
    build_order: dict[str, NpmPackage] = {}

    def add_dependencies(package: NpmPackage, seen: set[str]) -> None:
        for other in filter(None, map(by_name.get, package.dependencies)):
            if other.directory not in seen and other.directory not in build_order:
                add_dependencies(other, seen | {other.directory})
                build_order[other.directory] = other

    for package in tested:
        # The tests at the top of a workspace are those of all its packages.
        for member in [package] if package.directory else packages.values():
            add_dependencies(member, {member.directory})
    unbuilt = [package for package in build_order.values() if not package.is_built(tree)]
    dependency_builds = [in_directory(package.directory, " && ".join(package.build_steps())) for package in unbuilt]
    own_builds = []
    for package in tested:
        _, steps = package.script_runner() or (None, [])  # what its test script runs before the runner
        if not steps and not package.is_built(tree):
            steps = package.build_steps()
        own_builds.append(in_directory(package.directory, " && ".join(steps)))
    alternatives: tuple[Iterable[str], ...] = ([], dependency_builds, dict.fromkeys(dependency_builds + own_builds))
    return list(dict.fromkeys(" && ".join(filter(None, steps)) for steps in alternatives))


def _is_style_check(step: str) -> bool:
    """Whether a step builds nothing. Its programs decide, since a build may have ``--format`` or ``src/lint.ts``."""
    for command in step.split("|"):
        words = (word.strip("'\"") for word in command.split())
        program, subcommand, *_ = *dropwhile(_LAUNCHER.fullmatch, words), "", ""
        if _STYLE_CHECKER.search(posixpath.basename(program)) or subcommand.partition(":")[0] in ("lint", "format"):
            return True
    return re.search(r"--noEmit\b(?! false)", step) is not None


def _runner_of(step: str) -> Runner | None:
    """The runner that a command starts, with the command's settings and without its wrappers, such as c8."""
    words = _WORD.findall(step)
    words = list(takewhile(lambda word: not re.match(r"\d?[|<>]", word), words))  # up to a pipe or a redirection
    for index, word in enumerate(words):
        if word in ("node", "tsx") and "--test" in words[index:]:
            name = "node"
        elif program := _PROGRAM.fullmatch(word):
            name = program[1]
        else:
            continue
        variables = list(filter(_ASSIGNMENT.match, words[:index]))
        # As in: node --experimental-vm-modules node_modules/jest/bin/jest.js
        start = words[words.index("node") : index + 1] if "node" in words[:index] else [word]
        options, paths = _options_and_paths(words[index + 1 :])
        if name == "vitest":  # always use the subcommand "run"
            start, paths = [*start, "run"], [path for path in paths if path not in ("run", "watch", "dev")]
        return replace(RUNNERS[name], command=" ".join([*variables, *start, *options]), select_all=" ".join(paths))
    return None


def _options_and_paths(words: Sequence[str]) -> tuple[list[str], list[str]]:
    options, paths = [], []
    rest = list(words)
    while rest:
        word = rest.pop(0)
        has_value = _TAKES_A_VALUE.fullmatch(word) and rest and not rest[0].startswith("-")
        value = [rest.pop(0)] if has_value else []
        if not word.startswith("-"):
            paths.append(word)
        elif word != "--" and (not _DROPPED_OPTION.fullmatch(word) or (word == "--ui" and value)):  # mocha's --ui tdd
            options += [word, *value]
    return options, paths
