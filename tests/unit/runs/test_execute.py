"""A whole run from a model: its result, its files and its events, also when it is resumed or stopped."""

from __future__ import annotations

import hashlib
import platform
import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.errors import Cancelled, EngineError, ModelError, PhaseFailed
from halo_forge.models import registry
from halo_forge.problems import load_problems
from halo_forge.results.reading.find import load_results
from halo_forge.runs.execute import execute
from halo_forge.runs.resuming.identity import problem_hashes
from halo_forge.runs.session import publish
from halo_forge.runs.session.judging import Judging, adapt_to_verifier
from halo_forge.sandbox.base import Tier
from halo_forge.store.order import SampleOrder
from halo_forge.store.pending import PendingResult, ProblemFacts, read_pending
from halo_forge.store.record import FORMAT
from halo_forge.types import Prices
from halo_forge.types.events import Done, Event, Finished, Planned, Progress, Waiting
from halo_forge.version import __version__
from support.runs.running import (
    NO_CODE,
    RESUME,
    RIGHT,
    UNJUDGEABLE,
    WRONG,
    Events,
    FakeEngine,
    change_problems,
    files_in,
    other_run,
    passes,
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
from support.system.machine import require_sandbox

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]
ENGINE = "engine scripted"


def listener_that_stops(events: Events, cancel: threading.Event) -> Callable[[Event], None]:
    """A listener that records in `events`, and sets `cancel` at the first report of progress."""

    def listen(event: Event) -> None:
        events(event)
        if isinstance(event, Progress):
            cancel.set()

    return listen


def test_a_run_reports_and_stores_what_the_model_answered() -> None:
    result, events = run(k="1,2", metrics="pass^2", price_in=1000, price_out=2000, results_jsonl=True, html="pages/")

    assert passes(result) == {"a": (2, 2), "b": (2, 1)}
    assert (result.pass_at_k, result.metrics) == ({1: 0.75, 2: 1.0}, {"pass^2": 0.5})
    assert (result.missing, result.unscored, result.samples.repeats, result.hardware) == (0, 0, 1, None)
    assert result.cost is not None
    assert result.cost.total == pytest.approx((40 * 1000 + 20 * 2000) / 1e6)
    assert result.timing.generation_time is not None
    assert result.timing.verification_time is not None
    assert (result.path, result.name) == ("r.json", "r")
    assert load_results(["r.json"]).results[0].model_dump() == result.model_dump()

    assert events.notes == [ENGINE, "results of each sample: r_results.jsonl", "report   pages/r.html"]
    assert events.counts() == [(4, 0, 0), (4, 4, 4)]
    assert (events.plan.title, events.plan.output, events.plan.samples) == ("m on p", "r.json", 4)
    assert [(one.benchmark, one.problems) for one in events.of(Planned)[0].plan.precision] == [("p", 2)]
    assert (events.of(Finished), events.of(Done)) == ([Finished(result)], [Done()])
    assert all(event.is_busy in (True, False) and event.activities == () for event in events.of(Progress))

    own = ["r.json", "r.problems.jsonl", "r.run.json", "r.samples.jsonl", "r_results.jsonl"]
    assert files_in() == ["m.jsonl", "p.jsonl", "pages/r.html", *own]
    assert Path("pages/r.html").read_text().lower().startswith("<!doctype html")
    assert [line["id"] for line in read_lines("r.problems.jsonl")] == ["a", "b"]
    *passed, failed = read_lines("r_results.jsonl")
    assert passed == [{"task_id": name, "solution": RIGHT, "result": "passed", "passed": True} for name in "aab"]
    assert (failed["solution"], failed["passed"], failed["result"][:22]) == (WRONG, False, "failed: wrong_answer: ")
    for line in read_lines("r.samples.jsonl"):
        assert None not in (*line["times"].values(), line["wall_s"], line["program"])
        assert "errors" not in line  # only a run with several tries needs them


def test_the_result_and_the_identity_record_the_settings() -> None:
    result, _ = run(model_name="mine", seed=3)
    problems, sha256 = load_problems("p.jsonl"), hashlib.sha256(Path("m.jsonl").read_bytes()).hexdigest()
    model = {"name": "m", "engine": "scripted", "engine_version": __version__, "sha256": sha256}
    model |= {"config_sha256": None, "deterministic": True}
    settings = result.run
    shared = {name: settings[name] for name in ("sampling", "verifier", "limits", "compile_flags", "tools")}
    shared["max_tokens_origin"] = "default"
    assert settings == shared | {
        "model": model | {"name": "mine", "source": "scripted:m", "size_bytes": None},
        "samples": 2,
        "problems": {"name": "p", "hash": problems.hash, "count": 2, "languages": ["bash"]},
        "sandbox": settings["sandbox"],
        "k": [1, 5, 10],
        "workers": 1,
        "halo_forge": __version__,
        "python": platform.python_version(),
        "platform": platform.platform(),
        "prompts": "p.jsonl",
        "options": ["--model=scripted:m.jsonl", "--prompts=p.jsonl", "--samples=2", "--seed=3", "--model-name=mine"],
        "date": settings["date"],
    }
    assert (settings["sampling"]["seed"], list(settings["tools"])) == (3, ["bash"])
    assert list(settings["sandbox"]) == ["tier", "description"]
    digests = {  # if these change, stored runs no longer resume
        "asked": {"a": "5f04f563d273b5db", "b": "f213511d88cd7ae1"},
        "judged": {"a": "744ad188809cba00", "b": "d7e81f58ae7157ae"},
    }
    assert read_json("r.run.json") == shared | {
        "format": FORMAT,
        "model": model,
        "sandbox": {"tier": settings["sandbox"]["tier"]},
        "problems": problem_hashes(problems).to_json() | digests,
    }


def test_a_run_grows_by_problems_and_samples_and_a_part_of_it_can_be_asked_for() -> None:
    first, _ = run(samples=1, limit=1, hardware_metrics=True)
    assert passes(first) == {"a": (1, 1)}
    assert first.hardware is not None

    grown, events = run()
    assert passes(grown) == {"a": (2, 2), "b": (2, 1)}
    assert events.notes == [ENGINE, "resuming: 1 of 4 samples are there"]
    assert events.counts() == [(4, 1, 1), (4, 4, 4)]
    assert (events.plan.generated, events.plan.judged, events.plan.completion_tokens) == (1, 1, 3 * 36_864)
    assert [line["times"]["generation_session"] for line in read_lines("r.samples.jsonl")] == [0, 1, 1, 1]
    assert [line["id"] for line in read_lines("r.problems.jsonl")] == ["a", "b"]

    part, events = run(samples=1, hardware_metrics=True)
    assert passes(part) == {"a": (1, 1), "b": (1, 1)}
    assert (part.timing.generation_time, part.hardware) == (None, None)  # the times would include the other samples
    kept, narrows, nothing_generated, engine = events.notes
    assert narrows.startswith("note: this narrows the result r.json; to restore it from the stored samples, run `")
    assert all(option in narrows.replace("=", " ") for option in ("--samples 2", "--limit 2", "--output r.json"))
    assert kept == "note: these numbers leave out some stored samples; 2 more of this run are kept"
    assert nothing_generated.startswith("nothing is generated: the stored run of 2")
    assert nothing_generated.endswith(" has 2 samples already; to ask the model again, add --fresh")
    assert (engine, events.of(Planned), events.counts()) == (ENGINE, [], [(2, None, 2)] * 2)
    assert (len(read_lines("r.samples.jsonl")), len(read_lines("r.hardware.jsonl"))) == (4, 1)


def test_another_temperature_gets_a_ready_output() -> None:
    run(samples=1)
    assert refusal(run, samples=1, temperature=0.25).endswith("such as --output r-t0.25.json")


def test_other_sampling_needs_fresh_and_other_tests_give_new_verdicts() -> None:
    run(samples=1)
    assert refusal(run, seed=1) == other_run("sampling.seed: 0 there, 1 now")

    write_problems("ab", cases=[{"expected_output": "no"}])
    result, events = run(samples=1)
    assert (passes(result), events.counts()) == ({"a": (1, 0), "b": (1, 0)}, [(2, None, 0), (2, None, 2)])
    assert [line["passed"] for line in read_lines("r.samples.jsonl.old-1")] == [True, True]

    result, events = run(samples=1, seed=1, fresh=True)
    assert (result.setting("sampling", "seed"), events.counts()) == (1, [(2, 0, 0), (2, 2, 2)])
    assert read_json("r.run.json.old-2")["sampling"]["seed"] == 0


def test_a_failing_model_leaves_a_result_with_missing_samples(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.runs.fields.find_spec", lambda name: SimpleNamespace(origin=name))
    write_answers(b=[NO_CODE])  # the order of samples has b first
    result, events = run(track="mlflow,wandb", tries=2)
    assert (passes(result)["b"], result.missing) == ((1, 0), 3)
    failure = "the script has no answer for problem 'a'; add one and start over (--fresh)"
    assert events.notes[1:] == [
        f"generating stopped early: {failure}",
        "not logged to mlflow, wandb: the result is not complete",
    ]
    assert (Path("r.generated.jsonl").exists(), Path("r.tries").exists()) == (True, False)


@pytest.mark.parametrize("tries", [1, 2])
def test_a_sandbox_is_recorded_only_if_it_judges(tries: int) -> None:
    require_sandbox(Tier.STRICT)
    run(sandbox="strict", tries=tries)
    assert run(sandbox="confined", tries=tries)[0].setting("sandbox") == {"tier": "strict"}
    assert read_json("r.run.json")["sandbox"] == {"tier": "strict"}
    result, _ = run(sandbox="confined", tries=tries + 1)
    assert (result.setting("sandbox", "tier"), result.setting("sandbox", "also")) == ("confined", ["strict"])


def test_a_stopped_run_says_what_is_kept_and_what_its_result_will_cover() -> None:
    cancel, events = threading.Event(), Events()
    stop_at_the_start = listener_that_stops(events, cancel)

    settings: dict[str, Any] = {"k": 2, "metrics": "pass^2", "price_in": 1, "price_out": 2}
    assert refusal(execute, spec(**settings), stop_at_the_start, cancel, kind=Cancelled) == "stopped"
    assert events.notes[-1] == f"stopped: 0 samples are kept; {RESUME}"
    assert [line["id"] for line in read_lines("r.problems.jsonl")] == ["a", "b"]
    pending = read_pending(Path("r.pending.jsonl"))

    result, _ = run(**settings)
    facts = tuple(map(ProblemFacts.of, load_problems("p.jsonl").problems))
    order = SampleOrder(("b", "a"), 2, shares_prompts=True)
    undated = {key: value for key, value in result.run.items() if key != "date"}
    assert pending == PendingResult(undated, facts, 4, (2,), ("pass^2",), Prices(1, 2), order=order)
    assert not Path("r.pending.jsonl").exists()


def test_a_single_sample_that_is_not_asked_for_is_named_in_the_singular() -> None:
    run(limit=1)
    assert run(limit=1, samples=1)[1].notes[0].endswith("; 1 more of this run is kept")


def test_a_round_that_only_judges_does_not_say_that_nothing_is_generated() -> None:
    run(samples=1)
    events, rounds = Events(), [{"a": 1, "b": 1}, {"a": 1, "b": 2}]
    execute(spec(samples=1, rejudge=True), events, threading.Event(), lambda *_: rounds)
    assert events.notes == [ENGINE, "round 2: 1 more sample, for the problems that need them"]


def test_samples_without_a_verdict_are_counted_apart_with_their_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    write_lines("p.jsonl", [problem("a"), problem("b", **UNJUDGEABLE), problem("c")])
    change_problems(monkeypatch, c={"fault": "its tests are broken"})
    result, events = run()
    assert (result.samples.total, result.samples.passed, result.unscored, result.missing) == (2, 2, 4, 0)
    assert events.counts() == [(4, 0, 0), (4, 4, 4)]  # the model is not asked about c
    assert events.of(Progress)[-1].unscored == 2
    unjudged = next(line for line in read_lines("r.samples.jsonl") if line["problem_id"] == "b")
    reason = unjudged["detail"].partition("\n")[0]
    assert events.notes[-2:] == [
        f"not judged, 2: {reason}",
        f"4 samples could not be judged; fix the cause, or ask halo-forge doctor; {RESUME}",
    ]
    assert Path("r.generated.jsonl").exists()  # these texts will be judged again


def test_problems_of_a_group_count_as_one_observation(monkeypatch: pytest.MonkeyPatch) -> None:
    change_problems(monkeypatch, a={"group": "g"}, b={"group": "g"})
    write_answers(a=[WRONG], b=[WRONG])
    result, events = run(tries=2)
    assert {event.standing.pass_at_1.low for event in events.of(Progress)} == {None}  # one observation has no interval
    assert result.intervals.pass_at_k[1] is None


def test_a_tracker_gets_a_result_once(monkeypatch: pytest.MonkeyPatch) -> None:
    posted, reasons = [], ["no route", None]

    def post(tracker: str, record: Any, cancel: threading.Event) -> str | None:
        posted.append((tracker, record.id, cancel.is_set()))
        return reasons.pop(0)

    monkeypatch.setattr(publish, "post", post)
    monkeypatch.setattr("halo_forge.runs.fields.find_spec", lambda name: SimpleNamespace(origin=name))
    write_answers(a=[NO_CODE], b=[NO_CODE])
    sessions = [run(track="mlflow")[1] for _ in range(3)]
    run_id = read_lines("r.trackers.jsonl")[0]["run"]
    assert [events.notes[-1] for events in sessions] == [
        "mlflow: not logged: no route; the result is kept; run the same command, without --fresh, to log it",
        f"mlflow: logged as run {run_id}",
        f"mlflow: has this result already, as run {run_id}",
    ]
    assert posted == [("mlflow", run_id, False)] * 2
    assert sessions[0].of(Waiting) == [Waiting("logging to mlflow")]


def test_a_protocol_is_recorded_with_what_the_user_changed() -> None:
    write_lines("s.jsonl", [{"task_id": "HumanEval/0", "solution": ""}])
    result, _ = run(prompts="humaneval", limit=1, samples_file="s.jsonl", protocol="evalplus", time_limit=9)
    assert result.setting("protocol", "name") == "evalplus"
    assert result.setting("limits", "cpu_s") == 9
    assert read_json("r.run.json")["protocol"].items() < result.run["protocol"].items()
    assert "pytest" not in result.run["tools"]
    assert result.run["problems"]["count"] == result.samples.total == 1


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"output": "p.jsonl"}, "--output would replace p.jsonl, which is an input; choose another --output"),
        (
            {"verifier": "custom"},
            "problem 'a' has no 'command' for --verifier custom; add one, or leave --verifier out",
        ),
        (
            {"verifier": "gcc"},
            "verifier 'gcc' cannot judge bash (it knows c, cpp); leave --verifier out to choose by language",
        ),
        (
            {"prompts": [problem("a"), problem("b", **UNJUDGEABLE)], "verifier": "gcc"},
            "problem 'b' is judged by its own 'command', not by gcc; leave --verifier out",
        ),
        (
            {"prompts": [problem("a", temperature=0.5)], "greedy": True, "samples": None},
            "--greedy is temperature 0, and problem 'a' has a temperature of 0.5 of its own; leave --greedy out, or "
            "take it out of the file",
        ),
        ({"agent": True}, "engine scripted answers problems, not conversations; it can't be an agent"),
        (
            {"model": lambda messages: "", "agent_format": "tools"},
            "engine function has no tool calls; add --agent-format text",
        ),
        ({"html": "r.json"}, "--html and --output would both write r.json; choose another --html"),
    ],
)
def test_a_run_that_cannot_start_writes_nothing(settings: dict[str, Any], message: str) -> None:
    assert refusal(run, **settings) == message
    assert files_in() == ["m.jsonl", "p.jsonl"]


def test_an_engine_refuses_options_that_it_lacks(monkeypatch: pytest.MonkeyPatch) -> None:
    # The refusal comes before any download.
    monkeypatch.delattr("halo_forge.runs.from_model.opened_model.download_model")
    assert refusal(run, concurrency=2, kind=ModelError).startswith("--concurrency is for servers")
    assert refusal(run, engine_option="a=1", kind=ModelError).startswith("--engine-option is for the engines")
    assert refusal(run, engine="nothing", kind=ModelError).startswith("unknown engine 'nothing'")


def test_the_backup_of_later_tries_is_not_an_unfinished_run() -> None:
    run(tries=2, output="all/r.json")
    run(tries=2, output="all/r.json", fresh=True)
    assert load_results(["all"]).notes == []
    assert [result.path for result in load_results(["all"], unfinished=True).results] == ["all/r.json"]


def test_the_returned_result_hides_the_home_directory_like_its_file(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/ada")
    failing = ["```bash\necho /home/ada/x is missing >&2; exit 1\n```"]
    write_answers(a=failing, b=failing)
    result, _ = run(note="see /home/ada/y")
    assert "see ~/y" in result.model_dump_json()
    assert "/home/ada" not in result.model_dump_json()


@pytest.mark.parametrize("is_early", [True, False])
def test_a_stop_before_the_start_is_said_and_leaves_the_stored_run(
    is_early: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    run(samples=1)
    before, cancel, events = files_in(), threading.Event(), Events()
    open_script = registry.ENGINES["scripted"]

    def stop_while_opening(request: registry.EngineRequest) -> object:
        cancel.set()
        return open_script(request)

    monkeypatch.setitem(registry.ENGINES, "scripted", stop_while_opening)
    if is_early:
        cancel.set()
    refusal(execute, spec(fresh=True), events, cancel, kind=Cancelled)
    assert (events.notes, files_in()) == (["stopped before any new sample"], before)


def test_a_stop_while_a_servers_weights_are_checked_leaves_the_stored_run(monkeypatch: pytest.MonkeyPatch) -> None:
    run(samples=1)
    before, cancel = files_in(), threading.Event()

    class Server(FakeEngine):
        def fingerprint(self) -> dict[str, Any]:
            cancel.set()
            return {}

    Server().install(monkeypatch)
    refusal(execute, spec(fresh=True), Events(), cancel, kind=Cancelled)
    assert files_in() == before


def test_progress_leaves_out_the_stored_samples_of_a_broken_problem(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    run(limit=1)
    change_problems(monkeypatch, a={"fault": "its package is gone"})
    result, events = run(hardware_metrics=True)
    assert events.counts() == [(2, 0, 0), (2, 2, 2)]
    assert result.hardware is not None


def test_a_stopped_rejudging_names_no_option_that_a_training_lacks() -> None:
    cancel, events = threading.Event(), Events()
    stop_at_the_start = listener_that_stops(events, cancel)

    run()
    refusal(execute, spec(rejudge=True, time_limit=1), stop_at_the_start, cancel, kind=Cancelled)
    assert events.notes[-1].endswith(RESUME)
    assert run(time_limit=1)[0].samples.total == 4


def test_an_unreadable_problem_needs_neither_a_command_nor_python() -> None:
    unreadable = {"id": "b", "question": "Add.", "input_output": {"inputs": ["1", "2"], "outputs": ["1"]}}
    write_lines("p.jsonl", [{"id": "a", "question": "Say ok.", "language": "bash", "command": "true"}, unreadable])
    assert run(verifier="custom")[0].unscored == 2
    assert "python" not in run(fresh=True)[0].run["tools"]


@pytest.mark.parametrize("answers", [2, 5], ids=["in a later round", "in a later try of that round's sample"])
def test_rounds_that_lack_a_sample_give_no_result(answers: int) -> None:
    remaining = [NO_CODE] * answers

    def model(messages: list[dict[str, str]]) -> str:
        if not remaining:
            raise EngineError("the server is gone")
        return remaining.pop()

    run_spec, rounds = spec(model=model, samples=1, tries=2), [{"a": 1, "b": 1}, {"a": 1, "b": 2}]
    message = refusal(execute, run_spec, Events(), threading.Event(), lambda *_: rounds, kind=PhaseFailed)
    assert (message, Path("r.json").exists()) == ("r.json is not complete: the server is gone", False)


def test_a_verifier_that_runs_no_test_has_no_caveat_on_an_expected_output() -> None:
    Path("p.csv").write_text("prompt,language,expected_output\nPrint it.,c,1E+12\n")
    problems = load_problems("p.csv")
    adapted = adapt_to_verifier(problems, "mingw", Events())
    assert (len(problems.caveats), adapted.caveats, adapted.keeping(adapted.problems).caveats) == (1, (), ())


@pytest.mark.parametrize("machines", [{"node": 4}, {}])
def test_a_result_names_a_cluster_only_if_it_has_judged_in_some_session(machines: dict[str, int]) -> None:
    cluster: Any = SimpleNamespace(
        tiers={"elsewhere"}, description=lambda: {"machines": machines}, reset_counts=lambda: None
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("halo_forge.runs.session.judging.Judging", partial(Judging, cluster=cluster))
        first, _ = run()
    for result in (first, run()[0]):
        assert result.setting("sandbox", "also") == (["elsewhere"] if machines else None)
        assert ("cluster" in result.run, result.run["sandbox"].keys() - {"also"}) == (
            bool(machines),
            {"tier", "description"},
        )
    assert "cluster" not in run(rejudge=True)[0].run
