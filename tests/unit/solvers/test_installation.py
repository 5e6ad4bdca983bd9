"""Reading an agent program's file, and finding what the sandbox has to show of it."""

from __future__ import annotations

import os
import venv
from pathlib import Path

import pytest

from halo_forge.cli.options import AgentOptions
from halo_forge.errors import UserError
from halo_forge.solvers.program.definition import Program, read_program, shipped_programs
from halo_forge.solvers.program.installation import find_installation


def written(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)
    return path


def program_in(folder: Path, text: str) -> Program:
    return read_program(str(written(folder / "mine.toml", text)))


@pytest.fixture
def on_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    folder = tmp_path / "local/bin"
    folder.mkdir(parents=True)
    monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")
    return folder


def test_each_shipped_program_says_how_to_install_it_and_is_in_the_help(on_path: Path) -> None:
    assert len(shipped_programs()) == 7
    os.environ["PATH"] = str(on_path)
    for name in shipped_programs():
        assert name in AgentOptions.__annotations__["agent_program"].__metadata__[0].help
        with pytest.raises(UserError, match=r"on PATH; install it \((npm|pipx) install"):
            find_installation(read_program(name))


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "it needs a command"),
        ('command = ["a", "b"]', "as one string"),
        ('command = "a"\nread = "b"', "read has to be a list"),
        ('command = "a"\nshell_tol = "b"', "there is no key 'shell_tol'.*shell_tool"),
        ('command = "a"\nenv = {A = 1}', "'A' in env has to be a string"),
        ('command = "a"\nfiles = {"/etc/passwd" = ""}', "has to be in the home directory"),
        ('command = "a"\nfiles = {"~/../workspace/a" = ""}', "has to be in the home directory"),
        ('command = "a"\nread = ["missing"]', "missing, which does not exist"),
        ('command = "a"\nread = ["~"]', "keep the program in a directory of its own"),
        ('command = "a"\nread = ["."]', "and with it .*problems.jsonl"),
        ("command = a", "not TOML"),
    ],
)
def test_a_mistake_in_the_file_is_named(tmp_path: Path, text: str, words: str) -> None:
    with pytest.raises(UserError, match=words):
        find_installation(program_in(tmp_path, text), [str(tmp_path / "problems.jsonl")])


def test_only_what_changes_an_episode_changes_the_identity(tmp_path: Path) -> None:
    first = program_in(tmp_path, 'command = "a"').digest
    assert program_in(tmp_path, "\ufeff# Mine.\r\ncommand = 'a'\r\nname = 'b'\r\n").digest == first
    assert program_in(tmp_path, 'command = "a"\nenv.A = "1"').digest != first
    versions = set()
    for text in ("1", "2"):
        written(tmp_path / "agent.py", text)
        versions.add(
            find_installation(program_in(tmp_path, 'command = "python agent.py"\nread = ["agent.py"]')).version
        )
    assert len(versions) == 2


def test_a_package_of_npm_is_shown_with_its_runtime_and_without_its_neighbours(tmp_path: Path, on_path: Path) -> None:
    package = tmp_path / "local/lib/node_modules/@maker/coder"
    written(package / "package.json", '{"version": "1.2.3"}')
    written(package / "dist/package.json", '{"type": "module"}')
    script = written(package / "dist/cli.js", "#!/usr/bin/env -S runner --fast\n")
    (on_path / "coder").symlink_to(script)
    runner = written(on_path / "runner", "\x7fELF")
    found = find_installation(program_in(tmp_path, 'command = "A=1 coder --go"'))
    assert found.commands == {"coder": (str(runner), "--fast", str(script))}
    assert (found.read_only, found.version) == ((runner, tmp_path / "local/lib/node_modules"), "1.2.3")


def test_a_python_program_is_shown_with_its_environment(tmp_path: Path, on_path: Path) -> None:
    venv.create(tmp_path / "env", symlinks=True)
    (packages,) = (tmp_path / "env").glob("lib/*/site-packages")
    written(packages / "coder-4.5.dist-info/METADATA", "Name: coder\nVersion: 4.5\n")
    written(packages / "coder-4.5.dist-info/entry_points.txt", "[console_scripts]\ncoder = coder:main\n")
    (on_path / "coder").symlink_to(written(tmp_path / "env/bin/coder", "#!/bin/sh\nexec python\n"))
    found = find_installation(program_in(tmp_path, 'command = "coder"'))
    assert (found.version, packages in found.read_only) == ("4.5", True)
    assert found.commands["coder"][0] == str(tmp_path / "env/bin/python")
