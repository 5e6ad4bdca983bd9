"""``data from-repo --commits`` on a service: two languages, unittest, settings, mocks and a database."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from e2e.conftest import CommandLine
from e2e.data.test_from_commits import only_task
from support.judge.environments import make_environment
from support.problems.commit_tasks import lines_of, needs, play
from support.problems.histories import commit, write

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(shutil.which("git") is None, reason="needs git")]

TOKEN = "tok-5f2a91c7e0"
_APP = "import os\nMODE, TOKEN = open('.env.test').read(), os.environ['SHOP_TOKEN']\nopen('logs/app', 'w')\n"
_TESTS = """import os, unittest, app
class Shop(unittest.TestCase):
    def test_old(self):
        for n in (1, 2):
            with self.subTest(n=n):
                self.assertTrue(app.MODE)
"""
_TEST_OF_TWICE = "    def test_twice(self):\n        self.assertEqual(app.twice(4), 8, app.TOKEN)\n"
_TEST_IN_NODE = 'require("node:test")("menu", () => require("assert").equal(require("./menu.js"), %s));\n'


def start(halo: CommandLine, files: dict[str, str]) -> tuple[Path, dict[str, str]]:
    """A repository with tests of unittest, and the variables of a shell in which they pass."""
    repository = halo.directory / "project"
    commit(repository, "Start", {"app.py": _APP, "tests/test_app.py": _TESTS, ".env.test": "MODE=test\n", **files})
    write(repository, {".git/info/exclude": "logs", "logs/yesterday": TOKEN.upper()})
    make_environment(halo.directory / "active")
    return repository, {"VIRTUAL_ENV": str(halo.directory / "active"), "SHOP_TOKEN": TOKEN}


@needs("node")
def test_each_commit_gets_its_own_runner_and_the_settings_that_were_asked_for(halo: CommandLine) -> None:
    front = {"web/package.json": '{"scripts": {"test": "node --test"}}', "web/menu.js": "module.exports = 1;\n"}
    repository, shell = start(halo, front | {"web/menu.test.js": _TEST_IN_NODE % 1})
    changed = {"web/menu.js": "module.exports = 2;\n", "web/menu.test.js": _TEST_IN_NODE % 2}
    in_node = commit(repository, "Give the menu 2 entries", changed)
    changed = {"app.py": f"{_APP}def twice(n):\n    return 2 * n\n", "tests/test_app.py": _TESTS + _TEST_OF_TWICE}
    in_python = commit(repository, "Add a function that doubles", changed)
    make = ("data", "from-repo", "project", "--commits", "-o", "mine")

    without = halo(*make, env=shell)
    assert "active, which is active" in " ".join(without.err.split())
    assert all(words in without.err for words in ("tests of unittest (1 file) are not run", ".env.test", "--env"))
    assert list(lines_of(halo.directory / "mine/problems.jsonl")) == [in_node]

    answer = halo(*make, "--fresh", "--env", "SHOP_TOKEN", "--keep-file", ".env.test", env=shell)
    assert "2 of 3 commits change both source and tests" in answer.err
    tasks = lines_of(halo.directory / "mine/problems.jsonl")
    assert {name: task["language"] for name, task in tasks.items()} == {in_python: "python", in_node: "javascript"}
    stored = tasks[in_python]["repo_commit"]
    assert (stored["tests_to_fix"], stored["variables"]) == (["tests.test_app.Shop.test_twice"], ["SHOP_TOKEN"])

    stored_files = [file for file in (halo.directory / "mine").rglob("*") if file.is_file()]
    assert not [file for file in stored_files if TOKEN.upper().encode() in file.read_bytes()]

    # A try that fails, here for the lack of .env.test, does not replace the stored value.
    wrong = ("--env", "SHOP_TOKEN=short", "--tests", "tests")
    assert halo("data", "from-repo", "project", "--commits", "-o", "other", *wrong, env=shell).status == 2

    # The values come from the cache now, and neither an agent nor a failing test shows a secret one.
    commands = ["printenv SHOP_TOKEN; echo 'twice = abs' >>app.py"]
    outputs, record = play(halo.directory / "mine", in_python, commands, halo.directory)
    assert (outputs, record["outcome"]) == (["exit status 0\n${SHOP_TOKEN}\n"], "wrong_answer")
    assert "4 != 8 : ${SHOP_TOKEN}" in record["detail"]
    assert not [file for file in halo.directory.rglob("*") if file.is_file() and TOKEN.encode() in file.read_bytes()]
    assert play(halo.directory / "mine", in_python, ["echo 'twice = (2).__mul__' >>app.py"], halo.directory)[1][
        "passed"
    ]


def test_a_mock_of_the_new_call_costs_the_commit_and_data_check_names_such_a_stored_task(halo: CommandLine) -> None:
    repository, shell = start(halo, {"app.py": "MODE = 1\n"})
    test = "    def test_logs(self):\n        with unittest.mock.patch('glob.glob', return_value=[1]):\n"
    test += "            self.assertEqual(app.logs(), [1])\n"
    source = "import glob\nMODE = 1\ndef logs():\n    return glob.glob('*.log')\n"
    name = commit(
        repository, "List the logs", {"app.py": source, "tests/test_app.py": f"import unittest.mock\n{_TESTS}{test}"}
    )
    own = ("--test", "python -m unittest discover -s tests")  # it writes no report
    assert halo("data", "from-repo", "project", "-o", "none", *own, env=shell).status == 1
    assert (
        lines_of(halo.directory / "none/left-out.jsonl")[name]["reason"] == "its tests mock a call that it introduces"
    )

    problems = only_task(halo, *own, "--show-tests", env=shell)
    task = lines_of(problems / "problems.jsonl")[name]
    del task["repo_commit"]["shows_tests"]  # as version 1.0 has stored it
    (problems / "problems.jsonl").write_text(json.dumps(task))
    answer = halo("data", "check", "./mine")
    assert "a test mocks a call of 'glob'" in answer.out
    assert (answer.status, "0 of 1 problem worth keeping" in answer.out) == (0, True)


def test_tests_that_need_a_database_server_get_a_message(halo: CommandLine) -> None:
    _, shell = start(halo, {"app.py": "import socket\nsocket.create_connection(('127.0.0.1', 5432))\n"})
    answer = halo("data", "from-repo", "project", "--commits", "-o", "mine", env=shell)
    assert (answer.status, "need a database or another server" in answer.err.splitlines()[-1]) == (2, True), answer.err
