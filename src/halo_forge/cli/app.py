"""The commands of ``halo-forge``.

This is the one place that turns errors into a one-line message and an exit status.
"""

from __future__ import annotations

import contextlib
import errno
import sys
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from halo_forge.cli import NOT_DONE, STOPPED, UNDECIDED, USER_ERROR_STATUS, discard_output
from halo_forge.cli.commands.benchmark import FIRST_RUN
from halo_forge.cli.typer_adapter import ARGUMENTS_KEY, Command, LazyCommands
from halo_forge.errors import MISSING_PROMPTS, Cancelled, HaloForgeError, Undecidable, UserError
from halo_forge.host import ALL_TOOLS, with_line_continuations
from halo_forge.version import __version__

# Find ClickException by name: older versions of typer raise click's class, and newer ones their own copy.
_USAGE_ERROR: type[Any] = next(kind for kind in typer.BadParameter.__mro__ if kind.__name__ == "ClickException")
_WRITE_ERRORS = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)

# Click does not rewrap a paragraph that begins with \b.
FIRST_STEPS = f"""\b
First steps:
  halo-forge doctor
{FIRST_RUN}"""

HELP = """\
How good is a language model at writing code? Measured with real compilers, in a sandbox, with error bars.

The model gives single answers, as on HumanEval, or works as an agent in a shell, as on SWE-bench or your own
repository. Start with benchmark run.
"""

_TRAINING = ("train", "llamacpp")  # a training may end with an export, which is too late to add to the image

# The commands by group and name. Each refers to its options in `commands`, and to its function in `handlers`.
_COMMANDS = {
    "benchmark": {
        "run": Command("benchmark.RunOptions", "benchmark:run_benchmark"),
        "score": Command("benchmark.ScoreOptions", "benchmark:score_samples"),
        "suite": Command("benchmark.SuiteOptions", "suite:measure_suite"),
        "checkpoints": Command("benchmark.CheckpointsOptions", "suite:measure_folder", parts=_TRAINING),
        "full": Command("training.FullOptions", "training:run_raft", parts=_TRAINING),
        "update": Command("benchmark.UpdateOptions", "benchmark:update_results"),
        "merge": Command("benchmark.MergeOptions", "benchmark:merge_results"),
        "compare": Command("benchmark.CompareOptions", "compare:compare_results", needs_linux=False, is_native=True),
        "decide": Command("benchmark.DecideOptions", "decide:decide_between"),
        "report": Command("benchmark.ReportOptions", "report:report_results", needs_linux=False, is_native=True),
    },
    "sft": {"train": Command("training.SftOptions", "training:run_sft", parts=_TRAINING)},
    "raft": {"train": Command("training.RaftOptions", "training:run_raft", parts=_TRAINING)},
    "data": {
        "list": Command("tools.ListOptions", "data_list:list_sets", needs_linux=False),
        "show": Command("tools.ShowOptions", "data_list:show", needs_linux=False),
        "prepare": Command("tools.PrepareOptions", "data_prepare:prepare_set"),
        "check": Command("tools.CheckOptions", "data_check:check_set"),
        "strengthen": Command("tools.StrengthenOptions", "data_strengthen:strengthen"),
        "from-repo": Command("from_repo.FromRepoOptions", "data_from_repo:from_repo"),
        "export": Command("export.DataExportOptions", "data_export:run_export"),
    },
    "models": {
        "list": Command("tools.ModelsOptions", "models:list_models", needs_linux=False),
        "pull": Command("tools.PullOptions", "models:pull", needs_linux=False, fills_cache=True),
        "build-engine": Command("tools.BuildEngineOptions", "models:build_engine", parts=("llamacpp", "cpp", "cmake")),
        "export": Command("export.ModelExportOptions", "models_export:run_export", parts=_TRAINING),
    },
    "verifiers": {"list": Command("tools.VerifiersOptions", "doctor:list_verifiers", parts=ALL_TOOLS)},
    "halo-forge": {
        "view": Command("tools.ViewOptions", "view:run_view", needs_linux=False, is_native=True),
        "serve": Command("serve.ServeOptions", "serve:run_server", parts=(*ALL_TOOLS, "serve")),
        "manual": Command("tools.ManualOptions", "manual:run_manual", needs_linux=False, is_native=True),
        "cache": Command("tools.CacheOptions", "cache:run_cache"),
        "doctor": Command(
            "tools.DoctorOptions", "doctor:run_doctor", parts=None, on_host="doctor_container:check_container"
        ),
    },
}
_GROUP_HELP = {
    "benchmark": "Measure models and agents; report and compare results.",
    "sft": "Train on answers that you have.",
    "raft": "Train on the model's own programs that a verifier accepted.",
    "data": "Show, prepare and check problem sets; export training data.",
    "models": "See, fetch and export models; build llama.cpp for this CPU.",
    "verifiers": "See what can be judged on this machine.",
}
_POSITIONS = {"benchmark": -1, "serve": 1, "cache": 2, "manual": 3}  # in the help, relative to all other commands at 0


class _Group(TyperGroup):
    """A group of `_COMMANDS`. If the user types a command of another group, such as ``run``, it says where that is."""

    def __init__(self, *, name: str, **settings: Any) -> None:
        super().__init__(name=name, **settings)
        self.commands = LazyCommands({**_COMMANDS[name], **self.commands})  # `self.commands` holds the subgroups

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        ctx.meta.setdefault(ARGUMENTS_KEY, list(args))
        # Typer's own flags default to None. It would import pydantic to check that, which doubles the time of --help.
        for parameter in self.get_params(ctx):
            if getattr(parameter, "is_flag", False):
                parameter.default = False
        return super().parse_args(ctx, args)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        name, root = args[0], ctx.find_root().command
        if name not in self.commands and not ctx.resilient_parsing:  # resilient parsing means shell completion
            groups = {"halo-forge": root} | {f"halo-forge {group}": root.commands[group] for group in _GROUP_HELP}
            if matches := [f"{path} {name}" for path, group in groups.items() if name in group.commands]:
                raise UserError(f"there is no command '{name}' here; did you mean: {', or '.join(matches)}")
        return super().resolve_command(ctx, args)

    def list_commands(self, ctx: Any) -> list[str]:
        """The commands in the order in which people need them. Typer would list the groups last."""
        return sorted(self.commands, key=lambda name: _POSITIONS.get(name, 0))


app = typer.Typer(
    name="halo-forge",
    cls=_Group,
    help=HELP,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # plain help: importing rich to draw boxes would take a third of the time
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=with_line_continuations(FIRST_STEPS),
)
for _name, _help in _GROUP_HELP.items():
    app.add_typer(typer.Typer(no_args_is_help=True, help=_help), name=_name, cls=_Group)


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"halo-forge {__version__}")
        raise typer.Exit


@app.callback()
def root(
    version: Annotated[
        bool, typer.Option("--version", callback=_show_version, is_eager=True, help="Show the version and exit.")
    ] = False,
    container: Annotated[bool, typer.Option("--container", help="Run the command in Docker or podman.")] = False,
) -> None:
    pass


def run() -> int:
    """Run the command line; returns its exit status."""
    try:
        status = app(standalone_mode=False) or 0
        if sys.stdout is not None:  # None if it was closed
            sys.stdout.flush()  # flush here, where a full disk can still be reported
        return status
    except Undecidable as error:
        return _fail(str(error), UNDECIDED)
    except UserError as error:
        status = _fail(str(error), USER_ERROR_STATUS)
        for text in getattr(error, "__notes__", ()):  # code to copy, which must keep its lines
            typer.echo(text, err=True)
        return status
    except (Cancelled, typer.Abort, KeyboardInterrupt):
        return STOPPED
    except HaloForgeError as error:
        return _fail(str(error), NOT_DONE)
    except _USAGE_ERROR as error:  # such as an unknown or a missing option
        message = error.format_message().replace(": Value error, ", ": ", 1)  # pydantic's prefix
        if message.startswith("Usage: "):  # no arguments were given: the message is the whole help text
            typer.echo(message, err=True)
            return USER_ERROR_STATUS
        if message.startswith("Missing option '--prompts'"):
            return _fail(MISSING_PROMPTS, USER_ERROR_STATUS)
        return _fail(f"{message} (see --help)", USER_ERROR_STATUS)
    except BrokenPipeError:  # the reader of our output, such as `head`, closed the pipe
        discard_output()
        return 0
    except OSError as error:
        if error.errno not in _WRITE_ERRORS or error.filename is not None:  # not a failed write to standard output
            raise
        discard_output()
        return _fail(f"the output cannot be written: {error.strerror}; make room and run it again", USER_ERROR_STATUS)


def _fail(text: str, status: int) -> int:
    """Print an error as one line and return `status`, even if standard error cannot be written either."""
    from halo_forge.report.terminal.console import TextConsole, wrapped  # --help does not need rich

    with contextlib.suppress(OSError):
        console = TextConsole(stderr=True)
        label, _, message = wrapped(" ".join(["error:", *text.split()]), console).partition(":")
        console.print(f"{label}:", end="", style="bold red")
        console.print(message, soft_wrap=True)
    return status
