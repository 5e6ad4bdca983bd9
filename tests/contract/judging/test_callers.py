"""Whoever starts halo-forge, programs find the same world: signals, environment, file mask, limits, streams."""

from __future__ import annotations

import functools
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from halo_forge.sandbox.base import Tier
from support.system.machine import require_sandbox

pytestmark = pytest.mark.extended

TESTS = Path(__file__).parents[2]
WORLD = """
import contextlib, sys
sys.path[:0] = {path!r}
from support.judge.sandboxes import Box
from support.judge.zygotes import Both
for kind in ("bubblewrap", "forked-bubblewrap", "unsafe"):
    box = Box(kind)
    with contextlib.closing(box.sandbox):
        ran = box.sh('''
            grep -E "^(SigBlk|SigIgn|Umask)" /proc/self/status; cat /proc/self/personality
            ulimit -t; ulimit -s; ulimit -v; cat; cat "/proc/self/fd/$1"; echo stdout >/dev/stdout
            sh -c 'kill -INT $$'; echo $?; sh -c 'kill -HUP $$'; echo $?; sleep 0.1 & wait $!; echo $?
            env | cut -d= -f1 | sort
        ''', "@payload", stdin=b"stdin ", payload=b"payload ")
        print(kind, ran.exit_code, ran.signal, ran.stdout, ran.stderr)
both = Both()
with contextlib.closing(both.sandbox):
    for ran in both.run('''
import os, resource, signal, subprocess, sys
print(sorted(map(int, signal.pthread_sigmask(signal.SIG_BLOCK, ()))), oct(os.umask(0)), sys.stdin.read())
print([number for number in range(1, 32) if signal.getsignal(number) is signal.SIG_IGN])
print(subprocess.run(["sh", "-c", "exit 3"]).returncode, resource.getrlimit(resource.RLIMIT_STACK))
print(sorted(os.environ.items()))
os.kill(os.getpid(), signal.SIGINT)
''', "stdin"):
        print(ran.exit_code, ran.signal, ran.stdout, ran.stderr.splitlines()[-1:])
"""
BLOCKS = (
    "import os, signal, sys; signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals()); "
    "os.execv(sys.argv[1], sys.argv[1:])"
)


def world(*caller: str) -> str:
    """What programs see where these words start halo-forge."""
    script = WORLD.format(path=[str(TESTS)])
    ran = subprocess.run([*caller, sys.executable, "-c", script], capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr
    return ran.stdout


@functools.cache
def usual_world() -> str:
    return world()


@pytest.fixture(autouse=True)
def _has_namespaces() -> None:
    require_sandbox(Tier.STRICT)


@pytest.mark.parametrize(
    "caller",
    [
        ("sh", "-c", "trap '' HUP INT QUIT TERM; exec \"$@\"", "sh"),
        ("sh", "-c", "trap '' CHLD; exec \"$@\"", "sh"),
        (sys.executable, "-c", BLOCKS),
        ("sh", "-c", 'umask 077; exec "$@"', "sh"),
        ("sh", "-c", 'ulimit -St 300; ulimit -Ss 1000; ulimit -Sv 9000000; exec "$@"', "sh"),
        ("setarch", "-R"),
        ("sh", "-c", 'exec "$@" 0<&-', "sh"),
    ],
    ids=["ignores-signals", "ignores-its-children", "blocks-signals", "file-mask", "limits", "personality", "no-stdin"],
)
@pytest.mark.nightly(after=3)
def test_the_world_of_programs_is_the_same_whoever_starts_halo_forge(caller: tuple[str, ...]) -> None:
    assert world(*caller).splitlines() == usual_world().splitlines()


def test_signals_work_in_the_usual_world() -> None:
    """So that the same everywhere means right everywhere."""
    ended = [str(128 + number) for number in (signal.SIGINT, signal.SIGHUP)]
    assert usual_world().count(r"\n".join([*ended, "0", ""])) == 3
    assert usual_world().count("KeyboardInterrupt") == 2
