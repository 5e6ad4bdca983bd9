"""RAFT for an agent: its settings, which episodes are kept, and which problems may be trained on."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import ModelError, ProblemFileError, UserError
from halo_forge.models.llamacpp.prompts import tool_advice
from halo_forge.problems.projects.commits import commit_project
from halo_forge.results.raft_run import Dropped
from halo_forge.store import JudgedSample, Times
from halo_forge.store.lines import encode_judged
from halo_forge.training.examples.episodes import episode_conversations
from halo_forge.training.examples.select import (
    SelectionRules,
    TrainingCandidate,
    normalised_program,
    select,
    select_randomly,
)
from halo_forge.training.raft.agent import as_gguf, check_engines, solver_of, with_default_agent
from halo_forge.training.raft.gguf_export import Exporter
from halo_forge.training.raft.leaks import reject_leaked_answers
from halo_forge.training.raft.plan import RunPaths
from halo_forge.training.raft.plan_record import read_plan
from halo_forge.training.raft.summary import format_counts, strict_counts
from halo_forge.training.spec import FullSpec
from halo_forge.training.split import Split, overlap, split
from halo_forge.types import Outcome, Problem, Sample, SampleForm
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from halo_forge.types.project import Commit, Instance, MaskedFunction, Project, Tree
from support.results.rafting import ACCEPTED, WRONG, asked, candidate, problem
from unit.training.test_loop import PLAN


def spec(**settings: Any) -> FullSpec:
    return FullSpec(model="m", **settings)


# Settings


def test_an_agent_has_the_defaults_of_a_single_run_and_its_teacher_works_like_it() -> None:
    chosen = spec(max_steps=4, teacher="big")
    settings, teacher = chosen.phase_settings(), chosen.chosen_teacher()
    assert settings == spec(max_steps=4, agent=True).phase_settings()
    assert (settings.sampling_settings().max_tokens, chosen.test_samples) == (4096, 1)
    assert teacher is not None
    assert (teacher.settings.agent, teacher.settings.max_steps) == (True, 4)

    explicit = spec(max_tokens=512, samples=8).as_agent()
    assert (explicit.phase_settings().max_tokens, explicit.test_samples) == (512, 8)


def test_problems_that_need_an_agent_get_one_unless_their_run_was_started_without(tmp_path: Path) -> None:
    paths, parts = RunPaths(tmp_path), Split((instance("a", "o/a"),), (), ())
    assert with_default_agent(spec(), parts, None).is_agent
    assert not with_default_agent(spec(agent=False), parts, None).is_agent
    assert not with_default_agent(spec(), Split(tuple(asked("q")), (), ()), None).is_agent

    paths.plan.write_text(json.dumps(PLAN.identity()))
    assert not with_default_agent(spec(), parts, read_plan(paths)).is_agent


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"engine": "transformers"}, "--engine transformers: llama.cpp runs a model that calls tools"),
        ({"engine_option": [f"chat_template={__file__}"]}, "the model is trained with its own template"),
        ({"teacher": "org/big"}, r"--teacher: engine \w+ has no tool calls"),
    ],
)
def test_engines_that_do_not_suit_tool_calls_are_refused(settings: dict[str, Any], says: str) -> None:
    def check(chosen: FullSpec) -> None:
        check_engines(replace(PLAN, settings=chosen.phase_settings(), teacher=chosen.chosen_teacher()))

    check(spec(agent_format="text", **settings))
    with pytest.raises(UserError, match=says):
        check(spec(agent=True, **settings))


def test_llama_cpp_samples_only_a_student_that_calls_tools() -> None:
    check_engines(replace(PLAN, settings=spec(agent=True, engine="llamacpp").phase_settings()))
    for engine in ("llamacpp", "openai", "bogus"):
        with pytest.raises(UserError, match=rf"--engine {engine}: .* leave it out"):
            check_engines(replace(PLAN, settings=spec(engine=engine).phase_settings()))


def test_a_scripted_teacher_is_no_agent() -> None:
    chosen = spec(agent_format="text", teacher="scripted:a.jsonl")
    with pytest.raises(UserError, match="--teacher: a scripted model can't be an agent"):
        check_engines(replace(PLAN, settings=chosen.phase_settings(), teacher=chosen.chosen_teacher()))


def test_a_student_is_not_advised_a_template_that_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Exporter, "write", lambda *_: None)
    unused: Any = None
    with (
        pytest.raises(ModelError, match=r"tools as .*jinja .* safetensors"),
        as_gguf(unused, unused, tmp_path, tmp_path),
    ):
        raise ModelError(tool_advice(""))


@pytest.mark.parametrize("option", ["agent_config", "agent_program"])
def test_no_format_is_advised_that_the_agent_would_refuse(tmp_path: Path, option: str) -> None:
    file = tmp_path / "a.toml"
    config = "agent: {system_template: s, instance_template: '{{task}}', step_limit: 1}"
    file.write_text(config if option == "agent_config" else 'command = "python a.py"\nshell_tool = "sh"')
    chosen = spec(engine="transformers", **{option: file})
    with pytest.raises(UserError, match=f"leave it out, or give an --{option.replace('_', '-')} "):
        check_engines(replace(PLAN, settings=chosen.phase_settings()))


def test_an_agent_program_may_read_a_folder_without_problems_and_results(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("a.toml").write_text('command = "python a.py"\nread = ["."]')
    assert solver_of(replace(PLAN, settings=spec(agent_program="a.toml").phase_settings())).agent is not None


# Selection


def played(
    name: str, index: int, *outputs: str, ending: Ending = Ending.FINISHED, outcome: Outcome = ACCEPTED, patch: str = ""
) -> TrainingCandidate:
    """An episode with one command for each of `outputs`."""
    steps = tuple(Step("", (Call("", "ls", output),)) for output in outputs)
    one = candidate(name, index, outcome, text=patch, of_base=False)
    return replace(one, sample=replace(one.sample, episode=Episode(AgentFormat.TEXT, "", "", steps, ending)))


def text(one: TrainingCandidate) -> str:
    return one.sample.text


@pytest.mark.parametrize("seed", range(4))
def test_short_episodes_have_priority_under_the_cap_and_among_duplicates(seed: int) -> None:
    drawn = [
        played("p", 0, "", "", ""),
        played("p", 1, "a long output", ""),
        played("p", 2, "short", ""),
        played("p", 3, "a very long output", patch="same"),
        played("p", 4, "", "", patch="same"),
    ]
    selection = select(drawn, text, SelectionRules(per_problem=2, seed=seed))
    assert {one.sample.index for one in selection.kept} == {2, 3}
    assert selection.dropped == {Dropped.REPEATED: 1, Dropped.OVER_CAP: 2}


def test_an_episode_that_a_limit_ended_is_kept_only_if_no_passing_one_finished() -> None:
    drawn = [
        played("p", 0, "", ending=Ending.STEP_LIMIT),
        played("p", 1, "", ""),
        played("q", 0, "", ending=Ending.STEP_LIMIT),
        played("q", 1, "", outcome=WRONG),
    ]
    selection = select(drawn, text, SelectionRules())
    assert {one.sample.key for one in selection.kept} == {("p", 1), ("q", 0)}
    assert selection.dropped == {Dropped.CUT_OFF: 1, Dropped.NOT_GOOD_ENOUGH: 1}
    assert {one.sample.key for one in select_randomly(drawn, 4, 0).kept} == {("p", 1), ("q", 1)}


def test_a_reply_that_was_cut_off_is_read_but_not_learned() -> None:
    call = (Call("", "ls", "a.py"),)
    steps = (Step("First", call), Step("And th", call, is_cut=True), Step("Done."))
    first, second = episode_conversations(Episode(AgentFormat.TEXT, "", "", steps, Ending.FINISHED))
    assert [[one.messages[at]["content"] for at in one.answers] for one in (first, second)] == [["First"], ["Done."]]
    assert ["And th" in str(one.messages) for one in (first, second)] == [False, True]


def test_what_a_program_said_before_a_malformed_reply_stays_in_an_episode_of_an_earlier_release() -> None:
    steps = (Step("Done."), Step("<call", format_error="Broken.", told="Run the tests."), Step("They pass."))
    (one,) = episode_conversations(Episode(AgentFormat.TOOLS, "", "", steps, Ending.FINISHED, tools=[]))
    assert [message["content"] for message in one.messages[2:]] == ["Done.", "Run the tests.", "They pass."]


def test_an_empty_reply_is_not_learned_from_an_episode_of_an_earlier_release() -> None:
    steps = (Step("Done."), Step("", told="Sure?"))
    (one,) = episode_conversations(Episode(AgentFormat.TOOLS, "", "", steps, Ending.FINISHED, tools=[]))
    assert one.answers == [2]


def test_different_patches_of_a_project_are_different_programs() -> None:
    task = project("p", {"a.py": "x = 0\n", "b.py": ""})
    patches = [Sample("p", 0, f"--- a/a.py\n+++ b/a.py\n-x = 0\n+x = {n}\n", SampleForm.PATCH) for n in (1, 2)]
    assert len({normalised_program(task, patch) for patch in patches} - {None}) == 2


def test_strict_passes_and_the_format_need_a_finished_episode(tmp_path: Path) -> None:
    mistaken = played("a", 4, "")
    assert mistaken.sample.episode is not None
    episode = replace(mistaken.sample.episode, steps=(Step("", format_error="No command."),))
    several = [
        played("a", 0, ""),
        played("a", 1, "", ending=Ending.STEP_LIMIT),
        played("a", 2, "", outcome=WRONG),
        played("a", 3, "", outcome=Outcome.NO_CODE),
        replace(mistaken, sample=replace(mistaken.sample, episode=episode)),
        played("b", 0, "", outcome=WRONG),
    ]
    lines = [encode_judged(JudgedSample(c.sample, c.verdict, Times())) for c in several]
    (tmp_path / "x.samples.jsonl").write_bytes(b"".join(lines))
    assert strict_counts(tmp_path / "x.json") == {"a": (5, 2), "b": (1, 0)}
    assert format_counts(tmp_path / "x.json") == {"a": (5, 2), "b": (1, 1)}


# The split


def project(name: str, texts: dict[str, str], **fields: Any) -> Problem:
    tree = Tree({path: content.encode() for path, content in texts.items()})
    return replace(problem(name, name), project=Project(tree, **{"editable": tuple(texts), "test": "true"} | fields))


def commit(order: int, repository: str = "mine") -> Problem:
    name = f"{repository}-{order}"
    metadata: dict[str, str | int] = {"commit": f"hash of {name}", "commit_order": order, "repository": repository}
    return replace(project(name, {}), prompt="Fix a bug", solution=f"patch of {name}", metadata=metadata)


def cloned(order: int, folder: str, origin: str, path: str = "a.py") -> Problem:
    """A commit that changes `path`."""
    before, after = (Tree({path: f"x = {value}".encode()}) for value in (10 * order, 10 * order + 1))
    return replace(commit(order, folder), project=commit_project(before, before, after, "true", Commit(origin)))


def instance(name: str, repository: str) -> Problem:
    work = Instance(name, repository, "a" * 40, "", "", (), (), "pytest")
    return replace(problem(name, name), instance=work, metadata={"repository": repository})


def function(name: str, source: str, original: str) -> Problem:
    blanked = {"m.py": source.replace(original, f"def {name}(): ...\n")}
    return replace(project(name, {"m.py": source}, files=blanked), blank=MaskedFunction(name, 1, (".",), original))


@pytest.mark.parametrize("seed", [0, 1])
def test_the_newest_commits_of_each_repository_test_and_the_oldest_are_trained_on(seed: int) -> None:
    mine = [commit(order) for order in (5, 100, 3, 8, 1, 9, 2, 7, 4, 6)]
    parts = split([*mine, *(commit(order, "other") for order in range(1000, 1004))], seed, dev=0.1, test=0.3)
    assert {one.id for one in parts.test} == {"mine-100", "mine-9", "mine-8", "other-1003"}
    assert [one.id for one in parts.dev] == ["mine-7"]
    assert overlap(parts.train, parts.test) == []  # although all have the same message
    reject_leaked_answers(parts)


def test_a_cherry_pick_of_a_test_commit_is_not_trained_on() -> None:
    assert overlap([replace(commit(1), solution=commit(2).solution)], [commit(2)]) == [("mine-1", "mine-2")]


F, G = "def f():\n    return 1\n", "def g():\n    return 2\n"
GREETING = 'def g():\n    return "Grüße"\n'
IN_LATIN_1 = Project(Tree({"m.py": GREETING.encode("latin-1")}), ("m.py",), "true")
UNSOLVED = project("held", {"a.py": "", "same.txt": "x"}, reference={"a.py": F, "same.txt": "x"})
TWO_FILES = project("held", {"a.py": "", "b.py": ""}, reference={"a.py": F, "b.py": G})


@pytest.mark.parametrize(
    ("trained", "held_out", "is_shown"),
    [
        (function("f", F + G, F), function("g", F + G, G), True),
        (function("f", F, F), function("g", G, G), False),
        (commit(2), commit(1), True),
        (commit(2, "other"), commit(1), False),
        (instance("a", "o/a"), instance("b", "o/a"), True),
        (instance("a", "o/a"), instance("b", "o/b"), False),
        (project("p", {"a.py": F}), UNSOLVED, True),
        (project("p", {"a.py": F}, hidden=("a.py",)), UNSOLVED, False),
        (project("p", {"a.py": "", "same.txt": "x"}), UNSOLVED, False),
        (problem("p", F), UNSOLVED, False),
        (project("p", {"a.py": F, "b.py": G}), TWO_FILES, True),
        (project("p", {"a.py": F, "b.py": ""}), TWO_FILES, False),  # it has only a part of the answer
        (project("p", {"a.py": F}), project("held", {"a.py": F}, reference={"a.py": F}), False),  # nothing to change
        (project("p", {"m.py": G.replace("\n", "\r\n").rstrip()}), function("g", G, G), True),
        (project("p", {"other.py": G}), function("g", G, G), False),
        (replace(problem("p", "p"), project=IN_LATIN_1), function("g", GREETING, GREETING), True),
        (cloned(2, "copy", "first"), cloned(1, "app", "first"), True),
        (cloned(2, "app", "shallow"), cloned(1, "app", "first"), True),
        (cloned(2, "app", "other", "b.py"), cloned(1, "app", "first"), False),
        (commit(1), commit(1), False),
        (commit(1, "o/a"), instance("b", "o/a"), True),
        (instance("a", "o/a"), UNSOLVED, False),
    ],
)
def test_a_training_workspace_must_not_show_a_held_out_answer(
    trained: Problem, held_out: Problem, is_shown: bool
) -> None:
    as_test, as_dev = Split((trained,), (), (held_out,)), Split((trained,), (held_out,), ())
    for parts, advice in ((as_test, "--train-prompts"), (as_dev, "--dev-share 0")):
        if is_shown:
            with pytest.raises(ProblemFileError, match=f"can show the answer to '{held_out.id}'.*{advice}"):
                reject_leaked_answers(parts)
        else:
            reject_leaked_answers(parts)


def test_a_training_workspace_must_not_show_the_answer_of_another_test_set() -> None:
    with pytest.raises(ProblemFileError, match="can show the answer to 'mine-1'"):
        reject_leaked_answers(Split((commit(2),), (), ()), also_tested=[(commit(1),)])


def test_the_answer_of_a_commit_that_deletes_a_file_is_found_in_another_project() -> None:
    before, after = Tree({"a.py": b"", "old.py": b"x"}), Tree({"a.py": F.encode()})
    held_out = replace(commit(1), project=commit_project(before, before, after, "true", Commit("origin")))
    with pytest.raises(ProblemFileError, match="can show the answer"):
        reject_leaked_answers(Split((project("p", {"a.py": F}),), (), (held_out,)))
