"""Decides whether the header of a C++ test framework may be precompiled, although the answer comes before it.

gcc reads one precompiled header, before anything else. The answer then sees the tests' includes, and must gain nothing
from them. So it has to compile with its own includes alone, and it must not use a name that the others add.

Limits: the program's functions may be in another order than after a normal compile. An answer that probes for a header
on purpose, with SFINAE on an operator or an incomplete type, can tell the difference.
"""

from __future__ import annotations

import re
import secrets
from dataclasses import dataclass, field

from halo_forge._util.scripts import source_file
from halo_forge.answers.lexer import C_FAMILY
from halo_forge.verifiers.header_names import FRAMEWORK_NAMESPACES, called_names, declaration_heads, declared_names
from halo_forge.verifiers.headers import FRAMEWORK_GUARD, TESTS_MARK, USING_STD, AddedNames, split_includes
from halo_forge.verifiers.toolchain import CompiledLanguage

PROBE_ARGS = ("-fsyntax-only", "-Wfatal-errors")

# What `c.join` writes after an answer without macros, and in place of the tests' include of the answer.
_ASSERT_HEADER = b"#include <assert.h>\n"
_END_OF_ANSWER = b"\n#undef main\n#undef NDEBUG\n#undef assert\n" + _ASSERT_HEADER
_SOLUTION_INCLUDE = re.compile(rb'#if __has_include\(("[\w./-]+")\)\n#include *\1\n#endif\n')
_FRAMEWORK = re.compile(rb"<gtest/|<gmock/|" + FRAMEWORK_GUARD)
# Directives, continued lines, digraphs, reserved names such as __COUNTER__ and _Pragma, and additions to std.
_MAY_AFFECT_HEADERS = re.compile(r"[#\\]|%:|<%|%>|\?\?|\b_[_A-Z]|\bnamespace\s+std\s*[{:]|\btemplate\s*<\s*>")


def framework_includes(spec: CompiledLanguage) -> tuple[bytes, ...]:
    """Our texts that include a framework. Empty if `spec` has no framework, or flags that rule out precompiling it."""
    # A precompiled header loses the pragmas that silence a framework's warnings, and NDEBUG ends after the answer.
    asks_for_warnings = "-w" not in spec.flags and any(flag.startswith(("-W", "-pedantic")) for flag in spec.flags)
    if not spec.tests.writes_report or asks_for_warnings or any("NDEBUG" in flag for flag in spec.flags):
        return ()
    return tuple(_from_guard(source_file(__package__, name)) for name in ("catch2.hpp", "catch3.hpp", "doctest.hpp"))


def _from_guard(header: str) -> bytes:
    return header[header.index("#ifndef") :].encode()


@dataclass(frozen=True, slots=True)
class AnswerBeforeFramework:
    """A source in which an answer stands between its own includes and those of its tests.

    Attributes:
        all_includes: both blocks of includes, in the order of the source.
        text: the source up to the end of the answer.
        code: the answer without its includes, comments and literals.
    """

    all_includes: bytes
    text: bytes
    code: str
    nonce: bytes = field(default_factory=lambda: secrets.token_hex(8).encode())

    @classmethod
    def of(cls, source: bytes, guarded: tuple[bytes, ...]) -> AnswerBeforeFramework | None:
        """``None`` if the source has another form, or the answer could change what the tests' headers mean."""
        text, _, tests = source.partition(_END_OF_ANSWER)
        own_includes, answer = split_includes(text)
        solution_includes = [found[0] for found in _SOLUTION_INCLUDE.finditer(tests)][:1]
        test_includes, _ = split_includes(tests, (*guarded, *solution_includes))
        test_includes, _, _ = test_includes.partition(USING_STD)  # the answer must not gain that either
        code = C_FAMILY.mask_literals(answer.decode(errors="replace"))

        if not code.strip():  # a framework's self-test, whose header would not repay its cost
            return None
        if not _FRAMEWORK.search(test_includes) or _MAY_AFFECT_HEADERS.search(code):
            return None
        if code.count("{") != code.count("}"):
            return None
        # The framework's templates find an operator for the library's types only if it is declared before them.
        if any(re.search(r"\boperator\b", head) for head in declaration_heads(code)):
            return None
        return cls(own_includes + TESTS_MARK + _ASSERT_HEADER + test_includes, text, code)

    def uses_any(self, added: AddedNames) -> bool:
        """Whether the answer has a name to which the tests' includes may give another meaning."""
        if not set(re.findall(r"\w+", self.code)).isdisjoint(added.macros | FRAMEWORK_NAMESPACES):
            return True
        return not added.declared.isdisjoint(called_names(self.code) | declared_names(self.code))

    @property
    def probe(self) -> bytes:
        """The answer alone, and then an error. That stops the compiler before the slow instantiation of templates."""
        return self.text + b'\nnamespace { static_assert(false, "%b"); }\n' % self.nonce

    def compiles_alone(self, message: bytes) -> bool:
        """Whether the compiler's only error for `probe` with `PROBE_ARGS` is the one at its end."""
        return b"static assertion failed: " + self.nonce in message
