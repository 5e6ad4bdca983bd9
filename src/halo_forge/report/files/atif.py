"""Converts stored episodes to the Agent Trajectory Interchange Format (ATIF), version 1.8. No file is written here.

With ``--agent-format text``, the model writes its commands in code blocks. They are converted to tool calls too, so
that viewers show both formats alike.
"""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge._util.privacy import without_home
from halo_forge.errors import ResultFileError, quote_path
from halo_forge.models.messages import without_none
from halo_forge.report.content.agent_text import is_agent
from halo_forge.results.reading.companion_files import files_of_result, scope_of
from halo_forge.results.schema import Result
from halo_forge.solvers.conversation import tools_of
from halo_forge.store import JudgedSample, read_samples_file
from halo_forge.types import JSONObject, Prices
from halo_forge.types.episode import Step
from halo_forge.version import __version__


def episodes_of(result: Result) -> Iterator[JudgedSample]:
    """The samples of an agent's result, one by one. Raises `ResultFileError` if it is no agent's, or lacks them."""
    samples = files_of_result(result).samples
    if result.agent is None and result.unfinished is not None and is_agent(result):
        return iter(())  # no episode has been judged yet
    if result.agent is None:
        raise ResultFileError(
            f"--atif: {quote_path(result.path)} has no episodes; name the result of a run with --agent"
        )
    if not samples.exists():
        raise ResultFileError(f"--atif: the samples of {quote_path(result.path)} are not beside it; copy all its files")
    in_scope = scope_of(result, stored_ids=()).of(read_samples_file(samples))
    return (judged for judged in in_scope if judged.sample.episode is not None)


def session_id(result: Result, judged: JudgedSample) -> str:
    return f"{result.name}/{judged.sample.problem_id}/{judged.sample.index}"


def trajectory(result: Result, judged: JudgedSample) -> JSONObject:
    """One episode of `result` as a trajectory. Its verdict, ending and patch are under ``extra``."""
    sample, verdict, episode, cost = judged.sample, judged.verdict, judged.sample.episode, result.cost
    assert episode is not None
    prices = None if cost is None else cost.prices
    steps: list[JSONObject] = [{"source": "system", "message": episode.system}]
    first = next((step for step in episode.steps if step.aside is None), None)  # skips side conversations
    program_sent_prompt = first is not None and first.request is not None and first.told is not None
    if not program_sent_prompt:
        steps.append({"source": "user", "message": episode.task})
    for number, step in enumerate(episode.steps, 1):
        aside = {} if step.aside is None else {"extra": {"aside": step.aside}}
        if step.told is not None:  # a message that the agent program sent before this step
            steps.append({"source": "user", "message": step.told, **aside})
        steps.append(_agent_step(step, number, prices) | aside)
    settings = result.run_record.agent
    version = settings.program_version if settings.program else result.run_record.halo_forge or __version__
    agent = without_none(
        name=settings.program or "halo-forge",
        version=version or "unknown",
        model_name=result.model,
        tool_definitions=tools_of(episode) or None,
        extra=settings.to_json() or None,
    )
    document: JSONObject = {
        "schema_version": "ATIF-v1.8",
        "session_id": session_id(result, judged),
        "agent": agent,
        "steps": [{"step_id": number, **step} for number, step in enumerate(steps, 1)],
        "final_metrics": without_none(
            total_prompt_tokens=sample.prompt_tokens,
            total_completion_tokens=sample.n_tokens,
            total_cached_tokens=sample.cached_tokens,
            total_cost_usd=prices and prices.cost(sample.usage),
            total_steps=len(steps),
        ),
        "extra": {
            "problem_id": sample.problem_id,
            "index": sample.index,
            "ending": episode.ending,
            "outcome": verdict.outcome,
            "reward": verdict.score,
            "patch": sample.text,
            **without_none(refusal=sample.refusal, last_words=episode.last_words),
            **without_none(unfinished_run=result.unfinished and str(result.unfinished)),
        },
    }
    public = without_home(document)
    public["extra"]["patch"] = sample.text  # restore the patch: with its paths rewritten, it might not apply
    return public


def _agent_step(step: Step, number: int, prices: Prices | None) -> JSONObject:
    calls, results = [], []
    for position, call in enumerate(step.calls, 1):
        call_id = call.id or f"call_{number}_{position}"
        calls.append({"tool_call_id": call_id, "function_name": call.tool_name, "arguments": call.tool_arguments})
        if call.output is not None:
            results.append({"source_call_id": call_id, "content": call.output, "extra": {"exit_code": call.exit_code}})
    if step.format_error is not None:
        results.append({"content": step.format_error, "extra": {"format_error": True}})
    metrics = without_none(
        prompt_tokens=step.prompt_tokens,
        completion_tokens=step.n_tokens,
        cached_tokens=step.cached_tokens,
        cost_usd=prices and prices.cost(step.usage),
    )
    return without_none(
        source="agent",
        model_name=step.model,
        message=step.text,
        reasoning_content=step.reasoning,
        tool_calls=calls or None,
        observation={"results": results} if results else None,
        metrics=metrics or None,
    )
