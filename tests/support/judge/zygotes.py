"""What the tests of zygotes share: the same commands in forks and in processes of their own."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.sandbox.base import Command, Sandbox, Tier
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.types import Execution, Language, Limits, Problem, Sample, Verdict
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.python.verifier import PythonVerifier
from halo_forge.verifiers.tools.shipped import executor
from support.system.machine import require_sandbox

WORLD = """
import grp, os, pwd, resource, socket, stat, sys
status = dict(line.split(":", 1) for line in open("/proc/self/status"))
def listed(place):
    try:
        return sorted(os.listdir(place))
    except OSError as error:
        return type(error).__name__
print("ids", len({*os.getresuid(), *os.getresgid()}), os.getuid() != 0, os.getgroups())
print("caps", [status[name].strip() for name in ("CapInh", "CapPrm", "CapEff", "CapBnd", "CapAmb", "NoNewPrivs")])
print("seccomp", status["Seccomp"].strip(), "threads", status["Threads"].strip())
print("limits", [(name, resource.getrlimit(getattr(resource, name))) for name in sorted(dir(resource))
                 if name.startswith("RLIMIT_")])
print("words", sys.argv, sys.flags, sys.path, sys.getrecursionlimit(), sys.getswitchinterval())
print("environment", sorted(os.environ.items()))
print("here", os.getcwd(), [name for name in listed(".") if name != "inside.zip"], oct(os.umask(0)))
print("places", listed("/"), listed("/dev"), listed("/dev/shm"), listed("/etc"), "Error" in listed("/proc/1/fd"))
print("file", oct(os.stat("main.py").st_mode), os.stat("main.py").st_uid == os.getuid())
print("room", os.statvfs("/dev/shm").f_blocks, os.statvfs("/tmp").f_bsize)
print("host", socket.gethostname(), sorted(name for _, name in socket.if_nameindex()))
print("number", os.getpid() > 1, os.getppid() < 2, os.getpgid(0) < os.getpid(), "descriptors", listed("/proc/self/fd"))
print("streams", [(stream.encoding, stream.errors, stream.line_buffering, stat.S_ISFIFO(os.fstat(n).st_mode))
                  for n, stream in enumerate((sys.stdin, sys.stdout, sys.stderr))])
print("main", sorted(sys.modules["__main__"].__dict__), __name__, __file__)
print("hash", hash("salted?"), "signals", [__import__("signal").getsignal(n) for n in (2, 13, 15, 17)])
print("processes", len([name for name in listed("/proc") if name.isdigit()]))
"""
SUITE = Problem(
    "any", "", Language.PYTHON, entry_point="answer",
    tests="assert answer([1, 2]) == [2, 1]\nassert answer([]) == []\nassert answer([0.5, 'x']) == ['x', 0.5]\n",
)  # fmt: skip
ANSWERS = {
    "right": "def answer(x):\n    return x[::-1]\n",
    "wrong at the end": "def answer(x):\n    return x[::-1] if 0.5 not in x else x\n",
    "raises": "def answer(x):\n    raise KeyError(x)\n",
    "is no Python": "def answer(x:\n",
    "does not load": "import no_such_module\n",
    "is not there": "def other(x):\n    return x\n",
    "ends itself": "import os\ndef answer(x):\n    os._exit(0)\n",
    "is killed": "import os, signal\ndef answer(x):\n    os.kill(os.getpid(), signal.SIGKILL)\n",
    "aborts": "import os\ndef answer(x):\n    os.abort()\n",
    "goes on for ever": "def answer(x):\n    while True:\n        pass\n",
    "takes all memory": "def answer(x):\n    return [bytearray(2**20) for _ in range(100_000)]\n",
    "answers with a lot": "def answer(x):\n    return list(range(300_000))\n",
    "answers deeply": "def answer(x):\n    for _ in range(15_000):\n        x = [x]\n    return x\n",
    "says nonsense": "import os\ndef answer(x):\n    for fd in range(3, 64):\n        try:\n"
    "            os.write(fd, b'\\x00\\x00\\x00\\x05no no')\n        except OSError:\n            pass\n",
    "goes away and stays": "import os, time\ndef answer(x):\n    os.closerange(3, 64)\n    time.sleep(1)\n",
    "leaves a child": "import os, time\ndef answer(x):\n    if os.fork() == 0:\n        time.sleep(99)\n"
    "    return x[::-1]\n",
}


class Both:
    """The same commands in forks and in processes of their own."""

    def __init__(self) -> None:
        self.sandbox = BubblewrapSandbox()
        self.forked = PythonVerifier(JudgeContext(self.sandbox, Limits()))
        self.without_zygote = Afresh(self.sandbox)
        self.afresh = PythonVerifier(JudgeContext(self.without_zygote, Limits()))

    def run(self, source: str, stdin: str = "") -> tuple[Execution, Execution]:
        fork, own = (self.execution(verifier, source, stdin) for verifier in (self.forked, self.afresh))
        return fork, own

    def execution(self, verifier: PythonVerifier, source: str, stdin: str = "") -> Execution:
        problem = Problem("any", "", Language.PYTHON)
        command = verifier.program_command(problem, source)
        return verifier._run(replace(command, limits=verifier._context.run_limits(problem), stdin=stdin.encode()))

    def zygotes(self) -> list[int]:
        """Those that wait."""
        return [zygote.process.pid for waiting in self.sandbox._zygotes._idle.values() for zygote in waiting]


class Afresh:
    """A sandbox that forks no zygote."""

    def __init__(self, inner: Sandbox) -> None:
        self.tier, self.description, self.close = inner.tier, inner.description, inner.close
        self._inner = inner
        self.last: Command | None = None

    def run(self, command: Command) -> Execution:
        self.last = replace(command, zygote=None)
        return self._inner.run(self.last)


@pytest.fixture(scope="module")
def both() -> Iterator[Both]:
    require_sandbox(Tier.STRICT)
    made = Both()
    with contextlib.closing(made.sandbox):
        yield made


def verdict_of(verifier: PythonVerifier, problem: Problem, source: str) -> Verdict:
    return verifier.verify(problem, Sample("any", 0, source))


def started_afresh(both: Both) -> Command:
    """The program that looks at its world, as any command."""
    both.execution(both.afresh, WORLD, "x")
    assert both.without_zygote.last is not None
    return both.without_zygote.last


def in_a_fork(command: Command) -> Command:
    """The same command for a process that is kept ready from the first one on."""
    kind = executor(command.read_only)
    assert kind is not None
    return replace(command, zygote=replace(kind, min_uses=0))


def lives(pid: int) -> bool:
    """Whether it is neither gone nor only waited for: who reaps it may do so at any time."""
    return of_living(status(pid))


def of_living(status: str) -> bool:
    return re.search(r"^State:\t[^ZX]", status, re.MULTILINE) is not None


def status(pid: int) -> str:
    """Nothing if it is gone: before its file was opened, or while it was read."""
    try:
        return Path(f"/proc/{pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
