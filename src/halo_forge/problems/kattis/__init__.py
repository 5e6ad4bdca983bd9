"""Reads problem packages in the format of Kattis and the ICPC, in its legacy version and in 2025-09.

A directory is one package, which has a ``problem.yaml``, or it has packages below it. Nothing in it is run while it
is read. If a package needs an unsupported feature, such as multi-pass judging, `Problem.fault` holds the reason.
"""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from halo_forge._util.readers.files import Record, Source
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.checks.findings import FileFinding, caveats_of
from halo_forge.problems.kattis.cases import read_cases
from halo_forge.problems.kattis.package import METADATA, Package, PackageError
from halo_forge.problems.kattis.programs import default_comparison, read_submissions, read_validator
from halo_forge.problems.kattis.statement import read_statement, write_prompt
from halo_forge.problems.projects.tree import directories_with
from halo_forge.problems.selection import Selection
from halo_forge.types import Language, Limits, Outcome, Problem

LIMITS = Limits(memory_mb=2048, output_bytes=8 * 1024 * 1024)  # the package format's default limits
_MAX_DEPTH = 4  # how deep to search for packages; the user may have named a home directory by mistake
_UNSUPPORTED = {
    "multi-pass": "multi-pass problems",
    "submit-answer": "problems of the type submit-answer",
    "include": "files that are included with every submission (include/)",
    "static_validator": "static validators",
}
_NO_TIME_LIMIT = FileFinding(
    "no_time_limit",
    "no time limit in the package, so the run's applies, and answers that were too slow in the contest may pass",
    "write the contest's seconds into a file .timelimit in the package",
)
_NO_STATEMENT = FileFinding(
    "no_statement",
    "no statement in LaTeX or Markdown, so the prompt has only the name and the examples",
    "add statement/problem.en.md",
)


def load(name: str, source: Source, selection: Selection) -> ProblemSet | None:
    """The packages in the directory that `source` names; ``None`` if there is none. Their ids are their paths in it."""
    root = Path(source.name)
    directories = directories_with(METADATA, root, _MAX_DEPTH)
    paths = {root.resolve().name if path == root else path.relative_to(root).as_posix(): path for path in directories}
    if not any(map(_is_package, paths.values())):
        return None
    ids_by_finding: dict[FileFinding, set[str]] = {_NO_TIME_LIMIT: set(), _NO_STATEMENT: set()}

    def to_problem(record: Record, _: Source) -> Problem:
        problem_id = record.data["id"]
        try:
            problem, findings = _read_package(problem_id, Package(paths[problem_id]))
        except PackageError as error:
            return Problem(problem_id, problem_id, Language.PYTHON, fault=f"{paths[problem_id]}: {error}")
        for finding in findings:
            ids_by_finding[finding].add(problem_id)
        return problem

    records = (Record(number, {"id": problem_id}, "package") for number, problem_id in enumerate(paths, 1))
    form = Format(keys=frozenset({"id"}), recognises=lambda _: False, to_problem=to_problem, limits=LIMITS)
    problems = build_set(name, source.name, records, form, source, selection)
    findings = tuple(replace(finding, ids=frozenset(ids)) for finding, ids in ids_by_finding.items())
    return replace(problems, findings=findings, caveats=caveats_of(findings, problems.problems))


def _is_package(directory: Path) -> bool:
    """Home-made sets call a file ``problem.yaml`` too, but have their prompts and tests in it or beside it."""
    if any((directory / folder).exists() for folder in ("data", "statement", "problem_statement", "submissions")):
        return True
    try:
        has_prompt = not Package(directory).settings.keys().isdisjoint(("prompt", "description"))
    except PackageError:  # reading it says why
        return True
    return not has_prompt and not any(directory.glob("test*"))


def _read_package(problem_id: str, package: Package) -> tuple[Problem, list[FileFinding]]:
    for name, what in _UNSUPPORTED.items():
        if name in package.types or package.files(package.path / name):
            raise PackageError(f"{what} are not supported")
    cases, validator = read_cases(package), read_validator(package)
    is_interactive = "interactive" in package.types
    if is_interactive and validator is None:
        raise PackageError("it is interactive, and has no output validator; add one")
    statement, submissions = read_statement(package), read_submissions(package)
    accepted = (submission for submission in submissions if submission.expected == (Outcome.ACCEPTED,))
    problem = Problem(
        id=problem_id,
        prompt=write_prompt(package, statement),
        language=Language.PYTHON,
        any_language=True,
        cases=cases,
        checker=None if is_interactive else validator,
        interactor=validator if is_interactive else None,
        limits=package.limits(),
        solution=next((submission.source for submission in accepted if submission.language is Language.PYTHON), None),
        submissions=submissions,
    )
    if validator is None:
        problem = _with_default_validator(problem)
    findings = [_NO_TIME_LIMIT] if problem.limits.cpu_s is None else []
    return problem, findings if statement is not None else [*findings, _NO_STATEMENT]


def _with_default_validator(problem: Problem) -> Problem:
    """Turn each case's validator flags into an output comparison. The first case's is the problem's default."""
    default = default_comparison(problem.cases[0].args)
    cases = []
    for case in problem.cases:
        override = default_comparison(case.args)
        cases.append(replace(case, args=(), full_score=None, comparison=None if override == default else override))
    return replace(problem, cases=tuple(cases), comparison=default)
