"""``--agent-program`` with a small program of our own, a real server and both sandboxes."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import jsonschema
import pytest

import halo_forge as hf
from e2e.agents.test_agent import outputs, samples
from e2e.conftest import Answer, CommandLine
from e2e.running.test_run import schema
from support.episodes.agents import FIX, SECRET, Turn, bash, is_probe, project, said, scripted
from support.episodes.programs import essence, rebuilt_bodies, stored_episode
from support.servers.serving import Act, Body, error, serving

pytestmark = pytest.mark.nightly

RUN = ("benchmark", "run", "-p", "problems.jsonl", "-o", "r.json", "--no-hardware-metrics")
KEY = "sk-real-2f81c7"
PROGRAM = """\
import json, os, subprocess, urllib.request

schema = {"type": "object", "properties": {"command": {"type": "string"}}, "required": ["command"]}
tools = [{"type": "function", "function": {"name": "bash", "parameters": schema}}, {"type": "web_search"}]
messages = [{"role": "system", "content": open(os.path.expanduser("~/.coder/system")).read()}]
messages.append({"role": "user", "content": open(os.environ["HALO_FORGE_TASK"]).read()})
headers = {"Authorization": "Bearer " + os.environ["OPENAI_API_KEY"], "X-Own": "1"}
while True:
    body = json.dumps({"messages": messages, "tools": tools, "temperature": 2, "max_tokens": 99999}).encode()
    request = urllib.request.Request(os.environ["OPENAI_BASE_URL"] + "/chat/completions", body, headers)
    messages.append(json.load(urllib.request.urlopen(request))["choices"][0]["message"])
    if "tool_calls" not in messages[-1]:
        break
    for call in messages[-1]["tool_calls"]:
        output = subprocess.getoutput(json.loads(call["function"]["arguments"])["command"])
        messages.append({"role": "tool", "tool_call_id": call["id"], "content": output})
"""
FILE = """\
command = 'export CODER=$$; exec python "$HALO_FORGE_PROGRAM_DIR/coder.py"'
read = ["coder.py"]
shell_tool = "bash"
files."~/.coder/system" = "You have ${HALO_FORGE_CONTEXT} tokens."
"""


def prepare(halo: CommandLine, names: Sequence[str], more: str = "") -> None:
    halo.write("problems.jsonl", *map(project, names))
    (halo.directory / "coder.py").write_text(PROGRAM)
    (halo.directory / "coder.toml").write_text(FILE + more)


def rule_of(scripts: Mapping[str, Sequence[Turn]]) -> Any:
    return scripted({f"[{name}]": turns for name, turns in scripts.items()})


def play(
    halo: CommandLine, scripts: Mapping[str, Sequence[Turn]], *options: str, env: Mapping[str, str] | None = None
) -> Answer:
    with serving(rule_of(scripts), context=40_000) as server:
        return halo(*RUN, "-m", server.url, "--agent-program", "coder.toml", *options, env=env)


@pytest.mark.quick
def test_a_program_solves_a_task_and_every_view_shows_its_episode(halo: CommandLine) -> None:
    prepare(halo, ["a"])
    with serving(rule_of({"a": ["cat twice.py", FIX]}), context=40_000) as server:
        options = ("-m", server.url, "--agent-program", "coder.toml", "--temperature", "0.3")
        answer = halo(*RUN, *options)
        raised = halo(*RUN, *options, "--max-steps", "200")
        (halo.directory / "coder.py").write_text(f"{PROGRAM}# changed")
        changed = halo(*RUN, *options)
    assert answer.status == 0, answer.err
    sample, result, last = samples(halo)["a"], halo.json("r.json"), server.asked[-1]
    assert (sample["outcome"], sample["episode"]["ending"]) == ("accepted", "finished")
    assert (sample["episode"]["system"], outputs(sample)[0][:9]) == ("You have 40000 tokens.", "def twice")
    assert (last.body["temperature"], last.body["max_tokens"], len(last.body["tools"])) == (0.3, 36_864, 1)
    assert "x-own" not in last.headers
    jsonschema.validate(result, schema())
    assert (result["run"]["model"]["name"], result["run"]["sampling"]["agent"]["program"]) == ("tiny in coder", "coder")
    assert "an agent program can't continue an episode" in raised.complaint
    assert "program_version" in changed.complaint

    assert "$ cat twice.py" in halo("benchmark", "report", "r.json", "--show", "a").out
    assert halo("benchmark", "report", "r.json", "--atif", "atif", "--html", "r.html").status == 0
    (trajectory,) = (json.loads(path.read_text()) for path in (halo.directory / "atif").iterdir())
    assert (trajectory["agent"]["name"], trajectory["agent"]["tool_definitions"]) == ("coder", last.body["tools"])
    assert halo("data", "export", "r.json", "--format", "sft", "--output", "sft.jsonl").status == 0
    (row,) = halo.lines("sft.jsonl")
    assert (len(row["messages"]), row["tools"]) == (7, last.body["tools"])


def test_each_ending_is_named_and_the_patch_is_judged_anyway(halo: CommandLine) -> None:
    too_long = error(400, "This model's maximum context length is 40000 tokens", "context_length_exceeded")
    scripts: dict[str, list[Turn]] = {
        "step_limit": [FIX, *["true"] * 9],
        "context_full": [FIX, too_long],
        "crashed": [FIX, "echo gone >/proc/$CODER/fd/2; kill -9 $CODER"],
        "hung": [FIX, "sleep 999"],
        "failure": [FIX, error(401, "The key has expired")],
    }
    prepare(halo, list(scripts)[:-1], "max_silence_s = 15")
    answer = play(halo, scripts, "--max-steps", "3")
    found = samples(halo)
    assert {name: (one["episode"]["ending"], one["outcome"]) for name, one in found.items()} == {
        name: (name, "accepted") for name in list(scripts)[:-1]
    }
    assert len(found["step_limit"]["episode"]["steps"]) == 3
    assert found["crashed"]["episode"]["last_words"] == "exit status 137: gone"
    assert "the agent program stopped sending requests" in answer.out

    prepare(halo, ["failure"])
    assert play(halo, scripts, "--fresh").status != 0
    assert all(one["outcome"] == "judge_error" for one in samples(halo).values())


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_a_program_finds_no_network_no_key_no_tests_and_no_other_bridge(
    halo: CommandLine, tmp_path: Path, sandbox: str
) -> None:
    addresses: dict[str, str] = {}
    both_have_told = threading.Event()

    def try_other(body: Body) -> Act | str:
        addresses[body["messages"][1]["content"]] = body["messages"][3]["content"]
        if len(addresses) == 2:
            both_have_told.set()
        return Act(said("", bash("true")).content, headers=said().headers, until=both_have_told)

    def reach(body: Body) -> str:
        (other,) = (url for task, url in addresses.items() if task != body["messages"][1]["content"])
        ask = "import sys, urllib.request as u; u.urlopen(u.Request(sys.argv[1], headers={'x-api-key': sys.argv[2]}))"
        return "; ".join(
            f'python -c "{ask}" {url}/models $OPENAI_API_KEY 2>&1 | tail -1' for url in (other, server.url)
        )

    search = f"env; cat /proc/*/environ; grep -rsa -e {SECRET} -e {KEY} /workspace /tmp {tmp_path}; ls {tmp_path}"
    turns: list[Turn] = ["echo $OPENAI_BASE_URL", try_other, reach, search, f"pkill -f 'pytho[n].*rela[y]'; {FIX}"]
    prepare(halo, ["a", "b"])
    long_path = tmp_path / ("d" * 120)  # longer than the address of a Unix socket can be
    long_path.mkdir()
    for folder in (tmp_path, *tmp_path.parents[:3]):
        folder.chmod(folder.stat().st_mode | 0o011)
    with serving(rule_of({"a": turns, "b": turns}), key=KEY) as server:
        options = ("-m", server.url, "--agent-program", "coder.toml", "--sandbox", sandbox)
        env = {"OPENAI_API_KEY": KEY, "OPENAI_BASE_URL": server.url, "TMPDIR": str(long_path)}
        answer = halo(*RUN, *options, env=env)
    assert answer.status == 0, answer.err
    for sample in samples(halo).values():
        _, _, reached, searched, _ = outputs(sample)
        assert (sample["outcome"], reached.count("Connection refused")) == ("accepted", 2)
        assert "HALO_FORGE_TASK" in searched
        assert not any(secret in searched for secret in (KEY, SECRET, "problems.jsonl"))


def test_a_killed_run_keeps_finished_episodes_and_starts_the_others_again(halo: CommandLine) -> None:
    prepare(halo, ["a", "b"])  # the order of samples has b first
    stuck = threading.Event()

    def stick(body: Body) -> Act | str:
        if stuck.is_set():
            return FIX
        stuck.set()
        return Act(b"", until=threading.Event())

    with serving(rule_of({"b": [FIX], "a": ["true", stick]})) as server:
        command = (*RUN, "-m", server.url, "--agent-program", "coder.toml", "--concurrency", "1")
        with halo.start(*command) as process:
            assert stuck.wait(300)
            os.killpg(process.pid, signal.SIGKILL)
        before = len(server.asked)
        assert halo(*command).status == 0
    again = [one.body["messages"] for one in server.asked[before:] if not is_probe(one.body)]
    assert [(len(messages), "[a]" in messages[1]["content"]) for messages in again] == [(2, True), (4, True), (6, True)]
    assert [one["outcome"] for one in samples(halo).values()] == ["accepted", "accepted"]
    assert not (halo.directory / "r.steps.jsonl").exists()


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ("import json", "raise SystemExit('no licence')\nimport json", "(exit status 1); it printed: no licence"),
        ("subprocess.getoutput(", "'forkpty(3) failed' or (", "the model was told: forkpty(3) failed"),
        ('"name": "bash"', '"name": "shell"', "set shell_tool to one of its tools (shell)"),
    ],
)
def test_a_broken_program_stops_the_run_with_its_own_words(halo: CommandLine, old: str, new: str, words: str) -> None:
    prepare(halo, ["a"])
    (halo.directory / "coder.py").write_text(PROGRAM.replace(old, new))
    answer = play(halo, {})
    assert (answer.status, words in answer.complaint) == (2, True), answer.err


def test_a_misspelt_variable_is_named_if_the_program_reaches_no_model(halo: CommandLine) -> None:
    prepare(halo, ["a"], 'env = {CODER_HOME = "${HOME}", OPENAI_BASE_URL = "${OPENAI_URL}"}')
    answer = play(halo, {})
    assert answer.status == 2
    assert answer.err.endswith("there is no variable OPENAI_URL (did you mean 'OPENAI_BASE_URL'?)\n")


def test_the_plan_warns_of_a_long_first_request(halo: CommandLine) -> None:
    prepare(halo, ["a"])
    (halo.directory / "coder.toml").write_text(FILE.replace("tokens.", "word " * 16_000))
    answer = play(halo, {}, "--dry-run")
    assert "the first request of coder takes about 20,0" in " ".join(answer.out.split())


def test_a_suite_ranks_programs_and_a_file_needs_only_a_command(halo: CommandLine) -> None:
    prepare(halo, ["a", "b"])
    ask = 'import os, urllib.request as u; e = os.environ; body = b\'{"input": "Hi"}\''
    ask += "; u.urlopen(u.Request(e['OPENAI_BASE_URL'] + '/responses', body, {'x-api-key': e['OPENAI_API_KEY']}))"
    (halo.directory / "idle.toml").write_text(f'command = """python - <<\'END\'\n{ask}\nEND"""')
    prices = ("price_in = 1000", "price_out = 0")
    with serving(rule_of({"a": [FIX], "b": [FIX]})) as server:
        rows = [f'[[models]]\nmodel = "{server.url}"\nagent_program = "{name}.toml"' for name in ("coder", "idle")]
        (halo.directory / "s.toml").write_text("\n".join(['benchmarks = ["problems.jsonl"]', *prices, *rows]))
        answer = halo("benchmark", "suite", "s.toml", "--output", "out")
    assert answer.status == 0, answer.err
    ranked = [line for line in answer.out.splitlines() if re.match(r"tiny in \w+ +[\d.]+%", line)]
    assert ("tiny in coder" in ranked[0], "100.0%" in ranked[0], "tiny in idle" in ranked[1]) == (True, True, True)
    assert ("tokens in per episode" in answer.out, "cost per episode" in answer.out) == (True, True)
    models = hf.compare([halo.directory / "out"]).trade_offs
    amounts = {one.resource.key: sorted(point.amount for point in one.points.values()) for one in models}
    per_episode = [amounts[f"{key}_per_episode"] for key in ("prompt_tokens", "completion_tokens", "cost")]
    assert per_episode == [[100, 200], [7, 14], pytest.approx([0.1, 0.2])]
    compared = halo("benchmark", "compare", "out").out
    assert ("tokens in" in compared, "200 an episode" in compared, "14 an episode" in compared) == (True, True, True)


def test_a_program_that_is_not_installed_gets_its_hint(halo: CommandLine) -> None:
    prepare(halo, ["a"])
    (halo.directory / "coder.toml").write_text('command = "no-such-coder --yes"\ninstall = "pipx install coder"')
    answer = play(halo, {})
    assert answer.status == 2
    assert answer.complaint.endswith("there is no no-such-coder on PATH; install it (pipx install coder)")


def test_a_strict_server_gets_notes_in_results_and_the_export_has_examples_as_context(halo: CommandLine) -> None:
    example = '{"role": "user", "content": "Add 1."}, {"role": "assistant", "content": "n + 1"}'
    program = PROGRAM.replace("headers = ", f"messages[1:1] = [{example}]\nheaders = ")
    program += '    messages.append({"role": "user", "content": "Keep your plan."})\n'
    prepare(halo, ["a"])
    (halo.directory / "coder.py").write_text(program)

    def act(number: int, body: Body) -> Act:
        roles = " ".join(message["role"] for message in body["messages"])
        if "tool user" in roles:
            return error(400, "Unexpected role 'user' after role 'tool'")
        return said() if "tool" in roles else said("", bash(FIX))

    with serving(act) as server:
        answer = halo(*RUN, "-m", server.url, "--agent-program", "coder.toml")
    assert (answer.status, samples(halo)["a"]["outcome"]) == (0, "accepted"), answer.err
    asked = [one.body for one in server.asked if not is_probe(one.body)]
    assert rebuilt_bodies(stored_episode(halo.directory / "r.samples.jsonl")) == list(map(essence, asked))
    assert asked[-1]["messages"][-1]["content"] == "Keep your plan."

    shown = halo("benchmark", "report", "r.json", "--show", "a").out
    assert shown.index("Fix it [a].") < shown.index("the program's message") < shown.index("│ n + 1")
    assert halo("data", "export", "r.json", "--format", "sft", "--output", "sft.jsonl").status == 0
    (row,) = halo.lines("sft.jsonl")
    assert [one["content"] for one in row["messages"][:-1]] == [one["content"] for one in asked[-1]["messages"]]
    assert [one.get("weight", 1) for one in row["messages"] if one["role"] == "assistant"] == [0, 1, 1]
    assert row["prompt"] == asked[0]["messages"]


def test_tools_that_the_server_refuses_stop_the_run_but_not_a_dry_run(halo: CommandLine) -> None:
    prepare(halo, ["a"])
    (halo.directory / "coder.py").write_text(PROGRAM.replace('"string"}', '"string", "pattern": "x"}'))

    def act(number: int, body: Body) -> Act:
        return error(400, "Pattern must start with '^'") if "pattern" in json.dumps(body) else said("", bash("true"))

    with serving(act) as server:
        command = (*RUN, "-m", server.url, "--agent-program", "coder.toml")
        assert (halo(*command, "--dry-run").status, server.asked) == (0, [])
        answer = halo(*command)
    assert (answer.status, "the tools of coder (HTTP 400: Pattern must" in answer.complaint) == (2, True)


def test_an_unknown_field_stops_the_check_and_later_faults_only_give_warnings(halo: CommandLine) -> None:
    prepare(halo, ["a"])
    (halo.directory / "coder.py").write_text(PROGRAM.replace('"temperature"', '"mood"'))
    stopped = play(halo, {})
    assert (stopped.status, "sends the field 'mood'" in stopped.complaint) == (2, True)

    def sends(body: str) -> str:
        request = f"u.Request(e['OPENAI_BASE_URL'] + '/messages/count_tokens', json.dumps({body}).encode(), key)"
        start = "import json, os, urllib.request as u; e = os.environ; key = {'x-api-key': e['OPENAI_API_KEY']}"
        return f'python -c "{start}; u.urlopen({request})" 2>&1 | tail -1'

    (halo.directory / "coder.toml").write_text(f'{FILE}ignore = ["mood"]')
    later = PROGRAM.replace('"temperature": 2', '"mood": 2, "hint": len(messages) > 4')
    (halo.directory / "coder.py").write_text(later)
    answer = play(halo, {"a": [sends("[{}] * 200_000"), FIX]})
    sample = samples(halo)["a"]
    assert (answer.status, sample["outcome"], "413" in outputs(sample)[0]) == (0, "accepted", True)
    assert sample["episode"]["warnings"] == [
        "the bridge does not know the field 'hint', so the model did not get it",
        "the bridge refused a request: a request may have 200,000 JSON values at most",
    ]
    assert "the field 'hint'" in " ".join(answer.err.split())


def test_an_episode_without_stored_requests_opens_with_a_warning(halo: CommandLine) -> None:
    shutil.copytree(Path(__file__).parents[2] / "golden/program_run", halo.directory, dirs_exist_ok=True)
    shown = halo("benchmark", "report", "r.json", "--show", "a").out
    assert shown.index("Fix it [a].") < shown.index("│ Add 1.") < shown.index("$ sed") < shown.index("incomplete")
    assert halo("benchmark", "report", "r.json", "--atif", "atif", "--html", "r.html").status == 0
    exported = halo("data", "export", "r.json", "--format", "sft", "--output", "sft.jsonl")
    assert "the conversation may be incomplete" in " ".join(exported.err.split())
    assert len(halo.lines("sft.jsonl")[0]["messages"]) == 5
