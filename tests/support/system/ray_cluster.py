"""A Ray cluster on this machine, in network and process namespaces of its own: nothing of it reaches another host."""

from __future__ import annotations

import os
import secrets
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from e2e.conftest import HALO_FORGE, Answer

ADDRESS = "127.0.0.1:6399"
_UNSHARE = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")
_START_S = 120
_NODE = ("--node-ip-address=127.0.0.1", "--object-store-memory=100000000", "--disable-usage-stats", "--block")
# Ray numbers the files of one machine's nodes up to TMP_MAX, which is 20 in current Pythons. The tests start more.
_RAY = ("python", "-c", "import tempfile; tempfile.TMP_MAX = 1000; from ray.scripts.scripts import main; main()")


def can_be_started() -> bool:
    """Whether this user may make the namespaces."""
    return subprocess.run([*_UNSHARE, "true"], capture_output=True, check=False).returncode == 0


class RayCluster:
    """Nodes with one processor each, and a head without any."""

    def __init__(self, folder: Path, holder: int) -> None:
        """Args:
        holder: the first process of the namespaces.
        """
        self.nodes: list[subprocess.Popen[bytes]] = []  # those that every test finds, without the head
        self._folder = folder
        self._holder = holder
        self._started: list[subprocess.Popen[bytes]] = []
        self._env = {
            **os.environ, "RAY_TMPDIR": str(folder), "RAY_AUTH_TOKEN": secrets.token_hex(), "RAY_worker_niceness": "0",
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}", "COLUMNS": "160", "NO_COLOR": "1",
            "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",  # or Ray looks for a route to the internet
        }  # fmt: skip

    def start(
        self, *command: str, directory: Path | None = None, output: Path, env: Mapping[str, str] | None = None
    ) -> subprocess.Popen[bytes]:  # fmt: skip
        """Start a command in the namespaces. Both of its outputs go to a file."""
        place = self._folder if directory is None else directory
        inside = ["nsenter", f"--target={self._holder}", "--net", "--pid", "--mount", f"--wdns={place}", *command]
        with output.open("w") as file:
            process = subprocess.Popen(inside, env={**self._env, **(env or {})}, stdout=file, stderr=subprocess.STDOUT)
        self._started.append(process)
        return process

    def halo(self, directory: Path, *words: str, timeout_s: float = 300) -> Answer:
        """Run halo-forge to its end. What it wrote to standard output counts as written to standard error."""
        output = directory / "output.txt"
        process = self.start(str(HALO_FORGE), *words, directory=directory, output=output)
        return Answer(process.wait(timeout_s), "", output.read_text())

    def add_node(self, *options: str, env: Mapping[str, str] | None = None, name: str = "") -> subprocess.Popen[bytes]:
        """Start a node and return its main process. With a `name`, it has that host name."""
        log = self._folder / f"node-{len(self._started)}.log"
        if not options:  # Ray lets no node join without this; its address is given, and the namespace has no route out
            options = (f"--address={ADDRESS}", "--num-cpus=1")
            env = {**(env or {}), "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "1"}
        named = ("unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', name) if name else ()
        process = self.start(*named, *_RAY, "start", *options, *_NODE, output=log, env=env)
        until = time.monotonic() + _START_S
        while "Ray runtime started" not in log.read_text():
            assert process.poll() is None, log.read_text()
            assert time.monotonic() < until, log.read_text()
            time.sleep(0.1)
        return process

    @property
    def head(self) -> subprocess.Popen[bytes]:
        """The main process of the head node."""
        return next(process for process in self._started if "--head" in str(process.args))

    def wait(self) -> None:
        """Wait for all commands, once the namespaces have ended."""
        for process in self._started:
            process.wait()

    def judging_processes(self) -> list[psutil.Process]:
        """The judges on all nodes, their guards, and what runs in their sandboxes."""
        first, found = {self._holder, *(process.pid for process in self._started)}, []
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                words = " ".join([*process.cmdline(), *process.environ()])
                is_judging = "NodeJudge" in words or "HALO_FORGE_JOB" in words
                if is_judging and any(parent.pid in first for parent in process.parents()):
                    found.append(process)
        return found


def kill(node: subprocess.Popen[bytes]) -> None:
    """Kill all processes of a node at once, as if its machine was switched off."""
    main = psutil.Process(node.pid)
    stopped: set[psutil.Process] = set()
    while running := {main, *main.children(recursive=True)} - stopped:  # they may start others until they are stopped
        for process in running:
            with suppress(psutil.NoSuchProcess):
                process.suspend()
        stopped |= running
    for process in stopped:
        with suppress(psutil.NoSuchProcess):
            process.send_signal(signal.SIGKILL)


@contextmanager
def ray_cluster(nodes: int, env: Mapping[str, str] | None = None) -> Iterator[RayCluster]:
    """A cluster that ends with the context, whatever is left in it."""
    with (
        tempfile.TemporaryDirectory(prefix="ray", ignore_cleanup_errors=True) as folder,  # Ray needs a short path
        subprocess.Popen([*_UNSHARE, "cat"], stdin=subprocess.PIPE) as process,  # also ends if this process is killed
    ):
        while not (holders := psutil.Process(process.pid).children()):
            time.sleep(0.01)
        cluster = RayCluster(Path(folder), holders[0].pid)
        try:
            assert cluster.start("ip", "link", "set", "lo", "up", output=Path(folder, "ip.log")).wait() == 0
            port = ADDRESS.partition(":")[2]
            # Without this file in its home, the head asks cloud providers' metadata services where it runs.
            Path(folder, "ray_bootstrap_config.yaml").write_text("max_workers: 0\n")
            of_head = {**(env or {}), "HOME": folder}
            cluster.add_node("--head", f"--port={port}", "--num-cpus=0", "--include-dashboard=false", env=of_head)
            for _ in range(nodes):
                cluster.nodes.append(cluster.add_node(env=env))
            yield cluster
        finally:
            process.kill()
            cluster.wait()
