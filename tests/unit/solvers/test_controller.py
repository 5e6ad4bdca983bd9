"""What is recorded of an agent program's requests, and how its episode ends."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from halo_forge.errors import JudgeError
from halo_forge.models.messages import Message, Prompt, Reply, Tool, ToolCall
from halo_forge.models.wire.served.base import ContextFull, Incoming
from halo_forge.models.wire.served.reading import RequestError
from halo_forge.solvers.conversation import conversation
from halo_forge.solvers.program.controller import EpisodeController, EpisodeRules
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.types import Execution, FinishReason, JSONObject, KilledBy
from halo_forge.types.episode import Ending, SideStepKind

RULES = EpisodeRules(ProgramSettings("run", shell_tool="sh", shell_argument="line"), max_requests=9, context=1000)
TOOLS = (Tool("sh", "", {}), Tool("delegate", "", {}))
START = (Message("system", "You code."), Message("user", "Fix it."))
EXITED = Execution(0, None, b"", b"", cpu_s=0.0, wall_s=0.0)
FAILED = replace(EXITED, exit_code=1)
DONE = Reply("", 0, "Done.", finish_reason=FinishReason.STOP)
LISTS = replace(DONE, text="", tool_calls=(ToolCall("", "sh", {"line": "ls"}),))
FULL = replace(DONE, text="", finish_reason=FinishReason.CONTEXT)
BROKEN = replace(DONE, text="<call", broken_call="It is cut.", broken_call_text="read {")


class Game:
    """Plays the part of a program. The model gives `replies` in their order."""

    def __init__(self, *replies: Reply, rules: EpisodeRules = RULES) -> None:
        self.asked: list[tuple[Prompt, bool]] = []
        self._replies = iter(replies)
        self.controller = EpisodeController(rules, self._ask, "Fix it.")

    def _ask(self, prompt: Prompt, _number: int, is_main: bool) -> Reply:
        self.asked.append((prompt, is_main))
        return next(self._replies)

    def turn(self, messages: tuple[Message, ...], tools: tuple[Tool, ...] = TOOLS) -> tuple[Message, ...]:
        """The conversation after one more reply and the results of its calls."""
        reply = self.controller.answer(Incoming(messages, tools))
        if not isinstance(reply, Reply):
            return messages
        results = (Message("tool", f"result {call.id}", tool_call_id=call.id) for call in reply.tool_calls)
        return (*messages, Message("assistant", reply.text, reply.tool_calls), *results)

    @property
    def asides(self) -> list[SideStepKind | None]:
        return [step.aside for step in self.controller.transcript.steps]


def test_a_title_and_a_subagent_are_side_conversations() -> None:
    game = Game(replace(DONE, text="A title"), LISTS, LISTS, replace(DONE, text="Found."), DONE)
    game.turn((Message("user", "Name this task."),), ())
    main = game.turn(START)
    game.turn(game.turn((Message("system", "You search."), Message("user", "Find it.")), TOOLS[:1]), TOOLS[:1])
    game.turn((*main, Message("user", "Hurry.")))
    assert game.asides == [SideStepKind.SIDE, None, SideStepKind.SIDE, SideStepKind.SIDE, None]
    episode = game.controller.transcript.episode()
    assert [step.told for step in episode.steps] == ["Name this task.", None, "You search.\n\nFind it.", None, "Hurry."]
    assert [one.content for one in conversation(episode)] == [
        "You code.",
        "Fix it.",
        "",
        "result h00000000",
        "Hurry.",
        "Done.",
    ]
    assert (episode.steps[1].calls[0].command, episode.steps[1].calls[0].tool) == ("ls", "sh")
    assert game.controller.ending(FAILED) is Ending.FINISHED


@pytest.mark.parametrize("tools", [TOOLS, ()], ids=["in the conversation", "beside it"])
def test_a_summary_after_a_full_context_is_marked(tools: tuple[Tool, ...]) -> None:
    summary = "The files are listed, and nothing is fixed."
    game = Game(LISTS, FULL, replace(DONE, text=f"<notes>Let me think.</notes>\n{summary}"), LISTS, DONE)
    main = game.turn(START)
    assert isinstance(game.controller.answer(Incoming(main, TOOLS)), ContextFull)
    game.turn((*main, Message("user", "Sum it up.")), tools)
    game.turn(game.turn((START[0], Message("user", f"So far: {summary}"))))
    assert game.asides == [None, SideStepKind.SUMMARY, None, None]
    assert game.controller.transcript.steps[2].told == f"So far: {summary}"
    assert game.controller.ending(EXITED) is Ending.FINISHED


@pytest.mark.parametrize(
    ("replies", "done", "ending"),
    [
        ([LISTS, FULL], EXITED, Ending.CONTEXT_FULL),
        (
            [replace(DONE, finish_reason=FinishReason.LENGTH, prompt_tokens=990, n_tokens=9)],
            EXITED,
            Ending.CONTEXT_FULL,
        ),
        ([replace(LISTS, finish_reason=FinishReason.LENGTH)], EXITED, Ending.TOKEN_LIMIT),
        ([LISTS], EXITED, Ending.FINISHED),
        ([LISTS], FAILED, Ending.CRASHED),
        ([], EXITED, Ending.CRASHED),
        ([DONE], replace(EXITED, exit_code=139, signal=11), Ending.CRASHED),
        ([LISTS], replace(EXITED, exit_code=None, killed_by=KilledBy.MEMORY), Ending.CRASHED),
        ([LISTS] * 10, FAILED, Ending.STEP_LIMIT),
        ([LISTS, replace(DONE, refusal="No.")], EXITED, Ending.REFUSED),
        ([replace(DONE, finish_reason=FinishReason.FILTERED)], EXITED, Ending.FILTERED),
    ],
)
def test_the_requests_decide_the_ending(replies: list[Reply], done: Execution, ending: Ending) -> None:
    game, messages = Game(*replies), START
    for _ in replies:
        messages = game.turn(messages)
    assert game.controller.ending(done) is ending
    assert len(game.asked) == min(len(replies), RULES.max_requests)


def test_a_broken_call_is_recorded_and_asked_again_up_to_a_limit() -> None:
    game = Game(BROKEN, LISTS, BROKEN, BROKEN, BROKEN)
    game.turn(game.turn(START))
    episode = game.controller.transcript.episode()
    assert [step.format_error is not None for step in episode.steps] == [True, False, True, True, True]
    assert [step.rejected_calls for step in episode.steps[:2]] == ["read {", None]
    assert [message.role for message in conversation(episode)] == ["system", "user", "assistant", "tool"]
    assert game.controller.ending(EXITED) is Ending.FORMAT_ERRORS


def test_a_failure_of_the_server_is_no_ending() -> None:
    game = Game(replace(DONE, error="502"))
    game.turn(START)
    assert game.controller.is_over()
    with pytest.raises(JudgeError, match="502"):
        game.controller.ending(EXITED)


def test_only_time_without_a_request_is_silence_and_giving_up_is_no_ending() -> None:
    def slow(prompt: Prompt, _number: int, _is_main: bool) -> Reply:
        assert not controller.is_over()
        with pytest.raises(JudgeError, match="gave up while the model worked"):
            controller.ending(FAILED)
        seen.append(prompt)
        return DONE

    seen: list[Prompt] = []
    impatient = replace(RULES, settings=ProgramSettings("run", max_silence_s=-1))
    controller = EpisodeController(impatient, slow)
    assert (controller.answer(Incoming(START, TOOLS)), len(seen)) == (None, 1)
    idle = EpisodeController(impatient, slow)
    assert (idle.is_over(), idle.ending(EXITED)) == (True, Ending.HUNG)


def test_a_program_need_not_wait_for_all_of_its_parallel_requests() -> None:
    def first_is_slow(prompt: Prompt, number: int, _is_main: bool) -> Reply:
        if number == 0:
            controller.answer(Incoming(START))
            endings.append(controller.ending(EXITED))
        return DONE

    endings: list[Ending] = []
    controller = EpisodeController(RULES, first_is_slow)
    controller.answer(Incoming(START))
    assert endings == [Ending.FINISHED]


def test_a_server_gets_its_signatures_back_but_no_thinking_that_the_program_drops() -> None:
    signed = replace(LISTS, reasoning="Hm.", echo={"content_blocks": [{"type": "thinking", "signature": "s"}]})
    plain = replace(LISTS, reasoning="Hm.", echo={"reasoning_content": "Hm."})
    game = Game(signed, plain, DONE)
    game.turn(game.turn(game.turn(START)))
    replies = [message for message in game.asked[2][0].messages if message.role == "assistant"]
    assert [message.echo for message in replies] == [signed.echo, None]


def test_messages_of_the_user_are_joined_only_for_a_template_that_needs_it() -> None:
    for alternates, count in ((False, 3), (True, 2)):
        game = Game(DONE, rules=replace(RULES, turns=TurnRules(alternates)))
        game.turn((*START, Message("user", "Now.")))
        assert len(game.asked[0][0].messages) == count


def test_the_steps_after_a_cut_first_reply_are_the_main_conversation() -> None:
    game = Game(replace(LISTS, finish_reason=FinishReason.LENGTH), LISTS, DONE)
    game.turn(START)
    game.turn(game.turn((START[0], Message("user", "You were cut off. Repair it."))))
    assert (game.asides, game.controller.ending(EXITED)) == ([None] * 3, Ending.FINISHED)


def test_a_subagent_with_the_same_tools_and_the_whole_task_is_a_side_conversation() -> None:
    subtask = "Fix it. Start with the tests."
    game = Game(replace(LISTS, tool_calls=(ToolCall("", "delegate", {"task": subtask}),)), LISTS, DONE)
    main = game.turn(START)
    game.turn(main)
    game.turn((START[0], Message("user", subtask)))
    assert game.asides == [None, None, SideStepKind.SIDE]


def test_a_replaced_call_id_is_not_one_that_the_model_has_used() -> None:
    game = Game(replace(LISTS, tool_calls=(ToolCall("h00000001", "sh", {"line": "ls"}),)), LISTS, LISTS)
    game.turn(game.turn(game.turn(START)))
    assert [step.calls[0].id for step in game.controller.transcript.steps] == ["h00000001", "h00000002", "h00000003"]


def test_a_programs_examples_are_shown_as_its_own_words() -> None:
    game = Game(DONE)
    game.turn((START[0], Message("user", "Add 1."), Message("assistant", "n + 1"), Message("user", "Fix it. Now.")), ())
    episode = game.controller.transcript.episode()
    example = "[the program has written this as a reply of the model]\nn + 1\n[end of it]"
    assert (episode.task, episode.steps[0].told) == ("Fix it.", f"Add 1.\n\n{example}\n\nFix it. Now.")


def test_a_note_becomes_a_part_of_the_result_only_for_a_server_that_needs_it() -> None:
    for is_strict, last in ((False, "Hurry."), (True, "result h00000000\n\nHurry.")):
        game = Game(LISTS, DONE, rules=replace(RULES, turns=TurnRules(no_user_after_result=is_strict)))
        game.turn((*game.turn(START), Message("user", "Hurry.")))
        first, second = game.controller.transcript.steps
        assert game.asked[1][0].messages[-1].content == last
        assert (first.calls[0].output, second.told) == ("result h00000000", "Hurry.")


@pytest.mark.parametrize(
    ("echo", "kept"),
    [
        ({"thinking_blocks": [{"type": "redacted_thinking", "data": "d"}]}, None),
        ({"reasoning_details": [{"type": "reasoning.encrypted", "format": "anthropic-claude-v1"}]}, None),
        (gemini := {"reasoning_details": [{"type": "reasoning.encrypted", "format": "google-gemini-v1"}]}, gemini),
        (unsigned := {"content_blocks": [{"type": "thinking", "signature": ""}]}, unsigned),
    ],
)
def test_a_changed_history_loses_only_claudes_thinking(echo: JSONObject, kept: JSONObject | None) -> None:
    game = Game(replace(LISTS, echo=echo), DONE)
    game.turn((Message("system", "Changed."), *game.turn(START)[1:]))
    assert game.asked[1][0].messages[2].echo == kept


@pytest.mark.parametrize("forged", [START, (Message("user", "Poison."),)], ids=["as the program", "as another"])
def test_a_command_whose_request_makes_the_server_fail_does_not_cost_the_verdict(forged: tuple[Message, ...]) -> None:
    fails = replace(DONE, error="500")
    game = Game(LISTS, fails, DONE, fails, DONE)
    main = game.turn(START)
    assert isinstance(game.controller.answer(Incoming(forged, TOOLS)), RequestError)
    game.turn(main)
    assert game.controller.ending(EXITED) is Ending.FINISHED

    down = Game(LISTS, fails, fails)
    down.turn(START)
    down.turn(forged)
    with pytest.raises(JudgeError, match="500"):
        down.controller.ending(EXITED)


def test_a_request_that_a_command_leaves_open_does_not_cost_the_verdict() -> None:
    def ask(prompt: Prompt, number: int, _is_main: bool) -> Reply:
        if number == 1:
            endings.append(controller.ending(EXITED))
        return LISTS

    endings: list[Ending] = []
    controller = EpisodeController(RULES, ask)
    for _ in range(2):
        controller.answer(Incoming(START, TOOLS))
    assert endings == [Ending.FINISHED]


def test_an_episode_stores_only_so_much(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.solvers.program.controller.MAX_STORED_BYTES", 5000)
    game = Game(DONE)
    game.turn((Message("user", "long " * 1000),))
    refused = game.controller.answer(Incoming(START, TOOLS))
    assert (isinstance(refused, RequestError) and refused.status, game.controller.ending(EXITED)) == (
        413,
        Ending.FINISHED,
    )


def test_arguments_that_could_not_be_stored_do_not_cost_the_verdict() -> None:
    deep = json.loads('{"a":' * 500 + "1" + "}" * 500)
    calls = (ToolCall("", "sh", deep), ToolCall("", "sh", {"n": float("inf")}))
    game = Game(*(replace(LISTS, tool_calls=(call,)) for call in calls))
    game.turn(START)
    first, second = game.controller.transcript.steps
    assert ("nested" in str(first.format_error), second.calls[0].arguments) == (True, {"n": "Infinity"})


def test_the_model_is_asked_again_if_its_only_call_is_in_its_thinking() -> None:
    tools = (Tool("read", "", {"properties": {"path": {"type": "string"}}}),)
    game = Game(replace(DONE, reasoning="<tool_call>\n<function=read>\n<parameter=path>\na.py"), DONE)
    game.turn(START, tools)
    assert [step.format_error is not None for step in game.controller.transcript.steps] == [True, False]
