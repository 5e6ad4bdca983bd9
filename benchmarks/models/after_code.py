"""What would `--stop-after-code` do to published answers, and does a run's estimate of it agree?

    python -m benchmarks.models.after_code tokenizer.json PROBLEMS.jsonl ANSWERS.jsonl [PROBLEMS.jsonl ANSWERS.jsonl …]

Each line of the answers has `problem_id` and `text`. Both programs of an answer are judged if they differ.

Limits: one tokenizer counts the answers of all models.
"""

from __future__ import annotations

import argparse
import json
from pathlib import Path

from benchmarks.machine import measured_on
from tokenizers import Tokenizer

import halo_forge as hf
from halo_forge.answers.extract.early_stop import ProgramEnd
from halo_forge.problems import load_problems
from halo_forge.results.caveats.after_code import AfterCodeTally
from halo_forge.types import Sample


def row(judge: hf.Judge, tokenizer: Tokenizer, problem_file: Path, answer_file: Path) -> str:
    problems = {problem.id: problem for problem in load_problems(str(problem_file)).problems}
    answers = [json.loads(line) for line in answer_file.read_text().splitlines()]
    tally, tokens, saved, changed, lost, gained = AfterCodeTally(), 0, 0, 0, 0, 0
    for answer in answers:
        problem, text = problems[answer["problem_id"]], answer["text"]
        count, ending = len(tokenizer.encode(text).ids), ProgramEnd(problem)
        tally.add(problem, Sample(problem.id, 0, text, n_tokens=count))
        cut = ending.cut(text) or text
        tokens += count
        saved += count - len(tokenizer.encode(cut).ids)
        if ending.program(cut) != ending.program(text):
            before, after = (
                judge.submit_sample(problem, Sample(problem.id, 0, one)).result().passed for one in (text, cut)
            )
            changed, lost, gained = changed + 1, lost + (before > after), gained + (after > before)
    estimate = found.tokens if (found := tally.count()) else 0
    shares = f"{saved / tokens:.1%} | {estimate / tokens:.1%}"
    return f"| {answer_file.stem} | {len(answers)} | {shares} | {changed} | {lost} | {gained} |"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tokenizer")
    parser.add_argument("files", type=Path, nargs="+")
    given = parser.parse_args()
    tokenizer = Tokenizer.from_file(given.tokenizer)
    print(f"{measured_on()}\n\n| answers | number | tokens saved | a run's estimate | other programs | lost | gained |")
    print("|---|--:|--:|--:|--:|--:|--:|")
    with hf.Judge() as judge:
        for problems, answers in zip(given.files[::2], given.files[1::2], strict=True):
            print(row(judge, tokenizer, problems, answers), flush=True)


if __name__ == "__main__":
    main()
