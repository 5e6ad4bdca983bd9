"""The caveats about a package, a library or a compiler that this machine lacks."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice

from halo_forge.answers.extract import with_answer_language
from halo_forge.errors import pluralise
from halo_forge.results.caveats import answer_faults
from halo_forge.results.caveats.base import MAX_LISTED, Affected, Check, GroupedCheck, Judged, JudgedRun, by_frequency
from halo_forge.results.caveats.missing_libraries import missing_library
from halo_forge.types import Caveat, Language, Outcome, Problem, Verdict
from halo_forge.types.verdict import ErrorCause

# Both capture the module, as in "ModuleNotFoundError: No module named 'numpy'".
_MISSING_FOR_TESTS = re.compile(r".*(?:No module named '|ImportError: there is no )(\w++)(?!\.)")
_MISSING_MODULE = re.compile(
    r"^(?:.*: )?(?:ModuleNotFoundError: No module named '|ImportError: (?:Missing optional dependency '|`Import ))"
    r"([^'.`]+)['`]|ImportError: (\w+) is required for ",  # pandas words it differently for optional imports
    re.MULTILINE,
)
_NEW_TRACEBACK = re.compile(r"(?<!:\n\n)^Traceback \(", re.MULTILINE)  # one that is not chained to the one before it
_COMMON_PACKAGES = frozenset(
    """PIL bs4 cv2 dateutil django flask lxml matplotlib more_itertools mpmath networkx nltk numpy openpyxl pandas
    pydantic pytest pytz regex requests scipy seaborn sklearn sortedcontainers sympy torch tqdm yaml""".split()  # noqa: SIM905
)


class MissingPackage(GroupedCheck[str]):
    def __init__(self) -> None:
        super().__init__()
        self._for_tests: defaultdict[str, Affected] = defaultdict(Affected)  # the problem's own code imports these

    def note_unscored(self, judged: Judged) -> None:
        verdict = judged.verdict
        if verdict.cause is ErrorCause.UNUSABLE_TESTS and (match := _MISSING_FOR_TESTS.match(verdict.detail)):
            self._for_tests[match[1]].add(judged.sample)

    def group_of(self, judged: Judged) -> str | None:
        problem, detail = judged.problem, judged.verdict.detail
        if not (_has_crashed(problem, judged.verdict) and may_lack_package(problem, detail)):
            return None
        match = _MISSING_MODULE.search(_NEW_TRACEBACK.split(detail)[-1])
        return None if match is None else match[1] or match[2]

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        advice = "install it in the environment of --python"
        if run.record.packages is None:  # the run had no --python
            advice = "name an environment that has it with --python ENV"
        frequent = max(2, answer_faults.MIN_SHARE * run.result.samples.total)
        modules = run.result.missing_modules
        to_list = (
            name for name, samples in modules.items() if samples >= frequent or _is_real_package(name, run.problems)
        )
        for name in islice(to_list, MAX_LISTED):
            problems = len(self.groups[name].problems) or None
            what = f"{pluralise(modules[name], 'sample')} failed because the module {name} is not installed"
            doubt = "" if _is_real_package(name, run.problems) else "unless the model invented it, "
            yield Caveat("missing_package", what, doubt + advice, problems, modules[name])
        for name, unjudged in by_frequency(self._for_tests)[:MAX_LISTED]:
            subject = f"{pluralise(unjudged.samples, 'sample')} of {pluralise(len(unjudged.problems), 'problem')}"
            what = f"{subject} could not be judged because {name} is not installed"
            yield unjudged.caveat("missing_package", what, advice)


def _has_crashed(problem: Problem, verdict: Verdict) -> bool:
    """A crash in a custom command is a wrong answer. It counts only under $PYTHON, to which ``--python`` applies."""
    uses_python = problem.custom is not None and "PYTHON" in problem.custom.command
    has_exception = re.search(r"^(ModuleNotFound|Import)Error: ", verdict.detail, re.MULTILINE) is not None
    return verdict.outcome is Outcome.RUNTIME_ERROR or (uses_python and has_exception)


def may_lack_package(problem: Problem, error: str) -> bool:
    """Whether installing a package could fix a failed import. It can't if the answer had to write the module."""
    own_modules = {path.removeprefix("src/").partition("/")[0].removesuffix(".py") for path in problem.own_files}
    return not problem.has_all_packages and own_modules.isdisjoint(re.findall(r"No module named '(\w+)", error))


def _is_real_package(name: str, problems: Sequence[Problem]) -> bool:
    """Whether a module is known to exist. Models also invent modules, and that is their own failure."""
    module = rf"{re.escape(name)}\b"
    statement = re.compile(rf"^[ \t]*(?:from {module}\S* import\b|import (?:[\w., ]+, ?)?{module})", re.MULTILINE)
    texts = (text for problem in problems for text in (problem.prompt, problem.tests, problem.solution))
    return name in _COMMON_PACKAGES or any(statement.search(text) for text in texts if text)


class MissingLibrary(GroupedCheck[str]):
    """Like `MissingPackage`, for the libraries and compiler flags of other languages than Python."""

    def group_of(self, judged: Judged) -> str | None:
        return None if judged.problem.is_tree else missing_library(judged.verdict.detail, judged.sample.text)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if not (libraries := by_frequency(self.groups)):
            return

        listed = ", ".join(f"{name} ({affected.samples})" for name, affected in libraries[:MAX_LISTED])
        what = f"{run.share(self.affected)} lack a library or a compiler flag, and count as failed: {listed}"
        advice = (
            "unless the model invented it, install it or name it in --compile-flags, and judge again with --rejudge"
        )
        yield self.affected.caveat("missing_library", what + (", …" if len(libraries) > MAX_LISTED else ""), advice)


class OldCompiler(Check):
    def explains(self, judged: Judged) -> bool:
        is_compile_error = judged.verdict.outcome is Outcome.COMPILE_ERROR
        return is_compile_error and with_answer_language(judged.problem, judged.sample).language is Language.CSHARP

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples and "mcs" in run.record.tools:
            what = (
                f"{pluralise(affected.samples, 'C# sample')} did not compile with mcs, which also refuses valid C# 7 "
                "(local functions, swaps by tuples, patterns in a switch)"
            )
            advice = "put Roslyn's csc on the PATH (conda-forge's mono has it), and judge them again"
            yield affected.caveat("old_compiler", what, advice)
