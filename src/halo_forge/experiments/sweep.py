"""A sweep measures one model with each combination of several values of its sampling settings.

Each combination is a variant, with its own row and files. It is still the same model, and has its name in results.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

from halo_forge._util.truncate import excerpt
from halo_forge.errors import StoreError, UserError
from halo_forge.runs.session.outputs import safe_name
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.settings.declaring import declared
from halo_forge.store import RunFiles
from halo_forge.store.identity import started_run

SWEPT = tuple(name for name, one in declared(RunSettings).items() if one.is_swept)
# Starts each setting in the name of a file. No `safe_name` has it, so no other model is taken for a variant.
_MARK = "@"
_MAX_TEXT_CHARS = 24
_WORD = re.compile(rf"[a-z]{{1,{_MAX_TEXT_CHARS}}}")


@dataclass(frozen=True, slots=True)
class Variant:
    """One combination of a sweep.

    Attributes:
        model: the name of the model's entry.
        label: what tells it from the other variants, such as ``temperature=0.2``; empty if there are none.
        file_label: the same for the names of files. It does not depend on the sweep's other values.
    """

    model: str
    label: str = ""
    file_label: str = ""

    def name(self, model: str | None = None) -> str:
        """Its row, if the model is called `model`."""
        return f"{model or self.model} {self.label}" if self.label else model or self.model

    @property
    def file_name(self) -> str:
        return safe_name(self.model) + self.file_label


def variants_of(model: str, settings: Mapping[str, Any]) -> dict[Variant, dict[str, Any]]:
    """Each variant with its own values, of those `settings` that are lists. Without a list there is one variant."""
    lists = {name: _values(name, settings[name]) for name in SWEPT if isinstance(settings.get(name), list | tuple)}
    labels = {name: _labels(values) for name, values in lists.items() if len(values) > 1}

    variants = {}
    for values in product(*lists.values()):
        own = dict(zip(lists, values, strict=True))
        label = " ".join(f"{name}={texts[own[name]]}" for name, texts in labels.items())
        variants[Variant(model, label, "".join(f"{_MARK}{name}={_word(own[name])}" for name in labels))] = own
    return variants


def _values(name: str, given: Sequence[object]) -> list[object]:
    """The distinct values, as a run reads them: "0.20" is 0.2."""
    if not given:
        raise UserError(f"{name} is an empty list; give it a value, or leave it out")
    settings = (RunSettings(**({} if value is None else {name: value})) for value in given)  # type: ignore[arg-type]
    return list(dict.fromkeys(getattr(one, name) for one in settings))


def _word(value: object) -> str:
    """A value as a part of a file's name. A text that would not stay distinct there gives its digest."""
    if value is None or isinstance(value, bool):
        return {None: "unset", True: "on", False: "off"}[value]
    text = str(value).removesuffix(".0") if isinstance(value, float) else str(value)
    is_plain = not isinstance(value, str) or (_WORD.fullmatch(text) and text != "unset")
    return text if is_plain else hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()[:6]


def _labels(values: Sequence[object]) -> dict[object, str]:
    """A distinct short label for each value. Long texts often start alike, so they are shown where they differ."""
    texts = {value: " ".join(value.split()) for value in values if isinstance(value, str) and _word(value) != value}
    quoted: dict[object, str] = {
        value: f'"{excerpt(text, _MAX_TEXT_CHARS, texts.values())}"' for value, text in texts.items()
    }
    if len(set(quoted.values())) < len(quoted) or not all(map(str.isprintable, quoted.values())):
        quoted = {}
    return {value: quoted.get(value) or _word(value) for value in values}


def with_stored_variant(spec: RunSpec, model: str, taken: Collection[object]) -> RunSpec:
    """`spec` with the file of a stored run of `model` that was sampled alike, unless another cell has `taken` that.

    Files are named by what differs, which changes when a setting gets its second value. The run stays where it is.
    """
    own, stem = Path(str(spec.output)), safe_name(model)
    of_model = re.compile(rf"({re.escape(stem)}({_MARK}.+)?)\.run\.json")
    found = (of_model.fullmatch(record.name) for record in sorted(own.parent.glob(f"{stem}*.run.json")))
    files = (own.with_name(f"{match[1]}.json") for match in found if match)
    if not (others := [file for file in files if str(file) not in taken]):
        return spec
    alike = next((file for file in (own, *others) if _is_sampled_alike(file, spec)), own)
    return spec.model_copy(update={"output": str(alike)})


def _is_sampled_alike(file: Path, spec: RunSpec) -> bool:
    with suppress(StoreError):  # if it is the cell's own, its run reports that
        stored = started_run(RunFiles.of(file)).sampling
        then, now = stored.to_json(), spec.sampling_settings().identity()
        left_open = {*stored.from_model, *stored.left_to_server} - spec.chosen_sampling().keys()
        return bool(stored) and all(then.get(name) == now.get(name) for name in SWEPT if name not in left_open)
    return False
