"""Generates a task from its plan: the function, the assertions, the example and the prompt."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from itertools import chain, pairwise

from tools.composed.chains import Plan, category, plans
from tools.composed.mutants import (
    FIRST_ARGUMENTS,
    Function,
    define,
    mutants_of,
    outcome,
    select_arguments,
    trivial_functions,
)
from tools.composed.operations import Family, Kind, fill
from tools.composed.program import parameter_names, source_code
from tools.composed.sources import SOURCES, Arguments, SeededRandom, arguments

from halo_forge.problems.sets.composed import MAX_COUNT, NAME
from halo_forge.types import JSONObject, Language

_RESULTS = {Kind.NUMBERS: "the resulting list", Kind.WORDS: "the resulting list", Kind.DICT: "the resulting dict"}
_POOL_SIZE = 200  # number of arguments on which a wrong version is compared with the function
_EDGE_CASES = 2  # the first arguments are edge cases: an empty one and one with a single element


def generate(count: int = MAX_COUNT) -> Iterator[str]:
    """Yield the first `count` problems, each as one line of halo-forge's own format."""
    prompts: set[str] = set()
    for plan in plans():
        if len(prompts) == count:
            return
        task = task_of(plan)
        if task is not None and task["prompt"] not in prompts:
            prompts.add(task["prompt"])
            task["id"] = f"{NAME}/{len(prompts):03}-{task['id']}"
            yield json.dumps(task) + "\n"


def task_of(plan: Plan) -> JSONObject | None:
    """The problem for a plan, with the function's name as its id, or ``None`` if the task is useless.

    It is useless if a step changes nothing, if the result is always the same, or if a few assertions cannot test it. If
    two steps can be exchanged without changing the result, only one of the two orders becomes a task. Otherwise the
    same function would belong to two concepts.
    """
    name = _function_name(plan)
    solution = source_code(name, plan.names, plan.kind, plan.steps)
    function = define(solution, name)
    pool = _pool(plan, name)
    if any(_same(function, other, pool) for other in _with_steps_exchanged(plan, name)):
        return None
    required = chain(trivial_functions(len(pool[0])), _with_a_step_removed(plan, name))
    selected = select_arguments(function, required, mutants_of(solution, name), pool)
    if selected is None:
        return None
    calls = {index: f"{name}({', '.join(map(repr, pool[index]))})" for index in selected}
    results = {index: function(*pool[index]) for index in selected}
    example = max(
        selected, key=lambda index: (_is_plain(pool[index], results[index]), selected[index], -len(calls[index]))
    )
    # `is` tells True from 1
    expected = {index: f"is {x}" if isinstance(x, bool) else f"== {x!r}" for index, x in results.items()}
    return {
        "id": name.replace("_", "-"),
        "prompt": _prompt(plan, name, calls[example], repr(results[example])),
        "language": Language.PYTHON.value,
        "category": category(plan.kind, plan.steps[-1][0]),
        "concept": plan.concept,
        "tests": "".join(f"assert {calls[index]} {expected[index]}\n" for index in selected),
        "entry_point": name,
        "solution": solution,
    }


def _with_steps_exchanged(plan: Plan, name: str) -> Iterator[Function]:
    """Yield versions of the function with two neighbouring steps exchanged.

    Only steps that fit in both orders are exchanged, and only if that puts them in alphabetical order.
    """
    for index, ((one, _), (other, _)) in enumerate(pairwise(plan.steps)):
        if one.input is one.output is other.input is other.output and other.name < one.name:
            exchanged = (*plan.steps[:index], plan.steps[index + 1], plan.steps[index], *plan.steps[index + 2 :])
            yield define(source_code(name, plan.names, plan.kind, exchanged), name)


def _same(one: Function, other: Function, pool: Sequence[Arguments]) -> bool:
    return all(outcome(one, arguments) == outcome(other, arguments) for arguments in pool)


def _pool(plan: Plan, name: str) -> Sequence[Arguments]:
    """The arguments to try. After the edge cases, their order is shuffled differently for each function."""
    near = tuple(value for _, parameters in plan.steps for value in parameters if isinstance(value, int))
    capitals = plan.kind is Kind.TEXT and any(operation.family is Family.CASE for operation, _ in plan.steps)
    pool = list(arguments(plan.kind, near, capitals=capitals, count=_POOL_SIZE))
    draw = SeededRandom(f"{name} {plan.names[0]}")
    for index in range(_EDGE_CASES, min(FIRST_ARGUMENTS, len(pool))):
        other = draw.randint(index, len(pool) - 1)
        pool[index], pool[other] = pool[other], pool[index]
    return pool


def _with_a_step_removed(plan: Plan, name: str) -> Iterator[Function]:
    """Yield versions of the function without one of its steps, if the remaining steps still fit together."""
    for index in range(len(plan.steps)):
        remaining = plan.steps[:index] + plan.steps[index + 1 :]
        kinds = [plan.kind] + [operation.output for operation, _ in remaining]
        if remaining and all(operation.input is kind for (operation, _), kind in zip(remaining, kinds, strict=False)):
            yield define(source_code(name, plan.names, plan.kind, remaining), name)


def _is_plain(argument: Arguments, result: object) -> bool:
    """Whether a call is a good example: its argument is neither short nor long, and its result is not trivial."""
    first = argument[0]
    few, many = (8, 24) if isinstance(first, str) else (3, 5)
    fits = few <= len(first) <= many if isinstance(first, (list, str, dict)) else first != 0
    return fits and result not in argument and result not in ([], {}, "", 0)


def _function_name(plan: Plan) -> str:
    """The name of the function, such as ``even_doubled_sum``, or ``sum_numbers`` for a single step."""
    words = [fill(operation.word, parameters) for operation, parameters in plan.steps]
    if len(words) == 1:
        words.append(SOURCES[plan.kind].noun)
    return "_".join(words)


def _prompt(plan: Plan, name: str, call: str, result: str) -> str:
    """The prompt of the task, with `call` and its `result` as an example."""
    last, parameters = plan.steps[-1]
    does = [
        fill(operation.instruction, chosen, it="it" if index == 0 else "the result")
        for index, (operation, chosen) in enumerate(plan.steps)
    ]
    if last.returns is None:
        returns = _RESULTS.get(last.output, "the final result" if len(does) > 1 else "the result")
    else:
        returns = fill(last.returns, parameters, it="it" if len(does) == 1 else "the result")
        del does[-1]
    argument = SOURCES[plan.kind].description
    signature = f"{name}({', '.join(parameter_names(plan.kind, plan.names))})"
    steps = "".join((", " if index == 0 else ", then ") + step for index, step in enumerate(does))
    return (
        f"Write a Python function `{signature}` that takes {argument}{steps} and returns {returns}. "
        f"For example, `{call}` returns `{result}`."
    )
