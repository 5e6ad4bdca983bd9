"""The teacher's settings, its place in the plan, and which of its samples are kept."""

from __future__ import annotations

from enum import StrEnum
from typing import Any

import pytest

from halo_forge.advice import from_stored, offer, say
from halo_forge.errors import UserError
from halo_forge.models.prompts.prompt_tokenizer import _USE_COMPLETIONS
from halo_forge.results.raft_run import Dropped
from halo_forge.training.examples.select import SelectionRules, select, select_randomly
from halo_forge.training.examples.tokenized import split_thinking, with_thinking
from halo_forge.training.raft.phase_specs import PhaseSpec, TrainingRunSpec
from halo_forge.training.spec import RaftSettings
from halo_forge.training.teacher import TEACHER, Teacher
from halo_forge.types import Sample, thinking
from support.results.rafting import candidate


@pytest.mark.parametrize(
    ("advice", "expected"),
    [
        ("[[--repetition-penalty 1.1]] ends most loops", "--teacher-option repetition-penalty=1.1 ends most loops"),
        ("[[--temperature -1]] is out of range", "--teacher-option temperature=-1 is out of range"),
        ("choose a provider with [[--request-field]]", "choose a provider with --teacher-option request-field"),
        ("name one: [[--model http://host/v1#big]]", "name one: --teacher http://host/v1#big"),
        (_USE_COMPLETIONS, "give a chat model, or --prompt-style completion"),
        ("try [[--engine transformers]]", "try --teacher-option engine=transformers"),
        (offer("add [[--sampling model]]", otherwise="give [[--temperature]]"), "give --teacher-option temperature"),
        ("leave [[--engine]] out", "leave --teacher-option engine out"),
        ("with [[--engine-option chat_template=FILE]]", "with --teacher-option engine-option=chat_template=FILE"),
        (
            "[[leave out]] [[--top-p]]",
            "leave out --teacher-option top-p (with an empty value: --teacher-option top-p=)",
        ),
        (
            "it has no [[--min-p]]; [[leave it out]]",
            "it has no --teacher-option min-p; leave it out (with an empty value: --teacher-option min-p=)",
        ),
        ("give [[--reasoning-effort]] instead", "give --teacher-option reasoning-effort instead"),
        ("it ignores [[--thinking off]]: m", "it ignores --teacher-option thinking=off: m"),
        ("only with [[--price-in]] or", "only with --teacher-option price-in or"),
        ("halo-forge sets that field; use [[--samples]]", "halo-forge sets that field; use --train-samples"),
    ],
)
def test_advice_for_the_teacher_names_options_of_the_training_commands(advice: str, expected: str) -> None:
    assert TEACHER.of(say(advice)) == expected


@pytest.mark.parametrize("text", ["hub/models--acme--model/x.gguf", "the server says: unknown argument '--top-k'"])
def test_paths_and_quoted_options_are_not_reworded_for_the_teacher(text: str) -> None:
    assert TEACHER.of(from_stored(text)) == text


@pytest.mark.parametrize("model", ["http://user:secret@localhost/v1", "@missing.txt"])
def test_a_wrong_address_is_blamed_on_the_teacher_once(model: str) -> None:
    with pytest.raises(UserError) as caught:
        Teacher(model).check()
    options = [word.rstrip(":") for word in str(caught.value).split() if word.startswith("--")]
    assert options in (["--teacher"], ["--teacher", "--teacher-option"])  # the second is for a key


def test_the_teacher_shares_prompts_and_judging_but_not_the_students_engine_or_thinking() -> None:
    options = ["think-budget=900", "top-p=", "concurrency=2", "request-field=a=1", "request-field=b=2"]
    student = {"engine": "transformers", "thinking": False, "system_prompt": "Hi", "time_limit": 2, "tries": 2}
    teacher = RaftSettings(teacher="big", teacher_option=options, **student).chosen_teacher()
    assert teacher is not None
    own = {"temperature": 0.8, "think_budget": 900, "request_field": {"a": 1, "b": 2}}
    assert teacher.settings.given() == {"system_prompt": "Hi", "time_limit": 2, "tries": 2, "concurrency": 2, **own}
    assert teacher.identity() == {"model": "big", **own}


@pytest.mark.parametrize("kind", [PhaseSpec, TrainingRunSpec])
def test_a_teachers_server_need_not_take_the_seed(kind: type[PhaseSpec]) -> None:
    spec = kind(model="big", prompts="demo", seed=7, top_p=0.5)
    assert (spec.chosen_sampling(), spec.sampling_settings().seed) == ({"top_p": "--top-p"}, 7)


def test_a_callers_enum_is_not_sent_to_the_child_process() -> None:
    class Effort(StrEnum):
        LOW = "low"

    value = RaftSettings(teacher="big", teacher_option={"reasoning_effort": Effort.LOW}).teacher_option[
        "reasoning_effort"
    ]
    assert (type(value), value) == (str, "low")
    nested = RaftSettings(teacher="big", teacher_option={"request_field": {"levels": [Effort.LOW]}}).teacher_option
    assert repr(nested) == "{'request_field': {'levels': ['low']}}"


@pytest.mark.parametrize("options", [{"top-p": ""}, ["top-p=", "engine-option="]])  # TOML has no None
def test_an_empty_value_is_not_inherited(options: Any) -> None:
    teacher = RaftSettings(teacher="big", teacher_option=options).chosen_teacher()
    assert teacher is not None
    assert teacher.settings.top_p is None


@pytest.mark.parametrize(
    ("settings", "says"),
    [
        ({"teacher_option": ["price-in=1"]}, "add --teacher MODEL"),
        ({"teacher": "big", "teacher_option": ["price-in=1"]}, "^--teacher-option price-out is missing"),
        ({"teacher": "big", "teacher_option": ["price-cached=1"]}, "add --teacher-option price-in and"),
        ({"teacher": "big", "teacher_option": ["request-field=top_p=1"]}, "use --teacher-option top-p$"),
        ({"teacher": "big", "teacher_option": ["request-field=model=a"]}, "use --teacher$"),
        ({"teacher": "big", "teacher_option": ["think-buget=1"]}, "did you mean 'think-budget'"),
        ({"teacher": "big", "teacher_option": ["thinking"]}, "write KEY=VALUE"),
        ({"teacher": "big", "teacher_option": 4096}, "4096: write KEY=VALUE"),
        ({"teacher": "big", "teacher_option": [True]}, "True: write KEY=VALUE"),
        ({"teacher": "big", "teacher_option": {"temperature": 99}}, "--teacher-option temperature=99"),
    ],
)
def test_a_wrong_option_of_the_teacher(settings: dict[str, Any], says: str) -> None:
    with pytest.raises(UserError, match=says):
        RaftSettings(**settings)


def test_a_sample_that_is_too_long_for_the_student_takes_no_place_of_another() -> None:
    drawn = [candidate("p", index, of_base=False) for index in range(4)]

    def unfit(one: Any) -> Dropped | None:
        return None if one.sample.index == 2 else Dropped.TOO_LONG

    for selection in (select(drawn, str, SelectionRules(per_problem=1), unfit), select_randomly(drawn, 1, 0, unfit)):
        assert (selection.kept, selection.dropped[Dropped.TOO_LONG]) == ((drawn[2],), 3)


def test_a_closing_tag_inside_a_program_is_not_the_end_of_thinking() -> None:
    text = "```python\ndef answer(text):\n    return text.split('</think>')[-1]\n```"
    assert split_thinking(Sample("p", 0, text)) == ("", text)


@pytest.mark.parametrize(
    ("text", "thought"),
    [
        ("<think>Cut at `</think>`.</think>\n\na", "Cut at `</think>`."),
        ("Hm.</think>a", "Hm."),
        ("\n<think></think>a", ""),
        ("Hm.</seed:think>a", "Hm."),
        ("Hm.[/THINK]a", "Hm."),
        ("Hm.</think>\n<think>So.</think>a", "Hm.</think>\n<think>So."),
        ("<|start|>assistant<|channel|>final<|message|>a", ""),
    ],
)
def test_thinking_ends_where_it_does_for_the_judge(text: str, thought: str) -> None:
    assert split_thinking(Sample("p", 0, text)) == (thought, "a")


def test_a_leftover_tag_does_not_hide_the_thinking_that_a_server_sent_apart() -> None:
    assert split_thinking(Sample("p", 0, "</think>\n\na", reasoning="Hm.")) == ("Hm.", "a")


def test_the_line_breaks_after_thinking_that_a_server_sent_apart_are_not_part_of_the_answer() -> None:
    assert split_thinking(Sample("p", 0, "\n\na\n", reasoning="\nHm.\n")) == ("Hm.", "a\n")
    assert split_thinking(Sample("p", 0, "\n\na")) == ("", "\n\na")


def test_a_thought_is_not_joined_to_a_tag_that_ends_with_a_word() -> None:
    gemma = thinking.Marks("<|channel>thought", "<channel|>")
    assert with_thinking(gemma, "", "Let me see.", "a") == "<|channel>thought\nLet me see.<channel|>a"


def test_the_thinking_after_an_introduction_does_not_take_in_the_answer() -> None:
    program = "```python\nprint('</think>')\n```"
    assert split_thinking(Sample("p", 0, f"Sure.\n<think>Hm.</think>\n{program}")) == ("Hm.", f"Sure.\n{program}")


def test_a_line_break_before_an_introduction_does_not_move_code_into_the_thinking() -> None:
    program = '```python\ntag = "</think>"\n```'
    assert split_thinking(Sample("p", 0, f"\nSure.\n<think>Hm.</think>\n{program}")) == ("Hm.", f"Sure.\n{program}")


def test_an_introduction_may_mention_the_opening_tag() -> None:
    assert split_thinking(Sample("p", 0, "No `<think>`.\n<think>Hm.</think>a")) == ("Hm.", "No `<think>`.\na")
