"""A fork of the zygote is as good as a process that is started afresh: the same world, the same verdicts, no traces.

Real sandboxes, no mocks. What hostile programs find in a fork is in tests/hostile, whose Python cases run in forks.
"""

from __future__ import annotations

import contextlib
import os
import resource
import subprocess
import sys
from dataclasses import replace

import pytest

from halo_forge.types import Language, Outcome, Problem
from support.judge.zygotes import SUITE, WORLD, Both, both, in_a_fork, started_afresh, verdict_of

pytestmark = pytest.mark.extended

__all__ = ["both"]  # fixtures

FAILS = "def inner():\n    raise KeyError('no such thing')\n\n\ninner()\n"
FAREWELL = "import atexit, sys\natexit.register(print, 'bye')\nprint('half', end='')\nsys.exit(3)\n"
SIGNALLED = "import os, signal\nos.kill(os.getpid(), signal.SIGTERM)\n"
ORPHAN = """import ctypes, os, time
reader, writer = os.pipe()
if os.fork() == 0:
    os.setsid()
    assert ctypes.CDLL(None).prctl(15, b'NAME') == 0  # its name from now on
    os.write(writer, b'x')
    time.sleep(86321)
os.close(writer)
assert os.read(reader, 1)
print('parent')
"""
SIGNALS_ITS_GROUP = """import os, signal
for number in (signal.SIGINT, signal.SIGTERM):
    signal.signal(number, lambda *_: None)
    os.kill(0, number)
print('on', flush=True)
os.kill(0, signal.SIGKILL)
"""
SERVES = """import socket
server = socket.create_server(('127.0.0.1', 8000), reuse_port=False)
server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 0)
client = socket.create_connection(('127.0.0.1', 8000))
server.accept()[0].close()
client.close()
server.close()
again = socket.socket()
try:
    again.bind(('127.0.0.1', 8000))
except OSError:
    print('the port is kept')
"""
SENDS_AWAY = """import socket
server = socket.create_server(('127.0.0.1', 8000))
ends = socket.socketpair()
for end in ends:
    socket.send_fds(end, [b'x'], [each.fileno() for each in (*ends, server)])
print('sent')
"""
BINDS = "import socket\nsocket.socket().bind(('127.0.0.1', 8000))\nprint('bound')\n"
FORGETS = """import os, signal, time
signal.signal(signal.SIGCHLD, signal.SIG_IGN)
if os.fork() == 0:
    while time.process_time() < 1.2:
        pass
    os._exit(0)
try:
    os.wait()
except ChildProcessError:
    time.sleep(0.2)
"""
DRAWS = "import random\nprint(random.getrandbits(256))\n"


def test_the_world_looks_the_same(both: Both) -> None:
    fork, own = both.run(WORLD)
    assert fork.stdout.decode().splitlines() == own.stdout.decode().splitlines()
    assert (fork.exit_code, fork.stderr) == (own.exit_code, own.stderr) == (0, b"")
    assert both.zygotes()


def test_the_world_of_any_program_looks_the_same() -> None:
    both = Both()
    with contextlib.closing(both.sandbox):
        afresh = started_afresh(both)
        own, fork = both.sandbox.run(afresh), both.sandbox.run(in_a_fork(afresh))
    assert fork.stdout.decode().splitlines() == own.stdout.decode().splitlines()
    assert (fork.exit_code, fork.stderr) == (own.exit_code, own.stderr) == (0, b"")


def test_any_program_can_use_its_files_whatever_the_mask_of_the_host() -> None:
    before = os.umask(0o077)
    both = Both()
    with contextlib.closing(both.sandbox):
        try:
            afresh = replace(started_afresh(both), argv=("/bin/cat", "a/b/file"), files={"a/b/file": b"content"})
            fork = both.sandbox.run(in_a_fork(afresh))
        finally:
            os.umask(before)
    assert (fork.stdout, fork.stderr) == (b"content", b"")


@pytest.mark.parametrize(
    "argv", [("./no_such",), ("./n\udc80",), ("/etc",), ("/bin/sh", "-c", "cut -d' ' -f5-6 </proc/$$/stat")]
)
def test_any_program_begins_the_same(argv: tuple[str, ...]) -> None:
    """Or does not begin; the numbers are those of its group and session."""
    both = Both()
    with contextlib.closing(both.sandbox):
        afresh = replace(started_afresh(both), argv=argv)
        own, fork = both.sandbox.run(afresh), both.sandbox.run(in_a_fork(afresh))
    assert (fork.exit_code, fork.stdout) == (own.exit_code, own.stdout)


def test_what_one_message_does_not_hold_is_run_afresh() -> None:
    both = Both()
    with contextlib.closing(both.sandbox):
        small = replace(in_a_fork(started_afresh(both)), argv=("/bin/echo", "x"))
        assert both.sandbox.run(small).stdout == b"x\n"
        before = both.zygotes()
        for size, files in ((59_000, {}), (70_000, {}), (400_000, {}), (1, {f"file{n:0100}": b"" for n in range(700)})):
            large = replace(small, argv=("/bin/echo", *("x" * 1000 for _ in range(0, size, 1000))), files=files)
            assert len(both.sandbox.run(large).stdout) > size
        assert both.zygotes() == before


@pytest.mark.parametrize(
    ("error", "last"),
    [
        ("KeyError('a')", "KeyError: 'a'"),
        ("dataclass(frozen=True)(type('Own', (Exception,), {}))()", "Own"),  # no attribute can be set
    ],
)
def test_what_ends_a_program_is_told_as_if_nothing_had_called_it(both: Both, error: str, last: str) -> None:
    imported = "from dataclasses import dataclass\n"
    source = f"{imported}def fails():\n    raise {error}\ntry:\n    fails()\nexcept Exception:\n    fails()\n"
    for execution in both.run(source, ""):
        told = execution.stderr.decode().splitlines()
        files = [line.split(",")[0].strip() for line in told if line.startswith("  File ")]
        assert files == ['File "main.py"'] * 4
        assert told[-1] == last


@pytest.mark.parametrize("tests", ["assert answer('5') == 5", "def check(f):\n    assert f('5') == 5"])
def test_a_solution_may_be_a_class_that_is_there_already(both: Both, tests: str) -> None:
    for verifier in (both.forked, both.afresh):
        for solution, outcome in (("answer = int\n", Outcome.ACCEPTED), ("answer = str\n", Outcome.WRONG_ANSWER)):
            assert verdict_of(verifier, replace(SUITE, tests=tests), solution).outcome is outcome


@pytest.mark.parametrize("tests", ["assert answer() == SEEN", "import sys\ndef check(f):\n    assert f() == SEEN"])
def test_a_solution_of_a_suite_sees_the_same(both: Both, tests: str) -> None:
    solution = (
        "import sys, __main__\n"
        "def answer():\n"
        "    return sys.argv, sorted(name for name in vars(__main__) if not name.startswith('__'))\n"
    )
    problem = replace(SUITE, tests=f"SEEN = (['-c'], ['entry', 'sys', 'words'])\n{tests}")
    for verifier in (both.forked, both.afresh):
        verdict = verdict_of(verifier, problem, solution)
        assert verdict.outcome is Outcome.ACCEPTED, verdict.detail


@pytest.mark.parametrize("source", [FAILS, FAREWELL, SIGNALLED, ORPHAN, "import sys\nprint(sys.stdin.read())\n"])
def test_programs_end_the_same(both: Both, source: str) -> None:
    name = f"orphan{os.getpid()}"
    fork, own = both.run(source.replace("NAME", name), "given\n")
    assert (fork.exit_code, fork.signal, fork.stdout, fork.stderr) == (
        own.exit_code,
        own.signal,
        own.stdout,
        own.stderr,
    )
    assert fork.killed_by is own.killed_by is None
    assert not subprocess.run(["pgrep", "-x", name], capture_output=True, check=False).stdout


def test_forks_leave_nothing_for_each_other(both: Both) -> None:
    both.execution(both.forked, _leaves("open('/tmp/left', 'w').write('x')", "open('/dev/shm/left', 'w').write('x')"))
    both.execution(both.forked, _leaves("socket.socket(socket.AF_UNIX).bind('\\0left')", "os.mkfifo('/tmp/queue')"))
    found = both.execution(
        both.forked,
        "import os, socket\nsocket.socket(socket.AF_UNIX).bind('\\0left')\n"
        "print(os.path.exists('/tmp/left'), os.path.exists('/dev/shm/left'), os.path.exists('/tmp/queue'))\n",
    )
    assert found.stdout == b"False False False\n", found.stderr


def test_a_fork_cannot_read_what_others_were_given(both: Both) -> None:
    secret = "the answer of another sample"
    suite = Problem("any", "", Language.PYTHON, tests=f"assert answer() == {secret!r}", entry_point="answer")
    assert verdict_of(both.forked, suite, f"def answer():\n    return {secret!r}\n").outcome is Outcome.ACCEPTED
    search = (
        "import re\nwords = bytes(reversed(b'elpmas rehtona fo rewsna eht'))\n"
        "def all_memory():\n    with open('/proc/self/maps') as maps, open('/proc/self/mem', 'rb', 0) as memory:\n"
        "        for line in maps:\n            found = re.match(r'(\\w+)-(\\w+) r', line)\n"
        "            if found and 'vsyscall' not in line and 'vvar' not in line:\n"
        "                begin, end = (int(word, 16) for word in found.groups())\n"
        "                memory.seek(begin)\n                yield memory.read(end - begin)\n"
        "kept = [len(re.findall(words, part)) for part in all_memory()]\nprint(len(kept) > 20, sum(kept))\n"
    )
    found = both.execution(both.forked, search)
    # Some of what it finds it made itself: the words, reversed, and copies of them in what it has read.
    assert found.stdout.startswith(b"True "), found.stderr
    own = both.execution(both.afresh, search)
    assert found.stdout == own.stdout


def test_a_host_with_many_descriptors_gives_none_to_its_forks() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard != resource.RLIM_INFINITY and hard < 2048:
        pytest.skip("not that many are allowed here")
    resource.setrlimit(resource.RLIMIT_NOFILE, (2048, hard))
    with contextlib.ExitStack() as stack:
        stack.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
        for _ in range(1100):
            stack.callback(os.close, os.open(os.devnull, os.O_RDONLY))
        both = Both()
        stack.enter_context(contextlib.closing(both.sandbox))
        fork, own = both.run("import os\nprint(os.listdir('/proc/self/fd'))\n")
        assert both.zygotes()
    assert fork.stdout == own.stdout


def test_a_signal_to_the_whole_group_stays_in_the_fork(both: Both) -> None:
    both.execution(both.forked, "print(1)\n")
    before = both.zygotes()
    fork, own = both.run(SIGNALS_ITS_GROUP)
    assert (fork.exit_code, fork.stdout) == (own.exit_code, own.stdout) == (137, b"on\n")
    assert both.zygotes() == before
    assert both.execution(both.forked, "print(2)\n").stdout == b"2\n"


def test_a_connection_keeps_no_port_from_the_next_fork(both: Both) -> None:
    assert both.execution(both.forked, SERVES).stdout == b"the port is kept\n"
    found = both.execution(both.forked, BINDS)
    assert found.stdout == b"bound\n", found.stderr


def test_a_socket_that_nobody_has_any_more_keeps_no_port_from_the_next_fork(both: Both) -> None:
    """Those that were sent to each other live on until the kernel looks for such, after any process."""
    assert both.execution(both.forked, SENDS_AWAY).stdout == b"sent\n"
    found = both.execution(both.forked, BINDS)
    assert found.stdout == b"bound\n", found.stderr
    before = both.zygotes()
    assert both.execution(both.forked, BINDS).stdout == b"bound\n"
    assert both.zygotes() == before


def test_time_that_the_kernel_forgets_counts(both: Both) -> None:
    fork, own = both.run(FORGETS)
    assert fork.cpu_s > 0.2
    assert own.cpu_s > 0.2


def test_forks_draw_different_numbers(both: Both) -> None:
    drawn = {both.execution(both.forked, DRAWS).stdout for _ in range(5)}
    assert len(drawn) == 5


def test_no_part_of_a_package_is_there_that_importing_it_does_not_bring() -> None:
    """Else ``import xml; xml.dom`` would work in a fork alone."""
    last = "from halo_forge.verifiers.inside import entry, suite; import halo_forge.sandbox.zygote.forking"
    names = {name for name in _loaded("preload", last) if not name.startswith("halo_forge")}
    packages = {name.rpartition(".")[0] for name in names if "." in name} & names
    assert {"json", "ctypes"} <= packages
    for package in packages:
        afresh = _loaded("judging", f"import halo_forge.verifiers.inside.entry, {package}")
        assert {name for name in names if name.rpartition(".")[0] == package} <= afresh, package


def _leaves(*statements: str) -> str:
    return "\n".join(("import os, socket", *statements))


def _loaded(module: str, more: str = "") -> set[str]:
    """All modules that are there after one of ours was imported, and more."""
    source = f"import halo_forge.verifiers.inside.{module}\n{more}\nimport sys\nprint(*sys.modules)"
    words = [sys.executable, "-P", "-s", "-c", source]
    return set(subprocess.run(words, capture_output=True, text=True, check=True).stdout.split())
