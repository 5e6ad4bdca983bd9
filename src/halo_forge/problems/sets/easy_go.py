"""The sets ``easy-go`` and ``easy-go:train``: Go functions that are easy enough to train a tiny model on a CPU.

Half of the test problems are MBXP's, which are fetched. All others are Go forms of ``composed``'s tasks, and are
shipped. tools/easy_go.py has the rules that chose both.
"""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import chain
from pathlib import Path

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import ProblemFileError
from halo_forge.problems import jsonl
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.sets import mbxp
from halo_forge.types import Problem

NAME = "easy-go"
TRAINING_SET = f"{NAME}:train"
TEST_FILE, TRAINING_FILE = "easy-go.jsonl.gz", "easy-go-train.jsonl.gz"
MBXP_IDS = Path(__file__).parents[1] / "data" / "easy-go-mbxp.txt"
MBXP_FILE = "data/mbxp/mbgp_release_v1.1.jsonl"
MBXP_SHA256 = "90f519222a4c45bdbed8309076433d2f573c6f37329a848581fa789839b67da8"
INSTRUCTION = re.compile(r"Write a (?:golang )?function ")  # the start of a description in MBXP


def load(name: str) -> ProblemSet:
    source = Source(name, ProblemFileError)
    if name == TRAINING_SET:
        return jsonl.shipped_set(f"{NAME}-train", TRAINING_FILE)
    if name != NAME:
        raise source.invalid(f"there is no such set; there are: {NAME}, {TRAINING_SET}")

    own = jsonl.shipped_set(NAME, TEST_FILE)
    records = {record.data["task_id"]: record for record in mbxp.fetch_records(MBXP_FILE, MBXP_SHA256, NAME, source)}
    public = [_as_instruction(records[task_id], source) for task_id in MBXP_IDS.read_text().split()]
    alternating = chain.from_iterable(zip(public, own.problems, strict=True))  # so that --limit takes both kinds
    return replace(own, problems=tuple(alternating), source=f"{own.source} and {mbxp.REPOSITORY}")


def signature(prompt: str) -> str:
    """The head of the function with which one of MBXP's Go prompts ends."""
    return prompt.strip().rpartition("\n")[2].removesuffix(" {").replace(" (", "(", 1)


def _as_instruction(record: Record, source: Source) -> Problem:
    """One of MBXP's problems, worded like the others. Its own prompt would show all of its tests."""
    problem = mbxp.to_problem(record, source)
    task = INSTRUCTION.sub("", record.data["description"], count=1)
    prompt = f"Write a Go function `{signature(problem.prompt)}` {task}"
    return replace(problem, prompt=prompt, prompt_is_code=False, category="mbxp")
