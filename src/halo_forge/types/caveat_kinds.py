"""The kinds of `Caveat`. Each declares how serious it is, and what a merge of shards does with it.

The message of a caveat says what it means, and what to do about it.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, IntEnum, auto

LATER = "_later"  # ends the kind of a caveat about the tries after the first


class Severity(IntEnum):
    """What a caveat means for the score, the most serious first."""

    FAULT = 0  # the number is wrong or incomplete
    WARNING = 1  # the number is right for these settings, but other settings may change it
    NOTE = 2  # the number is right within a point, or a pass proves less than a reader may assume
    HINT = 3  # the number is right and the failures are the model's, but they may point to a mistake in the set-up


class Merge(Enum):
    """How the caveats of shards become those of the merged result."""

    FIND_AGAIN = auto()  # the merged samples, problems and settings show it
    KEEP = auto()  # only the shard's own run could see it
    ADD_PROBLEMS = auto()  # like KEEP, in one caveat that counts the problems of all shards


@dataclass(frozen=True, slots=True)
class CaveatKind:
    """What is true of all caveats of a kind.

    Attributes:
        text: a wording without counts. Notes show it, and `Merge.ADD_PROBLEMS` puts the count into ``{problems}``.
        is_about_model: whether it concerns how the samples were made, and so still holds when they are judged again.
        is_about_whole_run: whether it keeps its severity however few samples it concerns.
        is_about_later_tries: whether it leaves the score of the first try alone.
        has_own_rule: for a fault, whether other code decides what it does to the exit status and to a gate.
    """

    severity: Severity
    merge: Merge = Merge.FIND_AGAIN
    text: str = ""
    is_about_model: bool = False
    is_about_whole_run: bool = False
    is_about_later_tries: bool = False
    has_own_rule: bool = False


_FAULT, _WARNING, _HINT = CaveatKind(Severity.FAULT), CaveatKind(Severity.WARNING), CaveatKind(Severity.HINT)
_MISSING = CaveatKind(Severity.FAULT, is_about_whole_run=True, has_own_rule=True)  # a time limit may be the cause
_UNSCORED = CaveatKind(Severity.FAULT, has_own_rule=True)  # a gate counts if it holds however they would have ended

CAVEAT_KINDS = {
    # Samples or verdicts are missing, or come from another source.
    "unfinished": _MISSING,
    "incomplete": _MISSING,
    "time_limit": CaveatKind(Severity.WARNING, is_about_whole_run=True),
    "too_few_answers": _MISSING,
    "not_judged": _UNSCORED,
    "unjudgeable": _UNSCORED,
    "needs_one_process": _UNSCORED,
    "mixed_revisions": _FAULT,
    "other_revision": _FAULT,
    "mixed_prompts": CaveatKind(Severity.WARNING, is_about_model=True),
    "unknown_problems": _WARNING,
    # The model and its server.
    "learned": CaveatKind(
        Severity.WARNING, Merge.ADD_PROBLEMS, text="the model was trained on {problems}", is_about_model=True
    ),
    "adapter_unused": CaveatKind(Severity.WARNING, Merge.KEEP, is_about_model=True),
    "weights_changed": CaveatKind(Severity.WARNING, Merge.KEEP, is_about_model=True),
    "other_model": _FAULT,
    "other_name": _WARNING,
    "several_models": _WARNING,
    "refused": _WARNING,
    "redrawn": _WARNING,
    "filtered": _WARNING,
    "setting_refused": _WARNING,
    "thought_anyway": _WARNING,
    "high_temperature": _HINT,
    "identical_samples": _WARNING,
    # Limits.
    "prompt_cut": _FAULT,
    "low_prompt_count": _WARNING,
    "prompt_too_long": _WARNING,
    "context_full": _WARNING,
    "output_cap": _WARNING,
    "cut_off": _WARNING,
    "only_reasoning": _WARNING,
    # The answers.
    "perhaps_drafts": _FAULT,
    "stray_end_marks": _WARNING,
    "token_markers": _WARNING,
    "empty_answers": _HINT,
    "repeated_prompt": _HINT,
    "no_body": _HINT,
    "looping_answers": _HINT,
    "chat_as_completion": _WARNING,
    "other_language": _HINT,
    "no_main": _HINT,
    "no_output": _HINT,
    "common_failure": _HINT,
    # The problems and their tests.
    "only_compiled": CaveatKind(
        Severity.NOTE, text="there are no tests, so answers were only compiled, and any that compiles passes"
    ),
    "in_process": CaveatKind(
        Severity.NOTE, text="tests ran in one process with the model's code, so a model that cheats could forge a pass"
    ),
    "not_official_images": CaveatKind(
        Severity.NOTE, text="the tests did not run in SWE-bench's official images (see halo-forge manual swe-bench)"
    ),
    "no_tests": _WARNING,
    "idle_tests": _WARNING,
    "reference_fails": CaveatKind(Severity.WARNING, Merge.KEEP),
    "unread_key": _WARNING,
    "changed_cell": _WARNING,
    "values_as_input": _WARNING,
    "plain_calls": _WARNING,
    "no_time_limit": _WARNING,
    "no_statement": _WARNING,
    "compared_by_content": _WARNING,
    "edited_tasks": _WARNING,
    "visible_tests": _WARNING,
    # The machine.
    "missing_package": _WARNING,
    "old_compiler": _HINT,
    "missing_library": _WARNING,
    # Agents.
    "unseen_files": _WARNING,
    "nothing_removed": _WARNING,
    "agent_step_limit": _WARNING,
    "agent_context_full": _WARNING,
    "agent_format_errors": _WARNING,
    "agent_token_limit": _WARNING,
    "agent_cost_limit": _WARNING,
    "agent_crashed": _WARNING,
    "agent_hung": _WARNING,
    "agent_no_commands": _HINT,
    # Later tries. Other kinds concern them with the ending `LATER`.
    "full_feedback": CaveatKind(Severity.WARNING, is_about_later_tries=True),
    "conversation_too_long": CaveatKind(Severity.WARNING, is_about_later_tries=True),
    # Other tools and plug-ins.
    "lost_trials": _WARNING,
    "trial_exceptions": _WARNING,
    "partial_rewards": _WARNING,
    "other": _WARNING,
}


def caveat_kind(name: str) -> CaveatKind:
    """The kind of this name. An unknown one, such as that of a plug-in or a newer version, is a warning."""
    return CAVEAT_KINDS.get(name.removesuffix(LATER), _WARNING)


def invalidates_score(name: str) -> bool:
    """Whether a result with this caveat ends with exit status 3, and leaves a gate undecided."""
    kind = caveat_kind(name)
    return kind.severity is Severity.FAULT and not kind.has_own_rule


def is_hint(name: str) -> bool:
    return caveat_kind(name).severity is Severity.HINT
