"""How long a run will take yet, and what is shown meanwhile."""

from __future__ import annotations

import io
import re
import time
from types import SimpleNamespace

import pytest
from rich.console import Console

from halo_forge.metrics import mean_pass_at_k
from halo_forge.report.terminal import progress
from halo_forge.report.terminal.progress import Display, progress_line, render
from halo_forge.runs.session.counts import Counts
from halo_forge.types import Outcome, Sample, Verdict
from halo_forge.types.events import Counted, Done, Note, Waiting
from halo_forge.types.running import AnswerSoFar, RunningAnswer, RunningAnswers
from support.patience import SOON_S

PROBLEMS = ("add", "two_sum", "a_problem_with_a_name_that_is_far_too_long_to_be_shown")


def after(seconds: float, counts: Counts, generated: int, judged: int) -> Counts:
    """So much was done, evenly, in the last `seconds`."""
    for index in range(max(generated, judged)):
        if index < generated:
            counts.generated(Sample("p", index, "", n_tokens=10))
        if index < judged:
            counts.judged(Sample("p", index, ""), Verdict("p", index, Outcome.ACCEPTED, True))
    counts.started = time.monotonic() - seconds
    return counts


def test_too_early_to_say() -> None:
    assert after(1.0, Counts(total=100, to_generate=100), 50, 50).seconds_left is None
    assert after(100.0, Counts(total=100, to_generate=100), 0, 0).seconds_left is None


def test_while_a_model_generates_it_sets_the_pace() -> None:
    left = after(50.0, Counts(total=100, to_generate=100), 25, 1).seconds_left
    assert left == pytest.approx(150.0, rel=0.01)


def test_then_judging_sets_it_by_its_pace_since() -> None:
    counts = after(50.0, Counts(total=100, to_generate=100), 100, 100)
    counts.judged_now, counts.judged_at_last_sample = 40, 10
    counts.last_sample_at = time.monotonic() - 30.0
    assert counts.seconds_left == pytest.approx(60.0, rel=0.01)


def with_running(counts: Counts, *lengths: int) -> Counts:
    counts.running = RunningAnswers()
    for index, tokens in enumerate(lengths):
        answer = RunningAnswer(counts.running, AnswerSoFar("slow", index))
        answer.counted_tokens = tokens
        answer.add("", "so we must check\neach \x1b[2Jcase " * 20)
    return counts


def test_running_answers_count_in_the_speed_and_in_the_time_left() -> None:
    counts = with_running(after(100.0, Counts(total=6, to_generate=6), 4, 4), 4, 956)
    assert counts.tokens_per_second == pytest.approx(10.0, rel=0.01)
    assert counts.seconds_left == pytest.approx((6 + 956) / 10.0, rel=0.01)


def test_a_few_short_answers_give_no_time_left() -> None:
    assert with_running(after(100.0, Counts(total=8, to_generate=8), 2, 2), *[500] * 6).seconds_left is None


@pytest.mark.parametrize("width", [30, 80])
def test_the_view_lists_the_running_answers(width: int) -> None:
    counts = with_running(after(65.0, Counts(total=30, to_generate=30), 0, 0), *range(1200, 1230))
    lines = drawn(counts, width)
    assert max(map(len, lines)) <= width
    assert len(lines) <= 24
    assert width < 80 or "slow #29   1229 tokens  thinking" in lines[-2]
    assert "30 running (30 thinking), 36,435 tokens so far · 1:05 elapsed" in progress_line(counts.progress())


def test_a_night_gives_a_log_few_lines(monkeypatch: pytest.MonkeyPatch) -> None:
    clock, file = SimpleNamespace(now=0.0), io.StringIO()
    monkeypatch.setattr(progress, "time", SimpleNamespace(monotonic=lambda: clock.now))
    event = Counts(total=1, to_generate=1).progress()
    with Display(Console(file=file)) as display:
        for clock.now in range(0, 10 * 3600, 5):
            display(event)
    assert 100 < len(file.getvalue().splitlines()) < 200


def test_a_run_that_only_judges() -> None:
    counts = after(20.0, Counts(total=100, to_generate=0, already_judged=20), 0, 40)
    assert counts.seconds_left == pytest.approx(20.0, rel=0.01)


def test_nothing_is_left() -> None:
    counts = after(20.0, Counts(total=10, to_generate=10), 10, 10)
    counts.last_sample_at = time.monotonic() - 10.0
    assert counts.seconds_left is None


def verdict(problem: str, index: int, outcome: Outcome, seconds: float) -> Verdict:
    return Verdict(problem, index, outcome, compiled=True, wall_s=seconds)


def mixed() -> list[Verdict]:
    """Of each problem one sample with each outcome, and `add` passes twice; later problems take longer."""
    verdicts = [
        verdict(problem, index, outcome, 1.0 + place)
        for place, problem in enumerate(PROBLEMS)
        for index, outcome in enumerate(Outcome)
    ]
    return [*verdicts, verdict("add", len(Outcome), Outcome.ACCEPTED, 1.0)]


def counted(verdicts: list[Verdict], resumed: list[Verdict]) -> Counts:
    total = len(verdicts) + len(resumed)
    counts = Counts(total=total, to_generate=len(verdicts), already_generated=len(resumed))
    for one in resumed:
        counts.resumed((one.problem_id, one.index), one.outcome, one.wall_s)
    for one in verdicts:
        sample = Sample(one.problem_id, one.index, "", n_tokens=7)
        counts.generated(sample)
        counts.judged(sample, one)
    return counts


@pytest.mark.parametrize("before", [0, 1, 14, 31])
def test_the_standing_is_of_all_sessions(before: int) -> None:
    everything = mixed()
    standing = counted(everything[before:], everything[:before]).interim_results()
    scored = len(Outcome) - 1  # judge errors are in no rate
    assert standing.pass_at_1 == mean_pass_at_k([(scored + 1, 2), (scored, 1), (scored, 1)], 1)
    assert dict(standing.outcomes) == {outcome: 4 if outcome is Outcome.ACCEPTED else 3 for outcome in Outcome}
    assert standing.slowest == ((PROBLEMS[2], 3.0), ("two_sum", 2.0), ("add", 1.0))


def test_nothing_is_known_yet() -> None:
    counts = Counts(total=10, to_generate=10)
    assert counts.interim_results().pass_at_1.value is None
    assert progress_line(counts.progress()) == "generated 0/10, judged 0/10 · 0:00 elapsed"
    assert [line.split()[0] for line in drawn(counts, 80)] == ["generated", "judged", "pace"]


@pytest.mark.parametrize(("running", "is_typical"), [(1, True), (6, False)])
def test_no_interval_while_many_answers_are_still_running(running: int, is_typical: bool) -> None:
    counts = with_running(counted(mixed(), []), *[500] * running)
    assert ("% to " in progress_line(counts.progress())) == is_typical
    assert ("short answers finish first" in "".join(drawn(counts, 80))) != is_typical


def test_a_line_for_no_terminal() -> None:
    counts = counted(mixed(), [])
    estimate = counts.interim_results().pass_at_1
    assert estimate.low is not None
    assert estimate.high is not None
    low, high = f"{100 * estimate.low:.1f}%", f"{100 * estimate.high:.1f}%"
    start = f"generated 31/31, judged 31/31 · pass@1 14.1% ({low} to {high}) · 3 NOT JUDGED · "
    assert progress_line(counts.progress()).startswith(start)
    assert progress_line(counts.progress()).endswith(" tokens/s")


def drawn(counts: Counts, width: int) -> list[str]:
    console = Console(file=io.StringIO(), width=width, force_terminal=True, color_system=None)
    console.print(render(counts.progress(), width))
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue().splitlines()


@pytest.mark.parametrize("width", [30, 40, 50, 80, 200])
def test_the_view_fits_and_tears_nothing(width: int) -> None:
    lines = drawn(counted(mixed(), []), width)
    assert all(len(line) <= width for line in lines)
    text = "\n".join(lines)
    for outcome in Outcome:
        count = 4 if outcome is Outcome.ACCEPTED else 3
        assert f"{count} {outcome}" in text or width < 11 + len(f"{count} {outcome}")
    for part in ("31/31", "pass@1", "3 problems so far", "two_sum 2.0 s"):
        assert part in text


def test_the_view_at_80_columns() -> None:
    words = [line.split() for line in drawn(counted(mixed(), []), 80)]
    assert [line[0] for line in words][:5] == ["generated", "judged", "NOT", "pass@1", "outcomes"]
    slowest = next(line for line in words if line[0] == "slowest")
    assert slowest[1:6] == ["a_problem_with_a_name_that_is…", "3.0", "s", "a", "sample"]


def test_it_says_when_the_machine_is_busy() -> None:
    counts = after(20.0, Counts(total=100, to_generate=0), 0, 40)
    assert "busy" not in progress_line(counts.progress())
    counts.is_busy = lambda: True
    assert progress_line(counts.progress()).endswith("the machine is busy")


@pytest.mark.parametrize("is_terminal", [False, True])
def test_events_become_lines_or_a_live_view(is_terminal: bool) -> None:
    written = io.StringIO()
    with Display(Console(file=written, width=100, force_terminal=is_terminal, color_system=None)) as display:
        for event in (Waiting("fetching [x]", 0, 10**6), Waiting("fetching [x]", 500_000, 10**6), Done()):
            display(event)
        for event in (counted(mixed(), []).progress(), Note("note: dp[i]"), Done()):
            display(event)
    text = written.getvalue()
    assert "fetching [x]" in text
    assert "note: dp[i]" in text
    assert ("0.5/1.0 MB" in text) is is_terminal
    assert ("generated 31/31, judged 31/31" in text) is not is_terminal


@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_wait_shows_a_clock_although_its_sender_is_blocked(
    is_terminal: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress, "_FIRST_WAITING_LINE_S", 1.0)
    shown = io.StringIO()
    with Display(Console(file=shown, force_terminal=is_terminal, color_system=None)) as display:
        display(Waiting("loading"))
        until = time.monotonic() + SOON_S
        while not re.search(r"loading … 0:(?!00)\d\d", shown.getvalue()):
            assert time.monotonic() < until
            time.sleep(0.05)


def test_while_the_server_is_down_the_wait_replaces_the_pace() -> None:
    counts = after(50.0, Counts(total=100, to_generate=100, outage_s=lambda: 65.0), 25, 1)
    console = Console(file=io.StringIO(), width=100, record=True)
    console.print(render(counts.progress(), 100))
    for shown in (progress_line(counts.progress()), console.export_text()):
        assert "waiting for the server … 1:05" in shown
        assert "tokens/s" not in shown
        assert "left" not in shown
    counts.outage_s = lambda: None
    assert "tokens/s" in progress_line(counts.progress())


@pytest.mark.parametrize("is_terminal", [False, True])
def test_a_count_shows_its_current_detail(is_terminal: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(progress, "_LINE_EVERY_S", 0.0)
    monkeypatch.setenv("TERM", "xterm")
    screen = io.StringIO()
    with Display(Console(file=screen, force_terminal=is_terminal, width=120)) as display:
        for detail in ("", "installing a[b] … 0:01", ""):
            display(Counted("audited", 1, 4, detail))
    if is_terminal:
        assert "installing a[b] … 0:01" in screen.getvalue()
    else:
        assert screen.getvalue() == "audited: 1/4, installing a[b] … 0:01\naudited: 1/4\n"


@pytest.mark.parametrize("is_terminal", [False, True])
def test_the_time_left_is_at_the_pace_of_this_count(is_terminal: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    clock = SimpleNamespace(now=0.0, monotonic=lambda: clock.now)
    monkeypatch.setattr(progress, "time", clock)
    monkeypatch.setenv("TERM", "xterm")
    screen = io.StringIO()
    with Display(Console(file=screen, force_terminal=is_terminal, width=120)) as display:
        for first, seconds_each in ((1, 100), (50, 20)):  # a training, and a faster one that resumes
            for done in range(first, first + 3):
                clock.now += seconds_each
                display(Counted("steps", done, 54, "loss 1.000"))
            display(Done())
    assert "steps: 52/54, loss 1.000, about 40.0 s left" in screen.getvalue()
