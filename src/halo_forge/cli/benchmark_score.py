"""Implements `benchmark score`, which judges the samples of a file or folder."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from halo_forge.cli import arguments, config
from halo_forge.cli import judging as judges
from halo_forge.cli.progress import Counts
from halo_forge.cli.terminal import note, stoppable
from halo_forge.cli.verbs.benchmark import ScoreOptions
from halo_forge.errors import Cancelled, SampleFileError, UserError
from halo_forge.problems import load_problems
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.files import stem
from halo_forge.problems.samples import raw_samples, read_samples
from halo_forge.protocols import find_protocol
from halo_forge.results.summary import summarize
from halo_forge.runs.sample_file import CountedSamples, changed_sample
from halo_forge.store import GeneratedSample, RunFiles, RunStore, Scope, Times
from halo_forge.store.identity import read_identity
from halo_forge.types import JSONObject


def score_samples(options: ScoreOptions) -> int:
    """Judge the samples and return the exit status."""
    arguments.refuse_inputs(options.output, (options.prompts, options.samples))
    ks = config.DEFAULT_KS if options.k is None else config.parse_ks(options.k)
    metrics = config.parse_metrics(options.metrics)
    config.check_workers(options.workers)
    shard = config.parse_shard(options.shard)
    prices = config.check_prices(options.price_in, options.price_out)
    trackers = config.check_trackers(options.track or ())
    protocol = None if options.protocol is None else find_protocol(options.protocol)
    all_problems = load_problems(options.prompts, options.limit)
    problems = all_problems if shard is None else all_problems.shard(shard.number, shard.count)
    if protocol is not None:
        protocol.check(problems.problems)
    samples = options.samples.rstrip("/") or options.samples  # a folder may be typed with a slash at its end
    output = arguments.result_file(options.output, config.run_name(stem(samples), problems, shard))
    files = RunFiles.of(output)
    stored = None if options.fresh else read_identity(files)
    counted = _counted_before(samples, problems, stored) or CountedSamples.count(samples, problems)
    if Path(samples).resolve() in {path.resolve() for path in files.all()}:
        raise UserError(f"{samples} is among the files of the result {output}; give another --output")
    sample_results = arguments.sample_results_file(Path(samples), output) if options.results_jsonl else None
    page = arguments.checked_page(options.html, [Path(samples), *files.all()], output.stem)
    with stoppable() as cancel, judges.open_judging(problems, options, cancel, protocol) as judging:
        source = {"name": Path(samples).name, "sha256": counted.sha256, "samples": counted.total}
        settings = {"model": None, "samples_file": source, **judging.identity()}
        settings |= config.shard_settings(shard, options.prompts, all_problems)
        identity = config.stored_settings(settings, judging.problems)
        identity["samples_file"] = {**source, "problems": problems.hash}  # the number of samples depends on them
        scope = Scope({problem.id for problem in problems.problems})
        counts = Counts(total=counted.total, to_generate=0, scope=scope)
        others: tuple[str, ...] = ()
        match stored:
            case {"samples_file": {"sha256": str(sha256)}} if sha256 != counted.sha256:  # added samples do not matter
                if changed := changed_sample(samples, problems, files.samples):
                    others = (f"samples_file: sample {changed[1]} of '{changed[0]}' is another one",)
        join = config.ContinueRun(
            judging.problems, options.prompts, rejudge=False,
            advice="judge all its samples again with --fresh, which keeps the old verdicts aside",
            others=others,
        )  # fmt: skip
        with RunStore.open(output, identity, fresh=options.fresh, on_verdict=counts.resumed, reconcile=join) as store:
            store.ensure_writable()
            remaining = counts.total - counts.already_judged
            is_whole = judges.is_whole_run(store, scope)
            try:
                with judges.measure_hardware(store, enabled=options.hardware_metrics and remaining > 0):
                    backlog = _not_judged(counted, problems, store, remaining)
                    judges.judge_all(judging, store, counts, backlog, None, cancel)
            except Cancelled:
                return judges.report_stopped(store)
            if counted.has_grown():
                note(f"note: {samples} grew meanwhile; judged are the {counted.total} samples that it had at first")
            result = summarize(
                judging.problems, scope.of(store.read_judged(), timed=is_whole), ks,
                {**judging.settings(settings, ks), "model": {"name": Path(samples).name}}, counted.total,
                metrics=metrics, prices=prices, measured=judges.measured_sessions(store) if is_whole else (),
            )  # fmt: skip
            status = judges.deliver(result, judging.problems, store, options, None)
            arguments.write_sample_results(sample_results, _result_lines(counted, problems, store))
            judges.publish(result, store.files, trackers, page, cancel)
            return status


def _counted_before(samples: str, problems: ProblemSet, stored: JSONObject | None) -> CountedSamples | None:
    """The count that the resumed run has stored; ``None`` if it has none, or the samples or problems have changed."""
    match stored:
        case {"samples_file": {"sha256": str(sha256), "samples": int(total), "problems": problems.hash}} | {
            "samples_file": {"sha256": str(sha256), "samples": int(total)},
            "problems": {"hash": problems.hash},
        }:
            return CountedSamples.counted_before(samples, sha256, total)
    return None


def _not_judged(
    counted: CountedSamples, problems: ProblemSet, store: RunStore, remaining: int
) -> Iterator[GeneratedSample]:
    try:
        for sample in islice(read_samples(counted.path, problems, store.judged_keys), remaining):
            yield GeneratedSample(sample, Times())
    except SampleFileError as error:  # the file had no error when it was counted
        raise counted.changed() from error


def _result_lines(counted: CountedSamples, problems: ProblemSet, store: RunStore) -> Iterator[JSONObject]:
    """The samples in the order of their file, each with its outcome."""
    verdicts = {judged.sample.key: arguments.to_human_eval(judged.verdict) for judged in store.read_judged()}
    for found in islice(raw_samples(counted.path, problems), counted.total):
        yield {**found.record, **verdicts[found.sample.key]}
