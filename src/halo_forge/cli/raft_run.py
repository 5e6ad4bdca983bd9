"""Implements `benchmark full` and `raft train`: checks settings, splits problems, runs the loop, prints a summary."""

from __future__ import annotations

import threading
from dataclasses import fields, replace
from functools import cache, partial
from pathlib import Path

from halo_forge.cli import training
from halo_forge.cli.arguments import checked_page, trainable
from halo_forge.cli.config import check_engine_options, check_sampling, check_trackers, check_workers, safe_name
from halo_forge.cli.judging import open_judging
from halo_forge.cli.reporting import files_of_run, track_raft, write_raft_page
from halo_forge.cli.terminal import note, out, stoppable
from halo_forge.cli.training import check_export, export
from halo_forge.cli.verbs.training import FullOptions, RaftOptions, RaftTrainOptions
from halo_forge.errors import PhaseFailed, UserError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import find_model
from halo_forge.problems import load_problems
from halo_forge.problems.base import problems_hash
from halo_forge.raft.examples import load_tokenizer
from halo_forge.raft.loop import Cycles, run
from halo_forge.raft.phases import Runner, Trainer, check_installed
from halo_forge.raft.plan import Plan, RunPaths, Sampling
from halo_forge.raft.select import Rules
from halo_forge.raft.split import Split, concept, refuse_overlap, refuse_trained_on, split
from halo_forge.report.raft_text import FEW, render
from halo_forge.types import PromptStyle

TRAINING_SETS = {"demo": "demo-train"}  # set that is only for testing -> set to train on


def run_full(options: FullOptions) -> int:
    """Run `benchmark full` and return its exit status."""
    check_ranges(options)
    _refuse_test_set("--train-prompts", options.train_prompts)
    if options.train_prompts is None:
        options = replace(options, train_prompts=TRAINING_SETS.get(options.prompts))
    tested = load_problems(options.prompts, options.limit).problems
    if options.train_prompts is None:
        parts = split(tested, options.seed, dev=options.dev_share, test=options.test_share)
    else:
        trained_on = load_problems(options.train_prompts).problems
        parts = replace(split(trained_on, options.seed, dev=options.dev_share, test=0.0), test=tested)
    refuse_overlap((*parts.train, *parts.dev), parts.test)
    refuse_overlap(parts.train, parts.dev)
    if len(parts.test) < FEW:
        note(f"note: {len(parts.test)} problems test; a gain is hard to tell from luck with fewer than {FEW}")
    return _run(options, parts)


def run_raft(raft_options: RaftTrainOptions) -> int:
    """Run `raft train` and return its exit status."""
    options = FullOptions(
        **{field.name: getattr(raft_options, field.name) for field in fields(raft_options)}, test_share=0.0
    )
    check_ranges(options)
    _refuse_test_set("--prompts", options.prompts)
    problems = load_problems(options.prompts, options.limit).problems
    parts = split(problems, options.seed, dev=options.dev_share, test=0.0)
    refuse_overlap(parts.train, parts.dev)
    return _run(options, parts)


def _refuse_test_set(option: str, name: str | None) -> None:
    if name in TRAINING_SETS:
        raise UserError(f"{option} {name}: these problems only test; train on {TRAINING_SETS[name]}")


def _run(options: FullOptions, parts: Split) -> int:
    weights = check_export(options.export)
    with stoppable() as cancel:
        _check_sampling_and_judging(options, cancel)
        check_installed()
        source = find_model(options.model)
        default = Path("results", f"full-{safe_name(source.name, options.prompts)}")
        place = RunPaths(default if options.output is None else Path(options.output))
        page, trackers = checked_page(options.html, files_of_run(place)), check_trackers(options.track or ())
        base = trainable(source, cancel)
        find_model(str(base), options.engine)  # checks that this engine can run the trained model
        plan = _plan(options, base, parts)
        refuse_trained_on(base, plan)
        resumed = place.claim(plan, fresh=options.fresh)
        note(f"{len(plan.train)} problems to train on, {len(plan.dev)} to choose the cycle, {len(plan.test)} to test")
        progress = training.TrainingProgress()
        measuring = partial(training.measure_training, enabled=options.hardware_metrics)
        trainer = Trainer(plan.processes, cancel, progress, measuring)

        @cache
        def words() -> PromptTokenizer:
            return load_tokenizer(
                base, SamplingSettings(system_prompt=options.system_prompt, prompt_style=options.prompt_style)
            )

        cycles = Cycles(plan, place, Runner(plan, cancel, progress, trainer), {p.id: p for p in parts.train}, words)
        try:
            summary = run(cycles, resumed)
        except PhaseFailed as failed:
            note(f"{failed}; run the same command to go on")
            return failed.status
        finally:
            place.close_session()
        chosen = place.cycle(summary["chosen_cycle"])
        export(weights, chosen.final_model, source, chosen.root)
        console = out()
        console.print()
        console.print(render(summary))
        console.print()
        console.print(f"summary  {place.summary}", markup=False, soft_wrap=True)
        console.print(f"model    {chosen.final_model}", markup=False, soft_wrap=True)
        write_raft_page(page, summary, place.summary)
        track_raft(trackers, summary, place.summary, cancel)
    return 0


def _check_sampling_and_judging(options: FullOptions, cancel: threading.Event) -> None:
    """Check the options that are for ``benchmark run`` before anything is written.

    A run that was started with a mistake in its options could not be resumed.
    """
    check_sampling(
        SamplingSettings(
            temperature=options.temperature, top_p=options.top_p, max_tokens=options.max_tokens, seed=options.seed,
            system_prompt=options.system_prompt, prompt_style=options.prompt_style,
        )
    )  # fmt: skip
    check_workers(options.workers)
    check_engine_options(tuple(options.engine_option or ()))
    for prompts in dict.fromkeys(filter(None, (options.prompts, options.train_prompts))):
        with open_judging(load_problems(prompts), options, cancel):
            pass


def _plan(options: FullOptions, base: Path, parts: Split) -> Plan:
    return Plan(
        model=options.model,
        base=base,
        prompts=options.prompts,
        train_prompts=options.train_prompts,
        limit=options.limit,
        train=tuple(problem.id for problem in parts.train),
        dev=tuple(problem.id for problem in parts.dev),
        test=tuple(problem.id for problem in parts.test),
        concepts=tuple(concept(problem) for problem in parts.test),
        hashes=tuple(problems_hash(part) for part in (parts.train, parts.dev, parts.test)),
        cycles=options.cycles,
        drawn=Sampling(options.train_samples, options.train_temperature),
        tested=Sampling(options.samples, options.temperature),
        common=common_phase_options(options),
        rules=Rules(options.keep, options.per_problem, options.solved_above, options.seed),
        training=training.training_settings(options),
        go_on=options.go_on,
        control=options.control,
        processes=options.train_gpus,
        seed=options.seed,
    )


def common_phase_options(options: RaftOptions) -> tuple[str, ...]:
    """The command-line options that all ``benchmark run`` phases share."""
    given = {
        "--verifier": options.verifier,
        "--engine": options.engine,
        "--top-p": options.top_p,
        "--max-tokens": options.max_tokens,
        "--system-prompt": options.system_prompt,
        "--prompt-style": None if options.prompt_style is PromptStyle.AUTO else options.prompt_style.value,
        "--time-limit": options.time_limit,
        "--memory-limit": options.memory_limit,
        "--compile-flags": options.compile_flags,
        "--python": options.python,
        "--workers": options.workers,
        "--cluster": options.cluster,
    }
    words = [word for name, value in given.items() if value is not None for word in (name, str(value))]
    words += [word for option in options.engine_option or () for word in ("--engine-option", option)]
    words.append("--hardware-metrics" if options.hardware_metrics else "--no-hardware-metrics")
    return tuple(words + ["--unsafe"] * options.unsafe)


def check_ranges(options: FullOptions) -> None:
    """Check the numbers that ``benchmark run`` does not check itself."""
    for name in ("cycles", "samples", "train_samples", "per_problem"):
        if getattr(options, name) < 1:
            raise UserError(f"--{name.replace('_', '-')} {getattr(options, name)}: give 1 or more")
    training.check_training(training.training_settings(options), options.train_gpus)
    for name in ("dev_share", "test_share"):
        if not 0 <= getattr(options, name) < 1:
            raise UserError(f"--{name.replace('_', '-')} {getattr(options, name):g}: give 0 or more, below 1")
    if options.dev_share + options.test_share >= 1:
        raise UserError("--dev-share and --test-share together leave nothing to train on; lower one of them")
    if options.control is not None and options.train_prompts is None and options.test_share == 0:
        raise UserError("--control is trained to be tested, and --test-share 0 tests nothing; leave one of them out")
    if not 0 < options.solved_above <= 1:
        raise UserError(f"--solved-above {options.solved_above:g}: give a share above 0, up to 1")
    for name in ("temperature", "train_temperature"):
        if not 0 <= getattr(options, name) <= 10:
            raise UserError(f"--{name.replace('_', '-')} {getattr(options, name):g}: give 0 to 10")
