"""The second step of a run that samples from a model: its engine is open, but no weights are loaded yet.

`halo_forge.runs.from_model.model_work` is the next step.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.errors import ModelError
from halo_forge.models.base import GGUF_ENGINES, Engine, Sampler, capabilities
from halo_forge.models.default_sampling import describe_sampling, with_model_sampling
from halo_forge.models.engine_reuse import KEEPER
from halo_forge.models.function import FunctionEngine
from halo_forge.models.hardware.cards import card_count, cards_per_replica, idle_note
from halo_forge.models.hardware.layout import EngineChoice
from halo_forge.models.preview import users_files
from halo_forge.models.prompts import fim
from halo_forge.models.prompts.chat_template import TODAY
from halo_forge.models.prompts.prompt_style import prompt_choice, with_name_warning
from halo_forge.models.registry import TORCH_ENGINES, EngineRequest, ModelSource, fallback
from halo_forge.models.transformers.sizing import refuse_sampling
from halo_forge.models.weights import gguf
from halo_forge.models.weights.adapter_caveats import adapter_caveats
from halo_forge.models.weights.description import UNMERGED
from halo_forge.models.weights.directories import Checkpoint, resolve
from halo_forge.models.weights.trainer_log import log_digest
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.runs.estimates.planning import engine_request
from halo_forge.runs.from_model import opening_notes
from halo_forge.runs.from_model.learned import learned_by
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.from_model.protocol_room import with_room_to_think
from halo_forge.runs.session import costs
from halo_forge.runs.session.inputs import download_model
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunStore
from halo_forge.store.record import ModelRecord
from halo_forge.types import JSONObject, PromptStyle
from halo_forge.types.events import Listener, Note


@dataclass(frozen=True, slots=True)
class OpenedModel:
    """A model with its open engine.

    Attributes:
        request: with the name and the sampling settings that opening the model has shown.
        engine_request: what opened `engine`; ``None`` if the model is a function.
        engine_note: says which engine was chosen, and why.
        fim_note: says which fill-in-the-middle template is used.
        gguf_file, weights: the user's model, if it is a GGUF file, or a directory.
        learned: the problems on which halo-forge has trained the model.
        closing: frees the engine, or the one that has replaced it.
    """

    request: ModelRequest
    engine: Engine | Sampler
    engine_request: EngineRequest | None = None
    engine_note: Note | None = None
    fim_note: Note | None = None
    gguf_file: Path | None = None
    weights: Checkpoint | None = None
    size_bytes: int | None = None
    learned: Sequence[Fingerprint] = ()
    closing: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def with_engine(self, other: EngineRequest) -> OpenedModel:
        """Free this model's engine, and return the model with another one."""
        self.closing.close()
        engine = self.closing.enter_context(contextlib.closing(KEEPER.open(other)))
        return replace(self, engine=engine, engine_request=other)

    def identity(self) -> ModelRecord:
        """The model as a run stores it. It keeps a server's own name, because nothing else identifies that model."""
        stored = {key: value for key, value in self._facts().items() if key not in ("source", "size_bytes")}
        if self.weights is not None and (log := log_digest(self.weights.path)) is not None:
            stored["trainer_log"] = log
        runs_as = self.engine.info.runs_as
        return ModelRecord.of(stored if runs_as is None else stored | {"runs_as": list(runs_as)})

    def description(self, store: RunStore) -> ModelRecord:
        """The model as a result shows it. That describes the samples of all sessions, and not the open engine."""
        stored = store.record.model
        model = ModelRecord.of({**self._facts(), "name": self.request.name, "size_bytes": self.size_bytes})
        if stored.prompt_style is not None:
            model = replace(model, prompt_style=stored.prompt_style, thinking=stored.thinking)
        if model.template_date is not None:  # without a stored date, the template has printed the day of each sample
            model = replace(model, template_date=stored.template_date or TODAY)
        if stored.lacks_template:  # the stored style is the one that was assumed before the first request
            model = replace(model, prompt_style=PromptStyle.COMPLETION.value)

        return replace(
            model,
            engine=stored.engine or model.engine,
            engine_version=stored.engine_version or model.engine_version,
            deterministic=model.deterministic if stored.deterministic is None else stored.deterministic,
            omitted_settings=stored.omitted_settings,
            devices=stored.devices,
            mixed_prompts=stored.mixed_prompts,
            remote=stored.remote,
            thinking_opened=stored.thinking_opened,
            fingerprint=(stored.fingerprint or None) if store.record.agent else None,  # for `is_same_agent`
        )

    def _facts(self) -> JSONObject:
        facts = asdict(self.engine.info)
        del facts["runs_as"]  # a reader sees it in the engine's version
        if self.request.solver.agent is not None:  # the output of its commands varies
            facts["deterministic"] = False
        if stages := facts.pop("stages"):
            facts["stages"] = list(stages)
        if (choice := prompt_choice(self.engine)) is not None:
            facts |= {"prompt_style": choice.style.value, "thinking": choice.thinking}
            if choice.date is not None:
                facts["template_date"] = choice.date
        return facts

    def announce(self, listener: Listener) -> None:
        """Tell the user about the engine and the prompts."""
        if self.engine_note is not None:
            listener(self.engine_note)
        if (weights := self.weights) is not None and weights.borrowed_tokenizer is not None:
            listener(Note(f"note: {weights.path} has no tokenizer, and gets that of {weights.tokenizer}"))
        choice = with_name_warning(prompt_choice(self.engine), self.engine.info.source)
        for note in opening_notes.prompt_notes(choice, self.request.sampling, self.request.spec.sampling_settings()):
            listener(note)
        if self.fim_note is not None:
            listener(self.fim_note)

        spec = self.request.spec
        may_use_more = spec.gpus is None and self.engine.info.engine in TORCH_ENGINES
        tells_of_idle = may_use_more and spec.policy.reviews_set_up
        if tells_of_idle and (idle := idle_note(cards_per_replica(spec.engine_option) or 1, card_count())):
            listener(Note(say("note: ", idle)))


@contextlib.contextmanager
def open_model(
    request: ModelRequest, listener: Listener, cancel: threading.Event, *, dry_run: bool = False
) -> Iterator[OpenedModel]:
    """Open the model's engine, and free it when the context ends."""
    if request.source.address is not None:
        opening_notes.announce_shared_keys([request.spec], listener)
    with contextlib.ExitStack() as closing:
        model = _open(request, closing, listener, cancel, dry_run)
        listed_prices = capabilities(model.engine).prices
        costs.require_prices(request.spec, listed_prices)
        weights = model.weights or model.gguf_file
        resumed = with_room_to_think(model.request, model.engine, weights, listener, cancel, dry_run=dry_run)
        resumed = resumed.with_stored_defaults()  # only now do we know a server's model, and so its stored run
        if resumed.sampling != model.request.sampling:
            closing.close()
            model = _open(resumed, closing, listener, cancel, dry_run)
        if request.spec.sampling == "model":
            listener(Note(describe_sampling(model.request.sampling)))
        priced = model.request.with_prices(listed_prices)
        for note in priced.kept_limit_notes():
            listener(note)
        yield replace(model, request=priced)


def _open(
    request: ModelRequest, closing: contextlib.ExitStack, listener: Listener, cancel: threading.Event, dry_run: bool
) -> OpenedModel:
    spec, sampling, problems = request.spec, request.sampling, request.chosen.problems.problems
    source = replace(request.source, name=spec.model_name or request.source.name)
    if callable(spec.model):
        function = FunctionEngine(spec.model, sampling, source.name)
        return OpenedModel(request, closing.enter_context(contextlib.closing(function)))

    refuse_too_large(source, spec)
    source = download_model(source, listener, cancel)
    if spec.sampling == "model":
        sampling = with_model_sampling(source, sampling, spec.chosen_sampling())
    first_choice = engine_request(source, spec, sampling, problems, dry_run=dry_run)
    model = replace(_open_engine(replace(request, sampling=sampling), first_choice), closing=closing)
    closing.callback(model.engine.close)
    if problems[0].suffix is not None:  # either all problems have a suffix, or none
        model = _with_fim_template(model)

    model = _with_files(model, source)
    if model.weights is not None and spec.policy.reviews_set_up:  # a training's cycle may really have learned nothing
        for unused in adapter_caveats(model.weights):
            raise ModelError(unused.what, "; ", unused.advice)
    return model


def refuse_too_large(source: ModelSource, spec: RunSpec) -> None:
    """Raise `ModelError` for a hub's model that its engine can't load or fit, before it is downloaded."""
    if source.engine in TORCH_ENGINES:
        refuse_sampling(source.hub_id, EngineChoice(source.engine, spec.gpus, spec.engine_option))


def _open_engine(request: ModelRequest, first_choice: EngineRequest) -> OpenedModel:
    source, stored_choice = first_choice.source, _stored_fallback(request, first_choice)
    engine = KEEPER.open(_with_stored_dtype(request, stored_choice or first_choice))
    if UNMERGED in (engine.info.runs_as or ()) and (request.spec.policy.merges_adapters or _was_merged(request)):
        engine.close()  # nothing is loaded yet
        source = replace(source, engine="transformers", otherwise=None)
        options = {**first_choice.options, "adapter": "merged"}
        return _open_engine(request, replace(first_choice, source=source, options=options))
    request = replace(request, own_name=engine.info.name)

    if engine.info.engine == source.otherwise:
        why = "the stored run has it" if stored_choice else f"{source.engine} could not"
        note = opening_notes.engine_note(engine, why, is_expected=False)
        return OpenedModel(request, engine, _with_stored_dtype(request, fallback(first_choice) or first_choice), note)

    stands_in = source.built_in is not None and source.built_in.name != request.spec.model
    note = opening_notes.engine_note(engine, source.why or "asked for", is_expected=not stands_in)
    return OpenedModel(request, engine, _with_stored_dtype(request, first_choice), note)


def _with_stored_dtype(request: ModelRequest, choice: EngineRequest) -> EngineRequest:
    if choice.source.engine != "transformers":
        return choice
    return replace(choice, options={**request.stored_run().model.dtype_option, **choice.options})


def _was_merged(request: ModelRequest) -> bool:
    """Whether the stored run has samples of an adapter that was merged into its base model."""
    stored = request.stored_run().model
    return stored.engine == "transformers" and UNMERGED not in (stored.runs_as or ())


def _stored_fallback(request: ModelRequest, first_choice: EngineRequest) -> EngineRequest | None:
    """The request for the fallback engine if the stored run used it, as when the first choice did not start."""
    other = None if request.spec.fresh else fallback(first_choice)
    if other is None or other.source.engine in GGUF_ENGINES:
        return None
    return other if request.stored_run().model.engine == other.source.engine else None


def _with_fim_template(model: OpenedModel) -> OpenedModel:
    """The model with the user's fill-in-the-middle template, or else one detected from its tokens."""
    engine = model.engine
    if isinstance(engine, Sampler) or model.engine_request is None:
        return model
    if (given := model.request.spec.fim_template) is not None:
        return replace(model, fim_note=opening_notes.fim_note(given, fim.missing_tokens(engine, given), is_given=True))

    template = fim.choose(engine, engine.info.name)
    request = replace(model.request, sampling=replace(model.request.sampling, fim_template=template))
    model = model.with_engine(replace(model.engine_request, settings=request.sampling))  # nothing was loaded yet
    return replace(model, request=request, fim_note=opening_notes.fim_note(template, (), is_given=False))


def _with_files(model: OpenedModel, source: ModelSource) -> OpenedModel:
    """The model with what its files show."""
    model = replace(model, learned=learned_by(source), size_bytes=model.engine.info.size_bytes)
    if (path := users_files(source)) is not None and path.is_dir():
        model = replace(model, weights=resolve(path))
    # An engine may have unpacked a GGUF file, but the size that counts is that of the user's file.
    if source.path is not None and source.path.suffix == ".gguf" and source.path.is_file():
        model = replace(model, gguf_file=source.path, size_bytes=gguf.file_size(source.path))
    return model
