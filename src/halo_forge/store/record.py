"""`RunRecord`: the settings of a run, as ``x.run.json`` and the ``run`` section of a result have them.

Code reads them only through these fields, which have the names of their keys. Their descriptions are for users.
A setting that is only stored and compared, such as ``top_p``, needs no field. `halo_forge.store.sections` has the rules
of reading and writing, and `halo_forge.legacy.runs` gives a stored record today's shape.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Literal, Self

from halo_forge._util.secrets import without_field_secrets, without_url_secrets
from halo_forge.legacy import runs as legacy
from halo_forge.store.sections import KEEPS_KEY, Section
from halo_forge.types import JSONObject, PromptStyle

FORMAT = 6  # increase it when a reader of problems is fixed, see `halo_forge.runs.resuming.earlier_versions`
VERSION_SEPARATOR = ", then "  # joins the engine versions of a run's sessions

LimitOrigin = Literal["default", "former_default", "chosen"]
"""Today's default, another default that a resumed run keeps, or the choice of an option, a protocol or the set."""


def without_secrets(run: JSONObject) -> JSONObject:
    """The JSON of a new or a stored `RunRecord`, with placeholders for its secrets."""
    run = dict(run)
    if isinstance(sampling := run.get("sampling"), dict) and "request_fields" in sampling:
        run["sampling"] = sampling | {"request_fields": without_field_secrets(sampling["request_fields"])}
    if isinstance(model := run.get("model"), dict):
        urls = {key: text for key in ("name", "source") if isinstance(text := model.get(key), str)}
        run["model"] = model | {key: without_url_secrets(text) for key, text in urls.items()}
    if isinstance(options := run.get("options"), list):
        run["options"] = [without_url_secrets(word) if str(word).startswith("--model=") else word for word in options]
    return run


@dataclass(frozen=True, kw_only=True)
class ModelRecord(Section):
    """The model.

    The first fields are those of `halo_forge.models.base.ModelInfo`, and a device is a `Placement` of that module.

    Attributes:
        name, source: its name, and its path, id or URL.
        engine, engine_version: what ran it.
        sha256, size_bytes: the hash and the size of its weights.
        deterministic: whether the same seed gives the same text.
        stages: an id for each stage of its training by halo-forge.
        prompt_style, thinking: those that were in effect.
        template_date: the date that the chat template prints, or ``today``.
        fingerprint: what a server shows of the weights.
        omitted_settings: the sampling settings that a server refused.
        devices: where it ran: the `device`, the `gpu_layers` of its `layers`, and `weights_gb`.
        mixed_prompts: the revisions of the prompts, if merged shards differed.
        cannot_continue: true if a higher token limit cannot finish the cut answers.
        thinking_opened: the tag with which the chat template opens the thinking, if the texts came without it.
        remote: true if a remote server answered.
    """

    name: str | None = None
    source: str | None = None
    engine: str | None = None
    engine_version: str | None = None
    sha256: str | None = None
    config_sha256: str | None = None
    deterministic: bool | None = None
    size_bytes: int | None = None
    stages: tuple[str, ...] = ()
    runs_as: tuple[str, ...] | None = None

    prompt_style: str | None = None
    thinking: bool | None = field(default=None, metadata=KEEPS_KEY)
    template_date: str | None = None
    fingerprint: JSONObject | None = None
    trainer_log: str | None = None  # see `halo_forge.models.weights.trainer_log.log_digest`
    grows_context: bool | None = None  # whether the run has started with a short context in Ollama
    model_name_or_path: str | None = None  # as SWE-bench's predictions name the model

    # What the sessions of the run have found out.
    omitted_settings: tuple[str, ...] = ()
    devices: tuple[JSONObject, ...] = ()
    load_time: float | None = None
    weights_warning: str | None = None  # why a server's model may have changed
    mixed_prompts: tuple[int, ...] = ()
    lacks_template: bool | None = None  # whether a server refused chat prompts, and got completion prompts instead
    cannot_continue: bool | None = None
    thinking_opened: str | None = None
    remote: bool = False

    @property
    def is_function(self) -> bool:
        return self.engine == "function"

    @property
    def weights_gb(self) -> float | None:
        """The most GPU memory that an engine has reported for the weights."""
        return max(filter(None, (device.get("weights_gb") for device in self.devices)), default=None)

    @property
    def settings_in_version(self) -> list[str]:
        """The engine's settings as its first version shows them, to compare with a record that lacks `runs_as`."""
        return legacy.settings_in_version(str(self.engine_version).split(VERSION_SEPARATOR)[0])

    @property
    def dtype_option(self) -> dict[str, str]:
        """The option that keeps the data type. For transformers, that depends on the release and the hardware."""
        device, _, dtype = " ".join((self.runs_as or self.settings_in_version)[:1]).partition(" ")
        return {"dtype": dtype} if self.engine == "transformers" and device in ("cpu", "cuda") else {}

    def with_findings(self, other: ModelRecord) -> Self:
        """This model, with what another session or shard has found out about it."""
        return replace(
            self,
            omitted_settings=tuple(dict.fromkeys((*self.omitted_settings, *other.omitted_settings))),
            devices=(*self.devices, *(device for device in other.devices if device not in self.devices)),
            load_time=(self.load_time or 0.0) + (other.load_time or 0.0) or None,
            weights_warning=other.weights_warning or self.weights_warning,
            mixed_prompts=other.mixed_prompts or self.mixed_prompts,
            deterministic=False if other.deterministic is False else self.deterministic,
            lacks_template=other.lacks_template or self.lacks_template,
            thinking_opened=other.thinking_opened or self.thinking_opened,
            remote=other.remote or self.remote,
        )


@dataclass(frozen=True, kw_only=True)
class AgentRecord(Section):
    """An agent's `format`, `max_steps`, `prompts`, `max_cost`, `prices`, `program`, `program_version`,
    `without_files`, and a digest of `with_files`.

    See `halo_forge.solvers.base.AgentSettings`.
    """

    format: str | None = None
    max_steps: int | None = field(default=None, metadata=KEEPS_KEY)
    prompts: str | None = None
    max_cost: float | None = field(default=None, metadata=KEEPS_KEY)
    prices: JSONObject | None = field(default=None, metadata=KEEPS_KEY)
    program: str | None = None
    program_version: str | None = None
    with_files: str | None = None  # `Overlay.digest`
    without_files: tuple[str, ...] = ()

    @property
    def overlay(self) -> tuple[str | None, tuple[str, ...]]:
        """What tells the variants of an agent apart."""
        return self.with_files, self.without_files


@dataclass(frozen=True, kw_only=True)
class FewShotRecord(Section):
    name: str | None = None


@dataclass(frozen=True, kw_only=True)
class SamplingRecord(Section):
    """The settings of sampling, including `seed`, `top_p` and `stop`. One that was left to the model is ``None``.

    See `halo_forge.models.base.SamplingSettings`.

    Attributes:
        temperature, top_k, repetition_penalty, max_tokens, think_budget, stop_after_code, prompt_revision,
            prompt_style, system_prompt, thinking, reasoning_effort, fim_template, few_shot,
            request_fields: the values of these options.
        from_model: the settings that the model's files supplied.
        think_room: what the default token limit adds to `max_tokens`.
    """

    temperature: float | None = None
    top_k: int | None = None
    repetition_penalty: float | None = None
    from_model: tuple[str, ...] = ()
    left_to_server: tuple[str, ...] = ()
    request_fields: JSONObject | None = None

    max_tokens: int | None = None
    think_budget: int | None = None
    think_room: int | None = None
    stop_after_code: bool | None = None

    prompt_revision: int | None = None
    prompt_style: str | None = None
    system_prompt: str | None = None
    thinking: bool | None = None
    reasoning_effort: str | None = None
    fim_template: str | None = None
    few_shot: FewShotRecord = field(default_factory=FewShotRecord)
    agent: AgentRecord = field(default_factory=AgentRecord)

    _upgraded = staticmethod(legacy.upgraded_sampling)


@dataclass(frozen=True, kw_only=True)
class ProblemsRecord(Section):
    """The set's `name`, `count`, `hash` and `languages`, the `source` and `revision` of a download, the `dates` of its
    contests, and the `edits` of its tasks.

    That is what a result has. ``x.run.json`` has hashes by problem id instead.
    """

    name: str | None = None
    count: int | None = None
    hash: str | None = None
    languages: tuple[str, ...] = ()
    dates: tuple[str, str] | None = None
    source: str | None = None
    revision: str | None = None  # only a download has one
    edits: dict[str, list[str]] = field(default_factory=dict)  # see `halo_forge.problems.task_edits`

    hashes: dict[str, str] = field(default_factory=dict)  # `Problem.hash`
    prompts: dict[str, str] = field(default_factory=dict)  # `halo_forge.runs.resuming.identity.prompt_hash`
    forms: dict[str, str] = field(default_factory=dict)  # "code" or "prose"
    asked: dict[str, str] = field(default_factory=dict)  # see `halo_forge.runs.resuming.digests`
    judged: dict[str, str] = field(default_factory=dict)
    unedited: dict[str, str] = field(default_factory=dict)  # `Problem.hash` of an edited task without its edits

    def unedited_hash(self, problem_id: str) -> str:
        return self.unedited.get(problem_id, self.hashes[problem_id])


@dataclass(frozen=True, kw_only=True)
class SamplesFileRecord(Section):
    """The `name` of a scored file, its `thinking_opened`, and that option's value in `thinking_given`."""

    name: str | None = None
    sha256: str | None = None
    samples: int | None = None
    problems: str | None = None  # the hash of the set for which `samples` was counted
    thinking_opened: str | None = None  # the start mark that the texts lack, as the chat template has written it
    thinking_given: bool | None = None  # ``--thinking-opened``


@dataclass(frozen=True, kw_only=True)
class LimitsRecord(Section):
    """A program's `cpu_s` and `memory_mb`."""

    cpu_s: float | None = None
    memory_mb: float | None = None


@dataclass(frozen=True, kw_only=True)
class SandboxRecord(Section):
    """Its `tier`, which is ``strict``, ``confined`` or ``unsafe``. `also` lists other tiers that were used."""

    tier: str | None = None
    description: str | None = None
    also: tuple[str, ...] = ()
    on_cluster: bool = False  # whether other machines have judged. It stands here because --rejudge resets it too

    @property
    def tiers(self) -> tuple[str, ...]:
        """The kinds of sandbox that the sessions of the run have used."""
        return self.also if self.tier is None else (self.tier, *self.also)

    def with_tiers(self, tiers: Iterable[str]) -> Self:
        return replace(self, also=tuple(sorted(tier for tier in {*self.also, *tiers} if tier != self.tier)))


@dataclass(frozen=True, kw_only=True)
class ProtocolRecord(Section):
    """Its `name` and `harness`, and the settings that you have `changed`."""

    name: str | None = None
    harness: str | None = None
    changed: JSONObject | None = None


@dataclass(frozen=True, kw_only=True)
class ShardRecord(Section):
    """The shard's `number`, and the `count` of shards.

    The other fields let ``benchmark merge`` find the selection of problems that was divided.
    """

    number: int | None = None
    count: int | None = None
    prompts: str | None = None
    hash: str | None = None
    shuffle: int | None = None


@dataclass(frozen=True, kw_only=True)
class ClusterRecord(Section):
    """The samples that each of the `machines` judged, and the agent's `commands` that it ran."""

    machines: dict[str, int] = field(default_factory=dict)
    commands: dict[str, int] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class LooksRecord(Section):
    """The stopping rule of ``benchmark decide``."""

    role: Literal["baseline", "candidate"] | None = None
    alpha: float | None = None


@dataclass(frozen=True, kw_only=True)
class RunRecord(Section):
    """The settings of a run: a result's key `run`.

    Another tool's result may lack any of them.

    Attributes:
        max_tokens_given: whether you gave ``--max-tokens``.
        max_tokens_origin: ``default``, ``chosen``, or ``former_default`` in a resumed run.
        verifier, samples, tries, feedback, prompts: the values of these options.
        tools, packages: the versions of the toolchains, and of the packages of ``--python``.
        options: the arguments that repeat the run.
        date: when the latest sample was generated, in UTC.
        note: the text of ``--note``.
        has_borrowed_samples: whether a suite has copied samples from another run.
    """

    # Where the samples come from.
    model: ModelRecord = field(default_factory=ModelRecord, metadata=KEEPS_KEY)
    samples_file: SamplesFileRecord = field(default_factory=SamplesFileRecord)
    sampling: SamplingRecord = field(default_factory=SamplingRecord)
    max_tokens_given: bool = False
    max_tokens_origin: LimitOrigin | None = None
    prompt_names_step_limit: bool = False
    protocol: ProtocolRecord = field(default_factory=ProtocolRecord)
    problems: ProblemsRecord = field(default_factory=ProblemsRecord)

    # How they are judged. `halo_forge.verifiers.config` declares further settings.
    verifier: str | None = None
    limits: LimitsRecord = field(default_factory=LimitsRecord)
    sandbox: SandboxRecord = field(default_factory=SandboxRecord)
    tools: JSONObject = field(default_factory=dict, metadata=KEEPS_KEY)
    packages: JSONObject | None = None

    # Only in ``x.run.json``.
    format: int | None = None
    earlier_times: tuple[JSONObject, ...] = ()  # see `halo_forge.store.identity.earlier_times`

    # Only in a result.
    samples: int | None = None  # for each problem
    tries: int | None = None
    feedback: str | None = None
    shard: ShardRecord = field(default_factory=ShardRecord)
    k: tuple[int, ...] | None = None
    workers: int | None = None
    cluster: ClusterRecord = field(default_factory=ClusterRecord)
    halo_forge: str | None = None  # the version that wrote the result
    python: str | None = None
    platform: str | None = None
    prompts: str | None = None
    key: dict[str, str] = field(default_factory=dict)
    options: tuple[str, ...] | None = None
    date: str | None = None
    note: str | None = None
    has_borrowed_samples: bool = False
    part_of: str | None = None  # the result from which ``benchmark decide`` drew the counts
    looks: LooksRecord = field(default_factory=LooksRecord)
    official_report: str | None = None  # see `halo_forge.results.swe_bench`

    _upgraded = staticmethod(legacy.upgraded_run)

    @classmethod
    def of(cls, data: object) -> Self:
        return super().of(without_secrets(data) if isinstance(data, dict) else data)

    @classmethod
    def of_result(cls, document: object) -> Self:
        """The record in the JSON of a result, or of a pending one."""
        return cls.of(document.get("run") if isinstance(document, dict) else None)

    @property
    def agent(self) -> AgentRecord:
        return self.sampling.agent

    @property
    def is_ours(self) -> bool:
        """Whether halo-forge wrote the result. Only then does the absence of a setting or a caveat mean anything."""
        return self.halo_forge is not None

    @property
    def may_have_misread_samples(self) -> bool:
        """Whether the file of samples has to be read again, although it is unchanged."""
        return self.format in legacy.FORMATS_WITH_MISREAD_SAMPLES

    @property
    def lists_tools(self) -> bool:
        return "tools" in self.to_json()

    @property
    def is_generated(self) -> bool:
        """Whether the run asked a model itself. One that judges another run's samples only repeats its settings."""
        return bool(self.sampling) and not self.samples_file

    @property
    def has_sampling_options(self) -> bool:
        """Whether options control the sampling, which they don't for a file of samples or a Python function."""
        return self.is_generated and not self.model.is_function

    @property
    def has_completion_prompts(self) -> bool:
        """Whether the model continued a text, instead of answering in a chat."""
        return PromptStyle.COMPLETION in (self.model.prompt_style, self.sampling.prompt_style)

    @property
    def may_have_opened_thinking(self) -> bool:
        """Whether only the run's samples can show that its chat template opens the thinking."""
        return not (self.has_completion_prompts or self.samples_file)

    @property
    def has_other_format(self) -> bool:
        """Whether the run's problems may have been read differently when it was stored."""
        return self.format not in (None, FORMAT)

    def with_agent(self, agent: AgentRecord) -> Self:
        return replace(self, sampling=replace(self.sampling, agent=agent))
