"""``--teacher``: the settings of the model that writes the first cycle's samples.

The teacher's samples are an ordinary run. `halo_forge.training.examples.tokenized` rewrites them for the student.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from pathlib import Path
from typing import Any

from halo_forge._util.secrets import without_field_secrets, without_url_secrets
from halo_forge.advice import Action, Option, Part, Wording, advice_in, say
from halo_forge.errors import ModelError, UserError, did_you_mean, option_of
from halo_forge.models.registry import TORCH_ENGINES, EngineRequest, check_request
from halo_forge.models.remote.connecting.address import as_url
from halo_forge.models.remote.keys import check_keys
from halo_forge.runs.fields import several
from halo_forge.runs.session.costs import require_server
from halo_forge.runs.spec import RunSettings
from halo_forge.settings.declaring import ForTeacher, Stale, declared
from halo_forge.settings.values import GpuChoice
from halo_forge.store import RunFiles
from halo_forge.store.identity import started_run
from halo_forge.store.record import RunRecord
from halo_forge.types import JSONObject, PromptStyle

_KEYS = {name: one for name, one in declared(RunSettings).items() if one.teacher is not None}
_SAMPLING = tuple(name for name, one in _KEYS.items() if one.teacher is ForTeacher.INHERITED)
_ONLY_TEACHERS = tuple(name for name in _KEYS if name != "max_cost")  # that option is always for the teacher
_RENAMED = {"model": "teacher", "samples": "train_samples"}


class _TeacherWording(Wording):
    """A run's advice for the teacher. The training commands lack its options, or apply them to the student."""

    def has(self, option: Option) -> bool:
        # The student may have chosen chat prompts, so there is no such option to leave out.
        return option.name not in ("sampling", "model_name") and option != Option("prompt_style", "chat")

    def word(self, part: Option | Action) -> Part:
        if isinstance(part, Action):
            return part
        if part.name not in self.names:
            return replace(part, name=_RENAMED.get(part.name, part.name))
        return Option("teacher_option", part.name.replace("_", "-") + ("" if part.value is None else f"={part.value}"))

    def of(self, text: str) -> str:
        named = list(advice_in(text))
        inherited = [part.name for part in named if isinstance(part, Option) and part.name in _SAMPLING]
        # Otherwise it gets the student's value.
        if inherited and {Action.LEAVE_OUT, Action.LEAVE_IT_OUT}.intersection(named):
            text += say(" (with an empty value: ", Option(inherited[0], ""), ")")
        return super().of(text)


TEACHER = _TeacherWording(_ONLY_TEACHERS)


def asked_with(style: PromptStyle) -> str:
    """The start of an error message about a teacher that got prompts of this style."""
    if style is PromptStyle.AUTO:
        return say("[[--teacher]]")
    remedy = say(" (without [[--prompt-style]], it gets its own)") if style is PromptStyle.COMPLETION else ""
    return say(f"[[--teacher]], asked with the student's {style} prompts", remedy)


def parse_teacher_options(given: str | Iterable[str] | Mapping[str, Any]) -> dict[str, Any]:
    """The teacher's settings by field name, from ``KEY=VALUE`` texts or a mapping. An empty value becomes ``None``."""
    if isinstance(given, Mapping):
        return {_field_name(str(key)): None if value == "" else value for key, value in _without_enums(given).items()}
    options: dict[str, Any] = {}
    for text in map(str, several(given) if isinstance(given, Iterable) else [given]):
        key, equals, value = text.partition("=")
        if not equals:
            raise UserError(f"[[--teacher-option {text}]]: write KEY=VALUE, such as think-budget=4096")
        name = _field_name(key)
        options[name] = [*(options.get(name) or ()), value] if value and _KEYS[name].repeatable else (value or None)
    return options


def _without_enums(value: Any) -> Any:
    """The child process that trains may be unable to import the caller's enum."""
    if isinstance(value, Mapping):
        return {_without_enums(key): _without_enums(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return list(map(_without_enums, value))
    return value.value if isinstance(value, Enum) else value


def _field_name(key: str) -> str:
    name = key.removeprefix("--").replace("-", "_")
    if name not in _KEYS:
        keys = [known.replace("_", "-") for known in _KEYS]
        raise UserError(
            f"[[--teacher-option]]: unknown key '{key}'{did_you_mean(key, keys)}; there are {', '.join(keys)}"
        )
    return name


@dataclass(frozen=True, slots=True)
class Teacher:
    """The model that writes the first cycle's samples, as the user typed it, with the settings of its run."""

    model: str
    settings: RunSettings = field(default_factory=RunSettings)

    @classmethod
    def of(cls, model: str, student: RunSettings, options: Mapping[str, Any]) -> Teacher:
        """A teacher that is prompted, sampled and judged like the student, except for its own `options`."""
        own = {name for name, one in _KEYS.items() if one.teacher is ForTeacher.OWN}
        own.add("prompt_revision")  # the plan has it once, for student and teacher
        shared = {name: value for name, value in student.given().items() if name not in own}
        settings = {name: value for name, value in (shared | dict(options)).items() if value is not None}
        with TEACHER.errors(UserError):
            return cls(model, RunSettings(**settings))

    def check(self) -> None:
        """Raise `ModelError` for an unknown kind of model, or an option that its engine lacks. No model is read."""
        settings = self.settings
        try:
            source = settings.source_of(self.model)
            sampling = replace(settings.sampling_settings(), reuses_prompts=settings.is_agent)
            request = EngineRequest(
                source, sampling, longest_prompt=0, concurrency=settings.concurrency, options=settings.engine_option
            )
            check_request(replace(request, gpus=settings.gpus))
            require_server(settings, source.engine)
        except ModelError as error:
            reason = TEACHER.of(str(error))
            label = option_of("teacher")
            raise ModelError("" if reason.startswith(label) else label + ": ", reason) from None

    def checked_key_variables(self) -> tuple[str, ...]:
        """The variables of its keys. This is no part of `check`, because a teacher that is done needs no key."""
        try:
            source = self.settings.source_of(self.model)
        except ModelError:  # `check` reports it
            return ()
        check_keys(source.recipients)
        return source.key_variables

    def gpus(self, student: GpuChoice) -> GpuChoice:
        """The teacher's ``--gpus``. A GGUF file does not inherit it, because llama.cpp uses all cards anyway."""
        inherits = student is not None and self.settings.source_of(self.model).engine in TORCH_ENGINES
        return self.settings.gpus or (student if inherits else None)

    def prompt_style(self, student: PromptStyle, result: Path | None) -> PromptStyle:
        """How to ask the teacher. That of a base model gets its own style, unless its stored `result` has another."""
        started = RunRecord() if result is None else started_run(RunFiles.of(result))
        is_replayed = self.model.startswith("scripted:")  # a file of answers has no style of its own
        if student is PromptStyle.CHAT or is_replayed or started.sampling.prompt_style == student:
            return student
        return PromptStyle(self.settings.prompt_style)

    def identity(self) -> JSONObject:
        """The model and settings that determine the teacher's samples, limited to those that it can override."""
        own = {
            name: value
            for name, value in self.settings.given().items()
            if name in _KEYS and Stale.ANSWERS in _KEYS[name].stale
        }
        return without_teachers_secrets({"model": as_url(self.model, self.settings.engine, os.environ), **own})


def without_teachers_secrets(identity: JSONObject) -> JSONObject:
    """A new or a stored `Teacher.identity`, with placeholders for its secrets."""
    fields = {"request_field": without_field_secrets(identity["request_field"])} if "request_field" in identity else {}
    return identity | fields | {"model": without_url_secrets(identity["model"])}
