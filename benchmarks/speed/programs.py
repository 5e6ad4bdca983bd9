"""The programs that `table` judges, and the plain commands that build and run them."""

from __future__ import annotations

import random
import re
from collections.abc import Callable, Iterator
from typing import NamedTuple

from halo_forge.problems import load_problems

HEADERS = (
    "bits/stdc++.h",
    "iostream string",
    "iostream vector string algorithm",
    "iostream iomanip vector map set string algorithm cmath sstream",
    "iostream vector queue stack list unordered_map functional memory string algorithm utility cstddef numeric",
)
MISTAKES: tuple[Callable[[str], str], ...] = (
    lambda body: body.replace(";", "", 1),
    lambda body: body + "int broken() { return undeclared_name; }\n",
    lambda body: body.rstrip().removesuffix("}"),
    lambda body: body + "int broken(int x) { return x.size(); }\n",
    lambda body: body + "int broken() { int a = 1 return a; }\n",
)
BROKEN_EVERY = 5
PLAIN_CPP = "g++ -w -O2 -std=gnu++17 -o program main.cpp -pthread && ./program"


class Program(NamedTuple):
    source: str
    expected_output: str


def cpp_programs(count: int) -> list[Program]:
    """Different small programs, spread over the usual sets of headers. A fifth of them do not compile."""
    draw = random.Random(1)
    solutions = list(_demo_solutions())
    draw.shuffle(solutions)

    programs = []
    for number in range(count):
        turn, block = divmod(number, len(HEADERS))
        headers = HEADERS[block].split()
        fitting = [one for needs, one in solutions if needs <= set(headers) or headers == ["bits/stdc++.h"]]
        body, expected_output = fitting[turn % len(fitting)]
        if turn % BROKEN_EVERY == BROKEN_EVERY - 1:
            body = MISTAKES[(block + turn // BROKEN_EVERY) % len(MISTAKES)](body)
        includes = "".join(f"#include <{name}>\n" for name in headers)
        programs.append(Program(f"{includes}\n{body}// {number}\n", expected_output))
    draw.shuffle(programs)
    return programs


def _demo_solutions() -> Iterator[tuple[set[str], Program]]:
    """The headers of each reference that reads no input, and the rest of it."""
    for name in ("demo-train", "demo"):
        for problem in load_problems(name).problems:
            if problem.solution is not None and len(problem.cases) == 1 and not problem.cases[0].stdin:
                body = re.sub(r"^#include.*\n", "", problem.solution, flags=re.MULTILINE)
                headers = set(re.findall(r"#include <(.*?)>", problem.solution))
                yield headers, Program(body, problem.cases[0].expected_output)


class Function(NamedTuple):
    """An answer with its tests. Another number in place of ``NUMBER`` makes it a new answer for every cache."""

    title: str
    answer: str
    tests: str
    file: str
    plain_command: str
    entry_point: str | None = None


FUNCTIONS = {
    "c": Function(
        "C",
        "#include <stdio.h>\n#include <string.h>\n"
        'int digits(int n) { char text[32]; sprintf(text, "%d", n % NUMBER); return strlen(text); }\n',
        "#include <assert.h>\nint main(void) { assert(digits(42) == 2); }\n",
        "main.c",
        "gcc -w -O2 -std=gnu17 -o program main.c -lm && ./program",
    ),
    "cpp": Function(
        "C++",
        "#include <algorithm>\n#include <vector>\n"
        "int least(std::vector<int> v) { v.push_back(NUMBER); std::sort(v.begin(), v.end()); return v[0]; }\n",
        "#include <cassert>\nint main() { assert(least({4, 2}) == 2); }\n",
        "main.cpp",
        PLAIN_CPP,
    ),
    "rust": Function(
        "Rust",
        "fn least(v: Vec<i32>) -> i32 { v.into_iter().min().unwrap_or(NUMBER) }\n",
        "fn main() { assert_eq!(least(vec![4, 2]), 2); }\n",
        "main.rs",
        "rustc -o program main.rs && ./program",
    ),
    "go": Function(
        "Go",
        'package main\n\nimport "sort"\n\n'
        "func least(v []int) int { v = append(v, NUMBER); sort.Ints(v); return v[0] }\n",
        'func main() { if least([]int{4, 2}) != 2 { panic("wrong") } }\n',
        "main.go",
        "go build -o program main.go && ./program",
    ),
    "csharp": Function(
        "C#",
        "class Solution { public static int Rest(int n) { return n % NUMBER; } }\n",
        "class Tests { static void Main() { System.Diagnostics.Debug.Assert(Solution.Rest(42) == 42); } }\n",
        "main.cs",
        "mcs main.cs && mono main.exe",
    ),
    "bash": Function(
        "Bash", "rest() { echo $(($1 % NUMBER)); }\n", '[ "$(rest 42)" = 42 ]\n', "main.sh", "bash main.sh", "rest"
    ),
}
