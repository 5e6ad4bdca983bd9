"""The settings that say how a model is run."""

from collections.abc import Mapping
from datetime import timedelta
from typing import Any

from halo_forge.settings.declaring import ForTeacher, Mode, Owner, Range, Stale, between, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import GpuChoice

_WITHOUT_SERVER = Mode.FUNCTION | Mode.CHECKPOINTS | Mode.TRAINING

# fmt: off


@group
class Model:
    model_name: str | None = setting(
        "The model's name in results. A server may answer under this name.",
        metavar="NAME", shown="that of its file",
        owner=Owner.MODEL, not_for=Mode.RANKING | Mode.CHECKPOINTS | Mode.TRAINING,  # they name their models themselves
    )
    engine: str = setting(
        "The engine that runs the model.",
        default="auto", metavar="NAME", completes="engines",
        owner=Owner.MODEL, teacher=ForTeacher.OWN, not_for=Mode.FUNCTION,
    )
    engine_option: Mapping[str, str] = setting(
        "A setting of the engine; repeatable. llama.cpp takes context, gpu_layers, threads, slots, cache_type, "
        "flash_attention, kv_unified, ubatch_size, gpus_per_replica and chat_template, llama-server also args='FLAGS', "
        "transformers takes dtype and adapter, and vLLM its own arguments.",
        default={}, metavar="KEY=VALUE", role=Role.SETTING, repeatable=True, parse="runs.fields:parse_engine_options",
        owner=Owner.MODEL, teacher=ForTeacher.OWN, not_for=Mode.FUNCTION,
    )
    gpus: GpuChoice = setting(
        "Use N GPUs of this machine, or all.",
        metavar="N|all", shown=1, parse="models.hardware.cards:parse_gpus",
        stale=Stale.NOTHING, owner=Owner.MODEL, teacher=ForTeacher.OWN, not_for=Mode.FUNCTION,
    )
    concurrency: int | None = setting(
        "Request N samples from a server, or play N episodes, at once.",
        metavar="N", shown="by the engine", valid=between(1, 1024),
        stale=Stale.NOTHING, owner=Owner.MODEL, teacher=ForTeacher.OWN, not_for=_WITHOUT_SERVER,
    )
    max_cost: float | None = setting(
        "Stop when a paid model has cost this much; a higher limit resumes.",
        metavar="USD", valid=Range(lambda usd: 0 <= usd <= 1e9, "give US dollars, 0 to 1e9"),
        stale=Stale.NOTHING, teacher=ForTeacher.OWN, not_for=Mode.CHECKPOINTS | Mode.PHASES, also_for=Mode.SUITE_FILE,
    )
    max_time: float | str | timedelta | None = setting(
        "Stop after this time, such as 30m or 8h, and score the answers so far.",
        metavar="TIME", parse="runs.fields:parse_duration",
        valid=Range(lambda seconds: 0 < seconds <= 1e8, "give a time above 0, up to 1000d"), also_for=Mode.SUITE_FILE,
        stale=Stale.NOTHING, owner=Owner.SUITE, not_for=Mode.TRAINING | Mode.REPEATING,  # a cycle needs all its samples
    )
    request_field: Mapping[str, Any] = setting(
        "An extra field for each request to a server; repeatable.",
        default={}, metavar="KEY=JSON", repeatable=True, parse="runs.fields:parse_request_fields",
        teacher=ForTeacher.OWN, not_for=_WITHOUT_SERVER,
    )
    header: Mapping[str, str] = setting(
        "An HTTP header for the server, such as 'X-Team=$VARIABLE'; repeatable.",
        default={}, metavar="NAME=VALUE", role=Role.HEADER, repeatable=True, is_secret=True,
        parse="models.remote.connecting.credentials:parse_headers",
        stale=Stale.NOTHING, teacher=ForTeacher.OWN, not_for=_WITHOUT_SERVER,
    )
