"""`benchmark compare --require`: exit statuses, and what each format says."""

from __future__ import annotations

import csv
import io
import json

import pytest

from e2e.conftest import CommandLine
from support.results.comparing import discordant, write_result

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

GATE = ("benchmark", "compare", "base.json", "new.json", "--require", "no-worse", "--margin", "3")


def write(halo: CommandLine, *counts: int) -> None:
    for name, pairs in zip(("new", "base"), discordant(*counts), strict=True):
        write_result(halo.directory / f"{name}.json", pairs)


@pytest.mark.quick
@pytest.mark.parametrize(
    ("counts", "status", "says"),
    [
        ((30, 10, 124), 0, "PASSED: new is no worse than base (margin 3 pts): +12.2 pts at pass@1"),
        ((0, 60, 40), 1, "FAILED: new is worse than base by more than 3 pts: -60.0 pts at pass@1"),
        ((10, 10, 144), 4, "more problems would probably decide it"),
    ],
)
def test_the_exit_status_is_the_outcome(halo: CommandLine, counts: tuple[int, ...], status: int, says: str) -> None:
    write(halo, *counts)
    answer = halo(*GATE)
    assert answer.status == status
    assert says in answer.out
    assert halo(*GATE[:4]).status == 0


def test_a_loss_in_every_format(halo: CommandLine) -> None:
    write(halo, 0, 60, 40)
    answers = {name: halo(*GATE, "--format", name) for name in ("json", "csv", "markdown", "latex")}
    assert all(answer.status == 1 and "FAILED: new" in answer.err for answer in answers.values())
    found = json.loads(answers["json"].out)
    assert (found["gate"]["outcome"], found["pairs"][0]["direction"]) == ("failed", "worse")
    assert [row["gate"] for row in csv.DictReader(io.StringIO(answers["csv"].out))] == ["", "failed"]
    assert answers["markdown"].out.startswith("❌ **FAILED**: new is worse")
    assert answers["latex"].out.startswith("% FAILED")


def test_a_reader_that_leaves_does_not_open_the_gate(halo: CommandLine) -> None:
    write(halo, 0, 60, 40)
    with halo.start(*GATE) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.close()
        assert [line[:22] for line in process.stderr] == ["note: the baseline is "]
    assert process.returncode == 1


@pytest.mark.parametrize(("gained", "lost"), [(12, 8), (10, 21), (30, 5)])
def test_a_gate_is_the_only_finding_and_changes_no_other_interval(halo: CommandLine, gained: int, lost: int) -> None:
    for name, solved in (("old", range(gained, 130)), ("new", [*range(gained), *range(gained + lost, 130)])):
        lines = ({"task_id": f"t/{i}", "completion": "", "passed": i in solved} for i in range(164))
        halo.write(f"{name}_results.jsonl", *lines)
    command = ("benchmark", "compare", "old_results.jsonl", "new_results.jsonl")
    screen = halo(*command, "--require", "no-worse", "--margin", "3", "--output", "c.json").out
    found = halo.json("c.json")
    low, high = found["pairs"][0]["interval"]
    without_gate = halo(*command, "--output", "plain.json").out
    assert found["pairs"] == halo.json("plain.json")["pairs"]
    assert screen.count(" pts at ") == 1
    assert "95% CI" not in screen
    gate_low, gate_high = found["gate"]["models"][0]["interval"]
    assert f"the gate's interval is {100 * gate_low:+.1f} to {100 * gate_high:+.1f}" in screen
    assert screen.split()[0] == f"{found['gate']['outcome'].upper()}:"
    assert f"{100 * low:+.1f} to {100 * high:+.1f}" in without_gate
    assert (low > 0 or high < 0) == found["pairs"][0]["distinguishable"] == (gained == 30)
