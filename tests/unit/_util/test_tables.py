"""Tables as files of problems, samples and ids: CSV, Parquet and Arrow. What is text stays text."""

from __future__ import annotations

import gzip
import io
import sys
import unicodedata
from pathlib import Path

import pyarrow
import pytest
from pyarrow import ipc, parquet

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems
from halo_forge.problems.samples import read_samples
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.spec import RunSpec
from halo_forge.types import Case, Problem

TEXTS = ("007", "1e3", "NA", "TRUE", "2026-12-22", "null", "-0", "a, b", 'say "hi"', "two\nlines")
ROWS = [{"id": f"p{number}", "prompt": text, "expected_output": text} for number, text in enumerate(TEXTS)]


def load(tmp_path: Path, name: str, content: bytes) -> tuple[Problem, ...]:
    (tmp_path / name).write_bytes(content)
    return load_problems(str(tmp_path / name)).problems


def csv_of(rows: list[dict[str, str]], delimiter: str = ",") -> str:
    quoted = [['"' + cell.replace('"', '""') + '"' for cell in row.values()] for row in rows]
    return "\r\n".join(delimiter.join(cells) for cells in [list(rows[0]), *quoted])


def table_file(kind: str) -> bytes:
    table, content = pyarrow.Table.from_pylist(ROWS), io.BytesIO()
    if kind == "parquet":
        parquet.write_table(table, content)
    else:
        with (ipc.new_file if kind == "file" else ipc.new_stream)(content, table.schema) as writer:
            writer.write_table(table)
    return content.getvalue()


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("comma.csv", csv_of(ROWS).encode()),
        ("semicolon.CSV", csv_of(ROWS, ";").encode("utf-8-sig")),
        ("unicode.tsv", csv_of(ROWS, "\t").encode("utf-16")),
        ("packed.csv.gz", gzip.compress(csv_of(ROWS).encode())),
        ("table.parquet", table_file("parquet")),
        ("table.arrow", table_file("file")),
        ("a-name-without-ending", table_file("stream")),
    ],
)
def test_a_text_in_a_table_stays_that_text(tmp_path: Path, name: str, content: bytes) -> None:
    problems = load(tmp_path, name, content)
    assert [(problem.prompt, problem.cases) for problem in problems] == [(text, (Case("", text),)) for text in TEXTS]


def test_other_cells_are_read_as_what_the_key_needs(tmp_path: Path) -> None:
    content = (
        "prompt,expected_output,time_limit,memory_limit,case_sensitive,stop\n"
        'a,1,2.5,64,FALSE,"[""x"", ""y""]"\n'
        "b,1,,,,\n"
    )  # fmt: skip
    first, second = load(tmp_path, "t.csv", content.encode())
    assert (first.limits.cpu_s, first.limits.memory_mb, first.comparison.case_sensitive) == (2.5, 64, False)
    assert first.stop == ("x", "y")
    assert (second.limits.cpu_s, second.stop, second.id) == (None, (), "row-3")


def test_a_key_that_only_some_rows_have_is_missing_in_the_others(tmp_path: Path) -> None:
    rows = [
        {"prompt": "a", "cases": [{"stdin": "1", "expected_output": "1"}, {"expected_output": "2"}]},
        {"prompt": "b", "tests": "assert True"},
    ]
    content = io.BytesIO()
    parquet.write_table(pyarrow.Table.from_pylist(rows, pyarrow.schema([
        ("prompt", pyarrow.string()), ("tests", pyarrow.string()),
        ("cases", pyarrow.list_(pyarrow.struct({"stdin": pyarrow.string(), "expected_output": pyarrow.string()}))),
    ])), content)  # fmt: skip
    first, second = load(tmp_path, "t.parquet", content.getvalue())
    assert first.cases == (Case("1", "1"), Case("", "2"))
    assert (second.cases, second.tests) == ((), "assert True")


@pytest.mark.parametrize(
    ("name", "content", "message"),
    [
        ("t.csv", b"prompt,expected_output\na,1,2\n", r"row 2: 3 cells, and the header names 2; put quotes"),
        ("t.csv", b"prompt,time_limit\na,soon\n", r"row 2: 'time_limit' must be a finite number, not a string"),
        ("t.csv", b'prompt\n"a', r":2: not CSV: unexpected end of data"),
        ("t.csv", b"", r"there is no problem in it"),
        ("t.parquet", table_file("parquet")[:-20], r"the table is cut off or damaged \(.*\); fetch or save it again"),
        ("t.arrow", table_file("file")[:100], r"the table is cut off or damaged"),
        ("t.xlsx", b"PK\x03\x04rest", r"a zip archive, but not a readable .xlsx \(.*\); save it as CSV"),
        ("t.jsonl.zst", b"\x28\xb5\x2f\xfdrest", r"compressed with zstd; unpack it, or use gzip"),
    ],
)  # fmt: skip
def test_the_cause_is_named_where_a_table_cannot_be_read(
    tmp_path: Path, name: str, content: bytes, message: str
) -> None:
    with pytest.raises(ProblemFileError, match=message):
        load(tmp_path, name, content)


def test_without_pyarrow_the_message_says_what_to_install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(ProblemFileError, match=r"pyarrow is missing; run: .*pip install 'halo-forge\[parquet\]'"):
        load(tmp_path, "t.parquet", table_file("parquet"))


CAFE = "Caf\u00e9/1"
SPELLINGS = (unicodedata.normalize("NFD", CAFE), f"  {CAFE}\t", f"\u00a0{CAFE}", "cafe\u0301_1")


@pytest.mark.parametrize("spelling", SPELLINGS)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_ids_match_in_any_form(tmp_path: Path, spelling: str, encoding: str) -> None:
    (tmp_path / "p.jsonl").write_text(f'{{"id": "{CAFE}", "prompt": "a"}}\n{{"id": "other", "prompt": "b"}}\n')
    (tmp_path / "ids.txt").write_text(f"{spelling}\n\n", encoding=encoding)
    (tmp_path / "s.csv").write_text(f'task_id,solution\n"{spelling}",007\n', encoding=encoding)
    chosen = choose_problems(RunSpec(model="m", prompts=tmp_path / "p.jsonl", only=tmp_path / "ids.txt")).problems
    assert [problem.id for problem in chosen.problems] == [CAFE]
    assert [(one.problem_id, one.text) for one in read_samples(str(tmp_path / "s.csv"), chosen)] == [(CAFE, "007")]


def test_an_id_that_may_be_several_is_refused(tmp_path: Path) -> None:
    (tmp_path / "p.jsonl").write_text('{"id": "a/1", "prompt": "a"}\n{"id": "A-1", "prompt": "b"}\n')
    problems = load_problems(str(tmp_path / "p.jsonl"))
    assert [problem.id for problem in problems.only(["a/1"]).problems] == ["a/1"]
    with pytest.raises(ProblemFileError, match=r"'a_1' may be 'A-1' or 'a/1' of p; write the whole id"):
        problems.only(["a_1"])
