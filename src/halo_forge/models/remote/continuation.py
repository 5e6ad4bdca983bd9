"""Has a server continue an answer that was cut (`Prompt.written`), and joins the two parts. `prefills` says if it can.

An answer that a stop has interrupted (`Anomaly.CONTINUED`) is never returned as it is. It is drawn again if the server
does not continue it. A stream that breaks is such a stop, and its answer is continued as soon as the server is back.

An answer that only our own choice of request has cut is finished at once, or gets no verdict.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from halo_forge.answers.opened_thinking import Opening, is_unmarked
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts import prompting
from halo_forge.models.remote.prefills import OPEN_THINKING, Prefills, parts_of
from halo_forge.models.remote.requesting import Budget, Draft, Interrupted, Keeper, Requester
from halo_forge.models.remote.running import as_written
from halo_forge.models.remote.server_kinds import Overflow
from halo_forge.models.remote.server_limits import SLACK_TOKENS
from halo_forge.types import Anomaly, FinishReason, PromptStyle, thinking
from halo_forge.types.plan import total
from halo_forge.types.running import AnswerSoFar, RunningAnswers

_log = logging.getLogger(__name__)

_FREE_DRAWS = 20
_MAX_UNANSWERED_TESTS = 2  # one may fail because of its prompt
_MIN_READ_SHARE = 0.8  # of the cut answer's tokens, which the server has to count as a part of the prompt


class Continuation:
    """Sends the requests of one server, and continues those that have a cut answer."""

    def __init__(self, requester: Requester) -> None:
        self._requester = requester
        self._prefills = Prefills(requester)
        self._has_warned = False
        self._keeper_lock = asyncio.Lock()
        self._preparing = 0  # the stored answers whose continuation still needs short requests
        self._all_prepared = asyncio.Event()
        self._all_prepared.set()

    async def is_possible(self, prompt: Prompt) -> bool:
        """Whether the server continues the start of its own greedy answer to `prompt` as it did before."""
        return await self._prefills.are_continued(prompt)

    async def answer(self, request: Request) -> list[Reply]:
        """All samples of a request. The reply to a prompt with a cut answer has the whole text."""
        prompt = replace(request.prompt, written=None, running=request.prompt.running or RunningAnswers())
        if request.prompt.written is not None:
            return [await self._resumed(prompt, request.prompt.written, self._requester.new_budget())]

        return await self._answer_within(self._requester.new_budget(), replace(request, prompt=prompt))

    async def _answer_within(self, budget: Budget, request: Request) -> list[Reply]:
        prompt = request.prompt
        await self._all_prepared.wait()
        try:
            drafts = await self._requester.answer(request, budget, self._keeper(prompt))
        except Interrupted as broken:
            return await self._after_break(prompt, request.indices, broken, budget)
        return [await self._marked(prompt, draft, replace(budget)) for draft in drafts]

    def _keeper(self, prompt: Prompt) -> Keeper:
        async def can_continue(kept: AnswerSoFar) -> bool:
            with self._holding_new_answers():
                async with self._keeper_lock:
                    # If all streams break, so does the test, and it would hold up every retry once more.
                    if prompt.tools or self._prefills.unanswered_tests >= _MAX_UNANSWERED_TESTS:
                        return False
                    return await self._can_continue(prompt, as_written(kept))

        return can_continue

    async def _after_break(self, prompt: Prompt, indices: range, broken: Interrupted, budget: Budget) -> list[Reply]:
        """The samples of a broken stream, each from a request of its own, with the attempts that are left."""
        kept = {answer.index: answer for answer in broken.answers}

        async def sample(index: int) -> Reply:
            if index not in kept:
                return (await self._answer_within(replace(budget), Request(prompt, index)))[0]
            return await self._resumed(prompt, as_written(kept[index]), replace(budget))

        replies = []
        for result in await asyncio.gather(*map(sample, indices), return_exceptions=True):
            if isinstance(result, BaseException):
                raise result
            replies.append(result)
        return replies

    async def _resumed(self, prompt: Prompt, written: Reply, budget: Budget) -> Reply:
        prepared = await self._prepared(prompt, written)
        draft = None if prepared is None else await self._continued(prompt, prepared, budget)
        return await self._marked(prompt, draft or await self._not_continued(prompt, written, budget), budget)

    async def _marked(self, prompt: Prompt, draft: Draft, budget: Budget) -> Reply:
        reply = await self._finished(prompt, draft, budget)
        if reply.error is None:
            self._prefills.unanswered_tests = 0  # the server works again
        return _with_anomaly(reply, Anomaly.REDRAWN) if budget.has_broken_off else reply

    async def _can_continue(self, prompt: Prompt, written: Reply) -> bool:
        if not await self.is_possible(prompt):
            return False
        thought, said, opening = await self._start_of(prompt, written)
        in_thinking = bool(thought and not said) or self._prefills.ends_in_thinking(said, opening)
        return not in_thinking or await self._prefills.are_continued(prompt, in_thinking=True)

    async def _prepared(self, prompt: Prompt, written: Reply) -> Reply | None:
        """A stored answer after the short requests that continuing needs; ``None`` if the server does not continue."""
        with self._holding_new_answers():
            if not await self._can_continue(prompt, written):
                return None
            if not _was_stopped(written) or written.prompt_tokens is not None:
                return written
            # A server counts at the end of its stream.
            counted = await self._requester.ask_once(prompt, self._requester.format.min_token_limit)
            return replace(written, prompt_tokens=None if counted is None else counted.usage.prompt)

    @contextmanager
    def _holding_new_answers(self) -> Iterator[None]:
        """In the server's queue, a short request would wait for them all, and the oldest sample would end last."""
        self._preparing += 1
        self._all_prepared.clear()
        try:
            yield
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
        """The cut answer with its rest; ``None`` if the server does not continue it.

        Each broken stream has added to the answer, so only the token limit bounds their number.
        """
        while await self._can_continue(prompt, written):
            try:
                if not _was_stopped(written):
                    return await self._with_rest(prompt, written, budget)
                # The server streams all its tokens, so a retry discards at most a few, and counts as no new draw.
                draft = await self._with_rest(prompt, written, self._requester.new_budget())
            except Interrupted as broken:
                written = replace(as_written(broken.answers[0]), prompt_tokens=written.prompt_tokens)
            else:
                if draft is None or draft.reply.error is not None:  # a new draw shows whether the model is at fault
                    return None
                return replace(draft, reply=_with_anomaly(draft.reply, Anomaly.CONTINUED))
        return None

    async def _with_rest(self, prompt: Prompt, written: Reply, budget: Budget) -> Draft | None:
        requester = self._requester
        requester.checks.obeys_thinking = True  # that was checked for the start, and the rest need not think
        thought, said, opening = await self._start_of(prompt, written)
        is_thinking = self._prefills.ends_in_thinking(said, opening)
        if self._prefills.trims:  # the model writes that white space again
            thought, said = (thought, said.rstrip()) if said else (thought.rstrip(), "")

        start = replace(written, text=said, reasoning=thought)
        prefilled = self._prefills.prompt_with(replace(prompt, written=start), thought, said, is_thinking=is_thinking)
        (draft,) = await requester.answer(Request(prefilled, written.index), budget, self._keeper(prompt))
        rest = draft.reply
        if rest.error is not None:
            return draft
        if rest.finish_reason is FinishReason.CONTEXT:
            text = written.text if opening is None else opening.restored(written.text, FinishReason.LENGTH)
            return Draft(replace(written, text=text, style=rest.style, anomalies=(Anomaly.CONTEXT_FULL,)))
        if rest.refusal is not None or not _has_read(written, rest):
            return None
        if said and not is_thinking and _is_taken_for_thinking(rest, thought):
            return None
        if _was_stopped(written):
            estimate, written = written.n_tokens or 0, _recounted(written, rest)
            had_too_low_limit = (written.n_tokens or 0) + SLACK_TOKENS < estimate
            if had_too_low_limit and Anomaly.CONTEXT_FULL not in (rest.anomalies or ()):
                draft = replace(draft, may_be_longer=True)

        if is_thinking and (rest.reasoning or rest.think_tokens):  # the server has got a parser since
            thought, said = said.removeprefix(OPEN_THINKING), ""
        whole = _joined(written, thought, said, rest)
        if opening is not None:
            whole = replace(whole, text=opening.restored(whole.text, whole.finish_reason))
            if is_unmarked(whole.text):  # the template has closed the thinking, and the model has answered instead
                return None
        return replace(draft, reply=_with_early_end(whole, prompt))

    async def _start_of(self, prompt: Prompt, written: Reply) -> tuple[str, str, Opening | None]:
        """A cut answer's thinking and text as the server has sent them, and how its template has opened the text."""
        if (opening := await self._opening_of(prompt, written)) is not None:  # the template writes that mark again
            return "", written.text.removeprefix(opening.marks.opening), opening
        thought, said = parts_of(written) if self._requester.format.style is PromptStyle.CHAT else ("", written.text)
        return thought, said, None

    async def _opening_of(self, prompt: Prompt, written: Reply) -> Opening | None:
        """How the server's texts start, if a cut answer may be thinking that its chat template has opened."""
        if self._requester.format.style is not PromptStyle.CHAT or prompt.answer_start:
            return None
        if written.reasoning or thinking.read(written.text).answer_start:
            return None
        is_known = bool(written.think_tokens) or self._prefills.shows_start_mark
        return await self._requester.opened_thinking.find(prompt, may_ask=not is_known)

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


def _with_anomaly(reply: Reply, anomaly: Anomaly) -> Reply:
    return replace(reply, anomalies=(*(reply.anomalies or ()), anomaly))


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
    return sum(map(len, parts_of(again))) >= sum(map(len, parts_of(cut)))


def _has_read(written: Reply, rest: Reply) -> bool:
    """Whether the model got the cut answer, as far as the counts show. A template may drop its thinking."""
    if rest.prompt_tokens is None or Anomaly.TOKENS_ESTIMATED in (rest.anomalies or ()):
        return True
    return rest.prompt_tokens >= (written.prompt_tokens or 0) + _MIN_READ_SHARE * (written.n_tokens or 0)


def _is_taken_for_thinking(rest: Reply, thought: str) -> bool:
    """Whether the server's parser has returned the rest of a text as thinking. Some repeat the earlier `thought`."""
    more_thought, more_said = parts_of(rest)
    return not more_said.strip() and more_thought.strip() not in thought


def _joined(written: Reply, thought: str, said: str, rest: Reply) -> Reply:
    """The whole answer, with the counts of one that was never cut."""
    more_thought, more_said = parts_of(rest)
    think_tokens = written.think_tokens
    if not said:
        thought += more_thought.removeprefix(thought)  # some servers repeat the prefill
        think_tokens = total([think_tokens, rest.think_tokens])
    said += more_said
    has_only_thought = bool(thought) and not said.strip()
    first, last = written.latency, rest.latency
    return replace(
        rest,
        text=OPEN_THINKING + thought if has_only_thought else said,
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
