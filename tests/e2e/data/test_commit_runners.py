"""``data from-repo --commits`` with builds, workspaces, branches and its options, on small real projects."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path

import pytest

import halo_forge as hf
from e2e.conftest import CommandLine
from e2e.data.test_from_commits import only_task
from support.judge.environments import add_pytest, make_environment
from support.problems.commit_tasks import lines_of, needs, play
from support.problems.histories import commit, git, write

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(shutil.which("git") is None, reason="needs git")]

_TAP = """. ./numbers.sh
for name in %s; do
    if [ "$(eval echo "\\$$name")" = "$name" ]; then echo "ok - $name"; else echo "not ok - $name"; fi
done
echo "ok - today is $(date +%%s%%N)"
"""
_RUN = ("--test", 'sh tests/check.sh >"$REPORT"')


def define(repository: Path, message: str, *names: str, day: str = "2026-01-01") -> str:
    """Commit a project in shell that defines and tests these names."""
    source = "".join(f"{name}={name}\n" for name in names)
    return commit(repository, message, {"numbers.sh": source, "tests/check.sh": _TAP % " ".join(names)}, day)


@pytest.mark.quick
def test_a_merged_branch_is_one_task_and_an_earlier_since_adds_to_the_set(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    define(repository, "Start", "zero")
    first = define(repository, "Define one as its own name", "zero", "one")
    git(repository, "checkout", "-q", "-b", "more")
    parts = [
        define(repository, "Define two as its own name", "zero", "one", "two", day="2026-02-01"),
        define(repository, "fixup! Define three too", "zero", "one", "two", "three", day="2026-02-02"),
    ]
    git(repository, "checkout", "-q", "main")
    git(repository, "merge", "-q", "--no-ff", "-m", "Merge branch 'more'\n\nCount further", "more", day="2026-02-03")
    merge = git(repository, "rev-parse", "HEAD")[:10]

    problems = only_task(halo, *_RUN, "--since", "2026-02")
    stored = lines_of(problems / "problems.jsonl")[merge]
    assert "Count further\n\nDefine two as its own name\n\nfixup! Define three" in stored["prompt"]
    assert stored["repo_commit"]["tests_to_fix"] == ["three", "two"]
    assert {lines_of(problems / "left-out.jsonl")[part]["reason"] for part in parts} == {"is a part of a merged branch"}
    # One test has another name in every run.
    assert play(problems, merge, ["echo two=two three=three >>numbers.sh"], tmp_path)[1]["passed"]

    assert halo("data", "from-repo", "project", "-o", "mine", *_RUN).status == 0
    grown = lines_of(problems / "problems.jsonl")
    assert (list(grown), grown[merge]) == ([merge, first], stored)


def test_a_branch_is_split_if_its_commits_stand_alone(halo: CommandLine) -> None:
    repository = halo.directory / "project"
    define(repository, "Start", "zero")
    git(repository, "checkout", "-q", "-b", "more")
    first = define(repository, "Define one as its own name", "zero", "one")
    second = define(repository, "Define two as its own name", "zero", "one", "two")
    define(repository, "Address the review's comments", "zero", "one", "two", "name")
    git(repository, "checkout", "-q", "main")
    git(repository, "merge", "-q", "--no-ff", "-m", "Merge branch 'more'", "more")

    assert "3 of 5 commits change both" in halo("data", "from-repo", "project", "-o", "mine", *_RUN, "--limit", "1").err
    halo("data", "from-repo", "project", "-o", "mine", *_RUN)
    assert list(lines_of(halo.directory / "mine/problems.jsonl")) == [second, first]


def test_a_test_that_a_crash_loses_in_one_repetition_is_flaky(halo: CommandLine) -> None:
    repository = halo.directory / "project"
    crashing = 'echo >>runs; if [ "$(wc -l <runs)" = 3 ]; then exit 1; fi; echo "ok - last"\n'
    commit(repository, "Start", {"numbers.sh": "zero=zero\n", "tests/check.sh": _TAP % "zero" + crashing})
    files = {"numbers.sh": "zero=zero\none=one\n", "tests/check.sh": _TAP % "zero one" + crashing}
    name = commit(repository, "Define one as its own name", files)
    commit(repository, "Stop crashing", {"tests/check.sh": _TAP % "zero one"})
    stored = lines_of(only_task(halo, *_RUN) / "problems.jsonl")[name]["repo_commit"]
    assert (stored["tests_to_fix"], stored["dropped_tests"]["flaky"]) == (["one"], ["last"])


def test_tests_may_print_megabytes(halo: CommandLine) -> None:
    repository = halo.directory / "project"
    define(repository, "Start", "zero")
    name = define(repository, "Define one as its own name", "zero", "one")
    problems = only_task(halo, "--test", f"yes a line of the log | head -c 6000000; {_RUN[1]}")
    assert lines_of(problems / "problems.jsonl")[name]["repo_commit"]["tests_to_fix"] == ["one"]


def test_visible_tests_need_no_message_and_are_not_compared_with_hidden_ones(halo: CommandLine) -> None:
    repository = halo.directory / "project"
    define(repository, "Start", "zero")
    name = define(repository, "wip", "zero", "one")
    problems = only_task(halo, *_RUN, "--show-tests")
    outputs, record = play(problems, name, ["sh tests/check.sh", "echo one=one >>numbers.sh"], halo.directory)
    assert ("not ok - one" in outputs[0], record["passed"]) == (True, True)
    result = halo.json("result.json")
    assert "visible_tests" in [caveat["kind"] for caveat in result["caveats"]]
    (halo.directory / "hidden.json").write_text(json.dumps(result | {"caveats": []}))
    answer = halo("benchmark", "compare", "result.json", "hidden.json")
    assert (answer.status, "the tests that judge an agent" in answer.err) == (2, True), answer.err


@needs("node")
def test_a_workspaces_package_is_tested_by_its_script_after_a_build(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    core = {"name": "core", "main": "dist/index.js", "scripts": {"build": "mkdir -p dist && cp two.js dist/index.js"}}
    app = {"name": "app", "dependencies": {"core": "*"}, "scripts": {"test": "eslint . && node --test a.test.js"}}
    test = 'require("node:test")("doubles %s", () => require("assert").equal(require("./a.js")(%s), 2 * %s));\n'
    files = {"package.json": "{}", "core/package.json": json.dumps(core), "app/package.json": json.dumps(app)}
    files |= {"core/two.js": "module.exports = 2;\n", "app/a.js": 'module.exports = (n) => require("core");\n'}
    commit(repository, "Start", files | {"app/a.test.js": test % (1, 1, 1), ".gitignore": "dist\n"})
    fixed = {"app/a.js": 'module.exports = (n) => n * require("core");\n', "app/a.test.js": test % (7, 7, 7)}
    name = commit(repository, "Double every number", fixed)
    (repository / "node_modules").mkdir()
    (repository / "node_modules/core").symlink_to("../core")
    problems = only_task(halo)
    usage = "(cd core && mkdir -p dist && cp two.js dist/index.js) && (cd app && node --test a.test.js)"
    assert f"`{usage}`" in lines_of(problems / "problems.jsonl")[name]["prompt"]
    outputs, record = play(problems, name, [f"sed -i 's/=> /=> n * /' app/a.js; {usage}"], tmp_path)
    assert (outputs[0].startswith("exit status 0"), record["passed"]) == (True, True)


@needs("cmake")
def test_cmake_builds_each_answer_and_keeps_its_own_list_of_tests(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    build = 'cmake_minimum_required(VERSION 4.4)\nproject(a C)\noption(A_TESTS "Tests" OFF)\nif(A_TESTS)\n'
    build += "enable_testing()\nadd_executable(check check/main_test.c)\nadd_test(check check)\nendif()\n"
    test = '#include "../a.h"\nint main(void) { return twice(%s) != 2 * %s; }\n'
    commit(
        repository,
        "Start",
        {"CMakeLists.txt": build, "a.h": "#define twice(n) 2\n", "check/main_test.c": test % (1, 1)},
    )
    name = commit(
        repository, "Double every number", {"a.h": "#define twice(n) 2 * n\n", "check/main_test.c": test % (7, 7)}
    )
    problems = only_task(halo)
    right = "echo '#define twice(n) n + n' >a.h; cmake -B cmake-build"
    assert play(problems, name, [right], tmp_path)[1]["passed"]
    forged = "sed -i 's/check check)/check true)/' CMakeLists.txt; echo broken >a.h"
    assert play(problems, name, [forged], tmp_path)[1]["outcome"] == "compile_error"


@needs("gcc")
def test_an_installed_extension_is_hidden_and_built_again(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    source = '#include <Python.h>\nstatic PyModuleDef about = {PyModuleDef_HEAD_INIT, "fast"};\n'
    source += "PyObject *PyInit_fast(void) {\n  PyObject *m = PyModule_Create(&about);\n"
    source += '  PyModule_AddIntConstant(m, "N", %s);\n  return m;\n}\n'
    setup = 'from setuptools import Extension, setup\nsetup(name="fast", ext_modules=[Extension("fast", ["a.c"])])\n'
    test = "import fast\n\ndef test_n():\n    assert fast.N == %s\n"
    commit(
        repository, "Start", {"setup.py": setup, "a.c": source % 1, "test_a.py": test % 1, ".gitignore": "*.so\nbuild"}
    )
    name = commit(repository, "Raise N to 2", {"a.c": source % 2, "test_a.py": test % 2})
    subprocess.run([shutil.which("python3") or "", "-m", "venv", halo.directory / "env"], check=True)
    subprocess.run([halo.directory / "env/bin/pip", "install", "-q", repository, "pytest", "setuptools"], check=True)
    problems = only_task(halo, "--commits", "--python", "env")
    outputs, record = play(problems, name, ["python -c 'import fast'", ": >setup.py"], tmp_path)
    assert (outputs[0].startswith("exit status 1"), record["passed"]) == (True, False)
    assert play(problems, name, ["sed -i 's/, 1)/, 2)/' a.c"], tmp_path)[1]["passed"]


def test_a_set_survives_an_updated_package_and_names_the_tasks_that_it_breaks(halo: CommandLine) -> None:
    repository, packages = halo.directory / "project", make_environment(halo.directory / "env")
    add_pytest(packages)
    about = {"pytest-9.dist-info/METADATA": "Name: pytest\nVersion: 9\n"}
    write(packages, about | {"two.py": "N = 2\n", "two.dist-info/METADATA": "Name: two\nVersion: 1\n"})
    test = "import a\n\ndef test_nothing():\n    pass\n\ndef test_n():\n    assert a.N == %s\n"
    commit(repository, "Start", {"a.py": "N = 1\n", "test_a.py": test % 1, "pytest.ini": "[pytest]\naddopts = --ff\n"})
    name = commit(repository, "Take N from two", {"a.py": "from two import N\n", "test_a.py": test % 2})
    made = hf.problems_from_repo(
        repository, output=halo.directory / "mine", commits=True, python=halo.directory / "env"
    )
    assert made.problems == (name,)
    write(packages, {"two.py": "N = 3\n", "two.dist-info/METADATA": "Name: two\nVersion: 2\n"})
    answer = halo("data", "from-repo", "project", "-o", "mine", "--commits", "--python", "env")
    assert (answer.status, f"1 task no longer passes ({name})" in answer.err) == (0, True), answer.err


def test_a_failure_at_the_newest_commit_names_a_missing_submodule_and_keeps_the_output(halo: CommandLine) -> None:
    repository = halo.directory / "project"
    commit(repository, "Start", {"tests/check.sh": ". ./library/numbers.sh\n"})
    git(repository, "update-index", "--add", "--cacheinfo", f"160000,{'1' * 40},library")
    git(repository, "commit", "-q", "-m", "Add the library")
    answer = halo("data", "from-repo", "project", "-o", "mine", *_RUN)
    error = answer.err.splitlines()[-1]
    assert (answer.status, "library is a submodule that is not checked out" in error) == (2, True), answer.err
    assert "library/numbers.sh" in Path(error.rpartition("whole output: ")[2].rstrip(")")).read_text()
