"""A workspace behaves alike in every sandbox.

`e2e/machines/test_containers.py` also runs this with a container's rights.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psutil
import pytest

import halo_forge as hf
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import Cancelled, JudgeError, UserError
from halo_forge.sandbox.base import Sandbox, Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.sandbox.workspace import File
from halo_forge.types import KilledBy
from support.patience import SOON_S
from support.system.machine import require_sandbox

pytestmark = pytest.mark.extended

Open = Callable[..., hf.Workspace]
isolated = pytest.mark.parametrize("sandbox", ["strict", "confined"], indirect=True)


def _open(name: str, cancel: threading.Event | None = None) -> Sandbox:
    require_sandbox(Tier(name))
    return open_sandbox(unsafe=name == "unsafe", tier=Tier(name), cancel=cancel)


@pytest.fixture(scope="module")
def sandboxes() -> Iterator[Callable[[str], Sandbox]]:
    with contextlib.ExitStack() as stack:
        yield functools.cache(lambda name: stack.enter_context(contextlib.closing(_open(name))))


@pytest.fixture(params=["strict", "confined", "unsafe"])
def sandbox(request: pytest.FixtureRequest, sandboxes: Callable[[str], Sandbox]) -> Sandbox:
    return sandboxes(request.param)


@pytest.fixture
def workspace(sandbox: Sandbox) -> Iterator[Open]:
    with contextlib.ExitStack() as stack:
        yield lambda *files, **options: stack.enter_context(
            hf.Workspace(*files, sandbox=sandbox, path="/testbed", **options)
        )


def output(ws: hf.Workspace, command: str, **options: Any) -> str:
    result = ws.run(command, merge_stderr=True, **options)
    assert (result.exit_code, result.killed_by) == (0, None), result.stdout
    return result.stdout.decode()


def wait_until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + SOON_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.05)


@pytest.mark.quick
def test_files_outlive_a_command_and_its_shell_does_not(workspace: Open) -> None:
    ws = workspace({"src/a.txt": "one\n"})
    output(ws, "echo two >>src/a.txt; echo three >/tmp/b; echo four >~/c; export SET=1; cd src")
    assert output(ws, 'cat src/a.txt "$TMPDIR/b" /tmp/c; echo "$SET"; pwd') == "one\ntwo\nthree\nfour\n\n/testbed\n"
    assert ws.read("/tmp/b") == b"three\n"


def test_a_command_gets_its_input_directory_and_variables(workspace: Open) -> None:
    ws = workspace({"a b/x": ""}, env={"A": "1", "B": "2"})
    result = ws.run('cat; pwd; echo "$A$B" >&2; exit 3', stdin=b"\xff\n", cwd="a b", env={"B": "3"})
    assert (result.exit_code, result.stdout, result.stderr) == (3, b"\xff\n/testbed/a b\n", b"13\n")
    assert output(ws, "echo 1; echo 2 >&2; echo 3") == "1\n2\n3\n"
    assert ws.run("true", cwd="missing").exit_code == 1


def test_any_text_can_be_a_command(workspace: Open) -> None:
    ws = workspace()
    assert output(ws, f"wc -c <<'END'\n{'x' * 300_000}\nEND\ncat; echo $#", stdin="in ") == "300001\nin 0\n"
    assert output(ws, "echo é\ud800") == "é?\n"
    assert [ws.run(command).exit_code for command in ("", "--help", "echo \0", "if")] == [0, 127, 126, 2]


SCRIPT = """\
#!/tmp/env/bin/python -B
import os, subprocess, sys
os.chdir("/testbed/sub")
print(sys.argv, os.getcwd(), sys.prefix, sys.dont_write_bytecode, flush=True)
subprocess.run(["/tmp/echo", "child"], cwd="/tmp", check=True)
"""


def test_absolute_paths_can_be_entered_and_started(workspace: Open) -> None:
    ws = workspace({"sub/x": ""}, env={"PATH": "/tmp/env/bin:/tmp/.local/bin:/usr/bin:/bin"})
    output(ws, f"python -m venv --without-pip /tmp/env; cp /bin/echo /tmp; cat >run <<'END'\n{SCRIPT}END\nchmod +x run")
    assert output(ws, "cd /tmp && pwd -P && /testbed/run a 'b c'") == (
        "/tmp\n['/testbed/run', 'a', 'b c'] /testbed/sub /tmp/env True\nchild\n"
    )
    assert output(ws, "python -c 'import sys; print(sys.executable)'") == "/tmp/env/bin/python\n"
    assert ws.changes() == {"run": File(SCRIPT.encode(), executable=True)}


@isolated
def test_programs_start_and_fail_as_the_kernel_would_have_it(workspace: Open) -> None:
    scripts = {"plain": "echo $0", "nested": "#!/testbed/inner x\n", "inner": '#!/bin/sh\necho "$0 $*"'}
    scripts |= {"crlf": "#!/bin/sh\r\n", "loop": "#!/testbed/loop\n"}
    ws = workspace(
        {name: File(text.encode(), executable=True) for name, text in scripts.items()} | {"data": "#!/bin/sh"}
    )
    assert output(ws, "/testbed/plain; ./nested y") == "/testbed/plain\n/testbed/inner x ./nested y\n"
    assert [ws.run(f"/testbed/{name}").exit_code for name in ("data", "loop", "none", "")] == [126, 126, 127, 126]
    assert ws.run("/testbed/crlf").exit_code in (126, 127)  # it depends on the version of bash
    assert output(ws, "/testbed/inner $(seq 20000) | wc -w") == "20001\n"
    assert output(ws, "cd -P ..; pwd -P; cd tmp; readlink /proc/self/cwd; ! cd /testbed/data 2>&-") == "/\n/tmp\n"
    in_thread = "import os, threading; threading.Thread(target=os.execv, args=('/testbed/inner', ['-', 't'])).start()"
    assert output(ws, f'python -c "{in_thread}"') == "/testbed/inner t\n"


@isolated
def test_signals_do_not_disturb_the_start_of_programs(workspace: Open) -> None:
    ws = workspace()
    command = """
        cp /bin/echo /bin/sleep /tmp
        for i in $(seq 60); do
            /tmp/sleep 9 & victim=$!
            /tmp/echo x & cd /tmp && cd /testbed || exit
            kill -9 $victim
        done 2>/dev/null
        wait 2>/dev/null
    """
    assert ws.run(command).stdout == b"x\n" * 60


@isolated
def test_the_user_has_a_name_and_a_home(workspace: Open) -> None:
    assert output(workspace(), "whoami; id -gn; echo ~sandbox") == "sandbox\nsandbox\n/tmp\n"


def test_an_archive_can_be_unpacked_over_the_top_directories(workspace: Open) -> None:
    ws = workspace({"a": "1", "link": File(link="a")})
    archive = ws.run("tar c .").stdout
    assert output(ws, "tar xp -C /tmp && rm a && cp -a /tmp/. . && chmod -R u+w . && cat a", stdin=archive) == "1"


def test_the_confined_sandbox_unpacks_an_archive_but_only_into_an_empty_tree(workspace: Open) -> None:
    archive = workspace({"top/a": "1"}).run("tar cz top").stdout
    ws = workspace({"/tmp/tree.tgz": archive}, archive="tree.tgz")
    is_left = ws.run("test -f /tmp/tree.tgz").exit_code == 0
    assert is_left == (ws.tier is not Tier.CONFINED or not speedups_enabled())
    output(ws, "[ ! -f /tmp/tree.tgz ] || tar xzf /tmp/tree.tgz --strip-components=1; echo 2 >>a")
    assert ws.changes() == {"a": File(b"12\n")}
    assert output(workspace({"/tmp/tree.tgz": archive, "b": ""}, archive="tree.tgz"), "ls") == "b\n"


@isolated
def test_the_root_can_be_listed_and_searched(workspace: Open) -> None:
    ws = workspace({"sub/needle": ""})
    assert {"bin", "dev", "etc", "testbed", "tmp", "usr"} <= set(output(ws, "cd /; ls").split())
    assert output(ws, "find / -maxdepth 3 -path /proc -prune -o -name needle -print") == "/testbed/sub/needle\n"
    assert output(ws, "cd /etc; pwd -P; ! touch . new 2>&-; cd ../testbed; ls") == "/etc\nsub\n"


def test_git_works(workspace: Open) -> None:
    ws = workspace({"a": "1\n"})
    output(ws, "git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm first")
    assert output(ws, "echo 2 >a; git status -s; git rev-parse --show-toplevel") == " M a\n/testbed\n"
    assert ws.changes() == {"a": File(b"2\n")}


@isolated
def test_a_server_ends_with_its_command(workspace: Open) -> None:
    client = "import urllib.request as r; print(r.urlopen('http://localhost:8123/a').read())"
    ws = workspace({"a": "served", "client.py": client})
    server = "python -u -m http.server -b 127.0.0.1 8123 >/tmp/log 2>&1 & until [ -s /tmp/log ]; do sleep 0.02; done"
    assert output(ws, f"{server}; python client.py") == "b'served'\n"
    assert b"refused" in ws.run("python client.py").stderr


def test_background_processes_do_not_delay_or_outlive_a_command(workspace: Open) -> None:
    assert output(workspace(), "sleep 7654 & setsid nohup sleep 7654 2>&1 & echo done") == "done\n"
    assert not _running("7654")


def _running(argument: str) -> list[psutil.Process]:
    return [found for found in psutil.process_iter(["cmdline"]) if found.info["cmdline"] == ["sleep", argument]]


@pytest.mark.parametrize(
    ("command", "limits", "killed_by"),
    [
        ("sleep 100", {"timeout_s": 0.3, "cpu_s": 10}, KilledBy.WALL),
        ("while :; do :; done", {"cpu_s": 0.2}, KilledBy.CPU),
        ("yes", {"output_bytes": 1000}, KilledBy.OUTPUT),
    ],
)
def test_a_limit_ends_the_command_and_keeps_files_and_output(
    workspace: Open, command: str, limits: dict[str, float], killed_by: KilledBy
) -> None:
    ws = workspace()
    result = ws.run(f"echo once >>log; echo so far; {command}", **limits)
    assert (result.killed_by, result.truncated) == (killed_by, killed_by is KilledBy.OUTPUT)
    assert result.stdout.startswith(b"so far\n")
    assert output(ws, "cat log") == "once\n"


def test_memory_is_limited(workspace: Open) -> None:
    ws = workspace(memory_mb=64)
    assert ws.run("python -c 'import time; x = b\"x\" * 2**27; time.sleep(100)'").killed_by is KilledBy.MEMORY
    assert output(ws, "echo alive") == "alive\n"


@pytest.mark.parametrize(
    "filler",
    [
        "for ((i = 0; ; i++)); do head -c 300000 /dev/zero >big$i; done",
        "yes >/tmp/big",
        "for ((i = 0; ; i++)); do : >big$i; done",
        "exec 3>big1 4>big2; rm big1 big2; head -c 3000000 /dev/zero | tee /dev/fd/3 >&4; sleep 100",
    ],
    ids=["files", "one-file", "empty-files", "deleted-files"],
)
def test_a_full_disk_ends_the_command_and_can_be_cleaned_up(workspace: Open, filler: str) -> None:
    ws = workspace({"kept": "1"}, disk_mb=4)
    assert ws.run(filler).killed_by is KilledBy.FILES
    output(ws, "sleep 0.1; rm -f big* /tmp/big")
    assert output(ws, "head -c 2000000 /dev/zero >new; cat kept") == "1"


def test_a_file_of_the_whole_limit_is_noticed_while_others_free_space(
    workspace: Open, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("halo_forge.sandbox.workspace.disk.DiskGauge._free_space", lambda _: (0, 0))
    assert workspace({"kept": "1"}, disk_mb=4).run("yes >/tmp/big").killed_by is KilledBy.FILES


@isolated
def test_a_locked_directory_does_not_hide_its_files_from_the_limit(workspace: Open) -> None:
    filler = "mkdir -m 300 d; for i in $(seq 50); do head -c 300000 /dev/zero >d/$i; done; sleep 100"
    assert workspace(disk_mb=4).run(filler).killed_by is KilledBy.FILES


def test_quick_commands_cannot_fill_the_disk_bit_by_bit(workspace: Open) -> None:
    ws = workspace(disk_mb=2)
    results = [ws.run(f"head -c 900000 /dev/zero >{number}") for number in range(12)]
    assert [result.exit_code for result in results[:2]] == [0, 0]
    assert KilledBy.FILES in [result.killed_by for result in results]
    assert sum(len(file.content) for file in ws.changes().values() if file) < 8_000_000


def test_sparse_files_count_with_their_length(workspace: Open) -> None:
    ws = workspace(disk_mb=4)
    assert ws.run("truncate -s 3M one").killed_by is None
    assert ws.run("truncate -s 3M $(seq 9)").killed_by is KilledBy.FILES
    with pytest.raises(UserError, match="give changes"):
        ws.changes()
    assert list(ws.changes(lambda path, size: path == "one")) == ["one"]


def test_changes_are_those_of_content_mode_and_links(workspace: Open) -> None:
    ws = workspace(dict.fromkeys(("same", "touched", "edited", "run", "gone", "dir/file", "linked"), "old"))
    output(
        ws,
        "cp -p edited /tmp/stamp; printf new >edited; touch -r /tmp/stamp edited; printf old >touched; chmod +x run;"
        "rm -r gone dir; printf 1 >dir; ln -sf /etc/hosts linked; mkdir -p empty sub/.git; : >sub/.git/x; mkfifo fifo;"
        r"truncate -s 1G huge; : >$'\xff'",
    )
    assert ws.changes(lambda path, size: size < 100) == {
        "dir": File(b"1"),
        "dir/file": None,
        "edited": File(b"new"),
        "gone": None,
        "linked": File(link="/etc/hosts"),
        "run": File(b"old", executable=True),
        os.fsdecode(b"\xff"): File(),
    }
    output(ws, "rm huge")
    ws.mark()
    ws.write("dir", "2")
    assert ws.changes() == {"dir": File(b"2")}


def test_permissions_lock_out_neither_later_commands_nor_changes(workspace: Open) -> None:
    ws = workspace()
    ws.write("ours/a", "1")
    output(ws, "echo 2 >>ours/a; echo 3 >ours/b; chmod 0 ours/b")
    with pytest.raises(PermissionError):
        ws.read("ours/b")
    ws.run("chmod 0 ours; chmod 0 /tmp /testbed")
    assert ws.changes() == {"ours/a": File(b"12\n"), "ours/b": File(b"3\n")}
    output(ws, "chmod -R u+rwx ours && rm -r ours && touch /tmp/x")


def test_reading_and_writing_stay_inside(workspace: Open, tmp_path: Path) -> None:
    (secret := tmp_path / "secret").write_text("secret")
    ws = workspace({"a": "1", "out": File(link=os.path.relpath("/", "/a/b/c/d/e") + "/etc")})
    ws.write("host", File(link=str(secret)))
    output(ws, "ln -s /testbed/a /tmp/in; ln -s loop loop; mkfifo fifo")
    assert ws.read("/tmp/in") == ws.read("../testbed/a") == b"1"
    for path in ("out/hosts", "../lock", "/etc/hosts", "/tmp/../lock"):
        with pytest.raises(PermissionError):
            ws.read(path)
    with pytest.raises(PermissionError):
        ws.write("../beside", "x")
    with contextlib.suppress(PermissionError):  # below /tmp, the link leads into the workspace's own /tmp
        ws.write("host", "overwritten")
    assert secret.read_text() == "secret"
    for path, number in (("loop", errno.ELOOP), ("fifo", errno.EINVAL), (".", errno.EISDIR), ("b", errno.ENOENT)):
        with pytest.raises(OSError, match=rf"Errno {number}\].*'{path}'"):
            ws.read(path)
    assert ws.read("a", max_bytes=0) == b""


def test_a_directory_is_copied(workspace: Open, tmp_path: Path) -> None:
    (tmp_path / "sub").mkdir(mode=0o700)
    (tmp_path / "sub/run").write_text("#!/bin/sh\necho ran")
    (tmp_path / "sub/run").chmod(0o500)
    (tmp_path / "link").symlink_to("sub/run")
    ws = workspace(tmp_path)
    assert output(ws, "./link; readlink link; rm -r sub") == "ran\nsub/run\n"
    assert (ws.changes(), (tmp_path / "sub/run").exists()) == ({"sub/run": None}, True)


@isolated
def test_the_machine_and_other_workspaces_are_out_of_reach(workspace: Open, tmp_path: Path) -> None:
    shown = tmp_path / "shown"
    shown.mkdir()
    for path in (tmp_path / "private", shown / "hidden", shown / "visible"):
        path.write_text(path.name)
    ws, other = workspace(read_only=[shown], hidden=[shown / "hidden"]), workspace({"theirs": "theirs"})
    output(other, "cp theirs /tmp")
    files = f"{tmp_path}/private {shown}/hidden {shown}/visible /tmp/theirs /tmp/halo-forge-*/*/theirs ../*/theirs"
    for _ in range(2):
        assert ws.run(f"cat {files}; echo x >{shown}/visible").stdout == b"visible"
    if tmp_path.is_relative_to("/tmp"):
        assert ws.run(f"mv /tmp/{tmp_path.parts[2]} /tmp/moved").exit_code == 1
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert ws.run(f"echo >/dev/tcp/127.0.0.1/{server.getsockname()[1]}").exit_code == 1


def test_workspaces_run_side_by_side(workspace: Open) -> None:
    def count(name: str) -> str:
        ws = workspace()
        return [output(ws, f"printf {name} >>/tmp/log; cd /tmp; cat log") for _ in range(3)][-1]

    with ThreadPoolExecutor(3) as pool:
        assert list(pool.map(count, "abc")) == ["aaa", "bbb", "ccc"]


@isolated
def test_a_cancelled_command_leaves_the_workspace_usable(sandbox: Sandbox) -> None:
    cancel = threading.Event()
    with contextlib.closing(_open(sandbox.tier, cancel)) as own, hf.Workspace(sandbox=own) as ws:
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(ws.run, "echo 1 >a; sleep 7655")
            wait_until(lambda: _running("7655"))
            cancel.set()
            assert isinstance(running.exception(), Cancelled)
        cancel.clear()
        assert output(ws, "cat a") == "1\n"
    with pytest.raises(JudgeError, match="closed"):
        ws.run("true")


@pytest.mark.parametrize("end", ["close", "kill"])
def test_nothing_is_left(sandbox: Sandbox, tmp_path: Path, end: str) -> None:
    program = f"""
import halo_forge
with halo_forge.Workspace(sandbox="{sandbox.tier}") as ws:
    ws.run("mkdir -p a/b; chmod 0 a; setsid sleep 7656 & sleep 7656", timeout_s={0.2 if end == "close" else 100})
"""
    with subprocess.Popen([sys.executable, "-c", program], env=os.environ | {"TMPDIR": str(tmp_path)}) as process:
        if end == "kill":
            wait_until(lambda: len(_running("7656")) == 2)
            assert list(tmp_path.iterdir())
            process.kill()
    assert process.returncode == (0 if end == "close" else -signal.SIGKILL)
    wait_until(lambda: not _running("7656") and not list(tmp_path.iterdir()))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"path": "work"}, "absolute path"),
        ({"path": "/usr/work"}, "absolute path"),
        ({"sandbox": "docker"}, "no sandbox 'docker'"),
        ({"timeout_s": 0}, "timeout_s must be"),
        ({"env": {"A=B": ""}}, "environment variable"),
        ({"read_only": [Path("/no/such")]}, "does not exist"),
        ({"files": Path("/no/such")}, "No such file"),
        ({"files": {"../a": ""}}, "Outside the workspace"),
        ({"files": {"a": "", "a/b": ""}}, "Not a directory"),
    ],
)
def test_bad_arguments_get_one_line(options: dict[str, Any], message: str) -> None:
    with pytest.raises(hf.UserError, match=message):
        hf.Workspace(**options)
