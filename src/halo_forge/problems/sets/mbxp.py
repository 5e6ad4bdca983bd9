"""MBXP: MBPP in other languages, and the set ``mbcpp``, which is its C++.

Athiwaratkun et al., "Multi-lingual Evaluation of Code Generation Models", 2022, arXiv:2210.14868; the data is under
CC BY 4.0. A file has HumanEval's keys and ``language``. Its Python is read by `halo_forge.problems.sets.humaneval`.

Its tests throw an ordinary exception for a wrong value. That becomes a failed assertion here, so that a wrong answer is
told from a crash. ``mbcpp:strong`` adds the tests that tools/mbcpp_strong.py has generated.
"""

from __future__ import annotations

import gzip
import json
import re
from dataclasses import replace
from pathlib import Path

from halo_forge._util.caching.download import DownloadError, cached_download
from halo_forge._util.readers.files import Record, Source, open_file, read_records
from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.base import Format, ProblemSet, build_set
from halo_forge.problems.records.fields import Characters, Code, Label, StrictRecord, checked
from halo_forge.problems.selection import Selection
from halo_forge.types import JSONObject, Language, Problem, SampleForm

NAME = "mbcpp"
TRAINING_SETS = {
    NAME: f"{NAME}:train",
    f"{NAME}:one-example": f"{NAME}:one-example-train",
    f"{NAME}:strong": f"{NAME}:strong-train",
}
STRONG_TESTS = Path(__file__).parents[1] / "data" / "mbcpp-strong.json.gz"  # a function `generated_tests` for each id
REPOSITORY, _COMMIT = "amazon-science/mxeval", "e09974f990eeaf0c0e8f2b5eaff4be66effb2c86"
_FILE = "data/mbxp/mbcpp_release_v1.2.jsonl"
_SHA256 = "34a842515927e230eb2bd6e409a44c80a852b0afcbe1172786bd08cfef8b85b0"
_TEST_IDS = range(11, 511)  # as in MBPP
_MATHJS = "import * as math from 'mathjs'\n"  # in some TypeScript prompts; without the package, no answer compiles
_LATER_EXAMPLES = re.compile(r"(\n \* > .*?)\n \* > .*(?=\n \*/)", re.DOTALL)

# For each language, the patterns to replace in the tests.
_REWRITES: dict[str, dict[str, str]] = {
    "cpp": {r"\A": "\n#include <cassert>\n", r'throw runtime_error\(("Exception -- [^"]*")\)': r"assert(!\1)"},
    "go": {
        r"\A": '\nimport "testing"\n\nvar mbxpTest *testing.T\n',
        r"panic\(msg\)": "mbxpTest.Fatal(msg); return false",
        r"func main\(\) \{": "func TestMbxp(t *testing.T) {\n\tmbxpTest = t",
    },
    "java": {r'new java\.lang\.Exception\((?="Exception --)': "new AssertionError("},
    "javascript": {
        r'const _ = require\("lodash"\)': 'const assert = require("assert")',
        r"_\.isEqual\(object1, object2\)": 'object1 === object2 || require("util").isDeepStrictEqual(object1, object2)',
        r"throw '(Error at \w+ assert statement).*": r"assert.fail('\1')",
    },
    "php": {r'new Exception\((?="Error at)': "new AssertionError("},
    "typescript": {},
}


class MbxpRecord(StrictRecord):
    task_id: Label
    language: Label
    prompt: Code
    test: Code
    entry_point: Label
    canonical_solution: Characters | None = None


def to_problem(record: Record, source: Source) -> Problem:
    fields = checked(MbxpRecord, record, source)
    if fields.language not in _REWRITES:  # the tests in C# need the library CompareNetObjects
        message = f"MBXP's {quote(fields.language)} cannot be judged; these can: {', '.join(_REWRITES)}, python"
        raise source.invalid(message, record)

    tests = fields.test
    for pattern, replacement in _REWRITES[fields.language].items():
        tests = re.sub(pattern, replacement, tests)
    return Problem(
        id=fields.task_id,
        prompt=fields.prompt.replace(_MATHJS, ""),
        language=Language(fields.language),
        tests=tests,
        entry_point=fields.entry_point,
        prompt_is_code=True,
        solution=fields.canonical_solution or None,
        solution_form=SampleForm.COMPLETION,
    )


def _recognises(first: JSONObject) -> bool:
    return re.fullmatch(r"MB[A-Z]+/\d+", str(first["task_id"])) is not None and first["language"] != "python"


FORMAT = Format(
    keys=frozenset({*MbxpRecord.model_fields, "description"}),
    recognises=_recognises,
    to_problem=to_problem,
    required=frozenset({"task_id", "language", "test"}),
)


def load(name: str, selection: Selection) -> ProblemSet:
    """One of the sets that `TRAINING_SETS` names."""
    source, names = Source(name, ProblemFileError), [*TRAINING_SETS, *TRAINING_SETS.values()]
    if name not in names:
        raise source.invalid(f"there is no such set; there are: {', '.join(names)}")

    records = []
    generated = json.loads(gzip.decompress(STRONG_TESTS.read_bytes())) if "strong" in name else None
    for record in fetch_records(_FILE, _SHA256, NAME, source):
        if generated is not None:
            if (function := generated.get(record.data["task_id"])) is None:
                continue
            record.data["test"] = _with_function(record.data["test"], function)
        if "one-example" in name or generated is not None:
            record.data["prompt"] = _LATER_EXAMPLES.sub(r"\1", record.data["prompt"])
        is_for_testing = int(record.data["task_id"].partition("/")[2]) in _TEST_IDS
        if is_for_testing == (name in TRAINING_SETS):
            records.append(record)
    return replace(build_set(name.replace(":", "-"), REPOSITORY, records, FORMAT, source, selection), revision=_COMMIT)


def _with_function(tests: str, function: str) -> str:
    """The tests with the generated ones, which run last."""
    before, main, body = tests.partition("int main(")
    return f"{before}{function}\n{main}" + body.replace("return 0;", "generated_tests();\n    return 0;")


def fetch_records(file: str, sha256: str, name: str, source: Source) -> list[Record]:
    """Fetch one file for the set `name`, because the whole repository is many times as large."""
    url = f"https://raw.githubusercontent.com/{REPOSITORY}/{_COMMIT}/{file}"
    try:
        path = cached_download("sets", url, sha256, source.invalid, name)
    except DownloadError as error:
        advice = f"try again with a network, or name {file} of a copy of github.com/{REPOSITORY}"
        raise ProblemFileError(f"{name} can't be fetched: {error}; {advice}") from error
    with open_file(str(path), source) as stream:
        return list(read_records(stream, source))
