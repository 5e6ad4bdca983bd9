"""What works without a container. These tests run on Linux, macOS and Windows, and need only halo-forge and pytest."""

from __future__ import annotations

import csv
import json
import os
import shutil
import socket
import subprocess
import sys
import threading
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from halo_forge.cli.commands.benchmark import RunOptions
from halo_forge.cli.container.channel import Channel, listen
from halo_forge.cli.container.checks import check_names
from halo_forge.cli.container.image import write_context
from halo_forge.cli.container.launcher import host_for, run_options
from halo_forge.cli.container.sharing import shared_by
from halo_forge.errors import UserError
from halo_forge.settings.roles import roles_of

STORED = Path(__file__).parents[2] / "golden" / "earlier"
HALO_FORGE = (sys.executable, "-m", "halo_forge")
FOLDER = Path("my résultats")
OLD, NEW = str(FOLDER / "a877dbe6.json"), str(FOLDER / "f7b5bedd.json")
DEADLINE_S = 300

not_on_linux = pytest.mark.skipif(sys.platform == "linux", reason="only on macOS or Windows")


@pytest.fixture(autouse=True)
def work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path.resolve() / "my work"
    (folder / FOLDER).mkdir(parents=True)
    for name in ("a877dbe6", "f7b5bedd"):
        for file in (STORED / "finished").glob(f"{name}.*"):
            shutil.copy(file, folder / FOLDER)
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PYTHONIOENCODING", "utf-8")
    return folder


def halo(*words: str, status: int = 0) -> str:
    done = subprocess.run([*HALO_FORGE, *words], input="", capture_output=True, encoding="utf-8", timeout=DEADLINE_S)
    assert done.returncode == status, done.stderr
    return done.stdout + done.stderr


def test_results_are_compared() -> None:
    assert "pass@1" in halo("benchmark", "compare", OLD, NEW, "--output", "both.json", "--html", "new/both.html")
    assert len(json.loads(Path("both.json").read_bytes())["models"]) == 2
    assert "pass@1" in Path("new/both.html").read_text(encoding="utf-8")


def test_the_command_that_a_report_suggests_works_in_the_systems_shell() -> None:
    shell = {"shell": True, "input": "", "capture_output": True, "encoding": "utf-8", "timeout": DEADLINE_S}
    report = subprocess.run(f'"{sys.executable}" -m halo_forge benchmark report "{NEW}"', **shell)
    (command,) = (line for line in report.stdout.splitlines() if "--show" in line)
    done = subprocess.run(command, **shell)
    assert done.returncode == 0, done.stderr
    assert "wrong_answer" in done.stdout


def test_a_report_is_written_as_a_page() -> None:
    halo("benchmark", "report", NEW, "--html", "report.html")
    assert "pass@1" in Path("report.html").read_text(encoding="utf-8")


def test_the_viewer_shows_finished_and_unfinished_runs() -> None:
    shutil.copytree(STORED / "a53b244d", FOLDER / "new")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([*HALO_FORGE, "view", str(FOLDER), "--port", "0"], text=True, **pipes) as viewer:
        try:
            url = viewer.stdout.readline().strip()
            runs = page(f"{url}runs")
            links = [part.partition('"')[0] for part in runs.split('href="')[1:] if part.startswith("page?")]
            assert len(links) == 3
            assert all("pass@1" in page(url + link) for link in links)
        finally:
            viewer.kill()


def page(url: str) -> str:
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=DEADLINE_S) as response:
        return response.read().decode()


@not_on_linux
def test_without_an_engine_one_line_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    folders = os.environ["PATH"].split(os.pathsep)
    kept = [one for one in folders if not (shutil.which("docker", path=one) or shutil.which("podman", path=one))]
    monkeypatch.setenv("PATH", os.pathsep.join(kept))
    assert "install and start Docker or podman" in halo("doctor", status=1)
    (line,) = halo("benchmark", "run", "--model", "smollm2-135m", "--prompts", "demo", status=2).splitlines()
    assert "install and start Docker or podman" in line


@not_on_linux
def test_every_function_can_be_imported_and_those_that_need_linux_say_so() -> None:
    import halo_forge as hf

    assert all(getattr(hf, name) for name in hf.__all__)
    assert hf.compare(OLD, NEW).headline
    for call in (lambda: hf.run("smollm2-135m", "demo"), hf.Workspace):
        with pytest.raises(hf.UserError, match="needs Linux; use the command halo-forge"):
            call()


def test_the_container_gets_the_named_paths_and_finds_them_as_they_were_typed(work: Path) -> None:
    problems, output = work.parent / "a, b" / "set.jsonl", work.parent / "out" / "r.json"
    problems.parent.mkdir()
    problems.touch()
    shared = shared_by({"prompts": str(problems), "output": str(output), "only": OLD}, roles_of(RunOptions))
    host = host_for(shared)
    options = run_options(shared, host)

    top = host.prefix + work.parent.as_posix()
    if sys.platform == "win32":
        top = f"/host/{work.drive[0].lower()}{work.parent.as_posix()[2:]}"
    assert list(csv.reader(option for option in options if option.startswith("type=bind"))) == [
        ["type=bind", f"source={problems}", f"target={top}/a, b/set.jsonl", "readonly"],
        ["type=bind", f"source={work}", f"target={top}/my work"],
        ["type=bind", f"source={output.parent}", f"target={top}/out"],
    ]
    assert options[options.index("--workdir") + 1] == f"{top}/my work"
    assert [host.inside(str(path)) for path in (output, OLD)] == [f"{top}/out/r.json", "my résultats/a877dbe6.json"]
    assert host.outside(f"wrote {top}/out/r.json") == f"wrote {output}"


@pytest.mark.parametrize(
    ("option", "value"),
    [("prompts", "humanevl"), ("prompts", "load.py"), ("verifier", "gccc"), ("only", "ids.txt"), ("model", "a.gguf")],
)
def test_a_wrong_name_is_found_without_the_image(option: str, value: str) -> None:
    right = {"prompts": "owner/set", "model": "smollm2-135m", "verifier": "gcc"}
    check_names(shared_by(right, roles_of(RunOptions)), engine=None, has_plugins=False)
    with pytest.raises(UserError, match=value):
        check_names(shared_by(right | {option: value}, roles_of(RunOptions)), engine=None, has_plugins=False)


def test_the_image_is_built_from_the_installed_package() -> None:
    write_context(Path("context"))
    assert "tree-sitter" in Path("context/pyproject.toml").read_text()  # although only Linux installs it
    assert b"\r" not in Path("context/src/halo_forge/tasks/swe_bench/install.sh").read_bytes()
    assert Path("context/Dockerfile").is_file()


@pytest.fixture
def channels() -> Iterator[tuple[Channel, Channel]]:
    with ExitStack() as stack:
        pipes = [
            [stack.enter_context(open(fd, mode)) for fd, mode in zip(os.pipe(), ("rb", "wb"), strict=True)]
            for _ in "ab"
        ]
        ends = Channel(pipes[0][0], pipes[1][1], is_host=True), Channel(pipes[1][0], pipes[0][1], is_host=False)
        readers = [threading.Thread(target=list, args=[end.messages()]) for end in ends]
        for reader in readers:
            reader.start()
        yield ends
        for end in ends:
            end.close()
        for reader in readers:
            reader.join()


def test_the_channel_reaches_only_the_named_server(channels: tuple[Channel, Channel]) -> None:
    host, container = channels
    with listen("127.0.0.1", 0) as server, listen("127.0.0.1", 0) as entrance:
        server.settimeout(DEADLINE_S)
        port = server.getsockname()[1]
        container.forward(entrance, port)
        with socket.create_connection(entrance.getsockname(), DEADLINE_S) as client:
            assert client.recv(1) == b""

        host.servers[port] = "127.0.0.1"
        data = os.urandom(2**20)
        with socket.create_connection(entrance.getsockname(), DEADLINE_S) as client, server.accept()[0] as served:
            served.sendall(b"!")
            assert client.recv(1) == b"!"
            client.sendall(data)
            client.close()
            with served.makefile("rb") as stream:
                assert stream.read() == data  # the end arrives too, which stops a model
