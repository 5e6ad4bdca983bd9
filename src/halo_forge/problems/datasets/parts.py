"""Reads everything in a row except its tests: the prompt, the limits and the known solutions."""

from __future__ import annotations

import itertools
import math
import re
from collections.abc import Iterator
from typing import Any

from halo_forge.problems.datasets.shapes import Shape, first_value, value_at
from halo_forge.problems.jsonl import MAX_MEMORY_MB, MAX_TIME_S
from halo_forge.problems.records.unpack import decoded_if_possible
from halo_forge.types import JSONObject, Outcome, Submission
from halo_forge.types.languages import NAMES, Language

_AMOUNT = re.compile(r"([0-9]+(?:\.[0-9]+)?)\s*([a-z]*)")  # "2 seconds", "256mb"
_SECONDS_PER_UNIT = {"s": 1.0, "ms": 0.001, "mil": 0.001, "min": 60.0}  # keyed by the unit's prefix
_MB_PER_UNIT = {"b": 1e-6, "k": 1 / 1024, "m": 1.0, "g": 1024.0}
_MIN_MB = 32  # no interpreter starts with less; TACO sometimes has CodeChef's source size limit (50000 bytes) here
_NUMBERED_LANGUAGES = {2: "cpp", 3: "python", 4: "java"}  # CodeContests' codes; 1 is Python 2
_MAX_WRONG_SUBMISSIONS = 5
_FAILING_OUTCOMES = tuple(outcome for outcome in Outcome if outcome not in (Outcome.ACCEPTED, Outcome.JUDGE_ERROR))
_LANGUAGES = {**NAMES, "pypy3": Language.PYTHON}


def statement(row: JSONObject, shape: Shape) -> str | None:
    """The problem statement, followed by further sections such as the input format, each under a heading."""
    text = first_value(row, shape.statement)
    if isinstance(text, list) and all(isinstance(line, str) for line in text):
        text = "\n".join(text)
    if not isinstance(text, str):
        return None
    sections = ((heading, value_at(row, path)) for path, heading in shape.sections.items())
    return "\n\n".join([text.strip(), *(f"## {heading}\n{_section_text(part)}" for heading, part in sections if part)])


def _section_text(part: Any) -> str:
    if not isinstance(part, list):
        return str(part).strip()
    examples = [example for example in part if isinstance(example, dict)]
    texts = ((key, str(example.get(key)).strip()) for example in examples for key in ("input", "output"))
    return "\n".join(f"```{key}\n{text}\n```" for key, text in texts)


def whole_prompt(row: JSONObject, shape: Shape) -> JSONObject:
    """The keys ``prompt`` and ``system_prompt``, if the row has a prompt that is ready to be sent."""
    prompt = first_value(row, shape.prompt)
    if isinstance(prompt, str) and re.match(r"\s*\[\s*\{", prompt):  # messages in a CSV file
        prompt = decoded_if_possible(prompt)
    if isinstance(prompt, str):
        return {"prompt": prompt.removeprefix("user: ")}
    messages = [message for message in prompt if isinstance(message, dict)] if isinstance(prompt, list) else []
    texts = {
        key: "\n\n".join(_message_text(message.get("content")) for message in messages if message.get("role") in roles)
        for key, roles in (("prompt", ("user",)), ("system_prompt", ("system", "developer")))
    }
    return {key: text for key, text in texts.items() if text.strip()}


def _message_text(content: Any) -> str:
    if isinstance(content, list):
        return "".join(str(part.get("text") or "") for part in content if isinstance(part, dict))
    return content if isinstance(content, str) else ""


def limits(row: JSONObject, shape: Shape) -> JSONObject:
    """The keys ``time_limit`` and ``memory_limit``, if the row has usable values for them."""
    time = row.get("time_limit")
    if isinstance(time, dict):  # {"seconds": 1, "nanos": 500000000} becomes "1.500000000 s"
        time = f"{time.get('seconds') or 0}.{time.get('nanos') or 0:0>9} s"
    seconds = _parse_limit(time, shape.seconds, _SECONDS_PER_UNIT)
    megabytes = _parse_limit(row.get("memory_limit"), _MB_PER_UNIT["m"], _MB_PER_UNIT)
    if isinstance(in_bytes := row.get("memory_limit_bytes"), int):
        megabytes = in_bytes / 1e6  # CodeContests has 256000000 for 256 MB
    keys: JSONObject = {"time_limit": seconds} if 0 < seconds <= MAX_TIME_S else {}
    if _MIN_MB <= megabytes <= MAX_MEMORY_MB:
        keys["memory_limit"] = math.ceil(megabytes)
    return keys


def _parse_limit(value: Any, bare_factor: float, units: dict[str, float]) -> float:
    """Parse a limit such as ``2``, ``256 megabytes`` or ``0.5 - 1 seconds`` (the upper end); 0 if it is invalid."""
    if isinstance(value, int | float):
        return value * bare_factor
    amounts = _AMOUNT.findall(str(value).lower())
    if not amounts:
        return 0.0
    number, unit = amounts[-1]
    unit_factor = next((factor for start, factor in units.items() if unit.startswith(start)), 0.0)
    return float(number) * (unit_factor if unit else bare_factor)


def reference(row: JSONObject, shape: Shape) -> str | None:
    """The row's first Python 3 solution, or else its first other solution, in a code block with its language."""
    solutions = list(_programs(first_value(row, shape.reference)))
    in_python = (code for language, code in solutions if language is Language.PYTHON)
    others = (f"```{language}\n{code.rstrip()}\n```" for language, code in solutions)
    return next(in_python, None) or next(others, None)


def submissions(row: JSONObject, shape: Shape) -> tuple[Submission, ...]:
    """The first few programs that the row lists as wrong. Some rows have thousands."""
    wrong = itertools.islice(_programs(first_value(row, shape.wrong)), _MAX_WRONG_SUBMISSIONS)
    return tuple(
        Submission(f"incorrect/{number}", language, code, _FAILING_OUTCOMES)
        for number, (language, code) in enumerate(wrong, 1)
    )


def _programs(value: Any) -> Iterator[tuple[Language, str]]:
    """Yield the language and code of each program in a value, except for languages that cannot be judged."""
    value = decoded_if_possible(value)
    if isinstance(value, dict):  # CodeContests has a list of language numbers and a list of programs
        numbers, codes = value.get("language"), value.get("solution")
        if not (isinstance(numbers, list) and isinstance(codes, list)):
            return
        languages = (_NUMBERED_LANGUAGES.get(number, "") if isinstance(number, int) else "" for number in numbers)
        value = [{"language": name, "code": code} for name, code in zip(languages, codes, strict=False)]
    for item in value if isinstance(value, list) else [value]:
        name, code = (item.get("language", "python"), item.get("code")) if isinstance(item, dict) else ("python", item)
        if (language := _LANGUAGES.get(str(name).lower())) is not None and isinstance(code, str) and code.strip():
            yield language, code
