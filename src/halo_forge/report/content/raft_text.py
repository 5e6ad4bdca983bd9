"""Describes a RAFT run (see `halo_forge.results.raft_run`) in sentences and tables, for the terminal and HTML."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from halo_forge.errors import ResultFileError, pluralise, quote_path
from halo_forge.report.content.caveat_text import CaveatLine, named_caveat_lines, severity_of
from halo_forge.report.content.cells import UNKNOWN, Cell, Table, rate_cell
from halo_forge.report.content.comparison_text import energy_cell
from halo_forge.report.content.numbers import (
    format_bounds,
    format_p,
    format_percent,
    format_points,
    format_seconds,
    format_significant,
)
from halo_forge.results.raft_run import (
    BASELINE,
    BETTER,
    GAIN,
    OVER_SHAM,
    SHAM,
    UNDECIDED,
    UNLIKE,
    WORSE,
    Cycle,
    Dropped,
    PairedDifference,
    RaftRun,
    TeacherCost,
    shown_reasons,
)
from halo_forge.types.caveat_kinds import Severity

FEW_TEST_PROBLEMS = 30  # with fewer, hardly any gain can be distinguished from chance
NONE = "-"  # for a value that does not apply, as opposed to one that is unknown
_CLAIMS = {
    BETTER: "The trained model beats the untrained one under greedy decoding",
    WORSE: "The trained model is worse than the untrained one under greedy decoding",
    UNDECIDED: "The trained model is not shown to beat the untrained one under greedy decoding",
    UNLIKE: "The two models were not measured alike, so neither is shown to be better under greedy decoding",
}
_AGAINST_SHAM = {
    BETTER: "beats",
    WORSE: "is worse than",
    UNDECIDED: "is not shown to beat",
    UNLIKE: "was not measured like",
}


def verdict_sentence(run: RaftRun) -> str:
    """The opening sentences of a run's summary."""
    return " ".join([main_verdict(run), *further_verdicts(run)])


def further_verdicts(run: RaftRun) -> Iterator[str]:
    """The sentences that follow the `main_verdict`."""
    yield from _compile_rate_and_sham(run)
    if run.tested_before:
        yield "The test problems were used before the last cycles were added, so a gain may be overstated."


def main_verdict(run: RaftRun) -> str:
    """One sentence that says whether the model became better."""
    losses = [f"{test.prompts}, by {_amount(test.gain)}" for test in run.also if test.gain.verdict == WORSE]
    end = f"; it got worse on {' and on '.join(losses)}." if losses else "."
    if not run.tests:
        subject = "No held-out problem of the set" if run.also else "Nothing"
        return f"{subject} was tested, so whether the model became better is not known{end}"

    temperature = run.plan["tested"]["temperature"]
    sampled = f"{_amount(run.differences[GAIN][0])} at temperature {temperature:g}"
    if run.greedy is None:
        reason = "" if run.greedy_skipped is None else f", because {run.greedy_skipped}"
        return f"The trained model's pass@1 changed by {sampled}, but greedy decoding was not tested{reason}{end}"

    gain = run.greedy.gain
    gains = _amount(gain) if run.tests_greedily else f"{_amount(gain)} greedily, and by {sampled}"
    return f"{_CLAIMS[gain.verdict]}: pass@1 changed by {gains}{end}"


def _compile_rate_and_sham(run: RaftRun) -> Iterator[str]:
    """Sentences on the greedy test, or else on the sampled one. The compile rate is named only if it differs."""
    differences = (run.greedy or run).differences
    greedy = "" if run.greedy is None else "greedy "

    def compile_rate(pair: str) -> PairedDifference | None:
        significant = (one for one in differences.get(pair, ()) if one.verdict in (BETTER, WORSE))
        return next((one for one in significant if one.measure == "compile_rate"), None)

    if (gain := compile_rate(GAIN)) is not None:
        yield f"Its {greedy}compile rate changed by {_amount(gain)}."
    for lead in filter(None, (*differences.get(OVER_SHAM, ())[:1], compile_rate(OVER_SHAM))):
        yield f"It {_AGAINST_SHAM[lead.verdict]} the sham in {greedy}{measure_label(lead.measure)}: {_amount(lead)}."


def headline(run: RaftRun) -> str:
    """One line that names the trained model, the problem set and the number of cycles."""
    taught = "" if run.teacher is None else f", taught by {run.teacher.name}"
    agent = " as an agent" if run.is_agent else ""
    return f"RAFT of {run.model}{agent} on {run.plan['prompts']}{taught}: {pluralise(len(run.cycles), 'cycle')}"


def headroom(run: RaftRun) -> tuple[str, str] | None:
    """The possible gain from training (the baseline's pass@k minus its pass@1) as text, and an explanation of it.

    ``None`` if nothing was tested, or if a problem has only one judged sample.
    """
    base, k = run.tests.get(BASELINE), largest_k(run)
    if base is None or k == 1:
        return None
    pass_at_k, pass_at_1 = base.pass_at_k[k], base.pass_at_1
    if pass_at_k.value is None or pass_at_1.value is None:
        return None
    explanation = f"the baseline's pass@{k} {format_percent(pass_at_k)} minus its pass@1 {format_percent(pass_at_1)}"
    return f"{100 * (pass_at_k.value - pass_at_1.value):.1f} points", explanation


def _headroom_sentence(run: RaftRun) -> str:
    if (gain := headroom(run)) is not None:
        return "Headroom: {}, {}.".format(*gain)
    if max(run.tests[BASELINE].pass_at_k) > 1:
        return "Headroom is not known: some samples of the test problems have no verdict."
    return "Headroom is not known: it needs more than one sample of each problem."


def pair_label(pair: str) -> str:
    """The name of a pair for readers: ``final against baseline`` for ``final - baseline``."""
    return pair.replace(" - ", " against ")


def measure_label(measure: str) -> str:
    """The name of a measure for readers: ``pass@1`` for ``pass_at_1``."""
    if "@" in measure:  # a name from `RaftRun.further`, which may have a file's name in it
        return measure
    return re.sub(r"pass_at_(\d+)", r"pass@\1", measure).replace("_", " ")


def all_differences(run: RaftRun) -> dict[str, list[PairedDifference]]:
    """For each pair of models, the differences in pass@1 of the further tests, and then all those of the main test."""
    by_pair: dict[str, list[PairedDifference]] = {pair: [] for pair in run.differences}
    for name, test in run.further.items():
        for pair, differences in test.differences.items():
            by_pair.setdefault(pair, []).append(replace(differences[0], measure=name))
    return {pair: [*further, *run.differences.get(pair, ())] for pair, further in by_pair.items()}


def _amount(difference: PairedDifference, remark: str = "") -> str:
    low, high = difference.low, difference.high
    bounds = "no interval" if low is None or high is None else format_bounds(low, high)
    return f"{format_points(difference.value)} points ({bounds}{remark})"


def difference_in_words(difference: PairedDifference) -> str:
    """A difference as text, such as ``pass@1 +12.3 points (+4.1 to +20.5): better``."""
    low, high, verdict = difference.low, difference.high, difference.verdict
    remark = ""
    if verdict == UNDECIDED and low is not None and high is not None and (low > 0 or high < 0):
        remark = f", but p = {format_p(difference.p_value)}"  # a stored interval may disagree with its p-value
    return f"{measure_label(difference.measure)} {_amount(difference, remark)}: {verdict}"


def sentences(run: RaftRun) -> Iterator[str]:
    """Yield notes for a RAFT report: how the cycle was chosen, how to read the tests, and how long the run took."""
    if run.teacher is not None:
        yield _about_teacher(run.teacher)
    yield _chosen_cycle_sentence(run)
    yield from _about_base_on_dev(run)
    sources = Counter(run.cycles[run.chosen_cycle - 1].sources)
    if sources["teacher"] or sources["references"]:
        own, references = pluralise(sources["own"], "own sample"), pluralise(sources["references"], "reference")
        yield f"The final model learned {own}, {sources['teacher']} of a teacher, and {references}."
    if run.plan.get("stop_after_code"):
        yield "With --stop-after-code, the model learned to end its answers after the code. Test answers were not cut."
    if run.is_agent:
        yield _too_long_sentence(run.cycles[run.chosen_cycle - 1])
    for cycle in run.trainings:
        if cycle.left_out:
            subject = pluralise(cycle.left_out, "example was", "examples were")
            yield f"In {cycle.name}, {subject} too long for the memory or --max-length, which favours short answers."
    if run.tests:
        yield _headroom_sentence(run)
        yield from _about_tests(run)
    if SHAM in run.tests and run.sham is not None:
        yield _about_sham(run, run.sham)
    resumed = f"resumed {'once' if run.resumed == 1 else f'{run.resumed} times'}" if run.resumed else ""
    if run.seconds is not None:
        yield f"This run took {format_seconds(run.seconds)}" + (f" and was {resumed}." if resumed else ".")
    elif resumed:
        yield f"This run was {resumed}."


def warning_lines(run: RaftRun, *, is_brief: bool = False) -> Iterator[CaveatLine]:
    """Warnings about the run's numbers: the tests' caveats, other caveats, and differences in test conditions.

    A kind of caveat that only the cycles have is shown once, for the latest cycle. With `is_brief`, the tests on other
    sets add only new kinds, and faults that make their own numbers wrong.
    """
    test_caveats = [(name, caveat) for name, test in run.tests.items() for caveat in test.caveats]
    unlike = {pair_label(pair): why for pair, why in run.apart.items()}  # how the conditions of two tests differed
    for title, further in run.further.items():
        unlike |= {f"{pair_label(pair)}, {title}": why for pair, why in further.apart.items()}
        if further is run.greedy:
            shown = {caveat.kind for _, caveat in test_caveats}
        elif is_brief:
            shown = {caveat.kind for _, caveat in test_caveats if severity_of(caveat) is not Severity.FAULT}
        else:
            shown = set()
        for name, test in further.tests.items():
            test_caveats += [(f"{name} ({title})", caveat) for caveat in test.caveats if caveat.kind not in shown]
    cycle_caveats = {}
    for cycle in run.cycles:
        for name, metrics in ((f"dev problems after {cycle.name}", cycle.dev), (cycle.name, cycle.drawn)):
            for caveat in () if metrics is None else metrics.caveats:
                if all(caveat.kind != other.kind for _, other in test_caveats):
                    cycle_caveats[caveat.kind] = name, caveat
    yield from named_caveat_lines([*test_caveats, *cycle_caveats.values()])
    for label, why in unlike.items():
        yield CaveatLine(
            Severity.FAULT,
            f"{label}: not measured alike ({'; '.join(why)}), so the difference may not come from "
            "training; start again with --fresh, or test both with benchmark run",
        )


def _about_sham(run: RaftRun, sham: Cycle) -> str:
    chosen = run.cycles[run.chosen_cycle - 1]
    count = "as many" if sham.kept >= chosen.kept - chosen.left_out else f"only {sham.kept}"
    samples = "samples" if run.teacher is None else "of the teacher's samples,"
    references = ", without references" if chosen.sources.get("references") else ""
    repeats = f" ({sham.kept - sham.repeats} different ones)" if sham.repeats else ""
    return (
        f"sham: the same training on {count} {samples} kept at random{repeats}{references}. A gain that it has too "
        "does not come from the verifier."
    )


def _about_teacher(teacher: TeacherCost) -> str:
    amounts = (
        (teacher.prompt_tokens, "{:,} prompt tokens".format),
        (teacher.completion_tokens, "{:,} generated tokens".format),
        (teacher.seconds, format_seconds),
        (teacher.energy_wh, lambda energy: f"{format_significant(energy)} Wh"),
        (teacher.usd, "{:.4f} USD".format),
    )
    cost = ", ".join(show(amount) for amount, show in amounts if amount is not None) or "not measured"
    return f"The teacher {teacher.name} wrote the samples of cycle 1. Their cost: {cost}."


def _chosen_cycle_sentence(run: RaftRun) -> str:
    if (dev := run.cycles[run.chosen_cycle - 1].dev) is not None:
        rule = f"which has the best pass@1 on {pluralise(dev.problems, 'dev problem')}"
        tie = " (in a tie, the compile rate decides)" if len(run.cycles) > 1 else ""
        return f"The final model is that of cycle {run.chosen_cycle} of {len(run.cycles)}, {rule}{tie}."
    return f"The final model is that of cycle {run.chosen_cycle}, the last one: there are no dev problems to choose by."


def _about_base_on_dev(run: RaftRun) -> Iterator[str]:
    base, best = run.base_dev, run.cycles[run.chosen_cycle - 1].dev
    if base is None or best is None:
        return
    rate = format_percent(base.pass_at_1)
    if (best.pass_at_1.value or 0) > (base.pass_at_1.value or 0):
        yield f"The untrained model has {rate} there."
    else:
        yield f"No cycle beats the untrained model on the dev problems, where it has {rate}."


def _too_long_sentence(cycle: Cycle) -> str:
    subject = pluralise(cycle.dropped.get(Dropped.TOO_LONG, 0), "episode was", "episodes were")
    return f"{subject} too long to train on in {cycle.name}, which kept {cycle.kept}."


def _about_tests(run: RaftRun) -> Iterator[str]:
    test = run.tests[BASELINE]
    each = pluralise(run.plan["tested"]["samples"], "sample")
    warning = ""
    if test.problems < FEW_TEST_PROBLEMS:
        warning = f" With fewer than {FEW_TEST_PROBLEMS}, a real gain is hard to tell from luck."
    yield f"Tested on {pluralise(test.problems, 'problem')} that no cycle trained on, {each} each.{warning}"
    if any(figures.strict_pass_at_1 != figures.pass_at_1 for figures in run.tests.values()):
        yield "pass@1 counts right answers that were cut off too; strict pass@1 only those that ended by themselves."
    if run.is_agent:
        yield (
            "The format rate counts episodes that finished without a format error and changed a file, right or wrong. "
            "If it has risen, a part of the gain is only the format."
        )
    count = sum(map(len, all_differences(run).values()))
    yield (
        f"Differences are paired by problem; problems of one concept are one observation. Each of the {count} is "
        "tested separately, so about one in 20 chance differences looks real."
    )


def cycle_table(run: RaftRun) -> Table:
    """A row for each cycle and one for the sham."""
    table = [_cycle_cells(run, cycle) for cycle in run.trainings]
    if any(cycle.dev is not None for cycle in run.trainings):
        for cells, cycle in zip(table, run.trainings, strict=True):
            cells["dev pass@1"] = Cell(NONE) if cycle.dev is None else rate_cell(cycle.dev.pass_at_1)
    return table


def _cycle_cells(run: RaftRun, cycle: Cycle) -> dict[str, Cell]:
    sample_metrics, training = cycle.drawn, cycle.training  # the sham has no samples of its own
    time = Cell(format_seconds(training.seconds))
    if sample_metrics is not None:
        total = UNKNOWN if sample_metrics.seconds is None else format_seconds(sample_metrics.seconds + training.seconds)
        time = Cell(total, f"training {time.value}")
    later_tries = f", {pluralise(cycle.repaired, 'later try', 'later tries')}" if cycle.repaired else ""
    return {
        "cycle": Cell(str(cycle.cycle or cycle.name), "chosen" if cycle.cycle == run.chosen_cycle else ""),  # 0: sham
        "generated": Cell(NONE if sample_metrics is None else str(sample_metrics.generated)),
        "pass rate": Cell(NONE if sample_metrics is None else format_percent(sample_metrics.pass_at_1)),
        "compile rate": Cell(NONE if sample_metrics is None else format_percent(sample_metrics.compile_rate)),
        "kept": Cell(str(cycle.kept), pluralise(cycle.problems, "problem") + later_tries),
        "loss": Cell(f"{training.loss_start:.3f} → {training.loss_end:.3f}"),
        "grad norm": Cell(f"{training.grad_norm_median:.3g}", f"max {training.grad_norm_max:.3g}"),
        "steps": Cell(str(training.steps)),
        "time": time,
        "energy": energy_cell(cycle.energy_wh),
    }


def measure_table(run: RaftRun) -> Table:
    """A row for each measure and a column for each tested model; empty if nothing was tested."""
    k = largest_k(run)
    all_tries = [tries for test in run.tests.values() for tries in test.pass_after_tries]
    rows: dict[str, dict[str, Cell]] = {}
    for model, test in run.tests.items():
        rates = {"compile rate": test.compile_rate, "pass@1": test.pass_at_1, f"pass@{k}": test.pass_at_k[k]}
        rates |= {f"pass after {tries} tries": test.pass_after_tries[tries] for tries in all_tries}
        rates["strict pass@1"] = test.strict_pass_at_1
        if run.is_agent:
            if test.format_rate is None:
                raise KeyError("format_rate")  # callers report this as a damaged summary
            rates["format rate"] = test.format_rate
        for measure, rate in rates.items():
            rows.setdefault(measure, {"test problems": Cell(measure)})[model] = rate_cell(rate)
    for measure, further in run.further.items():
        name, separator, prompts = measure.partition(" on ")
        rows[measure] = {"test problems": Cell(name, separator.lstrip() + prompts)}
        for model in run.tests or further.tests:
            rows[measure][model] = rate_cell(further.tests[model].pass_at_1) if model in further.tests else Cell(NONE)
    return list(rows.values())


def largest_k(run: RaftRun) -> int:
    """The largest k for which all tests have pass@k; 1 if nothing was tested."""
    known = [{k for k, estimate in test.pass_at_k.items() if estimate.value is not None} for test in run.tests.values()]
    return min((max(ks, default=1) for ks in known), default=1)


def dropped_table(run: RaftRun) -> list[dict[str, str]]:
    """How many samples each training kept or dropped: a row for each reason, a column for each training."""
    order = [str(reason) for reason in Dropped]
    counts = {row.name: {**shown_reasons(row.dropped, row.cycle), "kept": row.kept} for row in run.trainings}
    occurring = {reason for count in counts.values() for reason in count} - {"kept"}
    reasons = sorted(occurring, key=lambda reason: (order.index(reason) if reason in order else len(order), reason))
    return [
        {"samples": reason, **{name: str(count.get(reason, 0)) for name, count in counts.items()}}
        for reason in ("kept", *reasons)
    ]


@contextmanager
def summary_errors(file: Path) -> Iterator[None]:
    """Turn the exceptions that reading and describing a damaged summary raise into a `ResultFileError`."""
    try:
        yield
    except (KeyError, TypeError, ValueError, AttributeError, IndexError) as error:
        what = f"it has no {error}" if isinstance(error, KeyError) else str(error)
        raise ResultFileError(
            f"{quote_path(str(file))}: a damaged summary of RAFT ({what}); run the command of its run again"
        ) from None
