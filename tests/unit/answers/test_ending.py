"""Where ``--stop-after-code`` ends an answer, and where it must not."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.answers.extract.early_stop import ProgramEnd
from halo_forge.types import Case, CustomTest, Language, Problem

ADD = Problem("add", "Write add(a, b).", Language.PYTHON, tests="assert add(1, 2) == 3", entry_point="add")
TWO = Problem("two", "Write encode and decode.", Language.PYTHON, tests="assert decode(encode('a')) == 'a'")
STUB = replace(ADD, prompt='def half(x):\n    return x / 2\n\n\ndef add(a, b):\n    """Add."""\n', prompt_is_code=True)
STACK = Problem("stack", "Write a class Stack with push.", Language.PYTHON, tests="assert Stack().push(1) == 1")
SUM = Problem("sum", "Print the sum of two numbers.", Language.CPP, cases=(Case("1 2", "3"),))


def block(code: str, tag: str = "python") -> str:
    return f"```{tag}\n{code}\n```\n"


RIGHT = block("def add(a, b):\n    return a + b")
MAIN = block("#include <iostream>\nint main() { int a, b; std::cin >> a >> b; std::cout << a + b; }", "cpp")
PROSE = "\nThis adds the two numbers.\n"


@pytest.mark.parametrize(
    ("problem", "kept"),
    [
        (ADD, f"Here it is:\n\n{RIGHT}"),
        (ADD, RIGHT.replace("\n", "\r\n")),
        (ADD, RIGHT.replace("```", "~~~")),
        (ADD, f"<think>\n{block('def add(a, b): return 0')}No.\n</think>\n\n{RIGHT}"),
        (ADD, f"{block('def add(a, b): return 0')}No.\n</think>\n\n{RIGHT}"),  # the template opened the thinking
        (ADD, f"{block('pip install nothing', 'bash')}Then:\n{RIGHT}"),
        (ADD, f"{block('def add(a, b):' + chr(10) + '    pass')}Filled in:\n{RIGHT}"),
        (ADD, block("def plus(a, b):\n    return a + b") + block("def add(a, b):\n    return plus(a, b)")),
        (ADD, block('def add(a, b):\n    """Use:\n```\nadd(1, 2)\n```\n    """\n    return a + b')),
        (STUB, block('def add(a, b):\n    """Add."""') + block("def add(a, b):\n    return half(2 * a) + b")),
        (TWO, block("def encode(s):\n    return s") + block("def decode(s):\n    return s")),
        (STACK, block("class Stack:\n    def push(self, item):\n        return item")),
        (SUM, MAIN),
        (SUM, MAIN.replace("int main", "int add(int, int);\nint add(int a, int b) { return a + b; }\nint main")),
        (SUM, block("int add(int a, int b) { return a + b; }", "cpp") + MAIN),
        (SUM, block("1 2", "text") + block("3", "") + MAIN),
    ],
)
def test_an_answer_ends_with_its_first_complete_program(problem: Problem, kept: str) -> None:
    ending = ProgramEnd(problem)
    assert ending.cut(kept + PROSE + RIGHT + MAIN) == kept
    assert ending.cut(kept[:-1]) is None, "a fence may still get a tag"


@pytest.mark.parametrize(
    ("problem", "text"),
    [
        (ADD, f"<think>\n{RIGHT}{PROSE}"),
        (ADD, "def add(a, b):\n    return a + b\n"),
        (ADD, block("def add(a, b):\n    return plus(a, b)")),
        (ADD, block("from helpers import plus\n\ndef add(a, b):\n    return plus(a, b)")),
        (ADD, block("def add(a, b):\n    # ... as before\n    return a")),
        (ADD, block("print(add(1, 2))")),
        (ADD, block("def add(a, b):\n    return sum(map(number, (a, b)))")),
        (ADD, block("from math import *\n\ndef add(a, b):\n    return plus(a, b)")),
        (ADD, block("def add(a, b):\n    # TODO\n    return None")),
        (ADD, "Step 1, the edge case:\n" + block("def add(a, b):\n    if not a:\n        return b")),
        (replace(ADD, prompt=f"Fix this:\n{RIGHT}"), f"Your code:\n{RIGHT}"),
        (STACK, block("class Stack:\n    def __init__(self):\n        self.items = []")),
        (STACK, block("class Stack:\n    def push(self, item):\n        return self.checked(item)")),
        (SUM, MAIN.replace("int main", "int add(int, int);\nint main")),
        (replace(SUM, language=Language.BASH), block("touch sum.sh\nchmod +x sum.sh", "bash")),
        (ADD, block("function add(a, b) { return a + b; }", "javascript")),
        (SUM, block('#include <cstdio>\nint main() { puts("3"); }', "cpp")),  # it reads nothing
        (SUM, MAIN.replace("<iostream>", '"sum.h"')),
    ],
)
def test_thinking_and_a_program_that_needs_more_are_not_cut(problem: Problem, text: str) -> None:
    assert ProgramEnd(problem).cut(text + PROSE) is None


def test_an_answer_that_a_command_reads_whole_is_never_cut() -> None:
    assert ProgramEnd.of(replace(ADD, tests=None, custom=CustomTest("true"))) is None


@pytest.mark.parametrize(
    ("problem", "code"),
    [
        (replace(ADD, preamble="import math"), "def add(a, b):\n    return math.fsum([a, b])"),
        (STACK, "class Stack:\n    def push(self, item):\n        self.f = abs\n        return self.f(item)"),
        (replace(STACK, entry_point="Stack().push"), "class Stack:\n    def push(self, item):\n        return item"),
        (replace(SUM, language=Language.PYTHON, cases=(Case("", "3"),)), "print(3)"),
        (replace(SUM, language=Language.PYTHON, cases=()), "abs(3)"),
        (replace(SUM, language=Language.BASH), "#!/bin/bash\nread a b\necho $((a + b))"),
    ],
)
def test_a_program_is_complete_without_what_is_given_or_not_asked_for(problem: Problem, code: str) -> None:
    answer, ending = block(code, problem.language), ProgramEnd.of(problem)
    assert ending is not None
    assert (ending.cut(answer + PROSE), ending.program(answer), ending.program(PROSE)) == (answer, f"{code}\n", None)
