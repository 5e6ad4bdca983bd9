"""The form in which thinking arrives changes no verdict, no ending and no reward, wherever a reply is cut."""

from __future__ import annotations

import contextlib
import json
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from halo_forge.rewards import code_reward, compute_score
from halo_forge.types import JSONObject
from support.episodes.loops import TEXT, TOOLS, ending, play_on, server_engine
from support.runs.running import RIGHT, WRONG, problem, read_lines, run, write_lines
from support.servers.serving import Body, serving
from support.servers.thinking_forms import Form, Thinker, Turn

pytestmark = pytest.mark.nightly

PROSE = ["It is a plain task.", 'Hm, what\'s "ok"?\n', "I must not write `</think>` yet.\n", "Wait, # of lines", "\n\n"]
RM_CALL = "<tool_call>\n<function=bash>\n<parameter=command>\nrm draft\n</parameter>\n</function>\n</tool_call>"
CODE_CALL = f"<tool_call>\n{json.dumps({'name': 'run', 'arguments': {'code': 'echo ok'}})}\n</tool_call>"
CASES = [{"expected_output": "ok"}]

Cut = tuple[Turn, int]  # with its token limit


def thoughts(*drafts: str) -> st.SearchStrategy[str]:
    parts = st.sampled_from([*PROSE, *(f"\n{draft}\n" for draft in drafts)])
    return st.lists(parts, min_size=1, max_size=4).map(lambda chosen: "Let me see. " + "".join(chosen))


@st.composite
def cut(draw: st.DrawFn, turns: st.SearchStrategy[Turn]) -> Cut:
    """A turn that is whole, or cut near the end of its thinking, or cut anywhere."""
    turn = draw(turns)
    near_end = st.integers(len(turn.thought) - 2, len(turn.thought) + 2)
    return turn, draw(st.just(turn.tokens + 50) | near_end | st.integers(1, turn.tokens))


ANSWERS = cut(
    st.builds(Turn, thoughts(RIGHT, WRONG, CODE_CALL), st.sampled_from([RIGHT, f"So:\n{RIGHT}\nDone.", WRONG]))
)


def assert_no_draft_passes_and_no_answer_is_lost(answers: list[Cut], passed: list[bool]) -> None:
    for (turn, limit), has_passed in zip(answers, passed, strict=True):
        if limit <= len(turn.thought) + 1 or turn.answer == WRONG:
            assert not has_passed
        elif limit >= turn.tokens - 1:
            assert has_passed


def verdicts(**options: Any) -> list[tuple[str, str]]:
    run(**options, fresh=True)
    lines = sorted(read_lines("r.samples.jsonl"), key=lambda line: line["problem_id"])
    return [(line["outcome"], line["finish_reason"]) for line in lines]


@settings(max_examples=10)
@given(st.lists(ANSWERS, min_size=1, max_size=4), st.data())
def test_verdicts_agree(answers: list[Cut], data: st.DataObject) -> None:
    rows = [problem(f"p{at}", prompt=str(at), max_tokens=limit) for at, (_, limit) in enumerate(answers)]

    def turn_for(body: Body) -> Turn:
        return answers[int(body["messages"][0]["content"][0])][0]

    found = {}
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        for form in Form:
            write_lines("p.jsonl", data.draw(st.permutations(rows)))
            thinker = Thinker(turn_for, form, streams=data.draw(st.booleans()), hides_cut=data.draw(st.booleans()))
            with serving(thinker) as server:
                found[form] = verdicts(model=server.url, samples=1, concurrency=1)

        texts = (turn.message(Form.OPENED, limit)["content"] for turn, limit in answers)
        write_lines("s.jsonl", ({"task_id": f"p{at}", "solution": text} for at, text in enumerate(texts)))
        scored = verdicts(samples_file="s.jsonl", thinking_opened=True)

    expected = found[Form.PARSED]
    assert found == dict.fromkeys(Form, expected)
    assert [outcome for outcome, _ in scored] == [outcome for outcome, _ in expected]
    assert_no_draft_passes_and_no_answer_is_lost(answers, [outcome == "accepted" for outcome, _ in expected])


@settings(max_examples=15)
@given(st.booleans(), st.data())
def test_episodes_agree(has_tools: bool, data: st.DataObject) -> None:
    thought = thoughts(RM_CALL, "```bash\nrm draft\n```")
    working = st.builds(Turn, thought, st.just("Next."), st.just("ls all"))
    if not has_tools:
        working = st.builds(Turn, thought, st.just("Next.\n```bash\nls all\n```"))
    first, limit = data.draw(cut(working | st.builds(Turn, thought, st.just("I will do that."))))
    turns = [first, *data.draw(st.lists(working, max_size=2))]

    def episode(form: Form) -> tuple[Any, ...]:
        remaining = iter(turns)
        thinker = Thinker(
            lambda _: next(remaining, Turn("It works.", "Done.")),
            form,
            streams=data.draw(st.booleans()),
            hides_cut=data.draw(st.booleans()),
        )
        with (
            tempfile.TemporaryDirectory() as folder,
            serving(thinker) as server,
            server_engine(server.url, max_tokens=limit) as engine,
        ):
            (sample,) = play_on(engine, Path(folder), config=TOOLS if has_tools else TEXT)
        assert sample.episode is not None
        return sample.text, ending(sample), [(step.is_cut, step.format_error) for step in sample.episode.steps]

    expected = episode(Form.PARSED)
    assert {form: episode(form) for form in Form} == dict.fromkeys(Form, expected)
    assert set(expected[0].split("; ")) <= {"", "ls all"}


@pytest.mark.extended
@settings(max_examples=30)
@given(st.lists(ANSWERS, min_size=1, max_size=4))
def test_rewards_agree(answers: list[Cut]) -> None:
    def messages(form: Form) -> list[list[JSONObject]]:
        return [[{"role": "assistant", **turn.message(form, limit)}] for turn, limit in answers]

    def texts(form: Form) -> list[str]:
        return [message["content"] for (message,) in messages(form)]

    def rewards(prompt: str, completions: list[Any], **keywords: Any) -> list[float | None]:
        count = len(completions)
        return code_reward([prompt] * count, completions, cases=[CASES] * count, language="bash", **keywords)

    expected = rewards("Say ok.", messages(Form.PARSED))
    assert_no_draft_passes_and_no_answer_is_lost(answers, [reward == 1 for reward in expected])
    assert rewards("Say ok.", messages(Form.REPEATED)) == expected
    assert rewards("Say ok.", texts(Form.TAGGED)) == rewards("Say ok.", messages(Form.TAGGED)) == expected
    for form in (Form.OPENED, Form.OPENED_INLINE):
        assert rewards("Say ok.\n<think>\n", texts(form)) == expected
        assert rewards("Say ok.", messages(form), thinking_opened=True) == expected
        truth = {"cases": CASES, "language": "bash"}
        assert [compute_score("own", text, truth, thinking_opened=True) for text in texts(form)] == expected
