"""Defines a run's identity: the settings that it stores, and that `halo_forge.runs.resuming.reuse` compares.

A run stores everything that can change a generated text (model, engine, sampling, each problem) or a verdict (verifier,
limits, flags, sandbox, tool versions). It stays the same run when samples, problems or tries are added, or when the
file of samples gets longer. The engine's version may change too: the run then lists all versions, because its numbers
depend on all of them. Limitation: a verdict can depend on more than the compiler's version, such as on a library.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.problems.base import ProblemSet
from halo_forge.runs.resuming.digests import verdict_digest
from halo_forge.store import RunStore
from halo_forge.store.record import FORMAT, VERSION_SEPARATOR, ModelRecord, ProblemsRecord, RunRecord, ShardRecord
from halo_forge.types import Caveat, Problem
from halo_forge.types.events import Listener, Note


def stored_settings(settings: RunRecord, problems: ProblemSet, asked: Mapping[str, str] | None = None) -> RunRecord:
    """The settings that a run stores, made from those that its result shows, and the digests of a model's prompts."""
    judged = {problem.id: verdict_digest(problem) for problem in problems.problems}
    hashes = replace(problem_hashes(problems), asked=dict(asked or {}), judged=judged)

    # A resumed run may have other values for these.
    lasting = replace(settings, samples=None, tries=None, feedback=None, shard=ShardRecord(), problems=ProblemsRecord())
    return RunRecord.of({"format": FORMAT, **lasting.to_json(), "problems": hashes.to_json()})


def problem_hashes(problems: ProblemSet) -> ProblemsRecord:
    """`Problem.hash`, `prompt_hash`, whether the prompt counts as code, and the hashes before the user's edits."""
    hashes = {problem.id: problem.hash for problem in problems.problems}
    prompts = {problem.id: prompt_hash(problem) for problem in problems.problems}
    forms = {problem.id: "code" if problem.prompt_starts_program else "prose" for problem in problems.problems}
    record = ProblemsRecord.of({"name": problems.name, "hashes": hashes, "prompts": prompts, "forms": forms})
    return replace(record, unedited={name: problems.unedited[name] for name in problems.edits if name in hashes})


def prompt_hash(problem: Problem) -> str:
    """The hash of a problem's id, prompt, language and sampling settings, as its file has them."""
    prompt_only = Problem(problem.id, problem.prompt, problem.language, prompt_is_code=problem.prompt_is_code)
    return replace(prompt_only, suffix=problem.suffix, stop=problem.stop, sampling=problem.sampling).hash


def add_engine_version(store: RunStore, version: str, listener: Listener) -> None:
    """Add `version` to the engine versions that the run lists, if it is new. Each of them generated some samples."""
    model = store.record.model
    known = str(model.engine_version)
    if version not in known.split(VERSION_SEPARATOR):
        versions = f"{known}{VERSION_SEPARATOR}{version}"
        listener(Note(f"note: the engine's version has changed, and the result lists each: {versions}"))
        set_model(store, replace(model, engine_version=versions))


def add_to_model(store: RunStore, findings: ModelRecord) -> None:
    """Record what a session has found out about the model."""
    set_model(store, store.record.model.with_findings(findings))


def recorded_caveats(model: ModelRecord) -> Iterator[Caveat]:
    """The caveats about a run's stored samples, which every later result of it keeps."""
    if model.weights_warning:
        yield Caveat("weights_changed", model.weights_warning)
    if revisions := " and ".join(map(str, model.mixed_prompts)):
        what = f"the parts have revisions {revisions} of the agent program's set-up"
        yield Caveat("mixed_prompts", what, say("for one set-up, repeat the earlier parts with [[--fresh]]"))


def set_model(store: RunStore, model: ModelRecord) -> None:
    store.update_record(replace(store.record, model=model))


def add_sandbox(store: RunStore, tier: str, listener: Listener) -> None:
    """Record that the sandbox `tier` is about to judge samples of the run."""
    stored = store.record.sandbox
    if tier not in stored.tiers:
        listener(Note(f"note: the run has used the {stored.tier} sandbox, and resumes in the {tier} one"))
        store.update_record(replace(store.record, sandbox=stored.with_tiers([tier])))
