"""What a suite's file means, and which mistakes it is refused for."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from halo_forge.errors import UserError
from halo_forge.runs.experiments.suite_file import Suite, read_suite

BOTH = 'models = ["a.gguf", "b.gguf"]\nbenchmarks = ["demo"]\n'


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def suite(text: str, file: str = "s.toml", encoding: str = "utf-8") -> Suite:
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text(text, encoding)
    return read_suite(file)


def test_the_manuals_example() -> None:
    manual = (Path(__file__).parents[4] / "docs/reference/suites.md").read_text()
    specs = suite(manual.split("```toml\n")[1].split("```")[0]).specs()
    found = {cell: (spec.samples, spec.max_tokens, spec.limit) for cell, spec in specs.items()}
    assert found == {
        ("coder-Q4_K_M", "humaneval"): (5, 1024, None),
        ("coder-Q4_K_M", "lcb"): (1, 2048, 100),
        ("thinker", "humaneval"): (5, 16000, None),
        ("thinker", "lcb"): (1, 16000, 100),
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


def test_one_run_of_a_suite() -> None:
    read = suite(f'seed = 3\noutput = "out"\n{BOTH}')
    for named in ("b", "b.gguf"):
        assert read.one_run({"model": named}) == read.cell("b", "demo")
    assert read.one_run({"model": "c.gguf"}) == {"seed": 3, "prompts": "demo", "model": "c.gguf"}
    with pytest.raises(UserError, match="has several: a, b; choose one with --model"):
        read.one_run({})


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
        (f'model = "c.gguf"\n{BOTH}', "there are both model and models"),
        ('models = "a.gguf"', "models has to be a list"),
        ("models = [3]", "entry 1 of models: model is no text"),
        ('models = [{name = "a"}]', "entry 1 of models: model is missing"),
        ('models = ["x/a.gguf", "y/A.gguf"]', "entry 2 of models: an earlier one is called 'A' too"),
        ('models = [{model = "a.gguf", limit = 3}]', "limit is a setting of a benchmark"),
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
