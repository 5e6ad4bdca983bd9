"""Five times as many samples take no more memory, but for a few bytes each."""

from __future__ import annotations

import subprocess
import sys
import tracemalloc
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.store.resume import Scope, StoredProgress
from halo_forge.types import Outcome, SampleKey, SampleKeys

KEYS = st.tuples(st.sampled_from(["a", "b"]), st.sampled_from([0, 1, 63, 64, 1023, 1024, 1025, 10**30]))
SCORE = """
import json, re, sys, threading
from itertools import islice
from pathlib import Path

from halo_forge.runs.session.pipeline import Pipeline
from halo_forge.runs.from_file.sample_file import CountedSamples
from halo_forge.runs.session.counts import Counts
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.samples import read_samples
from halo_forge.store import GeneratedSample, RunStore, Times
from halo_forge.results.summary import summarize
from halo_forge.types import Language, Outcome, Problem, Verdict
from halo_forge.answers.extract import program_digest

class Looks:
    name, languages = "looks", frozenset(Language)
    def verify(self, problem, sample):
        return Verdict(problem.id, sample.index, Outcome.WRONG_ANSWER, compiled=True, detail=sample.text[:3000])

PROBLEMS = ProblemSet("some", "here", tuple(Problem(f"p{n}", "", Language.PYTHON) for n in range(100)))
RUN = {"model": {"name": "none"}}

def score(place, total, stopped_at):
    path = str(place / "samples.jsonl")
    counted, counts = CountedSamples.count(path, PROBLEMS), Counts(total=total, to_generate=0)
    with RunStore.open(place / "x.json", RUN, on_verdict=counts.resumed) as store:
        left = (s for s in read_samples(path, PROBLEMS) if s.key not in store.judged_keys)
        backlog = islice((GeneratedSample(s, Times()) for s in left), stopped_at)
        by_id = {problem.id: problem for problem in PROBLEMS.problems}
        Pipeline(Looks(), by_id, store, counts, 2, threading.Event(), program_digest).run(backlog)
        return summarize(PROBLEMS, store.read_judged(), (1,), RUN, counted.total).samples.total

def peak_kb():
    # Not getrusage(), which begins at the size of the process that started this one.
    return int(re.search("VmHWM:(.*) kB", Path("/proc/self/status").read_text())[1])

for total in (2000, 10_000):
    place = Path(sys.argv[1], str(total))
    place.mkdir()
    with (place / "samples.jsonl").open("w") as file:
        for n in range(total):
            file.write(json.dumps({"task_id": f"p{n % 100}", "solution": f"x = {n}  # " + "y" * 3000}) + chr(10))
    assert score(place, total, total // 2) == total // 2
    assert score(place, total, None) == total
    print(peak_kb())
"""


@pytest.mark.nightly
def test_samples_leave_no_trace_in_memory(tmp_path: Path) -> None:
    command = [sys.executable, "-c", SCORE, str(tmp_path)]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=240)
    assert done.returncode == 0, done.stderr
    few, many = map(int, done.stdout.split())
    assert many - few < 10_000, "KiB more, for 24 MB more of texts and as much of what was said about them"


@pytest.mark.extended
def test_a_judged_sample_takes_less_than_25_bytes() -> None:
    progress, sizes = StoredProgress(), []
    tracemalloc.start()
    try:
        for first in (0, 50_000):
            for number in range(first, first + 50_000):
                progress.judged.add((f"p{number % 100}", number // 100))
                progress.verdicts.add(f"{number:064x}", Outcome.ACCEPTED, number)
            sizes.append(tracemalloc.get_traced_memory()[0])
    finally:
        tracemalloc.stop()
    assert sizes[1] - sizes[0] < 25 * 50_000
    assert [progress.verdicts.find(f"{number:064x}") for number in range(100_001)] == [*range(100_000), None]


@given(st.lists(st.tuples(st.sampled_from(["add", "discard"]), KEYS)), st.sets(KEYS))
def test_sample_keys_behave_like_a_set(steps: list[tuple[str, SampleKey]], others: set[SampleKey]) -> None:
    keys, plain = SampleKeys(), set[SampleKey]()
    for method, key in steps:
        getattr(keys, method)(key)
        getattr(plain, method)(key)
        assert (sorted(keys), len(keys)) == (sorted(plain), len(plain))
    assert {key for key in others if key in keys} == others & plain
    assert set(keys - others) == plain - others


@given(st.sets(KEYS), st.sampled_from([None, 0, 1, 64, 1023, 1024, 1025, 2048]))
def test_a_scope_counts_the_keys_that_it_has(keys: set[SampleKey], samples: int | None) -> None:
    scope = Scope({"a"}, samples)
    covered = [index for problem_id, index in keys if problem_id == "a" and (samples is None or index < samples)]
    assert scope.count(SampleKeys(keys)) == len(covered)
