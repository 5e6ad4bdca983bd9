"""Splits a source into declarations, and finds the names that each defines and the other declarations that it needs.

This decides which parts of an answer are needed. It works line by line and without a grammar: a
declaration ends at the end of a line where no bracket is open. When in doubt, an identifier counts as the use of a
name, because an unnecessary declaration does less harm than a missing one.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from halo_forge.answers.lexer import Lexer

INCLUDE = "#include"  # the name given to directives and `using namespace`, which define no name themselves
_MAX_HEAD_CHARS = 1000  # anything longer is data, not the head of a declaration
_MAX_SPLIT_CHARS = 200_000  # the rest of a longer text is not split
_BRACKET_OR_NEWLINE = re.compile(r"[{}()\[\]\n]")
_IDENTIFIER = re.compile(r"[^\W\d][\w$]*|\$[\w$]*")
# The start of a line that continues the previous one: ".map(f)", "else {".
_CONTINUATION = re.compile(r"\s*(?:[{.?:+*/%&|=,<>)-]|(?:else|catch|finally|while)\b)")
# @Override, #[derive(Debug)], [Serializable]
_ATTRIBUTES = re.compile(r"@[\w.]+(?:\s*\((?:[^()]|\([^()]*\))*+\))?|#!?\[[^\]]*\]|\A\s*(?:\[+[^\]]*\]+\s*)+")
_GENERIC = re.compile(r"<[^<>;(){}]*>")  # <K, V>
_KEYWORDS = (
    r"(?:(?:fn|func|function|class|struct|enum|union|interface|trait|type|mod|record|namespace|const|let|var|static"
    r"|macro_rules)\b[\s!*]*)+"
)
_KEYWORD = re.compile(rf"{_KEYWORDS}(?:(?:mut|ref)\s+)?([\w$]+)")  # fn add, static mut COUNT
_GROUP = re.compile(r"\s*(?:export\s+)?(?:const|let|var|type|static)\s*[({\[]")  # const ( in Go, const { in JavaScript
_NAME_IN_GROUP = re.compile(r"[\n({\[,;:]\s*([\w$]+)")  # each name in such a group
_GO_METHOD = re.compile(r"\bfunc\s*\(\s*(?:\w+\s+)?\**\s*(\w+)[^)]*\)\s*(\w+)")  # func (s *Stack) Push
_IMPORTED_NAME = re.compile(r"(\w+)\s*(?=[,;}])")  # HashMap and HashSet in "use std::collections::{HashMap, HashSet};"
_ASSIGNMENT = re.compile(r"\s*([\w$]+)[\w$.\[\]]*\s*=(?!=)")  # table[0] = 1
# The head of a method in a JavaScript class, up to its body: "static async load(path)".
_JS_METHOD = re.compile(
    r"\s*(?:(?:static|async|public|private|protected|get|set)\s+)*[*#]?"
    r"(?!(?:if|for|while|switch|function|func|fn)\b)([\w$]+)\s*\([^{]*\)\s*(?::[^{=]*)?\Z"
)
_STATEMENT_START = re.compile(r"\s*(?:(?:if|for|while|switch|try|do)\b|[\w$.]+\s*\()")  # if …, console.log(
# The head of a type: "struct Node"
_TYPE = re.compile(r"\b(?:class|struct|interface|enum|record|union|namespace|delegate)\s+(?:class\s+)?(\w+)")
_QUALIFIED_NAME = re.compile(r"(\w+)\s*::\s*~?\w+\s*\Z")  # Stack::push
_VARIABLE = re.compile(r"(\w+)(?:\s*\[[^\]]*\])*\s*(?=[,;:]|\Z)")  # a and b in "int a[3], b;"


@dataclass(frozen=True, slots=True)
class Declaration:
    """A function, type, constant, import or directive; in a script also a statement, which may define no name.

    Attributes:
        start: its position in the source.
        text: its full text, with the comments before it.
        head: its code up to the body.
        names: the names by which other declarations refer to it.
        key: identifies it; a program can't have two declarations with the same key.
        is_complete: it is not cut off by the end of the source.
    """

    start: int
    text: str
    head: str
    names: frozenset[str]
    key: str
    is_complete: bool


def identifiers(text: str, lexer: Lexer) -> set[str]:
    """All identifiers in the code of a text, ignoring comments and plain strings."""
    return set(_IDENTIFIER.findall(lexer.mask_literals(text, keep_templates=True)))


def declarations(text: str, lexer: Lexer) -> list[Declaration]:
    """The top-level declarations in `text`, without those nested in them."""
    masked = lexer.mask_literals(text)
    found = []
    for start, end, is_complete in _declaration_spans(masked, lexer):
        code = masked[start:end]
        head = _ATTRIBUTES.sub(" ", code[:_MAX_HEAD_CHARS]).partition("{")[0]
        names, key = _names_after_type(head, code) if lexer.type_before_name else _names_after_keyword(head, code)
        found.append(Declaration(start, text[start:end], head, frozenset(names), key, is_complete))
    return found


def _declaration_spans(code: str, lexer: Lexer) -> Iterator[tuple[int, int, bool]]:
    """The start and the end of each declaration, and whether it is complete."""
    start = line_start = depth = 0
    for mark in _BRACKET_OR_NEWLINE.finditer(code):
        if start > _MAX_SPLIT_CHARS:  # no useful answer is that long, so the rest is not split
            break
        if mark[0] != "\n":
            depth += 1 if mark[0] in "{([" else -1
            continue
        line = code[line_start : mark.start()].strip()
        line_start = mark.end()
        if depth > 0 or not line:
            continue
        if line.startswith("#") and not line.startswith(("#[", "#!")):  # a C directive, not a Rust attribute
            ends_declaration = not line.endswith("\\")
        elif lexer.newline_ends:  # Go and JavaScript: unless the expression continues on the next line
            ends_declaration = (
                line[-1] not in ",=+-*/&|?:.(<"
                and not line.endswith("=>")
                and not _CONTINUATION.match(code, line_start)
            )
        else:
            ends_declaration = line[-1] in "};"
        if ends_declaration:
            yield start, line_start, True
            start, depth = line_start, 0
    if code[start:].strip():
        is_terminated = lexer.newline_ends or code.rstrip()[-1] in "};"
        yield start, len(code), start <= _MAX_SPLIT_CHARS and depth <= 0 and is_terminated


def dependencies(available: Iterable[Declaration], lexer: Lexer, used: set[str], defined: set[str]) -> set[Declaration]:
    """The declarations that the names in `used` refer to, directly or through other declarations.

    Declarations whose key is in `defined` already exist elsewhere, and are left out.
    """
    by_name: dict[str, list[Declaration]] = {}
    defined = set(defined)
    for declaration in available:
        if declaration.is_complete and declaration.key not in defined:
            defined.add(declaration.key)
            for name in declaration.names:
                by_name.setdefault(name, []).append(declaration)
    kept: set[Declaration] = set()
    pending = list(used)
    while pending:
        for declaration in by_name.pop(pending.pop(), ()):
            if declaration not in kept:
                kept.add(declaration)
                pending += identifiers(declaration.text, lexer)
    if kept:  # no name refers to a directive, but any kept declaration may need it
        kept.update(by_name.get(INCLUDE, ()))
    return kept


def is_main(declaration: Declaration) -> bool:
    """Whether a declaration is a ``main`` function. An answer's own ``main`` is never run."""
    return declaration.key == "main" or declaration.key.startswith(("main(", "Main("))


def is_instance_main(declaration: Declaration) -> bool:
    """Whether it is a ``main`` of Java that is not static. Outside a class, that marks a compact source file."""
    return is_main(declaration) and "static" not in declaration.head.split()


def remove_declarations(text: str, lexer: Lexer, is_removed: Callable[[Declaration], bool]) -> str:
    """`text` without the declarations for which `is_removed` is true. Line numbers do not change."""
    for removed in reversed(list(filter(is_removed, declarations(text, lexer)))):
        text = text[: removed.start] + "\n" * removed.text.count("\n") + text[removed.start + len(removed.text) :]
    return text


def _names_after_keyword(head: str, text: str) -> tuple[set[str], str]:
    """The names that a declaration defines, and a key that identifies it, for syntax such as ``fn name``."""
    if method := _GO_METHOD.search(head):  # func (s *Stack) Push: needed whenever Stack is
        return {method[1]}, f"{method[1]}.{method[2]}"
    if re.match(r"\s*(?:unsafe\s+)?impl\b", head):  # impl Display for Stack: needed whenever Stack is
        plain = _without_generics(head).partition(" where ")[0]
        return set(_IDENTIFIER.findall(plain)[-1:]), " ".join(head.split())
    if re.match(r"\s*(?:pub\s+)?use\b", head):  # use std::collections::HashMap;
        names = _IMPORTED_NAME.findall(text)
    elif _GROUP.match(text) and not _KEYWORD.search(head.partition("=")[0]):  # const ( a = 1; b = 2 )
        is_destructuring = "(" not in head  # const { a, b } = …
        names = _NAME_IN_GROUP.findall(text.partition("}")[0] if is_destructuring else text)
    elif re.match(r"\s*(?:thread_local|lazy_static)\b", head):  # lazy_static! { static ref TABLE: … }
        names = re.findall(r"\bstatic\s+(?:ref\s+)?(\w+)", text)
    elif (member := _JS_METHOD.match(head)) and "{" in text and head.count("(") == head.count(")"):  # load(path) {
        return {member[1]}, f".{member[1]}"
    elif (keyword := _KEYWORD.search(head)) and not _STATEMENT_START.match(head):  # fn add, const LIMIT
        names = [keyword[1]]
    elif assignment := _ASSIGNMENT.match(head):  # table[0] = 1: needed whenever table is
        return {assignment[1]}, head
    else:  # a statement, such as console.log(1)
        names = []
    return set(names), " ".join(sorted(set(names)))


def _names_after_type(head: str, text: str) -> tuple[set[str], str]:
    """The names that a declaration defines, and a key that identifies it, for syntax such as ``int name``."""
    if directive := re.match(r"\s*#\s*(\w+)\s*(\w*)", text):  # #define LIMIT 10, #include <map>
        return ({directive[2]}, directive[2]) if directive[1] == "define" else ({INCLUDE}, text.strip())
    if re.match(r"\s*using\s+namespace\b", head):
        return {INCLUDE}, head.strip()
    head = _without_generics(head)
    before_parameters, bracket, parameters = head.partition("(")
    if "operator" in before_parameters:  # bool operator<(const Point& a, const Point& b): needed whenever Point is
        return set(re.findall(r"(\w+)\s*&", parameters)), "".join(head.split())
    if bracket and "=" not in before_parameters:  # a function, as opposed to "int n = f(1);"
        parameter_list = parameters.rpartition(")")[0].split(",")
        types = ",".join("".join(_IDENTIFIER.findall(parameter)[:-1]) for parameter in parameter_list)
        name = (_IDENTIFIER.findall(before_parameters) or [""])[-1]
        member_of = _QUALIFIED_NAME.search(before_parameters)  # Stack::push is needed whenever Stack is
        prototype_mark = "" if "{" in text or "=>" in text else ";"  # a prototype and its definition may both occur
        function_name = "".join(before_parameters.split()[-1:])
        return {member_of[1] if member_of else name}, f"{function_name}({types}){prototype_mark}"  # "add(int,int)"

    # What is left is a type or a variable.
    type_match = _TYPE.search(before_parameters)
    names: set[str] = set()
    if "{" in text and "=" not in before_parameters:  # names may follow a body: "typedef struct { … } Point;"
        after_body = text.rpartition("}")[2][:_MAX_HEAD_CHARS]
        names.update(_VARIABLE.findall(after_body.partition(";")[0]))
    if type_match is not None:
        names.add(type_match[1])
    elif not names:  # int table[10] = …;
        names.update(_VARIABLE.findall(before_parameters.partition("=")[0]))
    return names, " ".join(sorted(names))


def _without_generics(head: str) -> str:
    for _ in range(4):  # each pass removes one level of nesting
        head = _GENERIC.sub(" ", head)
    return head
