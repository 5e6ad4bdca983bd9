"""Code extraction against real and faithfully rendered answers of models.

Cases named ``smollm2-...`` are verbatim output of SmolLM2-135M-Instruct; the others are written after the
habits of other models, or for one shape of an answer. What to cut out is model-labelled: a model read them.
"""

import json
from pathlib import Path
from typing import Any

import pytest

from halo_forge.answers.extract import extract_code, strip_reasoning

CASES: list[dict[str, Any]] = [
    json.loads(line)
    for line in (Path(__file__).parent / "extract_cases.jsonl").read_text(encoding="utf-8").split("\n")
    if line
]
# Not valid code of the language: another language, or lines that outside a fence are prose.
KNOWN_BY_THEIR_FENCE = {
    "smollm2-cpp-asked-python-answered",
    "smollm2-cpp-program-answered-in-python-1",
    "smollm2-go-program-answered-in-python-1",
    "smollm2-javascript-capitalize-answered-in-python-1",
    "shape-fence-sh-unknown-command",
    "smollm2-go-fragment-only",
    "smollm2-go-raw-with-hash-lines-lone-fence",
    "smollm2-rust-asked-cpp-in-untagged-fence",
    "unclosed-block-then-tagged-block",
    "end-of-thinking-in-a-comment",
}


@pytest.mark.parametrize("case", CASES, ids=[case["name"] for case in CASES])
def test_extracts_what_a_reader_would_cut_out(case: dict[str, Any]) -> None:
    assert extract_code(case["text"], case["language"], case.get("entry_point")) == case["expected"]


@pytest.mark.parametrize("case", CASES, ids=[case["name"] for case in CASES])
def test_extracted_code_is_left_alone(case: dict[str, Any]) -> None:
    """Code once cut out is not trimmed further, unless it is in another language or no code by itself."""
    if case["name"] in KNOWN_BY_THEIR_FENCE:
        pytest.skip("only its fence tells that all of it is code")
    if case["expected"] is not None:
        assert extract_code(case["expected"], case["language"], case.get("entry_point")) == case["expected"]


TOKENS = [
    *("<|endoftext|>", "<|end_of_text|>", "<|im_end|>", "<|eot_id|>", "<|eom_id|>", "<|end|>", "<|return|>", "<|EOT|>"),
    *("<|user|>", "<|END_OF_TURN_TOKEN|>", "<|file_sep|>", "</s>", "<eos>", "<end_of_turn>", "[|endofturn|]"),
    *("<\uff5cend\u2581of\u2581sentence\uff5c>", "<|im_start|>user", "<|start_header_id|>user<|end_header_id|>"),
]
TWICE = "def twice(x):\n    return 2 * x\n"
OTHER = "def twice(x):\n    return 3 * x\n"


@pytest.mark.parametrize("token", TOKENS)
@pytest.mark.parametrize(
    "answer",
    [
        TWICE + "{token}",
        TWICE + "\n{token}\n\n" + OTHER,
        TWICE.rstrip() + "{token}" + OTHER,
        TWICE.rstrip() + "  # doubled{token}",
        f"```python\n{TWICE}```{{token}}\n```python\n{OTHER}```\n",
        f"```python\n{TWICE}{{token}}\nNow:\n```python\n{OTHER}```\n",
        f"Here's the code:\n```python\n{TWICE}```\nIt's right.{{token}}\nIt's not:\n```python\n{OTHER}```\n",
    ],
)
def test_the_answer_ends_at_a_special_token(answer: str, token: str) -> None:
    code = extract_code(answer.replace("{token}", token), "python", "twice")
    assert code is not None
    assert code.partition("  #")[0].rstrip() == TWICE.rstrip()


@pytest.mark.parametrize("token", TOKENS)
@pytest.mark.parametrize(
    ("language", "code"),
    [
        (
            "python",
            'def cut(s):\n    # behind {token} too\n    """At\n    {token}\n    """\n    return s.split("{token}")\n',
        ),
        (
            "cpp",
            '// behind {token}\nint cut(std::string s) {\n    /* {token}\n    */\n    return s.find("{token}");\n}\n',
        ),
        ("javascript", "/* {token} */\nconst cut = (s) => s.split(`\n{token}`)[0].split('{token}')[0];\n"),
        ("bash", "# at {token} alone\nsed 's/{token}//' <<'END'\n{token}\nEND\n"),
    ],
)
def test_a_special_token_in_the_program_is_text(language: str, code: str, token: str) -> None:
    code = code.replace("{token}", token)
    assert extract_code(code, language) == code
    assert extract_code(f"I cut at `{token}`.\n```{language}\n{code}```\n{token}", language) == code


def test_special_tokens_before_the_answer() -> None:
    for opening in ("<|im_start|>assistant\n", "<|start_header_id|>assistant<|end_header_id|>\n\n", "<s>", "<bos>"):
        assert extract_code(f"{opening}{TWICE}", "python", "twice") == TWICE
    harmony = (
        f"<|channel|>analysis<|message|>\n{OTHER}<|end|><|start|>assistant<|channel|>final<|message|>{TWICE}<|return|>"
    )
    assert extract_code(harmony, "python", "twice") == TWICE


SHORT_PROGRAMS = {
    "bash": [
        *("seq 3", "rev", "sort", "tac | head -n 1", "paste -sd+ | bc", "tr a-z A-Z", "cut -d, -f2", "wc -l", "factor"),
        *(
            "echo Hello, World!",
            "read a b; echo $((a + b))",
            "awk '{ print $2 }'",
            "[ 1 = 1 ] && echo yes",
            "fold -w 3",
        ),
        *(
            "cat <<END\nhi\nEND",
            "# backwards\nrev",
            "LC_ALL=C sort -u",
            "python3 -c 'print(1)'",
            "(read a; echo $a)",
            "pr -2 -t",
        ),
    ],
    "python": [
        *("print(input()[::-1])", "print (1)", "for i in range(3): print(i)", "[print(i) for i in range(3)]"),
        *("x = input(); print(x)", "while 1: print(input())", "*a, = input(); print(a)", "print(\n1)"),
    ],
    "javascript": [
        *("console.log(1)", "for (const c of 'abc') console.log(c)", "[1, 2].forEach(x => console.log(x))"),
        *("(() => { console.log(1) })()", "console.log(\n  1\n)", "process.stdout.write('a')"),
    ],
    "c": ['main(){puts("hi");}', "int main(void) { return 0; }", 'i;main(){for(;i<3;)printf("%d",i++);}'],
    "cpp": ["int main(){}", "#include <iostream>\nint main(){std::cout<<1;}", "auto half(int x) { return x / 2; }"],
    "rust": ['fn main(){println!("hi")}'],
    "go": ["package main\nfunc main(){println(1)}"],
    "java": ["class A{public static void main(String[]a){System.out.print(1);}}", "void main() { IO.println(1); }"],
    "csharp": ["Console.WriteLine(1);", "System.Console.Write(System.Console.ReadLine());"],
    "typescript": ["const n: number = 1; console.log(n)"],
}


@pytest.mark.parametrize(("language", "code"), [(key, code) for key, codes in SHORT_PROGRAMS.items() for code in codes])
def test_short_programs_need_no_fence(language: str, code: str) -> None:
    assert extract_code(code, language) == code
    assert extract_code(f"Sure! Here it is:\n\n{code}\n\nThat should do what you want.\n", language) == f"{code}\n"


@pytest.mark.parametrize("language", SHORT_PROGRAMS)
@pytest.mark.parametrize(
    "text",
    [
        *(
            "42",
            "yes",
            "true",
            "Hello!",
            "N/A",
            "the sum",
            "The answer is 42.",
            "I can't help with that.",
            r"\boxed{5}",
        ),
        *(
            "sort the list and print it",
            "find the largest number",
            "read the numbers and add them up",
            "test it yourself",
        ),
        *("cut the string in two", "head over to the docs", "paste the numbers here", "return the sum", "time is up"),
        *(
            "1. Read the numbers\n2. Add them up\n3. Print the sum",
            "- read\n- sort\n- print",
            "if you want, I can do it",
        ),
        *(
            "You should sort the list first, then remove duplicates.",
            "It works like this: read, sort (in place), print.",
        ),
    ],
)
def test_prose_is_no_program(text: str, language: str) -> None:
    assert extract_code(text, language) is None


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("<think>a</think>b", "b"),
        ("<think>a</think>\n\n    b\n", "    b\n"),
        ("<think>a</think>\n<think>b</think>\nc", "\nc"),
        ("a</think>b", "b"),
        ("a\n</think>\n\nb", "b"),
        ("a `</think>` b\n</think>\nc", "c"),
        ("<think>a", None),
        ("<think>a</thinking>", None),
        ("<think>a</think>", ""),
        ("  \n<thinking>\na\n</thinking>b", "  \nb"),
        ('x = "<think>"', 'x = "<think>"'),
        ('x = s.split("</think>")[1]', 'x = s.split("</think>")[1]'),
        ("s = '''\n<think>\n'''", "s = '''\n<think>\n'''"),
        ("```py\n<think>\n```", "```py\n<think>\n```"),
        ("The <think> tag opens it.", "The <think> tag opens it."),
        ("", ""),
    ],
)
def test_strip_reasoning(text: str, answer: str | None) -> None:
    assert strip_reasoning(text) == answer
