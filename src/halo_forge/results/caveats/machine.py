"""The caveats about a package, a library or a compiler that this machine lacks."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from itertools import islice

from halo_forge.advice import offer, say
from halo_forge.answers.extract import with_answer_language
from halo_forge.errors import pluralise
from halo_forge.results.caveats import answer_faults
from halo_forge.results.caveats.base import MAX_LISTED, Affected, Check, GroupedCheck, Judged, JudgedRun, by_frequency
from halo_forge.results.caveats.missing_libraries import missing_library
from halo_forge.types import Caveat, Language, Outcome
from halo_forge.types.verdict import ErrorCause
from halo_forge.verifiers.missing_modules import is_real_package, missing_module

# It captures the module, as in "ModuleNotFoundError: No module named 'numpy'".
_MISSING_FOR_TESTS = re.compile(r".*(?:No module named '|ImportError: there is no )(\w++)(?!\.)")


class MissingPackage(GroupedCheck[str]):
    """Groups the failures by their module. In a run, a real package gives no verdict instead; see `missing_tools`."""

    def __init__(self) -> None:
        super().__init__()
        self._for_tests: defaultdict[str, Affected] = defaultdict(Affected)  # the problem's own code imports these

    def note_unscored(self, judged: Judged) -> None:
        verdict = judged.verdict
        if verdict.cause is ErrorCause.UNUSABLE_TESTS and (match := _MISSING_FOR_TESTS.match(verdict.detail)):
            self._for_tests[match[1]].add(judged.sample)

    def group_of(self, judged: Judged) -> str | None:
        return missing_module(judged.problem, judged.verdict)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        advice = say("install it in the environment of [[--python]]")
        if run.record.packages is None:  # the run had no --python
            advice = say("name an environment that has it with [[--python ENV]]")
        frequent = max(2, answer_faults.MIN_SHARE * run.result.samples.total)
        modules = run.result.missing_modules
        to_list = (
            name for name, samples in modules.items() if samples >= frequent or is_real_package(name, run.problems)
        )
        for name in islice(to_list, MAX_LISTED):
            problems = len(self.groups[name].problems) or None
            what = f"{pluralise(modules[name], 'sample')} failed because the module {name} is not installed"
            doubt = "" if is_real_package(name, run.problems) else "unless the model invented it, "
            yield Caveat("missing_package", what, doubt + advice, problems, modules[name])
        for name, unjudged in by_frequency(self._for_tests)[:MAX_LISTED]:
            subject = f"{pluralise(unjudged.samples, 'sample')} of {pluralise(len(unjudged.problems), 'problem')}"
            what = f"{subject} could not be judged because {name} is not installed"
            yield unjudged.caveat("missing_package", what, advice)


class MissingLibrary(GroupedCheck[str]):
    """Like `MissingPackage`, for the libraries and compiler flags of other languages than Python."""

    def group_of(self, judged: Judged) -> str | None:
        return None if judged.problem.is_tree else missing_library(judged.verdict.detail, judged.sample.text)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if not (libraries := by_frequency(self.groups)):
            return

        listed = ", ".join(f"{name} ({affected.samples})" for name, affected in libraries[:MAX_LISTED])
        what = f"{run.share(self.affected)} lack a library or a compiler flag, and count as failed: {listed}"
        advice = say("unless the model invented it, install it or name it in [[--compile-flags]], and ")
        advice += offer("judge again with [[--rejudge]]", otherwise="start over with [[--fresh]]")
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
