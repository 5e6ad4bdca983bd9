"""How many problems a chat model solves with each candidate for the wording of code prompts.

    python -m benchmarks.models.wordings MODEL choose              one half of HumanEval, on which the wording is chosen
    python -m benchmarks.models.wordings MODEL check               the other half
    python -m benchmarks.models.wordings MODEL humaneval-cpp.jsonl 40 problems of a file, such as MultiPL-E's for C++

Names of candidates may follow. Decoding is greedy.
"""

from __future__ import annotations

import argparse
import gzip
import json
import random
import tempfile
import threading
from importlib import resources
from pathlib import Path
from unittest import mock

from halo_forge.runs.execute import execute
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers import prompts
from halo_forge.types import JSONObject

CANDIDATES = {
    "whole-code": prompts.COMPLETE_CODE,
    "self-contained": (
        "Write a self-contained {language} solution to the following problem, in one code block.\n\n{code}"
    ),
    "implement": (
        "Implement the following {language} function. Answer with the finished function in one code block.\n\n{code}"
    ),
    "task-last": (
        "{code}\n\nThe last function of this {language} code has no body yet. Write its implementation, and answer "
        "with the complete function in one code block."
    ),
}
FROM_A_FILE = 40


def problems_of(part: str) -> list[JSONObject]:
    if part not in ("choose", "check"):
        rows = sorted(map(json.loads, Path(part).read_text().splitlines()), key=lambda row: row["name"])
        return random.Random(0).sample(rows, FROM_A_FILE)
    packed = (resources.files("halo_forge.problems") / "data" / "HumanEval.jsonl.gz").read_bytes()
    rows = [json.loads(line) for line in gzip.decompress(packed).splitlines()]
    random.Random(0).shuffle(rows)
    half = len(rows) // 2
    return rows[:half] if part == "choose" else rows[half:]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("model")
    parser.add_argument("part")
    parser.add_argument("candidates", nargs="*", default=list(CANDIDATES))
    parser.add_argument("--limit", type=int, help="only the first problems")
    parser.add_argument("--max-tokens", type=int)
    arguments = parser.parse_args()
    rows = problems_of(arguments.part)[: arguments.limit]
    settings = {} if arguments.max_tokens is None else {"max_tokens": arguments.max_tokens}
    print("| wording | solved | tokens |\n|---|--:|--:|")
    for name in arguments.candidates:
        with tempfile.TemporaryDirectory() as folder, mock.patch.object(prompts, "COMPLETE_FUNCTION", CANDIDATES[name]):
            spec = RunSpec(model=arguments.model, prompts=rows, greedy=True, output=f"{folder}/result.json", **settings)
            result = execute(spec, lambda _event: None, threading.Event())
        solved = sum(count.c for count in result.problems.values())
        print(f"| {name} | {solved} of {len(rows)} | {result.tokens.completion} |", flush=True)


if __name__ == "__main__":
    main()
