"""How samples are handed to judges on other machines, with judges that fail as told."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field

import pytest

from halo_forge.errors import Cancelled, JudgeError, ToolchainError
from halo_forge.judge.cluster import dispatch
from halo_forge.judge.cluster.dispatch import ClusterVerifier, CpusBusy, JudgeLost, SampleToJudge
from halo_forge.types import JSONObject, Language, Outcome, Problem, Sample, Verdict

PROBLEM = Problem("p", "", Language.PYTHON)


class Local:
    """The verifier that every machine has; nobody asks it here."""

    name = "python"
    languages = frozenset({Language.PYTHON})

    def prepare(self, languages: frozenset[Language]) -> Mapping[str, str]:
        return {}

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        raise AssertionError("it was judged here")


def accept(answers: Sequence[SampleToJudge]) -> list[Verdict]:
    time.sleep(0.001 * len(answers))
    return [Verdict(sample.problem_id, sample.index, Outcome.ACCEPTED, compiled=True) for sample, _ in answers]


@dataclass(eq=False)
class Judge:
    """Judges by a function."""

    machine: str
    judge: Callable[[Sequence[SampleToJudge]], list[Verdict]] = accept
    cpus: int = 1
    open: Callable[[], None] = lambda: None
    is_reachable: Callable[[], bool | None] = lambda: None
    close: Callable[[], None] = lambda: None


@dataclass
class Cluster:
    judges: list[Judge] = field(default_factory=list)
    description: JSONObject = field(default_factory=dict)

    def new_judges(self) -> Iterator[Judge]:
        while self.judges:
            yield self.judges.pop(0)


@pytest.fixture(autouse=True)
def soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(dispatch, "_CHECK_EVERY_S", 0.02)


def judged(judges: list[Judge], count: int = 200, cancel: threading.Event | None = None) -> list[Verdict]:
    """The verdicts on `count` samples, many at a time."""
    with closing(ClusterVerifier(Local(), Cluster(judges), cancel or threading.Event())) as verifier:
        verifier.open()
        with ThreadPoolExecutor(64) as threads:
            return list(threads.map(lambda index: verifier.verify(PROBLEM, Sample("p", index, "")), range(count)))


def test_the_samples_of_a_lost_machine_are_judged_by_others() -> None:
    """Also when all its judges are lost with the same last samples."""
    is_off = threading.Event()

    def judge_or_fail(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        if is_off.is_set() or answers[0].sample.index > 100:
            is_off.set()
            raise JudgeLost("off")
        return accept(answers)

    verdicts = judged([*(Judge("a", judge_or_fail) for _ in range(8)), Judge("b")])
    assert [verdict.index for verdict in verdicts] == list(range(200))
    assert all(verdict.passed for verdict in verdicts)


def test_a_run_without_machines_says_that_it_waits(caplog: pytest.LogCaptureFixture) -> None:
    def fail(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        raise JudgeLost("off")

    judges = [Judge("a", fail)]
    with ThreadPoolExecutor(1) as thread:
        verdicts = thread.submit(judged, judges)
        while "no machine is left to judge" not in caplog.text and not verdicts.done():
            time.sleep(0.01)
        judges.append(Judge("b"))
    assert len(verdicts.result()) == 200
    assert caplog.text.count("no machine is left to judge") == 1


def test_a_sample_that_ends_its_judges_has_no_verdict() -> None:
    def fails(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        if any(sample.index == 7 for sample, _ in answers):
            raise JudgeLost("killed")
        return accept(answers)

    judge = Judge("a", fails, is_reachable=lambda: True)
    with closing(ClusterVerifier(Local(), Cluster([judge]), threading.Event())) as verifier:
        verifier.open()
        with ThreadPoolExecutor(32) as threads:
            asked = [threads.submit(verifier.verify, PROBLEM, Sample("p", index, "")) for index in range(32)]
        with pytest.raises(JudgeError, match="machines were lost while they judged it: a, a, a"):
            asked[7].result()
        assert all(answer.result().passed for index, answer in enumerate(asked) if index != 7)


def test_an_unexpected_error_is_no_verdict_and_no_end_of_waiting() -> None:
    def breaks(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        raise ValueError("broken")

    with pytest.raises(JudgeError, match="ValueError: broken"):
        judged([Judge("a", breaks)], 1)


def test_busy_processors_are_waited_for() -> None:
    busy = iter([True, True, True])

    def judge_later(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        if next(busy, False):
            raise CpusBusy
        return accept(answers)

    assert len(judged([Judge("a", judge_later)])) == 200


def test_a_judge_that_starts_slowly_is_not_started_again(caplog: pytest.LogCaptureFixture) -> None:
    busy = iter([True, True, True])

    def open_later() -> None:
        if next(busy, False):
            raise CpusBusy

    assert len(judged([Judge("a", open=open_later)], 5)) == 5  # this cluster has no second judge to offer
    assert caplog.messages == ["a is busy with other work; the run starts when CPUs are free"]


def test_a_large_cluster_replaces_a_busy_judge_by_one_on_other_cpus() -> None:
    def never() -> None:
        raise CpusBusy

    assert len(judged([Judge("a", cpus=256, open=never), Judge("b")], 5)) == 5


def test_a_cluster_in_which_nothing_works_is_an_error(caplog: pytest.LogCaptureFixture) -> None:
    def refuse() -> None:
        raise ToolchainError("it has no compiler")

    def fail() -> None:
        raise JudgeLost("it is off")

    with pytest.raises(ToolchainError, match="no machine of the cluster can judge"):
        judged([*(Judge("a", open=refuse) for _ in range(9)), Judge("b", open=fail)])
    assert sorted(caplog.messages) == ["a is left out: it has no compiler", "b cannot judge: it is off"]


def test_nobody_waits_after_the_run_was_cancelled() -> None:
    cancel = threading.Event()

    def never(answers: Sequence[SampleToJudge]) -> list[Verdict]:
        cancel.set()
        time.sleep(1)
        return accept(answers)

    with pytest.raises(Cancelled):
        judged([Judge("a", never)], cancel=cancel)
