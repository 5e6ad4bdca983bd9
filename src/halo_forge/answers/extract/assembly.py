"""Completes the chosen block of an answer with code from its other blocks, by one rule for all languages.

A later version of one of its functions replaces that function. Whatever it uses and lacks comes from the nearest block
that has it. A block that would redefine a name gives only the parts that are needed. `linking` then makes one source.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field

from halo_forge.answers.extract.code import INCLUDE, Code
from halo_forge.answers.extract.completeness import is_auxiliary, is_finished_code
from halo_forge.answers.extract.linking import with_includes
from halo_forge.answers.extract.syntax import PSEUDO_CODE
from halo_forge.answers.extract.top_level import Kind, Part, TopLevel


def is_large_enough(version: TopLevel, original: TopLevel) -> bool:
    """Whether untested code may replace other code. A stub always compiles, so it must not hide a broken answer."""
    return 2 * version.size >= original.size


def assemble(
    blocks: Sequence[TopLevel],
    chosen: TopLevel,
    tested_names: Collection[str] | None,
    further: Collection[TopLevel] = (),
    given_names: Collection[str] = (),
    *,
    trusts_library: bool = False,
) -> list[TopLevel]:
    """The pieces of the program, in the order of the answer.

    Args:
        tested_names: what the tests call; ``None`` if the program is only compiled.
        further: blocks that belong to the program if they build on it, even if nothing uses them.
        given_names: what the problem defines for the answer. A later block only imitates that for an example.
        trusts_library: leave to the library what only later blocks define, unless the program itself declares it.
    """
    position = blocks.index(chosen)
    nearest_first = [*reversed(range(position)), *range(position + 1, len(blocks))]
    pseudo_code = PSEUDO_CODE[chosen.code.language.info.syntax]
    unused = [index for index in nearest_first if not pseudo_code.search(blocks[index].code.masked)]

    program = _Program(tested_names, given_names, trusts_library, has_imports=chosen.has(Kind.IMPORT))
    program.add(position, _corrected(chosen, blocks[position + 1 :], tested_names))
    has_grown = True
    while has_grown:
        has_grown = False
        for index in list(unused):
            block, is_later = blocks[index], index > position
            if piece := program.wanted_from(block, is_later=is_later, may_extend=block in further):
                later = [other for other in blocks[max(index, position) + 1 :] if not program.clashes_with(other)]
                program.add(index, _corrected(piece, later, tested_names))
                unused.remove(index)
                has_grown = True
    return with_includes([program.pieces[index] for index in sorted(program.pieces)], blocks[:position])


@dataclass
class _Program:
    """The pieces that are taken so far, by the positions of their blocks, and the names that they have and lack."""

    tested_names: Collection[str] | None
    given_names: Collection[str]
    trusts_library: bool
    has_imports: bool  # whether the chosen block has its own
    pieces: dict[int, TopLevel] = field(default_factory=dict)
    _keys: set[str] = field(default_factory=set)
    _provided: set[str] = field(default_factory=set)
    _defined_anywhere: set[str] = field(default_factory=set)  # also methods and local functions
    _words: set[str] = field(default_factory=set)
    _missing: set[str] = field(default_factory=set)
    _prototypes: set[str] = field(default_factory=set)

    def add(self, position: int, piece: TopLevel) -> None:
        self.pieces[position] = piece
        self._keys.update(*(part.keys for part in piece.parts))
        self._provided |= piece.provided
        self._defined_anywhere |= piece.code.defined
        self._words.update(piece.code.words, self.tested_names or ())
        self._missing.update(piece.needs, set(self.tested_names or ()) - self._defined_anywhere)
        self._missing -= self._provided

        if not piece.code.is_script:
            # A prototype declares a name, and an import may refer to another file of the answer.
            self._prototypes |= piece.names(Kind.DECLARATION) | piece.code.own_imports
            self._prototypes -= self._keys

    def clashes_with(self, block: TopLevel) -> bool:
        """Whether a block defines something again."""
        has_main = any(piece.has_main for piece in self.pieces.values())
        return (has_main and block.has_main) or any(map(self._is_redefined_by, block.parts))

    def wanted_from(self, block: TopLevel, *, is_later: bool, may_extend: bool) -> TopLevel | None:
        """The block, those of its parts that the program needs, or nothing."""
        defines_missing = any(map(self._is_asked_for if is_later else self._is_missing, block.parts))
        if self.trusts_library and is_later and defines_missing and not any(map(self._is_declared, block.parts)):
            return None

        builds_on_program = may_extend and not block.needs.isdisjoint(self._keys | self._defined_anywhere)
        has_statements = block.code.is_program if block.code.is_script else block.has(Kind.STATEMENT)
        is_header = not block.code.is_script and not block.names(Kind.DECLARATION).isdisjoint(self._missing)
        if is_later and not is_header and (is_auxiliary(block.code) or not (defines_missing or builds_on_program)):
            return None

        # Loose statements are another program, or an example.
        if self.clashes_with(block) or has_statements or (is_later and block.code.is_script):
            is_fragment = not block.code.is_script and not block.has(Kind.DEFINITION, Kind.MEMBER, Kind.IMPORT)
            extends = builds_on_program and not block.definitions & self._keys and block.code.is_script
            return None if is_fragment else self._needed_parts(block, all_definitions=extends)
        return block if defines_missing or builds_on_program or self._is_prepared_by(block) else None

    def _is_redefined_by(self, part: Part) -> bool:
        if part.keys & self._keys:
            return True
        # An explanation may show a method again, outside its class.
        is_loose_method = part.is_function or any("::" in key and "(" in key for key in part.keys)
        return is_loose_method and part.code.name in self._defined_anywhere - self._keys - self._member_names

    @property
    def _member_names(self) -> set[str | None]:
        return {part.code.name for piece in self.pieces.values() for part in piece.parts if part.kind is Kind.MEMBER}

    def _is_missing(self, part: Part) -> bool:
        """Whether the program uses this definition or member, and does not have it."""
        if part.kind is Kind.MEMBER:
            is_called = self.tested_names is None or not part.code.defined or part.code.defined & self._words
            return bool(is_called and part.names & self._keys) and not self._is_redefined_by(part)
        is_used = part.names & self._missing or part.keys & self._prototypes
        return part.kind is Kind.DEFINITION and bool(is_used) and not self._is_redefined_by(part)

    def _is_asked_for(self, part: Part) -> bool:
        """Whether a part after the program is missing. A member that the program does not name is only a suggestion."""
        if part.kind is Kind.MEMBER:
            own_names = (re.findall(r"\w+", key.partition("(")[0])[-1:] for key in part.keys)  # set in Box::set(int)
            return self._is_missing(part) and any(self._words.intersection(name) for name in own_names)
        return self._is_missing(part) and part.names.isdisjoint(self.given_names)

    def _is_declared(self, part: Part) -> bool:
        """Whether the program has a prototype of this part, or a class that declares it, as for ``Box::set``."""
        return any(key in self._prototypes or "::" in key for key in part.keys)

    def _is_prepared_by(self, block: TopLevel) -> bool:
        """Whether a block has imports, constants or prototypes for the program."""
        if block.code.is_script:  # which can also refer to a name in a string
            is_named = (block.names(Kind.IMPORT, Kind.DEFINITION) - self._provided) & self._words
            return bool(is_named or block.provided & self._missing)
        if block.has(Kind.IMPORT) and not block.definitions:
            lacks_imports = not any(piece.has(Kind.IMPORT) for piece in self.pieces.values())
            return lacks_imports or bool(block.provided & (self._missing | self._keys))
        # A lone line such as "int mid = …" explains a local variable, unless the program is spread over fragments.
        declared = block.names(Kind.DECLARATION) & self._missing
        return any(not self.has_imports or block.definitions or name.isupper() for name in declared)

    def _needed_parts(self, block: TopLevel, *, all_definitions: bool) -> TopLevel | None:
        """The parts of a block that have what is missing, and the parts that these need."""
        parts = [part for part in block.parts if not self._is_redefined_by(part)]
        kept = {
            part
            for part in parts
            if self._is_missing(part)
            or (part.kind is not Kind.MEMBER and part.names & self._missing)
            or (all_definitions and part.kind is Kind.DEFINITION)
        }
        if not kept:
            return None

        needed = {INCLUDE}.union(*(part.code.free_names | part.keys for part in kept))
        for _ in range(3):  # three passes are enough, because most helpers come before the code that uses them
            for part in reversed(parts):
                if part not in kept and (
                    part.names & needed or (part.kind is Kind.IMPORT and not block.code.is_script)
                ):
                    kept.add(part)
                    needed |= part.code.free_names | part.keys
        text = "".join(part.code.text for part in parts if part in kept)
        return TopLevel(Code(text.rstrip("\n") + "\n", block.code.language))


def _corrected(block: TopLevel, later: Sequence[TopLevel], tested_names: Collection[str] | None) -> TopLevel:
    """The block, with its functions and types replaced by newer versions from blocks that have only definitions."""
    for update in later:
        code = update.code
        if code.is_program or code.rank > block.code.rank or code.defined.isdisjoint(block.code.defined):
            continue
        if is_finished_code(code, code.last_defined(code.defined), [block.code]):
            block = _updated(block, update, tested_names)
    return block


def _updated(block: TopLevel, update: TopLevel, tested_names: Collection[str] | None) -> TopLevel:
    replaceable = list(_replaceable_parts(block))
    counts = Counter(part.keys for part in replaceable)
    old_parts = {part.keys: part.code for part in replaceable}

    text, new_text = block.code.text, ""  # a new version comes after the imports and helpers that it needs
    for part in update.parts:
        new_text += part.code.text
        if (old := old_parts.get(part.keys)) is None:
            continue
        is_stub = tested_names is None and not is_large_enough(TopLevel(part.code), TopLevel(old))
        updated = text.replace(old.text.strip("\n"), new_text.strip("\n"), 1)
        lacks_methods = part.is_type and _is_any_called(old.defined - part.code.defined, updated, tested_names)
        if counts[part.keys] > 1 or not part.code.can_replace(old) or is_stub or lacks_methods:
            return block
        text, new_text = updated, ""
    return block if text == block.code.text else TopLevel(Code(text, block.code.language, block.code.rank))


def _is_any_called(methods: set[str], text: str, tested_names: Collection[str] | None) -> bool:
    """Whether the program, the tests or the language itself calls one of these methods."""
    named = {*re.findall(r"[\w$]+", text), *(tested_names or ()), "constructor", "main", "Main"}
    return any(name in named or name.startswith("__") for name in methods)


def _replaceable_parts(block: TopLevel) -> Iterator[Part]:
    """The parts that a later block may correct. Where all functions are in classes, methods count too."""
    for part in block.parts:
        if part.kind in (Kind.DEFINITION, Kind.MEMBER):
            yield part
        if part.is_type and block.code.language.info.needs_class:
            body = part.code.text[part.code.masked.find("{") + 1 : part.code.masked.rfind("}")]
            yield from (one for one in TopLevel(Code(body, block.code.language)).parts if one.is_function)
