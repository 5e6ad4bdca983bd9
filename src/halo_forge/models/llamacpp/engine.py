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

llama.cpp allocates its whole cache when it loads a model. So the cache starts with room for short answers, whatever
the token limit. When answers outgrow it, the model is loaded again with twice the context for each slot, and with fewer
slots if memory is short. A GPU's slots share their cache, so there a few long answers change nothing.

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
import os
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from halo_forge._util.closing import on_failure
from halo_forge._util.verbose import show_once
from halo_forge.errors import Cancelled, EngineError, ModelError, NoToolCalls, TemplateRefused, convert_errors
from halo_forge.models import fim, negligible_tokens, prompting, token_healing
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
from halo_forge.models.description import ModelDescription
from halo_forge.models.gguf import file_size, read_header, sha256_of
from halo_forge.models.layout import Card
from halo_forge.models.llamacpp import kv_cache, library
from halo_forge.models.llamacpp.build import Build, Gpu, RunningModel, ServerPlan, usable_gpu_bytes, used_gpus
from halo_forge.models.llamacpp.long_context import room_for_context, with_long_context
from halo_forge.models.llamacpp.options import LlamaOptions
from halo_forge.models.llamacpp.prompt_cache import CachedPrefix, PromptCache, Snapshot
from halo_forge.models.llamacpp.prompts import GgufPrompts
from halo_forge.models.llamacpp.stream import Stream
from halo_forge.models.messages import Prompt, Reply, Request, Tool
from halo_forge.models.request_pool import ThreadRequestPool
from halo_forge.models.token_limit import ANSWER_TOKENS, USUAL_ANSWER_TOKENS
from halo_forge.types import Anomaly, FinishReason, JSONObject, PromptStyle, thinking

_log = logging.getLogger(__name__)

_CPU_SLOTS, _MAX_GPU_SLOTS = 16, 64  # a slot generates one sample at a time
_SAMPLES_PER_REQUEST = 4  # without the prompt cache, this many samples share one prefill
_KV_FRACTION = 0.25  # of the machine's memory, for the keys and values of all slots
_GPU_KV_FRACTION = 0.5  # of the GPUs' memory that the weights leave free
_INVARIANT_TYPES = {2, 3, 6, 7, 8}  # Q4_0, Q4_1, Q5_0, Q5_1 and Q8_0, whose sums were measured to ignore the batch
_DEFAULT_CONTEXT = 4096  # if the file does not give one
_TOOL_ADVICE = "give it a chat template that handles tools with --engine-option chat_template=FILE"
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
        # `longest_prompt` is in bytes, which is an upper bound for its tokens.
        max_length = prompting.max_sequence_length(longest_prompt, settings, longest_answer)
        self._context = _choose_context(options.context, max_length, header.context_length)
        self._build = build = library.build() if build is None else build
        gpus = () if options.gpu_layers == 0 else used_gpus(build.gpus)
        self.on_processors = not gpus
        self.device = " and ".join(gpu.name for gpu in gpus) or "CPU"
        server_options = options
        if settings.reuses_prompts and self.on_processors:
            server_options = options.for_long_prompts()
        # No unified cache for conversations or a fixed context: long sequences slow all slots, and none has a limit.
        if gpus and options.kv_unified is None and not settings.reuses_prompts and options.context is None:
            server_options = replace(options, kv_unified=True)
        self._prompts = GgufPrompts(path, header, options, settings)
        self.prompt_choice = self._prompts.choice
        self._style = self.prompt_choice.style
        # A conversation keeps its slot, and the user's build takes a budget only for a whole answer.
        can_grow = not settings.reuses_prompts and (build.is_pinned or settings.think_budget is None)
        first_answer = ANSWER_TOKENS if self.prompt_choice.thinking else USUAL_ANSWER_TOKENS
        first_context = min(self._context, prompting.max_sequence_length(longest_prompt, settings, first_answer))
        context = first_context if can_grow and options.context is None else self._context
        self._plan = self._with_context(ServerPlan(path, options=server_options, gpus=gpus), context)
        self._short_plan: ServerPlan | None = None  # the fallback if a long context does not load
        if settings.needs_long_context and options.context is None:
            long_plan = with_long_context(self._plan, header)
            self._short_plan = None if long_plan is self._plan else self._plan
            self._plan = long_plan
            self._context = long_plan.context
        # Whether to keep a token's logits independent of the batch. It is cheap, so non-deterministic models do it too.
        self._is_batch_invariant = not (gpus or options.flash_attention or options.kv_unified)
        backend = f"[{gpus[0].backend}]" if gpus else ""
        self.capabilities = Capabilities(self._slots, self._context, _TOOL_ADVICE, polls=True, closes_thinking=True)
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
        self._model: RunningModel | None = None
        self._cache: PromptCache | None = None  # unused for conversations, because each keeps its own slot
        self._shared_prefix, self._prefix_snapshot = "", Snapshot()  # of the latest prompt
        self._mark_tokens: dict[thinking.Marks, list[str]] = {}  # pair of thinking tags -> its special tokens
        self._parser_keeps_think_tag = False  # see `_parser_sees_opening`
        self._turn_ends: list[str] = []  # end-of-turn tokens at which llama.cpp would not stop by itself
        self._has_checked_tools = False
        self._joins_indentation = False  # see `token_healing.joins_indentation`

    def _with_context(self, plan: ServerPlan, context: int) -> ServerPlan:
        """`plan` with this context for each slot, and with the slots that then fit."""
        slot_bytes = kv_cache.slot_bytes(self._header, context, plan.options, on_gpu=bool(plan.gpus))
        checkpoint_bytes = kv_cache.checkpoint_bytes(self._header, context, plan.options)
        slots = plan.options.slots or _choose_slot_count(slot_bytes, checkpoint_bytes, file_size(plan.path), plan.gpus)
        return replace(plan, context=context, slots=slots)

    def replica_cards(self) -> tuple[Card, ...]:
        """The cards that replicas can get, without the memory that `_choose_slot_count` fills in any case."""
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
    def _may_grow(self) -> bool:
        return self._plan.context < self._context

    def can_continue(self, prompt: Prompt) -> bool:
        return True

    def known_tokens(self, texts: Sequence[str]) -> list[str]:
        return fim.in_vocabulary(texts, {token.decode(errors="replace") for token in self._vocabulary})

    def load_model(self, cancel: threading.Event) -> Placement:
        if self._model is None:
            self._model = self._load(cancel)
            self.on_processors = self._model.placement.device == "CPU"
            reproduces_revision_1 = self.info.deterministic and self.settings.uses_prompt_revision_1
            if not (self.settings.reuses_prompts or reproduces_revision_1):
                self._cache = PromptCache(self._model, self._slots, is_batch_invariant=self._is_batch_invariant)
        return self._model.placement

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        source = iter(requests)
        waiting = deque(itertools.islice(source, 1))
        while waiting and not cancel.is_set():
            try:
                self.load_model(cancel)
            except Cancelled:
                return
            yield from self._until_cache_is_full(waiting, source, cancel)
            if waiting and not cancel.is_set():
                self._enlarge_cache()

    def _until_cache_is_full(
        self, waiting: deque[Request], source: Iterator[Request], cancel: threading.Event
    ) -> Iterator[Reply]:
        """Answer the `waiting` requests, and then those of `source`. Those that need a larger cache stay waiting."""
        assert self._model is not None
        self._check_template_shows_tools(self._model)
        prompts: dict[tuple[str, int], Prompt] = {}  # of the running samples
        outgrown: list[Request] = []

        def groups() -> Iterator[Request]:
            while not outgrown and (request := waiting.popleft() if waiting else next(source, None)) is not None:
                for group in self._split_request(request):
                    if outgrown:
                        waiting.append(Request(group.prompt, group.first_index, group.count))
                        continue
                    prompts.update({(group.prompt.id, index): group.prompt for index in group.indices})
                    yield group

        for reply in ThreadRequestPool(groups(), self._slots, cancel, partial(self._answer, self._model)).samples():
            prompt = prompts.pop(reply.key, None)
            lacks_room = reply.finish_reason is FinishReason.CONTEXT or Anomaly.CONTEXT_FULL in (reply.anomalies or ())
            if prompt is None or not (lacks_room and self._may_grow):
                yield reply
            elif self.info.deterministic or not reply.text:  # its text must not depend on when the cache grew
                outgrown.append(Request(prompt, reply.index))
            else:
                outgrown.append(Request(replace(prompt, written=reply), reply.index))
        waiting.extendleft(outgrown)

    def _enlarge_cache(self) -> None:
        slots = self._slots
        self.close()
        self._plan = self._with_context(self._plan, min(2 * self._plan.context, self._context))
        if self._slots < slots:
            _log.warning("long answers fill the memory with %d samples at once; continuing with %d", slots, self._slots)

    def close(self) -> None:
        if self._model is not None:
            self._model.close()
        self._model = self._cache = None
        self._shared_prefix, self._prefix_snapshot = "", Snapshot()

    def _start(self, cancel: threading.Event) -> RunningModel:
        try:
            return self._build.load(self._plan, cancel)
        except (ModelError, EngineError) as error:
            if self._short_plan is None:
                raise
            model = self._build.load(self._short_plan, cancel)
            message = "the model did not load with a context of %s tokens (%s), so it gets %s"
            _log.warning(message, f"{self._context:,}", error, f"{self._short_plan.context:,}")

        self._plan = self._short_plan
        self._context = self._plan.context
        self.capabilities = replace(self.capabilities, lanes=self._slots, context=self._context)
        return model

    def _load(self, cancel: threading.Event) -> RunningModel:
        model = self._start(cancel)
        with on_failure(model.close):
            prompting.check_thinking_options(self.settings, model.render, self.info.name)
            self._check_model(model)
            self._mark_tokens = _mark_tokens(model)
            if self._style is PromptStyle.CHAT:
                self._turn_ends = _unknown_turn_ends(model, self._prompts.variables)
                self._prompts.warn_of_other_rendering(model)
            else:
                self._joins_indentation = token_healing.joins_indentation(lambda text: len(model.tokenize(text)))
            has_think_budget = self.settings.think_budget is not None
            if self._build.is_pinned and has_think_budget and thinking.THINK.end in self._template:
                self._parser_keeps_think_tag = _parser_sees_opening(model, self._prompts.variables)
        return model

    def _check_model(self, model: RunningModel) -> None:
        def round_trip(text: str) -> str:
            return "".join(piece for _, piece in model.tokenize(text))

        prompting.check_round_trip(round_trip, self.settings.fim_template, str(self._plan.path))
        body = {"prompt": "?", "n_predict": 1, "n_probs": 1, "temperature": 0, "cache_prompt": False}
        steps = model.post("/completion", body, timeout_s=None).json().get("completion_probabilities", ())
        if any(step.get("logprob", 0) is None for step in steps):  # JSON has null for NaN
            raise prompting.not_finite_error(self._plan.path)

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
        if self._cache is not None and request.count and prompt.lane is None:
            if (prefix := prompt.shared_start()) != self._shared_prefix:
                self._shared_prefix, self._prefix_snapshot = prefix, Snapshot()
            snapshots = self._prefix_snapshot, Snapshot(is_reused=request.count > 1)
            return (_CachedRequest(prompt, index, 1, snapshots) for index in request.indices)
        may_end_early = self._client_side_stops(prompt) or prompt.early_end(self._style) is not None
        may_end_early = may_end_early or self.settings.of(prompt).ends_loops or self._may_grow
        size = min(_SAMPLES_PER_REQUEST, self._slots) if self._build.is_pinned and not may_end_early else 1
        return split_requests([request], lambda: size)

    def _prefixes_to_cache(self, model: RunningModel, request: _CachedRequest, text: str) -> list[CachedPrefix]:
        """The parts of a prompt to cache: the prefix that it shares with others, and then all but its last token."""
        prefix_snapshot, prompt_snapshot = request.snapshots
        prefix_text = request.prompt.shared_start(text)
        # For reproducible texts, the way in which a prompt is computed must not depend on the number of samples.
        is_sampled = self.settings.of(request.prompt).temperature > 0
        may_have_several_samples = is_sampled if self._is_batch_invariant else prompt_snapshot.is_reused
        if not prefix_text and not may_have_several_samples:
            return []
        tokens = fim.encode(text, model.prompt_tokens)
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

    def _answer(self, model: RunningModel, request: Request, pool: ThreadRequestPool) -> None:
        """Generate the samples of one request, and deliver each to the pool."""
        original = prompt = request.prompt
        if self._style is PromptStyle.COMPLETION and prompt.written is None:
            prompt = token_healing.heal_prompt(original, joins=self._joins_indentation)
            request = replace(request, prompt=prompt)

        def deliver_restored(reply: Reply) -> None:
            pool.deliver(token_healing.restore_reply(reply, original, prompt))

        try:
            text = self._render_prompt(model, prompt)
            show_once("the first prompt", lambda: repr(text))
        except TemplateRefused as error:
            pool.prefill_done()
            for refusal in prompting.refused_by_template(request, error):
                pool.deliver(refusal)
            return
        prompt_fields, opening_tag = self._prompt_fields(prompt, text)
        stops, settings = self._client_side_stops(prompt), self.settings.of(prompt)
        stream = Stream(request, self._style, deliver_restored, opening_tag, stops, settings, self._may_grow)
        if text.startswith(fim.CODESTRAL_START):
            prompt_fields["prompt"] = fim.encode(text, model.prompt_tokens)
        body = self._body(request) | prompt_fields | {"timings_per_token": stream.ends_early or bool(prompt.tools)}
        next_prompt_may_start = cache(pool.prefill_done)  # `cache` makes repeated calls harmless
        if not self.on_processors or self.settings.reuses_prompts:  # texts need not be reproducible
            next_prompt_may_start()
        with ExitStack() as reserved:
            if self._cache is not None and isinstance(request, _CachedRequest):
                prefixes = self._prefixes_to_cache(model, request, text)
                slot = reserved.enter_context(self._cache.slot_with(prefixes))
                body |= {"id_slot": slot, "cache_prompt": bool(prefixes) or not self._is_batch_invariant}
                if prefixes and self._cache.may_overlap(slot):
                    next_prompt_may_start()
            if not pool.stopped():
                _generate(model, body, stream, next_prompt_may_start, pool.stopped)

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


def _generate(
    model: RunningModel, body: JSONObject, stream: Stream, on_chunk: Callable[[], None], stopped: Callable[[], bool]
) -> None:
    errors: list[Exception] = []
    problem_id = stream.request.prompt.id

    def receive(chunk: dict[str, Any]) -> bool:  # True ends the call; exceptions cannot pass through C++
        on_chunk()
        try:
            stream.receive(chunk)
        except Exception as error:
            errors.append(error)
        return bool(errors) or stopped() or (stream.ends_early and not stream.missing)

    with convert_errors(Exception, to=EngineError, prefix=f"llama.cpp failed on problem '{problem_id}'"):
        model.generate(body, receive)
    if errors:
        raise errors[0]
    if stream.missing and not stopped():
        raise EngineError(f"llama.cpp left {stream.missing} samples of problem '{problem_id}' unfinished")


def sampler_fields(settings: SamplingSettings) -> JSONObject:
    """The request's fields for llama.cpp's samplers. Only those that are listed are applied, in their order."""
    return {
        "samplers": list(LLAMACPP_SAMPLER_ORDER),
        "temperature": settings.temperature,
        "top_p": settings.top_p,
        **{LLAMACPP_NAMES.get(name, name): value for name, value in (OFF_VALUES | settings.controls).items()},
        **negligible_tokens.prefilter_fields(settings, penalties=True),
    }


def _unknown_turn_ends(model: RunningModel, arguments: JSONObject) -> list[str]:
    """The special token with which the chat template ends an answer, if llama.cpp would generate past it."""
    answer = "an answer"
    turns = (("user", "a question"), ("assistant", answer), ("user", "another question"))
    try:
        text = model.render([{"role": role, "content": content} for role, content in turns], arguments, "a question")
    except TemplateRefused:
        return []
    tokens_after = model.tokenize(text.rpartition(answer)[2].strip()) if answer in text else []
    if not tokens_after or thinking.is_mark(tokens_after[0][1]) or not model.is_special(tokens_after[0][1]):
        return []
    token, piece = tokens_after[0]
    # Force the model to write that token, and see whether llama.cpp stops there.
    body = {"prompt": "?", "n_predict": 2, "temperature": 0, "logit_bias": [[token, 1e4]], "cache_prompt": False}
    return [piece] if model.post("/completion", body).json().get("stop_type") == "limit" else []


def _mark_tokens(model: RunningModel) -> dict[thinking.Marks, list[str]]:
    """The kinds of thinking tags that the model has tokens for, each with those tokens.

    llama.cpp would drop these special tokens from the text unless a request lists them. The tokens of other kinds of
    tags are left out, because one of them may be the model's EOS, as ``<|end|>`` is for Phi.
    """

    def tokens(text: str) -> list[str]:
        return [piece for _, piece in model.tokenize(text) if thinking.is_mark(piece)]

    known_marks = (marks for marks in thinking.MARKS if tokens(marks.start + marks.end))
    return {marks: tokens(marks.start + marks.between + marks.end) for marks in known_marks}


def _parser_sees_opening(model: RunningModel, arguments: JSONObject) -> bool:
    """Whether llama.cpp's parser of chat answers keeps the opening thinking tag when the chat template writes it."""
    messages = [{"role": "user", "content": "?"}]
    if not thinking.trailing_start_mark(model.render(messages, arguments, "a question")):
        return True
    reply = model.post(
        "/v1/chat/completions", {"messages": messages, "chat_template_kwargs": arguments, "max_tokens": 1}
    ).json()
    return any(thinking.thinks(choice["message"]["content"]) for choice in reply.get("choices", ()))


def _choose_context(chosen: int | None, needed: int, max_context: int | None) -> int:
    """The context length of one slot, in tokens: the user's choice, or what the longest prompt and answer need."""
    if chosen is None:
        return min(needed, max_context or _DEFAULT_CONTEXT)
    if max_context is not None and chosen > max_context:  # llama.cpp would silently shorten it
        raise ModelError(
            f"--engine-option context={chosen}: the model has a context of {max_context}; give that or less"
        )
    return chosen


def _choose_slot_count(slot_bytes: int, checkpoint_bytes: int, weight_bytes: int, gpus: Sequence[Gpu]) -> int:
    """The number of concurrent samples: as many as are fast and have room for their caches and checkpoints."""
    main_memory = _KV_FRACTION * os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    if not gpus:
        return max(1, min(_CPU_SLOTS, int(main_memory / max(1, slot_bytes + checkpoint_bytes))))
    free = sum(gpu.free_bytes for gpu in gpus)
    # If the weights do not fit, llama.cpp keeps some layers on the CPU, and each slot moves more of them there.
    gpu_memory = max(_GPU_KV_FRACTION * (free - weight_bytes), free / 10)
    fitting = min(gpu_memory / max(1, slot_bytes), main_memory / max(1, checkpoint_bytes))
    return max(1, min(_MAX_GPU_SLOTS, int(fitting)))
