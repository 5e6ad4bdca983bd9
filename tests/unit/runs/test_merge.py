"""``benchmark merge`` joins the results of shards into that of a single run."""

from __future__ import annotations

import shutil
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import Cancelled
from halo_forge.models.base import Capabilities
from halo_forge.problems import load_problems
from halo_forge.problems.checks.fingerprints import Fingerprint
from halo_forge.results.schema import Result
from halo_forge.runs.execute import execute
from halo_forge.runs.from_model.model_work import ModelWork
from halo_forge.runs.merge import merge
from halo_forge.runs.session import inputs
from halo_forge.tasks.base import SetUp
from halo_forge.tasks.registry import Tasks
from halo_forge.types import Caveat, Problem
from halo_forge.types.events import Event, Finished, Progress
from support.runs.running import (
    NO_CODE,
    RIGHT,
    Events,
    FakeEngine,
    change_problems,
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

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]
PARTS = ("parts/1.json", "parts/2.json")


def run_shards(**settings: Any) -> list[Result]:
    return [run(shard=f"{number}/2", output=path, **settings)[0] for number, path in enumerate(PARTS, 1)]


def merged(*paths: str, events: Events | None = None, **options: Any) -> Result:
    listener = Events() if events is None else events
    return merge(paths or PARTS, listener, **{"prompts": None, "output": None, "html": None} | options)


def edit(file: str, *keys: str, to: object) -> None:
    content = inner = read_json(file)
    for key in keys[:-1]:
        inner = inner[key]
    inner[keys[-1]] = to
    write_lines(file, [content])


def test_a_shell_pattern_that_matches_an_earlier_merge_can_be_merged_again() -> None:
    run_shards()
    first, events = merged("parts", output="parts/all.json"), Events()
    again = merged(*map(str, Path("parts").glob("*.json")), output="parts/all.json", events=events)
    assert passes(again) == passes(first)
    assert events.notes == ["note: parts/all.json is not a shard of a run; skipped"]


@pytest.mark.quick
def test_the_merged_result_is_that_of_a_single_run() -> None:
    settings = {"tries": 2, "k": "1,2", "metrics": "pass^2", "price_in": 1, "price_out": 2, "shuffle": 1}
    whole, _ = run(output="parts/whole.json", **settings)
    parts = run_shards(hardware_metrics=True, **settings)
    events = Events()
    result = merged("parts", events=events, html="pages/")

    differing = {"timing": True, "hardware": True, "tokens": {"per_second"}, "run": {"date"}}
    assert result.run["date"] == max(part.run["date"] for part in parts)
    assert result.model_dump(exclude=differing) == whole.model_dump(exclude=differing)  # type: ignore[arg-type]
    assert result.timing.generation_time == pytest.approx(sum(part.timing.generation_time or 0 for part in parts))
    assert (result.path, events.of(Finished)) == ("results/m-p-merged.json", [Finished(result)])
    assert events.notes == ["note: parts/whole.json is not a shard of a run; skipped", "report   pages/m-p-merged.html"]
    assert read_json("results/m-p-merged.run.json") == read_json("parts/whole.run.json")
    assert [line["session"] for line in read_lines("results/m-p-merged.hardware.jsonl")] == [0, 1]
    assert result.hardware is not None
    assert passes(merged(*PARTS[::-1])) == passes(whole)  # a second merge replaces the first

    (later,) = Path("parts").glob("[12].tries/*.samples.jsonl")
    later.write_bytes(later.read_bytes()[:30])
    message = f"counts 1 verdict in {later}, which has 0; copy all files of the run"
    assert message in refusal(merged)
    shutil.rmtree(later.parent)
    assert message in refusal(merged)


def test_shards_of_a_file_of_samples_are_merged_with_the_problems_in_another_place() -> None:
    write_lines("s.jsonl", [{"task_id": name, "solution": text} for name, text in (("a", RIGHT), ("b", ""), ("b", ""))])
    whole, _ = run(samples_file="s.jsonl")
    run_shards(samples_file="s.jsonl")
    Path("moved").mkdir()
    Path("p.jsonl").rename("moved/p.jsonl")
    assert refusal(merged).startswith("the problems of these results cannot be read (")
    result = merged(prompts="moved/p.jsonl")
    assert (result.path, passes(result)) == ("results/s-p-merged.json", passes(whole))
    assert result.run == whole.run | {"prompts": "moved/p.jsonl", "date": result.run["date"]}
    assert read_json("results/s-p-merged.run.json") == read_json("r.run.json")

    write_problems("ab", prompt="Other.")
    advice = "name the set that was judged with --prompts"
    what = "the problems of p.jsonl have changed, or this version reads them differently"
    assert refusal(merged) == f"{what}; {advice}, or run the command of each shard again"


def test_the_machines_of_all_shards_are_recorded(monkeypatch: pytest.MonkeyPatch) -> None:
    FakeEngine().install(monkeypatch)
    first, _ = run_shards()
    tier, cpu, gpu = first.setting("sandbox", "tier"), first.setting("model", "devices")[0], {"device": "GPU"}
    other_tier = "confined" if tier == "strict" else "strict"
    for file, keys in ((PARTS[1], ("run",)), ("parts/2.run.json", ())):
        edit(file, *keys, "sandbox", "tier", to=other_tier)
        edit(file, *keys, "tools", "gcc", to="12")
        edit(file, *keys, "model", "engine_version", to="2.0")
        edit(file, *keys, "model", "devices", to=[cpu, gpu])
        edit(file, *keys, "model", "omitted_settings", to=["seed"])
    for number in (1, 2):
        edit(f"parts/{number}.run.json", "model", "load_time", to=number)
    edit(PARTS[0], "run", "cluster", to={"kind": "ray", "machines": {"y": 1}, "commands": {"y": 5}})
    edit(PARTS[1], "run", "cluster", to={"kind": "other", "machines": {"y": 2, "x": 4}})

    events = Events()
    result = merged(events=events, output="all.json")
    assert events.notes == ["note: the engine's version differs between the parts; the result names that of the first"]
    assert (result.setting("model", "devices"), result.timing.load_time) == ([cpu, gpu], 3)
    assert result.run["cluster"] == {"kind": "ray", "machines": {"x": 4, "y": 3}, "commands": {"y": 5}}
    for settings in (result.run, read_json("all.run.json")):
        assert (settings["sandbox"]["also"], sorted(settings["tools"])) == ([other_tier], ["bash", "gcc"])
        assert (settings["model"]["devices"], settings["model"]["omitted_settings"]) == ([cpu, gpu], ["seed"])
    assert "setting_refused" in [caveat.kind for caveat in result.caveats]
    assert read_json("all.run.json")["model"]["load_time"] == 3


def test_a_remote_server_of_any_session_or_shard_is_recorded(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine().install(monkeypatch)

    def is_remote_after(host: str, shard: int) -> object:
        engine.info = replace(engine.info, source=f"http://{host}:8000/v1#m")
        return run(shard=f"{shard}/2", output=PARTS[shard - 1])[0].setting("model", "remote")

    assert is_remote_after("localhost", 1) is None
    assert is_remote_after("models.example", 2) is True
    assert is_remote_after("localhost", 2) is True
    assert merged().setting("model", "remote") is True


def test_what_only_the_machines_of_the_shards_knew_is_merged_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """The model has learned a and b, c does not fit its context, and d cannot be judged where its shard runs."""
    write_problems("abcd")
    learned = [Fingerprint.of(problem) for problem in load_problems("p.jsonl", 2).problems]
    monkeypatch.setattr("halo_forge.runs.from_model.opened_model.learned_by", lambda source: learned)
    unused = Caveat("adapter_unused", "the adapter changes nothing")
    caveats_of = ModelWork.caveats
    monkeypatch.setattr(ModelWork, "caveats", lambda *arguments: [*caveats_of(*arguments), unused])
    FakeEngine(capabilities=Capabilities(context=1000)).install(monkeypatch)
    change_problems(monkeypatch, c={"prompt_tokens": 5000}, d={"fault": "no package"})
    assert [passes(part).keys() for part in run_shards()] == [{"a"}, {"b"}]

    result = merged()
    assert (list(passes(result)), result.unscored, result.missing) == (["a", "b"], 2, 0)
    caveats = {caveat.kind: caveat.what for caveat in result.caveats}
    assert caveats["learned"] == "the model was trained on 2 of 3 problems, such as 'a'"
    assert "incomplete" not in caveats
    assert [caveat.what for caveat in result.caveats if caveat.kind == unused.kind] == [unused.what]


def test_a_shard_in_which_no_problem_fits_the_context_is_merged(monkeypatch: pytest.MonkeyPatch) -> None:
    engine = FakeEngine(capabilities=Capabilities(context=1000)).install(monkeypatch)
    change_problems(monkeypatch, a={"prompt_tokens": 5000}, b={"prompt_tokens": 500})
    monkeypatch.setattr("halo_forge.runs.merge.load_problems", inputs.load_problems)
    assert plan(shard="1/2").runs[0].samples == 0
    assert [passes(part) for part in run_shards()] == [{}, {"b": (2, 0)}]
    result = merged()
    assert (passes(result), result.unscored, result.missing) == ({"b": (2, 0)}, 0, 0)
    assert result.run["problems"] == run()[0].run["problems"]

    engine.capabilities = Capabilities(context=100)
    assert refusal(run_shards).startswith("2 problems of p would be sampled, but none fits the context of 100")


@pytest.mark.parametrize(("contexts", "is_noted"), [((600, 600), False), ((600, 1100), True), ((9000, 9000), False)])
def test_a_shard_with_a_shorter_context_gets_a_note(
    contexts: tuple[int, int], is_noted: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    write_problems("abcd")
    lengths = {"a": 500, "b": 500, "c": 1000, "d": 1000 if is_noted else 2000}
    change_problems(monkeypatch, **{name: {"prompt_tokens": tokens} for name, tokens in lengths.items()})
    monkeypatch.setattr("halo_forge.runs.merge.load_problems", vars(inputs)["load_problems"])
    for number, context in enumerate(contexts, 1):
        FakeEngine(capabilities=Capabilities(context=context)).install(monkeypatch)
        run(shard=f"{number}/2", output=PARTS[number - 1])

    events = Events()
    merged(events=events)
    advice = "if its context was shorter, run it again with that of the others"
    note = f"note: other parts have prompts of 1,000 tokens, but parts/1.json has none; {advice}"
    assert events.notes == ([note] if is_noted else [])


def test_shards_whose_servers_got_different_prompts_are_refused() -> None:
    run_shards(samples=1)
    edit("parts/1.run.json", "model", "prompt_style", to="chat")
    edit("parts/2.run.json", "model", "prompt_style", to="completion")
    assert refusal(merged).endswith('model.prompt_style: "chat" there, "completion" now')


def test_the_merged_result_has_no_times_if_one_shard_has_none() -> None:
    run(shard="1/2", output=PARTS[0], samples=3)
    assert [part.timing.generation_time is None for part in run_shards()] == [True, False]
    for result in (merged(output="r.json"), run(samples=3)[0]):  # also after it is extended
        assert (result.timing.generation_time, result.tokens.per_second) == (None, None)


def test_the_energy_of_a_stopped_extension_does_not_count_for_the_earlier_samples() -> None:
    run_shards(samples=1, hardware_metrics=True)
    cancel = threading.Event()

    def stop_at_the_start(event: Event) -> None:
        if isinstance(event, Progress):
            cancel.set()

    for number, path in enumerate(PARTS, 1):
        with pytest.raises(Cancelled):
            execute(spec(shard=f"{number}/2", output=path, hardware_metrics=True), stop_at_the_start, cancel)
        cancel.clear()
    result = merged()
    assert (result.samples.total, result.hardware) == (2, None)


def test_results_that_do_not_form_one_run_are_refused() -> None:
    write_answers(a=[NO_CODE], b=[NO_CODE])
    run_shards()
    run(seed=1)
    one, two = PARTS
    assert refusal(merged, "r.json") == (
        "r.json is not a shard of a run; merge joins results that were made with --shard I/N"
    )
    assert refusal(merged, "parts/1.samples.jsonl", two) == (
        "parts/1.samples.jsonl has only the samples of a run; name its result, parts/1.json"
    )
    write_lines("others/r.json", [read_json("r.json")])
    assert refusal(merged, "others") == "there is no result of a run with --shard I/N"
    assert refusal(merged, one) == "of 2 parts, these are missing: 2; name the results of all"
    assert refusal(merged, output=one).startswith("--output would replace parts/1.")
    assert refusal(merged, output="r.json") == (
        "r.run.json belongs to a run with other settings (sampling.seed: 1 there, 0 now); choose another --output"
    )
    assert refusal(merged, output="p.jsonl").startswith("--output would replace p.jsonl")
    assert refusal(merged, output="x.json", html="x.json").startswith("--html and --output would both write")

    def refusal_after(file: str, *keys: str, to: object, paths: tuple[str, ...] = PARTS) -> str:
        before = Path(file).read_bytes()
        edit(file, *keys, to=to)
        message = refusal(merged, *paths)
        Path(file).write_bytes(before)
        return message

    assert refusal_after(two, "run", "shard", "count", to=3) == f"{two} is one of 3 parts, and {one} one of 2"
    assert (
        refusal_after(two, "run", "shard", "number", to=1) == f"{one} and {two} are both part 1 of 2; name one of them"
    )
    assert refusal_after(one, "run", "shard", "count", to=12, paths=(one,)) == (
        "of 12 parts, these are missing: 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, …; name the results of all"
    )
    assert refusal_after(two, "run", "shard", "hash", to="x") == (
        f"{two} and {one} are parts of different problems, or of different choices of them"
    )
    assert refusal_after(two, "missing", to=1) == (
        f"{two} is not complete: it lacks 1 sample; run the command of that shard again, and merge again"
    )
    mismatch = f"{two} does not belong to {one}: "
    assert refusal_after("parts/2.run.json", "sampling", "seed", to=1) == f"{mismatch}sampling.seed: 0 there, 1 now"
    assert refusal_after(two, "run", "sampling", "seed", to=1) == f"{mismatch}sampling.seed: 0 there, 1 now"
    assert refusal_after(two, "verdict_digests", to=["0"]).startswith(
        f"{two} counts 2 verdicts in parts/2.samples.jsonl, which has other verdicts; copy all files"
    )
    assert refusal_after(two, "run", "samples", to=3) == f"{mismatch}samples: 2 there, 3 now"
    assert refusal_after(two, "run", "k", to=[1]) == f"{mismatch}k: [1, 5, 10] there, [1] now"
    assert (
        refusal_after(two, "run", "samples_file", to={"sha256": "x"}) == f'{mismatch}samples_file: null there, "x" now'
    )
    edit("parts/1.run.json", "model", "fingerprint", to={"digest": "x"})
    assert refusal_after("parts/2.run.json", "model", "fingerprint", to={"digest": "y"}) == (
        f"{mismatch}its server had other weights: Ollama's digest of the model differs"
    )
    write_lines("parts/2.samples.jsonl", read_lines("parts/2.samples.jsonl")[:1])
    assert refusal(merged).startswith(f"{two} counts 2 verdicts in parts/2.samples.jsonl, which has 1; copy all files")
    Path("parts/2.problems.jsonl").unlink()
    assert refusal(merged) == f"{two} lacks 2.problems.jsonl; copy all files of the run"


def test_a_result_that_its_files_have_left_behind_is_refused() -> None:
    samples = [{"task_id": name, "solution": RIGHT} for name in "ab"]
    write_lines("s.jsonl", samples)
    run_shards(samples_file="s.jsonl")
    first, earlier = Path(PARTS[0]), Path(PARTS[0]).read_bytes()
    message = "parts/1.json has other problems or samples than its companion files; copy all files of the run, or run"

    write_lines("s.jsonl", samples * 2)
    run(samples_file="s.jsonl", shard="1/2", output=PARTS[0])
    first.write_bytes(earlier)  # as if that run had been stopped
    assert refusal(merged).startswith(message)

    write_lines("s.jsonl", samples)
    write_problems("ab", cases=[{"expected_output": "no"}])
    run(samples_file="s.jsonl", shard="1/2", output=PARTS[0], fresh=True)
    first.write_bytes(earlier)
    assert refusal(merged).startswith(message)

    shutil.copy("parts/2.run.json", "parts/1.run.json")
    assert refusal(merged).startswith(message)
    write_lines("parts/1.run.json", [{}])
    assert refusal(merged).startswith(message)


def test_a_problems_file_that_has_lost_an_unjudged_problem_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    write_problems("abc")
    change_problems(monkeypatch, c={"fault": "no package"})
    run_shards(samples=1)
    write_lines("parts/1.problems.jsonl", read_lines("parts/1.problems.jsonl")[:1])
    assert refusal(merged).startswith("parts/1.json has other problems or samples than its companion files; copy")


def test_a_shard_for_which_the_file_has_no_sample_is_merged_too() -> None:
    write_lines("s.jsonl", [{"task_id": "b", "solution": RIGHT}])
    assert plan(samples_file="s.jsonl", shard="1/2").runs[0].samples == 0
    run_shards(samples_file="s.jsonl")
    write_lines("s.jsonl", [{"task_id": "b", "solution": RIGHT}] * 2)
    parts = run_shards(samples_file="s.jsonl", results_jsonl=True, html="pages/")
    assert [passes(part) for part in parts] == [{}, {"b": (2, 2)}]

    whole, _ = run(samples_file="s.jsonl")
    result = merged()
    assert (passes(result), result.run, result.missing) == (passes(whole), whole.run | {"date": result.run["date"]}, 0)
    assert result.timing.verification_time is not None


@pytest.mark.parametrize("pattern", ["2.samples.jsonl", "2.tries/*.samples.jsonl"])
def test_a_damaged_line_among_the_samples_leaves_an_earlier_merge_in_place(pattern: str) -> None:
    run_shards(tries=2)
    before = merged(output="all.json")
    (file,) = Path("parts").glob(pattern)
    file.write_text(file.read_text() + "{broken\n")
    message = refusal(merged, output="all.json")
    assert message.startswith(f"{file}:")
    assert message.endswith("run the command of that shard again, and merge again")
    assert Path("all.json").exists()

    run_shards(tries=2)
    assert merged(output="all.json").problems == before.problems


@pytest.mark.parametrize("line", ["{broken", "{}"])
def test_a_damaged_line_is_skipped_in_the_hardware_file_and_refused_in_the_problems_file(line: str) -> None:
    run_shards(hardware_metrics=True)
    Path("parts/1.hardware.jsonl").write_text(f"{line}\n")
    assert passes(merged(output="all.json")) == {"a": (2, 2), "b": (2, 1)}
    assert len(read_lines("all.hardware.jsonl")) == 1

    Path("parts/1.problems.jsonl").write_text(f"{line}\n")
    assert refusal(merged) == "parts/1.json has a damaged line in 1.problems.jsonl; copy that file again"
    Path("parts/1.run.json").write_text("{")
    assert refusal(merged) == "parts/1.json has a damaged 1.run.json; copy that file again"


def test_all_shards_have_the_token_limit_of_the_whole_set() -> None:
    solutions = {"a": "ok", "b": "ok\ntrue"}
    write_lines("p.jsonl", (problem(name, prompt="echo ", suffix="\n", solution=solutions[name]) for name in "ab"))
    write_answers(a=["ok"], b=["ok"])
    run_shards(samples=1, fim_template="qwen")
    assert merged().setting("sampling", "max_tokens") == 512


@pytest.mark.parametrize("in_set_up", [False, True])
def test_a_shard_in_which_no_problem_can_be_judged_is_merged_too(
    monkeypatch: pytest.MonkeyPatch, in_set_up: bool
) -> None:
    def set_up(self: Tasks, problems: list[Problem], *arguments: Any, **options: Any) -> SetUp:
        return SetUp({item.id: "no clone" for item in problems if item.id == "a"})

    if in_set_up:
        monkeypatch.setattr(Tasks, "set_up", set_up)
    else:
        change_problems(monkeypatch, a={"fault": "no package"})
    assert plan(shard="1/2").runs[0].samples == 0
    assert [part.unscored for part in run_shards()] == [2, 0]
    result = merged()
    assert (passes(result), result.unscored, result.missing) == ({"b": (2, 1)}, 2, 0)


def test_later_tries_are_merged_also_if_the_result_shortens_an_id(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(Path.cwd()))
    names = [str(Path.cwd() / name) for name in "ab"]
    write_problems(names)
    write_answers(**dict.fromkeys(names, (NO_CODE,)))
    run_shards(samples=1, tries=2)
    later = merged().later_tries[2]
    assert (later.samples, later.missing) == (2, 0)


def test_a_fault_of_the_problem_file_keeps_its_reason() -> None:
    write_lines("p.jsonl", [problem("a"), problem("b", cases=[{"expected_output": "\ud800"}])])
    whole, _ = run()
    run_shards()
    assert (whole.unscored, merged().warnings) == (2, whole.warnings)


def test_a_merged_run_that_is_extended_keeps_the_warning_of_any_shard_on_the_weights() -> None:
    run_shards(samples=1)
    edit("parts/2.run.json", "model", "weights_warning", to="may have changed")
    merged(output="r.json")
    assert [caveat.what for caveat in run()[0].caveats if caveat.kind == "weights_changed"] == ["may have changed"]


def test_earlier_verdicts_of_a_problem_that_its_shard_cannot_judge_now_do_not_count(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    run_shards(samples=1)
    change_problems(monkeypatch, a={"fault": "no package"})
    run_shards()
    result = merged()
    assert (passes(result), result.unscored, result.missing) == ({"b": (2, 1)}, 2, 0)


def test_a_run_that_ended_before_its_first_sample_is_no_obstacle() -> None:
    run_shards(samples=1)
    write_lines("r.run.json", [read_json("parts/1.run.json")])
    edit("r.run.json", "sampling", "seed", to=1)
    assert merged(output="r.json").samples.total == 2


def test_servers_whose_weights_may_differ_get_a_caveat() -> None:
    run_shards(samples=1)
    for number in (1, 2):
        edit(f"parts/{number}.run.json", "model", "fingerprint", to={"logprobs": [{"a": -number / 10}]})
    assert [caveat.what for caveat in merged().caveats if caveat.kind == "weights_changed"] == [
        "the server of part 2 may have had another model: its log-probabilities for a test prompt differ by 0.1 on "
        "average"
    ]


def test_a_run_of_other_problems_is_not_set_aside_silently() -> None:
    run_shards(samples=1)
    run(samples=1, limit=1)
    merged(output="r.json", events=(events := Events()))
    assert events.notes == ["note: r.run.json belongs to a run of other problems, which is kept as a backup"]


def test_unscored_samples_that_a_resumed_shard_has_removed_get_advice_for_the_shard() -> None:
    write_lines("s.jsonl", [{"task_id": "a", "solution": "", "finish_reason": "error"}])
    run_shards(samples_file="s.jsonl")
    Path("parts/1.samples.jsonl").write_text("")
    assert merged(events=(events := Events())).missing == 1
    assert events.notes[-1].endswith("run the command of that shard again, and merge again")


def test_a_shard_without_its_predictions_keeps_the_name_of_its_own_model(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("s.jsonl", [{"task_id": "a", "solution": ""}])
    run_shards(samples_file="s.jsonl")
    for path, name in zip(PARTS, "AB", strict=True):
        edit(path, "run", "model", "model_name_or_path", to=name)
    write_lines("parts/1.swe-bench/predictions.jsonl", [{"instance_id": "a"}])
    names = {}
    monkeypatch.setattr("halo_forge.runs.merge.deliver", lambda result, *_, **keys: names.update(keys) or result)
    merged()
    assert names["model_names"] == {"a": "A", "b": "B"}


def test_a_run_whose_result_alone_names_a_cluster_keeps_it_until_it_is_judged_again() -> None:
    run_shards(samples=1)
    edit("parts/2.json", "run", "cluster", to={"machines": {"node": 1}})
    merged(output="r.json")
    assert ["cluster" in run(rejudge=rejudge)[0].run for rejudge in (False, True, False)] == [True, False, False]


def test_shards_of_machines_with_other_home_directories_are_merged() -> None:
    run_shards(samples=1, system_prompt="See /home/ada/include.")
    edit("parts/1.json", "run", "sampling", "system_prompt", to="See ~/include.")
    assert merged().total == 2


def test_the_weights_of_later_shards_are_compared_if_the_first_has_no_fingerprint() -> None:
    write_problems("abc")
    write_answers(a=[NO_CODE], b=[NO_CODE], c=[NO_CODE])
    for number in (1, 2, 3):
        run(shard=f"{number}/3", output=f"parts/{number}.json", samples=1)
    for number in (2, 3):
        edit(f"parts/{number}.run.json", "model", "fingerprint", to={"digest": str(number)})
    assert refusal(merged, "parts").endswith("its server had other weights: Ollama's digest of the model differs")


def test_an_agent_programs_shards_from_before_and_after_an_upgrade_are_merged_with_a_caveat() -> None:
    run_shards()
    result, identity = read_json("parts/1.json"), read_json("parts/1.run.json")
    for settings in (result["run"], identity):
        settings["sampling"]["prompt_revision"] = 4
    write_lines("parts/1.json", [result])
    write_lines("parts/1.run.json", [identity])

    whole = merged()
    assert whole.run["sampling"]["prompt_revision"] == 3
    assert [caveat.kind for caveat in whole.caveats].count("mixed_prompts") == 1

    resumed, _ = run(output=whole.path, samples=whole.run["samples"] + 1)
    assert [caveat.kind for caveat in resumed.caveats].count("mixed_prompts") == 1
    assert resumed.run["model"]["mixed_prompts"] == whole.run["model"]["mixed_prompts"] == [3, 4]
