"""Finds the caveats of a result: anything besides the model that affects its score. One function per kind.

To add a kind, write its function, name it in `_KINDS`, and declare it in `halo_forge.types.caveat_kinds`. Caveats that
are found while problems are loaded are in `ProblemSet.caveats`. `symptoms` counts the samples that each one affects.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Container, Iterator, Sequence, Sized
from dataclasses import dataclass, replace
from itertools import islice

from halo_forge.errors import HOW_TO_RESUME, pluralise, quote
from halo_forge.metrics import mean_pass_at_k
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.checks.set_warnings import has_idle_test
from halo_forge.problems.projects.commits import SHOWS_TESTS
from halo_forge.problems.task_edits import EDITS_FILE
from halo_forge.results.caveats import answer_faults
from halo_forge.results.caveats.answer_faults import AnswerFault
from halo_forge.results.caveats.symptoms import Affected, Symptoms, by_frequency
from halo_forge.results.revisions import MIXED_REVISIONS, describe_judges, rejudging_option
from halo_forge.results.schema import CountedBeginning, Result, RunState
from halo_forge.results.swe_bench import has_official_image
from halo_forge.store.order import MIN_PROBLEMS
from halo_forge.store.record import RunRecord
from halo_forge.types import Anomaly, Caveat, Feedback, Problem, TestStyle
from halo_forge.types.caveat_kinds import LATER, caveat_kind
from halo_forge.types.episode import AgentFormat, Ending
from halo_forge.types.languages import Language
from halo_forge.types.problem import is_greedy
from halo_forge.types.project import NO_CHANGE
from halo_forge.verifiers.python.processes import runs_in_process

VISIBLE_TESTS = "visible_tests"
MORE_THINKING_ADVICE, MORE_TOKENS_ADVICE = "allow more with --think-budget", "allow more with --max-tokens"
_LONGER_CONTEXT_ADVICE = "give the server a longer context, and start over with --fresh"
_HIGH_TEMPERATURE = 1.5
MORE_TIME_ADVICE = "run the same command, without --fresh, to add as much time again"
_NOTABLE_REDRAWN_SHARE = 0.02  # fewer move a score by less than two points
_NEARLY_ALL = 0.7  # of the programs. Some answers print their own examples
_MANY_EPISODES = 0.2  # as a share of all
_MAX_LISTED = 3  # a message lists at most this many problems, modules or languages
_COMMON_PACKAGES = frozenset(
    """PIL bs4 cv2 dateutil django flask lxml matplotlib more_itertools mpmath networkx nltk numpy openpyxl pandas
    pydantic pytest pytz regex requests scipy seaborn sklearn sortedcontainers sympy torch tqdm yaml""".split()  # noqa: SIM905
)


@dataclass(frozen=True, slots=True)
class _JudgedRun:
    """The input of every check: a result, its judged problems, and the signs of trouble in their samples."""

    result: Result
    problems: Sequence[Problem]
    symptoms: Symptoms
    is_later_try: bool = False  # whether the symptoms are those of the tries after the first

    @property
    def record(self) -> RunRecord:
        return self.result.run_record

    def share(self, affected: Affected) -> str:
        """How many of all judged samples are affected, as text: ``3 of 16 samples``."""
        if self.is_later_try:
            judged = sum(later.samples for later in self.result.later_tries.values())
            return f"{affected.samples} of {pluralise(judged, 'later try', 'later tries')}"
        return f"{affected.samples} of {pluralise(self.result.samples.total, 'sample')}"

    def problem_share(self, affected: Sized) -> str:
        """How many of all judged problems are affected, as text: ``2 of 8 problems``."""
        return f"{len(affected)} of {pluralise(self.result.total or 0, 'problem')}"

    def problem_caveat(self, kind: str, problems: Sequence[Problem], what: str, advice: str) -> Caveat:
        """A caveat that concerns all samples of some problems."""
        counts = self.result.problems or {}
        return Caveat(kind, what, advice, len(problems), sum(counts[problem.id].n for problem in problems))


def find_caveats(result: Result, problems: ProblemSet, symptoms: Symptoms) -> Iterator[Caveat]:
    """The caveats of a new result. Checks that need the problems' tests find nothing in a set without problems."""
    yield from problems.caveats
    judged = [problem for problem in problems.problems if problem.id in (result.problems or {})]
    yield from _all_caveats(_JudgedRun(result, judged, symptoms), problems.warnings)


def caveats_of(result: Result) -> tuple[Caveat, ...]:
    """The caveats of a loaded result. If its file lists none, they are derived from its other keys."""
    if "caveats" in result.model_fields_set:
        return result.caveats

    tokens = result.tokens
    # A file need not say how a sample ended.
    may_be_cut = tokens.truncated > 0 or not result.run_record.has_sampling_options
    symptoms = Symptoms(only_reasoning=Affected(tokens.thinking_cut), may_have_cut_thinking=may_be_cut)
    return tuple(_all_caveats(_JudgedRun(result, (), symptoms), result.warnings))


def caveats_of_tries(result: Result, symptoms: Symptoms) -> Iterator[Caveat]:
    """The further caveats of a result with several tries, given the `symptoms` of the later ones."""
    run = _JudgedRun(result, (), symptoms, is_later_try=True)
    for check in (_tries_without_verdict, _mixed_revisions, _full_feedback, _conversation_too_long):
        yield from check(run)
    cuts = (_output_cap, _only_reasoning, _cut_off)
    for check in (_other_model, _several_models, _thought_anyway, _filtered, _refused, *cuts):
        yield from (replace(caveat, kind=caveat.kind + LATER) for caveat in check(run))


def is_about_later_tries(caveat: Caveat) -> bool:
    return caveat.kind.endswith(LATER) or caveat_kind(caveat.kind).is_about_later_tries


def with_problem_count(caveat: Caveat, count: int, total: int) -> Caveat:
    """A caveat whose kind has `Merge.ADD_PROBLEMS`, worded for `count` of `total` problems."""
    what = caveat_kind(caveat.kind).text.format(problems=f"{count} of {pluralise(total, 'problem')}")
    example = "" if caveat.example is None else f", such as {quote(caveat.example)}"
    return replace(caveat, what=what + example, problems=count)


def _all_caveats(run: _JudgedRun, warnings: Sequence[str]) -> Iterator[Caveat]:
    yield from (Caveat("other", warning.removesuffix(".")) for warning in warnings)
    for check in _KINDS:
        yield from check(run)


def _unfinished(run: _JudgedRun) -> Iterator[Caveat]:
    result = run.result
    if (progress := result.unfinished) is None:
        return
    what = f"UNFINISHED ({progress})"
    if result.beginning is not None:
        what += f": {_counted_part(result, result.beginning)}"
    elif progress.judged == progress.wanted:
        what += ": later tries may be missing" if result.max_tries > 1 else ": the result is not written yet"
    elif result.samples.total:
        bias = "short episodes finish first" if result.agent else "the samples that finish first are not typical"
        what += f": {bias}, so the rates so far may mislead"
        if progress.wanted:
            lowest = result.samples.passed / progress.wanted
            highest = lowest + (result.missing + result.unscored) / progress.wanted
            what += f"; in the end, between {lowest:.1%} and {highest:.1%} will have passed"
    advice = HOW_TO_RESUME if progress.state is RunState.STOPPED else ""
    yield Caveat("unfinished", what, advice, samples=None if progress.wanted is None else result.missing)


def _incomplete(run: _JudgedRun) -> Iterator[Caveat]:
    result = run.result
    if not (missing := result.missing) or result.unfinished is not None:
        return
    covered = f"these numbers cover only the other samples{_worst_case_suffix(run)}"
    if result.beginning is not None:
        covered = _counted_part(result, result.beginning)

    if not result.ended_at_time_limit:
        what = f"NOT COMPLETE: {pluralise(missing, 'sample is', 'samples are')} missing; {covered}"
        yield Caveat("incomplete", what, HOW_TO_RESUME, samples=missing)
    elif result.total:
        yield Caveat("time_limit", f"--max-time is over; {covered}", MORE_TIME_ADVICE)
    else:
        what = f"NO SCORE: --max-time is over, and a score needs the answers to the first {MIN_PROBLEMS} problems"
        yield Caveat("too_few_answers", what, MORE_TIME_ADVICE)


def _counted_part(result: Result, beginning: CountedBeginning) -> str:
    text = f"the score rests on {result.total} of {pluralise(beginning.set_size, 'problem')}"
    if result.total == beginning.set_size:
        text = f"the score rests on all problems, with {pluralise(result.samples.total, 'sample')}"
    else:
        text += ", taken in random order"
    later = pluralise(beginning.kept, "later answer counts", "later answers count")
    return f"{text} ({later} once the slower ones have ended)" if beginning.kept else text


def _not_judged(run: _JudgedRun) -> Iterator[Caveat]:
    if unscored := run.result.unscored:
        what = f"{pluralise(unscored, 'sample')} could not be judged, and no rate includes such samples"
        what += "" if run.result.missing else _worst_case_suffix(run)
        advice = "their lines in the file of samples say why"
        if reason := run.symptoms.not_judged_reason:
            advice = f"the reason for one of them: {reason.rstrip('.')}"
        yield Caveat("not_judged", what, advice, len(run.symptoms.not_judged.problems) or None, unscored)


def _mixed_revisions(run: _JudgedRun) -> Iterator[Caveat]:
    if len(run.result.judge_revisions) > 1:
        what = f"the verdicts come from {describe_judges(run.result)}, which may judge the same answer differently"
        advice = f"repeat the command that judged them with {rejudging_option(run.result)}"
        if run.record.is_generated:
            advice += ", or give the samples to benchmark score"  # a training has no --rejudge
        elif not run.record.samples_file:  # only lines were read, and --fresh may generate them again
            advice = "give the samples to benchmark score"
        yield Caveat(MIXED_REVISIONS, what, advice, run.result.total, run.result.samples.total)


def _worst_case_suffix(run: _JudgedRun) -> str:
    rate = run.result.worst_case_pass_at_1
    return "" if rate is None else f" (pass@1 is {rate:.1%} if all samples without a verdict fail)"


def _refused(run: _JudgedRun) -> Iterator[Caveat]:
    refused = run.symptoms.refused  # (problem id, whether it passed) -> number of samples
    if not refused:
        return
    message = min(run.symptoms.refusals.items(), key=lambda item: (-item[1], item[0]))[0]  # the most frequent one
    affected = Affected(refused.total(), {name for name, _ in refused})
    consequence = "which counts as a failure" if run.result.agent is None else "and the work so far was judged"
    what = f"the server kept refusing {run.share(affected)} ({message}), {consequence}"
    first_tries = {} if run.is_later_try else run.result.problems or {}
    counts_without_refused = [
        (count.n - refused[name, True] - refused[name, False], count.c - refused[name, True])
        for name, count in first_tries.items()
    ]
    rate = mean_pass_at_k([(n, c) for n, c in counts_without_refused if n], 1).value
    if rate is not None:
        what += f"; without them, pass@1 is {rate:.1%}"
    remedy = "add --retry-refused (in a training, --fresh)" if run.record.is_generated else "sample them again"
    yield _on_samples("refused", affected, what, f"if the server is at fault, fix it, and {remedy}")


def _tries_without_verdict(run: _JudgedRun) -> Iterator[Caveat]:
    result = run.result
    estimate_note = "the rate after tries assumes that such tries pass as often as the others"
    if result.pass_after_tries[result.max_tries] is None:
        estimate_note = "there is no rate after tries without them"
    counts = [(count.n, count.passed_within(result.max_tries)) for count in (result.problems or {}).values()]
    if (worst_rate := mean_pass_at_k(counts, 1).value) is not None:
        estimate_note += f" (it is {worst_rate:.1%} if they all fail)"
    if (missing := result.total_missing - result.missing) and result.unfinished is None:
        what = f"NOT COMPLETE: {pluralise(missing, 'later try is', 'later tries are')} missing; {estimate_note}"
        yield Caveat("incomplete_later", what, HOW_TO_RESUME, samples=missing)
    if unscored := result.total_unscored - result.unscored:
        what = f"{pluralise(unscored, 'later try', 'later tries')} could not be judged; {estimate_note}"
        advice = "their lines in the folder of tries say why"
        yield _on_samples("not_judged_later", run.symptoms.not_judged, what, advice)


def _full_feedback(run: _JudgedRun) -> Iterator[Caveat]:
    if run.result.feedback is Feedback.FULL and run.result.samples.passed < run.result.samples.total:
        what = "--feedback full can show the model hidden tests that it failed, so a later try may pass by copying"
        yield Caveat("full_feedback", what, "--feedback errors keeps them hidden")


def _conversation_too_long(run: _JudgedRun) -> Iterator[Caveat]:
    anomalies = run.symptoms.anomalies
    for affected, how in (
        (run.symptoms.prompt_too_long, "which counts as a failure"),
        (anomalies.get(Anomaly.PROMPT_CUT), "so the server dropped a part of it"),
        (anomalies.get(Anomaly.CONTEXT_FULL), "so the server cut off the answer"),
    ):
        if affected is not None and affected.samples:
            what = f"the conversation did not fit the model's context in {run.share(affected)}, {how}"
            advice = "give the model a longer context, or lower --max-tokens or --tries"
            yield _on_samples("conversation_too_long", affected, what, advice)


def _other_model(run: _JudgedRun) -> Iterator[Caveat]:
    first_server = (run.record.model.source or "").split(", ")[0]
    requested = first_server.partition("#")[2]  # the model's name may be --model-name
    for name, affected in by_frequency(run.symptoms.other_models)[:_MAX_LISTED]:
        what = f"ANOTHER MODEL answered {run.share(affected)}: {name}, not {requested or run.result.model}"
        yield _on_samples("other_model", affected, what, "load the model that you mean, and start over with --fresh")


def _several_models(run: _JudgedRun) -> Iterator[Caveat]:
    of_first_tries = Counter(run.result.answered_by if run.is_later_try else {})
    models = of_first_tries + Counter({name: each.samples for name, each in by_frequency(run.symptoms.models)})
    has_other_model = run.symptoms.other_models or any(caveat.kind == "other_model" for caveat in run.result.caveats)
    if len(models) > max(1, len(of_first_tries)) and not has_other_model:
        named = ", ".join(f"{samples} by {name}" for name, samples in models.most_common(_MAX_LISTED))
        what = f"the samples come from {len(models)} versions or providers of the model ({named})"
        advice = "name one version, and choose a gateway's provider with --request-field"
        yield Caveat("several_models", what, advice, run.result.total, run.result.samples.total)


def _no_tests(run: _JudgedRun) -> Iterator[Caveat]:
    if run.result.judged_by == "compile":
        yield Caveat("only_compiled", "there are no tests, so answers were only compiled")
    untested = [problem for problem in run.problems if problem.test_style is TestStyle.COMPILE]
    if untested and run.result.judged_by == "mixed":
        ids = _ids([problem.id for problem in untested])
        what = f"tests are missing in {run.problem_share(untested)} ({ids}), so every answer that compiles passes there"
        yield run.problem_caveat("no_tests", untested, what, "add tests, or choose the other problems with --only")


def _vacuous_tests(run: _JudgedRun) -> Iterator[Caveat]:
    if vacuous := list(filter(has_idle_test, run.problems)):
        ids = _ids([problem.id for problem in vacuous])
        what = f"a test cannot fail in {run.problem_share(vacuous)} ({ids}): "
        what += "a comparison without assert, or assert (…, …)"
        yield run.problem_caveat("idle_tests", vacuous, what, "write it as: assert f(1) == 2, 'message'")


def _not_official_images(run: _JudgedRun) -> Iterator[Caveat]:
    official = run.result.swe_bench
    if official is not None and any(map(has_official_image, run.problems)):
        what = (
            "the tests did not run in SWE-bench's official images; its official rate, which counts every instance "
            f"without a verdict as a failure, is {official.resolved} of {official.asked}"
        )
        yield Caveat("not_official_images", what, "'halo-forge manual swe-bench' lists the differences", official.asked)


def _visible_tests(run: _JudgedRun) -> Iterator[Caveat]:
    if visible := [problem for problem in run.problems if problem.metadata.get(SHOWS_TESTS)]:
        tasks = f"{len(visible)} of {pluralise(len(run.problems), 'task')}"
        what = f"in {tasks}, an agent can read and run the tests that judge it (--show-tests)"
        yield run.problem_caveat(VISIBLE_TESTS, visible, what, "read some patches, which may fit only those tests")


def _edited_tasks(run: _JudgedRun) -> Iterator[Caveat]:
    if edited := sorted(run.result.run_record.problems.edits):
        what = f"{EDITS_FILE} changes or drops {pluralise(len(edited), 'task')} ({_ids(edited)})"
        yield Caveat("edited_tasks", what, problems=len(edited))


def _unused_files(run: _JudgedRun) -> Iterator[Caveat]:
    if (agent := run.result.agent) is None:
        return
    if unseen := [path for path, episodes in agent.seen_files.items() if not episodes]:
        advice = "halo-forge's own loop loads no file, so choose an --agent-program"
        if (program := run.record.agent.program) is not None:
            advice = f"check which file names {program} reads"
        yield Caveat("unseen_files", f"the model saw {_ids(unseen)} in no episode", advice)
    if agent.with_removed_files == 0:
        yield Caveat("nothing_removed", "--without-files matched no file of any task", "check its patterns")


def _in_process(run: _JudgedRun) -> Iterator[Caveat]:
    def can_be_forged(problem: Problem) -> bool:
        return problem.shares_process or (not problem.for_training and runs_in_process(problem))

    if exposed := list(filter(can_be_forged, run.problems)):
        share = run.problem_share(exposed)
        what = f"the tests of {share} ran in the answer's own process, so a cheating answer could forge a pass"
        advice = "read some answers if the model was trained against a judge"
        yield run.problem_caveat("in_process", exposed, what, advice)


def _needs_one_process(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.needs_one_process).samples:
        what = (
            f"{pluralise(affected.samples, 'sample')} passed only in the process of the tests "
            f"({_ids(sorted(affected.problems))}) and got no verdict, while failures count, so the score may be too low"
        )
        yield _on_samples("needs_one_process", affected, what, 'set "in_process": true for these problems')


def _prompt_too_long(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.prompt_too_long).samples:
        problems = f"{run.problem_share(affected.problems)} ({_ids(sorted(affected.problems))})"
        what = f"the prompt did not fit the model's context for {problems}, which counts as a failure"
        yield _on_samples("prompt_too_long", affected, what, "give the model a longer context, or shorten the prompts")


def _prompt_cut(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.anomalies.get(Anomaly.PROMPT_CUT)) is not None:
        problems = f"{run.problem_share(affected.problems)} ({_ids(sorted(affected.problems))})"
        what = f"the server cut the prompt to fit its context for {problems}, so the model saw only a part"
        yield _on_samples("prompt_cut", affected, what, _LONGER_CONTEXT_ADVICE)


def _context_full(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.anomalies.get(Anomaly.CONTEXT_FULL)) is not None:
        owner = "server" if run.record.model.engine in (None, "openai") else "model"
        what = f"the {owner}'s context cut off {run.share(affected)} before the token limit"
        advice = _LONGER_CONTEXT_ADVICE.replace("server", owner)
        if owner == "server":
            advice = (
                "give the server a longer context, and run the same command; "
                "only LM Studio, Ollama and llama-server then finish them, and other servers need --fresh"
            )
        yield _on_samples("context_full", affected, what, advice)


def _output_cap(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.anomalies.get(Anomaly.OUTPUT_CAP)) is not None:
        what = f"the server cut off {run.share(affected)} before the token limit"
        advice = "raise its context or its cap on output, or use another provider of the model"
        yield _on_samples("output_cap", affected, what, advice)


def _thought_anyway(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.anomalies.get(Anomaly.THOUGHT_ANYWAY)) is not None:
        what = f"the model thought in {run.share(affected)} in spite of --thinking off"
        yield _on_samples("thought_anyway", affected, what, "send the server's own switch with --request-field")


def _redrawn(run: _JudgedRun) -> Iterator[Caveat]:
    samples = run.result.samples
    if samples.redrawn >= max(2, _NOTABLE_REDRAWN_SHARE * samples.total):
        what = f"{run.share(Affected(samples.redrawn))} broke off and were drawn again, which favours short answers"
        advice = "avoid stops during long answers, and if a gateway ends long requests, raise its time-out"
        yield Caveat("redrawn", what, advice, samples=samples.redrawn)


def _filtered(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.filtered).samples:
        what = f"the server's content filter cut or withheld {run.share(affected)}, which counts as a failure"
        yield _on_samples("filtered", affected, what, "relax the filter, or use another provider of the model")


def _only_reasoning(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.only_reasoning).samples:
        subject = run.share(affected) if run.is_later_try else pluralise(affected.samples, "sample")
        what = f"thinking cut: {subject} had only reasoning and no answer, which counts as a failure"
        advice = _more_tokens_advice(run, affected.problems, is_for_thinking=True)
        yield Caveat("only_reasoning", what, advice, len(affected.problems) or None, affected.samples)


def _perhaps_drafts(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn if samples may have passed with draft code from a reasoning model's thinking that was cut off.

    If the chat template supplies the opening ``<think>``, truncated reasoning has no tags and looks like an answer.
    """
    drafts = run.symptoms.passed_without_thinking
    if drafts.samples and run.symptoms.thinking_opened.samples:
        others = pluralise(run.symptoms.thinking_opened.samples, "sample has", "samples have")
        what = f"{run.share(drafts)} passed without a </think>, while {others} one and no <think>; "
        what += "if they were cut off while thinking, a draft passed"
        option = "add --thinking-opened" if run.record.samples_file else "add --rejudge"
        yield _on_samples("perhaps_drafts", drafts, what, f"if the chat template writes the <think>, {option}")


def _high_temperature(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn of a temperature at which models write nonsense, which would otherwise look like a low token limit."""
    temperature, samples = run.record.sampling.temperature, run.result.samples
    counts = run.result.problems or {}
    with_own = [counts[problem.id] for problem in run.problems if problem.sampling.temperature is not None]
    others = samples.total - sum(count.n for count in with_own)  # the samples that have the run's temperature
    has_other_failures = samples.passed - sum(count.c for count in with_own) < others
    failing = [problem for problem in run.problems if counts[problem.id].c < counts[problem.id].n]
    hot = [problem for problem in failing if (problem.sampling.temperature or 0) > _HIGH_TEMPERATURE]

    usual = "and code is usually measured at 1 or less"
    if temperature is not None and temperature > _HIGH_TEMPERATURE and has_other_failures:
        what = f"the temperature is {temperature:g}, {usual}"
        yield Caveat("high_temperature", what, "try a lower one before you change anything else", samples=others)
    elif hot and run.record.has_sampling_options:
        what = f"the temperature of {run.problem_share(hot)} is above {_HIGH_TEMPERATURE}, {usual}"
        yield run.problem_caveat("high_temperature", hot, what, "lower the problems' own temperature")


def _answer_faults(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn of the faults that are frequent enough to point to the set-up."""
    min_samples = max(answer_faults.MIN_SAMPLES, answer_faults.MIN_SHARE * run.result.samples.total)
    for fault, affected in by_frequency(run.symptoms.answer_faults):
        if affected.samples >= min_samples:
            what = f"{run.share(affected)} {answer_faults.DESCRIPTIONS[fault]}"
            if fault is AnswerFault.CHAT_AS_COMPLETION and not run.record.protocol:
                what += ", so their code blocks were judged"
            yield _on_samples(fault.value, affected, what, answer_faults.remedy(fault, run.result))


def _cut_off(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.cut_off).samples:
        what = f"{run.share(affected)} reached the token limit before the end of the code, and failed"
        caveat = _on_samples("cut_off", affected, what, _more_tokens_advice(run, affected.problems))
        own_limits = {problem.id for problem in run.problems if problem.sampling.max_tokens}
        option_helps = run.record.has_sampling_options and not own_limits.issuperset(affected.problems)
        yield replace(caveat, option="--max-tokens") if option_helps else caveat


def _episodes_cut_short(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn about failed episodes that a limit or the agent program ended early, since another setting may help."""
    if (agent := run.result.agent) is None:
        return
    has_text_format = run.record.agent.format == AgentFormat.TEXT
    other_format = "tools if the engine has tool calls" if has_text_format else "text"
    replies = pluralise(agent.cut_replies, "reply", "replies")
    fix_limit = f"{replies} reached the token limit, so {_more_tokens_advice(run, run.result.problems or ())}"
    if agent.cut_replies > agent.format_errors and Ending.TOKEN_LIMIT not in agent.endings:
        fix_format = fix_limit  # the cut replies were counted as format errors
    elif run.record.agent.program is not None:
        fix_format = "check the chat template, or the server's parser of tool calls"
    elif run.record.has_sampling_options:
        fix_format = f"try --agent-format {other_format}, or an --agent-config for that format"
    else:  # a Python function cannot call tools
        fix_format = "see in the report how the model writes its commands"
    for ending, how, advice in (
        (Ending.STEP_LIMIT, "at the step limit", _step_limit_advice(run.result)),
        (Ending.CONTEXT_FULL, "with a full context", _context_advice(run)),
        (Ending.FORMAT_ERRORS, "after repeated format errors", fix_format),
        (Ending.TOKEN_LIMIT, "after cut replies", fix_limit),
        (Ending.COST_LIMIT, "at the cost limit", _cost_advice(run)),
        (Ending.CRASHED, "with a crash of the agent program", "its last words are in the report"),
        (Ending.HUNG, "with a hung agent program", "a command of the model may never have ended"),
    ):
        count = agent.endings.get(ending.value)
        never_started = run.symptoms.prompt_too_long.samples if ending is Ending.CONTEXT_FULL else 0  # has its caveat
        if count is not None and (failed := count.episodes - count.passed - never_started) > 0:
            what = f"{failed} of {pluralise(agent.episodes, 'episode')} ended {how} and failed"
            yield Caveat(f"agent_{ending}", what, advice, samples=failed)


def _no_commands(run: _JudgedRun) -> Iterator[Caveat]:
    """Such a model may have written the right code into its reply, where nothing judges it."""
    affected, agent = run.symptoms.no_commands, run.result.agent
    if agent is None or affected.samples < max(1, _MANY_EPISODES * agent.episodes):
        return
    what = f"{affected.samples} of {pluralise(agent.episodes, 'episode')} ran no command, so they changed no file"
    advice = "read the replies in the report"
    if run.record.agent.program is None and run.record.has_sampling_options:
        advice += f", and try --agent-format {'tools' if run.record.agent.format == AgentFormat.TEXT else 'text'}"
    yield _on_samples("agent_no_commands", affected, what, advice)


def _context_advice(run: _JudgedRun) -> str:
    if Ending.CONTEXT_FULL in run.symptoms.final_endings:
        return "a longer context needs a new --output"
    option = " with --retry-refused" if run.result.tokens.context is None else ""  # nothing shows that it is longer
    return f"with a longer context, the same benchmark run{option} continues such episodes"


def _cost_advice(run: _JudgedRun) -> str:
    is_final = Ending.COST_LIMIT in run.symptoms.final_endings
    effect = "needs a new --output" if is_final else "continues such episodes, except in a training"
    return f"a higher cost_limit in the file of --agent-config {effect}"


def _step_limit_advice(result: Result) -> str:
    """What a higher step limit does for the episodes of `result` that ended at the limit."""
    effect = "continues them, except in a training" if result.can_continue else "needs a new --output"
    return f"a higher --max-steps {effect}"


def _identical_samples(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn if most problems have identical samples, which suggests a cache or a server that ignores settings."""
    sampling, counts = run.record.sampling, run.result.problems or {}
    if not sampling or run.record.model.is_function:
        return

    def should_vary(problem: Problem) -> bool:
        override = problem.sampling.temperature
        temperature = sampling.temperature if override is None else override  # None if the server chose it
        return counts[problem.id].n > 1 and temperature is not None and not is_greedy(temperature, sampling.top_k)

    sampled = [problem for problem in run.problems if should_vary(problem)]
    identical = [problem for problem in sampled if run.symptoms.has_identical_samples(problem)]
    identical_samples = sum(counts[problem.id].n for problem in identical)
    if len(identical) >= len(sampled) / 2 and identical_samples > 2:  # a single equal pair may be chance
        what = (
            f"all samples have the same text for {len(identical)} of {pluralise(len(sampled), 'problem')} although the "
            "temperature is above 0, so pass@k says no more than pass@1 there"
        )
        advice = "see whether a server replays a cache or ignores seed and temperature, or raise the temperature"
        yield run.problem_caveat("identical_samples", identical, what, advice)


def _other_language(run: _JudgedRun) -> Iterator[Caveat]:
    for (expected, answered), affected in by_frequency(run.symptoms.other_languages)[:_MAX_LISTED]:
        what = f"{run.share(affected)} answered in {answered.info.title}, and failed as {expected.info.title}"
        advice = f"set the problem's 'language' if {answered.info.title} is meant, or name the language in the prompt"
        yield _on_samples("other_language", affected, what, advice)


def _unknown_language(run: _JudgedRun) -> Iterator[Caveat]:
    for name, affected in by_frequency(run.symptoms.unknown_languages)[:_MAX_LISTED]:
        what = f"{run.share(affected)} answered in {name}, which halo-forge cannot judge, and failed"
        yield _on_samples("other_language", affected, what, "name the language in the prompt, or add a 'command'")


def _no_output(run: _JudgedRun) -> Iterator[Caveat]:
    affected = run.symptoms.no_output
    if affected.samples > 1 and affected.samples >= _NEARLY_ALL * run.symptoms.finished_programs:
        what = f"{run.share(affected)} printed nothing, although the cases are standard input and output"
        advice = "if they are the arguments of a function, name it with --key entry_point=KEY"
        yield _on_samples("no_output", affected, what, advice)


def _no_main(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.no_main).samples:
        what = f"{run.share(affected)} failed because there is no main function"
        advice = "ask for a whole program in the prompt, or give the problem 'tests' whose main calls the function"
        yield _on_samples("no_main", affected, what, advice)


def _missing_package(run: _JudgedRun) -> Iterator[Caveat]:
    advice = "install it in the environment of --python"
    if run.record.packages is None:  # the run had no --python
        advice = "name an environment that has it with --python ENV"
    frequent = max(2, answer_faults.MIN_SHARE * run.result.samples.total)
    modules = run.result.missing_modules
    to_list = (name for name, samples in modules.items() if samples >= frequent or _is_real_package(name, run.problems))
    for name in islice(to_list, _MAX_LISTED):
        problems = len(run.symptoms.missing_modules[name].problems) or None
        what = f"{pluralise(modules[name], 'sample')} failed because the module {name} is not installed"
        doubt = "" if _is_real_package(name, run.problems) else "unless the model invented it, "
        yield Caveat("missing_package", what, doubt + advice, problems, modules[name])
    for name, unjudged in by_frequency(run.symptoms.missing_for_tests)[:_MAX_LISTED]:
        subject = f"{pluralise(unjudged.samples, 'sample')} of {pluralise(len(unjudged.problems), 'problem')}"
        what = f"{subject} could not be judged because {name} is not installed"
        yield _on_samples("missing_package", unjudged, what, advice)


def _is_real_package(name: str, problems: Sequence[Problem]) -> bool:
    """Whether a module is known to exist. Models also invent modules, and that is their own failure."""
    module = rf"{re.escape(name)}\b"
    statement = re.compile(rf"^[ \t]*(?:from {module}\S* import\b|import (?:[\w., ]+, ?)?{module})", re.MULTILINE)
    texts = (text for problem in problems for text in (problem.prompt, problem.tests, problem.solution))
    return name in _COMMON_PACKAGES or any(statement.search(text) for text in texts if text)


def _missing_library(run: _JudgedRun) -> Iterator[Caveat]:
    if not (libraries := by_frequency(run.symptoms.missing_libraries)):
        return
    problems = {name for _, affected in libraries for name in affected.problems}
    total = Affected(sum(affected.samples for _, affected in libraries), problems)

    listed = ", ".join(f"{name} ({affected.samples})" for name, affected in libraries[:_MAX_LISTED])
    what = f"{run.share(total)} lack a library or a compiler flag, and count as failed: {listed}"
    advice = "unless the model invented it, install it or name it in --compile-flags, and judge again with --rejudge"
    yield _on_samples("missing_library", total, what + (", …" if len(libraries) > _MAX_LISTED else ""), advice)


def _old_compiler(run: _JudgedRun) -> Iterator[Caveat]:
    if (affected := run.symptoms.csharp_errors).samples and "mcs" in run.record.tools:
        what = (
            f"{pluralise(affected.samples, 'C# sample')} did not compile with mcs, which also refuses valid C# 7 "
            "(local functions, swaps by tuples, patterns in a switch)"
        )
        advice = "put Roslyn's csc on the PATH (conda-forge's mono has it), and judge them again"
        yield _on_samples("old_compiler", affected, what, advice)


def _compared_by_content(run: _JudgedRun) -> Iterator[Caveat]:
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


def _setting_refused(run: _JudgedRun) -> Iterator[Caveat]:
    if omitted := run.record.model.omitted_settings:
        what = f"left out, because the server refuses or ignores it: {', '.join(omitted)}"
        advice = "its own defaults applied, so compare with care"
        yield Caveat("setting_refused", what, advice, run.result.total, run.result.samples.total)


def _common_failure(run: _JudgedRun) -> Iterator[Caveat]:
    """Warn if many samples failed for one reason, unless other caveats already explain as many failures."""
    if (failure := run.result.common_failure) is None:
        return
    kinds = (_refused, _context_full, _prompt_too_long, _filtered, _only_reasoning, _cut_off, _other_language, _no_main)
    causes = [caveat for check in (*kinds, _output_cap, _missing_library) for caveat in check(run)]
    causes += (caveat for caveat in _answer_faults(run) if caveat.kind != AnswerFault.CHAT_AS_COMPLETION)
    if failure.reason == NO_CHANGE:  # these explain only this reason
        causes += (*_episodes_cut_short(run), *_no_commands(run))
    if sum(cause.samples or 0 for cause in causes) < failure.samples:
        share = f"{failure.samples} of {run.result.samples.total} samples"
        what = f"{share} failed for one reason: {failure.reason}"
        yield Caveat("common_failure", what, failure.advice, failure.problems, failure.samples)


_KINDS: tuple[Callable[[_JudgedRun], Iterator[Caveat]], ...] = (
    _unfinished,
    _incomplete,
    _not_judged,
    _mixed_revisions,
    _refused,
    _other_model,
    _several_models,
    _no_tests,
    _vacuous_tests,
    _not_official_images,
    _visible_tests,
    _edited_tasks,
    _unused_files,
    _in_process,
    _needs_one_process,
    _prompt_too_long,
    _prompt_cut,
    _context_full,
    _output_cap,
    _thought_anyway,
    _redrawn,
    _filtered,
    _only_reasoning,
    _perhaps_drafts,
    _high_temperature,
    _answer_faults,
    _cut_off,
    _episodes_cut_short,
    _no_commands,
    _identical_samples,
    _other_language,
    _unknown_language,
    _no_output,
    _no_main,
    _missing_package,
    _missing_library,
    _old_compiler,
    _compared_by_content,
    _setting_refused,
    _common_failure,
)


def _on_samples(kind: str, affected: Affected, what: str, advice: str) -> Caveat:
    return Caveat(kind, what, advice, len(affected.problems), affected.samples)


def _more_tokens_advice(run: _JudgedRun, ids: Container[str], *, is_for_thinking: bool = False) -> str:
    """What to do about samples that ended too early. A file of samples and a Python function have no option for it."""
    if is_for_thinking and not run.symptoms.may_have_cut_thinking:
        stop = "--stop" if run.record.has_sampling_options else "a stop sequence"
        parser = "if the reasoning has the answer, correct the server's reasoning parser"
        return f"none reached the token limit, so see whether {stop} or the model itself ended them; {parser}"
    if not run.record.has_sampling_options:
        return "sample them again with a higher token limit"
    if is_for_thinking and not run.record.has_completion_prompts:  # a budget needs a chat
        return MORE_THINKING_ADVICE
    has_own_limit = {bool(problem.sampling.max_tokens) for problem in run.problems if problem.id in ids}
    if len(has_own_limit) != 1:  # they differ, or they are not known, as for later tries and unfinished runs
        return f"{MORE_TOKENS_ADVICE}, or with a problem's own max_tokens if it has one"
    return "raise the problems' own max_tokens" if all(has_own_limit) else MORE_TOKENS_ADVICE


def _ids(ids: Sequence[str]) -> str:
    return ", ".join(map(quote, ids[:_MAX_LISTED])) + (", …" if len(ids) > _MAX_LISTED else "")
