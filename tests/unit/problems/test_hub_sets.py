"""Benchmarks by name and other data sets of a hub: fetched once, the same afterwards, and there without a network.

The hub is on this machine. Its data sets have the files and columns of the real ones; their problems are our own.
"""

from __future__ import annotations

import contextlib
import io
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pyarrow
import pytest
from pyarrow import parquet

from halo_forge.errors import ProblemFileError
from halo_forge.problems import load_problems, registry
from halo_forge.problems.selection import Selection
from halo_forge.problems.sets.benchmarks import BENCHMARKS
from halo_forge.problems.storage.hub import HubSet
from halo_forge.types import Language, TestStyle
from support.servers.loopback_hub import REVISION, Trouble, hub_with

pytestmark = pytest.mark.extended

FORMATS = Path(__file__).parents[2] / "golden" / "formats"
OWN = b'{"id": "a", "prompt": "p", "expected_output": "1"}\n'


def records(file: str) -> list[dict[str, Any]]:
    return [json.loads(line) for line in (FORMATS / file).read_text(encoding="utf-8").splitlines()]


def as_parquet(rows: list[dict[str, Any]]) -> bytes:
    content = io.BytesIO()
    parquet.write_table(pyarrow.Table.from_pylist(rows), content)
    return content.getvalue()


def multipl_e(language: str) -> bytes:
    rows = [row for row in records("multipl-e.jsonl") if row["language"] == language]
    return as_parquet([{key: value for key, value in row.items() if key != "canonical_solution"} for row in rows])


HUB = {
    "datasets/evalplus/humanevalplus/data/test-00000-of-00001-5973903632b82d40.parquet": as_parquet(
        records("humaneval-plus-hub.jsonl")
    ),
    "datasets/evalplus/mbppplus/data/test-00000-of-00001-d5781c9c51e02795.parquet": as_parquet(
        records("mbpp-plus-hub.jsonl")
    ),
    "datasets/google-research-datasets/mbpp/full/test-00000-of-00001.parquet": as_parquet(records("mbpp.jsonl")),
    "datasets/nuprl/MultiPL-E/humaneval-cpp/test-00000-of-00001.parquet": multipl_e("cpp"),
    "datasets/nuprl/MultiPL-E/mbpp-rs/test-00000-of-00001.parquet": multipl_e("rs"),
    "datasets/livecodebench/code_generation_lite/test.jsonl": (FORMATS / "livecodebench.jsonl").read_bytes(),
    "datasets/livecodebench/code_generation_lite/test2.jsonl": b'{"question_id": "last", "question_content": "?"}\n',
    "datasets/livecodebench/code_generation_lite/test6.jsonl": (FORMATS / "livecodebench.jsonl").read_bytes(),
    "datasets/bigcode/bigcodebench/data/v0.1.4-00000-of-00001.parquet": as_parquet(records("bigcodebench.jsonl")),
}
Serve = Callable[..., contextlib.AbstractContextManager[str]]


@pytest.fixture
def serve(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Serve:
    """Starts a hub, which the hub's client then uses with an empty cache."""
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "hub"))

    @contextlib.contextmanager
    def hub(
        files: dict[str, bytes], cards: dict[str, Any] | None = None, trouble: Trouble | None = None
    ) -> Iterator[str]:
        with hub_with(files, cards, trouble) as address:
            template = address + "/{repo_id}/resolve/{revision}/{filename}"
            monkeypatch.setattr("huggingface_hub.constants.ENDPOINT", address)
            monkeypatch.setattr("huggingface_hub.constants.HUGGINGFACE_CO_URL_TEMPLATE", template)
            yield address

    return hub


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("humaneval+", "humaneval-plus-hub.jsonl"),
        ("mbpp", "mbpp.jsonl"),
        ("mbpp+", "mbpp-plus-hub.jsonl"),
        ("livecodebench:v6", "livecodebench.jsonl"),
        ("bigcodebench", "bigcodebench.jsonl"),
    ],
)
def test_a_benchmark_has_the_problems_of_its_saved_file(serve: Serve, name: str, file: str) -> None:
    with serve(HUB):
        fetched = load_problems(name)
    assert fetched.hash == load_problems(str(FORMATS / file)).hash
    assert (fetched.source, fetched.revision) == (BENCHMARKS[name].repository, BENCHMARKS[name].revision)
    assert load_problems(name) == fetched  # the hub is gone


@pytest.mark.parametrize(("name", "language"), [("multipl-e:cpp", "cpp"), ("multipl-e:mbpp-rs", "rust")])
def test_multipl_e_has_a_set_for_each_language(serve: Serve, name: str, language: str) -> None:
    with serve(HUB):
        fetched = load_problems(name)
    assert {problem.language for problem in fetched.problems} == {Language(language)}
    assert load_problems(name) == fetched


def test_a_release_of_livecodebench_holds_the_earlier_ones(serve: Serve) -> None:
    with serve(HUB):
        first, both = load_problems("livecodebench:v1"), load_problems("livecodebench:release_v2")
    assert [problem.id for problem in both.problems] == [*(problem.id for problem in first.problems), "last"]


def test_bigcodebench_asks_in_code_or_in_words(serve: Serve) -> None:
    with serve(HUB):
        complete, instruct = (load_problems(name).problems[0] for name in ("bigcodebench", "bigcodebench:instruct"))
    assert (complete.prompt_is_code, instruct.prompt_is_code) == (True, False)
    assert instruct.prompt.startswith("Add up numbers.")
    assert complete.test_style is instruct.test_style is TestStyle.UNITTEST


def test_bigcodebench_is_judged_in_one_process() -> None:
    found = load_problems(str(FORMATS / "bigcodebench.jsonl"))
    assert [(problem.fault, problem.in_process) for problem in found.problems] == [(None, True)] * 2


def test_an_unknown_part_of_a_benchmark_is_answered_with_those_that_exist() -> None:
    with pytest.raises(ProblemFileError, match=r"no benchmark 'multipl-e:lua'; there are: multipl-e:cpp, .*mbpp-ts$"):
        load_problems("multipl-e:lua")


def test_a_benchmark_that_was_never_fetched_needs_the_hub(serve: Serve) -> None:
    with serve(HUB):
        pass
    with pytest.raises(ProblemFileError, match=r"'evalplus/mbppplus' is not in the local cache .*refused\); try again"):
        load_problems("mbpp+")


def test_a_cache_that_cannot_be_written_is_named(serve: Serve, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setattr("huggingface_hub.constants.HF_HUB_CACHE", str(tmp_path / "file" / "hub"))
    with serve(HUB), pytest.raises(ProblemFileError, match=r"cannot be stored: Not a directory; make room, or set HF_"):
        load_problems("mbpp+")


CARD = {
    "configs": [
        {"config_name": "easy", "data_files": [{"split": "test", "path": "easy/test-*"}], "default": True},
        {"config_name": "hard", "data_files": [{"split": "dev", "path": ["hard/a.csv", "hard/b.csv"]}]},
    ]
}
EVALS = {
    "datasets/org/evals/easy/test-1.jsonl": OWN,
    "datasets/org/evals/hard/a.csv": b"prompt,expected_output\nfirst,007\n",
    "datasets/org/evals/hard/b.csv": b"prompt,expected_output\nsecond,1e3\n",
    "datasets/org/evals/README.md": b"",
}


@pytest.mark.parametrize(
    ("name", "prompts"),
    [
        ("org/evals", ["p"]),
        ("org/evals:test", ["p"]),
        ("org/evals:hard", ["first", "second"]),
        ("org/evals:hard:dev", ["first", "second"]),
        (f"org/evals@{'a' * 40}:easy", ["p"]),
    ],
)
def test_any_data_set_is_a_problem_set(serve: Serve, name: str, prompts: list[str]) -> None:
    with serve(EVALS, {"datasets/org/evals": CARD}):
        fetched = load_problems(name)
    assert [problem.prompt for problem in fetched.problems] == prompts
    assert fetched.revision == ("a" * 40 if "@" in name else REVISION)
    assert load_problems(name) == fetched


def test_without_a_card_the_names_of_the_files_say_what_a_split_is(serve: Serve) -> None:
    with serve({"datasets/org/evals/train.json": OWN, "datasets/org/evals/data/test-1.json": b'{"prompt": "tested"}'}):
        assert load_problems("org/evals").problems[0].prompt == "tested"
        assert load_problems("org/evals:train").problems[0].prompt == "p"


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("org/other", "no such file, and the hub has no data set 'org/other'"),
        ("org/evals:medium", "data set 'org/evals' has no 'medium'; there are: easy:test, default:test, hard:dev"),
        ("org/code", "data set 'org/code' has no file of problems"),
        ("org/two", "data set 'org/two' has several parts; add one: org/two:train, org/two:validation"),
        ("data/missing.jsonl", "data/missing.jsonl: no such file"),
    ],
)
def test_what_a_data_set_does_not_have_is_named(serve: Serve, name: str, message: str) -> None:
    others = {f"datasets/org/{file}": OWN for file in ("code/load.py", "two/train.json", "two/dev.json")}
    with serve(EVALS | others, {"datasets/org/evals": CARD}), pytest.raises(ProblemFileError) as caught:
        load_problems(name)
    assert str(caught.value).startswith(message)


def contest(name: str) -> bytes:
    return json.dumps({"id": name, "question": "Echo.", "tests": '{"inputs": ["1"], "outputs": ["1"]}'}).encode()


DEEPCODER = "datasets/agentica-org/DeepCoder-Preview-Dataset"
PARTS = {"primeintellect": ["train"], "taco": ["train"], "lcbv5": ["train", "test"], "codeforces": ["test"]}
FOR_TRAINING = {
    "datasets/codeparrot/apps/train.jsonl": contest("train"),
    "datasets/codeparrot/apps/test.jsonl": contest("test"),
    "datasets/sigcp/hardtests_tests/data/train-0.jsonl": b'{"pid": "a", "test_cases": [{"input": "1", "output": "1"}]}',
    "datasets/sigcp/hardtests_problems/data/train-0.jsonl": b'{"pid": "a", "question_content": "Echo."}',
    **{f"{DEEPCODER}/{part}/{split}-0.jsonl": contest(f"{part}-{split}") for part in PARTS for split in PARTS[part]},
}
DEEPCODER_CARD = {
    "configs": [
        {"config_name": part, "data_files": [{"split": split, "path": f"{part}/{split}-*"} for split in splits]}
        for part, splits in PARTS.items()
    ]
}


@pytest.mark.parametrize(
    ("name", "ids"),
    [
        ("apps", ["train"]),
        ("apps:test", ["test"]),
        ("deepcoder", ["primeintellect-train", "taco-train", "lcbv5-train"]),
        ("deepcoder:lcbv5:test", ["lcbv5-test"]),
        ("deepcoder:codeforces", ["codeforces-test"]),
        ("hardtests", ["a"]),
    ],
)
def test_a_set_for_training_is_pinned_when_it_is_first_fetched(serve: Serve, name: str, ids: list[str]) -> None:
    with serve(FOR_TRAINING, {DEEPCODER: DEEPCODER_CARD}):
        loaded = load_problems(name)
    assert ([problem.id for problem in loaded.problems], loaded.revision) == (ids, REVISION)
    assert loaded.problems[0].prompt.startswith("Echo.")
    assert load_problems(name) == loaded  # without the hub


PARTS = {f"datasets/me/large/test-{name}.jsonl": OWN.replace(b'"a"', f'"{name}"'.encode()) for name in "abc"}


def test_a_download_that_does_not_fit_is_refused_before_it_begins(
    serve: Serve, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr("halo_forge.problems.storage.hub.free_bytes", lambda path: 10 * 10**9)
    trouble = Trouble(stated_bytes=5 * 10**9)
    with serve(PARTS, None, trouble):
        with pytest.raises(ProblemFileError, match=r"GB of data set 'me/large' have to be fetched.*without --shuffle"):
            registry.load("me/large", Selection(limit=1, shuffle=0))
        assert not trouble.sent
        assert len(registry.load("me/large", Selection(limit=1)).problems) == 1  # each file fits by itself
    assert "GB of data set 'me/large' into" in caplog.text


def test_a_large_download_is_announced_once(serve: Serve, caplog: pytest.LogCaptureFixture) -> None:
    with serve(PARTS, None, Trouble(stated_bytes=100_000_000)):
        load_problems("me/large")
        load_problems("me/large")
    assert caplog.text.count("fetching 0.3 GB") == caplog.text.count("fetching") == 1


def test_a_split_that_only_some_configurations_have(serve: Serve) -> None:
    name = "datasets/agentica-org/DeepCoder-Preview-Dataset"
    splits = {"primeintellect": ["train"], "taco": ["train"], "lcbv5": ["train", "test"], "codeforces": ["test"]}
    files = {
        f"{name}/{config}/{split}.jsonl": OWN.replace(b'"a"', f'"{config}-{split}"'.encode())
        for config in splits
        for split in splits[config]
    }
    configs = [
        {"config_name": config, "data_files": [{"split": one, "path": f"{config}/{one}.jsonl"} for one in its]}
        for config, its in splits.items()
    ]
    with serve(files, {name: {"configs": configs}}):
        assert [one.id for one in load_problems("deepcoder:test").problems] == ["lcbv5-test", "codeforces-test"]
        assert len(load_problems("deepcoder:train").problems) == 3


def test_a_row_of_a_hubs_set_may_be_longer_than_one_of_a_file(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge._util.readers.files.MAX_LINE_BYTES", 1000)
    row = {"prompt": "x" * 2000}
    with serve({"datasets/org/large/test.jsonl": json.dumps(row).encode()}):
        assert [record.data for record in HubSet("org/large", REVISION, ("test.jsonl",)).records()] == [row]
