"""``--stop-after-code`` with a server that says little about itself."""

from __future__ import annotations

from typing import Any

from halo_forge.types import Anomaly, FinishReason, Language, Problem, Sample
from support.servers.asking import ask
from support.servers.serving import delta, serving, stream

ADD = Problem("add", "Write add(a, b).", Language.PYTHON, tests="assert add(1, 2) == 3", entry_point="add")
CODE = ["```python\n", "def add(a, b):\n", "    return a + b\n", "```", "\n"]
DRAFT = ["```python\n", "def add(a, b): return 0\n", "```\n", "No.\n", "</think>", "\n"]


def answers(pieces: list[str], **usage: Any) -> list[Sample]:
    """Two answers in a row, each of which has more text after these pieces."""
    events = [delta(content=piece) for piece in (*pieces, "It", " adds.")]
    counts = {"choices": [], "usage": {"prompt_tokens": 9, "completion_tokens": 50, **usage}}
    with serving(lambda number, body: stream(*events, delta("stop"), counts)) as server:
        return ask(server, [ADD], count=2, concurrency=1, stop_after_code=True)


def test_streams_are_closed_once_an_answer_has_shown_no_thinking_and_their_tokens_are_estimates() -> None:
    whole, closed = answers(CODE)
    assert {(one.text, one.finish_reason) for one in (whole, closed)} == {("".join(CODE), FinishReason.CODE)}
    assert (whole.n_tokens, whole.anomalies) == (50, None)
    assert (closed.n_tokens, closed.prompt_tokens, closed.anomalies) == (11, 9, (Anomaly.TOKENS_ESTIMATED,))


def test_a_draft_in_thinking_that_the_template_has_opened_is_never_the_end() -> None:
    assert [one.text for one in answers(DRAFT + CODE)] == ["".join(DRAFT + CODE)] * 2


def test_a_stream_with_hidden_thinking_is_read_to_its_counts() -> None:
    found = answers(CODE, completion_tokens_details={"reasoning_tokens": 40})
    assert [(one.text, one.n_tokens, one.anomalies) for one in found] == [("".join(CODE), 50, None)] * 2


def test_thinking_that_a_server_sends_twice_is_kept_once_in_a_closed_stream() -> None:
    thought = delta(content="<think>Easy.</think>\n", reasoning_content="Easy.")
    events = [delta(content=piece) for piece in (*CODE, "It", " adds.")]
    with serving(lambda number, body: stream(thought, *events, delta("stop"))) as server:
        (closed,) = ask(server, [ADD], count=1, stop_after_code=True)
    assert closed.anomalies == (Anomaly.TOKENS_ESTIMATED,)
    assert (closed.text, closed.reasoning) == ("<think>Easy.</think>\n" + "".join(CODE), None)
