"""Recognises the problems of a run that an earlier version stored, which may have read the same file differently.

A corrected reader gives a problem another id, or tests that were overlooked. The stored texts are still answers to it,
so they are kept and judged again. What has to be ruled out is that the user named other problems.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from halo_forge.errors import UserError
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.problems.base import problems_hash
from halo_forge.runs.identity import FORMAT, as_object, problem_hashes, prompt_hash
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.types import JSONObject, Language, Problem


@dataclass(frozen=True, slots=True)
class EarlierProblems:
    """The problems of such a run, in today's terms.

    Attributes:
        hashes: like `problem_hashes`, with today's ids; ``None`` if they are not the problems of now.
        renamed: today's id for each stored one that differs.
        are_corrected: whether the texts have to be judged again.
    """

    hashes: dict[str, dict[str, str]] | None
    renamed: Mapping[str, str]
    are_corrected: bool


def earlier_problems(
    files: RunFiles, stored: JSONObject | None, problems: ProblemSet, spec: RunSpec
) -> EarlierProblems | None:
    """What `problems` are to the run that is `stored` in `files`; ``None`` if there is none, or it is of today."""
    if stored is None or stored.get("format") == FORMAT:
        return None
    described = as_object(stored.get("problems"))
    if "format" in stored:  # the first one has no number, and one hash for all problems
        return _by_each_hash(described, problems)
    return _by_one_hash(files, described, problems, spec)


def _by_each_hash(described: Mapping[str, Any], problems: ProblemSet) -> EarlierProblems:
    hashes, prompts = (dict(as_object(described.get(name))) for name in ("hashes", "prompts"))
    former_ids = {now: then for then, now in problems.earlier_ids.items()}
    found = {}
    for problem in problems.problems:
        then = former_ids.get(problem.id, problem.id)
        if then in prompts and prompts[then] in map(prompt_hash, _former_readings(replace(problem, id=then))):
            found[then] = problem
    are_corrected = any(hashes.get(then) != problem.hash for then, problem in found.items())
    kept = {
        "hashes": {found[name].id if name in found else name: value for name, value in hashes.items()},
        "prompts": {name: value for name, value in prompts.items() if name not in found}
        | {problem.id: prompt_hash(problem) for problem in found.values()},
    }
    renamed = {then: problem.id for then, problem in found.items() if then != problem.id}
    return EarlierProblems(kept, renamed, are_corrected)


def _former_readings(problem: Problem) -> Iterator[Problem]:
    """The problem as it is, and as a model may have got it from the same record before.

    Cells of a table kept their carriage returns and the blank after a comma. A column ``Language`` was not read.
    """
    yield problem
    for prompt in dict.fromkeys((problem.prompt, problem.prompt.replace("\n", "\r\n"), f" {problem.prompt}")):
        yield replace(problem, prompt=prompt)
        yield Problem(problem.id, prompt, problem.language)
        yield Problem(problem.id, prompt, Language.CPP)


def _by_one_hash(files: RunFiles, described: Mapping[str, Any], problems: ProblemSet, spec: RunSpec) -> EarlierProblems:
    unknown = EarlierProblems(None, {}, are_corrected=False)
    count = described.get("count")
    if type(count) is not int or count < 1 or not isinstance(spec.prompts, str):
        return unknown
    candidates = [problems, problems.limited(count)]
    with contextlib.suppress(UserError):  # the file has changed since then
        candidates.append(load_problems(spec.prompts, count))  # whichever of them were selected now
    candidates = [one for one in candidates if len(one.problems) == count]
    for one in candidates:
        if one.hash == described.get("hash"):
            return EarlierProblems(problem_hashes(one), {}, are_corrected=False)
    # One hash does not tell other tests from other prompts. So the file has to be older than the unfinished run, or
    # the user has to vouch for it.
    is_trusted = spec.rejudge or (not files.result.exists() and _is_older(spec.prompts, files))
    for one in candidates:
        former_ids = {now: then for then, now in one.earlier_ids.items()}
        then = [replace(problem, id=former_ids.get(problem.id, problem.id)) for problem in one.problems]
        if problems_hash(then) == described.get("hash") or (is_trusted and one.name == described.get("name")):
            renamed = {former_ids[problem.id]: problem.id for problem in one.problems if problem.id in former_ids}
            return EarlierProblems(problem_hashes(one), renamed, are_corrected=True)
    return unknown


def _is_older(prompts: str, files: RunFiles) -> bool:
    return os.path.isfile(prompts) and os.stat(prompts).st_mtime_ns < files.run.stat().st_mtime_ns
