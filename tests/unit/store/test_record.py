"""A run's record: what is read from the files of each release, and that writing it back loses nothing."""

from __future__ import annotations

import ast
import json
import pickle
import re
from dataclasses import fields, replace
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import halo_forge
from halo_forge.results.schema import Result
from halo_forge.store.record import FORMAT, ModelRecord, RunRecord, SamplingRecord, ShardRecord
from halo_forge.store.sections import Section
from halo_forge.types import JSONObject, PromptStyle

pytestmark = pytest.mark.extended

SOURCE = Path(halo_forge.__file__).parent
GOLDEN = Path(__file__).parents[2] / "golden"
KEYS = sorted({item.name for section in (RunRecord, ModelRecord, SamplingRecord) for item in fields(section)} | {"new"})
VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(KEYS), inner, max_size=4),
    max_leaves=8,
)


def unread_keys(section: Section, data: JSONObject) -> list[str]:
    """The keys that have a field, but whose values did not reach it."""
    unread = []
    for name in data.keys() & {item.name for item in fields(section)}:
        value = getattr(section, name)
        if isinstance(value, Section):
            unread += unread_keys(value, data[name] or {})
        elif json.dumps(value) != json.dumps(data[name]):
            unread.append(name)
    return unread


def test_the_records_of_all_releases_are_read_whole_and_written_back_unchanged() -> None:
    formats = set()
    for file in GOLDEN.rglob("*.run.json"):
        stored = [json.loads(file.read_text())]
        if (result := file.with_suffix("").with_suffix(".json")).exists():
            stored.append(json.loads(result.read_text())["run"])
        formats.add(RunRecord.of(stored[0]).format)

        for data in stored:
            record = RunRecord.of(data)
            assert unread_keys(record, data) == [], file
            assert json.dumps(record.to_json()) == json.dumps(data), file
    assert formats == set(range(1, FORMAT + 1))


@given(st.dictionaries(st.sampled_from(KEYS), VALUES, max_size=6))
def test_any_object_is_read_and_a_change_touches_only_its_key(data: JSONObject) -> None:
    record = RunRecord.of(data)
    assert json.dumps(record.to_json()) == json.dumps(data)
    assert json.dumps(replace(record, verifier="other").to_json()) == json.dumps(data | {"verifier": "other"})


def test_a_nested_change_keeps_unknown_keys_and_adds_no_converted_ones() -> None:
    record = RunRecord.of({"sampling": {"new": 1, "max_tokens": 512, "agent": {"max_cost": 2, "other": None}}})
    assert (record.format, record.sampling.prompt_revision) == (1, 1)
    changed = record.with_agent(replace(record.agent, max_cost=None, max_steps=9))
    agent = {"max_cost": None, "other": None, "max_steps": 9}
    assert changed.to_json() == {"sampling": {"new": 1, "max_tokens": 512, "agent": agent}}


def test_a_missing_section_is_false_and_a_reset_one_loses_its_key() -> None:
    record = RunRecord.of({"model": None, "shard": {}, "k": [1]})
    assert [bool(part) for part in (record.model, record.agent, record.shard, RunRecord())] == [
        False,
        False,
        True,
        False,
    ]
    assert replace(record, shard=ShardRecord(), k=None).to_json() == {"model": None}


def test_a_value_of_another_type_counts_as_missing() -> None:
    record = RunRecord.of({"samples": True, "tries": "2", "model": "m", "options": "--k", "sampling": {"top_k": 1.5}})
    assert [record.samples, record.tries, record.model.name, record.options, record.sampling.top_k] == [None] * 5


def test_enums_and_names_that_are_not_utf_8_are_strings() -> None:
    name = "caf\udce9"
    record = RunRecord.of(
        {"model": {"name": name, "prompt_style": PromptStyle.CHAT}, "problems": {"hashes": {name: "h"}}}
    )
    assert (record.model.name, record.model.prompt_style, record.problems.hashes) == (name, "chat", {name: "h"})


@pytest.mark.parametrize(
    ("sampling", "others", "origin"),
    [
        ({"max_tokens": 512}, {}, "former_default"),
        ({"max_tokens": 4096, "agent": {}}, {}, "former_default"),
        ({"max_tokens": 4096, "agent": {}, "think_budget": 9}, {}, "chosen"),
        ({"max_tokens": 4096}, {}, "chosen"),
        ({"max_tokens": 512}, {"max_tokens_given": True}, "chosen"),
        ({"max_tokens": 512}, {"protocol": {"name": "bigcode"}}, "chosen"),
        ({"max_tokens": 512, "fim_template": "qwen"}, {}, "chosen"),
        ({"max_tokens": 4096, "think_room": 32768}, {}, "default"),
        ({"max_tokens": None}, {}, None),
        ({"max_tokens": 512}, {"max_tokens_origin": "chosen"}, "chosen"),
    ],
)
def test_the_origin_of_a_limit_is_inferred_only_if_it_is_not_stored(sampling: Any, others: Any, origin: Any) -> None:
    assert RunRecord.of({"sampling": sampling, **others}).max_tokens_origin == origin


def test_a_results_record_follows_its_dict_and_is_no_part_of_its_value() -> None:
    result, unread = (Result(pass_at_k={}, run={"model": {"name": "a"}, "mine": [1]}) for _ in range(2))
    assert result.model == "a"
    assert result == unread == pickle.loads(pickle.dumps(result))
    assert result.model_copy(update={"run": {}}).model is None

    result.run["model"]["name"] = "b"
    assert (result.model, result.run["mine"], result.setting("model", "name")) == ("b", [1], "b")


def is_raw_record(node: ast.AST) -> bool:
    return isinstance(node, ast.Attribute) and node.attr in ("run", "identity")


def reads_by_key(node: ast.AST) -> bool:
    match node:
        case ast.Subscript(value=owner, slice=ast.Constant(str())) | ast.Attribute(value=owner, attr="get" | "items"):
            return is_raw_record(owner)
        case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[owner]):
            return is_raw_record(owner)
        case ast.Call(func=ast.Attribute(attr="setting") | ast.Name(id="read_identity")):
            return True
    return False


def test_no_code_outside_the_store_reads_a_record_by_key() -> None:
    texts = {file: file.read_text() for file in SOURCE.rglob("*.py") if file.parent.name != "store"}
    suspects = (file for file, text in texts.items() if re.search(r"\.run\b|identity|\.setting\(", text))
    assert [file for file in suspects if any(map(reads_by_key, ast.walk(ast.parse(texts[file]))))] == []
