"""Token counts are added by one rule, and pass unchanged from a reply to a step or a sample."""

from halo_forge.types import Sample
from halo_forge.types.episode import Step
from halo_forge.types.usage import NO_TOKENS, Usage, total_usage


def test_a_sum_is_unknown_if_a_part_is_except_for_the_cache() -> None:
    assert Usage(10, 2, 1, cached=8) + Usage(20, 3, None, cache_write=5) == Usage(30, 5, None, cached=8, cache_write=5)
    assert total_usage([]) == NO_TOKENS


def test_each_count_reaches_the_field_of_its_name() -> None:
    usage = Usage(prompt=50, completion=40, thinking=30, cached=20, cache_write=10)
    sample = Sample("p", 0, "", **usage.fields())
    assert (sample.prompt_tokens, sample.n_tokens, sample.think_tokens) == (50, 40, 30)
    assert (sample.cached_tokens, sample.cache_write_tokens) == (20, 10)
    assert sample.usage == Step("", **usage.fields()).usage == usage
