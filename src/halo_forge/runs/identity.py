"""Defines a run's identity: the settings that it stores, and that `halo_forge.runs.reuse` compares.

A run stores everything that can change a generated text (model, engine, sampling, each problem) or a verdict (verifier,
limits, flags, sandbox, tool versions). It stays the same run when samples, problems or tries are added, or when the
file of samples gets longer. The engine's version may change too: the run then lists all versions, because its numbers
depend on all of them. Limitation: a verdict can depend on more than the compiler's version, such as on a library.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, fields, replace
from typing import Any

from halo_forge.models.messages import as_object
from halo_forge.problems.base import ProblemSet
from halo_forge.results.revisions import prompt_revision_of
from halo_forge.runs.digests import verdict_digest
from halo_forge.store import RunStore
from halo_forge.types import JSONObject, Problem
from halo_forge.types.events import Listener, Note
from halo_forge.verifiers.config import read_record

FORMAT = 6  # increase it when a reader of problems is fixed, see `halo_forge.runs.earlier_versions`
VERSION_SEPARATOR = ", then "  # joins the engine versions of a run's sessions
OMITTED = "omitted_settings"  # the key for the sampling settings that a server refused
WEIGHTS_WARNING = "weights_warning"  # the key for the warning that a server's model may have changed
LACKS_TEMPLATE = "lacks_template"  # the key for a server that refused chat prompts, and got completion prompts instead
REMOTE = "remote"  # the key for a run to which a server on another machine has contributed
DEVICES, LOAD_TIME, DETERMINISTIC = "devices", "load_time", "deterministic"
# The model's keys that cover all sessions.
ACCUMULATED_KEYS = ("engine_version", OMITTED, DEVICES, DETERMINISTIC, REMOTE)
_MAY_CHANGE = ("samples", "problems", "shard", "tries", "feedback")  # a resumed run may have other values for these
FINGERPRINT = "fingerprint"  # the key for a server's weights in the stored description of the model

Hashes = dict[str, dict[str, str]]
"""For each kind of hash, its value by problem id. The kinds are those of `problem_hashes`, and two digests."""
ASKED, JUDGED = "asked", "judged"  # see `halo_forge.runs.digests`


@dataclass(frozen=True, slots=True)
class ModelIdentity:
    """A stored model; see `halo_forge.models.base.ModelInfo`. What a run has not recorded is ``None``."""

    name: str | None = None
    engine: str | None = None
    engine_version: str | None = None
    runs_as: list[str] | None = None
    sha256: str | None = None
    config_sha256: str | None = None
    prompt_style: str | None = None
    thinking: bool | None = None
    fingerprint: JSONObject | None = None


@dataclass(frozen=True, slots=True)
class RunIdentity:
    """What decides a run's texts and verdicts, read from the settings of any release.

    Attributes:
        model: ``None`` for a file of samples.
        judge: the verifier and its options.
        tools, packages: their versions by name.
    """

    model: ModelIdentity | None
    sampling: Mapping[str, Any]
    prompt_revision: int | None
    protocol: JSONObject | None
    judge: JSONObject
    sandbox_tier: str | None
    tools: Mapping[str, str]
    packages: Mapping[str, str]
    problems: Hashes

    @classmethod
    def of(cls, settings: JSONObject) -> RunIdentity:
        model = None
        if isinstance(stored := settings.get("model"), dict):
            model = ModelIdentity(**{f.name: stored[f.name] for f in fields(ModelIdentity) if f.name in stored})
        return cls(
            model=model,
            sampling=as_object(settings.get("sampling")),
            prompt_revision=prompt_revision_of(settings),
            protocol=settings.get("protocol"),
            judge=read_record(settings),
            sandbox_tier=as_object(settings.get("sandbox")).get("tier"),
            tools=as_object(settings.get("tools")),
            packages=as_object(settings.get("packages")),
            problems=stored_hashes(settings),
        )


def stored_settings(settings: JSONObject, problems: ProblemSet, asked: Mapping[str, str] | None = None) -> JSONObject:
    """The settings that a run stores, made from those that its result shows, and the digests of a model's prompts."""
    hashes = problem_hashes(problems)
    if asked is not None:
        hashes[ASKED] = dict(asked)
    hashes[JUDGED] = {problem.id: verdict_digest(problem) for problem in problems.problems}

    rest = {name: value for name, value in settings.items() if name not in _MAY_CHANGE}
    return {"format": FORMAT, **rest, "problems": {"name": problems.name, **hashes}}


def problem_hashes(problems: ProblemSet) -> Hashes:
    """`Problem.hash`, `prompt_hash`, and whether the prompt counts as code. Earlier releases stored only these."""
    return {
        "hashes": {problem.id: problem.hash for problem in problems.problems},
        "prompts": {problem.id: prompt_hash(problem) for problem in problems.problems},
        "forms": {problem.id: "code" if problem.prompt_starts_program else "prose" for problem in problems.problems},
    }


def stored_hashes(identity: JSONObject) -> Hashes:
    """The `problem_hashes` in the identity of a stored run, and the digests if it has any."""
    problems = as_object(identity.get("problems"))
    kinds = ("hashes", "prompts", "forms", *(kind for kind in (ASKED, JUDGED) if kind in problems))
    return {kind: dict(as_object(problems.get(kind))) for kind in kinds}


def prompt_hash(problem: Problem) -> str:
    """The hash of a problem's id, prompt, language and sampling settings, as its file has them."""
    prompt_only = Problem(problem.id, problem.prompt, problem.language, prompt_is_code=problem.prompt_is_code)
    return replace(prompt_only, suffix=problem.suffix, stop=problem.stop, sampling=problem.sampling).hash


def add_engine_version(store: RunStore, version: str, listener: Listener) -> None:
    """Add `version` to the engine versions that the run lists, if it is new. Each of them generated some samples."""
    model = store.identity["model"]
    known = str(model["engine_version"])
    if version not in known.split(VERSION_SEPARATOR):
        versions = f"{known}{VERSION_SEPARATOR}{version}"
        listener(Note(f"note: the engine's version has changed, and the result lists each: {versions}"))
        store.update_identity({**store.identity, "model": {**model, "engine_version": versions}})


def combined_model(*models: JSONObject) -> JSONObject:
    """The first description of a model, with the devices, refused settings, times, warning and determinism of all."""
    combined = dict(models[0])
    for key in (OMITTED, DEVICES):
        if values := [value for model in models for value in model.get(key, ())]:
            combined[key] = [value for number, value in enumerate(values) if value not in values[:number]]
    if seconds := sum(model.get(LOAD_TIME, 0.0) for model in models):
        combined[LOAD_TIME] = seconds
    if warnings := [model[WEIGHTS_WARNING] for model in models if model.get(WEIGHTS_WARNING)]:
        combined[WEIGHTS_WARNING] = warnings[-1]
    if any(model.get(DETERMINISTIC) is False for model in models):
        combined[DETERMINISTIC] = False
    for key in (LACKS_TEMPLATE, REMOTE):
        if any(model.get(key) for model in models):
            combined[key] = True
    return combined


def add_to_model(store: RunStore, facts: JSONObject) -> None:
    """Record what a session has found out about the model, if it is new. `combined_model` says which facts count."""
    model = combined_model(store.identity["model"], facts)
    if model != store.identity["model"]:
        store.update_identity({**store.identity, "model": model})


def load_time(identity: JSONObject) -> float | None:
    """The seconds that all sessions of a run took to load its model; ``None`` if none recorded a load."""
    return as_object(identity.get("model")).get(LOAD_TIME)


def tiers_of(sandbox: JSONObject) -> list[str]:
    """The kinds of sandbox ("tiers") that the sessions of a run have used, read from its ``sandbox`` setting."""
    return [sandbox["tier"], *sandbox.get("also", ())]


def with_tiers(sandbox: JSONObject, tiers: Iterable[str]) -> JSONObject:
    """A run's ``sandbox`` setting, with each of `tiers` other than its main tier listed under ``also``."""
    others = sorted({*tiers_of(sandbox), *tiers} - {sandbox["tier"]})
    return {**sandbox, **({"also": others} if others else {})}


def add_sandbox(store: RunStore, tier: str, listener: Listener) -> None:
    """Record that the sandbox `tier` is about to judge samples of the run."""
    stored = store.identity["sandbox"]
    if tier not in tiers_of(stored):
        listener(Note(f"note: the run has used the {stored['tier']} sandbox, and resumes in the {tier} one"))
        store.update_identity({**store.identity, "sandbox": with_tiers(stored, [tier])})
