"""``data from-repo --commits`` with large suites, unfair tests, old packages and real database servers."""

from __future__ import annotations

import json
import shutil
import socket
import subprocess
import zipfile
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import CommandLine
from support.judge.environments import make_environment
from support.problems.commit_tasks import lines_of, needs, play
from support.problems.histories import commit, write

pytestmark = [pytest.mark.extended, needs("git")]

MAKE = ("data", "from-repo", "project", "--commits", "-o", "mine")


def suite(base: str = "unittest", **checks: str) -> str:
    tests = "".join(f"    def test_{name}(self):\n        assert {check}\n" for name, check in checks.items())
    return f"import {base}, app\nclass T({base}.TestCase):\n{tests}"


@pytest.fixture
def repository(halo: CommandLine) -> Path:
    make_environment(halo.directory / "project/.venv")
    return halo.directory / "project"


def make(halo: CommandLine, *words: str, env: dict[str, str] | None = None) -> dict[str, Any]:
    answer = halo(*MAKE, *words, env=env, timeout=900)
    assert answer.status == 0, answer.out + answer.err
    return {name: task["repo_commit"] for name, task in lines_of(halo.directory / "mine/problems.jsonl").items()}


@pytest.mark.nightly
def test_a_commit_keeps_its_fair_test_and_a_part_of_a_slow_suite(halo: CommandLine, repository: Path) -> None:
    code = "import sqlite3\nMOST = %d\nSQL = %r\nload = lambda v: sqlite3.connect('').execute(SQL, [v]).fetchone()[0]\n"
    others = {f"test_{name}.py": suite(**{f"n{number}": "True" for number in range(80)}) for name in "abcd"}
    commit(repository, "Start", others | {"app.py": code % (40, "SELECT ?")})
    tests = suite(fair="app.load('') is None", text="'NULLIF' in app.SQL", number="app.MOST == 12")
    bundle = "".join(f"var a{number};\n" for number in range(400))
    files = {"app.py": code % (12, "SELECT NULLIF(?, '')"), "test_app.py": tests, "dist/a.js": bundle}
    name = commit(repository, "Load an empty string as None, and lower the limit", files)

    task = make(halo)[name]
    assert (task["tests_to_fix"], len(task["tests_to_keep"])) == (["test_app.T.test_fair"], 320)
    assert task["dropped_tests"]["unfair"] == ["test_app.T.test_number", "test_app.T.test_text"]

    slow = suite(slow="any(cpu_s > 5.5 for cpu_s in iter(__import__('time').process_time, None))")
    commit(repository, "Add a slow test", {"test_slow.py": slow})
    assert len(make(halo, "--fresh")[name]["tests_to_keep"]) == 80
    assert len(make(halo, "--all-tests", "--fresh")[name]["tests_to_keep"]) == 320


@pytest.mark.nightly
def test_a_suite_whose_start_is_slow_runs_whole(halo: CommandLine, repository: Path) -> None:
    others = {f"test_{name}.py": suite(**{f"n{number}": "True" for number in range(80)}) for name in "ab"}
    commit(repository, "Start", others | {"app.py": "on = 0\n"})
    name = commit(repository, "Switch it on", {"app.py": "on = 1\n", "test_app.py": suite(on="app.on")})
    commit(repository, "Start slowly", {"app.py": "import time\nwhile time.process_time() < 5.5:\n    on = 1\n"})
    assert len(make(halo)[name]["tests_to_keep"]) == 160


@pytest.mark.nightly
def test_compare_lists_the_tests_that_every_model_failed(halo: CommandLine, repository: Path) -> None:
    commit(repository, "Start", {"app.py": "a = b = c = 0\n"})
    files = {"app.py": "a = b = c = 1\n", "test_app.py": suite(a="app.a, 'long ' * 999", b="app.b", c="app.c")}
    name = commit(repository, "Switch some things on", files)
    make(halo)
    for model in "ab":
        (halo.directory / model).mkdir()
        play(halo.directory / "mine", name, [f"echo {model} = 1 >>app.py"], halo.directory / model)

    compare = ("benchmark", "compare", "a/result.json", "b/result.json")
    assert f"test_app.T.test_c in {name}" in " ".join(halo(*compare).out.split())
    assert json.loads(halo(*compare, "--format", "json").out)["failed_by_all"] == {name: ["test_app.T.test_c"]}


@pytest.mark.nightly
@needs("uv")
def test_djangos_quick_start_finds_flaky_tests_and_loses_no_migration(halo: CommandLine, repository: Path) -> None:
    subprocess.run(["uv", "pip", "install", "--compile", "--python", repository / ".venv", "django"], check=True)
    manage = "import os, django.core.management as m\nos.environ['DJANGO_SETTINGS_MODULE'] = 'settings'\n"
    settings = "INSTALLED_APPS = ['app']\nDATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3'}}\n"
    files = {"manage.py": f"{manage}m.execute_from_command_line()\n", "settings.py": settings}
    commit(repository, "Start", files | {"app/__init__.py": "on = 0\n", "app/migrations/__init__.py": ""})
    not_second_run = "open('runs', 'ab', 0).write(b'.') and open('runs').read() != '..'"
    tests = suite("django.test", on="app.on", flaky=not_second_run)
    plain = commit(repository, "Switch it on", {"app/__init__.py": "on = 1\n", "test_on.py": tests})
    migration = "from django.db import migrations as m\nclass Migration(m.Migration):\n"
    migration += "    operations = [m.RunSQL('CREATE TABLE t (n)')]\n"
    tests = suite("django.test", table="django.db.connection.cursor().execute('SELECT n FROM t')")
    migrating = commit(repository, "Add the table t", {"app/migrations/0001_t.py": migration, "test_t.py": tests})

    tasks = make(halo)
    assert tasks[migrating]["tests_to_fix"] == ["test_t.T.test_table"]
    assert tasks[plain]["dropped_tests"]["flaky"] == ["test_on.T.test_flaky"]
    assert "MIGRATE" not in tasks[plain]["test"]


@pytest.mark.nightly
@needs("uv")
def test_old_commits_share_their_own_python_packages(halo: CommandLine, repository: Path, tmp_path: Path) -> None:
    with zipfile.ZipFile(tmp_path / "greeting-1.0-py3-none-any.whl", "w") as wheel:
        wheel.writestr("greeting.py", "hello = 1\n")
        wheel.writestr("greeting-1.0.dist-info/METADATA", "Metadata-Version: 2.1\nName: greeting\nVersion: 1.0\n")
        wheel.writestr("greeting-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr("greeting-1.0.dist-info/RECORD", "")
    index = {"UV_FIND_LINKS": str(tmp_path), "UV_OFFLINE": "1"}
    code = "from greeting import hello\n"
    commit(repository, "Start", {"app.py": code, "requirements.txt": "greeting==1.0\nwithout-a-wheel==1\n"})
    first = commit(repository, "Switch a on", {"app.py": f"{code}a = 1\n", "test_app.py": suite(a="app.a")})
    second = commit(repository, "Switch b on", {"app.py": f"{code}b = 1\n", "test_app.py": suite(b="app.b")})
    commit(repository, "Upgrade", {"app.py": "b = 1\n", "requirements.txt": "greeting==1.2\n"})
    assert "greeting ==1.0, and the newest commit for ==1.2; --install" in " ".join(halo(*MAKE).err.split())

    tasks = make(halo, "--install", env=index)
    assert tasks[first]["packages"] == tasks[second]["packages"]
    commands = ["python -c 'import app' && echo a = hello >>app.py"]
    assert play(halo.directory / "mine", first, commands, tmp_path)[1]["passed"]

    other_machine = index | {"XDG_CACHE_HOME": str(tmp_path / "cache")}
    assert make(halo, "--install", env=other_machine) == tasks
    assert "2 of 2 problems worth keeping" in halo("data", "check", "./mine", env=other_machine).out


@pytest.mark.nightly
@needs("npm")
def test_an_old_commit_gets_its_own_node_modules_without_running_scripts(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"

    def locked(version: str) -> dict[str, str]:
        scripts = {"test": "node --test", "postinstall": "false"}
        write(repository, {"package.json": json.dumps({"scripts": scripts, "dependencies": {"uuid": version}})})
        subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit"], cwd=repository, check=True)
        return {name: (repository / name).read_text() for name in ("package.json", "package-lock.json")}

    code = 'require("uuid/v4");\nexports.on = %d;\n'
    test = 'require("node:test")("on", () => require("assert")(require("./a.js").on));\n'
    commit(repository, "Start", locked("3.4.0") | {"a.js": code % 0})
    name = commit(repository, "Switch it on", {"a.js": code % 1, "a.test.js": test})
    commit(repository, "Upgrade", locked("9.0.1") | {"a.js": "exports.on = 1;\n"})
    assert "asks for uuid 3.4.0" in " ".join(halo(*MAKE).err.split())

    assert list(make(halo, "--install")) == [name]
    assert play(halo.directory / "mine", name, ["node a.js && sed -i s/0/1/ a.js"], tmp_path)[1]["passed"]


@pytest.mark.nightly
@needs("redis-server")
@pytest.mark.skipif(shutil.which("pg_ctlcluster") is None, reason="needs Debian's PostgreSQL")
def test_each_run_of_the_tests_and_the_agent_get_databases_of_their_own(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    with socket.create_server(("127.0.0.1", 0)) as on_the_host:
        port = on_the_host.getsockname()[1]
        are_empty = """psql -qc 'CREATE TABLE t ()' && [ "$(redis-cli incr n)" = 1 ]"""
        check = f'. ./app.sh; {are_empty} && $on || printf "not "; echo "ok - on"\n'
        commit(repository, "Start", {"app.sh": "on=false\n"})
        name = commit(repository, "Switch it on", {"app.sh": "on=true\n", "tests/check.sh": check})
        databases = ("--database", "redis", "--database", f"postgres://shop:secret@localhost:{port}/orders")
        task = make(halo, "--test", "sh tests/check.sh", *databases)[name]
        assert task["databases"] == [f"postgresql://shop@localhost:{port}/orders", "redis://localhost:6379"]

        commands = [are_empty, "psql -Atc 'SELECT user, count(*) FROM t'; redis-cli get n; echo on=true >app.sh"]
        outputs, record = play(halo.directory / "mine", name, commands, tmp_path)
        assert (outputs[1], record["passed"]) == ("exit status 0\nshop|0\n1\n", True)
        on_the_host.setblocking(False)
        with pytest.raises(BlockingIOError):
            on_the_host.accept()


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (("--database", "mysql"), "takes postgresql, redis, or a URL"),
        (("--database", "redis://:secret@db.invalid"), "name localhost"),
        (("--database", "redis", "--sandbox", "confined"), "needs the strict sandbox"),
        (("--install",), "these tests use neither"),
    ],
)
def test_an_option_that_cannot_work_is_refused(halo: CommandLine, words: tuple[str, ...], cause: str) -> None:
    commit(halo.directory / "project", "Start", {"app.sh": ""})
    answer = halo(*MAKE, "--test", "true", *words)
    assert (answer.status, cause in answer.complaint, "secret" in answer.err) == (2, True, False), answer.err


@pytest.mark.nightly
def test_the_fix_of_an_endless_loop_is_named_and_becomes_a_task(halo: CommandLine, repository: Path) -> None:
    code = "def clean(text):\n    while text.startswith('-'):\n        %s\n    return text\n"
    commit(repository, "Start", {"app.py": code % "pass"})
    files = {"app.py": code % "text = text[1:]", "test_app.py": suite(dash="app.clean('-a') == 'a'")}
    name = commit(repository, "Remove leading dashes without looping forever", files)

    answer = halo(*MAKE, timeout=800)
    assert f"commit {name} takes long" in answer.err
    assert lines_of(halo.directory / "mine/problems.jsonl")[name]["repo_commit"]["tests_to_fix"] == [
        "test_app.T.test_dash"
    ]
