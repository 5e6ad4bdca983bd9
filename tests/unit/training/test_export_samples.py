"""Which samples `data export` can use, and how it writes them."""

import resource
import shutil
from collections import Counter
from datetime import date
from pathlib import Path

import pytest

from halo_forge.errors import StoreError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import load_problems
from halo_forge.results.raft_run import Dropped
from halo_forge.store import JudgedSample, Times
from halo_forge.training.exporting import rows
from halo_forge.training.exporting.samples import SelectedSample, _program_digest, _why_unusable, open_index
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.exporting.writing import check_output, staging_folder, write_rows
from halo_forge.types import FinishReason, Language, Outcome, Problem, PromptStyle, Sample, SampleForm, Verdict
from halo_forge.types.project import Project, Tree


@pytest.mark.parametrize(("finish", "reason"), [(FinishReason.CODE, None), (FinishReason.LENGTH, Dropped.CUT_OFF)])
def test_an_answer_that_was_stopped_after_its_code_is_whole(finish: FinishReason, reason: str | None) -> None:
    sample = Sample("p", 0, "```python\nprint(1)\n```", finish_reason=finish)
    judged = JudgedSample(sample, Verdict("p", 0, Outcome.ACCEPTED, True), Times())
    assert _why_unusable(Problem("p", "Print 1.", Language.PYTHON), judged, 1, "sft") == reason


@pytest.mark.parametrize(("text", "reasoning"), [("print(1)  # \ud83d", None), ("print(1)", "\ud83d")])
def test_an_answer_with_half_a_surrogate_pair_is_dropped_before_it_can_displace_its_duplicate(
    text: str, reasoning: str | None
) -> None:
    judged = JudgedSample(Sample("p", 0, text, reasoning=reasoning), Verdict("p", 0, Outcome.ACCEPTED, True), Times())
    assert _why_unusable(Problem("p", "Print 1.", Language.PYTHON), judged, 1, "sft") == "not valid Unicode"


def test_an_answer_that_is_only_an_end_token_is_empty() -> None:
    judged = JudgedSample(Sample("p", 0, "<|endoftext|>"), Verdict("p", 0, Outcome.NO_CODE, False), Times())
    assert _why_unusable(Problem("p", "Print 1.", Language.PYTHON), judged, 1, "kto") == "empty"


@pytest.mark.parametrize("form", [SampleForm.SOLUTION, SampleForm.COMPLETION])
def test_an_answer_that_is_only_thinking_is_empty(form: SampleForm) -> None:
    judged = JudgedSample(Sample("p", 0, "<think>Let me", form), Verdict("p", 0, Outcome.NO_CODE, False), Times())
    assert _why_unusable(Problem("p", "def one():\n", Language.PYTHON), judged, 1, "pairs") == "empty"


def test_the_length_of_a_row_has_its_thinking_and_only_one_answer_of_a_pair() -> None:
    prompt, answer = [{"content": "?" * 300}], [{"content": "!", "reasoning_content": "." * 6000}]
    for columns in ({"messages": prompt + answer}, {"prompt": prompt, "chosen": answer, "rejected": answer}):
        assert 2100 < rows.Row(columns, "hash", ()).tokens < 2200


def test_answers_without_code_are_not_the_same_program() -> None:
    problem = Problem("p", "Print 1.", Language.PYTHON)
    texts = ("I cannot do that.", "Sorry, but no.", "Sorry, but no.")
    assert len({_program_digest(problem, Sample("p", 0, text)) for text in texts}) == 2


def test_a_disk_without_room_for_an_empty_index_is_reported(tmp_path: Path) -> None:
    spec, limits = ExportSpec(sources=["run.json"], output="x.jsonl"), resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (1000, limits[1]))
    try:
        with pytest.raises(StoreError, match="make room"), open_index(tmp_path / "index", spec, Counter()):
            pass
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)


def written(problem: Problem, text: str, form: SampleForm, style: PromptStyle = PromptStyle.COMPLETION) -> str:
    answer = SelectedSample(problem, Sample("p", 0, text, form), True, SamplingSettings(prompt_style=style))
    (row,) = rows.kto([answer])
    return str(row.columns["completion"][0]["content"])


def test_an_answer_to_a_project_ends_where_the_judge_ends_it() -> None:
    problem = Problem("p", "Fix it.", Language.PYTHON, project=Project(Tree({}), editable=("a.py",), test="pytest"))
    edit = "a.py\n```python\nx = 1\n```"
    assert written(problem, f"{edit}<|im_end|>\n<|im_start|>user\nThanks!", SampleForm.SOLUTION) == edit
    assert written(problem, "x = 1\n", SampleForm.SOLUTION) == "x = 1\n"


def test_a_private_file_stays_private_when_it_is_overwritten(tmp_path: Path) -> None:
    output = tmp_path / "data.jsonl"
    output.touch(mode=0o400)
    write_rows([b"{}\n"], tmp_path, output, print)
    assert (output.read_text(), output.stat().st_mode & 0o777) == ("{}\n", 0o400)


def test_the_folder_of_a_killed_export_is_removed_by_the_next(tmp_path: Path) -> None:
    output = tmp_path / "data.jsonl"
    with staging_folder(output) as folder:
        shutil.copytree(folder, tmp_path / ".export-killed")
    with staging_folder(output) as running, staging_folder(output):
        assert (Path(running).exists(), (tmp_path / ".export-killed").exists()) == (True, False)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("rest", ["```", "```\n\nThis prints 1.\n"])
def test_a_base_models_closing_fence_is_not_exported_alone(rest: str) -> None:
    """Its prompt has opened the block, and with --stop, the fence does not end the answer."""
    problem = Problem("p", "Print 1.", Language.PYTHON)
    assert written(problem, f"print(1)\n{rest}", SampleForm.SOLUTION) == "```python\nprint(1)\n```"
    whole = f"Here it is:\n```python\nprint(1)\n{rest}"
    assert written(problem, whole, SampleForm.SOLUTION) == whole


def test_a_base_models_answer_to_prose_gets_a_code_block() -> None:
    problem, code = Problem("p", "Write one().", Language.PYTHON), "def one():\n    return 1\n"
    assert written(problem, code, SampleForm.SOLUTION) == f"```python\n{code}```"
    assert written(problem, code, SampleForm.SOLUTION, PromptStyle.CHAT) == code
    assert written(problem, f"{code}<|endoftext|>", SampleForm.SOLUTION) == f"```python\n{code}```"
    for answer in (f"```python\n{code}```", f"Here is the function that you need:\n\n{code}"):
        assert written(problem, answer, SampleForm.SOLUTION) == answer


def test_the_edits_of_a_project_end_where_the_judge_stopped_reading() -> None:
    problem = load_problems(str(Path(__file__).parents[3] / "examples/project/problems.jsonl")).problems[0]
    edits = str(problem.solution)
    assert written(problem, f"{edits}<|im_end|>\n<|im_start|>user\nmore", SampleForm.SOLUTION) == edits


@pytest.mark.parametrize("margins", [(4, 4), (0, 4), (3, 4), (0, 0), (2, 2), (0, 2)])
def test_a_body_gets_the_indentation_that_it_was_judged_with(margins: tuple[int, int]) -> None:
    prompt = 'def one():\n    """One."""\n'
    problem = Problem("p", prompt, Language.PYTHON, tests="assert one() == 1", prompt_is_code=True)
    body = f"{' ' * margins[0]}x = 1\n{' ' * margins[1]}return x\n"
    assert written(problem, body, SampleForm.COMPLETION) == f"```python\n{prompt}    x = 1\n    return x\n```"


@pytest.mark.parametrize(
    ("body", "line"),
    [("xs.sort()", "xs.sort()"), ('return """a\nb"""', "return 'a\\nb'"), ("    f(x)  # y", "f(x)  # y")],
)
def test_an_exported_body_means_what_it_meant_to_the_judge(body: str, line: str) -> None:
    prompt = 'def f(xs):\n    """Do it."""\n'
    problem = Problem("p", prompt, Language.PYTHON, tests="f([])", prompt_is_code=True)
    assert written(problem, body, SampleForm.COMPLETION) == f"```python\n{prompt}    {line}\n```"


@pytest.mark.parametrize(
    ("language", "prompt", "completion", "ending"),
    [
        (Language.CPP, "int one() {\n", "  return '{' > 0;", "  return '{' > 0;\n}"),
        (Language.CPP, "int one() {\n", "  return 1;\n}\n", "  return 1;\n}"),
        (Language.CPP, "int one() {\n", "  return 1;\n}<|endoftext|>", "  return 1;\n}"),
        (Language.JAVA, "class P {\n  int one() {\n", "    return 1;", "    return 1;\n}\n}"),
        (Language.BASH, "one() {\n", "  echo ${#1}", "  echo ${#1}\n}"),
        (Language.BASH, "one() {\n", '  echo "}"', '  echo "}"\n}'),
        (Language.CPP, "int one() {\n", "  if (x > 1'000) {\n  }", "  if (x > 1'000) {\n  }\n}"),
        (Language.JAVASCRIPT, "function one() {\n", "  return /[{]/;", "  return /[{]/;\n}"),
    ],
)
def test_a_completion_becomes_a_whole_program(language: Language, prompt: str, completion: str, ending: str) -> None:
    problem = Problem("p", prompt, language, tests="}\n", prompt_is_code=True)
    assert written(problem, completion, SampleForm.COMPLETION) == f"```{language.value}\n{prompt}{ending}\n```"


@pytest.mark.parametrize(
    ("completion", "ending"),
    [
        ("    return 1;\n  }\n}\n", "    return 1;\n  }\n}"),
        ("    return 1;\n  }\n", "    return 1;\n  }\n}"),
        ("    return 1;\n", "    return 1;\n}\n}"),  # the judge closes a whole body too
        ("    int one = 1;\n", "    int one = 1;"),  # these did not compile, and must not look right
        ("    if (true) { return 1;\n", "    if (true) { return 1;"),
    ],
)
def test_a_method_whose_tests_have_their_own_class_gets_the_end_of_its_class(completion: str, ending: str) -> None:
    prompt = "class P {\n  int one() {\n"
    problem = Problem("p", prompt, Language.JAVA, tests="class Main {}\n", prompt_is_code=True)
    assert written(problem, completion, SampleForm.COMPLETION) == f"```java\n{prompt}{ending}\n```"


def test_a_brace_that_the_model_forgot_stays_missing() -> None:
    problem = Problem("p", "int one() {\n", Language.CPP, tests="}\n", prompt_is_code=True)
    completion = "  if (true) {\n    return 1;"
    assert written(problem, completion, SampleForm.COMPLETION) == f"```cpp\n{problem.prompt}{completion}\n}}\n```"


def test_a_cpp_class_ends_with_its_semicolon() -> None:
    problem = Problem("p", "struct P {\n  int one() {\n", Language.CPP, tests="int main() {}", prompt_is_code=True)
    method = "    return 1;\n  }\n"
    assert written(problem, method, SampleForm.COMPLETION) == f"```cpp\n{problem.prompt}{method}}};\n```"


@pytest.mark.parametrize(
    ("language", "prompt", "body", "helper", "unfinished"),
    [
        (Language.C, "int one(void) {\n", "  return h();", "\nint h(void) { return 1; }", "int two(void) {\n  return"),
        (Language.JAVASCRIPT, "function one() {\n", "  return h();", "\nfunction h() { return 1; }", "test(() => {"),
        (Language.BASH, "one() {\n", "  h", "h() { echo 1; }", "two() {\n  echo"),
    ],
)
def test_a_completion_loses_the_text_that_the_judge_left_out(
    language: Language, prompt: str, body: str, helper: str, unfinished: str
) -> None:
    problem = Problem("p", prompt, language, tests="}\n", prompt_is_code=True)
    program = written(problem, f"{body}\n}}\n{helper.strip()}\n{unfinished}", SampleForm.COMPLETION)
    assert program == f"```{language.value}\n{prompt}{body}\n}}\n{helper}\n```"


@pytest.mark.parametrize(("tests", "kept"), [("one();", ""), ("const one = require('./solution');", "\nf(one(")])
def test_a_whole_javascript_function_loses_the_examples_that_the_judge_left_out(tests: str, kept: str) -> None:
    problem = Problem("p", "// One.\n", Language.JAVASCRIPT, tests=tests, entry_point="one", prompt_is_code=True)
    function = "function one() { return 1; }"
    program = written(problem, f"{function}\nf(one(", SampleForm.COMPLETION)
    assert program == f"```javascript\n// One.\n{function}{kept}\n```"


def test_a_php_completion_loses_the_closing_tag_that_the_judge_ignored() -> None:
    problem = Problem("p", "<?php\nfunction one() {\n", Language.PHP, tests="}\n", prompt_is_code=True)
    assert (
        written(problem, "  return 1;\n?>\n", SampleForm.COMPLETION) == f"```php\n{problem.prompt}  return 1;\n}}\n```"
    )


def test_a_name_that_is_too_long_is_refused_before_the_export(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match="File name too long"):
        check_output(tmp_path / "new" / f"{'x' * 300}.jsonl", overwrite=False, inputs=())


def test_an_export_takes_dates_as_a_run_does() -> None:
    days = {"since": date(2025, 1, 31), "until": date(2025, 3, 1)}
    spec = ExportSpec.model_validate({"sources": ["set.jsonl"], "format": "grpo", "output": "x.jsonl", **days})
    assert (spec.since, spec.until) == ("2025-01-31", "2025-03-01")
