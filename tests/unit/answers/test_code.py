"""What `Code` says about a block, and how the program is chosen and assembled from several blocks."""

from __future__ import annotations

import pytest

from halo_forge.answers.extract import extract_code, extract_program
from halo_forge.answers.extract.code import Code
from halo_forge.answers.extract.completeness import is_finished_code
from halo_forge.types import Case, Language, Problem, Sample


def python(text: str) -> Code:
    return Code(text, Language.PYTHON)


def answer(*blocks: str, tag: str = "python") -> str:
    return "\nThen:\n\n".join(f"```{tag}\n{block}\n```\n" for block in blocks)


def test_the_names_of_python_code() -> None:
    code = python("import os\nimport mine\nfrom re import sub\ndef f(a): pass\nclass C: pass\nx, y = g(b, sum(c.d))\n")
    assert (code.defined, code.imported, code.variables) == ({"f", "C"}, {"os", "sub"}, {"x", "y"})
    assert code.provided == {"f", "C", "os", "sub", "x", "y"}
    assert (code.name, code.last_defined({"f", "C", "g"}), code.last_defined({"g"})) == ("f", "C", None)
    assert code.undefined & {"g", "b", "c", "d", "sum", "a", "mine", "os", "x"} == {"g", "b", "c", "mine"}


@pytest.mark.parametrize(
    ("text", "name", "count"),
    [("def f(): pass", "f", 0), ("def f( ): pass", "f", 0), ("def f(a): pass", "f", 1), ("def f(a, b): pass", "f", 2)],
)
def test_a_function_can_replace_one_with_as_many_parameters(text: str, name: str, count: int) -> None:
    others = [python(f"def {name}({', '.join('xyz'[:number])}): pass") for number in range(4)]
    assert [python(text).can_replace(other) for other in others] == [number == count for number in range(4)]
    assert not python(text).can_replace(None)


@pytest.mark.parametrize(
    ("language", "text", "is_program", "reads", "writes"),
    [
        ("python", "print(input())", True, True, True),
        ("python", "n = f()  # print(input())", False, False, False),
        ("python", "f(open('/dev/stdin'))", True, True, False),
        ("python", "sys.stdin = io.StringIO('1')\nprint(input())", True, False, True),
        ("php", "echo file_get_contents('php://stdin');", True, True, True),
        ("cpp", "int f() { cin >> n; }", False, True, False),
        ("cpp", "int main() { cout << 1; }", True, False, True),
        ("bash", "sort", True, True, True),
        ("bash", "echo $RANDOM", True, False, True),
        ("bash", "read n\nx=$RANDOM", False, True, True),
    ],
)
def test_whether_code_runs_reads_and_prints(
    language: str, text: str, is_program: bool, reads: bool, writes: bool
) -> None:
    code = Code(text, Language(language))
    assert (code.is_program, code.reads, code.writes) == (is_program, reads, writes)


@pytest.mark.parametrize(
    ("excerpt", "is_excerpt"),
    [
        ("def f(x):", True),
        ("def f(x):\n    y = g(\n        x", True),
        ("return y", True),
        ("    return y", False),
        ("def f(x):\n    y = g(\n        x\n    )\n    return y", False),
        ("import os", False),
        ("f(1)", False),
        ("return z", False),
        ("# only a comment", False),
    ],
)
def test_an_excerpt_ends_inside_a_definition_or_has_lost_its_indentation(excerpt: str, is_excerpt: bool) -> None:
    code = python("import os\ndef f(x):\n    y = g(\n        x\n    )\n\n    return y\nf(1)\n")
    assert code.has_excerpt(python(excerpt)) is is_excerpt


def test_parts_keep_their_decorators_and_closing_brackets() -> None:
    parts = ["import os\n", "@cache\ndef f(\n): pass\n\n", "x = 1\n"]
    assert [part.text for part in python("".join(parts)).parts()] == parts


@pytest.mark.parametrize(
    ("language", "text", "closed", "is_finished"),
    [
        ("python", "def f(x):\n    return x", True, True),
        ("python", "def f(x):\n    return x", False, False),
        ("python", "def f(x):\n    raise NotImplementedError", True, False),
        ("python", ">>> f(1)\n1", True, False),
        ("python", "-x = 1\n+x = 2", True, False),
        ("python", "for each x in xs:\n    f(x)", True, False),
        ("python", "import os\n\n# nothing else", True, False),
        ("bash", "echo 1 | ./solve", True, False),
        ("cpp", "int f() {\n  return 1;\n}", False, True),
        ("cpp", "int f() {\n  return 1;", True, False),
        ("cpp", "int f() {\n  if (x) {\n  return 1;\n}", True, True),  # a mistake, which the compiler will report
        ("cpp", "int f() {\n  if (x) {\n  return 1;\n}", False, False),
        ("cpp", "int f();", True, False),
        ("cpp", "int f() {\n}", True, False),
    ],
)
def test_finished_code_lacks_nothing(language: str, text: str, closed: bool, is_finished: bool) -> None:
    assert is_finished_code(Code(text, Language(language), closed=closed), "f") is is_finished


F, G, H = "def f(x):\n    return g(x)", "def g(x):\n    return h(x)", "def h(x):\n    return x"
OLD_F, NEW_H = "def f(x):\n    return 0", "def h(x):\n    return abs(x)"


@pytest.mark.parametrize(
    ("blocks", "kept"),
    [
        ([H, G, F], [H, G, F]),
        ([H, "def unused():\n    return 1", G, F], [H, G, F]),
        ([H, "for each x in xs:\n    def g(x): return 1", G, F], [H, G, F]),
        ([H, NEW_H, G, F], [NEW_H, G, F]),
        ([f"{G}\n{H}\n{OLD_F}\nprint(f(1))", F], [f"{G}\n{H}", F]),
        (["import math", "def f(x):\n    return math.pi"], ["import math", "def f(x):\n    return math.pi"]),
        (["import math", "import math\ndef f(x):\n    return math.pi"], ["import math\ndef f(x):\n    return math.pi"]),
        (["memo = {}", "def f(x):\n    return memo"], ["memo = {}", "def f(x):\n    return memo"]),
        (["dp = new_dp", "def f(x):\n    dp = x\n    return dp"], ["def f(x):\n    dp = x\n    return dp"]),
        ([f"{H}\n\n{G}\n\n{F}", NEW_H], [NEW_H, G, F]),
        ([f"{H}\n\n{G}\n\n{F}", f"import os\n{NEW_H}"], [f"import os\n{NEW_H}", G, F]),
        ([f"{H}\n\n{G}\n\n{F}", "def h(x, y):\n    return y", NEW_H], [NEW_H, G, F]),
        ([f"{H}\n\n{G}\n\n{F}", "def h(x):\n    pass"], [H, G, F]),
        ([f"{H}\n\n{G}\n\n{F}", f"{NEW_H}\nprint(h(1))"], [H, G, F]),
        ([OLD_F, "def f(x):\n    pass"], [OLD_F]),
        (["def f(x):\n    pass", "def f(y):\n    pass"], ["def f(y):\n    pass"]),
        (["def other(x):\n    return x", "def test():\n    assert f(1)"], ["def other(x):\n    return x"]),
        (["    return x", "def other(x):\n    return x"], ["    return x"]),
    ],
)
def test_the_program_is_the_tested_function_with_the_newest_versions_of_what_it_needs(
    blocks: list[str], kept: list[str]
) -> None:
    assert extract_code(answer(*blocks), "python", "f") == "\n\n".join(kept) + "\n"


def test_helpers_from_an_earlier_version_come_with_its_directives() -> None:
    shared = "#include <vector>\nusing namespace std;\nint g() { return 1; }"
    new = "int f() { return g(); }"
    text = answer(f"{shared}\nint unused() {{ return 2; }}\nint f() {{ return 0; }}", new, tag="cpp")
    assert extract_code(text, "cpp", "f") == f"{shared}\n\n{new}\n"


@pytest.mark.parametrize("entry_point", ["Solution.f", "Solution().f", None])
def test_a_tested_method_is_taken_with_its_class(entry_point: str | None) -> None:
    whole = "class Solution:\n    def f(self):\n        return 1"
    problem = Problem("p", "", Language.PYTHON, tests="assert Solution().f()", entry_point=entry_point)
    assert extract_program(problem, Sample("p", 0, answer(whole, "def f(self):\n    return 2"))) == f"{whole}\n"


SOLVE = "def solve():\n    print(input())"


@pytest.mark.parametrize(
    ("blocks", "stdin", "kept"),
    [
        (["print(input())", "print(1)"], "1", ["print(input())"]),
        (["print(input())", "print(1)"], " ", ["print(1)"]),
        (["print(input())", "len(input())"], "1", ["print(input())"]),
        ([SOLVE, "solve()", "print(1)"], "1", [SOLVE, "solve()"]),
        ([f"{SOLVE}\nsolve()", "for _ in range(2):\n    solve()"], "1", [f"{SOLVE}\nsolve()"]),
        (["n = 1\nprint(n)", "print(n + 1)"], "", ["n = 1\nprint(n)"]),
        ([H, "print(h(1))", OLD_F], "", [H, "print(h(1))"]),
    ],
)
def test_a_whole_program_that_reads_and_prints_beats_examples(blocks: list[str], stdin: str, kept: list[str]) -> None:
    problem = Problem("p", "", Language.PYTHON, cases=(Case(stdin, "1"),))
    assert extract_program(problem, Sample("p", 0, answer(*blocks))) == "\n\n".join(kept) + "\n"


def test_blocks_are_preferred_by_how_well_they_fit_the_language() -> None:
    best_first = [
        ("cpp", "int main() { return 0; }"),
        ("c", "int main() { return 1; }"),
        ("text", "int main() { return 2; }"),
        ("python", "print(3)"),
    ]
    for start, (_, best) in enumerate(best_first):
        text = "".join(answer(code, tag=tag) for tag, code in best_first[start:])
        assert extract_code(text + answer("make run", tag="bash"), "cpp") == f"{best}\n"
    assert extract_code(answer("make run", tag="bash") + answer("1 2", tag=""), "cpp") is None
