"""Stored runs with given verdicts, and their pages. Nothing is generated or judged, so they take milliseconds."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from halo_forge.comparison import Comparison, Leaderboard, compare
from halo_forge.comparison.build import build_comparison
from halo_forge.problems import ProblemSet
from halo_forge.problems.jsonl import to_stored
from halo_forge.report.html import evidences_of, to_html
from halo_forge.results.reading.find import load_results
from halo_forge.results.summary import summarize
from halo_forge.store import RunStore, Times
from halo_forge.types import Case, Language, Outcome, Problem, Sample, Verdict
from support.results.comparing import RUN

PROMPT = "Declare T *p, U* q and print (*p)*(*q), as `in` __this__:\n\n  *\n ***\n*****\n\n# 1\n- a\n1) b"
PROBLEMS = ProblemSet(
    "mine",
    "here",
    tuple(
        Problem(
            f"task/{i}", f"{PROMPT}\nNumber {i}.", Language.CPP, cases=(Case("", "1"),), category=("even", "odd")[i % 2]
        )
        for i in range(60)
    ),
)
ANSWER = "```cpp\n" + "\n".join(f"int line_{number};" for number in range(120)) + "\n```"
Q8, Q4 = (f"hf.co/unsloth/Qwen3-Coder-30B-A3B-Instruct-GGUF:{tag}" for tag in ("Q8_0", "Q4_K_M"))
SOLVED = {"weak": 8, Q4: 28, "middle": 40, Q8: 49}
"""How many of the first problems each model solves. The order is not that of the ranking."""


def stored_run(path: Path, model: str, solved: int, problems: ProblemSet = PROBLEMS, samples: int = 1) -> Path:
    """A run that solves its first problems. Of the others, every third does not compile."""
    settings = {
        **RUN,
        "model": {"name": model, "engine": "scripted", "size_bytes": (1 + solved) * 10**8},
        "problems": {"name": problems.name, "languages": ["cpp"]},
    }
    with RunStore.open(path, settings) as store:
        for number, problem in enumerate(problems.problems):
            failure = Outcome.WRONG_ANSWER if number % 3 else Outcome.COMPILE_ERROR
            outcome = Outcome.ACCEPTED if number < solved else failure
            for index in range(samples):
                verdict = Verdict(problem.id, index, outcome, compiled=outcome is not Outcome.COMPILE_ERROR)
                store.add_judged(Sample(problem.id, index, ANSWER, n_tokens=500), verdict, Times(0, 1, 1, 2))
        result = summarize(problems, store.read_judged(), (1,), settings, samples * len(problems.problems))
        store.write_problems(map(to_stored, problems.problems))
        store.write_result(result.model_dump(mode="json"))
    return path


def run_with_errors(path: Path, model: str, undeclared: Sequence[Sequence[str]]) -> Path:
    """A run with a list of samples for each problem. A sample uses an undeclared type, or passes if that is ``int``."""
    problems = ProblemSet("mine", "here", PROBLEMS.problems[: len(undeclared)])
    settings = {**RUN, "model": {"name": model}, "problems": {"name": problems.name, "languages": ["cpp"]}}
    with RunStore.open(path, settings) as store:
        for problem, names in zip(problems.problems, undeclared, strict=True):
            for index, name in enumerate(names):
                text = f"Answer {index}:\n```cpp\nint main() {{\n    {name} sum = 1;\n    return sum - 1;\n}}\n```"
                verdict = Verdict(problem.id, index, Outcome.ACCEPTED, compiled=True)
                if name != "int":
                    detail = f"main.cpp:2:{index}: error: '{name}' was not declared in this scope"
                    verdict = Verdict(problem.id, index, Outcome.COMPILE_ERROR, compiled=False, detail=detail)
                store.add_judged(Sample(problem.id, index, text), verdict, Times(0, 1, 1, 2))
        result = summarize(problems, store.read_judged(), (1,), settings, sum(map(len, undeclared)))
        store.write_problems(map(to_stored, problems.problems))
        store.write_result(result.model_dump(mode="json"))
    return path


def two_weeks(folder: Path, names: Sequence[str] = ("week1", "week2")) -> list[Path]:
    """Runs on 24 problems. The second fails three with ``int32``, and both fail some with names of their own."""
    before = [["int"] * 5] * 21 + [[name, *["int"] * 4] for name in ("total", "count", "size")]
    after = [["int32"] * 5] * 3 + [["int32", "int32", "int", "int", "int"], *before[4:]]
    return [
        run_with_errors(folder / f"{name}.json", name, run) for name, run in zip(names, (before, after), strict=True)
    ]


def stored_runs(folder: Path, solved: Mapping[str, int], problems: ProblemSet = PROBLEMS) -> list[Path]:
    """A run for each model."""
    return [stored_run(folder / f"run{at}.json", *item, problems) for at, item in enumerate(solved.items())]


def compared(*paths: Path) -> Comparison | Leaderboard:
    """What a report of these results shows."""
    if len(paths) > 1:
        return compare(list(paths))
    (result,) = load_results([str(paths[0])]).results
    return build_comparison([result], result.name, (1,))


def page_of(shown: Comparison | Leaderboard) -> str:
    return to_html(shown, evidences_of(shown)).decode()
