"""The parsers of option values, and the settings that contradict each other."""

from __future__ import annotations

from dataclasses import replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any
from uuid import UUID

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from halo_forge.errors import pip_install
from halo_forge.runs import fields
from halo_forge.runs.spec import RunSpec
from halo_forge.settings.declaring import at_least, between
from halo_forge.settings.values import expand_user_path
from halo_forge.types import Language, Limits, Problem, PromptStyle
from support.runs.running import refusal

GAP = Problem("gap", "x = ", Language.PYTHON, suffix="\n", solution="1\n")


def spec(**settings: Any) -> RunSpec:
    return RunSpec(**{"model": "m", "prompts": "demo"} | settings)


def test_rows_become_json_without_their_empty_cells() -> None:
    row = {"a": np.arange(2), "b": date(2025, 1, 2), "c": None, "d": float("nan"), "e": 0.5}
    frame = SimpleNamespace(iterrows=None, to_dict={"records": [row]}.get)
    assert (
        fields.path_or_rows(iter([row])) == fields.path_or_rows(frame) == ({"a": [0, 1], "b": "2025-01-02", "e": 0.5},)
    )


def test_a_data_frame_may_have_every_type_of_a_parquet_file() -> None:
    row = {"a": b"x\xff", "b": Decimal("1.5"), "c": timedelta(seconds=2), "d": time(3)}
    frame = pa.Table.from_pylist([row]).to_pandas()
    assert fields.path_or_rows(frame) == ({"a": "x\udcff", "b": 1.5, "c": 2.0, "d": "03:00:00"},)


def test_a_uuid_becomes_its_text() -> None:
    assert fields.path_or_rows(pd.DataFrame({"id": [UUID(int=1)]})) == ({"id": str(UUID(int=1))},)


def test_a_series_of_rows_loses_every_kind_of_empty_cell() -> None:
    rows = pd.Series([{"a": 1, "b": pd.NA, "c": np.float32("nan")}])
    assert fields.path_or_rows(rows) == ({"a": 1},)


def test_a_data_set_loses_the_nulls_that_it_has_for_missing_keys() -> None:
    class DataSet(list[dict[str, Any]]):
        features = None  # as in a streamed one

    rows = [{"cases": [{"stdin": None, "expected_output": "ok"}]}]
    frame = pa.Table.from_pylist(rows).to_pandas()
    assert fields.path_or_rows(DataSet(rows)) == fields.path_or_rows(frame) == ({"cases": [{"expected_output": "ok"}]},)
    assert fields.path_or_rows(rows) == tuple(rows)  # here the user has written the null


def test_request_fields_are_json_or_plain_words() -> None:
    typed = ["a=org/flex", "b=true", "c=null", "d=none", "e=1", 'f={"x": "y=z"}']
    parsed = {"a": "org/flex", "b": True, "c": None, "d": "none", "e": 1, "f": {"x": "y=z"}}
    assert fields.parse_request_fields(typed) == fields.parse_request_fields(parsed) == parsed
    assert fields.parse_request_fields(["a=24h", "b=über", "c=1e3"]) == {"a": "24h", "b": "über", "c": 1000}
    assert fields.parse_request_fields(["a=1h30m", "b=4o-mini", "c=1E-3"]) == {"a": "1h30m", "b": "4o-mini", "c": 0.001}
    assert fields.parse_request_fields('a = {"b": 1}') == {"a": {"b": 1}}
    assert spec(request_field="a=1").sampling_settings().request_fields == {"a": 1}


def test_a_number_with_underscores_is_not_sent_as_a_word() -> None:
    assert "no JSON" in refusal(fields.parse_request_fields, "a=1_000")


def test_values_are_normalised() -> None:
    assert fields.parse_engine_options(["a=b=c", "d="]) == {"a": "b=c", "d": ""}
    assert fields.parse_engine_options({"a": "x", "b": True, "c": Path("p")}) == {"a": "x", "b": "true", "c": "p"}
    assert fields.parse_engine_options({"a": np.int64(4), "b": {"c": None}}) == {"a": "4", "b": '{"c": null}'}
    assert (fields.parse_ks("5,1,5"), fields.parse_ks(3)) == ((5, 1), (3,))
    assert expand_user_path("scripted:~/m") == f"scripted:{Path.home()}/m"
    assert (spec(shard="01/1").shard, fields.Shard.parse("3/100000")) == ("1/1", (3, 100_000))
    assert spec(time_limit=2).judge_config(Limits(memory_mb=99)).limits == Limits(cpu_s=2, memory_mb=99)
    assert spec(python="env/bin/python").judge_config(Limits(cpu_s=9)).python == "env/bin/python"
    assert spec().judge_config(Limits(cpu_s=9)).limits == Limits(cpu_s=9)


def test_a_set_of_values_has_the_same_order_in_every_process() -> None:
    assert spec(stop=set("fedcbahg")).stop == tuple("abcdefgh")


def test_a_day_may_be_a_date() -> None:
    assert spec(since=date(2025, 1, 2), until=date(2025, 3, 4)) == spec(since="2025-01-02", until="2025-03-04")
    assert spec(since=datetime(2025, 1, 2)) == spec(since=pd.Timestamp("2025-01-02")) == spec(since="2025-01-02")


def test_trackers_have_to_be_installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fields, "find_spec", {"mlflow": SimpleNamespace(origin="mlflow.py")}.get)
    assert fields.check_trackers("mlflow, mlflow") == ("mlflow",)
    assert refusal(fields.check_trackers, ["mlflow", "wandb", "tensorboard"]) == (
        f"--track wandb: not installed; run: {pip_install('halo-forge[wandb,tensorboard]')}, or leave it out"
    )


def test_a_folder_of_logs_is_no_installed_tracker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "tracker_logs").mkdir()
    monkeypatch.syspath_prepend(tmp_path)  # as the current folder is in a notebook
    monkeypatch.setattr(fields, "TRACKERS", ("tracker_logs",))
    assert refusal(fields.check_trackers, "tracker_logs").startswith("--track tracker_logs: not installed")


def test_a_range_includes_its_ends() -> None:
    class Options(fields.Settings, frozen=True):
        size: Annotated[float, fields.allowed(*between(1, 2, "MB"))] = 1
        count: Annotated[int, fields.allowed(*at_least(1))] = 1
        name: Annotated[str, fields.allowed(str.islower, "use lower case", None)] = "x"
        limit: Annotated[int | None, fields.parsed_by(len)] = None

    assert Options(size=1, count=1, limit=None).given() == {}
    assert Options(size=2, limit="abc").given() == {"size": 2, "limit": 3}
    assert refusal(Options, size=3) == "--size 3 is out of range; give 1 to 2 MB"
    assert refusal(Options, count=0) == "--count 0 is out of range; give 1 or more"
    assert refusal(Options, name="X") == "--name X: use lower case"


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"prompts": {"a": 1}}, "--prompts has the type dict; give a name, a file, or a list of dicts"),
        ({"prompts": 1}, "--prompts has the type int;"),
        ({"prompts": [{}, "x"]}, "--prompts: item 2 has the type str; give a dict, with a 'prompt'"),
        ({"prompts": [{"a": {1}}]}, "--prompts: item 1 cannot be written as JSON: it has a value of type set"),
        ({"only": 1}, "--only 1: give the path of a file with one id on each line"),
        ({"k": "2,0"}, "--k 0: k counts samples, so it starts at 1"),
        ({"metrics": "x"}, "--metrics: "),
        (
            {"metrics": "pass^3", "samples": 2},
            "pass^3 needs 3 samples a problem and --samples is 2; raise it or lower --metrics",
        ),
        ({"compile_flags": "'"}, '--compile-flags "\'": no closing quotation; quote it for the shell as a whole'),
        ({"engine_option": "a"}, "--engine-option 'a': give KEY=VALUE"),
        ({"engine_option": "=a"}, "--engine-option '=a': give KEY=VALUE"),
        ({"engine_option": ["a=1", "a=2"]}, "--engine-option a is given twice; give it once"),
        ({"request_field": "a"}, "--request-field 'a': give KEY=JSON"),
        ({"request_field": ["a=1", "a=2"]}, "--request-field a is given twice; give it once"),
        ({"request_field": "n=1"}, "--request-field n: halo-forge sets that field; use --samples"),
        *(
            ({"request_field": value}, "--request-field a: its value is no JSON; write for example 'provider=")
            for value in ("a=True", "a=None", "a=[NaN]", 'a="\\ud800"', {"a": {1}}, {"a": float("nan")})
        ),
        ({"track": "x"}, "--track x: there is no such tracker; write one of "),
        *(({"shard": text}, f"--shard '{text}': give") for text in ("0/1", "2/1", "1/x", "x/1", "1/100001")),
        ({"unsafe": True, "sandbox": "strict"}, "--unsafe and --sandbox strict contradict each other"),
        ({"price_cached": 1}, "--price-cached needs the other prices"),
        ({"price_in": 1e16, "price_out": 1}, "--price-in 1e+16 is not valid"),
        (
            {"agent": True, "greedy": True, "k": 2},  # an agent has one sample without --greedy too
            "pass@2 needs 2 samples a problem and --samples is 1; raise it without --greedy, or lower --k",
        ),
        (
            {"protocol": "evalplus", "k": 5},  # more samples alone would be refused too
            "pass@5 needs 5 samples a problem and --samples is 1; raise it with a --temperature, or lower --k",
        ),
        ({"greedy": True, "samples": 2}, "--greedy gives every problem the same single sample"),
        ({"thinking": True, "reasoning_effort": "none"}, "--thinking on contradicts --reasoning-effort none; leave"),
        ({"thinking": False, "reasoning_effort": "low"}, "--thinking off contradicts --reasoning-effort low; leave"),
        ({"feedback": "full"}, "--feedback is what a model is told before its next try"),
        ({"tries": 2, "prompt_style": "completion"}, "--tries needs a chat, and --prompt-style completion uses"),
        ({"tries": 2, "protocol": "bigcode"}, "--tries needs a chat, and --protocol bigcode uses completion"),
        ({"tries": 2, "protocol": "evalplus"}, "--tries needs a chat, and --protocol evalplus prefills"),
        ({"feedback": "full", "protocol": "evalplus"}, "--feedback needs a chat, and --protocol evalplus prefills"),
        ({"agent": True, "n_few_shot": 2}, "--n-few-shot 2 has no effect without --few-shot; leave it out"),
        ({"protocol": "evalplus", "samples": 2}, "--protocol evalplus is greedy, so all samples"),
        ({"agent": False, "max_steps": 1}, "--max-steps is for an agent, so it can't be combined with --no-agent"),
        ({"agent": True, "tries": 2}, "--tries is for single answers, not for an agent; leave it or --agent out"),
        ({"agent": True, "feedback": "full"}, "--feedback is for single answers, not for an agent"),
        ({"agent": True, "few_shot": "x"}, "--few-shot is for single answers, not for an agent"),
        ({"protocol": "evalplus", "few_shot": "x"}, "--protocol evalplus has its own prompt, without examples"),
        (
            {"agent": True, "max_steps": 1, "tries": 2},
            "--tries is for single answers, not for an agent; leave it or --agent and --max-steps out",
        ),
        ({"max_steps": 1, "tries": 2}, "--tries is for single answers, not for an agent; leave it or --max-steps out"),
        (
            {"agent_program": "x", "system_prompt": "y"},
            "an agent program has its own prompts and tools; leave --system-prompt",
        ),
        ({"model": str, "request_field": "a=1"}, "--request-field cannot be applied to a model that is a function"),
        *(
            ({"model": str, name: value}, f"--{name} cannot be applied to a model that is a function")
            for name, value in {"seed": 1, "engine": "vllm", "concurrency": 2, "sampling": "model"}.items()
        ),
    ],
)
def test_a_mistake_is_explained(settings: dict[str, Any], message: str) -> None:
    assert refusal(spec, **settings).startswith(message)


def test_an_object_with_an_async_call_is_refused_as_a_model() -> None:
    class Client:
        async def __call__(self, messages: object) -> str:
            return ""

    assert refusal(spec, model=Client()).startswith("the model's function is async")


def test_settings_that_only_seem_to_conflict_are_accepted() -> None:
    assert spec(model=str, system_prompt="x", prompt_revision=1).sampling_settings().system_prompt == "x"
    assert spec(protocol="evalplus", samples=2, temperature=0).samples_each == 2
    assert spec(protocol="evalplus", samples=2, sampling="model").samples_each == 2
    assert spec(prompt_style="completion", tries=1, thinking=True, reasoning_effort="low").max_tries == 1
    assert [spec(tries=tries).sampling_settings().tries for tries in (1, 2)] == [None, 2]
    assert spec(agent=True).sampling_settings().max_tokens == 4096


def test_fill_in_the_middle_has_raw_prompts_and_short_answers_for_single_lines() -> None:
    def max_tokens(*problems: Problem, **settings: Any) -> int | None:
        adapted = spec(**settings).for_problems(problems)
        assert adapted.prompt_style is PromptStyle.COMPLETION
        return adapted.max_tokens

    assert (max_tokens(GAP, agent=False), max_tokens(GAP, max_tokens=9)) == (64, 9)
    assert max_tokens(GAP, replace(GAP, solution="1\n2")) == max_tokens(replace(GAP, solution=None)) == 512
    plain = replace(GAP, id="plain", suffix=None)
    assert refusal(max_tokens, GAP, plain).startswith("problem 'plain' has no suffix, and others have one; give it one")
    assert refusal(max_tokens, plain, fim_template="qwen").startswith("--fim-template is for problems with a suffix")
    assert refusal(max_tokens, GAP, agent=True).startswith("--agent is not for fill-in-the-middle")
    assert refusal(max_tokens, GAP, tries=2).startswith("--tries is not for fill-in-the-middle")
    assert refusal(max_tokens, GAP, prompt_style="chat").endswith("raw prompts, and --prompt-style is chat")
    assert refusal(max_tokens, GAP, model=str).endswith("raw prompts, and a model that is a function gets a chat")


def test_problems_that_need_an_agent_get_one_unless_the_user_or_the_model_rules_it_out() -> None:
    problems: Any = [SimpleNamespace(suffix=None, needs_agent=True)]
    choices: list[dict[str, Any]] = [{}, {"agent": False}, {"model": "scripted:m"}]
    assert [spec(**settings).for_problems(problems).agent for settings in choices] == [True, False, None]
    assert refusal(spec(tries=2).for_problems, problems).endswith("not for an agent; leave it out, or add --no-agent")


def test_an_empty_date_of_a_data_frame_is_left_out() -> None:
    frame = pd.DataFrame([{"id": "a", "date": pd.Timestamp("2025-01-02")}, {"id": "b"}])
    assert fields.path_or_rows(frame) == ({"id": "a", "date": "2025-01-02T00:00:00"}, {"id": "b"})


def test_a_data_frame_loses_the_nulls_in_a_column_of_objects() -> None:
    rows = [{"files": {"a": "1"}}, {"files": {"b": "2"}}]
    assert fields.path_or_rows(pa.Table.from_pylist(rows).to_pandas()) == tuple(rows)


@pytest.mark.parametrize("name", ["compile_flags", "stop"])
def test_a_table_is_not_taken_for_the_list_of_its_keys(name: str) -> None:
    assert "{'cpp': '-O2'}: give a " in refusal(spec, **{name: {"cpp": "-O2"}})


def test_a_single_try_suits_an_agent_and_a_gap() -> None:
    assert RunSpec(model="m", prompts="demo", agent=True, tries=1).max_tries == 1
    gap = Problem("p", "x = ", Language.PYTHON, suffix="\n")
    assert RunSpec(model="m", prompts="demo", tries=1).for_problems([gap]).max_tries == 1
