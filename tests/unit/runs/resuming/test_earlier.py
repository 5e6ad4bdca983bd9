"""A run resumes, although earlier versions hashed only the first part of its model, or misread its problems."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge._util.caching.cache import file_sha256
from halo_forge.models.weights.gguf import sha256_of
from halo_forge.runs.resuming.earlier_settings import with_earlier_model_hash
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.types import JSONObject, Language
from support.judge.judging import missing_tools
from support.runs.running import change_problems, passes, refusal, run, write_answers, write_lines


@pytest.mark.parametrize(("hashed_part", "is_same_model"), [(0, True), (1, False)])
def test_the_hash_of_the_first_part_identifies_the_model(tmp_path: Path, hashed_part: int, is_same_model: bool) -> None:
    parts = [tmp_path / f"m-0000{number}-of-00002.gguf" for number in (1, 2)]
    for part in parts:
        part.write_text(part.name)
    wanted = RunRecord(model=ModelRecord(sha256=sha256_of(parts[0])))
    assert with_earlier_model_hash(wanted, RunRecord(), parts[0]) == wanted  # nothing is stored yet
    stored = RunRecord(model=ModelRecord(sha256=file_sha256(parts[hashed_part])))
    assert with_earlier_model_hash(wanted, stored, parts[0]) == (stored if is_same_model else wanted)


MCEVAL = {"signature": "", "docstring": "", "instruction": ""}
CSHARP_TESTS = "static void Main() { if (new[] { f() }.Sum() != 1) throw new System.Exception(); } }"
GO_SETUP = 'package main\n\nimport (\n    "testing"\n)\n'
GO_TESTS = "func TestF(t *testing.T) { if f() != 1 { t.Fail() } }"
MISREAD = {  # a row, a right answer, and the fields that version 1.3 read differently
    "bash": ({"prompt": "f() {", "test": '[ "$(f)" = 1 ]', **MCEVAL}, "f() { echo 1; }", {"prompt": "f() {"}),
    "javascript": (
        {"prompt": "/** One. */\nconst f = () =>", "test": "if (f() !== 1) throw Error();", **MCEVAL},
        "const f = () => { return 1; };",
        {"prompt_is_code": False},
    ),
    "csharp": (
        {"prompt": "class Program {\nstatic int f() {\n", "test": CSHARP_TESTS, **MCEVAL},
        "static int f() { return 1; }",
        {"tests": CSHARP_TESTS},
    ),
    "go": (
        {"prompt": "func f() int {\n", "test": GO_TESTS, "test_setup": GO_SETUP},
        "func f() int { return 1 }",
        {"tests": GO_TESTS},
    ),
}


@pytest.mark.extended
@pytest.mark.usefixtures("folder")
@pytest.mark.nightly(after=3)
@pytest.mark.parametrize("language", MISREAD)
def test_a_run_of_misread_rows_resumes_and_is_judged_again(language: str) -> None:
    if missing := missing_tools(Language(language)):
        pytest.skip(f"not installed: {', '.join(missing)}")
    keys, answer, misread = MISREAD[language]
    row: JSONObject = {"task_id": "a", "language": language, "entry_point": "f", **keys}
    write_lines("p.jsonl", [row])
    write_answers(a=[f"```{language}\n{answer}\n```"] * 2)
    with pytest.MonkeyPatch.context() as patch:
        change_problems(patch, a=misread)
        run(samples=1)

    write_lines("p.jsonl", [row | {"prompt": f"\n{row['prompt']}"}])
    assert "prompt or sampling" in refusal(run)

    write_lines("p.jsonl", [row])
    result, events = run()
    assert (events.plan.generated, passes(result)) == (1, {"a": (2, 2)})
    assert any("judged again" in note for note in events.notes)
    assert not any("judged again" in note for note in run()[1].notes)
