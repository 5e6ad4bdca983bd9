"""How a run opens, loads and describes its engine."""

from __future__ import annotations

import threading
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import EngineUnfit, ModelError
from halo_forge.experiments.stage_spec import StageSpec
from halo_forge.models.base import Capabilities, ModelInfo, Placement, SamplingSettings
from halo_forge.models.prompts import fim
from halo_forge.models.prompts.prompt_style import PromptChoice
from halo_forge.models.registry import ENGINES, EngineRequest, ModelSource
from halo_forge.problems import load_problems
from halo_forge.runs.execute import execute
from halo_forge.runs.from_model import opened_model, opening_notes
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.session.judging import open_judging
from halo_forge.runs.spec import RunSpec
from halo_forge.solvers.prompts import longest_prompt
from halo_forge.store import RunStore
from halo_forge.tasks.base import SetUp
from halo_forge.training.raft.phase_specs import PhaseSpec
from halo_forge.types import JSONObject, PromptStyle
from halo_forge.types.events import Note, Waiting, ignore
from halo_forge.types.plan import EnginePlan
from halo_forge.verifiers import feedback
from halo_forge.version import PROMPT_REVISION, __version__
from support.runs.running import (
    NO_CODE,
    RIGHT,
    Events,
    FakeEngine,
    change_problems,
    other_run,
    passes,
    plan,
    problem,
    read_json,
    read_lines,
    refusal,
    run,
    spec,
    write_answers,
    write_lines,
    write_problems,
)
from support.runs.storing import judge, sample
from support.servers.serving import Act, Body, answer, error, serving

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]


@pytest.fixture
def engine(monkeypatch: pytest.MonkeyPatch) -> FakeEngine:
    return FakeEngine().install(monkeypatch)


def test_the_engine_is_sized_for_all_tries_loaded_once_and_closed(engine: FakeEngine) -> None:
    engine.placement, engine.omitted_settings = Placement("GPU", 4, 4), ("seed",)
    result, events = run(tries=3, max_tokens=100, model_name="mine", output=None)

    (request,) = engine.opened_with
    first_prompt = longest_prompt(load_problems("p.jsonl").problems, request.settings)
    assert (request.longest_prompt, request.longest_answer) == (first_prompt + 2 * (200 + feedback.MAX_BYTES), 100)
    assert (request.source.name, request.chosen, request.dry_run) == ("mine", {"max_tokens": "--max-tokens"}, False)
    assert (engine.loads, engine.closes) == (1, 1)
    assert events.of(Waiting) == [Waiting("loading mine with engine scripted")]
    assert events.notes[:2] == ["engine scripted", "running on GPU, 4 of 4 layers offloaded"]
    assert result.path == "results/mine-p.json"
    assert result.run["model"] == {
        **{name: value for name, value in asdict(engine.info).items() if name not in ("stages", "runs_as")},
        "name": "mine",
        "omitted_settings": ["seed"],
        "devices": [{"device": "GPU", "gpu_layers": 4, "layers": 4}],
    }
    load_time = read_json("results/mine-p.run.json")["model"]["load_time"]
    assert result.timing.load_time == load_time


def test_an_empty_name_leaves_the_model_its_own(engine: FakeEngine) -> None:
    plan(model_name="")
    assert engine.opened_with[0].source.name == "m"


def test_a_resumed_run_lists_every_engine_version_and_device(engine: FakeEngine) -> None:
    engine.info = replace(engine.info, stages=("sft",))
    _, events = run(samples=1)
    assert events.notes == ["engine scripted"]

    engine.info, engine.placement = replace(engine.info, engine_version="2.0"), Placement("GPU", 1, 4)
    result, events = run(samples=2)
    assert events.notes[-1] == "note: the engine's version has changed, and the result lists each: 1.0, then 2.0"
    assert [alarm.partition(";")[0] for alarm in events.alarms] == ["WARNING: running on GPU, 1 of 4 layers offloaded"]
    assert "raise gpu_layers if you set it" in events.alarms[0]
    model = result.run["model"]
    assert (model["engine_version"], model["stages"]) == ("1.0, then 2.0", ["sft"])
    assert [device["device"] for device in model["devices"]] == ["CPU", "GPU"]

    run(samples=2)
    assert engine.loads == 2  # a complete run needs no model

    engine.info = replace(engine.info, engine_version="3.0")
    assert run(samples=3)[1].notes[-1].endswith("the result lists each: 1.0, then 2.0, then 3.0")


def test_a_run_keeps_the_fallback_engine_that_it_started_with(
    engine: FakeEngine, monkeypatch: pytest.MonkeyPatch
) -> None:
    second = FakeEngine(ModelInfo("fake", "fake.bin", "second", "2.0")).install(monkeypatch)
    source = ModelSource("fake", "scripted", why="a test", otherwise="second")
    monkeypatch.setattr("halo_forge.runs.spec.find_model", lambda model, engine: source)
    engine.load_error = EngineUnfit("no such layer")

    result, events = run(samples=1)
    assert events.notes == ["engine scripted", "engine second (2.0): scripted did not start"]
    assert (result.setting("model", "engine"), read_json("r.run.json")["model"]["engine"]) == ("second", "second")
    assert (engine.closes, second.loads, second.closes) == (1, 1, 1)

    engine.load_error = None
    assert run(samples=2)[1].notes[0] == "engine second (2.0): the stored run has it"
    assert (engine.loads, len(engine.opened_with)) == (0, 1)  # opening it may export the model
    assert run(samples=1, fresh=True)[0].setting("model", "engine") == "scripted"

    engine.load_error = EngineUnfit("no such layer")
    assert refusal(run, samples=2, kind=EngineUnfit) == "no such layer"  # its samples are from the first engine

    Path("r.samples.jsonl").unlink()
    write_lines("r.steps.jsonl", [{"problem_id": "a", "problem_hash": "x", "step": {}}])
    assert refusal(run, samples=2, kind=EngineUnfit) == "no such layer"  # and so are the steps of its episodes


def test_an_unfit_engine_is_not_tried_again_for_the_template_of_fill_in_the_middle(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    attempts = []

    def open_unfit(request: EngineRequest) -> FakeEngine:
        attempts.append(request)
        raise EngineUnfit("the export failed")

    monkeypatch.setitem(ENGINES, "scripted", open_unfit)
    second = FakeEngine(ModelInfo("fake", "fake.bin", "second", "2.0")).install(monkeypatch)
    vars(second).update(known_tokens=lambda tokens: fim.tokens_of("qwen"))
    source = ModelSource("fake", "scripted", why="a test", otherwise="second")
    monkeypatch.setattr("halo_forge.runs.spec.find_model", lambda model, engine: source)
    write_problems("a", prompt="echo ", suffix="\n")
    assert run(samples=1)[1].notes[0] == "engine second (2.0): scripted could not"
    assert (len(attempts), second.settings.fim_template) == (1, "qwen")


def test_a_run_keeps_its_revision_of_the_prompts(engine: FakeEngine) -> None:
    run(samples=1, prompt_revision=1, output=None)
    result, events = run(samples=2, output=None)  # the file's name is known only once the engine is open
    assert (result.setting("sampling", "prompt_revision"), engine.settings.prompt_revision) == (1, 1)
    assert f"note: the stored run keeps revision 1 of the prompts; --fresh gives {PROMPT_REVISION}" in events.notes
    assert engine.closes == len(engine.opened_with) == 3
    assert run(samples=1, output=None, fresh=True)[0].setting("sampling", "prompt_revision") == PROMPT_REVISION


def test_a_run_on_many_servers_is_resumed_under_their_models_name(monkeypatch: pytest.MonkeyPatch) -> None:
    FakeEngine(ModelInfo("fake", "a server", "openai", "1.0")).install(monkeypatch)
    servers = ",".join(f"http://127.0.0.1:{port}/v1" for port in range(8000, 8012))
    run(model=servers, samples=1, output=None, prompt_revision=1)
    result, events = run(model=servers, samples=2, output=None)
    assert (result.path, events.plan.generated) == ("results/fake-p.json", 2)


@dataclass
class ServedEngine(FakeEngine):
    weights: JSONObject = field(default_factory=dict)

    def fingerprint(self) -> JSONObject:
        return self.weights


def test_a_server_with_other_weights_can_only_be_judged_again(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = ServedEngine(weights={"digest": "old"})
    engine.install(monkeypatch)
    run(samples=1)
    assert read_json("r.run.json")["model"]["fingerprint"] == {"digest": "old"}

    engine.weights = {"digest": "new"}
    message = other_run("the server has other weights now: Ollama's digest of the model differs")
    assert refusal(plan, samples=1) == refusal(run, samples=1) == message
    assert run(samples=1, rejudge=True)[0].samples.total == 2
    for more in ({"samples": 2}, {"samples": 1, "tries": 2}):
        assert refusal(plan, rejudge=True, **more) == refusal(run, rejudge=True, **more) == message
    assert len(read_lines("r.samples.jsonl")) == 2  # a refused command keeps the verdicts

    engine.weights = {}
    assert run(samples=1)[1].notes[-1] == (
        "note: whether the server still has the same weights was not checked, because the server does not show that; "
        "if the model has changed, add --fresh"
    )


def test_the_result_keeps_the_warning_that_a_server_may_have_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = ServedEngine(weights={"logprobs": [{"x": -0.5}]})
    engine.install(monkeypatch)
    assert not any("may have changed" in warning for warning in run(samples=1)[0].warnings)
    for logprob in (-0.9, -0.5):  # the second time, the server has its first model back
        engine.weights = {"logprobs": [{"x": logprob}]}
        assert any("may have changed" in warning for warning in plan().runs[0].warnings) is (logprob == -0.9)
        assert run(samples=2)[0].warnings[0].startswith("the server's model may have changed")


def test_examples_that_suit_a_set_suit_each_of_its_shards(engine: FakeEngine) -> None:
    write_lines("p.jsonl", [problem("a"), problem("b", language="c")])
    write_problems("x", "s.jsonl", solution="x", language="c")
    assert plan(few_shot="s.jsonl", n_few_shot=1, shard="1/2").runs[0].problems == 1


def test_long_context_problems_that_do_not_fit_are_left_out(
    engine: FakeEngine, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_problems("abc")
    change_problems(monkeypatch, a={"prompt_tokens": 968}, b={"prompt_tokens": 969}, c={"prompt_tokens": 5000})
    engine.capabilities = Capabilities(context=1000, tells_context_later=True)
    (planned,) = plan().runs
    assert (planned.problems, planned.engine, engine.requests) == (1, EnginePlan("scripted", None, 1000), [])
    assert engine.opened_with[0].dry_run

    result, events = run()
    assert (passes(result), result.missing) == ({"a": (2, 0)}, 0)
    assert events.notes[0] == "note: left out, because the context has 1,000 tokens: 2 problems of 969 tokens or more"
    assert [request.prompt.id for request in engine.requests] == ["a test", "a", "a"]

    engine.capabilities = Capabilities(context=999)
    assert refusal(run) == (
        "3 problems of p would be sampled, but none fits the context of 999 tokens; give a longer context"
    )
    assert refusal(run, limit=1).startswith("1 problem of p would be sampled, but none fits")


def test_a_function_gets_no_note_on_sampling_settings() -> None:
    write_problems("a", max_tokens=2)
    _, events = run(model=lambda messages: "")
    assert not any("sampling settings" in note for note in events.notes)


def test_the_warnings_of_the_plan_and_own_sampling_settings_are_announced(engine: FakeEngine) -> None:
    write_lines("p.jsonl", [problem("a", max_tokens=2, solution="echo ok # long"), problem("b")])
    _, events = run()
    assert events.notes[0] == "note: 1 of 2 problems have their own sampling settings"
    assert events.alarms == [f"WARNING: {warning}" for warning in events.plan.warnings]
    assert len(events.alarms) == 1


def test_fill_in_the_middle_uses_the_template_of_the_user_or_of_the_model(engine: FakeEngine) -> None:
    write_problems("a", prompt="echo ", suffix="\n")
    assert refusal(run, kind=ModelError).startswith("the server or engine of fake does not report its tokens")

    vars(engine).update(known_tokens=lambda tokens: fim.tokens_of("qwen"))
    result, events = run(samples=1)
    assert result.setting("sampling", "fim_template") == engine.settings.fim_template == "qwen"
    assert f"template: qwen, which is {fim.TEMPLATES['qwen']}, because the model has its tokens" in events.notes

    _, events = run(samples=1, fim_template="qwen", output="given.json")
    assert f"template: qwen, which is {fim.TEMPLATES['qwen']}, because --fim-template asks for it" in events.notes
    _, events = run(samples=1, fim_template="codestral", output="wrong.json")
    assert events.alarms == [
        "WARNING: fill-in-the-middle with the template codestral, which is [SUFFIX]{suffix}[PREFIX]{prefix}: the "
        "model has no token [SUFFIX], so expect a low score"
    ]


def test_few_shot_examples_reach_the_prompt(engine: FakeEngine) -> None:
    write_problems("xy", "shots.jsonl", solution="echo ok")
    result, _ = run(samples=1, few_shot="shots.jsonl", n_few_shot=1)
    assert (result.setting("sampling", "few_shot", "name"), result.setting("sampling", "few_shot", "count")) == (
        "shots",
        1,
    )
    assert "Say ok, x." in str(engine.requests[0].prompt.messages)


def test_a_function_does_its_own_sampling() -> None:
    result, events = run(
        model=lambda messages: RIGHT if "Say ok, a." in messages[-1]["content"] else NO_CODE, output=None
    )
    assert (result.path, passes(result), events.notes) == ("results/function-p.json", {"a": (2, 2), "b": (2, 0)}, [])
    assert result.setting("sampling", "left_to_server") == ["temperature", "top_p", "max_tokens", "seed"]
    assert (result.setting("model", "engine_version"), result.setting("model", "source")) == (__version__, "function")

    result, _ = run(model=lambda messages: NO_CODE, greedy=True, samples=None, model_name="mine")
    assert (result.setting("sampling", "temperature"), result.setting("model", "source")) == (0, "mine")


def test_the_models_own_sampling_settings_are_asked_for(engine: FakeEngine, monkeypatch: pytest.MonkeyPatch) -> None:
    def with_model_sampling(source: ModelSource, settings: SamplingSettings, chosen: object) -> SamplingSettings:
        assert (source.path, chosen) == (Path("m.jsonl"), {"top_p": "--top-p"})
        return replace(settings, temperature=0.25, from_model=("temperature",))

    monkeypatch.setattr(opened_model, "with_model_sampling", with_model_sampling)
    result, events = run(samples=1, sampling="model", top_p=0.5)
    assert (result.setting("sampling", "temperature"), engine.settings.top_p) == (0.25, 0.5)
    assert "0.25" in events.notes[0]

    run(samples=1, sampling="model", top_p=0.5, output=None)
    stored = read_json("results/fake-p.run.json")
    stored["sampling"]["prompt_revision"] = 1
    write_lines("results/fake-p.run.json", [stored])
    _, events = run(samples=2, sampling="model", top_p=0.5, output=None)  # the engine is opened twice
    assert sum("0.25" in note for note in events.notes) == 1


def test_the_prompts_in_effect_are_announced_and_recorded(engine: FakeEngine, monkeypatch: pytest.MonkeyPatch) -> None:
    choice = PromptChoice(PromptStyle.CHAT, "it has a template", thinking=True, warning="odd")
    monkeypatch.setattr(opened_model, "prompt_choice", lambda opened: choice if opened is engine else None)
    result, events = run(samples=1)
    assert events.notes[1:] == ["prompts: chat, because it has a template; thinking is on by default", "WARNING: odd"]
    assert events.alarms == ["WARNING: odd"]
    for model in (result.run["model"], read_json("r.run.json")["model"]):
        assert (model["prompt_style"], model["thinking"]) == ("chat", True)


def test_a_server_has_to_get_the_prompts_of_the_stored_run(engine: FakeEngine, monkeypatch: pytest.MonkeyPatch) -> None:
    def run_with(style: PromptStyle, thinking: bool | None, **settings: Any) -> None:
        monkeypatch.setattr(opened_model, "prompt_choice", lambda opened: PromptChoice(style, "why", thinking))
        run(samples=1, **settings)

    monkeypatch.setattr(engine, "fingerprint", dict, raising=False)
    run_with(PromptStyle.CHAT, True)
    other_style = other_run('model.prompt_style: "chat" there, "completion" now')
    assert refusal(run_with, PromptStyle.COMPLETION, None) == other_style
    assert refusal(run_with, PromptStyle.CHAT, False) == other_run("model.thinking: true there, false now")
    run_with(PromptStyle.CHAT, None)  # what is unknown is no difference
    run_with(PromptStyle.COMPLETION, False, rejudge=True)  # nothing is generated
    model = read_json("r.json")["run"]["model"]
    assert (model["prompt_style"], model["thinking"]) == ("chat", True)  # as when the samples were generated


@pytest.mark.parametrize(("thinking", "remark"), [(False, "; thinking is off as asked"), (None, "")])
def test_the_note_on_the_prompts_names_thinking_only_if_the_model_has_it(thinking: bool | None, remark: str) -> None:
    choice, settings = PromptChoice(PromptStyle.CHAT, "why", thinking), SamplingSettings(thinking=False)
    notes = opening_notes.prompt_notes(choice, settings, settings)
    assert list(notes) == [Note(f"prompts: chat, because why{remark}")]


def test_thinking_that_the_reasoning_effort_switches_off_is_not_called_the_default() -> None:
    choice, settings = PromptChoice(PromptStyle.CHAT, "why", False), SamplingSettings(reasoning_effort="none")
    (note,) = opening_notes.prompt_notes(choice, settings, settings)
    assert note.text.endswith("; thinking is off with --reasoning-effort none")


def test_the_note_on_the_engine_has_its_device_and_context(engine: FakeEngine) -> None:
    vars(engine).update(device="GPU", capabilities=Capabilities(context=4096))
    assert opening_notes.engine_note(engine, "why") == Note(
        "engine scripted (1.0): why; device: GPU; context: 4,096 tokens"
    )


def test_a_template_without_the_suffix_is_alarming() -> None:
    warning = "WARNING: the template '{prefix}' has no {suffix}, so the model never sees it"
    assert opening_notes.fim_note("{prefix}", (), is_given=True) == Note(warning, alarming=True)
    assert not opening_notes.fim_note("{prefix}{suffix}", (), is_given=True).alarming


def test_the_check_without_an_engine_allows_what_the_open_engine_would() -> None:
    def check(**settings: Any) -> JSONObject:
        run_spec = spec(**settings)
        chosen, cancel = choose_problems(run_spec), threading.Event()
        with open_judging(chosen.problems, run_spec, ignore, cancel, dry_run=True) as judging:
            request = ModelRequest.of(run_spec, chosen, ignore)
            request.check(judging)
            return request.assumed_settings(request.stored_run(), judging).sampling.to_json()

    def store(settings: JSONObject) -> None:
        with RunStore.open(Path("r.json"), read_json("r.run.json") | settings, fresh=True) as opened:
            judge(opened, sample(0))

    run()
    store({"sampling": check() | {"fim_template": "qwen"}})
    assert check()["fim_template"] == "qwen"  # only the open model shows its template
    for own in ({"temperature": 0.25, "from_model": ["temperature"]}, {"top_p": None, "left_to_server": ["top_p"]}):
        store({"sampling": check(seed=1, fresh=True) | own})
        assert check(sampling="model", seed=1)["seed"] == 1  # and its own sampling settings
        assert refusal(check, sampling="model") == other_run("sampling.seed: 1 there, 0 now")
    assert refusal(check, sampling="model", seed=1, top_p=0.5) == other_run("sampling.top_p: null there, 0.5 now")

    store({"sampling": check(max_steps=2, fresh=True)})
    assert check(max_steps=3)["agent"]["max_steps"] == 3
    assert refusal(check, max_steps=1) == other_run("sampling.agent.max_steps: 2 there, 1 now")
    assert "its prompts name the step limit" in refusal(check, max_steps=3, system_prompt="You have 3 steps.")


def test_a_problem_whose_set_up_fails_is_not_asked_but_keeps_its_verdicts(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as broken:
        broken.setattr("halo_forge.tasks.registry.Tasks.set_up", lambda *_, **__: SetUp({"b": "no clone"}))
        result, events = run()
    assert (events.plan.samples, events.counts()[-1]) == (2, (2, 2, 2))
    assert (passes(result), result.unscored, result.missing) == ({"a": (2, 2)}, 2, 0)
    assert "note: the set-up of 'b' failed: no clone" in events.notes

    assert passes(run()[0]) == {"a": (2, 2), "b": (2, 1)}
    monkeypatch.setattr("halo_forge.tasks.registry.Tasks.set_up", lambda *_, **__: SetUp({"b": "no clone"}))
    assert passes(run()[0]) == {"a": (2, 2), "b": (2, 1)}
    assert run(samples=3)[1].plan.completion_tokens == 2 * 36_864  # it is asked again, so the plan counts it

    write_lines("r.samples.jsonl", [line | {"refusal": "No."} for line in read_lines("r.samples.jsonl")])
    assert run(retry_refused=True)[1].counts()[-1] == (2, 2, 2)  # no sample of b is kept
    assert run(fresh=True)[1].counts()[-1] == (2, 2, 2)


@pytest.mark.parametrize(("kind", "kept"), [(RunSpec, [("a", 1), ("b", 0), ("b", 1)]), (StageSpec, [])])
@pytest.mark.parametrize("suffix", [None, "\n"])
def test_only_a_decision_reopens_refused_samples_that_are_not_requested(
    kind: type[RunSpec], kept: list[Any], suffix: str | None
) -> None:
    write_problems("ab", suffix=suffix)
    run()
    write_lines("r.samples.jsonl", [line | {"refusal": "No."} for line in read_lines("r.samples.jsonl")])
    execute(kind(**spec(retry_refused=True, limit=1, samples=1).given()), Events(), threading.Event())
    refused = [(line["problem_id"], line["index"]) for line in read_lines("r.samples.jsonl") if "refusal" in line]
    assert sorted(refused) == kept


def test_the_results_of_each_sample_lack_the_verdicts_that_no_longer_count(monkeypatch: pytest.MonkeyPatch) -> None:
    run(samples=1)
    change_problems(monkeypatch, a={"fault": "no package"})
    run(samples=1, results_jsonl=True)
    assert [line["task_id"] for line in read_lines("r_results.jsonl")] == ["b"]


@pytest.mark.parametrize(("first", "then", "kept", "default"), [(1, None, 64, 512), (None, 1, 512, 64)])
def test_fill_in_the_middle_keeps_its_token_limit_with_other_problems(
    first: int | None, then: int | None, kept: int, default: int
) -> None:
    solutions = {"a": "ok", "b": "ok\ntrue"}
    write_lines("p.jsonl", (problem(name, prompt="echo ", suffix="\n", solution=solutions[name]) for name in "ab"))
    run(samples=1, limit=first)
    assert plan(limit=then).runs[0].completion_tokens == (3 if then is None else 1) * kept

    result, events = run(samples=1, limit=then)
    assert result.setting("sampling", "max_tokens") == kept
    assert f"note: the stored run keeps --max-tokens {kept}; --fresh gives {default}" in events.notes
    assert refusal(run, limit=then, max_tokens=8) == other_run(f"sampling.max_tokens: {kept} there, 8 now")


def test_a_run_with_the_prompts_of_a_newer_version_is_not_resumed() -> None:
    run(samples=1)
    stored = read_json("r.run.json")
    stored["sampling"]["prompt_revision"] = 99
    write_lines("r.run.json", [stored])
    assert refusal(run) == other_run(f"sampling.prompt_revision: 99 there, {PROMPT_REVISION} now")


def test_the_early_warning_on_thinking_names_the_problems_own_limit() -> None:
    write_problems("a", max_tokens=9000)
    write_lines("m.jsonl", [{"problem_id": "a", "text": "<think>Hmm", "finish_reason": "length"}])
    (warning,) = run(samples=4)[1].alarms
    assert "(at most 9000)" in warning
    assert warning.endswith("add --think-budget 32768")


def test_the_early_warning_advises_no_budget_for_completion_prompts() -> None:
    write_problems("a")
    write_lines("m.jsonl", [{"problem_id": "a", "text": "<think>Hmm", "finish_reason": "length"}])
    (warning,) = run(samples=4, prompt_style="completion")[1].alarms
    assert warning.endswith("add --max-tokens 32768 (if a problem has its own max_tokens, raise that)")


def test_a_run_is_deterministic_only_if_all_its_samples_are(engine: FakeEngine) -> None:
    def is_deterministic(engine_is: bool, samples: int) -> bool:
        engine.info = replace(engine.info, deterministic=engine_is)
        return bool(run(samples=samples)[0].setting("model", "deterministic"))

    assert is_deterministic(True, samples=1)
    assert is_deterministic(False, samples=1)  # nothing is generated
    assert not is_deterministic(False, samples=2)
    assert not is_deterministic(True, samples=3)


def test_a_local_model_adds_no_samples_with_other_prompts(engine: FakeEngine) -> None:
    vars(engine).update(prompt_choice=PromptChoice(PromptStyle.CHAT, "--tries needs them"))
    run(samples=1, tries=2)
    vars(engine).update(prompt_choice=PromptChoice(PromptStyle.COMPLETION, "it is a base model"))
    assert refusal(plan) == refusal(run) == other_run('model.prompt_style: "chat" there, "completion" now')
    assert run(samples=1)[0].setting("model", "prompt_style") == "chat"  # nothing is generated


def test_a_result_names_the_engine_of_its_samples(engine: FakeEngine) -> None:
    for name in ("llamacpp", "llama-server"):
        engine.info = replace(engine.info, engine=name)
        assert run(samples=1)[0].setting("model", "engine") == "llamacpp"


def test_a_later_round_is_not_drawn_from_other_weights(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = ServedEngine(weights={"digest": "old"})
    engine.install(monkeypatch)
    run(samples=1)
    engine.weights, rounds = {"digest": "new"}, [{"a": 1, "b": 1}, {"a": 2, "b": 1}]
    message = refusal(execute, spec(samples=1, rejudge=True), ignore, threading.Event(), lambda *_: rounds)
    assert "the server has other weights now" in message
    assert len(read_lines("r.samples.jsonl")) == 2


def test_a_server_that_refuses_chat_prompts_is_known_to_get_completion_prompts() -> None:
    def act(number: int, body: Body) -> Act:
        if "messages" in body:
            return error(400, "the model has no chat template")
        return Act(answer(body, "length", text="<think>Hmm"))

    with serving(act) as server:
        (first, events), (again, _) = run(model=server.url), run(model=server.url)
    assert "add --max-tokens " in events.alarms[0]
    assert first.setting("model", "prompt_style") == again.setting("model", "prompt_style") == "completion"


@pytest.mark.parametrize(("first", "then"), [("chat", "completion"), ("completion", "chat")])
def test_a_server_that_has_gained_or_lost_its_chat_template_adds_no_samples(first: str, then: str) -> None:
    def act(number: int, body: Body) -> Act:
        is_refused = "messages" in body and style == "completion"
        return error(400, "the model has no chat template") if is_refused else Act(answer(body))

    with serving(act) as server:
        style = first
        run(model=server.url, samples=1)
        style = then
        assert refusal(run, model=server.url) == other_run(f"the server takes {then} prompts now")
        assert len(read_lines("r.samples.jsonl")) == 2
        style = first
        assert run(model=server.url)[0].setting("model", "prompt_style") == first


def test_an_adapter_that_would_not_be_applied_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine(ModelInfo("fake", "fake.bin", "transformers", "1.0")).install(monkeypatch)
    monkeypatch.setattr(opened_model, "refuse_too_large", lambda *_: None)
    monkeypatch.setattr("halo_forge.models.registry.missing_packages_for", lambda _: [])
    for file in ("model/config.json", "model/model.safetensors", "model/lora/adapter_config.json"):
        write_lines(file, [{}])

    message = refusal(run, model="./model", engine="transformers")
    assert "model/lora is not applied; " in message
    assert not engine.requests


def test_a_missing_package_is_a_failure_only_in_a_training() -> None:
    write_problems("a", language="python")
    write_answers(a=["import scipy"])
    measured, _ = run(samples=1)
    trained = execute(PhaseSpec(**spec(samples=1, output="phase.json").given()), ignore, threading.Event())
    assert (measured.unscored, trained.unscored, trained.samples.total) == (1, 0, 1)
