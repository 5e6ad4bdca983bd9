"""Only a certain loop ends an answer."""

from __future__ import annotations

import pytest

from halo_forge.models.decoding.answer_watch import AnswerWatch
from halo_forge.types.thinking import MARKS, Marks
from support.servers.writer import prose


def is_ended(text: str, *, is_completion: bool = False) -> bool:
    watch = AnswerWatch()
    for start in range(0, len(text), 3):
        watch.add(text[start : start + 3])
        if watch.loops(is_completion=is_completion):
            return True
    return False


LOOPS = {
    "a line": "x = x + y\n" * 120,
    "line breaks": "\n" * 1200,
    "a paragraph": f"{prose(300)}\n" * 6,
    "counting": "".join(f"print(add({n}, {n + 1}))\n" for n in range(300)),
    "thinking": "<think>" + "Wait, that is wrong. " * 200,
}
NO_LOOPS = {
    "long prose": prose(8000),
    "a table of numbers": str([n * n for n in range(3000)]),
    "a grid": "    [0, 0, 0, 0, 0, 0, 0, 0, 0],\n" * 20,
    "fifty tests": "".join(f"assert square({n}) == {n * n}\n" for n in range(50)),
    "repeated drafts": "<think>" + f"{prose(100)}\n" * 8,
}


@pytest.mark.parametrize("name", LOOPS)
def test_a_loop_is_ended(name: str) -> None:
    assert is_ended(LOOPS[name])


@pytest.mark.parametrize("name", NO_LOOPS)
def test_a_long_or_regular_text_is_not_ended(name: str) -> None:
    assert not is_ended(NO_LOOPS[name])


@pytest.mark.parametrize("line", ["    if a % {} == 0:\n        return False\n", "    # {}. 153, 67\n", "00000000000"])
def test_a_completion_that_counts_is_ended_sooner_than_a_chat_answer(line: str) -> None:
    text = "".join(map(line.format, range(50)))
    assert is_ended(text, is_completion=True)
    assert not is_ended(text)


@pytest.mark.parametrize("name", ["a table of numbers", "a grid", "long prose"])
def test_a_completion_may_have_a_table(name: str) -> None:
    assert not is_ended(NO_LOOPS[name], is_completion=True)


@pytest.mark.parametrize("marks", MARKS, ids=lambda marks: marks.start)
def test_thinking_ends_with_the_last_character_of_its_mark(marks: Marks) -> None:
    watch = AnswerWatch()
    for character in f"\n{marks.start} {prose(50)}{marks.end[:-1]}":
        watch.add(character)
    assert watch.is_thinking
    watch.add(marks.end[-1])
    assert not watch.is_thinking
