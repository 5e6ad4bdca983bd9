"""The caveats about the model, its server and its settings."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from halo_forge.advice import offer, say
from halo_forge.errors import pluralise
from halo_forge.metrics import mean_pass_at_k
from halo_forge.models.remote.discovery.model_names import is_same_name
from halo_forge.results.caveats.base import (
    MAX_LISTED,
    Affected,
    AnomalyCheck,
    Check,
    GroupedCheck,
    Judged,
    JudgedRun,
    by_frequency,
)
from halo_forge.results.caveats.limits import has_only_reasoning
from halo_forge.types import Anomaly, Caveat, FinishReason, Problem
from halo_forge.types.episode import Episode
from halo_forge.types.problem import is_greedy

_HIGH_TEMPERATURE = 1.5
_NOTABLE_REDRAWN_SHARE = 0.02  # fewer move a score by less than two points
_MAX_REFUSALS = 100  # distinct messages that are counted; each may be unique if it has the request's id


class Refused(Check):
    def __init__(self) -> None:
        super().__init__()
        self._refused: Counter[tuple[str, bool]] = Counter()  # by problem, and by whether the sample has passed
        self._messages: Counter[str] = Counter()

    def note(self, judged: Judged) -> None:
        sample = judged.sample
        if sample.refusal is None and sample.finish_reason is not FinishReason.REFUSED:
            return
        self.affected.add(sample)
        self._refused[sample.problem_id, judged.verdict.passed] += 1

        message = sample.refusal or "its message is not known"  # as for samples from a file
        if message in self._messages or len(self._messages) < _MAX_REFUSALS:
            self._messages[message] += 1

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        refused, affected = self._refused, self.affected
        if not refused:
            return
        message = min(self._messages.items(), key=lambda item: (-item[1], item[0]))[0]  # the most frequent one
        consequence = "which counts as a failure" if run.result.agent is None else "and the work so far was judged"
        what = f"the server kept refusing {run.share(affected)} ({message}), {consequence}"
        first_tries = {} if run.is_later_try else run.result.problems or {}
        counts_without_refused = [
            (count.n - refused[name, True] - refused[name, False], count.c - refused[name, True])
            for name, count in first_tries.items()
        ]
        rate = mean_pass_at_k([(n, c) for n, c in counts_without_refused if n], 1).value
        if rate is not None:
            what += f"; without them, pass@1 is {rate:.1%}"
        remedy = (
            say("add [[--retry-refused]] (in a training, [[--fresh]])")
            if run.record.is_generated
            else "sample them again"
        )
        yield affected.caveat("refused", what, say("if the server is at fault, fix it, and ", remedy))


class OtherModel(GroupedCheck[str]):
    def note(self, judged: Judged) -> None:
        if judged.sample.model is not None and judged.has(Anomaly.OTHER_MODEL):
            self.groups[judged.sample.model].add(judged.sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        first_server = (run.record.model.source or "").split(", ")[0]
        requested = first_server.partition("#")[2]  # the model's name may be --model-name
        named = run.result.model or ""
        others = [(name, affected) for name, affected in by_frequency(self.groups) if not is_same_name(name, named)]
        for name, affected in others[:MAX_LISTED]:
            what = f"ANOTHER MODEL answered {run.share(affected)}: {name}, not {requested or run.result.model}"
            advice = say("load the model that you mean, and start over with [[--fresh]]")
            advice += offer(", or give this name as [[--model-name]] if both names are one model")
            yield affected.caveat("other_model", what, advice)


class OtherName(GroupedCheck[str]):
    def note(self, judged: Judged) -> None:
        if judged.sample.model is not None and judged.has(Anomaly.OTHER_NAME):
            self.groups[judged.sample.model].add(judged.sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        named = run.result.model or ""
        others = [(name, affected) for name, affected in by_frequency(self.groups) if not is_same_name(name, named)]
        for name, affected in others[:MAX_LISTED]:
            what = f"the server's replies name {name} for {run.share(affected)}, but the result is named {named}"
            advice = say("make sure that both names are one model")
            advice += offer(", and give this name as [[--model-name]]")
            yield affected.caveat("other_name", what, advice)


class SeveralModels(GroupedCheck[str]):
    """Groups the samples by the model that a server's replies name."""

    def note(self, judged: Judged) -> None:
        sample = judged.sample
        steps = () if sample.episode is None else sample.episode.steps
        for model in filter(None, {sample.model, *(step.model for step in steps)}):
            self.groups[model].add(sample)

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        of_first_tries = Counter(run.result.answered_by if run.is_later_try else {})
        models = of_first_tries + Counter({name: each.samples for name, each in by_frequency(self.groups)})
        kinds = {caveat.kind for caveat in run.result.caveats}
        has_other_model = run.counts_of(OtherModel).groups or "other_model" in kinds
        if len(models) > max(1, len(of_first_tries)) and not has_other_model:
            named = ", ".join(f"{samples} by {name}" for name, samples in models.most_common(MAX_LISTED))
            what = f"the samples come from {len(models)} versions or providers of the model ({named})"
            advice = say("name one version, and choose a gateway's provider with [[--request-field]]")
            yield Caveat("several_models", what, advice, run.result.total, run.result.samples.total)


class ThoughtAnyway(AnomalyCheck):
    anomaly = Anomaly.THOUGHT_ANYWAY

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = say(f"the model thought in {run.share(affected)} in spite of [[--thinking off]]")
            yield affected.caveat("thought_anyway", what, say("send the server's own switch with [[--request-field]]"))


class Redrawn(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        samples = run.result.samples
        if samples.redrawn >= max(2, _NOTABLE_REDRAWN_SHARE * samples.total):
            what = f"{run.share(Affected(samples.redrawn))} broke off and were drawn again, which favours short answers"
            advice = "avoid stops during long answers, and if a gateway ends long requests, raise its time-out"
            yield Caveat("redrawn", what, advice, samples=samples.redrawn)


class Filtered(Check):
    def explains(self, judged: Judged) -> bool:
        return judged.sample.finish_reason is FinishReason.FILTERED

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if (affected := self.affected).samples:
            what = f"the server's content filter cut or withheld {run.share(affected)}, which counts as a failure"
            yield affected.caveat("filtered", what, "relax the filter, or use another provider of the model")


class HighTemperature(Check):
    """Warn of a temperature at which models write nonsense, which would otherwise look like a low token limit."""

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        temperature, samples = run.record.sampling.temperature, run.result.samples
        counts = run.result.problems or {}
        with_own = [counts[problem.id] for problem in run.problems if problem.sampling.temperature is not None]
        others = samples.total - sum(count.n for count in with_own)  # the samples that have the run's temperature
        has_other_failures = samples.passed - sum(count.c for count in with_own) < others
        failing = [problem for problem in run.problems if counts[problem.id].c < counts[problem.id].n]
        hot = [problem for problem in failing if (problem.sampling.temperature or 0) > _HIGH_TEMPERATURE]

        usual = "and code is usually measured at 1 or less"
        if temperature is not None and temperature > _HIGH_TEMPERATURE and has_other_failures:
            what = f"the temperature is {temperature:g}, {usual}"
            yield Caveat("high_temperature", what, "try a lower one before you change anything else", samples=others)
        elif hot and run.record.has_sampling_options:
            what = f"the temperature of {run.problem_share(hot)} is above {_HIGH_TEMPERATURE}, {usual}"
            yield run.problem_caveat("high_temperature", hot, what, "lower the problems' own temperature")


class IdenticalSamples(Check):
    """Warn if most problems have identical samples, which suggests a cache or a server that ignores settings."""

    def __init__(self) -> None:
        super().__init__()
        self._text_hashes: dict[str, int | None] = {}  # by problem; None if its samples differ

    def note(self, judged: Judged) -> None:
        sample, name = judged.sample, judged.problem.id
        written = sample.text if sample.episode is None else _replies(sample.episode)  # many episodes give one patch
        proves_nothing = not written or has_only_reasoning(sample, judged.verdict)  # the reasoning may be hidden
        if proves_nothing or self._text_hashes.setdefault(name, hash(written)) != hash(written):
            self._text_hashes[name] = None

    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        sampling, counts = run.record.sampling, run.result.problems or {}
        if not sampling or run.record.model.is_function:
            return

        def should_vary(problem: Problem) -> bool:
            override = problem.sampling.temperature
            temperature = sampling.temperature if override is None else override  # None if the server chose it
            return counts[problem.id].n > 1 and temperature is not None and not is_greedy(temperature, sampling.top_k)

        sampled = [problem for problem in run.problems if should_vary(problem)]
        identical = [problem for problem in sampled if self._text_hashes.get(problem.id) is not None]
        identical_samples = sum(counts[problem.id].n for problem in identical)
        if len(identical) >= len(sampled) / 2 and identical_samples > 2:  # a single equal pair may be chance
            what = (
                f"all samples have the same text for {len(identical)} of {pluralise(len(sampled), 'problem')} although "
                "the temperature is above 0, so pass@k says no more than pass@1 there"
            )
            advice = "see whether a server replays a cache or ignores seed and temperature, or raise the temperature"
            yield run.problem_caveat("identical_samples", identical, what, advice)


def _replies(episode: Episode) -> str:
    """What the model wrote in an episode, without the parts that vary anyway: ids, token counts and command output."""
    return "".join(repr((step.reasoning, step.text, [call.shown for call in step.calls])) for step in episode.steps)


class SettingRefused(Check):
    def caveats(self, run: JudgedRun) -> Iterator[Caveat]:
        if omitted := run.record.model.omitted_settings:
            what = f"left out, because the server refuses or ignores it: {', '.join(omitted)}"
            advice = "its own defaults applied, so compare with care"
            yield Caveat("setting_refused", what, advice, run.result.total, run.result.samples.total)
