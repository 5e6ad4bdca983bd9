"""``--key FIELD=SOURCE``: gives the keys of anyone's file the names that halo-forge reads. It guesses nothing.

docs/reference/formats.md has the rules. A source is a path such as ``doc.task_id``, several paths joined by ``+``, or a
text with paths in braces.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from halo_forge.errors import UserError, did_you_mean, first_few
from halo_forge.problems.records.unpack import decoded_if_possible
from halo_forge.types import JSONObject

SAMPLE_FIELDS = ("answer", "completion", "problem_id")
_CASE_FIELDS = ("cases.args", "cases.input", "cases.stdin", "cases.expected")
# The source of one of these may also be the value itself, as in ``language=c``.
_SETTINGS = ("language", "framework", "comparison", "entry_point")
_TEXTS = ("id", "prompt", "tests", "solution", "preamble", "suffix", "stdin", "expected_output", "system_prompt")
_LABELS = ("category", "concept", "difficulty", "date", "time_limit", "memory_limit")
FIELDS = (*_TEXTS, "cases", *_CASE_FIELDS, "checker", *_SETTINGS, *_LABELS, *SAMPLE_FIELDS)

TEST_FIELDS = ("tests", "cases", "stdin", "expected_output")
FUNCTION_KEYS = ("function_name", "function", "method_name", "entrypoint", "class_name", "fn_name", "func_name")
_CASE_INPUTS = ("args", "input", "stdin")
_CASE_OUTPUTS = ("expected", "expected_output", "output")

_PLACEHOLDER = re.compile(r"\{(\w[\w.*/ -]*)\}")
_SIGNATURE = re.compile(r"\bdef (?!__)(\w+)|^[^(\n]*?(\w+) ?\([^\n]*\Z")
_MAX_LISTED_KEYS = 20


@dataclass(frozen=True, slots=True)
class Keys:
    """The user's choice of keys, as pairs of a field and its source.

    Attributes:
        shares_id: whether there is a file of samples too, so that ``id`` may be meant only for that.
    """

    sources: tuple[tuple[str, str], ...] = ()
    shares_id: bool = False

    @classmethod
    def of(cls, given: Mapping[str, str] | None, *, shares_id: bool = False) -> Keys:
        """Raises `UserError` for an unknown field."""
        for name in given or ():
            if name not in FIELDS:
                raise UserError(
                    f"[[--key {name}]]: no such field{did_you_mean(name, FIELDS)}; there are {', '.join(FIELDS)}"
                )
        return cls(tuple(sorted((given or {}).items())), shares_id and bool(given))

    def __bool__(self) -> bool:
        return bool(self.sources)

    @property
    def fields(self) -> dict[str, str]:
        return dict(self.sources)

    @property
    def used(self) -> set[str]:
        """The file's keys that the sources name."""
        steps = [path.split(".") for _, source in self.sources for path in _paths(source)]
        return {".".join(path[:end]) for path in steps for end in range(1, len(path) + 1)}  # a file's name has dots

    def for_problems(self, first_row: JSONObject) -> Keys:
        lacks_id = self.shares_id and _value("id", self.fields.get("id", ""), first_row) is None
        unused = (*SAMPLE_FIELDS, *(["id"] if lacks_id and self.fields.get("id") else []))
        return replace(self, sources=tuple(pair for pair in self.sources if pair[0] not in unused))

    def sample_value(self, name: str, row: JSONObject) -> Any:
        """A field of a sample; ``None`` if it has no source, or the row lacks that."""
        return _value(name, self.fields.get(name, ""), row)

    def applied_to(self, row: JSONObject) -> JSONObject:
        """A problem's row with the named fields. The sources of its tests are removed, or they would count twice."""
        fields = self.fields
        of_cases = {name.partition(".")[2]: fields.pop(name) for name in _CASE_FIELDS if name in fields}
        values = {name: _value(name, source, row) for name, source in fields.items()}
        replaced = {
            *fields,
            *(path for name, source in fields.items() if name in TEST_FIELDS for path in _paths(source)),
        }
        mapped = {key: value for key, value in row.items() if key not in replaced}
        mapped |= {name: value for name, value in values.items() if value is not None}

        if isinstance(name := values.get("entry_point"), str) and not name.startswith("Solution()."):
            found = _SIGNATURE.search(name.strip())
            mapped["entry_point"] = name if found is None else found[1] or found[2]
        if isinstance(cases := decoded_if_possible(mapped.get("cases")), list):
            mapped["cases"] = [_case(case, of_cases) for case in cases] if of_cases else cases
        return mapped


NO_KEYS = Keys()


def keys_of(row: JSONObject) -> str:
    """The keys of a row, for a message. Those of an inner object or list follow in brackets."""

    def described(key: str, value: Any) -> str:
        inner = value[0] if isinstance(value, list) and value else value
        return f"{key} ({first_few(list(map(str, inner)), 6)})" if isinstance(inner, dict) and inner else key

    listed = first_few([described(str(key)[:40], value) for key, value in row.items()], _MAX_LISTED_KEYS)
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in " ".join(listed.split()))


def likely_key(row: JSONObject, words: str) -> str | None:
    """The first key with a value whose name has one of `words`, which ``|`` separates. It is only suggested."""
    named = (key for word in words.split("|") for key in row if re.search(word, str(key), re.IGNORECASE))
    return next((key for key in named if row[key] and isinstance(row[key], str | list)), None)


def _case(case: Any, sources: Mapping[str, str]) -> JSONObject:
    """A case with the named parts. Unlike in a row, ``null`` is a value here."""
    parts = {key: case[key] for key in _CASE_INPUTS + _CASE_OUTPUTS if key in case} if isinstance(case, dict) else {}
    for name, source in sources.items():
        rivals = _CASE_OUTPUTS if name == "expected" else _CASE_INPUTS
        parts = {key: value for key, value in parts.items() if key not in rivals}
        values = [_at(case, path) for path in _paths(source)]
        if name == "args" and len(values) > 1:
            parts[name] = values
        elif (value := _value(name, source, case)) is not None or not isinstance(case, dict) or source in case:
            parts[name] = value
        else:  # the refusal lists what the case has instead
            return {key: value for key, value in case.items() if key not in rivals}
    return parts


def _paths(source: str) -> list[str]:
    return _PLACEHOLDER.findall(source) or source.split("+")


def _value(name: str, source: str, row: Any) -> Any:
    if (value := _at(row, source)) is not None:
        return value
    values = [_at(row, path) for path in _paths(source)]
    if any(value is None for value in values):
        return source or None if name in _SETTINGS else None
    if _PLACEHOLDER.search(source):
        lines = source.replace("\\n", "\n").split("\n")
        return "\n".join(filled for line in lines for filled in _filled(line, row))
    if name in ("id", "problem_id"):
        return "/".join(map(_as_text, values))
    if all(isinstance(value, list) for value in values):
        return [item for value in values for item in value]
    return _as_text([_as_text(value) for value in values])


def _filled(line: str, row: Any) -> Iterator[str]:
    """A line of a text with its paths replaced. If they have a ``*``, it is repeated for each item."""
    parts = _PLACEHOLDER.split(line)  # text and paths in turn
    lists = (decoded_if_possible(_at(row, path.partition(".*")[0])) for path in parts[1::2] if ".*" in path)
    for index in range(max((len(items) for items in lists if isinstance(items, list)), default=1)):
        values = [_as_text(_at(row, path.replace(".*", f".{index}", 1))) for path in parts[1::2]]
        yield "".join(text + value for text, value in zip(parts[::2], [*values, ""], strict=True))


def _at(value: Any, path: str) -> Any:
    """The value at a path of keys, indices and ``*`` (each item of a list); ``None`` if there is none."""
    value = decoded_if_possible(value)  # a cell of a table may hold JSON
    if isinstance(value, dict) and path in value:  # a key may have a dot
        return value[path]
    step, dot, rest = path.partition(".")
    if isinstance(value, list) and step == "*":
        return [found for item in value if (found := _at(item, rest) if dot else item) is not None] or None
    if isinstance(value, list) and step.isdecimal() and int(step) < len(value):
        return _at(value[int(step)], rest) if dot else value[int(step)]
    if isinstance(value, dict) and step not in value:  # a file's name, as in meta.json.title
        step = next((key for key in value if isinstance(key, str) and path.startswith(f"{key}.")), step)
    return _at(value[step], path[len(step) + 1 :]) if isinstance(value, dict) and step in value else None


def _as_text(value: Any) -> str:
    if isinstance(value, list) and all(isinstance(item, str) for item in value):
        return "".join(item.removesuffix("\n") + "\n" for item in value if item)
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str)
