"""Turns the output of failed tests into advice on what the sandbox lacks, such as a package. It decides no verdict."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from importlib.metadata import distributions
from pathlib import Path

from halo_forge._util.text import NO_NETWORK
from halo_forge.advice import say, say_all
from halo_forge.data.from_repo.commits.change import is_documentation
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.runners import builds
from halo_forge.data.from_repo.commits.trees import MAY_BE_SECRET, NOT_CHECKED_OUT, CommitFiles
from halo_forge.data.from_repo.commits.trials import RepeatedRun
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import quote, quote_path
from halo_forge.host import container_host
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS
from halo_forge.tasks.dependencies.installed.base import paths_named
from halo_forge.tasks.dependencies.python.declared import python_versions
from halo_forge.types.languages import Language
from halo_forge.types.project import Tree
from halo_forge.verifiers.frameworks.messages import missing_names

_NOT_IN_CACHE = re.compile(r"disabled by GOPROXY=off|in offline mode|--offline was specified|FULLY_DISCONNECTED")
_PERMISSION_DENIED = re.compile(r"Permission denied|EACCES")
_PATH = re.compile(r"[\w.@+-]+(?:/[\w.@+-]+)*\.\w+")  # "config/local.yml"
_MAX_OUTPUT_CHARS = 200_000
_CONNECTION_ERROR = re.compile(
    r"(?i:connection refused)|ECONNREFUSED|connection to server (?:at|on socket)|could not translate host name"
    r"|Can't connect to (?:local )?(?:MySQL )?server|Error \d+ connecting to|ServerSelectionTimeoutError"
    r"|Cannot connect to the Docker daemon|Error while fetching server API version"
)
_VARIABLE = re.compile(r"\b[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b")  # "DATABASE_URL"
_UNSET_VARIABLE = re.compile(
    r"KeyError: '([A-Z][A-Z0-9_]+)'|Set the ([A-Z][A-Z0-9_]+) environment variable"
    r"|define the environment variable ([A-Z][A-Z0-9_]+)"
)
_ERROR_LINE = re.compile(r"(?:Error|Exception)\b[^:\n]*: (.*)")
# Python prints the innermost frame last, and Node first.
_INNERMOST_PACKAGE = re.compile(r"(?s:\A.*site-packages/|\A.*?node_modules/(?!\.))((?:@[\w-]+/)?[\w-]+)")
_COMMITS_BEFORE_NOTE = 3
_ORDINARY_VARIABLE = re.compile(r"(?:LC|XDG|SSH|LS|CONDA|VIRTUAL|PYTEST)_")  # any shell has these


def lacks_a_package(output: str) -> bool:
    """Whether a package manager says that it would have to download something."""
    return _NOT_IN_CACHE.search(output) is not None


def may_need_other_packages(left_out: LeftOut) -> bool:
    """Whether a commit was rejected because tests fail after it."""
    has_failing_test = left_out.reason is Reason.NO_TEST_FAILS and bool(left_out.detail)
    return has_failing_test or left_out.reason is Reason.TESTS_DO_NOT_RUN


def with_changed_package(left_out: LeftOut, tree: Tree, head: Tree, directory: str) -> LeftOut:
    """Name the package that a commit's failure mentions, and of which its `tree` declares another version than HEAD."""
    old, new = declared_versions(tree, directory), declared_versions(head, directory)
    changed = {name for name in old.keys() & new.keys() if old[name] != new[name]}
    # Other packages are in any traceback, so only an error's own line and the innermost frame count.
    evidence = [*_ERROR_LINE.findall(left_out.detail)[::-1], *_INNERMOST_PACKAGE.findall(left_out.detail)]
    words = re.findall(r"@[\w-]+/[\w-]+|[\w-]+", " ".join(evidence).lower().replace("_", "-"))
    if (name := next((word for word in words if word in changed), None)) is None:
        return left_out
    versions = f"it asks for {name} {old[name] or 'in any version'}, and the newest commit for {new[name] or 'any'}"
    return left_out.model_copy(update={"package": name, "detail": f"{versions}\n{left_out.detail}"})


def package_note(left_out: LeftOut, counts: Counter[str], *, installs: bool) -> str | None:
    """Add to `counts` the packages that a rejected commit's tests lack, or need in another version.

    Returns a note, once per package: at once for another version, and when several commits have lacked it.
    """
    if left_out.package is not None:
        counts[left_out.package] += 1
        versions = left_out.detail.partition("\n")[0]
        advice = "" if installs else say("; [[--install]] gives such commits their own packages")
        return f"note: the tests of {left_out.id} fail; {versions}" + advice if counts[left_out.package] == 1 else None

    names = missing_names(left_out.detail) if left_out.reason is Reason.TESTS_DO_NOT_RUN else set()
    counts.update(names)
    if not (common := sorted(name for name in names if counts[name] == _COMMITS_BEFORE_NOTE)):
        return None
    option = "" if installs else say("add [[--install]] for the packages of Python and Node, ")
    advice = say("install it and repeat the command, ", option, "or leave the older commits out with [[--since]]")
    return say(f"note: the tests of {_COMMITS_BEFORE_NOTE} commits need {quote(common[0])}, which is missing; ", advice)


def withheld_note(factory: ProjectFactory, files: CommitFiles) -> str:
    """A sentence that lists what the tests get in the user's shell but not in the sandbox."""
    other = "other " if factory.request.variables else ""
    parts = [say(f"the {other}variables of your shell ([[--env NAME]] passes one)")]
    if tracked := [path for path, why in files.omitted.items() if why == MAY_BE_SECRET]:
        parts.append(say(f"{', '.join(map(quote_path, tracked))} ([[--keep-file PATH]] puts one into the set)"))
    root, history = factory.request.root, factory.request.history
    settings = (file.name for file in sorted(root.glob(".env*")) if file.is_file())
    if untracked := [name for name in settings if name not in history.tracked]:
        parts.append(f"{', '.join(map(quote_path, untracked))}, which git does not track")
    return say("the tests don't get ", say_all(", or ", parts))


def _unpassed_variables(factory: ProjectFactory, output: str) -> list[str]:
    """The environment variables that the output reports as unset, and those of the user's shell that it names."""
    unset = ["".join(groups) for groups in _UNSET_VARIABLE.findall(output)]
    in_shell = [name for name in _VARIABLE.findall(output) if name in os.environ and not _ORDINARY_VARIABLE.match(name)]
    return [name for name in dict.fromkeys([*unset, *in_shell]) if name not in factory.request.variables]


def missing_requirements(factory: ProjectFactory, files: CommitFiles, result: RepeatedRun) -> Iterator[str]:
    """Yield a sentence with a remedy for each missing thing that the output of a failed run points to."""
    output, root = f"{result.output()}\n{result.first.report}"[:_MAX_OUTPUT_CHARS], factory.request.root
    missing_modules = sorted(missing_names(output))
    if _CONNECTION_ERROR.search(output):
        yield say(
            "the tests need a database or another server, and the sandbox can reach none, not even on this "
            "machine; start PostgreSQL or Redis in it with [[--database]], or choose other tests with [[--tests]]"
        )
    for path, why in files.omitted.items():
        if re.search(rf"(?<![\w-]){re.escape(Path(path).name)}(?![\w-])", output):
            yield f"{quote_path(path)} {why}"
    if not result.first.built and (advice := build_advice(factory, files.own)):
        yield advice
    own_names = {name for key in factory.suites.runner.ecosystems for name in ECOSYSTEMS[key].own_names(files.own)}
    if not own_names.isdisjoint(missing_modules):
        yield "the tests need a built or installed copy of this project, which is hidden because it has the fixes"
    for path in dict.fromkeys(map(os.path.normpath, _PATH.findall(output))):
        is_installed = not {"node_modules", "site-packages", ".."}.isdisjoint(path.split("/"))
        if path not in files.tree.files and not is_installed and os.path.isfile(root / path) and result.first.built:
            yield say(f"git does not track {quote_path(path)}, so no task has it; make it in a command of [[--test]]")
    if os.geteuid() == 0 and (denied := _PERMISSION_DENIED.search(output)):
        yield f"the sandbox of root runs as another user, and it says {denied[0]!r}; make the packages readable for all"
    if lacks_a_package(output):
        yield "the package manager's cache lacks a package, and nothing is downloaded; run the tests once in the clone"
    if NO_NETWORK.search(output):
        yield say("the tests use a network, and the sandbox has none; choose tests without one with [[--tests]]")
    for name in _unpassed_variables(factory, output):
        yield say(f"the tests name the variable {name}, which they don't get; pass it with [[--env {name}]]")
    for name in missing_modules:
        if "/" not in name and (program := shutil.which(name)) is not None and f"{name}: " in output:  # "jq: not found"
            yield say(
                f"the sandbox does not show {quote_path(program)}; start it in [[--test]], or install it below /usr"
            )
        else:
            where = "" if container_host() is None else " in the container (see halo-forge manual container)"
            yield f"{quote(name)} is missing; install the dependencies of the tests{where}"
    yield from (f"{quote_path(path)} {why}" for path, why in files.omitted.items() if why == NOT_CHECKED_OUT)


def build_advice(factory: ProjectFactory, tree: Tree) -> str | None:
    """Advice on installing what is missing to build a Python project's extensions; ``None`` if nothing is."""
    python = factory.judge.context.python
    is_python_project = factory.suites.runner.language is Language.PYTHON
    if python is None or not is_python_project or builds.extension_build(tree, ".") is None:
        return None
    # `python.packages` does not list setuptools.
    tools = {tool.name: tool.version for tool in distributions(name="setuptools", path=list(python.directories))}
    if not (missing := builds.missing_build_requirements(tree, {**tools, **(python.packages or {})})):
        return None
    if container_host() is not None:
        return say(
            f"building the project needs {', '.join(missing)}; give [[--python]] a requirements file that has these too"
        )
    return f"building the project needs more in its environment, so run there: pip install {shlex.join(missing)}"


def declared_versions(tree: Tree, directory: str) -> Mapping[str, str]:
    """The version that a tree asks for, such as ``==1.2`` or ``^3``, by the name of the package."""
    versions = python_versions(tree, directory)
    for path in paths_named(tree, "package.json"):
        with suppress(ValueError, TypeError, AttributeError):
            manifest = {} if is_documentation(path) else json.loads(tree.files[path])
            versions |= manifest.get("devDependencies", {}) | manifest.get("dependencies", {})
    return versions
