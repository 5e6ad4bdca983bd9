"""The settings that name the problems and the model, and that select among the problems."""

from collections.abc import Mapping

from halo_forge.settings.declaring import Mode, Owner, Stale, at_least, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import PathName

# fmt: off


@group
class Inputs:
    """Python takes these as positional arguments, and in more forms, so each spec has its own fields for them."""

    prompts: PathName | None = setting(
        "The problems: demo, humaneval, composed, mbpp+, … (see `halo-forge data list`), a file or a loader.",
        flags=("--prompts", "-p"), role=Role.SET, stale=Stale.PROBLEMS, owner=Owner.BENCHMARK,
        not_for=Mode.AUDIT | Mode.STRENGTHEN | Mode.PREPARE | Mode.MODEL_EXPORT,  # they name their set in another way
    )
    model: PathName | None = setting(
        "smollm2-135m (built in), a .gguf file, OWNER/NAME:Q4_K_M, a directory, a hub id, SERVICE:NAME such as "
        "ollama:qwen3-coder, a server's URL or URL#NAME, or scripted:FILE.",
        flags=("--model", "-m"), role=Role.MODEL, owner=Owner.MODEL, not_for=Mode.CHECKPOINTS,
    )


@group
class Problems:
    key: Mapping[str, str] = setting(
        "Which key of your file has a field, such as tests=test_code; repeatable.",
        default={}, metavar="FIELD=KEY", repeatable=True, parse="runs.fields:parse_keys",
        stale=Stale.PROBLEMS, owner=Owner.BENCHMARK,
    )
    limit: int | None = setting(
        "Only the first N problems.", metavar="N", stale=Stale.PROBLEMS, owner=Owner.BENCHMARK, not_for=Mode.PHASES
    )
    only: PathName | None = setting(
        "Only the problems whose ids are in this file, one on each line.",
        metavar="FILE", role=Role.FILE,
        stale=Stale.PROBLEMS, owner=Owner.BENCHMARK, not_for=Mode.PHASES,
    )
    since: str | None = setting(
        "Only problems from this day or month on: 2024-08.",
        metavar="DATE", parse="runs.fields:parse_day", stale=Stale.PROBLEMS, owner=Owner.BENCHMARK, not_for=Mode.PHASES,
    )
    until: str | None = setting(
        "Only problems up to the end of this day or month.",
        metavar="DATE", parse="runs.fields:parse_day", stale=Stale.PROBLEMS, owner=Owner.BENCHMARK, not_for=Mode.PHASES,
    )
    shuffle: int | None = setting(
        "Put the problems in random order, so that --limit takes a sample.",
        metavar="SEED", valid=at_least(0), stale=Stale.PROBLEMS, owner=Owner.BENCHMARK, not_for=Mode.PHASES,
    )
    shard: str | None = setting(
        "Only the I-th of N parts of the problems; benchmark merge joins the results.",
        metavar="I/N", parse="runs.fields:parse_shard", stale=Stale.PROBLEMS, owner=Owner.BENCHMARK,
        # The first three need the samples of all problems, and what the others write cannot be merged.
        not_for=Mode.DECIDE | Mode.TRAINING | Mode.MODEL_EXPORT | Mode.DATA_EXPORT | Mode.AUDIT | Mode.STRENGTHEN,
    )
