"""Parses the formats of sample files, which docs/reference/formats.md lists. They are detected by content.

A plain sample has one text: the first of `TEXT_KEYS` that is present. ``text`` is halo-forge's own key, and only with
it are ``form`` (``solution`` by default) and ``index`` read. Token counts, ``finish_reason`` and ``seed`` are kept if
they are valid, and else dropped without an error, because other tools use different values. A line of our own runs
also keeps its thinking, its episode and what a server did to it. Other keys are ignored,
even if they repeat the problem, because samples are judged by the problem set that the user chose.
"""

from __future__ import annotations

import contextlib
import itertools
import re
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Iterable, Iterator
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, NamedTuple

import msgspec

from halo_forge._util.readers.files import Item, Record, Source, as_record, open_file, read_items, reject_nan
from halo_forge.advice import say
from halo_forge.errors import UserError, closest, json_type, quote
from halo_forge.host import shell_join
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.ids import IdIndex, is_positional
from halo_forge.problems.records.fields import number_as_text, whole_number
from halo_forge.problems.records.keys import NO_KEYS, Keys, keys_of, likely_key
from halo_forge.types import Anomaly, FinishReason, JSONObject, SampleForm, SampleKey, SampleKeys
from halo_forge.types.episode import Episode
from halo_forge.types.usage import MAX_SAMPLE_TOKENS


class ListFormat(NamedTuple):
    """A format whose records have a list of texts; `noun` describes the value of `id_key` in messages."""

    name: str
    id_key: str
    noun: str
    form: SampleForm
    is_extracted: bool = False


LIST_FORMATS = {  # keyed by the record key that holds the list
    "code_list": ListFormat("LiveCodeBench", "question_id", "id", SampleForm.SOLUTION, is_extracted=True),
    "completions": ListFormat("MultiPL-E", "name", "name", SampleForm.COMPLETION),
}
ID_KEYS = ("task_id", "problem_id", "id", "question_id")
_FORMS = {"solution": SampleForm.SOLUTION, "completion": SampleForm.COMPLETION, "generation": SampleForm.COMPLETION}
TEXT_KEYS = (*_FORMS, "text")  # HumanEval-X has ``generation``, and its problems' docstrings under ``text``
PATCH_KEY = "model_patch"
_LM_EVAL_KEY = "filtered_resps"  # in its --log_samples: the programs that it has judged
_FINISH_REASONS = {reason.value: reason for reason in FinishReason}
_TOKEN_KEYS = ("n_tokens", "prompt_tokens", "think_tokens")
_OPTIONAL_KEYS = frozenset({"finish_reason", "seed", *_TOKEN_KEYS})
_STORED_TYPES: dict[str, Any] = {
    **dict.fromkeys(("reasoning", "model", "error", "refusal"), str),
    **dict.fromkeys(("cached_tokens", "cache_write_tokens"), int),
    "stated_cost": Annotated[float, msgspec.Meta(ge=0, le=1e9)],
    "token_ids": tuple[int, ...],
    "anomalies": tuple[Anomaly, ...],
    "episode": Episode,
}
# A record with one of these keys is probably a problem, not a sample.
_PROBLEM_KEYS = frozenset({"test", "tests", "test_list", "expected_output", "cases", "base_input"})
_FENCE = re.compile(r"^```", re.MULTILINE)
# As a spreadsheet may write it: 1024, 1,024, 1 024 or 1024.0
_WHOLE_NUMBER = re.compile(r"([0-9]{1,20}|[1-9][0-9]{0,2}(?:[.,\s][0-9]{3}){1,5})(?:[.,]0{1,2})?")
COLUMNS = frozenset({*ID_KEYS, *TEXT_KEYS, *_OPTIONAL_KEYS, "form", "index", "instance_id", PATCH_KEY})
# A fast decoder that reads only ``task_id``. It rejects lines that have an ``index`` or a list of texts.
_PLAIN_LINE: msgspec.json.Decoder[Any] = msgspec.json.Decoder(
    msgspec.defstruct("PlainLine", [(ID_KEYS[0], str), *((key, None, None) for key in ("index", *LIST_FORMATS))])
)


@dataclass(frozen=True, slots=True)
class SampleOptions:
    """How the user wants a file of samples to be read.

    Attributes:
        skipped: collects the samples of unknown problems, by id, during each reading of the file.
    """

    keys: Keys = NO_KEYS
    skips_unknown: bool = False
    skipped: Counter[str] = field(default_factory=Counter, compare=False)


@dataclass(slots=True)  # not frozen: there is one per sample, and frozen instances are slower to create
class GivenSample:
    """One sample as the file states it.

    Attributes:
        problem: the id of the problem, as spelt in the file.
        fields: the arguments of `Sample`, except for the problem's id and the index.
        record: the JSON object that a results file repeats.
        source, item: the file, and the position in it if there is one, for error messages.
        index: the sample's number, if the file gives one.
        is_extracted: whether the text is the program that a harness has taken out of an answer.
        is_empty_list: whether it stands for a list without samples, and so counts only if its problem has no others.
    """

    problem: str
    fields: JSONObject
    record: JSONObject
    source: Source
    item: Item | None = None
    index: int | None = None
    is_extracted: bool = False
    is_empty_list: bool = False

    def error(self, message: str) -> UserError:
        return self.source.invalid(message, self.item)


def text_answer(problem: str, text: str, form: SampleForm, source: Source, item: Item | None = None) -> GivenSample:
    return GivenSample(problem, {"text": text, "form": form}, {"task_id": problem, form.value: text}, source, item)


def _no_answer(problem: str, source: Source, item: Item) -> GivenSample:
    """The sample of a problem that is listed without an answer. Dropping the problem would raise the score."""
    fields = {"text": "", "form": SampleForm.SOLUTION, "finish_reason": FinishReason.NO_ANSWER}
    return GivenSample(problem, fields, {"task_id": problem, "solution": None}, source, item)


def _empty_list(problem: str, source: Source, item: Item) -> GivenSample:
    return replace(_no_answer(problem, source, item), is_empty_list=True)


def without_needless_empty_lists(answers: Iterable[GivenSample]) -> Iterator[GivenSample]:
    """The answers, and then one empty list of each problem that has none. A second attempt may have added some."""
    answered: set[str] = set()
    empty_lists: dict[str, GivenSample] = {}
    for answer in answers:
        if answer.is_empty_list:
            empty_lists.setdefault(answer.problem, answer)
        else:
            answered.add(answer.problem)
            yield answer
    yield from (answer for problem, answer in empty_lists.items() if problem not in answered)


def read_file(
    path: str,
    source: Source,
    problem_set: ProblemSet,
    skip: Callable[[bytes], bool] | None = None,
    keys: Keys = NO_KEYS,
) -> Iterator[GivenSample]:
    """Yield the samples of a file in any supported format. A JSONL line for which `skip` is true is not parsed."""
    with open_file(path, source) as stream:
        items = read_items(stream, source, skip, allows_multiline_object=problem_set.problems[0].is_tree)
        first = next(items, None)
        if first is None:
            return
        items, first_key = itertools.chain([first], items), None
        if _has_predictions_by_id(first):
            yield from _predictions_by_id(items, source)
            return
        if first.unit == "item" and isinstance(first.data, list):  # a JSON list of lists: generations.json
            yield from _generations(items, source, problem_set)
            return
        for item in items:
            record = as_record(item, source)
            if keys or _LM_EVAL_KEY in record.data:
                record = _with_named_id(record, keys, source)
                if (named := _named_samples(record, keys, source)) is not None:
                    yield from named
                    continue
            reject_nan(record, source)
            key = list_format_key(record, source)
            first_key = key if item is first else first_key
            if key != first_key:
                message = f"{_format_name(key)} in a file that began with {_format_name(first_key)}; keep them apart"
                raise source.invalid(message, record)
            yield from [_plain_sample(record, source)] if key is None else _list_samples(key, record, source)


def _with_named_id(record: Record, keys: Keys, source: Source) -> Record:
    """The record with the id that ``--key`` names, or that of lm-evaluation-harness. ``id`` may be for the problems."""
    value = keys.sample_value("problem_id" if "problem_id" in keys.fields else "id", record.data)
    if value is None and "problem_id" in keys.fields:
        raise _refusal(f"no {quote(keys.fields['problem_id'])}", record, source)
    if value is None and isinstance(document := record.data.get("doc"), dict):
        value = document.get(_first_present_key(document, ID_KEYS))
    return record if value is None else replace(record, data=record.data | {ID_KEYS[0]: value})


def _named_samples(record: Record, keys: Keys, source: Source) -> list[GivenSample] | None:
    """The samples under the key that ``--key`` names, or those of lm-evaluation-harness; ``None`` for other records."""
    name = next((name for name in ("completion", "answer") if name in keys.fields), None)
    if name is None and (_LM_EVAL_KEY not in record.data or _first_present_key(record.data, TEXT_KEYS)):
        return None
    key = _LM_EVAL_KEY if name is None else keys.fields[name]
    value = record.data[key] if name is None else keys.sample_value(name, record.data)
    if value is None and (key in record.data or key in record.columns):
        value = ""  # the model wrote nothing
    texts = list(_flattened(value))
    if not all(isinstance(text, str) for text in texts):
        raise _refusal(f"{quote(key)} is no text, and no list of texts", record, source)
    if (id_key := _first_present_key(record.data, ID_KEYS)) is None:
        raise _refusal("no 'task_id'; add the id of the problem that it answers", record, source)
    form = SampleForm.COMPLETION if name == "completion" else SampleForm.SOLUTION
    problem = _problem_id(id_key, record, source)
    answers = [text_answer(problem, text, form, source, record) for text in texts]
    return answers or [_empty_list(problem, source, record)]


def _flattened(value: Any) -> Iterator[Any]:
    if isinstance(value, list):
        yield from itertools.chain.from_iterable(map(_flattened, value))
    else:
        yield value


def _refusal(what: str, record: Record, source: Source) -> UserError:
    if record.data.keys() <= COLUMNS:
        return source.invalid(what, record)
    id_key = _first_present_key(record.data, ID_KEYS) or likely_key(record.data, "id$|name")
    answer_key = likely_key(record.data, "resp|answer|output|generat|completion|solution|code")
    options = shell_join([say("[[--key]]"), f"id={id_key or 'KEY'}", say("[[--key]]"), f"answer={answer_key or 'KEY'}"])
    return source.invalid(
        f"{what}; it has the keys {keys_of(record.data)}; say what they mean, as in {options}", record
    )


def _has_predictions_by_id(item: Item) -> bool:
    values = item.data.values() if isinstance(item.data, dict) else ()
    return any(isinstance(value, dict) and PATCH_KEY in value for value in values)


def _predictions_by_id(items: Iterable[Item], source: Source) -> Iterator[GivenSample]:
    for item in items:
        for number, (instance, prediction) in enumerate(as_record(item, source).data.items(), 1):
            record = as_record(Item(number, prediction, "item"), source)
            record.data = {"instance_id": instance, **record.data}
            yield _prediction(record, source)


def _prediction(record: Record, source: Source) -> GivenSample:
    """A prediction for SWE-bench. A patch that is ``null`` or an empty cell is empty, as in the official grader."""
    if record.data.get("instance_id") is None:
        raise source.invalid("no 'instance_id'; add the id of the instance that the patch is for", record)
    if PATCH_KEY not in record.data and PATCH_KEY not in record.columns:
        raise source.invalid(f"no {PATCH_KEY!r}; add the patch under that key, or name a file of predictions", record)
    patch = record.data.get(PATCH_KEY)
    if not isinstance(patch, str | None):
        raise source.invalid(f"{PATCH_KEY!r} must be a string, not {json_type(patch)}", record)
    fields = {"text": patch or "", "form": SampleForm.PATCH}
    return GivenSample(_problem_id("instance_id", record, source), fields, record.data, source, record)


def list_format_key(record: Record, source: Source) -> str | None:
    """The format of a record as a key of `LIST_FORMATS`, or ``None`` for a plain sample."""
    data = record.data
    if LIST_FORMATS.keys().isdisjoint(data):
        return None
    plain = [key for key in ("completion", "solution") if data.get(key) is not None][:1]
    list_keys = [key for key in LIST_FORMATS if data.get(key) is not None]
    if len(plain + list_keys) > 1:
        listed = " and ".join(map(quote, plain + list_keys))
        raise source.invalid(f"both {listed}, which are of different formats; keep the one that holds the code", record)
    return list_keys[0] if list_keys else None


def _format_name(key: str | None) -> str:
    return "a plain sample" if key is None else f"samples of {LIST_FORMATS[key].name}"


def _generations(items: Iterable[Item], source: Source, problem_set: ProblemSet) -> Iterator[GivenSample]:
    """The samples of ``generations.json``. It names no problems, so it must cover the whole set or the selection."""
    lists = list(items)
    chosen = [problem.id for problem in problem_set.problems]
    problems = problem_set.order or chosen
    covers_selection = len(lists) == len(chosen) and set(problems[: len(lists)]) == set(chosen)
    covers_whole_set = len(lists) == len(problems) or (len(lists) > len(problems) and not problem_set.is_read_whole)
    if not covers_whole_set and not covers_selection:
        message = f"programs for {len(lists)} problems, and {problem_set.name} has {len(problems)}"
        raise source.invalid(f"{message}; score it with the problems it answers, all of them and in their order")
    for item, problem in zip(lists, problems, strict=False):
        if problem is None:  # its record was skipped when the set was read
            continue
        if not isinstance(item.data, list):
            raise source.invalid(f"{json_type(item.data)} in a list of lists of programs; keep one format a file", item)
        for text in item.data:
            if not isinstance(text, str):
                raise source.invalid(f"{json_type(text)}, where a program is needed as a string", item)
        for text in item.data:
            yield text_answer(problem, text, SampleForm.SOLUTION, source, item)
        if not item.data:
            yield _no_answer(problem, source, item)


def _list_samples(key: str, record: Record, source: Source) -> Iterator[GivenSample]:
    _, id_key, noun, form, is_extracted = LIST_FORMATS[key]
    if id_key not in record.data:
        raise source.invalid(f"{key!r} without {id_key!r}; add the {noun} of the problem that it answers", record)
    problem, texts = _problem_id(id_key, record, source), record.data[key]
    if not isinstance(texts, list):
        raise source.invalid(f"{key!r} must be a list of strings, not {json_type(texts)}", record)
    for text in texts:
        if not isinstance(text, str):
            raise source.invalid(f"{key!r} must hold strings, not {json_type(text)}", record)
    for text in texts:
        sample = text_answer(problem, text, form, source, record)
        sample.is_extracted = is_extracted and not _FENCE.search(text)
        yield sample
    if not texts:
        yield _empty_list(problem, source, record)


def _plain_sample(record: Record, source: Source) -> GivenSample:
    data = record.data
    id_key = _first_present_key(data, ID_KEYS)
    if PATCH_KEY in data or (id_key is None and "instance_id" in data):
        return _prediction(record, source)
    if id_key is None:
        raise _refusal("no 'task_id'; add the id of the problem that it answers", record, source)
    if not _PROBLEM_KEYS.isdisjoint(data) and _first_present_key(data, tuple(_FORMS)) is None:
        raise _refusal("a problem, not an answer to one; name a file of samples", record, source)
    problem = _problem_id(id_key, record, source)
    key = _first_present_key(data, TEXT_KEYS)
    if key == "generation" and not isinstance(data[key], str):  # elsewhere it is a number, or the settings
        key = _first_present_key(data, ("text", key))
    if key is None and record.is_text and (key := next((name for name in TEXT_KEYS if name in record.columns), None)):
        data = {**data, key: ""}  # an empty cell: the model wrote nothing
    if key is None and not data.keys().isdisjoint(TEXT_KEYS):
        return _no_answer(problem, source, record)
    if key is None:
        raise _refusal("neither 'solution' nor 'completion'; add the one that holds the code", record, source)
    text = data[key]
    if not isinstance(text, str):
        raise source.invalid(f"{key!r} must be a string, not {json_type(text)}", record)
    fields: JSONObject = {"text": text, "form": _form(record, source) if key == "text" else _FORMS[key]}
    index = parse_count(data.get("index")) if key == "text" else None
    if key == "text" and index is None and data.get("index") is not None:
        raise source.invalid("'index' must be a whole number, 0 or more", record)
    if not _OPTIONAL_KEYS.isdisjoint(data):  # saves time on large files
        reason = data.get("finish_reason")
        fields["finish_reason"] = _FINISH_REASONS.get(str(reason), FinishReason.UNKNOWN)
        fields["seed"] = parse_count(data.get("seed"))
        for name in _TOKEN_KEYS:
            if (count := parse_count(data.get(name))) is not None and count <= MAX_SAMPLE_TOKENS:
                fields[name] = count
    if key == "text" and "times" in data:
        fields |= _stored_fields(data)
    return GivenSample(problem, fields, data, source, record, index)


def _stored_fields(line: JSONObject) -> JSONObject:
    """What else a line of one of our own runs knows about its answer."""
    fields = {}
    for name in line.keys() & _STORED_TYPES.keys():
        with contextlib.suppress(msgspec.ValidationError):
            fields[name] = msgspec.convert(line[name], _STORED_TYPES[name])
    return fields


def _first_present_key(data: JSONObject, keys: tuple[str, ...]) -> str | None:
    return next((key for key in keys if data.get(key) is not None), None)


def _problem_id(key: str, record: Record, source: Source) -> str:
    """The id of the problem that a record names under `key`; integers are converted."""
    value = number_as_text(whole_number(record.data[key]))
    if not isinstance(value, str):
        raise source.invalid(f"{key!r} must be a string or a whole number, not {json_type(value)}", record)
    return value


def _form(record: Record, source: Source) -> SampleForm:
    value = record.data.get("form")
    try:
        return SampleForm.SOLUTION if value is None else SampleForm(value)
    except ValueError:
        raise source.invalid(f"'form' must be one of: {', '.join(SampleForm)}", record) from None


def parse_count(value: object) -> int | None:
    """A number or a numeric string as an integer of at least 0, otherwise ``None``. ``True`` is not accepted."""
    if isinstance(value, str) and (match := _WHOLE_NUMBER.fullmatch(value.strip())):
        return int(re.sub(r"\D", "", match[1]))
    value = whole_number(value)
    return value if isinstance(value, int) and not isinstance(value, bool) and value >= 0 else None


class ProblemIds:
    """The ids of a problem set, including those that a limit left out."""

    def __init__(self, problem_set: ProblemSet, options: SampleOptions) -> None:
        self._options = options
        self._set = problem_set
        ids = {problem.id for problem in problem_set.problems} | problem_set.left_out
        self._spellings = IdIndex(ids, problem_set.ids_by_position)

    def find(self, answer: GivenSample) -> str:
        """The id of the problem that an answer names. An unknown name is kept if the set was only partly read."""
        matches = self._spellings.matches(answer.problem)
        if not matches and not self._set.is_read_whole:
            return answer.problem
        if not matches and self._options.skips_unknown:
            self._options.skipped[answer.problem] += 1
            return answer.problem
        if len(matches) > 1:
            listed = " or ".join(map(quote, matches[:2]))
            raise answer.error(f"{quote(answer.problem)} may be {listed} of {self._set.name}; write the whole id")
        if not matches:
            near = closest(answer.problem, (problem.id for problem in self._set.problems))
            advice = (
                "score it with the problems it answers, or" if near is None else f"did you mean {quote(near)}? If not,"
            )
            advice += say(" add [[--skip-unknown]]")
            if is_positional(first := self._set.problems[0].id) and not is_positional(answer.problem):
                advice = say(
                    f"its problems are named by their place, such as {quote(first)}; "
                    "name their ids with [[--key id=KEY]]"
                )
            raise answer.error(say(f"{self._set.name} has no problem {quote(answer.problem)}; ", advice))
        return matches[0]


class SampleIndices:
    """The index of each sample: the one that the file gives, which must be unique, or else a running count."""

    def __init__(self) -> None:
        self._counts: defaultdict[str, int] = defaultdict(int)
        self._explicit_keys = SampleKeys()
        self._ids_with_index: set[str] = set()

    def skip(self, known: Container[SampleKey], line: bytes) -> bool:
        """Skip a JSONL line without parsing it fully, if it is one of the `known` samples. Returns whether it did.

        A skipped line still advances its problem's count. This takes a quarter of the time of a full parse.
        """
        try:
            problem_id = _PLAIN_LINE.decode(line).task_id
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            return False
        index = self._counts.get(problem_id)  # known only after `next` has seen this exact spelling
        if index is None or (problem_id, index) not in known:
            return False
        self._counts[problem_id] = index + 1
        return True

    def next(self, problem_id: str, answer: GivenSample) -> int:
        """The index of the next sample of a problem."""
        index = answer.index
        ids_of_other_kind = self._ids_with_index if index is None else self._counts
        if problem_id in ids_of_other_kind:
            raise answer.error(f"only some samples of {quote(problem_id)} have an 'index'; give it to all or to none")
        if index is None:
            self._counts[problem_id] += 1
            return self._counts[problem_id] - 1
        if not self._explicit_keys.add_new((problem_id, index)):
            raise answer.error(f"sample {index} of {quote(problem_id)} came before; remove one of them or its 'index'")
        self._ids_with_index.add(problem_id)
        return index
