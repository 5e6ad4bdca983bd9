"""Implements `data list` and `data show`, and the example with which `data check` starts."""

from __future__ import annotations

import json
from collections.abc import Mapping

from rich.table import Table

from halo_forge._util.text import natural_sort_key
from halo_forge.cli.commands.tools import ShowOptions
from halo_forge.cli.terminal import out
from halo_forge.cli.typer_adapter import Options
from halo_forge.errors import UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.problems import ProblemSet, load_problems, problem_set_names
from halo_forge.problems.exercism import polyglot
from halo_forge.problems.records.gaps import prompt_for_display
from halo_forge.problems.sets import infilling, swe_bench
from halo_forge.problems.sets.benchmarks import BENCHMARKS, DATA_SETS
from halo_forge.report.terminal.tables import plain_table
from halo_forge.runs.fields import parse_keys
from halo_forge.solvers.prompts import chat_messages
from halo_forge.types import Problem
from halo_forge.types.calls import OWN_SUITE_START

_MAX_PROMPT_CHARS = 200
_MIN_PROMPT_WIDTH = 20
_COLUMN_GAP = 4
_MAX_TEST_LINES = 20
_MAX_TEST_CHARS = 1500


def list_sets(_: Options) -> None:
    """Print a table of the built-in problem sets, and one of the benchmarks on the Hugging Face hub."""
    table = plain_table("set", "problems", "languages", "categories", "from")
    for name in problem_set_names():
        problems = load_problems(name)
        languages = dict.fromkeys(problem.language.value for problem in problems.problems)
        categories = {problem.category for problem in problems.problems if problem.category is not None}
        table.add_row(
            name,
            str(len(problems.problems)),
            ", ".join(languages),
            ", ".join(sorted(categories, key=natural_sort_key)),
            problems.source,
        )
    out().print(table)
    table = plain_table("set", "problems", "download", "licence", "from")
    for name, benchmark in BENCHMARKS.items():
        table.add_row(name, str(benchmark.count), f"{benchmark.size_mb:g} MB", benchmark.licence, benchmark.repository)
    _print_unwrapped("On the Hugging Face hub, fetched when first used:", table)
    table = plain_table("set", "content", "from")
    for name, data_set in DATA_SETS.items():
        table.add_row(name, data_set.content, data_set.repository)
    _print_unwrapped("For training, from the hub too; NAME:test is the test split (see halo-forge manual sets):", table)
    out().print(f"\nFrom GitHub: {polyglot.NAME}[:LANGUAGE], Aider's exercises (see halo-forge manual sets).")
    out().print(f"For fill-in-the-middle: {infilling.NAME}[:VARIANT], from GitHub (see halo-forge manual prompts).")
    out().print("Easy C++, with a split for training: mbcpp, mbcpp:one-example and mbcpp:strong, also from GitHub.")
    out().print("Easy Go, for a first training on a CPU: easy-go and easy-go:train, partly from GitHub.")
    instances = " and ".join(f"{name} ({subset.size})" for name, subset in swe_bench.SETS.items())
    out().print(f"Issues of real repositories: {instances} (see halo-forge manual swe-bench).")
    out().print(
        "\nOthers of the hub: OWNER/DATASET[:CONFIG][:SPLIT]. Your own: a .jsonl, .csv or .parquet file, one problem a "
        "line (see halo-forge manual formats)."
    )


def _print_unwrapped(title: str, table: Table) -> None:
    for column in table.columns:
        column.min_width = max(len(str(cell)) for cell in column.cells)
    out().print(f"\n{title}\n")
    out().print(table, soft_wrap=True)


def show(options: ShowOptions) -> None:
    problems = load_problems(options.problem_set, key=parse_keys(options.key or ()))
    if options.problem_id is None:
        show_set(problems)
    else:
        show_problem(problems, options.problem_set, options.problem_id)


def show_set(problems: ProblemSet) -> None:
    """Print a table of the problems of a set. Prompts are cut to the width that is left."""
    table = plain_table("id", "language", "category", "difficulty", "judged by", "prompt")
    for problem in problems.problems:
        prompt = json.dumps(problem.prompt[:_MAX_PROMPT_CHARS], ensure_ascii=False)[1:-1]  # on one line
        category, difficulty = problem.category or "", problem.difficulty or ""
        table.add_row(problem.id, problem.language.value, category, difficulty, problem.test_style.value, prompt)

    *other_columns, prompts = table.columns
    for column in other_columns:
        column.no_wrap = True
        column.min_width = max(len(str(cell)) for cell in (column.header, *column.cells))
    used_width = sum((column.min_width or 0) + _COLUMN_GAP for column in other_columns)
    prompts.no_wrap = True
    prompts.min_width = prompts.max_width = max(_MIN_PROMPT_WIDTH, out().width - used_width)
    out().print(table, soft_wrap=True)


def show_problem(problems: ProblemSet, problem_set: str, problem_id: str) -> None:
    problem = next((p for p in problems.problems if p.id == problem_id), None)
    if problem is None:
        raise UserError(f"{problem_set} has no problem '{problem_id}'; halo-forge data show {problem_set} lists them")
    console = out()
    console.print(f"{problem.id}  {problem.language.value}  {problem.category or ''}  {problem.difficulty or ''}")
    sections = {**_as_asked(problem), "tests": problem.tests, "reference solution": problem.solution}
    for role, checker in (("checker", problem.checker), ("interactor", problem.interactor)):
        if checker is not None:
            sections[f"{role} ({checker.convention.value})"] = checker.files.get(checker.main)
    if problem.work is not None:
        sections |= problem.work.described()
    for number, case in enumerate(problem.cases, 1):
        sections[f"input of case {number}"] = case.stdin or None
        sections[f"expected output of case {number}"] = case.expected_output
    _print_sections(sections)


def show_example(problems: ProblemSet) -> None:
    """Print the first problem's prompt and first test, and all keys of the set that are not read."""
    if problem := next((problem for problem in problems.problems if problem.fault is None), None):
        asked = {f"{name} of {problem.id}, as the model gets it": text for name, text in _as_asked(problem).items()}
        _print_sections(asked | {name: _start_of(text) for name, text in _first_test(problem).items() if text})
    out().print(f"\nunread keys: {', '.join(map(repr, problems.unread_keys)) or 'none'}\n", soft_wrap=True)


def _as_asked(problem: Problem) -> dict[str, str]:
    """The messages that a chat model gets with the default options."""
    if problem.suffix is not None:  # the template depends on the model
        return {"prompt": prompt_for_display(problem)}
    if problem.needs_agent:
        from halo_forge.tasks.registry import kind_of  # imports the verifiers and the sandbox

        return {"prompt": kind_of(problem).describe(problem)}
    messages = chat_messages(problem, SamplingSettings())
    return {"system prompt" if message["role"] == "system" else "prompt": message["content"] for message in messages}


def _first_test(problem: Problem) -> Mapping[str, str | None]:
    if problem.work is not None:
        return problem.work.described()
    if problem.custom is not None:
        return {"test command": problem.custom.command}
    if problem.cases:
        return {"first input": problem.cases[0].stdin, "expected output": problem.cases[0].expected_output}

    tests = problem.tests or ""
    if problem.calls is not None or OWN_SUITE_START in tests:  # one test on each line, after our helpers
        return {"first test": next((line for line in tests.split("\n") if line.startswith("assert ")), tests)}
    return {"tests": tests}


def _start_of(text: str) -> str:
    text = text.strip("\n")
    start = "\n".join(text[:_MAX_TEST_CHARS].split("\n")[:_MAX_TEST_LINES])
    return start if start == text else f"{start}\n…"


def _print_sections(sections: Mapping[str, str | None]) -> None:
    for name, text in sections.items():
        if text is not None:
            out().print(f"\n{name}", style="dim")
            out().print(text.rstrip("\n"), soft_wrap=True)
