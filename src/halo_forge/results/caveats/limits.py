"""The caveats about a token limit or a context that was too small."""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.answers.extract import is_only_reasoning, strip_reasoning
from halo_forge.errors import pluralise
from halo_forge.results.caveats.answer_faults import is_code_cut
from halo_forge.results.caveats.base import AnomalyCheck, Check, Judged, JudgedRun, listed_ids
from halo_forge.types import Anomaly, Caveat, FinishReason, Outcome, Sample, Verdict

MORE_THINKING_ADVICE, MORE_TOKENS_ADVICE = (
    say("allow more with [[--think-budget]]"),
    say("allow more with [[--max-tokens]]"),
)
_LONGER_CONTEXT_ADVICE = say("give the server a longer context, and start over with [[--fresh]]")


class PromptTooLong(Check):
    def explains(self, judged: Judged) -> bool:
        return judged.sample.finish_reason is FinishReason.CONTEXT

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            problems = f"{run.problem_share(affected.problems)} ({listed_ids(sorted(affected.problems))})"
            what = f"the prompt did not fit the model's context for {problems}, which counts as a failure"
            yield affected.caveat("prompt_too_long", what, "give the model a longer context, or shorten the prompts")


class PromptCut(AnomalyCheck):
    anomaly = Anomaly.PROMPT_CUT

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            problems = f"{run.problem_share(affected.problems)} ({listed_ids(sorted(affected.problems))})"
            what = f"the server cut the prompt to fit its context for {problems}, so the model saw only a part"
            yield affected.caveat("prompt_cut", what, _LONGER_CONTEXT_ADVICE)


class LowPromptCount(AnomalyCheck):
    anomaly = Anomaly.LOW_PROMPT_COUNT

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            problems = f"{run.problem_share(affected.problems)} ({listed_ids(sorted(affected.problems))})"
            what = f"the server's count of tokens suggests that it cut the prompt for {problems}"
            yield affected.caveat("low_prompt_count", what, say("if it did, ", _LONGER_CONTEXT_ADVICE))


class ContextFull(AnomalyCheck):
    anomaly = Anomaly.CONTEXT_FULL

    def claim(self, judged: Judged) -> bool:
        """`note` has counted it, here or for `OutputCap`. A higher token limit would not help it."""
        return judged.sample.is_cut_before_limit

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            owner = "server" if run.record.model.engine in (None, "openai") else "model"
            what = f"the {owner}'s context cut off {run.share(affected)} before the token limit"
            advice = _LONGER_CONTEXT_ADVICE.replace("server", owner)
            if owner == "server":
                advice = say(
                    "give the server a longer context, and [[run the same command]]; "
                    "only LM Studio, Ollama and llama-server then finish them, and other servers need [[--fresh]]"
                )
            yield affected.caveat("context_full", what, advice)


class OutputCap(AnomalyCheck):
    anomaly = Anomaly.OUTPUT_CAP

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = f"the server cut off {run.share(affected)} before the token limit"
            advice = "raise its context or its cap on output, or use another provider of the model"
            yield affected.caveat("output_cap", what, advice)


class ConversationTooLong(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        for affected, how in (
            (run.counts_of(PromptTooLong).affected, "which counts as a failure"),
            (run.counts_of(PromptCut).affected, "so the server dropped a part of it"),
            (run.counts_of(ContextFull).affected, "so the server cut off the answer"),
        ):
            if affected.samples:
                what = f"the conversation did not fit the model's context in {run.share(affected)}, {how}"
                advice = say("give the model a longer context, or lower [[--max-tokens]] or [[--tries]]")
                yield affected.caveat("conversation_too_long", what, advice)


class OnlyReasoning(Check):
    def __init__(self) -> None:
        super().__init__()
        self.in_full_context = 0  # further such samples, which the context or a server's cap has cut
        self.may_be_cut = False  # whether the token limit may have ended any of the affected ones

    def claim(self, judged: Judged) -> bool:
        sample = judged.sample
        if not has_only_reasoning(sample, judged.verdict):
            return False
        if sample.is_cut_before_limit:
            self.in_full_context += 1
        else:
            self.affected.add(sample)
            self.may_be_cut |= sample.finish_reason is not FinishReason.STOP
        return True

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            subject = run.share(affected) if run.is_later_try else pluralise(affected.samples, "sample")
            what = f"thinking cut: {subject} had only reasoning and no answer, which counts as a failure"
            advice = more_tokens_advice(run, affected.problems, is_for_thinking=True)
            yield Caveat("only_reasoning", what, advice, len(affected.problems) or None, affected.samples)


def has_only_reasoning(sample: Sample, verdict: Verdict) -> bool:
    """Whether a sample failed because the model thought, and never answered."""
    has_other_cause = sample.finish_reason in (FinishReason.CONTEXT, FinishReason.FILTERED, FinishReason.LOOP)
    has_no_answer = sample.episode is None and verdict.outcome is Outcome.NO_CODE
    if not has_no_answer or has_other_cause:
        return False
    is_blank_after_thinking = bool(sample.text.strip()) and not (strip_reasoning(sample.text) or "").strip()
    is_cut = sample.finish_reason is FinishReason.LENGTH  # after the thinking, that is the limit of the answer
    return is_only_reasoning(sample.text) or (is_blank_after_thinking and not is_cut)


class CutOff(Check):
    """The token limit has cut the code of an answer that was not in a loop."""

    def explains(self, judged: Judged) -> bool:
        return is_code_cut(judged.problem, judged.sample, judged.verdict)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = f"{run.share(affected)} reached the token limit before the end of the code, and failed"
            caveat = affected.caveat("cut_off", what, more_tokens_advice(run, affected.problems))
            own_limits = {problem.id for problem in run.problems if problem.sampling.max_tokens}
            option_helps = run.record.has_sampling_options and not own_limits.issuperset(affected.problems)
            yield replace(caveat, option=say("[[--max-tokens]]")) if option_helps else caveat


def may_pass_with_more_tokens(judged: Judged, cause: Check | None) -> bool:
    """Whether a limit is why a sample has failed. `cause` is the check that has claimed it."""
    if isinstance(cause, OnlyReasoning):
        return judged.sample.finish_reason is FinishReason.LENGTH
    if isinstance(cause, ContextFull):
        return judged.fault is None and is_code_cut(judged.problem, judged.sample, judged.verdict)
    return isinstance(cause, CutOff)


def more_tokens_advice(run: JudgedRun, ids: Container[str], *, is_for_thinking: bool = False) -> str:
    """What to do about samples that ended too early. A file of samples and a Python function have no option for it."""
    if is_for_thinking and not run.counts_of(OnlyReasoning).may_be_cut:
        stop = say("[[--stop]]") if run.record.has_sampling_options else "a stop sequence"
        parser = "if the reasoning has the answer, correct the server's reasoning parser"
        return say("none reached the token limit, so see whether ", stop, f" or the model itself ended them; {parser}")
    if not run.record.has_sampling_options:
        return "sample them again with a higher token limit"
    if is_for_thinking and not run.record.has_completion_prompts:  # a budget needs a chat
        return MORE_THINKING_ADVICE
    has_own_limit = {bool(problem.sampling.max_tokens) for problem in run.problems if problem.id in ids}
    if len(has_own_limit) != 1:  # they differ, or they are not known, as for later tries and unfinished runs
        return say(MORE_TOKENS_ADVICE, ", or with a problem's own max_tokens if it has one")
    return "raise the problems' own max_tokens" if all(has_own_limit) else MORE_TOKENS_ADVICE
