"""Has a server continue an answer that was cut (`Prompt.written`), and joins the two parts.

A completion is continued by a longer prompt, and a chat by a last message of the assistant (a prefill). Many servers
ignore a prefill and answer anew, or close its thinking, and none says so. `is_possible` therefore tests the server.
"""

from __future__ import annotations

import logging
import re
from dataclasses import replace

from halo_forge.models.messages import Message, Prompt, Reply, Request
from halo_forge.models.remote.reply import Choice
from halo_forge.models.remote.requesting import Requester, before_stop
from halo_forge.models.remote.server_limits import SLACK_TOKENS
from halo_forge.models.wire.chat import REASONING_CONTENT
from halo_forge.types import Anomaly, FinishReason, PromptStyle, thinking
from halo_forge.types.plan import total

_log = logging.getLogger(__name__)

_TEST_TOKENS, _CONTINUED_TEST_TOKENS = 32, 4
_TEST_CUTS = 3  # at a near tie, even a server that continues may take another token
_BEFORE_WORD = re.compile(r"(?<=\S)(?= [^\W\d])")  # every tokenizer starts a new token here
_MIN_READ_SHARE = 0.8  # of the cut answer's tokens, which the server has to count as a part of the prompt
_OPEN_THINKING = f"{thinking.THINK.start}\n"  # starts the text of a reply that has only thinking


class Continuation:
    """Sends the requests of one server, and continues those that have a cut answer."""

    def __init__(self, requester: Requester) -> None:
        self._requester = requester
        self._is_possible: bool | None = None
        self._trims = False  # whether the chat template drops white space at the end of a prefill
        self._has_warned = False

    async def is_possible(self, prompt: Prompt) -> bool:
        """Whether the server continues the start of its own greedy answer to `prompt` as it did before."""
        if self._is_possible is None:
            is_completion = self._requester.format.style is PromptStyle.COMPLETION
            greedy = replace(prompt, written=None, sampling=replace(prompt.sampling, temperature=0.0))
            self._is_possible = is_completion or await self._test(greedy)
        return self._is_possible

    async def _test(self, prompt: Prompt) -> bool:
        if (whole := await self._requester.ask_once(prompt, _TEST_TOKENS)) is None:
            return False
        thought, said = _parts(whole)
        text = said.removeprefix(prompt.answer_start) or thought

        async def continued(start: str) -> Choice | None:
            prefilled = self._prefilled(prompt, *((thought, start) if said else (start, "")))
            return await self._requester.ask_once(prefilled, _CONTINUED_TEST_TOKENS)

        for cut in [found.start() for found in _BEFORE_WORD.finditer(text)][-_TEST_CUTS:]:
            start, expected = text[:cut], text[cut:]
            if (choice := await continued(start)) is None:
                return False
            rest = _parts(choice)[bool(said)].removeprefix(prompt.answer_start + start)
            if rest.strip() and (expected.startswith(rest) or rest.startswith(expected)):
                spaced = await continued(f"{start} \n \t\n")
                self._trims = spaced is not None and spaced.usage.prompt == choice.usage.prompt
                return True
        return False

    async def answer(self, request: Request) -> list[Reply]:
        """Like `Requester.answer`. The reply to a prompt with a cut answer has the whole text."""
        prompt, requester = request.prompt, self._requester
        if (written := prompt.written) is None:
            return await requester.answer(request, self._finish)
        if not await self.is_possible(prompt):
            return await self._not_continued(request, written)

        requester.checks.obeys_thinking = True  # that was checked for the start, and the rest need not think
        thought, said = _parts(written) if requester.format.style is PromptStyle.CHAT else ("", written.text)
        if self._trims:  # the model writes that white space again
            thought, said = (thought, said.rstrip()) if said else (thought.rstrip(), "")
        (rest,) = await requester.answer(
            replace(request, prompt=self._prefilled(prompt, thought, said)), self._ask_again
        )
        if rest.error is not None:
            return [rest]
        if rest.finish_reason is FinishReason.CONTEXT:
            return [replace(written, style=rest.style, anomalies=(Anomaly.CONTEXT_FULL,))]
        if not _has_read(written, rest):
            return await self._not_continued(request, written)
        return [_with_early_end(_joined(written, thought, said, rest), prompt)]

    async def _finish(self, request: Request, cut: Reply) -> Reply:
        """Complete an answer that the server has cut at its own default, because the request had no token limit."""
        prompt, limits = request.prompt, self._requester.limits
        if cut.n_tokens and not prompt.tools and await self.is_possible(prompt):
            (whole,) = await self.answer(replace(request, prompt=replace(prompt, written=cut)))
        else:
            whole = await self._ask_again(request, cut)

        has_gained = (whole.n_tokens or 0) > (cut.n_tokens or 0) + SLACK_TOKENS
        if whole is not cut and whole.finish_reason is FinishReason.LENGTH and not has_gained:
            limits.default_is_final = True  # it was the server's cap, or its context
        return cut if whole.error is not None else whole

    async def _ask_again(self, request: Request, cut: Reply) -> Reply:
        """Repeat a request with its seed. A sampled answer replaces the cut one only if it continues that very text."""
        (again,) = await self._requester.answer(request)
        is_same = "".join(_parts(again)).startswith("".join(_parts(cut)).rstrip())
        is_as_long = (again.n_tokens or 0) >= (cut.n_tokens or 0)  # the thinking may be hidden
        return again if self._requester.settings.of(request.prompt).is_greedy or (is_same and is_as_long) else cut

    async def _not_continued(self, request: Request, written: Reply) -> list[Reply]:
        """Draw a greedy answer again. Any other stays cut, since a second draw would favour short answers."""
        prompt = request.prompt
        if self._requester.settings.of(prompt).is_greedy:
            return await self._requester.answer(replace(request, prompt=replace(prompt, written=None)), self._finish)
        if not self._has_warned:
            self._has_warned = True
            _log.warning("the server did not continue an answer to '%s'; such answers stay cut", prompt.id)
        style = self._requester.format.style
        return [written if written.style is style else replace(written, style=style)]

    def _prefilled(self, prompt: Prompt, thought: str, said: str) -> Prompt:
        field = "thinking" if self._requester.format.api.is_ollama_native else REASONING_CONTENT
        prefill = Message("assistant", prompt.answer_start + said, echo={field: thought} if thought else None)
        earlier = prompt.messages[:-1] if prompt.answer_start else prompt.messages
        return replace(
            prompt,
            messages=(*earlier, prefill),
            text=prompt.text + said,
            ends_before_code=False,
            program_end=None,
            chat_stop=() if thought and not said else prompt.chat_stop,
        )


def _parts(answer: Reply | Choice) -> tuple[str, str]:
    """The thinking that the server has sent apart, and the text after it."""
    if answer.text.startswith(_OPEN_THINKING) and thinking.has_unfinished_thinking(answer.text):
        return answer.text.removeprefix(_OPEN_THINKING), ""
    return answer.reasoning or "", answer.text


def _has_read(written: Reply, rest: Reply) -> bool:
    """Whether the model got the cut answer, as far as the counts show. A template may drop its thinking."""
    if rest.prompt_tokens is None or Anomaly.TOKENS_ESTIMATED in (rest.anomalies or ()):
        return True
    return rest.prompt_tokens >= (written.prompt_tokens or 0) + _MIN_READ_SHARE * (written.n_tokens or 0)


def _joined(written: Reply, thought: str, said: str, rest: Reply) -> Reply:
    """The whole answer, with the counts of one that was never cut."""
    more_thought, more_said = _parts(rest)
    think_tokens = written.think_tokens
    if not said:
        thought += more_thought.removeprefix(thought)  # some servers repeat the prefill
        think_tokens = total([think_tokens, rest.think_tokens])
    said += more_said
    has_only_thought = bool(thought) and not said.strip()
    return replace(
        rest,
        text=_OPEN_THINKING + thought if has_only_thought else said,
        reasoning=None if has_only_thought else thought or None,
        n_tokens=total([written.n_tokens, rest.n_tokens]),
        think_tokens=think_tokens,
        prompt_tokens=written.prompt_tokens,
        cached_tokens=written.cached_tokens,
        token_ids=(*written.token_ids, *rest.token_ids) if written.token_ids and rest.token_ids else None,
    )


def _with_early_end(reply: Reply, prompt: Prompt) -> Reply:
    """Cut the joined answer at a stop sequence or after its program, either of which may span both parts."""
    if (text := before_stop(reply.text, prompt.stop(reply.style))) is not None:
        return replace(reply, text=text, finish_reason=FinishReason.STOP)
    end = prompt.program_end_for(reply.style)
    if end is not None and (text := end.cut(reply.text)) is not None:
        return replace(reply, text=text, finish_reason=end.finish_reason)
    return reply
