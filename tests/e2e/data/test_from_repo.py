"""``data from-repo``, and runs on the set that it makes."""

from __future__ import annotations

import json
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from e2e.conftest import Answer, CommandLine
from halo_forge.problems import load_problems
from support.judge.environments import make_environment
from support.problems.repositories import FILES, SECRET, Shop, make_shop, write_files

pytestmark = pytest.mark.nightly


@dataclass(frozen=True)
class Made:
    shop: Shop
    halo: CommandLine
    answer: Answer

    def again(self, *words: str) -> Answer:
        return self.halo("data", "from-repo", "shop", "--python", "shop/.venv", *words)

    def lines(self, name: str) -> dict[str, Any]:
        records = map(json.loads, (self.halo.directory / "mine" / name).read_text().splitlines())
        return {record["id"]: record for record in records}


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Made:
    halo = CommandLine(tmp_path_factory.mktemp("from-repo"))
    shop = make_shop(halo.directory)
    write_files(shop.repository, {".env": b"KEY=1", "build/lib/shop/text.py": FILES["src/shop/text.py"]})
    first = Made(shop, halo, Answer(0, "", "")).again("-o", "mine", "--limit", "1")
    assert "1 problem in mine" in first.out, first.err
    return Made(shop, halo, Made(shop, halo, first).again("-o", "mine"))


@pytest.mark.quick
def test_a_function_of_a_repository_becomes_a_problem(halo: CommandLine) -> None:
    answer = Made(make_shop(halo.directory), halo, Answer(0, "", "")).again("-o", "mine", "--limit", "1")
    assert answer.status == 0, answer.err
    assert [record["id"].partition(".")[0] for record in halo.lines("mine/problems.jsonl")] == ["shop"]


def test_the_set_has_the_sound_problems_and_says_why_it_lacks_the_others(made: Made) -> None:
    assert made.answer.status == 0
    assert "resuming the set" in made.answer.err
    assert made.answer.out.endswith("--prompts ./mine\n")
    assert {name: record["in_process"] for name, record in made.lines("problems.jsonl").items()} == {
        "shop.text.shout": False,
        "shop.text.words": False,
        "shop.text.doubled": False,
        "shop.text.total": False,
        "shop.money.Money.add": False,
        "shop.text.user": True,
    }
    reasons = {name.rpartition(".")[2]: record["reason"] for name, record in made.lines("left-out.jsonl").items()}
    assert reasons == {
        **dict.fromkeys(("undocumented", "__init__", "__eq__"), "no docstring"),
        "unused": "no passing test runs it",
        "log": "its tests pass a wrong answer",
    }
    assert all(reason in made.answer.out for reason in reasons.values())


def test_the_tree_is_stored_once_without_secrets_and_copies(made: Made) -> None:
    tree = made.halo.directory / "mine/tree"
    assert {str(file.relative_to(tree)): file.read_bytes() for file in tree.rglob("*") if file.is_file()} == FILES
    assert "may be secret are not in the set: .env" in made.answer.err


def test_the_prompt_has_the_file_and_its_imports_but_nothing_of_the_body_or_the_tests(made: Made) -> None:
    prompt = made.lines("problems.jsonl")["shop.text.shout"]["prompt"]
    assert "return tuple(text.split())" in prompt
    assert 'def add(self, other):\n\t\t"""Add another amount to this one, and return the amount in \xa3."""' in prompt
    assert not [word for word in ("ascii_lowercase", "a hint", "self.cents +=", SECRET) if word in prompt]


def test_a_run_finds_the_environment_and_shows_what_is_marked(made: Made) -> None:
    answers = {"shop.text.user": "def user():\n    return os.environ['SHOP_USER']", "shop.text.words": "No idea."}
    lines = (json.dumps({"task_id": name, "solution": text}) for name, text in answers.items())
    (made.halo.directory / "answers.jsonl").write_text("\n".join(lines))
    answer = made.halo("benchmark", "score", "answers.jsonl", "--prompts", "mine")
    assert "50.0%" in answer.out, answer.err
    assert "note: tests ran in one process with the model's code" in " ".join(answer.out.split())
    stored = {line["id"]: line for line in made.halo.lines("results/answers-mine.problems.jsonl")}
    assert stored["shop.text.words"]["original"].startswith("def words(text):")


def test_a_second_try_from_python(made: Made, tmp_path: Path) -> None:
    def model(messages: list[dict[str, str]]) -> str:
        is_told = "test_shout" in messages[-1]["content"]
        return "def shout(text):\n    return text.upper()" + " + '!'" * is_told

    (tmp_path / "only.txt").write_text("shop.text.shout")
    settings: dict[str, Any] = {"only": tmp_path / "only.txt", "output": tmp_path / "result.json"}
    hf.run(model, str(made.halo.directory / "mine"), python=made.shop.environment, samples=1, tries=2, **settings)
    assert json.loads(settings["output"].read_text())["pass_after_tries"] == {"1": 0.0, "2": 1.0}


def test_the_judge_takes_its_problems(made: Made) -> None:
    problem = next(p for p in load_problems(str(made.halo.directory / "mine")).problems if p.id == "shop.text.total")
    with hf.Judge(python=made.shop.environment) as judge:
        assert judge.batch([str(problem.solution)], [problem])[0].passed


def test_a_set_from_elsewhere_asks_for_an_environment(made: Made, halo: CommandLine) -> None:
    shutil.copytree(made.halo.directory / "mine", halo.directory / "theirs")
    (halo.directory / "theirs/tree/README").write_text("another tree")
    assert "add --python ENV" in halo("data", "check", "theirs").complaint


def test_marked_problems_are_not_trained_on(made: Made, halo: CommandLine) -> None:
    shutil.copytree(made.halo.directory / "mine/tree", halo.directory / "marked/tree")
    (halo.directory / "marked/problems.jsonl").write_text(json.dumps(made.lines("problems.jsonl")["shop.text.user"]))
    complaint = halo("raft", "train", "--model", "none", "--prompts", "marked").complaint
    assert "no problem is left to train on" in complaint
    assert "--allow-in-process" in complaint


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (("-o", "shop/tests"), "shop/tests exists, and is not recognised"),
        (("-o", "mine", "--tests", "tests"), "was made with other --tests; choose another -o, or keep it aside"),
        (("-o", "new", "--since", "2025-01"), "git tracks no file there"),
        (("-o", "new", "--tests", "absent"), "is not in the repository"),
        (("-o", "new", "--tests", "src"), "pytest finds no tests"),
    ],
)
def test_a_mistake_gets_one_line_and_nothing_is_written(made: Made, words: tuple[str, ...], cause: str) -> None:
    before = made.lines("problems.jsonl")
    answer = made.again(*words)
    assert (answer.status, cause in answer.complaint) == (2, True), answer.err
    assert made.lines("problems.jsonl") == before
    assert not (made.halo.directory / "new").exists()


def test_an_environment_that_lacks_something_gets_one_line(made: Made, halo: CommandLine) -> None:
    write_files(halo.directory / "project", {**FILES, "src/shop/__init__.py": b"import absent\n"})
    make_environment(halo.directory / "bare")
    words = ("data", "from-repo", "project", "-o", "new", "--python")
    assert halo(*words, "bare").complaint.endswith("bare/bin/python -m pip install pytest")
    assert "No module named 'absent'" in halo(*words, str(made.shop.environment)).complaint


@pytest.mark.skipif(shutil.which("git") is None, reason="needs git")
def test_since_keeps_the_functions_whose_whole_body_is_newer(made: Made, halo: CommandLine) -> None:
    project = halo.directory / "project"

    def commit(day: str) -> None:
        git = ["git", "-C", str(project), "-c", "user.name=a", "-c", "user.email=a@example.com"]
        for words in (["init"], ["add", "."], ["commit", "-m", "work", f"--date={day}T12:00:00Z", "--no-gpg-sign"]):
            subprocess.run([*git, *words], check=True, capture_output=True)

    old = FILES["src/shop/text.py"].replace(b"tuple(text.split())", b"(*text.split(),)").replace(b"2 * item", b"item")
    ignored = {".gitignore": b"_version.py\nnotes.txt\n", "notes.txt": b"private", "src/shop/secrets.json": b"{}"}
    write_files(project, {**FILES, "src/shop/text.py": old, ".gitignore": ignored[".gitignore"]})
    commit("2020-01-01")
    write_files(project, FILES)
    commit("2025-03-04")
    write_files(project, ignored)
    python = str(made.shop.environment)
    assert halo("data", "from-repo", "project", "--python", python, "-o", "new", "--since", "2025-03").status == 0
    (record,) = map(json.loads, (halo.directory / "new/problems.jsonl").read_text().splitlines())
    assert (record["id"], record["date"]) == ("shop.text.words", "2025-03-04")
    assert len(load_problems(str(halo.directory / "new"), since="2025-03-04").problems) == 1
    tree = halo.directory / "new/tree"
    assert {str(file.relative_to(tree)) for file in tree.rglob("*") if file.is_file()} == {*FILES, ".gitignore"}


def test_a_set_without_problems_is_known_as_such(made: Made, halo: CommandLine) -> None:
    tests = b"import a\ndef test_f():\n    a.f()\n"
    write_files(halo.directory / "project", {"a.py": b'def f():\n    """F."""\n    return 1\n', "test_a.py": tests})
    assert halo("data", "from-repo", "project", "--python", str(made.shop.environment), "-o", "new").status == 1
    assert "there is no problem in it" in halo("data", "check", "new").complaint


def test_from_python_it_resumes_the_set_and_a_run_takes_what_it_returns(
    made: Made, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(made.halo.directory)
    mine = hf.problems_from_repo("shop", python="shop/.venv", output="mine")
    assert (set(mine.problems), mine.in_process) == (set(made.lines("problems.jsonl")), ("shop.text.user",))
    assert "shop.text.undocumented" in mine.left_out["no docstring"]
    assert hf.run(lambda messages: "", mine, samples=1, limit=1, output="none.json").outcomes == {"no_code": 1}
    with pytest.raises(hf.UserError, match=r"^python is missing"):
        hf.problems_from_repo("shop", output="other")


STORE = {
    "pytest.ini": b"[pytest]\naddopts = --cov store --cov-report term --cov-append --cov-fail-under=100\n",
    "store/__init__.py": b"",
    "store/base.py": b'''class Base:
    def get(self, key):
        """The value of a key, doubled."""
        raise NotImplementedError
''',
    "store/memory.py": b"""import warnings

from . import base


class Middle(base.Base):
    pass


class Memory(Middle):
    def get(self, key):
        if key is None:
            message = "no key"
            raise TypeError(message)
        assert key != 0, "zero"
        if key == "":
            raise OSError("untested")
        if key == "old":
            warnings.warn("use a")
        return 2 * {"a": 1, "old": 1}[key]
""",
    "test_store.py": b"""import pytest
from store.memory import Memory


def test_get():
    assert Memory().get("a") == 2
    with pytest.raises(TypeError, match="no key"):
        Memory().get(None)
    pytest.raises(AssertionError, Memory().get, 0)
    pytest.raises(KeyError, Memory().get, "b")
    with pytest.warns(UserWarning, match="use a"):
        Memory().get("old")


def test_broken():
    assert 1 == 2
""",
}


def test_a_prompt_has_the_inherited_docstring_and_the_exceptions_that_tests_expect(
    made: Made, halo: CommandLine
) -> None:
    write_files(halo.directory / "store", STORE)
    answer = halo("data", "from-repo", "store", "--python", str(made.shop.environment), "-o", "set")
    assert "test_store.py::test_broken did not pass: assert 1 == 2" in answer.err
    (problem,) = halo.lines("set/problems.jsonl")
    assert "The value of a key, doubled." in problem["prompt"]
    assert (
        "- `raise TypeError('no key')`\n- `raise AssertionError('zero')`\n- `KeyError`\n- `warnings.warn('use a')`\n"
        in problem["prompt"]
    )
    assert "untested" not in problem["prompt"]


def test_the_limits_of_meson_python_and_uv_are_named(made: Made, halo: CommandLine) -> None:
    built = {"pyproject.toml": b"[build-system]\nbuild-backend = 'mesonpy'", "test_store.py": b"import store._built"}
    write_files(halo.directory / "store", STORE | built)
    answer = halo("data", "from-repo", "store", "--python", str(made.shop.environment), "-o", "set")
    assert (answer.status, "projects of meson-python" in answer.err) == (2, True)
    make_environment(halo.directory / "bare")
    with (halo.directory / "bare/pyvenv.cfg").open("a") as settings:
        settings.write("\nuv = 0.9.0\n")
    assert "uv pip install --python" in halo("data", "from-repo", "store", "--python", "bare", "-o", "set").err


@pytest.mark.parametrize("sandbox", ["strict", "confined"])
def test_an_agent_can_run_the_project_and_finds_neither_tests_nor_original(
    made: Made, sandbox: str, tmp_path: Path
) -> None:
    search = f"grep -rlsE 'ascii_lowercase else|b{SECRET}' . {made.halo.directory}; git log --oneline | wc -l"
    fix = """sed -i 's/raise NotImplementedError.*/return text.upper() + "!"/' src/shop/text.py"""
    commands = [search, f"""{fix}; python -c 'from shop import text; print(text.shout("a"))'"""]

    def model(messages: list[dict[str, str]]) -> str:
        return f"```bash\n{commands.pop(0)}\n```" if commands else "Done."

    (tmp_path / "only.txt").write_text("shop.text.shout")
    settings: dict[str, Any] = {"only": tmp_path / "only.txt", "output": tmp_path / "r.json", "sandbox": sandbox}
    (record,) = hf.run(
        model, str(made.halo.directory / "mine"), python=made.shop.environment, agent=True, **settings
    ).records()
    assert [message["content"] for message in record["messages"][3::2]] == ["exit status 0\n1\n", "exit status 0\nA!\n"]
    assert "code block" not in record["messages"][1]["content"]
    assert record["passed"]


def test_a_completion_model_fills_a_body_from_a_part_of_its_file(made: Made) -> None:
    assert made.again("-o", "gaps", "--fill-in", "64", "--limit", "2").status == 0
    assert "was made with other --fill-in" in made.again("-o", "gaps").complaint
    problems = load_problems(str(made.halo.directory / "gaps")).problems
    for problem in problems:
        assert len(problem.prompt) + len(str(problem.suffix)) <= 3 * 64
        assert str(problem.reference_program).encode() in FILES[problem.project.editable[0]]
    answers = [(one.id, text) for one in problems for text in (one.solution, "", "    return (")]
    made.halo.write("gaps.jsonl", *({"problem_id": name, "text": text} for name, text in answers))
    run = made.halo("benchmark", "run", "-m", "scripted:gaps.jsonl", "-p", "./gaps", "-n", "3", "-o", "gaps.json")
    assert run.status == 0, run.err
    assert {(one["c"], one["compiled"]) for one in made.halo.json("gaps.json")["problems"].values()} == {(1, 2)}
