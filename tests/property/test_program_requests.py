"""Random agent programs that edit, cut and branch their histories, with a server that checks Claude's signatures."""

from __future__ import annotations

import hashlib
import json
import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from halo_forge.models.messages import Message, Prompt, Reply, Tool, ToolCall
from halo_forge.models.wire import anthropic
from halo_forge.models.wire.served.base import Incoming
from halo_forge.solvers.conversation import message_without_echo
from halo_forge.solvers.episodes.recording import sample_of
from halo_forge.solvers.program.controller import EpisodeController, EpisodeRules
from halo_forge.solvers.program.definition import ProgramSettings
from halo_forge.solvers.program.turns import TurnRules
from halo_forge.solvers.stored_requests import rebuilt_requests
from halo_forge.store.lines import GeneratedSample, Times, decode_generated, encode_generated
from halo_forge.training.examples.episodes import episode_conversations
from halo_forge.types import Answer, FinishReason, Language, Problem, SampleForm
from halo_forge.types.episode import Episode

pytestmark = pytest.mark.nightly

PROBLEM = Problem("a", "Fix it.", Language.PYTHON)
TOOLS = tuple(Tool(name, "", {"z": 1, "a": [1.0, True]}) for name in ("sh", "read", "delegate"))
START = [Message("system", "You code."), Message("user", "Fix it.")]
STRICT = TurnRules(alternates=True, no_user_after_result=True)


def words(draw: random.Random) -> str:
    return " ".join(draw.choices(["a", "ü", "\n", "😀", '"', "def", "\\"], k=draw.choice([0, 1, 5, 300])))


class Played:
    """One episode. The model signs its thinking over all that comes before it."""

    def __init__(self, draw: random.Random, turns: TurnRules) -> None:
        self.prompts: list[Prompt] = []
        self._draw = draw
        self._controller = EpisodeController(
            EpisodeRules(ProgramSettings("run"), 999, None, turns), self._reply, "Fix it."
        )

    def _reply(self, prompt: Prompt, number: int, _is_main: bool) -> Reply:
        self.prompts.append(prompt)
        draw = self._draw
        text = draw.choice([f"reply {number}", "Done.", ""])
        count = draw.choice([0, 1, 1, 2]) if prompt.tools else 0
        calls = tuple(ToolCall("", "sh", {"n": number}) for _ in range(count))
        thinking = {"type": "thinking", "thinking": f"thought {number}", "signature": signature(prompt)}
        echo = {anthropic.BLOCKS_KEY: [thinking, {"type": "text", "text": text}]}
        finish = FinishReason.LENGTH if draw.random() < 0.1 else FinishReason.STOP
        return Reply("", 0, text, finish_reason=finish, reasoning=f"thought {number}", tool_calls=calls, echo=echo)

    def turn(self, history: list[Message], tools: tuple[Tool, ...] = TOOLS) -> list[Message]:
        """The history after one more reply and the results of its calls."""
        reply = self._controller.answer(Incoming(tuple(history), tools))
        assert isinstance(reply, Reply)
        results = [Message("tool", words(self._draw), tool_call_id=call.id) for call in reply.tool_calls]
        return [*history, Message("assistant", reply.text, reply.tool_calls), *results]

    def line(self) -> bytes:
        """The episode as a run stores it."""
        sample = sample_of(PROBLEM, 0, 0, self._controller.transcript.episode(), Answer("", SampleForm.PATCH))
        return encode_generated(GeneratedSample(sample, Times()))

    def stored(self) -> Episode:
        episode = decode_generated(self.line()).sample.episode
        assert episode is not None
        return episode


def signature(prompt: Prompt) -> str:
    return hashlib.sha256(json.dumps(anthropic.request_fields(prompt)).encode()).hexdigest()


def changed(history: list[Message], draw: random.Random) -> list[Message]:
    """The history after one of the things that programs do to it."""
    at = draw.randrange(1, len(history))
    old, before, after = history[at], history[:at], history[at + 1 :]
    middle = len(old.content) // 2
    choices = [
        [*history, Message("user", words(draw))],
        [*before, Message("user", words(draw)), old, *after],
        [*before, Message("user", "an example"), Message("assistant", "an example's reply"), old, *after],
        [*before, replace(old, content=old.content[:middle] + words(draw) + old.content[middle:]), *after],
        [*before, replace(old, content=""), *after],
        [*before, *after],
        [history[0], *history[at:]],
        [*before, old],
        [*history, *history[at:]],
        [Message("system", f"You code. {words(draw)}"), *history[1:]],
        [history[0], Message("user", f"So far: {old.content}")],
    ]
    return draw.choice(choices)


def random_episode(seed: int, turns: TurnRules) -> Played:
    draw = random.Random(seed)
    played, branches = Played(draw, turns), [START]
    for _ in range(25):
        history = branches[at := draw.randrange(len(branches))]
        while draw.random() < 0.3 and len(history) > 1:
            history = changed(history, draw)
        if history[-1].role in ("system", "assistant"):
            history = [*history, Message("user", "Continue.")]
        history = played.turn(history, draw.choice([TOOLS] * 12 + [TOOLS[1:], TOOLS[::-1], ()]))
        if draw.random() < 0.1:
            branches.append(history)
        else:
            branches[at] = history
    return played


@pytest.fixture(scope="module", params=[TurnRules(), STRICT], ids=["lenient", "strict"])
def episodes(request: pytest.FixtureRequest) -> list[Played]:
    return [random_episode(seed, request.param) for seed in range(60)]


@pytest.mark.extended
def test_the_rebuilt_requests_equal_those_that_the_model_got(episodes: list[Played]) -> None:
    for seed, played in enumerate(episodes):
        rebuilt = [(sent.messages, sent.tools) for sent in rebuilt_requests(played.stored().steps)]
        assert repr(rebuilt) == repr([(prompt.messages, prompt.tools) for prompt in played.prompts]), seed
    assert any(b'"text": [' in played.line() for played in episodes)  # some have copied a part of a text


def test_signed_thinking_goes_back_only_after_what_it_was_signed_for(episodes: list[Played]) -> None:
    kept = dropped = 0
    for prompt in (prompt for played in episodes for prompt in played.prompts):
        for at, message in enumerate(prompt.messages):
            blocks = (message.echo or {}).get(anthropic.BLOCKS_KEY, [])
            signatures = [block["signature"] for block in blocks if "signature" in block]
            if signatures:
                assert signatures == [signature(replace(prompt, messages=prompt.messages[:at]))]
            kept += len(signatures)
            dropped += bool(blocks) and not signatures
    assert min(kept, dropped) > 100


def test_only_the_models_own_replies_are_learned_after_what_it_really_got(episodes: list[Played]) -> None:
    for played in episodes:
        episode = played.stored()
        wanted = [
            ([message_without_echo(one).as_dict(encode_arguments=False) for one in prompt.messages], step.reasoning)
            for prompt, step in zip(played.prompts, episode.steps, strict=True)
            if step.aside is None and not step.is_cut and (step.text or step.calls)
        ]
        learned = []
        for one in episode_conversations(episode):
            plain = [{key: value for key, value in said.items() if key != "reasoning_content"} for said in one.messages]
            learned += [(plain[:at], one.messages[at]["reasoning_content"]) for at in one.answers]
            replies = [at for at, message in enumerate(plain) if message["role"] == "assistant"]
            assert replies[-len(one.answers) :] == one.answers
        assert sorted(learned, key=str) == sorted(wanted, key=str)


def test_a_strict_server_accepts_whatever_a_program_sends() -> None:
    for prompt in (prompt for seed in range(60) for prompt in random_episode(seed, STRICT).prompts):
        plain = [one for one in prompt.messages[1:] if one.role != "tool" and not one.tool_calls]
        assert [one.role for one in plain] == [("user", "assistant")[at % 2] for at in range(len(plain))]
        assert all(one.content.strip() for one in plain)
        unanswered: list[str | None] = []
        for message in prompt.messages:
            if message.role == "tool":
                unanswered.remove(message.tool_call_id)
            else:
                assert unanswered == []
                unanswered = [call.id for call in message.tool_calls]
        assert unanswered == []


def appended(history: list[Message], note: str) -> list[Message]:
    return [*history, Message("user", note)]


def blanked(history: list[Message], note: str) -> list[Message]:
    old = (replace(one, content="[cleared]") if one.role == "tool" else one for one in history[:-6])
    return [*old, *history[-6:], Message("user", note)]


def in_one_message(history: list[Message], note: str) -> list[Message]:
    return [history[0], Message("user", f"{note[:9]}{history[1].content[9:]}{note}")]


@pytest.mark.parametrize("habit", [appended, blanked, in_one_message])
def test_the_stored_size_grows_with_the_conversation(habit: Callable[[list[Message], str], list[Message]]) -> None:
    def size(steps: int) -> int:
        draw = random.Random(1)
        played, history = Played(draw, TurnRules()), START
        for _ in range(steps):
            history = played.turn(habit(history, draw.randbytes(200).hex()))
        return len(played.line())

    assert size(120) < 3.6 * size(40)  # nine times as much if it grew with the square
