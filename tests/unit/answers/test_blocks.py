"""Which fences open and close a block, where unfenced code starts and ends, and what surrounds an answer."""

from __future__ import annotations

import pytest

from halo_forge.answers.extract import normalize, strip_reasoning
from halo_forge.answers.extract.blocks import Block, find_fences, labels, opening_indent, parse_blocks, read_block
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.types import Language

PYTHON = Language.PYTHON


def test_a_byte_order_mark_and_windows_line_ends_are_removed() -> None:
    assert normalize("\ufeffa\r\nb\r\ufeff") == "a\nb\r\ufeff"


@pytest.mark.parametrize(
    ("line", "indent"),
    [
        ("  ```", "  "),
        ("12. ```python", "    "),
        ("Here it is ```python", ""),
        ("Here it is: ```", ""),
        ("Here it is ```", None),
        ("Here it is: ```unknown", None),
        ("Put it between: ```python and the end", None),
    ],
)
def test_a_fence_after_prose_opens_a_block_only_with_a_known_tag_or_a_colon(line: str, indent: str | None) -> None:
    assert opening_indent(find_fences(line)[0]) == indent


@pytest.mark.parametrize(
    "info", ["py", "Python title", "{.python}", "language-py", "lang-py", "main.py", "py:a:b", "py,x"]
)
def test_the_usual_ways_to_name_a_language_are_understood(info: str) -> None:
    assert labels(f"```{info}\nx\n```") == [PYTHON]


@pytest.mark.parametrize(
    ("text", "blocks", "outside"),
    [
        ("A\n```python\nf()\n```\nB", [Block("f()\n", PYTHON)], "A\n\n\n\nB"),
        ("A\n```python f()```\nB", [Block("f()", PYTHON)], "A\n\n\n\nB"),
        ("```python import os\nf()\n```", [Block("import os\nf()\n", PYTHON)], "\n\n"),
        ("```python\nf()```\nB", [Block("f()", PYTHON)], "\n\n\nB"),
        ("```python\nf()\n``", [Block("f()\n", PYTHON)], "\n\n"),
        ("```python\nf(", [Block("f(", PYTHON, closed=False)], "\n\n"),
        ("````python\nf()\n```\nB", [Block("f()\n", PYTHON)], "\n\n\nB"),
        ("````python\nf()\n```\ng()\n````", [Block("f()\n```\ng()\n", PYTHON)], "\n\n"),
        ("```python\nf()\n```text\n1\n```", [Block("f()\n", PYTHON), Block("1\n", "text")], "\n\n\n\n"),
        ("f()\n```\nB", [Block("f()\n", PYTHON)], "\nB"),
        ("f()\n```\n1\n```", [Block("f()\n", None), Block("1\n", None)], "\n\n"),
        ("Here it is:\nimport os\nAnd then this:\nf()\n", [Block("import os\n", None), Block("f()\n", None)], ""),
    ],
)
def test_an_answer_is_split_into_blocks_and_the_text_outside(text: str, blocks: list[Block], outside: str) -> None:
    assert parse_blocks(text, PYTHON) == (blocks, outside)


@pytest.mark.parametrize(
    ("tag", "document", "after"),
    [
        ("text", "a\n", "Then:\n```\nb\n```\n"),
        ("text", "a\n    ```\nb ```\n", ""),
        ("text", "a\n```sh\nb\n```\nc\n", "Then:\n```\nd\n```\n"),
        ("text", "Run:\n```\nb\n```\nc\n", "Then:\n```sh\nd\n```\n"),
        ("text", "Run\n\n```\nb\n```\n", ""),
        ("text", "Run:\n", "Then this\n```sh\nb\n```\n"),
        ("text", "Run:\n", "\nThen this\n```\nb\n```\n"),
        ("markdown", "a\n```\nb c\n```\nd\n", ""),
        ("markdown", "- a\n  ```\n  b\n  ```\n", ""),
        ("markdown", "a\n", "b.txt\n```\nc\n```\n"),
        ("markdown", "a\n", "```\nc\n```\n"),
    ],
)
def test_a_document_keeps_its_own_blocks_and_no_later_one(tag: str, document: str, after: str) -> None:
    text = f"```{tag}\n{document}```\n{after}"
    extent = read_block(text, find_fences(text), 1, None)
    assert (text[: extent.end], text[extent.after :]) == (f"```{tag}\n{document}", f"\n{after}")


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("\n\nno thinking", "\n\nno thinking"),
        ("<think>a</think>\r\n\n  b", "  b"),
        ("a\n<think>\nb</think>c", "a\nc"),
        ("a</think>b</think>c", "b</think>c"),
        ("<think>a</think>```\n<think>\n```", "```\n<think>\n```"),
        ("```\na\n```\n<think>\nb", "```\na\n```\n"),
        ("```\na\n```\n</think>\n<think>\nb", None),
        ("```\na\n```\n<think> tags are removed", "```\na\n```\n<think> tags are removed"),
        ("````\n```\n<think>\nb", "````\n```\n<think>\nb"),
        ("x = (\n<think>\nb", "x = (\n<think>\nb"),
        ("<think>it's '</think>' or \"a </think> b\"</think>c", "c"),
    ],
)
def test_only_marks_outside_code_and_quotes_enclose_thinking(text: str, answer: str | None) -> None:
    assert strip_reasoning(text) == answer


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("a<|begin_of_box|>b<|end_of_box|>c", "a\nb\nc"),
        ("<|python_tag|>a<|code_start|>```\nb<|end_of_box|>\n```", "a\n```\nb\n```"),
        ("a<|begin_of_box|>f()\ng()<|end_of_box|>b", "a\n```\nf()\ng()\n```\nb"),
        ("[BEGIN] f() [DONE]\ng()", "f() "),
        ("states = [DONE]\ng()", "states = [DONE]\ng()"),
        ("f()  # <|im_end|> ends it\ng()<|im_end|>h()", "f()  # <|im_end|> ends it\ng()"),
        ("```\nf()\n```\n# a <|im_end|> b", "```\nf()\n```\n# a "),
    ],
)
def test_a_token_is_cut_out_or_ends_the_answer_or_is_code(text: str, answer: str) -> None:
    assert without_special_tokens(text, PYTHON) == answer


def test_a_line_after_a_backslash_is_code_even_if_it_reads_like_prose() -> None:
    script = "#!/bin/sh\necho \\\nThis is the whole text\n"
    assert parse_blocks(script, Language.BASH) == ([Block(script, None)], "")
