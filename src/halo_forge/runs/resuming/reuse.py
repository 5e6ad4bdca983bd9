"""Compares the record of stored work with what is requested, for `halo_forge.runs.resuming.staleness` and for merges.

Most functions return what has changed, in words for the user, so an empty list means that nothing has. Nothing here
reads a run's files.

Runs up to version 1.2 have no digests (`runs.resuming.digests`). Their problems are compared by the hashes that they
have, which lack the names that the tests add to a prompt, an agent's files, and the reference.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.models.base import GGUF_ENGINES
from halo_forge.models.remote.discovery.fingerprint import Match, compare_fingerprints
from halo_forge.models.remote.services import TIER_FIELD
from halo_forge.models.weights.directories import Checkpoint, has_whole_weights
from halo_forge.problems.ids import is_positional
from halo_forge.runs.resuming.digests import single_reading_digests, verdict_digest
from halo_forge.runs.resuming.identity import prompt_hash
from halo_forge.sandbox.base import comparable_tier
from halo_forge.store.identity import differences
from halo_forge.store.record import ProblemsRecord, RunRecord
from halo_forge.types import JSONObject, Problem
from halo_forge.verifiers.config import CSHARP_COMPILERS, read_record
from halo_forge.version import FIRST_PROMPT_REVISION

_MAX_PACKAGES_SHOWN = 3
_HashPair = tuple[Mapping[str, str], Mapping[str, str]]  # one kind of hash by problem id, as stored and as requested


def run_differences(a: RunRecord, b: RunRecord) -> list[str]:
    """How two runs differ in what decides texts and verdicts, apart from their problems."""
    return [*(_generation_differences(a, b) or style_differences(a, b)), *judging_differences(a, b)]


def reworded(stored: ProblemsRecord, requested: RunRecord) -> list[str]:
    """The ids of the requested problems for which the model would now be asked something else."""
    return _changed(*_own_prompts(stored, requested), (stored.asked, requested.problems.asked))


def text_changes(stored: RunRecord, requested: RunRecord, refused: Container[str]) -> list[str]:
    """Why the stored texts do not answer what is requested. `refused` are the `reworded` problems that count."""
    if stored.samples_file and requested.model:  # then every setting differs, and none is the cause
        return ["it has scored a file of samples"]
    if stored.model and requested.samples_file:
        return [f"it has the answers of the model {stored.model.name}"]

    settings = _generation_differences(stored, requested)
    if own := [name for name in _changed(*_own_prompts(stored.problems, requested)) if name in refused]:
        return [_of_problems("prompt or sampling", own), *settings]

    # A digest cannot say what has changed, so it comes last.
    others = [name for name in reworded(stored.problems, requested) if name in refused]
    what = "the tested names or the files given to the model, in the prompt"
    return settings or ([_of_problems(what, others)] if others else [])


def has_other_files(stored: RunRecord, requested: RunRecord) -> bool:
    """Whether the hashes of two runs' local models show other weights, or another configuration of them."""
    there, now = ((run.model.sha256, run.model.config_sha256) for run in (stored, requested))
    return bool(there[0] and now[0]) and there != now


def _own_prompts(stored: ProblemsRecord, requested: RunRecord) -> list[_HashPair]:
    pairs: list[_HashPair] = [(stored.prompts, requested.problems.prompts)]
    if requested.sampling.prompt_revision not in (None, FIRST_PROMPT_REVISION) and not requested.protocol:
        pairs.append((stored.forms, requested.problems.forms))  # see `SamplingSettings.treats_prompt_as_code`
    return pairs


def changed_problems(stored: ProblemsRecord, requested: ProblemsRecord) -> list[str]:
    """The ids of the requested problems that differ in any hash that both sides have."""
    return _changed(
        (stored.hashes, requested.hashes),
        (stored.prompts, requested.prompts),
        (stored.forms, requested.forms),
        (stored.asked, requested.asked),
        (stored.judged, requested.judged),
    )


def is_judged_alike(problem: Problem, stored: ProblemsRecord) -> bool:
    """Whether a run's verdicts for a problem, if it has any, are those of `problem` as it is now."""
    if (digest := stored.judged.get(problem.id)) is not None:
        return digest == verdict_digest(problem) or digest in single_reading_digests(problem)
    return stored.hashes.get(problem.id) in (None, problem.hash)


def is_asked_alike(problem: Problem, asked: str | None, stored: ProblemsRecord, had_tests: Container[object]) -> bool:
    """Whether a run's samples of `problem`, if it has any, certainly answer the prompt whose digest is `asked`."""
    if (digest := stored.asked.get(problem.id)) is not None:
        return digest == asked

    involves_tests = problem.tests is not None or problem.id in had_tests
    if problem.is_tree or (involves_tests and not problem.prompt_starts_program):
        return stored.hashes.get(problem.id) in (None, problem.hash)
    return not _is_reworded(problem, stored)


def reworded_problems(problems: Iterable[Problem], stored: ProblemsRecord) -> list[str]:
    """The ids of the problems whose own prompt is known to differ from the one that a run had."""
    if not stored.asked:  # earlier releases read some files in another way
        return []
    return [problem.id for problem in problems if _is_reworded(problem, stored)]


def _is_reworded(problem: Problem, stored: ProblemsRecord) -> bool:
    return stored.prompts.get(problem.id) not in (None, prompt_hash(problem))


def style_differences(stored: RunRecord, requested: RunRecord) -> list[str]:
    """The differences in the chosen prompts, which depend on how a server was started. Unknown ones are left out."""
    there, now = ({"prompt_style": m.prompt_style, "thinking": m.thinking} for m in (stored.model, requested.model))
    known = [key for key in there if None not in (there[key], now[key])]
    return differences({"model": {key: there[key] for key in known}}, {"model": {key: now[key] for key in known}})


def judging_differences(stored: RunRecord, requested: RunRecord) -> list[str]:
    """The differences in the settings that decide verdicts, which include the packages of Python's environment.

    Only tools that both sides list are compared, because a tool that one side lacks judged none of that side's
    programs. The exception is a compiler that has replaced another one.
    """
    compared = stored.tools.keys() & requested.tools.keys()
    if stored.tools.keys() & CSHARP_COMPILERS and requested.tools.keys() & CSHARP_COMPILERS:
        compared |= CSHARP_COMPILERS

    def record(run: RunRecord) -> JSONObject:
        tools = {name: version for name, version in run.tools.items() if name in compared}
        return {**read_record(run.to_json()), "sandbox": {"tier": comparable_tier(run.sandbox.tier)}, "tools": tools}

    packages = differences(stored.packages or {}, requested.packages or {})
    if len(packages) > _MAX_PACKAGES_SHOWN:
        packages = [f"{len(packages)} packages of Python, such as {packages[0]}"]
    return [*differences(record(stored), record(requested)), *packages]


@dataclass(frozen=True, slots=True)
class ModelChanges:
    """How a model or its prompt style differs from that of the stored samples.

    Attributes:
        differences: those that forbid resuming.
        warning: why a server's model may have changed.
        unchecked: why a server's weights could not be verified.
    """

    differences: tuple[str, ...] = ()
    warning: str | None = None
    unchecked: str | None = None


def check_weights(stored: RunRecord, fingerprint: JSONObject, *, other_address: str | None = None) -> ModelChanges:
    """Check that a server still has the weights of a stored run, given its current `fingerprint`.

    If the stored samples came from `other_address`, nothing less than an equal fingerprint will do.
    """
    before = stored.model.fingerprint
    comparison = compare_fingerprints(before or {}, fingerprint)
    if not stored or comparison.match is Match.SAME:
        return ModelChanges()
    if comparison.match is Match.OTHER:
        return ModelChanges((f"the server has other weights now: {comparison.observed}",))
    if other_address is not None:
        return ModelChanges((f"its samples are of {other_address}, which is not known to have the same weights",))

    advice = say("if the model has changed, add [[--fresh]]")
    if comparison.match is Match.UNSURE:
        causes = "another checkpoint or adapter does that, but so do other hardware, builds and options of the server"
        return ModelChanges(
            warning=say(f"the server's model may have changed: {comparison.observed}; {causes}; ", advice)
        )
    why = "an earlier version stored the run" if not before and fingerprint else "the server does not show that"
    what = "whether the server still has the same weights was not checked"
    return ModelChanges(unchecked=say(f"{what}, because {why}; ", advice))


def with_new_evidence(stored: RunRecord, requested: RunRecord) -> RunRecord:
    """`stored` with what else the server now shows of the same weights, so that the next check can use it."""
    before, now = stored.model.fingerprint or {}, requested.model.fingerprint or {}
    if now.keys() <= before.keys() or compare_fingerprints(before, now).match is not Match.SAME:
        return stored
    return replace(stored, model=replace(stored.model, fingerprint=now | before))


def content_of(base: Path) -> dict[str, str] | None:
    """What identifies the model that a training starts from, wherever it is; ``None`` if it is not there."""
    if not has_whole_weights(base):
        return None
    return {"weights": Checkpoint(base).sha256()[:16], "configuration": Checkpoint(base).config_sha256()[:16]}


def _changed(*pairs: _HashPair) -> list[str]:
    changed = (name for there, now in pairs for name, value in now.items() if there.get(name, value) != value)
    return list(dict.fromkeys(changed))


def _of_problems(what: str, ids: list[str]) -> str:
    return f"{what} of {pluralise(len(ids), 'problem')}, such as '{ids[0]}'{position_hint(ids)}"


def position_hint(ids: Iterable[str]) -> str:
    """Removing a line moves all later problems to other ids, if the file gives them none."""
    return "; without an 'id', a problem is known by its place in the file" if all(map(is_positional, ids)) else ""


def _generation_differences(*runs: RunRecord) -> list[str]:
    are_stated = all(run.model.runs_as is not None for run in runs)
    return differences(*(_generation_settings(run, are_stated) for run in runs))


def _generation_settings(run: RunRecord, states_engine_settings: bool) -> JSONObject:
    """The settings that decide the generated texts, without those that only describe them."""
    if run.agent.prices is not None:
        run = run.with_agent(replace(run.agent, prices=None))
    examples = replace(run.sampling.few_shot, name=None)  # their set may be renamed
    fields = {name: value for name, value in (run.sampling.request_fields or {}).items() if name != TIER_FIELD}
    sampling = replace(run.sampling, few_shot=examples, request_fields=fields or None).to_json()
    if sampling:
        sampling["prompt_revision"] = run.sampling.prompt_revision
    settings: JSONObject = {"model": None, "sampling": sampling, "protocol": run.protocol.to_json()}

    if model := run.model:
        weights = {"sha256": model.sha256, "config_sha256": model.config_sha256}
        settings["model"] = {
            "engine": GGUF_ENGINES[0] if model.engine in GGUF_ENGINES else model.engine,  # `auto` may switch them
            **(weights if model.sha256 else {"name": model.name}),
            "runs as": model.runs_as if states_engine_settings else model.settings_in_version,
        }
    return settings
