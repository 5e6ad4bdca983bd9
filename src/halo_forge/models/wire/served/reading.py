"""Parses the JSON of one untrusted request within size limits, and lists the fields and types that it does not know.

Each API declares what it reads as `RequestObject` classes. Any other field or type is reported as unknown, unless it is
in `IGNORED_FIELDS`, `HOSTED_TOOLS` or `MEDIA`. So nothing that a new version of an API adds is dropped silently.
"""

from __future__ import annotations

import functools
import json
import math
import typing
from collections.abc import Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

import msgspec

from halo_forge._util.readers.json_size import count_values, exceeds_depth
from halo_forge.errors import quote
from halo_forge.models.messages import encodable
from halo_forge.types import JSONObject

MAX_VALUES = 200_000
MAX_DEPTH = 64  # far deeper values would overflow the stack of whatever encodes them
MAX_UNKNOWN = 20  # at most this many unknown fields and types are reported

IGNORED_FIELDS: Mapping[str, str] = {
    "the run's settings apply": (
        "model max_tokens max_completion_tokens max_output_tokens temperature top_p top_k min_p seed frequency_penalty "
        "presence_penalty repetition_penalty logit_bias reasoning reasoning_effort thinking enable_thinking effort "
        "verbosity chat_template_kwargs task_budget"
    ),
    "accounts, caches and delivery": (
        "user metadata client_metadata safety_identifier service_tier speed inference_geo store include stream_options "
        "cache_control prompt_cache_key prompt_cache_retention prompt_cache_options prediction eager_input_streaming "
        "logprobs top_logprobs"
    ),
    "the model gets the whole conversation and all tools, and may call several": (
        "truncation context_management defer_loading parallel_tool_calls disable_parallel_tool_use strict "
        "output_schema allowed_callers web_search_options"
    ),
    "labels of earlier messages": (
        "id index name status phase author recipient signature encrypted_content annotations citations is_error "
        "provider_specific_fields parsed parsed_arguments parsed_output"
    ),
}
"""Reason -> the fields that are ignored without a report, unless a `RequestObject` declares them."""
HOSTED_TOOLS = ("web_search", "web_fetch", "file_search", "code_interpreter", "code_execution", "image_generation")
"""The prefixes of the types of tools that a service runs itself. They are left out."""
MEDIA = ("image", "image_url", "input_image", "input_audio", "file", "input_file", "document")
"""The types of content that the model cannot get. Each is replaced by the note `_MEDIA_PLACEHOLDER`."""

_IGNORED = frozenset(" ".join(IGNORED_FIELDS.values()).split())
_EMPTY_VALUES: tuple[object, ...] = (None, False, "", [], {})  # an unknown field with such a value is not reported
_MEDIA_PLACEHOLDER = {"type": "text", "text": "[A part that is not text was left out.]"}


class RequestError(Exception):
    """An error that is sent to the client with this HTTP status, instead of a reply."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Unknown(NamedTuple):
    """Something in a request that the model does not get. Its `kind` is ``field``, ``tool``, ``item`` or the like."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"the {self.kind} {quote(self.name)}"


class RequestObject(msgspec.Struct):
    """The base class of the JSON objects in a request. A subclass declares the fields that are read."""

    LABEL: ClassVar[str] = ""  # what a report of an unknown type calls the object, such as "tool"
    TYPES: ClassVar[tuple[str, ...]] = ()  # the known values of its field `type`; empty if that is not checked


class ContentPart(RequestObject):
    """A part of a message's content. The results of a tool search are parts with a `tool_name`."""

    LABEL = "part"
    TYPES: ClassVar[tuple[str, ...]] = ("text", "refusal", "tool_reference", "encrypted_content")

    type: str = "text"
    text: str | None = None
    refusal: str | None = None
    tool_name: str | None = None
    encrypted_content: str | None = None  # plain text in practice, because only a hosted service could encrypt it

    @property
    def as_text(self) -> str:
        if self.tool_name is not None:
            return f"The tool {self.tool_name} is now available.\n"
        return self.text or self.refusal or self.encrypted_content or ""


def text_of(content: str | Sequence[ContentPart] | None, separator: str = "\n") -> str:
    """The text of a message's content."""
    if content is None or isinstance(content, str):
        return content or ""
    return separator.join(part.as_text for part in content)


class RequestReader:
    """Reads one request. Its methods raise `RequestError` if the request is not valid, or is past a limit."""

    def __init__(self) -> None:
        self.value_count = 0  # JSON values read so far
        self.unknown: dict[Unknown, None] = {}  # the fields and types that were reported, as an ordered set

    def report(self, kind: str, name: str) -> None:
        """Record an unknown field or type; see `Unknown`."""
        if len(self.unknown) < MAX_UNKNOWN:
            self.unknown[Unknown(kind, name[:100])] = None

    def request[T: RequestObject](self, body: bytes, shape: type[T]) -> T:
        """The request's JSON as `shape`."""
        try:
            return msgspec.convert(self._filter_known(self._parse_json(body), shape), shape)
        except ValueError as error:
            raise RequestError(400, f"the request is not valid: {error}") from None

    def arguments(self, raw: str | JSONObject | None) -> JSONObject:
        """The arguments of an earlier call, which may be JSON text. Any other text becomes the only argument."""
        if not isinstance(raw, str):
            return raw or {}
        try:
            parsed = self._parse_json(raw.encode() or b"{}")
        except ValueError:
            parsed = None
        return parsed if isinstance(parsed, dict) else {"input": raw}

    def _parse_json(self, text: bytes) -> Any:
        self.value_count += count_values(text, MAX_VALUES)
        if self.value_count > MAX_VALUES:
            raise RequestError(413, f"a request may have {MAX_VALUES:,} JSON values at most")
        too_deep = RequestError(400, f"the request is nested more than {MAX_DEPTH} levels deep")
        try:
            value = _decode_json(text)
        except RecursionError:
            raise too_deep from None
        if exceeds_depth(value, MAX_DEPTH):
            raise too_deep
        return value

    def _filter_known(self, value: Any, shape: type[RequestObject]) -> Any:
        """Recursively remove the fields and the objects that `shape` does not declare, and report unexpected ones."""
        if isinstance(value, list):
            items = (self._filter_known(item, shape) for item in value)
            return [item for item in items if item is not None]
        if not isinstance(value, dict):
            return value
        type_name = value.get("type")
        if shape.TYPES and isinstance(type_name, str) and type_name not in shape.TYPES:
            return self._replace_unknown_type(value, type_name, shape)
        declared = _field_classes(shape)
        for name, content in value.items():
            if name not in declared and name not in _IGNORED and content not in _EMPTY_VALUES:
                self.report("field", name)
        known = {}
        for name, content in value.items():
            if name in declared and content is not None:  # for null, the field's default applies
                nested_shape = declared[name]
                known[name] = content if nested_shape is None else self._filter_known(content, nested_shape)
        return known

    def _replace_unknown_type(self, value: JSONObject, type_name: str, shape: type[RequestObject]) -> JSONObject | None:
        """A part of a message becomes its text or a placeholder. Any other object is dropped (``None``)."""
        if issubclass(shape, ContentPart):
            if isinstance(value.get("text"), str):  # such as input_text
                return {"type": "text", "text": value["text"]}
            if type_name not in MEDIA:
                self.report(shape.LABEL, type_name)
            return _MEDIA_PLACEHOLDER
        is_hosted_tool = shape.LABEL == "tool" and type_name.startswith(HOSTED_TOOLS)
        if not is_hosted_tool:
            self.report(shape.LABEL, type_name)
        return None


def _decode_json(text: bytes) -> Any:
    """A JSON value that can be sent on and stored: without lone surrogates, and with finite numbers."""
    value = json.loads(text.decode(errors="replace"), parse_constant=str, parse_float=_finite_float)
    # JavaScript writes a lone surrogate if it cuts a text within an emoji.
    return encodable(value)


def _finite_float(text: str) -> float | str:
    return number if math.isfinite(number := float(text)) else text


@functools.cache
def _field_classes(shape: type[RequestObject]) -> dict[str, type[RequestObject] | None]:
    """The fields of a `RequestObject`, each with the `RequestObject` class that it holds, or ``None``."""
    return {field.name: _request_class_in(field.type) for field in msgspec.structs.fields(shape)}


def _request_class_in(annotation: Any) -> type[RequestObject] | None:
    """The first `RequestObject` class in a type, such as `ContentPart` in ``str | list[ContentPart] | None``."""
    if isinstance(annotation, type) and issubclass(annotation, RequestObject):
        return annotation
    return next(filter(None, map(_request_class_in, typing.get_args(annotation))), None)
