"""The options of ``data export`` and ``models export``."""

from __future__ import annotations

from typing import Annotated

from halo_forge.cli import options
from halo_forge.cli.options import JudgingOptions, ProblemOptions, SamplingOptions
from halo_forge.settings.data import Export, ModelExport
from halo_forge.settings.decision import Hypothesis
from halo_forge.settings.declaring import Mode, same_as
from halo_forge.settings.output import Output
from halo_forge.settings.roles import Role


class DataExportOptions(ProblemOptions, Export):
    """Write verified answers, or problems, as a file for a trainer.

    \b
    From results:        sft (accepted answers), pairs (DPO), kto
    From a problem set:  grpo (TRL), verl

    \b
    Examples:
      halo-forge data export results/big-composed.json -o sft.jsonl
      halo-forge data export results/ -p mine.jsonl --format pairs -o dpo.parquet
      halo-forge data export composed:1000 --format grpo -o grpo.jsonl

    Exit status: 0 the file is written, 1 no row is left, 2 a mistake in the command or its files, 130 stopped.
    """

    COMMON = (
        "format",
        "output",
        "per_problem",
        "seed",
        "allow_test_problems",
        "allow_in_process",
        "overwrite",
        "as_json",
    )
    MODE = Mode.DATA_EXPORT

    sources: Annotated[
        list[str], options.path_argument(metavar="SOURCE", help="Results or folders of them, or one problem set.")
    ]
    output: Annotated[str, options.output_option("FILE", "A .jsonl or .parquet file.")]
    as_json: options.AsJson = False


class ModelExportOptions(
    ProblemOptions, SamplingOptions, JudgingOptions, ModelExport
):  # the first three are for --check
    """Write a model as a GGUF file with a Modelfile, and check it.

    The file's tokenizer, chat template and end tokens are always compared with the model's. With --check, both then
    answer problems until it is clear whether the file is worse.

    \b
    Examples:
      halo-forge models export models/sft --quantization Q4_K_M
      halo-forge models export models/sft --check test.jsonl --margin 5
      halo-forge models export models/sft --gguf made-elsewhere.gguf

    Run the same command again to resume.

    Exit status: 0 done, and with --check no worse; 1 the file is prompted differently, or is worse; 4 the check is not
    settled. 2 a mistake in the command or its files, 3 samples are missing, 130 stopped.
    """

    COMMON = (
        "quantization", "output", "check", "margin", "max_samples", "html", "gguf", "imatrix", "llama_cpp", "fresh",
        "as_json",
    )  # fmt: skip
    MODE = Mode.MODEL_EXPORT

    model: Annotated[
        str,
        options.path_argument(role=Role.MODEL, metavar="MODEL", help="A model's directory, an adapter, or a hub id."),
    ]
    check: Annotated[str | None, options.set_option(help="Test on these problems that the file is no worse.")] = None
    margin: float | None = same_as(Hypothesis, "margin", help="The percentage points of pass@1 that the file may lose.")
    max_samples: int | None = same_as(Hypothesis, "max_samples")
    html: str | None = same_as(Output, "html")
    as_json: options.AsJson = False
