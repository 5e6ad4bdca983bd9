"""What a container gets of the user's system. tests/systems has the real engines, and Windows."""

from __future__ import annotations

import os
from pathlib import Path
from pkgutil import resolve_name
from typing import get_type_hints

import pytest

from halo_forge import errors, host
from halo_forge.cli.app import _COMMANDS
from halo_forge.cli.commands.benchmark import MergeOptions, RunOptions, ScoreOptions, SuiteOptions
from halo_forge.cli.container.image import find_image
from halo_forge.cli.container.launcher import host_for, run_options
from halo_forge.cli.container.sharing import Shared, shared_by
from halo_forge.errors import StoreError, UserError
from halo_forge.host import Host
from halo_forge.settings.roles import Role, roles_of
from halo_forge.settings.values import expand_user_path
from halo_forge.store import heartbeat
from halo_forge.store.files import lock, unlock

WINDOWS = Host("win32", "cmd", "halo-forge", [r"C:\My Work", r"\\nas\sets"], "/host")


@pytest.fixture(autouse=True)
def in_a_subfolder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "work").mkdir()
    monkeypatch.chdir(tmp_path / "work")


def shared(**values: object) -> Shared:
    commands = map(roles_of, (RunOptions, ScoreOptions, MergeOptions, SuiteOptions))
    return shared_by(values, next(roles for roles in commands if values.keys() - {"results_jsonl"} <= roles.keys()))


def other_mounts(found: Shared) -> dict[str, bool]:
    return {
        os.path.relpath(path, ".."): is_writable for path, is_writable in found.paths.items() if path != os.getcwd()
    }


def make(*names: str, text: str = "") -> None:
    for path in (Path("..", name) for name in names):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


def test_every_option_with_text_declares_how_it_enters_the_container() -> None:
    for command in (command for group in _COMMANDS.values() for command in group.values() if not command.is_native):
        options = resolve_name(f"halo_forge.cli.commands.{command.options}")
        roles = roles_of(options)
        for name, hint in get_type_hints(options, include_extras=True).items():
            if hasattr(hint, "__metadata__") and hint.__origin__ in (str, str | None, list[str], list[str] | None):
                assert name in roles, f"declare the role of {name}"
                assert roles[name] is not Role.TEXT or hint.__metadata__[0].parser is not expand_user_path


def test_a_linked_folder_of_results_is_mounted() -> None:
    make("disk/x")
    Path("results").symlink_to("../disk")
    assert other_mounts(shared(output=None)) == {"disk": True}


def test_a_heartbeat_keeps_a_second_container_out_until_it_stops(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(heartbeat, "container_host", lambda: WINDOWS)
    (beat := Path(".r.run.json.heartbeat")).touch()
    monkeypatch.setattr("time.sleep", lambda _: os.utime(beat, (0, beat.stat().st_mtime + 1)))
    with pytest.raises(StoreError, match="another process is writing"):
        lock(Path("r.run.json"))

    monkeypatch.setattr("time.sleep", lambda _: None)
    unlock(lock(Path("r.run.json")))


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({"prompts": "humaneval", "output": "results/r.json", "system_prompt": ".."}, {}),
        ({"prompts": "../d/p.jsonl", "output": "../new/r.json"}, {"d/p.jsonl": False, "new": True}),
        ({"prompts": "link/p.jsonl"}, {"d/p.jsonl": False}),
        ({"model": "scripted:../d/p.jsonl", "compile_flags": "-O2 -I../t"}, {"d/p.jsonl": False, "t": False}),
        ({"compile_flags": "-I/usr/lib -I ../t", "html": "../t/out/r.html"}, {"t": False, "t/out": True}),
        ({"model": "../m-00001-of-00002.gguf"}, {"m-00001-of-00002.gguf": False, "m-00002-of-00002.gguf": False}),
        ({"model": "../t/cycle_1_final"}, {"t": True}),
        ({"results": ["../d/r.json"]}, {"d": True}),
        ({"samples_file": "../d/p.jsonl", "results_jsonl": True}, {"d": True}),
    ],
)
def test_only_what_is_named_is_mounted(values: dict[str, object], expected: dict[str, bool]) -> None:
    make("d/p.jsonl", "d/r.json", "d/r.run.json", "t/x", "m-00001-of-00002.gguf", "m-00002-of-00002.gguf", "n.gguf")
    Path("link").symlink_to("../d")
    assert other_mounts(shared(**values)) == expected


def test_a_suite_names_paths_servers_and_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    lines = ['output = "../out"', 'benchmarks = ["p.jsonl"]', "[[models]]", 'model = "http://localhost:1234/v1#a"']
    make("d/s.toml", text="\n".join([*lines, 'header = {X-Team = "$TEAM"}']))
    make("d/p.jsonl")
    for name in ("TEAM", "OPENAI_API_KEY", "AWS_SECRET_ACCESS_KEY"):
        monkeypatch.setenv(name, "s3cret")

    found = shared(file="../d/s.toml")
    assert other_mounts(found) == {"d/p.jsonl": False, "d/s.toml": False, "out": True}
    assert (1234 in found.ports, found.local_models) == (True, [])
    options = " ".join(run_options(found, host_for(found)))
    assert all(f"--env {name}" in options for name in ("TEAM", "OPENAI_API_KEY"))
    assert not any(word in options for word in ("s3cret", "AWS_", "--privileged", "--cap-add", ".sock"))


@pytest.mark.parametrize(
    ("model", "ports"),
    [
        ("http://127.0.0.1:1,http://[::1]:2/v1", {1, 2}),
        ("https://LOCALHOST#m", {443}),
        ("http://localhost.ai:3", set()),
    ],
)
def test_only_local_servers_get_a_tunnel(model: str, ports: set[int]) -> None:
    assert shared(model=model).ports - shared().ports == ports


def test_a_pipe_is_refused() -> None:
    with pytest.raises(UserError, match="/dev/stdin is a pipe"):
        shared(samples_file="/dev/stdin")


@pytest.mark.parametrize(("path", "prefix"), [("/Users/ann", ""), ("/data", "/host"), ("/usr/src/app", "/host")])
def test_each_mount_has_a_directory_above_it_that_no_program_needs(path: str, prefix: str) -> None:
    assert host_for(Shared({"/home/ann/work": True, path: True})).prefix == prefix


@pytest.mark.parametrize(
    ("typed", "inside"),
    [
        (r"C:\My Work\out\r.json", "/host/c/My Work/out/r.json"),
        (r"scripted:\\nas\sets\a.jsonl", "scripted:/host/nas/sets/a.jsonl"),
        (r"D:\missing.jsonl", r"D:\missing.jsonl"),
        ("http://localhost:1234/v1#a/b", "http://localhost:1234/v1#a/b"),
    ],
)
def test_a_windows_path_is_shown_as_it_was_typed(typed: str, inside: str) -> None:
    assert WINDOWS.inside(typed) == WINDOWS.inside(inside) == inside
    assert WINDOWS.outside(f"see {inside} and /host/name") == f"see {typed} and /host/name"


@pytest.mark.parametrize(
    ("shell", "expected"),
    [
        ("sh", """'my dir\\' 'a\\b' 1,5 'X=$Y' '{"a":1}'"""),
        ("cmd", '"my dir\\\\" a\\b "1,5" "X=$Y" "{""a"":1}"'),
        ("powershell", """'my dir\\' a\\b '1,5' 'X=$Y' '{"a":1}'"""),
    ],
)
def test_a_command_is_quoted_for_the_users_shell(monkeypatch: pytest.MonkeyPatch, shell: str, expected: str) -> None:
    monkeypatch.setattr(host, "user_shell", lambda: shell)
    assert host.shell_join(["my dir\\", "a\\b", "1,5", "X=$Y", '{"a":1}']) == expected


def test_a_missing_extra_is_added_to_the_image(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(errors, "container_host", lambda: WINDOWS)
    monkeypatch.setenv("HALO_FORGE_CONTAINER_PACKAGES", "mine")
    assert errors.pip_install("halo-forge[train]") == "export HALO_FORGE_CONTAINER_PACKAGES='mine halo-forge[train]'"


def test_an_engine_that_does_not_run_is_quoted(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("docker").write_text("#!/bin/sh\necho no daemon >&2; exit 1")
    Path("docker").chmod(0o755)
    monkeypatch.setenv("PATH", os.getcwd())
    with pytest.raises(UserError, match=r"^docker does not answer \(no daemon\); start it"):
        find_image()


def test_windows_sees_that_a_run_is_alive(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(heartbeat, "container_host", lambda: WINDOWS)
    with heartbeat.beating(Path("r.run.json")):
        assert heartbeat.is_beating(Path("r.run.json"))
    assert (heartbeat.is_beating(Path("r.run.json")), os.listdir()) == (False, [])


def test_a_named_service_brings_its_own_variables_and_its_local_port(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("ANTHROPIC_API_KEY", "GROQ_API_KEY", "XAI_API_KEY"):
        monkeypatch.setenv(name, "secret")
    monkeypatch.setenv("OLLAMA_HOST", "0.0.0.0")
    found = shared(model=["ollama:*", "anthropic:m", "https://api.x.ai/v1#m"])
    assert {name for name in found.variables if name.endswith("_KEY")} == {"ANTHROPIC_API_KEY", "XAI_API_KEY"}
    assert ("OLLAMA_HOST" in found.variables, 11434 in found.ports, found.local_models) == (True, True, [])
