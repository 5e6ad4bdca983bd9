"""The sections on how well a model did: its rates, and those by try, by category and by outcome."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from halo_forge.errors import pluralise
from halo_forge.metrics import Metric, mean_pass_at_k, mean_rate
from halo_forge.report.content.agent_text import is_agent
from halo_forge.report.content.cells import UNKNOWN, Cell, Table, rate_cell, without_empty_columns
from halo_forge.report.content.numbers import NO_ESTIMATE, format_interval
from halo_forge.report.content.sections.base import Line, ResultSection
from halo_forge.report.content.tries_text import gain_lines
from halo_forge.results.schema import Result
from halo_forge.results.summary import category_members
from halo_forge.results.tries import solved_in_any_try
from halo_forge.types import Estimate, Language, Outcome
from halo_forge.types.project import NO_CHANGE

OUTCOME_MEANINGS = {
    Outcome.ACCEPTED: "passed",
    Outcome.WRONG_ANSWER: "ran, gave a wrong answer",
    Outcome.RUNTIME_ERROR: "crashed or raised an exception",
    Outcome.TIME_LIMIT: "too slow",
    Outcome.MEMORY_LIMIT: "needed too much memory",
    Outcome.OUTPUT_LIMIT: "printed too much",
    Outcome.COMPILE_ERROR: "did not compile",
    Outcome.NO_CODE: "no code in the answer",
    Outcome.BAD_EDIT: "its edit could not be applied",
    Outcome.JUDGE_ERROR: "NOT JUDGED: tests, judge, machine or server failed; in no rate",
}
COMPILE_RATE = "compile rate"
INTERVAL = "95% interval"
_INTERPRETED = {language.value for language in Language if language.info.is_interpreted}
_MIN_CATEGORY_SIZE = 5  # problems, on average; the rates of smaller categories are noise


@dataclass(frozen=True, slots=True)
class Rates:
    """The rates to show of a result. A report may calculate others than its file states.

    Attributes:
        metrics: the rates besides pass@k, by name.
        has_own_ks: whether the user chose the values of k. Only then is a pass@k with too few samples shown.
    """

    pass_at_k: Mapping[int, Estimate]
    metrics: Mapping[str, Estimate]
    compile_rate: Estimate
    has_own_ks: bool = False

    @classmethod
    def stated_by(cls, result: Result, *, has_own_ks: bool = False) -> Rates:
        rates = result.rates
        pass_at_k = {k: rates[f"pass@{k}"] for k in result.pass_at_k}
        return cls(pass_at_k, {name: rates[name] for name in result.metrics}, rates["compile_rate"], has_own_ks)


def what_passes(results: Sequence[Result]) -> str:
    """The end of the sentence "a sample …" for one that has passed."""
    return "compiles (there are no tests)" if all(one.judged_by == "compile" for one in results) else "is right"


def rate_section(result: Result, rates: Rates, *, is_detailed: bool) -> ResultSection:
    """The main figures. The scores among them have the tone ``leading``."""
    value_title = "so far" if result.is_partial else "value"
    figures = (*_other_rates(result, rates, is_detailed=is_detailed), *_scores(result, rates), *_counts(result))
    table = [{"metric": name, value_title: value, INTERVAL: _interval(value)} for name, value in figures]
    return ResultSection("summary", "Results", without_empty_columns(table, keep=[value_title]))


def _other_rates(result: Result, rates: Rates, *, is_detailed: bool) -> Iterator[tuple[Cell, Cell]]:
    languages = set(result.run_record.problems.languages or ())
    only_parses = bool(languages) and languages <= _INTERPRETED and result.swe_bench is None
    is_useful = is_detailed or result.judged_by == "compile" or not only_parses
    if is_useful and rates.compile_rate.value is not None and not is_agent(result):  # it would count empty patches
        meaning = "the source parses" if languages == {"python"} else "samples that compile"
        if result.swe_bench is not None:
            meaning = "the patch applies, and the source parses"
        yield Cell(COMPILE_RATE, meaning), _rate(rates.compile_rate)
    if (rate := result.rates.get("bad_edit_rate")) is not None and (
        rate.value or (is_detailed and not is_agent(result))
    ):
        yield Cell("bad edits", "answers whose edit can't be applied"), _rate(rate)


def _scores(result: Result, rates: Rates) -> Iterator[tuple[Cell, Cell]]:
    passes = what_passes([result])
    shown = {k: rate for k, rate in rates.pass_at_k.items() if k == 1 or rate.value is not None or rates.has_own_ks}
    if result.problems and all(k > 1 and rate.value is None for k, rate in rates.pass_at_k.items()):
        # No requested k has enough samples, so show pass@1 instead of no score at all.
        pass_at_1 = _pass_at_k(result, list(result.problems), 1)
        shown = {1: pass_at_1.within(*result.pass_at_k_range.get(1, (None, None))), **shown}

    for k, rate in shown.items():
        subject = "a sample" if k == 1 else f"at least one of {k} samples"
        yield _score(f"pass@{k}", k, rate, f"chance that {subject} {passes}")
    for name, rate in {} if result.has_only_range else rates.metrics.items():
        try:
            metric = Metric.parse(name)
        except ValueError:  # such as the score of another tool
            yield _score(name, 1, rate, "")
        else:
            yield _score(name, metric.k, rate, metric.meaning.format(right=passes))


def _score(name: str, k: int, rate: Estimate, meaning: str) -> tuple[Cell, Cell]:
    if rate.is_only_range:
        meaning = "no single score: from all lost samples failing to all passing"
    elif rate.value is None:
        meaning = "no sample was judged" if k == 1 else f"needs {pluralise(k, 'sample')} a problem"
    return Cell(name, meaning, "leading"), _rate(rate, "leading")


def _counts(result: Result) -> Iterator[tuple[Cell, Cell]]:
    if (in_any_try := solved_in_any_try(result)) is not None:
        meaning = f"problems that passed within {result.max_tries} tries; {result.solved} at the first"
        yield Cell("solved", meaning), Cell(f"{in_any_try} of {result.total}")
    elif result.solved is not None and _solved_says_more(result):
        meaning = f"problems with a sample that {'compiles' if result.judged_by == 'compile' else 'passed'}"
        yield Cell("solved", meaning), Cell(f"{result.solved} of {result.total}")
    if (official := result.swe_bench) is not None and official.official_rate is not None:
        meaning = f"{official.resolved} resolved of {pluralise(official.asked, 'instance')}, judged or not"
        yield Cell("official rate", meaning), Cell(f"{official.official_rate:.1%}")


def _solved_says_more(result: Result) -> bool:
    """Whether a problem may have more than one judged sample. Otherwise "solved" only repeats pass@1."""
    if result.problems is None:
        return result.total not in (None, result.samples.total)
    return any(problem.n > 1 for problem in result.problems.values())


def tries_section(results: Sequence[Result]) -> ResultSection:
    """A row for each try of each result that has later tries. With several results, a column has their names."""
    table: Table = []
    lines: list[Line] = []
    with_tries = [result for result in results if result.later_tries]
    for result in with_tries:
        name = {"result": Cell(result.name)} if len(results) > 1 else {}
        for number, counts in result.all_tries.items():
            rate = _rate(result.rates.get(f"pass_after_{number}", NO_ESTIMATE), "leading")
            tokens = {"tokens in": counts.prompt_tokens, "tokens out": counts.completion_tokens}
            table.append(
                {
                    **name,
                    "try": Cell(str(number)),
                    "samples": Cell(str(counts.samples)),
                    "passed": Cell(str(counts.passed)),
                    "pass so far": rate,
                    INTERVAL: _interval(rate),
                    **{title: Cell(UNKNOWN if count is None else f"{count:,}") for title, count in tokens.items()},
                }
            )
        lines += (Line(f"{result.name}: {line}" if name else line) for line in gain_lines(result))

    if feedback := " and ".join(dict.fromkeys(result.feedback for result in with_tries)):
        lines.append(Line(f"--feedback {feedback}; numbers that do not mention tries describe the first try", True))
    return ResultSection("tries", "Tries", without_empty_columns(table, keep=["pass so far"]), lines)


def category_section(result: Result, rates: Rates, *, is_detailed: bool) -> ResultSection | None:
    """A row for each category, if there are several. In detail, the main score of `rates` is there too."""
    members = category_members([result], list(result.problems or ()))
    categories = dict.fromkeys([*result.by_category, *members])
    are_large = (result.total or 0) >= _MIN_CATEGORY_SIZE * len(categories)
    if len(categories) < 2 or result.has_only_range or not (are_large or is_detailed):
        return None

    score_title = COMPILE_RATE if result.judged_by == "compile" else "pass@1"
    main_k = next(iter(rates.pass_at_k), 1)
    table = []
    for category in categories:
        names, stated = members.get(category, []), result.by_category.get(category)
        score = _rate(_pass_at_k(result, names, 1))
        row = {
            "category": Cell(category, filters={"category": category}),
            "problems": Cell(str(stated.total if stated else len(names))),
            score_title: score,
        }
        if is_detailed:
            row[INTERVAL] = _interval(score)
        if is_detailed and main_k > 1:
            row[f"pass@{main_k}"] = _rate(_pass_at_k(result, names, main_k))
        if result.judged_by == "mixed":  # some problems pass by compiling, and others need their tests too
            row[COMPILE_RATE] = _rate(compile_rate(result, names))
        if _solved_says_more(result):
            row["solved"] = Cell(str(stated.solved) if stated else UNKNOWN)
        table.append(row)
    return ResultSection("categories", "Categories", without_empty_columns(table))


def compile_rate(result: Result, names: Sequence[str]) -> Estimate:
    """The compile rate on some problems, if the result has counted it for each of them."""
    problems = [result.problems[name] for name in names] if result.problems else []
    counts = [(problem.n, problem.compiled) for problem in problems if problem.compiled is not None]
    if len(counts) < len(names):
        return NO_ESTIMATE
    return _without_interval_if_partial(result, mean_rate(counts, result.groups_of(names)))


def _pass_at_k(result: Result, names: Sequence[str], k: int) -> Estimate:
    problems = result.problems or {}
    counts = [(problems[name].n, problems[name].c) for name in names]
    return _without_interval_if_partial(result, mean_pass_at_k(counts, k, result.groups_of(names)))


def _without_interval_if_partial(result: Result, rate: Estimate) -> Estimate:
    return replace(rate, low=None, high=None) if result.is_partial else rate


def outcome_section(result: Result) -> ResultSection:
    """The number of samples with each outcome. The part that `decide` draws from a stored result has none."""
    table = []
    for outcome in Outcome:
        if count := result.outcomes.get(outcome.value):
            meaning = NO_CHANGE if result.agent and outcome is Outcome.NO_CODE else OUTCOME_MEANINGS[outcome]
            name = Cell(outcome.value, meaning, filters={"outcome": outcome.value})
            table.append(
                {"outcome": name, "episodes" if is_agent(result) else "samples": Cell(str(count), number=count)}
            )
    return ResultSection("outcomes", "Outcomes", table)


def _rate(rate: Estimate, tone: str = "") -> Cell:
    """A rate without its interval, which has a column of its own."""
    return replace(rate_cell(rate), below="", tone=tone)


def _interval(cell: Cell) -> Cell:
    return Cell("" if cell.rate is None else format_interval(cell.rate))
