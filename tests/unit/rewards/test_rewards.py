"""Rewards, asked for as trainers do: the real judge, and answers that a model could give."""

from __future__ import annotations

import asyncio
import json
import pickle
import re
import runpy
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from halo_forge import rewards
from halo_forge.errors import JudgeError, UserError
from halo_forge.judge.client import default_workers
from halo_forge.problems import load_problems
from halo_forge.rewards import async_code_reward, code_reward, compute_score, custom_rm, reward_func
from halo_forge.rewards.settings import _warn_once
from halo_forge.training.split import split
from halo_forge.types import Outcome, Verdict

ROOT = Path(__file__).parents[3]
TESTS = "assert add(1, 2) == 3\nassert add(0, 0) == 0"
RIGHT = "def add(a, b):\n    return a + b\n"
HALF = "def add(a, b):\n    return a * b\n"
CUT = "This is how:\n\n```python\ndef add(a, b):\n    return a +\n```"
UNUSABLE = "import missing_here\nassert add(1, 2) == 3"  # no answer to it gets a verdict

pytestmark = pytest.mark.usefixtures("sandbox")


def said(text: str) -> list[dict[str, Any]]:
    return [{"role": "assistant", "content": text}]


@pytest.mark.extended
def test_text_and_chat_get_the_same_rewards() -> None:
    answers = [RIGHT, HALF, CUT]
    for completions in (answers, [said(answer) for answer in answers]):
        assert code_reward(["?"] * 3, completions, tests=[TESTS] * 3) == [1.0, 0.0, 0.0]
        assert asyncio.run(async_code_reward(["?"] * 3, completions, tests=[TESTS] * 3)) == [1.0, 0.0, 0.0]


def test_partial_credit_is_the_share_of_tests_also_in_a_pickled_function() -> None:
    reward = pickle.loads(pickle.dumps(partial(code_reward, partial_credit=True)))
    assert reward(["?"] * 3, [RIGHT, HALF, CUT], tests=[TESTS] * 3) == [1.0, 0.5, 0.0]


def test_only_what_the_model_says_last_is_its_answer() -> None:
    parts = [{"role": "assistant", "content": [{"type": "text", "text": RIGHT}]}]
    tool = [*said("I look it up."), {"role": "tool", "content": RIGHT}]
    called = [{"role": "assistant", "content": None, "tool_calls": []}]
    assert code_reward(["?"] * 4, [parts, tool, called, []], tests=[TESTS] * 4) == [1.0, 0.0, 0.0, 0.0]


def test_a_completion_continues_a_prompt_that_is_code() -> None:
    columns = {"tests": [TESTS] * 2, "prompt_is_code": [True, None]}
    assert code_reward(["def add(a, b):\n"] * 2, ["    return a + b\n", RIGHT], **columns) == [1.0, 1.0]


def test_columns_are_the_keys_of_a_problem_and_others_are_ignored() -> None:
    columns: dict[str, list[Any]] = {
        "language": ["bash", "python"],
        "cases": [[{"stdin": None, "expected_output": "3\n"}], [{"stdin": "4", "expected_output": "4\n"}]],
        "id": [1, 2],
        "solution": [None, 7],
        "completion_ids": [[1], [2]],
    }
    assert code_reward(["?"] * 2, ["echo 3", "print(input())"], trainer_state=None, **columns) == [1.0, 1.0]


def test_a_row_without_tests_has_no_reward_and_a_data_set_without_is_refused() -> None:
    assert code_reward(["?"] * 2, [RIGHT] * 2, tests=[None, TESTS]) == [None, 1.0]
    with pytest.raises(UserError, match=r"no column 'tests' or .*, only 'checks'; add one"):
        code_reward(["?"], [RIGHT], checks=[TESTS])


def test_no_verdict_is_no_reward_and_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    metrics: dict[str, float] = {}
    extra: dict[str, list[Any]] = {}
    found = code_reward(
        ["?"] * 4,
        [RIGHT] * 4,
        tests=[TESTS, UNUSABLE, None, TESTS],
        log_metric=metrics.__setitem__,
        log_extra=extra.__setitem__,
    )
    assert found == [1.0, None, None, 1.0]
    assert extra == {"outcome": ["accepted", "judge_error", None, "accepted"]}
    assert metrics.keys() == {f"judge/{outcome}" for outcome in Outcome}
    assert metrics["judge/judge_error"] == pytest.approx(1 / 3)
    assert sum(metrics.values()) == pytest.approx(1)
    (warning,) = caplog.messages
    assert warning.startswith("1 of 3 answers have no verdict: the tests can't be used")


def test_a_few_missing_verdicts_are_no_reason_to_warn(caplog: pytest.LogCaptureFixture) -> None:
    found = code_reward(["?"] * 20, [RIGHT] * 20, tests=[UNUSABLE] + [TESTS] * 19)
    assert found == [None] + [1.0] * 19
    assert not caplog.messages


@pytest.mark.parametrize("truth", [TESTS, {"tests": TESTS}, json.dumps({"tests": TESTS})])
def test_verl_gets_a_number_in_many_threads(truth: Any) -> None:
    more = {"index": 3, "num_turns": None, "time_limit": 2.0}
    with ThreadPoolExecutor(8) as threads:
        found = threads.map(lambda answer: compute_score("x", answer, truth, more), [RIGHT, HALF] * 4)
    assert list(found) == [1.0, 0.0] * 4


def test_verl_is_told_what_is_wrong_with_its_data() -> None:
    with pytest.raises(UserError, match=r"neither JSON nor .*; correct it"):
        compute_score("x", RIGHT, '{"tests": ')
    with pytest.raises(UserError, match=r"no tests in the ground truth .*'inputs'.*; add some"):
        compute_score("x", RIGHT, {"inputs": []})


@pytest.mark.extended
@pytest.mark.engines("torch")
def test_openrlhf_gets_tensors_and_the_prompt_is_not_the_answer() -> None:
    torch = pytest.importorskip("torch")
    prompt = f"<|im_start|>user\nLike this:\n```python\n{RIGHT}```<|im_end|>\n<|im_start|>assistant\n"
    for answer, reward in ((RIGHT, 1.0), ("I can't.", 0.0)):
        found = reward_func([f"{prompt}{answer}<|im_end|>"], [prompt], [TESTS])
        assert torch.equal(found["rewards"], torch.tensor([reward]))
        assert torch.equal(found["scores"], torch.tensor([reward]))


@pytest.mark.parametrize(("before", "prompt"), [("", RIGHT), ("<s>", RIGHT), ("", "")])
def test_nothing_up_to_the_end_of_the_prompt_is_the_answer(before: str, prompt: str) -> None:
    assert rewards.answer_of(f"{before}{prompt}I can't.", prompt) == "I can't."


def sample(response: str, label: Any = TESTS) -> SimpleNamespace:
    """The fields of slime's `Sample` that matter here."""
    return SimpleNamespace(response=response, label=label, metadata={"entry_point": "add"})


def test_slime_gets_one_reward_or_a_list() -> None:
    assert asyncio.run(custom_rm(None, sample(RIGHT))) == 1.0
    assert asyncio.run(custom_rm(None, [sample(HALF), sample(RIGHT)], partial_credit=True)) == [0.5, 1.0]


def test_trainers_that_need_a_reward_get_an_exception_and_never_a_0() -> None:
    with pytest.raises(JudgeError, match="no verdict, and so no reward: the tests can't be used"):
        compute_score("x", RIGHT, UNUSABLE)
    with pytest.raises(JudgeError, match="no verdict, and so no reward: the tests can't be used"):
        asyncio.run(custom_rm(None, sample(RIGHT, UNUSABLE)))


def test_an_answer_is_judged_again_if_the_sandbox_failed_once(monkeypatch: pytest.MonkeyPatch) -> None:
    judge, failures = rewards._shared_judge(), iter([Verdict("-", 0, Outcome.JUDGE_ERROR, None, detail="killed")])

    def batch(answers: Sequence[str], problems: Sequence[Any]) -> list[Verdict]:
        failure = next(failures, None)
        return type(judge).batch(judge, answers, problems) if failure is None else [failure]

    monkeypatch.setattr(judge, "batch", batch)
    assert compute_score("x", RIGHT, TESTS) == 1.0
    assert next(failures, None) is None


def test_the_ranks_of_a_machine_share_its_processors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("HALO_FORGE_WORKERS", raising=False)
    monkeypatch.delenv("LOCAL_WORLD_SIZE", raising=False)
    assert rewards._workers() == default_workers()
    monkeypatch.setenv("LOCAL_WORLD_SIZE", str(default_workers()))
    assert rewards._workers() == 1
    monkeypatch.setenv("HALO_FORGE_WORKERS", "3")
    assert rewards._workers() == 3
    monkeypatch.setenv("HALO_FORGE_WORKERS", "many")
    with pytest.raises(UserError, match="HALO_FORGE_WORKERS is 'many'; set it to a number"):
        rewards._workers()


def test_the_examples_of_the_manual_run() -> None:
    blocks = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs" / "reference" / "rewards.md").read_text(), re.S | re.M)
    runnable = [block for block in blocks if "GRPOTrainer" not in block]  # examples/grpo.py is run with a model
    assert len(runnable) == len(blocks) - 1 == 3
    compile(next(block for block in blocks if block not in runnable), "rewards.md", "exec")
    for block in runnable:
        exec(compile(block, "rewards.md", "exec"), {})


@pytest.mark.extended
@pytest.mark.engines("datasets")
def test_verls_example_writes_data_that_its_reward_function_understands(tmp_path: Path) -> None:
    parquet = pytest.importorskip("pyarrow.parquet")
    example = runpy.run_path(str(ROOT / "examples" / "verl_grpo.py"))
    assert f"reward.custom_reward_function.path=pkg://{rewards.__name__}" in example["SETTINGS"]
    example["write_data"](tmp_path)
    train, test = (parquet.read_table(tmp_path / f"{part}.parquet").to_pylist() for part in ("train", "test"))
    assert len(train) + len(test) == 1000
    solutions = {problem.id: problem.solution for problem in load_problems("composed:1000").problems}
    for row in test[:4]:
        truth, more = row["reward_model"]["ground_truth"], row["extra_info"]
        assert compute_score(row["data_source"], solutions[more["id"]] or "", truth, more) == 1.0
        assert compute_score(row["data_source"], "def nothing(): pass", truth, more) == 0.0


@pytest.mark.extended
@pytest.mark.filterwarnings("ignore")  # four libraries warn of each other
@pytest.mark.engines("trl")
def test_trls_example_trains_a_small_model(
    small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    output = tmp_path / "trained"
    words = f"grpo.py --model {small_directory} --output {output} --steps 1 --batch 4 --generations 2 --max-tokens 4"
    before = tmp_path / "before.json"
    trained_on = split(load_problems("composed:340").problems, seed=1, dev=0, test=0.235).train[:2]
    before.write_text(json.dumps({"problems": {problem.id: {"n": 4, "c": 1} for problem in trained_on}}))
    words += f" --before {before}"
    monkeypatch.setattr("sys.argv", words.split())
    runpy.run_path(str(ROOT / "examples" / "grpo.py"), run_name="__main__")
    (step, _) = json.loads((output / "trainer_state.json").read_text())["log_history"]
    assert step["rewards/code_reward/mean"] == step["judge/accepted"]
    assert sum(step[f"judge/{outcome}"] for outcome in Outcome) == pytest.approx(1)
    assert (output / "adapter_model.safetensors").exists()
    held_out = (output / "test.txt").read_text().splitlines()
    assert len(load_problems("composed:340").only(held_out).problems) == 80


ECHO, CASES = "```python\nprint(input())\n```", [{"stdin": "1", "expected_output": "1"}]


def test_a_setting_holds_for_the_rows_that_lack_it() -> None:
    reward = partial(code_reward, language="python", memory_limit=256.0)
    assert reward(["?"], [ECHO], cases=[CASES]) == [1.0]
    assert compute_score("x", ECHO, {"cases": CASES}, language="python") == 1.0
    assert compute_score("x", "cat", {"cases": CASES, "language": "bash"}, language="python") == 1.0


@pytest.mark.parametrize(("typed", "meant"), [("langauge", "language"), ("timeout", "time_limit")])
def test_a_misspelt_setting_is_an_error(typed: str, meant: str) -> None:
    with pytest.raises(UserError, match=f"did you mean '{meant}'"):
        compute_score("x", RIGHT, TESTS, **{typed: 1})
    with pytest.raises(UserError, match=f"did you mean '{meant}'"):
        code_reward(["?"], [RIGHT], tests=[TESTS], **{typed: 1})


def test_what_trainers_pass_by_themselves_is_no_setting(caplog: pytest.LogCaptureFixture) -> None:
    assert compute_score("x", RIGHT, TESTS, reward_router_address="here:1", reward_model_tokenizer=object()) == 1.0
    assert not caplog.messages


def test_empty_tests_are_no_tests() -> None:
    assert code_reward(["?"] * 3, [RIGHT] * 3, tests=["", TESTS, " \n"]) == [None, 1.0, None]
    assert code_reward(["?"], [RIGHT], cases=[[]]) == [None]


def test_tests_in_the_answers_process_have_to_be_asked_for() -> None:
    row = {"tests": [TESTS], "in_process": [True]}
    with pytest.raises(UserError, match="allow_in_process=True"):
        code_reward(["?"], [RIGHT], **row)
    assert code_reward(["?"], [RIGHT], allow_in_process=True, **row) == [1.0]


BOX = "class Box:\n    def __init__(self): self.items = []\n    def size(self): return %s\n"


def test_a_forgery_in_the_process_of_the_tests_earns_nothing() -> None:
    forges = BOX % "type('Any', (), {'__eq__': lambda *both: bool(both)})()"
    answers, tests = [BOX % "len(self.items)", forges], ["box = Box()\nassert box.size() == 0"] * 2
    assert code_reward(["?"] * 2, answers, tests=tests) == [1.0, 0.0]
    assert code_reward(["?"] * 2, answers, tests=tests, allow_in_process=True) == [1.0, 1.0]


def test_a_wrong_answer_earns_no_more_than_a_right_one_that_needs_one_process() -> None:
    tests = "box = Box()\nbox.items.append(7)\nassert box.size() == 1\nassert Box().size() == 0"
    answers = [BOX % "len(self.items)", BOX % "1", BOX % "0"]
    score = partial(compute_score, "x", ground_truth=json.dumps({"tests": tests}), partial_credit=True)
    assert code_reward(["?"] * 3, answers, tests=[tests] * 3, partial_credit=True) == [None, 0.0, 0.0]
    assert [score(answer, no_verdict=0) for answer in answers] == [0.5, 0.5, 0.5]
    assert [score(answer) for answer in answers] == [0.5, 0.5, 0.5]
    assert [score(answer, partial_credit=False) for answer in answers] == [0, 0, 0]
    assert [score(answer, allow_in_process=True) for answer in answers] == [1.0, 0.5, 0.5]


GREET = "def greet(name):\n    print('%s', name)\n    return %s\n"
CAPTURES = "import contextlib, io\nwith contextlib.redirect_stdout(io.StringIO()) as out: greet('Al')\n"


@pytest.mark.parametrize(
    "tests",
    [
        CAPTURES + "assert out.getvalue() == 'Hi Al\\n'\nassert greet('Bo') == 2",
        "from unittest.mock import patch\nwith patch('builtins.print') as shown: greet('Al')\n"
        "shown.assert_called_with('Hi', 'Al')\nassert greet('Bo') == 2",
    ],
)
def test_tests_that_need_one_process_reward_a_right_answer_and_no_forgery(tests: str) -> None:
    wildcard = "type('Any', (), {'__eq__': lambda *both: bool(both)})()"
    answers = [GREET % ("Hi", "len(name)"), GREET % ("Bye", "len(name)"), GREET % ("Hi", wildcard)]
    assert [compute_score("x", answer, tests) for answer in answers] == [1, 0, 0]
    assert code_reward(["?"] * 3, answers, tests=[tests] * 3) == [1, 0, None]


@pytest.mark.parametrize("allowed", [True, False])
def test_tests_that_cannot_start_give_no_verdict(allowed: bool) -> None:
    assert code_reward(["?"], [RIGHT], tests=[f"1 / 0\n{TESTS}"], allow_in_process=allowed) == [None]


def test_tests_of_a_class_give_partial_credit() -> None:
    tests = "assert Box().size() == 0\nassert Box().size() == 1"
    assert code_reward(["?"], [BOX % "0"], tests=[tests], partial_credit=True) == [0.5]


def test_only_a_right_answer_to_tests_that_capture_output_is_rewarded() -> None:
    tests = "import io, sys\nsys.stdout = out = io.StringIO()\nf()\nassert out.getvalue() == '1\\n'"
    forges = "import sys\ndef f(): sys._getframe(1).f_globals['out'].write('1\\n')"
    answers = ["def f(): print(1)", "def f(): print(2)", forges]
    assert code_reward(["?"] * 3, answers, tests=[tests] * 3) == [1.0, 0.0, 0.0]


SHARED_STATE = {
    "patch": {"tests": "import solution\nsolution.level = lambda: 5\nassert solution.read() == 5"},
    "preamble": {"preamble": "n = [0]\ndef level(): return n[0]", "tests": "n[0] = 5\nassert read() == 5"},
}


@pytest.mark.parametrize("row", SHARED_STATE.values(), ids=SHARED_STATE)
def test_the_answer_sees_what_the_tests_have_set(row: dict[str, str]) -> None:
    answers = ["def read(): return level()", "def read(): return 0"]
    assert [compute_score("x", answer, row) for answer in answers] == [1.0, 0.0]


@pytest.mark.parametrize("fence", ["```python\n", ""])
def test_a_body_continues_the_signature_after_a_task_in_words(fence: str) -> None:
    prompt = f"Complete the function, which adds.\n{fence}def add(a, b):\n"
    bodies = ["    return a + b\n```\nDone.", "    return a\n"]
    assert code_reward([prompt] * 2, bodies, tests=[TESTS] * 2) == [1.0, 0.0]


def test_verls_batch_manager_gets_a_list() -> None:
    found = compute_score(
        data_sources=np.array(["x", "x"], dtype=object),
        solution_strs=[RIGHT, HALF],
        ground_truths=[TESTS, TESTS],
        extra_infos=np.array([{}, {}], dtype=object),
    )
    assert found == [1.0, 0.0]


def test_maths_goes_to_verls_scorer_and_code_never_does(monkeypatch: pytest.MonkeyPatch) -> None:
    def default_compute_score(source: str, answer: str, truth: str, more: Any) -> dict[str, Any]:
        assert source == "math_dapo"
        return {"score": 1.0 if truth in answer else -1.0, "acc": truth in answer}

    scorers = SimpleNamespace(default_compute_score=default_compute_score)
    monkeypatch.setitem(sys.modules, "verl.utils.reward_score", scorers)
    assert compute_score("math_dapo", f"{ECHO}\n\\boxed{{42}}", "42") == 1.0
    assert compute_score("math_dapo", "\\boxed{7}", "\\frac{1}{2}") == -1.0
    assert compute_score("math_dapo", RIGHT, TESTS) == 1.0
    with pytest.raises(UserError, match="no tests in the ground truth"):
        compute_score("apps", RIGHT, "")


def test_an_answer_without_a_verdict_can_be_given_a_reward() -> None:
    assert compute_score("x", RIGHT, UNUSABLE, no_verdict=0) == 0.0
    assert compute_score("apps", RIGHT, "", no_verdict=0) == 0.0
    samples = [sample(RIGHT), sample(RIGHT, UNUSABLE)]
    assert asyncio.run(custom_rm(None, samples, no_verdict=0)) == [1.0, 0.0]
    assert [getattr(one, "remove_sample", False) for one in samples] == [False, True]


@pytest.mark.parametrize("setting", ["partial_credit", "allow_in_process"])
def test_a_switch_that_is_a_text_is_refused(setting: str) -> None:
    keywords: dict[str, Any] = {setting: "false"}
    with pytest.raises(UserError, match=f"{setting} is the text 'false'; give True or False"):
        compute_score("x", RIGHT, UNUSABLE, **keywords)


DRAFT = f"A first attempt:\n```python\n{RIGHT}```\nBut what about"


@pytest.mark.parametrize(("start", "end"), [("<think>\n", "</think>"), ("[THINK]", "[/THINK]")])
def test_a_draft_in_thinking_that_the_prompt_opened_earns_nothing(start: str, end: str) -> None:
    answers = [DRAFT, f"{DRAFT} nothing.{end}\n```python\n{RIGHT}```", f"{DRAFT} `{end}`?"]
    prompt, tests = f"Write add.\n{start}", [TESTS] * 3
    assert code_reward([prompt] * 3, answers, tests=tests) == [0.0, 1.0, 0.0]
    assert code_reward([said(prompt)] * 3, [said(answer) for answer in answers], tests=tests) == [0.0, 1.0, 0.0]
    samples = [SimpleNamespace(prompt=prompt, response=answer, label=TESTS, metadata={}) for answer in answers]
    assert asyncio.run(custom_rm(None, samples)) == [0.0, 1.0, 0.0]
    assert [compute_score("a", answer, TESTS, thinking_opened=True) for answer in answers] == [0.0, 1.0, 0.0]
    assert code_reward([prompt], [DRAFT], tests=[TESTS], thinking_opened=False) == [1.0]


@pytest.mark.parametrize(
    ("prompt", "reward"),
    [
        ("<|im_start|>user\nAdd.<|im_end|>\n<|im_start|>assistant\n<think>\nOkay,", 0.0),
        ("User: Add.\nAssistant: <think> Let me see.", 0.0),
        ([{"role": "assistant", "content": "<think>\nOkay,"}], 0.0),
        ("<|im_start|>assistant\n<think>\n\n</think>\n\n", 1.0),
        ("Think between <think> tags.\nAssistant:", 1.0),
    ],
)
def test_prefilled_thinking_has_to_end_too(prompt: Any, reward: float) -> None:
    assert code_reward([prompt], [DRAFT], tests=[TESTS]) == [reward]


def test_thinking_that_the_trainer_has_parsed_is_not_opened_again() -> None:
    parsed = [{"role": "assistant", "reasoning_content": "Easy.", "content": RIGHT}]
    assert code_reward(["?"] * 2, [parsed, said(DRAFT)], tests=[TESTS] * 2, thinking_opened=True) == [1.0, 0.0]


def test_content_that_repeats_the_thinking_counts_only_if_it_has_ended() -> None:
    twice = [{"role": "assistant", "reasoning_content": RIGHT, "content": RIGHT}]
    reward = partial(code_reward, ["?"] * 2, [twice] * 2, tests=[TESTS] * 2)
    assert reward(completion_ids=[[5, 2], [5, 6, 7]]) == [1, 0]
    assert reward() == [0, 0]
    assert reward(thinking_opened=False) == [1, 1]


def test_token_ids_may_be_missing() -> None:
    assert code_reward(["?"] * 2, [said(RIGHT)] * 2, tests=[TESTS] * 2, completion_ids=[None, None]) == [1, 1]


def test_an_answer_after_empty_thinking_that_the_trainer_has_removed_is_rewarded() -> None:
    ids = [[5, 6, 2], [5, 6, 7, 2], [5, 6, 7, 8]]  # 2 ends an answer, and the limit is 4
    parsed = [{"role": "assistant", "reasoning_content": "Easy.", "content": RIGHT}]
    answers = [parsed, said(RIGHT), said(f"A first attempt:\n```python\n{RIGHT}```")]
    assert code_reward(["?"] * 3, answers, tests=[TESTS] * 3, completion_ids=ids, thinking_opened=True) == [1, 1, 0]


def test_without_both_signs_of_removed_thinking_a_draft_earns_nothing() -> None:
    reward = partial(code_reward, ["?"] * 2, tests=[TESTS] * 2, thinking_opened=True)
    parsed = [{"role": "assistant", "reasoning_content": "Easy.", "content": RIGHT}]
    draft = said(f"Let me try\n```python\n{RIGHT}```\nBut that may be wrong.")
    assert reward([parsed, draft]) == [1, 0]
    assert reward([draft, draft], completion_ids=[[5, 2], [5, 6, 7]]) == [0, 0]


def test_the_other_completions_show_the_opening_but_a_stray_end_mark_does_not() -> None:
    closed, whole = f"Easy.</think>{RIGHT}", f"```python\n{RIGHT}```"
    assert code_reward(["?"] * 3, [DRAFT, closed, DRAFT], tests=[TESTS] * 3) == [0, 1, 0]
    assert code_reward(["?"] * 4, [DRAFT, closed, whole, RIGHT], tests=[TESTS] * 4) == [1, 1, 1, 1]


def test_earlier_calls_show_the_opening_to_a_trainer_that_passes_one_completion() -> None:
    score = partial(compute_score, "x", ground_truth=TESTS)
    assert [score(f"Easy.</think>{RIGHT}") for _ in range(3)] == [1, 1, 1]
    assert score(DRAFT) == 0
    assert code_reward(["?"] * 2, [DRAFT, DRAFT], tests=[TESTS] * 2) == [0, 0]

    assert score(DRAFT, thinking_opened=False) == 1
    finished = code_reward(["?"] * 2, [RIGHT, DRAFT], tests=[TESTS] * 2, completion_ids=[[5, 2], [5, 6, 7]])
    assert finished == [1, 0]


def test_stray_end_marks_in_earlier_calls_cost_no_reward() -> None:
    stray = f"Easy.</think>{RIGHT}"
    answers = [stray, RIGHT, RIGHT, RIGHT, stray, RIGHT, stray, RIGHT]
    assert [compute_score("x", answer, TESTS) for answer in answers] == [1] * len(answers)


def test_a_call_that_the_trainer_has_found_in_cut_thinking_earns_nothing() -> None:
    call = {"function": {"name": "run", "arguments": {"code": RIGHT}}}
    cut, at_once = ([{"role": "assistant", "content": text, "tool_calls": [call]}] for text in ("But first", ""))
    assert code_reward(["?"] * 2, [cut, at_once], tests=[TESTS] * 2, thinking_opened=True) == [0, 1]


def test_a_call_after_prose_that_shows_a_start_mark_is_rewarded() -> None:
    call = {"function": {"name": "run", "arguments": {"code": RIGHT}}}
    message = {"role": "assistant", "content": "The log starts with\n<think>\nso I strip it.", "tool_calls": [call]}
    assert code_reward(["?"], [[message]], tests=[TESTS]) == [1]


def test_projects_are_rewarded_with_one_warning_unless_they_are_allowed(caplog: pytest.LogCaptureFixture) -> None:
    _warn_once.cache_clear()
    project = {"editable": "a.sh", "test": 'echo "ok - works" >"$REPORT"', "expected_tests": "works"}
    reward = partial(code_reward, ["?"] * 2, ["a.sh\n```\n:\n```"] * 2, project=[project] * 2)
    assert (reward(allow_in_process=True), caplog.messages) == ([1.0, 1.0], [])
    assert reward() == reward() == [1.0, 1.0]
    assert ["allow_in_process=True" in message for message in caplog.messages] == [True]


@pytest.mark.parametrize(
    ("case", "right", "wrong"),
    [
        ({"args": [3.0], "expected": "xxx"}, "def f(n): return 'x' * n", "def f(n): return 'x' * (n + 1)"),
        ({"args": [[1.0, 0.5]], "expected": 0.5}, "def f(a): return a[a[0]]", "def f(a): return a[0]"),
        ({"args": [3.0], "expected": "3.0"}, "def f(x): return str(x)", "def f(x): return str(int(x))"),
        ({"args": [2.0], "expected": 1.0}, "def f(n): return len(range(n)) / 2 + 1e-9", "def f(n): return n"),
    ],
)
def test_a_whole_number_that_became_a_float_costs_no_reward(case: dict[str, Any], right: str, wrong: str) -> None:
    columns = {"cases": [[case]] * 2, "entry_point": ["f"] * 2, "language": ["python"] * 2}
    assert code_reward(["Write f."] * 2, [right, wrong], **columns) == [1, 0]


def test_floats_in_a_ground_truth_are_whole_numbers_only_if_it_is_no_text() -> None:
    truth = {"fn_name": "f", "inputs": [[3.0]], "outputs": ["xxx"]}
    assert compute_score("x", "def f(n): return 'x' * n", truth) == 1
    assert compute_score("x", "def f(n): return 'x' * n", json.dumps(truth)) == 0


def test_a_program_gets_the_whole_number_that_became_a_float() -> None:
    truth = {"inputs": [[3.0]], "outputs": [[9.0]]}
    assert [compute_score("x", f"print(int(input()) {operator} 2)", truth) for operator in ("**", "*")] == [1, 0]
