"""The caveats about the problems and their tests. They need only the result and the problems."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.problems.checks.set_warnings import has_idle_test
from halo_forge.problems.projects.commits import SHOWS_TESTS
from halo_forge.problems.task_edits import EDITS_FILE
from halo_forge.results.caveats.base import Check, JudgedRun, listed_ids
from halo_forge.results.swe_bench import has_official_image
from halo_forge.types import Caveat, Feedback, Language, Problem, TestStyle
from halo_forge.verifiers.python.processes import acts_on_process, runs_in_process

VISIBLE_TESTS = "visible_tests"


class NoTests(Check):
    """In a set with tests, a problem has none only on purpose, or in a benchmark. Otherwise it is left out."""

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if run.result.judged_by == "compile":
            yield Caveat("only_compiled", "there are no tests, so answers were only compiled")
        untested = [problem for problem in run.problems if problem.test_style is TestStyle.COMPILE]
        if untested and run.result.judged_by == "mixed":
            ids = listed_ids([problem.id for problem in untested])
            what = f"tests are missing in {run.problem_share(untested)} ({ids}), "
            what += "so every answer that compiles passes there"
            yield run.problem_caveat(
                "no_tests", untested, what, say("add tests, or choose the other problems with [[--only]]")
            )


class IdleTests(Check):
    """Only a benchmark keeps such problems, because its own harness counts them."""

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if vacuous := list(filter(has_idle_test, run.problems)):
            ids = listed_ids([problem.id for problem in vacuous])
            what = f"the tests of {run.problem_share(vacuous)} ({ids}) only print, and cannot fail"
            yield run.problem_caveat("idle_tests", vacuous, what, say("choose the other problems with [[--only]]"))


class NotOfficialImages(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        official = run.result.swe_bench
        if official is not None and any(map(has_official_image, run.problems)):
            what = (
                "the tests did not run in SWE-bench's official images; its official rate, which counts every instance "
                f"without a verdict as a failure, is {official.resolved} of {official.asked}"
            )
            yield Caveat(
                "not_official_images", what, "'halo-forge manual swe-bench' lists the differences", official.asked
            )


class VisibleTests(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if visible := [problem for problem in run.problems if problem.metadata.get(SHOWS_TESTS)]:
            tasks = f"{len(visible)} of {pluralise(len(run.problems), 'task')}"
            what = say(f"in {tasks}, an agent can read and run the tests that judge it ([[--show-tests]])")
            yield run.problem_caveat(VISIBLE_TESTS, visible, what, "read some patches, which may fit only those tests")


class EditedTasks(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if edited := sorted(run.result.run_record.problems.edits):
            what = f"{EDITS_FILE} changes or drops {pluralise(len(edited), 'task')} ({listed_ids(edited)})"
            yield Caveat("edited_tasks", what, problems=len(edited))


class InProcess(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        def can_be_forged(problem: Problem) -> bool:
            return problem.shares_process or (acts_on_process if problem.for_training else runs_in_process)(problem)

        if exposed := list(filter(can_be_forged, run.problems)):
            share = run.problem_share(exposed)
            what = f"the tests of {share} ran in the answer's own process, so a cheating answer could forge a pass"
            advice = "read some answers if the model was trained against a judge"
            yield run.problem_caveat("in_process", exposed, what, advice)


class ComparedByContent(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        csharp = [problem for problem in run.problems if problem.language is Language.CSHARP]
        if not csharp:
            return
        from halo_forge.verifiers.languages.csharp import compares_references  # needs Linux, unlike reading results

        changed = [problem for problem in csharp if compares_references(problem.tests or "")]
        if changed:
            what = (
                f"the C# tests of {run.problem_share(changed)} compare collections by "
                "reference, so that no answer passes in MultiPL-E's original harness; here their content is compared"
            )
            yield run.problem_caveat("compared_by_content", changed, what, "expect a higher score than published ones")


class FullFeedback(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if run.result.feedback is Feedback.FULL and run.result.samples.passed < run.result.samples.total:
            what = say(
                "[[--feedback full]] can show the model hidden tests that it failed, so a later try may pass by copying"
            )
            yield Caveat("full_feedback", what, say("[[--feedback errors]] keeps them hidden"))
