"""Get the samples of one request from a server, retrying until there are answers or a reason for giving up.

A server's failure never counts against the model: a sample without an answer has `FinishReason.ERROR`. Only a prompt
that the server refuses as longer than the context, an answer that was aborted in a loop, and a refusal of what the
model wrote (`halo_forge.models.remote.refusals`) count against the model.
"""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
from collections.abc import Awaitable, Callable, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, replace
from functools import partial
from http import HTTPStatus
from pathlib import PurePath

from halo_forge.advice import say
from halo_forge.errors import ModelError, NoToolCalls
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts import prompting, token_healing
from halo_forge.models.remote.apis.base import ThinkingField
from halo_forge.models.remote.apis.cache_marks import CacheMarks
from halo_forge.models.remote.apis.earlier_replies import EchoRules
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.apis.request_format import RequestFormat, rejected_settings, without_rejected
from halo_forge.models.remote.apis.tool_calls import UNPARSED_CALL
from halo_forge.models.remote.checks import AnswerChecks, has_too_few_tokens
from halo_forge.models.remote.connecting.http import Backoff, ServerClient
from halo_forge.models.remote.connecting.throttle import Throttle
from halo_forge.models.remote.discovery import servers
from halo_forge.models.remote.discovery.listed_prices import Pricing
from halo_forge.models.remote.discovery.opened_thinking import OpenedThinking
from halo_forge.models.remote.early_stop import EarlyStop
from halo_forge.models.remote.failures import (
    BrokenStream,
    EmptyAnswer,
    Failure,
    FatalRefusal,
    NoAnswer,
    RequestRejected,
    TransientError,
)
from halo_forge.models.remote.limits.ollama_context import OllamaContext
from halo_forge.models.remote.limits.request_limit import PromptTooLong, RequestLimit
from halo_forge.models.remote.refusals import GeneralRefusalTest, RefusalTest, Refused
from halo_forge.models.remote.running import MIN_KEPT_TOKENS
from halo_forge.models.remote.sender import Sender, control_question, tokens_left
from halo_forge.models.remote.server_kinds import GATEWAY_FIELDS, LM_STUDIO, OLLAMA
from halo_forge.models.remote.server_limits import ServerLimits
from halo_forge.models.spending import Spending
from halo_forge.types import FinishReason, PromptStyle, thinking
from halo_forge.types.running import AnswerSoFar
from halo_forge.types.usage import NO_TOKENS, Latency, Usage

_log = logging.getLogger(__name__)

_SAMPLES_PER_REQUEST = 4  # only for servers that report the token ids of each sample
_PROMPT_SPECIFIC_STATUSES = (400, 413, 422, 451)  # HTTP statuses of rejections that a single prompt may cause
# A model that never stops must not delay a run of short answers for an hour.
_MIN_QUESTION_TOKENS, _ANSWERS_PER_QUESTION = 512, 8
_FILLER_WORDS = 64  # see `Requester._test_low_count`
_BREAKS_BEFORE_ALONE = 3  # some servers drop an answer as soon as the next request waits. Fewer breaks are often chance
_REJECTIONS_BEFORE_OTHER_ECHO = 2  # one rejection may be chance


@dataclass(slots=True)
class Budget:
    """How many more answers the server may start for one sample, whatever ends them. Each may cost tokens."""

    attempts: int
    last_failure: str = ""
    interrupted_test: RefusalTest | None = None  # a new draw resumes it, because too few attempts are left for another
    has_broken_off: bool = False


@dataclass(frozen=True, slots=True)
class Draft:
    """A reply that `continuation` may have to finish. The flags are those of its `Choice`."""

    reply: Reply
    may_be_longer: bool = False
    may_continue: bool = False
    had_no_limit: bool = False
    error_if_cut: str | None = None
    has_outgrown_context: bool = False  # whether a context has cut it that we have made longer since


type Keeper = Callable[[AnswerSoFar], Awaitable[bool]]  # says whether the answer of a broken stream can be continued


class Interrupted(Exception):
    """A stream has broken off after it added enough to these `answers` to continue them."""

    def __init__(self, answers: list[AnswerSoFar]) -> None:
        super().__init__()
        self.answers = answers


@dataclass(slots=True)
class _Attempts:
    """What has happened to one request so far."""

    request: Request
    budget: Budget
    backoff: Backoff
    test: RefusalTest
    fmt: RequestFormat  # of the current attempt
    concurrency: int = 1  # how many requests were allowed to run when it started
    limit: RequestLimit | None = None
    echo: EchoRules | None = None  # other rules for earlier thinking, while they are tried
    rejections: int = 0
    breaks: int = 0
    unfinished: Sequence[AnswerSoFar] = ()  # what the current attempt has left of its answers
    is_blocked: bool = False  # whether it gets HTTP 403, while a control request is answered


class Requester:
    """Sends requests to one model, and adapts their format whenever the server rejects a part of it.

    Attributes:
        format: the request format that the server accepts, as far as it is known.
        checks: checks the answers, and remembers what they have shown about the server.
        limits: the token limits that the server takes, as far as they are known.
        opened_thinking: whether its texts start inside their thinking.
        has_answered: whether any request has been answered.
        needs_context: whether the server will report its context only after the next answer.
        moderated_ids: ids of the problems whose prompts the service's moderation refused.
        rejection_error: the error for the last rejection whose cause may be one prompt or every request. It ends the
            run if no prompt gets an answer.
    """

    def __init__(
        self,
        client: ServerClient,
        fmt: RequestFormat,
        settings: SamplingSettings,
        user_options: Mapping[str, str],  # each sampling setting that the user set -> its command-line option
        concurrency: int,
        spending: Spending,
        pricing: Pricing,
        known_as: str = "",
    ) -> None:
        self.format = fmt
        self.has_answered = False
        self.moderated_ids: set[str] = set()
        self.rejection_error: ModelError | None = None
        self._client = client
        self.settings = settings
        self._user_options = user_options
        self._spending, self._pricing = spending, pricing
        self._cache_marks = CacheMarks.of(fmt.model, reuses_prompts=settings.reuses_prompts)
        self._accepted_echo_fields: set[str] = set()
        self._chance_statuses: set[int] = {HTTPStatus.SERVICE_UNAVAILABLE}
        self.checks = AnswerChecks(fmt.model, settings, client.base, known_as)
        self._throttle = Throttle(concurrency)
        self._general_refusal = GeneralRefusalTest(client.retry.delay_s)
        self.needs_context = fmt.model.kind is OLLAMA or (fmt.model.kind is LM_STUDIO and fmt.model.context is None)
        self.limits = ServerLimits.of(fmt.model, client.base)
        self.ollama_context = OllamaContext(client, fmt, settings)
        self._joins_indentation: bool | None = None
        self._tokenizer_test_lock = asyncio.Lock()
        self._count_test_lock = asyncio.Lock()
        self.opened_thinking = OpenedThinking(fmt.model, self._ask_within_limits)
        self._early_stop = EarlyStop(self.opened_thinking)

    def is_greedy(self, prompt: Prompt) -> bool:
        """Whether the server gives the same answer each time."""
        return self.settings.of(prompt).is_greedy and "temperature" not in self.format.omitted

    def new_budget(self) -> Budget:
        return Budget(self._client.retry.max_failed_answers)

    async def answer(self, request: Request, budget: Budget, keeper: Keeper | None = None) -> list[Draft]:
        """Get all samples of one request from the server, with retries.

        Raises:
            Interrupted: a retry would discard a running answer that `keeper` can continue.
            ModelError: the server refuses something that the user has to change.
            GenerationStopped: the spending limit is reached, or the server takes no more requests.
            EngineError: the server is down.
        """
        await self._fit_context(request.prompt)
        try:
            fmt, choices = await self._send_until_answered(request, budget, keeper)
        except NoAnswer as error:
            return list(map(Draft, self._error_replies(request, str(error))))
        except Refused as refused:
            if (choice := _choice_for_refusal(refused, request.prompt)) is None:
                return list(map(Draft, request.refused(str(refused))))
            fmt, choices = self.format, [choice] * request.count
        else:
            await self._learn_from_answer(request.prompt, fmt, choices[0])
            await self._test_low_count(request.prompt, fmt, choices[0])
        sent = self._with_token_healing(request, fmt)
        drafts = []
        for offset, choice in enumerate(await self._with_marked_thinking(request.prompt, fmt, choices)):
            reply = token_healing.restore_reply(self._reply(sent, offset, choice, fmt), request.prompt, sent.prompt)
            draft = Draft(reply, choice.may_be_longer, choice.may_continue, choice.had_no_limit, choice.error_if_cut)
            is_below_limit = (reply.n_tokens or 0) < tokens_left(request.prompt, self.settings, fmt.style)
            if reply.finish_reason is FinishReason.LENGTH and is_below_limit and await self._outgrow_context(fmt):
                draft = Draft(reply, may_be_longer=True, has_outgrown_context=True)
            drafts.append(draft)
        return drafts

    async def ask_once(self, prompt: Prompt, max_tokens: int, attempts: float = math.inf) -> Choice | None:
        """A short answer that tests the server; ``None`` if the server does not give one."""
        await self._fit_context(prompt)
        request = Request(prompt)
        try:
            async with self._throttle.slot():  # or it would break an answer that has to run alone
                test = self._refusal_test(request)
                return await self._sender(self.format).short_answer(request, max_tokens, test, attempts)
        except (RequestRejected, NoAnswer, Refused):
            return None

    async def _ask_within_limits(self, prompt: Prompt, max_tokens: int) -> Choice | None:
        context = self.limits.context or self.checks.context
        affordable = self._spending.affordable_tokens(share=0.5)
        answer_tokens = tokens_left(prompt, self.settings, self.format.style)
        in_proportion = max(_MIN_QUESTION_TOKENS, _ANSWERS_PER_QUESTION * answer_tokens)
        limits = (max_tokens, self.limits.cap, context and context // 2, affordable, in_proportion)
        # A quota of tokens may never let this question through, and answers wait for it.
        return await self.ask_once(prompt, min(filter(None, limits)), self._client.retry.max_attempts)

    async def _with_marked_thinking(self, prompt: Prompt, fmt: RequestFormat, choices: list[Choice]) -> list[Choice]:
        if fmt.style is not PromptStyle.CHAT:
            return choices
        for choice in choices:
            self.opened_thinking.learn(prompt, choice)
        return [await self.opened_thinking.restored(prompt, choice) for choice in choices]

    def use_whole_context(self) -> None:
        if self.ollama_context.grows:
            self.ollama_context.grows, self.needs_context = False, True

    async def _fit_context(self, prompt: Prompt) -> None:
        if self.format.model.has_ollama_api:
            # The context has already grown for an answer that is continued.
            await self.ollama_context.fit(0 if prompt.written else self.limits.estimated_tokens(prompt))
            self._adopt_context()

    async def _outgrow_context(self, fmt: RequestFormat) -> bool:
        """Whether the next request gets a longer context than the one in `fmt`, which was too short."""
        has_grown = fmt.ollama_context is not None and await self.ollama_context.outgrow(fmt.ollama_context)
        self._adopt_context()
        return has_grown

    def _adopt_context(self) -> None:
        if (tokens := self.ollama_context.tokens) != self.format.ollama_context:
            self.format = replace(self.format, ollama_context=tokens)
            self.checks.context = tokens

    def _with_token_healing(self, request: Request, fmt: RequestFormat) -> Request:
        if fmt.style is PromptStyle.CHAT:
            return request
        return replace(request, prompt=token_healing.heal_prompt(request.prompt, joins=bool(self._joins_indentation)))

    async def _test_tokenizer(self, request: Request, fmt: RequestFormat, test: RefusalTest) -> None:
        """Find out once whether the model's tokenizer joins a line break with the indentation after it.

        Few servers have a route to their tokenizer, but nearly all count the tokens of a prompt.
        """
        if fmt.style is PromptStyle.CHAT or not token_healing.depends_on_tokenizer(request.prompt):
            return
        async with self._tokenizer_test_lock:
            if self._joins_indentation is not None:
                return
            counts = []
            for text in token_healing.PROBE_TEXTS:
                probe = Request(replace(request.prompt, text=text, ends_before_code=False), request.first_index)
                counts.append(await self._sender(fmt).count_tokens(probe, test))
            # A count outside `PROBE_TOKENS` is a dummy value, or includes a chat template.
            self._joins_indentation = counts[0] == counts[1] and counts[0] in token_healing.PROBE_TOKENS

    async def _test_low_count(self, prompt: Prompt, fmt: RequestFormat, choice: Choice) -> None:
        """Find out once whether a low count of tokens means a cut prompt, or is only the server's way to count.

        The prompt is sent again with a new first word, so that no cache has any of it. It also gets more words at its
        end, which raise an estimate, but not the count of a prompt that is cut to a fixed length.
        """
        if self.checks.counts_whole_prompts is not None:
            return
        if not has_too_few_tokens(choice, text := _read_text(prompt, fmt.style)):
            return

        nonce, filler = secrets.token_hex(4), " word" * _FILLER_WORDS
        messages = list(prompt.messages)
        if messages:
            messages[0] = replace(messages[0], content=f"{nonce} {messages[0].content}")
            messages[-1] = replace(messages[-1], content=messages[-1].content + filler)
        probe = replace(prompt, text=f"{nonce} {prompt.text}{filler}", messages=tuple(messages))
        async with self._count_test_lock:
            if self.checks.counts_whole_prompts is None:
                again = await self.ask_once(probe, fmt.min_token_limit)
                if again is not None and again.usage.prompt is not None:
                    self.checks.counts_whole_prompts = has_too_few_tokens(again, text)
                    self.checks.may_estimate = again.usage.prompt - (choice.usage.prompt or 0) >= _FILLER_WORDS // 2

    async def _send_until_answered(
        self, request: Request, budget: Budget, keeper: Keeper | None
    ) -> tuple[RequestFormat, list[Choice]]:
        """The format that the server accepted, and its answers. Raises `NoAnswer` or `Refused` if it gave none."""
        backoff = self._sender(self.format).backoff(request)
        test, budget.interrupted_test = copy(budget.interrupted_test) or self._refusal_test(request), None
        attempts = _Attempts(request, budget, backoff, test, self.format)
        while budget.attempts > 0:
            had_broken_off, attempts.unfinished = budget.has_broken_off, ()
            async with self._throttle.slot(alone=attempts.breaks >= _BREAKS_BEFORE_ALONE) as is_alone:
                attempts.concurrency = 1 if is_alone else self._throttle.limit
                try:
                    choices = await self._attempt(attempts)
                except PromptTooLong as too_long:
                    choices = [Choice("", FinishReason.CONTEXT, Usage(too_long.tokens, completion=0))] * request.count
                except RequestRejected as rejected:
                    choices = await self._after_rejection(attempts, rejected)
                except TransientError as error:
                    await self._after_error(attempts, error, is_alone=is_alone)
                    choices = None

            if choices is not None:
                if is_alone:
                    self._throttle.note_answer_alone()
                self._keep_echo(attempts.echo)
                return attempts.fmt, [replace(choice, concurrency=attempts.concurrency) for choice in choices]
            if keeper is not None and (kept := await self._kept(attempts.unfinished, keeper)):
                budget.has_broken_off, budget.interrupted_test = had_broken_off, attempts.test
                raise Interrupted(kept)
        raise NoAnswer(f"no attempt gave a whole answer: {budget.last_failure}")

    async def _kept(self, unfinished: Sequence[AnswerSoFar], keeper: Keeper) -> list[AnswerSoFar]:
        kept = [one for one in unfinished if one.request_tokens >= MIN_KEPT_TOKENS and await keeper(one)]
        # A server that continues an answer has shown all of it, so the estimate for hidden tokens was too high.
        if tokens := {one.request: one.request_tokens for one in kept if one.request is not None}:
            self._spending.recount(tokens)
        return kept

    async def _attempt(self, attempts: _Attempts) -> list[Choice] | None:
        """Send the request once. Returns ``None`` if it has to be sent with another limit, context or stops."""
        fmt = self._current_format()
        fmt = attempts.fmt = fmt if attempts.echo is None else replace(fmt, echo=attempts.echo)
        await self._test_tokenizer(attempts.request, fmt, attempts.test)
        request = self._with_token_healing(attempts.request, fmt)
        if attempts.limit is None or attempts.limit.fmt is not fmt:
            attempts.limit = RequestLimit(self.limits, self._sender(fmt), request, attempts.test)
        limit = attempts.limit

        held_back = token_healing.removed_whitespace(attempts.request.prompt, request.prompt)
        try:
            choices = await limit.sender.send(request, await limit.choose(), held_back)
        except (RequestRejected, TransientError) as failure:
            attempts.budget.attempts -= failure.is_paid
            attempts.budget.last_failure, attempts.unfinished = failure.message, failure.unfinished
            attempts.budget.has_broken_off |= self._may_have_lost_answer(request.prompt, fmt, failure)
            if isinstance(failure, RequestRejected) and failure.is_about_context and await self._outgrow_context(fmt):
                return None
            if not (self._may_be_about_limit(request.prompt, fmt, failure) and await limit.adapt(failure)):
                raise
            attempts.test.start_over()
            return None

        attempts.budget.attempts -= 1
        attempts.test.record_answer()
        if fmt.sent_stops(request.prompt) and any(map(_stopped_in_thinking, choices)):
            self.format = replace(self.format, has_seen_thinking=True)  # one of our stop sequences may have ended it
            return None
        return [await limit.answered(choice) for choice in choices]

    def _may_have_lost_answer(self, prompt: Prompt, fmt: RequestFormat, failure: Failure) -> bool:
        """Not if a request was still in the queue of a server that died, and that streams every token."""
        is_streamed = "stream" not in fmt.dropped and (self.settings.request_fields or {}).get("stream", True)
        shows_all = is_streamed and not (fmt.model.kind.is_generic or prompt.tools)
        was_waiting = shows_all and failure.status is None and not failure.unfinished
        return failure.has_broken_off and isinstance(failure, TransientError) and not was_waiting

    def _may_be_about_limit(self, prompt: Prompt, fmt: RequestFormat, failure: Failure) -> bool:
        if isinstance(failure, TransientError):
            return True
        if failure.is_too_long:
            self.checks.context = failure.context or self.checks.context
            return True
        if failure.is_out_of_credit and failure.status == HTTPStatus.TOO_MANY_REQUESTS:  # others may price the limit
            return False
        if failure.is_about_text or self._adapt_format(prompt, fmt, failure):
            return False
        # Beside other requests, a control request would pass or fail by chance.
        return not (failure.is_shared_context_full and self._client.open_requests)

    async def _after_error(self, attempts: _Attempts, error: TransientError, *, is_alone: bool) -> None:
        if isinstance(error, BrokenStream):
            attempts.breaks += 1
            if is_alone:
                self._throttle.note_break_alone()
        await attempts.test.record_failure(error)
        await attempts.backoff.wait(error)

    async def _after_rejection(self, attempts: _Attempts, rejected: RequestRejected) -> list[Choice] | None:
        """The choices to record if the rejection counts against the model. Otherwise prepare the next attempt.

        The remedies are, in order: another format, fewer parallel requests, another echo, a pause.
        """
        request = attempts.request
        prompt = request.prompt
        if rejected.is_out_of_credit:
            message = f"the server at {self._client.base} refuses: {rejected.message}; add credit there"
            raise FatalRefusal(message, None if self._spending.spent.total else ModelError(message))  # like a wrong key
        if (choice := _choice_for_rejection(rejected, prompt)) is not None:
            return [choice] * request.count
        # Without tools, the server failed to parse the answer. Blame the model only if a control request works.
        if rejected.is_about_tool_call and await self._answers_question(request, attempts.fmt):
            raise Refused(rejected) from rejected
        if rejected.is_too_long and prompt.has_replies:  # the conversation has filled the context
            tokens = None if attempts.limit is None else attempts.limit.prompt_tokens
            return [Choice("", FinishReason.CONTEXT, Usage(tokens, completion=0))]

        if attempts.echo is None and self._adapt_format(prompt, attempts.fmt, rejected):
            return None
        if await self._drop_documented_rules(attempts, rejected):
            return None
        if rejected.is_shared_context_full and attempts.concurrency > 1:
            attempts.breaks += 1
            self._throttle.note_overflow(attempts.concurrency)
            return None
        attempts.rejections += attempts.echo is None
        if attempts.rejections == _REJECTIONS_BEFORE_OTHER_ECHO:
            attempts.echo = attempts.fmt.echo.after_rejection(rejected, prompt, self._accepted_echo_fields)
        if attempts.echo is None:
            await self._pause_or_give_up(attempts, rejected)
        return None

    async def _drop_documented_rules(self, attempts: _Attempts, rejected: RequestRejected) -> bool:
        """Fall back to the plain format, if the service refuses even a harmless request in the documented one."""
        fmt = attempts.fmt
        is_unexplained = rejected.status in (400, 422) and not (rejected.is_about_context or rejected.is_about_text)
        if fmt.plain is None or self.has_answered or not is_unexplained:
            return False
        if await self._answers_question(attempts.request, fmt):
            return False
        if self.format.plain is not None:
            self.format = replace(fmt.plain, dropped=frozenset(filter(None, [fmt.model.rules.cache_field])))
        return True

    def _current_format(self) -> RequestFormat:
        """The format, with the fields for a gateway that the responses so far have shown."""
        for header in GATEWAY_FIELDS.keys() & self._client.header_names:
            if not self.format.gateway_fields:
                self.format = replace(self.format, gateway_fields=GATEWAY_FIELDS[header])
        return self.format

    async def _pause_or_give_up(self, attempts: _Attempts, rejected: RequestRejected) -> None:
        """Wait before the next attempt, or raise `NoAnswer`, `Refused` or `FatalRefusal` to give up."""
        await self._stop_if_all_are_refused(attempts, rejected)

        if rejected.status == HTTPStatus.FORBIDDEN and not (attempts.is_blocked or rejected.is_about_policy):
            attempts.is_blocked = await self._answers_question(attempts.request, attempts.fmt)

        prompt = attempts.request.prompt
        is_last_attempt = attempts.rejections >= self._client.retry.max_failed_answers or not attempts.budget.attempts
        may_refuse_model_text = prompt.in_conversation and rejected.may_be_refusal
        if may_refuse_model_text:  # control requests decide this, and not the text of the error
            await attempts.test.record_failure(rejected)
        if is_last_attempt or not may_refuse_model_text:
            may_retry, why = self._classify_rejection(attempts, rejected)
            if is_last_attempt or not may_retry:
                raise NoAnswer(why)
        await asyncio.sleep(self._client.retry.delay_s(attempts.rejections))

    async def _stop_if_all_are_refused(self, attempts: _Attempts, rejected: RequestRejected) -> None:
        """Some services report an account's cap like a mistake in the request."""
        is_explained = rejected.is_about_context or rejected.is_about_text
        has_worked = self.has_answered or self._client.open_streams or self._spending.spent.known
        if is_explained or rejected.status not in _PROMPT_SPECIFIC_STATUSES or not has_worked:
            return

        request = attempts.request
        question = Request(control_question(request.prompt), request.first_index)
        control = partial(
            self._sender(attempts.fmt).control, question, attempts.limit.value() if attempts.limit else None
        )
        if await self._general_refusal.refuses_all((request.prompt.id, request.first_index), rejected, control):
            raise self._fatal(rejected) from rejected

    def _fatal(self, rejected: RequestRejected, mistake: ModelError | None = None) -> FatalRefusal:
        what = f"the server at {self._client.base} has answered before, and now refuses: {rejected.message}"
        refusal = FatalRefusal(f"{what}; fix that at the service", mistake)
        if rejected.status != HTTPStatus.FORBIDDEN:  # after answers, that is usually a key's cap
            refusal.user_error = mistake
        return refusal

    def _sender(self, fmt: RequestFormat) -> Sender:
        shared = self._early_stop, self.limits, self._spending, self._cache_marks, self.opened_thinking, self._pricing
        return Sender(self._client, self.settings, fmt, *shared, self.checks.require_model)

    def _refusal_test(self, request: Request) -> RefusalTest:
        return RefusalTest(partial(self._passes_control, request), self._chance_statuses)

    async def _passes_control(self, request: Request) -> bool:
        """Whether the server answers a control request, which would show that it refuses the model's own text.

        Outside a conversation, that text can only be the new answer. So the prompt first has to pass with the lowest
        token limit. If it does not, the prompt is at fault, and not the model. The control request is sent even then:
        its answer shows that the server is up, so that only this request is given up, and not the run.
        """
        fmt, single = self.format, replace(request, count=1)
        takes_prompt = request.prompt.in_conversation or await self._gets_answer(single, fmt, fmt.min_token_limit)
        passes = await self._answers_question(request, fmt) and takes_prompt
        self.has_answered = self.has_answered or passes
        return passes

    async def _answers_question(self, request: Request, fmt: RequestFormat) -> bool:
        """Whether a harmless prompt gets an answer. It has the same token limit, which may be what is refused."""
        question = Request(control_question(request.prompt), request.first_index)
        limit = RequestLimit(self.limits, self._sender(fmt), request, self._refusal_test(request))
        return await self._gets_answer(question, fmt, limit.value())

    async def _gets_answer(self, request: Request, fmt: RequestFormat, max_tokens: int | None) -> bool:
        return await self._sender(fmt).control(request, max_tokens, reads_all=True) is None

    def _keep_echo(self, echo: EchoRules | None) -> None:
        """Keep the rules for sending back (echoing) earlier thinking that have just worked."""
        if echo is None:
            return
        if refused := sorted(echo.left_out - self.format.echo.left_out):
            message = "the server at %s refuses its own field %s, so the model does not see its earlier thinking"
            _log.warning(message, self._client.base, " and ".join(refused))
        self.format = replace(self.format, echo=echo)

    def _adapt_format(self, prompt: Prompt, fmt: RequestFormat, rejected: RequestRejected) -> bool:
        """Adapt the request format to a rejection, and return whether there is a new format to try.

        A concurrent request may have adapted the format already.
        """
        # Once the format has worked, an error that names one of its fields is more likely about the conversation.
        is_about_conversation = prompt.in_conversation and self.has_answered and not rejected_settings(fmt, rejected)
        if self.format is fmt and not is_about_conversation:
            is_chat = prompt.in_conversation
            self.format = without_rejected(fmt, rejected, self.settings, self._user_options, is_chat=is_chat) or fmt
            if "thinking" in self.format.dropped - fmt.dropped:
                self.checks.switch_refusal = rejected.message
        return self.format is not fmt

    def _classify_rejection(self, attempts: _Attempts, rejected: RequestRejected) -> tuple[bool, str]:
        """(Whether a retry may help, the error text for the samples). Raises if no request can work."""
        prompt, fmt = attempts.request.prompt, attempts.fmt
        base, model = self._client.base, fmt.model.name
        if rejected.is_shared_context_full:
            return True, f"the server's context was full each time ({rejected.message}); give it a longer one"
        why = f"the server refused the prompt: {rejected.message}"
        if rejected.is_about_policy or (attempts.is_blocked and rejected.status == HTTPStatus.FORBIDDEN):
            self.moderated_ids.add(prompt.id)
            return True, why
        if rejected.is_about_context:
            limit = self.settings.of(prompt).max_total_tokens
            why = say(
                f"leaves no room for an answer of {limit} tokens ([[--max-tokens]]) in the context of the server at "
                f"{base} ({rejected.message}); lower it, or give the server a longer one"
            )
            self.rejection_error = ModelError(f"problem '{prompt.id}' ", why)
            return self.has_answered, say("the prompt ", why)
        settings = rejected_settings(fmt, rejected)
        options = [self._user_options[name] for name in settings if name in self._user_options]  # those at fault
        for option, fields in fmt.chosen_fields(self.settings).items():
            if any(map(rejected.mentions, fields)):
                options.append(option)
        if prompt.tools and not self.has_answered and "tool" in rejected.message.lower():
            raise NoToolCalls(f"the server at {base} refuses tools: {rejected.message}") from rejected
        advice = fmt.api.advice_if_missing(self._sender(fmt).url, rejected.message)
        if advice is not None and rejected.status in servers.NOT_FOUND:
            raise ModelError(advice)
        self.rejection_error = servers.rejection_error(rejected, self._client.address, model, options)
        setting_never_worked = (options or settings) and not self.has_answered
        if rejected.status not in _PROMPT_SPECIFIC_STATUSES or setting_never_worked:
            raise self._fatal(rejected, self.rejection_error) from rejected
        return self.has_answered, why  # if the server answers other prompts, this rejection may be chance

    async def _learn_from_answer(self, prompt: Prompt, fmt: RequestFormat, choice: Choice) -> None:
        if choice.finish is FinishReason.CONTEXT:
            return
        self.has_answered = True
        self._accepted_echo_fields |= fmt.echo.sent_fields(prompt)
        self._throttle.note_answer()
        self._general_refusal.record_answer()
        if fmt.thinking_field is not ThinkingField.PLAIN and "thinking" not in fmt.dropped:
            self.checks.obeys_thinking = True  # the server asked for this format, and Anthropic hides the thinking
        # Token ids give the length of each sample, so later requests may ask for several.
        has_lengths = fmt.model.kind.returns_token_ids and choice.token_ids is not None
        if has_lengths and fmt.max_samples == 1 and self.format is fmt and "seed" in fmt.names:
            self.format = replace(fmt, max_samples=_SAMPLES_PER_REQUEST)
        # An alias, such as "…-latest", has the rules of the model that answers for it.
        ignored = fmt.model.rules.family_of(choice.model or "").ignores
        if not self.format.ignored.issuperset(ignored):
            self.format = replace(self.format, ignored=self.format.ignored.union(ignored))
        if self.needs_context:  # it is reported only once the model is loaded
            self.checks.context = self.ollama_context.tokens or await servers.loaded_context(self._client, fmt.model)
            self.needs_context = False

    def _error_replies(self, request: Request, why: str) -> list[Reply]:
        empty = Choice("", FinishReason.ERROR, NO_TOKENS)
        return [replace(self._reply(request, offset, empty, self.format), error=why) for offset in range(request.count)]

    def _reply(self, request: Request, offset: int, choice: Choice, fmt: RequestFormat) -> Reply:
        prompt, index = request.prompt, request.first_index + offset
        choice = self._early_stop.truncate(prompt, fmt.style, choice)
        text, finish = choice.text, choice.finish
        if fmt.style is PromptStyle.CHAT:
            text = text.removeprefix(prompt.answer_start)  # some servers repeat the prefilled start of the answer
        if (cut := prompting.truncate_at_stop(text, prompt.stop(fmt.style))) is not None:
            text, finish = cut, FinishReason.STOP
        anomalies = self.checks.anomalies(
            replace(choice, finish=finish), _read_text(prompt, fmt.style), tokens_left(prompt, self.settings, fmt.style)
        )
        model = None if finish in (FinishReason.CONTEXT, FinishReason.ERROR) else self.checks.model_of(choice)
        if model is not None and model.endswith(".gguf"):
            model = PurePath(model).name  # its directory may differ between servers
        return Reply(
            prompt.id,
            index,
            text,
            fmt.style,
            finish,
            token_ids=choice.token_ids,
            seed=prompt.seed_of(index) if "seed" in fmt.names else None,
            reasoning=choice.reasoning,
            model=f"{model} at {choice.provider}" if model and choice.provider else model,
            anomalies=anomalies or None,
            tool_calls=choice.tool_calls,
            broken_call=choice.broken_call,
            broken_call_text=choice.broken_call_text,
            echo=choice.echo,
            latency=None if choice.seconds is None else Latency(choice.seconds, choice.concurrency),
            **choice.usage.fields(),
        )


def _read_text(prompt: Prompt, style: PromptStyle) -> str:
    """The text that the model has to read. A chat template may drop the thinking of earlier replies."""
    if style is not PromptStyle.CHAT:
        return prompt.text
    return "\n".join(
        (thinking.read(message.content).answer or "") if message.role == "assistant" else message.content
        for message in prompt.messages
    )


def _choice_for_rejection(rejected: RequestRejected, prompt: Prompt) -> Choice | None:
    """The `Choice` to record for a rejection of what the model wrote; otherwise ``None``."""
    if rejected.code == "content_filter":  # of a hosted server
        return Choice("", FinishReason.FILTERED, Usage(completion=0))
    if rejected.is_about_tool_call and prompt.tools:
        return Choice("", FinishReason.UNKNOWN, broken_call=UNPARSED_CALL)
    return Choice(thinking.THINK.opening, FinishReason.LENGTH) if rejected.hit_limit_in_thinking else None


def _choice_for_refusal(refused: Refused, prompt: Prompt) -> Choice | None:
    """The `Choice` to record for a refusal of a known kind (empty answer, full context); otherwise ``None``."""
    if isinstance(refused.last, EmptyAnswer):
        return Choice("", FinishReason.STOP)
    if isinstance(refused.last, RequestRejected) and refused.last.is_about_context and prompt.has_replies:
        return Choice("", FinishReason.CONTEXT, Usage(completion=0))
    return None


def _stopped_in_thinking(choice: Choice) -> bool:
    return choice.finish is FinishReason.STOP and thinking.has_unfinished_thinking(choice.text)
