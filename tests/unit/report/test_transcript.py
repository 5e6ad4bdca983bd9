"""What a reader of an episode is shown: which steps are folded, and what ``--show`` prints."""

from __future__ import annotations

from dataclasses import astuple

import pytest

from halo_forge.report.content.agent_text import FACT_LABELS
from halo_forge.report.content.transcript import failure_text, repetitions
from halo_forge.report.terminal.samples import ProblemView
from halo_forge.results.failure_facts import Fact
from halo_forge.results.reading.inspecting import ProblemSamples
from halo_forge.store import JudgedSample, Times
from halo_forge.types import Outcome, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from support.results.comparing import result


def steps_of(commands: str) -> list[Step]:
    return [Step(f"try {at}", (Call(str(at), command, "out", 0),)) for at, command in enumerate(commands)]


@pytest.mark.parametrize(
    ("commands", "folded"),
    [
        ("", []),
        ("aabb", []),
        ("aaa", [(2, 3, 1)]),
        ("xaaaayaaa", [(3, 5, 1), (8, 9, 1)]),
        ("abababac", [(3, 7, 2)]),
        ("abcab", []),
        ("abcabc", [(4, 6, 3)]),
        ("aaabaaab", [(2, 3, 1), (6, 7, 1)]),
    ],
)
def test_steps_that_repeat_those_before_them_are_folded(commands: str, folded: list[tuple[int, int, int]]) -> None:
    assert list(map(astuple, repetitions(steps_of(commands)))) == folded


def test_a_step_with_another_result_or_another_rejected_reply_is_not_folded() -> None:
    outputs = [Step("", (Call("", "date", str(number), 0),)) for number in range(4)]
    texts = [Step(str(number), format_error="No.") for number in range(4)]
    calls = [Step("", format_error="No.", rejected_calls=str(number)) for number in range(4)]
    assert list(repetitions([*outputs, *texts, *calls])) == []


def test_only_a_command_that_is_known_to_have_failed_is_marked() -> None:
    calls = [Call("", "x", "", 2), Call("", "x", ""), Call("", "x", "", 0), Call("", "x"), Call("", "x", "", tool="sh")]
    assert list(map(failure_text, calls)) == ["exit status 2", "stopped at a limit", None, None, None]


def shown(samples: int, *, is_full: bool = False) -> str:
    failing = Step("Look.\n```bash\ncat x\n```", (Call("", "cat x", "exit status 1\nno such file", 1),))
    steps = (Step("", format_error="Bad.", rejected_calls="bash {"), Step("", format_error="Worse."), *[failing] * 9)
    episode = Episode(AgentFormat.TEXT, "", "", steps, Ending.STEP_LIMIT)
    judged = []
    for index in range(samples):
        verdict = Verdict("p", index, Outcome.NO_CODE, False, detail="the patch is empty\ny is not judged")
        judged.append((1, JudgedSample(Sample("p", index, "", episode=episode), verdict, Times())))
    lines = ProblemView(is_full=is_full).lines(result("a", [(1, 0)]), ProblemSamples("p", "Fix it.", judged, [], {}))
    return "\n".join(line.plain for line in lines)


def test_show_starts_with_the_verdict_and_folds() -> None:
    text = shown(1)
    assert text.splitlines()[1:3] == [f"verdict: no_code, {FACT_LABELS[Fact.NO_CHANGE][1]}", "  y is not judged"]
    assert [text.count(part) for part in ("verdict", "cat x", "exit status", "empty")] == [1, 1, 1, 0]
    assert "$ cat x\n  failed: exit status 1\n    no such file\n" in text
    assert "rejected call: bash {\n  format error: Bad." in text
    assert "(the reply has no text, and no tool call is stored for it)\n  format error: Worse." in text
    assert text.endswith("steps 4 to 11 repeat step 3, with the same results  --full shows them")
    assert shown(1, is_full=True).count("$ cat x") == 9


def test_show_counts_the_verdicts_of_several_samples_and_starts_each_with_its_own() -> None:
    text = shown(2)
    assert text.splitlines()[1] == "verdicts: 2 no_code"
    assert text.count("step_limit, 11 steps\nverdict: no_code") == 2
