"""What the text of a problem's tests shows: lines that are meant as assertions, and tests that only print."""

import pytest

from halo_forge.problems.checks.set_warnings import findings_in
from halo_forge.problems.checks.vacuous_tests import only_prints
from halo_forge.types import Language, Problem
from halo_forge.verifiers.python.idle_lines import repaired_tests, with_assertions


@pytest.mark.parametrize(
    ("tests", "kind"),
    [
        ("f(1) == 2", "repaired"),
        ("assert f(0) == 1\ndef test_b():\n    f(1) == 2", "repaired"),
        ("assert (f(1) == 2, 'message')", "repaired"),
        ("print(f(1) == 2)\nprint(f(2) == 3)", "prints"),
        ("def test_a():\n    print(f(1) == 2)", "prints"),
        ("f(1) != 2", "repaired"),
        ("f(1) == 2, 'message'", "repaired"),
        ("2 == f(1)", "repaired"),
        ("r = f(1)\nr == 2", "repaired"),
        ("f(\n    1,\n) == 2", "repaired"),
        ("f(1) is None", "repaired"),
        ("f(1) < 2", "repaired"),
        ("from solution import f\nprint(f(1) == 2)", "prints"),
        ("try:\n    assert (f(1) == 2, 'message')\nfinally:\n    pass", "repaired"),
        ("import a\n'''\nf(1) == 2\n'''", None),
        ("assert (f(1), f(2)) == (2, 3)", None),
        ("assert (\n    f(1) == 2\n), 'message'", None),
        ("print(f(1) == 2)\nassert f(1) == 2", None),
        ("with pytest.raises(TypeError):\n    f(1) == 2", None),
        pytest.param("if a: pass\n" + "elif b: pass\n" * 600 + "else:\n    f(1) == 2", "repaired", id="long elif"),
        ("assert (f(1) ==", None),
        ("def check(c): assert (c(1), 2)", None),
        ("assert a; f(2)==3", "repaired"),
        ("f(1) in(1,2)", "repaired"),
        ('"Tests of f."\nprint(f(1) == 2)', "prints"),
        ("async def test_a():\n    async with raises(TypeError):\n        f(1) < 2", None),
        ("try:\n    f(1) < 2\nexcept* TypeError:\n    pass", None),
        ("def test_a(self):\n    def less():\n        f(1) < 2\n    self.assertRaises(TypeError, less)", None),
        ("def less():\n    f(1) < 2\nwith raises(TypeError):\n    less()", None),
        ("async def less():\n    await f(1) < 2\nwith raises(TypeError):\n    run(less())", None),
        ("def less(self):\n    f(1) < 2\ndef test_a(self):\n    self.assertRaises(TypeError, self.less)", None),
        ("def less():\n    f(1) < 2\nassert raises(TypeError, function=less)", None),
        ("def less():\n    f(1) < 2\nfor one in [less]:\n    with raises(TypeError):\n        one()", None),
        ("def less():\n    f(1) < 2\ndef both():\n    less()\nwith raises(TypeError):\n    both()", None),
        ("@pytest.mark.xfail(raises=TypeError, strict=True)\ndef test_a():\n    f(1) < 2", None),
        ("@pytest.mark.xfail\ndef test_a():\n    f(1) < 2", None),
        ("class T:\n    @unittest.expectedFailure\n    def test_a(self):\n        f(1) < 2", None),
        ("class T:\n    @expectedFailure\n    def test_a(self):\n        f(1) < 2", None),
        ("pytestmark = pytest.mark.xfail\ndef test_a():\n    f(1) < 2", None),
        ("@pytest.mark.xfail\nclass TestA:\n    def test_a(self):\n        f(1) < 2", None),
        ("@pytest.mark.timeout(1)\ndef test_a():\n    f(1) < 2", "repaired"),
        ("def check(candidate):\n    candidate(1) == 2\ncheck(f)", "repaired"),
        ("def check(candidate):\n    print(candidate(1) == 2)\ncheck(f)", "prints"),
        ("def check(candidate):\n    assert candidate(1)\nprint(f(1) == 2)\ncheck(f)", None),
        ("for n in (1, 2):\n    print('ok' if f(n) == n else 'FAILED')", "prints"),
        ("def same(n):\n    return f(n) == n\nsame(1)", "prints"),
        ("def check(candidate):\n    return candidate(1) == 2", None),
        ("from checks import *  # the tests are in that module", None),
    ],
)
def test_python_tests_that_cannot_fail_are_repaired_or_recognised(tests: str, kind: str | None) -> None:
    assert (with_assertions(tests) != tests) is (kind == "repaired")
    assert only_prints(Problem("a", "p", Language.PYTHON, tests=tests)) is (kind == "prints")


@pytest.mark.parametrize(
    ("tests", "repaired"),
    [
        ("x = 'é'; f(x) == 2; f(1) < 3  # two\n", "x = 'é'; assert f(x) == 2; assert f(1) < 3  # two\n"),
        ("f(1) == 4  # False\nf(1) == 2  # True", "f(1) == 4  # False\nassert f(1) == 2  # True"),
        ("f(1) == 4  # -> false\nf(1) == 2\n# False", "f(1) == 4  # -> false\nassert f(1) == 2\n# False"),
        ("f(1) == False  # False", "assert f(1) == False  # False"),
        ("assert (f(1) == 2, 'why')", "assert f(1) == 2, 'why'"),
        ("assert (f(1) == 2, f(2) == 3)", "assert f(1) == 2 and f(2) == 3"),
        ("f(\r\n  1) == 2\r\nassert g()", "assert \\\nf(1) == 2\r\nassert g()"),
    ],
)
def test_a_repair_keeps_the_other_code_and_its_line_numbers(tests: str, repaired: str) -> None:
    assert with_assertions(tests) == repaired


@pytest.mark.parametrize(
    ("tests", "reference", "stays"),
    [
        ("cache = Cache()\n'key' in cache\nassert cache.misses == 1", None, True),
        ("vector = Vector(1)\nvector == 'text'\nassert vector == Vector(1)", None, True),
        ("cache = Cache()\n'key' in cache\nassert cache.misses == 1", "class Cache: ...", False),
        ("stack = Stack([1])\nstack.pop() == 1", None, False),
        ("assert f(1) == 1\nf(3) == 9", None, False),
    ],
)
def test_a_comparison_that_may_be_there_for_its_effect_stays_with_a_warning(
    tests: str, reference: str | None, stays: bool
) -> None:
    problem = Problem("a", "p", Language.PYTHON, tests=tests, solution=reference)
    assert (repaired_tests(problem) == tests) is stays
    assert any("is not checked" in what for what, _, _ in findings_in([problem])) is stays


C_HELPER = 'static void expect(int ok) { if (!ok) { failures++; puts("FAIL: assert"); } }\n'


@pytest.mark.parametrize(
    ("language", "tests", "is_vacuous"),
    [
        ("c", C_HELPER + "int main(void) { expect(f(1) == 2); return 0; }", True),
        ("c", C_HELPER + "int main(void) { expect(f(1) == 2); return failures; }", False),
        ("c", 'int main(void) { if (f(1) != 2) { puts("no"); exit(1); } }', False),
        ("c", '#define SAME(a, b) if (a != b) { puts("no"); return 1; }\nint main(void) { SAME(f(1), 2) }', False),
        ("c", '#include "mine.h"\nint main(void) { SAME(f(1), 2); puts("ok"); }', False),
        ("cpp", 'int main() { std::cout << (f(1) == 2 ? "ok" : "no"); }', True),
        ("cpp", 'signed main() { if (f(1) != 2) { std::cout << "no"; return 1; } }', False),
        ("cpp", 'int32_t main() { if (f(1) != 2) { std::cout << "no"; return 1; } }', False),
        ("cpp", "int main() { std::cout << f(1); }", True),
        ("javascript", "console.log(f(1));", True),
        ("cpp", "TEST(A, b) { std::cout << 1; EXPECT_EQ(f(1), 2); }", False),
        ("javascript", 'if (f(1) !== 2) console.error("FAIL");', True),
        ("javascript", "console.assert(f(1) === 2);", False),
        ("javascript", 'if (f(1) !== 2) { console.log("FAIL"); process.exitCode = 1; }', False),
        ("javascript", 'const { equal } = require("node:assert"); equal(f(1), 2); console.log("ok");', False),
        ("typescript", 'import { equal } from "node:assert"; equal(f(1), 2); console.log("ok");', False),
        ("java", "class Main { public static void main(String[] a) { System.out.println(A.f(1) == 2); } }", True),
        ("java", 'void main() { if (f(1) != 2) throw new Error(); IO.println("ok"); }', False),
        ("csharp", 'class T { static int Main() { Console.Write("done"); return A.F(1) - 2; } }', False),
        ("go", 'func main() { if f(1) != 2 { fmt.Println("FAIL") } }', True),
        ("go", 'func TestF(t *testing.T) { if f(1) != 2 { t.Error("no") }; fmt.Println("done") }', False),
        ("go", "func ExampleF() { fmt.Println(F(1))\n// Output: 2\n}", False),
        ("rust", 'fn main() { println!("{}", f(1) == 2); }', True),
        ("rust", 'fn main() -> Result<(), String> { println!("a"); f(1)?; Ok(()) }', False),
        ("rust", '#[test] #[should_panic] fn empty() { println!("{}", f(0)); }', False),
        ("php", 'echo f(1) === 2 ? "ok" : "FAIL";', True),
        ("php", 'f(1) === 2 or exit(1); echo "ok";', False),
        ("bash", 'echo start; [ "$(f 1)" = 2 ]', False),
    ],
)
def test_tests_in_other_languages_only_print_if_nothing_in_them_fails(
    language: str, tests: str, is_vacuous: bool
) -> None:
    assert only_prints(Problem("a", "p", Language(language), tests=tests)) is is_vacuous
