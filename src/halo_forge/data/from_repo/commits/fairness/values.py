"""Finds the numbers, options and hash algorithms that a commit's author chose, and that its description omits.

`disclosure` states the options and algorithms. A bare number would tell an agent nothing, so it is varied instead, and
the tests that notice are dropped.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Set
from http import HTTPStatus

from halo_forge.data.from_repo.commits.change import LEXERS, Change, Edit, language_of

_NUMBER = re.compile(r"(?<![\w.])(?:0|[1-9]\d{0,14}(?:_\d{3}){0,4})(?:\.\d+)?(?![\w.])")  # 12, 10_000, 0.25
_NUMBER_WORDS = ("three", "four", "five", "six", "seven", "eight", "nine", "ten", "eleven", "twelve")
_IMPLIED = {  # words that state a number too
    r"\bper ?cent|%|\bcents?\b": (100,),
    r"\b(?:milli|micro|kilo|thousand)|\bms\b": (1000,),
    r"\b(?:triple|third|thrice)": (3,),
    r"\bquarter": (4,),
    r"\bweek": (7,),
    r"\bhal(?:f|ve)": (0.5,),
    **{rf"\b{status.phrase}\b": (status.value,) for status in HTTPStatus},
    # Subjects whose numbers the author did not choose.
    r"leap|gregorian": (4, 12, 28, 29, 30, 31, 100, 366, 400),
    r"fahrenheit|kelvin": (1.8, 5, 9, 273.15),
    r"\b(?:degrees|radians|latitude|longitude)": (90, 180, 360),
    r"\b(?:inch|feet\b|miles?\b)": (0.3048, 2.54, 12, 25.4, 1609.344, 5280),
    r"\b(?:caesar|rot13)": (26, 65, 97),
    r"\broman\b": (4, 5, 9, 10, 40, 50, 90, 100, 400, 500, 900, 1000),
}
_STRUCTURAL = frozenset({0, 1, 2})  # an index, or an error by one
_UNITS = frozenset({1, 24, 60, 1000, 1024, 3600, 86400, 1024**2})  # "5 minutes" states 300
_WELL_KNOWN = (_UNITS - {1000}) | {8, 16, 32, 64, 127, 255, 256, 365, 65535}
_OPTION = re.compile(r"""(?<=["'` ])(?:--[a-zA-Z][\w-]*|-[a-zA-Z])(?=["'` =])""")
_ALGORITHM = re.compile(r"(?<![a-z])(?:md5|sha-?(?:1|224|256|384|512)|blake2[bs]|crc32)(?!\d)", re.I)
_DIGEST = re.compile(r"[0-9a-f]{32}")


def unstated_choices(change: Change, message: str, new_tests: str) -> Iterator[str]:
    """Sentences for the prompt, on the options and hash algorithms that the change and its tests agree on."""
    if options := list(_unstated_options(change, message, new_tests)):
        yield f"The hidden tests use these command-line options: {', '.join(options)}."

    new_code = "\n".join(line for edit in change.source if language_of(edit.path) for line in edit.added_lines())
    old_code = "\n".join(line for edit in change.source for line in edit.reversed().added_lines())
    algorithms = _algorithms(new_code) - _algorithms(old_code) - _algorithms(message)
    if needed := algorithms if _DIGEST.search(new_tests) else algorithms & _algorithms(new_tests):
        yield f"The hidden tests expect hashes that are made with {' and '.join(sorted(needed))}."


def _algorithms(text: str) -> set[str]:
    return {name.lower().replace("-", "") for name in _ALGORITHM.findall(text)}


def _unstated_options(change: Change, message: str, new_tests: str) -> Iterator[str]:
    for option in sorted(set(_OPTION.findall(new_tests)) - set(re.findall(r"[\w-]+", message))):
        # "--all", "-a, --all", "--all/--no-all", or "all" as Go declares it
        declaration = re.compile(rf"""(?:["'`/]|, ){option}["'`/, =]|(?i:flag|option).*["']{option.lstrip("-")}["']""")
        for edit in change.source:
            if len(declaration.findall(edit.after)) > len(declaration.findall(edit.before)):
                names = _long_names(option, edit.after) - _long_names(option, edit.before)
                yield f"`{option}` (the same as `{min(names)}`)" if names else f"`{option}`"
                break


def _long_names(option: str, code: str) -> set[str]:
    """The long options that are declared next to a short one."""
    between = r"""["']?,\s*["']?"""
    pairs = re.findall(rf"(?<![\w-]){option}{between}(--[\w-]+)|(--[\w-]+){between}{option}(?![\w-])", code)
    return set() if option.startswith("--") else set(map("".join, pairs))


def with_other_numbers(change: Change, prompt: str) -> tuple[set[str], dict[str, str]]:
    """The new numbers that the prompt does not state, and the source files with others in their place, by path."""
    stated = {float(number) for number in re.findall(r"(?<![#\d])\d+(?:\.\d+)?", re.sub(r"[,_](?=\d{3})", "", prompt))}
    stated |= {number for number, word in enumerate(_NUMBER_WORDS, 3) if re.search(rf"\b{word}\b", prompt, re.I)}
    known = {number * unit for number in stated for unit in _UNITS} | {number / 100 for number in stated} | _STRUCTURAL
    known.update(*(numbers for words, numbers in _IMPLIED.items() if re.search(words, prompt, re.I)))

    unknown = set()
    files: dict[str, str] = {}
    for edit in change.source:
        for number, other in reversed(list(_unknown_numbers(edit, known))):
            text = files.get(edit.path, edit.after)
            files[edit.path] = text[: number.start()] + other + text[number.end() :]
            unknown.add(number[0])
    return unknown, files


def _unknown_numbers(edit: Edit, known: Set[float]) -> Iterator[tuple[re.Match[str], str]]:
    """Each number that the edit chooses, with another one that an answer might choose."""
    if (lexer := LEXERS.get(language_of(edit.path))) is None:
        return
    code = Edit(edit.path, lexer.mask_literals(edit.before), lexer.mask_literals(edit.after))
    added = set(code.added_lines())
    replaced = {_NUMBER.sub("0", line.strip()): _NUMBER.findall(line) for line in code.reversed().added_lines()}
    customary = _WELL_KNOWN | set(map(float, _NUMBER.findall(code.before)))  # such as the file's status codes

    for line in re.finditer(r".+", code.after):
        old_numbers = replaced.get(_NUMBER.sub("0", line[0].strip()))
        for index, number in enumerate(_NUMBER.finditer(code.after, *line.span()) if line[0] in added else ()):
            value = float(number[0])
            old = float(old_numbers[index]) if old_numbers else None
            if value not in known and value != old and (old is not None or value not in customary):
                yield number, _other_number(number[0], old)


def _other_number(text: str, old: float | None) -> str:
    """A number that differs from `old` in the same direction as `text` does, but by another amount."""
    value = float(text)
    if old is None:
        other = 1.5 * value
    elif abs(value - old) == 1:  # no whole number lies between them
        other = 2 * value - old
    else:
        other = (value + old) / 2
    return str(other if "." in text else int(other))
