"""Finds the definitions in a source file, with their signatures and without their bodies.

It works on lines and their indentation, without a grammar, so it expects code that is formatted in the usual way.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from halo_forge.from_repo.commits.change import language_of
from halo_forge.languages import Language
from halo_forge.verifiers.joining import braces
from halo_forge.verifiers.joining.braces import Lexer

WORD = re.compile(r"[^\W\d]\w*")
_NOTHING = "(?!)"
_LINE = re.compile(r"^([ \t]*+)(\S.*)", re.M)
_CONTINUES = re.compile(r"[(){}\]>]|where\b")  # a line that belongs to the definition above it
_DECORATOR = re.compile(r"@|#\[derive\b")
_SIGNATURE_MARK = re.compile(r"\b(?:interface|struct)\{\}|->|=>|[=!<>]=|[()\[\]{}<>=;:\n]")
_FUNCTION_VALUE = re.compile(r"\s*(?:async\b\s*)?(?:function\b|<|\((?:[^()]|\([^()]*\))*\)\s*(?::|=>))")
_ALIAS = re.compile(r"(?:(?:export|pub)\s+)?type\s")


@dataclass(frozen=True, slots=True)
class Definition:
    """A name that a file defines or passes on.

    Attributes:
        signature: its text up to its body or its value, as it is indented in the file.
        owner: the signature of the class, type or block that it is a member of; empty at the top level.
        is_import: whether it is defined elsewhere. The signature is then the whole statement.
    """

    name: str
    signature: str
    owner: str
    is_public: bool
    is_import: bool = False

    @property
    def key(self) -> tuple[str, str, str]:
        """Equal for two definitions that callers cannot tell apart."""
        signature = "" if self.is_import else self.signature
        return self.name, re.sub(r"[\s,]", "", signature), "".join(self.owner.rpartition("\n")[2].split())


@dataclass(frozen=True, slots=True)
class Syntax:
    """The patterns for the lines of one language. The first group that matches is the name.

    Attributes:
        definition: a definition, at the top level or as a member.
        container: a line whose indented lines are members.
        private: a definition that code outside the project should not use. It is matched against ``NAME OWNER``,
            followed by the definition on a second line.
        member: a further form that only members have.
        attribute: a line of a function's body that defines a member.
        imports: the start of a statement that makes the names after it available.
        condition: a line whose indented lines are still at its own level.
    """

    lexer: Lexer
    definition: str
    container: str
    private: str
    member: str = _NOTHING
    attribute: str = _NOTHING
    imports: str = _NOTHING
    condition: str = _NOTHING


_PYTHON_STRINGS = (r"#[^\n]*", r'"""(?:[^\\]|\\.)*?"""', r"'''(?:[^\\]|\\.)*?'''", r'"(?:[^"\\\n]|\\.)*"')
_PYTHON = Syntax(
    Lexer(*_PYTHON_STRINGS, r"'(?:[^'\\\n]|\\.)*'"),
    definition=r"(?:async\s+)?(?:def|class)\s+(\w+)|(\w+)\s*(?::\s*\S|=(?!=))",
    container=r"class\b",
    private=r"_(?!_\w+__ )",
    attribute=r"self\.(\w+)\s*(?::[^=]+)?=(?!=)",
    imports=r"from\s+\S+\s+import\b",
    condition=r"(?:if|elif|else|try|except)\b",
)
_GO = Syntax(
    braces.GO,
    definition=r"func\s*(?:\([^)]*\)\s*)?(\w+)|(?:type|var|const)\s+(\w+)",
    container=r"(?:type|var|const)\s*\(|.*\b(?:struct|interface)\s*\{\s*$",
    private=r"[^A-Z]",
    member=r"(\w+)",
)
_RUST_PREFIX = r"(?:(?:pub(?:\([^)]*\))?|const|async|unsafe|extern|default)\s+)*"
_RUST = Syntax(
    braces.VALID_RUST,
    definition=rf"{_RUST_PREFIX}(?:fn|struct|enum|union|trait|type|const|static(?: mut)?|macro_rules!)\s+(\w+)"
    r"|impl\b.*\bfor\s+&?(\w+)",
    container=rf"{_RUST_PREFIX}(?:struct|enum|union|trait|impl|mod)\b",
    private=r"(?!.*\b(?:enum|trait|for)\b).*\n(?!pub\s|impl\b|macro_rules)",
    member=r"(?:pub(?:\([^)]*\))?\s+)?(\w+)\s*(?:[:({,=]|$)",
    imports=r"(?:pub(?:\([^)]*\))?\s+)?use\b",
)
_JS_PREFIX = r"(?:(?:export|default|declare|abstract|async)\s+)*"
_JAVASCRIPT = Syntax(
    braces.JAVASCRIPT,
    definition=rf"{_JS_PREFIX}(?:function\b\s*\*?|(?:class|interface|(?:const\s+)?enum|type|const|let|var)\s)\s*(\w+)"
    r"|(?:module\.)?exports\.(\w+)\s*=|\w+\.prototype\.(\w+)\s*=",
    container=rf"{_JS_PREFIX}(?:class|interface|(?:const\s+)?enum|namespace|type)\b",
    private=r"_|.*\n(?:#|private\b|protected\b)",
    member=r"(?:(?:static|async|get|set|public|private|protected|readonly|override)\s+)*[*#]?(\w+)\s*[?!(<:=,;]",
    attribute=r"this\.(\w+)\s*=(?!=)",
    imports=r"export\s+(?:type\s+)?(?=[{*])|module\.exports\s*=\s*(?=\{[\w\s,]*(?:\}|$))",
)
_TYPE_KEYWORD = r"(?:\w+\s+)*(?:class|interface|enum|record|struct|namespace|trait)\s+"
_C_FAMILY = Syntax(
    braces.JAVA,
    definition=rf"{_TYPE_KEYWORD}(\w+)|(?:[\w:<>\[\],.?]+[\s*&]+)+?\$?(\w+)\s*[(=;{{]|#\s*define\s+(\w+)",
    container=_TYPE_KEYWORD,
    private=r".*\n.*\bprivate\b",
    condition=r"(?:public|private|protected):",
)
SYNTAXES: Mapping[Language | None, Syntax] = {
    Language.PYTHON: _PYTHON,
    Language.GO: _GO,
    Language.RUST: _RUST,
    Language.JAVASCRIPT: _JAVASCRIPT,
    Language.TYPESCRIPT: _JAVASCRIPT,
    **dict.fromkeys((Language.C, Language.CPP, Language.CSHARP, Language.JAVA, Language.PHP), _C_FAMILY),
}


class _Block(NamedTuple):
    """A line whose indented lines are being read. They are members of `owner`, or else they are a body."""

    indent: int
    owner: str
    is_body: bool


def definitions(path: str, text: str) -> Iterator[Definition]:
    """The definitions of a file, apart from local ones. There are none if its language is unknown."""
    if (syntax := SYNTAXES.get(language_of(path))) is None:
        return
    code = syntax.lexer.mask_literals(text)
    blocks = [_Block(-1, "", is_body=False)]
    decorators = ""
    position = 0
    while (line := _LINE.search(code, position)) is not None:
        position = line.end()
        indent, statement = len(line[1]), line[2]
        if _CONTINUES.match(statement):
            continue
        while blocks[-1].indent >= indent:
            blocks.pop()
        _, owner, is_body = blocks[-1]
        if not is_body and re.match(syntax.condition, statement):
            continue
        if not is_body and _DECORATOR.match(statement):
            decorators += f"{text[line.start() : line.end()].rstrip()}\n"
            blocks.append(_Block(indent, owner, is_body=True))
            continue
        if not is_body and (start := re.match(syntax.imports, statement)):
            position = _statement_end(code, line.start(2))
            names = WORD.findall(code, line.start(2) + start.end(), position)
            whole = text[line.start() : position].rstrip()
            yield from (Definition(name, whole, owner, is_public=True, is_import=True) for name in names)
            continue
        name = _defined_name(syntax, statement, blocks[-1])
        is_container = not is_body and re.match(syntax.container, statement) is not None
        signature = ""
        if name is not None or is_container:
            end = line.end() if name is None else _signature_end(code, line.start(2), syntax)
            signature = decorators + text[line.start() : end].rstrip(" \t\r\n{")
            position = max(position, end)
        if name is not None:
            about = f"{name} {' '.join(owner.split())}\n{statement}"
            yield Definition(name, signature, owner, is_public=re.match(syntax.private, about) is None)
        blocks.append(_Block(indent, signature if is_container else owner, is_body=not is_container))
        decorators = ""


def _defined_name(syntax: Syntax, statement: str, block: _Block) -> str | None:
    if block.is_body:
        found = re.match(syntax.attribute, statement)
    else:
        found = re.match(syntax.definition, statement) or (re.match(syntax.member, statement) if block.owner else None)
    return None if found is None else next(filter(None, found.groups()))


def _statement_end(code: str, start: int) -> int:
    """The first end of a line at which all brackets are closed."""
    depth = 0
    for mark in _SIGNATURE_MARK.finditer(code, start):
        depth += (mark[0] in "([{") - (mark[0] in ")]}")
        if mark[0] == "\n" and depth <= 0:
            return mark.start()
    return len(code)


def _signature_end(code: str, start: int, syntax: Syntax) -> int:
    """Where the body or the value of a definition starts."""
    ends = {"{", "=", ";", "\n"}
    if _ALIAS.match(code, start):
        ends.remove("=")  # an alias has no value to hide
    if syntax is _C_FAMILY:
        ends.add("=>")  # a body in C#
    if syntax is _PYTHON and re.match(r"(?:async|def|class)\s", code[start : start + 6]):
        ends.add(":")
    depth = angles = 0
    for mark in _SIGNATURE_MARK.finditer(code, start):
        is_default_type = mark[0] == "=" and angles > 0
        if depth == 0 and mark[0] in ends and not is_default_type:
            if mark[0] != "=" or syntax is not _JAVASCRIPT or not _FUNCTION_VALUE.match(code, mark.end()):
                return mark.start()
            ends.add("=>")  # the value is a function, whose parameters belong to the signature
        depth += (mark[0] in "([{") - (mark[0] in ")]}")
        angles += (mark[0] == "<") - (mark[0] == ">") if depth == 0 else 0
    return len(code)
