"""Makes one source of the pieces of a program, which the answer may have meant as separate files.

Definitions come before their first use. Imports of the answer's own files go, and so do repeated imports where they are
an error. Nothing is added that the answer lacks.

Limits: two files can't have private names in common, and a module that is imported as an object is not rebuilt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace

from halo_forge.answers.declarations import declarations, is_instance_main
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.top_level import Kind, Part, TopLevel
from halo_forge.answers.lexer import JAVA
from halo_forge.types.languages import Language

_LOCAL_INCLUDE = re.compile(r'^[ \t]*+#[ \t]*+include[ \t]*+"(?:[^"\n]*/)?([^"/\n]+)".*\n?', re.M)
_LIBRARY_HEADER = re.compile(r"^[ \t]*+#[ \t]*+include[ \t]*+(<[\w./+-]++>)", re.M)
_ADDED_INCLUDE = re.compile(r"^#if __has_include\((<.*>)\)\n#include \1\n#endif\n", re.M)
_HEADER_TITLE = re.compile(r"^/[/*][^\w\n]*+(?i:file: *+)?([\w-]++\.h(?:pp)?)[^\w\n]*+$", re.M)  # "// stack.h"
_PACKAGE = re.compile(r"^[ \t]*+package[ \t]++([\w.]++)[ \t;]*+", re.M)
_PUBLIC = re.compile(r"^public\s+(?=(?:(?:final|abstract|sealed)\s+)*(?:class|interface|enum|record)\b)", re.M)
_STATIC_IMPORT = re.compile(r"import static ([\w.]+)\.(\w+)\.(\w+);")
_GO_IMPORT = re.compile(r'(?:(?<![\w.])(?!import\b)([\w.]++)[ \t]++)?"(?:[^"\n]*?/)?([\w.-]++)(?:/v\d++)?"')
_IMPORTED_ITEM = re.compile(r"(?<=[{,])[^{},]*?([\w$]++)\s*+(?:,|(?=\}))")  # "Read," in "use std::io::{Read, Write};"
_PHP_FILE_START = re.compile(r"\A\s*+<\?php\b|^declare ?\(strict_types ?= ?1\);|^namespace [\w\\]++;", re.M)


def link(pieces: Sequence[TopLevel], own_files: Collection[str]) -> str:
    """The source of the whole program. `own_files` are the file names that the answer has written beside its code."""
    language = pieces[0].code.language
    parts = list(_in_order_of_use(_leading_headers_first(pieces) if _LINKERS.get(language) is _link_c else pieces))
    return _LINKERS.get(language, _link_plainly)(parts, own_files).strip("\n") + "\n"


def with_includes(pieces: list[TopLevel], earlier: Sequence[TopLevel]) -> list[TopLevel]:
    """The pieces after the includes of earlier blocks. One of those may be for a library that the program avoids."""
    own = {name for piece in pieces for name in _LIBRARY_HEADER.findall(piece.code.masked)}
    names = dict.fromkeys(name for block in earlier for name in _LIBRARY_HEADER.findall(block.code.masked))
    text = "".join(f"#if __has_include({name})\n#include {name}\n#endif\n" for name in names if name not in own)
    code = pieces[0].code
    is_wanted = text and _LINKERS.get(code.language) is _link_c and not code.leaves_function
    return [TopLevel(Code(text, code.language)), *pieces] if is_wanted else pieces


def without_added_includes(program: str, answer: str) -> str:
    """The program without what `with_includes` has added to the `answer`."""
    return _ADDED_INCLUDE.sub(lambda found: found[0] if found[0] in answer else "", program)


def has_several_files(code: Code) -> bool:
    """Whether one block shows several files: two public classes of Java, or a header of C and its include."""
    if code.language is Language.JAVA:
        return len(_PUBLIC.findall(code.masked)) > 1
    included = set(_LOCAL_INCLUDE.findall(code.text)) if _LINKERS.get(code.language) is _link_c else set()
    return bool(included and included.intersection(_HEADER_TITLE.findall(code.text)))


def without_unused_imports(source: str, language: Language) -> str:
    """A linked source without the imports that only dropped code has used. In Go they would be errors."""
    if language is not Language.GO:
        return source
    used = {"_", ".", *re.findall(r"(?<![\w.])(\w++)\.", Code(source, language).masked)}
    line = re.compile(rf"^import {_GO_IMPORT.pattern}\n", re.M)
    return line.sub(lambda spec: spec[0] if (spec[1] or spec[2]) in used or "." in spec[0] else "", source)


def _leading_headers_first(pieces: Sequence[TopLevel]) -> Sequence[TopLevel]:
    """Moves the headers with which a file begins above an earlier main file, whose includes they could not rely on."""
    if not pieces[0].has_main:
        return pieces
    first_includes = (_LOCAL_INCLUDE.match(piece.code.text, _first_include(piece)) for piece in pieces)
    stems = {include[1].partition(".")[0] for include in first_includes if include}

    def is_leading_header(piece: TopLevel) -> bool:
        stands_alone = not piece.has_main and not _LOCAL_INCLUDE.search(piece.code.text)
        return stands_alone and any(part.is_type and part.names & stems for part in piece.parts)

    return sorted(pieces, key=lambda piece: not is_leading_header(piece))


def _first_include(piece: TopLevel) -> int:
    return include.start() if (include := re.search(r"^[ \t]*+#[ \t]*+include", piece.code.masked, re.M)) else 0


def _in_order_of_use(pieces: Sequence[TopLevel]) -> Iterator[Part]:
    """All parts in their order, except that a later piece moves before the first part that needs it."""
    waiting = list(pieces)
    own_names = {piece: _own_names(piece.parts) for piece in pieces}
    available: set[str] = set()

    def visit(piece: TopLevel) -> Iterator[Part]:
        waiting.remove(piece)
        for part in piece.parts:
            needed = set() if part.kind is Kind.IMPORT else (part.code.free_names | part.names) - piece.provided
            while provider := next((other for other in waiting if (own_names[other] & needed) - available), None):
                yield from visit(provider)
            available.update(part.names)
            yield part
        yield Part(Code("\n" if piece.code.text.endswith("\n") else "\n\n", piece.code.language), Kind.STATEMENT)

    while waiting:
        yield from visit(waiting[0])


def _text(parts: Sequence[Part]) -> str:
    return "".join(part.code.text for part in parts)


def _own_names(parts: Sequence[Part]) -> set[str]:
    return {name for part in parts if part.kind in (Kind.DEFINITION, Kind.DECLARATION) for name in part.names}


def _split_imports(parts: Sequence[Part]) -> tuple[list[Part], list[Part]]:
    return [part for part in parts if part.kind is Kind.IMPORT], [
        part for part in parts if part.kind is not Kind.IMPORT
    ]


def _link_plainly(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    return _text(parts)


def _link_python(parts: Sequence[Part], own_files: Collection[str]) -> str:
    def imports_own_file(part: Part) -> bool:
        module = re.match(r"\s*+from +[\w.]*?(\w++) +import\b", part.code.masked)
        return module is not None and f"{module[1]}.py" in own_files and not part.names

    return _text([part for part in parts if not imports_own_file(part)])


def _link_bash(parts: Sequence[Part], own_files: Collection[str]) -> str:
    sourced = re.compile(r'^(?:source|\.) (?:.*[/"])?([\w-]++\.sh)"?\n', re.M)
    return sourced.sub(lambda line: "" if line[1] in own_files else line[0], _text(parts))


def _link_c(parts: Sequence[Part], own_files: Collection[str]) -> str:
    own_names = {name.lower().replace("_", "") for name in _own_names(parts)}

    def unless_own(include: re.Match[str]) -> str:
        stem, _, extension = include[1].lower().replace("_", "").partition(".")
        has_class_or_guard = stem in own_names or stem + extension in own_names
        return "" if include[1] in own_files or has_class_or_guard else include[0]

    return _LOCAL_INCLUDE.sub(unless_own, _text(parts))


def _link_java(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    imports, others = _split_imports(parts)
    own_packages = set(_PACKAGE.findall(_text(imports)))
    lines = [line[0] for part in imports for line in re.finditer(r"\bimport [^;]++;", part.code.masked)]
    kept = [line for line in dict.fromkeys(lines) if line.split()[-1].rpartition(".")[0] not in own_packages]
    is_compact_file = any(map(is_instance_main, declarations(_text(others), JAVA)))  # its methods need no class
    body = _PUBLIC.sub("", _text(others) if is_compact_file else _with_methods_in_class(others))

    # Nothing can be imported from the default package, so the calls of such methods name their class.
    for static in filter(None, map(_STATIC_IMPORT.fullmatch, list(kept))):
        package, owner, method = static.groups()
        if package in own_packages:
            kept.remove(static[0])
            body = re.sub(rf"((?:[^\w\s.>\]]|\breturn)\s*+){method}\(", rf"\1{owner}.{method}(", body)
    return "\n".join([*kept, body])


def _link_csharp(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    imports, others = _split_imports(parts)
    lines = list(dict.fromkeys(part.code.masked.strip() for part in imports))
    usings = [line for line in lines if line.startswith("using")]
    # The types of file-scoped namespaces become global, and the empty namespaces keep their "using" valid.
    namespaces = [f"{line.rstrip(';')} {{}}" for line in lines if line.startswith("namespace")]
    return "\n".join([*usings, _with_methods_in_class(others), *namespaces])


def _with_methods_in_class(parts: Sequence[Part]) -> str:
    """The text of the parts, with loose methods and fields in the class that calls them, or else in the last class."""
    classes = [part for part in parts if part.is_type and "}" in part.code.masked]
    members = [part for part in parts if part.is_function or part.kind is Kind.DECLARATION]
    if not classes or not members:
        return _text(parts)

    names = _own_names(members)
    owner = next((part for part in classes if part.code.free_names & names), classes[-1])
    end = owner.code.masked.rindex("}")
    filled = f"{owner.code.text[:end]}{_text(members)}\n{owner.code.text[end:]}"
    moved = set(members)
    return "".join(filled if part is owner else part.code.text for part in parts if part not in moved)


def _link_go(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    imports, others = _split_imports(parts)
    packages = _PACKAGE.findall(_text(imports))
    own_names = _own_names(others)

    def unqualified(selector: re.Match[str]) -> str:
        return selector[2] if selector[1] in packages and selector[2] in own_names else selector[0]

    body = re.sub(r"(?<![\w.])(\w++)\.(\w++)", unqualified, _text(others))
    specs = [spec for spec in _GO_IMPORT.finditer(_text(imports)) if not ("/" in spec[0] and spec[2] in packages)]
    lines = [f"import {spec[0]}" for spec in specs]
    clause = [f"package {'main' if 'main' in packages else packages[0]}"] if packages else []
    return "\n".join([*clause, *dict.fromkeys(lines), body])


def _link_rust(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    # All definitions are now in the crate's root, so paths such as stack::new() have to lead there.
    return re.sub(r"(?m)^(?:pub )?mod (\w++);", r"use crate as \1;", _with_names_imported_once(parts))


def _link_javascript(parts: Sequence[Part], _own_files: Collection[str]) -> str:
    *earlier, last = re.split(r"(?m)^export default ", _with_names_imported_once(parts))
    return f"{''.join(earlier)}export default {last}" if earlier else last


def _link_php(parts: Sequence[Part], own_files: Collection[str]) -> str:
    kept = []
    for part in parts:
        if part.kind is not Kind.IMPORT or not any(name in part.code.text for name in own_files):
            text = re.sub(r"\?>\s*+\Z", "", _PHP_FILE_START.sub("", part.code.text))
            starts_page = text.lstrip().startswith("<")  # HTML, with PHP inside it
            kept.append(replace(part, code=Code(f"?>{text}" if starts_page else text, Language.PHP)))
    return f"<?php {_with_names_imported_once(kept)}"


def _with_names_imported_once(parts: Sequence[Part]) -> str:
    """The text of the parts, without the imports of names that the program defines, or has already imported."""
    known = _own_names(parts)

    def is_new(name: str) -> bool:
        is_known = name in known
        known.add(name)
        return not is_known

    def new_items(code: Code) -> str:
        path, brace, _ = code.masked.partition("{")
        last_name = re.search(r"(?<![\w$])([\w$]++)\s*+(?:::\s*+\Z|[;=,]|from\b)", path)
        if not brace:
            return code.text if last_name is None or "mod " in path or is_new(last_name[1]) else ""

        def if_new(item: re.Match[str]) -> str:
            return item[0] if is_new(last_name[1] if item[1] == "self" and last_name else item[1]) else ""

        before = len(known)
        default = last_name if last_name and last_name[0].endswith(",") else None  # import React, { useState }
        text = code.text if default is None or is_new(default[1]) else code.text.replace(default[0], "", 1)
        text = _IMPORTED_ITEM.sub(if_new, text)
        return text if len(known) > before or "*" in code.masked else ""

    return "".join(new_items(part.code) if part.kind is Kind.IMPORT else part.code.text for part in parts)


_LINKERS: dict[Language, Callable[[Sequence[Part], Collection[str]], str]] = {
    Language.PYTHON: _link_python,
    Language.BASH: _link_bash,
    Language.C: _link_c,
    Language.CPP: _link_c,
    Language.JAVA: _link_java,
    Language.CSHARP: _link_csharp,
    Language.GO: _link_go,
    Language.RUST: _link_rust,
    Language.JAVASCRIPT: _link_javascript,
    Language.TYPESCRIPT: _link_javascript,
    Language.PHP: _link_php,
}
