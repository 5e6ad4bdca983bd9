"""Checkers and interactors in every convention, from a problem's keys to the verdict."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge import Judge
from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.verifiers.verdict import judge
from support.judge.judging import Judges, missing_tools

pytestmark = pytest.mark.extended

# Any two different positive numbers whose sum is the input are right.
CASES = [{"stdin": "5\n", "expected_output": "1 4\n"}, {"stdin": "8\n", "expected_output": "1 7\n"}]
RULE = """
import sys
def is_right(given, output):
    a, b = map(int, output.split())
    return 0 < a != b > 0 and a + b == int(given)
"""
KATTIS_C = """#include <stdio.h>
#include "codes.h"
int main(int count, char **arguments) {
    int n, a, b;
    char path[99];
    fscanf(fopen(arguments[1], "r"), "%d", &n);
    if (scanf("%d %d", &a, &b) == 2 && a > 0 && b > 0 && a != b && a + b == n) return RIGHT;
    sprintf(path, "%sjudgemessage.txt", arguments[3]);
    fprintf(fopen(path, "w"), "no pair, says %s", arguments[4]);
    return WRONG;
}
"""
CHECKERS: dict[str, Any] = {
    "kattis": {
        "convention": "kattis",
        "language": "c",
        "source": KATTIS_C,
        "files": {"codes.h": "enum { RIGHT = 42, WRONG };"},
        "args": ["the flag"],
    },
    "testlib": {
        "convention": "testlib",
        "source": RULE + "sys.exit(0 if is_right(*(open(path).read() for path in sys.argv[1:3])) else 1)",
    },
    "open-r1": {
        "convention": "open-r1",
        "source": RULE + "print(100 * is_right(open(sys.argv[1]).read(), open(sys.argv[3]).read()))",
    },
    "function": RULE + "def check(given, output, expected):\n    return is_right(given, output)\n",
}
OTHER_PAIR = "print(int(input()) - 2, 2)"


@pytest.fixture
def problem_of(tmp_path: Path) -> Any:
    def load(**keys: Any) -> Problem:
        path = tmp_path / "p.jsonl"
        path.write_text(json.dumps({"id": "p", "prompt": "p", "language": "python", "cases": CASES, **keys}))
        return load_problems(str(path)).problems[0]

    return load


def verdict_of(judges: Judges, problem: Problem, source: str, limits: Limits | None = None) -> Verdict:
    verifier = judges.verifier(problem.language, limits or Limits())
    return judge(verifier, problem, Sample(problem.id, 0, source, SampleForm.PROGRAM))


@pytest.mark.parametrize("convention", CHECKERS)
def test_a_checker_decides(judges: Judges, problem_of: Any, convention: str) -> None:
    problem = problem_of(checker=CHECKERS[convention])
    assert verdict_of(judges, problem, OTHER_PAIR).outcome is Outcome.ACCEPTED
    half = verdict_of(judges, problem, "n = int(input())\nprint(n // 2, n - n // 2)")
    assert (half.outcome, half.tests_passed, half.case, half.stdout) == (Outcome.WRONG_ANSWER, 1, 2, "4 4\n")
    assert convention != "kattis" or half.detail == "case 2 of 2: the checker says: no pair, says the flag"
    assert verdict_of(judges, problem, OTHER_PAIR + "\nexit(1)").outcome is Outcome.RUNTIME_ERROR


def test_the_answer_has_no_file_of_the_checker(judges: Judges, problem_of: Any) -> None:
    problem = problem_of(checker="def check(given, output, expected):\n    return output.strip() == '[]'\n")
    source = "import glob\nprint([p for p in glob.glob('**', recursive=True) if 'case' in p or 'checker' in p])"
    assert verdict_of(judges, problem, source).outcome is Outcome.ACCEPTED


@pytest.mark.parametrize(
    ("convention", "source", "why"),
    [
        ("kattis", "pass", "exit status 0"),
        ("kattis", "open('feedback/nextpass.in', 'w').write('1'); raise SystemExit(42)", "multi-pass"),
        ("kattis", "#include <stdio.h>\nint main() { return }", "does not compile"),
        ("testlib", "raise SystemExit(3)", "exit status 3"),
        ("testlib", "1 / 0", "ZeroDivisionError"),  # Python's exit status 1 is testlib's for a wrong answer
        ("testlib", "def (", "SyntaxError"),
        ("open-r1", "print('yes')", "'yes' instead of a number"),
        ("open-r1", "import os; os.abort()", "SIGABRT"),
        ("function", "def check(a, b, c): return 1 / 0", "ZeroDivisionError"),
        ("function", "def check(a, b, c): return False, 'no'", "not True or False"),
        ("function", "def check(a, b, c):\n    while True: pass", "CPU time"),
    ],
)
def test_a_fault_of_the_checker_is_no_verdict(
    judges: Judges, problem_of: Any, convention: str, source: str, why: str
) -> None:
    problem = problem_of(checker={"convention": convention, "source": source}, time_limit=0.5)
    verdict = verdict_of(judges, problem, OTHER_PAIR, Limits(compile_cpu_s=1))
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert why in verdict.detail


@pytest.mark.parametrize("convention", ["function", "open-r1"])
def test_an_output_that_a_lax_checker_cannot_parse_is_wrong(judges: Judges, problem_of: Any, convention: str) -> None:
    verdict = verdict_of(judges, problem_of(checker=CHECKERS[convention]), "print('none')")
    assert (verdict.outcome, "ValueError" in verdict.detail) == (Outcome.WRONG_ANSWER, True)


def test_a_failure_stands_if_the_checker_fails_on_a_later_case(judges: Judges, problem_of: Any) -> None:
    problem = problem_of(checker="def check(given, output, expected):\n    return 1 / (int(given) - 8) > 0\n")
    assert verdict_of(judges, problem, OTHER_PAIR).outcome is Outcome.WRONG_ANSWER


@pytest.mark.parametrize(
    ("convention", "source"),
    [
        ("kattis", "open('feedback/score.txt', 'w').write(input().split()[1]); exit(42)"),
        ("kattis", "open('feedback/score_multiplier.txt', 'w').write(str(int(input().split()[1]) / 4)); exit(42)"),
        ("testlib", "import sys; sys.stderr.write('points ' + open(sys.argv[2]).read().split()[1]); exit(7)"),
    ],
)
def test_only_full_points_pass(judges: Judges, problem_of: Any, convention: str, source: str) -> None:
    problem = problem_of(checker={"convention": convention, "source": source})
    problem = replace(problem, cases=(Case("5\n", "1 4\n", full_score=4),))
    assert verdict_of(judges, problem, "print(1, 4)").outcome is Outcome.ACCEPTED
    assert verdict_of(judges, problem, "print(2, 3)").outcome is Outcome.WRONG_ANSWER


# The interactor sends its input, and wants it back.
ECHO = "import sys\nword = open(sys.argv[1]).read().strip()\nprint(word, flush=True)\nreply = sys.stdin.readline()\n"
INTERACTORS: dict[str, dict[str, Any]] = {
    "kattis": {"interactor": ECHO + "sys.exit(42) if reply.strip() == word else sys.exit(43)"},
    "testlib": {"interactor": {"convention": "testlib", "source": ECHO + "sys.exit(reply.strip() != word)"}},
    "testlib and a checker": {
        "interactor": {"convention": "testlib", "source": ECHO + "open(sys.argv[2], 'w').write(reply)"},
        "checker": "def check(given, output, expected):\n    return output == given\n",
    },
    "function": {"interactor": "def interact(given, _):\n    print(given.strip())\n    return input() == given[0]\n"},
}
SECRETS = [{"stdin": "5\n"}, {"stdin": "8\n"}]


@pytest.mark.parametrize("convention", INTERACTORS)
def test_an_interactor_decides(judges: Judges, problem_of: Any, convention: str) -> None:
    problem = problem_of(cases=SECRETS, **INTERACTORS[convention])
    assert verdict_of(judges, problem, "print(input())").outcome is Outcome.ACCEPTED
    five = verdict_of(judges, problem, "print(5)")
    assert (five.outcome, five.tests_passed, five.case) == (Outcome.WRONG_ANSWER, 1, 2)
    assert verdict_of(judges, problem, "pass").outcome is Outcome.WRONG_ANSWER
    assert verdict_of(judges, problem, "print(").outcome is Outcome.COMPILE_ERROR


@pytest.mark.parametrize(
    ("interactor", "source", "outcome"),
    [
        ("exit(43)", "input()", Outcome.WRONG_ANSWER),  # the program crashes only because nobody answers
        ("sys.stdin.read(); exit(43)", "1 / 0", Outcome.RUNTIME_ERROR),
        ("exit(42)", "input()", Outcome.RUNTIME_ERROR),
        ("exit(42)", "import sys; sys.stdin.read(); print('x' * 10**6)", Outcome.ACCEPTED),
        ("print('x' * 10**6); exit(42)", "pass", Outcome.ACCEPTED),
        ("sys.stdin.read(); exit(43)", "while True: pass", Outcome.TIME_LIMIT),
        ("sys.stdin.read(); exit(1)", "1 / 0", Outcome.JUDGE_ERROR),
        pytest.param("input(); exit(42)", "input()", Outcome.TIME_LIMIT, marks=pytest.mark.nightly),
    ],
)
def test_the_order_of_verdicts(judges: Judges, problem_of: Any, interactor: str, source: str, outcome: Outcome) -> None:
    keys = {"convention": "kattis", "source": f"import sys\n{interactor}"}
    assert verdict_of(judges, problem_of(cases=SECRETS[:1], interactor=keys, time_limit=0.5), source).outcome is outcome


@pytest.mark.nightly
def test_the_time_of_a_slow_interactor_is_not_the_answers(judges: Judges, problem_of: Any) -> None:
    source = "import time\nwhile time.process_time() < 6: pass\nprint(1, flush=True)\ninput()\nexit(42)"
    problem = problem_of(cases=SECRETS[:1], interactor={"convention": "kattis", "source": source}, time_limit=0.5)
    assert verdict_of(judges, problem, "print(input())").outcome is Outcome.ACCEPTED


ECHOES = {
    Language.C: '#include <stdio.h>\nint main() { int n; scanf("%d", &n); printf("%d\\n", n); }',
    Language.CPP: "#include <iostream>\nint main() { int n; std::cin >> n; std::cout << n << std::endl; }",
    Language.RUST: 'fn main() { let mut s = String::new(); std::io::stdin().read_line(&mut s).ok(); print!("{s}") }',
    Language.GO: 'package main\nimport "fmt"\nfunc main() { var n int; fmt.Scan(&n); fmt.Println(n) }',
    Language.JAVA: "class A { public static void main(String[] a) {\n"
    "System.out.println(new java.util.Scanner(System.in).nextInt()); } }",
    Language.JAVASCRIPT: "process.stdin.once('data', line => process.stdout.write(line));",
    Language.TYPESCRIPT: "process.stdin.once('data', line => process.stdout.write(line));",
    Language.CSHARP: "class A { static void Main() { System.Console.WriteLine(System.Console.ReadLine()); } }",
    Language.PHP: "<?php echo fgets(STDIN);",
    Language.BASH: 'read n; echo "$n"',
}
QUICK = (Language.C, Language.JAVASCRIPT, Language.BASH)


@pytest.mark.parametrize(
    "language", [pytest.param(one, marks=() if one in QUICK else pytest.mark.nightly) for one in ECHOES]
)
def test_every_language_is_checked_and_can_talk(judges: Judges, problem_of: Any, language: Language) -> None:
    for keys in (INTERACTORS["kattis"], {"checker": INTERACTORS["testlib and a checker"]["checker"]}):
        problem = problem_of(cases=SECRETS[:1], language=language.value, **keys)
        assert verdict_of(judges, problem, ECHOES[language]).outcome is Outcome.ACCEPTED


@pytest.mark.parametrize(
    "language", [pytest.param(one, marks=() if one in QUICK else pytest.mark.nightly) for one in ECHOES]
)
def test_an_interactor_may_be_in_any_language(judges: Judges, problem_of: Any, language: Language) -> None:
    if missing := missing_tools(language):
        pytest.skip(f"{missing[0]} is not installed")
    interactor = {"convention": "testlib", "language": language.value, "source": ECHOES[language]}
    problem = problem_of(cases=SECRETS[:1], interactor=interactor)
    assert verdict_of(judges, problem, "print(7)\nassert input() == '7'").outcome is Outcome.ACCEPTED


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"checker": "import sys\nprint(sys.argv)"}, "does not show how it is called"),
        ({"checker": {"source": "x", "convention": "spoj"}}, "unknown convention 'spoj'"),
        ({"checker": {"source": "x", "convention": "function"}}, "defines a function"),
        ({"checker": {"source": "x", "convention": "kattis", "files": {"../a": ""}}}, "'../a' can't be"),
        ({"checker": {"source": "x", "conventions": "kattis"}}, "conventions"),
        ({"interactor": {"source": "x", "convention": "open-r1"}}, "has no interactors"),
        ({"checker": CHECKERS["function"], "comparison": "tokens"}, "both 'checker' and 'comparison'"),
        ({"checker": CHECKERS["function"], "cases": None}, "'checker' without 'cases'"),
        ({"checker": CHECKERS["function"], **INTERACTORS["kattis"]}, "only an interactor of testlib"),
    ],
)
def test_invalid_keys_are_refused(problem_of: Any, keys: dict[str, Any], message: str) -> None:
    with pytest.raises(ProblemFileError, match=message):
        problem_of(**keys)


def test_the_checker_is_part_of_the_hash(problem_of: Any) -> None:
    problems = [problem_of(), *(problem_of(checker=checker) for checker in CHECKERS.values())]
    assert len({problem.hash for problem in problems}) == len(problems)


@pytest.mark.parametrize("value", ["is_right", "is_right and 2", "is_right and 'yes'", "[1] * is_right or None"])
def test_a_checker_of_hardtests_has_its_imports_and_may_return_any_true_value(value: str) -> None:
    source = (
        "def output_judging_function(given, output, expected):\n"
        f"    is_right = json.loads(output) == 4 < sys.maxsize\n    return {value}"
    )
    row = {"language": "python", "cases": [{"stdin": "", "expected_output": "4"}], "checker": source}
    with Judge(workers=1) as opened:
        verdicts = opened.batch(["print(4)", "print(5)"], [row, row])
    assert [verdict.outcome for verdict in verdicts] == [Outcome.ACCEPTED, Outcome.WRONG_ANSWER]
