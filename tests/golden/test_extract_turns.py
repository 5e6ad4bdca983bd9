"""Extraction from whole turns of today's models: thinking, tokens around the answer, and blocks beside the program."""

import pytest

from halo_forge.answers.extract import Refusal, extract_code, extract_program, is_only_reasoning, labelled_language
from halo_forge.types import Case, Language, Problem, Sample

RIGHT = "def span(xs):\n    return max(xs) - min(xs)\n"
DRAFT = "def span(xs):\n    return max(xs)\n"


def fenced(code: str, tag: str = "python") -> str:
    return f"```{tag}\n{code}```"


# As the chat templates render a turn: what starts the thinking, what is between it and the answer, and the rest.
TURNS = {
    "qwen": ("<think>\n", "\n</think>\n\n", "<|im_end|>\n"),
    "glm": ("\n<think>", "</think>\n<|begin_of_box|>", "<|end_of_box|><|user|>"),
    "gpt-oss": ("<|channel|>analysis<|message|>", "<|end|><|start|>assistant<|channel|>final<|message|>", "<|return|>"),
    "gpt-oss with a header and a format": (
        "<|start|>assistant<|channel|>analysis<|message|>",
        "<|end|><|start|>assistant<|channel|>final <|constrain|>python<|message|>",
        "<|end|>",
    ),
    "gpt-oss without tokens": ("analysis", "assistantfinal", ""),
    "gemma 4": ("<|channel>thought\n", "\n<channel|>", "<turn|>\n"),
    "gemma 4 with a header": ("<|turn>model\n<|channel>thought\n", "<channel|>", "<turn|>\n"),
    "magistral": ("[THINK]", "[/THINK]", "</s>"),
    "seed": ("<seed:think>", "</seed:think>\n", "<seed:eos>"),
    "minimax": ("<mm:think>", "</mm:think>", "[e~[\n"),
    "command a": ("<|START_THINKING|>", "<|END_THINKING|><|START_RESPONSE|>", "<|END_RESPONSE|><|END_OF_TURN_TOKEN|>"),
    "cohere north": ("<|CHATBOT_TOKEN|><|START_THINKING|>", "<|END_THINKING|><|START_TEXT|>", "<|END_TEXT|>"),
    "kimi k3": ("<|open|>think<|sep|>", "<|close|>think<|sep|><|open|>response<|sep|>", "<|close|>response<|sep|>"),
    "granite": ("<think>", "</think><response>", "</response><|end_of_text|>"),
    "solar": ("<|think|>", "<|end|><|begin|>assistant<|content|>", "<|end|>"),
    "muse": (" to=self<|message|>", "<|eom|><|start|>assistant to=user<|message|>", "<|eot|>"),
    "inkling": ("<|message_model|><|content_thinking|>", "<|end_message|><|message_model|><|content_text|>", ""),
    "apriel": ("Here are my reasoning steps:\n", "\n[BEGIN FINAL RESPONSE]\n", "\n[END FINAL RESPONSE]\n<|end|>"),
    "open thoughts": ("<|begin_of_thought|>\n", "<|end_of_thought|>\n<|begin_of_solution|>\n", "<|end_of_solution|>"),
}
THOUGHTS = [f"Try:\n{fenced(DRAFT)}", f"Try:\n\n{DRAFT}\nNo, it's `max - min`.", f"Try:\n```python\n{DRAFT}Hm."]


@pytest.mark.parametrize("model", TURNS)
def test_only_what_follows_the_thinking_is_the_answer(model: str) -> None:
    start, between, end = TURNS[model]
    for thought in THOUGHTS:
        for opening in (start, ""):  # the chat template may have opened it
            for answer in (RIGHT, fenced(RIGHT), f"`span` subtracts:\n\n{fenced(RIGHT)}\nThat is all."):
                assert extract_code(f"{opening}{thought}{between}{answer}{end}", "python", "span") == RIGHT
            assert extract_code(f"{opening}{thought}{between}I do not know.{end}", "python", "span") is None


@pytest.mark.parametrize("model", TURNS)
def test_a_draft_in_unfinished_thinking_is_no_answer(model: str) -> None:
    text = f"{TURNS[model][0]}Try:\n{fenced(RIGHT)}\nBut wait, what about"
    assert extract_code(text, "python", "span") is None
    assert is_only_reasoning(text)


@pytest.mark.parametrize("end", ["</think>\nIt was right.", ""])
def test_thinking_after_the_answer_does_not_replace_it(end: str) -> None:
    assert extract_code(f"{fenced(RIGHT)}\n<think>\nOr:\n{fenced(DRAFT)}\n{end}", "python", "span") == RIGHT


@pytest.mark.parametrize(
    "code",
    [
        "def span(xs):\n    return xs[THINK]\n",
        "def span(xs):\n    return [DONE]\n",
        "analysisResult = 1\ndef span(xs):\n    return analysisResult\n",
        "def span(s):\n    return s.split('[/THINK]')[1].split('assistantfinal')[0].strip(\"<|begin_of_box|>\")\n",
        'def span(xs):\n    """\n[BEGIN]\n[DONE]\n    """\n    return 0\n',
    ],
)
def test_code_that_looks_like_marks_is_kept(code: str) -> None:
    assert extract_code(code, "python", "span") == code
    assert extract_code(f"<think>Hm.</think>{fenced(code)}", "python", "span") == code


@pytest.mark.parametrize(
    "text",
    [
        f"<|START_RESPONSE|>{RIGHT}<|END_RESPONSE|>{DRAFT}",
        f"<|answer|>{RIGHT}",
        f"Here:<|START_TEXT|>{fenced(RIGHT)}<|END_TEXT|>",
        f"{fenced(DRAFT)}\nFinally:\n<|begin_of_box|>\n{fenced(RIGHT)}\n<|end_of_box|>",
        f"{fenced(DRAFT)}\nFinally: <|begin_of_box|>{RIGHT}<|end_of_box|>.",
        f"It is <|begin_of_box|>max - min<|end_of_box|>:\n{fenced(RIGHT)}",
        fenced(f"<|begin_of_box|>{RIGHT}<|end_of_box|>\n"),
        f"[BEGIN]\n{RIGHT}[DONE]\n",
        f"[BEGIN] {RIGHT}[DONE]",
        f"{RIGHT}[DONE]\n\nThe next task:\n[BEGIN]\n{DRAFT}[DONE]",
        f"[BEGIN]\n{fenced(RIGHT)}\n[DONE]",
        fenced(f"[BEGIN]\n{RIGHT}[DONE]\n"),
        f"The stream ends with:\n```text\n[DONE]\n```\n{fenced(RIGHT)}",
        f"````python\n{RIGHT}```\nThat is all.",
        f"````python\n{DRAFT}```\nBetter:\n````python\n{RIGHT}````",
        f"```python\n{RIGHT}`````",
        f"```python\n{RIGHT}``",
        f"````markdown\nThe function:\n{fenced(RIGHT)}\n````\nThat is all.",
    ],
)
def test_markers_and_fences_around_the_answer_are_dropped(text: str) -> None:
    assert extract_code(text, "python", "span") == RIGHT


@pytest.mark.parametrize(
    "text",
    [
        f"```python\n{RIGHT.rstrip()}```\nThat is all.",
        f"```python\n{DRAFT.rstrip()}```\nBetter:\n```python\n{RIGHT.rstrip()}```\nThat is all.",
        f"[BEGIN]\n '{RIGHT.rstrip()}' \n[DONE]",
        fenced(RIGHT) + "\nYou gave me:\n" + fenced("def span(xs):\n    raise NotImplementedError('to do')\n"),
    ],
)
def test_glued_fences_quotes_and_stubs_do_not_spoil_the_answer(text: str) -> None:
    assert extract_code(text, "python", "span") in (RIGHT, RIGHT.rstrip())


@pytest.mark.parametrize("line", ["# ends with ```", 'doc = """a ```\n"""'])
def test_a_fence_at_the_end_of_a_comment_or_in_a_string_closes_nothing(line: str) -> None:
    assert extract_code(f"```python\n{line}\n{RIGHT}", "python", "span") == f"{line}\n{RIGHT}"


def test_nothing_after_an_empty_turn_is_the_answer() -> None:
    assert extract_code(f"<|im_end|>\n<|im_start|>user\n{RIGHT}", "python", "span") is None


def program(problem: Problem, *blocks: str) -> str | Refusal:
    return extract_program(problem, Sample("p", 0, "\n\nAnd:\n\n".join(blocks)))


CLASS = "class Solution:\n    def span(self, nums):\n        best = max(nums)\n        return best - min(nums)\n"


@pytest.mark.parametrize("entry_point", [None, "Solution().span"])
@pytest.mark.parametrize(
    "other",
    [
        "for x in nums:\n    best = max(best, x)\n",
        "if len(nums) == 1:\n    return 0\n",
        "best = largest\n",
        "def brute(a):\n    return max(x - y for x in a for y in a)\n",
        "assert Solution().span([1, 5, 3]) == 5\n",
        "def span(self, nums):\n    return nums\n",
        "class Solution:\n    def span(self, nums):\n        pass\n",
        "def span(nums):\n    for each x in nums:\n        best = x\n",
    ],
)
def test_the_block_that_defines_the_tested_function_is_the_answer(other: str, entry_point: str | None) -> None:
    tests = "f = Solution().span\nassert f([1, 2]) == 1\n"
    problem = Problem("p", "", Language.PYTHON, tests=tests, entry_point=entry_point)
    assert program(problem, fenced(other), fenced(CLASS)) == CLASS
    assert program(problem, fenced(CLASS), fenced(other)) == CLASS


def test_tested_functions_may_be_in_several_blocks() -> None:
    low = "def low(xs):\n    return min(xs)\n"
    problem = Problem("p", "", Language.PYTHON, tests="assert span([1, 2]) == low([1])\n")
    assert program(problem, fenced(DRAFT), fenced(RIGHT), fenced(low), fenced("print(low([1]))\n")) == f"{RIGHT}\n{low}"


READING = {
    "python": "xs = list(map(int, input().split()))\nprint(max(xs) - min(xs))\n",
    "cpp": "#include <iostream>\nint main() { int a; std::cin >> a; std::cout << a; }\n",
    "java": "class A {\npublic static void main(String[] a) throws Exception {\n"
    "    System.out.print(System.in.read());\n} }\n",
    "javascript": "const text = require('fs').readFileSync('/dev/stdin', 'utf8');\nconsole.log(text);\n",
    "bash": "read a b\necho $((a - b))\n",
}


@pytest.mark.parametrize(
    ("language", "other"),
    [
        ("python", fenced("for each x:\n    hi = max(hi, x)\n", "")),
        ("python", fenced("n = input()\nfor i = 1 to n:\n    print(i)\n")),
        ("python", fenced("n = input()\nwhile n:\n    print(n)\n", "pseudocode")),
        ("python", fenced("import random\nprint(*(random.randint(1, 9) for _ in range(9)))  # the input\n")),
        ("python", fenced("xs = [1, 5, 3]\nprint(max(xs) - min(xs))\n")),
        ("python", fenced("import io, sys\nsys.stdin = io.StringIO('1 2')\nprint(input())\n")),
        ("python", fenced("import sys\nfor line in sys.stdin:\n    ys = line.split()\n")),
        ("cpp", fenced('#include <cstdio>\nint main() { for (int i = 0; i < 9; i++) printf("%d ", i); }\n', "cpp")),
        ("java", fenced("class Gen {\npublic static void main(String[] a) {\n    System.out.print(1);\n} }\n", "java")),
        ("javascript", fenced("for (let i = 0; i < 9; i++) console.log(Math.random());\n", "js")),
        ("bash", fenced('for i in 1 2; do echo "$RANDOM"; done\n', "bash")),
    ],
)
def test_a_program_that_reads_its_input_is_not_replaced(language: str, other: str) -> None:
    problem = Problem("p", "", Language(language), cases=(Case("1 2\n", "1\n"),))
    assert program(problem, fenced(READING[language], language), other) == READING[language]
    includes = "#if __has_include(<cstdio>)\n#include <cstdio>\n#endif\n\n" if language == "cpp" else ""
    assert program(problem, other, fenced(READING[language], language)) == includes + READING[language]


def test_a_program_need_not_read_if_there_is_no_input() -> None:
    problem = Problem("p", "", Language.PYTHON, cases=(Case("", "1\n"),))
    assert program(problem, fenced(READING["python"]), fenced("print(1)\n")) == "print(1)\n"


@pytest.mark.parametrize(
    ("text", "expected", "language"),
    [
        (fenced("x\n", "C++"), None, Language.CPP),
        (fenced("x\n", "cpp") + "\n" + fenced("g++ a.cpp\n", "bash"), Language.PYTHON, Language.CPP),
        (fenced("x\n", "py") + "\n" + fenced("x\n", "cpp"), Language.PYTHON, Language.PYTHON),
        ("<think>" + fenced("x\n", "py") + "</think>" + fenced("x\n", "rust"), Language.PYTHON, Language.RUST),
        (fenced("ls\n", "sh"), None, Language.BASH),
        (fenced("x\n", "") + "\n" + fenced("1\n", "text"), Language.PYTHON, None),
    ],
)
def test_the_label_of_an_answer(text: str, expected: Language | None, language: Language | None) -> None:
    assert labelled_language(text, expected) is language
