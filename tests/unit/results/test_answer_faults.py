"""A score that measures the prompts or the settings, and not the model, says so."""

from __future__ import annotations

from dataclasses import replace
from string import ascii_lowercase
from typing import Any

import pytest

from halo_forge.problems.base import ProblemSet
from halo_forge.results.caveats.answer_faults import AnswerFault, fault_of, is_code_cut, remedy
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.solvers.prompts import COMPLETE_FUNCTION
from halo_forge.store import JudgedSample, Times
from halo_forge.types import FinishReason, Language, Outcome, Problem, Sample, SampleForm, Verdict
from halo_forge.types.project import Project, Tree
from halo_forge.version import PROMPT_REVISION

STUB = 'def f(x: int) -> int:\n    """Return x.\n\n    >>> f(1)\n    1\n    """\n'
CODE = Problem("p", STUB, Language.PYTHON, tests="assert f(1)", entry_point="f", prompt_is_code=True)
CPP = Problem("p", "int f(int x) {\n", Language.CPP, tests="}", entry_point="f", prompt_is_code=True)
GO = Problem("p", "Write f.", Language.GO, tests="func TestF() {}", entry_point="f")
TYPESCRIPT = replace(GO, language=Language.TYPESCRIPT)
METHOD = Problem("p", "Write f.", Language.PYTHON, tests="assert Solution().f()", entry_point="Solution().f")
FINISHED = replace(CODE, prompt=f"{STUB}    return x\n", entry_point=None)
PROSE = Problem("p", "Write a program that prints the first ten primes, one on a line.", Language.CPP)
STACK = Problem("p", "Write a stack.", Language.JAVA, tests="class Main {}", entry_point="Stack")
FIX = Problem("p", "```cpp\n#include <iostream>\nusing namespace std;\nint main() {\n```\nFix it.", Language.CPP)
COMPLETION, CUT = {"form": SampleForm.COMPLETION}, {"finish_reason": FinishReason.LENGTH}
LOOP = "".join(f"    # The {number}th element is the largest one.\n" for number in range(30))


def judged(text: str, index: int = 0, outcome: Outcome = Outcome.COMPILE_ERROR, **sample: Any) -> JudgedSample:
    return JudgedSample(Sample("p", index, text, **sample), Verdict("p", index, outcome, False), Times())


@pytest.mark.parametrize(
    ("problem", "text", "sample", "fault"),
    [
        (CODE, " \n", COMPLETION, AnswerFault.EMPTY),
        (CODE, "", {"reasoning": "Hm."}, None),
        (CODE, "", {"finish_reason": FinishReason.CONTEXT}, None),
        (CODE, f"```python\n{STUB}```", {}, AnswerFault.NO_BODY),
        (CODE, f"```python\n{STUB}    # Your code here\n    pass\n\nprint(f(1))\n```", {}, AnswerFault.NO_BODY),
        (METHOD, "class Solution:\n    def f(self):\n        pass\n", {}, AnswerFault.NO_BODY),
        (CODE, f"{STUB}\nBecomes:\n{STUB}    return 0\n", {}, None),
        (CODE, f"```python\n{STUB}    passed = x\n```", {}, None),
        (CODE, f"```python\n{STUB}", CUT, None),
        (CODE, "    # TODO\n    pass\n", COMPLETION, AnswerFault.NO_BODY),
        (replace(CODE, prompt="# Write f.\n", entry_point=None), "\ndef f(x):\n    return 0\n", COMPLETION, None),
        (replace(CODE, prompt=f"{STUB}# Write g.\n", entry_point=None), "\ndef g():\n    return 0", COMPLETION, None),
        (CODE, "\ndef g():\n    return 0", COMPLETION, AnswerFault.NO_BODY),
        (CODE, "```python\ndef f(x):\nreturn x\n```", {}, None),
        (CODE, "return 0\n", COMPLETION, None),
        (CODE, "\nreturn 0\n", COMPLETION, None),
        (CODE, "# Add.\ny = x + 1\nreturn y\n", COMPLETION, None),
        (CODE, "    pass\nif __name__ == '__main__':\n    f(1)\n", COMPLETION, AnswerFault.NO_BODY),
        (Problem("p", "# Print 1.\n", Language.PYTHON, prompt_is_code=True), "\nprint(2)\n", COMPLETION, None),
        (CPP, "```cpp\nint f(int x) {\n    // Your code here\n}\n```", {}, AnswerFault.NO_BODY),
        (CPP, "```cpp\nint f(int x);\nint f(int x) {\n    return 0;\n}\n```", {}, None),
        (GO, "```go\nfunc f(x int) []interface{} {\n    return nil\n}\n```", {}, None),
        (GO, "```go\nfunc f(x int) map[int]struct{} {\n    return nil\n}\n```", {}, None),
        (TYPESCRIPT, "```ts\nfunction f(x: number): {} {\n    return x;\n}\n```", {}, None),
        (TYPESCRIPT, "```ts\nfunction f(x) {}\n```\nSo:\n```ts\nfunction f({ x }) {\n    return x;\n}\n```", {}, None),
        (CPP, "```cpp\nauto f = [](int x) { return x; };\nint main() {\n    while ( f(1)) {}\n}\n```", {}, None),
        (CPP, "    // TODO\n}\n", COMPLETION, AnswerFault.NO_BODY),
        (replace(CPP, prompt="void f(int x) {\n    g(x);\n"), "}\n", COMPLETION, None),
        (FINISHED, "\ndef g():\n    return 0", COMPLETION, None),
        (CODE, f'```python\n{STUB}\ndef f(x, end="."):\n    return 0\n```', {}, None),
        (STACK, "class Stack {\n    public Stack() {}\n    int size() { return 0; }\n}", {}, None),
        (FIX, "```cpp\n#include <iostream>\nusing namespace std;\nint main() { cout << 1 }\n```", {}, None),
        (FIX, FIX.prompt, {}, AnswerFault.REPEATS_PROMPT),
        (PROSE, f"{PROSE.prompt}\n```cpp\nint main() {{ return }}\n```", {}, None),
        (CODE, LOOP, CUT, AnswerFault.LOOPS),
        (CPP, "".join(f"    int {name} = 0;\n" for name in ascii_lowercase * 3), CUT, AnswerFault.LOOPS),
        (CPP, "    double bill = 0." + "0" * 500, CUT, AnswerFault.LOOPS),
        (CODE, "codes = {\n" + "".join(f"    '{name}': '{name.upper()}',\n" for name in ascii_lowercase), CUT, None),
        (replace(CODE, suffix="    return x\n"), LOOP, CUT | COMPLETION, AnswerFault.LOOPS),
        (replace(CODE, suffix="    return x\n"), "", COMPLETION, None),
        (CODE, LOOP, {}, None),
        (CODE, COMPLETE_FUNCTION.format(language="Python", code=STUB), {}, AnswerFault.REPEATS_PROMPT),
        (CODE, COMPLETE_FUNCTION.format(language="Python", code=f"```python\n{STUB}    return 0\n```"), {}, None),
        (PROSE, PROSE.prompt, {}, AnswerFault.REPEATS_PROMPT),
        (PROSE, f"// {PROSE.prompt}\nint main() {{", {}, None),
        (CODE, f"Sure!\n```python\n{STUB}    return x\n```", COMPLETION, AnswerFault.CHAT_AS_COMPLETION),
    ],
)
def test_the_fault_of_an_answer(problem: Problem, text: str, sample: dict[str, Any], fault: AnswerFault | None) -> None:
    one = judged(text, **sample)
    assert fault_of(problem, one.sample, one.verdict) is fault


def result(faulty: list[JudgedSample], total: int = 20, style: str = "chat", revision: int = 2) -> Result:
    samples = [*faulty, *(judged(str(index), index, Outcome.ACCEPTED) for index in range(len(faulty), total))]
    run = {"model": {"prompt_style": style}, "sampling": {"temperature": 0.7, "prompt_revision": revision}}
    return summarize(ProblemSet("p", "here", (CODE,)), samples, (1,), run, total)


@pytest.mark.parametrize(("faulty", "total", "is_reported"), [(2, 4, False), (3, 30, True), (3, 31, False)])
def test_a_fault_is_reported_if_many_samples_have_it(faulty: int, total: int, is_reported: bool) -> None:
    found = result([judged(STUB, index) for index in range(faulty)], total)
    assert [(caveat.kind, caveat.samples) for caveat in found.caveats] == [("no_body", faulty)] * is_reported


@pytest.mark.parametrize(
    ("text", "style", "revision", "advice"),
    [
        (STUB, "chat", 1, f"--prompt-revision {PROMPT_REVISION}"),
        (STUB, "chat", 2, "if the prompts are code, --prompt-style completion"),
        ("", "completion", 1, f"--prompt-revision {PROMPT_REVISION}"),
        ("", "completion", 2, "--prompt-style chat"),
        ("", "chat", 1, "--prompt-style completion"),
    ],
)
def test_the_remedy_depends_on_the_prompts(text: str, style: str, revision: int, advice: str) -> None:
    (caveat,) = result([judged(text, index) for index in range(5)], style=style, revision=revision).caveats
    assert advice in caveat.advice


@pytest.mark.parametrize(
    ("settings", "option"),
    [
        ({"tries": 2, "feedback": "errors"}, "--tries or --feedback"),
        ({"tries": 2, "feedback": "full"}, "--tries or --feedback"),
        ({"sampling": {"stop_after_code": True}}, "--stop-after-code"),
        ({"sampling": {"thinking": False}}, "--thinking"),
        ({"sampling": {"think_budget": 99}}, "--think-budget"),
        ({"sampling": {"reasoning_effort": "low"}}, "--reasoning-effort"),
    ],
)
@pytest.mark.parametrize("fault", [AnswerFault.EMPTY, AnswerFault.NO_BODY, AnswerFault.LOOPS])
def test_the_remedy_names_what_completions_refuse(fault: AnswerFault, settings: dict[str, Any], option: str) -> None:
    run = {"sampling": {}, **settings}
    run["sampling"] |= {"prompt_revision": PROMPT_REVISION}
    assert f"--prompt-style completion without {option}" in remedy(fault, Result(pass_at_k={}, run=run))


@pytest.mark.parametrize("run", [{}, {"protocol": {"name": "evalplus"}}])
def test_a_protocol_does_not_judge_the_code_block_of_a_completion(run: dict[str, Any]) -> None:
    samples = [judged(f"Sure!\n```python\n{STUB}    return {index}\n```", index, **COMPLETION) for index in range(3)]
    caveats = summarize(ProblemSet("p", "here", (CODE,)), samples, (1,), {"model": {}, **run}, 3).caveats
    (caveat,) = (caveat for caveat in caveats if caveat.kind == AnswerFault.CHAT_AS_COMPLETION)
    assert ("code blocks were judged" in caveat.what) is not bool(run)


@pytest.mark.parametrize(("protocol", "advice"), [("bigcode", "without that option"), ("evalplus", "style chat")])
def test_a_chat_is_advised_only_if_the_protocol_extracts_its_code(protocol: str, advice: str) -> None:
    run = {"model": {"prompt_style": "completion"}, "sampling": {}, "protocol": {"name": protocol}}
    assert advice in remedy(AnswerFault.CHAT_AS_COMPLETION, Result(pass_at_k={}, run=run))


def test_a_higher_token_limit_is_advised_only_where_it_could_help() -> None:
    loops = [judged(LOOP, index, **CUT) for index in range(5)]
    ended = judged("    return 0\nThe function", 5, **CUT, **COMPLETION)
    found = result([*loops, ended, judged("    return (", 6, **CUT, **COMPLETION)])
    assert [(caveat.kind, caveat.samples) for caveat in found.caveats] == [("looping_answers", 5), ("cut_off", 1)]


@pytest.mark.parametrize("fault", [AnswerFault.EMPTY, AnswerFault.NO_BODY, AnswerFault.REPEATS_PROMPT])
def test_a_function_is_not_advised_a_prompt_style(fault: AnswerFault) -> None:
    run = {"model": {"engine": "function"}, "sampling": {"prompt_revision": PROMPT_REVISION}}
    assert remedy(fault, Result(pass_at_k={}, run=run)).startswith("check what the function")


def test_a_gap_in_a_project_is_cut_like_any_other() -> None:
    project = Project(tree=Tree(), editable=("a.py",), test="pytest", files={"a.py": STUB})
    problem = Problem("p", STUB, Language.PYTHON, project=project, suffix="")
    one = judged("    return (", **CUT, **COMPLETION)
    assert is_code_cut(problem, one.sample, one.verdict)


@pytest.mark.parametrize(
    ("text", "is_cut"),
    [
        ("Here it is:\n```python\n", True),
        ("```python\ndef g(x):\n    return x\n```\nThe function g returns", False),  # more tokens won't rename it
        ("```python\ndef f(x):\n    '''Return ``x``", True),
        ("```python\ndef f(x):\n    return x\n``", False),
        ("> ```python\n> def f(x):\n>     y = (", True),
        ("> ```python\n> def f(x):\n>     return x\n> ```\n> It returns", False),
        ("def f(x):\n    return x\n\nThis function returns the number that it", False),
        ("```python\ndef g(x):\n    return x\n```\nThen:\n```python\ndef f(x):\n    return g(", True),
        ("```python\ndef f(x):\n    return x\n```\nA caller:\n```python\ndef g(x):\n    x = f(x)\n    return x", False),
    ],
)
def test_the_code_is_cut_only_if_the_program_needs_the_last_block(text: str, is_cut: bool) -> None:
    one = judged(text, **CUT)
    assert is_code_cut(CODE, one.sample, one.verdict) is is_cut


def test_an_example_that_is_cut_after_a_brace_is_not_the_code() -> None:
    code = "```cpp\nint f(int x) {\n    if (x) {\n        return 1;\n    }"
    example = "\n    return 0;\n}\n```\nUse it so:\n```cpp\nint main() {\n    if (f(1)) {\n        puts(0);\n    }"
    problem = Problem("p", "Write f.", Language.CPP, tests="int main() {}", entry_point="f")
    for text, is_cut in ((code, True), (code + example, False)):
        one = judged(text, **CUT)
        assert is_code_cut(problem, one.sample, one.verdict) is is_cut


@pytest.mark.parametrize(
    ("text", "outcome", "is_cut"),
    [
        ("a.py\n```python\n<<<<<<< SEARCH\nx\n=======\ny\n>>>>>>> REPLACE\n```\nThis works", Outcome.BAD_EDIT, False),
        ("a.py\n```python\n<<<<<<< SEARCH\nx\n=======\ny", Outcome.BAD_EDIT, True),
        ("a.py\n<<<<<<< SEARCH\nx\n=======\ny", Outcome.BAD_EDIT, True),
        ("a.py\n~~~python\nx = (", Outcome.COMPILE_ERROR, True),
        ("I use a ``` block.\n\na.py\n```python\nx = 1\n```\nThis works", Outcome.WRONG_ANSWER, False),
        ("First we have to", Outcome.NO_CODE, True),
    ],
)
def test_an_answer_to_a_project_is_cut_only_within_an_edit(text: str, outcome: Outcome, is_cut: bool) -> None:
    problem = Problem("p", "Fix it.", Language.PYTHON, project=Project(Tree(), ("a.py",), "pytest"))
    one = judged(text, outcome=outcome, **CUT)
    assert is_code_cut(problem, one.sample, one.verdict) is is_cut


def test_a_chat_answer_that_loops_in_place_of_a_completion_needs_no_more_tokens() -> None:
    found = result([judged(f"```python\n{STUB}{LOOP}", index, **CUT, **COMPLETION) for index in range(5)])
    assert [caveat.kind for caveat in found.caveats] == ["chat_as_completion", "looping_answers"]
