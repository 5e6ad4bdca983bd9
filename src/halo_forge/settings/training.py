"""The settings of ``sft train``, ``raft train`` and ``benchmark full``, besides those of a run."""

from collections.abc import Mapping, Sequence
from typing import Any, Literal

from halo_forge.settings.declaring import Range, at_least, group, setting
from halo_forge.settings.enums import DEFAULT_LAYERS, Control, Keep, KeepMerged, Layers, References
from halo_forge.settings.roles import Role
from halo_forge.settings.values import DEFAULT_BATCH, MAX_SAMPLES, SEED_LIMIT, PathName

# The errors read like "--cycles 0: give 1 or more".
_COUNT = at_least(1, fault=None)
_SAMPLES = [_COUNT, Range(lambda count: count <= MAX_SAMPLES, f"give at most {MAX_SAMPLES}", None)]
_SHARE = Range(lambda share: 0 <= share < 1, "give 0 or more, below 1", None)
_TEMPERATURE = Range(lambda value: 0 <= value <= 10, "give 0 to 10", None)
_SEED_HELP = "The seed of the split, samples and training."

# fmt: off


@group
class Lora:
    learning_rate: float | None = setting(
        "The peak learning rate.",
        metavar="RATE", shown="by the model's width",
        valid=Range(lambda rate: 0 < rate <= 1, "give a number above 0, up to 1", None),
    )
    epochs: float = setting(
        "Passes over the examples, such as 2 or 0.5.",
        default=3.0, metavar="N", shown="usually 3, or up to 10 to reach 30 steps; for demo, 1",
        valid=Range(lambda epochs: 0 < epochs <= 100, "give a number above 0, up to 100", None),
    )
    batch_size: int = setting(
        "Examples in each optimiser step.",
        default=DEFAULT_BATCH, metavar="N", shown=f"{DEFAULT_BATCH}, or fitted to the examples and GPUs", valid=_COUNT,
    )
    micro_batch: int = setting("At most N examples per forward pass.", default=4, metavar="N", valid=_COUNT)
    max_length: int | None = setting(
        "Leave out examples of more than N tokens.", metavar="N", shown="what fits into memory", valid=at_least(2, None)
    )
    load_in_4bit: bool = setting("Hold the frozen weights in 4 bits while training (QLoRA).", default=False)
    rank: int = setting("The rank of the LoRA adapter.", default=16, metavar="N", valid=_COUNT)
    layers: tuple[Layers, ...] | Sequence[str] | str = setting(
        "The layers to train, comma-separated: attention, mlp, experts, routers.",
        default=DEFAULT_LAYERS, metavar="KINDS", shown="all but routers", parse="training.spec:_parse_layers",
    )
    train_gpus: int = setting("Train on N GPUs.", default=1, metavar="N", shown="--gpus", valid=_COUNT)
    export: str | None = setting(
        "Also write model.gguf for llama.cpp, in f16; or gguf:f32, gguf:bf16 or gguf:q8_0.",
        metavar="gguf", completes="exports",
    )
    llama_cpp: PathName | None = setting(
        "A clone of llama.cpp, whose converter --export then uses.",
        metavar="DIR", role=Role.PATH, shown="its script on the PATH, or else a download",
    )


@group
class SftInputs:
    data: PathName | None = setting(
        "A JSONL file, a hub's OWNER/NAME[:CONFIG][:SPLIT], or a problem set.", metavar="FILE", role=Role.PATH
    )


@group
class Sft:
    prompt_columns: Sequence[str] = setting(
        "The columns of the prompt, if they have unusual names.",
        default=(), metavar="A,B", parse="training.spec:_parse_columns",
    )
    answer_columns: Sequence[str] = setting(
        "The columns of the answer.", default=(), metavar="A,B", parse="training.spec:_parse_columns"
    )
    output: PathName = setting(
        "The directory of the run.",
        default="models/sft", flags=("--output", "-o"), metavar="DIR", role=Role.OUTPUT_FOLDER,
    )
    thinking: bool | None = setting(
        "Train with the chat template's thinking on or off.", is_on_off=True, shown="the model's"
    )
    seed: int = setting(
        _SEED_HELP, default=0, metavar="N",
        valid=Range(lambda seed: 0 <= seed < SEED_LIMIT, f"give 0 or more, below {SEED_LIMIT}", None),
    )


@group
class Cycles:
    cycles: int = setting("Cycles of sampling, judging, selecting and training.", default=2, metavar="N", valid=_COUNT)
    teacher: PathName | None = setting(
        "Another model, or a server's URL, that writes the first cycle's samples.", role=Role.MODEL
    )
    teacher_option: Mapping[str, Any] = setting(
        "An option of benchmark run for the teacher alone, such as think-budget=4096, concurrency=8 or price-in=0.5; "
        "repeatable.",
        default={}, metavar="KEY=VALUE", role=Role.SETTING, repeatable=True,
        parse="training.teacher:parse_teacher_options",
    )
    train_samples: int = setting(
        "At most N samples for each training problem.",
        default=8, metavar="N", shown="8; on a CPU 2 to 8; for demo, 1", valid=_SAMPLES,
    )
    train_temperature: float = setting(
        "The temperature of those samples.", default=0.8, metavar="T", valid=_TEMPERATURE
    )
    dev_share: float = setting(
        "The share of problems held out to pick the best cycle.",
        default=0.1, metavar="SHARE", shown="0.1; 0 for one cycle with a test", valid=_SHARE,
    )
    keep: Keep | Literal["accepted", "best"] = setting(
        "Keep the correct samples, or each problem's best samples if they compile.",
        default=Keep.ACCEPTED, parse="training.spec:_parse_keep",
    )
    references: References | Literal["none", "unsolved", "all"] = setting(
        "Also learn the reference solutions of these problems.",
        default=References.NONE, shown="none; for demo, unsolved", parse="training.spec:_parse_references",
    )
    per_problem: int = setting("Keep at most N samples per problem.", default=4, metavar="N", valid=_COUNT)
    solved_above: float = setting(
        "Leave out problems that are solved more often than this.",
        default=0.9, metavar="SHARE", valid=Range(lambda share: 0 < share <= 1, "give a share above 0, up to 1", None),
    )
    continue_training: bool = setting(
        "Start each cycle's training from the previous model, not from the base.", default=False, flags=("--continue",)
    )
    keep_merged: KeepMerged | Literal["all", "chosen"] = setting(
        "Which cycles keep their merged weights. The others keep only their adapters.",
        default=KeepMerged.ALL, parse="training.spec:_parse_keep_merged",
    )
    allow_in_process: bool = setting("Allow problems whose tests run in the answer's process.", default=False)


@group
class HeldOutSampling:
    """These replace a run's settings of the same names."""

    samples: int = setting(
        "Samples for each dev and test problem.",
        default=8, flags=("--samples", "-n"), metavar="N", valid=_SAMPLES,
        shown="8; for an agent 1; for demo, 4; for easy-go on a CPU, 2 to 8",
    )
    temperature: float = setting(
        "The temperature of the dev and test samples.", default=0.7, metavar="T", valid=_TEMPERATURE
    )
    seed: int = setting(_SEED_HELP, default=0, metavar="N")


@group
class Testing:
    """The settings of ``benchmark full`` alone."""

    train_prompts: PathName | None = setting(
        "Train on this set, and use --prompts only for the test.",
        role=Role.SET, shown="the set's training split, else a part of --prompts",
    )
    train_only: PathName | None = setting(
        "Like --only, for the problems of --train-prompts.", metavar="FILE", role=Role.FILE
    )
    test_share: float = setting(
        "The share of problems held out for the test, if a set is split.", default=0.3, metavar="SHARE", valid=_SHARE
    )
    control: Control | Literal["sham"] | None = setting(
        "Also train and test a control model on random samples.", parse="training.spec:_parse_control"
    )
    also_test: Sequence[PathName] = setting(
        "Measure both models on this set too, to find losses; repeatable.",
        default=(), role=Role.SET, repeatable=True, parse="runs.fields:several",
    )
    greedy_test: bool | None = setting("Also test with greedy decoding.", shown="not for agents and thinking models")
