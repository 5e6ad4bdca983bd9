"""What a run keeps from one session to the next: steps, tries, times, verdicts and its lock."""

from __future__ import annotations

import os
from contextlib import closing
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import StoreError
from halo_forge.results.summary import Summary
from halo_forge.store import JudgedSample, RunFiles, RunStore, Scope, Times, phase_spans
from halo_forge.store.files import is_locked, lock, unlock
from halo_forge.store.identity import earlier_times
from halo_forge.store.lines import JudgedLine, decode_judged, decode_line, encode_judged
from halo_forge.store.pending import PendingResult, ProblemFacts, read_pending
from halo_forge.store.record import RunRecord
from halo_forge.store.resume import peek
from halo_forge.store.steps import StepLog
from halo_forge.store.tries import read_tries, with_histories
from halo_forge.types import Feedback, FinishReason, Language, Outcome, Prices, Problem, Sample, Turn, Verdict
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from support.runs.storing import MADE, TIMES, judge, sample, verdict

PROBLEM = Problem("p", "Do it.", Language.BASH)
IDENTITY = {"problems": {"hashes": {"p": PROBLEM.hash}}}
FIRST, SECOND = Step("first", (Call("", "ls", "", 0),)), Step("second")


@pytest.fixture
def files(tmp_path: Path) -> RunFiles:
    return RunFiles.of(tmp_path / "x.json")


def episode(index: int, ending: Ending | None) -> Sample:
    return replace(sample(index), episode=Episode(AgentFormat.TEXT, "system", "task", (FIRST, SECOND), ending))


def at_limit(sample: Sample) -> bool:
    return sample.episode is not None and sample.episode.ending is Ending.STEP_LIMIT


def fail(*arguments: object) -> Any:
    raise StoreError("failed")


@pytest.mark.parametrize("callback", ["on_verdict", "continues"])  # called after and while the run is claimed
def test_the_lock_is_released_after_a_failed_open(files: RunFiles, callback: str) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        judge(store, sample(0))
        assert is_locked(files.run)
    failing: dict[str, Any] = {callback: fail, "rejudge": False, "reconcile": lambda *_: IDENTITY | {"new": 1}}
    with pytest.raises(StoreError, match=r"^failed$"):
        RunStore.open(files.result, IDENTITY, **failing)
    assert not is_locked(files.run)
    unlock(lock(files.run))


def test_a_missing_file_is_not_locked_and_a_new_identity_stays_locked(files: RunFiles) -> None:
    assert not is_locked(files.run)
    with RunStore.open(files.result, IDENTITY) as store:
        store.update_identity({"new": 1})
        assert (store.identity, is_locked(files.run)) == ({"new": 1}, True)
    assert not is_locked(files.run)


def test_a_run_is_locked_at_the_moment_that_it_gets_an_identity(
    files: RunFiles, monkeypatch: pytest.MonkeyPatch
) -> None:
    def rename_and_look(source: Path, target: Path) -> None:
        os.rename(source, target)
        was_locked.append(is_locked(files.run))

    was_locked: list[bool] = []
    monkeypatch.setattr(os, "replace", rename_and_look)
    with RunStore.open(files.result, IDENTITY) as store:
        store.update_identity({"new": 1})
    assert was_locked == [True, True]


def test_an_episode_resumes_at_the_step_whose_outputs_were_in_a_damaged_line(files: RunFiles) -> None:
    asked = replace(FIRST, calls=(Call("", "ls"),))
    log = StepLog(files.steps, lambda key: False)
    for number, step in [(0, asked), (0, FIRST), (1, SECOND)]:
        log.add(PROBLEM, 0, number, step)
    log.close()
    files.steps.write_bytes(files.steps.read_bytes().replace(b'"output": ""', b"\0"))
    assert StepLog(files.steps, lambda key: False).earlier(PROBLEM, 0) == (asked,)


def test_only_the_steps_of_unfinished_episodes_are_kept(files: RunFiles) -> None:
    finished = {("p", 1)}
    log = StepLog(files.steps, finished.__contains__)
    for index, number, step in [
        (0, 0, SECOND),
        (0, 0, FIRST),
        (0, 1, SECOND),
        (0, 3, FIRST),
        (1, 0, FIRST),
        (2, 0, FIRST),
    ]:
        log.add(PROBLEM, index, number, step)
    log.close()
    log.add(PROBLEM, 0, 2, FIRST)  # from an episode that outlived its run
    assert len(files.steps.read_bytes().splitlines()) == 5

    with files.steps.open("ab") as file:
        file.write(b'damaged\n{"torn')
    finished.add(("p", 2))
    log = StepLog(files.steps, finished.__contains__)
    assert files.steps.read_bytes().endswith(b"damaged\n")
    assert [log.earlier(PROBLEM, index) for index in range(3)] == [(FIRST, SECOND), (), ()]
    assert log.earlier(replace(PROBLEM, prompt="Changed."), 0) == ()
    finished.add(("p", 0))
    log.close()
    assert not files.steps.exists()


def test_a_continued_episode_keeps_its_steps_and_its_times(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        store.add_generated(episode(0, Ending.STEP_LIMIT), MADE)
        judge(store, episode(0, Ending.STEP_LIMIT))
        judge(store, episode(1, Ending.FINISHED))
        store.add_generated(episode(2, Ending.STEP_LIMIT), MADE)
        store.add_generated(episode(3, None), MADE)
        store.write_result({})
    with RunStore.open(files.result, IDENTITY) as store:
        assert store.endings == {("p", 0): Ending.STEP_LIMIT, ("p", 1): Ending.FINISHED, ("p", 2): Ending.STEP_LIMIT}
    before = files.samples.read_bytes()

    def continued(limit: int) -> RunStore:
        return RunStore.open(
            files.result, {}, reconcile=lambda _, stored, __: stored | {"limit": limit}, continues=at_limit
        )

    with continued(2) as store:
        assert (list(store.judged_keys), list(store.waiting_keys)) == ([("p", 1)], [("p", 3)])
        judged = replace(TIMES, generation_session=0, judging_session=0)
        assert earlier_times(store.record) == [judged, replace(MADE, generation_session=0)]
    log = StepLog(files.steps, lambda key: False)
    assert [log.earlier(PROBLEM, index) for index in range(3)] == [(FIRST, SECOND), (), (FIRST, SECOND)]
    assert len(files.steps.read_bytes().splitlines()) == 4
    assert (files.result.exists(), Path(f"{files.samples}.old-1").read_bytes()) == (False, before)

    with continued(3) as store:  # nothing is at the limit
        judge(store, episode(0, Ending.STEP_LIMIT))
    assert not Path(f"{files.samples}.old-2").exists()
    with continued(4) as store:
        assert (len(earlier_times(store.record)), store.session) == (3, 2)


def test_a_run_that_is_continued_and_judged_again_keeps_its_old_result_with_its_samples(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        judge(store, episode(0, Ending.STEP_LIMIT))
        store.write_result({})
    before = [path.read_bytes() for path in (files.result, files.samples)]
    RunStore.open(files.result, IDENTITY, continues=at_limit, rejudge=True).close()
    assert [Path(f"{path}.old-1").read_bytes() for path in (files.result, files.samples)] == before


def test_judging_again_drops_the_earlier_judging_times_of_continued_episodes(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        judge(store, episode(0, Ending.STEP_LIMIT))
    with RunStore.open(files.result, IDENTITY, continues=at_limit) as store:
        before = phase_spans(earlier_times(store.record))
    with RunStore.open(files.result, {}, reconcile=lambda _, stored, __: stored, rejudge=True) as store:
        after = phase_spans(earlier_times(store.record))
    assert (before.judging_s, after.judging_s, after.generation) == (1.25, None, before.generation)


def test_a_refused_episode_keeps_its_steps_for_the_retry(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        judge(store, replace(episode(0, Ending.REFUSED), refusal="No."))
    with RunStore.open(files.result, IDENTITY, retry_refused=True) as store:
        assert not store.has_answer(("p", 0))
    assert StepLog(files.steps, lambda key: False).earlier(PROBLEM, 0) == (FIRST, SECOND)


def test_a_later_try_counts_only_after_a_failure(files: RunFiles) -> None:
    def add(store: RunStore, number: int, *outcomes: Outcome) -> None:
        for index, outcome in enumerate(outcomes):
            judge(store, replace(sample(index, text=f"text {number}"), feedback=f"before {number}"), outcome)

    wrong, right = Outcome.WRONG_ANSWER, Outcome.ACCEPTED
    with RunStore.open(files.result, IDENTITY) as store:
        add(store, 1, wrong, right, Outcome.JUDGE_ERROR)
        for number in (2, 3, 4):
            with store.open_try(Feedback.FULL, number) as later:
                add(later, number, wrong, wrong, wrong)
        tries = list(read_tries(files, Feedback.FULL, 3, store.read_judged()))
    assert [(number, judged.sample.index) for number, judged in tries] == [(1, 0), (1, 1), (1, 2), (2, 0), (3, 0)]
    turns = tuple(Turn(f"text {number}", f"before {number + 1}", FinishReason.STOP) for number in (1, 2))
    assert list(with_histories(tries)) == list(
        zip([(), (), (), turns[:1], turns], (one for _, one in tries), strict=True)
    )

    (files.tries / "._full-2.run.json").write_bytes(b"\0")  # macOS adds it to a copy
    assert files.of_all_tries() == [files.of_try(Feedback.FULL, number) for number in (2, 3, 4)]
    RunStore.open(files.result, IDENTITY, rejudge=True, renamed={"p": "q"}).close()
    assert list(peek(files.of_try(Feedback.FULL, 4)).waiting) == [("q", index) for index in range(3)]

    files.generated.unlink()  # later tries without the first ones are of no use
    RunStore.open(files.result, IDENTITY).close()
    assert (files.tries.exists(), Path(f"{files.tries}.old-2").is_dir()) == (False, True)


def test_a_damaged_try_that_no_sample_needs_is_not_read(files: RunFiles) -> None:
    files.tries.mkdir()
    files.of_try(Feedback.FULL, 2).samples.write_bytes(b"damaged\n")
    with RunStore.open(files.result.with_name("first.json"), IDENTITY) as store:
        judge(store, sample(0), Outcome.ACCEPTED)
        assert [number for number, _ in read_tries(files, Feedback.FULL, 2, store.read_judged())] == [1]


def test_a_servers_error_is_asked_again_and_a_judge_error_is_judged_again(files: RunFiles) -> None:
    unanswered = [replace(sample(index), error="500") for index in (3, 4)]
    with RunStore.open(files.result, IDENTITY) as store:
        for one in (sample(0), sample(1), *unanswered):
            store.add_generated(one, MADE)
        judge(store, sample(0))
        judge(store, sample(2), Outcome.JUDGE_ERROR)
        judge(store, unanswered[0], Outcome.JUDGE_ERROR)
        assert [index for index in range(6) if store.has_answer(("p", index))] == [0, 1, 2]
    seen, verdicts = peek(files), []
    with RunStore.open(files.result, IDENTITY, on_verdict=lambda *arguments: verdicts.append(arguments)) as store:
        assert list(seen.judged) == list(store.judged_keys) == [("p", 0)]
        assert list(seen.waiting) == list(store.waiting_keys) == [("p", 1), ("p", 2)]
        assert [one.sample for one in store.waiting()] == [sample(1), sample(2)]
        assert [one.sample.index for one in store.read_judged()] == [0]
    assert verdicts == [(("p", 0), Outcome.ACCEPTED, 1)]


def test_another_run_is_added_as_further_sessions(files: RunFiles) -> None:
    def judged(index: int, generation: int | None, judging: int) -> JudgedSample:
        times = replace(TIMES, generation_session=generation, judging_session=judging)
        return JudgedSample(sample(index), replace(verdict(sample(index)), program=str(index)), times, judge_revision=1)

    with RunStore.open(files.result, IDENTITY) as store:
        store.add_run([], [])
        store.add_run([judged(0, 0, 1)], [{"session": 0, "watts": 1}])
        store.add_run([judged(1, None, 0)], [{"session": 2}])
        assert list(store.read_judged()) == [judged(0, 0, 1), judged(1, None, 2)]
        assert (store.session, store.find_verdict("0")) == (5, None)  # that verdict is of another revision
        for watts in (2, 3):
            store.write_hardware({"session": 5, "watts": watts})
        assert store.read_hardware() == [{"session": 0, "watts": 1}, {"session": 4}, {"session": 5, "watts": 3}]
        for index in (0, 1):
            store.add_try(Feedback.ERRORS, 2, [judged(index, 0, 0)])
        with store.open_try(Feedback.ERRORS, 2) as later:
            assert list(later.read_judged()) == [judged(0, 0, 0), judged(1, 0, 0)]


def test_in_a_scope_the_first_covered_sample_of_a_program_is_no_repeat() -> None:
    def judged(index: int, same_as: int | None, program: str = "x") -> JudgedSample:
        return JudgedSample(sample(index), replace(verdict(sample(index)), program=program, same_as=same_as), TIMES)

    stored = [judged(5, None), judged(0, 5), judged(1, 5), judged(2, None, "y"), judged(3, 2, "y"), judged(4, 6, "z")]
    expected = [judged(0, None), *stored[2:5], judged(4, None, "z")]
    assert list(Scope({"p"}, 5).of(stored)) == expected
    assert list(Scope({"p"}, 5).of(stored, timed=False)) == [replace(one, times=Times()) for one in expected]

    continued = [judged(1, 0), judged(0, 1)]  # episode 0 was judged first, and again after a higher step limit
    assert list(Scope({"p"}).of(continued)) == [judged(1, None), judged(0, 1)]


def test_the_earlier_judging_of_a_continued_episode_counts_but_no_pause_does() -> None:
    span = Times(judging_started_at=0, judged_at=50, judging_session=0)  # as earlier releases stored it
    summary = Summary([], [span, replace(TIMES, generation_session=1, judging_session=1)])
    timing = summary.result((1,), RunRecord(), 0).timing
    assert (timing.verification_time, timing.verification_span) == (1.25, 51.25)


def test_a_line_has_every_field_of_a_sample_and_a_verdict_and_no_default_of_an_episode() -> None:
    own = {"times", "passed", "judge_revision"}
    assert set(JudgedLine.__struct_fields__) - own == {
        field.name for kind in (Sample, Verdict) for field in fields(kind)
    }
    judged = JudgedSample(episode(0, None), verdict(sample(0)), TIMES)
    steps = [
        {"text": "first", "calls": [{"id": "", "command": "ls", "output": "", "exit_code": 0}]},
        {"text": "second"},
    ]
    assert decode_line(encode_judged(judged))["episode"] == {
        "format": "text",
        "system": "system",
        "task": "task",
        "steps": steps,
    }
    assert decode_judged(encode_judged(judged)) == judged


def test_the_pending_result_is_read_back_until_there_is_a_result(files: RunFiles) -> None:
    problem = Problem("p", "", Language.C, "math", tests="x", entry_point="f", group="g")
    facts = ProblemFacts.of(problem), ProblemFacts.of(PROBLEM)
    assert tuple(replace(one, prompt_starts_program=None) for one in facts) == (
        ProblemFacts("p", problem.hash, Language.C, False, "math", "f", has_tests=True, is_tree=False, group="g"),
        ProblemFacts("p", PROBLEM.hash, Language.BASH, False, has_tests=False),
    )
    assert [one.prompt_starts_program for one in facts] == [False, False]
    pending = PendingResult({"k": [1]}, facts, 4, (1, 2), ("pass^2",), Prices(1, 2))
    with RunStore.open(files.result, IDENTITY) as store:
        store.write_pending(pending)
        assert read_pending(files.pending) == pending
        store.write_result({})
    assert read_pending(files.pending) is read_pending(files.result) is None


def test_the_times_of_deleted_episodes_do_not_count_for_new_ones(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        judge(store, episode(0, Ending.STEP_LIMIT))
    RunStore.open(files.result, IDENTITY, continues=at_limit).close()
    files.steps.unlink()
    with RunStore.open(files.result, {}, reconcile=lambda _, stored, __: stored) as store:
        assert earlier_times(store.record) == []


def test_finishing_removes_the_steps_that_a_kill_has_left_of_finished_episodes(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store:
        with closing(StepLog(files.steps, lambda key: False)) as log:
            log.add(PROBLEM, 0, 0, FIRST)
        judge(store, episode(0, Ending.FINISHED))
        store.finish()
    assert not files.steps.exists()


def test_an_episode_that_starts_again_for_a_changed_problem_replaces_the_earlier_one(files: RunFiles) -> None:
    changed = replace(PROBLEM, prompt="Changed.")
    with closing(StepLog(files.steps, lambda key: False)) as log:
        for problem, number in [(PROBLEM, 0), (PROBLEM, 1), (changed, 0), (PROBLEM, 1)]:
            log.add(problem, 0, number, FIRST)
    log = StepLog(files.steps, lambda key: False)
    assert (log.earlier(PROBLEM, 0), log.earlier(changed, 0)) == ((), (FIRST,))


def test_opening_a_run_drops_the_damaged_lines_of_its_later_tries(files: RunFiles) -> None:
    with RunStore.open(files.result, IDENTITY) as store, store.open_try(Feedback.FULL, 2) as later:
        for one in (store, later):
            judge(one, sample(0), Outcome.WRONG_ANSWER)
    later.files.samples.write_bytes(b"\0\n" + later.files.samples.read_bytes())
    with RunStore.open(files.result, IDENTITY) as store:
        assert [number for number, _ in read_tries(files, Feedback.FULL, 2, store.read_judged())] == [1, 2]


def test_an_episode_resumes_before_the_step_whose_prompt_was_cut(tmp_path: Path) -> None:
    with closing(StepLog(tmp_path / "steps", lambda key: False)) as log:
        log.restore((PROBLEM.id, 0), PROBLEM.hash, [FIRST, replace(SECOND, anomalies=("prompt_cut",))])
    assert StepLog(tmp_path / "steps", lambda key: False).earlier(PROBLEM, 0) == (FIRST,)
