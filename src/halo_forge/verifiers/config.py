"""Declares the judge's settings. They are plain data, so they can be sent to another machine.

Stored runs, the checks for resuming and comparing, the server and the cluster all take their settings from here.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, fields
from typing import Any

from halo_forge.legacy.runs import upgraded_limits
from halo_forge.settings.judging import Verdicts
from halo_forge.types import JSONObject, Limits

# Other settings are stored only if not at their default, so that a stored run still matches after one is added.
ALWAYS_RECORDED = ("verifier", "limits", "compile_flags")
CSHARP_COMPILERS = frozenset({"csc", "mcs"})  # a run uses the one that is installed, so either may replace the other


@dataclass(frozen=True, kw_only=True)
class VerdictSettings(Verdicts):
    """The values of the settings that are passed to the verifiers unchanged."""


VERDICT_SETTINGS = tuple(item.name for item in fields(VerdictSettings))


@dataclass(frozen=True, kw_only=True)
class JudgeConfig(VerdictSettings):
    """Everything that `halo_forge.judge.opening.open_judge` needs. Pass the object, not single fields.

    Attributes:
        limits: the limits for problems that have none of their own.
        python: the path of the virtual environment in which Python runs.
        sandbox: ``strict``, ``confined``, or ``auto`` for the first of them that works.
        unsafe: whether programs run without any sandbox.
        serves_clients: whether the problems come from a server's clients, who must not choose what is downloaded.
    """

    limits: Limits = field(default_factory=Limits)
    # These fields are not stored. A run stores their effects instead: the installed packages, and the kind of sandbox.
    python: str | None = field(default=None, metadata={"recorded": False})
    sandbox: str = field(default="auto", metadata={"recorded": False})
    unsafe: bool = field(default=False, metadata={"recorded": False})
    serves_clients: bool = field(default=False, metadata={"recorded": False})

    def changed(self) -> JSONObject:
        """The recorded settings that differ from their defaults, as JSON."""
        return {name: value for name, value in _as_json(self).items() if value != DEFAULTS[name]}

    def record(self) -> JSONObject:
        """The settings as a run stores them, and as its result shows them."""
        return {name: DEFAULTS[name] for name in ALWAYS_RECORDED} | self.changed()


def read_record(run: Mapping[str, Any]) -> JSONObject:
    """The judge's settings in a stored run or a result, with defaults filled in for missing settings."""
    record = {name: run.get(name, default) for name, default in DEFAULTS.items()}
    stored_limits = record["limits"] if isinstance(record["limits"], dict) else {}
    return record | {"limits": DEFAULTS["limits"] | upgraded_limits(stored_limits)}


def _as_json(config: JudgeConfig) -> JSONObject:
    values = asdict(config)
    recorded = {item.name: values[item.name] for item in fields(config) if item.metadata.get("recorded", True)}
    as_stored: JSONObject = json.loads(json.dumps(recorded))  # a tuple becomes a list, as in a file
    return as_stored


DEFAULTS = _as_json(JudgeConfig())
"""Every recorded setting with its default."""
