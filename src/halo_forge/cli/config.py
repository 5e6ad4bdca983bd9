"""Validates a run's settings, and decides whether the run on disk can be continued with them.

Each ``check_`` function returns checked values or raises a one-line `UserError`.

A run stores everything that can change a generated text (model, engine, sampling, each problem) or a verdict (verifier,
limits, flags, sandbox, tool versions). It stays the same run when samples or problems are added, or when the file of
samples gets longer. The engine's version may change too: the run then lists all versions, because its numbers depend
on all of them. Limitation: a verdict can depend on more than the compiler's version, such as on an installed library.
"""

from __future__ import annotations

import contextlib
import math
import re
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, replace
from importlib.util import find_spec
from typing import Any

from halo_forge.cli.terminal import note
from halo_forge.errors import StoreError, UserError, pip_install
from halo_forge.judge.client import default_workers
from halo_forge.models.base import SamplingSettings
from halo_forge.optional_metrics import Metric
from halo_forge.problems import load_problems
from halo_forge.problems.base import ProblemSet
from halo_forge.report.terminal import pluralise
from halo_forge.store import RunFiles, RunStore
from halo_forge.store.identity import differences, different_run, summarized
from halo_forge.tracking.base import TRACKERS
from halo_forge.types import JSONObject, Limits, Prices, Problem

DEFAULT_SAMPLES = 20
DEFAULT_KS = (1, 5, 10)
DEFAULT_TEMPERATURE = 0.7
_MAX_SAMPLES = 1_000_000
_MAX_CONCURRENCY = 1024
_MAX_SHARDS = 100_000


@dataclass(frozen=True, slots=True)
class SamplePlan:
    """How many samples each problem gets, and which metrics are reported: pass@k for `ks`, and `metrics`."""

    samples: int
    ks: tuple[int, ...]
    metrics: tuple[Metric, ...] = ()


def parse_ks(text: str) -> tuple[int, ...]:
    """The numbers in ``"1,5,10"``, sorted and without repeats."""
    return tuple(sorted(ks_as_given(text)))


def ks_as_given(text: str) -> tuple[int, ...]:
    """Like `parse_ks`, but in the order in which the numbers were written."""
    try:
        ks = tuple(dict.fromkeys(int(part) for part in text.split(",")))
    except ValueError:
        raise UserError(f"--k {text!r} is not a list of numbers; write for example --k 1,5,10") from None
    if min(ks) < 1:
        raise UserError(f"--k {min(ks)}: k counts tries, so it starts at 1")
    return ks


def parse_metrics(text: str | None) -> tuple[Metric, ...]:
    """The metrics in ``"pass^4,g-pass@8_0.5"``."""
    try:
        return tuple(dict.fromkeys(Metric.parse(part) for part in text.split(","))) if text is not None else ()
    except ValueError as fault:
        raise UserError(f"--metrics: {fault}; write for example --metrics pass^4,g-pass@8_0.5") from None


def sample_plan(
    samples: int | None, ks: str | None, metrics: str | None, *, greedy: bool, default: int = DEFAULT_SAMPLES
) -> SamplePlan:
    """The sample plan, with defaults for what was not given."""
    if greedy and samples not in (None, 1):
        raise UserError("--greedy gives every problem the same single sample; leave --samples out")
    count = 1 if greedy else default if samples is None else samples
    if not 1 <= count <= _MAX_SAMPLES:
        raise UserError(f"--samples {count} is out of range; give 1 to {_MAX_SAMPLES}")
    further = parse_metrics(metrics)
    wanted = DEFAULT_KS if ks is None else parse_ks(ks)
    given = () if ks is None else wanted
    asked = [(f"pass@{k}", k, "--k") for k in given] + [(metric.name, metric.k, "--metrics") for metric in further]
    for name, k, option in asked:
        if k > count:
            raise UserError(f"{name} needs {k} samples a problem and --samples is {count}; raise it or lower {option}")
    return SamplePlan(count, wanted, further)


def check_temperature(temperature: float | None, *, greedy: bool, default: float = DEFAULT_TEMPERATURE) -> float:
    """The temperature, or its default."""
    if greedy and temperature not in (None, 0.0):
        raise UserError(f"--greedy is temperature 0; leave out --greedy or --temperature {temperature:g}")
    if temperature is None:
        return 0.0 if greedy else default
    return temperature


def check_sampling(settings: SamplingSettings) -> SamplingSettings:
    """The settings unchanged, if all are in range."""
    if not 0 <= settings.temperature <= 10:
        raise UserError(f"--temperature {settings.temperature} is out of range; give 0 (greedy) to 10")
    if not 0 < settings.top_p <= 1:
        raise UserError(f"--top-p {settings.top_p} is out of range; give a number above 0, up to 1")
    if settings.max_tokens < 1:
        raise UserError(f"--max-tokens {settings.max_tokens} leaves no room for an answer; give 1 or more")
    if settings.think_budget is not None and settings.think_budget < 1:
        raise UserError(f"--think-budget {settings.think_budget} leaves no room for a thought; give 1 or more")
    if any(not stop for stop in settings.stop):
        raise UserError("--stop must not be empty")
    return settings


def check_prices(price_in: float | None, price_out: float | None) -> Prices | None:
    """The prices of tokens; ``None`` if none were given."""
    if price_in is None and price_out is None:
        return None
    for name, price in (("--price-in", price_in), ("--price-out", price_out)):
        if price is None:
            raise UserError(f"{name} is missing; give both prices (0 is one), in US dollars for a million tokens")
        if not 0 <= price < math.inf:
            raise UserError(f"{name} {price:g} is no price; give US dollars for a million tokens, 0 or more")
    assert price_in is not None
    assert price_out is not None
    return Prices(price_in, price_out)


def check_limits(time_limit: float | None, memory_limit: int | None, limits: Limits) -> Limits:
    """The problem set's default `limits`, overridden by the user's."""
    if time_limit is not None:
        if not 0.1 <= time_limit <= 3600:
            raise UserError(f"--time-limit {time_limit:g} is out of range; give 0.1 to 3600 seconds of CPU time")
        limits = replace(limits, cpu_s=time_limit)
    if memory_limit is not None:
        if not 16 <= memory_limit <= 1_048_576:
            raise UserError(f"--memory-limit {memory_limit} is out of range; give 16 to 1048576 MB")
        limits = replace(limits, memory_mb=memory_limit)
    return limits


def parse_flags(text: str | None) -> tuple[str, ...] | None:
    """Compiler flags, split as a shell would; ``None`` means the default flags."""
    try:
        return None if text is None else tuple(shlex.split(text))
    except ValueError as error:
        raise UserError(f"--compile-flags {text!r}: {str(error).lower()}; quote it for the shell as a whole") from None


def check_workers(workers: int | None) -> int:
    """The number of samples to judge at once."""
    if workers is not None and workers < 1:
        raise UserError(f"--workers {workers}: give 1 or more")
    return default_workers() if workers is None else workers


def check_concurrency(concurrency: int | None) -> int | None:
    """The number of requests in flight at a server; ``None`` leaves the choice to the engine."""
    if concurrency is not None and not 1 <= concurrency <= _MAX_CONCURRENCY:
        raise UserError(f"--concurrency {concurrency} is out of range; give 1 to {_MAX_CONCURRENCY}")
    return concurrency


def check_engine_options(given: tuple[str, ...]) -> dict[str, str]:
    """Engine options given as ``KEY=VALUE``. The engine checks later whether it knows the keys."""
    options: dict[str, str] = {}
    for text in given:
        key, equals, value = text.partition("=")
        if not (key and equals):
            raise UserError(f"--engine-option {text!r}: give KEY=VALUE")
        if key in options:
            raise UserError(f"--engine-option {key} is given twice; give it once")
        options[key] = value
    return options


@dataclass(frozen=True, slots=True)
class Shard:
    """One of `count` parts of the problems, numbered from 1."""

    number: int
    count: int

    def __str__(self) -> str:
        return f"{self.number}-of-{self.count}"


def parse_shard(text: str | None) -> Shard | None:
    """The shard in ``"3/10"``."""
    if text is None:
        return None
    number, _, count = text.partition("/")
    if not (number.isdecimal() and count.isdecimal() and 1 <= int(number) <= int(count) <= _MAX_SHARDS):
        raise UserError(f"--shard {text!r}: give for example 3/10, the third of ten parts")
    return Shard(int(number), int(count))


def safe_name(*parts: str) -> str:
    """A file name: the parts joined by dashes, with unusual characters replaced."""
    kept = "".join(c if c.isalnum() or c in "._-" else "-" for c in "-".join(parts))
    return kept.strip("-.") or "run"


def shard_settings(shard: Shard | None, prompts: str, problems: ProblemSet) -> JSONObject:
    """What a result records so that ``benchmark merge`` can join it with those of the other shards.

    Args:
        problems: those of all shards.
    """
    if shard is None:
        return {}
    return {"shard": {"number": shard.number, "count": shard.count, "prompts": prompts, "hash": problems.hash}}


def run_name(subject: str, problems: ProblemSet, shard: Shard | None) -> str:
    """The default name of a result's file."""
    return safe_name(subject, problems.name, *([] if shard is None else [str(shard)]))


def check_trackers(names: Iterable[str]) -> tuple[str, ...]:
    """The requested trackers without duplicates. This checks that they are installed, but does not import them."""
    requested = tuple(dict.fromkeys(names))
    for name in requested:
        if name not in TRACKERS:
            raise UserError(f"--track {name}: there is no such tracker; write one of {', '.join(TRACKERS)}")
    if missing := [name for name in requested if find_spec(name) is None]:
        install = pip_install(f"halo-forge[{','.join(missing)}]")
        raise UserError(f"--track {missing[0]}: not installed; run: {install}, or leave it out")
    return requested


FORMAT = 2  # runs without a format number have one hash for all problems, and the planned number of samples
_VERSION = re.compile(r"(\S+ )?v?\d\S*")
_THEN = ", then "
OMITTED = "omitted_settings"
GROWING = ("engine_version", OMITTED)  # what a run's sessions add to the description of its model
_SHOWN_PACKAGES = 3
_JUDGING = ("verifier", "limits", "compile_flags", "sandbox")


def stored_settings(settings: JSONObject, problems: ProblemSet) -> JSONObject:
    """The settings that a run stores, made from the `settings` that its result shows."""
    rest = {name: value for name, value in settings.items() if name not in ("samples", "problems", "shard")}
    return {"format": FORMAT, **rest, "problems": {"name": problems.name, **_problem_hashes(problems)}}


def _problem_hashes(problems: ProblemSet) -> dict[str, dict[str, str]]:
    """Two hashes for each problem id: of everything that decides its verdicts, and of what the model gets from it."""
    prompts = {
        problem.id: Problem(
            problem.id, problem.prompt, problem.language, prompt_is_code=problem.prompt_is_code, stop=problem.stop,
            sampling=problem.sampling,
        ).hash
        for problem in problems.problems
    }  # fmt: skip
    return {"hashes": {problem.id: problem.hash for problem in problems.problems}, "prompts": prompts}


@dataclass(frozen=True, slots=True)
class ContinueRun:
    """The `halo_forge.store.identity.Reconcile` of ``benchmark run`` and ``benchmark score``.

    Attributes:
        problems: the problems as they are judged now.
        prompts: the name or file of the full problem set.
        rejudge: whether every text gets a new verdict. The settings that decide verdicts may then differ.
        advice: what the user can do if only those settings differ.
        others: further differences that make it a different run.
    """

    problems: ProblemSet
    prompts: str
    rejudge: bool
    advice: str
    others: tuple[str, ...] = ()

    def __call__(self, files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
        """The settings of the run from now on: the stored ones, unless problems or samples are added."""
        kept = (files.samples, files.generated, files.result, files.trackers)
        if not any(path.exists() and path.stat().st_size for path in kept):
            return requested  # it ended before its first sample, for example because a server refused an option
        problems = requested["problems"]
        known = self._stored_hashes(stored)
        if known is None:
            others = ["problems: they are not those that are there"]
        else:
            others = _changed("prompt or sampling", known["prompts"], problems["prompts"])
        others += [*self.others, *differences(_generation_settings(stored), _generation_settings(requested))]
        judging = _judging_differences(stored, requested)
        if others or known is None:
            raise different_run(files, [*others, *judging])
        judging += _changed("tests", known["hashes"], problems["hashes"])
        if judging and not self.rejudge:
            raise StoreError(f"the run of {files.run} was judged in another way ({summarized(judging)}); {self.advice}")
        has_problems = problems["hashes"].keys() <= known["hashes"].keys()
        if has_problems and not judging and requested.get("samples_file") == stored.get("samples_file"):
            return stored
        return {
            **requested,
            "model": stored.get("model"),
            "problems": {"name": problems["name"], **{key: {**known[key], **problems[key]} for key in known}},
            "tools": requested["tools"] if judging else {**_object(stored.get("tools")), **requested["tools"]},
        }

    def _stored_hashes(self, stored: JSONObject) -> dict[str, dict[str, str]] | None:
        """The `_problem_hashes` of the run's problems; ``None`` if unknown, which counts as different."""
        problems = _object(stored.get("problems"))
        if stored.get("format") == FORMAT:
            return {name: dict(_object(problems.get(name))) for name in ("hashes", "prompts")}
        count = problems.get("count")
        if type(count) is not int or count < 1:
            return None
        candidates = [self.problems, self.problems.limited(count)]
        with contextlib.suppress(UserError):  # the file has changed since then
            candidates.append(load_problems(self.prompts, count))  # whichever of them were selected now
        found = (candidate for candidate in candidates if candidate.hash == problems.get("hash"))
        return next(map(_problem_hashes, found), None)


def run_differences(first: JSONObject, other: JSONObject) -> list[str]:
    """How two stored runs differ in what decides texts and verdicts, apart from their problems."""
    return [*differences(_generation_settings(first), _generation_settings(other)), *_judging_differences(first, other)]


def _changed(what: str, stored: Mapping[str, str], requested: Mapping[str, str]) -> list[str]:
    """A list with one message if `what` has changed for some problems; an empty list if not."""
    changed = [name for name in requested if stored.get(name, requested[name]) != requested[name]]
    return [f"{what} of {pluralise(len(changed), 'problem')}, such as '{changed[0]}'"] if changed else []


def add_engine_version(store: RunStore, version: str) -> None:
    """Add `version` to the engine versions that the run lists, if it is new. Each of them generated some samples."""
    model = store.identity["model"]
    known = str(model["engine_version"])
    if version not in known.split(_THEN):
        versions = f"{known}{_THEN}{version}"
        note(f"note: the engine is another version than before, and the result names both: {versions}")
        store.update_identity({**store.identity, "model": {**model, "engine_version": versions}})


def add_omitted_settings(store: RunStore, omitted: Iterable[str]) -> None:
    """Record the sampling settings that a server refused, if they are new."""
    model = store.identity["model"]
    known = model.get(OMITTED, [])
    if new := [setting for setting in omitted if setting not in known]:
        store.update_identity({**store.identity, "model": {**model, OMITTED: [*known, *new]}})


def _generation_settings(settings: JSONObject) -> JSONObject:
    """The settings that decide the generated texts, without those that only describe them."""
    model = settings.get("model")
    if isinstance(model, dict):
        keys = ("engine", "sha256", "config_sha256") if model.get("sha256") else ("engine", "name")
        # What must not change within a run: ``cpu float32`` for ``4.57, torch 2.8, cpu float32``.
        parts = str(model.get("engine_version")).split(_THEN)[0].split(", ")
        runs_as = [part for part in parts if not _VERSION.fullmatch(part)]
        model = {**{key: model.get(key) for key in keys}, "runs as": runs_as}
    sampling = dict(_object(settings.get("sampling")))
    if isinstance(shots := sampling.get("few_shot"), dict):
        sampling["few_shot"] = {name: value for name, value in shots.items() if name != "name"}
    return {"model": model, "sampling": sampling, "protocol": settings.get("protocol")}


def _judging_differences(stored: JSONObject, requested: JSONObject) -> list[str]:
    """The differences in the settings that decide verdicts, which include the packages of Python's environment.

    Only tools that both have are compared: a tool that one side lacks has judged none of its programs.
    """
    before: JSONObject = {name: stored.get(name) for name in _JUDGING}
    after: JSONObject = {name: requested[name] for name in _JUDGING}
    before["limits"] = {**asdict(Limits()), **_object(stored.get("limits"))}  # a limit not stored had its default
    tools = _object(stored.get("tools"))
    before["tools"] = {name: version for name, version in tools.items() if name in requested["tools"]}
    after["tools"] = {name: requested["tools"][name] for name in before["tools"]}
    packages = differences(_object(stored.get("packages")), _object(requested.get("packages")))
    if len(packages) > _SHOWN_PACKAGES:
        packages = [f"{len(packages)} packages of Python, such as {packages[0]}"]
    return [*differences(before, after), *packages]


def _object(value: Any) -> Mapping[str, Any]:
    return value if isinstance(value, dict) else {}
