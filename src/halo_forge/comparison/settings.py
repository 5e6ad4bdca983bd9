"""Lists the settings in which results may differ, each with its label and how it is read. `checks` compares them.

Most lists are open: a setting that a later release adds is compared without being named here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from halo_forge.legacy.runs import upgraded_limits
from halo_forge.results.schema import Result
from halo_forge.store.record import RunRecord
from halo_forge.verifiers.config import ALWAYS_RECORDED, CSHARP_COMPILERS, DEFAULTS

UNKNOWN = object()
_LIMIT_LABELS = {"cpu_s": "time limit (CPU seconds)", "memory_mb": "memory limit (MB)"}
_JUDGE_LABELS = {"compile_flags": "compiler flags"}
_HAVE_OWN_CHECK = ("max_tokens", "think_room", "agent", "prompt_revision", "stop_after_code")
_NOT_NOTED = (*_HAVE_OWN_CHECK, "seed", "from_model", "left_to_server")


@dataclass(frozen=True, slots=True)
class Setting:
    label: str
    read: Callable[[RunRecord], Any]  # gives `UNKNOWN` if the run does not record the setting
    is_limit: bool = False

    def values(self, results: Sequence[Result]) -> dict[str, Any]:
        """The value in each result that records it, by path."""
        return {result.path: value for result in results if (value := self.read(result.run_record)) is not UNKNOWN}


VERIFIER = Setting("verifier", lambda run: _of_judge("verifier", run))  # another tool may give any value
SANDBOX = Setting("sandbox", lambda run: run.sandbox.tier or UNKNOWN)
MAX_TOKENS = Setting("max tokens", lambda run: run.sampling.max_tokens or UNKNOWN)  # a function sets its own
FEEDBACK = Setting("feedback", lambda run: run.feedback or UNKNOWN)
AGENT_PROMPTS = Setting("the agent's prompts", lambda run: run.agent.prompts or UNKNOWN)
ENGINE = (
    Setting("engine", lambda run: run.model.engine or UNKNOWN),
    Setting("engine's version", lambda run: run.model.engine_version or UNKNOWN),
)


def must_match(results: Sequence[Result]) -> list[Setting]:
    """The settings that have to match, as far as any result records them."""
    options = (name for name in DEFAULTS if name not in ("verifier", "limits"))
    of_judge = (Setting(_JUDGE_LABELS.get(name, _words(name)), partial(_of_judge, name)) for name in options)
    limits = (
        Setting(_LIMIT_LABELS.get(name, f"limit {name}"), partial(_limit, name), is_limit=True)
        for name in _names(result.run_record.limits.to_json() for result in results)
    )
    return [setting for setting in (VERIFIER, *of_judge, SANDBOX, MAX_TOKENS, *limits) if setting.values(results)]


def may_differ(results: Sequence[Result]) -> list[Setting]:
    """The sampling settings that the names do not show, an agent's settings, and the versions of tools and packages."""
    runs = [result.run_record for result in results]
    noted = (name for name in _names(run.sampling.to_json() for run in runs) if name not in _NOT_NOTED)
    sampling = (name for name in noted if not all(f"{name}=" in result.name for result in results))  # as in a sweep
    return [
        *(Setting(_words(name), partial(_of_sampling, name)) for name in sampling),
        *map(_agent_setting, _names(run.agent.to_json() for run in runs)),
        *(Setting(name, partial(_tool, name)) for name in _names(run.tools for run in runs)),
        *(Setting(name, partial(_package, name)) for name in _names(run.packages or {} for run in runs)),
    ]


def sampling_of(result: Result) -> dict[str, Any]:
    """The sampling settings that fit into a table's cell, by their keys in the result."""
    settings = result.run_record.sampling.to_json()
    return {name: value for name, value in settings.items() if not isinstance(value, dict | list | tuple)}


def differing_sampling(results: Sequence[Result]) -> list[str]:
    """The keys of `sampling_of` in which the results differ, as far as they record their sampling."""
    recorded = list(filter(None, map(sampling_of, results)))
    return [name for name in _names(recorded) if len({settings.get(name) for settings in recorded}) > 1]


def _names(groups: Iterable[Iterable[str]]) -> list[str]:
    return list(dict.fromkeys(name for group in groups for name in group))


def _words(name: str) -> str:
    return name.replace("_", " ")


def _of_judge(name: str, run: RunRecord) -> Any:
    is_omitted_by_default = run.is_ours and name not in ALWAYS_RECORDED
    return run.to_json().get(name, DEFAULTS[name] if is_omitted_by_default else UNKNOWN)


def _limit(name: str, run: RunRecord) -> Any:
    return upgraded_limits(run.limits.to_json()).get(name, UNKNOWN)


def _of_sampling(name: str, run: RunRecord) -> Any:
    if name in run.sampling.left_to_server:  # it is stored as null, which would read as "off"
        return "the model's own"
    return run.sampling.to_json().get(name, "not set" if run.is_ours and run.sampling else UNKNOWN)


def _agent_setting(name: str) -> Setting:
    def read(run: RunRecord) -> Any:
        is_own_loop = name == "program" and run.is_ours and run.agent
        return run.agent.to_json().get(name, "halo-forge's own" if is_own_loop else UNKNOWN)

    return AGENT_PROMPTS if name == "prompts" else Setting(f"the agent's {_words(name)}", read)


def _tool(name: str, run: RunRecord) -> Any:
    has_other_compiler = name in CSHARP_COMPILERS and run.tools.keys() & CSHARP_COMPILERS
    return run.tools.get(name, "not used" if has_other_compiler else UNKNOWN)


def _package(name: str, run: RunRecord) -> Any:
    return (run.packages or {}).get(name, UNKNOWN)
