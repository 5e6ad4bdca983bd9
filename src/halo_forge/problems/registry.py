"""Finds a problem set by its name, and detects the format of a file.

`BUILT_IN` lists the built-in sets, and `halo_forge.problems.rows` lists the formats. A name is looked up in this order:
built-in sets (including ``composed:N``), plug-ins, loaders, named benchmarks, files, and data sets of the hub.
The first object of a file determines its format. docs/reference/plugins.md describes the entry points of plug-ins.
"""

from __future__ import annotations

import hashlib
import itertools
import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from importlib import metadata
from pathlib import Path
from typing import Any

from halo_forge._util.readers.files import Record, Source, is_of_a_run, open_file, read_records, stem
from halo_forge._util.readers.loader_names import is_loader, without_function
from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, UserError, convert_errors, quote, quote_path
from halo_forge.problems import exercism, jsonl, kattis, rows
from halo_forge.problems.base import Format, ProblemSet, UnreadableRows, build_set
from halo_forge.problems.exercism import polyglot
from halo_forge.problems.own_files import exact, folders
from halo_forge.problems.own_files.loaders import folders_in_name, open_loader, starter_loader
from halo_forge.problems.own_files.nested import unnested
from halo_forge.problems.records.keys import NO_KEYS, Keys, keys_of, likely_key
from halo_forge.problems.records.reading import REFERENCE_WORDS, Reading
from halo_forge.problems.selection import ALL, Selection
from halo_forge.problems.sets import (
    composed,
    easy_go,
    humaneval,
    infilling,
    livecodebench_files,
    long_context,
    mbxp,
    swe_bench,
)
from halo_forge.problems.sets.benchmarks import BENCHMARKS, DATA_SETS
from halo_forge.problems.storage import hub
from halo_forge.problems.storage.prepared import load_prepared
from halo_forge.problems.vacuous import without_vacuous_problems
from halo_forge.types import JSONObject, Problem

SET_FILE = "problems.jsonl"  # the problem file of a set that is a directory with source trees
_ROWS_WITH_EACH_KEY = 50
_USUAL_KEYS = (  # of the prompt, the tests and the reference, in the formats of benchmarks
    ("prompt", "text", "complete_prompt", "question_content"),
    ("base_input", *jsonl.TEST_KEYS, "test", "test_list", "private_test_cases", "public_test_cases"),
    ("solution", "canonical_solution", "code"),
)
_PLUGIN_SETS, _PLUGIN_FORMATS = "halo_forge.problems", "halo_forge.formats"


def _plugin_set(name: str) -> ProblemSet | None:
    entry = next(iter(metadata.entry_points(group=_PLUGIN_SETS, name=name)), None)
    if entry is None:
        return None
    source = Source(entry.name, ProblemFileError)
    try:
        loaded = entry.load()()
    except UserError:
        raise
    except Exception as error:
        raise _failure(entry, error, source) from error
    if not isinstance(loaded, ProblemSet) or not loaded.problems:
        raise source.invalid(f"the plug-in {entry.value} gave no problems; ask its author")
    if len({problem.id for problem in loaded.problems}) < len(loaded.problems):
        raise source.invalid(f"the plug-in {entry.value} uses an id twice; ask its author")
    return loaded


def _plugin_format(first: JSONObject, source: Source) -> Format | None:
    """The first plug-in format that recognises a file by its first object, or ``None``."""
    for entry in metadata.entry_points(group=_PLUGIN_FORMATS):
        try:
            form: Format = entry.load()
            recognised = form.recognises(first)
        except Exception as error:
            raise _failure(entry, error, source) from error
        if recognised:
            return replace(form, to_problem=partial(_convert_with_plugin, entry, form))
    return None


def _convert_with_plugin(entry: metadata.EntryPoint, form: Format, record: Record, source: Source) -> Problem:
    try:
        problem = form.to_problem(record, source)
    except UserError:
        raise
    except Exception as error:
        raise _failure(entry, error, source, record) from error
    if not isinstance(problem, Problem):
        raise source.invalid(f"the plug-in {entry.value} made no problem of it; ask its author", record)
    return problem


def _failure(entry: metadata.EntryPoint, error: Exception, source: Source, record: Record | None = None) -> UserError:
    message = f"the plug-in {entry.value} failed: {type(error).__name__} {quote(str(error))}; ask its author"
    return source.invalid(message, record)


BUILT_IN: dict[str, Callable[[], ProblemSet]] = {
    # 16 small C++ programs, which show on any machine with a compiler that everything works, from the model to the
    # report. They are too few and too easy to rank models.
    "demo": partial(jsonl.shipped_set, "demo", "demo.jsonl"),
    # For training; all have a solution. None is a demo problem with different numbers or words, so ``demo`` can test
    # what a model has learned.
    "demo-train": partial(jsonl.shipped_set, "demo-train", "demo_train.jsonl"),
    humaneval.NAME: humaneval.load,
    composed.NAME: composed.load,
    long_context.NAME: long_context.load,
    # Like ``demo-train``, but with hidden tests. That set stays as it is, for the runs that were started on it.
    "demo-train-v2": partial(jsonl.shipped_set, "demo-train-v2", "demo_train_v2.jsonl"),
}
OTHER_NAMES = (infilling.NAME, polyglot.NAME, *swe_bench.SETS)  # `load` has a branch for each


def names() -> list[str]:
    return list(dict.fromkeys([*BUILT_IN, *sorted(metadata.entry_points(group=_PLUGIN_SETS).names)]))


def is_known_set(name: str) -> bool:
    """Whether `name` is that of a problem set, such as ``apps:train``, and of no file."""
    known = (*names(), *OTHER_NAMES, mbxp.NAME, easy_go.NAME, *BENCHMARKS, *DATA_SETS)
    families = {re.split("[@:]", other)[0] for other in known}
    return re.split("[@:]", name)[0] in families and not os.path.exists(name)


def is_built_in(name: object) -> bool:
    """Whether `name` means a built-in set or a benchmark, even if a file has the same name."""
    return name in (*BUILT_IN, *OTHER_NAMES, *BENCHMARKS)


def load(name_or_path: str, selection: Selection = ALL) -> ProblemSet:
    """The problems of a built-in set, a plug-in's set or a file; see `halo_forge.problems.load_problems`."""
    loaded = _load(name_or_path, selection)
    if not (is_built_in(name_or_path) or is_known_set(name_or_path)):
        return without_vacuous_problems(loaded)
    return replace(loaded, problems=tuple(problem.with_fixed_standard() for problem in loaded.problems))


def _load(name_or_path: str, selection: Selection) -> ProblemSet:
    if name_or_path in BUILT_IN:
        return BUILT_IN[name_or_path]().selected(selection)
    name, colon, number = name_or_path.partition(":")
    if colon and name == composed.NAME:
        return composed.load(number).selected(selection)
    if colon and name == long_context.NAME:
        return long_context.load(number).selected(selection)
    if name == polyglot.NAME:
        return polyglot.load(name_or_path, selection)
    if name == mbxp.NAME and not os.path.exists(name_or_path):
        return mbxp.load(name_or_path, selection)
    if name == easy_go.NAME and not os.path.exists(name_or_path):
        return easy_go.load(name_or_path).selected(selection)
    if name == infilling.NAME:
        return infilling.load(name_or_path, selection)
    if name_or_path in swe_bench.SETS:
        return swe_bench.load(name, selection)
    if (plugin_set := _plugin_set(name_or_path)) is not None:
        return plugin_set.selected(selection)
    if is_loader(name_or_path):
        return _run_loader(name_or_path, selection)
    return _load_from_hub(name_or_path, selection) or _read_file(name_or_path, selection)


def _run_loader(name: str, selection: Selection) -> ProblemSet:
    """Like a built-in set, a loader ignores ``--key``, which may be meant for the samples or for another set."""
    file = without_function(name)
    short_name = set_name(Path(file).stem + name.removeprefix(file))
    title = "-".join([*map(set_name, folders_in_name(file)), short_name])
    with open_loader(name) as (records, source):
        first = next(records)
        problems = build_set(title, name, itertools.chain([first], records), exact.FORMAT, source, selection)
    return replace(problems, reading=_reading(first.data, exact.FORMAT, NO_KEYS), short_name=short_name)


def load_rows(given: Sequence[Mapping[str, Any]], selection: Selection = ALL) -> ProblemSet:
    """The problems of rows in memory, which are read like the objects of a file.

    The set is named after its first prompt, so that different sets get different result files, and a set can grow.
    """
    first_prompt = [row.get("prompt", row) for row in given[:1]]
    name = f"problems-{hashlib.sha256(ascii(first_prompt).encode()).hexdigest()[:6]}"
    records = (Record(number, dict(row), "item") for number, row in enumerate(given, 1))
    source = Source("prompts", ProblemFileError, _known_columns())
    return without_vacuous_problems(_build(name, "a list", records, source, selection))


def _load_from_hub(name: str, selection: Selection) -> ProblemSet | None:
    """The benchmark or data set with this name, fetched if needed; ``None`` if `name` can only be a file."""
    variants = [known for known in BENCHMARKS if known.startswith(f"{name.partition(':')[0]}:")]
    if variants and name not in BENCHMARKS:  # such as "livecodebench" or "livecodebench:v99"
        raise ProblemFileError(f"there is no benchmark {quote(name)}; there are: {', '.join(variants)}")
    hub_set = BENCHMARKS.get(name)
    base_name = re.split("[@:]", name)[0]  # "apps" of "apps@COMMIT:test"
    data_set = DATA_SETS.get(base_name)
    if hub_set is None and not os.path.exists(name):
        hub_set = hub.find(name) if data_set is None else data_set.find(name.removeprefix(base_name))
    if hub_set is None:
        return None

    def files() -> list[str]:
        return list(filter(None, map(hub_set.cached_path, hub_set.files)))

    convert = partial(_convert_hub_set, name, hub_set, data_set, selection)
    return _prepared((name, hub_set.revision, hub_set.files), files, selection, convert)


def _prepared(
    origin: object, files: Callable[[], list[str]], selection: Selection, convert: Callable[[], ProblemSet]
) -> ProblemSet:
    if metadata.entry_points(group=_PLUGIN_FORMATS):  # a plug-in may change, or read further files
        return convert()
    return load_prepared(origin, files, selection, convert)


def _convert_hub_set(name: str, hub_set: hub.HubSet, data_set: hub.DataSet | None, selection: Selection) -> ProblemSet:
    source = Source(name, ProblemFileError, _known_columns())
    base_name = re.split("[@:]", name)[0]
    if base_name == livecodebench_files.NAME:
        return livecodebench_files.load(name, source, selection)
    if name in BENCHMARKS:
        selection = replace(selection, keys=NO_KEYS)
    records = hub_set.records(source.columns, reads_all=selection.reads_all)
    records = records if data_set is None else data_set.with_questions(records)
    problems = _build(name.replace("+", "-plus"), hub_set.repository, records, source, selection, hub_set.form)
    notes = problems.notes
    if name not in BENCHMARKS:
        pinned_note = f"{hub_set.repository} stays at the commit {hub_set.revision[:12]} that was fetched first"
        notes += (f"{pinned_note}; for another one: {base_name}@COMMIT",)
    reading = None if name in BENCHMARKS else problems.reading
    return replace(problems, revision=hub_set.revision, notes=notes, reading=reading)


def _known_columns() -> frozenset[str]:
    """The column names that any format reads, including the formats of plug-ins."""
    keys = set(rows.COLUMNS).union(*(form.keys for form in rows.FORMATS.values()))
    for entry in metadata.entry_points(group=_PLUGIN_FORMATS):
        with suppress(Exception):  # `_plugin_format` reports it
            keys.update(entry.load().keys)
    return frozenset(keys)


def _read_file(path: str, selection: Selection) -> ProblemSet:
    source = Source(path, ProblemFileError, _known_columns() | selection.keys.used)
    if os.path.isdir(path):
        name = set_name(os.path.basename(os.path.abspath(path)))
        packages = kattis.load(name, source, selection)
        if packages is not None:
            return packages
        if os.path.isfile(set_file := os.path.join(path, SET_FILE)):
            return replace(_read_file(set_file, selection), name=name, source=path)
        if (exercises := exercism.load(name, Path(path), source, selection)) is not None:
            return exercises
        manifests = (file for folder in (".", "*") for file in Path(path).glob(f"{folder}/task.toml"))
        if any(file.with_name("instruction.md").exists() for file in manifests):
            advice = "run them with Harbor, and compare its jobs (see halo-forge manual compare-harbor-jobs)"
            raise source.invalid(f"these are Harbor's tasks, which need container images; {advice}")
        if (records := folders.read_folder(source, selection.keys)) is not None:
            return _build(name, path, records, source, selection)
    if os.path.isfile(path):
        source = replace(source, folder=Path(path).absolute().parent.resolve())
    benchmarks = [name for name in BENCHMARKS if ":" not in name]
    known = [*names(), *OTHER_NAMES, *benchmarks]  # to suggest one for a missing file

    def convert() -> ProblemSet:
        with open_file(path, source, known) as stream:
            records = read_records(stream, source, allows_multiline_object=True)
            return _build(stem(path), path, records, source, selection)

    try:
        problems = _prepared(path, lambda: [path], selection, convert)
    except ProblemFileError as error:
        if os.path.isdir(path) and any(Path(path).glob("*/*")):  # folders in a layout that is not known
            error.add_note(starter_loader(path))
        raise
    if path.endswith(".problems.jsonl") and is_of_a_run(path):
        what = f"{quote_path(path)} is a run's shortened copy of its problems, so verdicts may be wrong"
        return replace(problems, warnings=(*problems.warnings, f"{what}; give the set itself."))
    return problems


def _build(
    name: str,
    origin: str,
    records: Iterator[Record],
    source: Source,
    selection: Selection,
    file_format: Format | None = None,
) -> ProblemSet:
    """Build a set from records. Unless `file_format` is given, it is detected from the first record."""
    if (first := next(records, None)) is None:
        return build_set(name, origin, (), jsonl.FORMAT, source)  # which says that there is no problem
    file_format = file_format or _plugin_format(first.data, source)
    if file_format is None:
        records = unnested(itertools.chain([first], records), selection.keys, source)
        first = next(records)
    row = first.data
    records = itertools.chain([first], records)
    if keys := selection.keys.for_problems(row):
        row = rows.with_keys(row, keys)
        records = _with_keys(records, keys, source)
        form = rows.format_with_keys(row, keys)
    else:
        form = file_format or rows.known_format(row)

    def refusal(why: str) -> ProblemFileError:
        if first.data.keys() <= form.keys:
            return ProblemFileError(why)
        error = ProblemFileError(f"{why}; the file has the keys {keys_of(first.data)}")
        error.add_note(starter_loader(origin))
        return error

    with convert_errors(UnreadableRows, to=refusal):
        problems = build_set(set_name(name), origin, records, form, source, selection)
    return replace(problems, reading=_reading(row, form, keys))


def _with_keys(records: Iterator[Record], keys: Keys, source: Source) -> Iterator[Record]:
    """The records as ``--key`` describes them. A source that none of the first ones has is a mistake."""
    start = list(itertools.islice(records, _ROWS_WITH_EACH_KEY))
    for name, given in keys.sources:
        if given and all(name.partition(".")[0] not in keys.applied_to(record.data) for record in start):
            what = say("no key 'cases'; add [[--key cases=KEY]]") if "." in name else f"no row has {quote(given)}"
            raise source.invalid(say(f"[[--key {name}]]: ", what, f"; the file has the keys {keys_of(start[0].data)}"))
    for record in itertools.chain(start, records):
        yield replace(record, data=rows.with_keys(record.data, keys))


def _reading(row: JSONObject, form: Format, keys: Keys) -> Reading:
    form = form if form.of_record is None else form.of_record(row)
    names = {key: key for key in form.keys if row.get(key) is not None}
    names |= {new: old for old, new in form.renamed(row).items()}
    usual = [next((names[key] for key in part if key in names), None) for part in _USUAL_KEYS]
    found = Reading(usual[0], usual[1], usual[2]) if form.reading is None else form.reading(row)

    parts = (found.prompt, found.tests, found.reference)
    unread = {key: value for key, value in row.items() if key not in (*parts, *keys.used)}
    prompt, tests, reference = (part and keys.fields.get(part, part).replace("\\n", "\n") for part in parts)
    return Reading(prompt, tests, reference, likely_key(unread, REFERENCE_WORDS), _is_benchmark(row, form))


def _is_benchmark(row: JSONObject, form: Format) -> bool:
    if form is humaneval.FORMAT:  # many users write their own problems in it, so the id has to be like CPP/0 too
        return "/" in str(row.get("task_id"))
    return form is not rows.FORMAT and any(form is known for known in rows.FORMATS.values())


def set_name(name: str) -> str:
    """The name of a set, with only characters that are safe in file names."""
    return re.sub(r"[^\w.-]+", "-", name)[:80].strip("-.") or "problems"
