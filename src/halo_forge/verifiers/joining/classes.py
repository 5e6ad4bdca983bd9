"""Joins answers and tests in Java and C#, where functions are in classes.

Tests that start inside the answer's class, and close it, are inserted into that class. Other tests have a class of
their own. The program's ``main`` calls the ``main`` of the tests.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from halo_forge.answers.declarations import Declaration, remove_declarations
from halo_forge.answers.lexer import Brace, Lexer
from halo_forge.errors import JudgeError
from halo_forge.verifiers.joining import ProgramParts, prompt_imports, rename_duplicates, split_tests
from halo_forge.verifiers.joining.shared_types import without_shared_types

# Both match a text that ends with the header of a block, such as "class A extends B ". The group is its name.
_TYPE_HEADER = re.compile(r".*\b(?:class|interface|enum|record|struct)\s+(\w+)[^{};]*\Z", re.S)
_BLOCK_HEADER = re.compile(r".*\b(?:class|interface|enum|record|struct|namespace)\s+([\w.]+)[^{};]*\Z", re.S)
# A template for `str.format`. It matches a definition and not a call, because a body has to follow the parameters.
_FUNCTION_TEMPLATE = r"(?<![\w.]){name}\s*\([^;{{}}]*\)[^;{{}}()]*(?:\{{|=>)"
_ACCESS_MODIFIER = re.compile(r"\b(?:public|internal)\b")
_MAX_HEADER_CHARS = 1000
_MEMBERS = slice(-1, None)  # of the blocks around the prompt's function, the innermost


@dataclass(frozen=True, slots=True)
class ClassSyntax:
    """The syntax details in which Java and C# differ, for joining answers and tests.

    Attributes:
        main: matches the header of the function that starts a program, up to its brace; the group is its name.
        import_keywords: the prefixes of import lines, which an answer may need from the prompt.
        import_line: matches a complete import, in tests too.
        test_mark: matches what marks an answer's own test class, or the import of a test framework.
    """

    lexer: Lexer
    main: re.Pattern[str]
    import_keywords: tuple[str, ...]
    import_line: re.Pattern[str]
    test_mark: re.Pattern[str]


def join_classes(parts: ProgramParts, syntax: ClassSyntax) -> tuple[str, str, str]:
    """The joined source with the tests' ``main`` renamed, the qualified name of that function, and its header."""
    lexer = syntax.lexer
    parts = _without_own_tests(parts.normalized(lexer), syntax)
    if not parts.is_completion:
        answer = lexer.remove_function(parts.answer, syntax.main)
        parts = replace(parts, answer=without_shared_types(answer, parts.tests, lexer))

    # The imports of the tests move to the top of the source.
    _, tests = split_tests(parts.tests)
    imports, tests = _split_imports(tests, syntax)
    tests = rename_duplicates(tests, parts.answer, lexer, parts.secret_name)

    main = lexer.find_function(tests, syntax.main)
    if main is None:
        raise JudgeError("the tests have no main function")
    start, brace, _ = main
    header = tests[start:brace]
    new_name = parts.secret_name("HaloForgeTests")
    tests = tests[:start] + _public_header(header, syntax, new_name) + tests[brace:]

    source = imports + _with_tests(parts, syntax, tests)
    return source, _qualified_name(source, new_name, lexer), header


def answer_alone(parts: ProgramParts, syntax: ClassSyntax) -> str:
    """The answer as a file of its own. Its ``main`` stays, because tests may call it."""
    parts = _without_own_tests(parts.normalized(syntax.lexer), syntax)
    return _with_tests(parts, syntax, tests="")


def _split_imports(source: str, syntax: ClassSyntax) -> tuple[str, str]:
    """The import lines of a source, and the rest of it."""
    imports = "".join(f"{line[0].strip()}\n" for line in syntax.import_line.finditer(source))
    return imports, syntax.import_line.sub("", source)


def _definition(parts: ProgramParts) -> re.Pattern[str] | None:
    """A pattern for the definition of the function under test."""
    return re.compile(_FUNCTION_TEMPLATE.format(name=re.escape(parts.entry_point))) if parts.entry_point else None


def _without_own_tests(parts: ProgramParts, syntax: ClassSyntax) -> ProgramParts:
    """The parts without the test classes of a complete answer. A class with the function under test always stays."""
    if parts.is_completion:
        return parts
    lexer, definition = syntax.lexer, _definition(parts)

    def is_own_test(declaration: Declaration) -> bool:
        code = lexer.mask_literals(declaration.text)
        if syntax.test_mark.search(code) is None:
            return False
        return definition is None or definition.search(code) is None

    return replace(parts, answer=remove_declarations(parts.answer, lexer, is_own_test))


def _public_header(header: str, syntax: ClassSyntax, new_name: str) -> str:
    """The header of the tests' ``main`` with a new name, and visible to other classes."""
    old_name = syntax.main.search(syntax.lexer.mask_literals(header) + "{")[1]  # type: ignore[index]
    if not _ACCESS_MODIFIER.search(header):
        header = f"public {header.replace('private', '')}"
    return re.sub(rf"\b{old_name}\b", new_name, header, count=1)


def _qualified_name(source: str, function: str, lexer: Lexer) -> str:
    """The dotted name of a function, such as ``Namespace.Class.function``."""
    code = lexer.mask_literals(source[: source.index(function)])
    blocks = (_match_block_header(_BLOCK_HEADER, code, offset) for offset in lexer.open_braces(code))
    qualified_class = ".".join(block[1] for block in blocks if block is not None)
    return f"{qualified_class}.{function}"


def _with_tests(parts: ProgramParts, syntax: ClassSyntax, tests: str) -> str:
    """The answer with the tests: one part of them `inside` its class, at the end, and the rest `outside`, after it."""
    lexer = syntax.lexer
    answer = parts.answer
    inside, outside = _split_at_class_end(tests, lexer)
    if parts.is_completion:
        function, end = parts.complete_function(lexer)
        return f"{function}\n{inside}{end}\n{outside}"
    end_of_class = _end_of_class(answer, _definition(parts), lexer)
    if end_of_class is None:  # the answer is a function without a class, so wrap it in the prompt's class
        open_blocks = lexer.open_braces(parts.prompt)[:-1]  # without the brace of the prompt's function
        head = parts.prompt[: open_blocks[-1] + 1] if open_blocks else ""
        closing = "}" * len(open_blocks)
        imports, answer = _split_imports(answer, syntax)
        return f"{imports}{head}\n{parts.prompt_helpers(lexer, _MEMBERS)}{answer}\n{inside}{closing}\n{outside}"
    head = prompt_imports(parts.prompt, answer, syntax.import_keywords)
    start, end = answer[:end_of_class], answer[end_of_class:]
    members, classes = _missing_helpers(parts, start[lexer.open_braces(start)[-1] + 1 :], lexer)
    return f"{head}{start}\n{members}{inside}{end}\n{classes}{outside}"


def _missing_helpers(parts: ProgramParts, class_body: str, lexer: Lexer) -> tuple[str, str]:
    """The members of the prompt's class, and the classes before it, that a whole answer lacks."""
    both_levels = replace(parts, answer=f"{parts.answer}\n{class_body}")
    return both_levels.prompt_helpers(lexer, _MEMBERS), both_levels.prompt_helpers(lexer, slice(-2, -1))


def _split_at_class_end(tests: str, lexer: Lexer) -> tuple[str, str]:
    """The part of the tests that belongs in the answer's class, and the rest.

    They are split at the closing braces of classes that they did not open, and these braces are dropped.
    """
    sections = []
    start = 0
    lowest_depth = 0
    for brace in lexer.braces(tests):
        if not brace.opens and brace.depth < lowest_depth:
            sections.append(tests[start : brace.offset])
            start = brace.offset + 1
            lowest_depth = brace.depth
    if not sections:
        return "", tests
    return sections[0], "".join(sections[1:]) + tests[start:]


def _end_of_class(text: str, definition: re.Pattern[str] | None, lexer: Lexer) -> int | None:
    """The end of the outermost class that contains the `definition`, or else of the last class.

    ``None`` if there is no class, or if the definition stands beside the classes.
    """
    code = lexer.mask_literals(text)
    opening: Brace | None = None  # of the outermost class that is open
    end = None
    for brace in lexer.braces(code):
        if opening is None:
            if brace.opens and _match_block_header(_TYPE_HEADER, code, brace.offset):
                opening = brace
        elif brace.depth == opening.depth:
            end = brace.offset
            if definition is not None and definition.search(text, opening.offset, end):
                return end
            opening = None

    found = None if definition is None else definition.search(code)
    if found is None or _match_block_header(_TYPE_HEADER, code, found.end() - 1):  # a record looks like a function
        return end
    return end if lexer.depth(code[: found.start()]) > 0 else None


def _match_block_header(pattern: re.Pattern[str], code: str, offset: int) -> re.Match[str] | None:
    """The match of `pattern` before the block that starts at `offset`. `code` has no comments and strings."""
    return pattern.match(code[max(0, offset - _MAX_HEADER_CHARS) : offset])
