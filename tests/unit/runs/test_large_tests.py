"""Large tests are sent once, and judged in further processes, with the same verdicts."""

from __future__ import annotations

import pytest

from halo_forge import Judge
from halo_forge.judge import client
from support.runs.running import RIGHT, WRONG, passes, problem, run, write_problems

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("folder")]

CASES = [{"stdin": "1" * 200_000, "expected_output": "ok"}]


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[client.Answer]:
    answers: list[client.Answer] = []
    make = client.JudgingClient._answer
    monkeypatch.setattr(client.JudgingClient, "_answer", lambda *given: answers.append(make(*given)) or answers[-1])
    return answers


def test_a_run_with_many_workers_gets_help(sent: list[client.Answer]) -> None:
    write_problems("ab", cases=CASES)
    assert passes(run(workers=8)[0]) == {"a": (2, 2), "b": (2, 1)}
    assert len(sent) == 3  # the distinct programs


@pytest.mark.parametrize("workers", [1, 5])
def test_tests_are_sent_again_only_after_others_have_displaced_them(
    workers: int, sent: list[client.Answer], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(client, "_MAX_SHARED_BYTES", 300_000)
    first = problem("a", cases=CASES)
    second = problem("a", cases=[CASES[0] | {"expected_output": "other"}])
    with Judge(workers) as judge:
        verdicts = judge.batch([RIGHT, WRONG, RIGHT, RIGHT], [first, first, second, first])
    assert [verdict.score for verdict in verdicts] == [1, 0, 0, 1]
    assert [answer.tests is not None for answer in sent] == [True, False, True, True]
