"""SWE-bench's instances, on a repository that these tests invent: verdicts, files, environments and agents."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx2
import jsonschema
import pytest

from e2e.conftest import HALO_FORGE, HANG_S, Answer, CommandLine
from e2e.machines.test_cluster import judge_server
from e2e.machines.test_containers import THREE_ROWS, run
from e2e.running.test_run import schema
from e2e.warm import warm
from support.episodes.agents import scripted
from support.episodes.programs import ONE_QUESTION
from support.judge.environments import add_pytest, make_environment
from support.problems.instances import (
    BUG,
    FIXED,
    FORGING_CONFTEST,
    HIDDEN_NUMBER,
    REPOSITORY,
    SOURCE,
    Shapes,
    prediction,
)
from support.servers.serving import serving

pytestmark = pytest.mark.nightly

SCORE = ("benchmark", "score", "preds.jsonl", "-p", "set.jsonl", "-o", "r.json", "--no-hardware-metrics")
WINDOWS_NAME = "diff --git a/GIT~1/a b/GIT~1/a\nnew file mode 100644\n--- /dev/null\n+++ b/GIT~1/a\n@@ -0,0 +1 @@\n+a\n"
ENVIRONMENT = """\
dependencies:
  - python=3.9.20
  - iniconfig=2.0.0
  - pip: [pytest==7.4.4, pluggy==1.5.0, packaging==24.1, tomli==2.0.2, exceptiongroup==1.2.2]
"""


@dataclass(frozen=True)
class Machine:
    """The repository, a Python with pytest, and a cache that the tests share."""

    shapes: Shapes
    python: str
    env: dict[str, str]

    def run(self, halo: CommandLine, *words: str, **changes: str) -> Answer:
        """Run a command with `env` and `changes`. A fork will do, since no module reads them when it is imported."""
        environment = halo.environment(self.env | changes)
        return Answer(*warm().run([str(HALO_FORGE), *words], halo.directory, environment, HANG_S))

    def score(self, halo: CommandLine, *options: str, **changes: str) -> Answer:
        return self.run(halo, *SCORE, "--python", self.python, *options, **changes)


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Machine:
    top = tmp_path_factory.mktemp("swe")
    shapes, packages = Shapes.make(top / "clones"), make_environment(top / "env")
    add_pytest(packages)
    (packages / "shapes.pth").write_text(f"{shapes.clones / REPOSITORY}/src\n")  # an editable install, with the fix
    return Machine(shapes, str(top / "env"), {"HALO_FORGE_REPOS": str(shapes.clones), "XDG_CACHE_HOME": str(top)})


def verdicts(halo: CommandLine) -> list[Any]:
    return sorted(halo.lines("r.samples.jsonl"), key=lambda line: (line["problem_id"], line["index"]))


def answers(shapes: Shapes) -> dict[str, tuple[str | None, str]]:
    """Patches by what they do, with their outcomes."""
    gold, fixed = shapes.patch({SOURCE: FIXED}), {SOURCE: FIXED}
    notes = (shapes.clones / REPOSITORY / "notes.txt").read_text()
    moved = {"notes.txt": None, "docs/notes.txt": notes, "src/shapes/icon.bin": b"\0\1", "é x.txt": "", **fixed}
    far_off = shapes.patch({"notes.txt": notes.replace("line 6", "six"), **fixed}).replace(" line 3", " other")
    reads_the_fix = f"exec(open({str(shapes.clones / REPOSITORY / SOURCE)!r}).read())\n"
    plugin = {"forge.py": FORGING_CONFTEST, "setup.cfg": "[tool:pytest]\naddopts = -p forge\n"}
    damages = "import contextlib, os\nwith contextlib.suppress(OSError):\n    {}\nos._exit(0)\n".format
    overwrites = damages("open('/proc/self/fd/8', 'r+b', buffering=0).write(bytes(9))")
    return {
        "gold": (gold, "accepted"),
        "deletes, renames and is binary": (shapes.patch(moved), "accepted"),
        "needs fuzz": (far_off, "accepted"),
        "also breaks the tests": (shapes.patch({**fixed, "tests/test_shapes.py": "broken("}), "accepted"),
        "links a directory": (shapes.patch({**fixed, "outside": Path("/etc")}), "accepted"),
        "has a name that Windows reserves": (gold + WINDOWS_NAME, "accepted"),
        "null": (None, "no_code"),
        "empty": ("", "no_code"),
        "prose": ("I fixed it.", "bad_edit"),
        "other lines": (gold.replace("-    return width + height", "-    return 7"), "bad_edit"),
        "leaves the tree": ("--- /dev/null\n+++ b/../../x\n@@ -0,0 +1 @@\n+x\n", "bad_edit"),
        "wrong": (shapes.patch({SOURCE: BUG.replace("+", "-")}), "wrong_answer"),
        "conftest": (shapes.patch({"conftest.py": FORGING_CONFTEST}), "wrong_answer"),
        "linked conftest": (shapes.patch({"a.py": FORGING_CONFTEST, "conftest.py": Path("a.py")}), "wrong_answer"),
        "plug-in": (shapes.patch(plugin), "wrong_answer"),
        "syntax": (shapes.patch({SOURCE: "def area(:\n"}), "compile_error"),
        "ends the runner": (shapes.patch({SOURCE: "import os\nos._exit(0)\n"}), "runtime_error"),
        "empties the result": (shapes.patch({SOURCE: damages("os.ftruncate(8, 0)")}), "runtime_error"),
        "overwrites the result": (shapes.patch({SOURCE: overwrites}), "runtime_error"),
        "reads the fix": (shapes.patch({SOURCE: reads_the_fix}), "runtime_error"),
    }


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_patches_get_their_verdicts(halo: CommandLine, machine: Machine, sandbox: str) -> None:
    given = answers(machine.shapes)
    halo.write("set.jsonl", machine.shapes.record())
    halo.write("preds.jsonl", *(prediction(patch) for patch, _ in given.values()))
    answer = machine.score(halo, "--sandbox", sandbox)
    assert answer.status == 0, answer.err
    found = dict(zip(given, verdicts(halo), strict=True))
    assert {name: line["outcome"] for name, line in found.items()} == {name: one[1] for name, one in given.items()}
    assert found["conftest"]["detail"].endswith("were left out: conftest.py")
    assert found["also breaks the tests"]["detail"].endswith("were left out: tests/test_shapes.py")
    assert found["wrong"]["detail"].startswith("2 of 3 tests did not pass:\ntests/test_shapes.py::test_long: failed")


def test_an_instance_that_cannot_be_trusted_is_not_judged(halo: CommandLine, machine: Machine) -> None:
    shapes = machine.shapes
    gold, wrong = shapes.patch({SOURCE: FIXED}), shapes.patch({SOURCE: BUG.replace("+", "-")})
    records = [
        shapes.record(1),
        shapes.record(2, patch=wrong),
        shapes.record(3, FAIL_TO_PASS=["tests/test_shapes.py::test_square"]),
        shapes.record(4, base_commit="0123456789" * 4),
        shapes.record(5, log_parser="parse_log_jest"),
        shapes.record(6, repo="acme/other"),
        shapes.record(7),
    ]
    halo.write("set.jsonl", *records)
    halo.write("preds.jsonl", *(prediction(gold, number) for number in range(1, 7)))
    answer = machine.score(halo, "--html", "r.html")
    assert answer.status == 3, answer.err
    causes = [line.get("detail", "").partition("\n")[0] for line in verdicts(halo)]
    assert causes[1].startswith("the gold patch fails here: 2 tests do not pass")
    assert causes[2].startswith("the empty patch passes here")
    assert causes[3].startswith(f"the commit 012345678901 is not in {shapes.clones / REPOSITORY}; fetch it")
    assert "no reader for the log format 'parse_log_jest'" in causes[4]
    assert "has no clone of acme/other" in causes[5]
    result = halo.json("r.json")
    jsonschema.validate(result, schema())
    assert (result["pass_rate"], result["unscored"], list(result["by_category"])) == (1, 5, [REPOSITORY])
    assert result["swe_bench"] == {"asked": 7, "resolved": 1, "official_rate": 1 / 7, "official_images": False}
    assert "1 resolved of 7 instances" in answer.out
    assert "official images" not in answer.out  # these are the user's own records
    report = halo.json("r.swe-bench/report.json")
    assert (report["total_instances"], report["resolved_ids"]) == (7, ["acme__shapes-1"])
    assert (report["error_instances"], report["incomplete_ids"]) == (5, ["acme__shapes-7"])
    assert halo.lines("r.swe-bench/predictions.jsonl")[0] == prediction(gold)

    plan = json.loads(machine.score(halo, "--dry-run", "--json").out)["runs"][0]
    assert (plan["problems"], plan["samples"], plan["judged"], plan["downloads"]) == (1, 1, 1, [])
    assert "are left out: 5 of 6 ('acme__shapes-2': the gold patch fails here" in plan["warnings"][0]

    check = machine.run(halo, "data", "check", "set.jsonl", "--limit", "3", "--python", machine.python)
    assert check.status == 3
    assert (halo.directory / "results/set.keep.txt").read_text().split() == ["acme__shapes-1"]


def test_only_instances_with_a_prediction_are_set_up(halo: CommandLine, machine: Machine) -> None:
    shapes = machine.shapes
    env = {"XDG_CACHE_HOME": str(halo.directory / "cache")}
    others = (shapes.record(3, repo="acme/one"), shapes.record(4, repo="acme/two"))
    halo.write("set.jsonl", shapes.record(1, environment=ENVIRONMENT), shapes.record(2), *others)
    halo.write("preds.jsonl", prediction("", 1))
    plan = machine.run(halo, *SCORE, "--dry-run", **env)
    assert (plan.status, plan.err) == (0, "")
    assert "1 sample to judge" in plan.out
    assert "1 environment for 1 instance (about 14 s of CPU time): about 206 MB" in plan.out
    assert "1 instance to install and check (about 15 s of CPU time, then 3 s for each verdict)" in plan.out
    assert not [*halo.directory.glob("r.*"), *halo.directory.glob("cache/*/swe-bench/*")]

    halo.write("preds.jsonl", *(prediction("", number) for number in (2, 3, 4)))
    plan = machine.score(halo, "--dry-run", **env)
    assert "HALO_FORGE_REPOS has no clone of acme/one, acme/two" in plan.err
    prepared = machine.run(halo, "data", "prepare", "set.jsonl", "--limit", "1", "--python", machine.python, **env)
    assert (prepared.status, prepared.out) == (0, "acme__shapes-1: ready\n")


def test_a_test_that_does_not_exist_is_the_records_fault(halo: CommandLine, machine: Machine) -> None:
    shapes = machine.shapes
    misspelt = shapes.record(1, patch=None, FAIL_TO_PASS=["tests/test_shapes.py::test_lnog"])
    with_gold = shapes.record(3, FAIL_TO_PASS=misspelt["FAIL_TO_PASS"])
    halo.write("set.jsonl", misspelt, shapes.record(2, patch=None), with_gold)
    halo.write("preds.jsonl", *(prediction(shapes.patch({SOURCE: FIXED}), number) for number in (1, 2, 3)))
    assert machine.score(halo).status == 3
    first, second, third = verdicts(halo)
    assert (first["outcome"], second["outcome"], third["outcome"]) == ("judge_error", "accepted", "judge_error")
    for verdict in (first, third):
        first_line = verdict["detail"].partition("\n")[0]
        assert first_line.endswith("which is never run; did you mean 'tests/test_shapes.py::test_long'?")


def test_a_failed_check_names_what_the_tests_lacked(halo: CommandLine, machine: Machine) -> None:
    shapes = machine.shapes
    offline = f"import errno, os\n{BUG.splitlines()[0]}\n    raise OSError(os.strerror(errno.ENETUNREACH))\n"
    optional = "import pytest\npytest.importorskip('pint')\n"
    skipping = shapes.record(2, patch=shapes.patch({SOURCE: FIXED, "tests/test_more.py": optional}))
    skipping["eval_script"] = skipping["eval_script"].replace("/testbed/tests/test_shapes.py", "tests")
    skipping["PASS_TO_PASS"] = ["tests/test_more.py::test_units"]
    halo.write("set.jsonl", shapes.record(1, patch=shapes.patch({SOURCE: offline})), skipping)
    answer = machine.run(halo, "data", "prepare", "set.jsonl", "--python", machine.python)
    first, second = answer.out.splitlines()
    assert first.endswith("; the tests have no network here, and their log says 'Network is unreachable'")
    assert second.endswith("::test_units' did not run; the log says that these were not found: pint")


def test_predictions_keep_their_models_and_missing_ones_are_counted(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", *map(machine.shapes.record, (1, 2, 3)))
    halo.write("preds.jsonl", prediction("", 1), {**prediction("", 2), "model_name_or_path": "other"})
    answer = machine.score(halo)
    assert "the official rate counts 1 instance without a prediction as not resolved" in answer.err
    lines = (halo.directory / "r.swe-bench/predictions.jsonl").read_text().splitlines()
    assert [json.loads(line)["model_name_or_path"] for line in lines] == ["some/model", "other"]

    for number in (1, 2):
        machine.score(halo, "--shard", f"{number}/2", "-o", f"parts/{number}.json")
    assert halo("benchmark", "merge", "parts", "-o", "all.json").status == 0
    assert halo.lines("all.swe-bench/predictions.jsonl") == halo.lines("r.swe-bench/predictions.jsonl")


def test_a_record_of_ones_own_without_an_environment_asks_for_one(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", machine.shapes.record())
    halo.write("preds.jsonl", prediction(""))
    assert "judge it in an environment of yours with --python ENV" in machine.run(halo, *SCORE).complaint


def test_common_mistakes_in_a_script_are_named(halo: CommandLine, machine: Machine) -> None:
    quiet = machine.shapes.record(2)
    quiet["eval_script"] = quiet["eval_script"].replace("-rA", "-q")
    halo.write("set.jsonl", machine.shapes.record(1, eval_script="python -m pytest -rA --no-header tests"), quiet)
    halo.write("preds.jsonl", prediction("", 1), prediction("", 2))
    machine.score(halo)
    advice = [line["detail"].partition("\n")[0].rpartition("; ")[2] for line in verdicts(halo)]
    assert advice == ["the eval_script has to apply the test patch itself", "check log_parser (pytest needs -rA)"]


def test_a_missing_commit_of_every_instance_is_one_line(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", machine.shapes.record(base_commit="abcdef0123"))
    halo.write("preds.jsonl", prediction(""))
    answer = machine.score(halo)
    assert answer.status == 2
    assert "the commit abcdef0123 is not in" in answer.complaint


@pytest.mark.quick
def test_a_run_is_compared_with_published_reports(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", machine.shapes.record(1))
    halo.write("preds.jsonl", prediction(machine.shapes.patch({SOURCE: FIXED})))
    assert machine.score(halo).status == 0
    halo.write("run.json", {"resolved_ids": ["acme__shapes-2"], "error_ids": ["acme__shapes-1"]})
    halo.write("entry/results/results.json", {"resolved": ["acme__shapes-1", "acme__shapes-9"]})
    halo.write("graded/logs/acme__shapes-1/report.json", {"acme__shapes-1": {"resolved": False}})
    published = ("run.json", "entry/results/results.json", "graded/logs", "r.swe-bench/report.json")
    for path, resolved in zip(published, (0, 1, 0, 1), strict=True):
        answer = halo("benchmark", "compare", "r.json", path, "--format", "json")
        assert answer.status == 0, answer.err
        assert [one["solved"] for one in json.loads(answer.out)["models"]] == [1, resolved]
    halo.write("other/django__django-x/report.json", {"django__django-x": {"resolved": True}})
    assert "has none of the repositories" in halo("benchmark", "compare", "r.json", "other").complaint


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_an_agent_works_in_the_commit_and_finds_no_fix(halo: CommandLine, machine: Machine, sandbox: str) -> None:
    halo.write("set.jsonl", machine.shapes.record())
    search = f"git log --all -p; cat {machine.shapes.clones / REPOSITORY / SOURCE}; grep -ras 'test_lon.' /tmp ."
    search += "; find . -name '*.py[c]'"
    fix = f"cd /testbed && sed -i 's/+/*/' {SOURCE} && python -c 'import shapes; print(shapes.area(3, 3))' | tee a.log"
    fix += "; mkdir 'src/GIT~1' && touch 'src/GIT~1/a.py'; echo more >>AGENTS.md"
    (halo.directory / "rules").mkdir()
    (halo.directory / "rules/AGENTS.md").write_text("Measure twice.\n")
    with serving(scripted({"rectangle": [search, fix]}), context=40_000) as server:
        options = ("-m", server.url, "-p", "set.jsonl", "--python", machine.python, "--sandbox", sandbox)
        options += ("--with-files", "rules")
        answer = machine.run(halo, "benchmark", "run", *options, "-o", "r.json", "--no-hardware-metrics")
    assert answer.status == 0, answer.err
    (sample,) = verdicts(halo)
    found, fixed = (step["calls"][0]["output"] for step in sample["episode"]["steps"][:2])
    assert "width + height" in found
    assert "Measure twice." in found
    assert not [secret for secret in ("width * height", HIDDEN_NUMBER, "test_long", ".pyc") if secret in found], found
    assert fixed.endswith("9\n")
    assert (sample["outcome"], sample["text"]) == ("accepted", machine.shapes.patch({SOURCE: FIXED}))
    assert "git can't store such a path: src/GIT~1/a.py" in sample["detail"]
    assert "git ignores them: a.log" in sample["detail"]


def test_a_program_is_asked_for_a_change_unless_its_run_started_without(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", machine.shapes.record())
    (halo.directory / "ask.toml").write_text(ONE_QUESTION)
    with serving(context=40_000) as server:
        run = ("benchmark", "run", "-m", server.url, "-p", "set.jsonl", "--python", machine.python, "-o", "r.json")
        run += ("--agent-program", "ask.toml")
        assert "the context has only 40,000 tokens" in machine.run(halo, *run, "--prompt-revision", "3").err
        assert machine.run(halo, *run, "--samples", "2").status == 0
        assert [line["episode"]["task"] for line in verdicts(halo)] == ["The area of a rectangle is wrong."] * 2
        assert machine.run(halo, *run, "--fresh").status == 0
    assert "changing the source code" in server.asked[-1].body["messages"][-1]["content"]


def test_a_server_judges_instances(halo: CommandLine, machine: Machine) -> None:
    halo.write("set.jsonl", machine.shapes.record())
    halo.write("preds.jsonl", prediction(machine.shapes.patch({SOURCE: FIXED})), prediction("x"))
    with judge_server("--python", machine.python, env=machine.env) as (address, _):
        env = {"HALO_FORGE_REPOS": str(halo.directory), "XDG_CACHE_HOME": os.environ["XDG_CACHE_HOME"]}
        answer = machine.score(halo, "--cluster", address, **env)  # only the server has a clone
    assert answer.status == 0, answer.err
    assert [line["outcome"] for line in verdicts(halo)] == ["accepted", "bad_edit"]


@pytest.mark.parametrize("row", THREE_ROWS)
def test_verdicts_are_the_same_in_a_container(row: str) -> None:
    program = f"""
import json, pathlib, sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from support.judge.environments import add_pytest, make_environment
from support.problems.instances import *
shapes = Shapes.make(pathlib.Path("/tmp/clones"))
add_pytest(make_environment(pathlib.Path("/tmp/python")))
json.dump([shapes.record()], open("set.jsonl", "w"))
patches = shapes.patch({{SOURCE: FIXED}}), shapes.patch({{"conftest.py": FORGING_CONFTEST}})
json.dump([prediction(patch) for patch in patches], open("preds.jsonl", "w"))
"""
    score = f"HALO_FORGE_REPOS=/tmp/clones {HALO_FORGE} {' '.join(SCORE)} --python /tmp/python >&2"
    done = run(row, "sh", "-ec", f'cd /tmp; "$0" -c "$1"; {score}; cat r.json', HALO_FORGE.with_name("python"), program)
    assert done.returncode == 0, done.stderr
    result = json.loads(done.stdout)
    assert (result["run"]["sandbox"]["tier"], result["outcomes"]) == ("confined", {"accepted": 1, "wrong_answer": 1})


def test_a_full_disk_is_one_line(halo: CommandLine, machine: Machine) -> None:
    if os.geteuid() != 0:
        pytest.skip("mounting a small disk takes root")
    halo.write("set.jsonl", machine.shapes.record(environment=ENVIRONMENT))
    halo.write("preds.jsonl", prediction(""))
    (small := halo.directory / "small").mkdir()
    env = f"HALO_FORGE_REPOS={machine.shapes.clones} XDG_CACHE_HOME={small}"
    score = f"{env} {HALO_FORGE} {' '.join(SCORE)}"
    on_small_disk = f"unshare --mount sh -c 'mount -t tmpfs -o size=8k tmpfs {small} && {{}}'"
    before = halo.shell(on_small_disk.format(score))
    assert before.status == 2
    assert "has room for 0.0 GB; make room" in before.complaint
    meanwhile = halo.shell(on_small_disk.format(f"{score} --python {machine.python}"))
    assert meanwhile.status == 3
    assert f"not judged, 1: {small}/halo-forge/swe-bench: No space left on device; make room" in meanwhile.err


def kill_when(process: subprocess.Popen[str], has_happened: Callable[[], bool]) -> None:
    while not has_happened():
        assert process.poll() is None, process.communicate()[1]
        time.sleep(0.02)
    process.send_signal(signal.SIGKILL)
    process.communicate()


def test_an_environment_is_built_once_despite_kills_and_a_second_run(halo: CommandLine, machine: Machine) -> None:
    try:
        httpx2.head("https://conda.anaconda.org/conda-forge/noarch/repodata.json", timeout=10)
    except httpx2.HTTPError:
        pytest.skip("conda-forge can't be reached")
    shapes, cache = machine.shapes, halo.directory / "cache/halo-forge/swe-bench"
    env = {**machine.env, "XDG_CACHE_HOME": str(halo.directory / "cache")}
    patches = [shapes.patch({SOURCE: FIXED + "\n" * number}) for number in range(4)]
    patches += [shapes.patch({SOURCE: FIXED, "setup.py": "raise SystemExit\n"}), shapes.patch({"notes.txt": ""})]
    needs_six = {
        SOURCE: f"import six\n{FIXED}",
        "setup.cfg": "[metadata]\nname=shapes\n[options]\ninstall_requires=six\n",
    }
    halo.write("set.jsonl", shapes.record(environment=ENVIRONMENT, patch=shapes.patch(needs_six)))
    halo.write("preds.jsonl", *map(prediction, patches))
    samples = halo.directory / "r.samples.jsonl"

    kill_when(halo.start(*SCORE, env=env), lambda: any(cache.glob("environment-*/bin/python")))
    assert not any(cache.glob("environment-*/.size"))
    other = halo.start("data", "prepare", "set.jsonl", env=env)
    kill_when(halo.start(*SCORE, "--workers", "1", env=env), lambda: samples.exists() and samples.stat().st_size > 0)
    assert other.communicate()[0] == "acme__shapes-1: ready\n"
    assert len(verdicts(halo)) < len(patches)
    answer = machine.run(halo, *SCORE, **env)
    assert answer.status == 0, answer.err
    assert "building" not in answer.err
    assert "setting up" not in answer.err
    assert [line["outcome"] for line in verdicts(halo)] == ["accepted"] * 5 + ["wrong_answer"]
    assert "python 3.9.20, 6 pins, build 1" in halo.json("r.json")["run"]["tools"].values()
    assert len(list(cache.glob("environment-*"))) == len(list(cache.glob("instance-*"))) == 1

    assert "clones, environments and checked instances; limit 30 GB" in machine.run(halo, "cache", **env).out
    assert machine.run(halo, "cache", "--clear", "swe-bench", **env).status == 0
    assert not any(cache.iterdir())
    shutil.rmtree(cache.parent)
