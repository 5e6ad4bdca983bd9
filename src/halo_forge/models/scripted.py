"""Engine ``scripted``: answers from a file, for trying a pipeline without a model.

A file is JSONL: ``{"problem_id": …, "text": …}``, optionally with ``finish_reason`` and the counts ``n_tokens``,
``prompt_tokens`` and ``think_tokens``. The lines of one problem are its samples 0, 1, …. If more samples are requested,
the lines are repeated from the first one. Lines with ``"try": 2`` are the samples' second tries, and so on; without
such lines a later try repeats the previous answer.

Limits: ``stop_after_code`` is the only setting that changes an answer's text. The others determine its seed and how the
text is interpreted. Answers are looked up by problem, not by prompt, so this is a `Sampler` and not an `Engine`.
"""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from halo_forge._util.readers.json_errors import describe_json_error
from halo_forge.answers.extract.early_stop import ProgramEnd
from halo_forge.errors import ModelError, NeedsNewRun, os_errors
from halo_forge.models.base import GenerationRequest, ModelInfo, SamplingSettings, sample_form, sample_seed
from halo_forge.models.prompts.prompting import style_of
from halo_forge.types import FinishReason, Problem, PromptStyle, Sample
from halo_forge.types.usage import MAX_SAMPLE_TOKENS
from halo_forge.version import __version__

PREFIX = "scripted:"
_TOKEN_COUNT_KEYS = ("n_tokens", "prompt_tokens", "think_tokens")


class ScriptedSampler:
    """Yields the answers of a script, one sample at a time."""

    def __init__(
        self,
        lines: list[dict[str, Any]],
        settings: SamplingSettings,
        *,
        name: str = "scripted",
        sha256: str | None = None,
    ) -> None:
        """Take the answers from the parsed lines of a file."""
        self.info = ModelInfo(name, f"{PREFIX}{name}", "scripted", __version__, sha256)
        self._settings = settings
        self._style = style_of(settings, PromptStyle.CHAT)
        self._lines: dict[tuple[str, int], list[dict[str, Any]]] = {}  # (problem id, try) -> one line per sample
        for line in lines:
            self._lines.setdefault((str(line["problem_id"]), line.get("try", 1)), []).append(line)

    @classmethod
    def from_file(cls, path: Path, settings: SamplingSettings) -> ScriptedSampler:
        with os_errors(ModelError, str(path), f"write {PREFIX}FILE with a file of answers"):
            content = path.read_bytes()
        lines = [_parse_line(path, number, raw) for number, raw in enumerate(content.splitlines(), 1) if raw.strip()]
        if not lines:
            raise ModelError(f"{path}: there is no answer in it; write one JSON object a line: 'problem_id' and 'text'")
        return cls(lines, settings, name=path.stem, sha256=hashlib.sha256(content).hexdigest())

    def generate(self, requests: Iterable[GenerationRequest], cancel: threading.Event) -> Iterator[Sample]:
        for request in requests:
            for index in range(request.first_index, request.first_index + request.count):
                if cancel.is_set():
                    return
                yield self._cut_after_code(request.problem, self._sample(request.problem, index))

    def close(self) -> None:
        """Do nothing: there are no resources to free."""

    def _cut_after_code(self, problem: Problem, sample: Sample) -> Sample:
        applies = self._settings.stop_after_code and self._style is PromptStyle.CHAT
        program_end = ProgramEnd.of(problem) if applies else None
        cut = None if program_end is None else program_end.cut(sample.text)
        # The script's `n_tokens` counts the whole text, so it is dropped if the text is cut.
        return sample if cut is None else replace(sample, text=cut, finish_reason=FinishReason.CODE, n_tokens=None)

    def _sample(self, problem: Problem, index: int) -> Sample:
        seed = sample_seed(self._settings.seed, problem, index)
        form = sample_form(problem, self._style, self._settings)
        current_try = len(problem.history) + 1
        latest_first = ((problem.id, number) for number in range(current_try, 0, -1))
        lines = next((self._lines[key] for key in latest_first if key in self._lines), None)
        if lines is None:
            raise NeedsNewRun(
                f"the script has no answer for problem '{problem.id}'; add one and start over ([[--fresh]])"
            )
        line = lines[index % len(lines)]
        counts = {key: line.get(key) for key in _TOKEN_COUNT_KEYS}
        return Sample(
            problem.id, index, line["text"], form, FinishReason(line.get("finish_reason", "stop")), seed=seed, **counts
        )


def _parse_line(path: Path, number: int, raw: bytes) -> dict[str, Any]:
    try:
        line = json.loads(raw)
    except ValueError as error:
        raise ModelError(
            f"{path}:{number}: {describe_json_error(error, with_line=False)}; write one JSON object a line"
        ) from error
    if not isinstance(line, dict):
        raise ModelError(f'{path}:{number}: not an object; write {{"problem_id": …, "text": …}}')
    if line.get("finish_reason", "stop") not in list(FinishReason):  # a set could not look up a list or an object
        reason = line["finish_reason"]
        raise ModelError(f"{path}:{number}: unknown finish_reason {reason!r}; give one of {', '.join(FinishReason)}")
    for key in _TOKEN_COUNT_KEYS:
        count = line.get(key)
        if count is not None and (type(count) is not int or not 0 <= count <= MAX_SAMPLE_TOKENS):
            raise ModelError(f"{path}:{number}: '{key}' is a whole number from 0 to {MAX_SAMPLE_TOKENS}")
    if type(line.get("try", 1)) is not int or line.get("try", 1) < 1:
        raise ModelError(f"{path}:{number}: 'try' is a whole number, 1 or more")
    for key, types in (("problem_id", (str, int)), ("text", (str,))):
        if type(line.get(key)) not in types:
            raise ModelError(f"{path}:{number}: no '{key}'; give the problem's id and the answer's text")
    return dict(line)
