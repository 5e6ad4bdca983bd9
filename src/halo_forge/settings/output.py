"""The settings that say what is reported and where, and what becomes of a stored run."""

from collections.abc import Sequence
from typing import Any

from halo_forge.settings.declaring import ForTeacher, Mode, Owner, Range, Stale, declared, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import DEFAULT_KS, PathName

_OWN_REPORT = Mode.DECIDE | Mode.TRAINING  # they choose their metrics, and write several results

# fmt: off


def _price(tokens: str, shown: str | None = None) -> Any:
    return setting(
        f"The price of a million {tokens}.",
        metavar="USD", shown=shown, stale=Stale.RESULT, teacher=ForTeacher.OWN, not_for=Mode.TRAINING,
        valid=Range(lambda price: 0 <= price <= 1e9, "give US dollars for a million tokens, 0 to 1e9", "is not valid"),
    )


@group
class Output:
    output: PathName | None = setting(
        "The result file; its samples are kept beside it. '-' writes the JSON to standard output.",
        flags=("--output", "-o"), metavar="FILE", role=Role.OUTPUT_FILE, shown="results/NAME.json",
        stale=Stale.NOTHING, owner=Owner.SUITE, not_for=Mode.PHASES | Mode.REPEATING, also_for=Mode.SUITE_FILE,
    )
    note: str | None = setting(
        "Keep this note in the result, such as what you have changed.",
        metavar="TEXT", stale=Stale.NOTHING, also_for=Mode.SUITE_FILE,
        not_for=Mode.TRAINING | Mode.REPEATING,  # a training has many results
    )
    html: PathName | None = setting(
        "Also write a report as one HTML file.",
        metavar="FILE", role=Role.OUTPUT_FILE,
        stale=Stale.RESULT, owner=Owner.SUITE, not_for=Mode.PHASES | Mode.REPEATING, also_for=Mode.SUITE_FILE,
    )
    k: Sequence[int] | None = setting(
        "Report pass@k for these k.",
        metavar="K,K,…", shown=",".join(map(str, DEFAULT_KS)), parse="runs.fields:parse_sorted_ks",
        stale=Stale.RESULT, owner=Owner.BENCHMARK, not_for=_OWN_REPORT,
    )
    metrics: Sequence[str] = setting(
        "Also report pass^K (all of K samples pass) or g-pass@K_TAU (a share TAU passes).",
        default=(), metavar="M,M,…", parse="runs.fields:parse_metric_names",
        stale=Stale.RESULT, owner=Owner.BENCHMARK, not_for=_OWN_REPORT,
    )
    price_in: float | None = _price("prompt tokens")
    price_out: float | None = _price("generated tokens")
    price_cached: float | None = _price("prompt tokens from a cache")
    price_cache_write: float | None = _price("prompt tokens that are written to a cache", "1.25 times --price-in")
    hardware_metrics: bool = setting(
        "Measure memory, power and energy. This takes under 1% of one CPU.",
        default=True, stale=Stale.NOTHING, not_for=Mode.REPEATING,
    )
    results_jsonl: bool = setting(
        "Also write NAME_results.jsonl: each sample with 'result' and 'passed'.",
        default=False, stale=Stale.RESULT, not_for=_OWN_REPORT | Mode.REPEATING,
    )
    track: Sequence[str] = setting(
        "Log the result to mlflow, wandb, trackio or tensorboard; repeatable.",
        default=(), metavar="TRACKER", role=Role.TRACKER, repeatable=True, completes="trackers",
        parse="runs.fields:check_trackers", stale=Stale.RESULT,
        not_for=Mode.DECIDE | Mode.PHASES | Mode.REPEATING,  # the early end of a decision biases both of its results
    )
    fresh: bool = setting(
        "Start over. The stored run is renamed, not deleted.",
        default=False, stale=Stale.NOTHING, also_for=Mode.SUITE_FILE,
        not_for=Mode.PHASES | Mode.RESUMING | Mode.REPEATING,
    )


PRICE_SETTINGS = tuple(name for name in declared(Output) if name.startswith("price_"))


@group
class StoredAnswers:
    """Training does not take these, because its later cycles were trained on the stored verdicts."""

    rejudge: bool = setting(
        "Judge all stored samples again, without generating them again.",
        default=False, stale=Stale.NOTHING, also_for=Mode.SUITE_FILE,
        not_for=Mode.SCORE | Mode.TRAINING | Mode.RESUMING | Mode.REPEATING,
    )
    retry_refused: bool = setting(
        "Resume the episodes and retry the answers that the server refused.",
        default=False, stale=Stale.NOTHING, not_for=Mode.SCORE | Mode.TRAINING | Mode.REPEATING,
    )


@group
class SampleFile:
    """The settings of ``benchmark score`` alone."""

    skip_unknown: bool = setting("Skip and count the samples of problems that the set does not have.", default=False)
    thinking_opened: bool | None = setting(
        "Whether the chat template wrote <think>, so that a text without </think> is only thinking.",
        shown="as the samples show",
    )
