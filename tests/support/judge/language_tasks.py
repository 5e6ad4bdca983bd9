"""One small function in each language, from which tests build answers of many shapes. A new language needs one."""

from typing import NamedTuple

from halo_forge.types import Language


class Task(NamedTuple):
    """``total(n)`` adds 1 to n, if ``BASE`` in its body is 0. The model's own `example` fails."""

    prompt: str
    tests: str
    example: str
    body: str = "    return n == 0 ? BASE : n + total(n - 1);\n}\n"


C = Task("int total(int n) {\n", "int main() { assert(total(3) == 6); }", "int main() { return total(1); }\n")
SCRIPT = Task("function total(n) {\n", "console.assert(total(3) === 6);", "if (total(1)) throw new Error();\n")
METHOD = Task("class Sums {\npublic static int total(int n) {\n", "", "", C.body + "}\n")
TASKS = {
    Language.PYTHON: Task(
        'def total(n):\n    """The sum."""\n',
        "assert total(3) == 6",
        "found = total(1)\nassert found == 9\n",
        "    if n == 0:\n        return BASE\n    return n + total(n - 1)\n",
    ),
    Language.C: C,
    Language.CPP: C,
    Language.JAVASCRIPT: SCRIPT,
    Language.TYPESCRIPT: SCRIPT._replace(prompt="function total(n: number): number {\n"),
    Language.JAVA: METHOD._replace(
        tests="class Main { public static void main(String[] a) { assert Sums.total(3) == 6; } }",
        example="class Demo {\npublic static void main(String[] a) { System.exit(Sums.total(1)); }\n}\n",
    ),
    Language.CSHARP: METHOD._replace(
        tests="using System.Diagnostics;\nclass T { static void Main() { Debug.Assert(Sums.total(3) == 6); } }",
        example="class Demo {\nstatic void Main() { System.Environment.Exit(Sums.total(1)); }\n}\n",
    ),
    Language.GO: Task(
        "package main\n\nfunc total(n int) int {\n",
        "func TestTotal(t *testing.T) { if total(3) != 6 { t.Fail() } }",
        "func main() { panic(total(1)) }\n",
        "\tif n == 0 {\n\t\treturn BASE\n\t}\n\treturn n + total(n-1)\n}\n",
    ),
    Language.RUST: Task(
        "fn total(n: i32) -> i32 {\n",
        "fn main() { assert_eq!(total(3), 6); }",
        "fn main() { assert_eq!(total(1), 9); }\n",
        "    if n == 0 { BASE } else { n + total(n - 1) }\n}\n",
    ),
    Language.PHP: Task(
        "<?php\nfunction total($n) {\n",
        "assert(total(3) == 6);",
        "assert(total(1) == 9);\n",
        "    return $n == 0 ? BASE : $n + total($n - 1);\n}\n",
    ),
    Language.BASH: Task(
        "total() {\n",
        "[[ $(total 3) = 6 ]]",
        "[[ $(total 1) = 9 ]]\n",
        "    if (($1 == 0)); then echo BASE; else echo $(($1 + $(total $(($1 - 1))))); fi\n}\n",
    ),
}
