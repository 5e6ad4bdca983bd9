"""The problems, examples and weights that a spec names."""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.errors import ModelError, ProblemFileError
from halo_forge.models.built_in import MODELS, BuiltInModel
from halo_forge.models.registry import ModelSource, find_model
from halo_forge.models.weights import hub
from halo_forge.problems import load_problems
from halo_forge.runs.session import inputs
from halo_forge.runs.session.inputs import choose_problems, download_model, id_file, load_few_shot, read_ids, trainable
from halo_forge.store.record import ShardRecord
from halo_forge.types import Language, Problem
from halo_forge.types.events import Done, Waiting
from support.runs.running import Events, problem, refusal, spec, write_lines, write_problems

pytestmark = pytest.mark.usefixtures("folder")
CANCEL = threading.Event()


@pytest.mark.parametrize("as_rows", [False, True])
def test_problems_are_selected_alike_from_a_file_and_from_rows(as_rows: bool) -> None:
    rows = [problem(name) for name in "abcdef"]
    write_lines("p.jsonl", rows)

    def chosen(**settings: Any) -> str:
        problems = choose_problems(spec(prompts=rows if as_rows else "p.jsonl", **settings)).problems
        return "".join(one.id for one in problems.problems)

    assert (chosen(), chosen(limit=2)) == ("abcdef", "ab")
    assert chosen(shuffle=1) == "".join(one.id for one in load_problems("p.jsonl", shuffle=1).problems) != "abcdef"
    with id_file("eb") as only:
        assert chosen(only=only) == "be"
    assert sorted(chosen(shard="1/2") + chosen(shard="2/2")) == list("abcdef")
    for option in ("since", "until"):
        assert f"--{option}" in refusal(chosen, **{option: "no date"})


def test_a_shard_records_the_set_that_it_is_a_part_of() -> None:
    chosen = choose_problems(spec(shard="2/2", shuffle=3))
    whole = load_problems("p.jsonl", shuffle=3)
    assert chosen.shard_settings == ShardRecord(number=2, count=2, prompts="p.jsonl", hash=whole.hash, shuffle=3)
    files = chosen.result_file(None, "org/m"), choose_problems(spec()).result_file(None, "m")
    assert [file.stem for file in files] == ["org-m-p-2-of-2", "m-p"]


def test_a_protocol_refuses_fill_in_the_middle() -> None:
    write_problems("a", suffix="x")
    assert "--protocol" in refusal(choose_problems, spec(protocol="evalplus", samples=1))


def test_ids_are_read_as_they_are_written() -> None:
    Path("ids").write_text("\ufeffa\n\n  \n b\r\n")
    assert (read_ids("ids"), read_ids(None)) == (["a", " b"], None)
    assert refusal(read_ids, "no", kind=ProblemFileError).startswith("--only no: ")
    assert refusal(read_ids, "no", "--other", kind=ProblemFileError).startswith("--other no: ")


def test_few_shot_examples_need_solutions_in_the_language_of_the_problems() -> None:
    def shots(examples: int) -> Any:
        return load_few_shot(spec(few_shot="s.jsonl", n_few_shot=examples), load_problems("p.jsonl"), Events())

    write_problems("x", "s.jsonl")
    assert refusal(shots, 1) == "--few-shot s.jsonl: no problem in it has a solution; add the key 'solution'"
    write_problems("x", "s.jsonl", solution="x", language="c")
    assert refusal(shots, 1).startswith("--few-shot s.jsonl is c, and the problems are bash; take other examples")
    write_problems("x", "s.jsonl", solution="x", suffix="x")
    assert "--few-shot" in refusal(shots, 1)

    write_lines("s.jsonl", [problem("b", solution="x"), problem("x", solution="x"), problem("y")])
    assert ([one.id for one in shots(1).pool], shots(0)) == (["b", "x"], None)
    assert refusal(shots, 2).startswith("--n-few-shot 2: problem 'b' is in s.jsonl itself and would get only 1;")
    assert refusal(shots, 3) == "--n-few-shot 3: s.jsonl has only 2 problems with a solution"


def test_an_unreadable_problem_has_no_language_that_few_shot_examples_could_match() -> None:
    write_problems("x", "s.jsonl", solution="x", language="python")
    problems = load_problems("p.jsonl")
    problems = problems.keeping((*problems.problems, Problem("broken", "", Language.PYTHON, fault="unreadable")))
    message = refusal(load_few_shot, spec(few_shot="s.jsonl", n_few_shot=1), problems, Events())
    assert message.startswith("--few-shot s.jsonl is python, and the problems are bash;")


def test_a_built_in_model_is_downloaded_with_progress_or_replaced_by_its_fallback(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    model, fallback = MODELS["smollm2-135m"], MODELS["smollm2-135m-q8_0"]
    source, available, in_cache = ModelSource(model.name, "llamacpp", built_in=model), {model}, set()

    def fetch(wanted: BuiltInModel, report: Callable[[int, int], None], cancel: threading.Event) -> Path:
        assert cancel is CANCEL
        if wanted not in available:
            raise ModelError(f"no {wanted.name}")
        for done in (1, 2, 3, 4):
            report(done, 4)
        return Path(wanted.file)

    monkeypatch.setattr(inputs, "fetch", fetch)
    monkeypatch.setattr(inputs, "cached", lambda wanted: Path("cached") if wanted in in_cache else None)
    events = Events()
    assert download_model(source, events, CANCEL) == replace(source, path=Path(model.file))
    title = f"fetching {model.name} ({round(model.size_bytes / 1e6)} MB)"
    assert events == [*(Waiting(title, done, model.size_bytes) for done in (0, 1, 2, 3, 4)), Done()]

    available = {fallback}
    assert download_model(source, events, CANCEL) == ModelSource(
        fallback.name, "llamacpp", Path(fallback.file), fallback
    )
    assert events.notes == [
        f"note: {model.name} could not be fetched; using {fallback.name} instead, made from {fallback.repository}"
    ]
    assert download_model(replace(source, name="mine"), events, CANCEL).name == "mine"
    available = set()
    assert refusal(download_model, source, events, CANCEL, kind=ModelError) == f"no {model.name}"
    in_cache.add(model)
    assert download_model(source, events, CANCEL).path == Path("cached")


def test_a_gguf_file_of_the_hub_is_downloaded_once(monkeypatch: pytest.MonkeyPatch) -> None:
    def fetch(report: Callable[[int], None], cancel: threading.Event) -> Path:
        assert (callable(report), cancel) == (True, CANCEL)
        return Path("new.gguf")

    source, events = replace(find_model("org/model-GGUF:Q4_K_M"), why=""), Events()
    download = SimpleNamespace(cached=None, parts={"1": 2000, "2": 3000}, fetch=fetch)
    monkeypatch.setattr(hub, "find_gguf", lambda wanted: download if wanted == source.hub_gguf else None)
    assert download_model(source, events, CANCEL) == replace(source, path=Path("new.gguf"))
    download.cached = Path("old.gguf")
    assert download_model(source, events, CANCEL).path == Path("old.gguf")
    assert events == [Waiting(f"fetching {source.hub_gguf} (5 kB)", 0, 5000), Done()]


def test_only_local_weights_can_be_trained(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hub, "fetch", Path)
    assert trainable(ModelSource("m", "transformers", hub_id="org/m"), Events(), CANCEL) == Path("org/m")
    assert trainable(ModelSource("m", "transformers", Path()), Events(), CANCEL) == Path()
    for model, name in (("scripted:m.jsonl", "m"), ("http://127.0.0.1/v1#served", "served")):
        message = refusal(trainable, find_model(model), Events(), CANCEL, kind=ModelError)
        assert message.startswith(f"{name} has no weights here that could be trained")
