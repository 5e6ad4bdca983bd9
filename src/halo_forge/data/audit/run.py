"""Audits a set or resumes its audit, and writes the ids that are worth keeping (docs/reference/audit.md)."""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

from halo_forge.data.audit.problem import AuditFinding, Auditor, ProblemAudit
from halo_forge.data.parallel import for_each_problem
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.runs.session.judging import Judging
from halo_forge.store import files as disk
from halo_forge.store.lines import decode_line, encode_line, intact_lines
from halo_forge.store.ownership import Inputs, Output, declare, free_backup_path, lines_with
from halo_forge.types import Problem
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.version import JUDGE_REVISION, __version__


@dataclass(frozen=True, slots=True)
class AuditFiles:
    """The output files of an audit: the ids worth keeping, and a JSONL file with each problem's result."""

    ids: Path
    lines: Path

    @classmethod
    def at(cls, ids: Path, reads: Inputs = ()) -> AuditFiles:
        """The audit files for the path `ids`. The folder and the JSONL file are created if they are missing.

        Raises `UserError` if they cannot be written, or are not those of an earlier audit with this output.
        """
        files = cls(ids, ids.with_name(f"{ids.stem}.audit.jsonl"))
        has_extension = ids.suffix[1:].isalpha()  # the ".5b" of qwen2.5-0.5b is none
        if not has_extension and not all(output.is_ours() for output in files._outputs()):  # 1.1 cut it off too
            files = cls(ids, ids.with_name(f"{ids.name}.audit.jsonl"))
        declare(reads=reads, writes=files._outputs())

        with disk.store_errors(files.lines):
            ids.parent.mkdir(parents=True, exist_ok=True)
            files.lines.touch()
        return files

    def _outputs(self) -> list[Output]:
        return [Output(self.ids, self._has_audited_ids), Output(self.lines, self._is_for_these_ids)]

    def _has_audited_ids(self, path: Path) -> bool:
        """The audits from which the list was made come first in their file, in the same order."""
        return _id_list(list(intact_lines(self.lines, _decode))).startswith(path.read_bytes())

    def _is_for_these_ids(self, path: Path) -> bool:
        """``a.txt`` and ``a.ids`` lead to the same JSONL file, which belongs to the one that came first."""
        extensions = {audit.ids_extension for audit in intact_lines(path, _decode)}
        return lines_with("id", "key", "findings")(path) and extensions <= {None, self.ids.suffix}

    def back_up(self) -> None:
        """Keep copies of an earlier audit. The files stay, because they also have the problems that are not chosen."""
        for path in (self.ids, self.lines):
            if disk.has_content(path):
                disk.atomic_write(free_backup_path(path), [path.read_bytes()])


def audit_set(
    judging: Judging,
    files: AuditFiles | None,
    listener: Listener,
    cancel: threading.Event,
    *,
    with_mutants: bool = False,
    fresh: bool = False,
) -> list[ProblemAudit]:
    """The audit of each problem, in the order of the set. With `fresh`, stored audits are not reused.

    Raises `Cancelled` if `cancel` is set. Finished audits are kept.
    """
    problems = judging.problems.problems
    auditor = Auditor(judging.verifier, judging.context.limits, with_mutants=with_mutants)
    settings = json.dumps([__version__, JUDGE_REVISION, judging.identity(), with_mutants], sort_keys=True)
    with ExitStack() as stack:
        stored_audits: dict[str, ProblemAudit] = {}
        journal = None
        if files is not None:
            stack.callback(disk.unlock, disk.lock(files.lines))
            disk.repair_tail(files.lines, _decode)
            if fresh:
                files.back_up()
            stored_audits = {audit.id: audit for audit in intact_lines(files.lines, _decode)}
            journal = stack.enter_context(closing(disk.Appender(files.lines)))
        keys = {problem.id: _cache_key(problem, settings, auditor) for problem in problems}
        audits_by_id = {
            name: audit
            for name, audit in stored_audits.items()
            if not fresh and audit.key == keys.get(name) and AuditFinding.NOT_JUDGED not in audit.findings
        }
        flawed_count = sum(bool(audit.findings) for audit in audits_by_id.values())

        def show_progress() -> None:
            detail = ", ".join([f"{flawed_count} with a finding", *judging.tasks.activities()])
            listener(Counted("audited", len(audits_by_id), len(problems), detail))

        def keep(audit: ProblemAudit) -> None:
            nonlocal flawed_count
            audit.key = keys[audit.id]
            audit.ids_extension = None if files is None else files.ids.suffix
            audits_by_id[audit.id] = audit
            flawed_count += bool(audit.findings)
            if journal is not None:
                journal.append(_encode(audit))

        if audits_by_id:
            done = f"{len(audits_by_id)} of {len(problems)} problems are audited already"
            listener(Note(f"resuming: {done}; --fresh audits them again"))
        pending = [problem for problem in problems if problem.id not in audits_by_id]
        for_each_problem(
            pending, auditor.audit, keep=keep, show_progress=show_progress, workers=judging.workers, cancel=cancel
        )

        audits = [audits_by_id[problem.id] for problem in problems]
        if files is not None:
            # Keep the stored audits of problems outside the current selection, such as those beyond --limit.
            unselected = (audit for audit in stored_audits.values() if audit.id not in audits_by_id)
            disk.remove(files.ids)  # first, because only the old lines identify the old list as ours
            disk.atomic_write(files.lines, map(_encode, (*audits, *unselected)))
            disk.atomic_write(files.ids, [_id_list(audits)])
    return audits


def ids_worth_keeping(audits: Sequence[ProblemAudit]) -> list[str]:
    """The ids of the problems without a finding."""
    return [audit.id for audit in audits if not audit.findings]


def _id_list(audits: Sequence[ProblemAudit]) -> bytes:
    return "".join(f"{name}\n" for name in ids_worth_keeping(audits)).encode(errors="replace")


def _cache_key(problem: Problem, settings: str, auditor: Auditor) -> str:
    submissions = [(item.name, item.language, item.source, item.expected) for item in problem.submissions]
    other_languages = sorted({item.language or problem.language for item in problem.submissions} - {problem.language})
    tools = map(auditor.submissions.tools, other_languages)  # `settings` has only those of the problems' languages
    inputs = json.dumps([settings, verdict_digest(problem), submissions, *tools])
    return hashlib.sha256(inputs.encode()).hexdigest()[:16]


def _encode(audit: ProblemAudit) -> bytes:
    return encode_line(audit.model_dump())


def _decode(raw: bytes) -> ProblemAudit:
    return ProblemAudit.model_validate(decode_line(raw))
