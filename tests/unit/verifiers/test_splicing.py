"""However an answer presents a function, the file ends up with it, and with nothing else changed."""

from __future__ import annotations

import ast
from typing import Any

import pytest

from halo_forge.answers.extract import extract_code
from halo_forge.types import Language
from halo_forge.verifiers.inside.splicing import NoFunction, splice

FILE = '''\
"""A module."""
from datetime import date
from typing import TYPE_CHECKING, overload

if TYPE_CHECKING:
    import math


def twice(function):
    return lambda *args: 2 * function(*args)


def area(side):
    return "of the module"


class Square:
    side = 3

    @overload
    def area(self, scale: int): ...

    @twice
    def area(self, scale):
        """The area."""
        raise NotImplementedError

    def other(self):
        return "other"


LATER = 9
'''
LINE = FILE.split("\n").index("    def area(self, scale):") + 1
ANSWERS = {
    "alone": "def area(self, scale):\n    return self.side ** 2 * scale",
    "indented": "    def area(self, scale):\n        return len('''\n        ''') * scale",
    "with its decorator": "    @twice\n    def area(self, scale):\n        '''Mine.'''\n        return 9 * scale",
    "only the body": "        return 9 * scale",
    "the body at the margin": "import math\nside = self.side\nreturn math.pow(side, 2) * scale",
    "after imports": "import math\n\n    def area(self, scale):\n        return math.pow(3, 2) * scale",
    "in its class": "class Square:\n    N = 9\n    def other(self): ...\n    def area(self, s): return self.N * s",
    "with a new method": "def area(self, scale):\n    return self._nine() * scale\ndef _nine(self):\n    return 9",
    "with helpers": "def area(self, s):\n    return f(s)\nT = {}\nfor n in range(3):\n    T[n] = 9 * n\nf = T.get",
    "with a constant from later": "NINE = LATER\ndef area(self, scale):\n    return NINE * scale",
    "with examples": "import absent\ndef area(self, s):\n    return 9 * s\nx = area(None, 1)\nprint(x, absent)",
    "with another date": "import datetime as date\ndef area(self, s):\n    return (8 + date.MINYEAR) * s",
    "with overloads": "def area(self, s):\n    return 9 * s\n@overload\ndef area(self, s: int): ...",
    "with lazy annotations": "from __future__ import annotations\ndef area(self, s: Absent):\n    return 9 * s",
    "the whole file": FILE.replace("raise NotImplementedError", "return 9 * scale").replace('"other"', "0"),
}


@pytest.mark.parametrize("answer", ANSWERS.values(), ids=ANSWERS.keys())
def test_the_function_works_and_the_rest_stays(answer: str) -> None:
    code = extract_code(f"Like this:\n\n```python\n{answer}\n```\nThat is all.", Language.PYTHON, "area")
    text = ast.unparse(splice(FILE, LINE, code))
    names: dict[str, Any] = {}
    exec(compile(text, "file", "exec", dont_inherit=True), names)
    square = names["Square"]()
    assert square.area(2) == 36
    assert (square.other(), names["area"](1), names["date"].__name__) == ("other", "of the module", "date")
    assert '"""The area."""' in text


def test_of_a_property_the_function_with_the_same_decorator_is_taken() -> None:
    file = "class A:\n  @property\n  def x(self):\n    'Doc.'\n    pass\n  @x.setter\n  def x(self, v):\n    pass\n"
    answer = "@property\ndef x(self):\n  return 'got'\n@x.setter\ndef x(self, v):\n  raise KeyError"
    text = ast.unparse(splice(file, 3, answer))
    assert "'got'" in text
    assert "KeyError" not in text


@pytest.mark.parametrize("margin", ["", "    "])
def test_a_body_need_not_return(margin: str) -> None:
    file = 'def push(items, item):\n    """Add it."""\n    raise NotImplementedError\n'
    assert ast.unparse(splice(file, 1, f"{margin}items.append(item)")).endswith('"""\n    items.append(item)')
    with pytest.raises(NoFunction):
        splice(file, 1, "push([], 1)")


def test_an_answer_with_another_function_has_none() -> None:
    with pytest.raises(NoFunction, match="does not define area"):
        splice(FILE, LINE, "def volume(self):\n    return 27\nprint(volume(None))")


@pytest.mark.parametrize("margin", ["", "    "])
def test_a_syntax_error_is_the_answers_own_at_any_indentation(margin: str) -> None:
    with pytest.raises(SyntaxError) as raised:
        splice(FILE, LINE, f"{margin}def area(self):\n{margin}    x = 1\n{margin}    return x +* 2\n")
    assert (raised.value.lineno, str(raised.value.text).strip()) == (3, "return x +* 2")
