"""Packs samples into the page: an index for the list, and a block for each problem that is read only when opened.

A block has the texts of a problem and of all answers to it, from all results, as JSON, compressed (zlib) and encoded in
base64. The browser unpacks it when the reader opens the problem. Base64 has no character that could end the HTML
element.

Limits: a page has at most about `LARGEST_BYTES`. To fit, long texts are cut first, then the last problems
lose their texts. An output loses its middle, because its end often has the error. `Packed.cuts` says what is missing.
Outcomes are never left out. A served page has only the index, and fetches each `problem_content` untruncated.
"""

from __future__ import annotations

import base64
import json
import zlib
from bisect import insort
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate, chain
from statistics import fmean
from typing import Any

from halo_forge._util.counting import counted
from halo_forge._util.privacy import without_home
from halo_forge._util.truncate import CUT, LEFT_OUT, truncate, without_middle
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.errors import pluralise
from halo_forge.models.messages import without_none
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.report.content.agent_text import ENDING_MEANINGS, FACT_LABELS
from halo_forge.report.content.chart_data import as_listed, results_by_model
from halo_forge.report.content.ranking_text import table_order
from halo_forge.report.content.sections.rates import OUTCOME_MEANINGS
from halo_forge.report.content.transcript import changed_nothing, detail_of
from halo_forge.report.html.episodes import episode_fields, outline_fields
from halo_forge.report.html.markdown import with_trees
from halo_forge.report.html.task_starts import task_starts
from halo_forge.results.causes.counts import shown_for
from halo_forge.results.reading.companion_files import ResultEvidence, StoredAnswer, with_stored_ids
from halo_forge.results.reading.unjudged import Stage, UnjudgedEpisode
from halo_forge.results.schema import Result
from halo_forge.results.shortening import shortened_answer
from halo_forge.results.tries import first_try
from halo_forge.types import JSONObject, Outcome

LARGEST_BYTES = 28_000_000  # for all blocks; the rest of the page is small
_TEXT_LIMITS = (64_000, 32_000, 16_000, 8_000, 4_000, 2_000, 1_000)  # characters per text, tried in this order
_ESTIMATE_STRIDE = 20  # one in this many blocks is used to estimate the total size
_OUTCOME_LETTERS = dict(zip(Outcome, "AWRTMOCNEJ", strict=True))  # the index has one letter per sample
_STAGE_LETTERS = {Stage.RUNNING: "P", Stage.INTERRUPTED: "S", Stage.WAITING: "Q"}
_KEYS_CUT_IN_MIDDLE = ("episode", "detail", "feedback")  # the keys of an answer whose texts lose their middle

_Columns = list[list[StoredAnswer]]  # the answers to one problem: a list for each result, by sample index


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
    index = page_index(comparison, evidences)
    if not any(evidence.answers or evidence.unjudged for evidence in evidences):
        return Packed(index, (), ())
    answers = _by_problem(evidences)
    contents = [without_home(_content(entry["id"], evidences, answers[entry["id"]])) for entry in index["problems"]]
    return _cut_to_fit(index, contents, largest)


def page_index(comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> JSONObject:
    """The data for the page's list of problems: ids, previews of prompts, outcomes, episode outlines, and labels."""
    answers = _by_problem(evidences)
    listed = as_listed(comparison)
    results = [with_stored_ids(first_try(result)) for result in results_by_model(listed)]
    unjudged = unjudged_rows(evidences)
    by_result = (result.problems or {} for result in results)
    names = dict.fromkeys(chain(*by_result, answers, (row["id"] for row in unjudged)))
    # Include problems that have no sample yet, because a served page adds their episodes when they start.
    # The order is reversed so that the first result's prompt wins.
    prompts = {name: problem.prompt for evidence in evidences[::-1] for name, problem in evidence.problems.items()}
    causes = shown_for((name, one.cause) for name, columns in answers.items() for one in chain(*columns) if one.cause)
    numbers = {shown: number for number, shown in enumerate(dict.fromkeys(causes.values()))}
    cause_numbers = {cause: numbers[shown] for cause, shown in causes.items()}
    return {
        "models": [result.name for result in results],
        "order": list(map(comparison.models.index, table_order(comparison))),
        "baseline": comparison.models.index(comparison.baseline),
        "causes": list(numbers),
        "hasBenchmarks": isinstance(listed, Leaderboard),
        "letters": {letter: outcome.value for outcome, letter in _OUTCOME_LETTERS.items()},
        "words": OUTCOME_MEANINGS,
        "endings": ENDING_MEANINGS,
        "facts": FACT_LABELS,
        "problems": [
            _index_entry(name, _stored_problem(name, evidences), results, answers[name], cause_numbers)
            for name in names
        ],
        "tasks": task_starts(prompts),
        "unjudged": unjudged,
    }


def unjudged_rows(evidences: Sequence[ResultEvidence]) -> list[JSONObject]:
    """The rows of the episodes that have no verdict yet."""
    return [
        {
            "id": episode.sample.problem_id,
            "model": model,
            "index": episode.sample.index,
            "letter": _STAGE_LETTERS[episode.stage],
            "episode": outline_fields(episode.outline),
        }
        for model, evidence in enumerate(evidences)
        for episode in evidence.unjudged
    ]


def problem_content(name: str, evidences: Sequence[ResultEvidence]) -> JSONObject:
    """The whole texts of one problem, and of each result's answers to it."""
    return with_trees(_content(name, evidences, _by_problem(evidences)[name]))


def _stored_problem(name: str, evidences: Sequence[ResultEvidence]) -> StoredProblem | None:
    """A problem as stored by one of the results. Prefer a copy with the reference solution, which some copies lack."""
    stored = [evidence.problems[name] for evidence in evidences if name in evidence.problems]
    return min(stored, key=lambda problem: problem.reference is None, default=None)


def _by_problem(evidences: Sequence[ResultEvidence]) -> defaultdict[str, _Columns]:
    by_problem: defaultdict[str, _Columns] = defaultdict(lambda: [[] for _ in evidences])
    for model, evidence in enumerate(evidences):
        for answer in evidence.answers:
            column = by_problem[answer.sample.problem_id][model]
            insort(column, answer, key=lambda other: other.sample.index)
    return by_problem


def _index_entry(
    name: str,
    problem: StoredProblem | None,
    results: Sequence[Result],
    columns: _Columns,
    cause_numbers: Mapping[str, int],
) -> JSONObject:
    """One problem's entry in the page's index: each result's counts, and a letter for the outcome of each sample.

    Both describe the first try. ``later`` has the number of samples that passed in a later one.
    """
    counts = [(result.problems or {}).get(name) for result in results]
    category = next((count.category for count in counts if count is not None and count.category), None)
    repaired = [[position for position, answer in enumerate(column) if _is_repaired(answer)] for column in columns]
    indices = [[answer.sample.index for answer in column] for column in columns]
    skips_indices = any(column != list(range(len(column))) for column in indices)
    episodes = [[answer.outline and outline_fields(answer.outline) for answer in column] for column in columns]
    causes = [[cause_numbers.get(answer.cause or "") for answer in column] for column in columns]
    later_passes = [0 if count is None else sum(retry.c for retry in count.tries.values()) for count in counts]
    return {
        **({"repaired": repaired} if any(repaired) else {}),
        **({"later": later_passes} if any(later_passes) else {}),
        **({"indices": indices} if skips_indices else {}),
        **({"episodes": episodes} if any(chain(*episodes)) else {}),
        **({"causes": causes} if any(answer.cause for answer in chain(*columns)) else {}),
        "id": name,
        "category": category,
        "language": None if problem is None else problem.language,
        "counts": [None if count is None else [count.c, count.n] for count in counts],
        "outcomes": ["".join(_OUTCOME_LETTERS[answer.verdict.outcome] for answer in column) for column in columns],
    }


def _is_repaired(answer: StoredAnswer) -> bool:
    return any(later.verdict.passed for later in answer.later)


def _content(name: str, evidences: Sequence[ResultEvidence], answers: _Columns) -> JSONObject:
    columns = []
    for evidence, judged in zip(evidences, answers, strict=True):
        unjudged = [episode for episode in evidence.unjudged if episode.sample.problem_id == name]
        columns.append([*map(_answer, judged), *map(_unjudged_answer, unjudged)])
    fields = None
    if (problem := _stored_problem(name, evidences)) is not None:
        has_episode = any("episode" in answer for answer in chain(*columns))
        fields = {
            "prompt": problem.prompt,
            "tests": problem.tests,
            "original": problem.original,
            "reference": problem.reference if has_episode else None,
            "cases": [[case.stdin, case.expected_output] for case in problem.cases],
            "casesLeftOut": problem.cases_left_out,
        }
    return {"stored": fields, "answers": columns}


def _unjudged_answer(episode: UnjudgedEpisode) -> JSONObject:
    return {
        "index": episode.sample.index,
        "letter": _STAGE_LETTERS[episode.stage],
        "text": episode.sample.text,
        "form": episode.sample.form.value,
        "episode": episode_fields(episode.sample, episode.outline),
    }


def _answer(answer: StoredAnswer) -> JSONObject:
    sample, verdict = answer.sample, answer.verdict
    return without_none(
        index=sample.index,
        letter=_OUTCOME_LETTERS[verdict.outcome],
        text=sample.text,
        reasoning=sample.reasoning,
        form=sample.form.value,
        finish=sample.finish_reason.value,
        tokens=sample.n_tokens,
        thinking=sample.think_tokens,
        seed=sample.seed,
        detail=detail_of(sample, verdict),
        changedNothing=changed_nothing(sample, verdict) or None,
        cpu=verdict.cpu_s,
        wall=verdict.wall_s,
        passed=verdict.tests_passed,
        total=verdict.tests_total,
        case=verdict.case,
        stdout=verdict.stdout,
        feedback=sample.feedback,
        episode=episode_fields(sample, answer.outline),
        later=[_answer(later) for later in answer.later] or None,
    )


def _cut_to_fit(index: JSONObject, contents: Sequence[JSONObject], max_bytes: int) -> Packed:
    languages = [entry["language"] for entry in index["problems"]]

    def shortened(length: int, stride: int = 1) -> list[JSONObject]:
        pairs = list(zip(contents, languages, strict=True))[::stride]
        return [_shortened(content, length, language) for content, language in pairs]

    for length in _TEXT_LIMITS:  # find the largest limit that fits, or else end with the smallest
        estimate = fmean(len(_block(content)) for content in shortened(length, _ESTIMATE_STRIDE)) * len(contents)
        if length != _TEXT_LIMITS[-1] and estimate > max_bytes:
            continue
        shown = shortened(length)
        blocks = list(map(_block, counted(shown, "packing the report's problems")))
        if sum(map(len, blocks)) <= max_bytes:
            break
    cuts = []
    answers = [answer for content in contents for column in content["answers"] for answer in column]
    texts = (answer["text"] for content in shown for column in content["answers"] for answer in column)
    if count := sum(CUT in text or LEFT_OUT.search(text) is not None for text in texts):
        what = pluralise(count, "long answer is", "long answers are")
        cuts.append(f"{what} shortened, starting with any thinking; halo-forge view shows all.")
    outputs = (text for answer in answers for key in _KEYS_CUT_IN_MIDDLE for text in _texts(answer.get(key)))
    if count := sum(len(text) > length for text in outputs):
        what = pluralise(count, "output or message keeps", "outputs and messages keep")
        cuts.append(f"{what} only the first and the last {length // 2:,} characters; halo-forge view shows all.")
    fitting_count = sum(size <= max_bytes for size in accumulate(map(len, blocks)))
    if fitting_count < len(blocks):
        what = "The texts of the last problems are left out so that the file stays small"
        cuts.append(f"{what}: {len(blocks) - fitting_count:,} of {len(blocks):,} problems.")
        blocks[fitting_count:] = [""] * (len(blocks) - fitting_count)
    return Packed(index, tuple(blocks), tuple(cuts))


def _shortened(value: Any, length: int, language: str | None, *, keeps_end: bool = False) -> Any:
    match value:
        case str() if keeps_end:
            return without_middle(value, length)
        case str():
            return value if value.endswith(CUT) and len(value) <= length + len(CUT) else truncate(value, length)
        case list():
            return [_shortened(inner, length, language, keeps_end=keeps_end) for inner in value]
        case {"text": str(text), "form": form, "letter": _, **others}:  # an answer
            own = {"text": shortened_answer(text, form, length, language), "form": form, "letter": value["letter"]}
            return _shortened(others, length, language) | own
        case dict():
            return {
                name: _shortened(inner, length, language, keeps_end=keeps_end or name in _KEYS_CUT_IN_MIDDLE)
                for name, inner in value.items()
            }
        case _:
            return value


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list | dict):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _texts(inner)


def _block(content: JSONObject) -> str:
    """Compress and encode one problem. Markdown is parsed after truncation, so that the trees are truncated too."""
    raw = json.dumps(with_trees(content), separators=(",", ":")).encode("ascii")  # lone surrogates are kept as escapes
    return base64.b64encode(zlib.compress(raw, 6)).decode("ascii")
