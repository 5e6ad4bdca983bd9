"""Half-done runs that the released commits made. Where they read a file wrongly, its texts are judged again."""

from __future__ import annotations

import json
import os
import platform
import shutil
from pathlib import Path

import pytest

from e2e.conftest import Answer, CommandLine
from halo_forge.version import JUDGE_REVISION
from support.episodes.agents import is_probe, scripted, step_number
from support.problems.histories import counting_history
from support.servers.serving import serving

pytestmark = [pytest.mark.extended, pytest.mark.one_process]

FIRST, SECOND, THIRD, FOURTH, FIFTH = "240e8ef", "19019d6", "aed6375", "a877dbe6", "f7b5bedd"
SIXTH, SEVENTH, EIGHTH, NINTH, TENTH = "da57dca7", "d936599d", "d5d0bd8a", "21c1076b", "0fbd5d7a"
ELEVENTH, TWELFTH, THIRTEENTH = "a53b244d", "dd3f2a27", "b5c4e4626"
AGAIN = "judged again, because the tests have changed, or this version reads the problems differently"


@pytest.fixture
def old(halo: CommandLine) -> CommandLine:
    """Each run has three of its six samples. Of each problem, sample 0 is right and sample 1 is wrong."""
    shutil.copytree(Path(__file__).parents[2] / "golden" / "earlier", halo.directory, dirs_exist_ok=True)
    for path in halo.directory.glob("*.*"):
        os.utime(path, (1, 1))  # older than the runs
    for path in halo.directory.rglob("*.run.json"):
        settings = json.loads(path.read_text())
        settings["tools"]["python"] = f"Python {platform.python_version()}"  # as if they were of this machine
        path.write_text(json.dumps(settings))
    for path in halo.directory.glob("*/*.samples.jsonl"):  # to tell stored texts from those that are generated anew
        name = str(path.relative_to(halo.directory))
        if Path(name).name.partition(".")[0] in ("named", "stdin", "table", "bigcodebench"):
            halo.write(name, *({**line, "text": f"{line['text']}  # stored"} for line in halo.lines(name)))
    return halo


def go_on(halo: CommandLine, commit: str, file: str, *more: str) -> Answer:
    output = f"{commit}/{file.partition('.')[0]}.json"
    return halo("benchmark", "run", "-m", "scripted:answers.jsonl", "-p", file, "-n", "2", "-o", output, *more)


def assert_whole(halo: CommandLine, name: str) -> None:
    assert halo.json(f"{name}.json")["outcomes"] == {"accepted": 3, "wrong_answer": 3}
    lines = halo.lines(f"{name}.samples.jsonl")
    assert (len(lines), sum(line["text"].endswith("# stored") for line in lines)) == (6, 3)


@pytest.mark.parametrize(
    ("commit", "file"),
    [
        (FIRST, "named.jsonl"),  # task_id was not read
        (FIRST, "stdin.jsonl"),  # input was not read
        (SECOND, "named.jsonl"),
        (SECOND, "stdin.jsonl"),
        (SECOND, "table.csv"),  # Expected Output was not read, and prompts had carriage returns
        (SECOND, "bigcodebench.jsonl"),  # had other limits, and two processes
    ],
)
def test_the_run_goes_on(old: CommandLine, commit: str, file: str) -> None:
    answer = go_on(old, commit, file)
    assert answer.status == 0, answer.err
    assert AGAIN in answer.err
    assert_whole(old, f"{commit}/{file.partition('.')[0]}")
    assert old.json(f"{commit}/{file.partition('.')[0]}.json")["judge_revisions"] == [JUDGE_REVISION]
    assert AGAIN not in go_on(old, commit, file).err


def test_a_dry_run_counts_the_texts_of_renamed_problems_and_none_of_their_verdicts(old: CommandLine) -> None:
    (planned,) = json.loads(go_on(old, SECOND, "named.jsonl", "--dry-run", "--json").out)["runs"]
    assert (planned["generated"], planned["judged"], planned["completion_tokens"]) == (3, 0, 3 * 512)


@pytest.mark.parametrize("commit", [THIRD, FOURTH, FIFTH])
def test_a_run_that_read_its_problems_rightly_only_gets_the_new_judge(old: CommandLine, commit: str) -> None:
    answer = go_on(old, commit, "stdin.jsonl")
    assert answer.status == 0, answer.err
    assert AGAIN not in answer.err
    assert_whole(old, f"{commit}/stdin")
    result = old.json(f"{commit}/stdin.json")
    assert (result["judge_revisions"], result["caveats"]) == ([JUDGE_REVISION], [])
    assert answer.err.count(f"the judge now has revision {JUDGE_REVISION}") == 1


@pytest.mark.quick
def test_an_agents_run_resumes_in_the_middle_of_an_episode(old: CommandLine) -> None:
    """Episode a has passed, and b was taken as finished after an empty reply. c has three steps, one a format error."""
    output = f"{FOURTH}/agent.json"
    with serving(scripted({"[c]": ["", "", "", "cat /tmp/mark"]}), context=40_000) as server:
        answer = old("benchmark", "run", "--agent", "-m", server.url, "-p", "projects.jsonl", "-o", output)
    assert answer.status == 0, answer.err
    assert [step_number(one.body) for one in server.asked if not is_probe(one.body)] == [3, 4]
    lines = {line["problem_id"]: line for line in old.lines(f"{FOURTH}/agent.samples.jsonl")}
    assert {name: line["outcome"] for name, line in lines.items()} == {"a": "accepted", "b": "no_code", "c": "accepted"}
    assert lines["c"]["episode"]["steps"][3]["calls"][0]["output"] == "exit status 0\nonce\n"


def test_a_run_of_version_1_0_resumes_with_its_own_prompts(old: CommandLine) -> None:
    """It has the first sample of each problem. The mock's answers repeat the prompts that it got."""
    run = ("benchmark", "run", "-p", "functions.jsonl", "-n", "2", "-o", f"{SIXTH}/functions.json")
    with serving() as server:
        refused = old(*run, "-m", server.url, "--prompt-revision", "2")
        assert "sampling.prompt_revision: 1 there, 2 now" in refused.complaint
        resumed = old(*run, "-m", server.url)
    assert resumed.status == 3, resumed.err
    assert "problem 'untested' has no tests" in resumed.out
    assert "keeps revision 1 of the prompts" in resumed.err
    assert "whether the server still has the same weights was not checked" in resumed.err
    prompts = {
        (line["problem_id"], line["text"].rpartition(" ")[0]) for line in old.lines(f"{SIXTH}/functions.samples.jsonl")
    }
    assert (len(server.asked), len(prompts)) == (2, 2)


def test_a_set_of_tasks_from_commits_works_and_grows(old: CommandLine) -> None:
    """The set has two of the repository's three tasks. Its run has one verdict, and one step of the other episode."""
    ids, folder = counting_history(old.directory / "count"), f"{FIFTH}/counting"
    stored = old.lines(f"{folder}/problems.jsonl")
    scripts = {"Define two": ["", "cat count.py"], "Define one": ["echo 'one = 11' >>count.py"]}
    with serving(scripted(scripts), context=40_000) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", folder, "-o", f"{folder}.json")
        resumed = old(*run)
        assert resumed.status == 0, resumed.err
        assert [step_number(one.body) for one in server.asked if not is_probe(one.body)] == [1, 2]

        grown = old("data", "from-repo", "count", "--test", stored[0]["repo_commit"]["test"], "-o", folder)
        assert "3 tasks from 4 commits" in grown.out, grown.err
        assert old.lines(f"{folder}/problems.jsonl")[:2] == stored
        assert old(*run).status == 0
    outcomes = {line["problem_id"]: line["outcome"] for line in old.lines(f"{folder}.samples.jsonl")}
    assert outcomes == {ids["three"]: "accepted", ids["two"]: "accepted", ids["one"]: "wrong_answer"}


@pytest.mark.parametrize("commit", [FIRST, SECOND])
def test_texts_of_problems_that_are_asked_for_later_are_kept_too(old: CommandLine, commit: str) -> None:
    for more in (("--limit", "1"), ()):
        answer = go_on(old, commit, "named.jsonl", *more)
        assert answer.status == 0, answer.err
    assert_whole(old, f"{commit}/named")


def test_a_run_of_format_3_whose_tolerance_was_missed_is_judged_again(halo: CommandLine) -> None:
    row = {"id": "third", "question": "Print a third, accurate to 1e-2.", "language": "python"}
    row |= {"input_output": {"inputs": [""], "outputs": ["0.333333"]}}
    halo.write("answers.jsonl", {"problem_id": "third", "text": "print(0.33)"})
    run = ("benchmark", "run", "-m", "scripted:answers.jsonl", "-p", "set.jsonl", "-n", "1", "-o", "r.json")
    halo.write("set.jsonl", row | {"tolerance": 1e-6})  # what those versions made of the row
    assert (halo(*run).status, halo.json("r.json")["passed"]) == (0, 0)
    (halo.directory / "r.run.json").write_text(json.dumps(halo.json("r.run.json") | {"format": 3}))
    halo.write("set.jsonl", row)
    assert AGAIN in halo(*run).err
    assert halo.json("r.json")["passed"] == 1


@pytest.mark.parametrize("commit", [FIRST, SECOND])
def test_scoring_goes_on(old: CommandLine, commit: str) -> None:
    answer = old("benchmark", "score", "samples.jsonl", "-p", "stdin.jsonl", "-o", f"{commit}/score.json")
    assert answer.status == 0, answer.err
    assert old.json(f"{commit}/score.json")["outcomes"] == {"accepted": 3, "wrong_answer": 3}


@pytest.mark.parametrize("commit", [FIRST, SECOND])
def test_texts_are_not_taken_for_answers_to_other_prompts(old: CommandLine, commit: str) -> None:
    old.write("stdin.jsonl", *({**one, "prompt": "Print nothing."} for one in old.lines("stdin.jsonl")))
    before = old.lines(f"{commit}/stdin.samples.jsonl")
    assert "belongs to a run with other settings" in go_on(old, commit, "stdin.jsonl").complaint
    assert old.lines(f"{commit}/stdin.samples.jsonl") == before


def test_a_run_and_an_audit_of_version_1_1_are_recognised(old: CommandLine) -> None:
    answer = go_on(old, SEVENTH, "stdin.jsonl")
    assert answer.status == 0, answer.err
    assert_whole(old, f"{SEVENTH}/stdin")
    assert "keep-0.audit.jsonl" in old("data", "check", "stdin.jsonl", "-o", f"{SEVENTH}/keep-0.5b").out


@pytest.mark.parametrize("commit", [NINTH, TENTH, ELEVENTH, TWELFTH, THIRTEENTH])
def test_a_run_of_version_1_3_or_later_resumes_with_the_default_limit(old: CommandLine, commit: str) -> None:
    answer = go_on(old, commit, "stdin.jsonl")
    assert "limit" not in answer.err
    assert_whole(old, f"{commit}/stdin")


def test_a_run_of_version_1_2_resumes_with_its_token_limit(old: CommandLine) -> None:
    assert "the stored run keeps --max-tokens 512" in go_on(old, EIGHTH, "stdin.jsonl").err
    assert_whole(old, f"{EIGHTH}/stdin")
    assert old.json(f"{EIGHTH}/stdin.json")["run"]["sampling"]["max_tokens"] == 512


@pytest.mark.nightly
@pytest.mark.engines("trl")
def test_a_training_of_version_1_2_resumes_with_its_token_limit(old: CommandLine) -> None:
    """It was killed when its only cycle started to train."""
    before = old.lines(f"{EIGHTH}/training/cycle_1/samples.samples.jsonl")
    options = (
        f"--model {SEVENTH}/model --prompts {SEVENTH}/numbers.jsonl --cycles 1 --samples 2 --train-samples 4 "
        "--per-problem 1 --dev-share 0 --epochs 2 --batch-size 1 --rank 2 --engine transformers --no-greedy-test"
    )
    answer = old("benchmark", "full", *options.split(), "--output", f"{EIGHTH}/training", timeout=800)
    assert answer.status == 0, answer.err
    assert old.lines(f"{EIGHTH}/training/cycle_1/samples.samples.jsonl") == before
    assert old.json(f"{EIGHTH}/training/final.json")["run"]["sampling"]["max_tokens"] == 512


@pytest.mark.nightly
@pytest.mark.engines("trl")
def test_a_training_of_version_1_1_resumes(old: CommandLine) -> None:
    """Its first cycle is complete, and it was stopped when the second one started to train."""
    halo = CommandLine(old.directory / SEVENTH)
    kept = ("cycle_2/samples.samples.jsonl", "cycle_2/examples.jsonl")
    before = [halo.lines(f"training/{name}") for name in kept]

    def baseline(*keys: str) -> list[list[object]]:
        return sorted([line[key] for key in keys] for line in halo.lines("training/baseline.samples.jsonl"))

    answers = baseline("problem_id", "index", "text", "seed", "outcome")
    options = (
        "--model model --prompts numbers.jsonl --cycles 2 --samples 2 --train-samples 4 --per-problem 1 --max-tokens 8 "
        "--dev-share 0 --epochs 2 --batch-size 1 --rank 2 --engine transformers --output training"
    )
    answer = halo("benchmark", "full", *options.split(), timeout=800)
    assert answer.status == 0, answer.err
    assert [halo.lines(f"training/{name}") for name in kept] == before
    assert baseline("problem_id", "index", "text", "seed", "outcome") == answers
    assert baseline("judge_revision") == [[JUDGE_REVISION]] * len(answers)  # the same judge as the final test's
    assert [cycle["drawn"]["generated"] for cycle in halo.json("training/summary.json")["cycles"]] == [24, 24]
    assert "was started without it" in halo.json("training/summary.json")["greedy_skipped"]
