"""Merges the results of all shards into the result that a single run would have given. Nothing is judged again."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from dataclasses import astuple, dataclass
from itertools import groupby, pairwise
from operator import itemgetter
from pathlib import Path
from typing import Any

from halo_forge._util.files import stem
from halo_forge.errors import ProblemFileError, ResultFileError, quote_path
from halo_forge.metrics import Metric
from halo_forge.problems import load_problems
from halo_forge.problems.base import ProblemSet
from halo_forge.results import load_results
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.results.tries import tries_of
from halo_forge.runs.identity import DEVICES, distinct, load_time, run_differences, tiers_of, with_tiers
from halo_forge.runs.judging import as_judged, measured_sessions
from halo_forge.runs.outputs import checked_page, refuse_inputs, result_file, safe_name
from halo_forge.runs.pipeline import with_unjudgeable
from halo_forge.runs.publish import deliver, write_page
from halo_forge.runs.tries import add_tries
from halo_forge.store import RunFiles, RunStore, Scope
from halo_forge.store.identity import EARLIER_TIMES, differences, different_run, read_identity, summarized
from halo_forge.store.lines import decode_line, read_lines, read_samples_file
from halo_forge.types import JSONObject
from halo_forge.types.events import Listener, Note

_RESUME_ADVICE = "run the command of that shard again, and merge again"


@dataclass(frozen=True, slots=True)
class _ShardResult:
    """The result of one shard.

    Attributes:
        identity: the identity of its run, which may have more samples than the result.
        path: its file, quoted for messages.
        ids: the problems that the result covers.
    """

    result: Result
    path: str
    files: RunFiles
    identity: JSONObject
    ids: tuple[str, ...]
    number: int
    count: int

    @classmethod
    def of(cls, result: Result) -> _ShardResult:
        path = quote_path(result.path)
        match result.setting("shard"):
            case {"number": int(number), "count": int(count), "hash": str(), "prompts": str()}:
                pass
            case _:
                raise ResultFileError(
                    f"{path} is not a shard of a run; merge joins results that were made with --shard I/N"
                )
        files = RunFiles.of(Path(result.path))
        identity = read_identity(files)
        needed = (files.run, files.samples, files.problems)
        if identity is None or not all(file.exists() for file in needed):
            lacking = next((file for file in needed if not file.exists()), files.run)
            raise ResultFileError(f"{path} lacks {lacking.name}; copy all files of the run")
        for nth, later in result.later_tries.items():
            if later.samples and not files.of_try(result.feedback, nth).samples.exists():
                raise ResultFileError(f"{path} lacks its later tries in {files.tries.name}; copy all files of the run")
        if result.all_missing:
            raise ResultFileError(f"{path} is not complete: {result.all_missing} samples are missing; {_RESUME_ADVICE}")
        ids = tuple(decode_line(line)["id"] for line in read_lines(files.problems))
        return cls(result, path, files, identity, ids, number, count)

    @property
    def wanted(self) -> int:
        """How many samples the result covers."""
        return self.result.samples.total + self.result.unscored

    def add_to(self, store: RunStore) -> None:
        """Copy this shard's judged samples into the merged run `store`, with their times if these are known."""
        is_timed = self.result.timing.verification_time is not None and EARLIER_TIMES not in self.identity
        scope = Scope(frozenset(self.ids), self.result.setting("samples"))
        has_hardware = self.result.hardware is not None and self.files.hardware.exists()
        hardware = [decode_line(line) for line in read_lines(self.files.hardware)] if has_hardware else []
        store.add_run(scope.of(read_samples_file(self.files.samples), timed=is_timed), hardware)
        for number, tries in groupby(tries_of(self.result, self.files), itemgetter(0)):
            if number > 1:
                store.add_try(self.result.feedback, number, (judged for _, judged in tries))


def merge(
    results: Sequence[str], listener: Listener, *, prompts: str | None, output: str | None, html: str | None
) -> Result:
    """Join the results, and write the merged one.

    Args:
        prompts: where the problems are now; ``None`` for where the shards had them.
    """
    refuse_inputs(output, (prompts,))
    parts = sorted(map(_ShardResult.of, _load(results, listener)), key=lambda part: part.number)
    _check_complete(parts)
    problems = _problems(parts, prompts, listener)
    identity = _identity(parts, problems)
    run = _run_settings(parts, problems, listener)
    subject = parts[0].result.model or "run"
    name = safe_name(stem(subject) if "samples_file" in identity else subject, problems.name)
    merged = result_file(output, f"{name}-merged")
    files = RunFiles.of(merged)
    if merged.resolve() in {part.files.result.resolve() for part in parts}:
        raise ResultFileError(f"{merged} is one of the parts; choose another --output")
    stored = read_identity(files)
    if stored is not None and (changes := run_differences(stored, identity)):
        raise different_run(files, changes)
    page = checked_page(html, files.all(), merged.stem)
    cost = parts[0].result.cost
    prices = None if cost is None else cost.prices
    with RunStore.open(merged, identity, fresh=True) as store:  # an earlier merge may be of other verdicts
        for part in parts:
            part.add_to(store)
        judged = store.read_judged()
        if "samples" in run:
            judged = with_unjudgeable(judged, problems.problems, run["samples"])
        result = summarize(
            problems,
            judged,
            run["k"],
            run,
            sum(part.wanted for part in parts),
            metrics=[Metric.parse(name) for name in parts[0].result.metrics],
            prices=prices,
            measured=measured_sessions(store),
            load_s=load_time(*(part.identity for part in parts)),
        )
        result = deliver(add_tries(result, problems, store, prices), problems, store, listener, advice=_RESUME_ADVICE)
    if page is not None:
        write_page(page, merged, listener)
    return result


def _load(paths: Sequence[str], listener: Listener) -> list[Result]:
    """Load the results at `paths`. Results in a folder that are not shards, such as a merged one, are skipped."""
    named = {os.path.realpath(path) for path in paths}
    loaded = load_results(paths)
    for line in loaded.notes:
        listener(Note(f"note: {line}"))
    results = loaded.results
    others = [
        result for result in results if result.setting("shard") is None and os.path.realpath(result.path) not in named
    ]
    for other in others:
        listener(Note(f"note: {quote_path(other.path)} is not a shard of a run; skipped"))
    return [result for result in results if result not in others]


def _check_complete(parts: Sequence[_ShardResult]) -> None:
    if not parts:
        raise ResultFileError("there is no result of a run with --shard I/N")
    count = parts[0].count
    if other := next((part for part in parts if part.count != count), None):
        raise ResultFileError(f"{other.path} is one of {other.count} parts, and {parts[0].path} one of {count}")
    for previous, part in pairwise(parts):
        if previous.number == part.number:
            both = f"{previous.path} and {part.path} are both part {part.number} of {count}"
            raise ResultFileError(f"{both}; name one of them")
    if missing := sorted(set(range(1, count + 1)) - {part.number for part in parts}):
        listed = ", ".join(map(str, missing[:10])) + (", …" if len(missing) > 10 else "")
        raise ResultFileError(f"of {count} parts, these are missing: {listed}; name the results of all")


def _problems(parts: Sequence[_ShardResult], prompts: str | None, listener: Listener) -> ProblemSet:
    """The problems of all shards in the order of the whole set, loaded from `prompts` or the first shard's source."""
    shard = parts[0].result.setting("shard")
    for part in parts:
        if part.result.setting("shard", "hash") != shard["hash"]:
            both = f"{part.path} and {parts[0].path}"
            raise ResultFileError(f"{both} are parts of different problems, or of different choices of them")
    source = os.path.expanduser(shard["prompts"]) if prompts is None else prompts
    advice = "name the set that was judged with --prompts"
    try:
        ids = [name for part in parts for name in part.ids]
        problems = load_problems(source, shuffle=shard.get("shuffle"), only=ids)
    except ProblemFileError as error:
        raise ResultFileError(f"the problems of these results cannot be read ({error}); {advice}") from error
    if problems.hash != shard["hash"]:
        raise ResultFileError(f"the problems of {quote_path(source)} have changed since they were judged; {advice}")
    return as_judged(problems, parts[0].identity["verifier"], listener)


def _identity(parts: Sequence[_ShardResult], problems: ProblemSet) -> JSONObject:
    """The identity of the run that would have judged all problems.

    Raises:
        ResultFileError: the parts have different settings.
    """
    first = parts[0]
    merged = first.identity
    for part in parts[1:]:
        changes = differences(_summary_settings(first), _summary_settings(part))
        changes += run_differences(merged, part.identity)
        if changes:
            raise ResultFileError(f"{part.path} does not belong to {first.path}: {summarized(changes)}")
        merged = {**merged, "sandbox": with_tiers(merged["sandbox"], tiers_of(part.identity["sandbox"]))}
        merged = {**merged, "tools": {**merged["tools"], **part.identity["tools"]}}
    described = {"name": merged["problems"]["name"]}
    for kind in ("hashes", "prompts"):
        by_id = {name: digest for part in parts for name, digest in part.identity["problems"][kind].items()}
        described[kind] = {problem.id: by_id[problem.id] for problem in problems.problems}
    merged = {**merged, "problems": described}
    if merged.get("samples_file"):
        samples = sum(part.wanted for part in parts)
        merged["samples_file"] = {**merged["samples_file"], "samples": samples, "problems": problems.hash}
    return merged


def _summary_settings(part: _ShardResult) -> dict[str, Any]:
    """The settings that affect the numbers of a result, apart from its samples and verdicts."""
    cost = part.result.cost
    return {
        "samples": part.result.setting("samples"),
        "samples_file": part.result.setting("samples_file", "sha256"),
        "tries": part.result.max_tries,
        "feedback": part.result.feedback,
        "k": part.result.setting("k"),
        "metrics": list(part.result.metrics),
        "prices": None if cost is None else list(astuple(cost.prices)),
    }


def _run_settings(parts: Sequence[_ShardResult], problems: ProblemSet, listener: Listener) -> JSONObject:
    """The section ``run`` of the merged result."""
    run = {name: value for name, value in parts[0].result.run.items() if name != "shard"}
    if any(part.result.setting("model", "engine_version") != run["model"].get("engine_version") for part in parts):
        listener(Note("note: the engine's version differs between the parts; the result names that of the first"))
    if devices := [device for part in parts for device in part.result.setting("model", DEVICES) or ()]:
        run["model"] = {**run["model"], DEVICES: distinct(devices)}
    run["problems"] = {**run["problems"], **problems.summary()}
    run["tools"] = {name: version for part in parts for name, version in part.result.run["tools"].items()}
    tiers = [tier for part in parts for tier in tiers_of(part.result.run["sandbox"])]
    run["sandbox"] = with_tiers(run["sandbox"], tiers)
    if "samples_file" in run:
        run["samples_file"] = {**run["samples_file"], "samples": sum(part.wanted for part in parts)}
    clusters = [cluster for part in parts if (cluster := part.result.setting("cluster")) is not None]
    if clusters:
        judged: Counter[str] = Counter()
        for cluster in clusters:
            judged.update(cluster["machines"])
        run["cluster"] = {**clusters[0], "machines": dict(sorted(judged.items()))}
        if commands := sum((Counter(cluster.get("commands", {})) for cluster in clusters), Counter[str]()):
            run["cluster"]["commands"] = dict(sorted(commands.items()))
    return run
