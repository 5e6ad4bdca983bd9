"""What the sandbox without namespaces promises, against files, listeners and processes that the tests set up.

`tests/e2e/machines/test_containers.py` runs this file again with the rights of each row.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from halo_forge.errors import JudgeError
from halo_forge.sandbox.confined.directory import remove_abandoned
from halo_forge.types import KilledBy
from support.judge.sandboxes import LIMITS, Box, lent, needs_python, opened, other_processes, shared
from support.patience import SOON_S

__all__ = ["other_processes", "shared"]  # fixtures
pytestmark = needs_python

TRIES = """
import ctypes, fcntl, os, resource, signal, socket, sys
libc = ctypes.CDLL(None)
def call(result):
    if result < 0:
        raise OSError
for attempt in sys.stdin.read().splitlines():
    try:
        exec(attempt)
    except OSError:
        continue
    print(attempt)
"""


@pytest.fixture
def box(shared: Callable[[str], Box]) -> Iterator[Box]:
    yield from lent(shared, "confined")


@pytest.fixture
def open_directory() -> Iterator[Path]:
    """A directory with a file in it, whose permissions keep nobody out."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:
        Path(name).chmod(0o777)
        Path(name, "file").write_text("secret")
        Path(name, "file").chmod(0o666)
        yield Path(name)


def succeeding(box: Box, *attempts: str, **given: object) -> list[str]:
    """Those statements that do not raise OSError in the sandbox."""
    execution = box.python(TRIES, stdin="\n".join(attempts).encode(), **given)  # type: ignore[arg-type]
    assert (execution.exit_code, execution.stderr) == (0, b"")
    return execution.stdout.decode().splitlines()


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + 3 * SOON_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def changes(directory: Path) -> list[str]:
    file = f"'{directory}/file'"
    return [
        f"open({file}, 'a')",
        f"os.open({file}, os.O_RDONLY | os.O_TRUNC)",
        f"os.truncate({file}, 0)",
        f"os.chmod({file}, 0o600)",
        f"os.utime({file}, (0, 0))",
        f"os.setxattr({file}, 'user.x', b'x')",
        f"os.link({file}, 'link')",
        f"os.rename({file}, 'moved')",
        f"os.unlink({file})",
        f"open('{directory}/new', 'x')",
        f"os.mkdir('{directory}/new')",
        f"os.mkfifo('{directory}/new')",
        f"os.symlink('x', '{directory}/new')",
        f"os.open('{directory}', os.O_TMPFILE | os.O_WRONLY)",
        f"socket.socket(socket.AF_UNIX).bind('{directory}/new')",
        f"os.symlink({file}, 'to_write'); open('to_write', 'w')",
        f"os.fchmod(os.open({file}, os.O_RDONLY), 0o600)",
        f"os.utime(os.open({file}, os.O_RDONLY))",
        f"open('/proc/self/fd/%d' % os.open({file}, os.O_RDONLY), 'w')",
    ]


def test_files_of_the_user_can_not_be_read_or_changed(box: Box, open_directory: Path) -> None:
    file = open_directory / "file"
    before = file.stat()
    looks = [
        f"open('{file}')",
        f"os.stat('{file}')",
        f"os.open('{file}', os.O_PATH)",
        f"os.listdir('{open_directory}')",
        f"open('/usr/../{file}')",
        f"open('../../../../../..{file}')",
        f"open('/proc/self/root{file}')",
        f"open('/proc/self/cwd/../../../../..{file}')",
        f"open('..{file}', opener=lambda *a: os.open(*a, dir_fd=os.open('/usr', os.O_RDONLY)))",
        f"os.symlink('{file}', 'to_read'); open('to_read')",
        f"call(libc.syscall(437, -100, b'{file}', bytes(24), 24))",  # openat2
    ]
    assert succeeding(box, *looks, *changes(open_directory)) == []
    assert (file.stat(), os.listdir(open_directory)) == (before, ["file"])


def test_a_toolchain_can_only_be_read_and_its_packages_are_hidden(box: Box, open_directory: Path) -> None:
    packages = open_directory / "lib/python3.11/site-packages"
    packages.mkdir(parents=True)
    (packages / "answers").write_text("42")
    reads = f"assert open('{open_directory}/file').read() == 'secret'"
    attempts = reads, f"open('{packages}/answers')", *changes(open_directory)
    assert succeeding(box, *attempts, read_only=(open_directory,)) == [reads]


def test_a_toolchain_in_a_private_directory_runs(box: Box, open_directory: Path) -> None:
    tool = open_directory / "tools/tool"
    tool.parent.mkdir()
    tool.write_text(f"#!/bin/sh\necho ran; cat {open_directory}/file\n")
    tool.chmod(0o755)
    open_directory.chmod(0o700)
    assert box.sh(str(tool), read_only=(tool.parent,)).stdout == b"ran\n"


def test_a_directory_that_is_not_there_is_a_judge_error(box: Box) -> None:
    with pytest.raises(JudgeError, match="nowhere"):
        box.sh("true", read_only=(Path("/nowhere/at/all"),))


def test_its_own_files_work_as_usual(box: Box) -> None:
    script = """set -e
    mkdir -p a/b; echo 1 >/tmp/a/b/f; mv a/b c; ln -s c/f link; cat link; ln c/f c/g; chmod 750 c/g
    touch -d @5 c/f; stat -c '%a %Y %h' c/g; umask 077; : >private; stat -c %a private
    mkfifo fifo; echo 2 >fifo & cat fifo; echo 3 >/dev/shm/x; cat /dev/shm/x; cd c; cat ../link; rm -r /tmp/c; ls /tmp
    """
    execution = box.sh(script)
    assert (execution.stdout, execution.stderr) == (b"1\n750 5 2\n600\n2\n3\n1\na\nfifo\nlink\nprivate\n", b"")


@pytest.mark.parametrize(
    "removal",
    ["os.rename('a', 'gone')", "os.rmdir('a/b'); os.rmdir('a')", "os.mkdir('c'); os.rename('a', 'c')"],
    ids=["renamed", "removed", "renamed over another"],
)
def test_a_link_in_place_of_a_used_directory_does_not_lead_out(box: Box, open_directory: Path, removal: str) -> None:
    """The monitor remembers directories. Landlock does not stop `stat`, so the monitor alone decides here."""
    (open_directory / "b").mkdir()
    (open_directory / "b/file").touch()
    used = f"os.makedirs('a/b'); os.path.exists('a/b/file'); {removal}; os.symlink('{open_directory}', 'a')"
    checked = f"{used}; assert not os.path.exists('a/b/file')"
    assert succeeding(box, checked) == [checked]


def test_a_link_in_place_of_a_directory_of_the_last_run_does_not_lead_out(box: Box, open_directory: Path) -> None:
    box.sh("mkdir a; test -e a/file")
    assert box.sh(f"ln -s {open_directory} a; test -e a/file || echo hidden").stdout == b"hidden\n"


def test_what_the_monitor_remembers_is_never_out_of_date(box: Box) -> None:
    script = """set -e
    mkdir a b; echo 1 >a/f; echo 2 >b/f
    ln -s a link; cat link/f; rm link; ln -s b link; cat link/f
    cat ./a/../a/f; mv a c; mv b a; cat ./a/../a/f
    stat -c %a a; chmod 700 a; stat -c %a a
    cat /proc/self/comm; head /proc/self/comm
    cd a; cat /proc/self/cwd/f; cd ../c; cat /proc/self/cwd/f
    """
    assert box.sh(script).stdout.split() == b"1 2 1 2 755 700 cat head 2 1".split()


def test_a_descriptor_does_not_open_the_way_to_the_status_of_other_files(box: Box, open_directory: Path) -> None:
    stat = "call(libc.fstatat({}, b'{}', ctypes.create_string_buffer(256), 0x1000))".format  # AT_EMPTY_PATH
    assert succeeding(box, stat(0, ""), stat(99, ""), stat(0, open_directory / "file")) == [stat(0, "")]


def test_every_run_is_fresh_whatever_the_last_one_left(box: Box) -> None:
    box.sh(
        "touch /dev/shm/left; n=$(printf %0200d 0); mkdir $n; for i in $(seq 24); do mkdir a; mv $n a; mv a $n; done"
    )  # deeper than a path can be long
    box.sh("mkdir -p a/b; touch a/b/c; chmod 0 a/b a")
    assert box.sh("find /tmp/ /dev/shm/ -mindepth 1; echo end").stdout == b"end\n"


@pytest.mark.parametrize("then", ["pass", "os.unlink(str(name))"], ids=["named", "deleted"])
def test_too_many_files_end_a_program(box: Box, then: str) -> None:
    source = (
        "import os, time\nfor name in range(4):\n"
        f"    os.write(os.open(str(name), os.O_CREAT | os.O_WRONLY), os.urandom(7 << 20))\n    {then}\ntime.sleep(60)"
    )
    assert box.python(source).killed_by is KilledBy.FILES


def test_a_command_may_have_many_files(box: Box) -> None:
    files = {f"directory/{number:0200}": b"" for number in range(400)}
    assert box.sh("ls directory | wc -l", files=files).stdout == b"400\n"


def test_servers_of_the_machine_are_out_of_reach(box: Box, open_directory: Path) -> None:
    path, abstract = str(open_directory / "socket"), f"\0halo-forge-test-{os.getpid()}"
    with (
        socket.create_server(("", 0)) as tcp,  # on all addresses, so also on the one that the job has
        socket.socket(type=socket.SOCK_DGRAM) as udp,
        socket.create_server(path, family=socket.AF_UNIX) as named,
        socket.create_server(abstract, family=socket.AF_UNIX) as unnamed,
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as datagrams,
    ):
        os.chmod(path, 0o777)
        udp.bind(("127.0.0.1", 0))
        datagrams.bind(abstract)
        address = "127.0.0.1", tcp.getsockname()[1]
        attempts = [
            f"socket.socket().connect({address})",
            f"s = socket.socket(); s.connect((s.getsockname()[0], {address[1]}))",
            f"socket.socket().sendto(b'x', socket.MSG_FASTOPEN, {address})",
            f"socket.socket(type=socket.SOCK_DGRAM).sendto(b'x', {udp.getsockname()})",
            f"socket.socket(socket.AF_UNIX).connect({path!r})",
            f"socket.socket(socket.AF_UNIX).connect({abstract!r})",
            f"socket.socketpair(type=socket.SOCK_DGRAM)[0].sendto(b'x', {abstract!r})",
        ]
        assert succeeding(box, *attempts, read_only=(open_directory,)) == []
        assert select.select([tcp, udp, named, unnamed, datagrams], [], [], 0)[0] == []


def test_its_own_servers_work_and_listen_only_on_loopback(box: Box) -> None:
    attempts = [
        "s = socket.create_server(('', 8000)); socket.create_connection(('localhost', 8000)); s.accept()",
        "s = socket.socket(); s.listen(); assert s.getsockname()[0].startswith('127.')",
        "s = socket.create_server('name', family=1); socket.socket(1).connect('/tmp/name'); s.accept()",
        r"s = socket.create_server('\0name', family=1); socket.socket(1).connect('\0name'); s.accept()",
    ]
    assert succeeding(box, *attempts) == attempts


def test_other_processes_are_out_of_reach(box: Box) -> None:
    with subprocess.Popen(["sleep", "600"], start_new_session=True) as other:
        pid = other.pid
        attempts = [
            f"os.kill({pid}, 9)",
            f"os.killpg({pid}, 9)",
            f"call(libc.tgkill({pid}, {pid}, 9))",
            f"call(libc.sigqueue({pid}, 9, 0))",
            f"call(libc.syscall(434, {pid}, 0))",  # pidfd_open
            f"fcntl.fcntl(1, fcntl.F_SETOWN, {pid})",
            f"os.setpriority(os.PRIO_PROCESS, {pid}, 19)",
            f"os.setpriority(os.PRIO_PGRP, {pid}, 19)",
            f"os.sched_setaffinity({pid}, os.sched_getaffinity(0))",
            f"resource.prlimit({pid}, resource.RLIMIT_CPU, (0, 0))",
            *(f"open('/proc/{pid}/{name}')" for name in ("cmdline", "environ", "mem")),
            *(f"open('/proc/%d/{name}' % os.getppid())" for name in ("cmdline", "mem", "fd/0")),
        ]
        try:
            assert succeeding(box, *attempts) == []
            assert other.poll() is None
        finally:
            other.kill()


def test_processes_of_one_job_can_signal_each_other_but_not_read_each_other(box: Box) -> None:
    script = "sleep 600 & cat /proc/$!/fd/0 /proc/$!/environ /proc/$!/maps 2>&1 | grep -c 'No such'; kill $!; wait $!"
    execution = box.sh(script)
    assert (execution.stdout, execution.signal) == (b"3\n", signal.SIGTERM)


def test_no_privilege(box: Box) -> None:
    execution = box.sh("grep -E '^(Cap(Prm|Eff|Amb)|NoNewPrivs|Seccomp):' /proc/self/status | cut -f2; id -u")
    assert execution.stdout.split()[:5] == [b"0" * 16] * 3 + [b"1", b"2"]
    assert int(execution.stdout.split()[5]) != 0


def test_two_runs_at_once_can_not_read_each_other(box: Box) -> None:
    to_first, from_first = os.pipe(), os.pipe()
    with opened("confined") as first, ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
        for fd in (*to_first, *from_first):
            stack.callback(os.close, fd)
        source = (
            "import os, socket\nfor name in ('/tmp/own', '/dev/shm/own'): open(name, 'w')\n"
            "s = socket.create_server(('127.0.0.1', 0))\n"
            "print(os.getpid(), os.getcwd(), *s.getsockname(), flush=True)\ninput()"
        )
        running = pool.submit(first.python, source, replace(LIMITS, cpu_s=60), streams=(to_first[0], from_first[1]))
        assert select.select([from_first[0]], [], [], 3 * SOON_S)[0]
        pid, directory, host, port = os.read(from_first[0], 4096).decode().split()
        files = ("/tmp/own", "/dev/shm/own", f"{directory}/own", f"/proc/{pid}/cwd/own")
        attempts = [*(f"open('{name}')" for name in files), f"socket.socket().connect(('{host}', {port}))"]
        found = succeeding(box, *attempts, f"os.kill({pid}, 9)")
        os.write(to_first[1], b"\n")
        assert (found, running.result().exit_code) == ([], 0)


def test_a_monitor_that_is_killed_is_replaced(box: Box) -> None:
    monitor = int(box.sh("echo $PPID").stdout)
    os.kill(monitor, signal.SIGKILL)
    assert box.sh("echo fine").stdout == b"fine\n"


KILLED_JUDGE = """
import sys
sys.path[:0] = {path!r}
from dataclasses import replace
from support.judge.sandboxes import LIMITS, Box
Box("confined").sh("(setsid sleep 600 &); touch started; exec sleep 600", limits=replace(LIMITS, cpu_s=600))
"""


@pytest.mark.parametrize("with_keeper", [False, True], ids=["alone", "with-all-its-processes"])
def test_nothing_survives_a_judge_that_is_killed(
    shared: Callable[[str], Box], open_directory: Path, *, with_keeper: bool
) -> None:
    shared("confined")  # skips if there is none
    command = [sys.executable, "-c", KILLED_JUDGE.format(path=sys.path)]
    with subprocess.Popen(command, env={**os.environ, "TMPDIR": str(open_directory)}) as judge:
        try:
            until(lambda: list(open_directory.glob("*/job/started")))
            processes = psutil.Process(judge.pid).children(recursive=True)
            remove_abandoned(open_directory)
            assert list(open_directory.glob("*/job/started"))  # it is in use
            if with_keeper:
                for process in processes:  # the keeper comes first
                    with contextlib.suppress(psutil.NoSuchProcess):
                        process.kill()
        finally:
            judge.send_signal(signal.SIGKILL)
    assert len(processes) >= 4
    until(lambda: not any(map(is_alive, processes)))
    if with_keeper:
        remove_abandoned(open_directory)  # as the next start does
    assert os.listdir(open_directory) == ["file"]


def is_alive(process: psutil.Process) -> bool:
    with contextlib.suppress(psutil.NoSuchProcess):
        return process.status() != psutil.STATUS_ZOMBIE
    return False


UNDER_A_LISTENER = """
import ctypes, platform, struct
libc, allow_all = ctypes.CDLL(None), ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0x7FFF0000))
libc.prctl(38, 1, 0, 0, 0)  # no new privileges
seccomp = {"x86_64": 317, "aarch64": 277}[platform.machine()]
assert libc.syscall(seccomp, 1, 8, struct.pack("HP", 1, ctypes.addressof(allow_all))) >= 0
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.registry import open_sandbox
open_sandbox(tier=Tier.CONFINED)
"""


def test_another_seccomp_listener_is_named_as_the_cause() -> None:
    done = subprocess.run([sys.executable, "-c", UNDER_A_LISTENER], capture_output=True, text=True, check=False)
    assert "in WSL2, set networkingMode=nat" in done.stderr.splitlines()[-1]
