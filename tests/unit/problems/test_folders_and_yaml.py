"""A folder for each problem, a file for each problem and one YAML file are rows like any others."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from halo_forge.problems import load_problems
from support.runs.running import refusal

TESTS = "from solution import f\nassert f() == 1\n"
ROW = {"prompt": "Write f().", "tests": TESTS}


def write_set(root: Path, files: dict[str, str]) -> str:
    """Write the files once for each of the problems a and b, whose name replaces ``@``."""
    for name in "ab":
        for path, text in files.items():
            (file := root / path.replace("@", name)).parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text.replace("@", name))
    return str(root)


@pytest.mark.parametrize(
    ("files", "keys"),
    [
        ({"README.md": "A set.", "@/prompt.md": "Write f().", "@/tests/test_@.py": TESTS}, {}),
        ({"@/README.md": "Write f().", "@/@.py": "f = int", "@/@_test.py": TESTS.replace("solution", "@")}, {}),
        ({"@/problem.yaml": "prompt: Write f().", "@/test.py": TESTS}, {}),
        ({"@/ask.txt": "Write f().", "@/x/grade.py": TESTS}, {"prompt": "ask.txt", "tests": "{x/grade.py}"}),
        ({"@.json": json.dumps(ROW), "index.json": "[]"}, {}),
        ({"@.yml": f"prompt: Write f().\ntests: {json.dumps(TESTS)}"}, {}),
        ({"@.md": "Write f().", "test_@.py": TESTS}, {}),
    ],
)
def test_each_layout_gives_the_same_problems(tmp_path: Path, files: dict[str, str], keys: dict[str, str]) -> None:
    problems = load_problems(write_set(tmp_path, files), key=keys).problems
    assert [(one.id, one.prompt, one.tests) for one in problems] == [(name, *ROW.values()) for name in "ab"]


def test_pairs_of_files_are_cases(tmp_path: Path) -> None:
    folder = write_set(tmp_path, {"@/task.md": "Double it.", "@/io/1.in": "1", "@/io/1.out": "2"})
    assert [(case.stdin, case.expected_output) for case in load_problems(folder).problems[0].cases] == [("1", "2")]


def test_a_second_file_of_tests_is_not_left_out_silently(tmp_path: Path) -> None:
    folder = write_set(tmp_path, {"@/task.md": "?", "@/test_one.py": TESTS, "@/test_two.py": "assert f(2)"})
    assert "test_two.py" in str(load_problems(folder).caveats)


def test_a_link_is_not_followed_out_of_the_set(tmp_path: Path) -> None:
    folder = write_set(tmp_path / "set", {"@/test.py": TESTS})
    (tmp_path / "private").write_text("private")
    Path(folder, "a/prompt.md").symlink_to(tmp_path / "private")
    assert "out of the set" in refusal(load_problems, folder)


@pytest.mark.parametrize("text", ["no", "010", "1:30", "2.50", "2025-01-31", "True", "1_000"])
def test_yaml_keeps_an_output_as_it_is_written(tmp_path: Path, text: str) -> None:
    (file := tmp_path / "p.yaml").write_text(f"x: &x {{prompt: p}}\ntasks:\n- <<: *x\n  expected_output: {text}")
    assert load_problems(str(file)).problems[0].cases[0].expected_output == text


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("- &a0 [x]\n" + "".join(f"- &a{n + 1} [*a{n}, *a{n}]\n" for n in range(60)), "aliases written out"),
        ("- &a0 [x]\n" + "".join(f"- &a{n + 1} [*a{n}]\n" for n in range(300)), "nested too deeply"),
        ("[" * 100_000, "nest"),
        ("&a [*a]", "no finished value"),
        ("prompt: !!python/name:len ''", "not YAML"),
        ("prompt: a: b", ":1: not YAML"),
    ],
    ids=range(6),
)
def test_yaml_beyond_the_limits_is_refused(tmp_path: Path, text: str, why: str) -> None:
    (file := tmp_path / "p.yaml").write_text(text)
    assert why in refusal(load_problems, str(file))


def test_a_script_that_makes_the_cases_is_not_their_replacement(tmp_path: Path) -> None:
    folder = write_set(tmp_path, {"@/task.md": "?", "@/1.in": "1", "@/1.out": "2", "@/gen_tests.py": "print(1)"})
    assert len(load_problems(folder).problems[0].cases) == 1


def test_an_answer_is_not_compared_with_itself(tmp_path: Path) -> None:
    tests = "from solution import f\nfrom reference import f as g\nassert f() == g()\n"
    folder = write_set(tmp_path, {"@/task.md": "?", "@/reference.py": "f = int", "@/test.py": tests})
    assert load_problems(folder).problems[0].tests == tests
