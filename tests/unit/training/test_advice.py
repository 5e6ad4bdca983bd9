"""The advice after an empty selection works when it is followed."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from halo_forge.errors import UserError
from halo_forge.settings.enums import Control, Keep, References
from halo_forge.training.examples.select import SelectionRules, TrainingCandidate, TrainingSelection, select
from halo_forge.training.job import MIN_STEPS
from halo_forge.training.raft.advice import report_kept, why_nothing_was_kept
from halo_forge.training.raft.plan import Plan, Sampling
from halo_forge.training.raft.trial import check_enough_steps
from halo_forge.training.spec import RaftSettings
from halo_forge.training.teacher import Teacher
from halo_forge.types import FinishReason, Language, Outcome, Problem, SamplingOverrides
from halo_forge.types.episode import AgentFormat, Ending, Episode, Step
from halo_forge.types.events import Note
from halo_forge.types.project import Project, Tree
from support.results.rafting import ACCEPTED, WRONG, asked, candidate

PLAN = Plan("m", Path("base"), "p", None, None, ("a",), (), (), (), (), 1, Sampling(4, 0.8), Sampling(2, 0.7))


def drawn(problems: int, outcome: Outcome, finish: FinishReason = FinishReason.STOP) -> list[TrainingCandidate]:
    return [candidate(f"p{n}", index, outcome, finish=finish) for n in range(problems) for index in range(4)]


def advice(
    candidates: list[TrainingCandidate],
    rules: SelectionRules,
    plan: Plan = PLAN,
    own_temperatures: Sequence[float | None] = (None,),
) -> str:
    selected_with = partial(select, candidates, lambda one: one.sample.text)
    assert not selected_with(rules).kept
    problems = [Problem("p", "", Language.BASH, sampling=SamplingOverrides(temperature=t)) for t in own_temperatures]
    return why_nothing_was_kept(replace(plan, rules=rules), candidates, selected_with, problems)


@pytest.mark.parametrize("problems", [1, 5])
@pytest.mark.parametrize(("outcome", "first"), [(ACCEPTED, "solved-above"), (WRONG, "keep")])
def test_the_advised_options_give_enough_to_train_on(outcome: Outcome, first: str, problems: int) -> None:
    candidates = drawn(problems, outcome)
    said = advice(candidates, SelectionRules())
    assert "without --fresh" in said  # which would draw all samples again
    options = dict(re.findall(r"--([a-z-]+) (\w+)", said))
    assert next(iter(options)) == first
    settings = RaftSettings(**{name.replace("-", "_"): value for name, value in options.items()})
    rules = SelectionRules(Keep(settings.keep), solved_above=settings.solved_above)
    kept = select(candidates, lambda one: one.sample.text, rules).kept
    assert settings.train_settings(0).planned_steps(len(kept)) >= MIN_STEPS


@pytest.mark.parametrize("keep", list(Keep))
@pytest.mark.parametrize(
    ("candidates", "says"),
    [
        (drawn(3, Outcome.COMPILE_ERROR), "(12 not good enough), so there is nothing to learn from; start over"),
        (drawn(3, ACCEPTED, FinishReason.LENGTH), "a higher --max-tokens"),
        (drawn(3, ACCEPTED, FinishReason.LENGTH), "if the model's context has room"),
        (drawn(3, Outcome.NO_CODE, FinishReason.LENGTH), "a higher --max-tokens"),
    ],
)
def test_no_rule_is_advised_that_keeps_nothing(candidates: list[TrainingCandidate], says: str, keep: Keep) -> None:
    said = advice(candidates, SelectionRules(keep))
    assert says in said
    assert "--keep" not in said
    assert "--solved-above" not in said


def test_all_references_are_advised_if_the_right_samples_were_cut_off() -> None:
    def select_with(rules: SelectionRules) -> TrainingSelection:
        return TrainingSelection(tuple(drawn(3, ACCEPTED)) if rules.references is References.ALL else (), {})

    said = why_nothing_was_kept(PLAN, drawn(3, ACCEPTED, FinishReason.LENGTH), select_with, [])
    assert said.endswith("(without --fresh) with --references all")


def test_a_teacher_that_was_cut_off_is_advised_its_own_limit() -> None:
    said = advice(drawn(3, ACCEPTED, FinishReason.LENGTH), SelectionRules(), replace(PLAN, teacher=Teacher("big")))
    assert said.endswith("a higher --teacher-option max-tokens (or max_tokens, if a problem has its own)")


def test_more_samples_are_not_advised_if_every_problem_has_temperature_0() -> None:
    failed = drawn(3, Outcome.COMPILE_ERROR)
    assert advice(failed, SelectionRules(), PLAN, [0, 0]).endswith("or a temperature above 0 in the problems")
    assert advice(failed, SelectionRules(), PLAN, [0, None]).endswith("or more --train-samples")


def test_greedy_sampling_is_advised_a_temperature_instead_of_more_samples() -> None:
    failed, greedy = drawn(3, Outcome.COMPILE_ERROR), replace(PLAN, drawn=Sampling(4, 0.0))
    assert advice(failed, SelectionRules()).endswith("or more --train-samples")
    assert advice(failed, SelectionRules(), greedy).endswith("or a --train-temperature above 0")
    assert advice(failed, SelectionRules(), greedy, [0.8]).endswith("or more --train-samples")

    teacher = RaftSettings(teacher="big", teacher_option=["temperature=0"]).chosen_teacher()
    said = advice(failed, SelectionRules(), replace(PLAN, teacher=teacher))
    assert said.endswith("or a --teacher-option temperature above 0")


@pytest.mark.parametrize(
    ("ending", "is_cut", "is_advised"),
    [(Ending.STEP_LIMIT, False, True), (Ending.FORMAT_ERRORS, True, True), (Ending.FORMAT_ERRORS, False, False)],
)
def test_an_agent_is_advised_the_limits_that_ended_its_episodes(ending: Ending, is_cut: bool, is_advised: bool) -> None:
    episode = Episode(AgentFormat.TEXT, "", "", (Step("", is_cut=is_cut),), ending)
    failed = [replace(one, sample=replace(one.sample, episode=episode)) for one in drawn(3, Outcome.NO_CODE)]
    said = advice(failed, SelectionRules(), replace(PLAN, settings=RaftSettings(agent=True).phase_settings()))
    assert ("a higher --max-steps or --max-tokens" in said) == is_advised


@pytest.mark.parametrize("finish", [FinishReason.UNKNOWN, FinishReason.FILTERED])
def test_no_limit_is_advised_that_no_sample_has_reached(finish: FinishReason) -> None:
    assert "max-tokens" not in advice(drawn(3, ACCEPTED, finish), SelectionRules())


def test_only_what_can_be_learned_counts_towards_enough_steps() -> None:
    few = replace(PLAN, drawn=Sampling(1, 0.8))
    unsolved = asked(*"abcdef")
    solved, faulty = ([replace(one, solution="x", fault=fault) for one in unsolved] for fault in (None, "no tests"))
    with_references = replace(few, rules=SelectionRules(references=References.ALL))
    check_enough_steps(with_references, solved)
    projects = [replace(one, project=Project(Tree(), editable=("a.py",), test="true")) for one in solved]
    unlearnable = [(with_references, problems) for problems in (unsolved, unsolved + faulty, projects)]
    for plan, problems in [(few, solved), *unlearnable]:
        with pytest.raises(UserError, match="even if every sample is right, 6 examples"):
            check_enough_steps(plan, problems)
    check_enough_steps(replace(with_references, control=Control.SHAM), solved)  # the sham repeats its samples


def test_one_kept_sample_is_singular() -> None:
    notes: list[object] = []
    report_kept({"kept": 1, "problems": 1, "dropped": {}, "shown": []}, 1, notes.append)
    assert notes == [Note("kept 1 sample of 1 problem; left out: none")]
