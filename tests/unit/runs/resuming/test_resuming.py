"""When a stored run can be resumed, and the identity under which it continues. No sample is judged here."""

from __future__ import annotations

import json
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from typer.main import get_command

from halo_forge.advice import Wording
from halo_forge.cli.app import app
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.base import problems_hash
from halo_forge.problems.rows import read_row
from halo_forge.runs.resuming import identity
from halo_forge.runs.resuming.earlier_versions import EarlierProblems, earlier_problems
from halo_forge.runs.resuming.identity import problem_hashes, prompt_hash, stored_settings
from halo_forge.runs.resuming.resume import Resumption, start_over, started_run, stored_prompt_revision
from halo_forge.runs.resuming.reuse import ModelChanges, check_weights, run_differences
from halo_forge.store import RunFiles, RunStore
from halo_forge.store.record import FORMAT, ModelRecord, ProblemsRecord, RunRecord
from halo_forge.types import JSONObject, Language, Outcome, Problem, SamplingOverrides
from halo_forge.types.events import Note
from support.results.comparing import RUN
from support.runs.running import (
    Events,
    other_run,
    read_json,
    read_lines,
    refusal,
    run,
    spec,
    write_answers,
    write_lines,
    write_problems,
)
from support.runs.storing import judge, sample

pytestmark = pytest.mark.usefixtures("folder")
A, B = Problem("a", "One.\nTwo.", Language.BASH, tests="x"), Problem("b", "Other.", Language.BASH)
CPP = Problem("a", "Say ok.", Language.CPP)
MODEL = {"name": "m", "engine": "llamacpp", "engine_version": "1", "sha256": "abc"}
FILES = RunFiles.of(Path("r.json"))


def problem_set(*problems: Problem, source: str = "p.jsonl", **fields: Any) -> ProblemSet:
    return ProblemSet("p", source, problems, **fields)


def identity_of(problems: ProblemSet, **changes: Any) -> JSONObject:
    settings = RunRecord.of(RUN | {"model": MODEL, "sandbox": {"tier": "strict"}, "samples": 3} | changes)
    return stored_settings(settings, problems).to_json()


def store_run(stored: JSONObject, name: str = "a") -> None:
    with RunStore.open(FILES.result, stored) as store:
        judge(store, sample(0, name))


def resumed(problems: ProblemSet, changes: JSONObject | None = None, **settings: Any) -> tuple[RunStore, list[str]]:
    events, requested = Events(), identity_of(problems, **changes or {})
    resumption = Resumption(FILES.result, RunRecord.of(requested), spec(**settings), problems)
    resumption.check()
    with resumption.open(lambda *_: None, events) as store:
        assert store.identity == read_json("r.run.json")
        return store, events.notes


def test_a_run_without_samples_takes_any_settings() -> None:
    RunStore.open(FILES.result, identity_of(problem_set(A))).close()
    assert stored_prompt_revision([FILES.result]) is None
    other = {"model": MODEL | {"sha256": "other"}}
    assert resumed(problem_set(B), other)[0].identity == identity_of(problem_set(B), **other)


def test_a_run_without_samples_gets_no_note_on_them() -> None:
    stored = identity_of(problem_set(A), sampling={"agent": {"max_steps": 1}}) | {"format": 5}
    RunStore.open(FILES.result, stored).close()
    assert resumed(problem_set(replace(A, tests="y")), agent=True, max_steps=2)[1] == []


def test_new_problems_and_tools_are_added_to_what_only_the_stored_identity_knows() -> None:
    history = {"model": MODEL | {"engine_version": "1, then 2"}, "sandbox": {"tier": "strict", "also": ["confined"]}}
    stored = identity_of(problem_set(A), earlier_times=[{"generated_at": 1}], **history)
    store_run(stored)
    assert resumed(problem_set(A))[0].identity == stored
    assert resumed(problem_set(A), {"tools": {"gcc": "12"}})[0].identity["tools"] == RUN["tools"] | {"gcc": "12"}

    grown = resumed(problem_set(B), {"tools": {"gcc": "12"}})[0].identity
    problems = identity_of(problem_set(A, B))["problems"]
    assert grown == stored | {"problems": problems, "tools": RUN["tools"] | {"gcc": "12"}}

    store, notes = resumed(problem_set(B), {"tools": {"go": "1"}}, rejudge=True)
    assert (list(store.identity["tools"]), store.identity["sandbox"]) == (["go"], {"tier": "strict"})
    assert (list(store.waiting_keys), notes) == ([("a", 0)], [])
    assert resumed(problem_set(B), {"tools": {"go": "2"}}, rejudge=True)[0].identity["tools"] == {"go": "2"}


def test_a_prompt_with_samples_may_not_turn_from_code_into_prose() -> None:
    code_a, code_b = (replace(problem, prompt_seems_code=True) for problem in (A, B))
    later = {"sampling": {"prompt_revision": 2}}
    store_run(identity_of(problem_set(code_a, code_b), **later))
    assert refusal(resumed, problem_set(A, B), later) == other_run("prompt or sampling of 1 problem, such as 'a'")
    stored = resumed(problem_set(code_a, B), later)[0].identity
    assert stored == identity_of(problem_set(code_a, B), **later)

    del stored["problems"]["forms"]  # as earlier versions wrote it
    write_lines("r.run.json", [stored])
    assert list(resumed(problem_set(code_a, B), later)[0].judged_keys) == [("a", 0)]


def test_in_the_first_revision_a_prompt_that_seems_code_affects_only_verdicts() -> None:
    store_run(identity_of(problem_set(replace(A, prompt_seems_code=True))))
    assert list(resumed(problem_set(A))[0].waiting_keys) == [("a", 0)]


def test_starting_over_without_an_identity_leaves_no_file_in_the_way() -> None:
    run(samples=1)
    FILES.run.unlink()
    start_over(spec(fresh=True))
    assert run(samples=1)[0].total == 2


def test_a_run_whose_first_sample_failed_takes_any_settings() -> None:
    write_answers("other.jsonl", z=["text"])
    assert run(model="scripted:other.jsonl")[0].missing == 4
    assert run(samples=1)[0].total == 2


def test_texts_without_any_verdict_take_other_settings_of_the_judge() -> None:
    with RunStore.open(FILES.result, identity_of(problem_set(A))) as store:
        judge(store, sample(0, "a"), Outcome.JUDGE_ERROR)
    other = {"verifier": "gcc", "tools": {"gcc": "12"}, "sandbox": {"tier": "unsafe"}}
    store, _ = resumed(problem_set(A), other)
    assert (store.identity, list(store.waiting_keys)) == (identity_of(problem_set(A), **other), [("a", 0)])


def test_the_engine_of_deleted_samples_is_not_listed() -> None:
    store_run(identity_of(problem_set(A)))
    FILES.samples.rename(FILES.result)
    newer = MODEL | {"engine_version": "2"}
    assert resumed(problem_set(A), {"model": newer})[0].identity["model"] == newer


def test_a_result_whose_samples_were_deleted_is_kept_as_a_backup() -> None:
    run(samples=1)
    earlier = read_json("r.json")
    FILES.samples.unlink()
    run(samples=1, time_limit=1)
    assert read_json("r.json.old-1") == earlier


def test_other_texts_make_another_run_even_with_rejudge() -> None:
    store_run(identity_of(problem_set(A, B)))
    reworded = problem_set(replace(A, prompt="New."), B)
    assert refusal(resumed, reworded, {"model": MODEL | {"sha256": "x"}, "verifier": "gcc"}, rejudge=True) == other_run(
        'prompt or sampling of 1 problem, such as \'a\'; model.sha256: "abc" there, "x" now'
    )


@pytest.mark.parametrize("stored_format", [5, FORMAT])
def test_a_problem_may_change_as_long_as_nothing_stored_depends_on_it(stored_format: int) -> None:
    store_run(identity_of(problem_set(A, B)) | {"format": stored_format})
    new_b, new_tests = replace(B, prompt="New.", tests="y"), replace(A, tests="y")
    assert resumed(problem_set(A, new_b))[0].identity == identity_of(problem_set(A, new_b))

    resumed(problem_set(new_b), rejudge=True)  # the text of a now waits for a verdict
    assert refusal(resumed, problem_set(replace(A, prompt="New."))) == other_run(
        "prompt or sampling of 1 problem, such as 'a'"
    )
    assert resumed(problem_set(new_tests, new_b))[0].identity == identity_of(problem_set(new_tests, new_b))


def test_a_run_that_allowed_both_kinds_of_error_is_judged_again() -> None:
    cases = {"inputs": ["1"], "outputs": ["0.5"]}
    now = replace(read_row({"question": "The absolute error must be at most 0.01.", "input_output": cases}), id="a")
    store_run(identity_of(problem_set(replace(now, comparison=replace(now.comparison, stated_error=None)))))

    store, _ = resumed(problem_set(now))
    assert (list(store.judged_keys), list(store.waiting_keys)) == ([], [("a", 0)])


def test_a_problem_that_is_now_read_differently_keeps_its_texts_under_its_new_id() -> None:
    misread = replace(A, id="1", tests=None, prompt="One.\r\nTwo.")  # from a table
    store_run(identity_of(problem_set(misread, B)) | {"format": 2}, name="1")
    store, notes = resumed(problem_set(A, source="p.csv", ids_by_position={"1": "a"}))
    why = "the tests have changed, or this version reads the problems differently"
    assert notes == [f"note: all answers are judged again, because {why}; no answer is lost"]
    assert (list(store.judged_keys), list(store.waiting_keys)) == ([], [("a", 0)])
    assert store.identity["problems"] == identity_of(problem_set(A, B))["problems"]
    assert store.identity["format"] == 2  # b has not been compared yet
    assert resumed(problem_set(A, B), rejudge=True)[0].identity["format"] == FORMAT


@pytest.mark.parametrize(
    ("former", "is_recognised"),
    [
        (replace(A, prompt=f" {A.prompt}"), True),
        (Problem("a", A.prompt, Language.CPP), True),
        (Problem("a", A.prompt, Language.BASH), True),
        (replace(A, prompt="Other."), False),
    ],
)
def test_the_ways_in_which_earlier_versions_misread_a_problem(former: Problem, is_recognised: bool) -> None:
    current = replace(A, stop=("x",))
    former = former if former.tests is None else replace(former, stop=("x",))
    stored = identity_of(problem_set(former)) | {"format": 2}
    del stored["problems"]["judged"]
    prompts = {"a": prompt_hash(current if is_recognised else former)}
    hashes = ProblemsRecord(hashes={"a": former.hash}, prompts=prompts, forms={"a": "prose"})
    earlier = earlier_problems(FILES, RunRecord.of(stored), problem_set(current, source="p.csv"), spec())
    assert earlier == EarlierProblems(hashes, {}, are_corrected=is_recognised)


@pytest.mark.parametrize(("stored_format", "source"), [(2, "p.jsonl"), (5, "p.jsonl"), (5, "p.csv")])
@pytest.mark.parametrize(
    "change",
    [
        {"stop": ("x",)},
        {"sampling": SamplingOverrides(temperature=0.1)},
        {"language": Language.PYTHON},
        {"prompt_is_code": True},
    ],
)
def test_new_settings_of_a_problem_are_no_misreading(change: dict[str, Any], stored_format: int, source: str) -> None:
    store_run(identity_of(problem_set(CPP)) | {"format": stored_format})
    assert refusal(resumed, problem_set(replace(CPP, **change), source=source)) == other_run(
        "prompt or sampling of 1 problem, such as 'a'"
    )


@pytest.mark.parametrize(
    "keys",
    [
        {"prompt": "import os\n", "expected_output": "1"},
        {"prompt": "import a.B;\n", "metadata": {"file": "A.java"}},
        {"prompt": "import a.B;\n", "metadata": {"file": "A.java"}, "expected_output": "1"},
        {"prompt": "class A {\n", "metadata": {"file": "A.java"}, "suffix": "}"},
        {"prompt": "int f() {\n", "suffix": "}"},
        {"prompt": "def f():\n", "suffix": "f()"},
    ],
)
def test_only_version_1_0_overlooked_a_suffix_and_the_language_of_code(keys: JSONObject) -> None:
    write_lines("p.jsonl", [{"id": "a", **keys}])
    problems, stored = load_problems("p.jsonl"), identity_of(problem_set(replace(CPP, prompt=keys["prompt"])))
    for stored_format in (4, 5):
        earlier = earlier_problems(FILES, RunRecord.of(stored | {"format": stored_format}), problems, spec())
        assert earlier is not None
        assert earlier.are_corrected is (stored_format == 4)


@pytest.mark.parametrize(
    "keys",
    [
        {"test": "assert f() == 1"},
        {"unit_tests": "assert f() == 1"},
        {"ground_truth": "assert f() == 1"},
        {"test_cases": [{"input": "1", "output": "1"}]},
    ],
)
def test_only_format_2_took_a_problem_with_the_tests_of_a_data_set_for_cpp(keys: JSONObject) -> None:
    former = replace(CPP, prompt="Write it in Python.")
    write_lines("p.jsonl", [{"id": "a", "prompt": former.prompt, **keys}])
    problems, stored = load_problems("p.jsonl"), identity_of(problem_set(former))
    for stored_format in (2, 3):
        earlier = earlier_problems(FILES, RunRecord.of(stored | {"format": stored_format}), problems, spec())
        assert earlier is not None
        assert earlier.are_corrected is (stored_format == 2)


def test_a_space_before_a_prompt_in_json_was_never_misread() -> None:
    store_run(identity_of(problem_set(replace(A, prompt=f" {A.prompt}"))) | {"format": 5})
    assert refusal(resumed, problem_set(A)) == other_run("prompt or sampling of 1 problem, such as 'a'")


def test_the_language_of_another_verifier_is_no_misreading() -> None:
    store_run(identity_of(problem_set(CPP)) | {"format": 5})
    as_rust = problem_set(replace(CPP, language=Language.RUST, language_is_inferred=True))
    assert refusal(resumed, as_rust, {"verifier": "rust"}, verifier="rust") == other_run(
        "prompt or sampling of 1 problem, such as 'a'"
    )


def test_a_misread_problem_is_recognised_if_its_id_was_read_correctly() -> None:
    store_run(identity_of(problem_set(CPP)) | {"format": 5})
    inferred = replace(CPP, language=Language.BASH, language_is_inferred=True)
    store, _ = resumed(problem_set(inferred, ids_by_position={"line-1": "a"}))
    assert list(store.waiting_keys) == [("a", 0)]


def test_the_first_format_has_one_hash_for_all_problems() -> None:
    write_problems("abc")
    problems, unknown = load_problems("p.jsonl"), EarlierProblems(None, {}, are_corrected=False)
    two = problems.limited(2)
    FILES.run.touch()
    os.utime(FILES.run, (5, 5))

    def earlier(now: ProblemSet, rejudge: bool = False, **described: Any) -> EarlierProblems | None:
        stored = {"problems": {"name": "p", "count": 2, "hash": two.hash} | described}
        return earlier_problems(FILES, RunRecord.of(stored), now, spec(rejudge=rejudge))

    same, corrected = (EarlierProblems(problem_hashes(two), {}, are_corrected=value) for value in (False, True))
    assert earlier(problems) == earlier(two) == earlier(problems.limited(1)) == same
    assert earlier(problems, count=0) == earlier(problems, count="2") == earlier(problems, hash="x") == unknown
    assert earlier(problems, count=1, hash=problems.limited(1).hash) != unknown
    assert (earlier(problems, True, hash="x"), earlier(problems, True, hash="x", name="q")) == (corrected, unknown)

    old_hash = problems_hash([replace(two.problems[0], id="1"), two.problems[1]])
    assert earlier(replace(two, ids_by_position={"1": "a"}), hash=old_hash) == replace(corrected, renamed={"1": "a"})

    os.utime("p.jsonl", (4, 4))  # the file is older than the unfinished run, so it cannot have been edited since
    assert earlier(problems, hash="x") == corrected
    FILES.result.touch()
    assert earlier(problems, hash="x") == unknown


def store_first_format(problems: ProblemSet) -> None:
    stored = {name: value for name, value in identity_of(problems).items() if name != "format"}
    store_run(stored | {"problems": {"name": "p", **problems.summary()}}, problems.problems[0].id)


def test_a_run_of_the_first_format_gets_a_hash_for_each_problem_also_from_rows() -> None:
    store_first_format(problems := load_problems("p.jsonl"))
    store, _ = resumed(problems, prompts=read_lines("p.jsonl"))
    assert store.identity == identity_of(problems) | {"problems": problem_hashes(problems).to_json()}
    assert list(store.judged_keys) == [("a", 0)]


def test_a_run_of_the_first_format_does_not_read_a_pipe_twice() -> None:
    store_first_format(problems := load_problems("p.jsonl"))
    os.mkfifo("pipe")
    assert list(resumed(problems, prompts="pipe")[0].judged_keys) == [("a", 0)]


def test_the_first_format_keeps_its_texts_if_the_problems_are_selected_in_another_order() -> None:
    write_problems("ab", id=None)
    store_first_format(load_problems("p.jsonl", 1))
    write_lines("p.jsonl", [row | {"task_id": name} for row, name in zip(read_lines("p.jsonl"), "ab", strict=True)])
    problems = load_problems("p.jsonl")
    store, _ = resumed(replace(problems, problems=problems.problems[::-1]), rejudge=True)
    assert list(store.waiting_keys) == [("a", 0)]


def test_a_training_is_not_advised_to_rejudge() -> None:
    store_run({name: value for name, value in identity_of(problem_set(A)).items() if name != "format"})
    root: Any = get_command(app)
    training = Wording({option.name for option in root.commands["benchmark"].commands["full"].params})
    assert training.of(refusal(resumed, problem_set(A))) == other_run("other problems")


def test_unknown_problems_of_the_first_format_are_another_run() -> None:
    store_run({name: value for name, value in identity_of(problem_set(A)).items() if name != "format"})
    assert refusal(resumed, problem_set(A)) == other_run(
        "other problems; if only the tests in their file changed, --rejudge keeps the texts"
    )
    for settings in ({"rejudge": True}, {"samples_file": "s.jsonl"}):
        assert refusal(resumed, problem_set(A), **settings) == other_run("other problems")


@pytest.mark.parametrize(
    ("change", "reaches_the_model"),
    [
        ({"id": "z"}, True),
        ({"prompt": "z"}, True),
        ({"language": Language.C}, True),
        ({"prompt_is_code": True}, True),
        ({"suffix": "z"}, True),
        ({"stop": ("z",)}, True),
        ({"sampling": SamplingOverrides(max_tokens=1)}, True),
        ({"tests": "z"}, False),
    ],
)
def test_the_prompts_hash_covers_what_reaches_the_model(change: dict[str, Any], reaches_the_model: bool) -> None:
    assert (prompt_hash(replace(A, **change)) != prompt_hash(A)) is reaches_the_model


@pytest.mark.parametrize(
    ("before", "after", "differences"),
    [
        ({}, {"name": "renamed", "engine": "llama-server", "engine_version": "v2, torch 2.8"}, []),
        ({"sha256": None}, {"sha256": None, "name": "n"}, ['model.name: "m" there, "n" now']),
        ({}, {"config_sha256": "c"}, ['model.config_sha256: null there, "c" now']),
        ({}, {"engine": "vllm"}, ['model.engine: "llamacpp" there, "vllm" now']),
        *(
            (
                {"engine_version": f"1.0, {there}"},
                {"engine_version": f"1.1, {now}"},
                [f"model.runs as: {json.dumps(there.split(', '))} there, {json.dumps(now.split(', '))} now"],
            )
            for there, now in (
                ("hf_overrides={'rope_theta': 10}", "hf_overrides={'rope_theta': 20}"),
                ("sizes=[1, 2]", "sizes=[1, 3]"),
                ("config.ini 1a2b3c4d", "config.ini 5e6f7a8b"),
            )
        ),
        ({"engine_version": "server: unknown"}, {"engine_version": "server: Ollama"}, []),
        (
            {"engine_version": "4.57, cpu float32, then 5, cuda float16"},
            {"engine_version": "5, cuda float16"},
            ['model.runs as: ["cpu float32"] there, ["cuda float16"] now'],
        ),
    ],
)
def test_a_model_is_known_by_its_weights(before: JSONObject, after: JSONObject, differences: list[str]) -> None:
    assert run_differences(*(RunRecord.of(RUN | {"model": MODEL | one}) for one in (before, after))) == differences


@pytest.mark.parametrize(
    ("before", "after", "differences"),
    [
        (
            {"sampling": {"few_shot": {"name": "x", "count": 1}}},
            {"sampling": {"few_shot": {"name": "y", "count": 1}}},
            [],
        ),
        (
            {"sampling": {"few_shot": {"count": 1}}},
            {"sampling": {"few_shot": {"count": 2}}},
            ["sampling.few_shot.count: 1 there, 2 now"],
        ),
        ({"sampling": {"seed": 0}}, {"sampling": {"seed": 0, "prompt_revision": 1}}, []),
        ({}, {"protocol": {"name": "x"}}, ['protocol.name: absent there, "x" now']),
        ({}, {"sandbox": {"tier": "confined"}}, []),
        ({}, {"sandbox": {"tier": "unsafe"}}, ['sandbox.tier: "strict" there, "unsafe" now']),
        ({"tools": {"a": 1, "b": 1}}, {"tools": {"b": 2, "c": 2}}, ["tools.b: 1 there, 2 now"]),
        (
            {"tools": {"mcs": 6}},
            {"tools": {"csc": 3}},
            ["tools.mcs: 6 there, absent now", "tools.csc: absent there, 3 now"],
        ),
        ({"tools": {"mcs": 6}}, {"tools": {"gcc": 12}}, []),
        ({"packages": dict.fromkeys("abc", 1)}, {}, [f"{name}: 1 there, absent now" for name in "abc"]),
        ({}, {"packages": dict.fromkeys("abcd", 1)}, ["4 packages of Python, such as a: absent there, 1 now"]),
    ],
)
def test_only_settings_that_decide_texts_or_verdicts_differ(
    before: JSONObject, after: JSONObject, differences: list[str]
) -> None:
    assert run_differences(RunRecord.of(RUN | before), RunRecord.of(RUN | after)) == differences


def test_sessions_add_their_engines_and_sandboxes_to_the_identity() -> None:
    events = Events()
    with RunStore.open(FILES.result, {"model": MODEL, "sandbox": {"tier": "strict"}}) as store:
        identity.add_sandbox(store, "strict", events)
        assert store.record.model.load_time is None
        for omitted in (["seed"], ["seed", "top_p"]):
            identity.add_engine_version(store, "2", events)
            identity.add_to_model(store, ModelRecord(devices=({"device": "CPU"},), load_time=1.5))
            identity.add_to_model(store, ModelRecord(omitted_settings=tuple(omitted)))
            identity.add_sandbox(store, "confined", events)
    added = {"engine_version": "1, then 2", "load_time": 3, "omitted_settings": ["seed", "top_p"]}
    assert read_json("r.run.json") == {
        "model": MODEL | added | {"devices": [{"device": "CPU"}]},
        "sandbox": {"tier": "strict", "also": ["confined"]},
    }
    assert events[1:] == [Note("note: the run has used the strict sandbox, and resumes in the confined one")]


def test_a_check_of_a_servers_weights_that_is_not_conclusive_is_a_note() -> None:
    now = {"logprobs": [{"x": -0.5}]}
    assert check_weights(started_run(FILES), now) == ModelChanges()
    store_run({"model": MODEL})
    changes = check_weights(started_run(FILES), now)
    assert (changes.differences, changes.warning) == ((), None)
    assert "because an earlier version stored the run; if the model has changed, add --fresh" in changes.unchecked

    write_lines("r.run.json", [{"model": {"fingerprint": now}}])
    assert check_weights(started_run(FILES), now) == ModelChanges()
    warning = (
        "the server's model may have changed: its log-probabilities for a test prompt differ by 0.1 on "
        "average; another checkpoint or adapter does that, but so do other hardware, builds and options of the server; "
        "if the model has changed, add --fresh"
    )
    assert check_weights(started_run(FILES), {"logprobs": [{"x": -0.6}]}) == ModelChanges(warning=warning)
