"""What is removed from an answer before it is judged: its examples, an outline, a margin."""

import pytest

from halo_forge.answers.extract import extract_code, extract_program
from halo_forge.answers.extract.completions import reclassify_completion
from halo_forge.answers.extract.examples import without_examples
from halo_forge.types import Case, Language, Problem, Sample, SampleForm

PROBLEM = Problem("p", "def f(n):\n", Language.PYTHON, tests="assert f(1) == 1", entry_point="f")
FUNCTION = "def f(n):\n    return n\n"
WITH_TABLE = "table = {}\ndef f(n):\n    return table[n]\n"


@pytest.mark.parametrize(
    "example",
    [
        "assert f(1) == 2\n",
        "n = int(input())\nprint(f'{f(n)}')\n",
        "found = f(None)\nif found:\n    print(1)\nelse:\n    print(2)\n",
        "for n in range(9):\n    assert f(n)\n",
        "unittest.main()\n",
        "n = int(sys.argv[1])\nprint(f(n))\n",
        "print(f([1, 2,",
    ],
)
def test_an_example_becomes_blank_lines(example: str) -> None:
    assert without_examples(PROBLEM, FUNCTION + example) == FUNCTION + "\n" * example.count("\n")


def test_the_answers_own_test_function_is_not_called() -> None:
    code = f"{WITH_TABLE}def check(g):\n    assert g(1) == 2\n"
    assert without_examples(PROBLEM, f"{code}check(f)") == code


@pytest.mark.parametrize(
    "code",
    [
        WITH_TABLE + "for n in range(9):\n    table[n] = n\n    print(n)\n",
        WITH_TABLE + "def fill():\n    table[1] = 1\n    print('ready')\nfill()\n",
        WITH_TABLE + "def fill(into):\n    into[1] = 1\n    print('ready')\nfill(table)\n",
        WITH_TABLE + "def fill():\n    table[1] = 1\ndef main():\n    fill()\n    print('ready')\nmain()\n",
        FUNCTION + "def twice(g):\n    return g\nf = twice(f)\n",
        "def f(n):\n    return LIMIT\ndef g():\n    return 1\nfirst = g()\nLIMIT = first\n",
        "@cache\n" + FUNCTION + "for n in range(5000):\n    f(n)\n",
        FUNCTION + "print([\nf(1),\nf(2)])\n",
        "print(n)\nreturn n\n",
        FUNCTION + "globals().update(one=f(1))\n",
    ],
)
def test_a_statement_that_may_be_needed_stays(code: str) -> None:
    assert without_examples(PROBLEM, code) == code


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "import pytest\n@pytest.mark.parametrize('n', [1])\ndef test_f(n):\n    assert f(n) == n\n"),
        ("import pytest\n", "def test_f():\n    assert f(1) == 1\n"),
        ("import pytest\n", "@pytest.fixture\ndef one():\n    return 1\nclass TestF:\n    x = pytest.approx(1)\n"),
        ("import pytest\n", "CASES = [pytest.param(1)]\nif __name__ == '__main__':\n    pytest.main()\n"),
        ("", "from my_module import f\ndef test_f():\n    assert f(1) == 1\n"),
        ("", "from .main import f\n"),
        ("", "import my_module\nassert my_module.f(1) == 1\n"),
        ("import pandas as pd\n", "data = pd.Series([1])\nprint(f(data))\n"),
        ("from matplotlib import pyplot as plt\n", "plt.plot([f(1)])\nplt.show()\n"),
        ("import matplotlib\n", "def main():\n    matplotlib.plot(f(1))\nif __name__ == '__main__':\n    main()\n"),
        ("from hypothesis import given, strategies\n", "@given(strategies.integers())\ndef test_f(n):\n    f(n)\n"),
    ],
)
def test_own_tests_go_with_the_imports_that_only_they_need(before: str, after: str) -> None:
    blank_before, blank_after = ("\n" * text.count("\n") for text in (before, after))
    assert without_examples(PROBLEM, before + FUNCTION + after) == blank_before + FUNCTION + blank_after


@pytest.mark.parametrize(
    "code",
    [
        "import pandas\n" + FUNCTION,
        "import pandas\ndef f(n):\n    return f'{pandas.NA}'\ndef test_f():\n    assert f(1) == pandas.NA\n",
        "import sympy\ndef f(n):\n    return test_prime(n)\ndef test_prime(n):\n    return sympy.isprime(n)\n",
        "import sympy\ndef f(n):\n    return TABLE[n]\nTABLE = sympy.sieve\n",
        "import sympy\n" + WITH_TABLE + "table[1] = sympy.pi\n",
        "import sympy\n" + WITH_TABLE + "@register\ndef test_pi():\n    return sympy.pi\n",
        "from sympy import f\ndef test_f():\n    assert f(1) == 1\n",
        "import sympy\ndef f(n):\n    return eval(n)\ndef test_f():\n    assert f(1) == sympy.pi\n",
        "import pytest; one = 1\n" + FUNCTION,
    ],
)
def test_an_import_stays_unless_only_own_tests_use_it(code: str) -> None:
    assert without_examples(PROBLEM, code) == code


def test_pytest_goes_also_if_the_problem_uses_it_and_the_answer_is_a_body() -> None:
    tests = "import pytest\ndef test_f():\n    assert f(1) == pytest.approx(1)"
    problem = Problem("p", "def f(n):\n", Language.PYTHON, tests=tests, prompt_is_code=True)
    code = "    return n\nimport pytest\ndef test_f():\n    assert f(1) == pytest.approx(1)\n"
    assert without_examples(problem, code) == "    return n\n\n\n\n"


def test_tests_that_run_the_script_get_all_of_it() -> None:
    problem = Problem("p", "", Language.PYTHON, tests="assert f(1) and run('solution.py')")
    assert without_examples(problem, f"{FUNCTION}print(f(1))").endswith("print(f(1))")


@pytest.mark.parametrize("form", [SampleForm.SOLUTION, SampleForm.COMPLETION])
@pytest.mark.parametrize("text", [f" {FUNCTION}", "```\n  def f(n):\n      return n\n```"])
def test_a_whole_function_loses_its_margin(text: str, form: SampleForm) -> None:
    assert extract_program(PROBLEM, reclassify_completion(PROBLEM, Sample("p", 0, text, form))) == FUNCTION


def test_a_body_with_an_inner_function_keeps_its_margin() -> None:
    body = "    def f(n):\n        return n\n    return f(n)\n"
    assert extract_code(body, "python", "f") == body


@pytest.mark.parametrize("body", ["// the code\n", "// the code\nreturn 0;\n"])
def test_an_outline_of_main_does_not_replace_the_program(body: str) -> None:
    program = 'int main() {\n    puts("1");\n}\n'
    answer = f"```c\n{program}```\nIt starts here:\n```c\nint main() {{\n{body}}}\n```"
    assert extract_program(Problem("p", "", Language.C, cases=(Case("", "1"),)), Sample("p", 0, answer)) == program
