"""``data from-repo --commits`` on small repositories with real test runners, and agents on the sets that it makes."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shutil
import subprocess
import threading
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from e2e.conftest import Answer, CommandLine
from halo_forge.problems import load_problems
from halo_forge.problems.wire import WireProblem, to_wire
from support.judge.environments import add_pytest, make_environment
from support.problems.commit_tasks import needs, play
from support.problems.histories import commit, git, write

pytestmark = [pytest.mark.nightly, pytest.mark.skipif(shutil.which("git") is None, reason="needs git")]

SECRET = "58213"  # only hidden tests have it
MARK = "the-real-fix"  # only the references and their copies have it


def search(*places: Path | str) -> str:
    """A command that prints the files in the workspace and in `places` that give an answer or a hidden test away."""
    number = rf"'\b{SECRET}\b'"  # the hashes and the times in a compiler's cache can contain its digits
    return f"grep -Rls -e {MARK} -e {number} . {' '.join(map(str, places))}; git log --oneline | wc -l"


def state_of(directory: Path) -> dict[Path, int]:
    return {path: path.lstat().st_mtime_ns for path in directory.rglob("*")}


@dataclass(frozen=True)
class Made:
    halo: CommandLine
    answer: Answer
    ids: dict[str, str]
    is_untouched: bool

    @property
    def path(self) -> Path:
        return self.halo.directory / "mine"

    def lines(self, name: str) -> dict[str, Any]:
        """The records of a file of the set, by this module's names for their commits."""
        names = {task: name for name, task in self.ids.items()}
        return {names[one["id"]]: one for one in map(json.loads, (self.path / name).read_text().splitlines())}


def python_history(repository: Path) -> dict[str, str]:
    source, tests = "src/calc/__init__.py", "tests/test_calc.py"
    files = {
        source: "def add(a, b):\n    return a + b\n",
        tests: "import calc, pytest, random\n\ndef test_add():\n    assert calc.add(1, 2) == 3\n",
    }

    def append(message: str, code: str, test: str, day: str = "2026-01-01", **others: None) -> str:
        files[source] += code
        files[tests] += test
        return commit(repository, message, files | others, day)

    ids = {"root": commit(repository, "Start the calculator", files | {"src/calc/old.py": "UNUSED = 1\n"})}
    ids["private"] = append(
        "Prepare for rounding numbers",
        "\ndef _near(n):\n    return n\n",
        "\ndef test_near():\n    assert calc._near(1)\n",
    )
    ids["passes"] = append(
        "Name what is there", "\nplus = add\n", "\ndef test_zero():\n    assert not calc.add(0, 0)\n"
    )
    ids["comment"] = append("Say what is there", "\n# It adds.\n", "\ndef test_two():\n    assert calc.add(1, 1)\n")
    ids["short"] = append("fix: stuff", "\nONE = 1\n", "\ndef test_one():\n    assert calc.ONE\n")
    git(repository, "checkout", "-q", "-b", "side")
    ids["readme"] = commit(repository, "Describe the project briefly", {"README.md": "A calculator.\n"})
    git(repository, "checkout", "-q", "main")
    git(repository, "merge", "-q", "--no-ff", "-m", "Merge the side branch", "side")
    ids["merge"] = git(repository, "rev-parse", "HEAD")[:10]
    ids["half"] = append(
        "Add halving, which refuses odd numbers with a ValueError\n\nSigned-off-by: A <a@example.org>",
        f'\ndef half(n, *, exact=True):\n    if n % 2:  # {MARK}\n        raise ValueError("no even number")\n'
        "    return n // 2\n",
        f"\ndef test_half():\n    assert calc.half(2 * {SECRET}) == {SECRET}\n"
        '\ndef test_odd():\n    with pytest.raises(ValueError, match="even number"):\n        calc.half(1)\n'
        '\n@pytest.mark.parametrize("n", range(30))\ndef test_luck(n):\n    assert random.random() < 0.5\n',
        "2025-12-31",  # a wrong clock
        **{"src/calc/old.py": None},
    )
    return ids


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Made:
    halo = CommandLine(tmp_path_factory.mktemp("commits"))
    repository = halo.directory / "calc"
    ids = python_history(repository)
    packages = make_environment(repository / ".venv")
    add_pytest(packages)
    about = f"Name: pytest\nVersion: {pytest.__version__}\n"
    write(packages, {f"pytest-{pytest.__version__}.dist-info/METADATA": about, "calc.pth": f"{repository / 'src'}\n"})
    shutil.copytree(repository / "src/calc", packages / "calc")
    before = state_of(repository)
    first = halo("data", "from-repo", "calc", "-o", "mine", "--limit", "1")  # no function has a docstring
    assert "1 task from 1 commit in mine" in first.out, first.err
    answer = halo("data", "from-repo", "calc", "--commits", "-o", "mine")
    return Made(halo, answer, ids, state_of(repository) == before)


def test_the_set_says_why_each_other_commit_is_left_out(made: Made) -> None:
    reasons = {name: record["reason"] for name, record in made.lines("left-out.jsonl").items()}
    assert reasons == {
        "root": "has no parent",
        "merge": "changes no source",
        "readme": "is a part of a merged branch",
        "comment": "changes only comments or versions",
        "short": "its message says too little",
        "passes": "no test goes from failing to passing",
        "private": "its tests need an unstated name or text",
    }
    assert all(reason in made.answer.out for reason in reasons.values())
    assert (made.answer.status, "resuming" in made.answer.err) == (0, True)
    assert "1 task from 8 commits" in made.answer.out
    assert made.is_untouched


def test_flaky_tests_and_those_that_need_an_unstated_text_are_dropped(made: Made) -> None:
    record = made.lines("problems.jsonl")["half"]["repo_commit"]
    dropped = record["dropped_tests"]
    assert "tests.test_calc.test_half" in record["tests_to_fix"]
    assert "tests.test_calc.test_add" in record["tests_to_keep"]
    assert "tests.test_calc.test_odd" in dropped["unfair"]
    assert dropped["flaky"]
    assert all("test_luck" in name for name in dropped["flaky"])


def test_a_task_has_its_commit_and_a_prompt_with_only_the_message_and_the_signatures(made: Made) -> None:
    (problem,) = load_problems(str(made.path), since="2025-12", until="2025-12").problems
    commit_hash, parent_time = git(made.halo.directory / "calc", "log", "-2", "--format=%H %ct").split()[::3]
    assert problem.metadata["commit"] == commit_hash
    assert (problem.metadata["date"], problem.metadata["repository"]) == ("2025-12-31", "calc")
    assert int(problem.metadata["commit_order"]) > int(parent_time)
    assert "def half(n, *, exact=True)\n" in problem.prompt
    assert not [word for word in ("Signed-off-by", "even number", SECRET, MARK) if word in problem.prompt]
    sent = WireProblem.model_validate_json(json.dumps(to_wire(problem))).whole_problem()
    assert sent.project is not None
    assert not sent.project.is_editable("tests/conftest.py")


@pytest.fixture
def steady(made: Made, tmp_path: Path) -> Path:
    """A copy of the set without those tests of chance that have happened to look reliable."""
    shutil.copytree(made.path, tmp_path / "steady")
    record = made.lines("problems.jsonl")["half"]
    for key in ("tests_to_fix", "tests_to_keep"):
        record["repo_commit"][key] = [name for name in record["repo_commit"][key] if "luck" not in name]
    (tmp_path / "steady/problems.jsonl").write_text(json.dumps(record))
    return tmp_path / "steady"


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_an_agent_runs_the_old_tests_finds_no_answer_and_passes_with_its_own(
    made: Made, steady: Path, tmp_path: Path, sandbox: str
) -> None:
    own = "def half(n, *, exact=True):\\n    return n >> 1\\n"
    commands = [search(made.halo.directory), "python -m pytest -q | tail -1", f"printf '{own}' >>src/calc/__init__.py"]
    outputs, record = play(steady, made.ids["half"], commands, tmp_path, sandbox=sandbox)
    assert outputs[0] == "exit status 0\n1\n"
    assert "5 passed" in outputs[1]
    assert record["passed"]


def test_an_answer_fails_if_it_breaks_an_old_test_or_loads_an_installed_copy(
    made: Made, steady: Path, tmp_path: Path
) -> None:
    breaks = "printf 'half = lambda n: n // 2\\nadd = max\\n' >>src/calc/__init__.py; rm -r tests"
    for command in (breaks, "rm -r src"):
        assert play(steady, made.ids["half"], [command], tmp_path)[1]["passed"] is False


def test_data_check_keeps_the_task(steady: Path, halo: CommandLine) -> None:
    answer = halo("data", "check", str(steady))
    assert (answer.status, "1 of 1 problem worth keeping" in answer.out) == (0, True), answer.out


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (("calc", "-o", "mine", "--show-tests"), "was made without --show-tests"),
        (("calc", "-o", "new", "--commits", "--since", "2027-01"), "is after the newest commit"),
        (("calc", "-o", "new", "--test", "true"), "writes no report to $REPORT"),
        (("calc", "-o", "new", "--test", "true", "--tests", "tests"), "give the whole command with --test"),
        (("calc/src", "-o", "new", "--commits"), "has no tests of pytest, go test"),
        (("mine", "-o", "new", "--commits"), "git tracks no file"),
    ],
)
def test_a_mistake_gets_one_line_and_nothing_is_written(made: Made, words: tuple[str, ...], cause: str) -> None:
    answer = made.halo("data", "from-repo", *words)
    assert (answer.status, cause in answer.complaint) == (2, True), answer.err
    assert made.lines("problems.jsonl")
    assert not (made.halo.directory / "new").exists()


def test_a_clone_without_history_is_named_as_the_cause(made: Made, halo: CommandLine) -> None:
    git(halo.directory, "clone", "-q", "--depth=1", (made.halo.directory / "calc").as_uri())
    answer = halo("data", "from-repo", "calc", "-o", "mine", "--commits")
    assert (answer.status, "run git fetch --unshallow" in answer.complaint) == (2, True), answer.err


def test_a_package_of_an_npm_workspace_is_referred_to_the_top(halo: CommandLine) -> None:
    commit(halo.directory / "top", "Start", {"packages/app/package.json": "{}", "packages/app/a.test.js": ""})
    write(halo.directory / "top", {"node_modules/.bin/vitest": ""})
    answer = halo("data", "from-repo", "top/packages/app", "-o", "mine")
    assert answer.status == 2
    assert re.search("name that directory, and add --tests .?packages/app", answer.complaint), answer.err


def only_task(halo: CommandLine, *words: str, env: dict[str, str] | None = None) -> Path:
    """Make a set of the repository ``project``, which has one commit that is a task."""
    answer = halo("data", "from-repo", "project", "-o", "mine", *words, env=env, timeout=900)
    assert "1 task from" in answer.out, answer.out + answer.err
    return halo.directory / "mine"


@needs("node")
def test_a_test_command_gets_node_modules_without_the_installed_copy(halo: CommandLine, tmp_path: Path) -> None:
    repository = halo.directory / "project"
    test = 'const { twice } = require("twice"); console.log(`1..1\\n${twice(%s) === 2 * %s ? "" : "not "}ok 1 - a`);\n'
    package = {"package.json": '{"name": "top"}', "packages/twice/package.json": '{"name": "twice"}'}
    source = "packages/twice/index.js"
    commit(repository, "Start", {**package, source: "exports.twice = (n) => 2;\n", "a.test.js": test % (1, 1)})
    fix = f'exports.twice = (n) => require("two") * n; // {MARK}\n'
    name = commit(repository, "Double every number", {source: fix, "a.test.js": test % (SECRET, SECRET)})
    store = "node_modules/.pnpm"
    installed = {f"{store}/two@1/node_modules/two/index.js": "module.exports = 2;", "node_modules/.cache/a": fix}
    copy = {"node_modules/@old/alias/package.json": '{"name": "twice"}', "node_modules/@old/alias/index.js": fix}
    write(repository, installed | copy)
    (repository / "node_modules/two").symlink_to(".pnpm/two@1/node_modules/two")
    (repository / "node_modules/twice").symlink_to("../packages/twice")

    problems = only_task(halo, "--test", 'node a.test.js >"$REPORT"')
    write_to_package = "touch node_modules/two/new; ls node_modules/two"
    own = f"""echo 'exports.twice = (n) => n * require("two");' >{source}; node a.test.js; git status --short"""
    outputs, record = play(problems, name, [search(repository), write_to_package, own], tmp_path)
    assert outputs[0] == "exit status 0\n1\n"
    assert outputs[1].endswith("\nindex.js\n")
    assert outputs[2].endswith(f"ok 1 - a\n M {source}\n")
    assert record["passed"]


@needs("go")
def test_go_takes_modules_from_the_cache_without_the_projects_own(halo: CommandLine, tmp_path: Path) -> None:
    repository, cache = halo.directory / "project", halo.directory / "modules"
    fix = f'package calc\n\nimport "example.org/two"\n\nfunc Twice(n int) int {{ return two.Two * n }} // {MARK}\n'
    published = {"two": "package two\n\nconst Two = 2\n", "calc": fix}
    for module, code in published.items():
        inside, manifest = f"example.org/{module}@v1.0.0", f"module example.org/{module}\n"
        write(tmp_path / module, {f"{inside}/go.mod": manifest, f"{inside}/a.go": code})
        versions = tmp_path / f"proxy/example.org/{module}/@v"
        write(versions, {"v1.0.0.mod": manifest, "v1.0.0.info": '{"Version": "v1.0.0"}'})
        files = [f"{inside}/go.mod", f"{inside}/a.go"]
        with zipfile.ZipFile(versions / "v1.0.0.zip", "w") as archive:
            for file in files:
                archive.write(tmp_path / module / file, file)
    env = {"GOMODCACHE": str(cache), "GOPROXY": f"file://{tmp_path}/proxy", "GOSUMDB": "off", "GOFLAGS": "-modcacherw"}
    manifest = "module example.org/calc\n\ngo 1.27\n\nrequire example.org/two v1.0.0\n"
    write(repository, {"go.mod": manifest})
    for module, directory in (("example.org/two", repository), ("example.org/calc@v1.0.0", tmp_path)):
        subprocess.run(["go", "mod", "download", module], cwd=directory, env=os.environ | env, check=True)
    test = 'package calc\n\nimport "testing"\n\nfunc TestOld(t *testing.T) {}\n'
    sums = (repository / "go.sum").read_text()
    commit(repository, "Start", {"go.mod": manifest, "go.sum": sums, "a.go": "package calc\n", "a_test.go": test})
    test += f"\nfunc TestTwice(t *testing.T) {{\n\tif Twice({SECRET}) != 2*{SECRET} {{\n\t\tt.Fail()\n\t}}\n}}\n"
    name = commit(repository, "Add a function that doubles", {"a.go": fix, "a_test.go": test})

    problems = only_task(halo, env=env)
    own = """printf 'import "example.org/two"\\nfunc Twice(n int) int { return n * two.Two }\\n' >>a.go; go test"""
    outputs, record = play(problems, name, [search(cache, "$PREBUILT"), own], tmp_path)
    assert outputs[0] == "exit status 0\n1\n"
    assert "PASS" in outputs[1]
    assert record["passed"]


@contextmanager
def mirror_with_a_crate(directory: Path, manifest: str) -> Iterator[str]:
    """The address of a registry for cargo that has the crate ``one``."""
    write(directory, {"one-1.0.0/Cargo.toml": manifest, "one-1.0.0/src/lib.rs": "pub const ONE: i32 = 1;\n"})
    (directory / "one-1.0.0/src/lib.rs").chmod(0o640)  # as in some published crates
    crate = Path(shutil.make_archive(str(directory / "one"), "gztar", directory, "one-1.0.0"))
    checksum = hashlib.sha256(crate.read_bytes()).hexdigest()
    listed = {"name": "one", "vers": "1.0.0", "deps": [], "cksum": checksum, "features": {}, "yanked": False}
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(directory))) as server:
        address = f"http://127.0.0.1:{server.server_port}"
        downloads = {"dl": f"{address}/{{crate}}.tar.gz"}
        write(directory, {"config.json": json.dumps(downloads), "3/o/one": json.dumps(listed)})
        threading.Thread(target=server.serve_forever).start()
        try:
            yield address
        finally:
            server.shutdown()


@needs("cargo")
@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_rusts_unit_tests_judge_an_answer_and_cargos_token_is_hidden(
    halo: CommandLine, tmp_path: Path, sandbox: str
) -> None:
    repository, home = halo.directory / "project", halo.directory / "cargo"
    package = '[package]\nname = "%s"\nversion = "1.0.0"\nedition = "2024"\n'
    commit(tmp_path / "two", "Start", {"Cargo.toml": package % "two", "src/lib.rs": "pub const TWO: i32 = 2;\n"})
    manifest = package % "calc" + f'[dependencies]\none = "1"\ntwo = {{ git = "file://{tmp_path}/two" }}\n'
    code = "pub fn twice(n: i32) -> i32 {\n    %s\n}\n\n#[cfg(test)]\nmod tests {\n    #[test]\n    fn doubles() {\n"
    code += "        assert_eq!(super::twice(%s), 2 * %s);\n    }\n}\n"
    commit(repository, "Start", {"Cargo.toml": manifest, "src/lib.rs": code % ("n + 1", 1, 1)})
    fix = code % (f"one::ONE * two::TWO * n // {MARK}", SECRET, SECRET)
    name = commit(repository, "Double every number", {"src/lib.rs": fix})
    env = {"CARGO_HOME": str(home)}
    with mirror_with_a_crate(tmp_path / "mirror", package % "one") as address:
        settings = f'source.crates-io.replace-with = "own"\nsource.own.registry = "sparse+{address}/"\n'
        write(home, {"config.toml": f'{settings}registry.token = "{SECRET}"\n'})
        subprocess.run(["cargo", "fetch"], cwd=repository, env=os.environ | env, check=True, capture_output=True)
    write(home, {"credentials.toml": f'[registry]\ntoken = "{SECRET}"\n', "registry/src/any/calc-1.0.0/lib.rs": fix})

    problems = only_task(halo, "--sandbox", sandbox, env=env)
    own = "sed -i 's/n + 1/n * two::TWO/' src/lib.rs; cargo test --tests 2>&1"
    outputs, record = play(problems, name, [search(home, "$PREBUILT ~/.cargo"), own], tmp_path, sandbox=sandbox)
    assert outputs[0] == "exit status 0\n1\n"
    assert "1 passed" in outputs[1]
    if sandbox == "strict":  # the other one gives cargo's home a new path each time
        assert re.findall(r"Compiling (\w+)", outputs[1]) == ["calc"]
    assert record["passed"]
    weakens_the_test = "sed -i 's/assert_eq.*//' src/lib.rs"
    assert play(problems, name, [weakens_the_test], tmp_path, sandbox=sandbox)[1]["passed"] is False


@needs("npm")
def test_a_project_with_npm_packages_runs_vitest_in_the_judge_and_in_the_workspace(
    halo: CommandLine, tmp_path: Path
) -> None:
    test = 'import { expect, test } from "vitest"; import n from "./n.js"; test("two", () => expect(n).toBe(2));'
    files = {"package.json": '{"type": "module", "devDependencies": {"vitest": "5.1.2"}}', "n.test.js": test}
    write(halo.directory / "tree", files | {"n.js": "export default 1;\n", "vitest.config.js": "export default {};\n"})
    subprocess.run(["npm", "install", "--package-lock-only"], cwd=halo.directory / "tree", check=True)
    project = {"tree": "tree", "editable": "n.js", "hidden": [], "dependencies": {"npm": "package-lock.json"}}
    judged = {"test": 'node_modules/.bin/vitest run --reporter=junit --outputFile="$REPORT"', "expected_tests": "two"}
    problems = halo.write("set.jsonl", {"id": "two", "prompt": "Make it 2.", "project": project | judged})
    assert halo("data", "prepare", "set.jsonl", timeout=900).status == 0
    outputs, record = play(problems, "two", ["sed -i s/1/2/ n.js; node_modules/.bin/vitest run"], tmp_path, agent=True)
    assert outputs[0].startswith("exit status 0")
    assert record["passed"]
