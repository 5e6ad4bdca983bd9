"""Finds the blocks of code in an answer, in fences of all usual shapes or unfenced between lines of prose.

A fence is a line with three or more backticks or tildes (its "mark"), and its tag is the word after them, such as
``python``. A fence or a line of prose inside a comment or string does not end a block. The entry point is
`parse_blocks`; `choice` then picks the program among the blocks.
"""

import re
from collections.abc import Iterator
from itertools import islice, takewhile
from typing import NamedTuple

from halo_forge.answers.extract.literals import literal_at, open_literal
from halo_forge.answers.extract.syntax import CERTAIN_CODE, LIKELY_CODE, PROSE, TEXT_TAGS
from halo_forge.answers.lexer import LEXERS, lexer_for
from halo_forge.types.languages import NAMES, Language

_MAX_FENCES = 20_000  # limits memory use on absurd input
_MAX_FENCES_IN_LITERAL = 20
_CODE_INDENT = 4  # in Markdown, a fence with this much extra indentation does not close a block
_MARKDOWN = ("markdown", "md")
_INTRODUCTION = re.compile(r"\s*|.*[:*`]\s*|[#\s]*+\S+\s*")  # a line that introduces a block: blank, "...:" or a name
_FENCE = re.compile(r"^(?P<prefix>[^\n`~]*+)(?P<mark>`{3,}|~{3,})(?P<info>[^\n]*)$", re.M)
Fence = re.Match[str]  # a line with a fence: the mark itself, and the text before and after it
_QUOTED_FENCE = re.compile(r"^ {0,3}> ?(?:`{3}|~{3})", re.M)  # > ```python
# `one line of code`, or <answer>…</answer>
_WRAPPED_ANSWER = re.compile(
    r"\s*+(?:`(?P<line>[^`\n]++)`\s*|<(?P<tag>answer|solution|response|code)>(?P<text>.*)</(?P=tag)>\s*)", re.S
)
# The examples of OpenCompass's prompt for MBPP have quotes around each program, and models copy that.
_QUOTED_PROGRAM = re.compile(r"\s*+'((?:def|import|from|lazy|class) .*)'\s*", re.S)
_LIST_ITEM = re.compile(r"[ \t]*(?:[-*+]|\d{1,3}[.)])[ \t]+")  # "- " or "1. "


class Block(NamedTuple):
    """A block of code, the language or other known tag of its fence, if any, and whether that fence is closed."""

    code: str
    tag: str | None
    closed: bool = True


class BlockExtent(NamedTuple):
    """Offsets of the end of a block's content and of the text after it, and the index of the next fence."""

    end: int
    after: int
    next_fence: int
    closed: bool = True


def strip_blank_lines(code: str) -> str:
    """The code without outer blank lines. The indentation of the first line and the end of the last one are kept."""
    if not code.strip():
        return ""
    newline = code.find("\n", len(code.rstrip()))
    return code[first_line_start(code) : newline + 1 if newline >= 0 else None]


def first_line_start(text: str) -> int:
    """The offset of the first line that is not blank."""
    return text.rfind("\n", 0, len(text) - len(text.lstrip())) + 1


def unwrap(text: str) -> str:
    """The text without anything that encloses all of it: a tag, inline backticks, quotes or markdown quote marks."""
    if _QUOTED_FENCE.search(text):
        text = re.sub(r"^ {0,3}> ?", "", text, flags=re.M)
    if whole := _WRAPPED_ANSWER.fullmatch(text):
        text = whole["line"] or whole["text"]
    elif quoted := _QUOTED_PROGRAM.fullmatch(text):
        text = quoted[1]
    return text


def parse_blocks(text: str, language: Language) -> tuple[list[Block], str]:
    """The blocks of an answer, and the text outside its fences."""
    fences = find_fences(text)
    blocks: list[Block] = []
    outside: list[str] = []
    position = i = 0  # the offset of the text that is not read yet, and the index of the next fence
    outer_fence = ""  # the long fence around an answer that is shown as markdown, with fences of its own
    code_line = _first_code_line(text, language)
    if code_line and (not fences or code_line.start() < fences[0].start()):  # code comes before any fence
        end = _end_of_block(text, fences, 0, code_line.start(), language, mark="")
        if end is None:
            return unfenced_blocks(text, language), ""
        i, position = end, fences[end].start()
        if _closes_unfenced_code(fences, end):  # the prompt opened the block
            blocks.append(Block(strip_blank_lines(text[_code_start(text, language) : position]), language))
            i, position = end + 1, fences[end].end()
        else:
            blocks += unfenced_blocks(text[:position], language)
    while i < len(fences):
        fence = fences[i]
        i += 1
        margin = opening_indent(fence)
        if margin is None or fence["mark"] == outer_fence:  # it opens no block of code
            continue
        tag, first_line = _read_info(fence, language)
        if tag in _MARKDOWN and len(fence["mark"]) > 3:
            outer_fence = fence["mark"]
            continue
        outside.append(text[position : fence.start()])
        if first_line.endswith(fence["mark"]):  # the whole block on one line
            blocks.append(Block(first_line.removesuffix(fence["mark"]).strip(), tag))
            position = fence.end()
            continue
        extent = read_block(text, fences, i, tag if isinstance(tag, Language) else language)
        body = first_line + text[fence.end() : extent.end]
        position, i = extent.after, extent.next_fence
        block = Block(strip_blank_lines(dedent(body, margin)), tag, extent.closed)
        blocks.append(_with_label_as_tag(block, language))
    outside.append(text[position:])
    return [block for block in blocks if block.code], "\n\n".join(outside)


def _with_label_as_tag(block: Block, language: Language) -> Block:
    """Read a language's name that stands alone on a block's first line as the tag of its fence."""
    first_line, _, rest = block.code.partition("\n")
    label = NAMES.get(first_line.strip().lower())
    is_command = language is Language.BASH and label is not language  # such as python3
    if label is None or is_command or block.tag not in (None, label):
        return block
    return Block(strip_blank_lines(rest), label, block.closed)


def find_fences(text: str) -> list[Fence]:
    """All lines that contain a fence mark, whether the mark opens a block, closes one or is only text."""
    return list(islice(_FENCE.finditer(text), _MAX_FENCES))


def read_block(text: str, fences: list[Fence], i: int, language: Language | None) -> BlockExtent:
    """The extent of the block that fence ``i - 1`` opens. Without a language, the block is a document or data."""
    start, mark = fences[i - 1].end(), fences[i - 1]["mark"]
    end = _closing_fence(text, fences, i, language, mark)
    if end is not None and not _known_tag(fences[end]):  # closed on a line of its own
        return BlockExtent(end=fences[end].start(), after=fences[end].end(), next_fence=end + 1)
    if language is not None and i < len(fences) and _closes_after_code(fences[i - 1], fences[i], language):
        return BlockExtent(end=fences[i].start("mark"), after=fences[i].end(), next_fence=i + 1)
    if end is not None:  # that fence has a tag, so it opens the next block
        return BlockExtent(end=fences[end].start(), after=fences[end].start(), next_fence=end)

    # The block takes the rest of the text.
    body = text[start:].rstrip()
    closed = body.endswith((mark[:3], "\n``"))  # at the end of a line of code, or too short
    content_end = start + len(body.rstrip(mark[0])) if closed else len(text)
    return BlockExtent(end=content_end, after=len(text), next_fence=len(fences), closed=closed)


def labels(text: str) -> list[Language]:
    """The languages that the fences of a text name, in their order."""
    tags = (_known_tag(fence) for fence in find_fences(text))
    return [tag for tag in tags if isinstance(tag, Language)]


def dedent(body: str, margin: str) -> str:
    """Remove the fence's indentation, unless the author did not indent the code with the fence."""
    lines = body.split("\n") if margin else []
    if not lines or not all(line.startswith(margin) or not line.strip() for line in lines):
        return body
    return "\n".join(line[len(margin) :] for line in lines)


def _known_tag(fence: Fence) -> str | None:
    """The language or the kind of text that a fence names: Python for ``py``, ``{.py}``, ``language-py`` or ``a.py``.

    A fence with a known tag opens a block. "```" and "``` Now compile it." have none, and may close one.
    """
    words = fence["info"].split(None, 1)
    word = re.split(r"[:,({]", words[0].strip("{}.").lower(), maxsplit=1)[0] if words else ""
    word = word.removeprefix("language-").removeprefix("lang-")
    tag = word.rpartition(".")[2]
    return tag if tag in TEXT_TAGS else NAMES.get(tag)


def _read_info(fence: Fence, language: Language) -> tuple[str | None, str]:
    """The tag of a block, and any code on the fence's own line."""
    info = fence["info"].strip()
    code_pattern = CERTAIN_CODE[language.info.syntax]
    if not info or code_pattern.match(info):
        return None, info
    rest = info.partition(" ")[2]
    has_code = code_pattern.match(rest) or rest.endswith(fence["mark"])  # ```python print(1)```
    return _known_tag(fence), rest if has_code else ""


def opening_indent(fence: Fence) -> str | None:
    """The indentation of a fence that opens a block; None if it does not open one."""
    if not fence["prefix"].strip():
        return fence["prefix"]
    if _LIST_ITEM.fullmatch(fence["prefix"]):
        return " " * len(fence["prefix"])
    # "Here it is: ```cpp" at the end of a line of prose opens a block, "put it between ```cpp and ```" does not.
    word_count = len(fence["info"].split())
    opens = (word_count == 1 and _known_tag(fence)) or (word_count == 0 and fence["prefix"].rstrip().endswith(":"))
    return "" if opens else None


def _closes_unfenced_code(fences: list[Fence], i: int) -> bool:
    """Whether a fence after unfenced code closes that code instead of opening a block.

    It does if it starts an odd number of consecutive fences without a tag.
    """
    untagged = list(takewhile(lambda fence: not fence["info"].strip(), fences[i:]))
    return len(untagged) % 2 == 1


def _closing_fence(text: str, fences: list[Fence], i: int, language: Language | None, mark: str) -> int | None:
    """The index of the fence that closes the block that fence ``i - 1`` opens with `mark`; None if there is none.

    A fence that is shorter than the opening one counts only if no other fence closes the block.
    """
    if language is None:
        end = _end_of_document(fences, i, mark)
    else:
        end = _end_of_block(text, fences, i, fences[i - 1].end(), language, mark)
    if len(mark) > 3 and (end is None or _known_tag(fences[end])):  # a tagged fence opens the next block
        return _closing_fence(text, fences, i, language, mark[:3])
    return end


def _end_of_document(fences: list[Fence], i: int, mark: str) -> int | None:
    """The index of the fence that closes a block of text or data. Indented or paired fences are part of its text."""
    margin = _indent(fences[i - 1])
    has_nested_blocks = _known_tag(fences[i - 1]) in _MARKDOWN
    nested_fences: list[str] = []  # the marks of the open code blocks inside the document
    for k in range(i, len(fences)):
        fence = fences[k]
        is_inline = fence["prefix"].strip() or _indent(fence) >= margin + _CODE_INDENT
        if is_inline or not fence["mark"].startswith(nested_fences[-1] if nested_fences else mark):
            continue
        if nested_fences and (not fence["info"].strip() or _is_only_text(fence, margin)):
            nested_fences.pop()  # it closes an inner block
        elif fence["info"].strip() or _opens_nested_block(fences, k):
            nested_fences.append(fence["mark"])
            has_nested_blocks = True
        elif not (has_nested_blocks and _document_continues(fences, k, margin)):
            return k
        elif _indent(fence) <= margin and k + 2 < len(fences) and not fences[k + 2]["info"].strip():
            nested_fences.append(fence["mark"])  # the next fence can close this block, and a further one the document
    return None


def _indent(fence: Fence) -> int:
    return len(fence["prefix"].expandtabs(4))


def _document_continues(fences: list[Fence], k: int, margin: int) -> bool:
    """Whether the untagged fence `k` is still inside the document, so that closing it there would truncate it.

    If `k` closed the document, the next fence would have to open a block. So `k` is inside if that one seems not to.
    """
    if k + 1 == len(fences):
        return False
    text, following = fences[k].string, fences[k + 1]
    if _indent(fences[k]) > margin:  # it belongs to an item of a list
        return True
    if following["info"].strip() or following["prefix"].strip() or following.start() == fences[k].end() + 1:
        return False
    line_before = text[text.rfind("\n", 0, following.start() - 1) + 1 : following.start()]
    has_no_content = k + 2 == len(fences) or text.startswith(("\n", following["mark"]), following.end() + 1)
    return has_no_content or not _INTRODUCTION.fullmatch(line_before)


def _opens_nested_block(fences: list[Fence], k: int) -> bool:
    """Whether a fence without a tag seems to open a block: a blank line or a colon precedes it, and text follows."""
    if len(fences) < k + 3 or fences[k + 1]["info"].strip():
        return False
    text, start, end = fences[k].string, fences[k].start(), fences[k].end()
    return text.endswith(("\n\n", ":\n"), 0, start) and text[end + 1] != "\n"


def _closes_after_code(opening: Fence, fence: Fence, language: Language) -> bool:
    """Whether `fence` closes the block of `opening` at the end of a line of code, such as after ``return x``."""
    if fence["mark"] != opening["mark"] or fence["info"].strip() or not fence["prefix"].strip():
        return False
    return literal_at(fence.string, opening.end(), fence.start("mark"), language) is None


def _end_of_block(text: str, fences: list[Fence], i: int, start: int, language: Language, mark: str) -> int | None:
    """The index of the first fence, from `i` on, that starts its line with `mark` and is not in a string or comment.

    The code begins at the offset `start`. `mark` is empty if no fence has opened it, so that any fence ends it.
    """
    margin = _indent(fences[i - 1]) if mark else 0
    for k in range(i, len(fences)):
        fence = fences[k]
        if fence.start() >= start and not fence["prefix"].strip() and fence["mark"].startswith(mark):
            after_literal = _skip_literal(text, fences, k, start, language, margin)
            if after_literal is None:
                return k
            start = after_literal
    return None


def _skip_literal(text: str, fences: list[Fence], i: int, start: int, language: Language, margin: int) -> int | None:
    """The end of the literal that contains fence ``i``; None if there is no literal.

    A literal that was left open by mistake must not swallow the rest of the answer. So a literal has to end, and the
    backtick fences in it have to form pairs, unless none of them could open or close a block at this `margin`. (Tildes
    also underline titles.)
    """
    opening = open_literal(text, start, fences[i].start(), language)
    if opening is None:
        return None
    are_paired = True
    are_all_text = True
    for k in range(i, min(i + _MAX_FENCES_IN_LITERAL, len(fences))):
        if fences[k]["mark"][0] == "`":
            are_paired = not are_paired
            are_all_text = are_all_text and _is_only_text(fences[k], margin)
            if are_paired and fences[k]["info"].strip() and not are_all_text:
                return None
        stop = fences[k + 1].start() if k + 1 < len(fences) else len(text)
        if end := lexer_for(language).end_of(opening, fences[k].end(), stop):
            # Python's strings are scanned exactly, so a block that ended at its one fence could not be valid.
            is_last_lone_fence = language is Language.PYTHON and k == i and k + 2 >= len(fences)
            return end if are_paired or are_all_text or is_last_lone_fence else None
    return None


def _is_only_text(fence: Fence, margin: int) -> bool:
    """Whether a line with a fence mark is indented, or has other words, so that it neither opens nor closes a block."""
    has_words = len(fence["info"].split()) > 1 and not _known_tag(fence)
    return has_words or _indent(fence) >= margin + _CODE_INDENT


def _first_code_line(text: str, language: Language) -> re.Match[str] | None:
    """The first line of raw code; None if there is none. The first line needs less evidence than the others."""
    syntax = language.info.syntax
    return LIKELY_CODE[syntax].match(text, first_line_start(text)) or CERTAIN_CODE[syntax].search(text)


def _prose_lines(text: str, language: Language, start: int, end: int) -> Iterator[re.Match[str]]:
    for line in PROSE[language.info.syntax].finditer(text, start, end):
        if not (line["tag"] and language is Language.PHP):  # PHP prints any markup that stands around its code
            yield line


def _code_start(text: str, language: Language) -> int | None:
    """The offset at which unfenced code starts, after any leading prose; None if there is no code."""
    syntax = language.info.syntax
    code_line = _first_code_line(text, language) or LIKELY_CODE[syntax].search(text)
    if code_line is None:
        return None
    block_start = 0
    for prose in _prose_lines(text, language, 0, code_line.start()):
        if open_literal(text, block_start, prose.start(), language):
            break
        block_start = prose.end()
    return block_start


def rejoined(blocks: list[Block], language: Language) -> list[Block]:
    """The blocks, with a source in one piece again if a fence interrupts it, as when a model continues a cut answer."""
    if len(blocks) < 2 or (lexer := LEXERS.get(language)) is None:
        return blocks

    joined: list[Block] = []
    open_braces = 0
    for block in blocks:
        depth = lexer.depth(block.code)
        if open_braces > 0 and depth == -open_braces and block.tag == joined[-1].tag:
            joined[-1] = block._replace(code=joined[-1].code + block.code)
        else:
            joined.append(block)
        open_braces = depth
    return joined


def unfenced_blocks(text: str, language: Language) -> list[Block]:
    """The blocks of unfenced code between paragraphs of prose."""
    block_start = _code_start(text, language)
    if block_start is None:
        return []
    scanned_to = block_start
    blocks = []
    for prose in _prose_lines(text, language, block_start, len(text)):
        if prose.start() < scanned_to or text.startswith("\\\n", max(0, prose.start() - 2)):
            continue  # it is inside a literal, or continues a line that ends with a backslash
        if opening := open_literal(text, scanned_to, prose.start(), language):
            scanned_to = lexer_for(language).end_of(opening, opening.end(), len(text)) or len(text)
        else:
            blocks.append(text[block_start : prose.start()])
            block_start = scanned_to = prose.end()
    blocks.append(text[block_start:])
    return [Block(strip_blank_lines(code), None) for code in blocks if looks_like_code(code, language)]


def looks_like_code(text: str, language: Language) -> bool:
    """Whether text without a tag is code.

    One line of a form that never occurs in prose is enough, or several lines of forms that are rare in prose.
    """
    syntax = language.info.syntax
    if CERTAIN_CODE[syntax].search(text):
        return True
    comment = language.info.comment
    lines = [line for line in text.split("\n") if line.strip() and not line.lstrip().startswith(comment)]
    likely_code = sum(1 for line in lines if LIKELY_CODE[syntax].match(line))
    return bool(lines) and (2 * likely_code >= len(lines) or all(LIKELY_CODE[syntax].match(lines[i]) for i in (0, -1)))
