"""Check that a server's answer comes from the requested model, covers the whole prompt, and obeys ``--thinking``.

Servers can get all three wrong without reporting an error. Whether the answer is correct is not checked here.

A prompt counts as cut if the server reports too few tokens for its words. Some servers leave cached tokens out of that
count, so the first such prompt is sent again with a new start, which no cache has. An unknown server may only estimate
its count. If that rises with the prompt's length, a low one is only a warning.
"""

from __future__ import annotations

import logging
import re
from functools import cache

from halo_forge.advice import offer, say
from halo_forge.errors import ModelError
from halo_forge.host import shell_join
from halo_forge.models.base import SamplingSettings
from halo_forge.models.remote.apis.reply import Choice
from halo_forge.models.remote.discovery.model_names import is_other_model, is_same_name, short_name
from halo_forge.models.remote.failures import FatalRefusal
from halo_forge.models.remote.server_kinds import LLAMACPP, OTHER, ServedModel
from halo_forge.types import Anomaly, FinishReason, thinking

_log = logging.getLogger(__name__)

_WORD = re.compile(r"[^\W_]+")  # a run of letters and digits
_TOKENS_PER_WORD = 0.8  # a lower bound: every tokenizer needs more tokens per word
_MIN_TRUNCATED_TOKENS = 200  # a truncated prompt keeps at least this many tokens; a lower count has another cause
_SLACK_TOKENS = 4  # servers may stop this many tokens before or after the end of their context
_LOWEST_SILENT_CAP = 512  # a lower count more likely lacks the tokens of hidden thinking
_THINK_TAG_TOKENS = 4  # tokens of the thinking tags with nothing between them
_MAX_WITHOUT_THINKING = 3  # answers without thinking before an error; a model may skip it on an easy problem


class AnswerChecks:
    """Checks the answers of one model. Each kind of warning is logged only once."""

    def __init__(self, model: ServedModel, settings: SamplingSettings, base: str, known_as: str = "") -> None:
        """Raise `ModelError` if the server has already shown that another model answers.

        Args:
            known_as: the user's name for the model in results. Replies may have that name too.
        """
        self.context = model.context  # some servers report the context length only later
        self.switch_refusal: str | None = None  # the server's message, if it refused the field `thinking`
        self.obeys_thinking = False  # whether the server is known to obey the thinking setting
        self.counts_whole_prompts: bool | None = None  # some servers leave cached tokens out of their count
        self.may_estimate = False  # whether a count that was too low has risen with more words
        self._model = model
        self._settings = settings
        self._base = base
        self._known_as = known_as
        self._warn_once = cache(_log.warning)
        self._answers_without_thinking = 0
        self._is_name_certain = True if model.is_named_by_user else None  # the first answer decides
        if model.answered_as is not None and (error := self._other_model_error(model.answered_as)) is not None:
            raise error

    @property
    def missing_thinking_error(self) -> ModelError | None:
        """The error to raise if thinking was requested but no answer so far contains any; otherwise ``None``."""
        if self.obeys_thinking or not self._answers_without_thinking:
            return None
        option = say("[[--thinking on]]" if self._settings.thinking else "[[--reasoning-effort]]")
        return self._ignored_option_error(option, "does not think")

    def model_of(self, choice: Choice) -> str | None:
        """The name of the model that wrote an answer, as far as the server reveals it."""
        if self._model.kind is LLAMACPP and choice.model == self._model.name:  # old versions echo the requested name
            return self._model.answered_as or choice.model
        return self._model.name if choice.model and choice.model == self._model.asked_as else choice.model

    def require_model(self, name: str) -> None:
        """Stop the run if a reply names another model. The running answers of the right model are still awaited.

        A name that only the server's list gave is taken for an alias if the first answer contradicts it.
        """
        if self._is_name_certain and (error := self._other_model_error(name)) is not None:
            refusal = FatalRefusal(str(error), error)
            refusal.user_error = error
            raise refusal

    def anomalies(self, choice: Choice, prompt: str, max_tokens: int) -> tuple[Anomaly, ...]:
        """How an answer differs from the request. Raises `ModelError` if the server ignores the thinking switch."""
        if choice.finish in (FinishReason.CONTEXT, FinishReason.ERROR):
            return ()
        cut = Anomaly.LOW_PROMPT_COUNT if self._is_count_unreliable else Anomaly.PROMPT_CUT
        name = self.model_of(choice)
        has_other_name = name is not None and self._other_model_error(name) is not None
        if self._is_name_certain is None and choice.text:
            self._is_name_certain = not has_other_name
        results = {
            Anomaly.OTHER_NAME: has_other_name,
            cut: not choice.is_estimated and self._is_prompt_cut(choice, prompt),
            Anomaly.CONTEXT_FULL: self._is_context_full(choice, max_tokens),
            Anomaly.OUTPUT_CAP: self._is_capped(choice, max_tokens) and not self._is_context_full(choice, max_tokens),
            Anomaly.THOUGHT_ANYWAY: self._thought_anyway(choice),
            Anomaly.TOKENS_ESTIMATED: choice.is_estimated,
        }
        self._check_requested_thinking(choice)
        return tuple(anomaly for anomaly, applies in results.items() if applies)

    def _other_model_error(self, name: str) -> ModelError | None:
        model = self._model
        is_known = name in model.aliases or is_same_name(self._known_as, name)
        if is_known or not is_other_model(model.name, name, answers_any_name=model.answers_any_name):
            return None
        return ModelError(
            f"the server at {self._base} answers with {name}, not with {model.name}; load the model that you mean",
            offer(f", or add [[--model-name {shell_join([short_name(name)])}]] if both names are one model"),
        )

    @property
    def _is_count_unreliable(self) -> bool:
        """A known server counts exactly. Its count may also rise if it cuts by whole messages."""
        return self.may_estimate and self._model.kind is OTHER

    def _is_prompt_cut(self, choice: Choice, prompt: str) -> bool:
        """Whether the server truncated the prompt: it counted too few tokens, or exceeded its own context length."""
        if (tokens := choice.usage.prompt) is None:
            return False
        is_cut = self.counts_whole_prompts is not False and has_too_few_tokens(choice, prompt)
        if self.context is not None and not self._model.kind.is_generic:  # a service may list less than it takes
            is_cut = is_cut or tokens + (choice.usage.completion or 0) > self.context + _SLACK_TOKENS
        if is_cut:
            cuts = "may cut" if self._is_count_unreliable else "cuts"
            self._warn_once("the server at %s %s prompts to fit its context; give it a longer one", self._base, cuts)
        return is_cut

    def _is_context_full(self, choice: Choice, max_tokens: int) -> bool:
        if choice.finish is FinishReason.LENGTH and choice.at_end_of_context:
            return True
        if self.context is None or choice.usage.prompt is None or choice.usage.completion is None:
            return False
        is_at_end = choice.usage.prompt + choice.usage.completion >= self.context - _SLACK_TOKENS
        return choice.finish is FinishReason.LENGTH and choice.usage.completion < max_tokens and is_at_end

    def _is_capped(self, choice: Choice, max_tokens: int) -> bool:
        """Whether the server cut an answer before the token limit. Some lower a high limit without saying so."""
        is_early = _LOWEST_SILENT_CAP <= (choice.usage.completion or 0) < max_tokens - _SLACK_TOKENS
        return choice.finish is FinishReason.LENGTH and (choice.is_capped or is_early)

    def _thought_anyway(self, choice: Choice) -> bool:
        """Whether the model thought despite ``--thinking off``. Raises `ModelError` if it has not obeyed that yet."""
        if self._settings.thinking is not False:
            return False
        has_thought = _has_thought(choice)
        if has_thought and not self.obeys_thinking:
            raise self._ignored_option_error(say("[[--thinking off]]"), "still thinks")
        self.obeys_thinking = self.obeys_thinking or choice.finish.is_complete
        return has_thought

    def _check_requested_thinking(self, choice: Choice) -> None:
        """Raise `ModelError` if thinking was requested, and none of the first few answers has any."""
        settings = self._settings
        # A hosted model may skip thinking at a low effort, and refuses an effort that it does not have.
        has_effort = settings.reasoning_effort not in (None, "none") and not self._model.kind.is_generic
        expects_thinking = has_effort if settings.thinking is None else settings.thinking
        if not expects_thinking or self.obeys_thinking:
            return
        # More tokens than the text has bytes: the server hides the thinking.
        is_hidden = (choice.usage.completion or 0) > len(choice.text.encode(errors="replace")) + _THINK_TAG_TOKENS
        self.obeys_thinking = is_hidden or _has_thought(choice)
        # A cut-off answer may be all thinking without a tag, if a chat template that we cannot see has opened it.
        if choice.finish.is_complete or self._model.template is not None:
            self._answers_without_thinking += 1
        error = self.missing_thinking_error
        if error is not None and self._answers_without_thinking >= _MAX_WITHOUT_THINKING:
            raise error

    def _ignored_option_error(self, option: str, effect: str) -> ModelError:
        refusal = "" if self.switch_refusal is None else f" (it refused the field 'thinking': {self.switch_refusal})"
        may_need_effort = self._settings.thinking and self._settings.reasoning_effort is None
        return ModelError(
            f"the server at {self._base} ignores ",
            option,
            f": {self._model.name} {effect}{refusal}; [[leave it out]], ",
            "give [[--reasoning-effort]], " if may_need_effort else "",
            "or send the server's own switch with [[--request-field]]",
        )


def has_too_few_tokens(choice: Choice, prompt: str) -> bool:
    """Whether the server's count of the prompt's tokens is too low for all of its words."""
    tokens = 0 if choice.is_estimated else choice.usage.prompt or 0
    return _MIN_TRUNCATED_TOKENS <= tokens < _TOKENS_PER_WORD * len(_WORD.findall(prompt))


def _has_thought(choice: Choice) -> bool:
    has_thinking_tokens = (choice.usage.thinking or 0) > _THINK_TAG_TOKENS
    return bool(choice.reasoning or has_thinking_tokens or thinking.read(choice.text).thinking)
