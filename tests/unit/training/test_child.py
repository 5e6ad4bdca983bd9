"""The processes of trainings, with real ones: how they end, what they say, and that none outlives its parent."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import Cancelled
from halo_forge.training import child
from halo_forge.training.checkpoints import Checkpoint, Checkpoints
from halo_forge.training.job import ADAPTER, FIGURES, FINAL_MODEL, Job, TrainSettings
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import CyclePaths
from halo_forge.types.events import ignore
from support.patience import SOON_S

pytestmark = pytest.mark.extended

EXAMPLE = '{"prompt": [1], "answer": [2]}\n'


@pytest.fixture(autouse=True)
def modules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Where `module` puts modules for ``python -m``."""
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([str(tmp_path), os.environ.get("PYTHONPATH", "")]))


def module(tmp_path: Path, code: str) -> str:
    (tmp_path / "phase_for_test.py").write_text(f"import os, signal, sys, time\n{code}\n")
    return "phase_for_test"


def wait_for(path: Path) -> str:
    """What is in a file, once there is something."""
    end = time.monotonic() + SOON_S
    while time.monotonic() < end:
        if path.exists() and (text := path.read_text()):
            return text
        time.sleep(0.02)
    raise AssertionError(f"{path.name} did not come")


def assert_ends(pid: int) -> None:
    end = time.monotonic() + SOON_S
    while time.monotonic() < end:
        try:
            if Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z":
                return
        except (FileNotFoundError, ProcessLookupError):  # it was gone before, or by the time of reading
            return
        time.sleep(0.02)
    raise AssertionError(f"process {pid} goes on")


@pytest.mark.parametrize("status", [0, 3, 130])
def test_the_exit_status(tmp_path: Path, status: int) -> None:
    name = module(tmp_path, "sys.exit(int(sys.argv[1]))")
    assert child.listen([name, str(status)], threading.Event(), print, 2) == status


@pytest.mark.parametrize("variable", ["LOCAL_RANK", "WORLD_SIZE", "PMI_SIZE"])
def test_a_process_is_no_rank_of_its_parents_job(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    monkeypatch.setenv(variable, "2")
    name = module(tmp_path, "sys.exit(sys.argv[1] in os.environ)")
    assert child.listen([name, variable], threading.Event(), print, 2) == 0


def test_a_process_that_was_killed(tmp_path: Path) -> None:
    name = module(tmp_path, "os.kill(os.getpid(), signal.SIGKILL)")
    assert child.listen([name], threading.Event(), print, 2) == -signal.SIGKILL


def test_a_worker_that_outlives_the_process_is_not_waited_for(tmp_path: Path) -> None:
    name = module(tmp_path, "if os.fork(): os.kill(os.getpid(), signal.SIGKILL)\ntime.sleep(10)\nprint('alive')")
    heard: list[str] = []
    assert child.listen([name], threading.Event(), heard.append, 2) == -signal.SIGKILL
    assert heard == []


def test_a_library_may_print_any_bytes(tmp_path: Path) -> None:
    heard: list[str] = []
    child.listen([module(tmp_path, r"os.write(1, b'a\xff')")], threading.Event(), heard.append, 2)
    assert heard == ["a\ufffd"]


def test_lines_are_heard_in_order_and_the_rest_is_logged(tmp_path: Path) -> None:
    name = module(tmp_path, "print('one'); print('wrong', file=sys.stderr); print('zwei ü'); print('no end', end='')")
    heard: list[str] = []
    with (tmp_path / "log").open("w+b") as log:
        assert child.listen([name], threading.Event(), heard.append, log.fileno()) == 0
    assert heard == ["one\n", "zwei ü\n", "no end"]
    assert (tmp_path / "log").read_text() == "wrong\n"


def test_lines_are_heard_as_they_come(tmp_path: Path) -> None:
    """The process goes on only after the first line was heard."""
    ready = tmp_path / "ready"
    name = module(
        tmp_path, f"print('one', flush=True)\nwhile not os.path.exists({str(ready)!r}): time.sleep(0.01)\nprint('two')"
    )
    assert child.listen([name], threading.Event(), lambda line: ready.touch(), 2) == 0


def test_what_a_listener_raises_ends_the_process(tmp_path: Path) -> None:
    name = module(tmp_path, f"open({str(tmp_path / 'pid')!r}, 'w').write(str(os.getpid())); print(1, flush=True)\n"
                            "time.sleep(100)")  # fmt: skip

    def hear(line: str) -> None:
        raise KeyError(line)

    with pytest.raises(KeyError):
        child.listen([name], threading.Event(), hear, 2)
    assert_ends(int((tmp_path / "pid").read_text()))


def test_a_cancelled_training_ends_at_once(tmp_path: Path) -> None:
    """With what it started: a training cannot be gone on with."""
    code = "import subprocess\nchild = subprocess.Popen(['sleep', '100'])\nprint(child.pid, flush=True)\n"
    name = module(tmp_path, code + "signal.signal(signal.SIGINT, signal.SIG_IGN)\nwhile True: time.sleep(1)")
    cancel, heard = threading.Event(), list[str]()

    def hear(line: str) -> None:
        heard.append(line)
        cancel.set()

    started = time.monotonic()
    with pytest.raises(Cancelled):
        child.listen([name], cancel, hear, 2)
    assert time.monotonic() - started < SOON_S
    assert_ends(int(heard[0]))


PARENT = """
import sys, threading
from halo_forge.training import child
child.listen(sys.argv[1:], threading.Event(), print, 2)
"""


def test_who_starts_a_process_takes_it_along(tmp_path: Path) -> None:
    """A kill leaves nobody who would hold the run's lock."""
    pid = tmp_path / "pid"
    name = module(tmp_path, "open(sys.argv[1], 'w').write(str(os.getpid()))\ntime.sleep(100)")
    with subprocess.Popen([sys.executable, "-c", PARENT, name, str(pid)]) as parent:
        number = int(wait_for(pid))
        parent.kill()
    assert_ends(number)


def test_a_terminals_interrupt_is_for_the_parent(tmp_path: Path) -> None:
    """The process is in another process group, so that Ctrl-C does not come twice."""
    name = module(tmp_path, "print(os.getpgrp() != os.getpgid(os.getppid()))")
    heard: list[str] = []
    child.listen([name], threading.Event(), heard.append, 2)
    assert heard == ["True\n"]


@pytest.mark.parametrize("name", ["optimizer.pt", "halo-forge.json"])
def test_a_checkpoint_with_a_damaged_file_of_the_right_size_is_not_resumed(tmp_path: Path, name: str) -> None:
    (tmp_path / "examples.jsonl").write_text(EXAMPLE)
    (tmp_path / "model.safetensors").touch()
    checkpoints = Checkpoints(Job(tmp_path, tmp_path / "examples.jsonl", tmp_path, TrainSettings()))
    checkpoint = Checkpoint(checkpoints.folder / "checkpoint-5", (), None, 1.0)
    checkpoint.directory.mkdir(parents=True)
    (checkpoint.directory / "optimizer.pt").write_text("state")
    checkpoints.commit(checkpoint)
    assert checkpoints.latest() == checkpoint

    damaged = checkpoint.directory / name
    damaged.write_bytes(bytes(damaged.stat().st_size))
    assert checkpoints.latest() is None


@pytest.mark.parametrize("change", ["moved", "recorded by its path", "model.safetensors", "config.json"])
def test_a_checkpoint_is_for_the_same_model_wherever_it_is(tmp_path: Path, change: str) -> None:
    job = Job(tmp_path / "base", tmp_path / "examples.jsonl", tmp_path, TrainSettings())
    job.examples.write_text(EXAMPLE)
    job.base.mkdir()
    (job.base / "model.safetensors").touch()
    checkpoints = Checkpoints(job)
    if change == "recorded by its path":
        checkpoints._identity["base"] = str(job.base)
    (checkpoints.folder / "checkpoint-5").mkdir(parents=True)
    checkpoints.commit(Checkpoint(checkpoints.folder / "checkpoint-5", (), None, 1.0))

    if change == "moved":
        job = replace(job, base=job.base.rename(tmp_path / "moved"))
    if is_edited := "." in change:
        (job.base / change).write_text("{}")
    assert (Checkpoints(job).latest() is None) == is_edited


def test_a_checkpoint_of_two_ranks_of_version_1_4_keeps_its_order_of_examples(tmp_path: Path) -> None:
    job = Job(tmp_path, tmp_path / "examples.jsonl", tmp_path, TrainSettings())
    job.examples.write_text(EXAMPLE)
    (tmp_path / "model.safetensors").touch()
    earlier = Checkpoints(job)
    earlier._identity["processes"] = 2
    (earlier.folder / "checkpoint-5").mkdir(parents=True)
    earlier.commit(Checkpoint(earlier.folder / "checkpoint-5", (), None, 1.0))

    Checkpoints(job).commit(Checkpoints(job).latest())
    assert Checkpoints(job).latest().batch_parts == 2


def test_checkpoints_of_a_folder_named_tilde_stay_out_of_the_home_folder(tmp_path: Path) -> None:
    (tmp_path / "examples.jsonl").write_text(EXAMPLE)
    checkpoints = Checkpoints(Job(tmp_path, tmp_path / "examples.jsonl", Path("~/sft"), TrainSettings()))
    assert checkpoints.folder.expanduser().is_relative_to(Path.cwd() / "~")


@pytest.mark.parametrize("is_resumed", [False, True])
def test_a_resumed_training_counts_its_earlier_time_and_has_no_energy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_resumed: bool
) -> None:
    paths, earlier_s = CyclePaths(tmp_path), 1e6
    paths.examples.write_text(EXAMPLE)
    (tmp_path / "model.safetensors").touch()
    if is_resumed:
        checkpoints = Checkpoints(Job(tmp_path, paths.examples, paths.work, TrainSettings()))
        (checkpoints.folder / "checkpoint-5").mkdir(parents=True)
        checkpoints.commit(Checkpoint(checkpoints.folder / "checkpoint-5", (), None, earlier_s))
        paths.energy.touch()  # of the steps before the checkpoint
    writes_its_files = ["touch", *(str(paths.work / name) for name in (ADAPTER, FINAL_MODEL, FIGURES))]
    monkeypatch.setattr(child, "python_module", lambda *_: ["/usr/bin/env", *writes_its_files])

    seconds = Trainer(1, threading.Event(), ignore, hardware_metrics=True).train(tmp_path, paths, TrainSettings())
    assert paths.energy.exists() != is_resumed
    assert (seconds >= earlier_s) == is_resumed
