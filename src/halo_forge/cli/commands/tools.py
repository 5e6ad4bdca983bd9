"""Help and options of the smaller commands, such as ``data``, ``models``, ``doctor`` and ``view``."""

from __future__ import annotations

from typing import Annotated

import typer

from halo_forge.cli import completion, options
from halo_forge.cli.options import JudgingOptions, ProblemOptions
from halo_forge.cli.typer_adapter import Options
from halo_forge.settings.declaring import Mode, same_as
from halo_forge.settings.judging import Judging
from halo_forge.settings.problems import Problems
from halo_forge.settings.roles import Role

VIEW_PORT = 8766

SetArgument = Annotated[
    str,
    options.path_argument(
        role=Role.SET,
        metavar="SET",
        help="A name from `halo-forge data list`, composed:N, a data set of the hub, a file, a folder or a loader.",
        autocompletion=completion.problem_sets,
    ),
]


class ListOptions(Options):
    """List the problem sets that have a name."""


class ShowOptions(Options):
    """Show the problems of a set, or one of them."""

    problem_set: SetArgument
    problem_id: Annotated[str | None, options.text_argument(metavar="ID", help="Show this problem in full.")] = None
    key: list[str] | None = same_as(Problems, "key")


class CheckOptions(ProblemOptions, JudgingOptions):
    """Audit a set: do its references pass, and do its tests catch wrong answers?

    Each reference is judged twice. An empty answer, a constant and the set's own submissions are judged too. The ids of
    the problems without a finding are written to a file for `benchmark run --only`. The same command resumes an audit.

    Exit status: 0 all references pass, 1 some do not or a submission's verdict is not the published one, 2 a mistake in
    the command or its files, 3 something could not be judged, 130 stopped.
    """

    MODE = Mode.AUDIT

    problem_set: SetArgument
    output: Annotated[
        str | None, options.output_option("FILE", "The file for the ids worth keeping.", "results/SET.keep.txt")
    ] = None
    mutants: Annotated[
        bool, typer.Option("--mutants", help="Also judge up to 20 mutants of each Python reference solution.")
    ] = False
    fresh: Annotated[bool, typer.Option("--fresh", help="Audit every problem again.")] = False


class StrengthenOptions(ProblemOptions, JudgingOptions):
    """Add tests to a set's Python and C++ functions, without a model.

    It varies the inputs of the given tests, takes the expected values from each reference solution, and writes a new
    problem file with the same prompts. Other problems are copied. The same command resumes.

    Exit status: 0 done, 2 a mistake in the command or its files, 3 something could not be judged, 130 stopped.
    """

    MODE = Mode.STRENGTHEN

    problem_set: SetArgument
    output: Annotated[str | None, options.output_option("FILE", "The new problem file.", "SET-strong.jsonl")] = None
    result: Annotated[
        list[str] | None,
        options.path_option(
            "--result", metavar="FILE", help="Check the references against this run's passing answers; repeatable."
        ),
    ] = None
    tests: Annotated[int, typer.Option("--tests", min=1, max=100, metavar="N", help="New tests for each problem.")] = 20
    seed: Annotated[int, typer.Option("--seed", metavar="N", help="The seed of the new inputs.")] = 0


class PrepareOptions(ProblemOptions, JudgingOptions):
    """Fetch the packages that a set's projects need, and build what their answers share.

    For SWE-bench, it installs and checks the selected instances, so that a later run needs no network.
    """

    COMMON = ("limit", "only", "fresh")
    MODE = Mode.PREPARE

    problem_set: SetArgument
    fresh: Annotated[bool, typer.Option("--fresh", help="Prepare everything again, even if cached.")] = False


class ModelsOptions(Options):
    """List the built-in, cached, Ollama and LM Studio models."""


class BuildEngineOptions(Options):
    """Build the bundled llama.cpp for this CPU.

    With AVX-512, GGUF models then run faster. This downloads 40 MB of source, and takes about a minute with cmake and
    a C++ compiler. Later runs use the build by themselves.
    """


class PullOptions(Options):
    """Fetch a built-in model, or one from the hub."""

    name: Annotated[
        str,
        options.text_argument(
            role=Role.MODEL, metavar="MODEL", help="A built-in name, a hub id, or OWNER/NAME:TYPE for a GGUF file."
        ),
    ]


class VerifiersOptions(Options):
    """List every verifier, its languages, and whether it works here.

    Each is tried on a small program.
    """


class CacheOptions(Options):
    """Show what halo-forge's cache holds, and free it.

    What a running halo-forge uses is not removed. Models and data sets of the Hugging Face hub are in the hub's own
    cache.
    """

    clear: Annotated[
        list[str] | None,
        options.text_option(
            "--clear",
            metavar="PART",
            help="Remove a part, such as swe-bench; repeatable. 'all' removes every part that can be rebuilt.",
        ),
    ] = None


class DoctorOptions(Options):
    """Say what works on this machine, and what to install.

    The sandbox and the compilers are tried out. For engines it checks whether they are installed and can use the GPU.
    With --cluster it says instead which machines of a Ray cluster can judge for this one.

    Exit status: 0 a sandbox works, 1 none does. With --gpu: 0 all parts work, 1 one fails or none can use the GPU.
    """

    gpu: Annotated[
        bool, typer.Option("--gpu", help="Test generating and training with a tiny model instead. Takes a few minutes.")
    ] = False
    cluster: str | None = same_as(Judging, "cluster")


class ManualOptions(Options):
    """Read a page of the manual, search it, or list its pages.

    \b
    Examples:
      halo-forge manual
      halo-forge manual "token limit"
      halo-forge manual formats#spreadsheets
      halo-forge manual formats | less
    """

    page: Annotated[
        str | None,
        options.text_argument(
            metavar="[PAGE]",
            help="A page's name, a link to a page or a section, or words to search for.",
            show_default=False,
        ),
    ] = None


class ViewOptions(Options):
    """Watch runs and read their samples or episodes in a browser.

    It serves the page of --html for a result, a running run, or a folder of them, and prints its address. It only
    reads, and listens only on this machine (see halo-forge manual report).

    \b
    Examples:
      halo-forge view
      halo-forge view results/agent.json --port 9000

    Exit status: 2 a mistake in the command, 130 stopped.
    """

    path: Annotated[
        str | None,
        typer.Argument(metavar="[PATH]", help="A result, a run, or a folder.", show_default="results, or else ."),
    ] = None
    port: Annotated[
        int | None,
        typer.Option(min=0, max=65535, help="0 takes a free port.", show_default=f"{VIEW_PORT}, or else a free one"),
    ] = None
