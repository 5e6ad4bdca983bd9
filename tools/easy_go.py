"""Writes the package's data files of ``easy-go``: ``python -m tools.easy_go``. No rule looks at a model's answers.

The public test problems are those of MBXP's Go that use only ``int`` and ``bool``, that no constant passes, and whose
reference solutions in Python are the shortest. The others are ``composed``'s tasks that return a single value, with up
to two steps on numbers, or one step on a list or a text. They are split by concept.
"""

from __future__ import annotations

import ast
import gzip
import hashlib
import json
import re
from collections.abc import Iterator

from tools.composed.chains import Plan, plans
from tools.composed.operations import Kind
from tools.composed.program import parameter_names
from tools.composed.tasks import task_of

from halo_forge._util.readers.files import Source
from halo_forge.errors import ProblemFileError
from halo_forge.problems.sets import composed, easy_go, mbxp
from halo_forge.types import JSONObject

_TESTS_OF_EACH_KIND = 100
_PYTHON_FILE = "data/mbxp/mbpp_release_v1.jsonl"
_PYTHON_SHA256 = "2ea7949f20ed5ecaacf4c9970d29430ec3f13772f4dd379665b1234f14b0ec3e"
# Models were tried on these problems of MBXP, and on composed's own tasks on numbers, before this set was made.
_TRIED_BEFORE = {
    17, 35, 52, 58, 59, 77, 86, 89, 112, 135, 176, 234, 266, 279, 292, 309, 356, 373, 404, 435, 441, 458, 499, 502, 626,
    654, 716, 882, 924, 970,
}  # fmt: skip
_OF_NUMBERS = re.compile(r"func \w+\((\w+ int(, )?)+\) (int|bool)")
_PARAMETER_TYPES = {Kind.NUMBER: "int", Kind.PAIR: "int", Kind.NUMBERS: "[]int", Kind.TEXT: "string"}
_RESULT_TYPES: dict[type, str] = {int: "int", bool: "bool", str: "string"}


def public_ids() -> list[str]:
    python = _by_number(_PYTHON_FILE, _PYTHON_SHA256)
    go = _by_number(easy_go.MBXP_FILE, easy_go.MBXP_SHA256)

    def task(number: int) -> str:
        return easy_go.INSTRUCTION.sub("", go[number]["description"]).lower()

    ids, seen = [], set(map(task, _TRIED_BEFORE))  # MBXP repeats some tasks
    for number in sorted(go, key=lambda number: len("".join(python[number]["canonical_solution"].split()))):
        if _is_suitable(go[number]) and task(number) not in seen:
            seen.add(task(number))
            ids.append(go[number]["task_id"])
    return sorted(ids[:_TESTS_OF_EACH_KIND], key=_random_key)


def _by_number(file: str, sha256: str) -> dict[int, JSONObject]:
    records = mbxp.fetch_records(file, sha256, easy_go.NAME, Source(file, ProblemFileError))
    return {int(record.data["task_id"].partition("/")[2]): record.data for record in records}


def _is_suitable(row: JSONObject) -> bool:
    expected = set(re.findall(r"expected_\d+ := (.*)", row["test"]))
    is_of_numbers = _OF_NUMBERS.fullmatch(easy_go.signature(row["prompt"]))
    return bool(is_of_numbers and len(expected) > 1 and easy_go.INSTRUCTION.match(row["description"]))


def own_problems() -> tuple[list[JSONObject], list[JSONObject]]:
    """The test problems, which have a concept each, and the training problems."""
    variants: dict[str, list[JSONObject]] = {}
    for plan, problem in _go_tasks():
        found = variants.setdefault(plan.concept, [])
        if not found or (len(plan.steps) == 1 and _is_on_numbers(plan)):  # a tiny model needs many of the easiest
            found.append(problem | {"id": f"{easy_go.NAME}/{problem['id']}-{len(found) + 1}"})

    tried = {p.concept for p in composed.load(str(composed.MAX_COUNT)).problems if p.category == "numbers"}
    concepts = sorted(variants, key=_random_key)
    tested = [concept for concept in concepts if concept not in tried][:_TESTS_OF_EACH_KIND]
    training = [problem for concept in concepts if concept not in tested for problem in variants[concept]]
    return [variants[concept][0] for concept in tested], training


def _is_on_numbers(plan: Plan) -> bool:
    return plan.kind in (Kind.NUMBER, Kind.PAIR)


def _go_tasks() -> Iterator[tuple[Plan, JSONObject]]:
    for plan in plans():
        is_easy = _is_on_numbers(plan) or (plan.kind in _PARAMETER_TYPES and len(plan.steps) == 1)
        is_portable = "remainder" not in plan.concept  # that of a negative number differs between the languages
        if is_easy and is_portable and (task := task_of(plan)) and (problem := _in_go(plan, task)):
            yield plan, problem


def _in_go(plan: Plan, task: JSONObject) -> JSONObject | None:
    """A Python task in Go, without its example; ``None`` if it returns a list, a dict or a constant."""
    assertions = re.findall(r"assert \w+\((.*)\) (?:is|==) (.*)", task["tests"])
    cases = [(ast.literal_eval(f"[{arguments}]"), ast.literal_eval(result)) for arguments, result in assertions]
    result_type = _RESULT_TYPES.get(type(cases[0][1]))
    if result_type is None or len({result for _, result in cases}) == 1:
        return None

    name = re.sub(r"_(.)", lambda found: found[1].upper(), task["entry_point"])
    parameters = ", ".join(f"{one} {_PARAMETER_TYPES[plan.kind]}" for one in parameter_names(plan.kind, plan.names))
    description = task["prompt"].partition("` ")[2].partition(" For example")[0]
    description = re.sub(r"`(True|False|'[^`]*')`", lambda m: f"`{_literal(ast.literal_eval(m[1]))}`", description)
    checks = "".join(
        f"\tif got := {name}({', '.join(map(_literal, arguments))}); got != {_literal(result)} {{\n"
        f'\t\tt.Fatal("got", got)\n\t}}\n'
        for arguments, result in cases
    )
    return {
        "id": task["id"],
        "prompt": f"Write a Go function `func {name}({parameters}) {result_type}` {description}",
        "language": "go",
        "category": composed.NAME,
        "concept": plan.concept,
        "tests": f'import "testing"\n\nfunc TestAnswer(t *testing.T) {{\n{checks}}}\n',
        "entry_point": name,
    }


def _literal(value: object) -> str:
    return f"[]int{{{json.dumps(value)[1:-1]}}}" if isinstance(value, list) else json.dumps(value)


def _random_key(name: str) -> bytes:
    return hashlib.sha256(name.encode()).digest()


def main() -> None:
    easy_go.MBXP_IDS.write_text(" ".join(public_ids()) + "\n")
    for name, problems in zip((easy_go.TEST_FILE, easy_go.TRAINING_FILE), own_problems(), strict=True):
        lines = "".join(json.dumps(problem) + "\n" for problem in problems)
        easy_go.MBXP_IDS.with_name(name).write_bytes(gzip.compress(lines.encode(), mtime=0))


if __name__ == "__main__":
    main()
