"""Encode prompts and decode answers with a transformers tokenizer: chat template, BOS, EOS, special tokens."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

from halo_forge._util.verbose import show_once
from halo_forge.advice import offer, say
from halo_forge.answers.extract.early_stop import POSSIBLE_END
from halo_forge.errors import ModelError, TemplateRefused, first_line
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Prompt, Reply, Request
from halo_forge.models.prompts import fim, prompting, token_healing
from halo_forge.models.prompts.chat_template import (
    QUESTION,
    ChatTemplate,
    prints_date,
    recorded_date,
    thinking_in_effect,
)
from halo_forge.models.prompts.prompt_style import (
    WITH_TEMPLATE,
    WITHOUT_TEMPLATE,
    PromptChoice,
    TurnEnd,
    choose,
    directory_evidence,
)
from halo_forge.models.weights.directories import Checkpoint
from halo_forge.types import FinishReason, JSONObject, PromptStyle, thinking

_DECODE_CONTEXT = 8  # preceding tokens that may affect how a text's first token is decoded (a leading space)
_ANCHORS = ("\n", "\ue000", "0")  # rarely merged with following text; U+E000 is a private-use character
_PRIVATE_CHARACTERS = range(0xF0000, 0xFFFFE)
_MAX_TAG_TOKENS = 32  # enough for any tag that opens the thinking, even if each character is a token
_USE_COMPLETIONS = offer(
    "leave [[--prompt-style chat]] out", otherwise="give a chat model, or [[--prompt-style completion]]"
)


class PromptTokenizer:
    """Encodes prompts for one model and decodes its answers."""

    def __init__(
        self,
        tokenizer: Any,
        eos_token_ids: set[int],
        settings: SamplingSettings,
        model_name: str,
        weights: Checkpoint | None = None,
    ) -> None:
        """Determine the prompt style and the tokens that end an answer.

        `weights` are used to detect a base model that ships a chat template. Without them, it counts as a chat model.
        """
        self._tokenizer = tokenizer
        self.settings = settings
        self.model_name = model_name
        self._pieces: dict[int, str] = {}
        # Mistral's own tokenizer writes prompts without a template. Nothing in its file tells a base model from others.
        self._is_mistral = type(tokenizer).__name__ == "MistralCommonBackend"
        self.has_template = not self._is_mistral  # whether `render_messages` can be used
        self.can_chat = can_chat = self._is_mistral or bool(tokenizer.chat_template)
        self._has_date = not self._is_mistral and prints_date(str(tokenizer.chat_template))
        tokenizer_eos = set() if tokenizer.eos_token_id is None else {tokenizer.eos_token_id}
        turn_end = self._turn_end_ids() if can_chat else set()
        evidence = partial(self._detect_style, weights, turn_end, eos_token_ids | tokenizer_eos)
        self._choice = choose(settings, WITH_TEMPLATE if can_chat else WITHOUT_TEMPLATE, evidence)
        self.style = self._choice.style
        if self.style is PromptStyle.CHAT and not can_chat:
            raise ModelError(f"{model_name} has no chat template, so it is a base model; ", _USE_COMPLETIONS)
        self.eos_token_ids = frozenset(eos_token_ids | tokenizer_eos | turn_end | self._fim_end_tokens())
        preferred_ids = turn_end if self.style is PromptStyle.CHAT else tokenizer_eos
        self.eos_token_id = min(preferred_ids or self.eos_token_ids, default=None)  # ends an answer in training data
        special = _special_tokens(tokenizer)
        tag_ids = {token for token, text in special.items() if thinking.is_mark(text)} - self.eos_token_ids
        # Decoding drops the special tokens except for thinking tags. `None` lets the tokenizer drop all of them.
        self._dropped_ids = special.keys() - tag_ids if tag_ids else None
        prompting.check_round_trip(lambda text: self.text_of(self.encode_text(text)), settings.fim_template, model_name)
        prompting.check_thinking_options(settings, self._render_with, model_name)

    def known_tokens(self, texts: Sequence[str]) -> list[str]:
        return fim.in_vocabulary(texts, self._tokenizer.get_vocab())

    def _fim_end_tokens(self) -> set[int]:
        """The ids that end a fill-in-the-middle answer. Stop sequences cannot, as decoding drops special tokens."""
        ends = fim.end_tokens(self.settings.fim_template)
        return {token for token, text in _special_tokens(self._tokenizer).items() if text.lstrip("\u2581") in ends}

    def _detect_style(self, weights: Checkpoint | None, turn_ends: set[int], declared_ends: set[int]) -> PromptChoice:
        if weights is None or self._is_mistral:
            return WITH_TEMPLATE
        turn_end = next((TurnEnd(token, self.token_text(token), token in declared_ends) for token in turn_ends), None)
        return directory_evidence(weights, turn_end, self._tokenizer.added_tokens_decoder)

    @property
    def prompt_choice(self) -> PromptChoice:
        """The prompts that the model gets, and why."""
        if self.style is not PromptStyle.CHAT:
            return self._choice
        choice = replace(self._choice, thinking=thinking_in_effect(self.settings, self._render_test_question))
        if self._has_date:
            choice = replace(choice, date=recorded_date(ChatTemplate(str(self._tokenizer.chat_template))))
        rendered = self._render_test_question(self.settings.template_arguments)
        if rendered is not None and QUESTION[0]["content"] not in rendered:  # as some vision templates do
            return replace(
                choice, warning=say("the chat template leaves the question out; give [[--prompt-style completion]]")
            )
        return choice

    def _render_test_question(self, variables: JSONObject) -> str | None:
        try:
            return self._render_with(QUESTION, variables, "a question")
        except TemplateRefused:
            return None

    @cached_property
    def _joins_indentation(self) -> bool:
        return token_healing.joins_indentation(lambda text: len(self.encode_answer(text)))

    def sent(self, prompt: Prompt) -> Prompt:
        """The prompt as the model gets it: a completion prompt may lack the white space at its end."""
        if self.style is PromptStyle.CHAT:
            return prompt
        return token_healing.heal_prompt(prompt, joins=self._joins_indentation)

    def stops(self, prompt: Prompt) -> tuple[str, ...]:
        """The stop sequences to apply while the model answers a prompt."""
        return self.sent(prompt).stop(self.style)

    def render(self, prompt: Prompt) -> str:
        """The whole prompt as text, special tokens included."""
        if self.style is PromptStyle.COMPLETION:
            return self.sent(prompt).text
        return str(self._apply_to_prompt(prompt, tokenize=False))

    def _apply_to_prompt(self, prompt: Prompt, *, tokenize: bool) -> Any:
        options = self.settings.template_arguments | prompt.tool_fields()
        if prompt.answer_start:
            options |= {"add_generation_prompt": False, "continue_final_message": True}
        messages, about = prompt.message_dicts(encode_arguments=False), f"problem '{prompt.id}'"
        return self._apply_template(messages, about, say("see [[--system-prompt]]"), tokenize=tokenize, **options)

    def _render_with(self, messages: list[JSONObject], variables: JSONObject, about: str) -> str:
        return str(self._apply_template(messages, about, "see its model card", **variables))

    def _apply_template(self, messages: list[JSONObject], about: str, advice: str, **options: Any) -> Any:
        """Apply the chat template. By default, this gives the text up to where the model starts to write.

        `options` are the keywords of transformers' ``apply_chat_template``, and the template's variables.
        """
        defaults: JSONObject = {"tokenize": False, "return_dict": False, "add_generation_prompt": True}
        try:
            if self._has_date:
                template = ChatTemplate(self._tokenizer.get_chat_template(tools=options.get("tools")))
                defaults["chat_template"] = template.at_fixed_date().source
            return self._tokenizer.apply_chat_template(messages, **defaults | options)
        except Exception as error:  # a template is third-party code and may raise anything
            raise TemplateRefused("the chat template refused ", about, f": {first_line(error)}; ", advice) from error

    def encode(self, prompt: Prompt) -> list[int]:
        show_once("the first prompt", lambda: repr(self.render(prompt)))
        if self.style is PromptStyle.COMPLETION:
            return fim.encode(self.sent(prompt).text, self.encode_text)
        ids: list[int] = self._apply_to_prompt(prompt, tokenize=True)
        return ids

    def encode_messages(self, messages: list[dict[str, str]], about: str) -> list[int]:
        """The tokens of a conversation up to the beginning of the model's answer; for chat models."""
        variables = self.settings.template_arguments
        ids: list[int] = self._apply_template(messages, about, "fix its messages", tokenize=True, **variables)
        return ids

    def render_messages(
        self, messages: list[JSONObject], tools: Sequence[JSONObject], about: str, *, is_answered: bool = False
    ) -> str:
        """The text of a conversation: up to the beginning of the model's answer, or with its last answer."""
        options = self.settings.template_arguments | {"add_generation_prompt": not is_answered}
        if tools:
            options["tools"] = list(tools)
        return str(self._apply_template(messages, about, "fix its messages", **options))

    def encode_text(self, text: str) -> list[int]:
        """The tokens of a text that a base model is to continue."""
        ids: list[int] = self._tokenizer(text)["input_ids"]
        # Some tokenizers append EOS to every text. But the text's own last token, such as <fim_middle>, has to stay.
        if ids and ids[-1] in self.eos_token_ids:
            own_ids = self.encode_answer(text)
            while ids and ids[-1] in self.eos_token_ids and ids[-len(own_ids) :] != own_ids:
                ids.pop()
        if ids:
            return ids
        bos = self._tokenizer.bos_token_id
        return [min(self.eos_token_ids, default=0) if bos is None else bos]  # a model needs at least one token

    def encode_answer(self, text: str) -> list[int]:
        """The tokens of a text, without the special tokens that a tokenizer adds around it."""
        ids: list[int] = self._tokenizer(text, add_special_tokens=False)["input_ids"]
        return ids

    def encode_continuation(self, text: str) -> list[int]:
        """Encode a text as it is tokenized in the middle of a sequence.

        Many tokenizers add a leading space to a text. To avoid that, the text is encoded after an anchor character,
        whose tokens are then removed.
        """
        plain_ids = self.encode_answer(text)
        if self.spells(plain_ids, text):
            return plain_ids
        for anchor in _ANCHORS:
            anchor_ids, joined_ids = self.encode_answer(anchor), self.encode_answer(anchor + text)
            if joined_ids[: len(anchor_ids)] == anchor_ids:
                return joined_ids[len(anchor_ids) :]
        return plain_ids

    def spells(self, ids: Sequence[int], text: str) -> bool:
        """Whether these tokens are decoded to exactly `text` where they follow other tokens."""
        head = self.encode_answer("x")
        return self.text_of([*head, *ids]) == self.text_of(head) + text

    def token_text(self, token: int) -> str:
        """The text of one token, also of a special one."""
        return self.text_of([token])

    def piece(self, token: int) -> str:
        """The text that a token adds to an answer. Parts of characters get stand-ins, which keep them distinct."""
        if token not in self._pieces:
            stand_in = chr(_PRIVATE_CHARACTERS[token % len(_PRIVATE_CHARACTERS)])
            self._pieces[token] = self.decode(self.encode_answer("x"), [token]).replace("\ufffd", stand_in)
        return self._pieces[token]

    def text_of(self, ids: Sequence[int]) -> str:
        """The text of some tokens, special ones included."""
        return str(self._tokenizer.decode(list(ids), skip_special_tokens=False, clean_up_tokenization_spaces=False))

    def decode(self, prompt: Sequence[int], answer: Sequence[int]) -> str:
        """Decode the tokens of `answer`, dropping special tokens except for thinking tags such as ``<think>``."""
        # Decode it after the end of the prompt, because many tokenizers drop a space at the start of a text.
        context_ids = list(prompt[-_DECODE_CONTEXT:])
        context_text, full_text = self._decode_ids(context_ids), self._decode_ids([*context_ids, *answer])
        return full_text.removeprefix(context_text) if full_text.startswith(context_text) else self._decode_ids(answer)

    def _decode_ids(self, ids: Sequence[int]) -> str:
        dropped = self._dropped_ids
        kept_ids = list(ids) if dropped is None else [token for token in ids if token not in dropped]
        skip = dropped is None
        return str(self._tokenizer.decode(kept_ids, skip_special_tokens=skip, clean_up_tokenization_spaces=False))

    def think_prefix(self, prompt: Sequence[int]) -> str:
        """The opening thinking tag, such as ``<think>``, that the chat template put at the end of the prompt, if any.

        The tag counts as a part of the answer's thinking.
        """
        if self.style is not PromptStyle.CHAT:
            return ""
        return thinking.trailing_start_mark(self._decode_ids(prompt[-_MAX_TAG_TOKENS:]))

    @cached_property
    def thinking_marks(self) -> thinking.Marks | None:
        """The tags around the model's thinking; ``None`` if it does not think with these settings.

        A model thinks if its template opens the thinking, or if the template has a switch for thinking that is on.
        """
        if self.style is not PromptStyle.CHAT:
            return None
        question, arguments = [{"role": "user", "content": "?"}], self.settings.template_arguments
        prompt = self._render_with(question, arguments, "a question")
        if opening_tag := thinking.trailing_start_mark(prompt):
            return thinking.marks_of(opening_tag)
        template = str(getattr(self._tokenizer, "chat_template", ""))
        marks = next((marks for marks in thinking.MARKS if marks.end in template), None)
        if marks is thinking.HARMONY:  # gpt-oss has no switch, and always thinks
            return marks
        thinking_off = arguments | SamplingSettings(thinking=False).template_arguments
        is_switched_on = self._render_with(question, thinking_off, "a question") != prompt
        return marks if is_switched_on else None

    def whole_text(self, prompt: Sequence[int], answer: Sequence[int]) -> str:
        """Decode `answer`, and prepend the opening thinking tag if the chat template ended the prompt with one."""
        return self.think_prefix(prompt) + self.decode(prompt, answer)

    def closing_tokens(self, prompt: Sequence[int], answer: Sequence[int], budget: int) -> list[int]:
        """The tokens to force in order to end the thinking once it has used up `budget`; empty otherwise.

        The tokens of the opening tag do not count against the budget.
        """
        if not budget <= len(answer) <= budget + _MAX_TAG_TOKENS:
            return []
        text = self.whole_text(prompt, answer)
        marks = thinking.marks_of(text)
        if marks is None or not thinking.has_unfinished_thinking(text):
            return []
        tag_length = 0 if self.think_prefix(prompt) else len(self._encode_marks(marks.start))
        return self._encode_marks(marks.closing) if len(answer) >= budget + tag_length else []

    def _encode_marks(self, text: str) -> list[int]:
        """Encode a thinking tag. Mistral's tokenizer needs a lookup: it never encodes text as a special token."""
        if self._is_mistral and (token := self._tokenizer.convert_tokens_to_ids(text)) != self._tokenizer.unk_token_id:
            return [token]
        return self.encode_answer(text)

    def cut_at_stop(self, prompt: Sequence[int], answer: Sequence[int], stops: Sequence[str]) -> str | None:
        """The text before the first of `stops`, if the last token of `answer` completed one."""
        tail_tokens = max(len(stop.encode()) for stop in stops) + _DECODE_CONTEXT
        tail = self._decode_ids(answer[-tail_tokens:])  # decoding the whole text each time would get slower and slower
        if not any(stop in tail for stop in stops):
            return None
        return prompting.truncate_at_stop(self.whole_text(prompt, answer), stops)

    def cut_after_code(self, request_prompt: Prompt, prompt: Sequence[int], answer: Sequence[int]) -> str | None:
        """The text up to the end of its program, if `Prompt.early_end` applies and the last token has ended it."""
        program_end = request_prompt.early_end(self.style)
        if program_end is None or not POSSIBLE_END.search(self._decode_ids(answer[-prompting.FENCE_TOKENS :])):
            return None
        return program_end.cut(self.whole_text(prompt, answer))

    def to_reply(
        self, request: Request, prompt: Sequence[int], answer: Sequence[int], text: str, reason: FinishReason
    ) -> Reply:
        """The reply to a request for one sample. `text` is the answer's `whole_text`, cut if necessary."""
        think_tokens = 0
        if thinking.thinks(self.whole_text(prompt, answer)):
            # the fewest tokens that contain the closing tag, or all tokens if it is missing
            think_tokens = bisect_left(
                range(len(answer)),
                True,
                key=lambda n: bool(thinking.read(self.whole_text(prompt, answer[:n])).answer_start),
            )
        reply = Reply(
            prompt_id=request.prompt.id,
            index=request.first_index,
            text=text,
            style=self.style,
            finish_reason=reason,
            n_tokens=len(answer),
            prompt_tokens=len(prompt),
            token_ids=tuple(answer),
            seed=request.prompt.seed_of(request.first_index),
            think_tokens=think_tokens,
        )
        return token_healing.restore_reply(reply, request.prompt, self.sent(request.prompt))

    def _turn_end_ids(self) -> set[int]:
        """The added token that the chat template puts after an answer. Fine-tuned models often emit only this one."""
        if self._is_mistral:
            return {self._tokenizer.eos_token_id}
        answer = "an answer"
        messages = [{"role": "user", "content": "a question"}, {"role": "assistant", "content": answer}]
        try:
            text = str(self._tokenizer.apply_chat_template(messages, tokenize=False))
        except Exception:  # a template may reject these messages; then only the configured ids are used
            return set()
        ids_after_answer = self.encode_answer(text.rpartition(answer)[2].strip())
        # The token may be missing from every configuration, and may not even be marked as special.
        return set(ids_after_answer[:1]) & {*self._tokenizer.all_special_ids, *self._tokenizer.added_tokens_decoder}


def _special_tokens(tokenizer: Any) -> dict[int, str]:
    """The tokens that ``skip_special_tokens`` drops, by id."""
    special_ids = list(tokenizer.all_special_ids)
    added = getattr(tokenizer, "added_tokens_decoder", None)  # Mistral's own tokenizer has none
    added_tokens = added.items() if isinstance(added, dict) else ()
    special = {token_id: str(token) for token_id, token in added_tokens if token.special}
    return special | dict(zip(special_ids, tokenizer.convert_ids_to_tokens(special_ids), strict=True))
