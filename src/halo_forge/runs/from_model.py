"""Supplies a run with samples that a model generates. `execute` uses `FromModel` much like `FromFile`."""

from __future__ import annotations

import contextlib
import os
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, replace
from functools import partial
from itertools import chain, islice
from pathlib import Path

from halo_forge.errors import EngineUnfit, ModelError, UserError, pluralise
from halo_forge.models import fim, gguf
from halo_forge.models.adapter_caveats import adapter_caveats
from halo_forge.models.base import (
    GGUF_ENGINES,
    SHORT_LIMIT,
    ContinuesAnswers,
    Engine,
    GenerationRequest,
    LoadsModel,
    Placement,
    Sampler,
    ServesWeights,
    capabilities,
    omitted_settings,
    outage_s,
    runs_on_this_cpu,
)
from halo_forge.models.defaults import describe_sampling, with_model_sampling
from halo_forge.models.directories import Checkpoint, resolve
from halo_forge.models.function import FUNCTION_OWNED_SETTINGS, FunctionEngine
from halo_forge.models.messages import as_object
from halo_forge.models.preview import engine_plan, missing_download, users_files
from halo_forge.models.prompt_style import prompt_choice, with_name_warning
from halo_forge.models.registry import (
    ENGINES,
    EngineRequest,
    ModelSource,
    check_request,
    fallback,
    find_model,
    open_engine,
    with_fallback,
)
from halo_forge.problems import ProblemSet
from halo_forge.problems.fingerprints import Fingerprint
from halo_forge.report.plan_text import format_episodes
from halo_forge.results.answer_faults import has_completion_prompts
from halo_forge.results.hardware.devices import is_remote
from halo_forge.results.schema import PROMPT_NAMES_STEP_LIMIT
from halo_forge.results.token_limits import MAX_TOKENS_GIVEN
from halo_forge.runs import identity, opening_notes, step_limit
from halo_forge.runs.counts import Counts
from halo_forge.runs.dependencies import mark_unjudgeable
from halo_forge.runs.earlier_versions import earlier_problems, with_earlier_model_hash
from halo_forge.runs.early_warning import warn_on_truncated_thinking
from halo_forge.runs.episode_estimates import with_typical_usage
from halo_forge.runs.episodes import open_workspaces, plan_episodes
from halo_forge.runs.forecast import FIRST_ANSWERS, Forecast
from halo_forge.runs.inputs import ChosenProblems, download_model, fitting_problems, load_few_shot
from halo_forge.runs.judging import Judging, RemainingWork
from halo_forge.runs.learned import learned_by, learned_caveats
from halo_forge.runs.outputs import result_file, to_human_eval
from halo_forge.runs.pipeline import missing_requests, with_unjudgeable
from halo_forge.runs.planning import Workload, engine_request
from halo_forge.runs.resume import (
    FINGERPRINT,
    Resumption,
    check_weights,
    started_run,
    stored_default_limit,
    stored_gap_limit,
    stored_prompt_revision,
)
from halo_forge.runs.solvers import choose_solver
from halo_forge.runs.spec import PhaseSpec, RunSpec, StageSpec
from halo_forge.runs.token_limit import HigherLimit, generate_or_finish
from halo_forge.runs.tries import LaterTries
from halo_forge.solvers.base import SolverSession
from halo_forge.solvers.prompts import longest_answer
from halo_forge.store import JudgedSample, RunFiles, RunStore, Scope
from halo_forge.store.files import store_errors
from halo_forge.store.identity import different_run
from halo_forge.store.reopening import is_refused, stored_samples
from halo_forge.store.resume import Quota, StoredProgress, peek
from halo_forge.tasks.shell import AgentWorkspaces
from halo_forge.types import Caveat, JSONObject, PromptStyle, Sample, SampleKeys, SamplingOverrides
from halo_forge.types.events import Listener, Note, Planned, waiting
from halo_forge.types.plan import Download, DryRun, EnginePlan, EpisodePlan, RunPlan

_FUNCTION = ModelSource(name="function", engine="function")  # describes a model that is a Python function
# The result describes the samples, so these keys come from the stored run, and not from the engine that is open now.
_STORED_KEYS = ("engine", "prompt_style", "thinking", *identity.ACCUMULATED_KEYS)


class FromModel:
    """The source of a run's samples when a model generates them.

    Attributes:
        scope: the stored samples that the result covers.
        judgeable: the samples to generate. It excludes those of problems that cannot be judged.
        wanted, total: the number of samples in `scope`, and in `judgeable`.
        output: the result file. Its default name may change in `open`, when a server has named its model.
    """

    _engine: Engine | Sampler
    _size_bytes: int | None = None
    _gguf_file: Path | None = None
    _request: EngineRequest | None = None  # the request that opened `_engine`; None if the model is a function
    _is_open = _is_loaded = _is_announced = False
    _warnings: Sequence[str] = ()  # from the checks of a dry run, for the plan
    _shown_plan: EpisodePlan | None = None  # the episode plan shown before the model was loaded
    _engine_reason: str | None = None  # why this engine was chosen, for the user
    _is_as_asked = True  # false if another engine or model stands in for the first choice
    _fim_note: Note | None = None  # says which fill-in-the-middle template is used
    _weights_note: Note | None = None  # says that a server's weights could not be verified
    _learned: Sequence[Fingerprint] = ()  # the problems on which halo-forge has trained the model
    _weights: Checkpoint | None = None  # if the model is a directory
    _model_changes: tuple[str, ...] = ()  # how the model or its prompts differ from those of the stored samples

    def __init__(self, spec: RunSpec, chosen: ChosenProblems, listener: Listener, cancel: threading.Event) -> None:
        """Check what can be checked without loading the model."""
        self._chooses_gap_limit = spec.max_tokens is None and chosen.problems.problems[0].suffix is not None
        spec = spec.for_problems(chosen.selection.problems)  # all shards need the same defaults
        self._spec, self._chosen, self._listener, self._cancel = spec, chosen, listener, cancel
        self._model = _FUNCTION if callable(spec.model) else find_model(str(spec.model), spec.engine)
        self._check_overrides()
        sampling = replace(spec.sampling_settings(), few_shot=load_few_shot(spec, chosen.selection, listener))
        self._solver = choose_solver(spec, listener)
        self._sampling = self._solver.sampling(sampling)
        if callable(spec.model):  # it does its own sampling, so only a setting that --greedy implies is known
            unknown_settings = tuple(name for name in FUNCTION_OWNED_SETTINGS if name not in spec.chosen_sampling())
            self._sampling = replace(self._sampling, left_to_server=unknown_settings, think_room=None)
        request = EngineRequest(self._model, self._sampling, longest_prompt=0, concurrency=spec.concurrency)
        check_request(replace(request, options=spec.engine_option))  # before anything is downloaded or built
        self._set_problems(chosen)
        self.output = self._result_file()

    def _set_problems(self, chosen: ChosenProblems) -> None:
        spec, problems, self._chosen = self._spec, chosen.problems.problems, chosen
        self.judgeable = Scope({problem.id for problem in problems if problem.fault is None}, spec.samples_each)
        self.scope = Scope({problem.id for problem in problems}, spec.samples_each)
        self.wanted = spec.samples_each * len(problems)
        self.total = spec.samples_each * len(self.judgeable.problems)

    def _check_overrides(self) -> None:
        """Tell the user if some problems override the run's sampling settings, and refuse a conflict with --greedy."""
        problems = self._chosen.problems.problems
        custom = [problem for problem in problems if problem.sampling != SamplingOverrides()]
        not_greedy = next((problem for problem in custom if problem.sampling.temperature), None)
        if self._spec.greedy and not_greedy is not None:
            raise UserError(
                f"--greedy is temperature 0, and problem '{not_greedy.id}' has a temperature of "
                f"{not_greedy.sampling.temperature:g} of its own; leave --greedy out, or take it out of the file"
            )
        if custom and not callable(self._spec.model):  # a function does its own sampling
            total = pluralise(len(problems), "problem has its", "problems have their")
            self._listener(Note(f"note: {len(custom)} of {total} own sampling settings"))

    def check(self, judging: Judging) -> JSONObject:
        """Run the checks of `open` and `resumption` that need no open engine, so that a caller can fail early.

        Returns the sampling settings, as far as they are known without the model.
        """
        spec, model = self._spec, self._model
        self._adopt_stored_defaults()
        if model.path is not None and not model.path.exists():
            raise ModelError(f"there is no file {model.path}")
        sampling = self._sampling_identity()
        if spec.fresh or not (stored := started_run(RunFiles.of(self.output))):
            return sampling

        # What only the open model shows counts as unchanged: the model itself, a detected template, its own sampling.
        stored_sampling = as_object(stored.get("sampling"))
        if (template := stored_sampling.get("fim_template")) is not None:
            sampling.setdefault("fim_template", template)
        settings = {"model": stored.get("model"), "sampling": sampling, **self._prompt_flags(), **judging.identity()}
        if spec.sampling == "model":
            own = {name for key in ("from_model", "left_to_server") for name in (key, *stored_sampling.get(key, ()))}
            own -= spec.chosen_sampling().keys()
            settings["sampling"] = sampling | {name: value for name, value in stored_sampling.items() if name in own}
        if step_limit.raises_limit(stored, spec):  # this refusal comes before that of other differences
            step_limit.check_continuable(RunFiles.of(self.output), stored, settings)
        Resumption(self.output, identity.stored_settings(settings, judging.problems), spec, judging.problems).check()
        return sampling

    @contextlib.contextmanager
    def open(self, *, dry_run: bool = False) -> Iterator[None]:
        """Open the model's engine, and free it when the context ends. `work` loads the model."""
        if os.path.exists(RunFiles.of(self.output).run):  # a list of servers may be too long for a file name
            self._adopt_stored_defaults()
        self._engine = self._open_model(dry_run)
        try:
            self._is_open = True
            self.output = self._result_file()
            if self._adopt_stored_defaults():  # only now do we know a server's model name
                self._engine.close()
                self._engine = self._open_model(dry_run)
            if self._spec.sampling == "model":
                self._listener(Note(describe_sampling(self._sampling)))
            if dry_run:
                self._report_engine_and_prompts()
            yield
        finally:
            self._engine.close()

    def reject_unfit_agent(self, judging: Judging) -> None:
        """Have the solver refuse an engine that can't be its agent. Its other checks are slow, so `work` makes them."""
        lacks_tools = self._sampling.offers_tools and capabilities(self._engine).tool_advice is None
        if lacks_tools or (self._solver.agent is not None and isinstance(self._engine, Sampler)):
            self._solver.check(self._engine, partial(AgentWorkspaces, judging.tasks))

    def skip_failed_set_ups(self, judging: Judging) -> None:
        """Generate nothing for a problem whose set-up failed. One with stored samples stays, to keep its verdicts."""
        faults = {p.id: p.fault for p in judging.problems.problems if p.fault and p.id in self.judgeable.problems}
        for problem_id, fault in faults.items():
            self._listener(Note(f"note: the set-up of '{problem_id}' failed: {fault}"))
        if faults:
            stored = self._kept_work(judging.problems)
            for problem_id, _ in stored.judged | stored.waiting:
                faults.pop(problem_id, None)
        marked = mark_unjudgeable(self._chosen.problems, faults, allow_all=True)
        self._set_problems(replace(self._chosen, problems=marked))

    def drop_oversized_problems(self, judging: Judging, *, dry_run: bool = False) -> Judging:
        """Return `judging` without the long-context problems that do not fit the open model's context."""
        chosen = replace(self._chosen, problems=judging.problems)
        fitting = fitting_problems(chosen, self._engine, self._listener, None if dry_run else self._cancel)
        if fitting is judging.problems:
            return judging
        self._set_problems(replace(self._chosen, problems=fitting))
        return replace(judging, problems=fitting)

    def caveats(self, store: RunStore, problems: ProblemSet) -> Iterator[Caveat]:
        """Whether the model has learned `problems`, and why the samples may not be those of the named model."""
        yield from learned_caveats(problems.problems, self._learned)
        if self._weights is not None:
            yield from adapter_caveats(self._weights)
        if (warning := self._weights_warning or store.identity["model"].get(identity.WEIGHTS_WARNING)) is not None:
            yield Caveat("weights_changed", warning)

    @property
    def _weights_warning(self) -> str | None:
        note = self._weights_note
        return note.text.removeprefix("WARNING: ") if note is not None and note.alarming else None

    def _result_file(self) -> Path:
        return result_file(self._spec.output, self._chosen.run_name(self._name))

    def _adopt_stored_defaults(self) -> bool:
        """Keep the defaults with which the stored run was started. Returns whether the settings changed."""
        if self._spec.fresh:
            return False
        before, usual = self._sampling, self._spec.sampling_settings()
        revision = self._spec.prompt_revision or stored_prompt_revision([self.output]) or usual.prompt_revision
        self._sampling = replace(before, prompt_revision=revision)
        if self._chooses_gap_limit:  # the default depends on the problems, of which the stored run may have had others
            self._sampling = replace(self._sampling, max_tokens=stored_gap_limit([self.output]) or usual.max_tokens)
        # A decision chooses the limit for both of its models, and finishes the cut answers of a run that it reuses.
        if not isinstance(self._spec, StageSpec) and (limit := stored_default_limit(self._spec, [self.output])):
            self._sampling = replace(self._sampling, max_tokens=limit, think_room=None)
        return self._sampling != before

    def _report_engine_and_prompts(self) -> None:
        if self._engine_reason is not None:
            self._listener(opening_notes.engine_note(self._engine, self._engine_reason, is_expected=self._is_as_asked))
        if (weights := self._weights) is not None and weights.borrowed_tokenizer is not None:
            self._listener(Note(f"note: {weights.path} has no tokenizer, and gets that of {weights.tokenizer}"))
        choice = with_name_warning(prompt_choice(self._engine), self._engine.info.source)
        for note in opening_notes.prompt_notes(choice, self._sampling, self._spec.sampling_settings()):
            self._listener(note)
        if self._fim_note is not None:
            self._listener(self._fim_note)

    def _stored_fallback(self, request: EngineRequest) -> EngineRequest | None:
        """The request for the fallback engine if the stored run used it, as when the first choice did not start."""
        other = None if self._spec.fresh else fallback(request)
        if other is None or other.source.engine in GGUF_ENGINES:
            return None
        stored = started_run(RunFiles.of(self.output))
        return other if as_object(stored.get("model")).get("engine") == other.source.engine else None

    def missing_download(self) -> Download | None:
        """The model, if `open` would download it."""
        return missing_download(self._model)

    def has_plugin_engine(self) -> bool:
        return self._model is not _FUNCTION and self._model.engine not in ENGINES

    def check_without_generating(self, judging: Judging) -> None:
        """Run the checks of `resumption` and `work` on the open model."""
        self.resumption({**self.settings(), **judging.identity()}, judging.problems).check()
        self._warnings = self._solver.check(self._engine, partial(AgentWorkspaces, judging.tasks))
        if self._weights_warning is not None:
            self._warnings = (*self._warnings, self._weights_warning)

    def workload(self, problems: ProblemSet) -> Workload:
        """The requested samples. Pass `Judging.problems`, in which more problems may be marked as unjudgeable."""
        judgeable = [p for p in problems.problems if p.fault is None and p.id in self.scope.problems]
        choice = prompt_choice(self._engine) if self._is_open else None
        sampling = self._sampling if choice is None else replace(self._sampling, prompt_style=choice.style)
        return Workload(self._spec, sampling, judgeable, self._solver.agent)

    def plan(self, problems: ProblemSet, store: RunStore | None = None) -> RunPlan:
        """The plan of the remaining work. Without the open `store`, the stored run is only read."""
        stored = self._kept_work(problems) if store is None else StoredProgress(store.judged_keys, store.waiting_keys)
        engine = engine_plan(self._engine) if self._is_open else EnginePlan(self._model.engine)
        workload = self.workload(problems)
        plan = workload.plan(f"{self._name} on {problems.name}", self.output, engine, stored)
        episodes = self._episode_plan(plan.samples - plan.generated)
        plan = replace(plan, warnings=(*plan.warnings, *self._warnings), episodes=episodes)
        return with_typical_usage(plan, workload)

    def _episode_plan(self, remaining: int) -> EpisodePlan | None:
        if (agent := self._solver.agent) is None or not remaining:
            return None
        return plan_episodes(self._spec, agent, capabilities(self._engine).lanes if self._is_open else None, remaining)

    def _kept_work(self, problems: ProblemSet) -> StoredProgress:
        """The stored samples that resuming will keep, and which of them will keep their verdicts."""
        if self._spec.fresh:
            return StoredProgress()
        files = RunFiles.of(self.output)
        with store_errors(self.output):
            kept, settings = peek(files), started_run(files)
            earlier = earlier_problems(files, settings, problems, self._spec)
            refused = stored_samples(files, is_refused) if self._spec.retry_refused else ()
            raises_limit = step_limit.raises_limit(settings, self._spec)
            continued = stored_samples(files, step_limit.ended_at_limit) if raises_limit else ()
            if rise := HigherLimit.between(settings, {"sampling": self._sampling_identity()}, problems.problems):
                rise = replace(rise, closes_thinking=self._is_open and capabilities(self._engine).closes_thinking)
                continued = stored_samples(files, lambda sample: rise.start_of(sample) is not None)
            for regenerated in chain(refused, continued):
                kept.judged.discard(regenerated.sample.key)
                kept.waiting.discard(regenerated.sample.key)

        if earlier is not None and earlier.are_corrected:
            keys = ((earlier.renamed.get(name, name), index) for name, index in kept.judged | kept.waiting)
            return StoredProgress(waiting=SampleKeys(keys))
        return StoredProgress(waiting=SampleKeys(kept.judged | kept.waiting)) if self._spec.rejudge else kept

    @property
    def _name(self) -> str:
        """The model's name in results, with its agent program.

        `settings` keeps a server's own name for the model, because nothing else identifies it.
        """
        if self._spec.model_name:
            return self._spec.model_name
        name = self._engine.info.name if self._is_open else self._model.name
        agent = self._solver.agent
        return name if agent is None or agent.program is None else f"{name} in {agent.program}"

    def _open_model(self, dry_run: bool) -> Engine | Sampler:
        spec, source, problems = self._spec, self._model, self._chosen.problems.problems
        if callable(spec.model):
            return FunctionEngine(spec.model, self._sampling, spec.model_name or _FUNCTION.name)

        if spec.model_name:
            source = replace(source, name=spec.model_name)
        source = download_model(source, self._listener, self._cancel)
        if spec.sampling == "model":
            self._sampling = with_model_sampling(source, self._sampling, spec.chosen_sampling())
        request = engine_request(source, spec, self._sampling, problems, dry_run=dry_run)
        kept_request = self._stored_fallback(request)
        engine = open_engine(kept_request or request)
        has_fallen_back = engine.info.engine == source.otherwise
        self._request = (fallback(request) or request) if has_fallen_back else request  # don't retry an unfit engine
        is_fill_in_the_middle = problems[0].suffix is not None  # either all problems have a suffix, or none
        if is_fill_in_the_middle and not isinstance(engine, Sampler):
            engine = self._with_fim_template(engine, self._request)
        self._learned = learned_by(source)
        if (path := users_files(source)) is not None and path.is_dir():
            self._weights = resolve(path)
        # An engine may have unpacked a GGUF file, but the size that counts is that of the user's file.
        is_gguf = source.path is not None and source.path.suffix == ".gguf" and source.path.is_file()
        self._gguf_file = source.path if is_gguf else None
        self._size_bytes = engine.info.size_bytes if self._gguf_file is None else gguf.file_size(self._gguf_file)
        why_fallback = "the stored run has it" if kept_request else f"{source.engine} could not"
        self._engine_reason = why_fallback if has_fallen_back else (source.why or "asked for")
        stands_in = source.built_in is not None and source.built_in.name != spec.model
        self._is_as_asked = not has_fallen_back and not stands_in
        return engine

    def _with_fim_template(self, engine: Engine, request: EngineRequest) -> Engine | Sampler:
        """The engine with the user's fill-in-the-middle template, or else one detected from the model's tokens."""
        name, chosen = engine.info.name, self._spec.fim_template
        if chosen is not None:
            self._fim_note = opening_notes.fim_note(chosen, fim.missing_tokens(engine, chosen), is_given=True)
            return engine
        with contextlib.closing(engine):  # it has loaded nothing yet
            template = fim.choose(engine, name)
        self._fim_note = opening_notes.fim_note(template, (), is_given=False)
        self._sampling = replace(self._sampling, fim_template=template)
        self._request = replace(request, settings=self._sampling)
        return open_engine(self._request)

    def settings(self) -> JSONObject:
        """The part of the run's identity that determines the generated texts."""
        spec = self._spec
        tries = {} if spec.max_tries == 1 else {"tries": spec.max_tries, "feedback": spec.feedback_kind.value}
        model, sampling = self._model_identity(), self._sampling_identity()
        return {"model": model, "sampling": sampling, "samples": spec.samples_each, **tries, **self._prompt_flags()}

    def _model_identity(self) -> JSONObject:
        return {key: value for key, value in self._model_facts().items() if key not in ("source", "size_bytes")}

    def _model_facts(self) -> JSONObject:
        facts = asdict(self._engine.info)
        if self._solver.agent is not None:  # the output of its commands varies
            facts["deterministic"] = False
        if stages := facts.pop("stages"):
            facts["stages"] = list(stages)
        if (choice := prompt_choice(self._engine)) is not None:
            facts |= {"prompt_style": choice.style.value, "thinking": choice.thinking}
        return facts

    def _prompt_flags(self) -> JSONObject:
        agent = self._solver.agent
        flags = {
            PROMPT_NAMES_STEP_LIMIT: agent is not None and agent.mentions_step_limit,
            MAX_TOKENS_GIVEN: self._spec.max_tokens is not None,
        }
        return {name: True for name, is_set in flags.items() if is_set}

    def _sampling_identity(self) -> JSONObject:
        agent = self._solver.agent
        return self._sampling.identity() if agent is None else self._sampling.identity(agent=agent.identity())

    def resumption(self, settings: JSONObject, problems: ProblemSet) -> Resumption:
        """The request to start or resume the run with these settings. New samples need the same weights and prompts."""
        requested = identity.stored_settings(settings, problems)
        stored = {} if self._spec.fresh else started_run(RunFiles.of(self.output))
        if self._gguf_file is not None:
            requested = with_earlier_model_hash(requested, stored, self._gguf_file)

        changes: tuple[str, ...] = ()
        if isinstance(self._engine, ServesWeights):
            requested["model"] = {**requested["model"], FINGERPRINT: self._engine.fingerprint()}
            changes, self._weights_note = check_weights(stored, requested["model"][FINGERPRINT])
        changes += tuple(identity.prompt_differences(stored, requested))  # --tries gives a base model chat prompts
        self._model_changes = changes

        # Without --rejudge, the stored score would be taken for that of the server as it is now.
        may_differ = self._spec.rejudge or not isinstance(self._engine, ServesWeights)
        if changes and may_differ and self.plan(self._chosen.problems).completion_tokens == 0:
            changes = ()
        closes_thinking = capabilities(self._engine).closes_thinking
        resumption = Resumption(self.output, requested, self._spec, problems, changes, closes_thinking=closes_thinking)
        if resumption.higher_limit is not None:
            resumption.check()  # first, because a server is tested with tokens that may cost money
            resumption.higher_limit.check_engine(RunFiles.of(self.output), self._engine, self._sampling)
        return resumption

    @contextlib.contextmanager
    def work(self, store: RunStore, judging: Judging, counts: Counts) -> Iterator[RemainingWork]:
        """Yield the stored texts that wait for a verdict, and a function that generates the missing ones."""
        unjudged = self.judgeable.count(store.waiting_keys)
        counts.already_generated = self.judgeable.count(store.judged_keys) + unjudged
        counts.to_generate = self.total - counts.already_generated
        counts.endings.update(ending for key, ending in store.endings.items() if self.judgeable.has(key))
        if counts.to_generate or unjudged or not self.total:  # merge needs the files even if they are empty
            store.ensure_writable()
        if not self._is_announced:
            self._announce(store, counts)
        with contextlib.ExitStack() as stack:
            generate = None
            if counts.to_generate:
                self._load(store)
                counts.outage_s = lambda: outage_s(self._engine)
                sampler = stack.enter_context(self._open_solver(store, judging, counts))
                generate = partial(self._generate, store, judging, sampler, self._missing(judging.problems, store))
                limit = longest_answer(judging.problems.problems, self._sampling)
                generate = partial(
                    warn_on_truncated_thinking,
                    generate,
                    limit,
                    self._listener,
                    is_chat=self._is_chat,
                    needs_fresh=isinstance(self._spec, PhaseSpec),
                )
                if (
                    limit > SHORT_LIMIT
                    and self._solver.agent is None
                    and not store.cut
                    and self._model.engine != "scripted"
                ):
                    generate = partial(self._forecast(store, judging, counts).announced, generate, self._listener)
            backlog = (stored for stored in store.waiting() if self.judgeable.has(stored.sample.key))
            history = None if self._spec.max_tries == 1 else lambda sample: ()  # a first try has no earlier tries
            yield RemainingWork(backlog, generate, history)

    def _forecast(self, store: RunStore, judging: Judging, counts: Counts) -> Forecast:
        requests = islice(self._missing(judging.problems, store), FIRST_ANSWERS)
        first = [(request.problem.id, request.first_index) for request in requests]
        may_stop_after_code = self._is_chat() and not (self._spec.stop_after_code or self._spec.protocol)
        return Forecast(first, counts.to_generate, self._spec.prices, may_stop_after_code)

    def _is_chat(self) -> bool:
        return not has_completion_prompts(self.settings())

    def start_round(self, quota: Quota) -> None:
        """Let the next `work` bring each problem to its number of samples. The result's `scope` stays as it is."""
        self.judgeable, self.total = quota, sum(quota.problems.values())

    def _missing(self, problems: ProblemSet, store: RunStore) -> Iterator[GenerationRequest]:
        for problem in problems.problems:
            if problem.id in self.judgeable.problems:
                yield from missing_requests([problem], self.judgeable.limit(problem.id) or 0, store)

    def _announce(self, store: RunStore, counts: Counts) -> None:
        """Tell the user about the engine and the prompts, and the plan if anything is left to generate."""
        problems = self._chosen.problems
        run = self.plan(problems, store)
        self._is_announced, self._shown_plan = True, run.episodes
        may_draw_more = isinstance(self.judgeable, Quota)  # in a later round
        if self.total and not counts.to_generate and run.completion_tokens == 0 and not may_draw_more:
            self._listener(opening_notes.nothing_generated_note(store, self.total))
        self._report_engine_and_prompts()
        if self._weights_note is not None:
            self._listener(self._weights_note)

        if run.completion_tokens != 0:
            self._listener(Planned(DryRun((run,), (self.workload(problems).precision(problems.name),))))
            for warning in run.warnings:
                self._listener(Note(f"WARNING: {warning}", alarming=True))
        if counts.to_generate and counts.already_generated:
            self._listener(Note(f"resuming: {counts.already_generated} of {self.total} samples are there"))

    def _load(self, store: RunStore) -> None:
        """Load the model, so that the time does not count as generation, and record where it runs."""
        if self._is_loaded or not isinstance(self._engine, LoadsModel):
            return
        started = time.monotonic()
        try:
            with waiting(self._listener, f"loading {self._name} with engine {self._engine.info.engine}"):
                placement = self._engine.load_model(self._cancel)
        except EngineUnfit as unfit:
            has_texts = store.judged_keys or store.waiting_keys or store.files.steps.exists()
            if self._request is None or has_texts:  # the texts of two engines must not be mixed
                raise
            why, self._request = f"{self._engine.info.engine} did not start", with_fallback(self._request, unfit)
            self._engine.close()
            self._engine = open_engine(self._request)
            self._listener(opening_notes.engine_note(self._engine, why))
            store.update_identity({**store.identity, "model": self._model_identity()})
            self._load(store)
            return
        self._is_loaded, load_s = True, time.monotonic() - started
        identity.add_to_model(store, {identity.DEVICES: [asdict(placement)], identity.LOAD_TIME: load_s})
        if placement != Placement():
            self._listener(opening_notes.placement_note(placement))

    @contextlib.contextmanager
    def _open_solver(self, store: RunStore, judging: Judging, counts: Counts) -> Iterator[Sampler]:
        """Yield the source of samples. What a server refuses meanwhile is recorded, even if the run ends early."""
        episodes = self._episode_plan(counts.to_generate)
        at_once = 1 if episodes is None else episodes.at_once
        if episodes is not None and self._shown_plan is not None and at_once != self._shown_plan.at_once:
            self._listener(Note(f"note: with the model loaded, {format_episodes(episodes)}"))
        session = SolverSession(
            store,
            lanes=at_once,
            has_prices=self._spec.prices is not None,
            workspaces=partial(open_workspaces, judging, self._cancel, at_once),
            local_workspaces=partial(AgentWorkspaces, judging.tasks),
            on_step=counts.stepped,
            on_episode=counts.played,
            cancel=self._cancel,
        )
        try:
            with self._solver.open(self._engine, session) as sampler:
                yield sampler
        finally:
            identity.add_to_model(store, {identity.OMITTED: omitted_settings(self._engine)})

    def try_again(self, store: RunStore, judging: Judging) -> str | None:
        """Run the later tries of the samples that failed. Returns the error message if generation failed."""
        with self._open_solver(store, judging, Counts(self.total)) as sampler:
            generate = partial(self._generate, store, judging, sampler)
            kind, load = self._spec.feedback_kind, partial(self._load, store)
            outage = partial(outage_s, self._engine)
            later = LaterTries(kind, generate, judging, store, self._listener, self._cancel, load, outage)
            return later.run(self.judgeable.of(store.read_judged()), self._spec.max_tries)

    def _generate(
        self, store: RunStore, judging: Judging, sampler: Sampler, requests: Iterable[GenerationRequest]
    ) -> Iterator[Sample]:
        """Record the engine's version in the stored run, and generate the requested samples.

        If the model runs on this machine's CPUs, judging gets a lower priority during generation. An agent's commands
        keep their priority, because the model waits for them.
        """
        if self._model_changes:  # `resumption` can't foresee the later rounds of a training
            raise different_run(store.files, list(self._model_changes))
        identity.add_engine_version(store, self._engine.info.engine_version, self._listener)
        warning = {identity.WEIGHTS_WARNING: self._weights_warning}  # it stays if the server gets its old weights back
        remote = {identity.REMOTE: is_remote(self._engine.info.source)}
        # A continued answer is computed in another order, so the same seed need not give it again.
        is_deterministic = self._engine.info.deterministic and not (
            store.cut and isinstance(self._engine, ContinuesAnswers)
        )
        identity.add_to_model(store, {identity.DETERMINISTIC: is_deterministic, **warning, **remote})

        generate = partial(generate_or_finish, self._engine, self._sampling, sampler, requests, self._cancel)
        model_has_priority = runs_on_this_cpu(self._engine) and self._solver.agent is None
        samples = judging.sandbox.with_low_priority_programs(generate) if model_has_priority else generate()
        was_completion = store.identity["model"].get("prompt_style") == PromptStyle.COMPLETION
        may_refuse_chat = isinstance(self._engine, ServesWeights) and not was_completion
        return self._of_one_style(store, samples) if may_refuse_chat else samples

    def _of_one_style(self, store: RunStore, samples: Iterator[Sample]) -> Iterator[Sample]:
        """Yield a server's samples, unless their prompts differ from the stored ones, which only a reply may show."""
        for sample in samples:
            if sample.error is None and (choice := prompt_choice(self._engine)) is not None:
                model, lacks_template = store.identity["model"], choice.style is PromptStyle.COMPLETION
                if identity.LACKS_TEMPLATE not in model:
                    model = model | {identity.LACKS_TEMPLATE: lacks_template}
                    store.update_identity({**store.identity, "model": model})
                elif model[identity.LACKS_TEMPLATE] != lacks_template:
                    raise different_run(store.files, [f"the server takes {choice.style} prompts now"])
            yield sample

    def counted(self, judged: Iterable[JudgedSample]) -> Iterator[JudgedSample]:
        """The samples that the result counts: the stored ones, plus placeholders for problems that cannot be judged."""
        return with_unjudgeable(judged, self._chosen.problems.problems, self._spec.samples_each)

    def description(self, store: RunStore) -> JSONObject:
        """The model's description for the result, with the engine versions and refused settings of all sessions."""
        stored = store.identity["model"]
        of_all_sessions = {key: stored[key] for key in _STORED_KEYS if key in stored}
        if stored.get(identity.LACKS_TEMPLATE):  # the stored style is the one that was assumed before the first request
            of_all_sessions["prompt_style"] = PromptStyle.COMPLETION.value
        return {**self._model_facts(), "name": self._name, "size_bytes": self._size_bytes, **of_all_sessions}

    def result_lines(self, store: RunStore) -> Iterator[JSONObject]:
        """Yield one JSON object per judged sample for ``--results-jsonl``: its problem id, text and verdict."""
        lines: dict[str, dict[int, JSONObject]] = {problem.id: {} for problem in self._chosen.problems.problems}
        for judged in self.judgeable.of(store.read_judged()):  # the store has them in the order of their verdicts
            sample = judged.sample
            lines[sample.problem_id][sample.index] = {sample.form.value: sample.text, **to_human_eval(judged.verdict)}
        for problem_id, by_index in lines.items():
            yield from ({"task_id": problem_id, **by_index[index]} for index in sorted(by_index))
