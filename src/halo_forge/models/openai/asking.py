"""Get the samples of one request from a server, retrying until there are answers or a reason for giving up.

A server's failure is never the model's: a sample without an answer has `FinishReason.ERROR`. Only a prompt that is
longer than the context, an answer that a content filter withheld, and one that was aborted in a loop count against the
model.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import PurePath

from halo_forge import thinking
from halo_forge.errors import ModelError, NoToolCalls
from halo_forge.models import prompting
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.openai import servers
from halo_forge.models.openai.checks import AnswerChecks
from halo_forge.models.openai.failures import NoAnswer, RequestRejected
from halo_forge.models.openai.http import ServerClient
from halo_forge.models.openai.kinds import OLLAMA, Api
from halo_forge.models.openai.reply import Choice, ReplyReader
from halo_forge.models.openai.request_format import RequestFormat, rejected_settings, request_body, without_rejected
from halo_forge.models.openai.sampling_fields import ThinkingField
from halo_forge.models.openai.tool_calls import UNPARSED_CALL
from halo_forge.types import FinishReason, PromptStyle

_log = logging.getLogger(__name__)

_SAMPLES_PER_REQUEST = 4  # if the server reports the token ids of each
_PROMPT_SPECIFIC_STATUSES = (400, 413, 422, 451)  # HTTP statuses of rejections that a single prompt may cause
_OPENING_MESSAGES = 2  # of a conversation, before the model's first reply
_ANSWERS_TO_WIDEN = 50  # answers in a row after which one more concurrent request is allowed


class Asker:
    """Sends requests to one model, and adapts their format whenever the server rejects a part of it.

    Attributes:
        format: the request format that the server accepts, as far as it is known.
        checks: checks the answers, and remembers what they have shown about the server.
        has_answered: whether any request has been answered.
        needs_context: whether the server will report its context only after the next answer.
        moderated: ids of the problems whose prompts the service's moderation refused.
        refusal: the error for the last rejection whose cause may be one prompt or every request. It ends the run if no
            prompt gets an answer.
    """

    def __init__(
        self,
        client: ServerClient,
        form: RequestFormat,
        settings: SamplingSettings,
        chosen: Mapping[str, str],
        concurrency: int,
    ) -> None:
        self.format = form
        self.has_answered = False
        self.moderated: set[str] = set()
        self.refusal: ModelError | None = None
        self._client = client
        self._settings = settings
        self._chosen = chosen
        self.checks = AnswerChecks(form.model, settings, client.base)
        self._throttle = _Throttle(concurrency)
        self.needs_context = form.model.kind is OLLAMA

    async def answer(self, request: Request) -> list[Reply]:
        """Get all samples of one request from the server, with retries.

        Raises:
            ModelError: the server refuses something that the user has to change.
            EngineError: the server is down.
        """
        refusals = 0
        while True:
            try:
                async with self._throttle.slot() as width:
                    form = self.format
                    choices = await self._within_context(request, form)
            except NoAnswer as error:
                return self._no_answer(request, str(error))
            except RequestRejected as rejected:
                if self._adapt(form, rejected) or (rejected.is_shared_context_full and self._throttle.narrow(width)):
                    continue
                refusals += 1
                is_worth_asking_again, why = self._classify(request.prompt, form, rejected)
                if not is_worth_asking_again or refusals >= self._client.retry.max_failed_answers:
                    return self._no_answer(request, why)
                await asyncio.sleep(self._client.retry.delay_s(refusals))
                continue
            if form.sent_stops(request.prompt) and any(map(_stopped_in_thinking, choices)):
                self.format = replace(self.format, thinks=True)
                continue
            await self._learn(form, choices[0])
            return [self._reply(request, offset, choice, form) for offset, choice in enumerate(choices)]

    async def _send(self, request: Request, form: RequestFormat, max_tokens: int) -> list[Choice]:
        client = self._client
        url = f"{client.root if form.api.is_ollamas else client.base}{form.api.value}"
        body = request_body(request, self._settings, form, max_tokens)
        is_chat, is_ollama = form.style is PromptStyle.CHAT, form.model.kind is OLLAMA
        reader = partial(
            ReplyReader,
            request.count,
            max_tokens,
            is_chat=is_chat,
            is_ollama=is_ollama,
            has_tools=bool(request.prompt.tools),
        )
        return await client.request(url, body, f"problem '{request.prompt.id}'", reader)

    async def _within_context(self, request: Request, form: RequestFormat) -> list[Choice]:
        """Send a request and return its choices, with a lower token limit if the server's context requires it.

        A rejection that counts against the model (content filter, unfinished thinking, too long a prompt) is returned
        as choices with the matching finish reason.
        """
        max_tokens = self._settings.of(request.prompt).max_total_tokens
        try:
            return await self._send(request, form, max_tokens)
        except RequestRejected as rejected:
            if rejected.code == "content_filter":  # of a hosted server
                return [Choice("", FinishReason.FILTERED, 0)] * request.count
            if rejected.is_about_a_call and request.prompt.tools:
                return [Choice("", FinishReason.UNKNOWN, broken_call=UNPARSED_CALL)] * request.count
            if rejected.is_cut_in_thought:
                return [Choice(f"{thinking.THINK.start}\n", FinishReason.LENGTH)] * request.count
            if not rejected.is_about_context or rejected.is_shared_context_full:
                raise
            too_long = rejected
        self.checks.context = context = too_long.context or self.checks.context
        try:
            shortest = servers.FEW_TOKENS if form.api is Api.RESPONSES else 1
            (probe,) = await self._send(replace(request, count=1), form, shortest)
        except RequestRejected as again:
            if not again.is_about_context or again.is_shared_context_full:
                raise
            return [Choice("", FinishReason.CONTEXT, 0, again.prompt_tokens)] * request.count
        # The prompt fits, so the answer may fill the rest of the context.
        if context is None or probe.prompt_tokens is None:
            if len(request.prompt.messages) > _OPENING_MESSAGES and self._settings.reuses_prompts:
                return [Choice("", FinishReason.CONTEXT, 0, probe.prompt_tokens)]  # the conversation has filled it
            raise too_long
        return await self._send(request, form, max(1, min(max_tokens, context - probe.prompt_tokens)))

    def _adapt(self, form: RequestFormat, rejected: RequestRejected) -> bool:
        """Adapt the request format to a rejection, and return whether there is a new format to try.

        A concurrent request may have adapted the format already.
        """
        if self.format is form:
            self.format = without_rejected(form, rejected, self._settings, self._chosen) or form
            if "thinking" in self.format.dropped - form.dropped:
                self.checks.switch_refusal = rejected.message
        return self.format is not form

    def _classify(self, prompt: Prompt, form: RequestFormat, rejected: RequestRejected) -> tuple[bool, str]:
        """Whether a rejected request may succeed if it is repeated, and the error text for its samples otherwise.

        Raises:
            ModelError: no request can succeed.
        """
        base, model = self._client.base, form.model.name
        if rejected.is_shared_context_full:
            return True, f"the server's context was full each time ({rejected.message}); give it a longer one"
        why = f"the server refused the prompt: {rejected.message}"
        if rejected.is_about_policy:
            self.moderated.add(prompt.id)
            return True, why
        if rejected.is_about_context:
            most = self._settings.of(prompt).max_total_tokens
            why = (
                f"leaves no room for an answer of {most} tokens (--max-tokens) in the context of the server at {base} "
                f"({rejected.message}); lower it, or give the server a longer one"
            )
            self.refusal = ModelError(f"problem '{prompt.id}' {why}")
            return self.has_answered, f"the prompt {why}"
        settings = rejected_settings(form, rejected)
        options = [self._chosen[name] for name in settings if name in self._chosen]
        for option, fields in form.chosen(self._settings).items():
            options += [option] if any(map(rejected.names, fields)) else []
        if prompt.tools and not self.has_answered and "tool" in rejected.message.lower():
            raise NoToolCalls(f"the server at {base} refuses tools: {rejected.message}") from rejected
        if form.api is Api.OLLAMA_GENERATE and rejected.status in servers.NOT_FOUND:
            raise ModelError(
                f"Ollama puts every prompt to /v1/completions into the chat template, and {self._client.root}"
                f"{form.api.value} refuses ({rejected.message}); give the address of Ollama itself, or use chat prompts"
            )
        self.refusal = servers.rejection_error(rejected, base, model, options)
        if rejected.status not in _PROMPT_SPECIFIC_STATUSES or ((options or settings) and not self.has_answered):
            raise self.refusal from rejected
        return self.has_answered, why

    async def _learn(self, form: RequestFormat, choice: Choice) -> None:
        if choice.finish is FinishReason.CONTEXT:
            return
        self.has_answered = True
        self._throttle.note_answer()
        if form.thinking is not ThinkingField.PLAIN and "thinking" not in form.dropped:
            self.checks.trust_switch()  # the server asked for this format, and Anthropic hides the thinking
        # Token ids give the length of each sample, so later requests may ask for several.
        has_lengths = form.model.kind.gives_ids and choice.token_ids is not None
        if has_lengths and form.group == 1 and self.format is form and "seed" in form.names:
            self.format = replace(form, group=_SAMPLES_PER_REQUEST)
        if self.needs_context:  # Ollama reports the context length only once the model is loaded
            self.checks.context = await servers.ollama_context(self._client, form.model.name)
            self.needs_context = False

    def _no_answer(self, request: Request, why: str) -> list[Reply]:
        nothing = Choice("", FinishReason.ERROR, 0, 0, think_tokens=0)
        return [replace(self._reply(request, at, nothing, self.format), error=why) for at in range(request.count)]

    def _reply(self, request: Request, offset: int, choice: Choice, form: RequestFormat) -> Reply:
        prompt, index, settings = request.prompt, request.first_index + offset, self._settings
        text, finish = choice.text, choice.finish
        if form.style is PromptStyle.CHAT:
            asked = "\n".join(message.content for message in prompt.messages)
            text = text.removeprefix(prompt.answer_start)  # some servers repeat the prefilled start of the answer
        else:
            asked = prompt.text
        if (cut := _before_stop(text, prompt.stop(form.style))) is not None:
            text, finish = cut, FinishReason.STOP
        anomalies = self.checks.anomalies(replace(choice, finish=finish), asked, settings.of(prompt).max_total_tokens)
        model = None if finish in (FinishReason.CONTEXT, FinishReason.ERROR) else self.checks.model_of(choice)
        if model is not None and model.endswith(".gguf"):
            model = PurePath(model).name  # its directory may differ between servers
        return Reply(
            prompt.id,
            index,
            text,
            form.style,
            finish,
            choice.n_tokens,
            choice.prompt_tokens,
            choice.token_ids,
            seed=prompt.seed_of(index) if "seed" in form.names else None,
            think_tokens=choice.think_tokens,
            reasoning=choice.reasoning,
            model=f"{model} at {choice.provider}" if model and choice.provider else model,
            anomalies=anomalies or None,
            cached_tokens=choice.cached_tokens,
            tool_calls=choice.tool_calls,
            broken_call=choice.broken_call,
            echo=choice.echo,
        )


def _stopped_in_thinking(choice: Choice) -> bool:
    return choice.finish is FinishReason.STOP and thinking.is_thinking_still(choice.text)


def _before_stop(text: str, stops: tuple[str, ...]) -> str | None:
    """The text up to the first stop sequence after the thinking; ``None`` if there is none."""
    end = -1 if thinking.thinks(text) else text.find(thinking.THINK.end)  # the template may have opened the thinking
    start = 0 if end < 0 else end + len(thinking.THINK.end)
    cut = prompting.truncate_at_stop(text[start:], stops)
    return None if cut is None else text[:start] + cut


class _Throttle:
    """Limits the number of concurrent requests, and lowers it when they overflow the server's shared context."""

    def __init__(self, most: int) -> None:
        self._most = self._width = most
        self._running = self._answers = 0
        self._freed = asyncio.Event()
        self._has_warned = False

    @asynccontextmanager
    async def slot(self) -> AsyncIterator[int]:
        """Wait until another request may run. Yields the current limit on concurrent requests."""
        while self._running >= self._width:
            self._freed.clear()
            await self._freed.wait()
        self._running += 1
        try:
            yield self._width
        finally:
            self._running -= 1
            self._freed.set()

    def narrow(self, width: int) -> bool:
        """Limit concurrent requests to half of `width`, the limit at which one failed. False if `width` was 1."""
        if width > 1 and not self._has_warned:
            self._has_warned = True
            _log.warning("parallel requests overflow the context that they share at the server; sending fewer at once")
        self._width, self._answers = min(self._width, max(1, width // 2)), 0
        return width > 1

    def note_answer(self) -> None:
        """Count an answer. After many answers in a row, the limit on concurrent requests rises by one."""
        self._answers += 1
        if self._answers >= _ANSWERS_TO_WIDEN:
            self._width, self._answers = min(self._most, self._width + 1), 0
