"""What a model learns from an agent's episode. ``data export`` writes the same messages for other trainers."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.episode import Ending, Episode
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.raft.conversations import THOUGHT, Conversation, Encoded, encode_conversation
from halo_forge.solvers.conversation import conversation, tools_of
from halo_forge.types import FinishReason, JSONObject, Sample


def episode_messages(episode: Episode) -> tuple[list[JSONObject], list[JSONObject]]:
    """An episode's task, and the rest of its main conversation. Replies without a usable call are left out."""
    steps = tuple(step for step in episode.steps if step.format_error is None and step.aside is None)
    system, task, *rest = (one.as_dict(encode_arguments=False) for one in conversation(replace(episode, steps=steps)))
    for step, reply in zip(steps, (message for message in rest if message["role"] == "assistant"), strict=True):
        if step.reasoning:
            reply[THOUGHT] = step.reasoning
    return [system, task], rest


def encode_episode(tokenizer: PromptTokenizer, episode: Episode, name: str) -> Encoded:
    """The examples of an episode, whichever model played it. Raises what `encode_conversation` raises."""
    task, rest = episode_messages(episode)
    answers = [position for position, message in enumerate(rest, len(task)) if message["role"] == "assistant"]
    return encode_conversation(tokenizer, Conversation([*task, *rest], tools_of(episode), answers, name))


def ended_by_itself(sample: Sample) -> bool:
    """Whether the model ended its answer or its episode, and not a limit."""
    is_finished = sample.episode is None or sample.episode.ending is Ending.FINISHED
    return is_finished and sample.finish_reason is FinishReason.STOP


def episode_length(episode: Episode) -> tuple[int, int]:
    """A sort key: the number of steps, and then the characters of the replies and of their results."""
    replies = sum(len(step.text) + len(step.reasoning or "") for step in episode.steps)
    calls = sum(len(call.shown) + len(call.output or "") for step in episode.steps for call in step.calls)
    return len(episode.steps), replies + calls
