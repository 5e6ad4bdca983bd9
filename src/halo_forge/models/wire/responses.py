"""OpenAI's Responses API, in which thinking, a text, a tool call and its result are separate items.

The server is told to store nothing, so the items of an earlier reply are sent back unchanged: the reasoning in its
encrypted form, and each message with its ``phase``.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from halo_forge.models.messages import Message, Prompt, ToolCall, without_none
from halo_forge.types import JSONObject

ITEMS_KEY = "output_items"  # the key under which `Message.echo` keeps a reply's items


def request_fields(prompt: Prompt) -> JSONObject:
    fields: JSONObject = {"input": [item for message in prompt.messages for item in _items(message)], "store": False}
    if prompt.tools:
        fields["tools"] = [{"type": "function", **tool.as_dict()["function"]} for tool in prompt.tools]
    return fields


def echo_of(output: Sequence[JSONObject]) -> JSONObject:
    """The `Message.echo` for a response: the items to send back in later requests."""
    items = [without_none(**item) for item in output]
    if any(map(_is_reasoning_reference, items)):
        # The server has not stored that reasoning, so it would refuse its id and the ids of the items that follow it.
        usable_items = (item for item in items if not _is_reasoning_reference(item))
        items = [{name: value for name, value in item.items() if name != "id"} for item in usable_items]
    return {ITEMS_KEY: items}


def _is_reasoning_reference(item: JSONObject) -> bool:
    return item.get("type") == "reasoning" and not (item.get("encrypted_content") or item.get("content"))


def _items(message: Message) -> Iterator[JSONObject]:
    if message.role == "tool":
        yield {"type": "function_call_output", "call_id": message.tool_call_id, "output": message.content}
    elif message.echo is not None and ITEMS_KEY in message.echo:
        calls = iter(message.tool_calls)  # these override the echoed calls, because their ids may have been replaced
        for item in message.echo[ITEMS_KEY]:
            if item.get("type") != "function_call":
                yield item
            elif (call := next(calls, None)) is not None:
                yield {**item, **call_item(call)}
    else:
        if message.content or not message.tool_calls:
            type_field = {"type": "message"} if message.role == "assistant" else {}  # llama-server requires the type
            yield {**type_field, "role": message.role, "content": message.content}
        yield from map(call_item, message.tool_calls)


def call_item(call: ToolCall) -> JSONObject:
    return {"type": "function_call", "call_id": call.id, "name": call.name, "arguments": call.encoded_arguments}
