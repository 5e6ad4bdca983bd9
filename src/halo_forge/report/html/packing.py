"""Packs samples into the page: an index for the list, and a block for each problem that is read only when opened.

A block has the texts of a problem and of all answers to it, from all results, as JSON, compressed (zlib) and encoded in
base64. The browser unpacks it when the reader opens the problem. Base64 has no character that could end the HTML
element.

Limits: a page has at most about `LARGEST_BYTES`. To fit, long texts are cut at the end first, then the last problems
lose their texts. `Packed.cuts` says so. Outcomes are never left out.
"""

from __future__ import annotations

import base64
import json
import zlib
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, chain
from typing import Any

from halo_forge._util.privacy import without_home
from halo_forge._util.truncate import CUT, truncate
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.report.chart_data import results_by_model
from halo_forge.report.html.episodes import episode_fields
from halo_forge.result import Result
from halo_forge.results.beside import ResultEvidence, StoredAnswer
from halo_forge.results.tries import first_try
from halo_forge.types import JSONObject, Outcome

LARGEST_BYTES = 28_000_000  # for all blocks; the rest of the page is small
_LENGTHS = (64_000, 32_000, 16_000, 8_000, 4_000, 2_000, 1_000)  # maximum characters of a text, tried in this order
_TRIED = 20  # one in this many blocks is used to estimate the total size
_LETTERS = dict(zip(Outcome, "AWRTMOCNEJ", strict=True))


@dataclass(frozen=True, slots=True)
class Packed:
    """The packed samples.

    Attributes:
        index: names, and the outcomes of all samples.
        blocks: one for each problem, in the order of the index; empty if it was left out.
        cuts: what is missing from the page, one sentence each.
    """

    index: JSONObject
    blocks: tuple[str, ...]
    cuts: tuple[str, ...]


def pack(
    comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence], largest: int = LARGEST_BYTES
) -> Packed:
    """Pack all problems with their samples, the first result's problems first. `evidences` has one entry per row."""
    answers = [_by_problem(evidence) for evidence in evidences]
    results = [first_try(result) for result in results_by_model(comparison)]
    by_result = (result.problems or {} for result in results)
    names = list(dict.fromkeys(chain(*by_result, *answers)))
    tasks = {name: next((e.tasks[name] for e in evidences if name in e.tasks), None) for name in names}
    index: JSONObject = {
        "models": [result.name for result in results],
        "letters": {letter: outcome.value for outcome, letter in _LETTERS.items()},
        "problems": [_entry(name, tasks[name], results, answers) for name in names],
    }
    if not any(answers):
        return Packed(index, (), ())
    contents = [without_home(_content(tasks[name], [found.get(name, []) for found in answers])) for name in names]
    return _fitted(index, contents, largest)


def _by_problem(evidence: ResultEvidence) -> dict[str, list[StoredAnswer]]:
    found: dict[str, list[StoredAnswer]] = defaultdict(list)
    for answer in evidence.answers:
        found[answer.sample.problem_id].append(answer)
    for answers in found.values():
        answers.sort(key=lambda answer: answer.sample.index)
    return found


def _entry(
    name: str, task: StoredProblem | None, results: Sequence[Result], answers: Sequence[dict[str, list[StoredAnswer]]]
) -> JSONObject:
    """One problem's entry in the page's index: each result's counts, and a letter for the outcome of each sample.

    Both describe the first try. ``later`` has the number of samples that passed in a later one.
    """
    counts = [(result.problems or {}).get(name) for result in results]
    category = next((count.category for count in counts if count is not None and count.category), None)
    repaired = [
        [position for position, one in enumerate(found.get(name, ())) if _is_repaired(one)] for found in answers
    ]
    later = [0 if count is None else sum(one.c for one in count.tries.values()) for count in counts]
    return {
        **({"repaired": repaired} if any(repaired) else {}),
        **({"later": later} if any(later) else {}),
        "id": name,
        "category": category,
        "language": None if task is None else task.language,
        "counts": [None if count is None else [count.c, count.n] for count in counts],
        "outcomes": ["".join(_LETTERS[one.verdict.outcome] for one in found.get(name, ())) for found in answers],
    }


def _is_repaired(answer: StoredAnswer) -> bool:
    return any(later.verdict.passed for later in answer.later)


def _content(task: StoredProblem | None, answers: Sequence[Sequence[StoredAnswer]]) -> JSONObject:
    fields = None
    if task is not None:
        fields = {
            "prompt": task.prompt,
            "difficulty": task.difficulty,
            "tests": task.tests,
            "original": task.original,
            "cases": [[case.stdin, case.expected_output] for case in task.cases],
            "casesLeftOut": task.cases_left_out,
        }
    return {"task": fields, "answers": [[_answer(answer) for answer in found] for found in answers]}


def _answer(answer: StoredAnswer) -> JSONObject:
    sample, verdict = answer.sample, answer.verdict
    fields: JSONObject = {
        "index": sample.index,
        "text": sample.text,
        "form": sample.form.value,
        "finish": sample.finish_reason.value,
        "tokens": sample.n_tokens,
        "thinking": sample.think_tokens,
        "seed": sample.seed,
        "detail": verdict.detail,
        "cpu": verdict.cpu_s,
        "wall": verdict.wall_s,
        "passed": verdict.tests_passed,
        "total": verdict.tests_total,
        "case": verdict.case,
        "stdout": verdict.stdout,
        "feedback": sample.feedback,
        "episode": sample.episode and episode_fields(sample.episode, sample.refusal),
        "later": [{**_answer(one), "letter": _LETTERS[one.verdict.outcome]} for one in answer.later] or None,
    }
    return {name: value for name, value in fields.items() if value is not None}


def _fitted(index: JSONObject, contents: Sequence[JSONObject], largest: int) -> Packed:
    tried = contents[::_TRIED]
    for length in _LENGTHS:
        estimate = sum(len(_block(_shortened(one, length))) for one in tried) * len(contents) / len(tried)
        if length != _LENGTHS[-1] and estimate > largest:
            continue
        blocks = [_block(_shortened(content, length)) for content in contents]
        if sum(map(len, blocks)) <= largest:
            break
    cuts = []
    texts = [answer["text"] for content in contents for found in content["answers"] for answer in found]
    cut = sum(len(text) > length or text.endswith(CUT) for text in texts)
    if cut:
        cuts.append(f"{cut:,} {'answer is' if cut == 1 else 'answers are'} cut after {length:,} characters.")
    fits = sum(size <= largest for size in accumulate(map(len, blocks)))
    if fits < len(blocks):
        what = "The texts of the last problems are left out so that the file stays small"
        cuts.append(f"{what}: {len(blocks) - fits:,} of {len(blocks):,} problems.")
        blocks[fits:] = [""] * (len(blocks) - fits)
    return Packed(index, tuple(blocks), tuple(cuts))


def _shortened(value: Any, length: int) -> Any:
    """The same value with all texts in it shortened."""
    match value:
        case str():
            return value if value.endswith(CUT) and len(value) <= length + len(CUT) else truncate(value, length)
        case list():
            return [_shortened(one, length) for one in value]
        case dict():
            return {name: _shortened(one, length) for name, one in value.items()}
        case _:
            return value


def _block(content: JSONObject) -> str:
    raw = json.dumps(content, separators=(",", ":")).encode("ascii")  # lone surrogates are kept as escapes
    return base64.b64encode(zlib.compress(raw, 6)).decode("ascii")
