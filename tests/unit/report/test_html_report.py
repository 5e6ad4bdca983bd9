"""What the HTML report is made of: data that cannot break out, cuts that are said, charts that say what they should."""

from __future__ import annotations

import base64
import hashlib
import json
import random
import re
import xml.etree.ElementTree as ET
import zlib
from dataclasses import replace
from typing import Any

import pytest

from halo_forge._util.truncate import CUT, LEFT_OUT
from halo_forge.comparison import Requirement, Rule
from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.types import Comparison
from halo_forge.problems.jsonl import StoredProblem
from halo_forge.report.content.chart_data import curves, outcome_bars
from halo_forge.report.html import to_html
from halo_forge.report.html.charts import line_chart, outcome_chart, pass_at_k_chart
from halo_forge.report.html.packing import LARGEST_BYTES, Packed, pack
from halo_forge.report.html.task_starts import task_starts
from halo_forge.results.failure_facts import outline_of
from halo_forge.results.reading.companion_files import ResultEvidence, StoredAnswer
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject, Outcome, Sample, Verdict
from halo_forge.types.episode import AgentFormat, Call, Ending, Episode, Step
from support.results.comparing import changed, discordant, result
from support.results.reporting import HOSTILE, Structure

PAIRS = [(4, 1), (4, 0), (4, 4)]


def one(**changes: Any) -> Comparison:
    only = changed(result("a", PAIRS), **changes)
    return build_comparison([only], only.name, (1,))


def evidence(*texts: str, problem: str = "p0", outcome: Outcome = Outcome.WRONG_ANSWER) -> ResultEvidence:
    answers = (
        StoredAnswer(Sample(problem, i, text), Verdict(problem, i, outcome, True, detail=text))
        for i, text in enumerate(texts)
    )
    return ResultEvidence(tuple(answers), {problem: StoredProblem(problem, "the prompt", "python")})


def opened(block: str) -> Any:
    return json.loads(zlib.decompress(base64.b64decode(block)))


def test_texts_come_back_whatever_is_in_them() -> None:
    short = [text for text in HOSTILE if len(text) < 1000]
    (block, *_) = pack(one(), [evidence(*short)]).blocks
    assert re.fullmatch(r"[A-Za-z0-9+/=]+", block)
    assert [answer["text"] for answer in opened(block)["answers"][0]] == short
    assert opened(block)["stored"]["prompt"] == "the prompt"


def test_markup_in_names_and_settings_stays_text() -> None:
    payload = "</script><img src=x onerror=alert(1)>\u202e\x00"
    hostile: JSONObject = {"model": {"name": payload}, payload: [payload], "problems": {"name": payload}}
    comparison = one(name="</title><script>alert(1)</script>", run=hostile, hardware={payload: 1.0})
    page = to_html(comparison, [evidence(problem="<script>alert(2)</script>")]).decode()
    structure = Structure(page)
    assert structure.tags.count("script") == 3
    assert "img" not in structure.tags
    assert payload not in page
    assert "\x00" not in page
    assert "\u202e" not in page


def test_the_policy_names_the_one_script() -> None:
    structure = Structure(to_html(one(), [evidence("x")]).decode())
    assert "default-src 'none'" in structure.policy
    assert "unsafe" not in structure.policy
    (digest,) = re.findall(r"script-src '(sha256-[^']+)'", structure.policy)
    script = structure.scripts[-1]
    assert digest == f"sha256-{base64.b64encode(hashlib.sha256(script.encode()).digest()).decode()}"


def test_nothing_in_the_page_names_another_place() -> None:
    page = to_html(one(), [evidence("x")]).decode()
    assert not re.search(r"https?:|//www|@import|url\(", page)


def random_text(seed: int, length: int) -> str:
    return "".join(random.Random(seed).choices("abcdefghijklmnopqrstuvwxyz0123456789\n", k=length))


def packed_of(lengths: list[int], largest: int) -> Packed:
    texts = [random_text(i, length) for i, length in enumerate(lengths)]
    found = [evidence(text, problem=f"p{i}") for i, text in enumerate(texts)]
    together = ResultEvidence(tuple(a for e in found for a in e.answers), {})
    return pack(one(), [together], largest)


def test_what_fits_is_whole() -> None:
    packed = packed_of([5000, 10, 20_000], LARGEST_BYTES)
    assert packed.cuts == ()
    assert [len(opened(block)["answers"][0][0]["text"]) for block in packed.blocks] == [5000, 10, 20_000]


def test_long_answers_are_cut_first() -> None:
    packed = packed_of([50_000, 10, 50_000], 20_000)
    assert packed.cuts[0] == "2 long answers are shortened, starting with any thinking; halo-forge view shows all."
    assert sum(map(len, packed.blocks)) <= 20_000
    assert [len(LEFT_OUT.sub("", opened(block)["answers"][0][0]["text"])) for block in packed.blocks] == [
        4000,
        10,
        4000,
    ]


def test_then_the_last_problems_lose_their_texts() -> None:
    packed = packed_of([900] * 3, 1700)
    assert packed.cuts == (
        "The texts of the last problems are left out so that the file stays small: 2 of 3 problems.",
    )
    assert [bool(block) for block in packed.blocks] == [True, False, False]
    assert [problem["outcomes"] for problem in packed.index["problems"]] == [["W"], ["W"], ["W"]]


def test_answers_that_were_cut_before_are_counted() -> None:
    assert pack(one(), [evidence("x" * 10 + CUT)]).cuts[0].startswith("1 long answer is shortened")


def test_samples_come_in_their_order() -> None:
    shuffled = evidence("b", "a", "c")
    shuffled = replace(shuffled, answers=shuffled.answers[::-1])
    (block, *_) = pack(one(), [shuffled]).blocks
    assert [answer["index"] for answer in opened(block)["answers"][0]] == [0, 1, 2]


def test_curves_go_as_far_as_every_problem_has_samples() -> None:
    (curve,) = curves(one())
    assert list(curve.points) == [1, 2, 3, 4]
    assert curve.points[1].value == pytest.approx(5 / 12)
    assert curve.points[4].value == pytest.approx(2 / 3)
    many = result("b", [(5000, 100)] * 2)
    points = list(curves(build_comparison([many], "b", (1,)))[0].points)
    assert points[0] == 1
    assert points[-1] == 5000
    assert len(points) <= 24


def test_a_result_with_totals_only_has_the_points_that_it_states() -> None:
    totals = Result(path="t.json", name="t", total=10, passed=3, solved=4, pass_at_k={1: 0.3, 10: None})
    (curve,) = curves(build_comparison([totals], "t", (1,)))
    assert {k: estimate.value for k, estimate in curve.points.items()} == {1: 0.3}
    assert "<html" in to_html(build_comparison([totals], "t", (1,)), [ResultEvidence()]).decode()


def test_charts_are_well_formed_and_inside_their_frame() -> None:
    several = build_comparison([result(str(i), PAIRS) for i in range(10)], "0", (1,))
    single = build_comparison([result("a", [(1, 1), (1, 0)]), result("b", [(1, 0), (1, 0)])], "a", (1,))
    bars = outcome_bars([one().rows[0].result], [evidence("x", "y")])
    assert len(bars) == 1
    for chart in (
        pass_at_k_chart(curves(several)),
        pass_at_k_chart(curves(single)),
        outcome_chart(bars),
        line_chart("t", {"a": [(0, 0), (1, 0)], "b": [(0, 1e9), *((x, 3) for x in range(1, 5))]}, "x"),
        line_chart("t", {"a": [(0, 1e-9), *((x * 1e-9, 0) for x in range(1, 5))]}, "x"),
    ):
        root = ET.fromstring(chart)
        _, _, width, height = map(float, root.attrib["viewBox"].split())
        for element in root.iter():
            for pair in element.attrib.get("points", "").split():
                x, y = map(float, pair.split(","))
                assert 0 <= x <= width
                assert 0 <= y <= height
    assert line_chart("t", {"a": [(0, 1), (1, 2), (2, 0), (3, 1)]}, "x") == ""


@pytest.mark.parametrize(("samples", "has_chart"), [(4, False), (5, True)])
def test_samples_and_outcomes_come_first_and_a_chart_needs_some_points(samples: int, has_chart: bool) -> None:
    page = to_html(build_comparison([result("a", [(samples, 1)] * 3)], "a", (1,)), [evidence("x")]).decode()
    assert page.index('id="samples"') < page.index('id="outcomes"') < page.index('id="curves"')
    assert ('aria-label="pass@k for each k' in page) == has_chart


def test_outcomes_are_what_the_result_states_or_what_its_samples_have() -> None:
    stated = changed(result("a", PAIRS), outcomes={"accepted": 3, "time_limit": 2, "odd": 7})
    assert outcome_bars([stated], [ResultEvidence()]) == {"a": {Outcome.ACCEPTED: 3, Outcome.TIME_LIMIT: 2}}
    assert outcome_bars([result("a", PAIRS)], [evidence("x", "y")]) == {"a": {Outcome.WRONG_ANSWER: 2}}
    assert outcome_bars([result("a", PAIRS)], [ResultEvidence()]) == {}


def test_what_makes_the_numbers_doubtful_is_in_red() -> None:
    doubtful = one(unscored=2, missing=1, run={"sandbox": {"tier": "unsafe"}})
    page = to_html(replace(doubtful, forced=("other limits",)), [ResultEvidence()]).decode()
    (warnings,) = re.findall(r'<section class="warning".*?</section>', page, re.DOTALL)
    for words in (
        "a: 2 samples could not",
        "a: NOT COMPLETE: 1 sample is missing",
        "NO SANDBOX",
        "FORCED",
        "other limits",
    ):
        assert words in warnings
    assert 'section class="warning"' not in to_html(one(), [ResultEvidence()]).decode()


@pytest.mark.parametrize(("state", "is_red"), [("running", False), ("stopped", True)])
def test_a_running_run_is_not_red_but_a_stopped_one_is(state: str, is_red: bool) -> None:
    caveat = {"kind": "unfinished", "what": f"UNFINISHED ({state}, 12 of 20 judged): the rates may mislead"}
    early = changed(result("a", PAIRS), unfinished={"state": state, "judged": 12, "wanted": 20}, caveats=[caveat])
    for results in ([early], [result("b", PAIRS), early]):
        page = to_html(build_comparison(results, results[0].name, (1,)), [ResultEvidence()] * len(results)).decode()
        assert ('section class="warning"' in page, '<progress value="12" max="20"' in page) == (is_red, not is_red)
        assert page.count("the rates may mislead") == 1


def test_a_gate_is_the_only_finding_of_its_page() -> None:
    better, base = discordant(30, 10, 124)
    comparison = build_comparison([result("base", base), result("new", better)], "base", (1,))
    page = to_html(with_gate(comparison, Rule(Requirement.NO_WORSE, 3)), [ResultEvidence()] * 2).decode()
    assert (page.count("+12.2 pts at"), page.count("95% CI")) == (1, 0)


def test_what_nobody_acts_on_is_left_out() -> None:
    def body(*hashes: str) -> str:
        runs = [{"sampling": {"stop": [], "agent": {"prompts": f"ours {one}"}}} for one in hashes]
        results = [changed(result(f"r{at}", [(1, 1), (1, 0)]), run=run) for at, run in enumerate(runs)]
        page = to_html(build_comparison(results, "r0", (1, 5)), [ResultEvidence()] * len(runs)).decode()
        return page.partition("<body>")[2].partition("<script")[0]

    first, second = "0123456789abcdef", "fedcba9876543210"
    for same in (body(first), body(first, first)):
        assert same.count(">ours</td>") == 1
        assert [text for text in (first, "n/a", "pass@5", "<dt>solved", "sampling.stop") if text in same] == []
    assert f"ours {second}" in body(first, second)  # here the hash is all that shows the difference


def test_a_task_starts_after_imports_and_after_what_most_prompts_start_with() -> None:
    rules = "Follow the rules.\n\n"
    prompts = {
        "a": f"{rules}# Add\nWrite `add`.",
        "b": f"{rules}from x import y\n\ndef b():",
        "c": "long " * 999,
        "d": rules,
    }
    starts = task_starts(prompts)
    assert starts == {"a": "Add Write add.", "b": "def b():", "c": "long " * 40 + "…", "d": "Follow the rules."}
    assert task_starts({"a": prompts["a"]}) == {"a": "Follow the rules. Add Write add."}


HARDWARE: JSONObject = {
    "gpu_energy_wh": None, "peak_memory_gb": 1.25, "energy_source": {"cpu": "RAPL", "gpu": None},
    "phases": {"generation": {"cpu_energy_wh": 2.5}}, "reasons": {"gpu_energy_wh": "there is no GPU"},
    "notes": ["the GPU was used by others too"],
    "series": {"at": [100.0, 110.0, 900.0, 910.0, 920.0, 930.0], "seconds": [10.0] * 6, "session": [0, 0, 1, 1, 1, 1],
               "memory_gb": [1.0, None, 1.25, 1.0, 1.0, 1.0], "gpu_power_w": None},
}  # fmt: skip


def test_hardware_that_was_measured() -> None:
    page = to_html(one(hardware=HARDWARE), [ResultEvidence()]).decode()
    assert "peak memory gb" in page
    assert "generation: cpu energy wh" in page
    assert "Not measured: gpu energy wh (there is no GPU)." in page
    assert page.count("the GPU was used by others too") == 1
    assert 'aria-label="Memory of the run (GiB)"' in page
    assert "GPU power" not in page


@pytest.mark.parametrize("value", [None, {}, {"series": {"memory_gb": [1]}}])
def test_no_hardware(value: object) -> None:
    assert b'id="hardware"' not in to_html(one(hardware=value), [ResultEvidence()])


def test_two_results_are_rows_and_their_finding_is_stated_once() -> None:
    results = [result("base", [(1, 1)] * 20), result("new", [(1, 0)] * 20)]
    loss, gain = (
        to_html(build_comparison(results, name, (1,)), [ResultEvidence()] * 2).decode() for name in ("base", "new")
    )
    assert "<h1>new is worse than base: -100.0 pts" in loss
    assert "<h1>base is better than new: +100.0 pts" in gain
    text = loss.partition("<body>")[2].partition("<script")[0]
    assert (text.count("100.0 pts"), text.count("paired p"), text.count("istinguishable")) == (1, 1, 0)
    assert re.search(r'<th scope="row">.*?base\s*</th>.*?<th scope="row">.*?new\s*</th>', text, re.DOTALL)


def test_limits_and_what_a_pass_proves_are_not_red() -> None:
    caveats = [
        {"kind": "in_process", "what": "the tests ran in one process"},
        {"kind": "agent_step_limit", "what": "2 ended at the limit", "advice": "allow more"},
        {"kind": "cut_off", "what": "3 were cut off"},
    ]
    agent = {"episodes": 2, "median_steps": 1.0, "endings": {"step_limit": {"episodes": 2}}}
    page = to_html(one(caveats=caveats, agent=agent), [ResultEvidence()]).decode()
    assert 'section class="warning"' not in page
    assert page.count("forge a pass") == 1
    assert "2 ended at the limit" not in page
    assert "it reached the step limit; allow more" in page
    assert re.search(r'class="caution"[^>]*>\s*<p>a: 3 were cut off', page)


def test_a_long_output_keeps_its_end_and_says_so() -> None:
    output = f"start{random_text(0, 100_000)}end"
    episode = Episode(AgentFormat.TOOLS, "", "", (Step("", (Call("1", "make", output, 2),)),), Ending.FINISHED)
    sample, verdict = Sample("p0", 0, "", episode=episode), Verdict("p0", 0, Outcome.NO_CODE, False)
    packed = pack(one(), [ResultEvidence((StoredAnswer(sample, verdict, outline=outline_of(sample, verdict, None)),))])
    kept = opened(packed.blocks[0])["answers"][0][0]["episode"]["steps"][0]["calls"][0]["output"]
    assert kept == f"{output[:32_000]}\n[… 36,008 characters are left out of this file …]\n{output[-32_000:]}"
    assert packed.cuts[0].startswith("1 output or message keeps only the first and the last 32,000 characters")
