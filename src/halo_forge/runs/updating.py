"""Judges a run's stored answers again without its model or its agent program, as after an edit of its tests.

The result keeps the stored description of the model, so it is never taken for that of another one.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import chain
from typing import Any, ClassVar

from halo_forge._util.privacy import with_home
from halo_forge.advice import say
from halo_forge.errors import ResultFileError, StoreError, UnknownProblem, UserError, pluralise, quote_path
from halo_forge.host import local_path
from halo_forge.problems import ProblemSet
from halo_forge.problems.own_files.loaders import refuse_stored_loader
from halo_forge.problems.registry import is_known_set
from halo_forge.results.hardware.figures import for_solved
from halo_forge.results.reading.companion_files import files_of_result
from halo_forge.results.reading.find import load_results
from halo_forge.results.reading.newer_edits import tasks_of
from halo_forge.results.schema import Result
from halo_forge.runs.from_model.model_request import ModelRequest
from halo_forge.runs.from_model.tries import LaterTries
from halo_forge.runs.policy import RunPolicy
from halo_forge.runs.resuming.digests import prompt_digest, verdict_digest
from halo_forge.runs.resuming.identity import stored_settings
from halo_forge.runs.resuming.resume import Resumption
from halo_forge.runs.session.drafts import judge_drafts_again
from halo_forge.runs.session.inputs import id_file, read_ids
from halo_forge.runs.session.judging import Judging, RemainingWork, judge_all
from halo_forge.runs.session.outputs import Outputs, human_eval_lines
from halo_forge.runs.session.pipeline import with_unjudgeable
from halo_forge.runs.spec import RunSpec
from halo_forge.runs.work import RunWork, Session, WorkDone
from halo_forge.store import JudgedSample, RunFiles, RunStore, Scope
from halo_forge.store.identity import started_run
from halo_forge.store.order import SampleOrder
from halo_forge.store.ownership import read_document
from halo_forge.store.record import ModelRecord, RunRecord
from halo_forge.store.resume import peek
from halo_forge.store.run import has_texts
from halo_forge.types import JSONObject, SampleKeys
from halo_forge.types.caveat_kinds import caveat_kind
from halo_forge.types.events import Note
from halo_forge.verifiers.config import read_record
from halo_forge.version import FIRST_PROMPT_REVISION

REPEAT_THE_RUN = "repeat the command that made the run"  # for whatever needs the model


class UpdateSpec(RunSpec, frozen=True):
    """The judging of the run whose result is at ``output``. Its settings of the model are not used."""

    policy: ClassVar[RunPolicy] = RunPolicy(is_own_command=False, asks_model=False)


def has_stored_answers(result: Result) -> bool:
    """Whether the run that made a result is beside it."""
    with suppress(StoreError):  # another tool's result may have a name that no run can have
        return bool(started_run(files_of_result(result))) and has_texts(files_of_result(result))
    return False


@contextmanager
def update_spec(result: Result, options: Mapping[str, Any]) -> Iterator[UpdateSpec]:
    """The spec that repeats the judging of `result`, apart from the user's `options`."""
    run, stored, path = result.run_record, started_run(files_of_result(result)), quote_path(result.path)
    if not has_stored_answers(result):
        raise ResultFileError(f"{path} has no stored run beside it; copy all files of the run")
    if run.looks or run.part_of:
        raise ResultFileError(f"the verdicts of {path} decide what its model is asked next; repeat its command")
    if "prompts" not in options:
        if run.prompts is None:
            raise ResultFileError(f"{path} does not say where its problems are; add [[--prompts]]")
        refuse_stored_loader(run.prompts)
        is_name = is_known_set(run.prompts) or run.problems.revision  # only a download has a revision
        if not is_name and not os.path.exists(local_path(with_home(run.prompts))):
            advice = say("run this in the folder where the run was started, or add [[--prompts]]")
            raise ResultFileError(f"the problems of {path} are not at {quote_path(run.prompts)}; ", advice)

    judge = read_record(stored.to_json())
    limits = judge.pop("limits")
    settings = {
        **judge,
        "time_limit": limits["cpu_s"],
        "memory_limit": limits["memory_mb"],
        "protocol": run.protocol.name,
        "prompts": local_path(with_home(run.prompts or "")),
        "key": run.key,
        "samples": 1,
        "hardware_metrics": result.hardware is not None,
    }
    with id_file(tasks_of(result)) as only:
        spec = UpdateSpec(**settings | dict(options), model="stored", only=only, output=files_of_result(result).result)
        # These are not validated, because their checks are for sampling.
        counts = {"samples": run.samples, "k": run.k, "metrics": tuple(result.metrics)}
        tries = {"tries": result.max_tries, "feedback": result.feedback} if result.max_tries > 1 else {}
        try:
            yield spec.model_copy(update=counts | tries)
        except UnknownProblem as error:
            raise UnknownProblem(f"{error} (if you have removed it, {REPEAT_THE_RUN})") from None


def in_order_of_run(problems: ProblemSet, spec: RunSpec) -> ProblemSet:
    """The problems in the order of `update_spec`'s ids. The run may have shuffled them, which the set's hash shows."""
    positions = {name: position for position, name in enumerate(read_ids(spec.only) or ())}
    return problems.keeping(tuple(sorted(problems.problems, key=lambda problem: positions.get(problem.id, 0))))


def needs_no_server(request: ModelRequest, judging: Judging) -> bool:
    """Whether the request judges the stored answers of a server's model again, so that the server may be gone."""
    spec, address = request.spec, request.source.address
    needs_answers = spec.fresh or spec.retry_refused
    if needs_answers or address is None or not spec.policy.is_own_command or not request.stored_run():
        return False

    run = RunRecord()
    with suppress(OSError, ValueError):
        run = RunRecord.of_result(read_document(request.output))
    url, _, model = (run.model.source or "").partition("#")
    if not (url.startswith(address.base) and address.model in (None, model)):
        return False
    resumption = request.resumption(judging)
    has_edits = bool(request.chosen.problems.edits or run.problems.edits)  # a dropped task needs no verdict
    return has_edits or (resumption is not None and resumption.staleness.redoes_verdicts)


def _prompt_digests(stored: RunRecord, problems: ProblemSet, spec: RunSpec) -> dict[str, str]:
    """What the run's model would be asked now. A prompt may name a function of the tests, and so change with them.

    The result is empty if the stored settings do not give the run's prompts, as with examples from another set.
    """
    before, sampling = stored.problems, stored.sampling
    if not before.asked or sampling.few_shot:
        return {}

    settings = replace(
        spec.sampling_settings(),
        system_prompt=sampling.system_prompt,
        prompt_revision=sampling.prompt_revision or FIRST_PROMPT_REVISION,
        fim_template=sampling.fim_template,
    )
    asked = {problem.id: prompt_digest(problem, settings, is_agent=bool(stored.agent)) for problem in problems.problems}
    unchanged = (p.id for p in problems.problems if before.judged.get(p.id) == verdict_digest(p))
    return asked if all(before.asked.get(name, asked[name]) == asked[name] for name in unchanged) else {}


@dataclass(frozen=True, kw_only=True)
class UpdateWork(RunWork):
    """The stored answers that have no verdict under the current tests and judge. `earlier` is the result to replace."""

    earlier: Result

    @classmethod
    def of(cls, spec: RunSpec, files: RunFiles, judging: Judging) -> UpdateWork:
        (earlier,) = load_results([str(files.result)]).results
        run, stored, problems = earlier.run_record, started_run(files), judging.problems
        if stored.packages and judging.config.python is None:  # right answers would fail without them
            raise UserError("the run was judged with the packages of an environment; name that with [[--python]]")

        requested = stored_settings(judging.added_to(stored), problems, _prompt_digests(stored, problems, spec))
        resumption = Resumption(files.result, requested, spec, problems, has_model=False, tools_of=judging.tools_of)

        samples = spec.samples_each if run.is_generated else None
        scope = Scope({problem.id for problem in problems.problems}, samples)
        judgeable = Scope({problem.id for problem in problems.problems if problem.fault is None}, samples)
        if samples is None:  # a file had any number of each problem
            before, after = peek(files), resumption.kept_work()
            wanted = total = scope.count(SampleKeys({*before.judged, *after.judged, *after.waiting}))
        else:
            wanted, total = samples * len(scope.problems), samples * len(judgeable.problems)

        order = None
        if samples is not None and (counted := earlier.beginning) is not None:
            shares_prompts = counted.gap.round_end > counted.gap.round_start + 1
            order = SampleOrder.of(judgeable.problems, samples, shares_prompts=shares_prompts)

        if spec.max_tries > 1:
            run = replace(run, tries=spec.max_tries, feedback=spec.feedback_kind.value)
        return cls(
            judging=judging,
            order=order,
            settings=judging.added_to(replace(run, samples=samples)),
            outputs=Outputs.declared(spec, files.result, problems.problems),
            resumption=resumption,
            scope=scope,
            judgeable=judgeable,
            wanted=wanted,
            total=total,
            prices=spec.prices or (None if earlier.cost is None else earlier.cost.prices),
            earlier=earlier,
        )

    def description(self, store: RunStore) -> ModelRecord:
        return self.earlier.run_record.model

    def complete(self, session: Session) -> WorkDone:
        store, counts = session.store, session.counts
        lost = store.lost()
        unjudged = chain(lost, store.waiting())
        backlog = (stored for stored in unjudged if self.judgeable.has(stored.sample.key))
        spec = self.resumption.spec
        work = RemainingWork(backlog, None, history=None if spec.max_tries == 1 else lambda sample: ())
        with session.noting_kept_work(), session.monitor:
            judge_all(self.judging, store, counts, work, session.listener, session.cancel)
            judge_drafts_again(self.judging, store, self.judgeable, session.listener)
            if spec.max_tries > 1:
                later = LaterTries(spec.feedback_kind, None, self.judging, store, session.listener, session.cancel)
                later.run(self.judgeable.of(store.read_judged()), spec.max_tries)

        notes = []
        if (missing := self.total - self.judgeable.count(store.judged_keys)) and self.order is None:
            what = pluralise(missing, "sample needs", "samples need")
            notes.append(Note(f"note: {what} the model; {REPEAT_THE_RUN}"))

        caveats = tuple(caveat for caveat in self.earlier.caveats if caveat_kind(caveat.kind).is_about_model)
        return WorkDone(
            self.description(store),
            caveats=caveats,
            notes=tuple(notes),
            has_time_limit=bool(self.earlier.ended_at_time_limit),
            advice=REPEAT_THE_RUN if lost or missing or spec.max_tries > 1 else None,
        )

    def adjusted(self, result: Result) -> Result:
        """The times and the hardware's figures stay those of the run."""
        measured = self.earlier.hardware
        hardware = result.hardware if measured is None else for_solved(measured, result.solved or 0)
        if self.earlier.ended_at_time_limit and self.earlier.beginning is None:  # it has ended in a later try
            kept = (caveat for caveat in self.earlier.caveats if caveat.kind == "time_limit")
            result = result.with_caveats([*result.caveats, *kept]).model_copy(update={"ended_at_time_limit": True})
        return result.model_copy(update={"timing": self.earlier.timing, "hardware": hardware})

    def counted(self, judged: Iterable[JudgedSample]) -> Iterable[JudgedSample]:
        samples = self.scope.samples
        if samples is None:
            return super().counted(judged)
        return with_unjudgeable(judged, self.judging.problems.problems, samples)

    def result_lines(self, store: RunStore) -> Iterator[JSONObject]:
        return human_eval_lines(self.judging.problems.problems, self.judgeable.of(store.read_judged()))
