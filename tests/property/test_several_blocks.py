"""A program keeps its verdict however it is spread over blocks, and whatever example or tiny program follows it."""

from __future__ import annotations

from itertools import permutations
from typing import NamedTuple

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from halo_forge.answers.extract import extract_program, program_digest
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges

pytestmark = pytest.mark.extended


class Program(NamedTuple):
    """`files` print 42, if ``SUM`` in the first is a sum. `examples` use that file, and `tiny` programs do not."""

    files: tuple[str, ...]
    examples: tuple[str, ...]
    tiny: str


BODY = "{\n    int result = SUM;\n    if (result > 1000) { result = 1000; }\n    return result;\n}\n"
SCRIPT_BODY = BODY.replace("int ", "let ")
SCRIPT = Program(
    (
        f'import * as os from "os";\nexport function twice(n) {SCRIPT_BODY}',
        'import * as os from "os";\nimport { twice } from "./twice";\nconsole.log(twice(21));\n',
    ),
    ("const result = twice(2);\nconsole.log(result);\n", "for (const n of [1, 2]) {\n  twice(n);\n}\n"),
    'console.log("hi");\n',
)
C = Program(
    (
        f"int twice(int n) {BODY}",
        '#include <stdio.h>\n#include "twice.h"\nint main(void) {\n    printf("%d", twice(START));\n}\n',
        "#ifndef TWICE_H\n#define TWICE_H\n#define START 21\nint twice(int n);\n#endif\n",
    ),
    ("int result = twice(2);\n", "if (twice(2)) {\n    show();\n}\n", "int main() {\n    show(twice(2));\n}\n"),
    '#include <stdio.h>\nint main(void) { puts("hi"); return 0; }\n',
)
PROGRAMS = {
    Language.C: C,
    Language.CPP: C,
    Language.JAVASCRIPT: SCRIPT,
    Language.TYPESCRIPT: SCRIPT,
    Language.PYTHON: Program(
        (
            "# twice.py\ndef twice(n):\n    result = SUM\n    return min(result, 1000)\n",
            "from twice import twice\nprint(twice(21))\n",
        ),
        ("result = twice(2)\nprint(result)\n", ">>> twice(2)\n4\n", "def test_it():\n    assert twice(2) == 4\n"),
        'print("hi")\n',
    ),
    Language.JAVA: Program(
        (
            f"package sums;\nimport java.util.List;\npublic class Sums {{\npublic static int twice(int n) {BODY}}}\n",
            "import sums.Sums;\npublic class App {\n  public static void main(String[] args) {\n"
            "    System.out.println(Sums.twice(21));\n  }\n}\n",
        ),
        (
            "int[] found = {Sums.twice(2)};\n",
            "public static void main(String[] args) {\n  show(Sums.twice(2));\n}\n",
            "import org.junit.Test;\nclass SumsTest {\n  @Test\n  void works() {\n    Sums.twice(2);\n  }\n}\n",
        ),
        'public class Sums { public static void main(String[] args) { System.out.println("hi"); } }\n',
    ),
    Language.CSHARP: Program(
        (
            f"using System;\nnamespace App {{\nclass Sums {{\npublic static int Twice(int n) {BODY}}}\n}}\n",
            "using System;\nnamespace App {\nclass Program {\n  static void Main() {\n"
            "    Console.WriteLine(Sums.Twice(21));\n  }\n}\n}\n",
        ),
        ('var found = Sums.Twice(2);\nConsole.WriteLine($"{found}");\n',),
        "class Program { static void Main() { } }\n",
    ),
    Language.GO: Program(
        (
            'package sums\n\nimport "fmt"\n\nfunc Twice(n int) string {\n'
            "\tresult := SUM\n\treturn fmt.Sprint(result)\n}\n",
            'package main\n\nimport (\n\t"fmt"\n\t"app/sums"\n)\n\nfunc main() {\n\tfmt.Println(sums.Twice(21))\n}\n',
        ),
        ("result := Twice(2)\n", 'if Twice(2) != "" {\n\tshow()\n}\n', "func main() {\n\tshow(Twice(2))\n}\n"),
        'package main\n\nfunc main() { println("hi") }\n',
    ),
    Language.RUST: Program(
        (
            "use std::cmp::{max, min};\npub fn twice(n: i32) -> i32 {\n    max(0, min(SUM, 1000))\n}\n",
            'mod sums;\nuse std::cmp::max;\nuse sums::twice;\nfn main() {\n    println!("{}", max(0, twice(21)));\n}\n',
        ),
        ('let result = twice(2);\nprintln!("{}", result);\n', "fn main() {\n    show(twice(2));\n}\n"),
        'fn main() { println!("hi"); }\n',
    ),
    Language.PHP: Program(
        (
            "<?php\n// twice.php\nfunction twice($n) {\n    define('n', $n);\n    return SUM;\n}\n?>\n",
            "<?php\nrequire 'twice.php';\necho twice(21);\n",
        ),
        ("$result = twice(2);\n",),
        "<?php echo 1;\n",
    ),
    Language.BASH: Program(
        ("twice() {\n    local n=$1\n    echo $((SUM))\n}\n", "twice 21\n"), ("result=$(twice 2)\n",), "echo hi\n"
    ),
}
RIGHT, BROKEN = "n + n", "n + (n"


def sample_of(language: Language, *blocks: str, total: str = RIGHT) -> Sample:
    fenced = (f"```{language}\n{block.replace('SUM', total)}```" for block in blocks)
    return Sample("p", 0, "\n\nNext:\n\n".join(fenced))


def request(language: Language, what: str = "function") -> Problem:
    return Problem("p", f"Write a {what} that doubles a number.", language)


@pytest.mark.parametrize("language", PROGRAMS)
@settings(max_examples=40, deadline=None)
@given(data=st.data(), total=st.sampled_from([RIGHT, BROKEN, "n + n }", "{ n + n"]))
def test_examples_and_tiny_programs_do_not_change_what_is_judged(
    language: Language, data: st.DataObject, total: str
) -> None:
    files, examples, tiny = PROGRAMS[language]
    appended = data.draw(st.lists(st.sampled_from([*examples, tiny]), min_size=1, max_size=3))

    judged = extract_program(request(language), sample_of(language, files[0], *appended, total=total))
    assert judged == files[0].replace("SUM", total)


@pytest.mark.parametrize("language", PROGRAMS)
def test_examples_and_a_tiny_program_change_no_verdict(judges: Judges, language: Language) -> None:
    files, examples, tiny = PROGRAMS[language]
    samples = [sample_of(language, files[0], *examples, tiny, total=total) for total in (RIGHT, BROKEN)]

    verdicts = [judge(judges.verifier(language, Limits()), request(language), sample) for sample in samples]
    assert [verdict.outcome for verdict in verdicts] == [Outcome.ACCEPTED, Outcome.COMPILE_ERROR], verdicts


@pytest.mark.nightly(after=3)
@pytest.mark.parametrize("language", PROGRAMS)
def test_the_files_of_a_program_may_come_in_any_order(judges: Judges, language: Language) -> None:
    verifier, untested = judges.verifier(language, Limits()), request(language, "program")
    tested = Problem("p", "Print 42.", language, cases=(Case("", "42"),))

    for files in permutations(PROGRAMS[language].files):
        for problem in (tested, untested):
            verdict = judge(verifier, problem, sample_of(language, *files))
            assert verdict.passed, (extract_program(problem, sample_of(language, *files)), verdict.detail)
        assert BROKEN in str(extract_program(untested, sample_of(language, *files, total=BROKEN)))


@pytest.mark.parametrize("language", PROGRAMS)
def test_a_later_block_corrects_one_part_of_a_program(language: Language) -> None:
    first, *others = PROGRAMS[language].files
    sample = sample_of(language, first.replace("SUM", "n - n"), *others, first)

    for problem in (request(language, "program"), Problem("p", "", language, cases=(Case("", "42"),))):
        program = str(extract_program(problem, sample))
        assert (program.count(RIGHT), "n - n" in program) == (1, False), program


GO_MAIN = "func main() {\n\tfmt.Println(twice(21))\n}\n"
GO_POINT = "package main\ntype Point struct{ X float64 }\nfunc main() {\n\tprintln(Point{1}.X)\n}\n"
GO_CALLS_METHOD = GO_POINT.replace(".X", ".Len()")
GO_START, GO_HELPER = 'package main\nimport "fmt"\n', "func twice(n int) int {\n\treturn SUM\n}\n"


@pytest.mark.parametrize(
    ("language", "blocks", "passes"),
    [
        (Language.GO, (GO_START, GO_HELPER, GO_MAIN), True),
        (Language.GO, (GO_START + GO_HELPER + GO_MAIN, GO_HELPER.replace("SUM", "SUM" + " + 0" * 50)), True),
        (Language.GO, (GO_START + GO_MAIN, f'package main\nimport "os"\n{GO_HELPER}'), False),
        (Language.GO, (GO_CALLS_METHOD, "func (p Point) Len() float64 {\n\treturn p.X\n}\n"), True),
        (Language.C, (f"// twice.h\n{C.files[2]}// main.c\n{C.files[1]}{C.files[0]}",), True),
    ],
    ids=["steps", "a longer helper", "an unused import", "a later method", "files in one block"],
)
def test_a_program_is_compiled_whole(judges: Judges, language: Language, blocks: tuple[str, ...], passes: bool) -> None:
    verdict = judge(judges.verifier(language, Limits()), request(language, "program"), sample_of(language, *blocks))
    assert verdict.passed is passes, verdict.detail


@pytest.mark.parametrize(
    ("language", "template"),
    [
        (Language.PYTHON, "class NAME:\n    def __init__(self):\n        self.part = PART\n"),
        (Language.JAVASCRIPT, "class NAME {\n  constructor() {\n    const part = new PART();\n  }\n}\n"),
        (Language.JAVA, "class NAME {\n  public String toString() {\n    return new PART().toString();\n  }\n}\n"),
    ],
)
def test_classes_with_the_same_method_are_not_versions_of_each_other(language: Language, template: str) -> None:
    classes = [
        template.replace("NAME", name).replace("PART", part) for name, part in (("Box", "Object"), ("Van", "Box"))
    ]
    for blocks in permutations(classes):
        program = str(extract_program(Problem("p", "", language, tests="Van()"), sample_of(language, *blocks)))
        assert all(block in program for block in blocks)


BOX = "struct Box {\n    int get() { return 1; }\n};\n"
BOX_MAIN = "int main() {\n    Box box;\n    return box.get();\n}\n"
GIVEN = Problem("p", "", Language.PYTHON, tests="first(9)", preamble="def is_bad(n):\n    return n >= 4\n")


@pytest.mark.parametrize(
    ("problem", "answer", "later"),
    [
        (request(Language.CPP, "program"), BOX + BOX_MAIN, "void Box::set(int n) {\n    value = n;\n}\n"),
        (request(Language.GO, "program"), GO_POINT, "func (p Point) Len() float64 {\n\treturn math.Abs(p.X)\n}\n"),
        (
            Problem("p", "", Language.CPP, tests=BOX_MAIN),
            BOX,
            "ostream& operator<<(ostream& out, Box& box) {\n    return out << box.get();\n}\n",
        ),
        (GIVEN, "def first(n):\n    return is_bad(n)\n", "def is_bad(n):\n    return n >= 2\n\nprint(first(5))\n"),
        (request(Language.PYTHON, "script"), "for n in range(99):\n    print(n)\n", "1 2 3 4 5 6 7 8 9\n" * 9),
    ],
    ids=["a further method", "a further method in Go", "a further operator", "an imitated helper", "tagged output"],
)
def test_what_follows_a_whole_answer_is_left_out(problem: Problem, answer: str, later: str) -> None:
    assert extract_program(problem, sample_of(problem.language, answer, later)) == answer


STD_MAIN = "#include <algorithm>\nusing namespace std;\nint main() {\n    int a = 1, b = 2;\n    CALL;\n}\n"
SWAP = "template <class T>\nvoid swap(T& a, T& b) {\n    T old = a;\n    a = b;\n    b = old;\n}\n"
RUST_FIRST = "fn first(v: &[i32]) -> Option<i32> {\n    v.first().copied()\n}\n"
OPTION = "pub enum Option<T> {\n    None,\n    Some(T),\n}\n"


@pytest.mark.parametrize(
    ("problem", "answer", "explanation"),
    [
        (request(Language.CPP, "program"), STD_MAIN.replace("CALL", "swap(a, b)"), SWAP),
        (
            Problem("p", "", Language.CPP, cases=(Case("", "2"),)),
            "#include <cstdio>\n" + STD_MAIN.replace("CALL", 'printf("%d", max(a, b))'),
            "template <class T>\nconst T& max(const T& a, const T& b) {\n    return a < b ? b : a;\n}\n",
        ),
        (Problem("p", "", Language.RUST, tests="fn main() { assert_eq!(first(&[2]), Some(2)); }"), RUST_FIRST, OPTION),
        (
            request(Language.RUST),
            "fn parse(s: &str) -> Result<i32, std::num::ParseIntError> {\n    Ok(s.parse::<i32>()?)\n}\n",
            "enum Result<T, E> {\n    Ok(T),\n    Err(E),\n}\n",
        ),
        (
            request(Language.RUST, "program"),
            '#[derive(Default)]\nstruct Point { x: i32 }\nfn main() {\n    println!("{}", Point::default().x);\n}\n',
            "impl Default for Point {\n    fn default() -> Self {\n        Point { x: 0 }\n    }\n}\n",
        ),
        (
            request(Language.JAVA, "program"),
            "public class Main {\n  public static void main(String[] args) {\n"
            "    Runnable task = () -> {};\n    new Thread(task).start();\n  }\n}\n",
            "public interface Runnable {\n    void run();\n}\n",
        ),
        (
            request(Language.JAVA, "class"),
            "import java.util.*;\npublic class Age implements Comparable<Age> {\n"
            "  public int compareTo(Age other) { return 0; }\n"
            "  static void sort(List<Age> ages) { Collections.sort(ages); }\n}\n",
            "public interface Comparable<T> {\n    int compareTo(T other);\n}\n",
        ),
    ],
    ids=["swap", "max", "Option", "Result", "a derived trait", "Runnable", "Comparable"],
)
def test_a_later_block_that_explains_the_library_breaks_nothing(
    judges: Judges, problem: Problem, answer: str, explanation: str
) -> None:
    verifier = judges.verifier(problem.language, Limits())
    verdict = judge(verifier, problem, sample_of(problem.language, answer, explanation))
    assert verdict.passed, verdict.detail


@pytest.mark.nightly(after=1)
@pytest.mark.parametrize(
    ("language", "first", "helper"),
    [
        (Language.CPP, "int four() {\n    return twice(2);\n}\n", f"int twice(int n) {BODY}"),
        (Language.CPP, "int twice(int n);\nint four() {\n    return twice(2);\n}\n", f"int twice(int n) {BODY}"),
        (Language.CPP, "struct Box {\n    int twice(int n);\n};\nint main() {\n}\n", f"int Box::twice(int n) {BODY}"),
        (Language.C, "int four(void) {\n    return twice(2);\n}\n", f"int twice(int n) {BODY}"),
        (Language.JAVASCRIPT, "function four() {\n  return twice(2);\n}\n", f"function twice(n) {SCRIPT_BODY}"),
        (
            Language.CPP,
            "#include <numeric>\nusing namespace std;\nint two() { return gcd(2, 4); }\n",
            f"int gcd(int n, int m) {BODY}",
        ),
    ],
    ids=["a call", "a prototype", "a declared method", "a call in C", "a call in a script", "written by hand"],
)
def test_a_broken_helper_in_a_later_block_is_not_left_to_the_library(
    judges: Judges, language: Language, first: str, helper: str
) -> None:
    sample = sample_of(language, first, helper, total=BROKEN)
    assert judge(judges.verifier(language, Limits()), request(language), sample).outcome is Outcome.COMPILE_ERROR


def test_a_wrong_helper_with_a_name_of_the_library_fails(judges: Judges) -> None:
    problem = Problem("p", "", Language.GO, cases=(Case("", "9"),))
    main = GO_START + "func main() {\n\tfmt.Println(max(3, 9))\n}\n"
    sample = sample_of(Language.GO, main, "func max(a, b int) int {\n\treturn a\n}\n")
    assert judge(judges.verifier(Language.GO, Limits()), problem, sample).outcome is Outcome.WRONG_ANSWER


def test_an_answer_with_an_explanation_shares_no_verdict_with_the_same_code_in_one_block() -> None:
    problem, apart = request(Language.RUST), sample_of(Language.RUST, RUST_FIRST, OPTION)
    together = sample_of(Language.RUST, str(extract_program(problem, apart)))

    assert extract_program(problem, together) == extract_program(problem, apart)
    assert program_digest(problem, together) != program_digest(problem, apart)


GCD = "int gcd(int a, int b) {\n    return b ? gcd(b, a % b) : a;\n}\n"
MODULO = "int mod(int a, int b) {\n    while (a >= b) a -= b;\n    return SUM;\n}\n"
GCD_WITH_HELPER = MODULO + GCD.replace("a % b", "mod(a, b)")
LONG_PROGRAM = "int main() {\n" + "    values.push_back(SUM);\n" * 12 + "}\n"
SHORT_PROGRAM = 'int main() {\n    for (int a = 0, b = 1; a < 40; swap(a, b), b += a) printf("%d ", a);\n}\n'


@pytest.mark.parametrize(
    ("draft", "later", "is_version"),
    [
        (LONG_PROGRAM, SHORT_PROGRAM, False),
        (LONG_PROGRAM, 'int main() {\n    int n;\n    scanf("%d", &n);\n    printf("%d", n + n);\n}\n', True),
        (GCD_WITH_HELPER, GCD, True),
        (GCD_WITH_HELPER, MODULO.replace("SUM", "a"), False),
        (MODULO.replace("int a, int b", "a, b"), GCD, True),
        (MODULO.replace("int a, int b", "int x, int y"), GCD, False),
    ],
    ids=["a small program", "one with input", "no helper", "only the helper", "a new name", "another function"],
)
def test_a_final_version_replaces_a_larger_draft(draft: str, later: str, is_version: bool) -> None:
    program = extract_program(request(Language.CPP), sample_of(Language.CPP, draft, later, total="unknown + n"))
    assert (program == later) is is_version, program


@pytest.mark.parametrize(("dropped", "is_replaced"), [("reset", True), ("get", False), ("__len__", False)])
def test_a_corrected_class_may_lack_only_methods_that_nothing_calls(dropped: str, is_replaced: bool) -> None:
    methods = {name: f"    def {name}(self):\n        return SUM\n" for name in ("add", "get", "reset", "__len__")}
    first = f"class Box:\n{''.join(methods.values())}\ndef total():\n    return Box().add() + Box().get()\n"
    later = "class Box:\n" + "".join(text for name, text in methods.items() if name != dropped)

    sample = sample_of(Language.PYTHON, first.replace("SUM", "0"), later)
    program = extract_program(Problem("p", "", Language.PYTHON, tests="total()", entry_point="total"), sample)
    assert (RIGHT in str(program)) is is_replaced


def test_a_statement_is_taken_with_all_its_clauses() -> None:
    imports = "try:\n    from functools import cache\nexcept ImportError:\n    cache = print\n"
    sample = sample_of(Language.PYTHON, imports, "@cache\ndef twice(n):\n    return SUM\n")
    assert imports in str(extract_program(Problem("p", "", Language.PYTHON, tests="twice(2)"), sample))


def test_an_unindented_constructor_is_no_sentence() -> None:
    code = "class Point {\npublic:\nPoint(int x, int y):\nx(x), y(y) {}\nint x, y;\n};\n"
    assert extract_program(request(Language.CPP), Sample("p", 0, code)) == code


@pytest.mark.parametrize("language", [Language.PYTHON, Language.RUST, Language.JAVA])
@pytest.mark.parametrize(
    "line",
    [
        "The twice() method doubles its argument. If it is 0, nothing changes.",
        "Call twice(21) to get 42.",
        "src/lib.rs:",
        '숫자(예: "21" 등)를 두 배로 만듭니다.',
        "twice(21) 返回 42。",
        "Функция twice(n) удваивает число",
        "ฟังก์ชัน(twice)คูณสอง",
    ],
)
def test_prose_beside_unfenced_code_is_left_out(language: Language, line: str) -> None:
    code = PROGRAMS[language].files[0]
    assert extract_program(request(language), Sample("p", 0, f"{line}\n\n{code}\n{line}\n")) == code


@pytest.mark.parametrize(
    "line", ["结果 = twice(2)", "打印(twice(2))", "MAX = 3  # the most that fit.", "if готово:\n    pass"]
)
def test_unfenced_code_that_resembles_prose_is_kept(line: str) -> None:
    code = f"def twice(n):\n    return 2 * n\n{line}\n"
    assert extract_program(request(Language.PYTHON), Sample("p", 0, code)) == code


SHELF = "#include <cstdio>\nstruct Shelf {\n    int put(int n) { return n > 9 ? 9 : n < 0 ? 0 : n + n + n; }\n};\n"
BELL = "struct Bell {\n    int ring(int n) { return SUM; }\n};\n"
DEPOT = 'int main() {\n    std::printf("%d", Shelf().put(Bell().ring(1)));\n}\n'


@pytest.mark.parametrize(("what", "has_main"), [("depot", True), ("library", True), ("class", False)])
def test_a_main_is_an_example_only_of_a_function_or_a_class(what: str, has_main: bool) -> None:
    sample = sample_of(Language.CPP, SHELF, BELL, DEPOT, total=BROKEN)
    program = str(extract_program(Problem("p", f"Implement a {what}.", Language.CPP), sample))
    assert ("main" in program, BROKEN in program) == (has_main, has_main)


@pytest.mark.parametrize("tests", [None, "int main() { return size() != 2; }"])
def test_a_program_gets_the_includes_of_earlier_blocks_that_exist(judges: Judges, tests: str | None) -> None:
    blocks = (
        "#include <string.h>\n#include <absent/lib.h>\nint size(void) {\n    return 1;\n}\n",
        "#include <stdio.h>\nint size(void) {\n    return 2;\n}\n",
        '#include <math.h>\nint size(void) {\n    return stdin ? strlen("ab") : 0;\n}\n',
    )
    problem = Problem("p", "Write a function.", Language.CPP, tests=tests)
    verdict = judge(judges.verifier(Language.CPP, Limits()), problem, sample_of(Language.CPP, *blocks))
    assert verdict.passed, verdict.detail


@pytest.mark.parametrize("language", [Language.C, Language.CPP])
def test_the_includes_of_a_draft_fail_no_whole_program(judges: Judges, language: Language) -> None:
    draft = "#include <math.h>\nint main(void) {\n    return 1;\n}\n"
    final = "#include <stdio.h>\nint sin = 0;\nint main(void) {\n    return sin;\n}\n"
    problem = Problem("p", "Write a program.", language)
    verdict = judge(judges.verifier(language, Limits()), problem, sample_of(language, draft, final))
    assert verdict.passed, verdict.detail


@pytest.mark.nightly(after=1)
@pytest.mark.parametrize(("header_includes", "compiles"), [("", False), ("#include <string>\n", True)])
def test_a_header_gets_no_includes_from_the_main_file(judges: Judges, header_includes: str, compiles: bool) -> None:
    blocks = (
        '#include <iostream>\n#include "Desk.h"\nint main() {\n    Desk().open("a");\n}\n',
        f"{header_includes}class Desk {{\npublic:\n    void open(const std::string& name);\n}};\n",
        '#include "Desk.h"\n#include <iostream>\nvoid Desk::open(const std::string& id) {\n    std::cout << id;\n}\n',
    )
    problem = Problem("p", "Write the first code of a trading platform.", Language.CPP)
    verdict = judge(judges.verifier(Language.CPP, Limits()), problem, sample_of(Language.CPP, *blocks))
    assert verdict.passed == compiles, verdict.detail


@pytest.mark.parametrize("entry_point", [None, "Solution", "Solution().spread", "spread"])
@pytest.mark.parametrize(
    "body", ["", "        spread = 0\n", "        return 0\n", "        return 0\n\nprint(Solution().vowels())\n"]
)
def test_a_later_class_without_the_tested_method_replaces_nothing(entry_point: str | None, body: str) -> None:
    right = "class Solution:\n    def spread(self):\n        return 6\n"
    problem = Problem("p", "", Language.PYTHON, tests="assert Solution().spread() == 6", entry_point=entry_point)
    sample = sample_of(Language.PYTHON, right, f"class Solution:\n    def vowels(self):\n{body}")
    assert extract_program(problem, sample) == right


@pytest.mark.parametrize("entry_point", [None, "Stack"])
def test_a_later_class_that_assigns_its_methods_replaces_the_draft(entry_point: str | None) -> None:
    draft = "class Stack(list):\n    def push(self, x):\n        self.insert(0, x)\n"
    right = "class Stack(list):\n    push = list.append\n"
    problem = Problem("p", "", Language.PYTHON, tests="s = Stack()\ns.push(1)", entry_point=entry_point)
    assert extract_program(problem, sample_of(Language.PYTHON, draft, right)) == right


@pytest.mark.parametrize(
    ("gap", "is_judged"),
    [("...", False), ("int v[] = {1, ...};", False), ("// ...", True), ("try {} catch (...) {}", True)],
)
def test_a_sketch_of_main_is_an_example_unless_a_program_is_requested(gap: str, is_judged: bool) -> None:
    function = "int gcd(int a, int b) {\n    return b ? gcd(b, a % b) : a;\n}\n"
    sample = sample_of(Language.CPP, function, f"int main() {{\n    int g = gcd(4, 6);\n    {gap}\n}}\n")
    assert ("main" in str(extract_program(Problem("p", "Implement gcd.", Language.CPP), sample))) is is_judged
    assert "main" in str(extract_program(request(Language.CPP, "program"), sample))


def test_a_source_that_a_fence_interrupts_is_one_block() -> None:
    start, rest = "struct Box {\n    int get() {\n", "        return n;\n    }\nprivate:\n    int n;\n};\n"
    sample = Sample("p", 0, f"```cpp\n{start}```cpp\n{rest}```")
    assert extract_program(request(Language.CPP, "class"), sample) == start + rest
