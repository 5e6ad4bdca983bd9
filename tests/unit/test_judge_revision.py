"""No expected verdict changes while the revision of the judge stays the same."""

from pathlib import Path

import pytest
from tools.revision import RECORD, Record, current_record, objection

CASES = {
    "golden/verdicts/c/loop.toml": 'outcome = "time_limit"',
    "hostile/c/bomb/case.toml": 'outcome = ["time_limit", "runtime_error"]',
    "golden/programs/go.toml": '[[answers]]\nname = "slow"\noutcome = "time_limit"',
    "golden/suites/endless.py": "# outcome: time_limit\n# passed: 1/2\n",
    "golden/extract_cases.jsonl": '{"name": "fenced", "expected": "time_limit = 1"}',
    "contract/judging/test_projects.py": "def test_loop():\n    assert outcome() is Outcome.TIME_LIMIT\n",
    "golden/test_checkers.py": "CASES = [('a', Outcome.ACCEPTED), ('b', Outcome.TIME_LIMIT)]\n",
}


def recorded(folder: Path, changes: dict[str, str], revision: int = 1) -> Record:
    for name, text in (CASES | changes).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
    return current_record(folder, revision)


def test_the_record_has_the_expected_verdicts_of_this_revision() -> None:
    stored, current = Record.read(RECORD), current_record()
    if (reason := objection(stored, current)) is not None:
        pytest.fail(reason, pytrace=False)
    if stored != current:
        rule = "If the judge gave a new case another verdict before your change, raise JUDGE_REVISION first."
        pytest.fail(f"the record of expected verdicts is stale; run `python -m tools.revision`. {rule}", pytrace=False)


@pytest.mark.parametrize("name", CASES)
def test_a_changed_verdict_needs_a_higher_revision(tmp_path: Path, name: str) -> None:
    before = recorded(tmp_path, {})
    changed = {name: CASES[name].replace("time_limit", "wrong_answer").replace("TIME_LIMIT", "WRONG_ANSWER")}
    assert name in (objection(before, recorded(tmp_path, changed)) or "")
    assert objection(before, recorded(tmp_path, changed, revision=2)) is None


def test_further_cases_and_assertions_need_no_higher_revision(tmp_path: Path) -> None:
    before = recorded(tmp_path, {})
    more = {
        "golden/verdicts/c/new.toml": 'outcome = "accepted"',
        "golden/test_checkers.py": CASES["golden/test_checkers.py"].replace("[", "[('c', Outcome.NO_CODE), "),
    }
    after = recorded(tmp_path, more)
    assert after != before
    assert objection(before, after) is None


def test_the_revision_never_falls(tmp_path: Path) -> None:
    assert "must never fall" in (objection(recorded(tmp_path, {}, revision=2), recorded(tmp_path, {})) or "")
