"""`data export`: what is kept and dropped, the rows, that our rewards judge them, and that TRL trains on them."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import threading
import tracemalloc
from collections import Counter
from dataclasses import replace
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import HALO_FORGE, CommandLine
from halo_forge.problems import load_problems
from halo_forge.problems.ground_truth import NotExpressible, ground_truth_of
from halo_forge.problems.rows import read_row, row_of
from halo_forge.problems.sets.benchmarks import DATA_SETS
from halo_forge.results.verdicts import VerdictDigest
from halo_forge.rewards import code_reward, compute_score
from halo_forge.training.exporting.data import export_data
from halo_forge.training.exporting.samples import open_index
from halo_forge.training.exporting.sources import load_sources
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.exporting.writing import write_rows
from halo_forge.types import Case, Limits, Outcome
from support.episodes.agents import FIX, call, project, said, scripted
from support.servers.loopback_hub import hub_with
from support.servers.serving import serving

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

PROJECT = Path(__file__).parents[3] / "examples" / "project" / "problems.jsonl"
ADD = {"id": "add", "prompt": "Write add(a, b).", "tests": "assert add(1, 2) == 3"}
NEG = {"id": "neg", "prompt": "def neg(x):\n", "prompt_is_code": True, "tests": "assert neg(1) == -1"}
ECHO = {"id": "echo", "prompt": "Echo.", "language": "python", "cases": [{"stdin": "7", "expected_output": "7"}]}
RIGHT, OTHER, WRONG = (f"```python\ndef add(a, b):\n    return {body}\n```" for body in ("a + b", "b + a", "a - b"))
NEGATED = "```python\ndef neg(x):\n    return -x\n```"
SCRIPT = [
    {"problem_id": "add", "text": f"<think>\nPlus.\n</think>\n\n{RIGHT}"},
    {"problem_id": "add", "text": OTHER},
    {"problem_id": "add", "text": OTHER.replace("b + a", "b + a  # again")},
    {"problem_id": "add", "text": RIGHT.replace("a + b", "sum((a, b))"), "finish_reason": "length"},
    {"problem_id": "add", "text": WRONG},
    {"problem_id": "neg", "text": NEGATED.replace("-x", "x")},
    {"problem_id": "neg", "text": NEGATED, "try": 2},
]
EXPORT = f"{shlex.quote(str(HALO_FORGE))} data export"
RUN = ("benchmark", "run", "-m", "scripted:script.jsonl", "-p", "mine.jsonl", "-n", "5")


@pytest.fixture(scope="module")
def ran(tmp_path_factory: pytest.TempPathFactory) -> CommandLine:
    """A directory with `run.json`: `add` has two distinct right answers, and `neg` is right at the second try."""
    halo = CommandLine(tmp_path_factory.mktemp("export"))
    halo.write("mine.jsonl", ADD, NEG)
    halo.write("script.jsonl", *SCRIPT)
    assert halo(*RUN, "--tries", "2", "--system-prompt", "Be brief.", "-o", "run.json").status == 0
    return halo


@pytest.fixture(scope="module")
def played(ran: CommandLine) -> CommandLine:
    """The same directory with `agent.json`: one episode that ends by itself, and one that the step limit ends."""
    ran.write("tasks.jsonl", project("ends"), project("goes on"))
    scripts = {"[ends]": [said("", call("{broken")), FIX], "[goes on]": [FIX, *["true"] * 9]}
    with serving(scripted(scripts), context=40_000) as server:
        options = ("--agent", "--max-steps", "4", "-n", "1", "-o", "agent.json")
        done = ran("benchmark", "run", "-m", server.url, "-p", "tasks.jsonl", *options)
    assert done.status == 0, done.err
    return ran


def exported(halo: CommandLine, output: str, *options: str) -> Any:
    done = halo("data", "export", *options, "-o", output, "--json", "--overwrite")
    assert done.status == 0, done.err
    return json.loads(done.out)


@pytest.mark.quick
def test_sft_has_each_accepted_program_once_and_marks_the_failed_try(ran: CommandLine) -> None:
    summary = exported(ran, "sft.jsonl", "run.json")
    assert summary["kept"] == {"accepted": 2, "accepted after feedback": 1}
    assert summary["dropped"] == {"failed": 7, "did not end by itself": 1, "the same program as another one": 5}
    *adds, repair = ran.lines("sft.jsonl")
    assert {"role": "assistant", "content": RIGHT, "reasoning_content": "Plus."} in [r["messages"][-1] for r in adds]
    assert adds[0]["prompt"] == [{"role": "system", "content": "Be brief."}, {"role": "user", "content": ADD["prompt"]}]
    roles = [(message["role"], message.get("weight")) for message in repair["messages"]]
    assert roles == [("system", None), ("user", None), ("assistant", 0), ("user", None), ("assistant", None)]
    assert repair["messages"][3]["content"] == ran.lines("run.tries/errors-2.samples.jsonl")[-1]["feedback"]
    assert repair["completion"] == [{"role": "assistant", "content": NEGATED}]


def test_a_repair_that_is_dropped_adds_no_columns(ran: CommandLine) -> None:
    (ran.directory / "add.txt").write_text("add\n")
    ran.write("again.jsonl", *({"problem_id": "add", "text": text} for text in (RIGHT, WRONG)), SCRIPT[0] | {"try": 2})
    ran(*RUN[:3], "scripted:again.jsonl", *RUN[4:-1], "2", "--only", "add.txt", "--tries", "2", "-o", "again.json")
    assert exported(ran, "once.jsonl", "again.json")["dropped"] == {"failed": 1, "the same program as another one": 1}
    assert [list(row) for row in ran.lines("once.jsonl")] == [["messages", "problem_id"]]


def test_a_repair_that_only_breaks_lines_is_no_duplicate_of_its_failed_try(ran: CommandLine) -> None:
    broken, fixed = "```bash\nif true; then cat fi\n```", "```bash\nif true; then cat\nfi\n```"
    ran.write("bash.jsonl", ECHO | {"language": "bash"})
    ran.write("repair.jsonl", {"problem_id": "echo", "text": broken}, {"problem_id": "echo", "text": fixed, "try": 2})
    ran(*RUN[:3], "scripted:repair.jsonl", "-p", "bash.jsonl", "-n", "1", "--tries", "2", "-o", "repair.json")
    kept = exported(ran, "lines.jsonl", "repair.json", "--format", "kto")["kept"]
    assert kept == {"failed": 1, "accepted after feedback": 1}


def test_full_feedback_without_a_repair_gets_no_warning(ran: CommandLine) -> None:
    ran.write("echo.jsonl", ECHO)
    ran.write("right.jsonl", {"problem_id": "echo", "text": "print(7)"})
    run = (*RUN[:3], "scripted:right.jsonl", "-p", "echo.jsonl", "-n", "1", "--tries", "2", "-o", "right.json")
    ran(*run, "--feedback", "full")
    assert "hidden tests" not in ran("data", "export", "right.json", "-o", "first.jsonl").err


def test_repairs_that_may_copy_hidden_tests_get_a_warning(ran: CommandLine) -> None:
    ran.write("echo.jsonl", ECHO)
    ran.write("copier.jsonl", {"problem_id": "echo", "text": "1"}, {"problem_id": "echo", "text": "print(7)", "try": 2})
    run = (*RUN[:3], "scripted:copier.jsonl", "-p", "echo.jsonl", "-n", "1", "--tries", "2", "-o", "copier.json")
    export = ("data", "export", "copier.json", "-o", "copied.jsonl", "--overwrite")
    ran(*run, "--feedback", "full")
    assert "may copy the hidden tests" in ran(*export).err
    assert "hidden tests" not in ran(*export, "--format", "pairs").err  # it has only first tries

    ran(*run, "--feedback", "errors")
    done = ran(*export)
    assert (done.status, "hidden tests" in done.err) == (0, False)


def test_only_takes_an_id_in_any_spelling(ran: CommandLine) -> None:
    (ran.directory / "ids.txt").write_text("ADD \nof another result\n")
    assert exported(ran, "only.jsonl", "run.json", "--only", "ids.txt")["kept"] == {"accepted": 2}
    assert ran.lines("only.jsonl")[0].keys() == {"messages", "problem_id"}  # only `neg` has a failed try to mark


def test_a_copy_without_its_later_tries_gets_a_warning(ran: CommandLine) -> None:
    for suffix in ("json", "samples.jsonl"):
        (ran.directory / f"copy.{suffix}").write_bytes((ran.directory / f"run.{suffix}").read_bytes())
    (ran.directory / "copy.jsonl").touch()  # an empty file needs no --overwrite
    assert "missing from copy.tries" in ran("data", "export", "copy.json", "-o", "copy.jsonl").err

    ran.write("add.jsonl", ADD | {"id": "sum"})
    ran.write("sums.jsonl", {"task_id": "sum", "solution": RIGHT})
    (ran.directory / "sum.txt").write_text("sum\n")
    ran("benchmark", "score", "sums.jsonl", "-p", "add.jsonl", "-o", "sum.json")
    done = ran("data", "export", "copy.json", "sum.json", "--only", "sum.txt", "-o", "sum-rows.jsonl")
    assert (done.status, "copy.tries" in done.err) == (0, False)  # nothing of the copy is exported


def test_what_is_ignored_is_named(ran: CommandLine, tmp_path: Path) -> None:
    (ids := tmp_path / "ids").write_text("add\nmissing\n")
    done = ran("data", "export", "run.json", "--only", str(ids), "-o", str(tmp_path / "sft.jsonl"))
    assert (done.status, "1 id of --only, such as 'missing'" in done.err) == (0, True)

    command = ("data", "export", "composed:3", "--format", "grpo", "--overwrite", "-o", str(tmp_path / "grpo.jsonl"))
    assert "has no effect" not in ran(*command).err
    done = ran(*command, "--seed", "1", "--per-problem", "4")
    assert (done.status, done.err.count("has no effect")) == (0, 2)


def test_a_partly_copied_run_is_noticed(ran: CommandLine, tmp_path: Path) -> None:
    copy = CommandLine(shutil.copytree(ran.directory, tmp_path / "copy"))
    command = ("data", "export", "run.json", "-o", "rows.jsonl", "--overwrite")
    assert "missing from" not in copy(*command).err

    copy.write("run.tries/errors-2.samples.jsonl", *copy.lines("run.tries/errors-2.samples.jsonl")[:-1])
    assert "missing from run.tries" in copy(*command).err

    copy.write("run.samples.jsonl", *copy.lines("run.samples.jsonl")[:-1])
    assert "run.json does not match its samples" in copy(*command).complaint


def test_stored_samples_that_the_result_does_not_count_are_reported(ran: CommandLine) -> None:
    for samples in ("2", "1"):
        assert ran(*RUN[:-1], samples, "-o", "raft/cycle_1/samples.json").status == 0
    summary = exported(ran, "fewer.jsonl", "raft/cycle_1")
    assert summary["dropped"] == {"failed": 1, "stored, but not counted in its result": 2}

    ran.write("raft/plan.json", {"test": []})  # now they are the later rounds of a cycle
    summary = exported(ran, "fewer.jsonl", "raft/cycle_1")
    assert (summary["kept"], summary["dropped"]) == ({"accepted": 2}, {"failed": 2})

    assert ran(*RUN[:-1], "2", "--limit", "1", "-o", "raft/cycle_1/samples.json").status == 0
    assert exported(ran, "fewer.jsonl", "raft/cycle_1")["dropped"] == {"stored, but not counted in its result": 2}


def test_a_copy_of_a_cycle_exports_all_rounds_of_a_problem_whose_first_has_no_verdict(halo: CommandLine) -> None:
    halo.write("mine.jsonl", ADD, NEG)
    halo.write("script.jsonl", {"problem_id": "add", "text": RIGHT}, {"problem_id": "neg", "text": NEGATED})
    for samples in ("2", "1"):  # the second sample stands for a later round
        assert halo(*RUN[:-1], samples, "-o", "copy/samples.json").status == 0
    halo.write("copy/selection.json", {"kept": 2})
    assert exported(halo, "sft.jsonl", "copy")["dropped"] == {"the same program as another one": 2}

    stored, result = halo.lines("copy/samples.samples.jsonl"), halo.json("copy/samples.json")
    first = next(line for line in stored if (line["problem_id"], line["index"]) == ("neg", 0))
    first.update(outcome="judge_error", passed=False, compiled=None)
    halo.write("copy/samples.samples.jsonl", *stored)
    del result["problems"]["neg"]
    digest = VerdictDigest()
    digest.add(("add", 0), Outcome.ACCEPTED)
    result |= {"verdict_digests": [str(digest)], "samples": {"total": 1, "compiled": 1, "passed": 1}}
    halo.write("copy/samples.json", result | {"unscored": 1, "total": 1, "passed": 1, "solved": 1})
    assert exported(halo, "sft.jsonl", "copy")["kept"] == {"accepted": 2}


def test_a_problem_without_any_verdict_is_not_judged_or_not_selected(halo: CommandLine) -> None:
    halo.write("mine.jsonl", ADD, ADD | {"id": "bad", "tests": "assert add(("})
    halo.write("answers.jsonl", *({"task_id": name, "solution": RIGHT} for name in ("add", "bad")))
    halo("benchmark", "score", "answers.jsonl", "-p", "mine.jsonl", "-o", "scored.json")
    assert exported(halo, "sft.jsonl", "scored.json")["dropped"] == {"not judged": 1}

    (halo.directory / "ids.txt").write_text("add\n")
    assert exported(halo, "sft.jsonl", "scored.json", "--only", "ids.txt")["dropped"] == {}

    (halo.directory / "ids.txt").write_text("add\nBAD\n")
    assert exported(halo, "sft.jsonl", "scored.json", "--only", "ids.txt")["dropped"] == {"not judged": 1}


def test_all_tries_of_a_problem_that_is_not_allowed_are_dropped(ran: CommandLine, tmp_path: Path) -> None:
    spec = ExportSpec(sources=[ran.directory / "run.json"], output=tmp_path / "x.jsonl", format="kto")
    (source,) = load_sources(spec, print)
    (add, neg), dropped = source.problem_set.problems, Counter[str]()
    with open_index(tmp_path / "samples.sqlite", spec, dropped) as index:
        index.add(source, {add.hash}, threading.Event())
        assert (index.selected(neg), dropped["of a problem whose pass can be forged"]) == ([], 10)


def test_an_episode_has_its_tool_calls_but_not_its_broken_ones(played: CommandLine) -> None:
    summary = exported(played, "episodes.jsonl", "agent.json")
    assert (summary["kept"], summary["dropped"]) == ({"accepted episodes": 1}, {"did not end by itself": 1})
    (row,) = played.lines("episodes.jsonl")
    assert [message["role"] for message in row["messages"]] == ["system", "user", "assistant", "tool", "assistant"]
    assert row["messages"][2]["tool_calls"][0]["function"] == {"name": "bash", "arguments": {"command": FIX}}
    assert row["tools"][0]["function"]["name"] == "bash"


def test_a_file_with_tool_calls_names_the_version_of_datasets_that_loads_it(played: CommandLine) -> None:
    done = played("data", "export", "agent.json", "--format", "sft", "-o", "calls.parquet", "--allow-in-process")
    assert (done.status, "datasets 4.7 or newer" in done.err) == (0, True), done.err


def test_a_set_is_found_in_a_subfolder_beside_another_of_its_name(halo: CommandLine) -> None:
    problem = {"id": "one", "prompt": "Write one().", "language": "python", "tests": "assert one() == 1"}
    (halo.directory / "data/sets").mkdir(parents=True)
    halo.write("data/my set.jsonl", problem | {"prompt": "Another."})
    halo.write("data/sets/my set.jsonl", problem)
    halo.write("answers.jsonl", {"task_id": "one", "solution": "def one(): return 1"})
    halo("benchmark", "score", "answers.jsonl", "-p", "data/sets/my set.jsonl", "-o", "results/my-set.json")
    done = halo("data", "export", "results/my-set.json", "--format", "sft", "-o", "sft.jsonl")
    assert done.status == 0, done.err
    assert halo.lines("sft.jsonl")[0]["messages"][0]["content"] == problem["prompt"]


def test_one_pipe_gives_the_problems_of_several_results(halo: CommandLine) -> None:
    halo.write("mine.jsonl", ADD, NEG)
    for name, answer in (("add", RIGHT), ("neg", NEGATED)):
        halo.write("answers.jsonl", {"task_id": name, "solution": answer})
        halo("benchmark", "score", "answers.jsonl", "-p", "mine.jsonl", "-o", f"{name}.json")
    done = halo.shell(f"cat mine.jsonl | {EXPORT} add.json neg.json -p /dev/stdin -o sft.jsonl")
    assert done.status == 0, done.err
    assert [row["problem_id"] for row in halo.lines("sft.jsonl")] == ["add", "neg"]


def test_the_pipe_that_a_run_has_read_is_not_waited_for(halo: CommandLine) -> None:
    problems = halo.write("piped.jsonl", ADD)
    halo.write("answers.jsonl", {"task_id": "add", "solution": RIGHT})
    halo("benchmark", "score", "answers.jsonl", "-p", "piped.jsonl", "-o", "run.json")
    problems.unlink()
    os.mkfifo(problems)
    assert "found no set piped" in halo("data", "export", "run.json", "-o", "sft.jsonl").complaint


def test_an_answer_that_looks_up_the_tests_of_its_prompt_is_not_exported(halo: CommandLine) -> None:
    tests = "assert sq(13) == 169\nassert sq(17) == 289"
    halo.write("sq.jsonl", {"id": "sq", "prompt": f"Write sq(x).\n{tests}", "tests": tests, "entry_point": "sq"})
    bodies = ("x * x", "169 if x == 13 else 289")
    halo.write("answers.jsonl", *({"task_id": "sq", "solution": f"def sq(x):\n    return {body}"} for body in bodies))
    halo("benchmark", "score", "answers.jsonl", "-p", "sq.jsonl", "-o", "scored.json")
    summary = exported(halo, "sft.jsonl", "scored.json")
    assert (summary["kept"], summary["dropped"]) == ({"accepted": 1}, {"with the values of its tests": 1})


def test_pairs_and_kto_have_failed_answers_and_a_cap(ran: CommandLine) -> None:
    summary = exported(ran, "pairs.jsonl", "run.json", "--format", "pairs")
    (pair,) = ran.lines("pairs.jsonl")
    assert (pair["problem_id"], pair["rejected"][0]["content"]) == ("add", WRONG)
    assert pair["chosen"][0]["content"].startswith((RIGHT[:-4], OTHER[:-4]))
    assert sum(summary["kept"].values()) + sum(summary["dropped"].values()) == 16  # 10 first tries, 6 second ones
    exported(ran, "kto.jsonl", "run.json", "--format", "kto", "--per-problem", "1")
    labels = sorted((row["problem_id"], row["label"]) for row in ran.lines("kto.jsonl"))
    assert labels == [("add", False), ("add", True), ("neg", False), ("neg", True)]


def test_from_python_a_completion_becomes_a_whole_program(halo: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(halo.directory)
    halo.write("samples.jsonl", {"task_id": "neg", "completion": "    return -x\n"})
    result = hf.score("samples.jsonl", halo.write("code.jsonl", NEG))
    made = hf.export(result, output="out/sft.jsonl")
    assert (made.path, made.rows) == (Path("out/sft.jsonl"), 1)
    assert halo.lines("out/sft.jsonl")[0]["messages"][-1] == {"role": "assistant", "content": NEGATED}
    assert hf.export(result, format="pairs", output="out/new/pairs.jsonl").path is None
    assert [path.name for path in Path("out").iterdir()] == ["sft.jsonl"]


def test_the_rewards_judge_exported_problems_as_they_are(halo: CommandLine) -> None:
    halo.write("set.jsonl", ADD, NEG, ECHO, {"id": "bare", "prompt": "?"}, ADD | {"id": "in", "in_process": True})
    summary = exported(halo, "grpo.jsonl", "set.jsonl", "--format", "grpo")
    assert (summary["rows"], len(summary["dropped"])) == (3, 2)
    exported(halo, "verl.jsonl", "set.jsonl", "--format", "verl")
    rows = halo.lines("grpo.jsonl")
    columns = {name: [row[name] for row in rows] for name in ("ground_truth", "problem_id")}
    for answers, reward in (([RIGHT, NEGATED, "```python\nprint(input())\n```"], 1.0), ([WRONG] * 3, 0.0)):
        completions = [[{"role": "assistant", "content": answer}] for answer in answers]
        assert code_reward([row["prompt"] for row in rows], completions, **columns) == [reward] * 3
        for row, answer in zip(halo.lines("verl.jsonl"), answers, strict=True):
            truth = row["reward_model"]["ground_truth"]
            assert compute_score(row["data_source"], answer, truth, row["extra_info"]) == reward


def test_a_ground_truth_keeps_what_only_data_sets_have_and_refuses_what_it_would_lose() -> None:
    problem = read_row({"question": "Echo.", "input_output": json.dumps({"inputs": ["1"], "outputs": ["1"]})})
    read = read_row(row_of(ground_truth_of(problem, Limits(cpu_s=9))))
    assert (read.any_language, read.preamble, read.limits.cpu_s) == (True, problem.preamble, 9)
    with pytest.raises(NotExpressible, match="no key"):
        ground_truth_of(replace(problem, cases=(Case("1", "1", args=("x",)),)), Limits())


def test_a_project_is_exported_with_its_files_and_the_warning_of_training(halo: CommandLine) -> None:
    done = halo("data", "export", str(PROJECT), "--format", "verl", "--limit", "1", "-o", "verl.jsonl")
    assert "1 of 1 problem is exported although the tests run in the answer's process" in done.err
    (row,) = halo.lines("verl.jsonl")
    solution = load_problems(str(PROJECT)).problems[0].solution
    assert solution is not None
    assert compute_score("", solution, row["reward_model"]["ground_truth"], allow_in_process=True) == 1.0


def test_a_benchmark_needs_a_flag_and_gets_a_warning(halo: CommandLine) -> None:
    command = ("data", "export", "humaneval", "--format", "grpo", "-o", "rows.jsonl")
    assert "humaneval has 164 test problems" in halo(*command).complaint
    assert not list(halo.directory.iterdir())
    assert "WARNING: humaneval has 164 test problems" in halo(*command, "--allow-test-problems").err
    assert len(halo.lines("rows.jsonl")) == 164


def test_a_copy_of_demo_is_refused_but_not_another_set_of_that_name(tmp_path: Path) -> None:
    copy, shipped = tmp_path / "demo.jsonl", files("halo_forge.problems") / "data"
    copy.write_bytes((shipped / "demo.jsonl").read_bytes())
    with pytest.raises(hf.UserError, match="demo has 16 test problems"):
        hf.export(copy, format="grpo", output=tmp_path / "x.jsonl")

    copy.write_bytes((shipped / "demo_train.jsonl").read_bytes())
    assert hf.export(copy, format="grpo", output=tmp_path / "x.jsonl", limit=2).rows == 2


def test_a_hub_data_set_is_refused_if_its_default_split_is_test(halo: CommandLine) -> None:
    splits = {f"datasets/org/set/{split}.jsonl": json.dumps(ADD).encode() for split in ("train", "test")}
    listed = [{"split": "train", "path": "with_test/train.jsonl"}]
    splits["datasets/org/other/with_test/train.jsonl"] = splits["datasets/org/set/train.jsonl"]
    deepcoder = f"datasets/{DATA_SETS['deepcoder'].repository}"
    splits[f"{deepcoder}/test.jsonl"] = splits["datasets/org/set/test.jsonl"]
    only_test = [{"config_name": "codeforces", "data_files": [{"split": "test", "path": "test.jsonl"}]}]
    cards = {"datasets/org/other": {"configs": [{"data_files": listed}]}, deepcoder: {"configs": only_test}}
    with hub_with(splits, cards) as address:
        environment = {"HF_HOME": str(halo.directory / "hub"), "HF_ENDPOINT": address}
        environment["XDG_CACHE_HOME"] = str(halo.directory / "cache")
        command = ("data", "export", "--format", "grpo", "-o", "rows.jsonl")
        assert "org-set has 1 test problem" in halo(*command, "org/set", env=environment).complaint
        assert "has 1 test problem" in halo(*command, "deepcoder:codeforces", env=environment).complaint
        assert halo(*command, "org/set:train", env=environment).status == 0
        assert halo(*command, "org/other:train", "--overwrite", env=environment).status == 0


@pytest.mark.parametrize(
    ("options", "says"),
    [
        (("run.json", "-o", "x.csv"), "extension .jsonl or .parquet"),
        (("run.json", "-o", f"{'x' * 300}.jsonl"), "File name too long"),
        (("run.json", "-o", "script.jsonl"), "exists; choose another --output, or add --overwrite"),
        (("run.json", "-o", "run.samples.jsonl", "--overwrite"), "a name that runs keep for their own files"),
        (("run.json", "-o", "mine.jsonl", "--overwrite"), "which is an input"),
        (("run.json", "-o", "x.jsonl", "-p", "changed.jsonl"), "different problems under the id 'add'"),
        (("run.json", "-o", "x.jsonl", "-p", "changed.jsonl"), "or repeat its run with these"),
        (("run.json", "-o", "x.jsonl", "--limit", "1"), "--limit does not apply"),
        (("composed", "-o", "x.jsonl"), "composed is a problem set"),
        (("mine.jsonl", "-o", "x.jsonl"), "mine.jsonl is a problem set"),
        (("run.json", "--format", "grpo", "-o", "x.jsonl"), "run.json is a result"),
        (("bare.json", "--format", "grpo", "-o", "x.jsonl"), "bare.json is a result"),
        (("run.samples.jsonl", "--format", "grpo", "-o", "x.jsonl"), "run.samples.jsonl is a result"),
        (("run.problems.jsonl", "--format", "grpo", "-o", "x.jsonl"), "shortened copy"),
        (("run.problems.jsonl", "-o", "x.jsonl"), "shortened copy"),
        (("run.run.json", "-o", "x.jsonl"), "found no result with a judged sample"),
        (("run.json", "-o", "new/../script.jsonl"), "exists; choose another --output, or add --overwrite"),
        (("composed", "demo-train", "--format", "grpo", "-o", "x.jsonl"), "exports one problem set"),
    ],
)
def test_a_mistake(ran: CommandLine, options: tuple[str, ...], says: str) -> None:
    ran.write("changed.jsonl", ADD | {"tests": "assert add(1, 1) == 2"}, NEG)
    (ran.directory / "bare.json").write_bytes((ran.directory / "run.json").read_bytes())
    done = ran("data", "export", *options)
    assert (done.status, says in done.complaint) == (2, True), done.err
    assert not (ran.directory / "x.jsonl").exists()


@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("loader", ["json", "parquet"])
@pytest.mark.engines("datasets")
def test_datasets_loads_a_kind_of_message_that_comes_late(tmp_path: Path, loader: str) -> None:
    datasets = pytest.importorskip("datasets")
    plain = {"messages": [{"role": "user", "content": "x" * 1000}], "tools": []}
    late = {"messages": [{"role": "tool", "content": "1", "tool_call_id": "a"}], "tools": [{"type": "function"}]}
    path = tmp_path / f"rows.{'jsonl' if loader == 'json' else loader}"
    write_rows((json.dumps(row).encode() + b"\n" for row in [*[plain] * 100, late]), tmp_path, path, print)
    small_chunks = {"chunksize": 20_000} if loader == "json" else {}
    data = datasets.load_dataset(loader, data_files=str(path), split="train", cache_dir=str(tmp_path), **small_chunks)
    assert list(data) == [plain, late, *[plain] * 99]


def test_memory_does_not_grow_with_the_result(halo: CommandLine) -> None:
    problems = halo.write("mine.jsonl", ADD)
    halo.write("script.jsonl", {"problem_id": "add", "text": RIGHT + " word" * 2000})

    def peak(samples: int) -> int:
        assert halo(*RUN[:-1], str(samples), "-o", "run.json").status == 0
        result, output = halo.directory / "run.json", halo.directory / f"{samples}.jsonl"
        tracemalloc.start()
        export_data(ExportSpec(sources=[result], prompts=problems, output=output), print, threading.Event())
        try:
            return tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    few = peak(50)
    assert peak(250) < few + 200_000  # the further texts have 2 MB


@pytest.mark.filterwarnings("ignore")  # four libraries warn of each other
@pytest.mark.parametrize("extension", ["jsonl", "parquet"])
@pytest.mark.parametrize(("form", "name"), [("sft", "SFT"), ("pairs", "DPO"), ("kto", "KTO"), ("grpo", "GRPO")])
@pytest.mark.engines("trl")
def test_trl_makes_a_step(
    played: CommandLine, request: pytest.FixtureRequest, tmp_path: Path, form: str, name: str, extension: str
) -> None:
    trl, datasets = pytest.importorskip("trl"), pytest.importorskip("datasets")
    file = f"trl-{form}.{extension}"
    exported(played, file, *(["mine.jsonl"] if form == "grpo" else ["run.json", "agent.json"]), "--format", form)
    path = str(played.directory / file)
    loader = "json" if extension == "jsonl" else "parquet"
    data = datasets.load_dataset(loader, data_files=path, split="train", cache_dir=str(tmp_path))
    own = {"num_generations": 2, "max_completion_length": 4} if form == "grpo" else {"max_length": None}
    arguments = getattr(trl, f"{name}Config")(
        str(tmp_path), max_steps=1, per_device_train_batch_size=2, bf16=False, use_cpu=True, save_strategy="no", **own
    )
    model = str(request.getfixturevalue("small_directory"))
    tokenizer = pytest.importorskip("transformers").AutoTokenizer.from_pretrained(model)
    tokenizer.chat_template = (files("trl") / "chat_templates" / "qwen2_5.jinja").read_text()  # it has tools
    rewards = {"reward_funcs": code_reward} if form == "grpo" else {}
    trainer = getattr(trl, f"{name}Trainer")(
        model, args=arguments, train_dataset=data, processing_class=tokenizer, **rewards
    )
    assert trainer.train().global_step == 1
    if form == "sft":
        *_, repair, episode = (tokenizer.decode([t for t in row["labels"] if t >= 0]) for row in trainer.train_dataset)
        assert repair.strip() == f"{NEGATED}<|im_end|>"
        assert json.dumps({"name": "bash", "arguments": {"command": FIX}}) in episode
    if form == "grpo":
        assert trainer.state.log_history[-1]["rewards/code_reward/mean"] == 0
