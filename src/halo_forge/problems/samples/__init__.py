"""Reads existing samples, which ``benchmark score`` judges (docs/reference/formats.md).

`formats` reads files of JSONL or JSON, and `folder` reads the folders of EvalPlus and MultiPL-E.

The samples of a problem are numbered 0, 1, … in the order of the file, unless they have an ``index``. Any text is
valid, even if it is empty or contains half a surrogate pair, because it is a model's unchanged output.

JSONL is read as a stream. Only the current line, one count per problem and the given indices are in memory. A JSON list
is read as a whole, up to a maximum size.
"""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Container, Iterator
from dataclasses import dataclass
from functools import partial

from halo_forge._util.readers.files import Source
from halo_forge.answers.opened_thinking import OpeningEvidence
from halo_forge.errors import SampleFileError, pluralise
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.records.fields import is_prose
from halo_forge.problems.samples.folder import fingerprint, read_folder
from halo_forge.problems.samples.formats import (
    COLUMNS,
    GivenSample,
    ProblemIds,
    SampleIndices,
    SampleOptions,
    read_file,
    without_needless_empty_lists,
)
from halo_forge.types import FinishReason, JSONObject, Sample, SampleForm, SampleKey

__all__ = ["RawSample", "SampleOptions", "count_samples", "fingerprint", "raw_samples", "read_samples"]


@dataclass(frozen=True, slots=True)
class RawSample:
    """A sample and its JSON object in the file. For other formats, `record` is the equivalent JSONL object."""

    sample: Sample
    record: JSONObject


def read_samples(
    path: str, problem_set: ProblemSet, without: Container[SampleKey] = (), options: SampleOptions | None = None
) -> Iterator[Sample]:
    """Yield the samples of a file or folder in order.

    Samples of unselected problems are skipped. So are the samples in `without`, which may not even be validated.

    Raises:
        SampleFileError: before the first sample, if the file cannot be read; later, if a line is invalid or names an
            unknown problem; at the end, if there was no sample of the chosen problems. The message is one line,
            ``FILE:LINE: what is wrong; …``.
    """
    for answer, key in _read_numbered_samples(path, problem_set, without, options):
        yield Sample(*key, **answer.fields)


def raw_samples(path: str, problem_set: ProblemSet, options: SampleOptions | None = None) -> Iterator[RawSample]:
    """Yield the same samples as `read_samples`, each with its record in the file."""
    for answer, key in _read_numbered_samples(path, problem_set, (), options):
        yield RawSample(Sample(*key, **answer.fields), answer.record)


def _read_numbered_samples(
    path: str,
    problem_set: ProblemSet,
    without: Container[SampleKey],
    options: SampleOptions | None,
    evidence: OpeningEvidence | None = None,
) -> Iterator[tuple[GivenSample, SampleKey]]:
    options = options or SampleOptions()
    options.skipped.clear()
    source = Source(path, SampleFileError, COLUMNS | options.keys.used)
    selected_ids = {problem.id for problem in problem_set.problems}
    prose_prompt_ids = {
        problem.id for problem in problem_set.problems if not problem.prompt_is_code and is_prose(problem.prompt)
    }
    prefixes = {problem.id: problem.prompt.strip() for problem in problem_set.problems if problem.suffix is not None}
    of_harness = {problem.id for problem in problem_set.problems if problem.is_of_livecodebench}
    ids, indices = ProblemIds(problem_set, options), SampleIndices()
    total_count = selected_count = unanswered_count = 0
    if os.path.isdir(path):
        answers = read_folder(path, source, problem_set)
    else:
        skip = partial(indices.skip, without) if without and not options.keys else None
        answers = read_file(path, source, problem_set, skip, options.keys)
    for answer in without_needless_empty_lists(answers):
        total_count += 1
        unanswered_count += answer.fields.get("finish_reason") is FinishReason.NO_ANSWER
        problem_id = ids.find(answer)
        if evidence is not None:
            evidence.add_sample(Sample("", 0, **answer.fields))
        if problem_id in selected_ids:
            selected_count += 1
            key = problem_id, indices.next(problem_id, answer)
            if problem_id in prose_prompt_ids and answer.fields["form"] is SampleForm.COMPLETION:
                answer.fields["form"] = SampleForm.SOLUTION  # a prose prompt cannot be continued as code
            prefix, text = prefixes.get(problem_id), answer.fields["text"]
            if prefix and answer.fields["form"] is SampleForm.SOLUTION and text.lstrip().startswith(prefix):
                answer.fields["form"] = SampleForm.PROGRAM  # the text already includes the prefix
            if answer.is_extracted and problem_id in of_harness:
                answer.fields["form"] = SampleForm.PROGRAM
            if key not in without:
                yield answer, key
    if total_count == 0 or (total_count == unanswered_count and not without):
        raise source.invalid("there is no sample in it; write one JSON object a line: 'task_id' and 'solution'")
    if selected_count == 0:
        raise source.invalid(
            f"it has no sample for the {pluralise(len(selected_ids), 'selected problem')}; select more"
        )


def count_samples(
    path: str, problem_set: ProblemSet, options: SampleOptions | None = None, evidence: OpeningEvidence | None = None
) -> Counter[str]:
    """The number of samples of each problem. This reads the whole file, so its errors are found before judging starts.

    The file cannot be a pipe, because it is read again later. `evidence` gets the samples of all problems, so that no
    verdict depends on the selection.
    """
    samples = _read_numbered_samples(path, problem_set, (), options, evidence)
    return Counter(problem_id for _, (problem_id, _) in samples)
