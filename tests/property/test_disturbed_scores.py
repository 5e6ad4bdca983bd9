"""Whatever disturbs a run, its score is the model's true one, or its range holds the true one."""

from __future__ import annotations

import random
import re
from collections import Counter
from dataclasses import dataclass
from statistics import fmean

import pytest

from halo_forge.comparison.build import build_comparison, with_gate
from halo_forge.comparison.gate import GateOutcome, Requirement, Rule
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject
from halo_forge.types.caveat_kinds import Severity, caveat_kind
from support.runs.run_folder import folder, shared_self_tests
from support.runs.running import RIGHT, WRONG, refusal, run, write_lines
from support.servers.serving import Act, Body, answer, error, prompt_of, serving

__all__ = ["folder", "shared_self_tests"]

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("folder")]

SAMPLES = 3
REFERENCE = "def f(): return 1\nif __name__ == '__main__': print(f())"
CHECKER = "def check(given, output, expected):\n    return int(output.split()[0].removesuffix('.')) == 1"
JUDGEABLE: dict[str, JSONObject] = {
    "sound": {"tests": "assert f() == 1", "solution": REFERENCE},
    "bare comparison": {"tests": "f() == 1"},
    "checker that can't parse": {"checker": CHECKER, "cases": [{"stdin": ""}], "solution": REFERENCE},
}
UNJUDGEABLE: dict[str, JSONObject] = {
    "no tests": {},
    "tests that only print": {"tests": "print('ok' if f() == 1 else 'FAIL')"},
    "failing reference": {"tests": "assert f() == 2", "solution": REFERENCE},
}
HARMLESS = ("nothing", "numpy")
LOSING = ("filter", "cut prompt", "missing package")
IMPORTS = {"numpy": "import numpy\n", "missing package": "import scipy\n"}


@dataclass(frozen=True)
class Drawn:
    """A set, and for each problem whether its samples are right, and what happens to them."""

    kinds: list[str]
    samples: list[list[tuple[bool, str]]]

    @classmethod
    def of(cls, seed: int) -> Drawn:
        draw = random.Random(seed)
        kinds = ["sound", *draw.choices([*JUDGEABLE, *UNJUDGEABLE], k=5)]
        losses = draw.choice([0, 0.1, 0.6])

        def sample() -> tuple[bool, str]:
            is_right = draw.random() < 0.5
            is_lost = draw.random() < (losses if is_right == bool(seed % 2) else 0)  # losses depend on the answer
            return is_right, draw.choice(LOSING if is_lost else HARMLESS)

        return cls(kinds, [[sample() for _ in range(SAMPLES)] for _ in kinds])

    @property
    def counted(self) -> list[tuple[bool, str]]:
        return [one for kind, own in zip(self.kinds, self.samples, strict=True) if kind in JUDGEABLE for one in own]


def measured(drawn: Drawn, name: str, *, is_disturbed: bool) -> Result:
    asked: Counter[int] = Counter()

    def act(_: int, body: Body) -> Act:
        problem = re.search(r"Problem (\d+)", prompt_of(body))
        if problem is None or body.get("max_tokens") == 1:  # one of halo-forge's own questions
            return Act(answer(body) | {"usage": {"prompt_tokens": 256, "completion_tokens": 1}})
        number = int(problem[1])
        is_right, event = drawn.samples[number][asked[number]]
        asked[number] += 1

        event = event if is_disturbed else "nothing"
        if event == "filter":
            return error(400, "filtered", "content_filter")
        value = "1" if is_right and event != "cut prompt" else "'one'"
        code = f"{IMPORTS.get(event, '')}def f(): return {value}\nif __name__ == '__main__': print(f())"
        usage = {"prompt_tokens": 256 if event == "cut prompt" else 1000, "completion_tokens": 20}
        return Act(answer(body, message={"content": f"```python\n{code}\n```"}) | {"usage": usage})

    with serving(act) as server:
        result, _ = run(model=server.url, samples=SAMPLES, concurrency=1, output=f"{name}.json")
    return result.model_copy(update={"name": name})


@pytest.mark.nightly(after=2)
@pytest.mark.parametrize("seed", range(60))
def test_the_score_is_true_or_its_range_holds_the_true_one(seed: int) -> None:
    drawn = Drawn.of(seed)
    rows = (
        {"id": f"p{number}", "language": "python", "prompt": f"Problem {number}. {'word ' * 900}"}
        | (JUDGEABLE | UNJUDGEABLE)[kind]
        for number, kind in enumerate(drawn.kinds)
    )
    write_lines("p.jsonl", rows)
    calm, disturbed = measured(drawn, "calm", is_disturbed=False), measured(drawn, "disturbed", is_disturbed=True)

    true_score = fmean(is_right for is_right, _ in drawn.counted)
    assert calm.pass_at_k[1] == pytest.approx(true_score)
    if any(event in LOSING for _, event in drawn.counted):
        lowest, highest = disturbed.pass_at_k_range[1]
        assert lowest - 1e-9 <= true_score <= highest + 1e-9
        assert disturbed.pass_at_k[1] is None  # one sample of at most 18 is more than five points
    else:
        assert disturbed.pass_at_k[1] == pytest.approx(true_score)

    for result in (calm, disturbed):
        has_fault = any(caveat_kind(caveat.kind).severity is Severity.FAULT for caveat in result.caveats)
        assert not (has_fault and result.is_done)
    for baseline in ("calm", "disturbed"):
        gate = with_gate(build_comparison([calm, disturbed], baseline, (1,)), Rule(Requirement.BETTER)).gate
        assert gate is not None
        assert gate.candidates[0].outcome is not GateOutcome.PASSED


@pytest.mark.nightly(after=1)
@pytest.mark.parametrize("swapped_at", range(4))
def test_no_answer_of_another_model_is_counted(swapped_at: int) -> None:
    """The requested model is always wrong, and the other one always right."""

    def act(number: int, body: Body) -> Act:
        name, text = ("coder-32b", RIGHT) if number == swapped_at else ("coder-7b", WRONG)
        return Act(answer(body, message={"content": text}) | {"model": name})

    with serving(act, models=("coder-7b",)) as server:
        model = f"{server.url}#coder-7b"
        assert "answers with coder-32b" in refusal(run, model=model, concurrency=1)
        result, _ = run(model=model, concurrency=1)
    assert (result.pass_at_k[1], result.samples.total) == (0, 4)
