"""Problems and samples as spreadsheets and other tools save them give what the clean file gives."""

from __future__ import annotations

import datetime
import io
import json
from pathlib import Path
from typing import Any

import openpyxl
import pytest

from halo_forge.errors import ProblemFileError, SampleFileError
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.records.fields import is_prose
from halo_forge.problems.samples import read_samples
from halo_forge.types import Case, SampleForm
from support.problems.problem_files import write

HEADER = ["id", "prompt", "stdin", "expected_output", "time_limit"]
ROWS: list[list[Any]] = [["a", "Print café, twice", "1\n2", "café", 2.5], ["7", "Print 6", "x", "6", 2]]
BODY = 'a;"Print café, twice";"1\n2";café;2.5\n7;Print 6;x;6;2\n'
CLEAN = ";".join(HEADER) + "\n" + BODY


def load(folder: Path, name: str, content: bytes | str) -> ProblemSet:
    (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return load_problems(str(folder / name))


def workbook(*rows: list[Any], formats: dict[str, str] | None = None) -> bytes:
    book, content = openpyxl.Workbook(), io.BytesIO()
    book.worksheets[0].append(["Read me first"])
    sheet = book.create_sheet("Problems")
    for row in rows:
        sheet.append(row)
    for cell, number_format in (formats or {}).items():
        sheet[cell].number_format = number_format
    book.save(content)
    return content.getvalue()


SAVED = {
    "headers.csv": "Task ID;PROMPT; StdIn ;Expected Output;time-limit\n" + BODY,
    "title.csv": "[Draft] Prompts, by language, id and test;;;\n;;;\n" + CLEAN,
    "sep.csv": "sep=;\n" + CLEAN,
    "decimal-comma.csv": CLEAN.replace("2.5", "2,50"),
    "windows.csv": CLEAN.replace("\n", "\r\n").encode("cp1252"),
    "mac.csv": CLEAN.replace("\n", "\r"),
    "unicode.txt": CLEAN.replace(";", "\t").encode("utf-16"),
    "no-ending": CLEAN.replace(";", "|"),
    "empty-rows.csv": "\n" + CLEAN.replace("\n7", "\n;;;;\n  \n7") + " ; ;\n",
    "blanks.csv": CLEAN.replace(";", ", "),
    "blanks-in-rows.csv": ",".join(HEADER) + "\n" + BODY.replace(";", ", "),
    "joined.csv": CLEAN.replace("\n7", "\n\ufeff" + ";".join(HEADER) + "\n7"),
    "repeated.csv": CLEAN.replace("time_limit", "time_limit;ID").replace("2.5", "2.5;a"),
    "input.csv": CLEAN.replace("stdin", "Input"),
    "book.xlsx": workbook(
        ["My problems"], [], [name.title() for name in HEADER], ROWS[0], [], [7, *ROWS[1][1:3], 6, 2]
    ),
    "json.csv": "".join(json.dumps(dict(zip(HEADER, row, strict=True))) + "\n" for row in ROWS),
    "other-tool.jsonl": '// from pandas\n{"task_id": "a", "prompt": "Print café, twice", "time_limit": "2.5", "cases": '
    '[{"input": "1\\n2", "output": "café"}]}\n'
    '{"id": 7.0, "prompt": "Print 6", "input": "x", "expected_output": 6, "time_limit": 2}\n',
}


@pytest.mark.parametrize("name", SAVED)
def test_a_saved_file_gives_the_problems_of_the_clean_one(tmp_path: Path, name: str) -> None:
    clean = load_problems(write(tmp_path / "clean.jsonl", *(dict(zip(HEADER, row, strict=True)) for row in ROWS)))
    loaded = load(tmp_path, name, SAVED[name])
    assert (loaded.problems, loaded.hash, loaded.caveats) == (clean.problems, clean.hash, ())
    assert ["Windows-1252" in note for note in loaded.notes] == ([True] if name == "windows.csv" else [])


def test_a_number_in_a_workbook_is_the_text_that_it_shows(tmp_path: Path) -> None:
    rows = [["p", value] for value in (7, 2.5, 0.1 + 0.2, 1e3, "007")]
    loaded = load(
        tmp_path, "p.xlsx", workbook(["prompt", "expected_output"], *rows, formats={"B2": "000", "B3": "0.00"})
    )
    assert [problem.cases[0].expected_output for problem in loaded.problems] == ["007", "2.50", "0.3", "1000", "007"]


def test_a_leading_blank_that_no_other_cell_has_is_kept(tmp_path: Path) -> None:
    assert load(tmp_path, "p.csv", "id,prompt,expected_output\na,Print it,  *\n").problems[0].cases == (
        Case("", "  *"),
    )


@pytest.mark.parametrize("cell", ["2,5", "1,23457E+12", "TRUE"])
def test_an_output_that_a_spreadsheet_may_have_rewritten_is_a_caveat(tmp_path: Path, cell: str) -> None:
    loaded = load(tmp_path, "p.csv", f"prompt;expected_output\np;{cell}\nq;5\n")
    assert loaded.problems[0].cases == (Case("", cell),)
    assert [(caveat.kind, caveat.problems) for caveat in loaded.caveats] == [("changed_cell", 1)]


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("prompt,expected_output,Expected Output\np,1,2\n", "row 2: two columns are called 'expected_output'"),
        ("prompt;memory_limit\np;1.024\n", "'1.024'.*separator of thousands"),
        ("prompt;time_limit\np;1,500\n", "'1,500'.*separator of thousands"),
        ("prompt\nВыведи сумму\n".encode("cp1251"), ":2: not UTF-8"),
        ("prompt\n合計を出力\n".encode("shift_jis"), ":2: not UTF-8"),
        ("prompt\ncafé\n".encode() + "café\n".encode("cp1252"), ":3: not UTF-8"),
        (workbook(["prompt", "expected_output"], ["p", datetime.date(2025, 1, 2)]), "row 2: .* has become a date"),
        (workbook(["prompt", "expected_output"], ["p", "=== 1 ==="]), "row 2: .* is a formula without a value"),
    ],
    ids=range(8),
)
def test_what_is_ambiguous_is_named(tmp_path: Path, content: bytes | str, message: str) -> None:
    with pytest.raises(ProblemFileError, match=message):
        load(tmp_path, "p.csv", content)


@pytest.mark.parametrize("cell", ["#NAME?", "#DIV/0!", "Err:509", '="007"'])
def test_what_a_formula_left_behind_is_a_caveat(tmp_path: Path, cell: str) -> None:
    loaded = load(tmp_path, "p.csv", f"prompt,expected_output\np,{cell}\nq,#1\n")
    assert [(caveat.kind, caveat.problems) for caveat in loaded.caveats] == [("changed_cell", 1)]


def test_a_percentage_is_read_as_it_is_shown(tmp_path: Path) -> None:
    rows: list[list[Any]] = [["prompt", "expected_output", "notes"], ["p", 0.5, "=1+1"], ["q", 0.125]]
    loaded = load(tmp_path, "p.xlsx", workbook(*rows, formats={"B2": "0%", "B3": "0.00%"}))
    assert [problem.cases for problem in loaded.problems] == [(Case("", "50%"),), (Case("", "12.50%"),)]


def test_samples_in_a_spreadsheet(tmp_path: Path) -> None:
    problems = load(tmp_path, "p.csv", CLEAN)
    (tmp_path / "s.csv").write_text("Run 3\nTask ID;Text;Index;n_tokens\n7;    pass;1;12\nA ;;0;\n")
    found = [(one.key, one.text, one.n_tokens) for one in read_samples(str(tmp_path / "s.csv"), problems)]
    assert found == [(("7", 1), "    pass", 12), (("a", 0), "", None)]


def test_a_sample_is_never_matched_by_the_number_of_a_line(tmp_path: Path) -> None:
    named = load_problems(write(tmp_path / "p.jsonl", {"task_id": 2, "prompt": "a"}, {"task_id": 1, "prompt": "b"}))
    samples = write(tmp_path / "s.jsonl", {"task_id": 2, "solution": "x"}, {"task_id": "line-2", "solution": "y"})
    assert [one.problem_id for one in read_samples(samples, named)] == ["2", "1"]
    assert named.ids_by_position == {"line-1": "2", "line-2": "1"}
    unnamed = load_problems(write(tmp_path / "q.jsonl", {"prompt": "a"}, {"prompt": "b"}))
    with pytest.raises(SampleFileError, match="no problem '2'; its problems are named by their place"):
        list(read_samples(samples, unnamed))


def test_lists_of_programs_keep_their_problems_in_any_selection(tmp_path: Path) -> None:
    path = write(tmp_path / "p.jsonl", *({"id": name, "prompt": "p"} for name in "abcd"))
    (tmp_path / "generations.json").write_text('[["a"], ["b"], ["c"], ["d"]]')
    for chosen in (load_problems(path).shard(2, 2), load_problems(path, 3, shuffle=1)):
        found = {one.problem_id: one.text for one in read_samples(str(tmp_path / "generations.json"), chosen)}
        assert found == {problem.id: problem.id for problem in chosen.problems}


PROSE = (
    "Print 5",
    "print the sum of a and b",
    "# Sum\n\nRead two numbers.",
    "Complete this:\ndef f(x):\n",
    "import a file and count its lines",
    "Write add(a, b)",
    "输出两数之和",
    "class sizes are given, one a line",
)
CODE = (
    "def add(a, b):\n",
    "#include <cstdio>\nint main() {\n",
    "# Print 5\n",
    '"""Sums."""\nimport math\n',
    "/* Adds\n two. */\nint add(int a, int b)\n",
    "package main\n",
    "from typing import List\n",
    "<?php\n",
    "use std::io;\n",
    "N = 10\n",
)


def test_a_completion_is_joined_only_to_a_prompt_that_is_code(tmp_path: Path) -> None:
    assert [prompt for prompt in (*PROSE, *CODE) if is_prose(prompt)] == list(PROSE)
    problems = load_problems(write(tmp_path / "p.jsonl", {"id": 1, "prompt": PROSE[0]}, {"id": 2, "prompt": CODE[0]}))
    samples = write(tmp_path / "s.jsonl", {"id": 1, "completion": "x"}, {"id": 2, "completion": "x"})
    assert [one.form for one in read_samples(samples, problems)] == [SampleForm.SOLUTION, SampleForm.COMPLETION]
