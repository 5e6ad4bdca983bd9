"""Implements ``models export``: writes a GGUF file and a Modelfile, and checks that the file behaves like the model.

The output folder records the inputs of the file, so repeating the command skips the conversion and resumes the check.
"""

from __future__ import annotations

import os
import re
import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from halo_forge._util.caching.cache import file_sha256
from halo_forge.comparison.decision import Decision
from halo_forge.errors import ModelError, StoreError, UserError
from halo_forge.experiments.check import CheckRequest, check_in_child
from halo_forge.experiments.decide import check_size, decide
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.models.base import SamplingSettings
from halo_forge.models.gguf_export.compare import PromptComparison, compare_prompts
from halo_forge.models.gguf_export.convert import check_writer, needs_quantizer, write_gguf
from halo_forge.models.gguf_export.modelfile import go_template, modelfile
from halo_forge.models.gguf_export.tools import CONVERTER_PACKAGES, LlamaCppTools
from halo_forge.models.packages import not_installed
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.models.registry import ModelSource, find_model
from halo_forge.models.weights import hub
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.models.weights.gguf import read_header, sha256_of
from halo_forge.runs.estimates.precision import ALPHA
from halo_forge.runs.session.inputs import choose_problems, load_few_shot
from halo_forge.runs.session.outputs import check_writable, page_output, safe_name, write_file
from halo_forge.runs.spec import RunSpec
from halo_forge.store.identity import differences, join_differences
from halo_forge.store.lines import encode_document
from halo_forge.store.ownership import (
    Output,
    beside,
    declare,
    document_with,
    head_matches,
    read_document,
    set_aside_from,
)
from halo_forge.training import done_marker
from halo_forge.training.examples.tokenized import load_tokenizer
from halo_forge.training.exporting.spec import ModelExportSpec
from halo_forge.types import JSONObject
from halo_forge.types.events import Listener, Note, ignore, waiting
from halo_forge.version import PROMPT_REVISION

DEFAULT_QUANTIZATION = "Q4_K_M"
_START_OVER_HINT = "choose another --output, or keep it aside with --fresh"
_RECORD, _MODELFILE, _CHECK = "export.json", "Modelfile", "check"
_PACKAGES = ("torch", "transformers", "peft")
_MAX_OLLAMA_NAME = 80
_FILES = "files"  # the record's key for the names of the converted files
_TEMPLATES = "templates_sha256"  # and for the hashes of the named chat templates


@dataclass(frozen=True, slots=True)
class ExportCheck:
    """The problem set and the settings with which an exported file is compared with its model."""

    prompts: str
    settings: DecideSettings

    @classmethod
    def of(cls, prompts: str, options: Mapping[str, Any]) -> ExportCheck:
        """Validate the margin, the files and the set's size now, because the conversion takes minutes."""
        if "margin" not in options:
            raise UserError("--check needs the percentage points that the file may lose; add for example --margin 5")
        settings = DecideSettings(**options, require="no-worse")
        run = RunSpec(**settings.run_settings(), prompts=prompts, model="-")
        problem_set = choose_problems(run).problems
        load_few_shot(run, problem_set, ignore)
        declare(reads=[prompts], writes=[page_output(settings.html, _CHECK)])
        check_size(problem_set, settings)
        return cls(prompts, settings)

    def modelfile_settings(self) -> SamplingSettings:
        """The sampling settings, without those that add end tokens, or would give a base model chat prompts."""
        sampling = self.settings.sampling_settings()
        return replace(sampling, fim_template=None, tries=None, prompt_revision=PROMPT_REVISION)


@dataclass(frozen=True, slots=True)
class ModelExport:
    """What ``models export`` wrote and found.

    Attributes:
        name: the file's name, without its extension.
        modelfile: ``None`` if the file differs from the model, so that nobody should run it.
        decision: the outcome of the check; ``None`` if none was asked for, or if the prompts differ already.
    """

    name: str
    gguf: Path
    comparison: PromptComparison
    modelfile: Path | None = None
    decision: Decision | None = None

    @property
    def ollama_name(self) -> str:
        """A name that Ollama accepts. A long name keeps its end, which has the quantization."""
        return safe_name(re.sub(r"[^a-z0-9_.-]", "-", self.name.lower())[-_MAX_OLLAMA_NAME:])


def export_model(
    spec: ModelExportSpec, check: ExportCheck | None, listener: Listener, cancel: threading.Event
) -> ModelExport:
    """Write or reuse the GGUF file, and compare it with its model. The folder stays locked until this process ends.

    Raises:
        UserError: a mistake in the spec or its files, or a missing program.
        EngineError: too many samples of the check are missing.
        Cancelled: `cancel` was set.
    """
    source = _find_source(spec)
    quantization = (spec.quantization or DEFAULT_QUANTIZATION).upper()
    imatrix = None if spec.imatrix is None else Path(spec.imatrix)
    tools = LlamaCppTools(None if spec.llama_cpp is None else Path(spec.llama_cpp), cancel)
    name = safe_name(source.name, quantization) if spec.gguf is None else safe_name(Path(spec.gguf).stem)
    folder = Path("models", name) if spec.output is None else Path(spec.output)
    if spec.output is None and spec.gguf is not None and _whole_folder(folder).obstacle():  # often the model itself
        folder = Path("models", f"{name}-gguf")
    gguf = folder / f"{name}.gguf" if spec.gguf is None else Path(spec.gguf)  # --gguf names an existing file
    needs_conversion = spec.gguf is None and (spec.fresh or not _is_complete(gguf))
    quantizes = needs_conversion and needs_quantizer(quantization, imatrix)
    _require_programs(tools, quantizes=quantizes)
    if quantizes:
        tools.check_type(quantization)
    if check is not None and (needs_conversion or spec.fresh):  # find a wrong --verifier or --python before any write
        options = check.settings.run_settings() | {"output": folder / _CHECK / f"{name}.json", "fresh": True}
        run = RunSpec.model_validate(options | {"prompts": check.prompts, "model": spec.model})
        with waiting(listener, "checking the options of --check"):
            check_in_child(CheckRequest({"--check": run}, ALPHA, dry_run=False), listener, cancel)
    with waiting(listener, f"reading {source.name}"):
        weights = resolve(source.path or hub.fetch(str(source.hub_id)))
        if needs_conversion:  # before an adapter is merged, or an earlier export is set aside
            check_writer(weights, tools)
        tokenizer = load_tokenizer(weights.path, SamplingSettings() if check is None else check.modelfile_settings())
        identity = _identity(spec, weights, quantization)
    target = gguf if spec.gguf is None else None
    outputs = _outputs(folder, target)
    if spec.gguf is not None and any(os.path.realpath(output.path) == os.path.realpath(gguf) for output in outputs):
        advice = "repeat the command that made it, without --gguf, or choose another --output"
        raise UserError(f"--gguf {gguf} is the file of the export in {folder}; to check it, {advice}")
    check_inputs = [] if check is None else [check.prompts, *check.settings.inputs]
    declare(reads=[*weights.directories, spec.gguf, spec.imatrix, *check_inputs], writes=outputs)
    _claim_folder(folder, identity, target, fresh=spec.fresh)
    if needs_conversion:
        write_gguf(weights, gguf, quantization, imatrix, tools, lambda stage: listener(Note(stage)))
    with waiting(listener, "comparing the chat template and the end tokens"):
        comparison = compare_prompts(gguf, tokenizer)
    if comparison.differences:
        return ModelExport(name, gguf, comparison)
    _write_modelfile(folder / _MODELFILE, gguf, tokenizer, comparison, listener)
    decision = None
    if check is not None:
        listener(Note("the prompts are the same; the check starts"))
        check_settings: JSONObject = {"output": folder / _CHECK, "model_name": (source.name, name)}
        settings = DecideSettings(**check.settings.given() | check_settings)
        decision = decide([spec.model, gguf], check.prompts, settings, listener, cancel)
    return ModelExport(name, gguf, comparison, folder / _MODELFILE, decision)


def _find_source(spec: ModelExportSpec) -> ModelSource:
    """The model to export, after the checks of the spec's files that need no library."""
    source = find_model(str(spec.model))
    if source.hub_id is None and (source.path is None or not source.path.is_dir()):
        raise ModelError(f"{source.name} cannot be converted; give a transformers model's directory, adapter or hub id")
    if spec.gguf is not None:
        if not str(spec.gguf).endswith(".gguf"):
            raise UserError(f"--gguf {spec.gguf}: give a file with the extension .gguf")
        read_header(Path(spec.gguf))
    if spec.imatrix is not None and not os.path.isfile(spec.imatrix):
        raise UserError(f"--imatrix {spec.imatrix} is not a file; make one with llama-imatrix")
    if spec.llama_cpp is not None and not os.path.isdir(spec.llama_cpp):
        raise UserError(f"--llama-cpp {spec.llama_cpp} is not a directory; give a clone or a release of llama.cpp")
    if str(spec.output).endswith(".gguf"):
        raise UserError(f"--output {spec.output}: the export is a GGUF file and a Modelfile; name a folder for them")
    return source


def _require_programs(tools: LlamaCppTools, *, quantizes: bool) -> None:
    """Only the model's configuration shows whether the converter is needed. If anything is missing, assume so."""
    if not_installed(_PACKAGES) or (quantizes and not tools.has_quantizer):
        tools.require((*_PACKAGES, *CONVERTER_PACKAGES), quantizer=quantizes)


def _is_complete(gguf: Path) -> bool:
    """Whether the file exists and can be reused. A copy of the folder may have cut it off."""
    try:
        return os.path.isfile(gguf) and bool(read_header(gguf))
    except ModelError:
        return False


def _identity(spec: ModelExportSpec, weights: Checkpoint, quantization: str) -> JSONObject:
    """The inputs that determine the GGUF file. They are stored to recognise the same export later."""
    model = {"model_sha256": weights.sha256(), "config_sha256": weights.config_sha256()}
    if spec.gguf is not None:
        return model | {"gguf_sha256": sha256_of(Path(spec.gguf))}
    imatrix = {} if spec.imatrix is None else {"imatrix_sha256": file_sha256(Path(spec.imatrix))}
    templates = {file.stem: file_sha256(file) for file in weights.tokenizer.glob("additional_chat_templates/*.jinja")}
    return model | {"quantization": quantization, **imatrix, _TEMPLATES: templates}


def _outputs(folder: Path, gguf: Path | None) -> list[Output]:
    """The files of this export, and of the one that the folder has now. `gguf` is the file to convert to, if any."""
    record = Output(folder / _RECORD, document_with("model_sha256", "config_sha256"))
    converted = set() if gguf is None else {gguf}
    stored = read_document(record.path) if record.is_ours() else {}
    if quantization := stored.get("quantization"):
        names = stored.get(_FILES, [f"*-{safe_name(quantization)}.gguf"])  # older ones have none
        converted.update(file for file in folder.glob("*.gguf") if any(map(file.match, names)))
    return [
        record,
        Output(folder / _MODELFILE, beside(record)),
        Output(folder / _CHECK, beside(record), is_folder=True),
        *(Output(file, beside(record, head_matches(rb"\AGGUF"))) for file in sorted(converted)),
    ]


def _whole_folder(folder: Path) -> Output:
    def has_only_lock() -> bool:  # a kill may have left the temporary file of the record too
        return [path.name for path in folder.iterdir() if not path.match(".*.tmp")] == [done_marker.LOCK_FILE]

    return Output(folder, lambda _: (folder / _RECORD).exists() or has_only_lock(), is_folder=True)


def _claim_folder(folder: Path, identity: JSONObject, gguf: Path | None, *, fresh: bool) -> None:
    """Lock the folder for this export. Its `_outputs` are set aside if `fresh`, or have to be of the same export."""
    check_writable(folder, f"--output {folder}")
    declare(reads=[], writes=[_whole_folder(folder)])
    done_marker.lock_directory(folder)
    if fresh:
        set_aside_from(folder, _outputs(folder, gguf))
    record, *outputs = _outputs(folder, gguf)
    # A failed export leaves only its record, which must not stop the corrected command.
    has_export = any(output.is_ours() for output in outputs)
    files = {_FILES: [output.path.name for output in outputs if output.path.suffix == ".gguf"]}
    assumed = {_TEMPLATES: identity[_TEMPLATES]} if _TEMPLATES in identity else {}  # older records lack them
    if has_export and (changes := differences(assumed | read_document(record.path) | files, identity | files)):
        raise StoreError(f"{folder} holds another export ({join_differences(changes)}); {_START_OVER_HINT}")
    write_file(record.path, encode_document(identity | files))


def _write_modelfile(
    path: Path, gguf: Path, tokenizer: PromptTokenizer, comparison: PromptComparison, listener: Listener
) -> None:
    template = go_template(tokenizer, comparison.added_text)
    if template is None:
        what = "the chat template cannot be written as a Go template, so the Modelfile has no TEMPLATE"
        listener(Note.warning(f"{what}; Ollama may prompt the model differently unless you add one"))
    relative_gguf = os.path.join(".", os.path.relpath(gguf.resolve(), path.parent.resolve()))
    content = modelfile(relative_gguf, tokenizer, template).encode()
    if not path.exists():
        write_file(path, content)
    elif path.read_bytes() != content:
        what = f"{path} was edited, or has other settings, and stays as it is"
        listener(Note(f"note: {what}; delete it to get a new one"))
