"""Finds the runners of a repository's tests, one for each language, and says why any of them can't be used."""

from __future__ import annotations

import os
import re
import shutil
from dataclasses import dataclass, field

from halo_forge.data.from_repo.commits.runners import builds
from halo_forge.data.from_repo.commits.runners.known import NODE_TEST, PYTEST, RUNNERS, Runner
from halo_forge.data.from_repo.commits.runners.python_runner import python_runner
from halo_forge.data.from_repo.commits.runners.suites import Suites, count_test_files
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.errors import UserError, pluralise, quote_path
from halo_forge.host import container_host
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS
from halo_forge.tasks.function.jobs import require_pytest
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree
from halo_forge.verifiers.tools.interpreter import find_interpreter


@dataclass(slots=True)
class RecognisedRunners:
    """The test runners of a repository."""

    usable: list[Suites] = field(default_factory=list)  # the runner with the most test files comes first
    unusable: list[tuple[Runner, UserError]] = field(default_factory=list)  # each with the error that says why
    python: str | None = None  # the path of the tests' Python environment; None if no runner needs one


def recognise(request: SetRequest, tree: Tree) -> RecognisedRunners:
    """The runners of the newest commit's `tree`. Raises `UserError` if none can be used."""
    runners = RecognisedRunners(
        python=None if request.spec.python is None else os.path.abspath(request.required_python())
    )
    if request.spec.test is not None:
        runners.usable.append(Suites(request, tree, _custom_runner(request.spec.test, tree)))
        if count_test_files(PYTEST, tree) and (request.python or request.other_python):
            runners.python = os.path.abspath(request.required_python())
        return runners
    if "package.json" in tree.files:
        _reject_runner_in_parent(request)
    for runner in detect_runners(request, tree):
        try:
            runners.usable.append(Suites(request, tree, _installed_runner(request, tree, runner)))
            if runner is PYTEST:
                runners.python = os.path.abspath(request.required_python())
        except UserError as error:
            runners.unusable.append((runner, error))
    if not runners.usable:
        raise runners.unusable[0][1]  # the error of the first runner
    return runners


def not_run_note(runner: Runner, tree: Tree, why: object) -> str:
    """A note for the user that a runner's tests are not run, so that their commits make no tasks."""
    name = "Python" if runner is PYTEST else runner.name
    return f"the tests of {name} ({pluralise(count_test_files(runner, tree), 'file')}) are not run: {why}"


def detect_runners(request: SetRequest, tree: Tree) -> list[Runner]:
    """One runner per language that has tests, sorted by number of test files. ``--tests`` may narrow the list."""
    counts = {runner: count_test_files(runner, tree) for runner in RUNNERS.values()}
    by_language: dict[Language, Runner] = {}
    for runner in sorted(counts, key=lambda runner: -counts[runner]):
        if counts[runner]:
            by_language.setdefault(runner.language, runner)
    runners = list(by_language.values())
    if not runners:
        known = ", ".join(runner.name for runner in RUNNERS.values())
        raise UserError(f"{request.typed} has no tests of {known}; give the command that runs them with [[--test]]")
    if PYTEST in runners and builds.extension_build(tree, ".") is not None and request.python is not None:
        runners.sort(key=lambda runner: runner is not PYTEST)  # pytest first: the others test its native library
    prefixes = tuple(f"{os.path.normpath(path)}/" for path in request.tests)
    selected = [path for path in tree.files if f"{path}/".startswith(prefixes)]
    with_selected = [runner for runner in runners if any(re.search(runner.test_files, path) for path in selected)]
    return with_selected or runners  # without --tests, nothing is selected


def _installed_runner(request: SetRequest, tree: Tree, runner: Runner) -> Runner:
    """The runner to use for a detected one. Raises `UserError` if its packages are not installed."""
    if runner is PYTEST:
        interpreter = find_interpreter(request.required_python())
        runner = python_runner(tree, interpreter.packages or {})
        if runner.name == PYTEST.name:
            require_pytest(interpreter)
    if "maven" in runner.ecosystems and container_host() is not None and shutil.which("mvn") is None:
        raise UserError("the container has neither Maven nor your Maven packages; run this natively on Linux")
    needs_packages = runner.language is Language.JAVASCRIPT and runner.name != NODE_TEST
    if needs_packages and not any(ECOSYSTEMS["node"].locate(request.installed_in("node"), tree)):
        raise UserError(
            f"{request.typed} has no node_modules; ",
            "install its packages, for example with npm ci" if container_host() is None else "add [[--install]]",
        )
    return runner


def _custom_runner(command: str, tree: Tree) -> Runner:
    """The runner of ``--test``. It gets the packages of every package manager that the tree has a manifest for."""
    ecosystems = tuple(name for name, ecosystem in ECOSYSTEMS.items() if ecosystem.manifest in tree.files)
    writes_report = "REPORT" in command
    return Runner("--test", Language.BASH, command, ecosystems=ecosystems, selection=None, writes_report=writes_report)


def _reject_runner_in_parent(request: SetRequest) -> None:
    """Reject a monorepo package whose test runner is installed in a parent directory, outside the task's tree."""
    programs = [f"node_modules/.bin/{name}" for name in ("vitest", "jest", "mocha")]
    directories = (request.root, *request.history.directories_above())
    with_runner = (path for path in directories if any((path / program).exists() for program in programs))
    install_root = next(with_runner, request.root)
    if install_root != request.root and request.python is None:
        what = f"the test runner of {request.typed} is installed in {quote_path(str(install_root))}"
        package = quote_path(str(request.root.relative_to(install_root)))
        raise UserError(f"{what}; name that directory, and add [[--tests {package}]]")
