"""With and without precompiled headers: the same verdicts, the same complaints, and the same program byte for byte."""

from __future__ import annotations

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.sandbox.base import Sandbox
from halo_forge.types import Case, Language, Problem
from halo_forge.verifiers.headers import leading_includes, mentions_only
from support.precompiled import BLOCKS, Side, built_header, sides, sources

WARNINGS = ("-Wall", "-Wextra", "-O1")


@pytest.mark.parametrize(
    ("language", "flags", "count"),
    [
        (Language.CPP, None, 12),
        (Language.C, None, 16),
        (Language.C, WARNINGS, 12),
        (Language.C, ("-Ofast",), 8),
        pytest.param(Language.CPP, None, 2000, marks=pytest.mark.nightly),
        pytest.param(Language.C, None, 2000, marks=pytest.mark.nightly),
        pytest.param(Language.CPP, WARNINGS, 500, marks=pytest.mark.nightly),
        pytest.param(Language.C, WARNINGS, 500, marks=pytest.mark.nightly),
    ],
)
@pytest.mark.timeout(7200)
def test_nothing_changes(language: Language, flags: tuple[str, ...] | None, count: int, sandbox: Sandbox) -> None:
    quick, plain = sides(sandbox, language, flags)
    build_headers(quick, language)
    problem = Problem("p", "", language, cases=(Case("20 22\n", "42\n"),))
    for number, source in enumerate(itertools.islice(sources(language, seed=count), count)):
        found, wanted = quick.judged(problem, source), plain.judged(problem, source)
        if found != wanted and plain.judged(problem, source) != wanted:
            continue  # it is undefined, and differs from itself
        assert found == wanted, f"source {number}:\n{source}"
    assert quick.seen.with_block > count / 3  # else nothing was compared
    assert plain.seen.with_block == 0


@pytest.mark.parametrize("language", [Language.C, Language.CPP])
def test_assembly_sections_and_pasted_tokens_give_the_same_program(language: Language, sandbox: Sandbox) -> None:
    quick, plain = sides(sandbox, language)
    includes = b"#include <stdio.h>\n"
    assert built_header(quick.verifier.header_caches[language], includes) is not None
    source = includes.decode() + (
        "#define JOIN(a, b) a##b\n"
        '__asm__(".globl mark\\nmark:");\n'
        '__attribute__((used, section("own"))) static int JOIN(ans, wer) = 42;\n'
        'int main(void) { __asm__ volatile("here%=:" ::); printf("%d\\n", answer); }\n'
    )
    problem = Problem("p", "", language, cases=(Case("", "42\n"),))

    verdict, program = quick.judged(problem, source)
    assert verdict.passed
    assert "-include" in quick.seen.argv
    assert (verdict, program) == plain.judged(problem, source)


def build_headers(quick: Side, language: Language) -> None:
    """Have each header built."""
    headers = quick.verifier.header_caches.get(language)
    assert headers is not None
    for names in BLOCKS[language]:
        assert built_header(headers, b"".join(b"#include <%b>\n" % name.encode() for name in names)) is not None


@given(st.binary())
def test_any_bytes_have_a_block(source: bytes) -> None:
    found = leading_includes(source)
    assert leading_includes(found) == found
    assert leading_includes(b"// \n\n/* \n */" + source) in (found, b"")


@given(st.lists(st.sampled_from(("#include <a>", "#include <b/c.h>", "// d", "/* e */", "", "int x;", "\\"))))
def test_a_block_ends_at_the_first_other_thing(lines: list[str]) -> None:
    before = list(itertools.takewhile(lambda line: line not in ("int x;", "\\"), lines))
    expected = "".join(f"{line}\n" for line in before if line.startswith("#"))
    assert leading_includes("\n".join(lines).encode()) == expected.encode()


@given(st.binary())
def test_any_bytes_may_be_a_complaint(words: bytes) -> None:
    assert not mentions_only("main.c", words + b"\n/usr/include/stdio.h:1:1: note: declared here\n")
