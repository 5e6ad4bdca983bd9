"""Builds the prompt with which a server continues an answer, and tests whether it does.

A completion is continued by a longer prompt, and a chat by a last message of the assistant (a prefill). Many servers
ignore a prefill and answer anew, or close its thinking, and none says so. So the server has to continue the start of
its own greedy answer as it did before. One that does so for text may still close the thinking, which needs its own
test.
"""

from __future__ import annotations

import asyncio
import re
from dataclasses import replace

from halo_forge.answers.opened_thinking import Opening, is_unmarked
from halo_forge.models.messages import Message, Prompt, Reply
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.requesting import Requester
from halo_forge.models.remote.server_kinds import ThoughtPlace
from halo_forge.types import PromptStyle, thinking

OPEN_THINKING = thinking.THINK.opening  # starts the text of a reply that has only thinking
_TEST_TOKENS, _CONTINUED_TEST_TOKENS = 32, 4
_TEST_CUTS = 3  # at a near tie, even a server that continues may take another token
_BEFORE_WORD = re.compile(r"(?<=\S)(?= [^\W\d])")  # every tokenizer starts a new token here


class Prefills:
    """What one server does with the start of an answer.

    Attributes:
        trims: whether the chat template drops white space at the end of a prefill.
        shows_start_mark: whether a reply has come with one, so that no template has written it.
        unanswered_tests: how many tests in a row the server has not answered.
    """

    def __init__(self, requester: Requester) -> None:
        self.trims = self.shows_start_mark = False
        self.unanswered_tests = 0
        self._requester = requester
        self._continues: dict[bool, bool] = {}  # whether the prefill ends in the thinking -> the result of the test
        self._own_start: str | None = None  # what the model itself writes before its thinking
        self._test_lock = asyncio.Lock()

    async def are_continued(self, prompt: Prompt, *, in_thinking: bool = False) -> bool:
        """Whether the server continues its answers, or with `in_thinking`, their unfinished thinking.

        If the answer to `prompt` shows nothing about that, the next call repeats the test with its own prompt.
        """
        if self._requester.format.style is PromptStyle.COMPLETION:
            return True
        async with self._test_lock:
            if in_thinking not in self._continues:
                greedy = replace(prompt, written=None, sampling=replace(prompt.sampling, temperature=0.0))
                await self._test(greedy, in_thinking=in_thinking)
        return self._continues.get(in_thinking, False)

    def ends_in_thinking(self, said: str, opening: Opening | None) -> bool:
        """Whether a chat answer's text is unfinished thinking, which no parser has taken out of it."""
        is_chat = self._requester.format.style is PromptStyle.CHAT
        return is_chat and (thinking.has_unfinished_thinking(said) or (opening is not None and is_unmarked(said)))

    def prompt_with(self, prompt: Prompt, thought: str, said: str, *, is_thinking: bool) -> Prompt:
        """The prompt that continues an answer. `is_thinking` says that `said` is unfinished thinking."""
        fmt = self._requester.format
        place = fmt.model.kind.thought_place
        if is_thinking and place is ThoughtPlace.FIELD:
            marks = thinking.marks_of(said)
            thought, said = said if marks is None else said.partition(marks.start)[2].removeprefix("\n"), ""

        content = self._with_thought(thought, said) if thought and place is ThoughtPlace.CONTENT else said
        echo = {fmt.api.thought_field: thought} if thought else None
        earlier = prompt.messages[:-1] if prompt.answer_start else prompt.messages
        return replace(
            prompt,
            messages=(*earlier, Message("assistant", prompt.answer_start + content, echo=echo)),
            text=prompt.text + said,
            ends_before_code=False,
            program_end=None,
            chat_stop=() if is_thinking or (thought and not said) else prompt.chat_stop,
        )

    def _with_thought(self, thought: str, said: str) -> str:
        """The text as the model has written it, before the server's parser took it apart."""
        start = self._own_start or ""
        text = start + thought.lstrip() if start else thought
        closing = (thinking.marks_of(start) or thinking.THINK).closing
        return text.rstrip("\n") + closing + said.lstrip("\n") if said else text

    async def _test(self, prompt: Prompt, *, in_thinking: bool) -> None:
        whole = await self._requester.ask_once(prompt, _TEST_TOKENS)
        self.unanswered_tests = self.unanswered_tests + 1 if whole is None else 0
        if whole is None or not await self._learn_own_start(prompt):
            return
        thought, said = parts_of(whole)
        self.shows_start_mark = not prompt.answer_start and thinking.thinks(said)
        said = said.removeprefix(prompt.answer_start)
        if in_thinking:
            marks = thinking.read(said).marks
            said = "" if thought else said if marks is None else said.partition(marks.end)[0]

        opening = None if prompt.answer_start else await self._requester.opened_thinking.find(prompt, may_ask=False)
        is_thinking = not thought and self.ends_in_thinking(said, opening)
        has_only_thought = is_thinking or bool(thought and not said)
        if in_thinking and not (has_only_thought and _BEFORE_WORD.search(said or thought)):
            return

        self._continues[in_thinking] = await self._repeats(prompt, thought, said, is_thinking=is_thinking)
        self._continues.setdefault(has_only_thought, self._continues[in_thinking])

    async def _repeats(self, prompt: Prompt, thought: str, said: str, *, is_thinking: bool) -> bool:
        """Whether the server writes the last words of an answer again, after it has got the others."""

        async def continued(start: str) -> Choice | None:
            prefilled = self.prompt_with(prompt, *((thought, start) if said else (start, "")), is_thinking=is_thinking)
            return await self._requester.ask_once(prefilled, _CONTINUED_TEST_TOKENS)

        text = said or thought
        for cut in [found.start() for found in _BEFORE_WORD.finditer(text)][-_TEST_CUTS:]:
            start, expected = text[:cut], text[cut:]
            if (choice := await continued(start)) is None:
                return False
            rest = parts_of(choice)[bool(said)].removeprefix(prompt.answer_start + start)
            if rest.strip() and (expected.startswith(rest) or rest.startswith(expected)):
                spaced = await continued(f"{start} \n \t\n")
                self.trims = spaced is not None and spaced.usage.prompt == choice.usage.prompt
                return True
        return False

    async def _learn_own_start(self, prompt: Prompt) -> bool:
        """Find out whether the model opens its thinking, or the template does. Returns false if that stays unknown."""
        is_needed = self._requester.format.model.kind.thought_place is ThoughtPlace.CONTENT and not prompt.answer_start
        if not is_needed or self._own_start is not None:
            return True

        unparsed = self.prompt_with(prompt, "", "", is_thinking=False)  # see `ServerKind.unparsed_fields`
        if (choice := await self._requester.ask_once(unparsed, _TEST_TOKENS)) is None:
            return False
        marks = thinking.marks_of(choice.text)
        self._own_start = choice.text.removesuffix(choice.text.partition(marks.start)[2].lstrip()) if marks else ""
        return True


def parts_of(answer: Reply | Choice) -> tuple[str, str]:
    """The thinking that the server has sent apart, and the text after it."""
    has_only_thought = answer.text.startswith(OPEN_THINKING) and thinking.has_unfinished_thinking(answer.text)
    if has_only_thought and answer.usage.thinking:  # without a count, it came as text
        return answer.text.removeprefix(OPEN_THINKING), ""
    return answer.reasoning or "", answer.text
