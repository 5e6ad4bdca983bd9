"""Estimates an agent's typical tokens and cost. The upper bound in a run's plan is often a thousand times too high.

The tokens per step, and the number of steps for SWE-bench, are fitted to the means that neuralmagic/evals-refresh
reports for Qwen3.8-27B, which thinks. Gemini 3 Pro's published trajectories take a quarter of those tokens or less. The
number of steps for other problems is an assumption.
"""

from __future__ import annotations

import math
from dataclasses import replace

from halo_forge.runs.estimates.planning import Workload, estimated_tokens
from halo_forge.tasks.registry import kind_of
from halo_forge.types import Problem
from halo_forge.types.plan import RunPlan, Typical
from halo_forge.types.usage import Usage

_REPLY_TOKENS = 680
_GROWTH_PER_STEP_TOKENS = 1500  # what a reply and the output of its commands add to the conversation
_SYSTEM_TOKENS = 200
_CACHED_SHARE = 0.9


def with_typical_usage(plan: RunPlan, workload: Workload) -> RunPlan:
    """The plan with `RunPlan.typical`, if it has episodes that are still to be played."""
    remaining = plan.samples - plan.generated
    if workload.agent is None or not remaining:
        return plan
    episodes = [_typical_episode_tokens(problem, workload, plan) for problem in workload.problems]
    episodes_per_problem = remaining / len(episodes)
    prompt_tokens = round(episodes_per_problem * sum(prompt for prompt, _ in episodes))
    completion_tokens = round(episodes_per_problem * sum(completion for _, completion in episodes))
    if plan.completion_tokens is not None:  # the remaining problems may have lower token limits than the others
        completion_tokens = min(completion_tokens, plan.completion_tokens)
    usage = Usage(prompt_tokens, completion_tokens)
    if (prices := plan.prices) is None:
        return replace(plan, typical=Typical(prompt_tokens, completion_tokens, None))

    highest = math.inf if plan.cost is None else plan.cost  # a cost limit may end episodes earlier
    without_cache = min(highest, prices.least_cost(usage))
    with_cache = min(without_cache, prices.least_cost(replace(usage, cached=round(_CACHED_SHARE * prompt_tokens))))
    likely = (with_cache / 2, without_cache) if without_cache else None  # a model that does not think needs about half
    return replace(plan, typical=Typical(prompt_tokens, completion_tokens, without_cache), likely_cost=likely)


def _typical_episode_tokens(problem: Problem, workload: Workload, plan: RunPlan) -> tuple[int, int]:
    """The prompt tokens and the generated tokens of one typical episode."""
    kind, sampling = kind_of(problem), workload.sampling.of(problem)
    steps = min(kind.typical_steps, plan.max_steps or kind.typical_steps)
    system_tokens = _SYSTEM_TOKENS if sampling.system_prompt is None else estimated_tokens(sampling.system_prompt)
    first_prompt_tokens = system_tokens + estimated_tokens(kind.describe(problem))
    lengths = [first_prompt_tokens + number * _GROWTH_PER_STEP_TOKENS for number in range(steps)]
    if plan.engine.context is not None:
        lengths = [tokens for tokens in lengths if tokens <= plan.engine.context]
    reply_tokens = min(_REPLY_TOKENS, sampling.max_total_tokens)
    return sum(lengths), len(lengths) * reply_tokens
