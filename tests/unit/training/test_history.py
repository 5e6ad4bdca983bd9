"""A model knows which problems it has learned, and is not tested on them."""

from __future__ import annotations

import json
import shutil
import textwrap
import threading
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.answers.extract import extract_program
from halo_forge.errors import ProblemFileError, UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.checks.fingerprints import Fingerprint, among
from halo_forge.problems.registry import is_known_set
from halo_forge.runs.from_model.learned import learned_at, learned_caveats, record_learned
from halo_forge.runs.spec import JudgingSettings
from halo_forge.solvers.prompts import chat_messages
from halo_forge.training.examples.references import as_answer, passing_references
from halo_forge.training.exporting.data import export_data
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.held_out import TRAINING_SETS, not_learned, without_duplicates, without_own_tests
from halo_forge.training.raft import execute
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.spec import FullSpec, RaftSpec
from halo_forge.training.split import Split, split
from halo_forge.types import Language, Problem, PromptStyle, SampleForm
from halo_forge.types.events import Event, ignore
from support.results.rafting import problem

EARLIER = Path(__file__).parents[2] / "golden/earlier/d936599d"
TASK = "Write a python function to find the 3 longest words of a sentence."
PROSE = problem("a", f"{TASK}\n\nYour code should pass these tests:\n\nassert longest('a bb') == ['bb', 'a']")


@pytest.mark.parametrize(
    "prompt",
    [
        f'def top_words(s):\n\t"""\n\t{TASK}\n\t>>> top_words("x")\n\t["x"]\n\t"""\n',
        f"#include <string>\nusing namespace std;\n/**\n * {TASK.replace('python', 'c++')}\n */\nint f(string s) {{\n",
        textwrap.fill(TASK.upper(), 20).replace("\n", "\r\n"),
    ],
)
def test_a_problem_is_recognised_in_another_form(prompt: str) -> None:
    other = problem("b", prompt)
    assert among([other], [Fingerprint.of(PROSE)]) == [other]
    assert among([PROSE], [Fingerprint.of(other)]) == [PROSE]


def test_one_other_word_makes_another_problem() -> None:
    assert among([problem("b", PROSE.prompt.replace("longest", "shortest"))], [Fingerprint.of(PROSE)]) == []


def test_a_short_sentence_tells_problems_apart() -> None:
    tasks = ("their sum", "their product", "gcd(a, b)", "lcm(a, b)")
    first, *others = (problem(task, f"Read two integers a and b. Print {task}.") for task in tasks)
    assert among([first, others[1]], list(map(Fingerprint.of, others[::2]))) == []


def test_problems_are_recognised_in_several_templates() -> None:
    problems = load_problems("demo", 5).problems
    templates = [f"### Instruction\n{{}}\n### {word}" for word in ("Answer", "Response", "Code", "Output")]
    learned = [Fingerprint.of_text(template.format(one.prompt)) for one in problems for template in templates]
    assert among(problems, learned) == list(problems)


def test_an_instruction_that_a_set_repeats_is_no_overlap() -> None:
    first, *others = (problem(name, f"Fix the bug in this program.\n\nx = {name}(1)") for name in "abcdef")
    assert among([first], list(map(Fingerprint.of, others))) == []


def test_problems_are_recognised_in_the_chats_of_sft_data() -> None:
    problems = load_problems("humaneval").problems
    chats = [chat_messages(one, SamplingSettings())[-1]["content"] for one in problems[:40]]
    assert among(problems, list(map(Fingerprint.of_text, chats))) == list(problems[:40])


@pytest.mark.parametrize("seed", range(3))
def test_the_splits_of_composed_have_no_duplicates(seed: int) -> None:
    parts = split(load_problems("composed:340").problems, seed)
    assert without_duplicates(parts, ignore, is_one_set=True) == parts


def test_a_few_duplicates_are_left_out_and_many_are_refused() -> None:
    problems, events = load_problems("demo").problems, list[Event]()
    copy = replace(problems[0], id="copy")
    assert without_duplicates(Split(problems, (), (copy,)), events.append, is_one_set=False).train == problems[1:]
    assert not_learned(problems, [Fingerprint.of(copy)], "--prompts demo", events.append) == problems[1:]
    assert ["left out" in event.text for event in events] == [True, True]
    with pytest.raises(ProblemFileError, match=r"includes 8 of its 16 test problems.* other problems$"):
        not_learned(problems, list(map(Fingerprint.of, problems[:8])), "--prompts demo", ignore)


def test_a_training_set_loses_the_problems_of_its_test_split(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    train, events = load_problems("demo-train", 5).problems, list[Event]()
    assert without_own_tests("demo-train", train, ignore) == train
    (tmp_path / "test.jsonl").write_text(json.dumps({"prompt": train[0].prompt}))
    monkeypatch.delitem(TRAINING_SETS, "demo")
    monkeypatch.setitem(TRAINING_SETS, str(tmp_path / "test.jsonl"), "demo-train")

    assert without_own_tests("demo-train", train, events.append) == train[1:]
    assert events[0].text.startswith("note: 1 problem is left out")
    raft = RaftSpec(model="m", prompts="demo-train", limit=5, dev_share=0)
    _, fitted = execute._fit_to_run(raft, execute._choose_problems(raft, ignore), [], RunPaths(tmp_path), ignore)
    assert fitted.parts.train == train[1:]
    full = FullSpec(model="m", prompts="demo", train_prompts="demo-train", dev_share=0)
    _, fitted = execute._fit_to_run(full, execute._choose_problems(full, ignore), [], RunPaths(tmp_path), ignore)
    assert fitted.parts.train[:4] == train[1:]
    assert without_own_tests("demo-train", train, ignore, keep={train[0].id}) == train
    export = ExportSpec(sources=["demo-train"], format="grpo", limit=5, output=tmp_path / "rows.jsonl")
    assert export_data(export, ignore, threading.Event()).rows == 4


def test_problems_that_cannot_be_judged_are_not_held_out(tmp_path: Path) -> None:
    outputs = dict.fromkeys("abcf", "1") | dict.fromkeys("deghijk", "\ud800")
    rows = [{"id": word, "prompt": f"Print {word}.", "expected_output": text} for word, text in outputs.items()]
    (tmp_path / "p.jsonl").write_text("\n".join(map(json.dumps, rows)))
    spec, events = FullSpec(model="m", prompts=tmp_path / "p.jsonl", dev_share=0.4, test_share=0.4), list[Event]()
    parts = execute._choose_problems(spec, events.append).parts
    assert {one.id for one in (*parts.dev, *parts.test)} <= {"a", "b", "c"}
    assert sum("can't be judged" in event.text for event in events) == 2

    (tmp_path / "ids").write_text("d\n")
    untestable = spec.model_copy(update={"only": tmp_path / "ids", "train_prompts": "demo-train"})
    with pytest.raises(UserError, match="no test problem can be judged"):
        execute._choose_problems(untestable, ignore)


def test_the_size_of_the_test_set_is_that_without_learned_problems(tmp_path: Path) -> None:
    spec, events = FullSpec(model="m"), list[Event]()
    problems = execute._choose_problems(spec, events.append)
    execute._fit_to_run(spec, problems, [Fingerprint.of(problems.parts.test[0])], RunPaths(tmp_path), events.append)
    (size,) = (event.text for event in events if "the test set has" in event.text)
    assert "has 15 problems" in size


def test_an_unreadable_problem_does_not_add_a_language_to_its_set() -> None:
    demo = load_problems("demo")
    cpp, unreadable = replace(PROSE, language=Language.CPP), replace(PROSE, id="b", fault="it has no tests")
    main = execute._Problems((replace(demo, problems=(cpp, unreadable)),), Split((), (), ()))
    assert not execute._same_language(replace(demo, problems=(PROSE,)), main)


def test_a_data_set_of_problems_is_known_by_its_name() -> None:
    assert all(map(is_known_set, ("kodcode", "apps@0a1b:train", "mbpp:train", "multipl-e:rs", "composed:9")))
    assert all(map(is_known_set, ("polyglot:go", "swe-bench-lite", "humaneval-infilling", "livecodebench")))
    assert not any(map(is_known_set, ("answers.jsonl", "owner/answers")))


def test_the_record_moves_with_a_model_and_holds_for_adapters_on_it(tmp_path: Path) -> None:
    demo = load_problems("demo")
    for name in ("model", "adapter"):
        (tmp_path / name).mkdir()
    (tmp_path / "model/config.json").write_text("{}")
    record_learned(tmp_path / "model", map(Fingerprint.of, demo.problems[:2]))
    moved = (tmp_path / "model").rename(tmp_path / "moved")
    (tmp_path / "adapter/adapter_config.json").write_text(json.dumps({"base_model_name_or_path": str(moved)}))
    for model in (moved, tmp_path / "adapter"):
        assert "trained on 2 of 16 problems" in next(learned_caveats(demo.problems, learned_at(model))).what


def test_the_folder_of_its_cycle_says_what_a_model_of_version_1_1_has_learned() -> None:
    problems = load_problems(str(EARLIER / "numbers.jsonl")).problems
    seen = among(problems, learned_at(EARLIER / "training/cycle_1/final_model"))
    assert [one.id for one in seen] == (EARLIER / "training/train.ids").read_text().split()
    assert learned_at(EARLIER / "model") == []


def test_a_model_of_version_1_1_has_also_learned_problems_without_a_verdict_in_cycle_1(tmp_path: Path) -> None:
    cycle = Path(shutil.copytree(EARLIER / "training/cycle_1", tmp_path / "cycle_1"))
    result = json.loads((cycle / "samples.json").read_text())
    del result["problems"]["figs"]
    (cycle / "samples.json").write_text(json.dumps(result))
    assert len(learned_at(cycle / "final_model")) == 6


@pytest.mark.parametrize(("continues", "count"), [(True, 6), (False, 1)])
def test_a_continued_model_of_version_1_1_has_learned_what_earlier_cycles_kept(
    tmp_path: Path, continues: bool, count: int
) -> None:
    shutil.copytree(EARLIER / "training/cycle_1", tmp_path / "cycle_1")
    cycle = Path(shutil.copytree(tmp_path / "cycle_1", tmp_path / "cycle_2"))
    (cycle / "selection.json").write_text(json.dumps({"per_problem": {"figs": 1}}))
    (tmp_path / "plan.json").write_text(json.dumps({"go_on": continues}))
    problems = load_problems(str(EARLIER / "numbers.jsonl")).problems
    assert len(among(problems, learned_at(cycle / "final_model"))) == count


@pytest.mark.parametrize(
    ("solution", "is_program"),
    [
        ("print('```')", True),
        ('def f():\r\n    """Use:\r\n\r\n    ```\r\n    f()\r\n    ```\r\n    """\r\n    return 1', True),
        ("Here:\n```python\nprint('```')\n```", False),
        ("~~~python\nprint(1)\n~~~", False),
        ("Here: ```python\nprint(1)```", False),
    ],
)
def test_a_reference_with_backticks_is_learned_in_one_code_block(solution: str, is_program: bool) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.CHAT, settings=SamplingSettings())
    answer = as_answer(Problem("p", "Print a fence.", Language.PYTHON, solution=solution), tokenizer)
    assert answer is not None
    assert answer.text == (f"```python\n{solution}\n```" if is_program else solution).replace("\r", "")


@pytest.mark.parametrize(
    "solution",
    [
        "Here it is:\n\n%s\n\nIt returns one.",
        "<think>Hm.</think>\n%s",
        "<code>\n%s\n</code>",
        "So:\n~~~python\n%s\n~~~",
    ],
)
@pytest.mark.parametrize(("style", "text"), [(PromptStyle.CHAT, "```python\n%s\n```"), (PromptStyle.COMPLETION, "%s")])
def test_the_text_around_a_reference_is_not_learned_as_code(solution: str, style: PromptStyle, text: str) -> None:
    tokenizer: Any = SimpleNamespace(style=style, settings=SamplingSettings())
    code = 'def f():\n    """One ```\n    ~~~\n    """\n    return 1'
    answer = as_answer(Problem("p", "Write f.", Language.PYTHON, solution=solution % code), tokenizer)
    assert (answer and answer.text) == text % code


def test_a_chat_model_learns_the_closing_brace_that_a_reference_leaves_to_its_tests() -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.CHAT, settings=SamplingSettings())
    one = Problem("p", "int f() {\n", Language.CPP, tests="}\nint main() {}", prompt_is_code=True)
    answer = as_answer(replace(one, solution="    return 1;\n", solution_form=SampleForm.COMPLETION), tokenizer)
    assert (answer and answer.text) == "```cpp\nint f() {\n    return 1;\n}\n```"


def test_a_base_model_gets_no_reference_in_another_language_than_its_prompt_has() -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    one = Problem("p", "Do nothing.", Language.PYTHON, solution="```cpp\nint main() {}\n```", any_language=True)
    assert as_answer(one, tokenizer) is None


@pytest.mark.parametrize("start", ['FENCE = """\n```\n"""\n', "# ```python\n# f()\n# ```\n"])
def test_a_reference_that_completes_its_prompt_is_never_taken_for_prose(start: str) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.CHAT, settings=SamplingSettings())
    prompt, body = start + "def f():\n", "    return 1\n"
    one = Problem("p", prompt, Language.PYTHON, solution=body, solution_form=SampleForm.COMPLETION)
    answer = as_answer(one, tokenizer)
    assert answer is not None
    assert answer.text.startswith("```")
    assert extract_program(one, answer) == prompt + body


@pytest.mark.parametrize(
    ("solution", "text"),
    [("    return 1\n", "    return 1\n"), ("\n\treturn 1", "\n\treturn 1"), ("\ndef f(): return 1", None)],
)
def test_a_reference_that_is_only_the_body_continues_its_prompt(solution: str, text: str | None) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    one = Problem("p", "def f():\n", Language.PYTHON, solution=solution, prompt_is_code=True)
    answer = as_answer(one, tokenizer)
    assert (answer and answer.text) == text


@pytest.mark.parametrize("head", ["def f():", 'def f():\n    """One."""', "def f():\n    # One", "def f():\n    y = 2"])
@pytest.mark.parametrize("end", ["", "\n", "\n    "])
def test_a_body_fits_wherever_its_prompt_ends(head: str, end: str) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    body = "    x = 1\n    return x"
    answer = as_answer(Problem("p", head + end, Language.PYTHON, solution=body, prompt_is_code=True), tokenizer)
    assert answer is not None
    assert head + end + answer.text == f"{head}\n{body}"


@pytest.mark.parametrize(
    ("prompt", "solution", "text"),
    [
        ("Write f.", "Here:\n```python\ndef f():\n    return 1\n```\nDone.", "def f():\n    return 1"),
        ("def f():\n", "```python\ndef f():\n    return 1\n```", "    return 1"),
        ("Print a fence.", "print('```')", "print('```')"),
        ("Print a fence.", 'S = """\n```\nx\n```\n"""\nprint(S)', ""),  # sampling would stop at this fence
        ('def f():\n    """\n```\nf()\n"""\n', 'def f():\n    """\n```\nf()\n"""\n    return 1', "    return 1"),
    ],
)
def test_a_base_model_learns_the_code_of_a_reference_with_backticks(prompt: str, solution: str, text: str) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    one = Problem("p", prompt, Language.PYTHON, solution=solution, prompt_is_code=prompt.startswith("def"))
    answer = as_answer(one, tokenizer)
    assert ("" if answer is None else answer.text.rstrip()) == text


@pytest.mark.parametrize("prompt", ["def f():\n", "def f():\r\n"])
@pytest.mark.parametrize(
    "solution", ["def f():\n    return 1\n", "def f():\r\n    return 1\r\n", "\ufeffdef f():\r\n    return 1\r\n"]
)
def test_a_reference_may_have_other_line_ends_than_its_prompt(prompt: str, solution: str) -> None:
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    answer = as_answer(Problem("p", prompt, Language.PYTHON, solution=solution, prompt_is_code=True), tokenizer)
    assert (answer and answer.text) == "    return 1\n"


@pytest.mark.extended
def test_a_reference_is_not_blamed_for_tests_that_cannot_run() -> None:
    demo, events = load_problems("demo-train", 1), list[Event]()
    broken = replace(demo, problems=(replace(demo.problems[0], fault="a package is missing"),))
    tokenizer: Any = None  # no answer is written
    assert passing_references(broken, tokenizer, JudgingSettings(workers=1), events.append, threading.Event()) == []
    assert events[-1].text == "0 references can be learned; left out: 1 not judged"


@pytest.mark.extended
def test_a_base_models_reference_ends_where_sampling_would_stop() -> None:
    bodies = {
        "needs its helper": "    return g()\n\ndef g():\n    return 1\n",
        "has a demo": "    return 1\n\nprint(f())\n",
        "is wrong": "    return 2\n\nprint(f())\n",
    }
    base = Problem("", "def f():\n", Language.PYTHON, tests="assert f() == 1", prompt_is_code=True)
    problems = tuple(
        replace(base, id=name, solution=body, solution_form=SampleForm.COMPLETION) for name, body in bodies.items()
    )
    tokenizer: Any = SimpleNamespace(style=PromptStyle.COMPLETION, settings=SamplingSettings())
    events = list[Event]()
    kept = passing_references(
        ProblemSet("set", "set", problems), tokenizer, JudgingSettings(workers=1), events.append, threading.Event()
    )
    assert events[-1].text == "1 reference can be learned; left out: 1 cut off by a stop sequence, 1 failing"
    assert [(one.sample.problem_id, one.sample.text) for one in kept] == [("has a demo", "    return 1\n")]
