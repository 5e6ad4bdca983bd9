"""Has a server continue an answer that was cut (`Prompt.written`), and joins the two parts.

A completion is continued by a longer prompt, and a chat by a last message of the assistant (a prefill). Many servers
ignore a prefill and answer anew, or close its thinking, and none says so. `is_possible` therefore tests the server.

An answer that a stop has interrupted (`Anomaly.CONTINUED`) is never returned as it is. It is drawn again if the server
does not continue it.

An answer that only our own choice of request has cut is finished at once, or gets no verdict.
"""

from __future__ import annotations

import asyncio
import logging
import re
from dataclasses import replace

from halo_forge.answers.opened_thinking import Opening, is_unmarked
from halo_forge.models.messages import Message, Prompt, Reply, Request
from halo_forge.models.prompts import prompting
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.requesting import Budget, Draft, Requester
from halo_forge.models.remote.server_kinds import LLAMACPP, Overflow
from halo_forge.models.remote.server_limits import SLACK_TOKENS
from halo_forge.types import Anomaly, FinishReason, PromptStyle, thinking
from halo_forge.types.plan import total

_log = logging.getLogger(__name__)

_TEST_TOKENS, _CONTINUED_TEST_TOKENS = 32, 4
_FREE_DRAWS = 20
_TEST_CUTS = 3  # at a near tie, even a server that continues may take another token
_BEFORE_WORD = re.compile(r"(?<=\S)(?= [^\W\d])")  # every tokenizer starts a new token here
_MIN_READ_SHARE = 0.8  # of the cut answer's tokens, which the server has to count as a part of the prompt
_OPEN_THINKING = thinking.THINK.opening  # starts the text of a reply that has only thinking


class Continuation:
    """Sends the requests of one server, and continues those that have a cut answer."""

    def __init__(self, requester: Requester) -> None:
        self._requester = requester
        self._is_possible: bool | None = None
        self._trims = False  # whether the chat template drops white space at the end of a prefill
        self._shows_start_mark = False  # whether a reply has come with one, so that no template has written it
        self._has_warned = False
        self._test_lock = asyncio.Lock()
        self._preparing = 0  # the stored answers whose continuation still needs short requests
        self._all_prepared = asyncio.Event()
        self._all_prepared.set()

    async def is_possible(self, prompt: Prompt) -> bool:
        """Whether the server continues the start of its own greedy answer to `prompt` as it did before."""
        async with self._test_lock:
            if self._is_possible is None:
                is_completion = self._requester.format.style is PromptStyle.COMPLETION
                greedy = replace(prompt, written=None, sampling=replace(prompt.sampling, temperature=0.0))
                self._is_possible = is_completion or await self._test(greedy)
        return bool(self._is_possible)

    async def _test(self, prompt: Prompt) -> bool | None:
        if (whole := await self._requester.ask_once(prompt, _TEST_TOKENS)) is None:
            return None  # this says nothing about prefills, so the next cut answer repeats the test
        thought, said = _parts(whole)
        self._shows_start_mark = not prompt.answer_start and thinking.thinks(said)
        text = said.removeprefix(prompt.answer_start) or thought
        opening = None if prompt.answer_start else await self._requester.opened_thinking.find(prompt, may_ask=False)
        is_thinking = not thought and self._ends_in_thinking(said, opening)

        async def continued(start: str) -> Choice | None:
            prefilled = self._prefilled(prompt, *((thought, start) if said else (start, "")), is_thinking=is_thinking)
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
        """All samples of a request. The reply to a prompt with a cut answer has the whole text."""
        prompt = replace(request.prompt, written=None)
        budget = self._requester.new_budget()
        if (written := request.prompt.written) is None:
            await self._all_prepared.wait()
            drafts = await self._requester.answer(request, budget)
        else:
            prepared = await self._prepared(prompt, written)
            draft = None if prepared is None else await self._continued(prompt, prepared, budget)
            drafts = [draft or await self._not_continued(prompt, written, budget)]

        replies = []
        for draft in drafts:
            reply = await self._finished(prompt, draft, own := replace(budget))
            if own.has_broken_off:
                reply = replace(reply, anomalies=(*(reply.anomalies or ()), Anomaly.REDRAWN))
            replies.append(reply)
        return replies

    async def _prepared(self, prompt: Prompt, written: Reply) -> Reply | None:
        """A stored answer after the short requests that continuing needs; ``None`` if the server does not continue.

        New answers wait meanwhile. In the server's queue, each short request would otherwise wait for all of them, and
        the oldest sample would end last.
        """
        self._preparing += 1
        self._all_prepared.clear()
        try:
            if not await self.is_possible(prompt):
                return None
            await self._opening_of(prompt, written)  # the requester remembers it
            if not _was_stopped(written) or written.prompt_tokens is not None:
                return written
            # A server counts at the end of its stream.
            counted = await self._requester.ask_once(prompt, self._requester.format.min_token_limit)
            return replace(written, prompt_tokens=None if counted is None else counted.usage.prompt)
        finally:
            self._preparing -= 1
            if not self._preparing:
                self._all_prepared.set()

    async def _finished(self, prompt: Prompt, draft: Draft, budget: Budget) -> Reply:
        while draft.reply.finish_reason is FinishReason.LENGTH and (draft.may_be_longer or draft.may_continue):
            cut = draft.reply
            if draft.has_outgrown_context:
                draft = await self._in_longer_context(prompt, cut, budget)
                continue

            budget.last_failure = "the first one was cut before the run's token limit, and could not be finished"
            continued = await self._continued(prompt, cut, budget) if cut.n_tokens and not prompt.tools else None
            if continued is None and not draft.may_be_longer:
                error = draft.error_if_cut
                return cut if error is None else replace(cut, finish_reason=FinishReason.ERROR, error=error)
            again = continued or await self._drawn_again(prompt, cut, budget)
            if _has_limit_made_no_difference(draft, again):
                self._requester.limits.own_end = cut.usage
            draft = again
        return draft.reply

    async def _in_longer_context(self, prompt: Prompt, cut: Reply, budget: Budget) -> Draft:
        """Finish an answer that our own short context has cut. That uses up none of the sample's attempts."""
        if cut.n_tokens and (continued := await self._continued(prompt, cut, self._requester.new_budget())):
            return continued

        # The same seed nearly always repeats the answer. If no draw does, a short one is better than no verdict.
        draft = await self._drawn_again(prompt, cut, Budget(_FREE_DRAWS))
        if draft.reply.error is not None:
            budget.has_broken_off = True  # so that the result counts it as drawn again
            (draft,) = await self._requester.answer(Request(prompt, cut.index), self._requester.new_budget())
        return draft

    async def _continued(self, prompt: Prompt, written: Reply, budget: Budget) -> Draft | None:
        """The cut answer with its rest; ``None`` if the server does not continue it."""
        if not await self.is_possible(prompt):
            return None
        requester = self._requester
        requester.checks.obeys_thinking = True  # that was checked for the start, and the rest need not think
        thought, said = _parts(written) if requester.format.style is PromptStyle.CHAT else ("", written.text)
        opening = await self._opening_of(prompt, written)
        if opening is not None:  # the thinking comes as text, and the template writes its start mark again
            thought, said = "", written.text.removeprefix(opening.marks.opening)
        is_thinking = self._ends_in_thinking(said, opening)
        if self._trims:  # the model writes that white space again
            thought, said = (thought, said.rstrip()) if said else (thought.rstrip(), "")

        start = replace(written, text=said, reasoning=thought)
        prefilled = self._prefilled(replace(prompt, written=start), thought, said, is_thinking=is_thinking)
        (draft,) = await requester.answer(Request(prefilled, written.index), budget)
        rest = draft.reply
        if rest.error is not None:
            return draft
        if rest.finish_reason is FinishReason.CONTEXT:
            text = written.text if opening is None else opening.restored(written.text, FinishReason.LENGTH)
            return Draft(replace(written, text=text, style=rest.style, anomalies=(Anomaly.CONTEXT_FULL,)))
        if rest.refusal is not None or not _has_read(written, rest):
            return None
        if _was_stopped(written):
            written = _recounted(written, rest)

        if is_thinking and (rest.reasoning or rest.think_tokens):  # the server has got a parser since
            thought, said = said.removeprefix(_OPEN_THINKING), ""
        whole = _joined(written, thought, said, rest)
        if opening is not None:
            whole = replace(whole, text=opening.restored(whole.text, whole.finish_reason))
            if is_unmarked(whole.text):  # the template has closed the thinking, and the model has answered instead
                return None
        return replace(draft, reply=_with_early_end(whole, prompt))

    async def _opening_of(self, prompt: Prompt, written: Reply) -> Opening | None:
        """How the server's texts start, if a cut answer may be thinking that its chat template has opened."""
        if self._requester.format.style is not PromptStyle.CHAT or prompt.answer_start:
            return None
        if written.reasoning or thinking.read(written.text).answer_start:
            return None
        is_known = bool(written.think_tokens) or self._shows_start_mark
        return await self._requester.opened_thinking.find(prompt, may_ask=not is_known)

    def _ends_in_thinking(self, said: str, opening: Opening | None) -> bool:
        """Whether a chat answer's text is unfinished thinking, which no parser has taken out of it."""
        is_chat = self._requester.format.style is PromptStyle.CHAT
        return is_chat and (thinking.has_unfinished_thinking(said) or (opening is not None and is_unmarked(said)))

    async def _drawn_again(self, prompt: Prompt, cut: Reply, budget: Budget) -> Draft:
        """Draw until an answer is at least as long as the cut one, or the budget is used up.

        This is rejection sampling: a long answer replaces a long one, so short answers get no second chance.
        """
        is_greedy = self._requester.is_greedy(prompt)
        while True:
            (draft,) = await self._requester.answer(Request(prompt, cut.index), budget)
            if is_greedy or draft.reply.error is not None or _is_as_long(draft, cut):
                return draft

    async def _not_continued(self, prompt: Prompt, written: Reply, budget: Budget) -> Draft:
        """Draw a stored answer again if it is greedy, or if the many draws that fairness may take cost nothing."""
        if _was_stopped(written):
            budget.has_broken_off |= not self._requester.is_greedy(prompt)
            return (await self._requester.answer(Request(prompt, written.index), budget))[0]

        is_own_server = self._requester.format.model.kind.overflow is Overflow.LOWERS_LIMIT
        if is_own_server and Anomaly.CONTEXT_FULL in (written.anomalies or ()):
            return await self._drawn_again(prompt, written, Budget(_FREE_DRAWS, "none was as long as the cut one"))
        if self._requester.is_greedy(prompt):
            return await self._drawn_again(prompt, written, budget)
        if not self._has_warned:
            self._has_warned = True
            _log.warning("the server did not continue an answer to '%s'; such answers stay cut", prompt.id)
        return Draft(replace(written, style=self._requester.format.style))

    def _prefilled(self, prompt: Prompt, thought: str, said: str, *, is_thinking: bool) -> Prompt:
        """The prompt that continues an answer. `is_thinking` says that `said` is unfinished thinking."""
        if is_thinking and self._requester.format.model.kind is LLAMACPP:  # it closes the thinking before any content
            marks = thinking.marks_of(said)
            thought, said = said if marks is None else said.partition(marks.start)[2].removeprefix("\n"), ""

        field = self._requester.format.api.thought_field
        prefill = Message("assistant", prompt.answer_start + said, echo={field: thought} if thought else None)
        earlier = prompt.messages[:-1] if prompt.answer_start else prompt.messages
        return replace(
            prompt,
            messages=(*earlier, prefill),
            text=prompt.text + said,
            ends_before_code=False,
            program_end=None,
            chat_stop=() if is_thinking or (thought and not said) else prompt.chat_stop,
        )


def _parts(answer: Reply | Choice) -> tuple[str, str]:
    """The thinking that the server has sent apart, and the text after it."""
    has_only_thought = answer.text.startswith(_OPEN_THINKING) and thinking.has_unfinished_thinking(answer.text)
    if has_only_thought and answer.usage.thinking:  # without a count, it came as text
        return answer.text.removeprefix(_OPEN_THINKING), ""
    return answer.reasoning or "", answer.text


def _was_stopped(written: Reply) -> bool:
    return Anomaly.CONTINUED in (written.anomalies or ())


def _recounted(stopped: Reply, rest: Reply) -> Reply:
    """A stopped answer with the server's count, and no longer with that of its stream's events."""
    is_estimated = Anomaly.TOKENS_ESTIMATED in (rest.anomalies or ())
    if stopped.prompt_tokens is None or rest.prompt_tokens is None or is_estimated:
        return stopped
    tokens, thought = rest.prompt_tokens - stopped.prompt_tokens, stopped.think_tokens
    if thought:
        thought = tokens if thought == stopped.n_tokens else min(thought, tokens)
    return replace(stopped, n_tokens=tokens, think_tokens=thought)


def _has_limit_made_no_difference(first: Draft, second: Draft) -> bool:
    """Whether an answer was cut at the same length, first without a limit and then with one."""
    if not first.had_no_limit or second.had_no_limit or not (first.reply.n_tokens and second.reply.n_tokens):
        return False
    if second.may_be_longer or second.may_continue:  # our own guess has cut it
        return False
    has_gained = second.reply.n_tokens > first.reply.n_tokens + SLACK_TOKENS
    return second.reply.finish_reason is FinishReason.LENGTH and not has_gained


def _is_as_long(draft: Draft, cut: Reply) -> bool:
    again = draft.reply
    is_ended = again.finish_reason in (FinishReason.LENGTH, FinishReason.CONTEXT, FinishReason.REFUSED)
    if is_ended and not draft.may_be_longer:
        return True  # the server gives no more
    if again.n_tokens and cut.n_tokens and Anomaly.TOKENS_ESTIMATED not in (again.anomalies or ()):
        return again.n_tokens >= cut.n_tokens  # the thinking may be hidden
    return sum(map(len, _parts(again))) >= sum(map(len, _parts(cut)))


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
    first, last = written.latency, rest.latency
    return replace(
        rest,
        text=_OPEN_THINKING + thought if has_only_thought else said,
        reasoning=None if has_only_thought else thought or None,
        n_tokens=total([written.n_tokens, rest.n_tokens]),
        think_tokens=think_tokens,
        prompt_tokens=written.prompt_tokens,
        cached_tokens=written.cached_tokens,
        stated_cost=total([written.stated_cost, rest.stated_cost]),
        listed_cost=total([written.listed_cost, rest.listed_cost]),
        latency=replace(last, seconds=first.seconds + last.seconds) if first and last else None,
        token_ids=(*written.token_ids, *rest.token_ids) if written.token_ids and rest.token_ids else None,
    )


def _with_early_end(reply: Reply, prompt: Prompt) -> Reply:
    """Cut the joined answer at a stop sequence or after its program, either of which may span both parts."""
    if (text := prompting.truncate_at_stop(reply.text, prompt.stop(reply.style))) is not None:
        return replace(reply, text=text, finish_reason=FinishReason.STOP)
    end = prompt.program_end_for(reply.style)
    if end is not None and (text := end.cut(reply.text)) is not None:
        return replace(reply, text=text, finish_reason=end.finish_reason)
    return reply
