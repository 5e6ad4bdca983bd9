"""A server with the lists of models that LM Studio documents, and a context that its user raises."""

from __future__ import annotations

from pathlib import Path

import pytest

from halo_forge.experiments.suite_file import suite_of
from support.runs.running import files_in, passes, problem, read_json, refusal, run, write_lines
from support.servers.asking import ask
from support.servers.limited import Limited, task
from support.servers.serving import Act, Body, answer, serving

pytestmark = pytest.mark.extended

OWNER, NAMES = "organization_owner", ("other", "coder", "nomic")


@pytest.fixture(autouse=True)
def problems(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_lines("p.jsonl", [problem("short", prompt=task(5)), problem("long", prompt=task(700))])


def listing(context: int | None, version: int = 1) -> dict[str, Body]:
    if version == 0:
        coder = {"id": "coder", "type": "vlm", "state": "loaded", "loaded_context_length": context}
        return {"/api/v0/models": {"data": [coder, {"id": "nomic", "type": "embeddings", "state": "loaded"}]}}
    instances = [{"id": "coder", "config": {"context_length": context}}] if context else []
    models = [
        {"key": "other", "type": "llm", "loaded_instances": []},
        {"key": "coder", "type": "llm", "loaded_instances": instances},
        {"key": "nomic", "type": "embedding", "loaded_instances": [{"id": "nomic"}]},
    ]
    return {"/api/v1/models": {"models": models}}


def test_without_a_loaded_model_the_user_chooses_among_the_language_models() -> None:
    with serving(owned_by=OWNER, models=NAMES, pages=listing(None)) as server:
        assert "has other, coder; name one" in refusal(run, model=server.url)


@pytest.mark.parametrize(("version", "continues", "is_loaded"), [(1, True, True), (0, False, True), (1, False, False)])
def test_a_longer_context_finishes_the_cut_answers(version: int, continues: bool, is_loaded: bool) -> None:
    context = 500
    pages = listing(context, version)

    def lm_studio(number: int, body: Body) -> Act:
        pages.update(listing(context, version))  # a request loads the model
        limit = body["max_tokens"] if body.get("max_tokens", context) < 100 else 0
        return Limited(context=context, continues=continues)(number, body | {"max_tokens": limit})

    with serving(lm_studio, owned_by=OWNER, models=NAMES, pages=pages) as server:
        result, _ = run(model=server.url)
        assert (server.asked[-1].body["model"], passes(result)) == ("coder", {"short": (2, 2), "long": (2, 0)})
        assert "context_full" in [caveat.kind for caveat in result.caveats]
        before = files_in()
        run(model=server.url)
        assert files_in() == before

        context = 2000
        pages.update(listing(context if is_loaded else None, version))
        server.asked.clear()
        result, events = run(model=f"{server.url}#coder")

    assert passes(result) == {"short": (2, 2), "long": (2, 2)}
    assert "context_full" not in [caveat.kind for caveat in result.caveats]
    assert any(note.startswith("the context now has 2,000 tokens") for note in events.notes)
    assert not any(task(5) in str(asked.body) for asked in server.asked)


def test_another_quantisation_does_not_resume_the_run() -> None:
    pages = listing(2000)
    coder = pages["/api/v1/models"]["models"][1]
    with serving(Limited(), owned_by=OWNER, models=NAMES, pages=pages) as server:
        coder["quantization"] = {"name": "Q4_K_M"}
        run(model=server.url)
        coder["quantization"] = {"name": "Q8_0"}
        assert "the quantisation differs" in refusal(run, model=server.url, samples=3)
    assert read_json("r.run.json")["model"]["runs_as"] == ["server: unknown"]  # as in the runs of earlier releases


def test_it_gets_its_own_names_and_no_more_requests_than_it_runs() -> None:
    pages = listing(2000)
    pages["/api/v1/models"]["models"][1]["loaded_instances"][0]["config"]["parallel"] = 2
    with serving(lambda _, body: Act(answer(body), after_s=0.02), owned_by=OWNER, models=NAMES, pages=pages) as server:
        ask(server, count=8, repetition_penalty=1.05)
    assert server.most_at_once <= 2
    assert server.asked[0].body["repeat_penalty"] == 1.05


def test_a_short_name_is_never_answered_by_whichever_model_is_loaded(monkeypatch: pytest.MonkeyPatch) -> None:
    with serving(owned_by=OWNER, models=("coder",), pages=listing(2000), any_name=True) as server:
        monkeypatch.setenv("LM_STUDIO_API_BASE", server.url)
        assert list(suite_of(["lmstudio:*"], ["demo"], {}).models) == ["lmstudio:coder", "lmstudio:other"]
        assert refusal(run, model="lmstudio:other").endswith("lms load other")
        assert refusal(run, model="lmstudio:new").endswith("lms get new")
