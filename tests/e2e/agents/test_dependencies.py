"""`data prepare` with the real npm and cargo, against registries on loopback, and runs that need what it prepared."""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import Answer, CommandLine
from halo_forge.errors import UserError
from halo_forge.problems.rows import read_row
from halo_forge.tasks.dependencies.store import Dependency
from support.problems.exercises import file_server, packed

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("sandbox")]

JAR, JAR_PATH = b"PK a jar", "/org/example/tool/1.0/tool-1.0.jar"
OK = 'echo "ok 1 - works" >"$REPORT"'
SCORE = ("benchmark", "score", "samples.jsonl", "-p", "p.jsonl", "--k", "1", "--no-hardware-metrics", "-o", "r.json")


def problem(dependencies: dict[str, Any], test: str, files: dict[str, str] | None = None, name: str = "a") -> Any:
    """A project whose one test passes if the command `test` does."""
    project = {"files": files, "editable": "a.sh", "test": f"{test} && {OK}", "expected_tests": "works"}
    return {"id": name, "prompt": "Do it.", "project": {**project, "dependencies": dependencies}}


@dataclass
class Machine:
    """A command line with an empty cache, whose registries are all one server with `files`."""

    halo: CommandLine
    files: dict[str, bytes] = field(default_factory=dict)
    asked: list[str] = field(default_factory=list)
    address: str = ""
    path: str = os.environ["PATH"]

    def __call__(self, *words: str) -> Answer:
        home = self.halo.directory
        (home / "cargo").mkdir(exist_ok=True)
        mirror = f'[source.crates-io]\nreplace-with = "own"\n[source.own]\nregistry = "sparse+{self.address}/"\n'
        (home / "cargo/config.toml").write_text(mirror)
        env: dict[str, object] = {
            "XDG_CACHE_HOME": home / "cache",
            "CARGO_HOME": home / "cargo",
            "npm_config_cache": home / "npm",
        }
        env |= {"CARGO_NET_OFFLINE": "false", "PATH": self.path}
        addresses = dict.fromkeys(("HALO_FORGE_MAVEN_URL", "npm_config_registry", "NPM_CONFIG_REGISTRY"), self.address)
        return self.halo(*words, env={name: str(value) for name, value in (env | addresses).items()})

    def prepare(self, *problems: Any) -> Answer:
        self.halo.write("p.jsonl", *problems)
        self.halo.write("samples.jsonl", *({"task_id": one["id"], "solution": "a.sh\n```\n:\n```"} for one in problems))
        return self("data", "prepare", "p.jsonl")

    def passes(self) -> bool:
        answer = self(*SCORE)
        assert answer.status == 0, answer.err
        return all(line["outcome"] == "accepted" for line in self.halo.lines("r.samples.jsonl"))


@pytest.fixture
def machine(halo: CommandLine) -> Iterator[Machine]:
    machine = Machine(halo)
    with file_server(machine.files, machine.asked) as machine.address:
        yield machine


def test_jars_and_setup_are_prepared_once_read_only_and_part_of_the_run(machine: Machine) -> None:
    machine.files[JAR_PATH] = JAR
    needs = {"maven": "org.example:tool:1.0", "setup": 'cat "$CLASSPATH" * >"$PREBUILT/made"', "setup_files": "seen"}
    test = '[ "$(cat "$PREBUILT/made")" = "PK a jar!" ] && ! touch "$PREBUILT/made" && ! rm "$CLASSPATH"'
    problems = [problem(needs, test, {"seen": "!", "unseen": name}, name) for name in "ab"]
    assert len(machine.prepare(*problems).out.splitlines()) == 2
    assert machine.prepare(*problems).status == 0
    assert machine.asked == [JAR_PATH]
    assert machine.passes()
    assert machine.halo.json("r.json")["run"]["tools"]["org.example:tool:1.0"].startswith("1.0 (")
    machine.files[JAR_PATH] = b"PK another"
    assert machine("data", "prepare", "p.jsonl", "--fresh").status == 0
    again = machine(*SCORE)
    assert (again.status, "the judge has changed (tools.org.example:tool:1.0" in again.err) == (0, True)
    assert machine.halo.json("r.json")["samples"]["passed"] == 0


@pytest.mark.quick
def test_a_run_says_what_is_not_prepared_and_downloads_nothing(machine: Machine) -> None:
    machine.halo.write("p.jsonl", problem({"maven": "org.example:tool:1.0"}, ":"))
    machine.halo.write("model.jsonl", {"id": "a", "text": "-"})
    answer = machine("benchmark", "run", "--model", "scripted:model.jsonl", "-p", "p.jsonl")
    assert answer.status == 2
    assert answer.complaint.endswith("'org.example:tool:1.0' is not prepared; run: halo-forge data prepare p.jsonl")
    assert not machine.asked


def test_a_wrong_checksum_costs_only_its_problem_and_is_tried_again(machine: Machine) -> None:
    machine.files[JAR_PATH] = b"PK forged"
    pinned = {"maven": f"org.example:tool:1.0#{hashlib.sha256(JAR).hexdigest()}"}
    problems = (problem(pinned, ":"), problem({}, ":", name="b"))
    answer = machine.prepare(*problems)
    assert (answer.status, "does not have the checksum" in answer.out) == (3, True)
    assert "a needs org.example:tool:1.0, which data prepare could not get" in machine(*SCORE).out
    assert machine.halo.json("r.json")["outcomes"]["judge_error"] == 1
    machine.files[JAR_PATH] = JAR
    assert machine.prepare(*problems).status == 0
    assert machine.passes()


def test_setup_runs_in_the_sandbox_and_its_failure_stops_a_run(machine: Machine, tmp_path: Path) -> None:
    assert machine.prepare(problem({"setup": f"touch {tmp_path}/written"}, ":")).status == 3
    assert not (tmp_path / "written").exists()
    assert "the command 'setup' failed: exit status 1" in machine(*SCORE).complaint


@pytest.mark.skipif(not Path("/usr/bin/node").exists(), reason="needs the system's node")
def test_commands_get_the_users_own_tool_and_not_the_systems(machine: Machine, tmp_path: Path) -> None:
    own = tmp_path / "tools/bin/node"
    own.parent.mkdir(parents=True)
    own.write_text("#!/bin/sh\necho own\n")
    own.chmod(0o755)
    machine.path = f"{own.parent}:{machine.path}"
    machine.prepare(problem({}, '[ "$(node)" = own ]'))
    assert machine.passes()


@pytest.mark.skipif(shutil.which("npm") is None, reason="needs npm")
def test_npm_packages_come_from_the_registry_and_run_no_script(machine: Machine, tmp_path: Path) -> None:
    about = {"name": "left", "version": "1.0.0", "scripts": {"postinstall": f"touch {tmp_path}/ran"}}
    archive = packed("package", {"package.json": json.dumps(about).encode(), "index.js": b"exports.a = 1"})
    integrity = f"sha512-{base64.b64encode(hashlib.sha512(archive).digest()).decode()}"
    version = {**about, "dist": {"tarball": f"{machine.address}/left.tgz", "integrity": integrity}}
    machine.files |= {"/left.tgz": archive, "/left": json.dumps({"versions": {"1.0.0": version}}).encode()}
    left = {
        "version": "1.0.0",
        "integrity": integrity,
        "resolved": f"{machine.address}/other",
        "hasInstallScript": True,
    }
    lock = {"packages": {"": {"devDependencies": {"left": "^1.0.0"}}, "node_modules/left": left}}
    answer = machine.prepare(
        problem({"npm": "lock.json"}, "node -e 'require(\"left\")'", {"lock.json": json.dumps(lock)})
    )
    assert answer.status == 0, answer.out
    assert machine.passes()
    assert "/other" not in machine.asked
    assert not (tmp_path / "ran").exists()


@pytest.mark.skipif(shutil.which("cargo") is None, reason="needs cargo")
def test_crates_are_vendored_so_that_plain_cargo_finds_them(machine: Machine) -> None:
    manifest = '[package]\nname = "{}"\nversion = "1.0.0"\nedition = "2024"\n'
    crate = packed("left-1.0.0", {"Cargo.toml": manifest.format("left").encode(), "src/lib.rs": b"pub fn f() {}"})
    entry = {"name": "left", "vers": "1.0.0", "deps": [], "features": {}, "cksum": hashlib.sha256(crate).hexdigest()}
    too_new = {**entry, "vers": "1.1.0", "rust_version": "1.999"}
    machine.files |= {
        "/config.json": json.dumps({"dl": machine.address}).encode(),
        "/le/ft/left": f"{json.dumps(entry)}\n{json.dumps(too_new)}".encode(),
        "/left/1.0.0/download": crate,
    }
    files = {"Cargo.toml": manifest.format("own") + '[dependencies]\nleft = "1"\n', "src/lib.rs": "pub use left::f;"}
    usable = problem({"cargo": "Cargo.toml"}, "cargo check", files)
    lacking = problem({"cargo": "Cargo.toml"}, ":", {"Cargo.toml": '[dependencies]\nlacking = "1"'}, "b")
    answer = machine.prepare(usable, lacking)
    assert ": 1 crate (" in answer.out
    assert "no matching package named `lacking`" in answer.out
    assert machine.prepare(usable).status == 0
    assert machine.passes()


def test_only_the_same_dependency_has_to_wait(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))

    def give_up() -> None:
        raise TimeoutError

    def install_meanwhile(directory: Path) -> tuple[str, None]:
        assert other.prepare(on_wait=give_up).version == "2"
        with pytest.raises(TimeoutError):
            slow.prepare(on_wait=give_up)
        return "1", None

    slow = Dependency("slow", "slow", install_meanwhile, "A", "a")
    other = Dependency("other", "other", lambda directory: ("2", None), "B", "b")
    assert slow.prepare().version == "1"


def locked(entry: dict[str, Any], path: str = "node_modules/a") -> tuple[dict[str, str], str]:
    return {"npm": "f"}, json.dumps(
        {"packages": {"": {}, path: {"version": "1.0.0", "integrity": "sha512-a", **entry}}}
    )


@pytest.mark.parametrize(
    ("dependencies", "text", "says"),
    [
        ({"maven": "org.example:../tool:1"}, "", "names no jar"),
        ({"npm": "other"}, "", "'other' in 'project.dependencies' is no file"),
        ({"pip": "numpy"}, "", "pip"),
        ({"npm": "f"}, '{"dependencies": {}}', "npm 7 or newer"),
        (*locked({"link": True}), "not a registry package"),
        (*locked({}, "node_modules/../../a"), "not a registry package"),
        (*locked({"version": "file:../secrets"}), "only packages of the registry"),
        (*locked({"dependencies": {"b": "user/repository"}}), "only packages of the registry"),
        (*locked({"dependencies": {"b": ".."}}), "only packages of the registry"),
        ({"cargo": "f"}, '[dependencies]\na = { path = "/" }', "the crate 'a' has 'path'"),
        ({"cargo": "f"}, '[target.x.dev-dependencies]\na = { git = "x" }', "the crate 'a' has 'git'"),
        ({"cargo": "f"}, "dependencies = 1", "not name a readable Cargo.toml"),
    ],
)
def test_only_packages_of_a_registry_can_be_named(dependencies: dict[str, Any], text: str, says: str) -> None:
    with pytest.raises(UserError, match=says):
        read_row(problem(dependencies, ":", {"f": text}))
