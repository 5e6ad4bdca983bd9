"""A caveat is shown as prominently as it can move the score."""

from halo_forge.report.content.caveat_text import lines_of, named_caveat_lines
from halo_forge.results.schema import Result, SampleCount
from halo_forge.types import Caveat

RESULT = Result(total=164, pass_at_k={}, samples=SampleCount(total=164))
CAVEATS = [
    Caveat("missing_package", "one", samples=1),
    Caveat("prompt_cut", "few", samples=2),
    Caveat("cut_off", "most", samples=150),
]


def test_the_largest_effect_comes_first_and_one_below_a_point_is_a_note() -> None:
    assert list(map(str, lines_of(CAVEATS, RESULT))) == ["WARNING: most.", "WARNING: few.", "note: one."]


def test_a_comparison_has_the_same_order() -> None:
    lines = named_caveat_lines((("a", caveat) for caveat in CAVEATS), {"a": RESULT})
    assert [line.severity for line in lines] == [line.severity for line in lines_of(CAVEATS, RESULT)]
