"""The trees of Markdown for the page: they lose no word, and they leave code outside of fences as it is."""

from __future__ import annotations

import re

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from halo_forge.report.html.markdown import Tree, tree_of, with_trees
from support.results.reporting import HOSTILE_MARKDOWN

PIECES = [
    "a",
    "b",
    " ",
    "\n",
    "\n\n",
    "    ",
    "*",
    "**",
    "_",
    "`",
    "```",
    "|",
    "\n|-|\n",
    "- ",
    "1. ",
    "# ",
    "\\",
    "[",
    "]: ",
]
CODE = [
    "x**2 + y**2",
    "a*b*c and __init__ and _private_",
    "src/*/*.py",
    "T *p, U* q",
    "(*p)*(*q)",
    "if x:\n    return f(*args, **keys)",
    ">>> f(1)\n2",
    r"C:\temp\*.py \_ &amp;",
    "<<<<<<< SEARCH\na\n=======\nb\n>>>>>>> REPLACE",
]


def text_of(tree: Tree) -> str:
    return "".join(node if isinstance(node, str) else text_of(node[1:]) for node in tree)


def test_a_reply_has_its_elements() -> None:
    assert tree_of("**Do** `f`\n\n2. x\n\n```py\n1 < 2\n```") == [
        ["p", ["strong", "Do"], " ", ["code", "f"]],
        ["ol", ["li", "2", ["p", "x"]]],
        ["pre", "py", "1 < 2"],
    ]


@pytest.mark.parametrize("text", [*CODE, *HOSTILE_MARKDOWN])
def test_code_links_images_and_html_stay_as_they_are(text: str) -> None:
    ((tag, *content),) = tree_of(text) or ()
    assert (tag, "".join(content)) == ("p", text)


@pytest.mark.parametrize(
    "text", ["- " * 30 + "deep", "| a |\n|---|\n| `b | c` |", "  *\n ***\n*****", "a\0b", "word " * 9999]
)
def test_a_text_that_would_lose_something_has_no_tree(text: str) -> None:
    assert tree_of(text) is None


@settings(max_examples=300)
@given(st.lists(st.sampled_from(PIECES), max_size=40).map("".join))
def test_no_word_is_lost(text: str) -> None:
    if (tree := tree_of(text)) is not None:
        assert re.findall("[ab]", text_of(tree)) == re.findall("[ab]", text)


def test_a_prompt_or_a_program_is_not_read_as_markdown() -> None:
    code = "def f():\n    pass\n# no heading"
    texts = [("solution", code), ("completion", f"{code}\n```"), ("solution", f"```\n{code}\n```")]
    content = with_trees(
        {
            "stored": {"prompt": "Write **a** program."},
            "answers": [[{"form": form, "text": text} for form, text in texts]],
        }
    )
    assert content["stored"] == {"prompt": "Write **a** program."}
    assert ["textTree" in answer for answer in content["answers"][0]] == [False, False, True]
