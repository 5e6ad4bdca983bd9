"""Generate samples from a GGUF file with llama.cpp.

Each sample is a request in a slot of its own, and all slots share each step of the model (continuous batching).
`prompt_cache` computes a prompt once for all its samples. The exception is prompt revision 1: to reproduce the texts of
halo-forge 1.0, a few samples share one request instead.

On a CPU, a sample's text depends only on its seed, not on the rest of the batch. This needs three settings, and each
was measured to be necessary: no flash attention; a separate KV cache for each slot (``kv_unified`` off, and no reuse of
what a slot happens to hold); and only one prompt at a time, because prompts that share a step are split at points that
depend on their lengths.

With weights in floats, K-quants or I-quants, and on a GPU, the order of the sums depends on how many samples share a
step, so `ModelInfo.deterministic` is false. A GPU gets flash attention, all prompts at once, and a unified cache. With
separate caches, a pass of the model covers only slots with consecutive numbers, so each idle slot would add a pass.

`SamplingSettings.reuses_prompts` gives up these three settings for speed, so that texts depend on more than the seed.
Each conversation then keeps one slot.

The cache follows the work: `sizing` plans it, and the model is loaded again whenever a `Batch` needs another size. On a
CPU, a long answer is generated in `segments`, so that it can take its KV cache along. That is left out where it can't
work or gains little: on a GPU, which reads a text again quickly; with the user's own build; and with a sliding window,
whose cache llama.cpp rolls back at each request.

The temperature is applied before the truncations, as in transformers and vLLM. By default llama.cpp would truncate
first, and would apply top-k 40 and min-p 0.05.

A conversation is rendered by llama.cpp and then continued as plain text, because llama.cpp's parser of chat answers
removes some of the tags around thinking. llama.cpp ends the thinking when its budget is used up. The chat parser is
only used for tool calls, and with a thinking budget for ``<think>``, because it closes the tag with the same white
space as the template.

Limits: token ids are not available. A call notices `cancel` only at its next token, so its thread may outlive
`generate` while a long prompt is processed.
"""

from __future__ import annotations

import itertools
import logging
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path

from halo_forge._util.processes.closing import on_failure
from halo_forge._util.verbose import show_once
from halo_forge.errors import Cancelled, EngineError, ModelError, NoToolCalls, TemplateRefused
from halo_forge.models.base import (
    LLAMACPP_NAMES,
    LLAMACPP_SAMPLER_ORDER,
    OFF_VALUES,
    Capabilities,
    ModelInfo,
    Placement,
    SamplingSettings,
    common_prefix_len,
    split_requests,
)
from halo_forge.models.decoding import negligible_tokens
from halo_forge.models.hardware.layout import Card
from halo_forge.models.llamacpp import kv_cache, library, probes
from halo_forge.models.llamacpp.backlog import Answer, Backlog
from halo_forge.models.llamacpp.batch import Batch
from halo_forge.models.llamacpp.build import Build, RunningModel, ServerPlan, usable_gpu_bytes, used_gpus
from halo_forge.models.llamacpp.long_context import room_for_context, with_long_context
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompt_cache import CachedPrefix, PromptCache, Snapshot
from halo_forge.models.llamacpp.prompts import GgufPrompts, tool_advice
from halo_forge.models.llamacpp.segments import FIRST_TOKENS, Segments
from halo_forge.models.llamacpp.sizing import CacheSizer, longest_context
from halo_forge.models.llamacpp.stream import Stream
from halo_forge.models.messages import Prompt, Reply, Request, Tool
from halo_forge.models.prompts import fim, prompting, token_healing
from halo_forge.models.token_limit import ANSWER_TOKENS, USUAL_ANSWER_TOKENS
from halo_forge.models.weights.description import ModelDescription
from halo_forge.models.weights.gguf import file_size, read_header, sha256_of
from halo_forge.sandbox.cgroups import free_memory
from halo_forge.types import JSONObject, PromptStyle, thinking

_log = logging.getLogger(__name__)

_SAMPLES_PER_REQUEST = 4  # without the prompt cache, this many samples share one prefill
_INVARIANT_TYPES = {2, 3, 6, 7, 8}  # Q4_0, Q4_1, Q5_0, Q5_1 and Q8_0, whose sums were measured to ignore the batch
# Q4_0, Q4_K, IQ4_NL and MXFP4, which a CPU copies into another layout. A mapped file would stay in memory beside that.
_REPACKED_TYPES = {2, 12, 20, 39}
_TEST_TOOL = Tool("test", "Shows whether the template prints tools", {"type": "object", "properties": {}})


@dataclass(frozen=True, slots=True)
class _CachedRequest(Request):
    """A request for one sample, with two KV cache snapshots: of the prefix that prompts share, and of its prompt."""

    snapshots: tuple[Snapshot, Snapshot] = field(default_factory=lambda: (Snapshot(), Snapshot()))


class LlamaCppEngine:
    def __init__(
        self,
        path: Path,
        settings: SamplingSettings,
        longest_prompt: int,
        *,
        name: str | None = None,
        longest_answer: int | None = None,
        build: Build | None = None,
        options: LlamaOptions | None = None,
    ) -> None:
        """Read the file's header. `load_model` loads the weights.

        The arguments are those of `halo_forge.models.registry.EngineRequest`, with its options parsed. `build` defaults
        to the llama.cpp that is bundled with halo-forge.
        """
        self.settings = settings
        self._header = header = read_header(path)
        self._vocabulary = header.vocabulary
        options = LlamaOptions() if options is None else options
        self._template = options.template or header.chat_template or ""
        self._build = build = library.build() if build is None else build
        gpus = () if options.gpu_layers == 0 else used_gpus(build.gpus)
        self.on_processors = not gpus
        self.device = " and ".join(gpu.name for gpu in gpus) or "CPU"
        self._prompts = GgufPrompts(path, header, options, settings)
        self.prompt_choice = self._prompts.choice
        self._style = self.prompt_choice.style

        # Whether to keep a token's logits independent of the batch. It is cheap, so non-deterministic models do it too.
        self._is_batch_invariant = not (gpus or options.flash_attention or options.kv_unified)
        backend = f"[{gpus[0].backend}]" if gpus else ""
        runs_as = (*build.settings, *options.shown)
        self.info = ModelInfo(
            name=path.stem if name is None else name,
            source=str(path),
            engine=build.engine,
            engine_version=", ".join([f"{build.program}{backend} {build.version}", *runs_as]),
            runs_as=runs_as,
            sha256=sha256_of(path),
            deterministic=build.is_pinned and self._is_batch_invariant and header.matrix_types <= _INVARIANT_TYPES,
        )

        server_options = _server_options(options, settings, on_gpu=bool(gpus))
        plan = ServerPlan(path, options=server_options, gpus=gpus, template=self._prompts.dated_template)
        if not gpus and header.matrix_types & _REPACKED_TYPES and file_size(path) < free_memory() / 2:
            plan = replace(plan, maps_weights=False)
        reproduces_revision_1 = self.info.deterministic and settings.uses_prompt_revision_1
        self._shares_prompts = not (settings.reuses_prompts or reproduces_revision_1)
        self._has_segments = self._can_split_answers(plan)
        self._sizer = self._first_sizer(plan, longest_prompt, longest_answer)
        self._short_sizer: CacheSizer | None = None  # the fallback if a long context does not load
        if settings.needs_long_context and options.context is None:
            self._take_long_context()
        self._plan = self._sizer.first
        self._expected_samples: int | None = None
        self._has_warned_of_memory = False
        advice = tool_advice(self._template)
        self.capabilities = Capabilities(self._slots, self._context, advice, polls=True, closes_thinking=True)

        self._model: RunningModel | None = None
        self._cache: PromptCache | None = None  # unused for conversations, because each keeps its own slot
        self._shared_prefix, self._prefix_snapshot = "", Snapshot()  # of the latest prompt
        self._mark_tokens: dict[thinking.Marks, list[str]] = {}  # pair of thinking tags -> its special tokens
        self._parser_keeps_think_tag = False  # see `probes.parser_sees_opening`
        self._turn_ends: list[str] = []  # end-of-turn tokens at which llama.cpp would not stop by itself
        self._is_probed = self._has_checked_tools = False
        self._joins_indentation = False  # see `token_healing.joins_indentation`

    def _can_split_answers(self, plan: ServerPlan) -> bool:
        """Whether long answers are generated in segments.

        A small thinking budget fits the first cache anyway, and keeps the chat parser, which can't continue an answer.
        """
        has_small_budget = self.settings.think_budget is not None and self.settings.think_budget < ANSWER_TOKENS
        has_plain_cache = not (plan.gpus or plan.options.kv_unified or kv_cache.has_sliding_window(self._header))
        return self._build.is_pinned and self._shares_prompts and has_plain_cache and not has_small_budget

    def _first_sizer(self, plan: ServerPlan, longest_prompt: int, longest_answer: int | None) -> CacheSizer:
        """`longest_prompt` is in bytes, which is an upper bound for its tokens."""
        settings, thinks = self.settings, bool(self.prompt_choice.thinking)
        max_length = prompting.max_sequence_length(longest_prompt, settings, longest_answer)
        context = max_context = longest_context(plan.options.context, max_length, self._header.context_length)

        # A conversation keeps its slot, and the user's build takes a budget only for a whole answer.
        can_grow = not settings.reuses_prompts and (self._build.is_pinned or settings.think_budget is None)
        if can_grow and plan.options.context is None:
            first_answer = ANSWER_TOKENS if thinks and not self._has_segments else USUAL_ANSWER_TOKENS
            context = min(max_context, prompting.max_sequence_length(longest_prompt, settings, first_answer))
        thinks_long = thinks and settings.max_total_tokens >= ANSWER_TOKENS
        first = replace(plan, context=context)
        return CacheSizer(self._header, first, max_context, thinks=thinks_long, grows_cheaply=self._has_segments)

    def _take_long_context(self) -> None:
        short = self._sizer
        if (long_plan := with_long_context(short.first, self._header)) is not short.first:
            self._sizer, self._short_sizer = short.fixed_to(long_plan), short

    def replica_cards(self) -> tuple[Card, ...]:
        """The cards that replicas can get, without the memory that `CacheSizer` fills in any case."""
        # Other backends, such as Vulkan, ignore the variables that give a replica its cards.
        gpus = [gpu for gpu in self._plan.gpus if gpu.backend in ("CUDA", "ROCm")]
        sizes = [(gpu.free_bytes, usable_gpu_bytes([gpu])) for gpu in gpus]
        return tuple(Card(max(0, usable - max(free - usable, free // 10))) for free, usable in sizes)

    def replica_size(self) -> ModelDescription:
        """What a replica needs on its cards to have the layers and the context that this engine has on all cards."""
        plan, layers = self._plan, self._header.layers
        needed = file_size(plan.path) + room_for_context(plan, self._header, self._context)
        return ModelDescription(needed * min(layers, plan.options.gpu_layers or layers) // layers, format="gguf")

    @property
    def _slots(self) -> int:
        return self._plan.slots

    @property
    def _context(self) -> int:
        return self._sizer.max_context

    @property
    def _may_grow(self) -> bool:
        return self._plan.context < self._context

    def can_continue(self, prompt: Prompt) -> bool:
        return True

    def known_tokens(self, texts: Sequence[str]) -> list[str]:
        return fim.in_vocabulary(texts, {token.decode(errors="replace") for token in self._vocabulary})

    def expect(self, samples: int) -> None:
        self._expected_samples = samples
        if self._model is None:
            self._plan = self._sizer.plan(samples)

    def load_model(self, cancel: threading.Event) -> Placement:
        if self._model is None:
            self._model = self._load(cancel)
            self.on_processors = self._model.placement.device == "CPU"
            if self._shares_prompts:
                self._cache = PromptCache(self._model, self._slots, is_batch_invariant=self._is_batch_invariant)
        return self._model.placement

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        backlog = Backlog(requests)
        # The turns of conversations come one by one, so their number says nothing.
        while (waiting := backlog.count(1 if self.settings.reuses_prompts else self._sizer.first.slots)) != 0:
            if cancel.is_set():
                return
            is_counted = waiting is not None and not self.settings.reuses_prompts
            self._fit_cache(waiting if is_counted else self._expected_samples, backlog.needed_contexts)
            try:
                self.load_model(cancel)
            except Cancelled:
                return

            assert self._model is not None
            self._check_template_shows_tools(self._model)
            batch = Batch(
                self._model,
                self._cache,
                self._plan,
                self._sizer,
                backlog,
                self._split_request,
                self._answer,
                self.info.deterministic,
            )
            yield from batch.replies(cancel)
            if not batch.resizes:
                return

    def _fit_cache(self, samples: int | None, unfinished: Sequence[int]) -> None:
        """Plan the cache for the waiting samples, and unload the model unless its cache serves them as well."""
        plan = self._sizer.plan(samples, unfinished)
        if self._model is not None and self._slots >= plan.slots and self._plan.context >= plan.context:
            return

        usual_slots = min(self._sizer.first.slots, samples or self._sizer.first.slots)
        if plan.slots < usual_slots and plan.slots == self._sizer.fitting_slots(plan):
            self._warn_of_memory(plan.slots, usual_slots)
        self.close()
        self._plan = plan

    def _warn_of_memory(self, slots: int, usual_slots: int) -> None:
        if not self._has_warned_of_memory:
            _log.warning("while long answers fill the memory, %d run at once, instead of %d", slots, usual_slots)
        self._has_warned_of_memory = True

    def close(self) -> None:
        if self._cache is not None:
            self._cache.forget_snapshots()
        if self._model is not None:
            self._model.close()
        self._model = self._cache = None

    def _start(self, cancel: threading.Event) -> RunningModel:
        try:
            return self._build.load(self._plan, cancel)
        except (ModelError, EngineError) as error:
            if self._short_sizer is None:
                raise
            short_plan = self._short_sizer.plan(self._expected_samples)
            model = self._build.load(short_plan, cancel)
            message = "the model did not load with a context of %s tokens (%s), so it gets %s"
            _log.warning(message, f"{self._context:,}", error, f"{short_plan.context:,}")

        self._plan, self._sizer, self._short_sizer = short_plan, self._short_sizer, None
        self.capabilities = replace(self.capabilities, lanes=self._sizer.first.slots, context=self._context)
        return model

    def _load(self, cancel: threading.Event) -> RunningModel:
        model = self._start(cancel)
        if not self._is_probed:
            with on_failure(model.close):
                self._probe(model)
            self._is_probed = True
        return model

    def _probe(self, model: RunningModel) -> None:
        """Check the model, and learn what only a loaded model shows."""
        prompting.check_thinking_options(self.settings, model.render, self.info.name)
        probes.check_model(model, self.settings.fim_template, self._plan.path)
        self._mark_tokens = probes.mark_tokens(model)
        if self._style is PromptStyle.CHAT:
            self._turn_ends = probes.unknown_turn_ends(model, self._prompts.variables)
            self._prompts.warn_of_other_rendering(model)
        else:
            self._joins_indentation = token_healing.joins_indentation(lambda text: len(model.tokenize(text)))

        parses_budget = self.settings.think_budget is not None and self._build.is_pinned and not self._has_segments
        if parses_budget and thinking.THINK.end in self._template:
            self._parser_keeps_think_tag = probes.parser_sees_opening(model, self._prompts.variables)

    def _check_template_shows_tools(self, model: RunningModel) -> None:
        if not self.settings.offers_tools or self._has_checked_tools:
            return
        messages, tools = [{"role": "user", "content": "?"}], {"tools": [_TEST_TOOL.as_dict()]}
        if _TEST_TOOL.description not in model.render(messages, self._prompts.variables, "a tool", tools):
            raise NoToolCalls(f"the chat template of {self.info.name} ignores tools")
        self._has_checked_tools = True

    def _split_request(self, request: Request) -> Iterator[Request]:
        """Split a request into smaller ones for llama.cpp.

        Without the cache, some samples share a request, unless they may end early: aborting a request ends them all.
        """
        prompt = request.prompt
        if isinstance(request, _CachedRequest):
            return iter([request])
        if self._cache is not None and request.count and prompt.lane is None:
            if (prefix := prompt.shared_start()) != self._shared_prefix:
                self._shared_prefix, self._prefix_snapshot = prefix, Snapshot()
            snapshots = self._prefix_snapshot, Snapshot(is_reused=request.count > 1)
            return (_CachedRequest(prompt, index, 1, snapshots) for index in request.indices)
        may_end_early = self._client_side_stops(prompt) or prompt.early_end(self._style) is not None
        may_end_early = may_end_early or self.settings.of(prompt).ends_loops or self._may_grow
        size = min(_SAMPLES_PER_REQUEST, self._slots) if self._build.is_pinned and not may_end_early else 1
        return split_requests([request], lambda: size)

    def _prefixes_to_cache(
        self, model: RunningModel, request: _CachedRequest, text: str, prompt_tokens: Callable[[], Sequence[int]]
    ) -> list[CachedPrefix]:
        """The parts of a prompt to cache: the prefix that it shares with others, and then all but its last token."""
        prefix_snapshot, prompt_snapshot = request.snapshots
        prefix_text = request.prompt.shared_start(text)
        # For reproducible texts, the way in which a prompt is computed must not depend on the number of samples.
        is_sampled = self.settings.of(request.prompt).temperature > 0
        may_have_several_samples = is_sampled if self._is_batch_invariant else prompt_snapshot.is_reused
        if not prefix_text and not may_have_several_samples:
            return []
        tokens = prompt_tokens()
        if not 1 < len(tokens) < self._plan.context:
            return []
        # Tokens are compared, because one may span the end of the prefix. It must stay shorter than ``tokens[:-1]``.
        shared_length = common_prefix_len(model.prompt_tokens(prefix_text), tokens[:-2]) if prefix_text else 0
        whole_prompt = (tokens[:-1], prompt_snapshot)
        return [(tokens[:shared_length], prefix_snapshot), whole_prompt] if shared_length else [whole_prompt]

    def _client_side_stops(self, prompt: Prompt) -> tuple[str, ...]:
        """The stop sequences that halo-forge applies itself, because llama.cpp would apply them to the thinking too.

        Empty if the model cannot think, unless one may start in the part of the answer that is written already.
        """
        has_marks = any(marks.end in self._template for marks in thinking.MARKS)
        may_think = self._style is PromptStyle.CHAT or (has_marks and self.settings.fim_template is None)
        return prompt.stop(self._style) if may_think or prompt.written else ()

    def _answer(self, batch: Batch, request: Request) -> None:
        """Generate the samples of one request, and deliver each to the pool."""
        model, pool, original = batch.model, batch.pool, request.prompt
        prompt = original
        if self._style is PromptStyle.COMPLETION and prompt.written is None:
            prompt = token_healing.heal_prompt(original, joins=self._joins_indentation)
        healed = replace(request, prompt=prompt)

        try:
            text = self._render_prompt(model, prompt)
            show_once("the first prompt", lambda: repr(text))
        except TemplateRefused as error:
            pool.prefill_done()
            for refusal in prompting.refused_by_template(request, error):
                pool.deliver(refusal)
            return

        prompt_fields, opening_tag = self._prompt_fields(prompt, text)
        tokens = cache(lambda: fim.encode(text, model.prompt_tokens))  # only asked for if they are needed
        if text.startswith(fim.CODESTRAL_START):
            prompt_fields["prompt"] = tokens()
        stops, settings = self._client_side_stops(prompt), self.settings.of(prompt)
        stream = Stream(healed, self._style, pool.deliver, opening_tag, stops, settings, self._may_grow, original)
        body = self._body(healed) | prompt_fields | {"timings_per_token": stream.ends_early or bool(prompt.tools)}

        next_prompt_may_start = cache(pool.prefill_done)  # `cache` makes repeated calls harmless
        if not self.on_processors or self.settings.reuses_prompts:  # texts need not be reproducible
            next_prompt_may_start()
        if batch.cache is None or not isinstance(healed, _CachedRequest):
            batch.generate(body, stream, next_prompt_may_start)
            return

        segments = None
        if self._has_segments and "prompt" in body and body["max_tokens"] > FIRST_TOKENS:
            segments = Segments(tokens(), body["max_tokens"], body.get("reasoning_budget_tokens"))
            if not batch.has_room(segments):
                batch.leave(request, segments)
                next_prompt_may_start()
                return

        prefixes = self._prefixes_to_cache(model, healed, text, tokens)
        body["cache_prompt"] = bool(prefixes) or not self._is_batch_invariant
        with batch.cache.slot_with(prefixes) as seat:
            if prefixes and batch.cache.may_overlap(seat.slot):
                next_prompt_may_start()
            if segments is None:
                batch.generate(body | {"id_slot": seat.slot}, stream, next_prompt_may_start)
            else:
                batch.write(Answer(body | {"timings_per_token": True}, stream, segments), seat, next_prompt_may_start)

    def _body(self, request: Request) -> JSONObject:
        prompt, settings = request.prompt, self.settings.of(request.prompt)
        has_client_side_stops = bool(self._client_side_stops(prompt))
        return {
            "n": request.count,
            "seed": prompt.sent_seed(request.first_index),  # choice i gets seed + i
            "max_tokens": settings.max_total_tokens - prompt.written_tokens,
            **sampler_fields(settings),
            "repeat_last_n": self._context,  # the window of both penalties; llama.cpp's default is 64 tokens
            "stop": [*(() if has_client_side_stops else prompt.stop(self._style)), *self._turn_ends],
            "preserved_tokens": [
                *itertools.chain(*self._mark_tokens.values()),
                *self._turn_ends,
                *fim.end_tokens(settings.fim_template),
            ],
            "cache_prompt": prompt.lane is not None,
            # By itself, llama.cpp would give a new conversation the slot of one that is between two turns.
            **({} if prompt.lane is None else {"id_slot": prompt.lane % self._slots}),
            "stream": True,
            "stream_options": {"include_usage": True},
        }

    def _render_prompt(self, model: RunningModel, prompt: Prompt) -> str:
        """The prompt's text. A chat is always rendered here first, so that an error can be blamed on the template."""
        written = "" if prompt.written is None else prompt.written.text
        if self._style is PromptStyle.COMPLETION:
            return prompt.text + written
        about = f"problem '{prompt.id}'"
        text = model.render(prompt.message_dicts(), self._prompts.variables, about, prompt.tool_fields())
        return text.removesuffix(thinking.trailing_start_mark(text)) + written if written else text

    def _prompt_fields(self, prompt: Prompt, text: str) -> tuple[JSONObject, str]:
        """The request fields for the prompt and the thinking budget, and the opening tag to prepend to the answer."""
        settings = self.settings
        if self._style is PromptStyle.COMPLETION:
            return {"prompt": text}, ""
        messages, tools = prompt.message_dicts(), prompt.tool_fields()
        chat = {"messages": messages, "chat_template_kwargs": self._prompts.variables, **tools}
        if tools:  # only the chat parser finds tool calls
            limit = {} if settings.think_budget is None else {"thinking_budget_tokens": settings.think_budget}
            return {**chat, **limit, "reasoning_format": "deepseek"}, ""
        opening_tag = thinking.trailing_start_mark(text)
        if settings.think_budget is None:  # the usual case: the rendered chat is continued as plain text
            return {"prompt": text}, opening_tag
        if (written := prompt.written) is not None:
            open_marks = thinking.marks_of(written.text) if thinking.has_unfinished_thinking(written.text) else None
            left = max(0, settings.think_budget - prompt.written_tokens)
            return {"prompt": text, **(_budget_fields(left, open_marks, is_open=True) if open_marks else {})}, ""
        if not self._build.is_pinned:  # the user's build takes a budget only in a chat, for tags that its parser knows
            return {**chat, "thinking_budget_tokens": settings.think_budget}, opening_tag

        def evidence_score(marks: thinking.Marks) -> int:
            return (marks.end in self._template) + (marks.start in text) + (marks in self._mark_tokens)

        # llama.cpp can watch for only one pair of tags, so take the pair that the model most likely uses.
        marks = thinking.marks_of(opening_tag) or max(thinking.MARKS, key=evidence_score)
        if marks is thinking.THINK and self._parser_keeps_think_tag:
            return {**chat, **_budget_fields(settings.think_budget, marks, is_open=False)}, ""
        return {"prompt": text, **_budget_fields(settings.think_budget, marks, is_open=bool(opening_tag))}, opening_tag


def _budget_fields(tokens: int, marks: thinking.Marks, *, is_open: bool) -> JSONObject:
    """The fields that close the thinking after `tokens`. It `is_open` if the prompt has its opening tag."""
    return {
        "reasoning_budget_tokens": tokens,
        "reasoning_budget_start_tag": library.DUMMY_OPENING_TAG if is_open else marks.start,
        "reasoning_budget_end_tags": [marks.between + marks.end, marks.end],  # llama.cpp forces the first
        "reasoning_budget_message": "",
    }


def _server_options(options: LlamaOptions, settings: SamplingSettings, *, on_gpu: bool) -> LlamaOptions:
    """The user's options, with the defaults that depend on the device and the kind of work."""
    if settings.reuses_prompts and not on_gpu:
        return options.for_long_prompts()
    # No unified cache for conversations or a fixed context: long sequences slow all slots, and none has a limit.
    if on_gpu and options.kv_unified is None and not settings.reuses_prompts and options.context is None:
        return replace(options, kv_unified=True)
    return options


def sampler_fields(settings: SamplingSettings) -> JSONObject:
    """The request's fields for llama.cpp's samplers. Only those that are listed are applied, in their order."""
    return {
        "samplers": list(LLAMACPP_SAMPLER_ORDER),
        "temperature": settings.temperature,
        "top_p": settings.top_p,
        **{LLAMACPP_NAMES.get(name, name): value for name, value in (OFF_VALUES | settings.controls).items()},
        **negligible_tokens.prefilter_fields(settings, penalties=True),
    }
