"""`--tries`: after a failure the model is told, and answers again."""

from __future__ import annotations

import os
import signal
import threading
import time
from collections.abc import Callable
from typing import Any

import jsonschema
import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from e2e.running.test_run import schema
from halo_forge.errors import UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems.rows import read_row
from halo_forge.report.content.raft_text import measure_table
from halo_forge.report.tracking.record import metrics_of
from halo_forge.results.raft_run import read_run
from halo_forge.results.schema import Result
from halo_forge.solvers.prompts import chat_messages
from halo_forge.store.tries import with_histories
from halo_forge.training.raft import summary as raft_summary
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.raft.summary import all_tries
from support.results.raft_summaries import summary
from support.servers.serving import Act, Body, error, serving

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

RIGHT, WRONG, BROKEN = (f"```python\ndef f(x):\n    return {body}\n```" for body in ("x + 1", "None", "("))
PROBLEMS = [
    {"id": f"p{n}", "prompt": f"Write f, number {n}.", "language": "python", "tests": "assert f(41) == 42"}
    for n in range(4)
]
RUN = ("benchmark", "run", "-p", "problems.jsonl", "--k", "1", "--no-hardware-metrics")
SCRIPTED = (*RUN, "-m", "scripted:answers.jsonl")


@pytest.fixture
def ready(halo: CommandLine) -> CommandLine:
    """Of two samples, p0 passes at once, p1 in try 2, one of p2 in try 2 and one in try 3, and p3 never."""
    tries = {"p0": [[RIGHT]], "p1": [[WRONG], [RIGHT]], "p2": [[BROKEN], [RIGHT, WRONG], [RIGHT]], "p3": [[WRONG]]}
    lines = (
        {"problem_id": name, "try": number, "text": text, "n_tokens": 10, "prompt_tokens": 100 * number}
        for name, rounds in tries.items()
        for number, texts in enumerate(rounds, 1)
        for text in texts
    )
    halo.write("problems.jsonl", *PROBLEMS)
    halo.write("answers.jsonl", *lines)
    return halo


def run(halo: CommandLine, name: str, *words: str, command: tuple[str, ...] = SCRIPTED, status: int = 0) -> Any:
    """The result of a run, without what differs from run to run."""
    answer = halo(*command, "-o", f"{name}.json", *words)
    assert answer.status == status, answer.err
    return read(halo, name)


def read(halo: CommandLine, name: str) -> Any:
    result = halo.json(f"{name}.json")
    jsonschema.validate(result, schema())
    result["run"]["date"] = None
    return {**result, "timing": None, "tokens": {**result["tokens"], "per_second": None}}


def texts(halo: CommandLine, file: str) -> list[tuple[Any, ...]]:
    keys = ("problem_id", "index", "seed", "feedback", "text", "outcome")
    return sorted(tuple(line[key] for key in keys) for line in halo.lines(f"{file}.samples.jsonl"))


def chat(answer: Callable[[Body], str | Act]) -> Callable[[int, Body], Act]:
    def act(number: int, body: Body) -> Act:
        if isinstance(text := answer(body), Act):
            return text
        choice = {"index": 0, "finish_reason": "stop", "message": {"role": "assistant", "content": text}}
        return Act({"choices": [choice], "usage": {"prompt_tokens": 50, "completion_tokens": 7}})

    return act


def by_seed(body: Body) -> str:
    return f"{(RIGHT, WRONG, BROKEN, WRONG)[body['seed'] % 4]}\nSeed {body['seed']}."


@pytest.mark.quick
def test_later_tries_are_counted_apart_from_the_first(ready: CommandLine) -> None:
    once, thrice = run(ready, "once", "-n", "2"), run(ready, "x", "-n", "2", "--tries", "3")
    assert thrice["pass_after_tries"] == {"1": 2 / 8, "2": 5 / 8, "3": 6 / 8}
    assert thrice["intervals"]["pass_after_tries"]["1"] == once["intervals"]["pass_at_k"]["1"]
    counted = {n: (one["samples"], one["passed"], one["prompt_tokens"]) for n, one in thrice["later_tries"].items()}
    assert counted == {"2": (6, 3, 4 * 200 + 2 * 100), "3": (3, 1, 300 + 2 * 100)}
    assert thrice["problems"]["p2"]["tries"] == {"2": {"n": 2, "c": 1}, "3": {"n": 1, "c": 1}}
    same = once.keys() - {"intervals", "problems", "run", "verdict_digests"}
    assert {key: thrice[key] for key in same} == {key: once[key] for key in same}


def test_a_run_with_one_try_stores_nothing_about_tries(ready: CommandLine) -> None:
    assert run(ready, "x", "-n", "2", "--tries", "1") == run(ready, "y", "-n", "2")
    for path in ready.directory.glob("x.*"):
        assert not any(f'{word}"' in path.read_text() for word in ("tries", "feedback", "errors")), path


def test_a_run_grows_and_shrinks_by_tries_samples_and_problems(ready: CommandLine) -> None:
    run(ready, "x", "-n", "1", "--limit", "3")
    small = run(ready, "x", "-n", "1", "--limit", "3", "--tries", "2")
    assert run(ready, "x", "-n", "2", "--tries", "3") == run(ready, "whole", "-n", "2", "--tries", "3")
    for number in (2, 3):
        assert texts(ready, f"x.tries/errors-{number}") == texts(ready, f"whole.tries/errors-{number}")
    assert run(ready, "x", "-n", "1", "--limit", "3", "--tries", "2") == small


def test_each_kind_of_feedback_has_its_own_later_tries(ready: CommandLine) -> None:
    hidden = run(ready, "x", "-n", "1", "--tries", "2")
    stored = ready.lines("x.tries/errors-2.samples.jsonl")
    shown = run(ready, "x", "-n", "1", "--tries", "2", "--feedback", "full")
    assert [caveat["kind"] for caveat in shown["caveats"]] == ["full_feedback"]
    assert any("f(41) == 42" in line["feedback"] for line in ready.lines("x.tries/full-2.samples.jsonl"))
    assert not any("41" in line["feedback"] for line in stored)
    assert run(ready, "x", "-n", "1", "--tries", "2") == hidden
    assert ready.lines("x.tries/errors-2.samples.jsonl") == stored


def test_judging_again_reaches_every_try_and_fresh_keeps_them_aside(ready: CommandLine) -> None:
    run(ready, "x", "-n", "2", "--tries", "3")
    ready.write("problems.jsonl", *({**problem, "tests": "assert f(41) is None"} for problem in PROBLEMS))
    run(ready, "x", "-n", "2", "--rejudge")  # also the tries that are not asked for
    again = run(ready, "x", "-n", "2", "--tries", "3")
    assert again["pass_after_tries"] == {"1": 4 / 8, "2": 5 / 8, "3": 5 / 8}
    assert run(ready, "x", "-n", "2", "--tries", "3", "--fresh") == again
    assert len(list(ready.directory.glob("x.tries.old-*/errors-2.samples.jsonl"))) == 1


def test_shards_merge_into_the_run_with_its_tries(ready: CommandLine) -> None:
    for number in (1, 2):
        run(ready, f"parts/{number}", "-n", "2", "--tries", "3", "--shard", f"{number}/2")
    merged = run(ready, "x", command=("benchmark", "merge", "parts"))
    assert merged == run(ready, "whole", "-n", "2", "--tries", "3")
    assert run(ready, "x", "-n", "2", "--tries", "3")["later_tries"] == merged["later_tries"]
    assert texts(ready, "x.tries/errors-3") == texts(ready, "whole.tries/errors-3")
    run(ready, "parts/2", "-n", "2", "--tries", "2", "--shard", "2/2")
    assert "tries: 3 there, 2 now" in ready("benchmark", "merge", "parts").complaint


@pytest.mark.parametrize("killed_in", [2, 3])
def test_a_run_that_is_killed_in_a_later_try_ends_like_an_unbroken_one(ready: CommandLine, killed_in: int) -> None:
    seen: list[int] = []
    is_killed = threading.Event()

    def answer(body: Body) -> str | Act:
        if len(body["messages"]) == 2 * killed_in - 1:
            seen.append(body["seed"])
            if len(seen) == 4:
                return Act(b"", until=is_killed)
        return by_seed(body)

    with serving(chat(answer)) as server:
        command = (*RUN, "-m", server.url, "-n", "4", "--tries", "3", "--concurrency", "1")
        with ready.start(*command, "-o", "x.json") as started:
            while len(seen) < 4 and started.poll() is None:
                time.sleep(0.01)
            os.killpg(started.pid, signal.SIGKILL)
        is_killed.set()
        resumed = run(ready, "x", command=command)
        asked = len(server.asked)
        assert resumed == run(ready, "whole", command=command)
        assert asked <= len(server.asked) - asked + 2  # only what was under way is asked twice
    assert texts(ready, "x.tries/errors-3") == texts(ready, "whole.tries/errors-3")


def test_a_conversation_that_does_not_fit_is_said_under_the_score(ready: CommandLine) -> None:
    too_long = error(400, "This model's maximum context length is 100 tokens.", "context_length_exceeded")
    with serving(chat(lambda body: WRONG if len(body["messages"]) == 1 else too_long)) as server:
        answer = ready(*RUN, "-m", server.url, "-n", "1", "--tries", "2", "-o", "x.json")
    assert answer.status == 0
    assert "WARNING: the conversation did not fit the model's context in 4 of 4 later tries" in answer.out


def test_a_later_try_without_a_verdict_is_no_failure(ready: CommandLine) -> None:
    unjudged = {"problem_id": "p3", "try": 2, "text": "", "finish_reason": "error"}
    ready.write("answers.jsonl", *ready.lines("answers.jsonl"), unjudged)
    result = run(ready, "x", "-n", "2", "--tries", "2", status=3)
    assert (result["unscored"], result["later_tries"]["2"]["unscored"]) == (0, 2)
    assert result["pass_after_tries"]["2"] == (1 + 1 + 1 / 2 + 3 / 4) / 4  # 3 of the 4 others were repaired
    assert [caveat["kind"] for caveat in result["caveats"] if "later" in caveat["kind"]] == ["not_judged_later"]


def test_a_function_gets_its_answer_without_thinking_and_the_feedback(halo: CommandLine) -> None:
    conversations = []

    def model(messages: list[dict[str, str]]) -> str:
        conversations.append(messages)
        return f"<think>Hm.</think>\n\n{BROKEN}" if len(messages) == 1 else RIGHT

    result = hf.run(model, PROBLEMS[:1], samples=1, tries=3, output=halo.directory / "x.json")
    assert result.pass_after_tries == {1: 0, 2: 1, 3: 1}
    assert [(one["try"], one["passed"]) for one in result.records(later_tries=True)] == [(1, False), (2, True)]
    task, answer, told = conversations[1]
    assert (task, answer) == (conversations[0][0], {"role": "assistant", "content": BROKEN})
    assert told["role"] == "user"
    assert told["content"].startswith("Your code does not compile.")


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (("--tries", "0"), "--tries 0"),
        (("--feedback", "full"), "add --tries 2"),
        (("--tries", "2", "--prompt-style", "completion"), "--tries needs a chat"),
        (("--tries", "2", "--protocol", "bigcode"), "--tries needs a chat"),
        (("--tries", "2", "--protocol", "evalplus"), "--tries needs a chat"),
    ],
)
def test_what_cannot_have_tries_is_one_line(ready: CommandLine, words: tuple[str, ...], says: str) -> None:
    answer = ready(*SCRIPTED, *words)
    assert answer.status == 2
    assert says in answer.complaint


def test_a_base_model_and_samples_that_exist_get_no_tries(ready: CommandLine) -> None:
    with serving(lambda number, body: error(400, "This model has no chat template.")) as server:
        assert "--tries needs chat prompts" in ready(*RUN, "-m", server.url, "--tries", "2").complaint
    with pytest.raises(UserError, match="is for sampling from a model"):
        hf.score(ready.directory / "answers.jsonl", PROBLEMS, tries=2)


def test_feedback_is_held_against_asking_again_with_the_tokens_of_each(ready: CommandLine) -> None:
    ready.write("answers.jsonl", *ready.lines("answers.jsonl"), {**ready.lines("answers.jsonl")[0], "text": WRONG})
    answer = ready(*SCRIPTED, "-n", "2", "--tries", "3", "-o", "x.json")
    gains = read(ready, "x")["feedback_gain"]
    # p0 now passes in one sample of two, and its other one is never repaired.
    assert (gains["2"]["pass_at_k"], gains["2"]["difference"]) == (1 / 4, (-1 / 2 + 1 + 1 / 2 + 0) / 4)
    assert gains["2"]["interval"][0] < 0 < gains["2"]["interval"][1]
    assert gains["2"]["tokens_with_feedback"] == {"prompt": (150 + 300 + 300 + 200) / 4, "completion": 75 / 4}
    assert gains["2"]["tokens_asking_again"] == {"prompt": (150 + 200 + 200 + 200) / 4, "completion": 75 / 4}
    assert gains["3"] is None
    assert "The data does not show whether feedback helps more than asking again: +25.0 pts" in answer.out
    assert "needs 3 judged samples of each problem (--samples 3)" in " ".join(answer.out.split())
    logged = metrics_of(Result.model_validate(ready.json("x.json")))
    assert (logged["pass_after_2"], logged["later_tries/2/passed"], logged["feedback_gain/2/difference"]) == (
        0.5,
        3,
        0.25,
    )
    assert {"pass_after_3_low", "feedback_gain/2/difference_high"} <= logged.keys()


MANY = [{**PROBLEMS[0], "id": f"p{n}", "prompt": f"Write f, number {n}."} for n in range(8)]


@pytest.fixture
def two(halo: CommandLine) -> CommandLine:
    """Two models that fail every first try. One of them then repairs its answer."""
    halo.write("problems.jsonl", *MANY)
    stubborn = [{"problem_id": problem["id"], "text": WRONG, "n_tokens": 10} for problem in MANY]
    halo.write("stubborn.jsonl", *stubborn)
    halo.write("docile.jsonl", *stubborn, *({**line, "try": 2, "text": RIGHT} for line in stubborn))
    return halo


def test_the_rate_after_tries_is_compared_and_gated(two: CommandLine) -> None:
    for name in ("stubborn", "docile"):
        run(two, name, "-n", "1", "--tries", "2", command=(*RUN, "-m", f"scripted:{name}.jsonl"))
    compare = ("benchmark", "compare", "stubborn.json", "docile.json")
    first = two(*compare, "--require", "better")
    assert first.status == 4
    assert "pass after 2 tries" in first.out
    assert "compare these results with --tries 2" in first.out
    after = two(*compare, "--require", "better", "--tries", "2", "-o", "c.json", "--html", "c.html")
    assert after.status == 0
    assert "docile is better than stubborn: +100.0 pts at pass after 2 tries" in after.out
    compared = two.json("c.json")
    assert (compared["tries"], compared["pairs"][0]["p_value"]) == (2, 2 / 2**8)
    assert (compared["models"][1]["tokens"], compared["models"][1]["metrics"]["pass@1"]["value"]) == (160, 0)
    assert "do not belong" not in (two.directory / "c.html").read_text()
    assert "has 2 tries a sample; measure it again with --tries 3" in two(*compare, "--tries", "3").complaint
    assert "leave --k and --metrics out" in two(*compare, "--tries", "2", "--k", "2").complaint
    run(two, "docile", "-n", "1", "--tries", "2", "--feedback", "full", command=(*RUN, "-m", "scripted:docile.jsonl"))
    assert "feedback: errors in stubborn.json, full in docile.json" in two(*compare, "--tries", "2").complaint
    assert "the later tries had different feedback" in two(*compare).out


def test_a_suite_ranks_like_compare_and_a_decision_goes_by_the_rate_after_tries(two: CommandLine) -> None:
    models = ("scripted:stubborn.jsonl", "scripted:docile.jsonl")
    suite = f'tries = 2\nsamples = 1\nmodels = {list(models)}\nbenchmarks = ["problems.jsonl"]\n'
    (two.directory / "suite.toml").write_text(suite)
    of_suite = two("benchmark", "suite", "suite.toml").out
    assert "at pass@1" in of_suite.strip().splitlines()[0]
    assert "they scored the same at pass@1" in two("benchmark", "compare", "results/suite").out
    assert "pass after 2 tries" in of_suite
    assert "compare these results with --tries 2" in of_suite
    decide = ("benchmark", "decide", "-m", models[0], "-m", models[1], "-p", "problems.jsonl", "--max-samples", "1")
    decided = two(*decide, "--tries", "2").out
    assert "docile is better than stubborn: +100.0 pts at pass after 2 tries" in decided
    assert decided.rstrip().endswith("docile.json --tries 2")  # the next command compares the same rates


def test_solved_counts_all_tries_and_names_the_first(two: CommandLine) -> None:
    command = ("benchmark", "run", "-m", "scripted:docile.jsonl", "-p", "problems.jsonl", "-n", "1", "--tries", "2")
    said = " ".join(two(*command).out.split())
    assert f"solved {len(MANY)} of {len(MANY)} problems that passed within 2 tries; 0 at the first" in said


def test_a_repair_is_trained_on_as_the_end_of_its_conversation(ready: CommandLine) -> None:
    run(ready, "x", "-n", "2", "--tries", "3")
    tries = with_histories(all_tries(ready.directory / "x.json", 3))
    history, last = max(((history, one) for history, one in tries if one.verdict.passed), key=lambda one: len(one[0]))
    messages = chat_messages(read_row(PROBLEMS[2]).in_try(history), SamplingSettings())
    assert [message["content"] for message in messages[1::2]] == [BROKEN, WRONG]
    assert (messages[-1]["content"], last.sample.text) == (last.sample.feedback, RIGHT)


def test_the_summary_of_a_training_has_the_rate_after_tries(two: CommandLine) -> None:
    for name, model in (("baseline", "stubborn"), ("final", "docile")):
        run(two, name, "-n", "1", "--tries", "2", command=(*RUN, "-m", f"scripted:{model}.jsonl"))
    tests = raft_summary._test_metrics(RunPaths(two.directory))
    differences = tests["differences"]["final - baseline"]
    assert (differences["pass_at_1"]["value"], differences["pass_after_2_tries"]["value"]) == (0, 1)
    assert tests["final"]["tokens"] == 160
    shown = read_run({**summary(), "test": tests})
    row = next(row for row in measure_table(shown) if row["test problems"].value == "pass after 2 tries")
    assert (row["baseline"].value, row["final"].value) == ("0.0%", "100.0%")
