"""Defines a run's identity: the settings that `halo_forge.runs.resume` compares before it resumes a stored run.

A run stores everything that can change a generated text (model, engine, sampling, each problem) or a verdict (verifier,
limits, flags, sandbox, tool versions). It stays the same run when samples, problems or tries are added, or when the
file of samples gets longer. The engine's version may change too: the run then lists all versions, because its numbers
depend on all of them. Limitation: a verdict can depend on more than the compiler's version, such as on a library.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from itertools import takewhile

from halo_forge.models.base import GGUF_ENGINES
from halo_forge.models.messages import as_object
from halo_forge.problems.base import ProblemSet
from halo_forge.results.revisions import prompt_revision_of
from halo_forge.sandbox.base import comparable_tier
from halo_forge.store import RunStore
from halo_forge.store.identity import differences
from halo_forge.types import JSONObject, Problem
from halo_forge.types.events import Listener, Note
from halo_forge.verifiers.config import CSHARP_COMPILERS, read_record

FORMAT = 6  # increase it when a reader of problems is fixed, see `halo_forge.runs.earlier_versions`
_VERSION = re.compile(r"(?!config\.ini )(\S+ )?v?\d\S*")  # such as "4.57" or "torch 2.8", but no hash
# Earlier versions recorded Ollama as "unknown" if its model came from another registry, so both labels are ignored.
_IGNORED_SERVER_LABELS = ("server: Ollama", "server: unknown")
_VERSION_SEPARATOR = ", then "  # joins the engine versions of a run's sessions
OMITTED = "omitted_settings"  # the key for the sampling settings that a server refused
WEIGHTS_WARNING = "weights_warning"  # the key for the warning that a server's model may have changed
LACKS_TEMPLATE = "lacks_template"  # the key for a server that refused chat prompts, and got completion prompts instead
REMOTE = "remote"  # the key for a run to which a server on another machine has contributed
DEVICES, LOAD_TIME, DETERMINISTIC = "devices", "load_time", "deterministic"
# The model's keys that cover all sessions.
ACCUMULATED_KEYS = ("engine_version", OMITTED, DEVICES, DETERMINISTIC, REMOTE)
_MAY_CHANGE = ("samples", "problems", "shard", "tries", "feedback")  # a resumed run may have other values for these
_MAX_PACKAGES_SHOWN = 3
Hashes = dict[str, dict[str, str]]  # see `problem_hashes`


def stored_settings(settings: JSONObject, problems: ProblemSet) -> JSONObject:
    """The settings that a run stores, made from the `settings` that its result shows."""
    rest = {name: value for name, value in settings.items() if name not in _MAY_CHANGE}
    return {"format": FORMAT, **rest, "problems": {"name": problems.name, **problem_hashes(problems)}}


def problem_hashes(problems: ProblemSet) -> Hashes:
    """Three values per problem id: "hashes" covers everything that affects verdicts, and "prompts" only generation.

    "forms" says whether the prompt counts as code. The hashes must not change, and omit `Problem.prompt_seems_code`.
    """
    return {
        "hashes": {problem.id: problem.hash for problem in problems.problems},
        "prompts": {problem.id: prompt_hash(problem) for problem in problems.problems},
        "forms": {problem.id: "code" if problem.prompt_starts_program else "prose" for problem in problems.problems},
    }


def stored_hashes(identity: JSONObject) -> Hashes:
    """The `problem_hashes` in the identity of a stored run."""
    problems = as_object(identity.get("problems"))
    return {kind: dict(as_object(problems.get(kind))) for kind in ("hashes", "prompts", "forms")}


def prompt_hash(problem: Problem) -> str:
    """The hash of a problem's id, prompt, language and sampling settings, without `name_hint` or an agent's files."""
    prompt_only = Problem(problem.id, problem.prompt, problem.language, prompt_is_code=problem.prompt_is_code)
    return replace(prompt_only, suffix=problem.suffix, stop=problem.stop, sampling=problem.sampling).hash


def run_differences(first: JSONObject, other: JSONObject) -> list[str]:
    """How two stored runs differ in what decides texts and verdicts, apart from their problems."""
    texts = differences(generation_settings(first), generation_settings(other)) or prompt_differences(first, other)
    return [*texts, *judging_differences(first, other)]


def add_engine_version(store: RunStore, version: str, listener: Listener) -> None:
    """Add `version` to the engine versions that the run lists, if it is new. Each of them generated some samples."""
    model = store.identity["model"]
    known = str(model["engine_version"])
    if version not in known.split(_VERSION_SEPARATOR):
        versions = f"{known}{_VERSION_SEPARATOR}{version}"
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


def generation_settings(settings: JSONObject) -> JSONObject:
    """The settings that decide the generated texts, without those that only describe them."""
    model = settings.get("model")
    if isinstance(model, dict):
        keys = ("engine", "sha256", "config_sha256") if model.get("sha256") else ("engine", "name")
        # Versions may change within a run, but the rest must not: "cpu float32" in "4.57, torch 2.8, cpu float32".
        parts = str(model.get("engine_version")).split(_VERSION_SEPARATOR)[0].split(", ")
        software = list(takewhile(lambda part: "=" not in part, parts))
        runtime = [part for part in software if not _VERSION.fullmatch(part) and part not in _IGNORED_SERVER_LABELS]
        runtime += parts[len(software) :]  # the engine's options, whose values may look like versions
        model = {**{key: model.get(key) for key in keys}, "runs as": runtime}
        if model["engine"] in GGUF_ENGINES:  # treat the llama.cpp builds as one, since `auto` may switch them
            model["engine"] = GGUF_ENGINES[0]
    sampling = dict(as_object(settings.get("sampling")))
    if sampling:
        sampling["prompt_revision"] = prompt_revision_of(settings)
    if isinstance(shots := sampling.get("few_shot"), dict):  # the set of examples may be renamed
        sampling["few_shot"] = {name: value for name, value in shots.items() if name != "name"}
    return {"model": model, "sampling": sampling, "protocol": settings.get("protocol")}


def prompt_differences(stored: JSONObject, requested: JSONObject) -> list[str]:
    """The differences in the chosen prompts, which depend on how a server was started. Unknown ones are left out."""
    there, now = as_object(stored.get("model")), as_object(requested.get("model"))
    known = [key for key in ("prompt_style", "thinking") if None not in (there.get(key), now.get(key))]
    return differences({"model": {key: there[key] for key in known}}, {"model": {key: now[key] for key in known}})


def judging_differences(stored: JSONObject, requested: JSONObject) -> list[str]:
    """The differences in the settings that decide verdicts, which include the packages of Python's environment.

    Only tools that both sides list are compared, because a tool that one side lacks judged none of that side's
    programs. The exception is a compiler that has replaced another one.
    """
    stored_tools, requested_tools = (as_object(run.get("tools")).keys() for run in (stored, requested))
    compared = stored_tools & requested_tools
    if stored_tools & CSHARP_COMPILERS and requested_tools & CSHARP_COMPILERS:
        compared |= CSHARP_COMPILERS

    stored_record, requested_record = read_record(stored), read_record(requested)
    for record, run in ((stored_record, stored), (requested_record, requested)):
        record["sandbox"] = {"tier": comparable_tier(as_object(run.get("sandbox")).get("tier"))}
        record["tools"] = {name: version for name, version in as_object(run.get("tools")).items() if name in compared}
    packages = differences(as_object(stored.get("packages")), as_object(requested.get("packages")))
    if len(packages) > _MAX_PACKAGES_SHOWN:
        packages = [f"{len(packages)} packages of Python, such as {packages[0]}"]
    return [*differences(stored_record, requested_record), *packages]
