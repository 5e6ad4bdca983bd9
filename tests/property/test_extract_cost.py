"""The work of extraction grows with the length of an answer, and not faster."""

from __future__ import annotations

import json
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import Any, cast

import pytest

from halo_forge.answers import extract, lexer
from halo_forge.answers.extract import MAX_CHARACTERS, blocks, choice, code, extract_code, literals, turn
from halo_forge.answers.extract.syntax import CERTAIN_CODE, LIKELY_CODE, NAMES, PROSE
from halo_forge.types import Language, mentions, thinking

pytestmark = pytest.mark.nightly

# One unit each; n of them in a row. Quadratic work shows as four times the cost for twice the text.
PATHOLOGICAL = {
    "backticks": "`",
    "fences": "```\n",
    "blocks": "```python\ndef f(): pass\n```\n",
    "unclosed blocks": "```cpp\nint f() {\n",
    "fences in open docstrings": '```python\n"""\n',
    "fences in open comments": "```cpp\n/*\n```\n",
    "open raw strings": 'R"a(\n```\n',
    "open heredocs": "cat <<EOF\n```\n",
    "fences in list items": "- ```python\nx=1\n",
    "fences in prose": "see: ```python\n",
    "opening tags": "<think>",
    "opening tags on lines": "<think>\n",
    "closing tags": "</think>",
    "tag pairs": "<think></think>",
    "boxes": "<|begin_of_box|>a\n",
    "closed boxes": "<|begin_of_box|>\nx = 1\ny = 2\n<|end_of_box|>",
    "programs between markers": "[BEGIN]\nx = [DONE]\n```\n",
    "short closing fences": "````python\nx = 1\n```\n",
    "markers": "</s> ",
    "ended turns": "<|im_end|> ",
    "quoted markers": "`<|im_end|>` ",
    "markers in strings": '"<|im_end|>"\n',
    "markers in comments": "# a <|im_end|> b\n// a <|im_end|> b\n",
    "versions": "```python\nimport a\ndef f(): g()\ndef g(): a\n```\n",
    "helpers": "```python\ndef g(): f()\n```\n```python\ndef f(): g()\n```\n",
    "escaped quotes": '\\"',
    "open strings": '"\\"\n',
    "blanks": " ",
    "blank lines": "\t\n",
    "lines of prose": "Here is the code you want.\n",
    "lines of prose that open comments": "The /* thing here isn't code.\n",
    "code and prose": "int x;\nHere is the code you want.\n",
    "words": "static long public a, ",
    "brackets": "f(x[",
    "lone surrogates": "\ud800\0",
}


class Counting:
    """A compiled pattern that adds up how far its searches travel."""

    def __init__(self, pattern: Any, travelled: list[int]) -> None:
        self.pattern, self.travelled = pattern, travelled

    def search(self, text: str, start: int = 0, stop: int = sys.maxsize) -> Any:
        found = self.pattern.search(text, start, stop)
        self.travelled[0] += (found.end() if found else min(stop, len(text))) - start
        return found

    def finditer(self, text: str, start: int = 0, stop: int = sys.maxsize) -> Iterator[Any]:
        for found in self.pattern.finditer(text, start, stop):
            self.travelled[0] += found.end() - start
            start = found.end()
            yield found
        self.travelled[0] += min(stop, len(text)) - start

    def __getattr__(self, name: str) -> Any:
        return getattr(self.pattern, name)


def cost(text: str, language: str, monkeypatch: pytest.MonkeyPatch) -> tuple[int, int]:
    """Calls made, and characters that searches went over."""
    travelled, calls = [0], [0]
    with monkeypatch.context() as patch:
        for table in (CERTAIN_CODE, LIKELY_CODE, NAMES, PROSE):
            for key, pattern in table.items():
                patch.setitem(table, key, cast("re.Pattern[str]", Counting(pattern, travelled)))
        lexers = {lexer.lexer_for(one) for one in Language}
        for owner in (extract, blocks, choice, code, lexer, *lexers, literals, turn, thinking, mentions):
            for name, pattern in vars(owner).copy().items():
                if isinstance(pattern, re.Pattern):
                    patch.setattr(owner, name, Counting(pattern, travelled))

        def count(_frame: object, event: str, _argument: object) -> None:
            calls[0] += event in ("call", "c_call")

        previous = sys.getprofile()
        sys.setprofile(count)
        try:
            extract_code(text, language, "f")
        finally:
            sys.setprofile(previous)
    return calls[0], travelled[0]


@pytest.mark.parametrize("length", [3000, 6000])
@pytest.mark.parametrize("prefix", ["", "int main() {\n", "```\n"])
@pytest.mark.parametrize("unit", PATHOLOGICAL)
def test_work_grows_with_the_text_and_not_faster(
    unit: str, prefix: str, length: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    for language in ("cpp", "python", "bash", "rust"):
        n = length // len(PATHOLOGICAL[unit])
        once = cost(prefix + PATHOLOGICAL[unit] * n, language, monkeypatch)
        twice = cost(prefix + PATHOLOGICAL[unit] * (2 * n), language, monkeypatch)
        assert once[1] > 0  # searches are seen at all
        assert twice[0] <= 2.5 * once[0] + 100
        assert twice[1] <= 2.5 * once[1] + 100


# One line each: a beginning, what is repeated, an end that spoils it. Where a pattern can share such a line out in
# several ways, it tries them all.
LONG_LINES = [
    ("import", " ", ""), ("class", "<", ""), ("class ", "a", ")"), ("class <", "a:", "."),
    ("fn", " ", ""), ("fn ()", " ", "x"), ("type a", "a", ""), ("public ", " ", "."),
    ("public ", "a, ", "."), ("function a", " ", ""), ("Here is the ", "a", ";"), ("x = a", ", a", ""),
    ("a", ".a", "("), ("if ", "; ", ""), ("use ", ";", "x"), ("int ", "a b ", ""), ("x(", ")", "x"),
    ("let ", "a:", ""), ('x = "', '\\"', ""), ("/*", "*", ""), ("`", "\\`", ""), ("(", "[", ""),
    ("- ", "`a`", ""), ("", "a ", ""), ("[", "a(", "x"), ("*", "a", ""), ("for a:", "a:", ""), ("sort", " a", ""),
    ("", "f(", ""), ("", "f ", "{"), ("", "() ", "="), ("{", "{a} ", ""), ("", "for ", ""),
    ("<answer>", "</answer> ", "x"), ("for a = ", "to", ""), ("if ", " then", "x"), ("<|", "a|", ""),
    ("", "<|a|>", "x"),
]  # fmt: skip
IN_A_CHILD = """
import json, resource, signal, sys
resource.setrlimit(resource.RLIMIT_AS, (2 << 30, 2 << 30))
from halo_forge.answers.extract import extract_code
language, length, limit_s = sys.argv[1], int(sys.argv[2]), float(sys.argv[3])
for begin, unit, end in json.load(sys.stdin):
    text = begin + unit * (length // len(unit)) + end
    print(ascii((begin, unit, end)), flush=True)
    for whole in (text, f"```{text}\\n```\\n"):
        signal.setitimer(signal.ITIMER_PROF, limit_s)  # of CPU time; it ends the process
        extract_code(whole, language, "f")
"""


def extract_in_child(lines: list[tuple[str, str, str]], language: str, length: int, limit_s: float = 60) -> None:
    """The limits are many times what a text takes, and a fraction of what quadratic work would."""
    words = [sys.executable, "-c", IN_A_CHILD, language, str(length), str(limit_s)]
    done = subprocess.run(words, input=json.dumps(lines), stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, (language, done.stdout.splitlines()[-1:])


@pytest.mark.parametrize(("length", "limit_s"), [(100_000, 5), (400_000, 60)])
@pytest.mark.parametrize("language", ["cpp", "python", "bash"])
def test_long_lines_are_no_trouble(language: str, length: int, limit_s: float) -> None:
    extract_in_child(LONG_LINES, language, length, limit_s)


def test_many_names_are_no_trouble() -> None:
    """Each of many blocks is asked for each of many names that the last one lacks."""
    blocks = "".join(f"```python\ndef a{i}(): a{i - 1}()\ndef f(): pass\n```\n" for i in range(9000))
    calls = " ".join(f"b{i}()" for i in range(200_000))
    extract_in_child([(f"{blocks}```python\ndef f():\n  ", calls, "\n```\n")], "python", len(calls))


def test_long_texts_are_no_trouble() -> None:
    extract_in_child([("", unit, "") for unit in PATHOLOGICAL.values()], "cpp", MAX_CHARACTERS // 64, limit_s=5)


@pytest.mark.parametrize("unit", PATHOLOGICAL)
def test_megabytes_are_no_trouble(unit: str) -> None:
    extract_in_child([("", PATHOLOGICAL[unit], "")], "cpp", MAX_CHARACTERS // 4)
