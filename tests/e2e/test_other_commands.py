"""The small commands, and what holds for all of them."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from importlib.metadata import requires
from pathlib import Path

import pytest

from e2e.conftest import HALO_FORGE, CommandLine
from halo_forge import __version__
from halo_forge.cli.commands.benchmark import FIRST_RUN

pytestmark = pytest.mark.nightly

HEAVY = ("aiohttp", "httpx2", "jinja2", "numpy", "psutil", "scipy", "torch", "transformers", "xllamacpp")


def test_version(halo: CommandLine) -> None:
    assert halo("--version").out == f"halo-forge {__version__}\n"


@pytest.mark.parametrize(
    "words",
    [
        (), ("benchmark",), ("benchmark", "run"), ("benchmark", "score"), ("benchmark", "full"),
        ("benchmark", "compare"), ("benchmark", "report"), ("raft", "train"), ("sft", "train"), ("data",),
        ("data", "check"), ("models",), ("verifiers",), ("doctor",),
    ],
)  # fmt: skip
def test_help(halo: CommandLine, words: tuple[str, ...]) -> None:
    answer = halo(*words, "--help", env={"COLUMNS": "80"})
    assert answer.status == 0
    assert "Usage" in answer.out
    assert max(map(len, answer.out.splitlines())) <= 80


@pytest.mark.parametrize("words", [("data", "list"), ("verifiers", "list")])
def test_a_reader_who_had_enough_is_no_fault(halo: CommandLine, words: tuple[str, ...]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    done = subprocess.run(
        [HALO_FORGE, *words],
        stdout=writing,
        stderr=subprocess.PIPE,
        env=halo.environment(None),
        timeout=120,
        check=False,
    )
    os.close(writing)
    assert (done.returncode, done.stderr) == (0, b"")


@pytest.mark.parametrize(("verb", "option"), [("run", "--samples"), ("full", "--train-prompts")])
def test_help_imports_nothing_heavy(verb: str, option: str) -> None:
    code = (
        "import sys, halo_forge.cli.main as m\n"
        f"sys.argv[1:] = ['benchmark', {verb!r}, '--help']\n"
        "try: m.main()\n"
        "except SystemExit: pass\n"
        f"print('HEAVY', [name for name in {HEAVY!r} if name in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert option in done.stdout
    assert "HEAVY []" in done.stdout


def test_the_base_install_has_no_torch() -> None:
    base = [line for line in requires("halo-forge") or () if "extra ==" not in line]
    assert base
    assert not [line for line in base if re.match(r"(torch|transformers|vllm|trl)\b", line)]


@pytest.mark.quick
def test_data_list_and_show(halo: CommandLine) -> None:
    listed = halo("data", "list")
    assert re.findall(r"^(demo\S*) ", listed.out, re.MULTILINE) == ["demo", "demo-train", "demo-train-v2"]
    assert "humaneval" in listed.out
    assert "composed" in listed.out
    shown = halo("data", "show", "demo")
    assert "demo/01-fizzbuzz" in shown.out
    one = halo("data", "show", "demo", "demo/01-fizzbuzz")
    assert "FizzBuzz" in one.out
    assert "reference solution" in one.out
    missing = halo("data", "show", "demo", "demo/99")
    assert missing.status == 2
    assert "demo/99" in missing.complaint


def test_every_demo_problem_can_be_solved(halo: CommandLine) -> None:
    answer = halo("data", "check", "demo")
    assert answer.status == 0, answer.out
    assert "16 of 16 reference solutions pass" in answer.out


def test_every_humaneval_problem_can_be_solved(halo: CommandLine) -> None:
    answer = halo("data", "check", "humaneval")
    assert answer.status == 0, answer.out
    assert "164 of 164 reference solutions pass" in answer.out


def test_every_composed_problem_can_be_solved(halo: CommandLine) -> None:
    answer = halo("data", "check", "composed")
    assert answer.status == 0, answer.out
    assert "200 of 200 reference solutions pass" in answer.out


def test_data_check_says_which_solution_is_wrong(halo: CommandLine) -> None:
    halo.write(
        "own.jsonl",
        {"id": "good", "prompt": "Print 1.", "language": "python", "expected_output": "1", "solution": "print(1)"},
        {"id": "bad", "prompt": "Print 2.", "language": "python", "expected_output": "2", "solution": "print(3)"},
    )
    answer = halo("data", "check", "own.jsonl")
    assert answer.status == 1
    assert "bad: wrong_answer" in answer.out
    assert "1 of 2 reference solutions pass" in answer.out


def test_doctor(halo: CommandLine) -> None:
    answer = halo("doctor")
    assert answer.status == 0, answer.out
    for words in ("strict", r"cpp +yes .*gcc \d", r"python +yes +python \d", "llamacpp +yes", "smollm2-135m +yes"):
        assert re.search(words, answer.out)
    labels = re.findall(r"(?m)^(engine llamacpp|python|cpp|rust|go|java) ", answer.out)
    assert labels == ["engine llamacpp", "python", "cpp", "rust", "go", "java"]  # a first run's needs wait for no cache
    assert answer.out.endswith(f"To start:\n{FIRST_RUN}")
    assert ("apt install bubblewrap" in answer.out) != Path("/usr/bin/bwrap").exists()


@pytest.mark.parametrize("words", [("doctor",), ("verifiers", "list")])
def test_a_second_check_says_what_it_has_not_tested_again(halo: CommandLine, words: tuple[str, ...]) -> None:
    (tools := halo.directory / "tools").mkdir()
    (tools / "bash").symlink_to("/bin/bash")
    env = {"PATH": str(tools), "XDG_CACHE_HOME": str(halo.directory / "cache")}
    note = "cache --clear self-tests"

    first, second = halo(*words, env=env), halo(*words, env=env)
    assert note not in first.out
    assert note in second.out
    assert re.search(r"bash +yes +(GNU )?bash", second.out)

    assert halo(*note.split(), env=env).status == 0
    assert note not in halo(*words, env=env).out


def test_doctor_ends_with_what_to_install(halo: CommandLine) -> None:
    answer = halo("doctor", env={"PATH": "/nowhere", "COLUMNS": "80"})
    assert re.search(r"^go +no *$", answer.out, re.MULTILINE)
    # A command stays on one line, so that it can be copied, and the path of Python may have any length.
    assert max(len(line) for line in answer.out.splitlines() if " -m pip install " not in line) <= 80
    advice = answer.out.index("  go is not installed; install it (apt install golang-go)")
    assert advice > answer.out.index("For more languages and engines:")


def test_doctor_promises_no_first_run_without_its_engine(halo: CommandLine) -> None:
    (halo.directory / "xllamacpp.py").write_text("raise ImportError('broken')")
    answer = halo("doctor", env={"PATH": "/nowhere", "PYTHONPATH": str(halo.directory)})
    assert "\nA first run needs: engine llamacpp.\n" in answer.out


def test_doctor_where_no_sandbox_works(halo: CommandLine) -> None:
    answer = halo("doctor", env={"HALO_FORGE_BWRAP": "/nowhere/bwrap"})
    assert answer.status == 1
    assert "--unsafe" in answer.out


def test_verifiers_list(halo: CommandLine) -> None:
    answer = halo("verifiers", "list")
    assert answer.status == 0
    for word in ("gcc", "python", "auto", "rustc", "java", "mono", "cpp: gcc"):
        assert word in answer.out


def test_verifiers_list_says_what_to_install(halo: CommandLine) -> None:
    answer = halo("verifiers", "list", env={"PATH": "/nowhere"})
    assert answer.status == 0
    words = " ".join(answer.out.split())
    for package in ("g++", "golang-go", "mono-mcs"):
        assert f"apt install {package})" in words
    assert "npm install -g typescript" in words


@pytest.mark.skipif(shutil.which("x86_64-w64-mingw32-g++") is None, reason="not installed: x86_64-w64-mingw32-g++")
def test_a_compiler_for_another_system_says_that_no_test_is_run(halo: CommandLine) -> None:
    halo.write("problems.jsonl", {"id": "one", "prompt": "p", "expected_output": "1"})
    halo.write(
        "samples.jsonl", {"task_id": "one", "solution": "int main() {}"}, {"task_id": "one", "solution": "int main() {"}
    )
    command = ("benchmark", "score", "samples.jsonl", "--prompts", "problems.jsonl", "-o", "r.json")
    answer = halo(*command, "--verifier", "mingw")
    assert answer.status == 0, answer.err
    assert "no test is run" in answer.err
    result = halo.json("r.json")
    assert result["judged_by"] == "compile"
    assert result["outcomes"] == {"accepted": 1, "compile_error": 1}


def test_without_a_sandbox_on_request(halo: CommandLine) -> None:
    halo.write("problems.jsonl", {"id": "one", "prompt": "p", "language": "python", "expected_output": "1"})
    halo.write("samples.jsonl", {"task_id": "one", "solution": "print(1)"})
    answer = halo("benchmark", "score", "samples.jsonl", "--prompts", "problems.jsonl", "--unsafe", "-o", "r.json")
    assert answer.status == 0, answer.err
    result = halo.json("r.json")
    assert result["passed"] == 1
    assert result["run"]["sandbox"]["tier"] == "unsafe"
    assert "NO SANDBOX" in answer.out


@pytest.mark.parametrize("signal", ["SIGINT", "SIGTERM"])
@pytest.mark.parametrize("module", ["typer", "rich.console", "halo_forge.problems.base"])
def test_stopped_while_it_imports(module: str, signal: str) -> None:
    """Libraries in the middle of their imports would print a traceback for a `KeyboardInterrupt`."""
    code = f"""
import os, signal, sys
from halo_forge.cli.main import main

class Stop:
    def find_spec(self, name, path, target=None):
        if name == {module!r}:
            os.kill(os.getpid(), signal.{signal})

sys.meta_path.insert(0, Stop())
sys.argv[1:] = ["data", "list"]
main()
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False, timeout=120)
    assert (done.returncode, done.stderr) == (130, "")


def test_data_check_shows_what_the_model_gets_and_proves_only_working_tests(halo: CommandLine) -> None:
    task = {"language": "python", "prompt": "Return 1.", "tests": "assert one() == 1", "hint": "?"}
    broken = {"id": "c", "tests": "from shop import one\nassert one() == 1"}
    halo.write("p.jsonl", task | {"id": "a", "solution": "def one(): return 1"}, task | {"id": "b"}, task | broken)

    answer = halo("data", "check", "p.jsonl")
    assert answer.status == 3
    for text in ("must define `one`", "unread keys: 'hint'", "proved: in 1 problem", "not proved: 2 problems (b, c)"):
        assert text in answer.out
