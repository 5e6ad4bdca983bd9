"""What a suite's file means, and which mistakes it is refused for."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

import pytest

from halo_forge.errors import UserError
from halo_forge.experiments.suite_file import Suite, read_settings, read_suite
from support.runs.running import Events

BOTH = 'models = ["a.gguf", "b.gguf"]\nbenchmarks = ["demo"]\n'


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def suite(text: str, file: str = "s.toml", encoding: str = "utf-8") -> Suite:
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text(text, encoding)
    return read_suite(file)


def test_the_manuals_example() -> None:
    manual = (Path(__file__).parents[3] / "docs/reference/suites.md").read_text()
    specs = suite(manual.split("```toml\n")[1].split("```")[0]).specs()
    found = {cell: (spec.samples, spec.temperature, spec.limit) for cell, spec in specs.items()}
    assert found == {
        ("coder-Q4_K_M", "humaneval"): (5, None, None),
        ("coder-Q4_K_M", "lcb"): (1, None, 100),
        ("thinker", "humaneval"): (5, 0.6, None),
        ("thinker", "lcb"): (1, 0.6, 100),
    }
    assert specs["thinker", "lcb"].output == "results/s/lcb/thinker.json"


@pytest.mark.parametrize(
    "text",
    [
        'top-p = 0.5\nmodels = ["a.gguf"]\nbenchmarks = ["demo"]',
        'top_p = 0.5\r\nprompts = "demo"\r\n[[models]]\r\nmodel = "a.gguf"',
        'model = "a.gguf"\n[benchmarks.demo]\nprompts = "demo"\ntop-p = 0.5',
        'top-p = 0.5\n[models]\na = "a.gguf"\n[benchmarks]\ndemo = "demo"',
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_ways_to_say_the_same(text: str, encoding: str) -> None:
    (spec,) = suite(text, encoding=encoding).specs().values()
    output = "results/s/demo/a.json"
    assert spec.given() == {"model": "a.gguf", "model_name": "a", "prompts": "demo", "top_p": 0.5, "output": output}


def test_files_are_looked_for_beside_the_suite_and_names_have_no_credentials() -> None:
    Path("evals/demo").mkdir(parents=True)
    Path("evals/a.gguf").touch()
    text = 'models = ["a.gguf", "org/b", "http://me:secret@host:1/v1", "http://host/v1#org/c"]\nbenchmarks = ["demo"]'
    specs = suite(text, "evals/s.toml").specs()
    assert [model for model, _ in specs] == ["a", "b", "host:1", "org/c"]
    assert [(spec.model, spec.prompts) for spec in specs.values()][:2] == [("evals/a.gguf", "demo"), ("org/b", "demo")]


def test_a_date_needs_no_quotes() -> None:
    assert suite(f"since = 2025-01-31\n{BOTH}").specs()["a", "demo"].since == "2025-01-31"


def test_each_shard_of_a_cell_has_its_own_result_unless_the_cell_has_a_run() -> None:
    read = suite(f'output = "out"\n{BOTH}')

    def outputs() -> list[str]:
        return [str(read.one_run({"model": "a", "shard": shard})["output"]) for shard in ("1/2", "2/2")]

    assert outputs() == ["out/demo/a-1-of-2.json", "out/demo/a-2-of-2.json"]
    Path("out/demo").mkdir(parents=True)
    for name in ("a", "a-2-of-2"):
        Path(f"out/demo/{name}.run.json").write_text('{"problems": {}}')
    assert outputs() == ["out/demo/a.json", "out/demo/a-2-of-2.json"]


def test_another_spelling_of_an_entrys_file_keeps_its_run_and_gets_a_warning() -> None:
    read = suite('[[models]]\nmodel = "scripted:sub/a.jsonl"\nseed = 1')
    events = Events()
    for model in ("scripted:sub/a.jsonl", "a", "scripted:b.jsonl"):
        read.one_run({"model": model}, events)
    assert "seed" not in read.one_run({"model": "scripted:./sub/a.jsonl"}, events)
    assert events.notes == ["WARNING: the settings of the entry 'a' are not used; to use them, give --model 'a'"]


def test_one_run_of_a_suite() -> None:
    read = suite(f'seed = 3\noutput = "out"\n{BOTH}')
    for named in ("b", "b.gguf"):
        assert read.one_run({"model": named}) == read.cell("b", "demo")
    assert read.one_run({"model": "c.gguf"}) == {"seed": 3, "prompts": "demo", "model": "c.gguf"}
    with pytest.raises(UserError, match="has several: a, b; choose one with --model"):
        read.one_run({})
    with pytest.raises(UserError, match="has several: cold, hot; choose one with --model"):
        suite('[models]\ncold = "a.gguf"\nother = "b.gguf"\nhot = "a.gguf"').one_run({"model": "a.gguf"})


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("models = [", "not TOML"),
        ("", "a suite needs models and benchmarks"),
        (f"sampels = 3\n{BOTH}", "there is no setting 'sampels' (did you mean 'samples'?)"),
        (f"samples = 0\n{BOTH}", "a on demo: --samples 0 is out of range"),
        (f"top-p = 1\ntop_p = 1\n{BOTH}", "top_p is given twice"),
        (f"fresh = true\n{BOTH}", "fresh would apply whenever the run is resumed"),
        (f"output = 3\n{BOTH}", "output and html are paths"),
        (f'output = ""\n{BOTH}', "--output '' names no folder"),
        (f'output = "-"\n{BOTH}', "--output '-' names no folder"),
        (f'model = "c.gguf"\n{BOTH}', "there are both model and models"),
        ('models = ["a"]\nprompts = ["b", "c"]', "prompts takes one name or path; put anything else into benchmarks"),
        ('models = "a.gguf"', "models has to be a list"),
        ('models = ["a"]\n[benchmarks]\nprompts = "demo"\nlimit = 3', "or [[benchmarks]] above each of them"),
        ('benchmarks = ["demo"]\n[models]\nname = "small"\nmodel = "a"', "or [[models]] above each of them"),
        ("models = [3]", "entry 1 of models: model is no text"),
        ('models = [{name = "a"}]', "entry 1 of models: model is missing"),
        ('models = ["x/a.gguf", "y/A.gguf"]', "entry 2 of models: it would share its files with the earlier 'a'"),
        ('[benchmarks]\nc = "a"\n"c++" = "b"', "entry 2 of benchmarks: it would share its files with the earlier 'c'"),
        ('models = [{model = "a.gguf", limit = 3}]', "limit is a setting of a benchmark"),
        ('[[models]]\nmodel = "a"\nbenchmarks = ["demo"]', "benchmarks is a top-level key; move it above the first"),
        ('[[benchmarks]]\nprompts = "demo"\nmodels = ["a"]', "models is a top-level key; move it above the first"),
        ('benchmarks = [{prompts = "demo", engine = "vllm"}]', "engine is a setting of a model"),
    ],
)
def test_a_mistake_names_the_file_and_the_place(text: str, complaint: str) -> None:
    with pytest.raises(UserError, match=rf"^s\.toml: .*{re.escape(complaint)}"):
        suite(text).specs()


@pytest.mark.parametrize("content", [{"models": [len]}, {"benchmarks": [[{"prompt": "Write add."}]]}])
def test_functions_and_lists_of_problems_need_a_name(content: dict[str, object]) -> None:
    with pytest.raises(UserError, match=re.escape('needs a name; give {"name": ')):
        read_suite(content)


@pytest.mark.parametrize(
    ("entry", "name"),
    [
        ({"model": "scripted:x/answers.jsonl.gz"}, "answers"),
        ({"model": "models/v1.5"}, "v1.5"),
        ({"model": "."}, "."),
        ({"model": "a.gguf", "model_name": "mine"}, "mine"),
        ({"model": "a.gguf", "agent_program": "x/tool.toml"}, "a in tool"),
        ({"model": "a.gguf", "agent_program": "x/tool.toml", "model_name": "mine"}, "mine"),
        ({"model": "http://a@b:c@host/v1/x"}, "host"),
        ({"model": "http://a/v1#m,http://me:secret@b/v1#m"}, "m,http://b/v1#m"),
        ({"model": "http://host?key=secret"}, "host"),
        ({"model": "http://host#m@2025"}, "m@2025"),
        ({"model": "http://host#a#b"}, "a#b"),
        ({"model": "a.gguf", "name": 7}, "7"),
    ],
)
def test_the_default_name_of_a_model(entry: dict[str, object], name: str) -> None:
    assert list(read_suite({"models": [entry]}).models) == [name]


def test_none_is_no_name_and_no_path() -> None:
    content = {"models": [{"model": "a.gguf", "model_name": None}], "prompts": "demo", "output": None, "html": None}
    (run,) = read_suite(content).specs().values()
    assert (run.model_name, run.output) == ("a", "results/suite/demo/a.json")


def test_only_a_bare_address_is_named_by_its_server() -> None:
    entries = [
        "http://a/v1",
        "http://b/v1#m",
        {"model": "http://c", "name": "x"},
        {"model": "http://d", "model_name": "d"},
    ]
    read = read_suite({"models": [*entries, "e.gguf", {"name": "f", "model": len}], "benchmarks": ["demo"]})
    assert [name for name in read.models if read.is_named_by_server(name)] == ["a"]
    assert [read.cell(name, "demo").get("model_name") for name in read.models] == [None, "m", "x", "d", "e", "f"]


def test_a_function_that_holds_an_address_is_no_server() -> None:
    read = read_suite({"models": {"mine": partial(print, "http://a/v1")}, "benchmarks": ["demo"]})
    assert read.cell("mine", "demo")["model_name"] == "mine"


def test_several_servers_name_their_row_and_keep_the_file_of_earlier_releases() -> None:
    (spec,) = read_suite({"models": ["http://a/v1#m,http://b/v1#m"], "benchmarks": ["demo"]}).specs().values()
    assert (spec.model_name, spec.output) == (None, "results/suite/demo/m-http---b-v1-m.json")


def test_greedy_and_sampling_override_each_other() -> None:
    models = [{"model": "a", "greedy": True}, {"model": "b", "samples": 2}, {"model": "c", "temperature": 1}]

    def sampling(model: str, **shared: object) -> dict[str, object]:
        cell = read_suite({"models": models, "benchmarks": ["demo"], **shared}).cell(model, "demo")
        return {name: cell[name] for name in ("greedy", "samples", "temperature", "seed") if name in cell}

    assert sampling("a", samples=5, temperature=1, seed=1) == {"greedy": True, "seed": 1}
    assert (sampling("b", greedy=True), sampling("c", greedy=True)) == ({"samples": 2}, {"temperature": 1})


def test_the_command_line_overrides_the_file() -> None:
    single = suite('model = "a.gguf"\nseed = 1\noutput = "~/r.json"\nhtml = "r.html"')
    output = str(Path.home() / "r.json")
    assert single.one_run({"seed": 2}) == {"model": "a.gguf", "seed": 2, "output": output, "html": "r.html"}
    moved = single.with_options(output="~/x", html=None, fresh=False, rejudge=False)
    assert moved.shared == single.shared | {"output": str(Path.home() / "x")}
    with_page = single.with_options(output=None, html=Path("y.html"), fresh=False, rejudge=False)
    assert with_page.shared == single.shared | {"html": "y.html"}

    several = suite('html = "r.html"\n[[models]]\nmodel = "a.gguf"\nseed = 1\n[benchmarks]\nx = "demo"\ny = "mbpp"')
    assert several.one_run({"prompts": "y", "seed": 2}) == several.cell("a", "y") | {"seed": 2}
    assert several.one_run({"prompts": "other"}) == {"model": "a.gguf", "seed": 1, "prompts": "other"}
    assert suite('html = "r.html"\nbenchmarks = ["demo"]').one_run({}) == {"prompts": "demo"}


def test_a_scripted_model_is_found_in_the_folder_of_the_suite() -> None:
    Path("evals").mkdir()
    Path("evals/m.jsonl").touch()
    read = suite('only = "m.jsonl"\nsystem_prompt = "m.jsonl"\nmodel = "scripted:m.jsonl"', "evals/s.toml")
    assert read.shared == {"only": "evals/m.jsonl", "system_prompt": "m.jsonl", "model": "scripted:evals/m.jsonl"}


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ({"models": ["a"]}, 'a suite needs models and benchmarks; add for example benchmarks = ["humaneval"]'),
        ({"benchmarks": ["a"]}, 'a suite needs models and benchmarks; add for example models = ["a.gguf", "b.gguf"]'),
        (
            {"model": "a", "prompts": "b"},
            'a suite needs models and benchmarks; replace model with a list, such as models = ["a.gguf", "b.gguf"]',
        ),
        ({"modells": []}, "there is no setting 'modells' (did you mean 'models'?)"),
        ({"benchmark": []}, "there is no setting 'benchmark' (did you mean 'benchmarks'?)"),
        ({"models": [{"nme": "a"}]}, "entry 1 of models: there is no setting 'nme' (did you mean 'name'?)"),
        ({"benchmarks": [{"html": "a"}]}, "entry 1 of benchmarks: html is a setting of the suite; move it there"),
        ({"prompts": "a", "benchmarks": ["b"]}, "there are both prompts and benchmarks; make it one of the benchmarks"),
        ({"html": 1}, "output and html are paths; put them in quotes"),
    ],
)
def test_the_advice_fits_the_mistake(content: dict[str, object], message: str) -> None:
    with pytest.raises(UserError) as caught:
        read_suite(content).specs()
    assert str(caught.value) == f"suite: {message}"


@pytest.mark.parametrize("key", ["continue", "rejudge"])
def test_an_option_that_the_command_lacks_is_refused_as_it_was_written(key: str) -> None:
    Path("t.toml").write_text(f"{key} = true")
    with pytest.raises(UserError, match=f"there is no setting '{key}'$"):
        read_settings("t.toml", ["model"], "the manual")


def test_one_sample_or_temperature_0_keeps_greedy() -> None:
    models = [{"model": "a", "samples": 1}, {"model": "b", "temperature": 0}]
    specs = read_suite({"models": models, "benchmarks": ["demo"], "greedy": True}).specs().values()
    assert [(spec.samples_each, spec.sampling_settings().temperature) for spec in specs] == [(1, 0), (1, 0)]


@pytest.mark.parametrize("entry", [{"samples": None}, {"temperature": None}, {"samples": "1"}, {"temperature": "0"}])
def test_none_or_a_quoted_number_keeps_greedy(entry: dict[str, object]) -> None:
    (spec,) = read_suite({"models": [{"model": "a", **entry}], "prompts": "demo", "greedy": True}).specs().values()
    assert spec.greedy


def test_greedy_that_is_switched_off_in_quotes_keeps_the_samples() -> None:
    (spec,) = suite('samples = 3\nprompts = "demo"\nmodels = [{model = "a", greedy = "off"}]').specs().values()
    assert (spec.greedy, spec.samples) == (False, 3)


def test_a_list_of_servers_is_found_in_the_folder_of_the_suite() -> None:
    Path("evals").mkdir()
    Path("evals/hosts.txt").touch()
    read = suite('model = "@hosts.txt"\ncluster = "@hosts.txt"', "evals/s.toml")
    assert read.shared == {"model": "@evals/hosts.txt", "cluster": "@evals/hosts.txt"}
    assert suite('models = ["@hosts.txt"]').is_named_by_server("@hosts.txt")


def test_the_alias_of_a_cycle_is_found_in_the_folder_of_the_suite() -> None:
    Path("sub/cycle_1/final_model").mkdir(parents=True)
    Path("sub/cycle_1/final_model/config.json").write_text("{}")
    Path("sub/s.toml").write_text('models = ["cycle_1_final"]')
    assert read_suite("sub/s.toml").models == {"cycle_1_final": {"model": "sub/cycle_1_final"}}


def test_top_level_sampling_applies_again_if_a_benchmarks_greedy_is_overridden() -> None:
    models = ["a", {"model": "b", "greedy": False}, {"model": "c", "temperature": 0.6}, {"model": "d", "samples": 3}]
    benchmarks = [{"prompts": "demo", "greedy": True}]
    read = read_suite({"samples": 5, "temperature": 0.2, "models": models, "benchmarks": benchmarks})
    sampling = [(spec.samples_each, spec.sampling_settings().temperature) for spec in read.specs().values()]
    assert sampling == [(1, 0), (5, 0.2), (5, 0.6), (3, 0.2)]
    assert read.one_run({"model": "a", "samples": 3})["temperature"] == 0.2


def test_every_model_gets_the_problems_of_a_generator() -> None:
    rows = ({"id": name, "prompt": "Say ok."} for name in "xy")
    specs = read_suite({"models": ["a.gguf", "b.gguf"], "benchmarks": {"mine": rows}}).specs()
    assert [len(list(spec.prompts)) for spec in specs.values()] == [2, 2]  # type: ignore[arg-type]


def test_none_asks_for_the_default_of_any_setting() -> None:
    content = {"models": [{"model": "a.gguf", "engine": None}], "benchmarks": ["demo"], "greedy": None}
    (spec,) = read_suite(content).specs().values()
    assert (spec.engine, spec.greedy) == ("auto", False)


@pytest.mark.parametrize(
    ("key", "name", "is_built_in"),
    [
        ("model", "smollm2-135m", True),
        ("model", "mbpp", False),
        ("teacher", "smollm2-135m", True),
        ("teacher", "demo", False),
        ("prompts", "mbpp", True),
        ("prompts", "polyglot", True),
        ("prompts", "swe-bench-lite", True),
        ("prompts", "smollm2-135m", False),
        ("data", "demo-train", True),
        ("agent_program", "aider", True),
        ("python", "aider", False),
        ("only", "humaneval", False),
        ("cluster", "auto", True),
    ],
)
def test_a_built_in_name_hides_a_file_only_for_the_settings_that_take_it(
    key: str, name: str, is_built_in: bool
) -> None:
    Path("evals", name).mkdir(parents=True)
    Path("evals/s.toml").write_text(f'{key} = "{name}"')
    assert read_settings("evals/s.toml", [key], "the manual") == {key: name if is_built_in else f"evals/{name}"}


def test_none_is_no_top_level_model_or_benchmark() -> None:
    content = {"models": ["a.gguf"], "benchmarks": ["demo"], "model": None, "prompts": None}
    assert list(read_suite(content).specs()) == [("a", "demo")]


def test_a_model_may_be_named_like_a_runs_record() -> None:
    (only,) = read_suite({"models": {"first.run": "a.gguf"}, "prompts": "demo"}).specs().values()
    assert (only.model_name, only.output) == ("first.run", "results/suite/demo/first-run.json")


def test_another_spelling_of_a_list_of_servers_gets_a_warning() -> None:
    suite('[models]\na = "@./hosts.txt"').one_run({"model": "@hosts.txt"}, events := Events())
    assert events.notes == ["WARNING: the settings of the entry 'a' are not used; to use them, give --model 'a'"]
