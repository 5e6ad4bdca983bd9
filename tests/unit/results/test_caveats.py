"""What qualifies a score is in the result and under the table, however few samples it concerns."""

import io
import json
from dataclasses import replace
from typing import Any

import pytest
from rich.console import Console

from halo_forge.comparison.resources import RESOURCES
from halo_forge.problems.base import ProblemSet
from halo_forge.problems.projects.commits import SHOWS_TESTS
from halo_forge.report.content.agent_text import effort_lines
from halo_forge.report.terminal.result import next_steps, render
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.schema import Result
from halo_forge.results.summary import summarize
from halo_forge.results.tries import with_tries
from halo_forge.runs.session.pipeline import with_unjudgeable
from halo_forge.store import JudgedSample, Times
from halo_forge.store.lines import decode_judged, encode_judged
from halo_forge.types import (
    Anomaly,
    Case,
    CustomTest,
    FinishReason,
    Language,
    LimitOverrides,
    Outcome,
    Problem,
    Sample,
    SampleForm,
    SamplingOverrides,
    Verdict,
)
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from halo_forge.types.project import Instance, Project, Tree
from halo_forge.types.verdict import ErrorCause
from support.runs.running import RESUME

PROBLEMS = [Problem(f"p{number}", "p", Language.CPP, cases=(Case("", "1"),)) for number in range(10)]
RUN = {"model": {"name": "m"}, "problems": {"name": "p", "languages": ["cpp"]}, "sandbox": {"tier": "strict"}}
TIMES = Times(1.0, 2.0, 3.0, 4.0, 0, 0)


def judged(
    problem: Problem, index: int, outcome: Outcome = Outcome.ACCEPTED, detail: str = "", **sample: Any
) -> JudgedSample:
    answer = Sample(problem.id, index, **{"text": f"```cpp\nint main() {{}} // {index}\n```", **sample})
    return JudgedSample(answer, Verdict(problem.id, index, outcome, True, detail=detail), TIMES)


def result(samples: list[JudgedSample], problems: list[Problem] = PROBLEMS, **sampling: Any) -> Result:
    run = {**RUN, "sampling": {"temperature": 0.7, **sampling}}
    return summarize(ProblemSet("p", "here", tuple(problems)), samples, (1,), run, len(samples))


def all_right(problems: list[Problem] = PROBLEMS, **sample: Any) -> list[JudgedSample]:
    return [judged(problem, index, **sample) for problem in problems for index in range(2)]


def kinds(found: Result) -> list[tuple[str, int | None, int | None]]:
    return [(caveat.kind, caveat.problems, caveat.samples) for caveat in found.caveats]


def shown(found: Result) -> str:
    console = Console(width=80, record=True, file=io.StringIO())
    console.print(render(found))
    return " ".join(console.export_text().split())


def test_a_clean_run_has_none() -> None:
    found = result([*all_right(), judged(PROBLEMS[0], 2, Outcome.WRONG_ANSWER)])
    assert (found.caveats, found.warnings) == ((), ())
    assert "WARNING" not in shown(found)


@pytest.mark.parametrize(
    ("kind", "outcome", "sample"),
    [
        ("prompt_too_long", Outcome.NO_CODE, {"text": "", "finish_reason": FinishReason.CONTEXT}),
        ("filtered", Outcome.NO_CODE, {"text": "", "finish_reason": FinishReason.FILTERED}),
        ("cut_off", Outcome.COMPILE_ERROR, {"text": "```cpp\nint main() {", "finish_reason": FinishReason.LENGTH}),
        ("only_reasoning", Outcome.NO_CODE, {"text": "<think>\nhm", "finish_reason": FinishReason.LENGTH}),
        ("only_reasoning", Outcome.NO_CODE, {"text": "<think>\nhm", "finish_reason": FinishReason.STOP}),
        ("missing_package", Outcome.RUNTIME_ERROR, {"detail": "ModuleNotFoundError: No module named 'numpy'"}),
        ("not_judged", Outcome.JUDGE_ERROR, {}),
    ],
)
def test_one_sample_of_many_is_enough(kind: str, outcome: Outcome, sample: dict[str, Any]) -> None:
    found = result([*all_right(), judged(PROBLEMS[3], 2, outcome, **sample)])
    assert kinds(found) == [(kind, 1, 1)]
    (sentence,) = found.warnings
    assert found.caveats[0].advice in sentence
    text = shown(found)
    assert text.index("pass@1") < text.index(sentence) < text.index("outcome")
    assert caveats_of(Result.model_validate(json.loads(found.model_dump_json()))) == found.caveats


IN_PYTHON = "```python\nprint(1)\n```\n```sh\npython a.py\n```"


def test_advice_is_no_warning_and_is_shown_only_on_request_beside_a_good_score(monkeypatch: pytest.MonkeyPatch) -> None:
    found = result([*all_right(), judged(PROBLEMS[3], 2, Outcome.COMPILE_ERROR, text=IN_PYTHON)])
    assert (kinds(found), found.warnings) == ([("other_language", 1, 1)], ())
    assert "answered in Python" not in shown(found)

    monkeypatch.setenv("HALO_FORGE_VERBOSE", "1")
    assert f"hint: {found.caveats[0]}" in shown(found)


def test_a_score_near_0_gets_the_one_hint_that_explains_most_failures() -> None:
    no_main = "undefined reference to `main'"
    samples = [judged(problem, 0, Outcome.COMPILE_ERROR, text=IN_PYTHON) for problem in PROBLEMS[:6]]
    samples += [judged(problem, 0, Outcome.COMPILE_ERROR, detail=no_main) for problem in PROBLEMS[6:]]
    found = result(samples)

    assert {"other_language", "no_main"} <= {caveat.kind for caveat in found.caveats}
    assert shown(found).count("hint: ") == 1
    assert "hint: 6 of 10 samples answered in Python" in shown(found)


def test_an_answer_that_passed_was_not_harmed_by_the_token_limit() -> None:
    assert kinds(result(all_right(finish_reason=FinishReason.LENGTH))) == []


@pytest.mark.parametrize(
    ("text", "is_cut"),
    [
        ("```cpp\nint main() {}\n```", False),
        ("```cpp\nint main() {}\n```\nThis program first", False),
        ("```cpp\nint main() {}\n```\nRun it with:\n```sh\ng++ a", False),
        ("```cpp\nint main() {}\n```\n" + "It prints the number, and then it ends at once, as asked. " * 9, False),
        ("```cpp\nint main() {\n  int a =", True),
        ("```cpp\nint main() {}\n``", False),
        ("#include <vector>\nint main() {\n  int a =", True),
        ("First we have to think about", True),
        ("Install it:\n```bash\napt install g++\n```\nThen we", True),
    ],
)
def test_the_token_limit_is_blamed_only_if_it_cut_the_code(text: str, is_cut: bool) -> None:
    cut = [judged(one, 0, Outcome.COMPILE_ERROR, text=text, finish_reason=FinishReason.LENGTH) for one in PROBLEMS[:3]]
    assert kinds(result([*all_right(PROBLEMS[3:]), *cut])) == ([("cut_off", 3, 3)] if is_cut else [])


@pytest.mark.parametrize(
    ("prompt", "count", "advice"),
    [
        ("Remove the vowels\nfrom the text", 1, None),
        ("Remove the vowels\nfrom text and return it", 1, None),
        ("from text.tools import f\n", 1, "name an environment"),
        ("import text\n", 1, "name an environment"),
        ("p", 5, "unless the model invented it"),
    ],
)
def test_a_module_that_the_model_invented_is_its_own_failure(prompt: str, count: int, advice: str | None) -> None:
    problems = [replace(problem, prompt=prompt) for problem in PROBLEMS]
    failed = [judged(one, 2, Outcome.RUNTIME_ERROR, "ModuleNotFoundError: No module named 'text'") for one in problems]
    found = result([*all_right(), *failed[:count]], problems)
    assert found.missing_modules == {"text": count}
    assert [caveat.advice.startswith(str(advice)) for caveat in found.caveats] == ([True] if advice else [])


def test_refused_later_tries_are_not_subtracted_from_the_first() -> None:
    problems, first = ProblemSet("p", "here", (PROBLEMS[0],)), judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER)
    refused = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="", refusal="too long", finish_reason=FinishReason.REFUSED)
    found = summarize(problems, [first], (1,), {**RUN, "tries": 3}, 1)
    found = with_tries(found, problems.problems, [(1, first), (2, refused), (3, refused)], None)
    assert ("refused_later", 1, 2) in kinds(found)


@pytest.mark.parametrize(("retried", "says"), [(0, "there is no rate after tries"), (1, "rate after tries assumes")])
def test_an_estimate_for_missing_tries_is_claimed_only_if_there_is_one(retried: int, says: str) -> None:
    first = [judged(problem, 0, Outcome.WRONG_ANSWER) for problem in PROBLEMS[:2]]
    found = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), first, (1,), {**RUN, "tries": 2}, 2)
    found = with_tries(found, PROBLEMS, [(2, judged(problem, 0)) for problem in PROBLEMS[:retried]], None)
    assert (found.pass_after_tries[2] is not None) == bool(retried)
    assert says in found.caveats[-1].what


def test_no_hidden_test_was_shown_if_every_first_try_passed() -> None:
    run = {**RUN, "tries": 2, "feedback": "full"}
    found = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), all_right(), (1,), run, 20)
    assert kinds(with_tries(found, PROBLEMS, [], None)) == []


@pytest.mark.parametrize("opening", ["<think>", ""])
def test_the_tokens_after_the_code_are_a_share_of_those_after_the_thinking(opening: str) -> None:
    text = f"{opening}{'hm ' * 5000}</think>\n```cpp\nint main() {{ cout << 1; }}\n```\n{'and ' * 80}"
    found = result([judged(PROBLEMS[0], 0, text=text, n_tokens=5100, think_tokens=5000)])
    assert found.after_code is not None
    assert 75 <= found.after_code.tokens <= 85


def test_a_command_beside_a_faulty_program_is_no_other_language() -> None:
    text = "```cpp\nint main( {}\n```\n```bash\ng++ a.cpp\n```\n```python\nprint(1)\n```"
    assert kinds(result([*all_right(), judged(PROBLEMS[0], 2, Outcome.COMPILE_ERROR, text=text)])) == []


def test_problems_without_tests_are_named_only_among_others_that_have_some() -> None:
    bare = [replace(problem, cases=()) for problem in PROBLEMS]
    mixed = result(all_right(), [*PROBLEMS[:9], bare[9]])
    assert kinds(mixed) == [("no_tests", 1, 2)]
    assert "'p9'" in mixed.warnings[0]
    assert kinds(result(all_right(), bare)) == [("only_compiled", None, None)]


@pytest.mark.parametrize(("commands", "is_suspect"), [(("date", "date"), True), (("date", "date -u"), False)])
def test_episodes_are_the_same_if_the_model_wrote_the_same(commands: tuple[str, str], is_suspect: bool) -> None:
    def episode(index: int) -> Episode:
        step = Step("", (Call(f"call {index}", commands[index], f"output {index}"),), prompt_tokens=100 + index)
        return Episode(AgentFormat.TOOLS, "", "", (step,), Ending.FINISHED)

    samples = [judged(problem, index, episode=episode(index)) for problem in PROBLEMS for index in range(2)]
    assert (("identical_samples", 10, 20) in kinds(result(samples))) == is_suspect


def test_the_same_text_for_every_sample_is_suspect_only_where_samples_should_differ() -> None:
    same = all_right(text="int main() {}")
    assert kinds(result(same)) == [("identical_samples", 10, 20)]
    assert kinds(result(same, temperature=0.0)) == []
    assert kinds(result(same, top_k=1)) == []
    assert kinds(result(same, [replace(one, sampling=SamplingOverrides(temperature=0.0)) for one in PROBLEMS])) == []
    assert kinds(result(same[:4] + all_right()[4:])) == []


def test_a_cause_that_all_samples_share_is_said_once() -> None:
    found = result(all_right(outcome=Outcome.NO_CODE, text="", finish_reason=FinishReason.CONTEXT))
    assert found.common_failure is not None
    assert kinds(found) == [("prompt_too_long", 10, 20)]


def test_a_result_that_lists_no_caveats_has_those_of_its_other_keys() -> None:
    stored = {"pass_at_k": {}, "warnings": ["A key is odd."], "unscored": 2, "missing_modules": {"numpy": 3}}
    found = caveats_of(Result.model_validate(stored))
    assert [(one.kind, one.samples) for one in found] == [("other", None), ("not_judged", 2), ("missing_package", 3)]
    assert str(found[0]) == "A key is odd."


@pytest.mark.parametrize("run", [{"sampling": None}, {"sampling": "greedy"}, {"model": "gpt", "sampling": {}}])
def test_another_tools_settings_may_have_any_form(run: dict[str, Any]) -> None:
    stored = {"pass_at_k": {}, "tokens": {"thinking_cut": 1, "truncated": 1}, "run": run}
    assert [caveat.kind for caveat in caveats_of(Result.model_validate(stored))] == ["only_reasoning"]


def test_passes_without_an_end_of_thinking_may_be_drafts() -> None:
    ended = judged(PROBLEMS[0], 0, text="Hm.</think>int main() {}")
    cut = judged(PROBLEMS[0], 1, finish_reason=FinishReason.LENGTH)
    assert kinds(result([ended, cut])) == [("perhaps_drafts", 1, 1)]
    assert kinds(result([judged(PROBLEMS[0], 0, text='auto end = "</think>";'), cut])) == []
    assert "while 1 sample has one" in result([ended, cut]).warnings[0]
    assert kinds(result([ended, judged(PROBLEMS[0], 1, finish_reason=FinishReason.STOP)])) == []

    plain = [judged(PROBLEMS[0], index, finish_reason=FinishReason.STOP) for index in (2, 3)]
    assert kinds(result([ended, cut, *plain])) == [("stray_end_marks", 1, 1)]


@pytest.mark.parametrize(("compiler", "expected"), [("mcs", [("old_compiler", 1, 1)]), ("csc", [])])
def test_what_mcs_refuses_may_be_valid(compiler: str, expected: list[tuple[str, int, int]]) -> None:
    problem = replace(PROBLEMS[0], language=Language.CSHARP)
    refused = JudgedSample(Sample("p0", 1, "class A {}"), Verdict("p0", 1, Outcome.COMPILE_ERROR, False), TIMES)
    run = {**RUN, "tools": {compiler: "1"}}
    assert (
        kinds(summarize(ProblemSet("p", "here", (problem,)), [judged(problem, 0), refused], (1,), run, 2)) == expected
    )


def test_a_comparison_that_differs_from_the_original_is_named() -> None:
    problems = [
        Problem("list", "p", Language.CSHARP, tests="Debug.Assert(F().Equals((new List<long>())));"),
        Problem("text", "p", Language.CSHARP, tests='Debug.Assert(F().Equals(("a")));'),
    ]
    assert kinds(result(all_right(problems), problems)) == [("compared_by_content", 1, 2)]


def test_functions_without_a_main_get_advice_in_place_of_the_linkers_words() -> None:
    detail = "/usr/bin/ld: Scrt1.o: in function `_start':\n(.text+0x17): undefined reference to `main'"
    found = result([judged(problem, 0, Outcome.COMPILE_ERROR, detail) for problem in PROBLEMS])
    assert kinds(found) == [("no_main", 10, 10)]
    assert "ask for a whole program in the prompt" in shown(found)
    other = detail.replace("`main'", "`main_loop()'")
    assert "no_main" not in str(kinds(result([judged(PROBLEMS[0], 0, Outcome.COMPILE_ERROR, other)])))


def test_refused_samples_from_a_file_have_their_caveat_without_the_servers_message() -> None:
    samples = all_right(outcome=Outcome.NO_CODE, text="", finish_reason=FinishReason.REFUSED)
    (caveat,) = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), samples, (1,), RUN, len(samples)).caveats
    assert (caveat.kind, caveat.samples) == ("refused", 20)
    assert "--" not in caveat.advice
    assert result(samples).caveats[0].advice.endswith("add --retry-refused (in a training, --fresh)")


def test_samples_that_a_server_refused_or_cut_are_not_also_a_common_failure() -> None:
    refused = {"text": "", "finish_reason": FinishReason.REFUSED, "refusal": "no"}
    cut = {"text": "```cpp\nint main() {", "finish_reason": FinishReason.LENGTH, "anomalies": (Anomaly.CONTEXT_FULL,)}
    for kind, sample in (("refused", refused), ("context_full", cut)):
        assert kinds(result([judged(problem, 0, Outcome.NO_CODE, **sample) for problem in PROBLEMS])) == [
            (kind, 10, 10)
        ]


@pytest.mark.parametrize("text", ["Hm, well. " * 50, "", "```python\nprint("])
def test_an_answer_that_the_context_cut_is_in_no_other_caveat(text: str) -> None:
    cut = {"text": text, "finish_reason": FinishReason.LENGTH, "anomalies": (Anomaly.CONTEXT_FULL,)}
    assert kinds(result([judged(one, 0, Outcome.NO_CODE, **cut) for one in PROBLEMS])) == [("context_full", 10, 10)]


def test_samples_that_got_no_episode_do_not_lower_the_tokens_per_episode() -> None:
    played = {"episode": Episode(AgentFormat.TEXT, "", "", (), Ending.STEP_LIMIT), "prompt_tokens": 600, "n_tokens": 60}
    samples = [judged(PROBLEMS[0], 0, **played), judged(PROBLEMS[1], 0, Outcome.JUDGE_ERROR, **played)]
    found = result(list(with_unjudgeable(samples, [replace(PROBLEMS[2], fault="no tests")], 1)))
    assert "tokens per episode: 600 in, 60 out" in " ".join(effort_lines(found))
    assert {resource.key: resource.of([found]) for resource in RESOURCES}["prompt_tokens_per_episode"] == 600


def test_an_answer_that_the_context_cut_has_not_reached_the_token_limit() -> None:
    cut = all_right(finish_reason=FinishReason.LENGTH, anomalies=(Anomaly.CONTEXT_FULL,))
    assert result(cut).tokens.truncated == 0


def test_several_causes_together_may_explain_a_common_failure() -> None:
    texts = ["<think>\nhm", "```cpp\nint main() {\n" + "int a;\n" * 50, "```cpp\nint main() {"]
    cut = {"outcome": Outcome.NO_CODE, "finish_reason": FinishReason.LENGTH}
    found = result([judged(one, index, text=text, **cut) for one in PROBLEMS for index, text in enumerate(texts)])
    assert found.common_failure is not None
    assert [kind for kind, _, _ in kinds(found)] == ["only_reasoning", "looping_answers", "cut_off"]


def test_faults_that_are_too_rare_for_a_caveat_do_not_hide_a_common_failure() -> None:
    cut = {"outcome": Outcome.NO_CODE, "finish_reason": FinishReason.LENGTH}
    texts = ["", "Hm, well. " * 50]
    samples = [judged(one, index, text=text, **cut) for one in PROBLEMS[:2] for index, text in enumerate(texts)]
    assert kinds(result(samples)) == [("common_failure", 2, 4)]


@pytest.mark.parametrize(("penalty", "advice"), [(None, "--repetition-penalty 1.1"), (1.1, "a higher --repetition")])
def test_no_penalty_is_advised_that_the_run_already_has(penalty: float | None, advice: str) -> None:
    loops = all_right(outcome=Outcome.NO_CODE, text="Hm, well. " * 50, finish_reason=FinishReason.LENGTH)
    assert advice in result(loops, repetition_penalty=penalty).caveats[0].advice


def test_a_high_temperature_is_named_before_the_token_limit() -> None:
    nonsense = {"text": "Zebra kettle", "finish_reason": FinishReason.LENGTH}
    samples = [judged(problem, 0, Outcome.NO_CODE, **nonsense) for problem in PROBLEMS]
    assert [kind for kind, _, _ in kinds(result(samples, temperature=3))] == ["high_temperature", "cut_off"]
    assert [kind for kind, _, _ in kinds(result(samples, temperature=1.5))] == ["cut_off"]
    assert kinds(result(all_right(), temperature=3)) == []


def test_a_high_temperature_does_not_affect_problems_with_their_own() -> None:
    problems = [replace(PROBLEMS[0], sampling=SamplingOverrides(temperature=0.0)), *PROBLEMS[1:]]
    found = result(all_right(outcome=Outcome.WRONG_ANSWER), problems, temperature=2)
    assert kinds(found) == [("high_temperature", None, 18)]


def test_invented_modules_do_not_hide_a_missing_package() -> None:
    details = [f"ModuleNotFoundError: No module named '{name}'" for name in ("aa", "bb", "cc", "numpy")]
    failed = [judged(PROBLEMS[0], index, Outcome.RUNTIME_ERROR, detail) for index, detail in enumerate(details, 2)]
    (caveat,) = result([*all_right(), *failed]).caveats
    assert "numpy is not installed" in caveat.what


@pytest.mark.parametrize("prompt", ["import os, shapely\n", "import numpy as np, shapely.ops\n"])
def test_a_package_is_real_wherever_a_problem_s_import_lists_it(prompt: str) -> None:
    problems = [replace(PROBLEMS[0], prompt=prompt)]
    failed = judged(problems[0], 0, Outcome.RUNTIME_ERROR, "ModuleNotFoundError: No module named 'shapely'")
    assert kinds(result([failed], problems)) == [("missing_package", 1, 1)]


def test_a_patch_that_imports_what_its_instance_lacks_misses_no_package() -> None:
    instance = Instance("p0", "a/b", "abcdef0", "", "", ("test_new",), (), "")
    problem = replace(PROBLEMS[0], cases=(), instance=instance)
    detail = "no test was reported\nModuleNotFoundError: No module named 'numpy'"
    found = result([judged(problem, 0, Outcome.RUNTIME_ERROR, detail, form=SampleForm.PATCH)], [problem])
    assert "missing_package" not in [caveat.kind for caveat in found.caveats]


def test_mixed_revisions_get_advice_that_also_suits_a_training() -> None:
    (caveat,) = result([judged(PROBLEMS[0], 0), replace(judged(PROBLEMS[0], 1), judge_revision=1)]).caveats
    assert caveat.advice == "repeat the command that judged them, or give the samples to benchmark score"


def test_mcs_is_not_blamed_for_an_answer_without_code() -> None:
    problem = replace(PROBLEMS[0], language=Language.CSHARP)
    no_code = JudgedSample(Sample("p0", 0, "Sorry."), Verdict("p0", 0, Outcome.NO_CODE, False), TIMES)
    assert (
        kinds(summarize(ProblemSet("p", "here", (problem,)), [no_code], (1,), RUN | {"tools": {"mcs": "1"}}, 1)) == []
    )


def test_an_empty_completion_is_not_also_a_program_without_main() -> None:
    empty = {"text": "", "form": SampleForm.COMPLETION}
    found = result(all_right(outcome=Outcome.COMPILE_ERROR, detail="undefined reference to `main'", **empty))
    assert kinds(found) == [("empty_answers", 10, 20)]


def test_a_missing_package_explains_a_failure_before_a_fault_of_the_answer() -> None:
    stub = {"text": "// TODO", "form": SampleForm.COMPLETION, "detail": "ModuleNotFoundError: No module named 'numpy'"}
    problems = [replace(problem, cases=(), tests="}") for problem in PROBLEMS]
    failed = [judged(problem, 2, Outcome.RUNTIME_ERROR, **stub) for problem in problems]
    assert kinds(result([*all_right(), *failed], problems)) == [("missing_package", 10, 10)]


def test_a_go_package_of_functions_has_no_main() -> None:
    failed = judged(PROBLEMS[0], 0, Outcome.COMPILE_ERROR, "go: no main packages to build")  # "package solution"
    assert kinds(result([failed])) == [("no_main", 1, 1)]
    assert kinds(result([replace(failed, sample=Sample("p0", 0, "package solution\nfunc main() {}"))])) == []


def test_java_misses_its_main_only_when_it_starts() -> None:
    detail = "exit status 1\nError: Main method not found in class Main, please define the main method as:"
    found = result([judged(PROBLEMS[0], 0, Outcome.RUNTIME_ERROR, detail)])
    assert kinds(found) == [("no_main", 1, 1)]
    assert found.caveats[0].what == "1 of 1 sample failed because there is no main function"  # it did compile


@pytest.mark.parametrize(("module", "is_missing"), [("numpy", True), ("numpy.typo", False)])
def test_a_package_is_not_missing_if_the_tests_import_a_part_that_it_lacks(module: str, is_missing: bool) -> None:
    assert (("missing_package", 1, 1) in kinds(result([whose_tests_lack(module)]))) is is_missing


def whose_tests_lack(module: str) -> JudgedSample:
    one = judged(PROBLEMS[0], 0, Outcome.JUDGE_ERROR, f"in any words: ModuleNotFoundError: No module named '{module}'")
    return replace(one, verdict=replace(one.verdict, cause=ErrorCause.UNUSABLE_TESTS))


def test_the_cause_in_a_line_of_an_earlier_release_is_read_from_its_detail() -> None:
    detail = "the tests can't be used: ModuleNotFoundError: No module named 'numpy'"
    stored = decode_judged(encode_judged(judged(PROBLEMS[0], 0, Outcome.JUDGE_ERROR, detail)))
    assert ("missing_package", 1, 1) in kinds(result([stored]))


def test_a_single_sample_without_a_verdict_is_not_called_them() -> None:
    (caveat,) = result([*all_right(), judged(PROBLEMS[0], 2, Outcome.JUDGE_ERROR)]).caveats
    assert caveat.what.startswith("1 sample could not be judged, and no rate includes such samples; ")


def test_a_problem_that_is_in_the_rates_is_not_said_to_be_unjudged() -> None:
    found = result([whose_tests_lack("numpy"), judged(PROBLEMS[0], 1, Outcome.NO_CODE)])
    (what,) = (caveat.what for caveat in found.caveats if caveat.kind == "missing_package")
    assert (found.total, what) == (1, "1 sample of 1 problem could not be judged because numpy is not installed")


def test_chat_answers_under_the_key_completion_do_not_hide_a_common_failure() -> None:
    found = result(all_right(outcome=Outcome.TIME_LIMIT, form=SampleForm.COMPLETION))
    assert [kind for kind, _, _ in kinds(found)] == ["chat_as_completion", "common_failure"]


def test_samples_without_an_answer_are_not_identical() -> None:
    hidden_thinking = all_right(outcome=Outcome.NO_CODE, text="<think>\n", finish_reason=FinishReason.LENGTH)
    assert kinds(result(hidden_thinking)) == [("only_reasoning", 10, 20)]
    no_steps = Episode(AgentFormat.TEXT, "", "", ())
    too_long = all_right(outcome=Outcome.NO_CODE, text="", finish_reason=FinishReason.CONTEXT, episode=no_steps)
    assert kinds(result(too_long)) == [("prompt_too_long", 10, 20)]


@pytest.mark.parametrize(
    ("own", "how_it_fails", "key"),
    [
        ({"limits": LimitOverrides(cpu_s=1)}, {"outcome": Outcome.TIME_LIMIT}, "time_limit"),
        ({"limits": LimitOverrides(memory_mb=64)}, {"outcome": Outcome.MEMORY_LIMIT}, "memory_limit"),
        (
            {"sampling": SamplingOverrides(max_tokens=8)},
            {"outcome": Outcome.COMPILE_ERROR, "text": "```cpp\nint main(", "finish_reason": FinishReason.LENGTH},
            "max_tokens",
        ),
    ],
)
def test_no_option_is_advised_against_a_problems_own_limit(
    own: dict[str, Any], how_it_fails: dict[str, Any], key: str
) -> None:
    problems = [replace(problem, **own) for problem in PROBLEMS]
    found = result([judged(problem, 0, **how_it_fails) for problem in problems], problems)
    (caveat,) = found.caveats
    assert f"raise the problems' own {key}" in str(caveat)


def test_both_token_limits_are_named_if_only_some_problems_have_their_own() -> None:
    problems = [replace(PROBLEMS[0], sampling=SamplingOverrides(max_tokens=8)), *PROBLEMS[1:]]
    cut = all_right(outcome=Outcome.COMPILE_ERROR, text="```cpp\nint main(", finish_reason=FinishReason.LENGTH)
    (caveat,) = result(cut, problems, temperature=0).caveats
    assert caveat.advice == "allow more with --max-tokens, or with a problem's own max_tokens if it has one"


@pytest.mark.parametrize(("own_limit", "is_suggested"), [(None, True), (8, False)])
def test_a_higher_token_limit_is_the_next_step_only_if_it_applies(own_limit: int | None, is_suggested: bool) -> None:
    problems = [replace(problem, sampling=SamplingOverrides(max_tokens=own_limit)) for problem in PROBLEMS]
    cut = all_right(outcome=Outcome.COMPILE_ERROR, text="```cpp\nint main(", finish_reason=FinishReason.LENGTH)
    found = result(cut, problems, max_tokens=512)
    found = found.model_copy(update={"path": "r.json", "run": found.run | {"samples": 2}})
    assert (
        "finish the answers that were cut; the others are kept"
        in dict(next_steps(found, "halo-forge", str, has_page=True))
    ) is is_suggested


@pytest.mark.parametrize(
    ("sample", "style", "is_suggested"),
    [
        ({"finish_reason": FinishReason.LENGTH}, "chat", True),
        ({"finish_reason": FinishReason.LENGTH}, "completion", False),
        ({"finish_reason": FinishReason.STOP}, "chat", False),
        ({"finish_reason": FinishReason.LENGTH, "anomalies": (Anomaly.CONTEXT_FULL,)}, "chat", False),
    ],
)
def test_a_budget_is_the_next_step_only_if_it_can_help(sample: dict[str, Any], style: str, is_suggested: bool) -> None:
    found = result(all_right(outcome=Outcome.NO_CODE, text="<think>Hm", **sample), max_tokens=512, prompt_style=style)
    found = found.model_copy(update={"path": "r.json", "run": found.run | {"samples": 2}})
    steps = next_steps(found, "halo-forge", str, has_page=True)
    assert any("--think-budget" in command for _, command in steps) is is_suggested


@pytest.mark.parametrize(("outcome", "is_suggested"), [(Outcome.WRONG_ANSWER, True), (Outcome.TIME_LIMIT, False)])
def test_more_samples_are_no_next_step_after_a_common_failure(outcome: Outcome, is_suggested: bool) -> None:
    found = result(all_right(outcome=outcome), max_tokens=512, temperature=0.7)
    found = found.model_copy(update={"path": "r.json", "run": found.run | {"samples": 2}, "pass_at_k": {10: None}})
    assert any("--samples" in command for _, command in next_steps(found, "", str, has_page=True)) is is_suggested


def test_a_later_try_may_have_reached_its_problems_own_limit() -> None:
    problem = replace(PROBLEMS[0], sampling=SamplingOverrides(max_tokens=8))
    problems, first = ProblemSet("p", "here", (problem,)), judged(problem, 0, Outcome.WRONG_ANSWER)
    cut = judged(problem, 0, Outcome.COMPILE_ERROR, text="```cpp\nint main(", finish_reason=FinishReason.LENGTH)
    found = summarize(problems, [first], (1,), {**RUN, "tries": 2, "sampling": {"temperature": 0}}, 1)
    (caveat,) = with_tries(found, problems.problems, [(1, first), (2, cut)], None).caveats
    assert "own max_tokens" in caveat.advice


def test_a_later_try_that_is_cut_off_while_thinking_has_a_caveat() -> None:
    problem = PROBLEMS[0]
    problems, first = ProblemSet("p", "here", (problem,)), judged(problem, 0, Outcome.WRONG_ANSWER)
    cut = judged(problem, 0, Outcome.NO_CODE, text="<think>\nhm", finish_reason=FinishReason.LENGTH)
    found = summarize(problems, [first], (1,), {**RUN, "tries": 2, "sampling": {"temperature": 0}}, 1)
    (caveat,) = with_tries(found, problems.problems, [(1, first), (2, cut)], None).caveats
    assert (caveat.kind, caveat.samples, caveat.advice) == ("only_reasoning_later", 1, "allow more with --think-budget")
    assert "1 of 1 later try had only reasoning" in caveat.what


def test_no_budget_is_advised_for_completion_prompts_which_refuse_it() -> None:
    samples = all_right(outcome=Outcome.NO_CODE, text="<think>\nhm", finish_reason=FinishReason.LENGTH)
    assert result(samples).caveats[0].advice == "allow more with --think-budget"
    assert result(samples, prompt_style="completion").caveats[0].advice == "allow more with --max-tokens"


def of_a_function(samples: list[JudgedSample], problems: list[Problem] = PROBLEMS) -> Result:
    run = {**RUN, "model": {"name": "f", "engine": "function"}, "sampling": {"temperature": None}}
    return summarize(ProblemSet("p", "here", tuple(problems)), samples, (1,), run, len(samples))


def test_a_function_does_not_get_a_problems_own_temperature() -> None:
    problems = [replace(problem, sampling=SamplingOverrides(temperature=2)) for problem in PROBLEMS]
    assert kinds(of_a_function(all_right(outcome=Outcome.WRONG_ANSWER), problems)) == []


def test_no_budget_is_advised_for_a_function_which_refuses_it() -> None:
    (caveat,) = of_a_function(all_right(outcome=Outcome.NO_CODE, text="<think>\nhm")).caveats
    assert caveat.advice == "sample them again with a higher token limit"


def test_another_agent_format_is_advised_only_in_a_way_that_is_accepted() -> None:
    broken = Episode(AgentFormat.TEXT, "", "", (Step("ls", format_error="no call"),), Ending.FORMAT_ERRORS)
    samples = [judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER, episode=broken)]
    assert "--" not in of_a_function(samples).caveats[0].advice  # it cannot call tools
    with_config = result(samples, agent={"format": "text", "prompts": "mini-swe-agent 0"})
    assert "if the engine has tool calls, or an --agent-config for that format" in with_config.caveats[0].advice


def test_a_training_is_not_told_to_continue_its_episodes_because_it_refuses_another_step_limit() -> None:
    episode = Episode(AgentFormat.TEXT, "", "", (Step("ls"),), Ending.STEP_LIMIT)
    (caveat,) = result([judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER, episode=episode)]).caveats
    assert caveat.advice == "a higher --max-steps continues them, except in a training"


def test_more_tokens_are_advised_for_thinking_only_where_they_can_be_given_and_help() -> None:
    thought = {"outcome": Outcome.NO_CODE, "text": "<think>\nhm"}
    assert "--stop" in result(all_right(finish_reason=FinishReason.STOP, **thought)).caveats[0].advice

    limited = [replace(problem, sampling=SamplingOverrides(max_tokens=8)) for problem in PROBLEMS]
    cut = all_right(finish_reason=FinishReason.LENGTH, **thought)
    assert result(cut, limited, prompt_style="completion").caveats[0].advice == "raise the problems' own max_tokens"

    run = {"model": {"engine": "function"}, "sampling": {"temperature": None}}
    found = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), all_right(**thought), (1,), run, 20)
    assert found.caveats[0].advice == "sample them again with a higher token limit"


def test_no_budget_is_advised_for_thinking_that_the_servers_context_cut() -> None:
    cut = {"text": "<think>\n", "finish_reason": FinishReason.LENGTH}
    samples = all_right(outcome=Outcome.NO_CODE, anomalies=(Anomaly.CONTEXT_FULL,), **cut)
    assert (kinds(result(samples)), result(samples).tokens.thinking_cut) == ([("context_full", 10, 20)], 20)
    assert ("only_reasoning", 1, 1) in kinds(result([*samples, judged(PROBLEMS[0], 2, Outcome.NO_CODE, **cut)]))


def test_an_episode_whose_task_did_not_fit_has_one_caveat() -> None:
    full = Episode(AgentFormat.TEXT, "", "", (), Ending.CONTEXT_FULL)
    too_long = all_right(outcome=Outcome.NO_CODE, text="", finish_reason=FinishReason.CONTEXT, episode=full)
    assert kinds(result(too_long)) == [("prompt_too_long", 10, 20)]
    later = judged(PROBLEMS[0], 2, Outcome.WRONG_ANSWER, episode=replace(full, steps=(Step("ls"),)))
    assert ("agent_context_full", None, 1) in kinds(result([*too_long, later]))


@pytest.mark.parametrize(
    ("anomalies", "ending"), [((Anomaly.CONTEXT_FULL,), Ending.FINISHED), ((), Ending.CONTEXT_FULL)]
)
def test_no_token_limit_is_advised_for_replies_that_the_context_cut(anomalies: tuple[str, ...], ending: Ending) -> None:
    cut = Episode(AgentFormat.TEXT, "", "", (Step("l", is_cut=True, anomalies=anomalies),), ending)
    broken = Episode(AgentFormat.TEXT, "", "", (Step("ls", format_error="no call"),), Ending.FORMAT_ERRORS)
    samples = [judged(PROBLEMS[0], i, Outcome.WRONG_ANSWER, episode=one) for i, one in enumerate((cut, broken))]
    advice = {caveat.kind: caveat.advice for caveat in result(samples).caveats}
    assert advice["agent_format_errors"].startswith("try --agent-format")


@pytest.mark.parametrize(("without_calls", "is_warned"), [(1, False), (4, True)])
def test_many_episodes_without_a_command_get_a_warning(without_calls: int, is_warned: bool) -> None:
    def episode(number: int) -> Episode:
        calls = () if number < without_calls else (Call("", "ls", "a.py"),)
        return Episode(AgentFormat.TEXT, "", "", (Step(f"reply {number}", calls=calls),), Ending.FINISHED)

    samples = [judged(one, 0, Outcome.WRONG_ANSWER, episode=episode(i)) for i, one in enumerate(PROBLEMS)]
    assert (("agent_no_commands", without_calls, without_calls) in kinds(result(samples))) == is_warned

    Console(file=(shown := io.StringIO()), width=200).print(render(result(samples)))
    assert ("ran no command" in shown.getvalue()) == is_warned


def test_a_temperature_that_was_left_to_the_server_may_be_0() -> None:
    assert kinds(result(all_right(text="int main() {}"), temperature=None)) == []


@pytest.mark.parametrize(("of_run", "own", "expected"), [(2, 0, []), (0.7, 2, [("high_temperature", 10, 20)])])
def test_a_problems_own_temperature_counts(of_run: float, own: float, expected: list[tuple[str, int, int]]) -> None:
    problems = [replace(problem, sampling=SamplingOverrides(temperature=own)) for problem in PROBLEMS]
    assert kinds(result(all_right(outcome=Outcome.WRONG_ANSWER), problems, temperature=of_run)) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("```\nint main( {}\n```\nRun it with:\n```bash\ng++ a.cpp\n```", []),
        ("~~~\nint main( {}\n~~~\nRun it with:\n~~~bash\ng++ a.cpp\n~~~", []),
        ("The idea:\n```python\nprint(1)\n```\nIn C++:\n```\nint main( {}\n```", []),
        ("```python\nprint(1)\n```\nOutput:\n```\n1\n```", [("other_language", 1, 1)]),
        ("```bash\necho 1\n```", [("other_language", 1, 1)]),
    ],
)
def test_a_command_beside_an_unlabelled_program_is_no_other_language(text: str, expected: list[Any]) -> None:
    assert kinds(result([*all_right(), judged(PROBLEMS[0], 2, Outcome.COMPILE_ERROR, text=text)])) == expected


def test_no_budget_is_advised_because_another_answer_reached_the_token_limit() -> None:
    thought = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="<think>hm", finish_reason=FinishReason.STOP)
    cut = judged(PROBLEMS[1], 0, Outcome.COMPILE_ERROR, text="```cpp\nint main(", finish_reason=FinishReason.LENGTH)
    assert result([thought, cut]).caveats[0].advice.startswith("none reached the token limit")


def with_second_try(first: JudgedSample, *second: JudgedSample) -> Result:
    problems = ProblemSet("p", "here", (PROBLEMS[0],))
    run = {**RUN, "samples": 1, "tries": 2, "sampling": {"temperature": 0, "max_tokens": 512}}
    tries = [(1, first), *((2, one) for one in second)]
    return with_tries(summarize(problems, [first], (1,), run, 1), problems.problems, tries, None)


def test_no_budget_is_advised_for_a_later_try_that_stopped_thinking_by_itself() -> None:
    thought = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="<think>hm", finish_reason=FinishReason.STOP)
    assert [caveat.advice[:12] for caveat in with_second_try(thought, thought).caveats] == ["none reached"] * 2


def test_the_next_step_for_first_tries_does_not_follow_the_advice_for_later_ones() -> None:
    thought = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="<think>hm", finish_reason=FinishReason.STOP)
    cut = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="<think>hm", finish_reason=FinishReason.LENGTH)
    assert list(next_steps(with_second_try(thought, cut), "halo-forge", str, has_page=True)) == []


def test_resuming_is_the_only_next_step_while_later_tries_are_missing() -> None:
    found = with_second_try(judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER))
    assert list(next_steps(found, "halo-forge", str, has_page=False)) == []


def test_the_advice_for_missing_samples_does_not_discard_those_of_a_fresh_run() -> None:
    incomplete = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), all_right(), (1,), RUN, 21)
    for found in (incomplete, with_second_try(judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER))):
        assert [caveat.advice for caveat in found.caveats] == [RESUME]


@pytest.mark.parametrize(("own_limit", "advice"), [(None, "with --max-tokens"), (8, "the problems' own max_tokens")])
@pytest.mark.parametrize("ending", [Ending.TOKEN_LIMIT, Ending.FORMAT_ERRORS], ids=["now", "earlier releases"])
def test_an_agents_cut_replies_name_the_limit_that_cut_them(own_limit: int | None, advice: str, ending: Ending) -> None:
    problem = replace(PROBLEMS[0], sampling=SamplingOverrides(max_tokens=own_limit))
    cut = Episode(AgentFormat.TEXT, "", "", (Step("l", format_error="cut", is_cut=True),), ending)
    found = result([judged(problem, 0, Outcome.WRONG_ANSWER, episode=cut)], [problem])
    (caveat,) = found.caveats
    assert caveat.advice.endswith(advice)
    assert found.agent is not None
    assert (found.agent.format_errors, found.agent.cut_replies) == (0, 1)


@pytest.mark.parametrize(
    ("editable", "is_missing"), [("shop.py", False), ("src/shop/*.py", False), ("*.py", True), ("a/shop.py", True)]
)
def test_a_module_that_the_answer_had_to_write_is_no_missing_package(editable: str, is_missing: bool) -> None:
    problems = [replace(problem, cases=(), project=Project(Tree(), (editable,), "true")) for problem in PROBLEMS]
    detail = "no test was reported\nModuleNotFoundError: No module named 'shop'"
    found = result([judged(problem, 0, Outcome.RUNTIME_ERROR, detail) for problem in problems], problems)
    assert bool(found.missing_modules) is is_missing
    assert any("--python" in caveat.advice for caveat in found.caveats) is is_missing


@pytest.mark.parametrize(("module", "is_missing"), [("shop", False), ("numpy", True)])
def test_the_reference_shows_which_modules_of_a_pattern_the_answer_had_to_write(module: str, is_missing: bool) -> None:
    project = Project(Tree(), ("*.py",), "true", reference={"shop.py": "import numpy"})
    problem, detail = (
        replace(PROBLEMS[0], cases=(), project=project),
        f"ModuleNotFoundError: No module named '{module}'",
    )
    assert bool(result([judged(problem, 0, Outcome.RUNTIME_ERROR, detail)], [problem]).missing_modules) is is_missing


def test_an_edit_of_a_projects_file_in_a_second_language_is_no_other_language() -> None:
    problem = replace(PROBLEMS[0], cases=(), project=Project(Tree(), ("a.cpp", "b.js"), "true"))
    found = result([judged(problem, 0, Outcome.COMPILE_ERROR, text="b.js\n```javascript\nx = (\n```")], [problem])
    assert "other_language" not in [caveat.kind for caveat in found.caveats]


@pytest.mark.parametrize(("finish", "kind"), [(FinishReason.STOP, "only_reasoning"), (FinishReason.LENGTH, "cut_off")])
def test_finished_thinking_without_an_answer_is_only_reasoning_unless_it_is_cut(
    finish: FinishReason, kind: str
) -> None:
    samples = all_right(outcome=Outcome.NO_CODE, text="<think>hm</think>\n", finish_reason=finish)
    assert kinds(result(samples, temperature=0)) == [(kind, 10, 20)]


def test_no_higher_token_limit_is_advised_for_a_file_whose_samples_did_not_reach_it() -> None:
    samples = all_right(outcome=Outcome.NO_CODE, text="<think>\nhm", finish_reason=FinishReason.STOP)
    (caveat,) = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), samples, (1,), RUN, 20).caveats
    assert caveat.advice.startswith("none reached the token limit, so see whether a stop sequence")


def test_the_step_limit_explains_that_no_episode_changed_a_file() -> None:
    episode = Episode(AgentFormat.TEXT, "", "", (Step("ls"),), Ending.STEP_LIMIT)
    samples = [judged(problem, 0, Outcome.NO_CODE, text="", episode=episode) for problem in PROBLEMS]
    assert kinds(result(samples)) == [("agent_step_limit", None, 10)]


@pytest.mark.parametrize(("link", "modules"), [("", {}), ("\n… another exception occurred:\n\n", {"scipy": 1})])
def test_a_failed_import_that_was_only_printed_is_no_missing_package(link: str, modules: dict[str, int]) -> None:
    start = "Traceback (most recent call last):\n"
    detail = f"exit status 1\n{start}ModuleNotFoundError: No module named 'scipy'\n{link}{start}KeyError: 1"
    assert result([judged(PROBLEMS[0], 0, Outcome.RUNTIME_ERROR, detail)]).missing_modules == modules


def test_the_thinking_in_an_older_result_of_a_file_may_have_been_cut() -> None:
    stored = {"pass_at_k": {}, "tokens": {"thinking_cut": 1}, "run": RUN}
    assert caveats_of(Result.model_validate(stored))[0].advice == "sample them again with a higher token limit"


@pytest.mark.parametrize("source", ["http://localhost/v1#qwen", "http://a/v1#qwen, http://b/v1#qwen"])
def test_another_model_is_named_beside_the_requested_one_and_not_its_label(source: str) -> None:
    run = {**RUN, "model": {"name": "baseline", "source": source}}
    samples = all_right(model="llama", anomalies=(Anomaly.OTHER_MODEL,))
    (caveat,) = summarize(ProblemSet("p", "here", tuple(PROBLEMS)), samples, (1,), run, 20).caveats
    assert caveat.what.endswith("llama, not qwen")


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        ({"model": "v1"}, []),
        ({"model": "v2"}, ["several_models_later"]),
        ({"anomalies": (Anomaly.THOUGHT_ANYWAY,)}, ["thought_anyway_later"]),
    ],
)
def test_the_replies_of_later_tries_are_checked_too(later: dict[str, Any], expected: list[str]) -> None:
    found = with_second_try(judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER, model="v1"), judged(PROBLEMS[0], 0, **later))
    assert [caveat.kind for caveat in found.caveats] == expected


def test_the_model_may_change_within_an_episode() -> None:
    episode = Episode(AgentFormat.TEXT, "", "", (Step("ls", model="v1"), Step("Done.", model="v2")), Ending.FINISHED)
    assert kinds(result([judged(PROBLEMS[0], 0, model="v1", episode=episode)])) == [("several_models", 1, 1)]


def test_full_feedback_is_not_said_to_have_shown_tests_to_an_answer_without_code() -> None:
    first = judged(PROBLEMS[0], 0, Outcome.NO_CODE, text="No.")
    found = summarize(
        ProblemSet("p", "here", (PROBLEMS[0],)), [first], (1,), {**RUN, "tries": 2, "feedback": "full"}, 1
    )
    (caveat,) = with_tries(found, PROBLEMS, [(2, first)], None).caveats
    assert caveat.what.startswith("--feedback full can show")


def test_shown_tests_do_not_mean_that_the_run_had_an_agent() -> None:
    problem = replace(PROBLEMS[0], metadata={SHOWS_TESTS: True})
    assert "an agent can read" in result([judged(problem, 0)], [problem]).caveats[0].what


@pytest.mark.parametrize(
    ("python", "prefix", "is_missing"), [("$PYTHON", "", True), ("python3", "", False), ("$PYTHON", "note: ", False)]
)
def test_a_package_may_be_missing_under_a_custom_command(python: str, prefix: str, is_missing: bool) -> None:
    problem = replace(PROBLEMS[0], cases=(), custom=CustomTest(f"{python} solution.py"))
    failed = judged(problem, 0, Outcome.WRONG_ANSWER, f"{prefix}ModuleNotFoundError: No module named 'numpy'")
    assert kinds(result([failed], [problem])) == [("missing_package", 1, 1)] * is_missing


@pytest.mark.parametrize(("asked", "answered"), [(Language.PYTHON, "csharp"), (Language.CSHARP, "python")])
def test_mcs_is_blamed_by_the_language_that_an_answer_chose(asked: Language, answered: str) -> None:
    problem = replace(PROBLEMS[0], language=asked, any_language=True)
    failed = judged(problem, 0, Outcome.COMPILE_ERROR, text=f"```{answered}\nclass A {{\n```")
    found = summarize(ProblemSet("p", "here", (problem,)), [failed], (1,), RUN | {"tools": {"mcs": "1"}}, 1)
    assert kinds(found) == [("old_compiler", 1, 1)] * (answered == "csharp")


@pytest.mark.parametrize(
    ("before", "after", "saved"),
    [
        ("", "and ", range(1)),
        ("<think>hm</think>", "<think>\n", range(80, 96)),
        ("<think>嗯</think>", "", range(80, 96)),
    ],
)
def test_only_tokens_that_an_early_stop_can_save_are_counted(before: str, after: str, saved: range) -> None:
    text = f"{before}\n```cpp\nint main() {{ cout << 1; }}\n```\n{after}{'and ' * 200}"
    found = result([judged(PROBLEMS[0], 0, text=text, n_tokens=115, think_tokens=20)])
    assert found.after_code is not None
    assert found.after_code.tokens in saved


def test_another_model_in_the_first_try_is_not_called_a_version() -> None:
    first = judged(PROBLEMS[0], 0, Outcome.WRONG_ANSWER, model="llama", anomalies=(Anomaly.OTHER_MODEL,))
    found = with_second_try(first, judged(PROBLEMS[0], 0, model="qwen"))
    assert [caveat.kind for caveat in found.caveats] == ["other_model"]
