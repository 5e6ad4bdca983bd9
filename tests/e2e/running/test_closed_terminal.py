"""A closed terminal stops a run as SIGTERM does, unless the run ignores SIGHUP."""

from __future__ import annotations

import os
import signal
import subprocess
import threading
from dataclasses import replace

import pytest

from e2e.conftest import HALO_FORGE, CommandLine
from support.patience import LONG_S
from support.runs.running import problem
from support.servers.serving import Act, Body, serving
from support.servers.writer import Writer

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(("before", "status"), [((), 130), (("nohup",), 0)], ids=["stops", "nohup"])
def test_a_run_whose_terminal_is_closed(halo: CommandLine, before: tuple[str, ...], status: int) -> None:
    halo.write("p.jsonl", problem("a"))
    is_asked, may_answer = threading.Event(), threading.Event()
    ours, terminal = os.openpty()

    def thinking(number: int, body: Body) -> Act:
        is_asked.set()
        return replace(Writer()(number, body), until=may_answer)

    with serving(thinking) as server:
        command = [*before, HALO_FORGE, "benchmark", "run", "-m", server.url, "-p", "p.jsonl", "--greedy"]
        command += ["-o", "r.json", "--price-in", "0", "--price-out", "10"]
        with subprocess.Popen(
            command, cwd=halo.directory, env=halo.environment({"TERM": "xterm"}), stdout=terminal, stderr=terminal,
            preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),  # the tests may run under nohup
        ) as process:  # fmt: skip
            os.close(terminal)
            assert is_asked.wait(LONG_S)
            os.close(ours)
            for _ in ("by the shell", "by the kernel"):
                process.send_signal(signal.SIGHUP)
            if before:
                may_answer.set()
            assert process.wait(LONG_S) == status

    started, *_, ended = halo.lines("r.spending.jsonl")
    assert ended["usd"] < started["usd"]  # a kill would leave the estimate from the request's start
