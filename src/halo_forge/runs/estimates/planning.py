"""Computes the plan of a run from its settings and stored samples: upper bounds on tokens and cost, and warnings.

Nothing is opened or written here. Tokens of prompts and references are estimated from their bytes, because a server's
tokenizer is not known.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from halo_forge.advice import say
from halo_forge.models.base import SamplingSettings
from halo_forge.models.registry import SERVER, EngineRequest, ModelSource
from halo_forge.models.token_limit import USUAL_ANSWER_TOKENS
from halo_forge.problems.base import inferred_languages
from halo_forge.runs.estimates.precision import ALPHA, half_width, smallest_difference
from halo_forge.runs.session.costs import chosen_prices
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.solvers.base import AgentSettings
from halo_forge.solvers.prompts import chat_messages, completion_text, longest_answer, longest_prompt
from halo_forge.store import RunFiles, Scope
from halo_forge.store.files import store_errors
from halo_forge.store.lines import decode_judged, intact_lines
from halo_forge.store.reopening import is_refused, stored_samples
from halo_forge.store.resume import StoredProgress, peek
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Prices, Problem, PromptStyle, SampleKeys
from halo_forge.types.plan import EnginePlan, Precision, RunPlan, total
from halo_forge.types.usage import Usage
from halo_forge.verifiers import feedback

BYTES_PER_TOKEN = 3  # typical for code; prose has more
TEMPLATE_TOKENS = 30  # what a typical chat template adds, with its default system prompt
_SIZING_BYTES_PER_TOKEN = 2  # engines assume at most this many when they size their context from a prompt's bytes
_ANSWER_MARGIN = 1.5  # an answer may be longer than the reference, and may explain itself
_DISK_PER_SAMPLE, _DISK_PER_TOKEN = 2_000, 10  # bytes on disk: for a verdict, and for a token's text and id
_SHORT_TOKENS, _THINKING_TOKENS, _CONTEST_THINKING_TOKENS = 200, 3500, 15_000  # the mean lengths of answers
_Try = tuple[str, int]  # a problem's id, and the number of a try, from 1


@dataclass(frozen=True, slots=True)
class TokenUpperBound:
    """The most tokens and disk space that some samples can take; ``None`` if there is no known bound."""

    prompt_tokens: int | None
    completion_tokens: int | None
    disk_bytes: int | None


@dataclass(frozen=True, slots=True)
class Workload:
    """The samples that a run asks for. `problems` are those that can be judged."""

    spec: RunSpec
    sampling: SamplingSettings
    problems: Sequence[Problem]
    agent: AgentSettings | None = None
    is_contest: bool = False

    def plan(self, title: str, output: Path, engine: EnginePlan, stored: StoredProgress) -> RunPlan:
        """The plan of what is left to do, given the `stored` samples."""
        spec, agent, count = self.spec, self.agent, self.spec.samples_each
        scope = Scope({problem.id for problem in self.problems}, count)
        stored_keys = (key for keys in (stored.judged, stored.waiting) for key in keys if scope.has(key))
        generated = Counter(problem_id for problem_id, _ in stored_keys)
        lengths = [self._prompt_tokens(problem) for problem in self.problems]
        if agent is None:
            not_needed = Counter({(problem_id, 1): done for problem_id, done in generated.items()})
            if spec.max_tries > 1 and generated:
                with store_errors(output):
                    not_needed.update(self._later_tries_not_needed(RunFiles.of(output), scope, stored))
            bounds = list(self._answer_bounds(lengths, not_needed, engine.context))
        else:
            bounds = [self._episode_bound(p, count - generated[p.id], agent, engine.context) for p in self.problems]
        samples = count * len(self.problems)
        prompt_tokens = total(bound.prompt_tokens for bound in bounds)
        completion_tokens = total(bound.completion_tokens for bound in bounds)
        prices = chosen_prices(spec.prices, engine.prices)
        return RunPlan(
            title=title,
            output=str(output),
            engine=engine,
            problems=len(self.problems),
            samples=samples,
            generated=generated.total(),
            judged=scope.count(stored.judged),
            prompt_tokens=prompt_tokens,
            completion_tokens=completion_tokens,
            cost=self._cost(prices, prompt_tokens, completion_tokens, samples - generated.total()),
            disk_bytes=total(bound.disk_bytes for bound in bounds),
            tries=spec.max_tries,
            is_agent=agent is not None,
            max_steps=None if agent is None else agent.max_steps,
            warnings=(
                *self._long_reference_warnings(),
                *self._long_prompt_warnings(lengths, engine.context),
                *self._price_warnings(prices, engine),
            ),
            inferred_languages=inferred_languages(self.problems),
            prices=prices,
            likely_cost=self._likely_cost(prices, lengths, generated, engine.context),
        )

    def precision(self, benchmark: str, alpha: float = ALPHA) -> Precision:
        """How precise the run's pass@1 will be. Greedy samples are all the same, so they count as one."""
        is_greedy = all(map(self._is_greedy, self.problems))
        observations = len({problem.group or problem.id for problem in self.problems})
        difference = smallest_difference(observations, 1 if is_greedy else self.spec.samples_each, alpha)
        return Precision(benchmark, len(self.problems), half_width(observations), difference)

    def _is_greedy(self, problem: Problem) -> bool:
        if callable(self.spec.model):  # it gets no sampling settings, not even a problem's own
            return self.spec.greedy
        return self.sampling.of(problem).is_greedy

    def _prompt_tokens(self, problem: Problem) -> int:
        if self.agent is not None:
            texts = [self.sampling.of(problem).system_prompt or "", kind_of(problem).describe(problem)]
        elif self.sampling.prompt_style is PromptStyle.COMPLETION:
            texts = [completion_text(problem, self.sampling)]
        else:
            texts = [message["content"] for message in chat_messages(problem, self.sampling)]
        tokens = sum(map(estimated_tokens, texts))
        if problem.prompt_tokens is None or self.agent is not None:
            return TEMPLATE_TOKENS + tokens
        return problem.prompt_tokens + tokens - estimated_tokens(problem.prompt)  # estimate only what the run adds

    def _later_tries_not_needed(self, files: RunFiles, scope: Scope, stored: StoredProgress) -> Iterator[_Try]:
        """Yield a later try once for each sample that does not need it: the try is stored, or an earlier one passed."""
        spec, passed = self.spec, SampleKeys()
        kept = SampleKeys(filter(scope.has, stored.judged | stored.waiting))  # the samples that have all tries so far
        later = [files.of_try(spec.feedback_kind, number) for number in range(2, spec.max_tries + 1)]
        for number, (previous, current) in enumerate(pairwise([files, *later]), 2):
            for judged in intact_lines(previous.samples, decode_judged):
                key = judged.sample.key
                if judged.verdict.passed and key in kept and key in stored.judged:  # --rejudge keeps no verdict
                    passed.add(key)

            progress = peek(current)
            kept &= progress.judged | progress.waiting
            if spec.retry_refused:  # it generates a refused try again, and all after it
                kept -= {refused.sample.key for refused in stored_samples(current, is_refused)}
            yield from ((problem_id, number) for problem_id, _ in kept | passed)

    def _answer_bounds(
        self, lengths: Sequence[int], not_needed: Counter[_Try], context: int | None
    ) -> Iterator[TokenUpperBound]:
        """A bound for each try of each problem. It is reached if every answer is wrong and of maximum length."""
        for problem, prompt in zip(self.problems, lengths, strict=True):
            limit = self.sampling.of(problem).max_total_tokens
            answer_tokens = min(limit, context or limit)
            history_tokens = answer_tokens + feedback.MAX_BYTES // BYTES_PER_TOKEN
            for number in range(1, self.spec.max_tries + 1):
                left = max(0, self.spec.samples_each - not_needed[problem.id, number])
                if left and callable(self.spec.model):  # the token limit does not apply to a model function
                    yield TokenUpperBound(None, None, None)
                else:
                    yield TokenUpperBound(
                        left * (prompt + (number - 1) * history_tokens),
                        left * answer_tokens,
                        left * _stored_bytes(answer_tokens),
                    )

    def _episode_bound(
        self, problem: Problem, episodes: int, agent: AgentSettings, context: int | None
    ) -> TokenUpperBound:
        """A bound for a problem's episodes. Each step sends the whole conversation, which may fill the context."""
        if not episodes:
            return TokenUpperBound(0, 0, 0)
        if agent.max_steps is None or callable(self.spec.model):
            return TokenUpperBound(None, None, None)
        steps, reply = episodes * agent.max_steps, self.sampling.of(problem).max_total_tokens
        if context is None:
            return TokenUpperBound(None, steps * reply, None)
        return TokenUpperBound(steps * context, steps * min(reply, context), episodes * _stored_bytes(context))

    def _cost(
        self, prices: Prices | None, prompt_tokens: int | None, completion_tokens: int | None, samples: int
    ) -> float | None:
        agent = self.agent
        written = prompt_tokens if prices and (prices.cache_write or 0) > prices.prompt else None  # the worst case
        bounds = [None if prices is None else prices.cost(Usage(prompt_tokens, completion_tokens, cache_write=written))]
        is_billed = prices is not None and not prices.is_free and not callable(self.spec.model)
        if agent is not None and agent.max_cost is not None and is_billed:
            bounds.append(samples * agent.max_cost)
        return min((bound for bound in bounds if bound is not None), default=None)

    def _likely_cost(
        self, prices: Prices | None, lengths: Sequence[int], generated: Counter[str], context: int | None
    ) -> tuple[float, float] | None:
        """From short answers that pass at once, to those of a thinking model, half of which get each further try."""
        if prices is None or self.agent is not None or callable(self.spec.model):
            return None
        low = high = 0.0
        for problem, prompt in zip(self.problems, lengths, strict=True):
            left, limit = self.spec.samples_each - generated[problem.id], self.sampling.of(problem).max_total_tokens
            longest = _CONTEST_THINKING_TOKENS if self.is_contest else _THINKING_TOKENS
            low += left * (prices.cost(Usage(prompt, min(_SHORT_TOKENS, limit // 2, context or limit))) or 0.0)
            high += left * (prices.cost(Usage(prompt, min(longest, limit, context or limit))) or 0.0)
        return (low, high * (2 - 0.5 ** (self.spec.max_tries - 1))) if high else None

    def _price_warnings(self, prices: Prices | None, engine: EnginePlan) -> Iterator[str]:
        if self.agent is None or prices is None or not prices.lacks_cached or engine.name != SERVER:
            return
        limit = "" if self.agent.max_cost is None else ", and not at all against an episode's limit"
        others = "" if prices.source == "user" else " with the other prices"
        yield say(
            "the price of cached tokens is not known, and an agent reads mostly those; unless the service states "
            f"its costs, they count in full in the run's cost{limit}; give [[--price-cached]]{others}"
        )

    def _long_reference_warnings(self) -> Iterator[str]:
        if self.agent is not None or callable(self.spec.model):
            return
        references = [(p, estimated_tokens(p.solution)) for p in self.problems if p.solution is not None]
        if too_long := [(p, tokens) for p, tokens in references if tokens > self._code_limit(p)]:
            longest, tokens = max(too_long, key=lambda pair: pair[1])
            has_own_limit = longest.sampling.max_tokens is not None
            advice = (
                "raise its max_tokens" if has_own_limit else say(f"give [[--max-tokens {suitable_max_tokens(tokens)}]]")
            )
            yield say(
                f"references longer than the token limit: about {len(too_long)} of {len(references)} "
                f"('{longest.id}' has about {tokens:,} tokens, and the limit is {self._code_limit(longest):,}); "
                "a right answer may be cut off, so ",
                advice,
            )

    def _code_limit(self, problem: Problem) -> int:
        sampling = self.sampling.of(problem)
        return sampling.max_total_tokens - (sampling.think_budget or 0)

    def _needed_room(self, problem: Problem) -> int:
        """The tokens that the context should leave for an answer. The default limit is more than most answers need."""
        sampling = self.sampling.of(problem)
        return USUAL_ANSWER_TOKENS if sampling.limit.has_room else sampling.max_total_tokens

    def _long_prompt_warnings(self, lengths: Sequence[int], context: int | None) -> Iterator[str]:
        if context is None:
            return
        # Problems with `prompt_tokens` need no warning, because the run leaves them out if they do not fit.
        estimates = [(p, tokens) for p, tokens in zip(self.problems, lengths, strict=True) if p.prompt_tokens is None]
        needed_contexts = [tokens + self._needed_room(problem) for problem, tokens in estimates]
        largest = max(needed_contexts, default=0)
        advice = f"give the model a context of about {largest:,}, or leave these problems out"
        if too_long := sum(tokens >= context for _, tokens in estimates):
            longest, tokens = max(estimates, key=lambda pair: pair[1])
            yield (
                f"prompts longer than the context of {context:,} tokens: about {too_long} of {len(lengths)} "
                f"('{longest.id}' has about {tokens:,}); they get no answer, so {advice}"
            )
        elif self.agent is None and (tight := sum(needed > context for needed in needed_contexts)):
            yield (
                f"prompts that leave less than the token limit in the context of {context:,} tokens: about {tight} of "
                f"{len(lengths)}; their answers may be cut off, so {advice}"
            )


def engine_request(
    source: ModelSource, spec: RunSettings, sampling: SamplingSettings, problems: Sequence[Problem], *, dry_run: bool
) -> EngineRequest:
    """The request for an engine with room for the longest prompt and answer of `problems`."""
    prompt_bytes = longest_prompt(problems, sampling)
    answer_tokens = longest_answer(problems, sampling)
    # The prompt of a later try also contains all earlier answers, without their thinking, and their feedback.
    earlier_answer = USUAL_ANSWER_TOKENS if sampling.limit.has_room else answer_tokens
    prompt_bytes += (spec.max_tries - 1) * (_SIZING_BYTES_PER_TOKEN * earlier_answer + feedback.MAX_BYTES)
    chosen = spec.chosen_sampling()
    return EngineRequest(
        source, sampling, prompt_bytes, answer_tokens, spec.concurrency, spec.engine_option, chosen, dry_run, spec.gpus
    )


def estimated_tokens(text: str) -> int:
    """Roughly how many tokens a text has."""
    return math.ceil(len(text.encode("utf-8", "surrogatepass")) / BYTES_PER_TOKEN)


def suitable_max_tokens(longest_reference: int) -> int:
    """A token limit with room for an answer like the longest reference: a power of two."""
    return 1 << math.ceil(_ANSWER_MARGIN * longest_reference - 1).bit_length()


def _stored_bytes(tokens: int) -> int:
    return _DISK_PER_SAMPLE + _DISK_PER_TOKEN * tokens
