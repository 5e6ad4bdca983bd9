"""Engine ``openai``: a model behind a server, such as vLLM, llama-server, SGLang, Ollama, OpenAI or Anthropic.

Each sample is a separate request with its own seed, so that a finished sample is delivered even if others fail. Only
vLLM returns several samples of a prompt for one request: its choice i gets the seed plus i, as in `Prompt.seed_of`, and
it reports the token ids of each choice. For a llama-server, `affinity` orders the samples to get prompt cache hits.

In this package, `requesting` gets the samples of one request, `request_format` builds its body, `sender` sends it,
and `reply` parses the response. This module decides whether failures concern single samples or the whole run.

Limits: no server guarantees that a sample is independent of the other requests that it processes, so
`ModelInfo.deterministic` is false. ``Sample.seed`` is ``None`` if the server accepts no seed. Most other servers than
llama-server, vLLM and SGLang apply their own top-k and penalties. The module `prompts` chooses between chat and
completion prompts.
"""

from __future__ import annotations

import os
import threading
from collections.abc import Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from itertools import chain

from halo_forge._util.secrets import secrets_in
from halo_forge.answers.opened_thinking import Opening
from halo_forge.errors import EngineError
from halo_forge.models.base import Capabilities, ModelInfo, SamplingSettings, split_requests
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts.prompt_style import WITHOUT_TEMPLATE, PromptChoice
from halo_forge.models.prompts.prompting import style_of
from halo_forge.models.remote.affinity import SlotAffinity
from halo_forge.models.remote.apis.first_format import first_format
from halo_forge.models.remote.connecting import connection
from halo_forge.models.remote.connecting.address import Address
from halo_forge.models.remote.connecting.credentials import Credentials
from halo_forge.models.remote.connecting.http import RetryPolicy, ServerClient, ask_server
from halo_forge.models.remote.continuation import Continuation
from halo_forge.models.remote.discovery import servers
from halo_forge.models.remote.discovery.effort import with_tested_effort
from halo_forge.models.remote.discovery.fingerprint import take_fingerprint
from halo_forge.models.remote.discovery.listed_prices import Pricing
from halo_forge.models.remote.discovery.model_names import name_in_results
from halo_forge.models.remote.discovery.prompts import find_prompts, known_tokens
from halo_forge.models.remote.failures import FatalRefusal
from halo_forge.models.remote.requesting import Requester
from halo_forge.models.remote.server_kinds import OLLAMA, OTHER, Overflow, ServedModel
from halo_forge.models.request_pool import AsyncRequestPool, EventLoopThread
from halo_forge.models.spending import Spending
from halo_forge.types import JSONObject, PromptStyle

# below this temperature vLLM decodes greedily, and then refuses several samples in one request
_GREEDY_TEMPERATURE = 1e-5
_BASE_TIMEOUT_S = 300.0  # a request times out after this many seconds without data …
_TIMEOUT_PER_TOKEN_S = 0.2  # … plus this many for each token, since a server may not stream them
_FAILOVER_OUTAGE_S = 30.0  # give up on a server after this long an outage, if others can take over
# For the first queries to a server. The previous run may have used up a limit on requests a minute.
_STARTUP_RETRIES = RetryPolicy(timeout_s=30.0, max_outage_s=2.0, max_attempts=3, max_throttled_s=90.0)
# If this many problems in a row get no answer, the server is at fault and not the prompts. Failures arrive sooner than
# answers, so this many rounds of concurrent requests have to fail too.
_MAX_FAILED_PROBLEMS, _MAX_FAILED_ROUNDS = 10, 3


class OpenAIEngine:
    """The `Engine` for one server. It also implements `ServesWeights`, `GrowsContext` and `fim.KnowsTokens`."""

    def __init__(
        self,
        address: Address,
        settings: SamplingSettings,
        *,
        key: str | None = None,
        headers: Mapping[str, str] | None = None,
        concurrency: int | None = None,
        retry: RetryPolicy | None = None,
        longest_answer: int | None = None,
        chosen: Mapping[str, str] | None = None,
        has_others: bool = False,
        dry_run: bool = False,
        spending: Spending | None = None,
        known_as: str = "",
    ) -> None:
        """Connect to the server and find the model.

        Args:
            concurrency: number of concurrent samples; the default depends on the kind of server.
            longest_answer: tokens of the longest answer, if problems override `settings`; by default from `settings`.
            chosen: each sampling setting that the user set explicitly -> its command-line option.
            has_others: whether the run has other servers. If so, the engine gives up on this one sooner.
            dry_run: if true, nothing is generated, not even to test the model's name.
            spending: that of the run, if it has other servers.
            known_as: the user's name for the model in results. Replies may have that name too.
        """
        credentials = Credentials.of(key, headers or {}, os.environ).also_masking(secrets_in(settings.request_fields))
        style = style_of(settings, PromptStyle.CHAT)
        answer_tokens = settings.max_total_tokens if longest_answer is None else longest_answer
        if retry is None:
            retry = RetryPolicy(_BASE_TIMEOUT_S + _TIMEOUT_PER_TOKEN_S * answer_tokens)
            retry = replace(retry, max_outage_s=_FAILOVER_OUTAGE_S) if has_others else retry

        async def find(client: ServerClient) -> tuple[ServedModel, PromptChoice]:
            served = await servers.find_served_model(client, address, style, dry_run=dry_run)
            served = replace(served, is_named_by_user=address.model is not None)
            served, choice = await find_prompts(client, served, settings)
            if settings.reasoning_effort is not None and choice.style is PromptStyle.CHAT:
                served = await with_tested_effort(client, served, settings.reasoning_effort, dry_run=dry_run)
            return served, choice

        model, self._prompt_choice = ask_server(address, credentials, _STARTUP_RETRIES, find)
        style = self._prompt_choice.style
        self._dry_run = dry_run
        self.settings = servers.settings_for_server(settings, style, model)
        request_format = first_format(model, style, address.api_path, settings, chosen or {})
        request_format.chosen_fields(self.settings)  # raises if the server is known to ignore a setting
        self._has_others = has_others
        self._max_conversations = _parallel_conversations(model, address) if concurrency is None else concurrency
        # A request that waits in the server's queue would get any slot, and not the one that has its prompt.
        self._uses_affinity = (
            model.slots is not None and self._max_conversations <= model.slots and not settings.reuses_prompts
        )
        self._concurrency = self._max_conversations if self._uses_affinity else (concurrency or model.concurrency)
        self._is_hosted = model.kind.is_generic and not address.is_local and bool(credentials.keys)
        self._client = ServerClient(address, credentials, retry)
        self._client.root = model.root or self._client.root
        self.spending = spending or Spending()
        self._pricing = Pricing.of(address, model, settings)
        self._requester = Requester(
            self._client,
            request_format,
            self.settings,
            chosen or {},
            self._concurrency,
            self.spending,
            self._pricing,
            known_as,
        )
        if self._prompt_choice.thinking or settings.reasoning_effort not in (None, "none") or settings.reuses_prompts:
            self.use_whole_context()
        self._continuation = Continuation(self._requester)
        self.info = ModelInfo(
            name=name_in_results(model.name),
            source=f"{address.base}{address.api_path}#{model.name}",
            engine="openai",
            engine_version=f"{connection.LIBRARY}, server: {model.kind.name}",
            runs_as=(f"server: {(OTHER if model.kind.is_generic else model.kind).name}",),
            deterministic=False,
        )
        self._loop = EventLoopThread()

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        is_failing = threading.Event()
        try:
            with closing(self._replies(requests, cancel, is_failing)) as samples:
                yield from self._raise_if_all_fail(
                    self._hold_until_thinking_verified(samples, cancel), cancel, is_failing
                )
        except FatalRefusal as refusal:
            raise refusal if self._requester.has_answered or refusal.mistake is None else refusal.mistake from None

    def _replies(
        self, requests: Iterable[Request], cancel: threading.Event, is_failing: threading.Event
    ) -> Generator[Reply, None, None]:
        affinity = SlotAffinity(requests, self._concurrency) if self._uses_affinity else None
        groups = affinity or chain.from_iterable(
            split_requests([request], partial(self._group_size, request.prompt)) for request in requests
        )
        pool = AsyncRequestPool(groups, self._concurrency, cancel, self._loop, self._continuation.answer)
        with closing(pool.samples(is_failing)) as samples:
            for sample in samples:
                if affinity is not None:
                    affinity.finished(sample)
                yield sample

    def close(self) -> None:
        if not self._loop.loop.is_closed():
            self._loop.close(self._client.aclose())

    @property
    def prompt_choice(self) -> PromptChoice:
        """The prompts in use. A server may say only in reply to the first request that it has no chat template."""
        return self._prompt_choice if self._requester.format.style is self._prompt_choice.style else WITHOUT_TEMPLATE

    def known_tokens(self, texts: Sequence[str]) -> list[str] | None:
        return self._loop.start(known_tokens(self._client, self._requester.format.model, texts)).result()

    def use_whole_context(self) -> None:
        self._requester.use_whole_context()

    def can_continue(self, prompt: Prompt) -> bool:
        return self._dry_run or self._loop.start(self._continuation.is_possible(prompt)).result()

    def find_opening(self, prompt: Prompt, may_ask: bool) -> Opening | None:
        if self._dry_run:
            return None
        return self._loop.start(self._requester.opened_thinking.find(prompt, may_ask=may_ask)).result()

    def fingerprint(self) -> JSONObject:
        coroutine = take_fingerprint(self._client, self._requester.format.model, may_generate=not self._dry_run)
        return self._loop.start(coroutine).result()

    @property
    def omitted_settings(self) -> tuple[str, ...]:
        return self._requester.format.omitted

    @property
    def outage_s(self) -> float | None:
        return self._client.outage_s

    @property
    def capabilities(self) -> Capabilities:
        opening = self._requester.opened_thinking.known
        return Capabilities(
            lanes=self._max_conversations,
            context=self._requester.checks.context,
            tool_advice=self._requester.format.model.kind.tool_advice,
            polls=True,
            tells_context_later=self._requester.needs_context,
            fills_context=self._requester.format.model.kind.overflow is Overflow.LOWERS_LIMIT,
            grows_context=self._requester.ollama_context.grows,
            is_hosted=self._is_hosted,
            may_exceed_limit=self.settings.limit.has_room and self._requester.format.model.kind.is_generic,
            closes_thinking=self._requester.format.model.kind.think_budget is not None,
            prices=self._pricing.prices,
            cheaper_tier=self._pricing.cheaper_tier,
            thinking_opened=None if opening is None else opening.marks.start,
        )

    def _group_size(self, prompt: Prompt) -> int:
        settings = self.settings.of(prompt)
        may_be_greedy = settings.temperature < _GREEDY_TEMPERATURE or "temperature" in (settings.left_to_server or ())
        may_end_early = prompt.program_end is not None or settings.ends_loops  # closing a stream ends all its samples
        if may_be_greedy or may_end_early or self.spending.limit is not None:
            return 1
        return min(self._requester.format.max_samples, self._concurrency)

    def _hold_until_thinking_verified(self, samples: Iterable[Reply], cancel: threading.Event) -> Iterator[Reply]:
        """Yield the samples, but delay them while the server may be ignoring the thinking setting.

        If the server does ignore it, an error is raised and none of these samples is stored.
        """
        held: list[Reply] = []
        for sample in samples:
            held.append(sample)
            if self._requester.checks.missing_thinking_error is None:
                yield from held
                held = []
        if held and not cancel.is_set() and (error := self._requester.checks.missing_thinking_error) is not None:
            raise error

    def _raise_if_all_fail(
        self, samples: Iterable[Reply], cancel: threading.Event, is_failing: threading.Event
    ) -> Iterator[Reply]:
        """Yield the samples, and raise an error if the server fails on too many problems in a row.

        Failed samples are delayed until the server answers another prompt. Before the error, `is_failing` holds new
        requests back, and the running ones are awaited, since they may be paid for.
        """
        failures: list[Reply] = []
        problem_ids: set[str] = set()
        for sample in samples:
            if sample.error is None:
                yield from (*failures, sample)
                failures, problem_ids = [], set()
                is_failing.clear()
            elif sample.prompt_id in self._requester.moderated_ids:  # the prompt is at fault, not the server
                yield sample
            else:
                failures.append(sample)
                problem_ids.add(sample.prompt_id)
                if len(problem_ids) >= _MAX_FAILED_PROBLEMS and len(failures) >= _MAX_FAILED_ROUNDS * self._concurrency:
                    is_failing.set()
        if cancel.is_set():
            return
        # A server that never answered has failed as a whole if it rejected a request, or if others can take over.
        may_fail_as_whole = self._requester.rejection_error is not None or self._has_others
        if is_failing.is_set() or (failures and not self._requester.has_answered and may_fail_as_whole):
            raise self._final_error(failures)
        yield from failures

    def _final_error(self, failed: list[Reply]) -> Exception:
        if self._requester.rejection_error is not None and not self._requester.has_answered:
            return self._requester.rejection_error
        last = failed[-1]
        return EngineError(
            f"the server at {self._client.base} gave no answer for {len(failed)} samples in a row, "
            f"the last of problem '{last.prompt_id}': ",
            last.error,
        )


def _parallel_conversations(model: ServedModel, address: Address) -> int:
    """How many conversations can run in parallel without evicting each other from the server's cache."""
    if model.kind is not OLLAMA:
        return min(model.concurrency, model.slots or model.concurrency)
    # Ollama has one slot unless this variable gives it more, and its API does not say how many it has.
    slots = os.environ.get("OLLAMA_NUM_PARALLEL", "") if address.is_local else ""
    return max(1, int(slots)) if slots.isascii() and slots.isdecimal() else 1


def default_sampling(address: Address, credentials: Credentials) -> dict[str, float] | None:
    """The server's own sampling settings, named as in `SamplingSettings`; ``None`` if it does not show them."""
    return ask_server(address, credentials, _STARTUP_RETRIES, lambda client: servers.default_sampling(client, address))
