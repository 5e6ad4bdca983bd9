"""What has to hold of code extraction for any answer.

Idempotence is asked of real programs only: for any text it cannot hold, because a fence may call code what
nobody would recognise as code without it.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.answers.extract import extract_code
from support.problems.fuzzing import check_extraction
from support.problems.strategies import answers, answers_with_reasoning, entry_points, languages

pytestmark = pytest.mark.extended

PROGRAMS: dict[str, tuple[str, str]] = {
    "cpp-raw-string": (
        "cpp",
        r"""// Here is a program. It prints its help.
#include <iostream>
#include <vector>

template <typename T>
T sum(const std::vector<T>& xs) {
    T total{};
    for (const auto& x : xs) total += x;
    return total;
}

const char* kHelp = R"md(
# Help

```cpp
int main() {}
```

This is how you use it.
)md";

int main() {
    std::cout << kHelp << sum(std::vector<int>{1, 2, 1'000}) << '\n';
}
""",
    ),
    "c-comment": (
        "c",
        r"""/*
Here is what the program does. It counts.

```
3
```

Output:
*/
#include <stdio.h>

static int count(const char *s) {
    int n = 0;
    while (*s++ != '"') n++; /* "quoted" */
    return n;
}

int main(void) {
    printf("```%d\n", count("abc\""));
    return 0;
}
""",
    ),
    "python-docstring": (
        "python",
        r'''"""Count words.

This module has one function. Here is how to use it:

```python
count("a b")
```
"""

from collections import Counter

SAMPLE = """
```
<think>
```
"""


def count(text):
    # Here is the "main" part. It isn't hard.
    return Counter(text.replace("```", "").split())


if __name__ == "__main__":
    print(count('<think>it\'s</think>'))
''',
    ),
    "python-script": ("python", "n, m = map(int, input().split())\nfor i in range(n):\n    print(i * m)\n"),
    "python-body": ("python", "    seen = set()\n    for x in xs:\n        seen.add(x)\n\n    return sorted(seen)\n"),
    "rust": (
        "rust",
        r"""//! Adds numbers. Here is an example:
//!
//! ```
//! assert_eq!(add(&1, 2), 3);
//! ```
use std::io::{self, Read};

/// Adds.
fn add<'a>(x: &'a i64, y: i64) -> i64 {
    *x + y
}

fn main() {
    let help = "
This text is part of the program.
";
    let mut s = String::new();
    io::stdin().read_to_string(&mut s).unwrap();
    let total = s.split(|c: char| c == '"').filter_map(|w| w.parse::<i64>().ok()).fold(0, |a, b| add(&a, b));
    println!("{help}{total}\\");
}
""",
    ),
    "go": (
        "go",
        r"""package main

import (
	"fmt"
	"regexp"
)

var word = regexp.MustCompile(`\w+\\`)

const text = `
This is a raw string. It has several lines.
`

/*
The main function follows here.
*/
func main() {
	fmt.Println(len(word.FindAllString(text, -1)), `\`)
}
""",
    ),
    "java": (
        "java",
        r'''import java.util.*;

/**
 * Greets. Usage:
 * <pre>
 * ```
 * java Main
 * ```
 * </pre>
 */
public class Main {
    static final String TEXT = """
Here is the text of the program.
```
x
```
""";

    public static void main(String[] args) {
        System.out.println(TEXT + '"');
    }
}
''',
    ),
    "javascript": (
        "javascript",
        r"""'use strict'

const text = `
Here is a template with ${1 + 1} lines.
Output:
\`\`\`
x
\`\`\`
`

function count(s) {
  return s.split('\n').length
}

console.log(count(text))
""",
    ),
    "typescript": (
        "typescript",
        "interface Point {\n  x: number;\n  y: number;\n}\n\n"
        "export const norm = (p: Point): number => Math.hypot(p.x, p.y);\n",
    ),
    "csharp": (
        "csharp",
        r"""using System;

class Program
{
    static void Main()
    {
        var s = @"
This is text. It is not prose.
";
        Console.WriteLine(s.Length);
    }
}
""",
    ),
    "bash": (
        "bash",
        r"""#!/bin/bash
set -euo pipefail
# Here is the readme. It's short.
cat > README.md <<'EOF'
Usage:

```
./run.sh
```

This is the readme of the tool.
EOF
echo "Two lines of text:
This is the second line of it."
for f in *.md; do
    wc -l "$f"
done
""",
    ),
}
programs = st.sampled_from(sorted(PROGRAMS)).map(lambda name: PROGRAMS[name])

WORDS = ["the", "code", "reads", "`n`", "numbers", "it's", "and", "returns", "O(n)", "a", "list", "**fast**", "i.e."]
sentences = st.lists(st.sampled_from(WORDS), min_size=2, max_size=12).map(lambda ws: f"This is it: {' '.join(ws)}.")
paragraphs = st.lists(sentences, min_size=1, max_size=3).map("\n".join)
# No fence, no tag of reasoning, no marker, and nothing that opens a comment or a string over lines.
loose_prose = st.text(st.characters(exclude_characters="`~<|\r'\"/", exclude_categories=["Cs"]), max_size=80)


@given(answers_with_reasoning, languages, entry_points)
def test_no_text_is_too_strange(text: str, language: str, entry_point: str | None) -> None:
    check_extraction(text, language, entry_point)


@given(answers, languages, entry_points)
def test_nothing_is_invented(text: str, language: str, entry_point: str | None) -> None:
    code = extract_code(text, language, entry_point)
    answer = text.replace("\r\n", "\n")
    assert code is None or all(line in answer for line in code.split("\n"))


@pytest.mark.parametrize("name", PROGRAMS)
def test_raw_programs_come_back_unchanged(name: str) -> None:
    language, code = PROGRAMS[name]
    assert extract_code(code, language) == code
    assert extract_code(code.rstrip("\n"), language) == code.rstrip("\n")
    assert extract_code(f"\ufeff\n \n{code}\n\t\n\n", language) == code
    assert extract_code(code.replace("\n", "\r\n"), language) == code


@given(programs, paragraphs, paragraphs)
def test_prose_around_raw_code_is_dropped(program: tuple[str, str], before: str, after: str) -> None:
    language, code = program
    assert extract_code(f"{before}\n\n{code}\n{after}\n", language) == code


@given(
    programs,
    loose_prose,
    loose_prose,
    st.sampled_from(["```", "````", "~~~~~"]),
    st.sampled_from(["", "<|im_end|>", "</s>\n"]),
)
def test_fenced_programs_come_back_whatever_the_prose(
    program: tuple[str, str], before: str, after: str, mark: str, marker: str
) -> None:
    language, code = program
    assert extract_code(f"{before}\n{mark}{language}\n{code}{mark}\n{after}{marker}", language) == code


@given(programs, paragraphs, paragraphs, st.sampled_from(["```", "````", "~~~~~"]))
def test_untagged_fences(program: tuple[str, str], before: str, after: str, mark: str) -> None:
    language, code = program
    assert extract_code(f"{before}\n\n{mark}\n{code}{mark}\n\n{after}", language) == code


VERSIONS = {
    "python": ("def f(xs):\n    return sum(xs)\n", "def f(xs):\n    return max(xs)\n", "print(f([1, 2]))\n"),
    "cpp": (
        "int f(int x) {\n    return x;\n}\n",
        "int f(int x) {\n    return -x;\n}\n",
        "int main() {\n    return f(2);\n}\n",
    ),
    "javascript": ("function f(x) {\n  return x\n}\n", "const f = (x) => -x\n", "console.log(f(2))\n"),
    "go": (
        "func f(x int) int {\n\treturn x\n}\n",
        "func f(x int) int {\n\treturn -x\n}\n",
        "func main() {\n\tprintln(f(2))\n}\n",
    ),
}


@given(st.sampled_from(sorted(VERSIONS)), loose_prose, loose_prose, loose_prose)
def test_the_last_version_counts_whatever_is_said_about_it(
    language: str, before: str, between: str, after: str
) -> None:
    first, last, use = VERSIONS[language]
    answer = f"{before}\n```{language}\n{first}```\n{between}\n```{language}\n{last}```\n"
    assert extract_code(answer, language, "f") == last
    assert extract_code(f"{answer}{after}\n```{language}\n{use}```\n", language, "f") == last


@given(programs, paragraphs, st.sampled_from(["  ", "   ", "    ", "\t"]))
def test_fences_indented_in_a_list(program: tuple[str, str], prose: str, indent: str) -> None:
    language, code = program
    lines = "".join(indent + line if line.strip() else line for line in code.splitlines(keepends=True))
    assert extract_code(f"1. {prose}\n\n{indent}```{language}\n{lines}{indent}```\n2. Done.", language) == code


@given(programs, paragraphs, st.sampled_from(["think", "thinking", "reasoning"]), st.booleans())
def test_drafts_in_reasoning_are_not_the_answer(
    program: tuple[str, str], prose: str, tag: str, opened_by_template: bool
) -> None:
    language, code = program
    opening = "" if opened_by_template else f"<{tag}>\n"
    draft = f"{prose}\n```{language}\ndraft();\n```\n{prose}"
    answer = f"{opening}{draft}\n</{tag}>\n\n{prose}\n\n```{language}\n{code}```\n"
    assert extract_code(answer, language) == code
    if not opened_by_template:
        assert extract_code(opening + draft, language) is None


@given(programs, paragraphs)
def test_extraction_is_idempotent_on_programs(program: tuple[str, str], prose: str) -> None:
    language, code = program
    once = extract_code(f"{prose}\n\n```{language}\n{code}```\n\n{prose}", language)
    assert once is not None
    assert extract_code(once, language) == once
