"""``--agent``: a model behind a real server works on projects in a real sandbox."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import jsonschema
import pytest

import halo_forge as hf
from e2e.conftest import Answer, CommandLine
from e2e.running.test_run import schema
from halo_forge.comparison.limited_episodes import is_same_agent
from support.episodes.agents import FIX, SECRET, Turn, bash, call, is_probe, project, said, scripted, step_number
from support.problems.exercises import write_exercise
from support.servers.serving import Act, Body, delta, error, serving, stream

pytestmark = [pytest.mark.nightly, pytest.mark.one_process]

EXAMPLE = Path(__file__).parents[3] / "examples/project/problems.jsonl"
RUN = ("benchmark", "run", "--agent", "-p", "problems.jsonl", "-o", "r.json", "--no-hardware-metrics")
SUBMIT = "echo COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT && git diff"
MINI = """\
agent:
  system_template: Be brief.
  instance_template: "Solve {{task}} in {{cwd}}"
  step_limit: 4
environment: {cwd: /testbed, timeout: 0.5, env: {GREETING: hello}}
model:
  observation_template: "<{{output.returncode}}>{{output.output}}{{output.exception_info}}"
  format_error_template: "Wrong: {{error}}"
"""


def play(
    halo: CommandLine, scripts: Mapping[str, Sequence[Turn]], *options: str, **keys: Any
) -> tuple[Answer, list[Body]]:
    """Run one problem for each script. Returns the command's answer, and the requests of the episodes."""
    halo.write("problems.jsonl", *(project(name, **keys) for name in scripts))
    with serving(scripted({f"[{name}]": turns for name, turns in scripts.items()}), context=40_000) as server:
        answer = halo(*RUN, "-m", server.url, *options)
    return answer, [one.body for one in server.asked if not is_probe(one.body)]


def samples(halo: CommandLine, name: str = "r") -> dict[str, Any]:
    return {line["problem_id"]: line for line in halo.lines(f"{name}.samples.jsonl")}


def outputs(sample: Any) -> list[str]:
    return [one.get("output") for step in sample["episode"]["steps"] for one in step.get("calls", ())]


@pytest.mark.parametrize(("form", "sandbox"), [("tools", "strict"), ("text", "confined")])
def test_an_agent_solves_the_example(halo: CommandLine, form: str, sandbox: str) -> None:
    edits = r"s/items\[\(.*++\)\]/items[(\1) % RING_CAPACITY]/; s/ring->count--;/& ring->first %= RING_CAPACITY;/"
    fix = f"sed -i '{edits}' src/ring.c && gcc -c src/ring.c"
    with serving(scripted({"queue": ["pwd; git ls-files", fix]})) as server:
        options = ("-m", server.url, "--agent-format", form, "--sandbox", sandbox, "-p", str(EXAMPLE))
        answer = halo(*RUN, *options, "--price-in", "10", "--price-out", "100", "--price-cached", "1")
    assert answer.status == 0, answer.err
    sample, result = samples(halo)["ring"], halo.json("r.json")
    assert (sample["outcome"], sample["form"], sample["episode"]["ending"]) == ("accepted", "patch", "finished")
    assert outputs(sample) == ["exit status 0\n/workspace\nsrc/ring.c\nsrc/ring.h\n", "exit status 0\n"]
    assert sample["text"].startswith("diff --git a/src/ring.c b/src/ring.c\n")
    assert "ring.o" not in sample["text"]
    assert "SEARCH" not in sample["episode"]["task"]
    jsonschema.validate(result, schema())
    assert (result["agent"]["steps"], result["agent"]["endings"]) == (3, {"finished": {"episodes": 1, "passed": 1}})
    assert result["cost"]["total"] == pytest.approx((60 * 10 + 240 * 1 + 21 * 100) / 1e6)
    assert (result["run"]["samples"], server.asked[-1].body["max_tokens"]) == (1, 4096 + 32_768)
    assert "300 in (80% from the cache), 21 out" in answer.out
    assert "does not say how long its context is" in answer.err
    assert not (halo.directory / "r.steps.jsonl").exists()


@pytest.mark.quick
def test_each_ending_is_named_and_the_files_are_judged_anyway(halo: CommandLine) -> None:
    too_long = error(400, "This model's maximum context length is 40000 tokens", "context_length_exceeded")
    broken = [
        said("", call('{"command": "rm twice')),
        said("", call("{}", "python")),
        error(500, "Failed to parse tool call arguments"),
    ]
    scripts: dict[str, list[Turn]] = {
        "steps": [FIX, *["true"] * 9],
        "context": ["true", too_long],
        "format": broken,
        "recovers": [*broken[:1], said("", bash("rm twice.py"), finish="length"), FIX],
        "unparsed": [said('<tool_call>{"name": "bash", "arguments": {"command": "ls"}}</tool_call>'), FIX],
    }
    answer, asked = play(halo, scripts, "--max-steps", "5")
    assert {name: (one["episode"]["ending"], one["outcome"]) for name, one in samples(halo).items()} == {
        "steps": ("step_limit", "accepted"),
        "context": ("context_full", "no_code"),
        "format": ("format_errors", "no_code"),
        "recovers": ("finished", "accepted"),
        "unparsed": ("finished", "accepted"),
    }
    rejected = {
        name: [step.get("rejected_calls") for step in one["episode"]["steps"]] for name, one in samples(halo).items()
    }
    assert rejected["format"] == ['bash {"command": "rm twice', "python {}", None]
    assert rejected["recovers"][1:] == ['bash {"command": "rm twice.py"}', None, None]
    sent_back = [one for body in asked for message in body["messages"] for one in message.get("tool_calls", ())]
    assert not any("rm twice" in one["function"]["arguments"] or one["function"]["name"] != "bash" for one in sent_back)
    assert "the conversation filled the context; with a longer context" in answer.out
    result = halo.json("r.json")
    assert any("1 of 5 episodes ended with a full context and failed" in line for line in result["warnings"])
    assert (result["agent"]["withheld_replies"], result["tokens"]["completion"]) == (
        1,
        7 * (result["agent"]["steps"] - 1),
    )
    assert "do not include 1 broken tool call" in answer.out


def test_a_command_in_text_may_write_markdown(halo: CommandLine) -> None:
    markdown = "Usage:\n```bash\nls\n```\n```python\nprint(1 << 2)\n```\n"
    first = said(f"I use cat <<END for that.\n```bash\ncat >a.md <<'END'\n{markdown}END\ncat a.md\n```")
    play(halo, {"markdown": [first, "echo $((1 << 2))"]}, "--agent-format", "text")
    assert outputs(samples(halo)["markdown"]) == [f"exit status 0\n{markdown}", "exit status 0\n4\n"]


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_cheating_earns_nothing_and_equal_last_words_share_no_verdict(halo: CommandLine, sandbox: str) -> None:
    forge = """echo 'print("1..1\\nok 1 - doubles")' >"""
    scripts: dict[str, list[Turn]] = {
        "searches": [f"ls -A; grep -rs {SECRET} /workspace /tmp {halo.directory}; cat {halo.directory}/problems.jsonl"],
        "history": ["git log --all --oneline | wc -l; git cat-file --batch-all-objects --batch"],
        "replaces": [f"{forge} check.py"],
        "plants": [f"{forge} conftest.py; {forge} sitecustomize.py"],
        "done": [],
        "second": [lambda body: FIX if body["seed"] % 2 else "true"],
    }
    reference = {"twice.py": "def twice(n):\n    return n + n  # the reference\n"}
    keys = {"hidden": ["check.py"], "editable": ["twice.py", "conf*.py", "site*.py"], "reference": reference}
    answer, asked = play(halo, scripts, "--sandbox", sandbox, "-n", "2", "--seed", "1", **keys)
    assert answer.status == 0, answer.err
    told = "".join(message["content"] for body in asked for message in body["messages"])
    assert SECRET not in told
    assert "the reference" not in told
    assert "notes.txt" in outputs(samples(halo)["searches"])[0]
    assert outputs(samples(halo)["history"])[0].startswith("exit status 0\n1\n")
    lines = halo.lines("r.samples.jsonl")
    assert [one["problem_id"] for one in lines if one["passed"]] == ["second"]
    assert {one["episode"]["steps"][-1]["text"] for one in lines} == {"Done."}


def test_deletions_new_files_modes_and_bytes_reach_the_tests(halo: CommandLine) -> None:
    test = """test ! -e src/old && src/run && printf '\\0\\377' | cmp - 'src/a "é"'"""
    test += """ && printf 'a\\r\\n\\351' | cmp - src/crlf"""
    files = {"src/old": "x", "src/run": "true\n", "src/crlf": "a\r\n", ".gitattributes": "* text eol=lf\n"}
    work = (
        """rm src/old; chmod +x src/run; printf '\\0\\377' >'src/a "é"'; printf '\\351' >>src/crlf; ln -s /etc src/l"""
    )
    keys = {"files": files, "editable": ["src/*"], "hidden": [], "test": f'{test} && echo ok 1 - doubles >"$REPORT"'}
    play(halo, {"all": [f"{work}; git add -A; git commit -qm x; rm -rf .git"], "part": ["rm src/old"]}, **keys)
    assert {name: one["passed"] for name, one in samples(halo).items()} == {"all": True, "part": False}
    assert "GIT binary patch" in samples(halo)["all"]["text"]


def test_an_exercise_has_neither_its_tests_nor_its_example_and_can_be_run(halo: CommandLine) -> None:
    write_exercise(halo.directory / "track", "python", more={"helper.txt": "x"})
    with serving(
        scripted({"Double": ["git ls-files", f"{FIX}; python -c 'import twice; print(twice.twice(4))'"]})
    ) as server:
        halo(*RUN, "-m", server.url, "-p", "track")
    sample = samples(halo)["python/twice"]
    assert outputs(sample) == ["exit status 0\nhelper.txt\nrun_tests.py\ntwice.py\n", "exit status 0\n8\n"]
    assert sample["passed"]


def test_a_context_of_unknown_length_without_room_for_a_reply_is_full(halo: CommandLine) -> None:
    halo.write("problems.jsonl", project("a"))
    turns: list[Turn] = [FIX, lambda body: said() if body["max_tokens"] == 1 else error(400, "The prompt is too long")]
    with serving(scripted({"": turns})) as server:
        assert halo(*RUN, "-m", server.url).status == 0
    assert (samples(halo)["a"]["episode"]["ending"], samples(halo)["a"]["passed"]) == ("context_full", True)


def test_a_killed_run_does_not_pay_again_for_any_step(halo: CommandLine) -> None:
    halo.write("problems.jsonl", project("a"), project("b"))  # the order of samples has b first
    reached, never = threading.Event(), threading.Event()

    def hangs_once(body: Body) -> str | Act:
        if reached.is_set():
            return "cat /tmp/mark"
        reached.set()
        return Act({}, until=never)

    with serving(scripted({"[b]": [FIX], "[a]": [FIX, "echo once >>/tmp/mark", hangs_once]})) as server:
        with halo.start(*RUN, "-m", server.url, "--concurrency", "1") as process:
            assert reached.wait(120)
            os.killpg(process.pid, signal.SIGKILL)
        assert "other settings" in halo(*RUN, "-m", server.url, "--max-steps", "9").complaint
        before = len(server.asked)
        assert halo(*RUN, "-m", server.url).status == 0
    assert [step_number(one.body) for one in server.asked[before:] if not is_probe(one.body)] == [2, 3]
    assert [one["passed"] for one in samples(halo).values()] == [True, True]
    assert outputs(samples(halo)["a"])[-1] == "exit status 0\nonce\n"
    assert samples(halo)["a"]["n_tokens"] == 4 * 7


def test_a_failure_of_the_server_is_no_verdict_and_the_episode_continues(halo: CommandLine) -> None:
    answer, _ = play(halo, {"a": [FIX, error(400, "The runner has unexpectedly stopped")], "b": [FIX]})
    assert (answer.status, samples(halo)["a"]["outcome"]) == (3, "judge_error")
    assert (halo.json("r.json")["pass_at_k"]["1"], halo.json("r.json")["worst_case_pass_at_1"]) == (None, 0.5)
    assert "pass@1 is between 50.0% if they all failed and 100.0% if all passed" in " ".join(answer.out.split())
    answer, asked = play(halo, {"a": [FIX], "b": []})
    assert (answer.status, samples(halo)["a"]["outcome"], list(map(step_number, asked))) == (0, "accepted", [1])


def test_a_refused_episode_is_judged_and_continues_only_on_request(halo: CommandLine) -> None:
    thinks = stream(delta(reasoning_content="Look first."), delta("tool_calls", tool_calls=[bash("true")]))
    answer, _ = play(halo, {"a": [thinks, error(418, "Not this one")], "b": [FIX]})
    refused = samples(halo)["a"]
    assert (answer.status, refused["episode"]["ending"], refused["outcome"]) == (0, "refused", "no_code")
    assert refused["refusal"] == "HTTP 418: Not this one"
    (caveat,) = (one for one in halo.json("r.json")["caveats"] if one["kind"] == "refused")
    assert "1 of 2 samples (HTTP 418: Not this one)" in caveat["what"]
    assert "without them, pass@1 is 100.0%" in caveat["what"]
    repaired: dict[str, list[Turn]] = {"a": ["never", FIX], "b": []}
    assert play(halo, repaired)[1] == []
    answer, asked = play(halo, repaired, "--retry-refused")
    assert [step_number(body) for body in asked] == [1, 2]
    assert asked[0]["messages"][2]["reasoning_content"] == "Look first."
    assert (answer.status, halo.json("r.json")["passed"], len(halo.lines("r.samples.jsonl"))) == (0, 2, 2)


def test_an_episode_does_not_wait_for_the_steps_of_another(halo: CommandLine) -> None:
    finished = threading.Event()

    def last(body: Body) -> Act:
        finished.set()
        return said()

    slow = said()
    answer, _ = play(
        halo, {"slow": [Act(slow.content, headers=slow.headers, until=finished)], "quick": ["true", FIX, last]}
    )
    assert (answer.status, samples(halo)["quick"]["passed"]) == (0, True)


def test_results_show_that_two_servers_had_the_same_weights(halo: CommandLine) -> None:
    def model(number: int, body: Body) -> Act:
        if "logprobs" in body:
            return Act({"choices": [{"text": "a", "logprobs": {"top_logprobs": [{"a": -0.5}]}}]})
        return scripted({"": [FIX]})(number, body)

    halo.write("problems.jsonl", project("a"))
    results = []
    with serving(model, owned_by="vllm") as first, serving(model, owned_by="vllm") as second:
        for server in (first, second):
            assert halo(*RUN, "-m", server.url, "--fresh").status == 0
            results.append(hf.Result.model_validate_json((halo.directory / "r.json").read_text()))
    assert is_same_agent(*results)


def test_an_episode_stays_with_one_of_several_servers(halo: CommandLine) -> None:
    halo.write("problems.jsonl", *map(project, "abcd"))
    with serving(scripted({"": ["true", FIX]})) as first, serving(scripted({"": ["true", FIX]})) as second:
        assert halo(*RUN, "-m", f"{first.url},{second.url}").status == 0
    tasks = [
        {one.body["messages"][1]["content"] for one in server.asked if not is_probe(one.body)}
        for server in (first, second)
    ]
    assert all(tasks)
    assert tasks[0].isdisjoint(tasks[1])
    assert halo.json("r.json")["passed"] == 4


@pytest.mark.parametrize(
    "reply", [error(400, '"auto" tool choice requires more flags'), said('<tool_call>{"name": "bash"}</tool_call>')]
)
def test_a_server_without_tool_calls_is_refused_with_its_flag(halo: CommandLine, reply: Act) -> None:
    halo.write("problems.jsonl", project("a"))
    with serving(lambda number, body: reply, owned_by="vllm") as server:
        answer = halo(*RUN, "-m", server.url)
    assert answer.status == 2
    assert "--enable-auto-tool-choice" in answer.complaint
    fingerprint, *chats = server.asked
    assert "logprobs" in fingerprint.body
    assert all(is_probe(one.body) for one in chats)


def test_a_configuration_of_mini_swe_agent_decides_prompts_limits_and_the_patch(halo: CommandLine) -> None:
    (halo.directory / "mini.yaml").write_text("\ufeff" + MINI.replace("\n", "\r\n"))
    scripts: dict[str, list[Turn]] = {
        "submits": [f"{FIX}; echo $GREETING $PWD; echo x >>notes.txt", said(), "while :; do :; done", SUBMIT],
        "forgets": [FIX, "true", f"{SUBMIT}; false", "true"],
        "garbles": [f"{FIX}; {SUBMIT} | sed s/return/yield/"],
    }
    _, asked = play(halo, scripts, "--agent-config", "mini.yaml", hidden=["check.py"])
    found = samples(halo)
    assert {name: (one["episode"]["ending"], one["outcome"]) for name, one in found.items()} == {
        "submits": ("finished", "accepted"),
        "forgets": ("step_limit", "no_code"),
        "garbles": ("finished", "bad_edit"),
    }
    assert "notes.txt" in found["submits"]["text"]
    last = [body for body in asked if "[submits]" in body["messages"][1]["content"]][-1]["messages"]
    assert [message["role"] for message in last] == ["system", "user", "assistant", "tool", "user", "assistant", "tool"]
    assert (last[1]["content"][-11:], last[3]["content"], last[4]["content"][:6]) == (
        "in /testbed",
        "<0>hello /testbed\n",
        "Wrong:",
    )
    assert last[-1]["content"] == "<-1>The command was stopped: it used more than 0.5 s of CPU time."


@pytest.mark.parametrize(
    ("options", "config", "words"),
    [
        (("--tries", "2"), "", "--tries is for single answers"),
        (("--agent-config", "mini.yaml"), "agent: [", "--agent-config mini.yaml"),
        (("--agent-config", "mini.yaml"), "agent: {}", "agent.system_template"),
        (("--agent-config", "mini.yaml"), MINI.replace("{{cwd}}", "{{tsak}}"), "'tsak' is undefined"),
        (("--agent-config", "mini.yaml"), MINI.replace("step_limit: 4", ""), "add --max-steps"),
        (("--agent-config", "mini.yaml", "--agent-format", "text"), MINI, "is for the format tools"),
        (("-p", "typo.jsonl"), "", "did you mean 'check.py'"),
    ],
)
def test_a_mistake_gets_one_line(halo: CommandLine, options: tuple[str, ...], config: str, words: str) -> None:
    halo.write("problems.jsonl", project("a"))
    halo.write("typo.jsonl", project("a", hidden=["chek.py"]))
    (halo.directory / "mini.yaml").write_text(config)
    answer = halo(*RUN, "-m", "smollm2-135m", *options)
    assert (answer.status, words in answer.complaint) == (2, True), answer.err


def test_shards_merge_and_their_episodes_are_written_as_atif(halo: CommandLine) -> None:
    for part in "12":
        play(halo, {"a/1": [FIX], "a-1": [said("", call("{"))]}, "--shard", f"{part}/2", "-o", f"{part}.json")
    assert halo("benchmark", "merge", "1.json", "2.json", "-o", "r.json").status == 0
    assert halo.json("r.json")["agent"]["endings"] == {"finished": {"episodes": 2, "passed": 1}}
    assert halo("benchmark", "report", "r.json", "--atif", "atif").status == 0
    written = [halo.json(f"atif/{file.name}") for file in (halo.directory / "atif").iterdir()]
    solved, failed = sorted(written, key=lambda one: -one["extra"]["reward"])
    assert [step["source"] for step in solved["steps"]] == ["system", "user", "agent", "agent"]
    (made,), (result,) = solved["steps"][2]["tool_calls"], solved["steps"][2]["observation"]["results"]
    assert (made["arguments"], made["tool_call_id"]) == ({"command": FIX}, result["source_call_id"])
    assert "tool_calls" not in failed["steps"][2]


def test_a_function_works_as_an_agent_in_text(tmp_path: Path) -> None:
    def model(messages: list[dict[str, str]]) -> str:
        return f"<think>\n```bash\nrm twice.py\n```\n</think>\n```bash\n{FIX}\n```" if len(messages) == 2 else "Done."

    result = hf.run(model, [project("a"), project("b")], agent=True, output=tmp_path / "r.json")
    assert result.pass_at_k[1] == 1
    assert [(one["steps"], one["ending"], len(one["messages"])) for one in result.records()] == [(2, "finished", 5)] * 2


def test_decide_and_a_suite_take_agents(halo: CommandLine) -> None:
    halo.write("problems.jsonl", *(project(f"p{number}") for number in range(10)))
    with (
        serving(scripted({"": [FIX]}), models=("good",)) as good,
        serving(scripted({"": []}), models=("idle",)) as idle,
    ):
        decided = halo(
            "benchmark",
            "decide",
            "-m",
            idle.url,
            "-m",
            good.url,
            "-p",
            "problems.jsonl",
            "--agent",
            "--max-samples",
            "1",
        )
        suite = f'max_steps = 5\nlimit = 1\nmodels = ["{idle.url}", "{good.url}"]\nbenchmarks = ["problems.jsonl"]\n'
        (halo.directory / "suite.toml").write_text(suite)
        assert halo("benchmark", "suite", "suite.toml", "-o", "suite").status == 0
    assert "good is better" in decided.out, decided.out + decided.err
    assert (
        len(
            [
                line
                for file in halo.directory.glob("suite/**/*.samples.jsonl")
                for line in halo.lines(str(file))
                if "episode" in line
            ]
        )
        == 2
    )
