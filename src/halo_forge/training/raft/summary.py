"""Builds RAFT's ``summary.json``: each cycle's metrics, the test scores before and after, and their differences.

Nothing is run here. In counts, `n` is the number of a problem's judged samples, and `c` the number that passed.
`halo_forge.results.raft_run` reads the file.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict
from itertools import groupby
from operator import itemgetter
from pathlib import Path
from statistics import median
from typing import NamedTuple

from halo_forge._util.privacy import without_home
from halo_forge.advice import from_stored
from halo_forge.comparison.build import paired
from halo_forge.comparison.causes import compared_causes
from halo_forge.comparison.checks import common_problems, setting_differences
from halo_forge.comparison.feedback_gain import feedback_gains
from halo_forge.comparison.types import Direction
from halo_forge.legacy.results import upgraded_result
from halo_forge.metrics import mean_pass_at_k, mean_rate
from halo_forge.results import load_results
from halo_forge.results.causes.counts import MAX_LISTED
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.hardware.figures import summarize_hardware
from halo_forge.results.hardware.session import decode_session
from halo_forge.results.raft_run import BASELINE, BETTER, FINAL, SHAM, UNDECIDED, UNLIKE, WORSE
from halo_forge.results.schema import Hardware, HardwareFigures, ProblemCount, Result
from halo_forge.results.summary import hardware_notes
from halo_forge.results.tries import counts_after
from halo_forge.runs.session.judging import read_hardware_sessions
from halo_forge.store import JudgedSample, PhaseSpans, RunFiles, phase_spans, read_samples_file
from halo_forge.store.files import atomic_write
from halo_forge.store.lines import encode_document
from halo_forge.store.tries import read_tries
from halo_forge.training.examples.episodes import ended_by_itself
from halo_forge.training.job import TrainFigures, loss_start_and_end, read_figures
from halo_forge.training.raft.further_tests import FurtherTest, greedy_test, other_tests, why_not_greedy
from halo_forge.training.raft.phases import is_complete, k_values
from halo_forge.training.raft.plan import SPLITS, CyclePaths, Plan, RunPaths, Sampling
from halo_forge.training.raft.resume import session_seconds
from halo_forge.training.teacher import TEACHER
from halo_forge.types import Estimate, Feedback, JSONObject, Outcome
from halo_forge.types.plan import total
from halo_forge.types.usage import Usage, total_usage
from halo_forge.version import __version__

Counts = dict[str, tuple[int, int]]  # `n` and `c`, by problem


def all_tries(result: Path, tries: int) -> Iterator[tuple[int, JudgedSample]]:
    """The judged tries of a phase, each with its number. Training always uses `Feedback.ERRORS`."""
    files = RunFiles.of(result)
    return read_tries(files, Feedback.ERRORS, tries, read_samples_file(files.samples))


def strict_counts(result: Path, samples: int | None = None) -> Counts:
    """For each problem, the number of judged samples, and of those that passed and ended on their own.

    A correct sample that continues until it is cut off has not learned to stop. Stopping is a matter of form, so it is
    counted separately from correctness. With `samples`, only the first so many of each problem count.
    """
    return _count_samples(result, lambda judged: judged.verdict.passed and ended_by_itself(judged.sample), samples)


def format_counts(result: Path, samples: int | None = None) -> Counts:
    """For each problem, the number of judged episodes, and of those that kept the format, whether they passed or not.

    Such an episode has finished without a format error, and has left something to judge.
    """

    def keeps_format(judged: JudgedSample) -> bool:
        steps = () if judged.sample.episode is None else judged.sample.episode.steps
        has_errors = any(step.format_error is not None for step in steps)
        return ended_by_itself(judged.sample) and not has_errors and judged.verdict.outcome is not Outcome.NO_CODE

    return _count_samples(result, keeps_format, samples)


def _count_samples(result: Path, is_counted: Callable[[JudgedSample], bool], samples: int | None) -> Counts:
    counts: Counts = {}
    for judged in read_samples_file(RunFiles.of(result).samples):
        if judged.verdict.outcome is Outcome.JUDGE_ERROR or (samples is not None and judged.sample.index >= samples):
            continue
        n, c = counts.get(judged.sample.problem_id, (0, 0))
        counts[judged.sample.problem_id] = (n + 1, c + is_counted(judged))
    return without_home(counts)  # as a result has the ids


def _read(path: Path) -> Result:
    return Result.model_validate(upgraded_result(json.loads(path.read_bytes())))


def _passed_and_compiled(result: Result) -> tuple[Counts, Counts]:
    problems = (result.problems or {}).items()
    return {name: (p.n, p.c) for name, p in problems}, {name: (p.n, p.compiled or 0) for name, p in problems}


def sampling_figures(path: Path) -> JSONObject:
    """Statistics of the samples of one RAFT cycle or evaluation, such as pass@k and tokens, from its result file."""
    result = _read(path)
    (passed, compiled), each = _passed_and_compiled(result), result.run_record.samples
    finish_reasons, texts = Counter[str](), set[tuple[str, str]]()
    for judged in read_samples_file(RunFiles.of(path).samples):
        finish_reasons[judged.sample.finish_reason.value] += 1
        texts.add((judged.sample.problem_id, judged.sample.text))
    generated = finish_reasons.total()

    def rate(counts: Counts) -> JSONObject:
        return _as_json(mean_rate(list(counts.values()), result.groups_of(counts)))

    def pass_at(k: int, counts: Counts) -> JSONObject:
        score = mean_pass_at_k(list(counts.values()), k, result.groups_of(counts))
        return _as_json(score.without_value() if result.has_only_range else score)

    figures = {
        "problems": len(passed),
        "generated": generated,
        "unique": len(texts) / generated if generated else None,
        "tokens": result.tokens.completion,
        "finish_reasons": dict(sorted(finish_reasons.items())),
        "outcomes": result.outcomes,
        "compile_rate": rate(compiled),
        "pass_at_k": {str(k): pass_at(k, passed) for k in result.pass_at_k},
        "strict_pass_at_1": pass_at(1, strict_counts(path, each)),
        **_solved_counts(passed),
        "seconds": result.timing.generation_time,
        "hardware": _without_series(result.hardware),
        "model": result.run_record.model.to_json(),
        "caveats": [asdict(caveat) for caveat in caveats_of(result)],
    }
    if result.agent is not None:
        figures["format_rate"] = rate(format_counts(path, each))
    return figures | _figures_of_tries(path, result) if result.later_tries else figures


def cycle_figures(path: Path, ks: Sequence[int]) -> JSONObject:
    """`sampling_figures` for a cycle. Its rates are those of the first round, and its totals those of all rounds."""
    figures, files, run = sampling_figures(path), RunFiles.of(path), _read(path).run_record
    figures["caveats"] = [caveat for caveat in figures["caveats"] if caveat["kind"] != "learned"]  # that is intended
    for k in ks:
        figures["pass_at_k"].setdefault(str(k), dict.fromkeys(("value", "low", "high")))
    judged, first_round = list(read_samples_file(files.samples)), run.samples or 0
    later_outcomes = Counter(stored.verdict.outcome.value for stored in judged if stored.sample.index >= first_round)
    if not later_outcomes:
        return figures

    passed = _count_samples(path, lambda stored: stored.verdict.passed, None)
    spans, tokens = phase_spans(stored.times for stored in judged), total(stored.sample.n_tokens for stored in judged)
    sessions, solved = read_hardware_sessions(files), sum(c > 0 for _, c in passed.values())
    hardware = summarize_hardware(sessions, spans, tokens=tokens, solved=solved, notes=hardware_notes(run))
    return figures | {
        "tokens": tokens,
        "outcomes": dict(Counter(figures["outcomes"]) + later_outcomes),
        **_solved_counts(passed),
        "seconds": spans.generation_s,
        "hardware": _without_series(hardware),
    }


def _solved_counts(passed: Counts) -> JSONObject:
    counts = passed.values()
    return {"never_solved": sum(c == 0 for _, c in counts), "always_solved": sum(c == n for n, c in counts)}


def _without_series(hardware: Hardware | None) -> JSONObject | None:
    return None if hardware is None else hardware.model_dump(mode="json", exclude={"series"})


def _figures_of_tries(path: Path, result: Result) -> JSONObject:
    """The pass rate after all tries, and token and time totals that include them. Their hardware is not measured."""
    tries = result.max_tries
    rounds = groupby(all_tries(path, tries), itemgetter(0))
    seconds = [phase_spans(judged.times for _, judged in same_try).generation_s for _, same_try in rounds]
    return {
        "pass_after_tries": {str(tries): _as_json(result.rates[f"pass_after_{tries}"])},
        "tokens": total(attempt.completion_tokens for attempt in result.all_tries.values()),
        "seconds": total(seconds),
        "hardware": None,
    }


def training_figures(figures: TrainFigures) -> JSONObject:
    """The key `training` of ``cycle.json`` and ``sft.json``.

    The individual steps are in the file `halo_forge.training.job.FIGURES` beside it.

    Keys:
        examples, examples_left_out, longest_example: the examples that were learned, those that were too long, and the
            tokens of the longest other one.
        steps, epochs, learning_rate, frozen_layers, gradient_checkpointing: the settings that were used, with the peak
            learning rate.
        layers: the number of trained weight tensors of each kind.
        end_token: the end token, if it was replaced.
        update_kept_after_rounding: the share of the adapter's update that the merged model keeps in its data type.
        kl_to_base, same_greedy, log_prob_gap_after_rounding: the adapter's divergence from the starting model, and two
            checks of the merge; ``None`` if the model was too large for its GPU.
    """
    norms = [step.grad_norm for step in figures.steps]
    losses = [step.loss for step in figures.steps]
    start, end = loss_start_and_end(losses, figures.pass_steps)
    last = figures.steps[-1]
    return {
        "examples": figures.examples,
        "examples_left_out": figures.left_out,
        "longest_example": figures.longest,
        "steps": len(figures.steps),
        "epochs": len(figures.steps) / figures.pass_steps,
        "layers": figures.layers,
        "frozen_layers": figures.frozen,
        "end_token": figures.end_token,
        "gradient_checkpointing": figures.checkpointing,
        "learning_rate": max(step.learning_rate for step in figures.steps),
        "sum_learning_rate": figures.sum_lr,
        "loss_start": start,
        "loss_end": end,
        "grad_norm_median": median(norms),
        "grad_norm_max": max(norms),
        "grad_norms": norms,
        "losses": losses,
        "entropy_end": last.entropy,
        "token_accuracy_end": last.accuracy,
        "weight_change": figures.weight_change,
        "relative_weight_change": figures.relative_change,
        "kl_to_base": figures.kl_to_base,
        "same_greedy": None if figures.same_greedy is None else f"{figures.same_greedy} of {figures.prompts_checked}",
        "log_prob_gap_after_merging": figures.logit_gap,
        "log_prob_gap_after_rounding": figures.rounding_gap,
        "update_kept_after_rounding": figures.update_kept,
        "tokens": figures.tokens,
        "seconds": figures.seconds,
        "device": figures.device,
        "dtype": figures.dtype,
        "versions": figures.versions,
    }


def measured_training(path: Path) -> JSONObject | None:
    """Hardware measurements of a training; ``None`` if there are none, or they stopped before its end."""
    try:
        session = decode_session(json.loads(path.read_bytes()))
    except (OSError, ValueError):
        return None
    figures = summarize_hardware([session], PhaseSpans({}, {}), tokens=None, solved=0)
    if figures is None or not session.complete:
        return None
    return figures.model_dump(include={*HardwareFigures.model_fields, "energy_wh", "energy_source"})


def measurements(paths: CyclePaths, sampling: Sampling | None) -> JSONObject:
    """The figures of a trained cycle, for its ``cycle.json``. The sham has no `sampling`, because it draws nothing."""
    sampled = None if sampling is None else cycle_figures(paths.samples, k_values(sampling.samples))
    hardware = measured_training(paths.energy)
    energy = _energy_wh(hardware) if sampled is None else _energy_wh(hardware, sampled["hardware"])
    training = training_figures(read_figures(paths.figures))
    return {"drawn": sampled, "training": training, "training_hardware": hardware, "energy_wh": energy}


def _energy_wh(*parts: JSONObject | None) -> float | None:
    """Total energy of several parts; ``None`` if any of them is unknown."""
    return total(None if part is None else part.get("energy_wh") for part in parts)


def _as_json(estimate: Estimate) -> JSONObject:
    return {"value": estimate.value, "low": estimate.low, "high": estimate.high}


def summary(plan: Plan, paths: RunPaths, chosen: int, resumed: int) -> JSONObject:
    """The ``summary.json`` of ``benchmark full`` and ``raft train``.

    Keys:
        model, chosen_cycle, final_model: the starting model, the chosen cycle, and the path of its model.
        teacher: its `name`, `prompt_tokens`, `completion_tokens`, `seconds`, `energy_wh` and `usd`.
        cycles, sham: the ``cycle.json`` of each, with its rates on the `dev` problems.
        base_dev: the starting model's rates on the dev problems.
        test: the rates of the `baseline`, `final` and `sham` models, and their `differences`. An agent also has a
            `format_rate`.
        greedy, also: further tests with the same keys, plus `prompts` and `temperature`. If `greedy` is ``None``,
            `greedy_skipped` says why.
        causes: the shares of the largest causes in all `stages`, on which `problems`, and their significant `changes`.
        tested_before: true if cycles were added after the test problems had been used.
    """
    greedy = greedy_test(plan, paths)
    cycles = [_cycle_record(cycle) for cycle in paths.cycles(plan.cycles)]
    if plan.teacher is not None:
        for caveat in cycles[0]["drawn"].get("caveats", ()):
            caveat["advice"] = TEACHER.of(from_stored(caveat["advice"]))

    return {
        "model": plan.model,
        **({} if plan.teacher is None else {"teacher": _teacher_record(paths.cycle(1).samples, cycles[0]["drawn"])}),
        "chosen_cycle": chosen,
        "final_model": str(paths.cycle(chosen).final_model),
        "resumed": resumed,
        "problems": {part: len(getattr(plan, part)) for part in SPLITS},
        "cycles": cycles,
        "sham": _cycle_record(paths.sham) if is_complete(paths.sham_result) and paths.sham.record.exists() else None,
        "base_dev": sampling_figures(paths.base_dev) if paths.base_dev.exists() else None,
        "test": _test_metrics(paths) if plan.test else None,
        "causes": stage_causes(paths, plan.cycles),
        "greedy": None if greedy is None else _further_metrics(greedy),
        "greedy_skipped": why_not_greedy(plan, paths) if plan.test else None,
        "also": [_further_metrics(test) for test in other_tests(plan, paths)],
        **({"tested_before": True} if paths.tested_before.exists() else {}),
        "seconds": session_seconds(paths),
        "plan": plan.identity(),
        "halo_forge": __version__,
    }


def stage_causes(paths: RunPaths, cycles: int) -> JSONObject:
    """The largest causes of failures in each stage, and those that differ between the two models of the test.

    The stages are those on the dev problems if these have more than the two of the test.
    """

    def stored(files: dict[str, Path]) -> dict[str, Result]:
        return {
            name: _read(file).model_copy(update={"path": str(file)}) for name, file in files.items() if file.exists()
        }

    tests = stored({BASELINE: paths.baseline, FINAL: paths.final})
    of_cycles = {f"cycle {number}": cycle.dev for number, cycle in enumerate(paths.cycles(cycles), 1)}
    dev = stored({BASELINE: paths.base_dev} | of_cycles)

    of_tests, is_dev = compared_causes(tests, BASELINE, [FINAL]), len(dev) > len(tests)
    stages = compared_causes(dev, BASELINE, ()) if is_dev else of_tests
    return {
        "problems": "dev" if is_dev else "test",
        "stages": stages.over_stages(list(stages.largest), MAX_LISTED),
        "changes": [asdict(change) for change in of_tests.changes.get(FINAL, ())],
    }


def _teacher_record(samples: Path, sampled: JSONObject) -> JSONObject:
    """The teacher's name, and the tokens, money, time and energy of all its rounds and tries."""
    result, usage = _read(samples), Usage()
    if is_complete(samples, allow_unjudged=True):  # a finished run does not ask the teacher again for lost samples
        asked = (judged.sample for _, judged in all_tries(samples, result.max_tries))
        usage = total_usage(one for one in asked if one.error is None or one.n_tokens)  # an error has no count
    return {
        "name": result.model,
        "prompt_tokens": usage.prompt,
        "completion_tokens": usage.completion,
        "usd": None if result.cost is None else result.cost.prices.cost(usage),
        "seconds": sampled["seconds"],
        "energy_wh": _energy_wh(sampled.get("hardware")),
    }


def _cycle_record(cycle_paths: CyclePaths) -> JSONObject:
    """A cycle's `cycle.json`, whose verdicts are those it was trained with, and its model's current dev scores."""
    record: JSONObject = json.loads(cycle_paths.record.read_bytes())
    record["dev"] = sampling_figures(cycle_paths.dev) if cycle_paths.dev.exists() else None
    return record


def _further_metrics(test: FurtherTest) -> JSONObject:
    """The folder of a further test has the same result files as the run's own."""
    metrics = _test_metrics(RunPaths(test.folder))
    metrics |= {"has_own_temperatures": True} if test.problems.has_own_temperatures else {}
    return {"prompts": test.problems.prompts, "temperature": test.sampling.temperature, **metrics}


class _Comparison(NamedTuple):
    """Two models on the same problems."""

    differences: JSONObject  # by measure
    unlike_conditions: list[str]  # how their tests differed, for example after an update between them


def _test_metrics(paths: RunPaths) -> JSONObject:
    """The scores of the baseline, final and control (sham) models on the test problems, and their differences."""
    results, pairs = {BASELINE: paths.baseline, FINAL: paths.final}, [(FINAL, BASELINE)]
    if is_complete(paths.sham_result):  # ``--control`` may have been left out after its test failed
        results[SHAM] = paths.sham_result
        pairs += [(FINAL, SHAM), (SHAM, BASELINE)]

    comparisons = {f"{a} - {b}": _compare(results[a], results[b]) for a, b in pairs}
    return {
        **{name: sampling_figures(path) for name, path in results.items()},
        "differences": {pair: compared.differences for pair, compared in comparisons.items()},
        "apart": {pair: why for pair, compared in comparisons.items() if (why := compared.unlike_conditions)},
    }


def record_groups(result: Path, concepts: dict[str, str]) -> None:
    """Record in a test's result which problems share a concept, so that every comparison counts them as one."""
    data = json.loads(result.read_bytes())
    problems, concepts = data["problems"], without_home(concepts)  # as the result has the ids
    members: dict[str, list[str]] = {}
    for name in problems:
        members.setdefault(concepts[name], []).append(name)
    # Our groups are named after a member. Those of an earlier call are removed, because the concepts may have changed.
    groups: dict[str, str | None] = {name: None for name, count in problems.items() if count.get("group") in problems}
    groups |= {name: min(names) for names in members.values() if len(names) > 1 for name in names}
    if any(problems[name].get("group") != group for name, group in groups.items()):
        for name, group in groups.items():
            problems[name]["group"] = group
        for tries, gain in feedback_gains(Result.model_validate(data), samples=()).items():  # only tokens need samples
            if gain is not None:
                data["feedback_gain"][str(tries)]["interval"] = gain.interval
        atomic_write(result, [encode_document(data)])


def _compare(a: Path, b: Path) -> _Comparison:
    """Paired differences of two results on the same problems, as ``benchmark compare`` calculates them."""
    results = load_results([str(a), str(b)]).results
    passed, compiled = zip(*map(_passed_and_compiled, results), strict=True)
    max_k = min(n for counts in passed for n, _ in counts.values())
    differences = {"pass_at_1": _difference(results, passed), f"pass_at_{max_k}": _difference(results, passed, max_k)}
    if (tries := results[0].max_tries) > 1:
        after_tries = [counts_after(result.problems or {}, tries) or {} for result in results]
        if all(after_tries):
            differences[f"pass_after_{tries}_tries"] = _difference(results, after_tries)
    differences["strict_pass_at_1"] = _difference(results, [strict_counts(a), strict_counts(b)])
    differences["compile_rate"] = _difference(results, compiled)
    if results[0].agent is not None:
        differences["format_rate"] = _difference(results, [format_counts(a), format_counts(b)])

    # The plan fixes the problems. One result may lack some for want of a verdict, and the pairs leave those out.
    common, shared_parts = common_problems(results), []
    for result in results:
        problems = {name: (result.problems or {})[name] for name in common}
        shared_parts.append(result.model_copy(update={"path": Path(result.path).name, "problems": problems}))
    unlike = setting_differences(shared_parts)
    if unlike:  # neither model can be called better
        differences = {measure: row | {"verdict": UNLIKE} for measure, row in differences.items()}
    return _Comparison(differences, unlike)


def _difference(results: Sequence[Result], counts: Sequence[Counts], k: int = 1) -> JSONObject:
    """The paired difference of two results, computed from `counts` instead of their own pass counts."""
    a, b = map(_with_counts, results, counts)
    pair = paired(a, b, k)
    verdict = UNDECIDED
    if pair.distinguishable:
        verdict = BETTER if pair.direction is Direction.BETTER else WORSE
    figures = {"value": pair.difference, "low": pair.low, "high": pair.high, "p_value": pair.p_value}
    return figures | {"clusters": pair.groups, "verdict": verdict}


def _with_counts(result: Result, counts: Counts) -> Result:
    problems = {
        name: ProblemCount(n=counts[name][0], c=counts[name][1], group=problem.group)
        for name, problem in (result.problems or {}).items()
    }
    samples = result.samples.model_copy(update={"cut": 0})  # learning to finish within the limit is a gain too
    return result.model_copy(update={"problems": problems, "samples": samples})
