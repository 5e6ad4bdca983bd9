"""Changes each setting in turn: the record, resuming, `compare`, the server and the cluster all have to notice."""

from __future__ import annotations

import json
import pickle
import shutil
import threading
from dataclasses import fields
from pathlib import Path
from typing import Any

import pytest

from halo_forge.comparison.checks import obstacles, setting_differences
from halo_forge.errors import UserError, option_of
from halo_forge.judge.cluster.node import Installation, NodeJob
from halo_forge.judge.cluster.servers import ServerCluster
from halo_forge.judge.interface import Judge
from halo_forge.models.base import SamplingSettings
from halo_forge.models.controls import CONTROLS
from halo_forge.results.revisions import how_to_judge_again, judging_options
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.resuming.reuse import run_differences
from halo_forge.runs.spec import JudgingSettings, RunSpec
from halo_forge.store.record import RunRecord
from halo_forge.training.spec import RaftSpec
from halo_forge.verifiers.config import VERDICT_SETTINGS, JudgeConfig
from halo_forge.version import __version__
from support.results.comparing import RUN, result

# A switch or a control of sampling needs no entry here. Any other new setting does.
OTHER_VALUES: dict[str, Any] = {
    "verifier": "custom",
    "compile_flags": ("-O0",),
    "time_limit": 2.5,
    "memory_limit": 300,
    "temperature": 0.3,
    "top_p": 0.5,
    "max_tokens": 77,
    "seed": 5,
    "system_prompt": "Be brief.",
    "prompt_style": "completion",
    "prompt_revision": 1,
    "stop": ("END",),
    "think_budget": 100,
    **{name: next(bound for bound in control.bounds if bound != control.off) for name, control in CONTROLS.items()},
    "reasoning_effort": "low",
    "fim_template": "starcoder",
}
WHERE_PROGRAMS_RUN = {"workers", "cluster", "sandbox", "unsafe", "python"}  # tests/e2e has the tier and the packages
OF_JUDGING = [name for name in JudgingSettings.model_fields if name not in WHERE_PROGRAMS_RUN]
WITH_OWN_RECORD = {"protocol", "few_shot", "tries"}
OF_SAMPLING = [
    one.name for one in fields(SamplingSettings) if one.name in RunSpec.model_fields.keys() - WITH_OWN_RECORD
]
PROBLEM = {"id": "p", "prompt": "Pass.", "language": "bash", "command": "true"}


def changed(name: str) -> dict[str, Any]:
    return {name: OTHER_VALUES.get(name, not RunSpec.model_fields[name].default)}


def run(folder: Path, output: str, **settings: Any) -> Result:
    model = f"scripted:{folder / 'answers.jsonl'}"
    spec = RunSpec(prompts=[PROBLEM], model=model, samples=1, output=folder / output, **settings)
    return execute(spec, lambda event: None, threading.Event())


@pytest.fixture(scope="module")
def baseline(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Result]:
    folder = tmp_path_factory.mktemp("baseline")
    (folder / "answers.jsonl").write_text(json.dumps({"problem_id": "p", "text": "echo"}))
    return folder, run(folder, "base.json")


@pytest.mark.parametrize("name", OF_JUDGING)
def test_a_setting_of_the_judge_is_recorded_resumed_and_compared(
    name: str, baseline: tuple[Path, Result], tmp_path: Path
) -> None:
    folder, before = baseline
    shutil.copytree(folder, tmp_path, dirs_exist_ok=True)
    after = run(tmp_path, "base.json", **changed(name))
    assert (tmp_path / "base.samples.jsonl.old-1").exists()
    assert run(tmp_path, "base.json", **changed(name)).run == after.run
    assert len(obstacles([before, after])) == 1
    assert option_of(name) in how_to_judge_again(after, [after])
    is_always_named = name in ("time_limit", "memory_limit")  # their defaults depend on the set
    assert (option_of(name) in how_to_judge_again(before, [before])) is is_always_named
    assert list(judging_options(after)) != list(judging_options(before))
    assert not obstacles([before, run(tmp_path, "base.json")])


@pytest.mark.parametrize("name", OF_JUDGING)
def test_a_setting_of_the_judge_reaches_other_processes_and_a_training(name: str) -> None:
    config = JudgingSettings(**changed(name)).judge_config()
    assert len(config.changed()) == 1
    assert pickle.loads(pickle.dumps(Judge.from_config(config)))._config == config
    assert RaftSpec(model="m", prompts="demo", **changed(name)).phase_settings().judge_config() == config


@pytest.mark.parametrize("name", VERDICT_SETTINGS)
def test_servers_are_refused_a_setting_that_requests_do_not_carry(name: str) -> None:
    job = NodeJob(JudgeConfig(**changed(name)), frozenset(), reserves_cpus=True, installation=Installation("1", {}))
    with pytest.raises(UserError, match=f"{option_of(name)} is not for servers"):
        ServerCluster([], job, {})
    assert Judge(**changed(name))._config == job.config


def test_the_judge_takes_no_keyword_that_removes_its_sandbox() -> None:
    with pytest.raises(TypeError, match="unsafe"):
        Judge(unsafe=True)


@pytest.mark.parametrize("name", OF_SAMPLING)
def test_a_setting_of_sampling_is_recorded_resumed_and_compared(name: str) -> None:
    specs = [RunSpec(prompts="demo", model="m", **{"max_tokens": 99} | settings) for settings in ({}, changed(name))]
    records = [json.loads(json.dumps(spec.sampling_settings().identity())) for spec in specs]
    runs = [RUN | {"halo_forge": __version__, "sampling": record} for record in records]
    assert len(run_differences(*map(RunRecord.of, runs))) == 1

    results = [result(str(number), [(1, 1)], one) for number, one in enumerate(runs)]
    assert bool(setting_differences(results)) == (name != "seed")  # another seed is what a comparison expects


def test_a_new_setting_of_sampling_is_a_control_or_has_its_own_test_of_the_engines() -> None:
    """A plain field would be recorded and never applied. tests/contract shows that each of these arrives."""
    of_tokens = {"temperature", "top_p", "seed", "max_tokens", "think_budget", "stop", "stop_after_code"}
    of_prompts = {"system_prompt", "prompt_style", "prompt_revision", "thinking", "reasoning_effort", "fim_template"}
    assert set(OF_SAMPLING) == {*CONTROLS, *of_tokens, *of_prompts}, "declare it in models/controls.py"
