"""Implements `benchmark run`: checks the options, opens the model and the judges, runs the pipeline and reports."""

from __future__ import annotations

from dataclasses import asdict, replace
from functools import partial

from halo_forge.cli import arguments, config
from halo_forge.cli import judging as judges
from halo_forge.cli.progress import Counts
from halo_forge.cli.terminal import again, note, stoppable
from halo_forge.cli.verbs.benchmark import RunOptions
from halo_forge.errors import Cancelled, UserError
from halo_forge.models.base import SamplingSettings, omitted_settings, runs_on_this_cpu
from halo_forge.models.registry import find_model
from halo_forge.problems import ProblemSet
from halo_forge.protocols import find_protocol
from halo_forge.protocols.base import HarnessProtocol
from halo_forge.results.summary import summarize
from halo_forge.runs.pipeline import generate_missing
from halo_forge.store import RunFiles, RunStore, Scope
from halo_forge.types import PromptStyle, SamplingOverrides


def run_benchmark(options: RunOptions) -> int:
    """Run the benchmark and return the exit status. Options are checked first, and the quickest checks come first."""
    arguments.refuse_inputs(options.output, (options.prompts, options.only, options.few_shot, options.model))
    protocol = None if options.protocol is None else find_protocol(options.protocol)
    plan = config.sample_plan(
        options.samples, options.k, options.metrics, greedy=options.greedy,
        default=config.DEFAULT_SAMPLES if protocol is None else protocol.samples,
    )  # fmt: skip
    sampling = _sampling(options, protocol)
    if protocol is not None and plan.samples > 1 and sampling.temperature == 0 and options.temperature is None:
        raise UserError(
            f"--protocol {protocol.name} is greedy, so all samples of a problem are the same; leave --samples out, or "
            "add --temperature"
        )
    chosen = {
        name: f"--{name.replace('_', '-')}"
        for name in ("temperature", "top_p", "max_tokens", "seed")
        if getattr(options, name) is not None
    }
    if options.greedy:
        chosen["temperature"] = "--greedy"
    prices = config.check_prices(options.price_in, options.price_out)
    config.check_workers(options.workers)
    shard = config.parse_shard(options.shard)
    concurrency = config.check_concurrency(options.concurrency)
    engine_options = config.check_engine_options(tuple(options.engine_option or ()))
    trackers = config.check_trackers(options.track or ())
    source = find_model(options.model, options.engine)
    if options.model_name is not None:
        source = replace(source, name=options.model_name)
    all_problems = arguments.load_chosen(options.prompts, options.limit, options.only)
    problem_set = all_problems if shard is None else all_problems.shard(shard.number, shard.count)
    _check_own_settings(problem_set, greedy=options.greedy)
    if protocol is not None:
        protocol.check(problem_set.problems)
        if options.few_shot is not None:
            raise UserError(f"--protocol {protocol.name} has its own prompt, without examples; leave --few-shot out")
    sampling = replace(sampling, few_shot=arguments.load_few_shot(options.few_shot, options.n_few_shot, problem_set))
    with (
        stoppable() as cancel,
        judges.open_judging(problem_set, options, cancel, protocol) as judging,
        arguments.open_model(source, sampling, problem_set, cancel, concurrency, engine_options, chosen) as sampler,
    ):
        output = arguments.result_file(options.output, config.run_name(sampler.info.name, problem_set, shard))
        sample_results = arguments.sample_results_file(output, output) if options.results_jsonl else None
        page = arguments.checked_page(options.html, RunFiles.of(output).all(), output.stem)
        info = {key: value for key, value in asdict(sampler.info).items() if key != "source"}
        settings = {
            "model": info, "sampling": sampling.identity(), "samples": plan.samples, **judging.identity(),
            **config.shard_settings(shard, options.prompts, all_problems),
        }  # fmt: skip
        problems = judging.problems.problems
        total = plan.samples * len(problems)
        scope = Scope({problem.id for problem in problems}, plan.samples)
        counts = Counts(total=total, to_generate=0, scope=scope)
        rejudge = again({"--rejudge": None})
        join = config.ContinueRun(
            judging.problems, options.prompts, rejudge=options.rejudge,
            advice=f"start over with --fresh, or judge its texts again, which costs no token: {rejudge}",
        )  # fmt: skip
        with RunStore.open(
            output, config.stored_settings(settings, judging.problems), fresh=options.fresh, rejudge=options.rejudge,
            on_verdict=counts.resumed, reconcile=join,
        ) as store:  # fmt: skip
            waiting = scope.count(store.waiting_keys)
            counts.to_generate = total - counts.already_judged - waiting
            counts.already_generated = total - counts.to_generate
            if counts.to_generate or waiting:
                store.ensure_writable()
            generate = None
            if counts.to_generate:
                if counts.already_generated:
                    note(f"going on: {counts.already_generated} of {total} samples are there")
                config.add_engine_version(store, sampler.info.engine_version)
                generate = partial(generate_missing, sampler, problems, plan.samples, store, cancel)
                if runs_on_this_cpu(sampler):
                    generate = partial(judging.sandbox.with_low_priority_programs, generate)
            is_whole = judges.is_whole_run(store, scope)
            backlog = (generated for generated in store.waiting() if scope.has(generated.sample.key))
            try:
                with judges.measure_hardware(
                    store, enabled=options.hardware_metrics and bool(counts.to_generate or waiting)
                ):
                    failure = judges.judge_all(judging, store, counts, backlog, generate, cancel)
            except Cancelled:
                return judges.report_stopped(store)
            finally:  # also if the run ends early
                config.add_omitted_settings(store, omitted_settings(sampler))
            stored = store.identity["model"]
            model = asdict(sampler.info) | {key: stored[key] for key in config.GROWING if key in stored}
            result = summarize(
                judging.problems, scope.of(store.read_judged(), timed=is_whole), plan.ks,
                {**judging.settings(settings, plan.ks), "model": model}, total, metrics=plan.metrics,
                prices=prices, measured=judges.measured_sessions(store) if is_whole else (),
            )  # fmt: skip
            status = judges.deliver(result, judging.problems, store, options, failure)
            arguments.write_sample_results(sample_results, arguments.lines_of_run(scope.of(store.read_judged())))
            judges.publish(result, store.files, trackers, page, cancel)
            return status


def _sampling(options: RunOptions, protocol: HarnessProtocol | None) -> SamplingSettings:
    """The settings that the user chose, then those of the protocol, then halo-forge's own."""
    default = SamplingSettings() if protocol is None else protocol
    is_auto = options.prompt_style is PromptStyle.AUTO
    return config.check_sampling(
        SamplingSettings(
            temperature=config.check_temperature(
                options.temperature, greedy=options.greedy, default=default.temperature
            ),
            top_p=default.top_p if options.top_p is None else options.top_p,
            max_tokens=default.max_tokens if options.max_tokens is None else options.max_tokens,
            seed=0 if options.seed is None else options.seed,
            system_prompt=default.system_prompt if options.system_prompt is None else options.system_prompt,
            prompt_style=default.prompt_style if is_auto else options.prompt_style,
            stop=tuple(options.stop or ()), think_budget=options.think_budget, protocol=protocol,
        )
    )  # fmt: skip


def _check_own_settings(problems: ProblemSet, *, greedy: bool) -> None:
    """Print a note if some problems override the sampling settings of the command line."""
    own = [problem for problem in problems.problems if problem.sampling != SamplingOverrides()]
    warm = next((problem for problem in own if problem.sampling.temperature), None)
    if greedy and warm is not None:
        raise UserError(
            f"--greedy is temperature 0, and problem '{warm.id}' has a temperature of {warm.sampling.temperature:g} "
            "of its own; leave --greedy out, or take it out of the file"
        )
    if own:
        note(f"note: {len(own)} of {len(problems.problems)} problems have settings of sampling of their own")
