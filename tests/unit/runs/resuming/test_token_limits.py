"""An answer has room to finish by default, and a higher limit finishes the answers that a lower one has cut."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison.cut_answers import cut_counts
from halo_forge.errors import Cancelled
from halo_forge.report.content.cut_text import how_to_finish
from halo_forge.results.schema import Result
from support.runs.running import RIGHT, WRONG, files_in, plan, read_json, read_lines, refusal, run, write_problems
from support.servers.serving import Act, answer, serving
from support.servers.writer import PROMPT_TOKENS, Writer, prose

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

LONG_ANSWER = f"{prose(200)}\n{RIGHT}"


def asked(writer: Any, **settings: Any) -> Result:
    """One sample of problem a."""
    with serving(writer) as server:
        return run(**{"model": server.url, "samples": 1, "limit": 1} | settings)[0]


def kinds(result: Result) -> list[str]:
    return [caveat.kind for caveat in result.caveats]


def test_a_server_that_does_not_say_that_its_model_thinks_gets_room_for_that() -> None:
    assert asked(Writer(prose(5000))).passed == 1


def test_an_explicit_limit_includes_the_thinking() -> None:
    assert asked(Writer(prose(100)), max_tokens=50).tokens.completion == 50


def test_a_problems_own_limit_includes_the_thinking() -> None:
    write_problems("a", max_tokens=50)
    assert asked(Writer(prose(100))).tokens.completion == 50


def test_an_answer_without_thinking_has_the_same_room() -> None:
    writers = [Writer(), Writer(said=prose(5000))]  # the first answer shows that the template opens no thinking
    assert asked(lambda number, body: writers[number](number, body), samples=2, concurrency=1).tokens.completion == 5004


@pytest.mark.parametrize("part", ["thought", "said"])
def test_a_loop_is_ended_and_is_no_cut_answer(part: str) -> None:
    result = asked(Writer(**{part: "Wait, let me check again. " * 1000}))
    assert result.tokens.loops == 1
    assert result.tokens.completion < 1000
    assert result.samples.cut == 0
    assert kinds(result) == []


@pytest.mark.parametrize(
    ("status", "message"),
    [
        (400, "max_tokens is too large: {asked}. This model supports at most {cap} completion tokens."),
        (400, "max_tokens: {asked} > {cap}, which is the maximum allowed number of output tokens for claude-20241022"),
        (400, "Invalid max_tokens value, the valid range of max_tokens is [1, {cap}]"),
        (400, "maxOutputTokens value of {asked} but the supported range is from 1 (inclusive) to 1025 (exclusive)"),
        (400, "The prompt and {asked} new tokens exceed the context window"),
        (413, "Request too large for m on tokens per minute (TPM): Limit 1100, Requested {asked}."),
    ],
)
def test_the_default_limit_adapts_to_a_servers_cap(status: int, message: str) -> None:
    result = asked(Writer(prose(2000), cap=1024, refusal=(status, message)))
    assert result.tokens.completion in ([1024] if "{cap}" in message else range(992, 1025))  # a search is not exact
    assert result.samples.cut == 1
    assert kinds(result) == ["output_cap"]


def test_a_quota_below_the_default_limit_cuts_no_answer() -> None:
    too_large = (429, "Request too large for gpt-4o on tokens per min (TPM): Limit 1100, Requested {asked}.")
    assert asked(Writer(prose(2000), cap=1024, refusal=too_large)).passed == 1


def test_an_explicit_limit_above_a_servers_cap_is_refused() -> None:
    assert refusal(asked, Writer(cap=1024), max_tokens=2000).endswith("leave out --max-tokens")


@pytest.mark.parametrize("text", ["```bash\necho", RIGHT])
@pytest.mark.parametrize(("limit", "finish"), [(7, "length"), (8, "stop")])
def test_an_answer_at_the_limit_is_cut_whatever_the_server_says(text: str, limit: int, finish: str) -> None:
    asked(lambda _, body: Act(answer(body, message={"content": text})), max_tokens=limit)
    assert read_lines("r.samples.jsonl")[0]["finish_reason"] == finish


def test_the_first_answers_give_the_expected_tokens_and_price() -> None:
    write_problems("abcdefghij")
    with serving(Writer(prose(96))) as server:
        _, events = run(model=server.url, samples=1, concurrency=1, price_in=0, price_out=2000)
    (line,) = (note for note in events.notes if note.startswith("expected"))
    assert line.startswith("expected from the first 8 answers: about 1,000 tokens out, ")
    assert line.endswith("$2.00; --think-budget or --thinking off lowers that")


@pytest.mark.quick
@pytest.mark.parametrize("cut_at", [150, 300])
@pytest.mark.parametrize("higher", [{}, {"max_tokens": 500}, {"think_budget": 300}])
def test_a_higher_limit_continues_the_thinking_or_the_answer(cut_at: int, higher: dict[str, int]) -> None:
    writer = Writer(prose(200), LONG_ANSWER)
    assert asked(writer, max_tokens=cut_at).passed == 0
    result = asked(writer, **higher)
    (sample,) = read_lines("r.samples.jsonl")
    assert sample["reasoning"] == writer.thought
    assert sample["text"] == LONG_ANSWER
    assert result.tokens.completion == 404
    assert result.tokens.prompt == PROMPT_TOKENS
    assert writer.tokens < 404 + 2 * 50  # in each session, a few tokens test the server
    assert "r.cut.jsonl" not in files_in()


def test_a_higher_limit_keeps_the_answers_that_ended() -> None:
    asked(Writer(said=WRONG), max_tokens=50)
    assert asked(Writer(), max_tokens=100).passed == 0


def test_the_plan_of_a_higher_limit_has_the_cut_answers() -> None:
    asked(Writer(said=LONG_ANSWER), max_tokens=50)
    with serving() as server:
        assert plan(model=server.url, samples=1, limit=1, max_tokens=300).completion_tokens == 300
    assert server.asked == []


def test_a_greedy_answer_is_drawn_again_if_the_server_ignores_a_prefill() -> None:
    writer = Writer(said=LONG_ANSWER, continues=False)
    asked(writer, greedy=True, max_tokens=50)
    asked(writer, greedy=True)
    assert read_lines("r.samples.jsonl")[0]["text"] == LONG_ANSWER


def test_a_sampled_answer_is_never_drawn_again() -> None:
    writer = Writer(said=LONG_ANSWER, continues=False)
    asked(writer, max_tokens=50)
    before = {name: Path(name).read_bytes() for name in files_in()}
    assert "drawing it again would favour short answers" in refusal(asked, writer)
    assert {name: Path(name).read_bytes() for name in files_in()} == before


@pytest.mark.parametrize("continues", [True, False])
def test_the_advice_starts_over_only_if_the_server_cannot_continue(continues: bool) -> None:
    result = asked(Writer(prose(200), continues=continues), max_tokens=50)
    assert ("--fresh" in how_to_finish([result])) is not continues


def test_judging_a_runs_samples_again_keeps_what_it_knew() -> None:
    first = asked(Writer(prose(100), prose(2000), cap=1024), temperature=0.3)
    again, _ = run(model=None, samples=None, samples_file="r.samples.jsonl", limit=1, output="again.json")
    assert read_json("again.json")["run"]["sampling"] == read_json("r.json")["run"]["sampling"]
    assert cut_counts(again) == cut_counts(first) == {"a": 1}
    assert kinds(again) == kinds(first)
    assert read_lines("again.samples.jsonl")[0]["reasoning"] == prose(100)


def test_an_answer_that_low_credit_cuts_stops_the_run_and_is_no_failure() -> None:
    poor = (402, "You asked for {asked} tokens, but can only afford {cap}.")
    assert asked(Writer(cap=900, refusal=poor), output="short.json").passed == 1
    with serving(Writer(prose(1500), cap=900, refusal=poor)) as server:
        result, events = run(model=server.url, samples=1, limit=1)
    assert (result.missing, "add credit" in events.notes[-1]) == (1, True)
    assert asked(Writer(prose(1500))).passed == 1


def test_a_limit_that_would_cut_stored_thinking_is_refused() -> None:
    asked(Writer(prose(5000)))
    assert "has 5,004 tokens already" in refusal(asked, Writer(), max_tokens=4500)


def test_a_cut_answer_survives_a_stop_and_is_bound_to_its_prompt(monkeypatch: pytest.MonkeyPatch) -> None:
    def stop(*_: object) -> None:
        raise Cancelled("stopped")

    writer = Writer(said=LONG_ANSWER)
    asked(writer, max_tokens=190)
    with monkeypatch.context() as patched:
        patched.setattr("halo_forge.runs.from_model.generation.judge_all", stop)
        refusal(asked, writer, kind=Cancelled)

    write_problems("a", prompt="Another task.")
    assert "belongs to a run with other settings" in refusal(asked, writer)
    write_problems("a")
    writer.tokens = 0
    assert asked(writer).passed == 1
    assert writer.tokens < 100


def test_a_later_try_is_continued_too() -> None:
    def by_try(number: int, body: dict[str, Any]) -> Act:
        is_later = sum(message["role"] == "user" for message in body["messages"]) > 1
        return Writer(said=LONG_ANSWER if is_later else f"{prose(20)}\n{WRONG}")(number, body)

    assert asked(by_try, tries=2, max_tokens=50).pass_after_tries[2] == 0
    assert asked(by_try, tries=2).pass_after_tries[2] == 1


def test_a_run_with_the_former_default_keeps_it_until_an_option_raises_it() -> None:
    writer = Writer(prose(600))
    asked(writer, max_tokens=512)
    stored = read_json("r.run.json")
    del stored["max_tokens_given"], stored["max_tokens_origin"]
    Path("r.run.json").write_text(json.dumps(stored))
    kept = asked(writer, samples=2)
    assert (kept.samples.passed, kept.run["max_tokens_origin"]) == (0, "former_default")
    assert asked(writer, samples=2, think_budget=32_768).samples.passed == 2
    assert read_json("r.run.json")["max_tokens_origin"] == "chosen"
