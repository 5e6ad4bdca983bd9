"""The agent's loop, with scripted replies and without a sandbox."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.models.messages import Reply, ToolCall
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.conversation import conversation
from halo_forge.store import GeneratedSample, Times
from halo_forge.store.lines import decode_generated, encode_generated
from halo_forge.types import FinishReason, Prices, Sample
from halo_forge.types.episode import AgentFormat, Call, Episode, Step
from halo_forge.types.thinking import HARMONY
from halo_forge.types.usage import Usage
from support.episodes.loops import TASK, TEXT, TOOLS, ending, play, reply

BROKEN = reply(broken_call="It is broken.")
DOWN = reply(finish_reason=FinishReason.ERROR, error="the server is down")


def test_each_result_goes_back_to_the_model_and_the_changes_are_the_sample(tmp_path: Path) -> None:
    sample, prompts = play(tmp_path, reply("Two.", "one", "false two"))
    assert (sample.text, ending(sample), sample.n_tokens, sample.prompt_tokens) == (
        "one; false two",
        "finished",
        14,
        200,
    )
    _, task, said, *results = prompts[1].messages
    assert (task.content, said.content) == (TASK.prompt, "Two.")
    assert [result.content for result in results] == ["exit status 0\none", "exit status 1\ntwo"]
    assert [result.tool_call_id for result in results] == [call.id for call in said.tool_calls]
    assert prompts[0].seed != prompts[1].seed


def test_in_text_only_the_one_block_after_the_thinking_is_run(tmp_path: Path) -> None:
    block = "```bash\n{}\n```\n".format
    replies = reply(f"<think>\n{block('draft')}</think>\n{block('one')}"), reply(block("a") + block("b"))
    sample, prompts = play(tmp_path, *replies, config=TEXT)
    assert (sample.text, ending(sample), prompts[0].tools) == ("one", "finished", ())
    assert "found 2" in prompts[2].messages[-1].content


@pytest.mark.parametrize(
    ("config", "thought"),
    [
        (TOOLS, '<tool_call>\n{"name": "bash", "arguments": {"command": "rm a"}}\n</tool_call>'),
        (TOOLS, "<tool_call>bash<arg_key>command</arg_key><arg_value>rm a</arg_value></tool_call>"),
        (TEXT, "```bash\nrm a\n```"),
    ],
)
def test_a_call_in_finished_thinking_is_a_format_error(config: AgentConfig, thought: str, tmp_path: Path) -> None:
    sample, prompts = play(tmp_path, reply("I will do that.", reasoning=thought), config=config)
    assert (sample.text, ending(sample), len(prompts)) == ("", "finished", 2)
    assert "only in its thinking" in prompts[1].messages[-1].content


def test_thinking_that_recalls_a_command_ends_the_episode(tmp_path: Path) -> None:
    block = "```bash\none\n```"
    summary = reply("I have run it.", reasoning=f"I ran\n{block}\nand it worked.")
    sample, prompts = play(tmp_path, reply(block), summary, config=TEXT)
    assert (sample.text, ending(sample), len(prompts)) == ("one", "finished", 2)


def test_a_call_after_prose_that_shows_a_start_mark_is_run(tmp_path: Path) -> None:
    sample, _ = play(tmp_path, reply("The log starts with\n<think>\nso I strip it.", "one"))
    assert (sample.text, ending(sample)) == ("one", "finished")


def test_thinking_in_a_message_of_its_own_is_stored_without_the_tokens_after_it(tmp_path: Path) -> None:
    sample, _ = play(tmp_path, reply(f"{HARMONY.start}hm{HARMONY.closing}```bash\ntrue\n```"), config=TEXT)
    assert sample.episode is not None
    assert sample.episode.steps[0].reasoning == "hm"


@pytest.mark.parametrize(
    ("replies", "settings", "expected"),
    [
        ([reply("", "true")] * 3, {"max_steps": 3}, "step_limit"),
        ([BROKEN] * 3, {}, "format_errors"),
        ([reply("", "never", finish_reason=FinishReason.LENGTH)] * 3, {}, "token_limit"),
        ([reply("<think>\nHm.", "never")] * 3, {}, "format_errors"),
        ([BROKEN, BROKEN, reply("", "true"), BROKEN], {}, "finished"),
        ([reply(finish_reason=FinishReason.CONTEXT)], {}, "context_full"),
        ([reply("So", finish_reason=FinishReason.LENGTH)], {"context": 107}, "context_full"),
        ([reply("So", finish_reason=FinishReason.LENGTH)], {"context": 1000}, "finished"),
        ([reply("", "never", finish_reason=FinishReason.FILTERED)], {}, "content_filter"),
        ([reply("", "true")] * 9, {"max_cost": 0.25, "prices": Prices(1000, 0)}, "cost_limit"),
    ],
)
def test_every_ending_keeps_the_work_so_far(
    tmp_path: Path, replies: list[Reply], settings: dict[str, Any], expected: str
) -> None:
    sample, _ = play(tmp_path, reply("", "fix"), *replies, **settings)
    assert (ending(sample), sample.error) == (expected, None)
    assert sample.text.startswith("fix")
    assert "never" not in sample.text


@pytest.mark.parametrize(
    "bad",
    [
        BROKEN,
        reply("", "cut", finish_reason=FinishReason.LENGTH),
        reply(tool_calls=(ToolCall("", "bash", {"command": "first"}), ToolCall("", "python", {"command": "x"}))),
        reply(tool_calls=(ToolCall("", "bash", {"command": ["ls"]}),)),
    ],
)
def test_a_bad_call_is_neither_run_nor_sent_back(tmp_path: Path, bad: Reply) -> None:
    sample, prompts = play(tmp_path, bad)
    said, told = prompts[1].messages[2:]
    assert (sample.text, said.tool_calls, told.role) == ("", (), "user")
    assert "Nothing was run" in told.content


@pytest.mark.parametrize(
    ("failure", "words"), [(DOWN, "the server is down"), (reply("", "crash"), "the sandbox broke")]
)
def test_a_failure_of_the_server_or_the_sandbox_is_no_ending(tmp_path: Path, failure: Reply, words: str) -> None:
    sample, _ = play(tmp_path, reply("", "fix"), failure)
    assert (sample.finish_reason, sample.error, ending(sample)) == (FinishReason.ERROR, words, None)


def test_a_resumed_episode_rebuilds_its_files_and_sends_the_request_that_failed(tmp_path: Path) -> None:
    _, before = play(tmp_path, reply("", "one", echo={"reasoning_content": "Hm."}), DOWN)
    sample, after = play(tmp_path, reply("", "two"))
    assert after[0] == before[-1]
    assert (sample.text, sample.n_tokens) == ("one; two", 21)


def test_an_episode_whose_host_is_lost_continues_in_a_new_workspace_without_asking_again(tmp_path: Path) -> None:
    sample, prompts = play(tmp_path, reply("", "one"), reply("", "two", "lose 2"), reply("", "lose 4"))
    assert (sample.text, ending(sample), len(prompts)) == ("one; two; lose 2; lose 4", "finished", 4)


def test_a_command_that_ends_every_host_gets_no_verdict(tmp_path: Path) -> None:
    sample, _ = play(tmp_path, reply("", "lose 3"))
    assert (sample.error, ending(sample)) == ("the machine is off", None)


def test_a_step_has_its_duration_unless_an_earlier_release_stored_it(tmp_path: Path) -> None:
    step = {"text": "", "calls": [{"id": "a", "command": "old", "output": None, "exit_code": None, "echo": None}]}
    line = {"problem_id": TASK.id, "index": 0, "problem_hash": TASK.hash, "number": 0, "step": step}
    (tmp_path / "steps.jsonl").write_text(json.dumps(line) + "\n")
    sample, _ = play(tmp_path, reply("", "new"))
    assert sample.episode is not None
    assert sample.text == "old; new"
    assert [step.duration_s is None for step in sample.episode.steps] == [True, False, False]


def test_a_call_of_another_tool_is_stored_and_sent_with_its_name_and_arguments() -> None:
    edit = Call("b", "", "Edited.", tool="edit", arguments={"path": "a.py", "all": False})
    episode = Episode(AgentFormat.TOOLS, "System", "Task", (Step("", (Call("a", "ls", "a.py"), edit)),))
    line = encode_generated(GeneratedSample(replace(Sample("p", 0, ""), episode=episode), Times()))
    assert json.loads(line)["episode"]["steps"][0]["calls"][0] == {"id": "a", "command": "ls", "output": "a.py"}
    assert decode_generated(line).sample.episode == episode
    sent = [(call.name, call.arguments) for call in conversation(episode)[2].tool_calls]
    assert sent == [("bash", {"command": "ls"}), ("edit", edit.arguments)]
    assert edit.shown == 'edit {"path": "a.py", "all": false}'


@pytest.mark.parametrize("config", [TOOLS, TEXT], ids=["tools", "text"])
@pytest.mark.parametrize(
    "text",
    [
        "",
        "<think>\nI call <tool_call> now",
        "<think>\nHm.\n</think>\n",
        "The template opened this.\n</think>",
        '<minimax:tool_call>\n<invoke name="bash">',
        '<\uff5cDSML\uff5cinvoke name="bash">',
        "<\uff5ctool\u2581calls\u2581begin\uff5c>",
        "<|tool_calls_section_begin|>",
        "commentary to=functions.bash json",
        "<function=read_file>",
        "bash<arg_key>command</arg_key>",
        'bash[ARGS]{"command": "ls"}',
        '[bash(command="ls")]',
        "call:bash{command:ls}",
        '{"command": "ls"}',
        'Action: bash\nAction Input: {"command": "ls"}',
        "<|im_end|>",
    ],
)
def test_a_reply_without_an_answer_or_with_a_call_in_it_is_a_format_error(
    text: str, config: AgentConfig, tmp_path: Path
) -> None:
    sample, _ = play(tmp_path, *[reply(text)] * 3, config=config)
    assert ending(sample) == "format_errors"


@pytest.mark.parametrize(("reasoning", "told"), [(None, "its tool is not `bash`"), ("Hm.", "in your thinking")])
def test_an_empty_reply_is_blamed_on_thinking_only_if_it_has_some(
    reasoning: str | None, told: str, tmp_path: Path
) -> None:
    _, prompts = play(tmp_path, replace(reply(""), n_tokens=40, reasoning=reasoning))
    assert told in prompts[1].messages[-1].content


@pytest.mark.parametrize(("config", "tag"), [(TOOLS, "bash"), (TEXT, "Bash")], ids=["tools", "text"])
def test_a_first_reply_with_a_block_that_is_not_run_is_a_format_error(
    config: AgentConfig, tag: str, tmp_path: Path
) -> None:
    sample, _ = play(tmp_path, reply(f"Let me look:\n```{tag}\nls\n```"), reply("Done."), config=config)
    assert sample.episode is not None
    assert [step.format_error is not None for step in sample.episode.steps] == [True, False]


@pytest.mark.parametrize(
    "text",
    [
        "I ran it with bash, and the function call works.",
        "The parser now finds `<tool_call>`, and I tested that with bash.",
        "<think>\n<tool_call><function=bash></tool_call> is not needed\n</think>\nDone.",
    ],
)
def test_an_answer_that_only_mentions_a_call_ends_the_episode(text: str, tmp_path: Path) -> None:
    sample, prompts = play(tmp_path, reply(text))
    assert (ending(sample), len(prompts)) == ("finished", 1)


@pytest.mark.parametrize(
    ("written", "sent"),
    [
        ("a1B2c3D4e", ["a1B2c3D4e", "r00000001", "r00000002"]),
        ("functions.bash:0", [f"functions.bash:{n}" for n in "012"]),
    ],
)
def test_a_repeated_id_is_replaced_by_one_of_its_kind(written: str, sent: list[str], tmp_path: Path) -> None:
    call = ToolCall(written, "bash", {"command": "ls"})
    _, prompts = play(tmp_path, reply(tool_calls=(call,)), reply(tool_calls=(call, call)))
    messages = prompts[-1].messages
    assert [one.id for message in messages for one in message.tool_calls] == sent
    assert [message.tool_call_id for message in messages if message.role == "tool"] == sent


def test_thinking_that_a_server_left_in_the_text_goes_back_there_and_is_not_kept(tmp_path: Path) -> None:
    text = "<think>\nLook first.\n</think>\nI look."
    sample, prompts = play(tmp_path, reply(text, "ls"))
    assert prompts[1].message_dicts()[2]["content"] == text
    assert sample.episode is not None
    assert conversation(sample.episode)[2].as_dict()["content"] == "I look."


def test_after_a_format_error_only_plain_thinking_goes_back(tmp_path: Path) -> None:
    _, prompts = play(tmp_path, replace(BROKEN, echo={"reasoning_content": "Hm.", "output_items": [{"id": "rs"}]}))
    assert prompts[1].messages[2].echo == {"reasoning_content": "Hm."}


def test_writing_to_a_cache_counts_against_the_cost_limit(tmp_path: Path) -> None:
    writing = [reply("", "ls", cache_write_tokens=100)] * 9
    sample, prompts = play(tmp_path, *writing, max_cost=0.5, prices=Prices(1000, 0))
    assert (ending(sample), len(prompts), sample.cache_write_tokens) == ("cost_limit", 4, 400)
    usage = Usage(prompt=1000, completion=10, cached=700, cache_write=200)
    assert Prices(3, 15, 0.3, 6).cost(usage) == pytest.approx((100 * 3 + 700 * 0.3 + 200 * 6 + 150) / 1e6)
