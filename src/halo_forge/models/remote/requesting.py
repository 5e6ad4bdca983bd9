"""Get the samples of one request from a server, retrying until there are answers or a reason for giving up.

A server's failure never counts against the model: a sample without an answer has `FinishReason.ERROR`. Only a prompt
that is longer than the context, an answer that a content filter withheld, one that was aborted in a loop, and a refusal
of what the model wrote (`halo_forge.models.remote.refusals`) count against the model.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import PurePath

from halo_forge.errors import ModelError, NoToolCalls
from halo_forge.models import prompting, token_healing
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.remote import servers
from halo_forge.models.remote.checks import AnswerChecks
from halo_forge.models.remote.early_stop import EarlyStop, StreamWatch
from halo_forge.models.remote.failures import BrokenStream, EmptyAnswer, NoAnswer, RequestRejected, TransientError
from halo_forge.models.remote.http import ServerClient
from halo_forge.models.remote.ollama_context import longer_context
from halo_forge.models.remote.refusals import RefusalTest, Refused
from halo_forge.models.remote.reply import Choice, ReplyReader, StartReader
from halo_forge.models.remote.request_format import RequestFormat, rejected_settings, request_body, without_rejected
from halo_forge.models.remote.request_limit import Failure, LimitChanged, RequestLimit, control_question, tokens_left
from halo_forge.models.remote.sampling_fields import ThinkingField, chosen_fields
from halo_forge.models.remote.server_kinds import GATEWAY_FIELDS, OLLAMA, Api
from halo_forge.models.remote.server_limits import ServerLimits
from halo_forge.models.remote.throttle import Throttle
from halo_forge.models.remote.tool_calls import UNPARSED_CALL
from halo_forge.types import FinishReason, PromptStyle, thinking
from halo_forge.types.usage import NO_TOKENS, Usage

_log = logging.getLogger(__name__)

_SAMPLES_PER_REQUEST = 4  # only for servers that report the token ids of each sample
_PROMPT_SPECIFIC_STATUSES = (400, 413, 422, 451)  # HTTP statuses of rejections that a single prompt may cause
_BREAKS_BEFORE_FEWER = 2  # one broken stream may be chance
_REJECTIONS_BEFORE_OTHER_ECHO = 2  # one rejection may be chance; see `_retry_with_other_echo`


class _Crowded(Exception):
    """A stream keeps breaking while others run. Some servers drop an answer as soon as the next request waits."""


class _PromptTooLong(Exception):
    """The prompt does not fit the context, even with the lowest token limit."""

    def __init__(self, tokens: int | None) -> None:
        super().__init__()
        self.tokens = tokens


class Requester:
    """Sends requests to one model, and adapts their format whenever the server rejects a part of it.

    Attributes:
        format: the request format that the server accepts, as far as it is known.
        checks: checks the answers, and remembers what they have shown about the server.
        limits: the token limits that the server takes, as far as they are known.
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
    ) -> None:
        self.format = fmt
        self.has_answered = False
        self.moderated_ids: set[str] = set()
        self.rejection_error: ModelError | None = None
        self._client = client
        self.settings = settings
        self._user_options = user_options
        self._accepted_echo_fields: set[str] = set()
        self.checks = AnswerChecks(fmt.model, settings, client.base)
        self._throttle = Throttle(concurrency)
        self.needs_context = fmt.model.kind is OLLAMA
        self.limits = ServerLimits.of(fmt.model, client.base)
        self._is_prepared, self._preparation_lock = False, asyncio.Lock()
        self._joins_indentation: bool | None = None
        self._tokenizer_test_lock = asyncio.Lock()
        self._early_stop = EarlyStop(fmt.model, {**fmt.model.template_defaults, **settings.template_arguments})

    async def answer(
        self, request: Request, finish: Callable[[Request, Reply], Awaitable[Reply]] | None = None
    ) -> list[Reply]:
        """Get all samples of one request from the server, with retries.

        `finish` completes an answer that the server has cut at its own default limit.

        Raises:
            ModelError: the server refuses something that the user has to change.
            EngineError: the server is down.
        """
        await self._prepare()
        try:
            fmt, choices = await self._send_until_answered(request)
        except NoAnswer as error:
            return self._error_replies(request, str(error))
        except Refused as refused:
            if (choice := _choice_for_refusal(refused, request.prompt)) is None:
                return request.refused(str(refused))
            fmt, choices = self.format, [choice] * request.count
        else:
            await self._learn_from_answer(request.prompt, fmt, choices[0])
        sent = self._with_token_healing(request, fmt)
        replies = []
        for offset, choice in enumerate(choices):
            reply = token_healing.restore_reply(self._reply(sent, offset, choice, fmt), request.prompt, sent.prompt)
            if choice.may_be_longer and finish is not None:
                reply = await finish(Request(request.prompt, reply.index), reply)
            replies.append(reply)
        return replies

    async def ask_once(self, prompt: Prompt, max_tokens: int) -> Choice | None:
        """A short answer that tests the server; ``None`` if the server does not give one."""
        await self._prepare()
        request, fmt = Request(prompt), self.format
        try:
            (choice,) = await self._send(request, fmt, max_tokens, RefusalTest(partial(self._passes_control, request)))
        except (RequestRejected, NoAnswer, Refused):
            return None
        return choice

    async def _prepare(self) -> None:
        """Choose Ollama's context, once, before the first request."""
        async with self._preparation_lock:
            if not self._is_prepared and (
                context := await longer_context(self._client, self.format.model, self.settings, self.format.style)
            ):
                self.format = replace(self.format, ollama_context=context)
            self._is_prepared = True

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
                counts.append(await self._count_tokens(probe, fmt, test))
            # A count outside `PROBE_TOKENS` is a dummy value, or includes a chat template.
            self._joins_indentation = counts[0] == counts[1] and counts[0] in token_healing.PROBE_TOKENS

    async def _count_tokens(self, request: Request, fmt: RequestFormat, test: RefusalTest) -> int | None:
        """The tokens of a prompt. Some servers count them only in a reply that is not streamed."""
        (choice,) = await self._send(request, fmt, fmt.min_token_limit, test)
        if choice.usage.prompt is None and "stream" not in fmt.dropped:
            with suppress(RequestRejected):
                return await self._count_tokens(request, replace(fmt, dropped=fmt.dropped | {"stream"}), test)
        return choice.usage.prompt

    async def _send_until_answered(self, request: Request) -> tuple[RequestFormat, list[Choice]]:
        """The format that the server accepted, and its answers. Raises `NoAnswer` or `Refused` if it gave none.

        The remedies for a rejection are, in order: another format, fewer parallel requests, another echo, a pause.
        """
        prompt = request.prompt
        test = RefusalTest(partial(self._passes_control, request))
        rejections = 0
        while True:
            try:
                async with self._throttle.slot() as limit:
                    fmt = self._current_format()
                    await self._test_tokenizer(request, fmt, test)
                    choices = await self._send_within_limits(self._with_token_healing(request, fmt), fmt, test)
            except _Crowded:
                self._throttle.halve(limit, "keep breaking off")
                continue
            except RequestRejected as rejected:
                if self._adapt_format(prompt, fmt, rejected):
                    continue
                if rejected.is_shared_context_full and self._throttle.halve(limit, "overflow their shared context"):
                    continue
                rejections += 1
                if rejections == _REJECTIONS_BEFORE_OTHER_ECHO:
                    result = await self._retry_with_other_echo(request, fmt, rejected)
                    if result is not None:
                        return result
                await self._pause_or_give_up(prompt, fmt, rejected, rejections, test)
                continue
            if not (fmt.sent_stops(prompt) and any(map(_stopped_in_thinking, choices))):
                return fmt, choices
            # One of our stop sequences may have cut the answer off while it was thinking, so ask again without them.
            self.format = replace(self.format, has_seen_thinking=True)

    def _current_format(self) -> RequestFormat:
        """The format, with the fields for a gateway that the responses so far have shown."""
        for header in GATEWAY_FIELDS.keys() & self._client.header_names:
            if not self.format.gateway_fields:
                self.format = replace(self.format, gateway_fields=GATEWAY_FIELDS[header])
        return self.format

    async def _pause_or_give_up(
        self, prompt: Prompt, fmt: RequestFormat, rejected: RequestRejected, rejections: int, test: RefusalTest
    ) -> None:
        """Wait before the next attempt, or raise `NoAnswer`, `Refused` or `ModelError` if there is to be none."""
        is_last_attempt = rejections >= self._client.retry.max_failed_answers
        may_refuse_model_text = prompt.in_conversation and rejected.may_be_refusal
        if may_refuse_model_text:  # control requests decide this, and not the text of the error
            await test.record_failure(rejected)
        if is_last_attempt or not may_refuse_model_text:
            may_retry, why = self._classify_rejection(prompt, fmt, rejected)
            if is_last_attempt or not may_retry:
                raise NoAnswer(why)
        await asyncio.sleep(self._client.retry.delay_s(rejections))

    async def _passes_control(self, request: Request) -> bool:
        """Whether the server answers a control request, which would show that it refuses the model's own text.

        Outside a conversation, that text can only be the new answer. So the prompt first has to pass with the lowest
        token limit. If it does not, the prompt is at fault, and not the model.
        """
        fmt, single = self.format, replace(request, count=1)
        if not request.prompt.in_conversation and not await self._gets_answer(single, fmt, fmt.min_token_limit):
            return False
        is_answered = await self._answers_question(request, fmt)
        self.has_answered = self.has_answered or is_answered
        return is_answered

    async def _answers_question(self, request: Request, fmt: RequestFormat) -> bool:
        """Whether a harmless prompt gets an answer. It has the same token limit, which may be what is refused."""
        question = Request(control_question(request.prompt), request.first_index)
        limit = self._limit_of(request, fmt, RefusalTest(partial(self._passes_control, request)))
        return await self._gets_answer(question, fmt, limit.value())

    async def _gets_answer(self, request: Request, fmt: RequestFormat, max_tokens: int | None) -> bool:
        return await self._failure_of(request, fmt, max_tokens, self._reader(request, fmt, max_tokens)) is None

    async def _failure_of(
        self, request: Request, fmt: RequestFormat, max_tokens: int | None, reader: ReplyReader | StartReader
    ) -> Failure | None:
        """Send a control request, once."""
        body = request_body(request, self.settings, fmt, max_tokens)
        try:
            await self._client.request_once(self._url(fmt), body, reader, as_anthropic=fmt.api is Api.MESSAGES)
        except TransientError as error:
            return error
        except RequestRejected as rejected:
            return None if rejected.hit_limit_in_thinking else rejected  # then the model did run
        return None

    async def _retry_with_other_echo(
        self, request: Request, fmt: RequestFormat, rejected: RequestRejected
    ) -> tuple[RequestFormat, list[Choice]] | None:
        """Retry with other rules for sending back (echoing) earlier thinking, and keep the first rules that work."""
        while (echo := fmt.echo.after_rejection(rejected, request.prompt, self._accepted_echo_fields)) is not None:
            fmt = replace(fmt, echo=echo)
            try:
                test = RefusalTest(partial(self._passes_control, request))
                choices = await self._send_within_limits(request, fmt, test)
            except _Crowded:
                return None
            except RequestRejected as rejection:
                rejected = rejection
                continue
            if refused := sorted(echo.left_out - self.format.echo.left_out):
                message = "the server at %s refuses its own field %s, so the model does not see its earlier thinking"
                _log.warning(message, self._client.base, " and ".join(refused))
            self.format = replace(self.format, echo=echo)
            return fmt, choices
        return None

    def _url(self, fmt: RequestFormat) -> str:
        return f"{self._client.root if fmt.api.is_ollama_native else self._client.base}{fmt.api.value}"

    async def _send(
        self,
        request: Request,
        fmt: RequestFormat,
        max_tokens: int | None,
        test: RefusalTest,
        limit: RequestLimit | None = None,
    ) -> list[Choice]:
        breaks = 0

        async def on_failure(failure: TransientError) -> None:
            nonlocal breaks
            breaks += isinstance(failure, BrokenStream)
            if breaks >= _BREAKS_BEFORE_FEWER and limit is not None and self._throttle.running > 1:
                raise _Crowded
            if breaks == self._client.retry.max_failed_answers:  # it breaks alone too, so the others were not the cause
                self._throttle.reset()
            if failure.may_be_refusal:
                await servers.free_ollama_slot(self._client, fmt.model)
            if limit is not None and await limit.adapt(failure):
                raise LimitChanged
            await test.record_failure(failure)

        try:
            return await self._client.request(
                self._url(fmt),
                request_body(request, self.settings, fmt, max_tokens),
                f"problem '{request.prompt.id}'",
                lambda: self._reader(request, fmt, max_tokens),
                as_anthropic=fmt.api is Api.MESSAGES,
                on_failure=on_failure,
            )
        except RequestRejected as rejected:
            if rejected.is_about_tool_call:
                await servers.free_ollama_slot(self._client, fmt.model)
            raise

    def _reader(self, request: Request, fmt: RequestFormat, max_tokens: int | None) -> ReplyReader:
        prompt, settings = request.prompt, self.settings.of(request.prompt)
        may_end_early = settings.ends_loops or prompt.program_end_for(fmt.style) is not None
        return ReplyReader(
            request.count,
            max_tokens or tokens_left(prompt, settings, fmt.style),
            is_chat=fmt.style is PromptStyle.CHAT,
            is_ollama=fmt.model.kind is OLLAMA,
            has_tools=bool(prompt.tools),
            ends_here=StreamWatch(self._early_stop, prompt, fmt.style, settings).ends_here if may_end_early else None,
        )

    def _limit_of(self, request: Request, fmt: RequestFormat, test: RefusalTest) -> RequestLimit:
        async def control(prompt: Prompt, max_tokens: int | None) -> Failure | None:
            return await self._failure_of(Request(prompt, request.first_index), fmt, max_tokens, StartReader())

        async def count() -> int | None:
            try:
                return await self._count_tokens(replace(request, count=1), fmt, test)
            except RequestRejected as rejected:
                if rejected.is_too_long:
                    raise _PromptTooLong(rejected.prompt_tokens) from rejected
                if rejected.is_shared_context_full:
                    raise
                return None  # some models take no limit that low

        return RequestLimit(self.limits, self._client, request.prompt, self.settings, fmt, control, count)

    async def _send_within_limits(self, request: Request, fmt: RequestFormat, test: RefusalTest) -> list[Choice]:
        """Send a request and return its choices.

        A rejection that counts against the model (content filter, unfinished thinking, too long a prompt) is returned
        as choices with the matching finish reason.
        """
        limit = self._limit_of(request, fmt, test)
        try:
            return await self._send_until_limit_is_taken(request, fmt, limit, test)
        except _PromptTooLong as too_long:
            return [Choice("", FinishReason.CONTEXT, Usage(too_long.tokens, completion=0))] * request.count
        except RequestRejected as rejected:
            if (choice := _choice_for_rejection(rejected, request.prompt)) is not None:
                return [choice] * request.count
            # Without tools, the server failed to parse the answer. Blame the model only if a control request works.
            if rejected.is_about_tool_call and await self._answers_question(request, fmt):
                raise Refused(rejected) from rejected
            if rejected.is_too_long and request.prompt.has_replies:  # the conversation has filled the context
                return [Choice("", FinishReason.CONTEXT, Usage(limit.prompt_tokens, completion=0))]
            raise

    async def _send_until_limit_is_taken(
        self, request: Request, fmt: RequestFormat, limit: RequestLimit, test: RefusalTest
    ) -> list[Choice]:
        while True:
            try:
                return list(map(limit.answered, await self._send(request, fmt, await limit.choose(), test, limit)))
            except LimitChanged:
                test.start_over()
            except RequestRejected as rejected:
                if rejected.is_too_long:
                    self.checks.context = rejected.context or self.checks.context
                elif rejected.is_about_text or self._adapt_format(request.prompt, fmt, rejected):
                    raise
                elif rejected.is_shared_context_full and self._client.open_requests:
                    raise  # beside other requests, a control request would pass or fail by chance
                if not await limit.adapt(rejected):
                    raise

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

    def _classify_rejection(self, prompt: Prompt, fmt: RequestFormat, rejected: RequestRejected) -> tuple[bool, str]:
        """(Whether a retry may help, the error text for the samples). Raises `ModelError` if no request can work."""
        base, model = self._client.base, fmt.model.name
        if rejected.is_shared_context_full:
            return True, f"the server's context was full each time ({rejected.message}); give it a longer one"
        why = f"the server refused the prompt: {rejected.message}"
        if rejected.is_about_policy:
            self.moderated_ids.add(prompt.id)
            return True, why
        if rejected.is_about_context:
            limit = self.settings.of(prompt).max_total_tokens
            why = (
                f"leaves no room for an answer of {limit} tokens (--max-tokens) in the context of the server at {base} "
                f"({rejected.message}); lower it, or give the server a longer one"
            )
            self.rejection_error = ModelError(f"problem '{prompt.id}' {why}")
            return self.has_answered, f"the prompt {why}"
        settings = rejected_settings(fmt, rejected)
        options = [self._user_options[name] for name in settings if name in self._user_options]  # those at fault
        for option, fields in chosen_fields(fmt.model, fmt.api, self.settings).items():
            if any(map(rejected.mentions, fields)):
                options.append(option)
        if prompt.tools and not self.has_answered and "tool" in rejected.message.lower():
            raise NoToolCalls(f"the server at {base} refuses tools: {rejected.message}") from rejected
        if fmt.api is Api.OLLAMA_GENERATE and rejected.status in servers.NOT_FOUND:
            raise ModelError(
                f"Ollama puts every prompt to /v1/completions into the chat template, and {self._client.root}"
                f"{fmt.api.value} refuses ({rejected.message}); give the address of Ollama itself, or use chat prompts"
            )
        self.rejection_error = servers.rejection_error(rejected, base, model, options)
        setting_never_worked = (options or settings) and not self.has_answered
        if rejected.status not in _PROMPT_SPECIFIC_STATUSES or setting_never_worked:
            raise self.rejection_error from rejected
        return self.has_answered, why  # if the server answers other prompts, this rejection may be chance

    async def _learn_from_answer(self, prompt: Prompt, fmt: RequestFormat, choice: Choice) -> None:
        if choice.finish is FinishReason.CONTEXT:
            return
        self.has_answered = True
        self._accepted_echo_fields |= fmt.echo.sent_fields(prompt)
        self._throttle.note_answer()
        if fmt.thinking_field is not ThinkingField.PLAIN and "thinking" not in fmt.dropped:
            self.checks.obeys_thinking = True  # the server asked for this format, and Anthropic hides the thinking
        # Token ids give the length of each sample, so later requests may ask for several.
        has_lengths = fmt.model.kind.returns_token_ids and choice.token_ids is not None
        if has_lengths and fmt.max_samples == 1 and self.format is fmt and "seed" in fmt.names:
            self.format = replace(fmt, max_samples=_SAMPLES_PER_REQUEST)
        if self.needs_context:  # Ollama reports the context length only once the model is loaded
            self.checks.context = await servers.ollama_context(self._client, fmt.model.name)
            self.needs_context = False

    def _error_replies(self, request: Request, why: str) -> list[Reply]:
        empty = Choice("", FinishReason.ERROR, NO_TOKENS)
        return [replace(self._reply(request, offset, empty, self.format), error=why) for offset in range(request.count)]

    def _reply(self, request: Request, offset: int, choice: Choice, fmt: RequestFormat) -> Reply:
        prompt, index = request.prompt, request.first_index + offset
        choice = self._early_stop.truncate(prompt, fmt.style, choice)
        text, finish = choice.text, choice.finish
        if fmt.style is PromptStyle.CHAT:
            sent_text = "\n".join(message.content for message in prompt.messages)
            text = text.removeprefix(prompt.answer_start)  # some servers repeat the prefilled start of the answer
        else:
            sent_text = prompt.text
        if (cut := before_stop(text, prompt.stop(fmt.style))) is not None:
            text, finish = cut, FinishReason.STOP
        anomalies = self.checks.anomalies(
            replace(choice, finish=finish), sent_text, tokens_left(prompt, self.settings, fmt.style)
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
            **choice.usage.fields(),
        )


def _choice_for_rejection(rejected: RequestRejected, prompt: Prompt) -> Choice | None:
    """The `Choice` to record for a rejection of what the model wrote; otherwise ``None``."""
    if rejected.code == "content_filter":  # of a hosted server
        return Choice("", FinishReason.FILTERED, Usage(completion=0))
    if rejected.is_about_tool_call and prompt.tools:
        return Choice("", FinishReason.UNKNOWN, broken_call=UNPARSED_CALL)
    return Choice(f"{thinking.THINK.start}\n", FinishReason.LENGTH) if rejected.hit_limit_in_thinking else None


def _choice_for_refusal(refused: Refused, prompt: Prompt) -> Choice | None:
    """The `Choice` to record for a refusal of a known kind (empty answer, full context); otherwise ``None``."""
    if isinstance(refused.last, EmptyAnswer):
        return Choice("", FinishReason.STOP)
    if isinstance(refused.last, RequestRejected) and refused.last.is_about_context and prompt.has_replies:
        return Choice("", FinishReason.CONTEXT, Usage(completion=0))
    return None


def _stopped_in_thinking(choice: Choice) -> bool:
    return choice.finish is FinishReason.STOP and thinking.has_unfinished_thinking(choice.text)


def before_stop(text: str, stops: tuple[str, ...]) -> str | None:
    """The text up to the first stop sequence after the thinking; ``None`` if there is none."""
    start = 0  # `truncate_at_stop` skips the thinking only if the text has its opening tag
    if not thinking.thinks(text) and thinking.THINK.end in text:  # the chat template wrote that tag
        start = text.index(thinking.THINK.end) + len(thinking.THINK.end)
    cut = prompting.truncate_at_stop(text[start:], stops)
    return None if cut is None else text[:start] + cut
