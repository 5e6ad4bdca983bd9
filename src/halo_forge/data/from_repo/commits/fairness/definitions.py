"""Lists the definitions in a source file with tree-sitter, with their signatures and without their bodies.

`disclosure` uses them to tell an agent about the new functions and types that the hidden tests need.
"""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pkgutil import resolve_name
from typing import TYPE_CHECKING

from halo_forge.data.from_repo.commits.change import language_of
from halo_forge.types.languages import Language

if TYPE_CHECKING:
    from tree_sitter import Node

WORD = re.compile(r"[^\W\d]\w*")
_NEVER_MATCHES = "(?!)"
_FUNCTION_VALUES = ("arrow_function", "function_expression", "function", "generator_function")
_VALUE_FIELDS = ("body", "value", "right", "default_value", "accessors")
_ENDS_A_SIGNATURE = ("field_initializer_list", "initializer_list", "block")
_DECORATORS = ("decorator", "attribute_item")
# LIB_API in "class LIB_API Parser" and in "LIB_API int parse();"
_MACRO_BEFORE_A_DEFINITION = re.compile(rb"(?:(?<=^class )|(?<=^struct )|^[ \t]*)[A-Z]+_[A-Z_]+(?=\s+[A-Za-z])", re.M)
_HOLDS_NAME = re.compile(r"declarator$|^variable_(?:declaration|name)$|^(?:property|const)_element$|^name$")
_COMMENT_AT_END = re.compile(r"(?:\n\s*(?:#|//) .*)+\Z")  # whole lines of comment at the end of a text
_MAX_DEPTH = 100  # in the syntax tree; generated code can nest without limit


@dataclass(frozen=True, slots=True)
class Definition:
    """A name that a file defines or re-exports.

    Attributes:
        signature: its text up to its body or its value.
        owners: the definitions that it is a member of, outermost first.
        is_type: whether it has members.
        is_import: whether it is defined elsewhere. The signature is then the whole statement.
    """

    name: str
    signature: str
    owners: tuple[Definition, ...]
    is_public: bool
    is_type: bool = False
    is_import: bool = False

    @property
    def key(self) -> tuple[str, ...]:
        """A key that is equal for two definitions if callers cannot tell them apart."""
        signature = "" if self.is_import else self.signature
        return self.name, re.sub(r"[\s,]", "", signature), *(owner.name for owner in self.owners)


@dataclass(frozen=True, slots=True)
class Grammar:
    """How to read one language's tree-sitter grammar. All fields but `package` are regular expressions.

    Attributes:
        package: ``MODULE:FUNCTION`` of the function that returns the grammar's language.
        definitions: matches the types of the nodes that define a name.
        types: matches the types of the nodes that have members, such as classes.
        wrappers: matches the types of parent nodes whose start belongs to the signature, such as ``export``.
        private: matches the text ``NAME OWNER``, with the signature on a second line, if the definition is private.
        attribute: finds the attributes that a method's body assigns, such as ``self.x = …``.
        imports: matches the start of a statement that imports or re-exports the names after it.
    """

    package: str
    definitions: str
    types: str
    private: str
    wrappers: str = _NEVER_MATCHES
    attribute: str = _NEVER_MATCHES
    imports: str = _NEVER_MATCHES


_JAVASCRIPT = Grammar(
    "tree_sitter_javascript:language",
    definitions=r"(?:generator_)?function_(?:declaration|signature)|variable_declarator|type_alias_declaration"
    r"|(?:abstract_)?method_(?:definition|signature)|(?:public_)?field_definition|property_(?:signature|identifier)"
    r"|enum_assignment|assignment_expression",
    types=r"(?:abstract_)?class_declaration|(?:interface|enum)_declaration|internal_module",
    wrappers=r"export_statement|(?:lexical|variable|ambient)_declaration",
    private=r"_|.*\n(?:static )?(?:#|private\b|protected\b)",  # _a, #a, private a
    attribute=r"(?m)^\s*(this\.(\w+))\s*=(?!=)",
    imports=r"export\s+(?:type\s+)?(?=[{*])|module\.exports\s*=\s*(?=\{[\w\s,]*\})",
)
_JAVA = Grammar(
    "tree_sitter_java:language",
    definitions=r"(?:method|constructor|field|constant|const|property|enum_member|annotation_type_element)_declaration"
    r"|enum_(?:constant|case)|function_definition",
    types=r"(?:class|interface|enum|record|struct|trait|namespace|annotation_type)_declaration",
    private=r"(?s:.*\n[^(]*\bprivate\b)",
)
# This grammar is used for C too, because C and C++ headers have the same extension.
_CPP = Grammar(
    "tree_sitter_cpp:language",
    definitions=r"(?:function|type)_definition|(?:field_|alias_)?declaration|enumerator|preproc_(?:function_)?def",
    types=r"(?:class|struct|union|enum)_specifier|namespace_definition",
    wrappers=r"template_declaration",
    private=r"\w+ \nstatic (?!inline|constexpr)",  # static outside of a class
)
GRAMMARS: Mapping[Language | None, Grammar] = {
    Language.PYTHON: Grammar(
        "tree_sitter_python:language",
        definitions=r"function_definition|assignment",
        types=r"class_definition",
        private=r"_(?!_\w+__ )",  # _a, but not __init__
        attribute=r"(?m)^\s*(self\.(\w+)(?:\s*:[^=\n]+?)?)\s*=(?!=)",
        imports=r"from\s+\S+\s+import\b",
    ),
    Language.GO: Grammar(
        "tree_sitter_go:language",
        definitions=r"(?:function|method|field)_declaration|method_elem|(?:const|var)_spec|type_alias",
        types=r"type_spec",
        wrappers=r"(?:type|const|var)_declaration",
        private=r"[^A-Z]",  # not capitalised
    ),
    Language.RUST: Grammar(
        "tree_sitter_rust:language",
        definitions=r"(?:function|function_signature|const|static|type)_item|enum_variant|field_declaration"
        r"|associated_type|macro_definition",
        types=r"(?:struct|enum|union|trait|impl|mod)_item",
        # No `pub` after any attributes. Members of an enum, a trait or an `impl … for` need none.
        private=r"(?!.*\b(?:enum|trait|for)\b).*\n(?:#.*\n)*+(?!pub\s|impl\b|macro_rules)",
        imports=r"(?:pub(?:\([^)]*\))?\s+)?use\b",
    ),
    Language.JAVASCRIPT: _JAVASCRIPT,
    Language.TYPESCRIPT: replace(_JAVASCRIPT, package="tree_sitter_typescript:language_typescript"),
    Language.C: _CPP,
    Language.CPP: _CPP,
    Language.JAVA: _JAVA,
    Language.CSHARP: replace(_JAVA, package="tree_sitter_c_sharp:language"),
    Language.PHP: replace(_JAVA, package="tree_sitter_php:language_php"),
}
_TSX = replace(_JAVASCRIPT, package="tree_sitter_typescript:language_tsx")


def definitions(path: str, text: str) -> list[Definition]:
    """The definitions of a file, apart from local ones. There are none if its language is unknown."""
    import tree_sitter  # not at the top, because it is installed only on Linux

    grammar = _TSX if path.endswith(".tsx") else GRAMMARS.get(language_of(path))
    if grammar is None:
        return []
    source = text.encode(errors="replace")
    # The parser does not know macros such as LIBRARY_EXPORT, and takes them for types.
    parsed = _MACRO_BEFORE_A_DEFINITION.sub(lambda macro: b" " * len(macro[0]), source) if grammar is _CPP else source
    language = tree_sitter.Language(resolve_name(grammar.package)())
    root = tree_sitter.Parser(language).parse(parsed).root_node
    return list(_DefinitionReader(grammar, source).members(root, (), 0))


@dataclass(frozen=True, slots=True)
class _DefinitionReader:
    grammar: Grammar
    source: bytes

    def members(self, parent: Node, owners: tuple[Definition, ...], depth: int) -> Iterator[Definition]:
        """Yield the definitions below a node. Nodes that define nothing, such as an ``#if``, are searched too."""
        in_cpp_class = self.grammar is _CPP and parent.parent is not None and parent.parent.type == "class_specifier"
        is_accessible = not in_cpp_class  # class members are private by default
        for node in parent.named_children if depth < _MAX_DEPTH else ():
            if node.type == "access_specifier":
                is_accessible = self._text(node) != "private"
            for definition in self._read(node, owners, depth + 1):
                if is_accessible:
                    yield definition
                else:
                    yield Definition(definition.name, definition.signature, definition.owners, is_public=False)

    def _read(self, node: Node, owners: tuple[Definition, ...], depth: int) -> Iterator[Definition]:
        grammar, text = self.grammar, self._text(node)
        is_statement = node.type.endswith(("_statement", "_declaration"))
        if is_statement and (start := re.match(grammar.imports, text)):
            for name in WORD.findall(text, start.end()):
                yield Definition(name, text, owners, is_public=True, is_import=True)
        elif (inner := self._defined_type_node(node)) is not None:
            yield from self._type(inner, node, owners, depth)
        elif re.fullmatch(grammar.definitions, node.type):
            if (name := self._name(node)) is not None:
                yield self._definition(name, self._signature(node, _value_node(node)), owners)
            for signature, name in re.findall(grammar.attribute, text) if owners else ():  # self.x = … in a method
                yield self._definition(name, signature, owners)
        elif "call" not in node.type and "expression" not in node.type.removesuffix("expression_statement"):
            yield from self.members(node, owners, depth)  # such as an `if` or an `export`, but no call or expression

    def _defined_type_node(self, node: Node) -> Node | None:
        """The node of the type that this one defines, as in C's ``typedef struct {…} name``."""
        inner = node.child_by_field_name("type") if self.grammar is _CPP else None
        if inner is not None and inner.child_by_field_name("body") is not None:
            return inner
        if node.type == "type_alias_declaration":  # in TypeScript, only "type A = {…}" has members
            return node if any(child.type == "object_type" for child in node.children) else None
        return node if re.fullmatch(self.grammar.types, node.type) else None

    def _type(self, node: Node, declaration: Node, owners: tuple[Definition, ...], depth: int) -> Iterator[Definition]:
        body = node.child_by_field_name("body") or node.child_by_field_name("value")
        kind = node.child_by_field_name("type")
        name = self._name(declaration) or self._name(node) or ""
        if node.type == "type_spec" and kind is not None and kind.type in ("struct_type", "interface_type"):  # in Go
            body = kind
            signature = f"{self._signature(node, body)} {body.type.removesuffix('_type')}"
        elif body is not None and body.type == "ordered_field_declaration_list":  # a tuple struct of Rust
            signature = self._signature(node, None)
        else:
            signature = self._signature(declaration, body)
        if declaration.type == "type_definition":  # C's typedef has the name at its end
            signature += f" {{ … }} {name}"
        definition = self._definition(name, signature, owners, is_type=not signature.startswith("namespace"))
        # A Rust `impl` block without a trait only groups methods, so it is not a definition itself.
        if node.type != "impl_item" or node.child_by_field_name("trait") is not None:
            yield definition
        if body is not None:
            yield from self.members(body, (*owners, definition), depth)

    def _definition(
        self, name: str, signature: str, owners: tuple[Definition, ...], *, is_type: bool = False
    ) -> Definition:
        owner = " ".join(owners[-1].signature.split()) if owners else ""
        is_private = re.match(self.grammar.private, f"{name} {owner}\n{signature}") is not None
        return Definition(name, signature, owners, not is_private, is_type)

    def _name(self, node: Node) -> str | None:
        if node.type == "assignment_expression":  # exports.name = …, Type.prototype.name = …
            match = re.match(r"(?:(?:module\.)?exports|\w+(?:\.prototype)?)\.(\w+)\s*=", self._text(node))
            return None if match is None or match[1] == "exports" else match[1]
        while node.named_children and node.type not in ("destructor_name", "operator_name"):
            fields = ["declarator", "name", "left", "property"]
            if node.type.startswith(("impl", "gen")):  # impl_item, generic_type
                fields.append("type")
            if node.type == "qualified_identifier":  # in C++, the out-of-class body of an already declared member
                return None
            inner = next(filter(None, map(node.child_by_field_name, fields)), None)
            # In some grammars, the child that holds the name has no field name.
            inner = inner or next((child for child in node.named_children if _HOLDS_NAME.search(child.type)), None)
            if inner is None:
                return None
            node = inner
        return match[0] if (match := WORD.search(self._text(node))) else None

    def _signature(self, node: Node, value: Node | None) -> str:
        """The text of a node up to its value, with the keywords and decorators before it."""
        first, keywords = node, ""
        while first.parent is not None and re.fullmatch(self.grammar.wrappers, first.parent.type):
            if first.prev_named_sibling is not None and first.prev_named_sibling.type == first.type:
                keywords = f"{self._text(first.parent.children[0])} "  # one of several declarations in a statement
                break
            first = first.parent
        start = first
        while start.prev_named_sibling is not None and start.prev_named_sibling.type in _DECORATORS:
            start = start.prev_named_sibling
        # Python's grammar puts a body's leading comments before the body. Cut them, as they may explain the solution.
        while value is not None and value.prev_sibling is not None and value.prev_sibling.type == "comment":
            value = value.prev_sibling
        end = node.end_byte if value is None else value.start_byte
        indent = " " * start.start_point.column
        text = textwrap.dedent(indent + self.source[start.start_byte : end].decode(errors="replace"))
        # For the first item of a Go group such as "const (…)", drop the opening parenthesis.
        text = re.sub(r"^(const|var|type) \(\s*(?://.*\s*)*", r"\1 ", text)
        return keywords + re.sub(r"(?:\s*(?:=>|[=:;{]))?\s*\Z", "", _COMMENT_AT_END.sub("", text.rstrip()))

    def _text(self, node: Node) -> str:
        return self.source[node.start_byte : node.end_byte].decode(errors="replace")


def _value_node(node: Node) -> Node | None:
    """The node of a definition's body or value. If the value is a function, this is that function's body."""
    if node.type in ("type_alias_declaration", "enum_variant"):  # shown whole, except for the 1 of "A = 1"
        return node.child_by_field_name("value") if node.type == "enum_variant" else None
    if node.type == "macro_definition":
        return node.children[2]  # what follows "macro_rules! name"
    signature_end = next((child for child in node.children if child.type in _ENDS_A_SIGNATURE), None)
    value = signature_end or next(filter(None, map(node.child_by_field_name, _VALUE_FIELDS)), None)
    if value is not None:
        body = value.child_by_field_name("body") if value.type in _FUNCTION_VALUES else None
        return body or value
    inner = next((child for child in node.children if _HOLDS_NAME.search(child.type)), None)  # "a = 1" in "int a = 1;"
    if inner is not None and inner.type != "function_declarator" and (value := _value_node(inner)) is not None:
        return value
    is_alias = "alias" in node.type or node.type == "type_item"  # an alias has no value to hide
    return None if is_alias else next((child for child in node.children if child.type == "="), None)
