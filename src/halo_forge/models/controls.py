"""Declares the optional controls of sampling: truncations and penalties.

Everything else follows from a field of `SamplingControls`: the option, the Python keyword, the key in suites and in
results, the field of requests, and the refusal by an engine that would ignore it. ``--help`` imports this module.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Flag, auto
from typing import Any

from halo_forge.errors import ModelError
from halo_forge.settings.declaring import ForTeacher, between, declared, group, setting


class Backend(Flag):
    """What chooses the tokens. An unknown server gets every control by its name, and may refuse it."""

    LLAMACPP = auto()  # built in, and llama-server
    VLLM = auto()  # the engine and the server, and SGLang
    TORCH = auto()  # our own `token_choice`, for transformers and OpenVINO
    OLLAMA = auto()
    OLLAMA_V1 = auto()  # behind a proxy that passes on only /v1
    MESSAGES = auto()  # Anthropic's API


@dataclass(frozen=True, slots=True)
class Control:
    """A numeric setting that is off unless the user gives it.

    Attributes:
        off: the value that changes nothing. Its type is that of the setting.
        backends: those that apply it. All others refuse it.
        sampler: the sampler of llama.cpp that applies it.
        llamacpp_name: its name in llama.cpp and Ollama, if that differs.
    """

    off: float
    bounds: tuple[float, float]
    backends: Backend
    sampler: str
    llamacpp_name: str | None = None

    @property
    def is_penalty(self) -> bool:
        return self.sampler == "penalties"


def _control(metavar: str, help_text: str, **facts: Any) -> Any:
    control = Control(**facts)
    shown = f"{control.off:g}" if control.is_penalty else "off"
    valid = between(*control.bounds)
    return setting(
        help_text,
        metavar=metavar,
        shown=shown,
        valid=valid,
        teacher=ForTeacher.INHERITED,
        is_swept=True,
        details=control,
    )


_LOCAL = Backend.LLAMACPP | Backend.VLLM | Backend.TORCH | Backend.OLLAMA


@group
class SamplingControls:
    """A part of `SamplingSettings`. ``None`` is off, whatever the engine would do by default."""

    top_k: int | None = _control(
        "K",
        "Choose among the K likeliest tokens.",
        off=0,
        bounds=(0, 1_000_000),
        backends=_LOCAL | Backend.MESSAGES,
        sampler="top_k",
    )
    min_p: float | None = _control(
        "P",
        "Drop tokens below this share of the likeliest one.",
        off=0.0,
        bounds=(0, 1),
        backends=_LOCAL,
        sampler="min_p",
    )
    presence_penalty: float | None = _control(
        "X",
        "Lower the logits of tokens that are already in the answer.",
        off=0.0,
        bounds=(-2, 2),
        backends=_LOCAL | Backend.OLLAMA_V1,
        sampler="penalties",
    )
    repetition_penalty: float | None = _control(
        "X",
        "Penalise tokens seen in the prompt or answer.",
        off=1.0,
        bounds=(0.1, 10),
        backends=_LOCAL,
        sampler="penalties",
        llamacpp_name="repeat_penalty",
    )

    @property
    def controls(self) -> dict[str, float]:
        """The values of those that are on, by name."""
        return {name: value for name in CONTROLS if (value := getattr(self, name)) is not None}

    def check_backend(self, backend: Backend, who: str) -> None:
        """Raise `ModelError` if a control is on that `backend` would ignore."""
        for name in self.controls:
            if backend not in CONTROLS[name].backends:
                raise ModelError(f"{who} has no [[--{name}]]; [[leave it out]]")


CONTROLS: dict[str, Control] = {name: one.details for name, one in declared(SamplingControls).items()}
