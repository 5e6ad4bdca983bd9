"""Parses Markdown with markdown-it-py into a tree of texts, from which ``app/markdown.js`` builds elements.

No HTML is ever produced. The rules for HTML, links and images are off, so these remain literal text. So do backslashes,
entities, ``>>>``, every ``_`` and every single ``*``, because models write much code outside of code fences.

Only a model's replies are parsed. A prompt is shown as the model got it, since nothing says that it is Markdown.
"""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator, Sequence
from typing import Any

from markdown_it import MarkdownIt
from markdown_it.token import Token

from halo_forge._util.truncate import CUT
from halo_forge.types import JSONObject

Tree = list[Any]
"""Nodes, each a text or ``[tag, *nodes]``: ``a **b**`` is ``[["p", "a ", ["strong", "b"]]]``.

The first child of ``pre`` is its language. The first child of ``li`` is its number, or an empty string.
"""

_LONGEST_TEXT = 30_000  # characters; this bounds the time that a hostile text can take
_MAX_NESTING = 20
_STARS_ONLY = re.compile(
    r"^[ \t]*\*[* \t\r]*$", re.MULTILINE
)  # a line of a drawing, which Markdown reads as a rule or a list
_RULES = ("table", "code", "fence", "hr", "list", "heading", "backticks", "emphasis")
_PARSER = MarkdownIt("zero", {"maxNesting": _MAX_NESTING}).enable(_RULES)


def with_trees(content: JSONObject) -> JSONObject:
    """Add a parsed tree for each reply in a problem's content from `packing`: ``textTree`` for ``text``."""
    return {**content, "answers": [[_answer(answer) for answer in column] for column in content["answers"]]}


def _answer(answer: JSONObject) -> JSONObject:
    answer = _add_trees(answer, "reasoning")
    if (episode := answer.get("episode")) is not None:
        steps = [_add_trees(step, "text", "reasoning") for step in episode["steps"]]
        return {**answer, "episode": {**episode, "steps": steps}}
    if "later" in answer:
        answer = {**answer, "later": [_answer(later) for later in answer["later"]]}
    # Without a fence, the whole answer is the program.
    return _add_trees(answer, "text") if answer["form"] == "solution" and "```" in answer["text"] else answer


def _add_trees(fields: JSONObject, *keys: str) -> JSONObject:
    trees = {f"{key}Tree": tree for key in keys if fields.get(key) and (tree := tree_of(fields[key])) is not None}
    return {**fields, **trees}


@functools.lru_cache(1024)  # cached, because a served page repeatedly requests a growing episode
def tree_of(text: str) -> Tree | None:
    """Parse a text; ``None`` if parsing would lose some of it, in which case it is shown as plain text."""
    if len(text) > _LONGEST_TEXT or text.endswith(CUT) or "\0" in text:
        return None
    tokens = list(_flat(_PARSER.parse(text)))
    is_too_deep = any(token.level >= _MAX_NESTING - 1 for token in tokens)  # the parser has stopped there
    has_drawing = _STARS_ONLY.search(text) is not None and any(map(_is_made_of_stars, tokens))
    return None if is_too_deep or has_drawing or _has_uneven_rows(text, tokens) else _tree(tokens)


def _is_made_of_stars(token: Token) -> bool:
    return token.type in ("hr", "bullet_list_open") and token.markup.startswith("*")


def _flat(tokens: Sequence[Token]) -> Iterator[Token]:
    for token in tokens:
        yield from (token.children or ()) if token.type == "inline" else (token,)


def _has_uneven_rows(text: str, tokens: Sequence[Token]) -> bool:
    """Whether a table's rows differ from its head, as after ``a | b`` in code. Markdown drops the surplus cells."""
    lines = text.replace("\r\n", "\n").replace("\r", "\n").split("\n")
    unread = 0  # cells in the row's source line that the parser has not yet produced
    for token in tokens:
        if token.type == "tr_open" and token.map:
            unread = lines[token.map[0]].replace("\\|", "_").strip().removeprefix("|").removesuffix("|").count("|") + 1
        elif token.type in ("th_open", "td_open"):
            unread -= 1
        elif token.type == "tr_close" and unread:
            return True
    return False


def _tree(tokens: Sequence[Token]) -> Tree:
    root: Tree = []
    parents = [root]
    for token in tokens:
        parent = parents[-1]
        if token.nesting == 1:  # an opening tag; -1 is a closing one
            parents.append(_open_node(token, parent))
        elif token.nesting == -1:
            if parents.pop() is parents[-1]:  # `_open_node` kept the opening mark as text
                parent.append(token.markup)
        elif token.type in ("fence", "code_block"):
            parent.append(["pre", token.info.strip(), token.content.removesuffix("\n")])
        elif token.tag:  # inline code, or a rule
            parent.append([token.tag, token.content])
        elif token.content:
            parent.append(token.content)
    return root


def _open_node(token: Token, parent: Tree) -> Tree:
    """Open a node for the content of `token`. If its ``*`` or ``_`` is code and not emphasis, return `parent`."""
    if token.tag in ("em", "strong"):
        before = parent[-1] if len(parent) > 1 else ""  # parent[0] is its tag
        follows_operand = isinstance(before, str) and (before[-1:].isalnum() or before.endswith((")", "]", "/", ".")))
        if follows_operand or token.markup != "**":  # as in x**2 + y**2, (*p)*(*q) and __init__
            parent.append(token.markup)
            return parent
    node = [token.tag, token.info] if token.tag == "li" else [token.tag]
    parent.append(node)
    return node
