"""How `load_problems` finds what it is asked for: built-in sets, files and plug-ins."""

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from halo_forge.problems import ProblemSet, load_problems, problem_set_names
from halo_forge.types import (
    Language,
    Problem,
    TestStyle,
)
from support.problems.problem_files import fault, write


class TestNames:
    def test_built_in_sets(self) -> None:
        assert problem_set_names()[:4] == ["demo", "demo-train", "humaneval", "composed"]

    def test_demo_is_complete(self) -> None:
        demo = load_problems("demo")
        assert (demo.name, len(demo.problems), demo.notes) == ("demo", 16, ())
        for problem in demo.problems:
            assert problem.language is Language.CPP
            assert problem.test_style is TestStyle.OUTPUT
            assert problem.category
            assert problem.solution

    def test_a_name_wins_over_a_file(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        write(tmp_path / "demo", {"prompt": "p"})
        monkeypatch.chdir(tmp_path)
        assert len(load_problems("demo").problems) == 16
        assert len(load_problems("./demo").problems) == 1

    def test_missing_file_names_the_sets(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.chdir(tmp_path)
        text = fault("data/test.jsonl")
        sets = "demo, demo-train, humaneval, composed, long-context, demo-train-v2, humaneval-infilling, polyglot"
        sets += ", swe-bench-verified, swe-bench-lite, humaneval+, mbpp, mbpp+, bigcodebench"
        assert text == f"data/test.jsonl: no such file; name a JSONL file or a built-in set: {sets}"

    @pytest.mark.parametrize("typed", ["data/test.jsonl", "data/Tests.json", "data/tets.jsonl.gz"])
    def test_missing_file_with_a_near_one(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, typed: str) -> None:
        monkeypatch.chdir(tmp_path)
        Path("data").mkdir()
        write(Path("data/tests.jsonl"), {"prompt": "p"})
        write(Path("data/zebra.jsonl"), {"prompt": "p"})
        text = fault(typed)
        sets = "demo, demo-train, humaneval, composed, long-context, demo-train-v2, humaneval-infilling, polyglot"
        sets += ", swe-bench-verified, swe-bench-lite, humaneval+, mbpp, mbpp+, bigcodebench"
        assert text == f"{typed}: no such file; did you mean data/tests.jsonl? The built-in sets are: {sets}"

    @pytest.mark.parametrize("typed", ["HumanEval", "human-eval", "humanevl"])
    def test_misspelt_name(self, typed: str) -> None:
        assert "did you mean humaneval?" in fault(typed)

    def test_directory(self, tmp_path: Path) -> None:
        assert fault(tmp_path) == f"{tmp_path}: a directory; name a JSONL file"
        write(tmp_path / "b.jsonl", {"prompt": "p"})
        assert fault(tmp_path) == f"{tmp_path}: a directory; name a file in it, such as {tmp_path}/b.jsonl"

    def test_the_files_of_a_run_in_a_directory_are_not_suggested(self, tmp_path: Path) -> None:
        for name in ("a.json", "a.run.json", "a.hardware.jsonl", "a.samples.jsonl"):
            (tmp_path / name).touch()
        assert fault(tmp_path) == f"{tmp_path}: a directory; name a JSONL file"
        write(tmp_path / "a.jsonl", {"prompt": "p"})
        assert fault(tmp_path).endswith(f"such as {tmp_path}/a.jsonl")

    def test_paths_that_cannot_be(self, tmp_path: Path) -> None:
        file = write(tmp_path / "p.jsonl", {"prompt": "p"})
        assert "no such file" in fault(f"{file}/x")
        assert fault("a\0b") == r"'a\x00b': not a path; name a file"
        assert fault("").startswith("'': no such file")
        assert "File name too long" in fault("x" * 300)
        assert fault("no\nsuch\udcff.jsonl").startswith(r"'no\nsuch\udcff.jsonl': no such file")

    @pytest.mark.skipif(os.geteuid() == 0, reason="root may read everything")
    def test_no_permission(self, tmp_path: Path) -> None:
        path = write(tmp_path / "p.jsonl", {"prompt": "p"})
        Path(path).chmod(0)
        assert fault(path) == f"{path}: cannot be opened: Permission denied; check its name and its permissions"


class TestPlugIns:
    MODULE = """
from halo_forge.problems import ProblemSet
from halo_forge.types import Language, Problem

def good():
    return ProblemSet("mine", "plug-in", (Problem("1", "p", Language.C), Problem("2", "p", Language.C)))

def twice():
    return ProblemSet("mine", "plug-in", (Problem("1", "p", Language.C),) * 2)

def broken():
    raise KeyError("a\\nb")

def nothing():
    return None

from halo_forge.problems.base import Format

def made(record, source):
    question = record.data["question"]
    if question == "bad":
        raise source.invalid("a bad question; ask another", record)
    return None if question == "none" else Problem(str(record.number), question.strip(), Language.GO)

questions = Format(frozenset({"question"}), lambda first: "question" in first, made)
"""

    @pytest.fixture(autouse=True)
    def _installed(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        """A distribution as pip leaves it behind."""
        (tmp_path / "halo_plug.py").write_text(self.MODULE)
        info = tmp_path / "halo_plug-1.dist-info"
        info.mkdir()
        (info / "METADATA").write_text("Metadata-Version: 2.1\nName: halo-plug\nVersion: 1\n")
        entries = "".join(f"{name} = halo_plug:{name}\n" for name in ("good", "twice", "broken", "nothing", "gone"))
        (info / "entry_points.txt").write_text(
            f"[halo_forge.problems]\n{entries}demo = halo_plug:broken\n"
            "[halo_forge.formats]\nquestions = halo_plug:questions\n"
        )
        monkeypatch.syspath_prepend(str(tmp_path))
        monkeypatch.delitem(sys.modules, "halo_plug", raising=False)

    def test_its_set_is_known_by_name(self) -> None:
        assert "good" in problem_set_names()
        loaded = load_problems("good", limit=1)
        assert isinstance(loaded, ProblemSet)
        assert (loaded.name, len(loaded.problems)) == ("mine", 1)

    def test_it_cannot_take_a_built_in_name(self) -> None:
        assert problem_set_names().count("demo") == 1
        assert len(load_problems("demo").problems) == 16

    def test_its_format_is_read(self, tmp_path: Path) -> None:
        path = write(tmp_path / "q.jsonl", {"question": "why?"}, {"question": "how?", "more": 1})
        loaded = load_problems(str(path))
        assert loaded.problems == (Problem("1", "why?", Language.GO), Problem("2", "how?", Language.GO))
        assert loaded.notes == ("keys that are not read: 'more'",)

    @pytest.mark.parametrize(
        ("question", "text"),
        [
            ("bad", "a bad question; ask another"),
            ("none", "the plug-in halo_plug:questions made no problem of it; ask its author"),
            (7, 'the plug-in halo_plug:questions failed: AttributeError "'),
        ],
    )
    def test_faults_of_its_format(self, tmp_path: Path, question: Any, text: str) -> None:
        path = write(tmp_path / "q.jsonl", {"question": "why?"}, {"question": question})
        assert fault(path).startswith(f"{path}:2: {text}")

    @pytest.mark.parametrize(
        ("name", "text"),
        [
            ("broken", r"""broken: the plug-in halo_plug:broken failed: KeyError "'a\\nb'"; ask its author"""),
            ("gone", "gone: the plug-in halo_plug:gone failed: AttributeError"),
            ("nothing", "nothing: the plug-in halo_plug:nothing gave no problems; ask its author"),
            ("twice", "twice: the plug-in halo_plug:twice uses an id twice; ask its author"),
        ],
    )
    def test_its_faults_are_its_own(self, name: str, text: str) -> None:
        assert fault(name).startswith(text)


def test_importing_the_package_does_not_import_pydantic() -> None:
    code = "import sys, halo_forge.problems; sys.exit('pydantic' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
