"""`--cluster`: the same command on several machines gives the same result, whatever happens to them."""

from __future__ import annotations

import json
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache, partial
from pathlib import Path
from typing import Any

import httpx2
import psutil
import pytest

import halo_forge
from e2e.conftest import HALO_FORGE, Answer, CommandLine
from halo_forge.problems import load_problems
from support.episodes.agents import FIX, project, scripted
from support.judge.environments import make_environment
from support.patience import LONG_S, SOON_S
from support.problems.histories import commit, write
from support.servers.serving import serving
from support.system.ray_cluster import ADDRESS, RayCluster, can_be_started, kill, ray_cluster

pytestmark = pytest.mark.nightly

HUMANEVAL = load_problems("humaneval").problems
WITH_RANDOM_INPUTS = {problem.id for problem in HUMANEVAL if "random" in (problem.tests or "")}
SCORE = ("benchmark", "score", "samples.jsonl", "-p", "humaneval", "--k", "1", "--no-hardware-metrics", "-o")


@pytest.fixture(scope="module")
def cluster() -> Iterator[RayCluster]:
    pytest.importorskip("ray", reason="needs the extra cluster")
    if not can_be_started():
        pytest.skip("needs namespaces of its own")
    with ray_cluster(nodes=2) as started:
        yield started


def write_samples(halo: CommandLine, count: int) -> None:
    """`count` samples, all with different programs: right ones, wrong ones and ones that do not compile."""
    lines = []
    for number in range(count):
        problem = HUMANEVAL[number % len(HUMANEVAL)]
        body = (problem.solution, problem.solution, "    return None\n", "    return (\n")[number % 7 % 4]
        lines.append({"task_id": problem.id, "completion": f"{body}\n# {number}\n"})
    halo.write("samples.jsonl", *lines)


@pytest.fixture(scope="module")
def judged_locally(tmp_path_factory: pytest.TempPathFactory) -> Callable[[int], CommandLine]:
    """For a count, a directory in which so many samples were judged into local.json, without a cluster."""

    @cache
    def judged(count: int) -> CommandLine:
        halo = CommandLine(tmp_path_factory.mktemp("local"))
        write_samples(halo, count)
        assert halo(*SCORE, "local.json", timeout=600).status == 0
        return halo

    return judged


def verdicts(halo: CommandLine, name: str) -> list[tuple[Any, ...]]:
    keys = ("problem_id", "index", "outcome", "detail", "text")
    lines = halo.lines(f"{name}.samples.jsonl")
    for line in lines:
        if line["problem_id"] in WITH_RANDOM_INPUTS:  # the details show the input that was drawn
            line["detail"] = line["detail"].partition("the last call of the solution")[0]
    return sorted(tuple(line[key] for key in keys) for line in lines)


def number_of(text: str) -> int:
    """The place of a sample among those of `write_samples`."""
    return int(text.rpartition("# ")[2])


def without_times(result: dict[str, Any]) -> dict[str, Any]:
    """A result without what another machine may change."""
    run = {key: value for key, value in result["run"].items() if key not in ("workers", "cluster", "date")}
    return {**result, "run": run, "timing": None}


def wait_for_verdicts(run: subprocess.Popen[Any], samples: Path, count: int) -> None:
    """Return when a run has judged `count` samples, or has ended."""
    while run.poll() is None and not (samples.exists() and samples.read_bytes().count(b"\n") >= count):
        time.sleep(0.02)


def stop_and_find_nothing_left(cluster: RayCluster, started: subprocess.Popen[bytes], how: signal.Signals) -> None:
    """Send a signal to a run, and wait until all its processes are gone."""
    (run,) = psutil.Process(started.pid).children()
    run.send_signal(how)
    started.wait(60)
    until = time.monotonic() + SOON_S
    while left := cluster.judging_processes():
        assert time.monotonic() < until, left
        time.sleep(0.05)


@pytest.mark.engines
@pytest.mark.parametrize("count", [600, 2000])
def test_machines_that_are_lost_and_join_change_no_verdict(
    halo: CommandLine, cluster: RayCluster, judged_locally: Callable[[int], CommandLine], count: int
) -> None:
    write_samples(halo, count)
    local = judged_locally(count)
    output, samples = halo.directory / "output.txt", halo.directory / "spread.samples.jsonl"
    run = cluster.start(
        "halo-forge", *SCORE, "spread.json", "--cluster", ADDRESS, directory=halo.directory, output=output
    )
    for number, node in enumerate(cluster.nodes, 1):
        wait_for_verdicts(run, samples, number * count // 10)
        kill(node)
    cluster.nodes = [cluster.add_node(), cluster.add_node()]  # only they can bring the run to its end
    assert run.wait() == 0, output.read_text()
    assert "was lost" in output.read_text()
    assert len(samples.read_text().splitlines()) == count
    assert verdicts(halo, "spread") == verdicts(local, "local")
    spread = halo.json("spread.json")
    assert without_times(spread) == without_times(local.json("local.json"))
    assert sum(spread["run"]["cluster"]["machines"].values()) == count


@pytest.mark.engines
@pytest.mark.parametrize("then", [pytest.param((), id="alone"), pytest.param(("--cluster", ADDRESS), id="again")])
@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGTERM, signal.SIGKILL])
def test_a_stopped_run_leaves_nothing_and_goes_on_with_or_without_the_cluster(
    halo: CommandLine,
    cluster: RayCluster,
    judged_locally: Callable[[int], CommandLine],
    how: signal.Signals,
    then: tuple[str, ...],
) -> None:
    write_samples(halo, 300)
    command = (*SCORE, "r.json")
    output, samples = halo.directory / "output.txt", halo.directory / "r.samples.jsonl"
    started = cluster.start("halo-forge", *command, "--cluster", ADDRESS, directory=halo.directory, output=output)
    wait_for_verdicts(started, samples, 50)
    assert started.poll() is None, output.read_text()
    passed = {line for line in samples.read_text().splitlines()[:50] if json.loads(line)["passed"]}
    stop_and_find_nothing_left(cluster, started, how)

    judged = samples.read_text().splitlines()
    assert passed
    assert passed <= set(judged)  # a stop withdraws only the latest failures
    assert len(judged) < 300

    assert cluster.halo(halo.directory, *command, *then).status == 0
    assert samples.read_text().splitlines()[: len(judged) - 1] == judged[:-1]  # nothing was judged again
    assert len(samples.read_text().splitlines()) == 300
    assert verdicts(halo, "r") == [one for one in verdicts(judged_locally(600), "local") if number_of(one[-1]) < 300]


@pytest.mark.engines
@pytest.mark.usefixtures("cluster")  # which skips the test without Ray
def test_a_run_whose_head_is_gone_says_how_to_resume(halo: CommandLine) -> None:
    write_samples(halo, 600)
    output, samples = halo.directory / "output.txt", halo.directory / "r.samples.jsonl"
    with ray_cluster(nodes=0) as own:
        node = own.add_node()
        run = own.start("halo-forge", *SCORE, "r.json", "--cluster", ADDRESS, directory=halo.directory, output=output)
        wait_for_verdicts(run, samples, 20)
        for lost in (own.head, node):
            kill(lost)
        assert run.wait(LONG_S) == 3, output.read_text()
    assert "to resume, repeat the command" in output.read_text()
    assert halo(*SCORE, "r.json").status == 0
    assert "judge_error" not in {line["outcome"] for line in halo.lines("r.samples.jsonl")}


@pytest.mark.engines
def test_what_does_not_end_with_its_judge_is_killed_too(halo: CommandLine, cluster: RayCluster) -> None:
    """A sandbox that is being set up is such a process for a moment; one that detached itself stays one."""
    begun, output = halo.directory / "begun", halo.directory / "output.txt"
    detaches = f"import os\nos.system('setsid sleep 600 & touch {begun}; sleep 600')\n"
    halo.write("samples.jsonl", {"task_id": HUMANEVAL[0].id, "solution": detaches})
    command = (*SCORE, "r.json", "--unsafe", "--cluster", ADDRESS)
    started = cluster.start("halo-forge", *command, directory=halo.directory, output=output)
    while not begun.exists():
        assert started.poll() is None, output.read_text()
        time.sleep(0.02)
    stop_and_find_nothing_left(cluster, started, signal.SIGTERM)


@pytest.mark.engines
def test_a_model_is_measured_like_without_a_cluster(halo: CommandLine, cluster: RayCluster, model_path: Path) -> None:
    command = ("benchmark", "run", "-m", str(model_path), "-p", "composed", "--limit", "2", "--samples", "2")
    command += ("--k", "1", "--max-tokens", "48", "--no-hardware-metrics", "-o")
    assert halo(*command, "local.json").status == 0
    answer = cluster.halo(halo.directory, *command, "spread.json", "--cluster", "auto")
    assert answer.status == 0, answer.err
    assert verdicts(halo, "spread") == verdicts(halo, "local")


@pytest.mark.engines
def test_a_machine_with_another_halo_forge_is_left_out(halo: CommandLine, cluster: RayCluster) -> None:
    other = halo.directory / "other"
    shutil.copytree(Path(halo_forge.__file__).parent, other / "halo_forge")
    with (other / "halo_forge/types.py").open("a") as file:
        file.write("# another version\n")
    node = cluster.add_node(env={"PYTHONPATH": str(other)})
    try:
        shown = cluster.halo(halo.directory, "doctor", "--cluster", ADDRESS)
        assert shown.status == 0, shown.err
        assert shown.err.count(" all ") == 2
        assert shown.err.count(" none ") == 1
        write_samples(halo, 600)  # enough for that machine to be asked
        answer = cluster.halo(halo.directory, *SCORE, "r.json", "--cluster", ADDRESS)
        assert answer.status == 0, answer.err
        assert "is left out: it has halo-forge" in answer.err
        assert halo.json("r.json")["samples"]["total"] == 600
    finally:
        kill(node)


@contextmanager
def judge_server(*options: str, env: Mapping[str, str] | None = None) -> Iterator[tuple[str, subprocess.Popen[str]]]:
    """`halo-forge serve` and its address."""
    command = [HALO_FORGE, "serve", "--port", "0", *options]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True, env=CommandLine.environment(env)) as process:
        assert process.stderr is not None
        found = re.search(r"http://127\.0\.0\.1:\d+", process.stderr.readline())
        assert found is not None
        try:
            yield found[0], process
        finally:
            process.terminate()


def answered_requests(address: str) -> int:
    """How many requests for verdicts a server has answered."""
    metrics = httpx2.get(f"{address}/metrics", timeout=None, trust_env=False).text
    return sum(map(int, re.findall(r'requests_total\{path="/verdicts",status="200"\} (\d+)', metrics)))


def test_servers_judge_like_this_machine(halo: CommandLine) -> None:
    write_samples(halo, 400)
    assert halo(*SCORE, "local.json").status == 0
    with judge_server() as (first, _), judge_server("--workers", "1") as (second, dying):
        # Its judge starts at the first answer, and the other server could do all the work meanwhile.
        httpx2.post(f"{second}/judge", json={"answer": "1", "tests": "assert 1"}, timeout=None, trust_env=False)
        run = halo.start(*SCORE, "spread.json", "--cluster", f"{first},{second}")
        # Two requests are under way at a time, so after the third the run has received an answer.
        while run.poll() is None and answered_requests(second) < 3:
            time.sleep(0.02)
        dying.kill()
        _, said = run.communicate()
    assert run.returncode == 0, said
    assert verdicts(halo, "spread") == verdicts(halo, "local")
    machines = halo.json("spread.json")["run"]["cluster"]["machines"]
    assert machines.keys() == {first.removeprefix("http://"), second.removeprefix("http://")}
    assert sum(machines.values()) == 400


def write_project(halo: CommandLine) -> tuple[str, ...]:
    """A project with a binary and an executable file and a setup, a right and a wrong answer; and the run's words."""
    (halo.directory / "tree").mkdir()
    (halo.directory / "tree/data").write_bytes(bytes(range(256)))
    test = halo.directory / "tree/test"
    test.write_text('#!/bin/sh\ncmp data "$PREBUILT/data" && sh a.sh && [ $(ulimit -t) -ge 60 ] && echo "ok 1 - a"')
    test.chmod(0o755)
    needs = {"setup": 'cp data "$PREBUILT"', "setup_files": "data"}
    project = {"tree": "tree", "editable": "a.sh", "test": './test >"$REPORT"', "expected_tests": "a"}
    halo.write("p.jsonl", {"id": "p", "prompt": "Do it.", "project": {**project, "dependencies": needs}})
    halo.write("samples.jsonl", *({"task_id": "p", "solution": f"a.sh\n```\nexit {n}\n```"} for n in (0, 1)))
    assert halo("data", "prepare", "p.jsonl").status == 0
    return ("benchmark", "score", "samples.jsonl", "-p", "p.jsonl", "--k", "1", "-o", "r.json", "--cluster")


def test_a_server_judges_projects_once_its_owner_has_prepared_them(halo: CommandLine) -> None:
    score, there = write_project(halo), {"XDG_CACHE_HOME": str(halo.directory / "cache")}
    with judge_server(env=there) as (address, _):
        assert "is left out: it lacks bash setup" in halo(*score, address).err
        assert halo("data", "prepare", "p.jsonl", env=there).status == 0
        answer = halo(*score, address)
    assert answer.status == 0, answer.err
    assert [verdict[2] for verdict in verdicts(halo, "r")] == ["accepted", "runtime_error"]


@pytest.mark.engines
def test_a_node_prepares_its_own_dependencies(halo: CommandLine, cluster: RayCluster) -> None:
    score, cache = write_project(halo), halo.directory / "cache"
    for node in cluster.nodes:
        kill(node)
    own = cluster.add_node(env={"XDG_CACHE_HOME": str(cache)})
    answer = cluster.halo(halo.directory, *score, ADDRESS)
    kill(own)
    cluster.nodes = [cluster.add_node(), cluster.add_node()]
    assert answer.status == 0, answer.err
    assert [verdict[2] for verdict in verdicts(halo, "r")] == ["accepted", "runtime_error"]
    assert list(cache.glob("halo-forge/dependencies/*/prebuilt/data"))


def test_servers_that_judge_otherwise_are_refused(halo: CommandLine) -> None:
    write_samples(halo, 1)
    make_environment(halo.directory / "env")
    with judge_server("--python", str(halo.directory / "env")) as (address, _):
        answer = halo(*SCORE, "r.json", "--cluster", address)
    assert answer.status == 2
    assert "is left out: it has greeting 1.2, which this machine lacks" in answer.err
    assert "no machine of the cluster can judge" in answer.complaint


@pytest.mark.parametrize(
    ("address", "says"),
    [("127.0.0.1:1", "nothing answers there"), ("here", "give HOST:PORT"), ("auto", "no Ray runs on this machine")],
)
@pytest.mark.engines("ray")
def test_a_cluster_that_is_not_there_is_one_line(halo: CommandLine, address: str, says: str) -> None:
    write_samples(halo, 1)
    answer = halo(*SCORE, "r.json", "--cluster", address, env={"RAY_TMPDIR": str(halo.directory), "RAY_ADDRESS": ""})
    assert answer.status == 2
    assert says in answer.complaint
    assert not (halo.directory / "r.json").exists()


def test_the_manifest_for_kubernetes_starts_what_the_judge_needs() -> None:
    import yaml

    manifest = yaml.safe_load((Path(__file__).parents[3] / "examples/kuberay.yaml").read_text())
    assert manifest["kind"] == "RayCluster"
    assert manifest["spec"]["authOptions"] == {"mode": "token"}
    workers = manifest["spec"]["workerGroupSpecs"][0]["template"]["spec"]["containers"][0]
    assert {"name": "RAY_worker_niceness", "value": "0"} in workers["env"]
    assert workers["securityContext"]


def assert_later_tries_go_on_from_the_first(halo: CommandLine, run: Callable[..., Answer], address: str) -> None:
    """The second answer is right only after the first one's edit, so the machine that judges needs the history."""
    test = (
        'if [ "$(cat a.py b.py | tr -d "\\n")" = "a = 1b = 2" ]; then echo ok 1 - both; else echo not ok 1 - both; fi'
    )
    project = {"files": {"a.py": "", "b.py": ""}, "editable": ["a.py", "b.py"], "expected_tests": ["both"]}
    halo.write("p.jsonl", {"id": "p", "prompt": "Edit.", "project": {**project, "test": f'({test}) > "$REPORT"'}})
    first = [{"problem_id": "p", "text": f"a.py\n```python\na = {value}\n```"} for value in (1, 0)]
    halo.write("answers.jsonl", *first, {"problem_id": "p", "try": 2, "text": "b.py\n```python\nb = 2\n```"})
    command = ("benchmark", "run", "-m", "scripted:answers.jsonl", "-p", "p.jsonl", "-n", "2", "--k", "1")
    answer = run(*command, "--tries", "2", "--cluster", address, "-o", "x.json")
    assert answer.status == 0, answer.err
    assert halo.json("x.json")["pass_after_tries"] == {"1": 0, "2": 0.5}
    assert all("both: failed" in line["feedback"] for line in halo.lines("x.tries/errors-2.samples.jsonl"))


def test_a_server_judges_later_tries(halo: CommandLine) -> None:
    with judge_server() as (address, _):
        assert_later_tries_go_on_from_the_first(halo, halo, address)


@pytest.mark.engines
def test_a_ray_cluster_judges_later_tries(halo: CommandLine, cluster: RayCluster) -> None:
    assert_later_tries_go_on_from_the_first(halo, partial(cluster.halo, halo.directory), "auto")


def test_a_server_judges_the_patches_of_an_agent(halo: CommandLine) -> None:
    halo.write("p.jsonl", project("a", hidden=["check.py"]), project("b"))
    scripts = {
        "[a]": [f"{FIX}; printf '# \\351' >>twice.py; sed -i '1i # coding: latin-1' twice.py"],
        "[b]": ["echo >>twice.py"],
    }
    with judge_server() as (address, _), serving(scripted(scripts)) as model:
        answer = halo(
            "benchmark", "run", "--agent", "-m", model.url, "-p", "p.jsonl", "-o", "r.json", "--cluster", address
        )
    assert [verdict[2] for verdict in verdicts(halo, "r")] == ["accepted", "wrong_answer"], answer.err
    assert sum(halo.json("r.json")["run"]["cluster"]["machines"].values()) == 2


@contextmanager
def named_nodes(cluster: RayCluster, **envs: Mapping[str, str]) -> Iterator[dict[str, subprocess.Popen[bytes]]]:
    """Nodes with these host names, in place of the usual ones."""
    for node in cluster.nodes:
        kill(node)
    nodes = {name: cluster.add_node(name=name, env=env) for name, env in envs.items()}
    try:
        yield nodes
    finally:
        for node in nodes.values():
            if node.poll() is None:
                kill(node)
        cluster.nodes = [cluster.add_node(), cluster.add_node()]


# Its model is a function, because the cluster has a network of its own.
_PLAYS = """
import os, sys, time, halo_forge as hf

def model(messages):
    commands = ["echo once >>/tmp/mark", sys.argv[1], "cat /tmp/mark"]
    if len(messages) == 4 and os.path.exists("hold"):
        open("held", "w").close()
        while os.path.exists("hold"):
            time.sleep(0.05)
    step = len(messages) // 2 - 1
    return f"```bash\\n{commands[step]}\\n```" if step < len(commands) else "Done."

hf.run(model, "p.jsonl", agent=True, cluster="auto", output="r.json")
"""
_TRAINS = """
import os, sys, time, halo_forge as hf

with hf.Environment("p.jsonl", cluster="auto") as environment, hf.Environment("p.jsonl", cluster="auto") as second:
    episodes = [environment.open("a") for _ in range(2)]
    for episode in episodes:
        episode.run(sys.argv[1])
    open("held", "w").close()
    while os.path.exists("hold"):
        time.sleep(0.05)
    for episode in episodes:
        try:
            print("reward", episode.verdict().score)
        except hf.JudgeError as error:
            print("no reward:", error)
"""


def run_script(halo: CommandLine, cluster: RayCluster, script: str, lost: subprocess.Popen[bytes] | None = None) -> str:
    """Run a script in the cluster, and return its output. The node `lost` is killed while the script holds."""
    output, hold = halo.directory / "output.txt", halo.directory / "hold"
    if lost is not None:
        hold.touch()
    run = cluster.start("python", "-c", script, FIX, directory=halo.directory, output=output)
    if lost is not None:
        while not (halo.directory / "held").exists():
            assert run.poll() is None, output.read_text()
            time.sleep(0.05)
        kill(lost)
        hold.unlink()
    assert run.wait(LONG_S) == 0, output.read_text()
    return output.read_text()


@pytest.mark.engines
def test_the_commands_of_an_agent_run_on_the_nodes(halo: CommandLine, cluster: RayCluster) -> None:
    halo.write("p.jsonl", project("a"))
    assert "1 episode at once, on the nodes of the Ray cluster" in run_script(halo, cluster, _PLAYS)
    result = halo.json("r.json")
    assert (result["passed"], sum(result["run"]["cluster"]["commands"].values())) == (1, 3)


@pytest.mark.engines
def test_the_episodes_of_a_lost_node_continue_on_another(halo: CommandLine, cluster: RayCluster) -> None:
    halo.write("p.jsonl", *map(project, "abcd"))
    with named_nodes(cluster, first={}, second={}) as nodes:
        assert "first was lost" in run_script(halo, cluster, _PLAYS, lost=nodes["first"])
    lines = halo.lines("r.samples.jsonl")
    assert [(one["passed"], one["episode"]["steps"][2]["calls"][0]["output"][-7:]) for one in lines] == [
        (True, "0\nonce\n")
    ] * 4
    assert halo.json("r.json")["run"]["cluster"]["commands"].keys() == {"first", "second"}


@pytest.mark.engines
def test_a_trainers_episode_on_a_lost_node_gets_no_reward(halo: CommandLine, cluster: RayCluster) -> None:
    halo.write("p.jsonl", project("a"))
    with named_nodes(cluster, first={}, second={}) as nodes:
        said = run_script(halo, cluster, _TRAINS, lost=nodes["first"])
    assert (said.count("reward 1.0"), said.count("no reward: first was lost")) == (1, 1), said


@pytest.mark.engines
@pytest.mark.skipif(shutil.which("node") is None, reason="needs node")
def test_a_node_without_the_packages_of_a_commit_is_left_out(halo: CommandLine, cluster: RayCluster) -> None:
    repository = halo.directory / "project"
    test = 'console.log(`1..1\\n${require("./a.js") === %d ? "" : "not "}ok 1 - a`);\n'
    commit(repository, "Start", {"package.json": "{}", "a.js": "module.exports = 1;\n", "a.test.js": test % 1})
    commit(repository, "Export the number two", {"a.js": 'module.exports = require("two");\n', "a.test.js": test % 2})
    write(repository, {"node_modules/two/index.js": "module.exports = 2;"})
    made = halo("data", "from-repo", "project", "--commits", "--test", 'node a.test.js >"$REPORT"', "-o", "set")
    assert made.status == 0, made.err
    with named_nodes(cluster, bare={"XDG_CACHE_HOME": str(halo.directory / "cache")}, ready={}):
        said = run_script(halo, cluster, _PLAYS.replace('"p.jsonl"', '"set"'))
    assert re.search(r"bare is left out: it has no installed \w+ packages .* repeat data from-repo there", said), said
    assert halo.json("r.json")["run"]["cluster"]["commands"] == {"ready": 3}
