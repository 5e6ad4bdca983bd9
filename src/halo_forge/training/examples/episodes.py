"""Turns an agent's episode into conversations to train on. ``data export`` writes the same ones for other trainers."""

from __future__ import annotations

from dataclasses import replace
from itertools import pairwise

from halo_forge.models.messages import Message
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.wire.chat import thinking_in_echo
from halo_forge.solvers.conversation import conversation, message_without_echo, tools_of
from halo_forge.solvers.stored_requests import SentRequest, is_reply_of, rebuilt_requests, reply_of
from halo_forge.training.examples.conversations import THOUGHT, Conversation, Encoded, Remark, encode_conversation
from halo_forge.types import FinishReason, JSONObject, Sample
from halo_forge.types.episode import Ending, Episode, Step


def episode_conversations(episode: Episode, name: str = "") -> list[Conversation]:
    """The conversations to learn from an episode.

    A new one starts whenever an agent program rewrites (e.g. summarises) its history, and after a reply that is
    empty or was cut off. Such a reply is only read, because the model would learn to stop too early.
    """
    if episode.has_requests:
        return _stored_conversations(episode, name)

    messages, conversations = episode_messages(episode), []
    replies = [position for position, message in enumerate(messages) if message["role"] == "assistant"]
    cut = [position for position, step in zip(replies, _main_steps(episode), strict=True) if not _is_whole(step)]
    for start, end in pairwise((-1, *cut, len(messages))):
        if answers := [position for position in replies if start < position < end]:
            conversations.append(Conversation(messages[:end], tools_of(episode), answers, name))
    return conversations


def _main_steps(episode: Episode) -> list[Step]:
    return [step for step in episode.steps if step.format_error is None and step.aside is None]


def episode_messages(episode: Episode) -> list[JSONObject]:
    """The messages of an episode without stored requests, except for malformed replies."""
    as_program = replace(episode, tools=tools_of(episode))  # an agent program's conversation has no malformed replies
    messages = [message.as_dict(encode_arguments=False) for message in conversation(as_program)]
    replies = (message for message in messages if message["role"] == "assistant")
    for step, reply in zip(_main_steps(episode), replies, strict=True):
        if step.reasoning:
            reply[THOUGHT] = step.reasoning
    return messages


def _stored_conversations(episode: Episode, name: str) -> list[Conversation]:
    chains: list[list[tuple[Step, SentRequest]]] = []  # within a chain, each request continues the previous step
    for step, sent in zip(episode.steps, rebuilt_requests(episode.steps), strict=True):
        if _is_learned(step, sent):
            for chain in reversed(chains):
                if _continues(sent, *chain[-1]):
                    chain.append((step, sent))
                    break
            else:
                chains.append([(step, sent)])
    return [_conversation_of(chain, name) for chain in chains]


def _is_learned(step: Step, sent: SentRequest) -> bool:
    """Whether a step is a complete reply of the main conversation, and the program did not prefill its start."""
    return step.aside is None and _is_whole(step) and sent.messages[-1].role != "assistant"


def _is_whole(step: Step) -> bool:
    return step.format_error is None and not step.is_cut and bool(step.calls or step.text.strip())


def _continues(sent: SentRequest, step: Step, prior: SentRequest) -> bool:
    """Whether a request extends `prior` by exactly one reply: that of `step`, including its thinking."""
    length = len(prior.messages)
    if len(sent.messages) <= length or (sent.tools, sent.messages[:length]) != (prior.tools, prior.messages):
        return False
    reply, *rest = sent.messages[length:]
    keeps_thinking = bool(reply.echo or not step.reasoning)  # `echo` has the thinking that the agent sent back
    is_same_reply = reply.role == "assistant" and is_reply_of(step, reply) and keeps_thinking
    return is_same_reply and all(message.role != "assistant" for message in rest)


def _conversation_of(chain: list[tuple[Step, SentRequest]], name: str) -> Conversation:
    last, sent = chain[-1]
    # Keyed by the position of each reply to learn, which directly follows its request.
    thoughts = {len(request.messages): step.reasoning or "" for step, request in chain}
    messages = enumerate((*sent.messages, reply_of(last)))
    converted = [_for_template(message, thoughts.get(i, thinking_in_echo(message.echo))) for i, message in messages]
    return Conversation(converted, [tool.as_dict() for tool in sent.tools], answers=list(thoughts), name=name)


def _for_template(message: Message, thought: str) -> JSONObject:
    return message_without_echo(message).as_dict(encode_arguments=False) | ({THOUGHT: thought} if thought else {})


def encode_episode(tokenizer: PromptTokenizer, episode: Episode, name: str) -> Encoded:
    """The examples of an episode, whichever model produced it. Raises what `encode_conversation` raises."""
    encoded = Encoded()
    for episode_conversation in episode_conversations(episode, name):
        encoded.add(encode_conversation(tokenizer, episode_conversation))
        if episode.lacks_requests:
            encoded.remarks[Remark.INFERRED] += len(episode_conversation.answers)
    return encoded


def ended_by_itself(sample: Sample) -> bool:
    """Whether the model finished its answer or episode, rather than being stopped by a limit."""
    is_finished = sample.episode is None or sample.episode.ending is Ending.FINISHED
    return is_finished and sample.finish_reason is FinishReason.STOP


def episode_length(episode: Episode) -> tuple[int, int]:
    """A sort key: the number of steps, and then the characters of the replies and of their results."""
    replies = sum(len(step.text) + len(step.reasoning or "") for step in episode.steps)
    calls = sum(len(call.shown) + len(call.output or "") for step in episode.steps for call in step.calls)
    return len(episode.steps), replies + calls
