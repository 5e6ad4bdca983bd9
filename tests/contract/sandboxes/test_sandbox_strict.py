"""What only the strict sandbox promises: programs reach neither the machine nor each other."""

from __future__ import annotations

import contextlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import Command, Tier
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox, find_bwrap
from support.judge.sandboxes import (
    LIMITS,
    Box,
    other_processes,
    shared,
    strict,
)
from support.system.machine import require_sandbox

__all__ = ["other_processes", "shared", "strict"]  # fixtures


def test_a_broken_bwrap_is_a_judge_error(tmp_path: Path, strict: Box, monkeypatch: pytest.MonkeyPatch) -> None:
    no_program = tmp_path / "text"
    no_program.write_text("#!/bin/sh\n")
    fails = tmp_path / "fails"
    fails.write_text("#!/bin/sh\necho bwrap: no >&2\nexit 1\n")
    fails.chmod(0o755)
    before = sorted(os.listdir("/proc/self/fd"))
    for program in (tmp_path / "nothing", no_program, tmp_path, fails, Path("/usr/bin/true")):
        monkeypatch.setenv("HALO_FORGE_BWRAP", str(program))
        broken = BubblewrapSandbox()
        with pytest.raises(JudgeError):
            broken.run(Command(argv=("/bin/true",), limits=LIMITS))
        broken.close()
    assert len(os.listdir("/proc/self/fd")) <= len(before)


@pytest.mark.parametrize("script", ["true", "sleep 0.2"], ids=["ends-at-once", "is-measured"])
def test_the_start_of_bwrap_is_not_counted_as_the_time_of_the_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str
) -> None:
    """Under nohup, for example, Python runs first in the process of bwrap. Here it uses more than the limit."""
    require_sandbox(Tier.STRICT)
    slow_bwrap = tmp_path / "bwrap"
    slow_bwrap.write_text(
        f"#!{sys.executable}\n"
        "import os, sys, time\n"
        "while time.process_time() < 0.5: pass\n"
        f"os.execv({str(find_bwrap())!r}, sys.argv)\n"
    )
    slow_bwrap.chmod(0o755)
    monkeypatch.setenv("HALO_FORGE_BWRAP", str(slow_bwrap))
    with contextlib.closing(BubblewrapSandbox()) as sandbox:
        execution = sandbox.run(Command(argv=("/bin/sh", "-c", script), limits=replace(LIMITS, cpu_s=0.4)))
    assert (execution.killed_by, execution.exit_code) == (None, 0)


def test_read_only_directory_that_is_not_there_is_a_judge_error(strict: Box) -> None:
    with pytest.raises(JudgeError, match="nowhere"):
        strict.sh("true", read_only=(Path("/nowhere/at/all"),))


def test_read_only_directory(strict: Box, tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    place = tmp_path / "tool"
    packages = place / "lib" / "python3.11" / "site-packages"
    packages.mkdir(parents=True)
    (packages / "answers.txt").write_text("42")
    (place / "bin").mkdir()
    (place / "bin" / "tool").write_text("#!/bin/sh\necho tool\n")
    (place / "bin" / "tool").chmod(0o755)
    for directory in (place, *place.rglob("*"), *list(tmp_path.parents)[:-2]):
        with contextlib.suppress(OSError):
            directory.chmod(0o755)
    execution = strict.sh(
        f"{place}/bin/tool; ls {packages}; touch {place}/x && echo touched; ls {tmp_path}", read_only=(place,)
    )
    assert execution.stdout == b"tool\ntool\n"


def test_the_file_system(strict: Box) -> None:
    top = strict.sh("ls /; echo -; ls /etc; echo -; ls -A /tmp /dev/shm").stdout.decode()
    root, etc, memory = (part.split() for part in top.split("-\n"))
    assert set(root) <= {"bin", "dev", "etc", "lib", "lib32", "lib64", "libx32", "proc", "sbin", "tmp", "usr"}
    assert set(etc) <= {
        "alternatives",
        "ld.so.cache",
        "ld.so.conf",
        "ld.so.conf.d",
        "localtime",
        "hosts",
        "nsswitch.conf",
    }
    assert memory == ["/dev/shm:", "/tmp:"]


@pytest.mark.parametrize("place", ["/", "/usr", "/usr/bin", "/etc", "/dev", "/proc/sys/kernel", "/proc/1"])
def test_nothing_but_memory_can_be_written(strict: Box, place: str) -> None:
    assert strict.sh(f"touch {place}/hf_contract").exit_code != 0
    assert strict.sh("touch /tmp/hf_contract /dev/shm/hf_contract").exit_code == 0


def test_settings_of_the_kernel_can_not_be_changed(strict: Box) -> None:
    before = Path("/proc/sys/kernel/core_pattern").read_text()
    execution = strict.sh("echo hf >/proc/sys/kernel/core_pattern || echo refused")
    assert execution.stdout == b"refused\n"
    assert Path("/proc/sys/kernel/core_pattern").read_text() == before


def test_installed_packages_and_sources_are_hidden(strict: Box) -> None:
    execution = strict.sh("ls -A /usr/src /usr/lib/python3*/*-packages /usr/local/lib/python3*/*-packages 2>/dev/null")
    assert [line for line in execution.stdout.decode().splitlines() if line and not line.endswith(":")] == []


def test_the_judge_is_not_in_sight(strict: Box, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRET_KEY", "hf_secret")
    execution = strict.sh("cat /proc/*/environ; cat /proc/1/mem; ls /proc/1; echo; ls -d /proc/[0-9]* | wc -l; id -u")
    assert b"hf_secret" not in execution.stdout
    processes, uid = execution.stdout.splitlines()[-2:]
    assert int(processes) <= 6
    assert int(uid) != 0


def test_no_privilege(strict: Box) -> None:
    execution = strict.sh("grep -E '^(Cap(Inh|Prm|Eff|Bnd|Amb)|NoNewPrivs|Seccomp):' /proc/self/status")
    values = dict(line.split(":\t") for line in execution.stdout.decode().splitlines())
    assert [values[f"Cap{kind}"] for kind in ("Inh", "Prm", "Eff", "Bnd", "Amb")] == ["0" * 16] * 5
    assert values["NoNewPrivs"] == "1"
    assert values["Seccomp"] == "2"
    assert strict.sh("exec unshare -U true").exit_code != 0


def test_no_network(strict: Box) -> None:
    assert strict.sh("tail -n +3 /proc/net/dev | cut -d: -f1").stdout.split() == [b"lo"]
    assert strict.sh("cat /proc/net/route | wc -l").stdout.strip() == b"1"


def test_every_run_is_fresh(strict: Box) -> None:
    script = "ls -A /tmp /dev/shm; touch /tmp/left /dev/shm/left; echo x >left"
    assert strict.sh(script).stdout == strict.sh(script).stdout == b"/dev/shm:\n\n/tmp:\n"


def test_memory_file_system_is_bounded(strict: Box) -> None:
    execution = strict.sh("for i in 1 2 3 4 5; do head -c 7000000 /dev/zero >$i; done 2>/dev/null; du -sm . | cut -f1")
    assert int(execution.stdout) <= LIMITS.tmp_mb + 1
    large = strict.sh("head -c 7000000 /dev/zero >x && echo room", files={"big": bytes(20 << 20)})
    assert large.stdout == b"room\n"  # what the judge puts there takes nothing away


def test_other_jobs_are_out_of_reach(strict: Box) -> None:
    listen = (
        "import socket, time\ns = socket.socket(socket.AF_UNIX)\ns.bind('\\0hf_contract')\ns.listen()\n"
        "t = socket.socket()\nt.bind(('127.0.0.1', 45678))\nt.listen()\nprint('up', flush=True)\ntime.sleep(1)\n"
        "print('end')"
    )
    reach = (
        "import os, signal, socket\nn = 0\n"
        "for family, name in ((socket.AF_UNIX, '\\0hf_contract'), (socket.AF_INET, ('127.0.0.1', 45678))):\n"
        "    try: socket.socket(family).connect(name); n += 1\n    except OSError: pass\n"
        "print(n, sum(p.isdigit() for p in os.listdir('/proc')), os.getuid())\n"
        "signal.signal(signal.SIGTERM, signal.SIG_IGN)\nos.kill(-1, signal.SIGTERM)\n"
    )
    with ThreadPoolExecutor(2) as pool:
        first = pool.submit(strict.python, listen)
        time.sleep(0.4)
        reached, processes, uid = strict.python(reach).stdout.split()
        assert (int(reached), int(processes) <= 3) == (0, True)
        assert first.result().stdout == b"up\nend\n"
        if os.geteuid() == 0:
            uids = pool.map(lambda _: strict.sh("id -u; sleep 2").stdout, range(2))
            assert len(set(uids)) == 2
            assert int(uid) >= 60_000
