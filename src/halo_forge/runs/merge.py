"""Merges the results of all shards into the result that a single run would have given. Nothing is judged again."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import astuple, dataclass, replace
from functools import reduce
from itertools import groupby, pairwise
from operator import itemgetter

from halo_forge._util.privacy import with_home
from halo_forge._util.readers.files import stem
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, ResultFileError, SampleFileError, StoreError, pluralise, quote_path
from halo_forge.host import local_path
from halo_forge.metrics import Metric
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.problems import load_problems
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.problems.own_files.loaders import refuse_stored_loader
from halo_forge.problems.records.keys import Keys
from halo_forge.results.caveats.finding import with_problem_count
from halo_forge.results.hardware.session import encode_session
from halo_forge.results.reading.companion_files import files_of_result, verdict_mismatch
from halo_forge.results.reading.find import is_shell_pattern, load_results
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.results.swe_bench import MODEL_KEY, PREDICTIONS, instance_ids, official_folder
from halo_forge.runs.from_model.tries import add_tries
from halo_forge.runs.resuming.identity import problem_hashes, recorded_caveats
from halo_forge.runs.resuming.reuse import is_judged_alike, run_differences
from halo_forge.runs.session.dependencies import mark_unjudgeable
from halo_forge.runs.session.judging import adapt_to_verifier, in_language_of, read_hardware_sessions
from halo_forge.runs.session.outputs import (
    official_outputs,
    page_output,
    result_file,
    result_name,
    run_outputs,
    safe_name,
)
from halo_forge.runs.session.pipeline import with_unjudgeable
from halo_forge.runs.session.provenance import merged_provenance
from halo_forge.runs.session.publish import deliver, write_page
from halo_forge.store import JudgedSample, RunFiles, RunStore, Scope
from halo_forge.store.identity import (
    differences,
    join_differences,
    started_run,
    stored_record,
)
from halo_forge.store.lines import decode_as, decode_line, intact_lines, read_lines, read_samples_file
from halo_forge.store.ownership import declare
from halo_forge.store.record import ModelRecord, ProblemsRecord, RunRecord, ShardRecord
from halo_forge.store.tries import read_tries
from halo_forge.types import JSONObject
from halo_forge.types.caveat_kinds import CAVEAT_KINDS, Merge, caveat_kind
from halo_forge.types.events import Listener, Note

_JOINABLE_REVISIONS = (3, 4)  # of the prompts
_RESUME_ADVICE = "run the command of that shard again, and merge again"
_COPY_ADVICE = f"copy all files of the run, or {_RESUME_ADVICE}"


@dataclass(frozen=True, slots=True)
class _ShardResult:
    """The result of one shard."""

    result: Result
    path: str  # its file, quoted for messages
    files: RunFiles
    identity: RunRecord  # of its run, which may have more samples than the result
    scope: Scope  # the samples that the result covers
    number: int
    count: int  # the total number of shards

    @classmethod
    def of(cls, result: Result) -> _ShardResult:
        path = quote_path(result.path)
        if result.path.endswith(".samples.jsonl") and (run := files_of_run(result.path)) is not None:
            own_result = quote_path(str(run.result))
            raise ResultFileError(f"{path} has only the samples of a run; name its result, {own_result}")
        match result.run_record.shard:
            case ShardRecord(number=int(number), count=int(count), hash=str(), prompts=str()):
                pass
            case _:
                raise ResultFileError(
                    f"{path} is not a shard of a run; merge joins results that were made with [[--shard I/N]]"
                )
        files = files_of_result(result)
        try:
            identity = stored_record(files)
        except StoreError:
            raise ResultFileError(f"{path} has a damaged {files.run.name}; copy that file again") from None
        needed = (files.run, files.samples, files.problems)
        if not identity or not all(file.exists() for file in needed):
            missing_file = next((file for file in needed if not file.exists()), files.run)
            raise ResultFileError(f"{path} lacks {missing_file.name}; copy all files of the run")
        if missing := result.total_missing:
            raise ResultFileError(f"{path} is not complete: it lacks {pluralise(missing, 'sample')}; {_RESUME_ADVICE}")

        try:
            ids = {decode_as(StoredProblem, line).id for line in read_lines(files.problems)}
        except ValueError:
            raise ResultFileError(f"{path} has a damaged line in {files.problems.name}; copy that file again") from None

        # The run may have been started again since the result was written, with other problems or a longer file.
        hashes = identity.problems.hashes
        counted_hashes = {problem.hash for problem in (result.problems or {}).values()}
        has_same_problems = ids <= hashes.keys() and counted_hashes <= set(hashes.values())
        has_all_problems = len(ids) == result.run_record.problems.count
        has_same_samples = identity.samples_file.samples == result.run_record.samples_file.samples
        if not (has_same_problems and has_all_problems and has_same_samples):
            raise ResultFileError(f"{path} has other problems or samples than its companion files; {_COPY_ADVICE}")

        shard = cls(result, path, files, identity, Scope(ids, result.run_record.samples), number, count)
        shard._check_verdicts()
        return shard

    def _check_verdicts(self) -> None:
        """Refuse files that lack verdicts of the result, as after an incomplete copy or a stopped --rejudge."""
        try:
            mismatch = verdict_mismatch(self.result)
        except SampleFileError as error:
            raise ResultFileError(error, f"; {_COPY_ADVICE}") from None
        if mismatch is not None:
            raise ResultFileError(f"{self.path} {mismatch}; {_COPY_ADVICE}")

    def _tries(self, *, timed: bool = True) -> Iterator[tuple[int, JudgedSample]]:
        first_tries = self.scope.of(read_samples_file(self.files.samples), timed=timed)
        return read_tries(self.files, self.result.feedback, self.result.max_tries, first_tries)

    def add_to(self, store: RunStore, *, timed: bool) -> None:
        """Copy this shard's judged samples into the merged run `store`, and if `timed` their times and hardware."""
        # A run that has been started again has measured more than the samples of its result.
        is_measured = timed and self.result.hardware is not None and not self.files.pending.exists()
        sessions = read_hardware_sessions(self.files) if is_measured else []
        for number, tries in groupby(self._tries(timed=timed), itemgetter(0)):
            samples = (judged for _, judged in tries)
            if number == 1:
                store.add_run(samples, map(encode_session, sessions))
            else:
                store.add_try(self.result.feedback, number, samples)


def merge(
    results: Sequence[str], listener: Listener, *, prompts: str | None, output: str | None, html: str | None
) -> Result:
    """Join the results, and write the merged one. `prompts` overrides the problem set's path in the shards."""
    shards = sorted(map(_ShardResult.of, _load(results, listener)), key=lambda shard: shard.number)
    _check_complete(shards)
    shards.sort(key=lambda shard: not shard.result.total)  # the first one describes the model, so it needs samples
    shards = _with_one_program_revision(shards)
    identity = _merged_identity(shards)
    source = (
        os.path.expanduser(local_path(str(shards[0].result.run_record.shard.prompts))) if prompts is None else prompts
    )
    if prompts is None:
        refuse_stored_loader(source)
    problems = _with_model_caveats(_load_merged_problems(shards, source, listener), shards, identity)
    _note_shorter_prompts(shards, problems, listener)
    hashes = replace(_with_digests(problem_hashes(problems), shards), name=identity.problems.name)
    identity = replace(identity, problems=hashes)
    if identity.samples_file:
        identity = replace(identity, samples_file=replace(identity.samples_file, problems=problems.hash))
    run = _run_settings(shards, problems, listener)
    if prompts is not None:
        run = replace(run, prompts=prompts)

    subject = shards[0].result.model or "run"
    name = safe_name(stem(subject) if identity.samples_file else subject, problems.name)
    merged = result_file(output, f"{name}-merged")
    files = RunFiles.of(merged)
    page = page_output(html, result_name(merged), creates=merged.parent)
    official = official_outputs(merged) if instance_ids(problems.problems) else []
    shard_files = [path for shard in shards for path in shard.files.all()]
    declare(reads=[source, *shard_files], writes=[*run_outputs(merged), *official, page])
    stored = started_run(files)
    if stored and (changes := run_differences(stored, identity)):
        what = say(f"{files.run} belongs to a run with other settings (", join_differences(changes), ")")
        raise StoreError(what, "; choose another [[--output]]")
    if stored and stored.problems.hashes != identity.problems.hashes:
        listener(Note(f"note: {files.run} belongs to a run of other problems, which is kept as a backup"))

    cost = shards[0].result.cost
    prices = None if cost is None else cost.prices
    # The times of only some shards would be too short. The samples of continued episodes lack their earlier times.
    sampled = [shard for shard in shards if shard.result.total]
    is_timed = all(s.result.timing.verification_time is not None and not s.identity.earlier_times for s in sampled)
    with RunStore.open(merged, identity.to_json(), fresh=True) as store:  # an earlier merge may hold outdated verdicts
        for shard in shards:
            shard.add_to(store, timed=is_timed)
        judged = store.read_judged()
        if run.samples is not None:  # only a run that samples from a model has this setting
            problems = _with_faults_of_shards(problems, shards, store)
            judged = with_unjudgeable(judged, problems.problems, run.samples)
        result = summarize(
            problems,
            judged,
            run.k or (),
            run.to_json(),
            sum(shard.result.samples.total + shard.result.unscored for shard in shards),
            metrics=[Metric.parse(name) for name in shards[0].result.metrics],
            prices=prices,
            measured=read_hardware_sessions(files),
            load_s=identity.model.load_time if is_timed else None,
        )
        result = add_tries(result, problems, store, prices)
        model_names = _model_names(shards) if run.samples_file else None
        result = deliver(result, problems, store, listener, advice=_RESUME_ADVICE, model_names=model_names)
    if result.total_missing:  # resuming a shard removes its unscored samples, to judge them again
        listener(Note(f"a shard's files lack unscored samples of its result; {_RESUME_ADVICE}"))
    if page is not None:
        write_page(page.path, merged, listener)
    return result


def _load(paths: Sequence[str], listener: Listener) -> list[Result]:
    """Load the results at `paths`. Those of a folder or pattern that are not shards, such as a merge, are skipped."""
    named = () if is_shell_pattern(paths) else {os.path.realpath(path) for path in paths}
    loaded = load_results(paths)
    for line in loaded.notes:
        listener(Note(say("note: ", line)))
    results = []
    for result in loaded.results:
        if not result.run_record.shard and os.path.realpath(result.path) not in named:
            listener(Note(f"note: {quote_path(result.path)} is not a shard of a run; skipped"))
        else:
            results.append(result)
    return results


def _check_complete(shards: Sequence[_ShardResult]) -> None:
    if not shards:
        raise ResultFileError("there is no result of a run with [[--shard I/N]]")
    count = shards[0].count
    if other := next((shard for shard in shards if shard.count != count), None):
        raise ResultFileError(f"{other.path} is one of {other.count} parts, and {shards[0].path} one of {count}")
    for previous, shard in pairwise(shards):
        if previous.number == shard.number:
            both = f"{previous.path} and {shard.path} are both part {shard.number} of {count}"
            raise ResultFileError(f"{both}; name one of them")
    if missing := sorted(set(range(1, count + 1)) - {shard.number for shard in shards}):
        listed = ", ".join(map(str, missing[:10])) + (", …" if len(missing) > 10 else "")
        raise ResultFileError(f"of {count} parts, these are missing: {listed}; name the results of all")


def _with_one_program_revision(shards: list[_ShardResult]) -> list[_ShardResult]:
    """Accept an agent program's shards from before and after an upgrade. Its set-up changed for only some tasks."""
    if {shard.identity.sampling.prompt_revision for shard in shards} != set(_JOINABLE_REVISIONS):
        return shards

    def as_earlier(run: RunRecord) -> RunRecord:
        sampling = replace(run.sampling, prompt_revision=min(_JOINABLE_REVISIONS))
        return replace(run, sampling=sampling, model=replace(run.model, mixed_prompts=_JOINABLE_REVISIONS))

    return [
        replace(
            shard,
            result=shard.result.with_run(as_earlier(shard.result.run_record)),
            identity=as_earlier(shard.identity),
        )
        for shard in shards
    ]


def _merged_identity(shards: Sequence[_ShardResult]) -> RunRecord:
    """The identity of a single run, apart from its problems. Raises `ResultFileError` if the shards differ."""
    first = shards[0]
    merged = _combined([first.identity])
    for shard in shards[1:]:
        if shard.result.run_record.shard.hash != first.result.run_record.shard.hash:
            both = f"{shard.path} and {first.path}"
            raise ResultFileError(f"{both} are parts of different problems, or of different choices of them")

        changes = differences(_summary_settings(first), _summary_settings(shard))
        changes += run_differences(merged, shard.identity) or _stated_differences(first.result, shard.result)
        known, fingerprint = (run.model.fingerprint or {} for run in (merged, shard.identity))
        weights = compare_fingerprints(known, fingerprint)
        if weights.match is Match.OTHER:
            changes.append(f"its server had other weights: {weights.observed}")
        if changes:
            raise ResultFileError(f"{shard.path} does not belong to {first.path}: ", join_differences(changes))
        merged = _combined([merged, shard.identity])
        if fingerprint and not known:  # so that the later shards are compared with it
            merged = replace(merged, model=replace(merged.model, fingerprint=fingerprint))
        if weights.match is Match.UNSURE:
            warning = f"the server of part {shard.number} may have had another model: {weights.observed}"
            merged = replace(merged, model=replace(merged.model, weights_warning=warning))
    return merged


def _stated_differences(*results: Result) -> list[str]:
    """How the settings in two results differ. A result may be newer than its companion files."""
    runs = (replace(result.run_record, model=ModelRecord()) for result in results)  # its name may differ
    changes = run_differences(*runs)
    return [change for change in changes if with_home(change) == change]  # each machine hides its own paths


def _summary_settings(shard: _ShardResult) -> JSONObject:
    """The settings that affect the numbers of a result, apart from its samples and verdicts."""
    cost = shard.result.cost
    return {
        "samples": shard.result.run_record.samples,
        "samples_file": shard.result.run_record.samples_file.sha256,
        "tries": shard.result.max_tries,
        "feedback": shard.result.feedback,
        "k": shard.result.run_record.k,
        "metrics": list(shard.result.metrics),
        "prices": None
        if cost is None or cost.price_source
        else list(astuple(cost.prices)[:4]),  # listed ones may change
    }


def _load_merged_problems(shards: Sequence[_ShardResult], source: str, listener: Listener) -> ProblemSet:
    """The problems of all shards, in the order of the whole set, without those too long for their shard's context."""
    advice = say("name the set that was judged with [[--prompts]]")
    judged = {name: shard.identity.problems.hashes[name] for shard in shards for name in shard.scope.problems}
    first = shards[0].result
    keys = Keys.of(first.run_record.key, shares_id=True)
    try:
        problems = load_problems(source, shuffle=first.run_record.shard.shuffle, only=list(judged), key=keys)
    except ProblemFileError as error:
        raise ResultFileError("the problems of these results cannot be read (", error, "); ", advice) from error

    verifier = str(shards[0].identity.verifier)
    problems = adapt_to_verifier(in_language_of(verifier, problems), verifier, listener)
    stored = _with_digests(ProblemsRecord(hashes=judged), shards)
    if not all(problem.id in judged and is_judged_alike(problem, stored) for problem in problems.problems):
        what = f"the problems of {quote_path(source)} have changed, or this version reads them differently"
        raise ResultFileError(f"{what}; ", advice, ", or run the command of each shard again")
    return problems


def _with_digests(problems: ProblemsRecord, shards: Sequence[_ShardResult]) -> ProblemsRecord:
    """`problems` with the digests that the shards have stored for them."""
    asked: dict[str, str] = {}
    judged: dict[str, str] = {}
    for shard in shards:
        stored = shard.identity.problems
        asked |= {name: digest for name, digest in stored.asked.items() if name in shard.scope.problems}
        judged |= {name: digest for name, digest in stored.judged.items() if name in shard.scope.problems}
    return replace(problems, asked=asked, judged=judged)


def _note_shorter_prompts(shards: Sequence[_ShardResult], problems: ProblemSet, listener: Listener) -> None:
    """A shard omits the problems that do not fit its context. It does not record the context, so we can't refuse it."""
    lengths = {problem.id: problem.prompt_tokens or 0 for problem in problems.problems}
    longest = {shard.path: max((lengths[name] for name in shard.scope.problems), default=0) for shard in shards}
    path, tokens = min(longest, key=longest.__getitem__), max(longest.values())
    if longest[path] < tokens and problems.hash != shards[0].result.run_record.shard.hash:  # so some were omitted
        advice = "if its context was shorter, run it again with that of the others"
        listener(Note(f"note: other parts have prompts of {tokens:,} tokens, but {path} has none; {advice}"))


def _with_model_caveats(problems: ProblemSet, shards: Sequence[_ShardResult], identity: RunRecord) -> ProblemSet:
    """Carry over the shards' caveats about the model and the references, which a merge does not run."""
    caveats = [caveat for shard in shards for caveat in shard.result.caveats]
    kept = {caveat.what: caveat for caveat in caveats if caveat_kind(caveat.kind).merge is Merge.KEEP}
    kept |= {caveat.what: caveat for caveat in recorded_caveats(identity.model)}

    for name, kind in CAVEAT_KINDS.items():
        if kind.merge is Merge.ADD_PROBLEMS and (parts := [caveat for caveat in caveats if caveat.kind == name]):
            count = sum(part.problems or 0 for part in parts)
            kept[name] = with_problem_count(parts[0], count, len(problems.problems))
    return replace(problems, caveats=(*problems.caveats, *kept.values()))


def _with_faults_of_shards(problems: ProblemSet, shards: Sequence[_ShardResult], store: RunStore) -> ProblemSet:
    """Mark the problems that a shard has not tried to judge. It is complete, so its machine could not judge them."""
    failed = {judged.sample.problem_id for judged in store.read_judged() if judged.verdict.score is None}
    # Its files may still have verdicts from an earlier session, so only its result shows what counts.
    counted = {count.hash for shard in shards for count in (shard.result.problems or {}).values()}
    untried = {p.id for p in problems.problems if p.fault is None and p.hash not in counted} - failed
    faults = {name: f"see {shard.path}" for shard in shards for name in untried.intersection(shard.scope.problems)}
    return mark_unjudgeable(problems, faults, allow_all=True)


def _model_names(shards: Sequence[_ShardResult]) -> dict[str, str]:
    """For each SWE-bench instance, the model that its scored prediction names. A file may mix models."""
    names: dict[str, str] = {}
    for shard in shards:
        if first_name := shard.result.run_record.model.model_name_or_path:  # in case its predictions were not copied
            names |= dict.fromkeys(shard.scope.problems, first_name)
        lines = intact_lines(official_folder(shard.files.result) / PREDICTIONS, decode_line)
        names |= {line["instance_id"]: line[MODEL_KEY] for line in lines if line.keys() >= {"instance_id", MODEL_KEY}}
    return names


def _combined(runs: Sequence[RunRecord]) -> RunRecord:
    """The first of several records, with what the others add to it."""
    first = runs[0]
    combined = replace(
        first,
        shard=ShardRecord(),
        earlier_times=(),
        tools={name: version for run in runs for name, version in run.tools.items()},
        sandbox=first.sandbox.with_tiers(tier for run in runs for tier in run.sandbox.tiers),
    )
    if first.samples_file:
        samples = sum(run.samples_file.samples or 0 for run in runs)
        return replace(combined, samples_file=replace(first.samples_file, samples=samples))
    return replace(combined, model=reduce(ModelRecord.with_findings, (run.model for run in runs)))


def _run_settings(shards: Sequence[_ShardResult], problems: ProblemSet, listener: Listener) -> RunRecord:
    """The ``run`` section of the merged result."""
    parts = [shard.result.run_record for shard in shards]
    run = merged_provenance(_combined(parts), parts)
    if any(part.model.engine_version != run.model.engine_version for part in parts):
        listener(Note("note: the engine's version differs between the parts; the result names that of the first"))

    if clusters := [part.cluster for part in parts if part.cluster]:
        machines = _summed(cluster.machines for cluster in clusters)
        commands = _summed(cluster.commands for cluster in clusters)
        run = replace(run, cluster=replace(clusters[0], machines=machines, commands=commands))
    return replace(run, problems=ProblemsRecord.of({**run.problems.to_json(), **problems.summary()}))


def _summed(counts: Iterable[dict[str, int]]) -> dict[str, int]:
    return dict(sorted(sum(map(Counter, counts), Counter[str]()).items()))
