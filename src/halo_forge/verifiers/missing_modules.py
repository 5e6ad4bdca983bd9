"""Finds the Python module whose import has ended an answer, and says whether it is a real package."""

from __future__ import annotations

import re
from collections.abc import Iterable

from halo_forge.types import Outcome, Problem, Verdict
from halo_forge.verifiers.inside.source import SOLUTION_MODULE

_COMMON_PACKAGES = frozenset(
    """PIL bs4 cv2 dateutil django flask lxml matplotlib more_itertools mpmath networkx nltk numpy openpyxl pandas
    pydantic pytest pytz regex requests scipy seaborn sklearn sortedcontainers sympy torch tqdm yaml""".split()  # noqa: SIM905
)
_MISSING_MODULE = re.compile(
    r"^(?:.*: )?(?:ModuleNotFoundError: No module named '|ImportError: (?:Missing optional dependency '|`Import ))"
    r"([^'.`]+)['`]|ImportError: (\w+) is required for ",  # pandas words it differently for optional imports
    re.MULTILINE,
)
_NEW_TRACEBACK = re.compile(r"(?<!:\n\n)^Traceback \(", re.MULTILINE)  # one that is not chained to the one before it


def missing_module(problem: Problem, verdict: Verdict) -> str | None:
    """The module that ended the answer, if installing a package could help."""
    # A crash in a custom command is a wrong answer. It counts only under $PYTHON, to which --python applies.
    uses_python = problem.custom is not None and "PYTHON" in problem.custom.command
    has_exception = re.search(r"^(ModuleNotFound|Import)Error: ", verdict.detail, re.MULTILINE) is not None
    if not (verdict.outcome is Outcome.RUNTIME_ERROR or (uses_python and has_exception)):
        return None

    error = _NEW_TRACEBACK.split(verdict.detail)[-1]
    if (found := _MISSING_MODULE.search(error)) is None or not may_lack_package(problem, error):
        return None
    return found[1] or found[2]


def may_lack_package(problem: Problem, error: str) -> bool:
    """Whether installing a package could fix a failed import. It can't if the answer had to write the module."""
    to_write = {path.removeprefix("src/").partition("/")[0].removesuffix(".py") for path in problem.own_files}
    missing = re.findall(r"No module named '(\w+)", error)
    return not problem.has_all_packages and {*to_write, SOLUTION_MODULE}.isdisjoint(missing)


def is_real_package(module: str, problems: Iterable[Problem]) -> bool:
    """Whether a module is known to exist. Models also invent modules, and that is their own failure."""
    return module in _COMMON_PACKAGES or is_imported_by(module, problems)


def is_imported_by(module: str, problems: Iterable[Problem]) -> bool:
    name = rf"{re.escape(module)}\b"
    statement = re.compile(rf"^[ \t]*(?:from {name}\S* import\b|import (?:[\w., ]+, ?)?{name})", re.MULTILINE)
    texts = (text for problem in problems for text in (problem.prompt, problem.tests, problem.solution))
    return any(statement.search(text) for text in texts if text)
