"""A resumed `benchmark score` passes over the samples that it has judged, and finds exactly the others."""

import json
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.problems import ProblemSet
from halo_forge.problems.samples import read_samples
from halo_forge.types import Language, Problem, SampleKeys

pytestmark = pytest.mark.extended

PROBLEMS = ProblemSet("set", "test", tuple(Problem(f"T/{i}", "p", Language.PYTHON) for i in range(4))).limited(3)
IDS = st.sampled_from(["T/0", "T/0", "T/1", "t_0", 1, "T/3"])
NAMED = st.one_of(
    st.fixed_dictionaries({"task_id": IDS}, optional={"id": IDS, "index": st.sampled_from([None, 7])}),
    st.fixed_dictionaries({"problem_id": IDS}, optional={"task_id": st.none()}),
)


def check(records: list[dict[str, Any]], data: st.DataObject) -> None:
    with tempfile.TemporaryDirectory() as place:
        path = Path(place, "s.jsonl")
        path.write_text(data.draw(st.sampled_from(["\n", "\r\n\r\n"])).join(map(json.dumps, records)))
        samples = list(read_samples(str(path), PROBLEMS))
        judged = SampleKeys(sample.key for sample in samples if data.draw(st.booleans()))
        assert list(read_samples(str(path), PROBLEMS, judged)) == [one for one in samples if one.key not in judged]


@given(st.lists(NAMED, min_size=8), st.sampled_from(["", "\ud800"]), st.data())
def test_plain_samples_keep_their_numbers(names: list[dict[str, Any]], ending: str, data: st.DataObject) -> None:
    counted = [{**name, "solution": f"{number}{ending}"} for number, name in enumerate(names)]
    indexed = [{"task_id": "T/2", "text": str(index), "index": index} for index in range(3)]
    check(data.draw(st.permutations(counted + indexed)), data)


@given(st.lists(st.lists(st.text(max_size=3), min_size=1, max_size=3), min_size=3), st.data())
def test_lists_of_samples_keep_their_numbers(texts: list[list[str]], data: st.DataObject) -> None:
    check([{"task_id": "T/0", "name": "T/0", "completions": some} for some in texts], data)
