"""How the texts of an answer are read before they are joined with tests."""

from __future__ import annotations

from dataclasses import replace

import pytest

from halo_forge.answers.declarations import declarations
from halo_forge.answers.lexer import C_FAMILY, CSHARP, GO, JAVA, JAVASCRIPT, RUST, Lexer
from halo_forge.errors import JudgeError
from halo_forge.verifiers.joining import ProgramParts, includes, rename_duplicates
from halo_forge.verifiers.languages import go, java, rust

MARKER = "a" * 32


@pytest.mark.parametrize(
    ("lexer", "text", "names"),
    [
        (JAVA, "@Override\nstatic <T extends Comparable<T>> List<T> sort(List<T> a) {\n}\n", {"sort"}),
        (JAVA, "static final int[] P = {1,\n 2};\n", {"P"}),
        (JAVA, "record Point(int x, int y) {}\n", {"Point"}),
        (C_FAMILY, "template <typename T>\nT most(T a, T b)\n{\n}\n", {"most"}),
        (C_FAMILY, "typedef struct {\n int a;\n} Node;\n", {"Node"}),
        (C_FAMILY, "int Sum::of(int a) { return 1; }\n", {"Sum"}),
        (C_FAMILY, "bool operator<(const P& a, const P& b) { return true; }\n", {"P"}),
        (CSHARP, "public static int F(List<int> a) => 3;\n", {"F"}),
        (GO, "const (\n\tA = iota\n\tB\n)\n", {"A", "B"}),
        (GO, "func (s *Stack[T]) Push(a T) {\n}\n", {"Stack"}),
        (RUST, "#[derive(Debug)]\nstruct P<T> {\n a: T\n}\n", {"P"}),
        (RUST, "impl<T: Ord> fmt::Display for P<T> {\n}\n", {"P"}),
        (RUST, "use std::{collections::{HashMap, HashSet as Set}, fmt};\n", {"HashMap", "Set", "fmt"}),
        (JAVASCRIPT, "const { a, b: c } = require('x')\n", {"a", "b", "c"}),
        (JAVASCRIPT, "function g(n)\n{\n}\n", {"g"}),
        (JAVASCRIPT, "Sum.prototype.of = function () {\n}\n", {"Sum"}),
        (JAVASCRIPT, "for (const [a, b] of cases) {\n  f(a)\n}\n", set()),
        (JAVASCRIPT, "if (a) {\n}\nelse {\n}\n", set()),
        (JAVASCRIPT, "list.forEach(function check(x) {\n})\n", set()),
    ],
)
def test_a_declaration_is_known_by_its_name(lexer: Lexer, text: str, names: set[str]) -> None:
    (found,) = declarations(text, lexer)
    assert found.is_complete
    assert found.names == names


def test_what_a_text_ends_in_is_not_whole() -> None:
    found = declarations("int f() { return 1; }\nint g() { return", C_FAMILY)
    assert [one.is_complete for one in found] == [True, False]


def test_blocks_around_a_function_are_closed_with_what_it_needs_of_them() -> None:
    prompt = "namespace N {\n class C {\n  int f() {\n"
    answer = "return g() + D.h(); }\n int g() { return 1; }\n int no() { return 2; }\n}\nclass D { }\nclass E { }\n}\n"
    inner, outer = ProgramParts(prompt, answer, True, "", "f", MARKER).complete_function(CSHARP)
    assert " ".join(inner.removeprefix(prompt).split()) == "return g() + D.h(); } int g() { return 1; }"
    assert " ".join(outer.split()) == "} class D { } }"


def test_a_long_comment_does_not_make_a_function_a_class() -> None:
    comment = "/** " + "It adds. " * 200 + "We record the sum. */\n"
    tests = "public static void main(String[] a) { assert f() == 1; } }"
    parts = ProgramParts("class P {\nstatic int f() {\n", "static int f() { return 1; }", False, tests, "f", MARKER)
    commented = java.JAVA.tests.join(replace(parts, answer=comment + parts.answer))
    assert commented.source.replace(comment, "") == java.JAVA.tests.join(parts).source


def test_names_in_strings_and_members_are_not_told_apart() -> None:
    tests = 'func same(a int) int { return a }\nvar _ = x.same(same(1), "same")\n'
    told = rename_duplicates(tests, "func same() {\n}\n", GO, lambda name: f"{name}_2")
    assert told == 'func same_2(a int) int { return a }\nvar _ = x.same(same_2(1), "same")\n'
    assert rename_duplicates(tests, "func other() {\n}\n", GO, lambda name: f"{name}_2") == tests


@pytest.mark.parametrize(
    ("answer", "imports"),
    [
        ("return sort.SearchInts(nil, 1) }", '"sort"'),
        ("list := numbers; return list.Len() }", ""),  # a variable that is called like a package
        ('return len("strings.Join") } // fmt.Sprint', ""),
        ("return rand.Int() }", '"math/rand"'),
    ],
)
def test_a_completion_in_go_gets_the_imports_that_it_needs(answer: str, imports: str) -> None:
    parts = ProgramParts("package p\nfunc f() int {\n", answer, True, "func TestF(t *testing.T) {}", "f", MARKER)
    assert go.join(parts).source.startswith(f"package p\nimport ({imports}); ")


def test_a_crate_that_the_tests_need_is_not_the_answers_fault() -> None:
    tests = "fn main() { let n: u8 = rand::random(); assert_eq!(f(n), n); }"
    parts = ProgramParts("use rand::Rng;\nfn f(n: u8) -> u8 {\n", "n }", True, tests, "f", MARKER)
    with pytest.raises(JudgeError, match="the tests need crates, which rustc alone has not: rand"):
        rust.join(parts, has_crates=False)
    assert "use rand::Rng;" in rust.join(replace(parts, answer="rand::random() }")).source


def test_headers_are_added_only_where_they_are_missing() -> None:
    headers = includes.CPP_HEADERS
    assert includes.missing_headers("sort(a);", "", headers) == "#include <algorithm>\n"
    assert includes.missing_headers("sort(a);", "#include <algorithm>\n", headers) == ""
    assert includes.missing_headers("sort(a);", "#include<bits/stdc++.h>\n", headers) == ""
    assert includes.missing_headers("// sort(a);", "", headers) == ""


@pytest.mark.extended
@pytest.mark.parametrize("lexer", [C_FAMILY, CSHARP, GO, JAVA, JAVASCRIPT, RUST])
@pytest.mark.parametrize("part", ["a ", "f{\n", "}\n", "#[", "@a(", "func (a ", "let x = ", "use a\n", "<", "\n"])
@pytest.mark.parametrize("length", [20_000, pytest.param(100_000, marks=pytest.mark.nightly)])
def test_reading_declarations_takes_linear_time(lexer: Lexer, part: str, length: int) -> None:
    text = part * (length // len(part))
    assert "".join(one.text for one in declarations(text, lexer)).strip() == text.strip()
