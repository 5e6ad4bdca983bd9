"""The settings of ``data from-repo``, ``data export`` and ``models export``, besides those of a run."""

from collections.abc import Sequence
from typing import Literal

from halo_forge.settings.declaring import at_least, between, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import PathName

# fmt: off


@group
class FromRepo:
    commits: bool = setting(
        "Make tasks from commits; the default if there is no Python function to use.", default=False
    )
    limit: int | None = setting("Stop at this many problems, from the newest commits or across all files.", shown="all")
    since: str | None = setting("Only commits or functions from this day or month on.", metavar="DATE")
    python: PathName | None = setting(
        "The tests' Python environment or requirements file; by default PATH/.venv, the active or a tool's.",
        metavar="ENV", role=Role.PATH,
    )
    test: str | None = setting(
        "Run the tests with this command, which may write a report to $REPORT; implies --commits.", metavar="COMMAND"
    )
    tests: Sequence[PathName] = setting(
        "Use only the tests in this file or directory; repeatable.",
        default=(), metavar="PATH", repeatable=True, parse="runs.fields:several",
    )
    env: Sequence[str] = setting(
        "Pass this variable to the tests; only its name is stored. Repeatable; implies --commits.",
        default=(), metavar="NAME[=VALUE]", role=Role.VARIABLE, repeatable=True, parse="runs.fields:several",
        is_secret=True,
    )
    keep_file: Sequence[PathName] = setting(
        "Put this tracked file, such as .env.test, into the set. Repeatable; implies --commits.",
        default=(), metavar="PATH", repeatable=True, parse="runs.fields:several",
    )
    describe: PathName | None = setting(
        "Have this model describe each commit. It gets the change and its tests; implies --commits.", role=Role.MODEL
    )
    show_tests: bool = setting("Give the agent the tests that judge it; implies --commits.", default=False)
    all_tests: bool = setting(
        "Judge by the whole suite, not the tests near the change; implies --commits.", default=False
    )
    install: bool = setting(
        "Download the packages that old commits or the container lack; implies --commits.", default=False
    )
    database: Sequence[str] = setting(
        "Start postgresql or redis in each sandbox; also takes its URL. Repeatable; implies --commits.",
        default=(), metavar="SERVER", repeatable=True, parse="runs.fields:several", is_secret=True,
    )
    fill_in: int | None = setting(
        "Make fill-in-the-middle problems with this many tokens of context.",
        metavar="TOKENS", valid=between(64, 1_000_000, "tokens"),
    )
    fresh: bool = setting("Start over. The stored set is moved aside, not deleted.", default=False)


@group
class Export:
    format: Literal["sft", "pairs", "kto", "grpo", "verl"] = setting("The kind of rows.", default="sft")
    prompts: PathName | None = setting(
        "The problems that the results were measured on.",
        flags=("--prompts", "-p"), role=Role.SET, shown="found by the set's name",
    )
    per_problem: int = setting(
        "Keep at most N accepted and N failed answers per problem.", default=4, metavar="N", valid=at_least(1)
    )
    seed: int = setting("The seed for choosing answers.", default=0, metavar="N")
    allow_test_problems: bool = setting("Allow benchmark problems, although that contaminates the test.", default=False)
    allow_in_process: bool = setting("Allow problems whose tests run in the answer's process.", default=False)
    overwrite: bool = setting("Replace the file if it exists.", default=False)


@group
class ModelExport:
    quantization: str | None = setting(
        "A type from llama-quantize.", flags=("--quantization", "-q"), metavar="TYPE", shown="Q4_K_M"
    )
    output: PathName | None = setting(
        "The output folder.", flags=("--output", "-o"), metavar="DIR", role=Role.OUTPUT_FOLDER, shown="models/NAME-TYPE"
    )
    gguf: PathName | None = setting(
        "Check this existing GGUF file instead of converting.", metavar="FILE", role=Role.FILE
    )
    imatrix: PathName | None = setting("An importance matrix from llama-imatrix.", metavar="FILE", role=Role.FILE)
    llama_cpp: PathName | None = setting(
        "A clone or a release of llama.cpp.", metavar="DIR", role=Role.PATH, shown="on the PATH"
    )
    fresh: bool = setting("Start over. The folder is renamed, not deleted.", default=False)
