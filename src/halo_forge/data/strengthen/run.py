"""Strengthens a set or resumes that, and writes the new problem file (docs/reference/audit.md)."""

from __future__ import annotations

import hashlib
import json
import threading
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.answers.extract import program_digest
from halo_forge.data.parallel import for_each_problem
from halo_forge.data.strengthen.cpp import PROBE_FLAGS
from halo_forge.data.strengthen.problem import CALLS, NOT_JUDGED, Strengthened, Strengthener, whole_program
from halo_forge.data.strengthen.records import with_tests
from halo_forge.errors import UserError, quote_path
from halo_forge.judge.opening import open_judge
from halo_forge.problems import ProblemSet
from halo_forge.results.reading.companion_files import files_of_result, with_stored_ids
from halo_forge.results.reading.find import load_results
from halo_forge.results.tries import tries_of
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.runs.session.judging import Judging
from halo_forge.store import files as disk
from halo_forge.store.lines import decode_line, encode_line, intact_lines
from halo_forge.store.ownership import Inputs, Output, declare, lines_with
from halo_forge.types import JSONObject, Language, Problem
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.version import JUDGE_REVISION, __version__

_MAX_ANSWERS = 5  # for each problem
_WRITTEN = ""  # the id of the journal's lines whose key is the digest of a problem file


@dataclass(frozen=True, slots=True)
class StrengthenFiles:
    """The new problem file, and the journal with what has become of each problem."""

    problems: Path
    journal: Path

    @classmethod
    def at(cls, problems: Path, reads: Inputs) -> StrengthenFiles:
        """Raises `UserError` if a file is someone else's. So is an earlier output that has been edited."""
        files = cls(problems, problems.with_suffix(".strengthen.jsonl"))
        journal = Output(files.journal, lines_with("id", "key", "disagreements"))
        declare(reads=reads, writes=[Output(problems, files._was_written), journal])
        return files

    def _was_written(self, path: Path) -> bool:
        return _mark(path.read_bytes()) in intact_lines(self.journal, _decode)


def passing_answers(paths: Sequence[str], problems: ProblemSet) -> dict[str, list[str]]:
    """For each problem, some distinct programs that have passed it in these results."""
    programs: dict[str, dict[str, str]] = defaultdict(dict)
    for result in map(with_stored_ids, load_results(paths).results if paths else ()):
        counts = result.problems or {}
        shared = {
            p.id: p
            for p in problems.problems
            if p.id in counts and counts[p.id].hash in (None, p.hash, *p.other_hashes)
        }
        if not shared:
            raise UserError(f"--result {quote_path(result.path)} has none of these problems; give a run of this set")
        for _, judged in tries_of(result, files_of_result(result)):
            if judged.verdict.passed and (problem := shared.get(judged.sample.problem_id)):
                digest = str(program_digest(problem, judged.sample))
                programs[problem.id][digest] = whole_program(problem, judged.sample)
    return {name: [found[digest] for digest in sorted(found)[:_MAX_ANSWERS]] for name, found in programs.items()}


@contextmanager
def open_strengthener(judging: Judging, tests: int, seed: int, cancel: threading.Event) -> Iterator[Strengthener]:
    languages = frozenset(p.language for p in judging.problems.problems if p.language in CALLS and p.tests)
    if Language.CPP not in languages:
        yield Strengthener(judging.verifier, judging.verifier, tests, seed)
        return

    config = replace(judging.config, compile_flags=(*(judging.config.compile_flags or ["-std=gnu++17"]), *PROBE_FLAGS))
    with closing(open_judge(config, cancel)) as probing:
        probing.verifier.prepare(languages)
        yield Strengthener(judging.verifier, probing.verifier, tests, seed)


def strengthen_set(
    judging: Judging,
    strengthener: Strengthener,
    answers: Mapping[str, Sequence[str]],
    records: Mapping[str, JSONObject],
    files: StrengthenFiles,
    listener: Listener,
    cancel: threading.Event,
) -> list[Strengthened]:
    """Write `records` with their new tests. Raises `Cancelled` if `cancel` is set; finished problems are kept."""
    problems = [problem for problem in judging.problems.problems if problem.id in records]
    settings = [__version__, JUDGE_REVISION, judging.identity(), strengthener.tests, strengthener.seed]
    keys = {p.id: _digest(json.dumps([settings, verdict_digest(p), answers.get(p.id)]).encode()) for p in problems}

    def strengthen(problem: Problem) -> Strengthened:
        found = strengthener.strengthen(problem, answers.get(problem.id, ()))
        return found.model_copy(update={"key": keys[problem.id]})

    with ExitStack() as stack:
        with disk.store_errors(files.journal):
            files.journal.parent.mkdir(parents=True, exist_ok=True)
            stack.callback(disk.unlock, disk.lock(files.journal))
            disk.repair_tail(files.journal, _decode)
        journal = stack.enter_context(closing(disk.Appender(files.journal)))
        stored = {one.id: one for one in intact_lines(files.journal, _decode)}
        done = {name: one for name, one in stored.items() if one.key == keys.get(name) and one.reason != NOT_JUDGED}
        if done:
            listener(Note(f"resuming: {len(done)} of {len(problems)} problems are done already"))

        def show_progress() -> None:
            listener(Counted("strengthened", len(done), len(problems), ""))

        def keep(found: Strengthened) -> None:
            journal.append(_encode(found))
            done[found.id] = found

        pending = [problem for problem in problems if problem.id not in done]
        for_each_problem(
            pending, strengthen, keep=keep, show_progress=show_progress, workers=judging.workers, cancel=cancel
        )

        ordered = [done[problem.id] for problem in problems]
        content = b"".join(encode_line(with_tests(records[one.id], one.tests)) for one in ordered)
        journal.append(_encode(_mark(content)))  # first, because it identifies the file as ours
        disk.atomic_write(files.problems, [content])
        disk.atomic_write(files.journal, map(_encode, (stored | done | {_WRITTEN: _mark(content)}).values()))
    return ordered


def _mark(content: bytes) -> Strengthened:
    return Strengthened(id=_WRITTEN, key=_digest(content))


def _digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


def _encode(found: Strengthened) -> bytes:
    return encode_line(found.model_dump())


def _decode(raw: bytes) -> Strengthened:
    return Strengthened.model_validate(decode_line(raw))
