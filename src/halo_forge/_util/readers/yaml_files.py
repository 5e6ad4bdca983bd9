"""Parses a user's YAML with PyYAML, into values that JSON could have too, and within the limits of a JSON file."""

from __future__ import annotations

import re
from typing import Any

import yaml

from halo_forge._util.readers.records import Source

MAX_DEPTH = 200
MAX_VALUES = 2_000_000
_TAG = "tag:yaml.org,2002:"
# YAML 1.1 would change test data: ``no`` to false, ``010`` to 8, ``1:30`` to 90, and ``2025-01-31`` to a date.
_PLAIN_SCALARS = {
    "null": "~|null|Null|NULL|",
    "bool": "true|True|TRUE|false|False|FALSE",
    "int": "0|-?[1-9][0-9]*",
    "float": r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]+)?|-?\.inf|\.nan",
    "merge": "<<",
}
_TEXT_KEYS = ("id", "stdin", "stdout")  # ``1.10`` is not ``1.1`` there
_OUTPUT_KEYS = ("expected_output", "output", "expected")


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]
    yaml_implicit_resolvers = {  # noqa: RUF012
        None: [(_TAG + name, re.compile(rf"(?:{pattern})\Z")) for name, pattern in _PLAIN_SCALARS.items()]
    }

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> Any:
        """A mapping in which a program's input and output are the texts that were written."""
        mapping = super().construct_mapping(node, deep)
        is_program = "stdin" in mapping or "prompt" in mapping or mapping.keys() <= set(_OUTPUT_KEYS)
        for key, value in node.value:
            is_text = key.value in _TEXT_KEYS or (is_program and key.value in _OUTPUT_KEYS)
            if is_text and isinstance(mapping.get(key.value), bool | float):
                mapping[key.value] = value.value
        return mapping


def parse_yaml(text: str, source: Source, max_bytes: int) -> list[Any]:
    """The documents of a YAML text that are not empty. Raises the source's error."""
    try:
        _check_limits(text, source, max_bytes)
        return [document for document in yaml.load_all(text, _Loader) if document is not None]
    except (yaml.YAMLError, ValueError, KeyError) as error:
        mark, why = getattr(error, "problem_mark", None), getattr(error, "problem", None) or error
        raise source.invalid(f"not YAML: {str(why).splitlines()[0]}; correct it", mark and mark.line + 1) from None


def _check_limits(text: str, source: Source, max_bytes: int) -> None:
    """Measure the text as if its aliases were written out, before anything is built of it."""
    anchors: dict[str | None, tuple[int, int, int]] = {}  # the characters, values and height of each
    opened: list[tuple[str | None, int, int]] = []  # each open collection's anchor, and the totals at its start
    heights, characters, values = [0], 0, 0
    for event in yaml.parse(text, _Loader):
        size, line = (0, 0, 0), event.start_mark.line + 1 if event.start_mark else None
        match event:
            case yaml.ScalarEvent():
                size = anchors[event.anchor] = (len(event.value), 1, 0)
            case yaml.AliasEvent() if event.anchor in anchors:
                size = anchors[event.anchor]
            case yaml.AliasEvent():
                raise source.invalid(f"the alias *{event.anchor} has no finished value before it; correct it", line)
            case yaml.CollectionStartEvent():
                anchors.pop(event.anchor, None)
                opened.append((event.anchor, characters, values))
                heights.append(0)
            case yaml.CollectionEndEvent():
                anchor, characters_before, values_before = opened.pop()
                size = (0, 1, heights.pop() + 1)
                anchors[anchor] = (characters - characters_before, values - values_before + 1, size[2])

        characters, values, heights[-1] = characters + size[0], values + size[1], max(heights[-1], size[2])
        if len(opened) + heights[-1] > MAX_DEPTH:
            raise source.invalid("YAML that is nested too deeply; make it flatter", line)
        if characters > max_bytes or values > MAX_VALUES:
            limits = f"{max_bytes // 1024**2} MB or {MAX_VALUES:,} values"
            raise source.invalid(f"more than {limits}, with its aliases written out; use JSONL", line)
