"""The progress of a run, with a clock that the test sets."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from types import SimpleNamespace

import pytest

from halo_forge.metrics import mean_pass_at_k
from halo_forge.models.messages import Reply
from halo_forge.runs.from_model.early_warning import warn_on_truncated_thinking
from halo_forge.runs.session.counts import Counts
from halo_forge.store import Scope
from halo_forge.types import Anomaly, FinishReason, Outcome, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Ending, Episode, EpisodeProgress
from halo_forge.types.events import InterimResults, Progress
from halo_forge.types.thinking import advised_budget
from support.runs.running import Events

SAMPLE = Sample("a", 0, "", n_tokens=20)


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now=100.0)
    monkeypatch.setattr("halo_forge.runs.session.counts.time", SimpleNamespace(monotonic=lambda: clock.now))
    return clock


def judge(counts: Counts, name: str, outcome: Outcome = Outcome.ACCEPTED, wall_s: float | None = None) -> None:
    counts.judged(SAMPLE, Verdict(name, 0, outcome, True, wall_s=wall_s))


def test_progress_adds_this_session_to_the_earlier_ones(clock: SimpleNamespace) -> None:
    counts = Counts(10, 8, Scope({"a", "b"}, 5), already_generated=2, started=100, try_number=2)
    counts.is_busy, counts.activities = lambda: True, lambda: ("building",)
    for key in (("a", 0), ("a", 1), ("a", 5), ("other", 0)):
        counts.resumed(key, Outcome.ACCEPTED, 2.0)
    clock.now = 104
    for tokens in (20, 30, None, 10):
        counts.generated(replace(SAMPLE, n_tokens=tokens))
    judge(counts, "a", Outcome.WRONG_ANSWER, 5.0)
    judge(counts, "b", Outcome.JUDGE_ERROR, 4.0)
    clock.now = 106
    outcomes = ((Outcome.ACCEPTED, 2), (Outcome.WRONG_ANSWER, 1), (Outcome.JUDGE_ERROR, 1))
    standing = InterimResults(mean_pass_at_k([(3, 2)], 1), outcomes, (("b", 4.0), ("a", 3.0)))
    working = Progress(10, 6, 4, 1, standing, 60 / 4, 6.0, is_busy=True, try_number=2, activities=("building",))
    working = replace(working, elapsed_s=6)
    assert counts.progress() == working

    counts.outage_s = lambda: 1.9
    assert counts.progress() == working
    counts.outage_s = lambda: 2.0
    assert counts.progress() == replace(working, tokens_per_second=None, seconds_left=None, outage_s=2.0)


def test_the_time_left_for_judging_ignores_the_speed_while_the_model_ran(clock: SimpleNamespace) -> None:
    counts = Counts(5, 1, started=100)
    judge(counts, "a")
    clock.now = 110
    counts.generated(SAMPLE)
    judge(counts, "a")
    clock.now = 112
    assert counts.seconds_left is None
    clock.now = 114
    assert counts.seconds_left == 3 * 4


def test_interim_results_are_reused_for_a_second_and_name_the_three_slowest(clock: SimpleNamespace) -> None:
    counts = Counts(9, 0, groups={"b": "g", "c": "g"})
    empty = counts.interim_results()
    for name, seconds in zip("abcde", (4, 1, 3, 2, None), strict=True):
        judge(counts, name, Outcome.ACCEPTED if name in "bc" else Outcome.NO_CODE, seconds)
    clock.now = 101
    assert counts.interim_results() is counts.progress().standing is empty
    fresh = counts.progress(fresh=True).standing
    assert fresh.slowest == (("a", 4), ("c", 3), ("d", 2))
    assert fresh.pass_at_1 == mean_pass_at_k([(1, 0), (1, 1), (1, 1), (1, 0), (1, 0)], 1, list("aggde"))
    clock.now = 102.5
    assert counts.interim_results() is not fresh


def test_the_tokens_of_an_episode_are_counted_once(clock: SimpleNamespace) -> None:
    counts, playing = Counts(2, 2, started=98), EpisodeProgress("a", 0, 2, 20, "x" * 301)
    for tokens in (12, None, 8):
        counts.stepped(Reply("a", 0, "", n_tokens=tokens))
    counts.played(playing)
    progress = counts.progress()
    assert (progress.steps, progress.tokens_per_second) == (3, 10)
    assert progress.playing == (replace(playing, last_command="x" * 300),)

    for ending in (Ending.FINISHED, None):
        counts.generated(replace(SAMPLE, episode=Episode(AgentFormat.TEXT, "", "", ending=ending)))
    assert (counts.tokens, counts.progress().playing, dict(counts.endings)) == (20, (), {Ending.FINISHED: 1})


@pytest.mark.parametrize(
    ("answered", "warned"), [(0, "4 of the last 4"), (12, "4 of the last 16"), (13, "5 of the last 18")]
)
def test_thinking_that_uses_up_the_tokens_is_reported_once(answered: int, warned: str) -> None:
    cut = replace(SAMPLE, reasoning="Hmm", finish_reason=FinishReason.LENGTH)
    others = [replace(cut, text="code"), replace(cut, finish_reason=FinishReason.STOP), replace(cut, reasoning=None)]
    samples, events = [*(others * 5)[:answered], replace(cut, reasoning=None, text="<think>Hmm"), *[cut] * 9], Events()

    def generate() -> Iterator[Sample]:
        yield from samples

    assert list(warn_on_truncated_thinking(generate, 64, events)) == samples
    assert events.alarms == [
        f"WARNING: {warned} samples used up their tokens (at most 64) while thinking, and gave no final answer; "
        f"stop with Ctrl-C, and add --think-budget {advised_budget(64)}"
    ]


def test_thinking_that_the_servers_context_cut_has_not_used_up_its_tokens() -> None:
    cut = replace(SAMPLE, text="<think>Hmm", finish_reason=FinishReason.LENGTH, anomalies=(Anomaly.CONTEXT_FULL,))
    events = Events()
    assert len(list(warn_on_truncated_thinking(lambda: iter([cut] * 9), 64, events))) == 9
    assert events.alarms == []
