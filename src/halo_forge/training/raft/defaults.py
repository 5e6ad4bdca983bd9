"""Derives the settings of a RAFT run that the user has not given, and says why.

A run stores what was derived, and keeps it when it is resumed, also on another machine or with more cycles. A run that
has stored nothing keeps the plain defaults of `halo_forge.training.spec`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import groupby
from typing import Any, NamedTuple, cast

from halo_forge.advice import say, say_all
from halo_forge.runs.estimates.precision import half_width
from halo_forge.settings.enums import References
from halo_forge.settings.values import DEFAULT_BATCH
from halo_forge.training.held_out import TRAINING_SETS
from halo_forge.training.job import DEFAULT_STEPS, largest_batch
from halo_forge.training.spec import FullSpec, RaftSettings, RaftSpec
from halo_forge.training.split import Split

# The demo only shows that everything works. So it is short, and has something to learn even if nothing is solved.
DEMO = {"samples": 4, "train_samples": 1, "epochs": 1.0, "references": References.UNSOLVED}
# A tiny model writes this many answers in a few minutes on a CPU.
_CPU_TEST_SAMPLES = 128
_CPU_TRAIN_SAMPLES = 400
_ENOUGH_HELD_OUT = 2000  # problems, which give an interval of about ±2 points
_FIRST_TRAINING_SET = "easy-go"
_MIN_SAMPLES = 2  # of a problem, so that the result has a pass@k beside pass@1


class Default(NamedTuple):
    value: Any
    why: str


Defaults = Mapping[str, Default]
"""By the name of the setting."""


def for_split(spec: RaftSpec | FullSpec) -> Defaults:
    """The defaults that decide which problems are held out. Without a test, only the dev problems show a gain."""
    if not isinstance(spec, FullSpec) or spec.cycles > 1:
        return {}
    has_test = spec.test_share or spec.train_prompts is not None or spec.prompts in TRAINING_SETS
    return _not_given(spec, {"dev_share": Default(0.0, "there is only one cycle to choose from")} if has_test else {})


def for_problems(spec: RaftSpec | FullSpec, parts: Split, *, has_gpu: bool) -> Defaults:
    """The defaults that follow from the number of problems, and from the machine."""
    derived = {}
    if not has_gpu and not spec.is_agent:
        why = "to save time without a GPU"
        tested = max(len(parts.test), len(parts.dev), 1)
        samples = max(_MIN_SAMPLES, _CPU_TEST_SAMPLES // tested)
        if samples < spec.samples and spec.prompts == _FIRST_TRAINING_SET:  # other sets keep their pass@5 and pass@8
            derived["samples"] = Default(samples, why)
        drawn = max(_MIN_SAMPLES, _CPU_TRAIN_SAMPLES // len(parts.train))
        if drawn < spec.train_samples and spec.teacher is None and "train_samples" not in spec.model_fields_set:
            derived["train_samples"] = Default(drawn, why)
            derived["epochs"] = Default(1.0, why)

    # The examples are known only after sampling, so `TrainSettings.fitted_to` applies this.
    batch, why = largest_batch(spec.ranks()), f"or less, to get {DEFAULT_STEPS} steps out of few examples"
    if batch > DEFAULT_BATCH:
        why = f"for {spec.ranks()} GPUs, or less to leave enough steps"
    derived["batch_size"] = Default(batch, why)
    return _not_given(spec, derived)


def applied[Spec: RaftSpec | FullSpec](spec: Spec, defaults: Defaults) -> Spec:
    """`spec` with the `defaults`. They still don't count as given: a given ``--epochs`` is exact, for example."""
    values = {name: default.value for name, default in _not_given(spec, defaults).items()}
    return cast(Spec, spec.model_construct(set(spec.model_fields_set), **dict(spec) | values))


def notes(spec: RaftSettings, defaults: Defaults) -> Iterator[str]:
    """Lines for the plan."""
    for why, group in groupby(_not_given(spec, defaults).items(), lambda item: item[1].why):
        options = say_all(" ", (say(f"[[--{name} {default.value:g}]]") for name, default in group))
        yield say("by default, ", options, f" ({why})")


def held_out_notes(spec: RaftSettings, parts: Split, *, is_one_set: bool) -> Iterator[str]:
    """A line for the plan if a default share holds out far more problems than an interval needs."""
    held_out = ({"test_share": len(parts.test)} if is_one_set else {}) | {"dev_share": len(parts.dev)}
    total = len(parts.train) + sum(held_out.values())
    large = [name for name, size in held_out.items() if size > 2 * _ENOUGH_HELD_OUT]
    options = [
        say(f"[[--{name} {_ENOUGH_HELD_OUT / total:.2g}]]") for name in large if name not in spec.model_fields_set
    ]
    if options:
        interval = f"{_ENOUGH_HELD_OUT:,} give an interval of ±{100 * (half_width(_ENOUGH_HELD_OUT) or 0):.1f} pts"
        advice = say("a new run with ", say_all(" ", options), " tests faster, and trains on more")
        yield say(f"{sum(held_out.values()):,} of {total:,} problems are held out, and {interval}; ", advice)


def _not_given(spec: RaftSettings, defaults: Defaults) -> Defaults:
    return {name: default for name, default in defaults.items() if name not in spec.model_fields_set}
