"""What breaks around a run: full disks, missing directories, closed streams, a sandbox that fails.

Every time there is one clear line or a judge error, nothing that was done is lost, and no sample is blamed.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import HALO_FORGE, Answer, CommandLine
from e2e.scoring import SCORE, WRONG_EVERY, expected, outcomes, ready, sample
from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.bubblewrap import find_bwrap
from support.patience import LONG_S
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

__all__ = ["ready"]  # fixtures


def run(ready: CommandLine, *words: str, **given: Any) -> Answer:
    """Any command in the directory of `ready`."""
    done = subprocess.run(
        words, cwd=ready.directory, env=ready.environment(None), capture_output=True, text=True, timeout=120,
        check=False, **given,
    )  # fmt: skip
    return Answer(done.returncode, done.stdout, done.stderr)


# Disks


@pytest.fixture
def small_disk(ready: CommandLine) -> Iterator[Path]:
    """A file system of 64 kB."""
    place = ready.directory / "small"
    place.mkdir()
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "none", place], capture_output=True).returncode:
        pytest.skip("only root may mount a small file system")
    try:
        yield place
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


@pytest.mark.extended
def test_a_full_disk(ready: CommandLine, small_disk: Path) -> None:
    ready.write("samples.jsonl", *(sample(number, padding=4000) for number in range(30)))
    command = (*SCORE, "small/x.json")
    answer = ready(*command)
    assert answer.status == 2
    assert "No space left" in answer.complaint
    assert "make room" in answer.complaint
    kept = (small_disk / "x.samples.jsonl").read_bytes()
    judged = outcomes(ready, "small/x.samples.jsonl")
    assert 5 < len(judged) < 30
    assert judged.items() <= expected(30).items()
    assert ready(*command).status == 2  # still full: nothing gets worse
    assert (small_disk / "x.samples.jsonl").read_bytes() == kept
    subprocess.run(["mount", "-o", "remount,size=8m", small_disk], check=True)
    answer = ready(*command)
    assert answer.status == 0, answer.err
    assert (small_disk / "x.samples.jsonl").read_bytes().startswith(kept)
    assert outcomes(ready, "small/x.samples.jsonl") == expected(30)
    assert ready.json("small/x.json")["samples"] == {"total": 30, "compiled": 30, "passed": 20, "repeats": 0, "cut": 0}


def test_a_full_disk_while_a_model_generates(ready: CommandLine, small_disk: Path) -> None:
    ready.write("answers.jsonl", *({"problem_id": "one", "text": sample(n, 4000)["solution"]} for n in range(30)))
    model = ("benchmark", "run", "--model", "scripted:answers.jsonl", "--samples", "30")
    command = (*model, "--prompts", "problems.jsonl", "--k", "1", "--output", "small/x.json")
    answer = ready(*command)
    assert answer.status == 2
    assert "No space left" in answer.complaint
    subprocess.run(["mount", "-o", "remount,size=8m", small_disk], check=True)
    answer = ready(*command)
    assert answer.status == 0, answer.err
    assert outcomes(ready, "small/x.samples.jsonl") == expected(30)
    assert not (small_disk / "x.generated.jsonl").exists()


def test_a_file_that_may_not_grow(ready: CommandLine) -> None:
    """As a full disk, for who may not mount one."""
    ready.write("samples.jsonl", *(sample(number, padding=60_000) for number in range(30)))
    command = (HALO_FORGE, *SCORE, "x.json")
    # The limit also holds for the memory file that takes halo-forge's own modules into the sandbox.
    answer = run(ready, "prlimit", "--fsize=1050000", "--", *map(str, command))
    assert answer.status == 2
    assert "File too large" in answer.complaint
    kept = outcomes(ready, "x.samples.jsonl")
    assert 5 < len(kept) < 30
    answer = run(ready, *map(str, command))
    assert answer.status == 0, answer.err
    assert outcomes(ready, "x.samples.jsonl") == expected(30)


@pytest.mark.parametrize(
    "words", [(*SCORE, "x.json"), (*SCORE, "x.json", "--json"), ("data", "list"), ("--version",), ("--help",)]
)
def test_a_full_standard_output(ready: CommandLine, words: tuple[str, ...]) -> None:
    with open("/dev/full", "w") as full:
        done = subprocess.run(
            [HALO_FORGE, *words], cwd=ready.directory, env=ready.environment(None), stdout=full,
            stderr=subprocess.PIPE, text=True, timeout=120, check=False,
        )  # fmt: skip
    answer = Answer(done.returncode, "", done.stderr)
    assert answer.status == 2
    assert "No space left" in answer.complaint
    assert "Exception ignored" not in answer.err
    if "x.json" in words:
        assert ready.json("x.json")["samples"]["passed"] == 8
        assert outcomes(ready, "x.samples.jsonl") == expected(12)


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_a_closed_stream(ready: CommandLine, closed: str) -> None:
    """Its number must not become a pipe's, which would get what is printed."""
    answer = run(ready, "/bin/sh", "-c", f'exec "$@" {closed}', "sh", str(HALO_FORGE), *SCORE, "x.json")
    assert answer.status == 0, answer.err
    assert outcomes(ready, "x.samples.jsonl") == expected(12)


# Directories


def without(place: str | None, *binds: str) -> list[str]:
    """A command that runs another one on a machine without a directory at `place`."""
    require_sandbox(Tier.STRICT)
    words = [str(find_bwrap()), "--die-with-parent", "--dev-bind", "/dev", "/dev"]
    words += ["--cap-add", "ALL"] if os.geteuid() == 0 else []  # what a sandbox of root's needs to be set up inside
    for top in map(Path, sorted(os.listdir("/"))):
        path = "/" / top
        if path.is_symlink():
            words += ["--symlink", os.readlink(path), str(path)]
        elif path.is_dir() and str(path) not in ("/dev", "/proc", place):
            words += ["--bind", str(path), str(path)]
    words += ["--proc", "/proc", *binds]
    if subprocess.run([*words, "true"], capture_output=True).returncode:
        pytest.skip("a machine that lacks a directory can't be made here")
    return words


@pytest.fixture
def elsewhere(ready: CommandLine) -> Iterator[CommandLine]:
    """The same files in a directory that is not below /tmp."""
    place = Path.home() / f".hf_faults-{os.getpid()}"
    try:
        place.mkdir()
    except OSError:
        pytest.skip(f"no directory can be made in {Path.home()}")
    try:
        for name in ("problems.jsonl", "samples.jsonl"):
            (place / name).write_bytes((ready.directory / name).read_bytes())
        yield CommandLine(place)
    finally:
        for path in place.iterdir():
            path.unlink()
        place.rmdir()


@pytest.mark.skipif(HALO_FORGE.is_relative_to("/tmp"), reason="halo-forge itself is below /tmp")
def test_a_machine_without_tmp(elsewhere: CommandLine) -> None:
    answer = run(elsewhere, *without("/tmp"), str(HALO_FORGE), *SCORE, "x.json", "--sandbox", "strict")
    assert answer.status == 2
    assert "mkdir -m 1777 /tmp" in answer.complaint


def test_a_tmp_that_is_read_only(elsewhere: CommandLine) -> None:
    words = without(None, "--ro-bind", "/tmp", "/tmp")
    answer = run(elsewhere, *words, str(HALO_FORGE), *SCORE, "x.json")
    assert answer.status == 0, answer.err
    assert outcomes(elsewhere, "x.samples.jsonl") == expected(12)


@pytest.mark.parametrize("option", [(), ("--unsafe",)])
def test_tmpdir_leads_nowhere(ready: CommandLine, option: tuple[str, ...]) -> None:
    answer = ready(*SCORE, "x.json", *option, env={"TMPDIR": "/nowhere/at/all"})
    assert answer.status == 0, answer.err
    assert outcomes(ready, "x.samples.jsonl") == expected(12)


def test_no_place_for_temporary_files_without_a_sandbox(elsewhere: CommandLine) -> None:
    everything = [
        word for top in ("/tmp", "/var", "/usr", str(elsewhere.directory)) for word in ("--ro-bind", top, top)
    ]
    words = without(None, *everything)
    answer = run(elsewhere, *words, str(HALO_FORGE), *SCORE, "/dev/shm/hf_faults/x.json", "--unsafe")
    assert answer.status == 2
    assert "temporary directory" in answer.complaint


# The sandbox


def breakable(ready: CommandLine, then: str) -> dict[str, str]:
    """A bwrap that does `then` for as long as there is a file ``broken``, and works else."""
    script = ready.directory / "bwrap"
    script.write_text(f'#!/bin/sh\nif [ -e {ready.directory}/broken ]; then\n  {then}\nfi\nexec {find_bwrap()} "$@"\n')
    script.chmod(0o755)
    return {"HALO_FORGE_BWRAP": str(script)}


@pytest.mark.parametrize(
    "then",
    [
        "exit 1",
        "exit 0",
        "echo 'bwrap: No permissions to create new namespace' >&2; exit 1",
        "kill -KILL $$",
        "exec /nowhere/bwrap",
    ],
    ids=["fails", "does-nothing", "complains", "is-killed", "is-gone"],
)
def test_a_sandbox_that_breaks_in_the_middle(ready: CommandLine, then: str) -> None:
    ready.write("problems.jsonl", {"id": "one", "prompt": "p", "language": "bash", "expected_output": "1\n"})
    texts = (f"sleep 0.3; echo {'2' if n % WRONG_EVERY == 0 else '1'} # {n}" for n in range(12))
    ready.write("samples.jsonl", *({"task_id": "one", "solution": text} for text in texts))
    env = breakable(ready, then)
    command = (*SCORE, "x.json", "--workers", "1")
    process = ready.start(*command, env=env)
    kept = ready.directory / "x.samples.jsonl"
    while not kept.exists() or len(kept.read_text().splitlines()) < 4:
        assert process.poll() is None, process.communicate()
        time.sleep(0.01)
    (ready.directory / "broken").touch()
    for pid in bwraps_of(process.pid):  # those that were kept ready would go on
        with contextlib.suppress(OSError):
            os.kill(pid, 9)
    _, said = process.communicate()
    assert process.returncode == 3, said
    assert "could not be judged" in said
    assert "Traceback" not in said
    found = outcomes(ready, "x.samples.jsonl")
    assert len(found) == 12
    judged = {index: outcome for index, outcome in found.items() if outcome != "judge_error"}
    assert 2 < len(judged) < 12
    assert judged.items() <= expected(12).items()
    assert ready.json("x.json")["unscored"] == 12 - len(judged)
    assert ready.json("x.json")["samples"]["total"] == len(judged)
    (ready.directory / "broken").unlink()
    answer = ready(*command, env=env)
    assert answer.status == 0, answer.err
    assert outcomes(ready, "x.samples.jsonl") == expected(12)


@pytest.mark.extended
def test_a_sandbox_whose_processes_are_killed(ready: CommandLine) -> None:
    """All of them at some moment, the one that is process 1 inside among them: never the samples' failure."""
    ready.write(
        "samples.jsonl",
        *({"task_id": "one", "solution": f"import time; time.sleep(0.3); print(1)  # {n}"} for n in range(40)),
    )
    process = ready.start(*SCORE, "x.json")
    while not (ready.directory / "x.samples.jsonl").exists():  # everything was tried and found to work
        assert process.poll() is None, process.communicate()
        time.sleep(0.01)
    killed = 0
    while process.poll() is None:
        for pid in bwraps_of(process.pid):
            time.sleep(0.05)
            with contextlib.suppress(OSError):
                os.kill(pid, 9)
                killed += 1
        time.sleep(0.15)
    process.communicate()
    assert killed > 0
    assert process.returncode == 3
    assert set(outcomes(ready, "x.samples.jsonl").values()) <= {"judge_error", "accepted"}
    assert len(ready.lines("x.samples.jsonl")) == 40


ENDLESS = {
    "compiling": "template<int N> struct T { using A = typename T<N + 1>::A; using B = typename T<N + 2>::A; };\n"
    "template<> struct T<800> { using A = int; }; template<> struct T<801> { using A = int; };\n"
    "constexpr unsigned long f(unsigned long n) { unsigned long x = 0; while (n--) x += n * n; return x; }\n"
    "int main() { constexpr auto x = f(1000000000); return x; }",
    "running": "#include <unistd.h>\nint main() { if (!fork()) { setsid(); if (!fork()) pause(); } for (;;); }",
}


@pytest.mark.parametrize("option", [(), ("--unsafe",)], ids=["sandbox", "unsafe"])
@pytest.mark.parametrize("phase", ENDLESS)
def test_nothing_survives_a_run_that_is_killed(ready: CommandLine, phase: str, option: tuple[str, ...]) -> None:
    ready.write("problems.jsonl", {"id": "one", "prompt": "p", "language": "cpp", "expected_output": "1\n"})
    texts = (f"{ENDLESS[phase]}\n// {n}" for n in range(12))
    ready.write("samples.jsonl", *({"task_id": "one", "solution": text} for text in texts))
    workers = str(2 * len(os.sched_getaffinity(0)))
    process = ready.start(*SCORE, "x.json", "--workers", workers, "--compile-flags", "-fconstexpr-ops-limit=9000000000 "
                          "-fconstexpr-loop-limit=2000000000", *option)  # fmt: skip
    wanted = "cc1plus" if phase == "compiling" else "program"
    below: list[int] = []
    while sum(name(pid) == wanted for pid in below) < 4:
        assert process.poll() is None, process.communicate()
        below = proc.tree(process.pid)
        time.sleep(0.02)
    started = {pid: found.started for pid in below if (found := proc.stat(pid)) is not None}
    process.kill()
    process.communicate()
    end = time.monotonic() + LONG_S
    while True:
        left = [pid for pid, at in started.items() if (found := proc.stat(pid)) is not None and found.started == at]
        left = [pid for pid in left if not is_zombie(pid)]  # of whoever adopted it
        if not left:
            break
        assert time.monotonic() < end, [name(pid) for pid in left]
        time.sleep(0.02)


def is_zombie(pid: int) -> bool:
    found = proc.stat(pid)
    return found is None or found.state == "Z"


def bwraps_of(ancestor: int) -> list[int]:
    """The outer bwrap of one job below a process, or the one that is process 1 inside; in turns."""
    newest_first = reversed(proc.tree(ancestor))  # the oldest may be idle or dead, and killing it would test nothing
    outer = [pid for pid in newest_first if name(pid) == "bwrap" and name(parent(pid)) != "bwrap"]
    inner = [pid for one in outer for pid in proc.children(one)]
    return (outer if time.monotonic() % 1 < 0.5 else inner)[:1]


def name(pid: int) -> str:
    with contextlib.suppress(OSError):
        return Path(f"/proc/{pid}/comm").read_text().strip()
    return ""


def parent(pid: int) -> int:
    with contextlib.suppress(OSError):
        return int(Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].split()[1])
    return 0
