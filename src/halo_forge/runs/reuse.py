"""Decides whether stored work may be reused: by a resumed run, a merge, a decision, a suite or a training.

A text may be reused if the same model was asked the same, and a verdict if the same judge had the same problem. Most
functions return what has changed, in words for the user, so an empty list means yes. Nothing here reads a run's files.

Runs up to version 1.2 have no digests (`halo_forge.runs.digests`). Their problems are compared by the hashes that they
have, which lack the names that the tests add to a prompt, an agent's files, and the reference.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from pathlib import Path

from halo_forge.errors import pluralise
from halo_forge.models.base import GGUF_ENGINES
from halo_forge.models.directories import Checkpoint, has_whole_weights
from halo_forge.models.remote.fingerprint import Match, compare_fingerprints
from halo_forge.runs.digests import verdict_digest
from halo_forge.runs.earlier_versions import settings_in_version
from halo_forge.runs.identity import ASKED, JUDGED, Hashes, RunIdentity, prompt_hash
from halo_forge.sandbox.base import comparable_tier
from halo_forge.store.identity import differences
from halo_forge.types import JSONObject, Problem
from halo_forge.types.events import Note
from halo_forge.verifiers.config import CSHARP_COMPILERS
from halo_forge.version import FIRST_PROMPT_REVISION

_MAX_PACKAGES_SHOWN = 3


def run_differences(first: JSONObject, other: JSONObject) -> list[str]:
    """How two runs differ in what decides texts and verdicts, apart from their problems."""
    a, b = RunIdentity.of(first), RunIdentity.of(other)
    return [*(_generation_differences(a, b) or style_differences(a, b)), *judging_differences(a, b)]


def text_changes(stored: RunIdentity, requested: RunIdentity) -> list[str]:
    """Why the stored texts do not answer what is requested."""
    settings = _generation_differences(stored, requested)
    kinds = ["prompts"]
    if requested.prompt_revision not in (None, FIRST_PROMPT_REVISION) and requested.protocol is None:
        kinds.append("forms")  # see `SamplingSettings.treats_prompt_as_code`
    if own := _problem_changes("prompt or sampling", stored, requested, kinds):
        return own + settings
    # A digest cannot say what has changed, so it comes last.
    return settings or _problem_changes(
        "the tested names or the files given to the model, in the prompt", stored, requested, [ASKED]
    )


def verdict_changes(stored: RunIdentity, requested: RunIdentity) -> list[str]:
    """Why the stored texts might get other verdicts now."""
    tests = _problem_changes("tests", stored, requested, ["hashes", "forms"])
    problems = tests or _problem_changes("reference or test settings", stored, requested, [JUDGED])
    return judging_differences(stored, requested) + problems


def changed_problems(stored: Hashes, requested: Hashes, kinds: Iterable[str]) -> list[str]:
    """The ids of the requested problems that differ in one of these `kinds` of hash, as far as both sides have it."""
    pairs = [(stored.get(kind, {}), requested.get(kind, {})) for kind in kinds]

    def has_changed(name: str) -> bool:
        return any(name in there and name in now and there[name] != now[name] for there, now in pairs)

    return list(filter(has_changed, requested["hashes"]))


def is_judged_alike(problem: Problem, stored: Hashes) -> bool:
    """Whether a run's verdicts for a problem, if it has any, are those of `problem` as it is now."""
    if (digest := stored.get(JUDGED, {}).get(problem.id)) is not None:
        return digest == verdict_digest(problem)
    return stored["hashes"].get(problem.id) in (None, problem.hash)


def is_asked_alike(problem: Problem, asked: str | None, stored: Hashes, had_tests: Container[object]) -> bool:
    """Whether a run's samples of `problem`, if it has any, certainly answer the prompt whose digest is `asked`."""
    if (digest := stored.get(ASKED, {}).get(problem.id)) is not None:
        return digest == asked

    involves_tests = problem.tests is not None or problem.id in had_tests
    if problem.is_tree or (involves_tests and not problem.prompt_starts_program):
        return stored["hashes"].get(problem.id) in (None, problem.hash)
    return not _is_reworded(problem, stored)


def reworded_problems(problems: Iterable[Problem], stored: Hashes) -> list[str]:
    """The ids of the problems whose own prompt is known to differ from the one that a run had."""
    if ASKED not in stored:  # earlier releases read some files in another way
        return []
    return [problem.id for problem in problems if _is_reworded(problem, stored)]


def _is_reworded(problem: Problem, stored: Hashes) -> bool:
    return stored["prompts"].get(problem.id) not in (None, prompt_hash(problem))


def style_differences(stored: RunIdentity, requested: RunIdentity) -> list[str]:
    """The differences in the chosen prompts, which depend on how a server was started. Unknown ones are left out."""
    if stored.model is None or requested.model is None:
        return []
    there, now = ({"prompt_style": m.prompt_style, "thinking": m.thinking} for m in (stored.model, requested.model))
    known = [key for key in there if None not in (there[key], now[key])]
    return differences({"model": {key: there[key] for key in known}}, {"model": {key: now[key] for key in known}})


def judging_differences(stored: RunIdentity, requested: RunIdentity) -> list[str]:
    """The differences in the settings that decide verdicts, which include the packages of Python's environment.

    Only tools that both sides list are compared, because a tool that one side lacks judged none of that side's
    programs. The exception is a compiler that has replaced another one.
    """
    compared = stored.tools.keys() & requested.tools.keys()
    if stored.tools.keys() & CSHARP_COMPILERS and requested.tools.keys() & CSHARP_COMPILERS:
        compared |= CSHARP_COMPILERS

    def record(run: RunIdentity) -> JSONObject:
        tools = {name: version for name, version in run.tools.items() if name in compared}
        return {**run.judge, "sandbox": {"tier": comparable_tier(run.sandbox_tier)}, "tools": tools}

    packages = differences(stored.packages, requested.packages)
    if len(packages) > _MAX_PACKAGES_SHOWN:
        packages = [f"{len(packages)} packages of Python, such as {packages[0]}"]
    return [*differences(record(stored), record(requested)), *packages]


def check_weights(
    stored: JSONObject, fingerprint: JSONObject, *, other_address: str | None = None
) -> tuple[tuple[str, ...], Note | None]:
    """Check that a server still has the weights of a stored run, given its current `fingerprint`.

    If the stored samples came from `other_address`, nothing less than an equal fingerprint will do.
    Returns the difference that forbids resuming, if any, and a note for the user if the check is not conclusive.
    """
    if not stored:
        return (), None
    model = RunIdentity.of(stored).model
    before = None if model is None else model.fingerprint
    comparison = compare_fingerprints(before or {}, fingerprint)
    if comparison.match is Match.SAME:
        return (), None
    if comparison.match is Match.OTHER:
        return (f"the server has other weights now: {comparison.observed}",), None
    if other_address is not None:
        return (f"its samples are of {other_address}, which is not known to have the same weights",), None

    advice = "if the model has changed, add --fresh"
    if comparison.match is Match.UNSURE:
        causes = "another checkpoint or adapter does that, but so do other hardware, builds and options of the server"
        warning = f"WARNING: the server's model may have changed: {comparison.observed}; {causes}; {advice}"
        return (), Note(warning, alarming=True)
    why = "an earlier version stored the run" if before is None and fingerprint else "the server does not show that"
    return (), Note(f"note: whether the server still has the same weights was not checked, because {why}; {advice}")


def content_of(base: Path) -> Mapping[str, str] | None:
    """What identifies the model that a training starts from, wherever it is; ``None`` if it is not there."""
    if not has_whole_weights(base):
        return None
    return {"weights": Checkpoint(base).sha256()[:16], "configuration": Checkpoint(base).config_sha256()[:16]}


def _problem_changes(what: str, stored: RunIdentity, requested: RunIdentity, kinds: Iterable[str]) -> list[str]:
    changed = changed_problems(stored.problems, requested.problems, kinds)
    return [f"{what} of {pluralise(len(changed), 'problem')}, such as '{changed[0]}'"] if changed else []


def _generation_differences(*runs: RunIdentity) -> list[str]:
    are_stated = all(run.model is not None and run.model.runs_as is not None for run in runs)
    return differences(*(_generation_settings(run, are_stated) for run in runs))


def _generation_settings(run: RunIdentity, states_engine_settings: bool) -> JSONObject:
    """The settings that decide the generated texts, without those that only describe them."""
    sampling = {**run.sampling, "prompt_revision": run.prompt_revision} if run.sampling else {}
    if isinstance(shots := sampling.get("few_shot"), dict):  # the set of examples may be renamed
        sampling["few_shot"] = {name: value for name, value in shots.items() if name != "name"}
    settings: JSONObject = {"model": None, "sampling": sampling, "protocol": run.protocol}

    if (model := run.model) is not None:
        weights = {"sha256": model.sha256, "config_sha256": model.config_sha256}
        settings["model"] = {
            "engine": GGUF_ENGINES[0] if model.engine in GGUF_ENGINES else model.engine,  # `auto` may switch them
            **(weights if model.sha256 else {"name": model.name}),
            "runs as": model.runs_as if states_engine_settings else settings_in_version(model.engine_version),
        }
    return settings
