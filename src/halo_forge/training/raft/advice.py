"""Says which samples a RAFT cycle has kept. If it has kept none, the error suggests only options that keep some."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.results.raft_run import Dropped, shown_reasons
from halo_forge.settings.enums import Keep, References
from halo_forge.training.examples.select import SelectionRules, TrainingCandidate, TrainingSelection
from halo_forge.training.raft.plan import Plan
from halo_forge.types import FinishReason, JSONObject, Problem, Sample
from halo_forge.types.episode import Ending
from halo_forge.types.events import Listener, Note

_SHOWN_LINES = 6  # the most lines to show of each kept sample


def report_kept(selection: JSONObject, cycle: int, listener: Listener) -> None:
    """Report a cycle's training samples. `selection` is the content of its ``selection.json``."""
    dropped = ", ".join(f"{count} {why}" for why, count in shown_reasons(selection["dropped"], cycle).items() if count)
    later_tries_note = f", {selection['repaired']} of them from later tries" if "repaired" in selection else ""
    kept = f"{pluralise(selection['kept'], 'sample')} of {pluralise(selection['problems'], 'problem')}"
    listener(Note(f"kept {kept}{later_tries_note}; left out: {dropped or 'none'}"))
    for note in selection.get("notes", ()):
        listener(Note(note))
    for text in selection["shown"]:
        lines = [f"  │ {line}" for line in text.strip().splitlines()[:_SHOWN_LINES]]
        listener(Note("\n".join([*lines, "  ╵"])))


def why_nothing_was_kept(
    plan: Plan,
    candidates: Sequence[TrainingCandidate],
    select_with: Callable[[SelectionRules], TrainingSelection],
    problems: Iterable[Problem],
) -> str:
    """The message for a selection that is empty under the plan's rules."""
    dropped = select_with(plan.rules).dropped
    reasons = ", ".join(f"{count} {reason}" for reason, count in dropped.items())
    message = f"no sample was kept ({reasons}), so there is nothing to learn from"
    if cause := mostly_cut(candidates):
        message += say(f": {cause}; ", higher_limit_advice(plan))
    looser_rules = {  # those that keep only correct samples come first
        say("[[--solved-above 1]]"): replace(plan.rules, solved_above=1.0),
        say("[[--references unsolved]]"): replace(plan.rules, references=References.UNSOLVED),
        say("[[--references all]]"): replace(plan.rules, references=References.ALL),
        say("[[--keep best]]"): replace(plan.rules, keep=Keep.BEST),
    }
    for options, rules in looser_rules.items():
        if kept_count := len(select_with(rules).kept):
            remedy = plan.training.remedy(kept_count)
            if not (cause and remedy):  # a smaller batch is no remedy for cut answers
                all_options = options if remedy is None else say(options, " ", remedy)
                resume = say("resume the run (without [[--fresh]]) with ", all_options)
                return say(message, "; or " if cause else "; ", resume)

    if cause:
        return message
    if any(candidate.verdict.passed and _reached_limit(candidate.sample) for candidate in candidates):
        return say(message, "; ", higher_limit_advice(plan))
    if Dropped.NOT_GOOD_ENOUGH in dropped:
        teacher = say("a [[--teacher]]" if plan.teacher is None else "another [[--teacher]]")
        sampling = plan.drawn if plan.teacher is None else plan.teacher.settings
        temperature = say("[[--train-temperature]]" if plan.teacher is None else "[[--teacher-option temperature]]")
        own_temperatures = {problem.sampling.temperature for problem in problems}  # they override the option
        is_greedy = sampling.temperature == 0 and None in own_temperatures
        more_answers = say("a ", temperature, " above 0") if is_greedy else say("more [[--train-samples]]")
        if own_temperatures == {0}:
            more_answers = "a temperature above 0 in the problems"
        return say(message, "; start over ([[--fresh]]) with easier problems, ", teacher, ", or ", more_answers)
    return message


def mostly_cut(candidates: Sequence[TrainingCandidate]) -> str | None:
    """A clause that says so, if a limit has cut most samples. No option of the training makes up for that."""
    cut = sum(_reached_limit(candidate.sample) for candidate in candidates)
    return f"{cut} of {len(candidates)} samples were cut at a limit" if 2 * cut > len(candidates) else None


def higher_limit_advice(plan: Plan) -> str:
    return say(
        "if the model's context has room, start over ([[--fresh]]) with a higher ",
        "[[--max-steps]] or " if plan.settings.is_agent else "",
        "[[--max-tokens]]" if plan.teacher is None else "[[--teacher-option max-tokens]]",
        " (or max_tokens, if a problem has its own)",
    )


def _reached_limit(sample: Sample) -> bool:
    """Whether the limit on tokens or on steps has ended a sample."""
    if (episode := sample.episode) is None:
        return sample.finish_reason is FinishReason.LENGTH
    return episode.ending is Ending.STEP_LIMIT or any(step.is_cut for step in episode.steps[-1:])
