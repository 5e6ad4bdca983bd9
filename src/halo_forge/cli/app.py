"""The commands of ``halo-forge``.

This is the one place that turns errors into a one-line message and an exit status.
"""

from __future__ import annotations

import contextlib
import errno
import os
import sys
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from halo_forge.cli import NOT_DONE, STOPPED, UNDECIDED, USERS_MISTAKE
from halo_forge.cli.commands import benchmark, decide, export, from_repo, serve, tools, training, view
from halo_forge.cli.terminal import err
from halo_forge.cli.typer_adapter import Options, add_command
from halo_forge.errors import Cancelled, HaloForgeError, TooFewProblems, UserError
from halo_forge.version import __version__

_STDOUT = 1
# Older versions of typer raise click's exceptions, and newer ones their own, with the same names.
_USAGE_ERROR: type[Any] = next(kind for kind in typer.BadParameter.__mro__ if kind.__name__ == "ClickException")
_NO_ROOM = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)

# Click does not rewrap a paragraph that begins with \b.
FIRST_STEPS = f"""\b
First steps:
  halo-forge doctor
{benchmark.FIRST_RUN}"""

HELP = """\
How good is a language model at writing code? Measured with real compilers, in a sandbox, with error bars.

The model gives single answers, as on HumanEval, or works as an agent in a shell, as on SWE-bench or your own
repository. Start with benchmark run.
"""
_FIRST_COMMANDS = ("benchmark",)
_LAST_COMMANDS = ("serve", "cache")


class _Commands(TyperGroup):
    """A group that says where a command is if it is in another group, as ``run`` is in ``benchmark``."""

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        name, root = args[0], ctx.find_root().command
        if name not in self.commands and not ctx.resilient_parsing:  # which is set while a shell completes
            groups = {"halo-forge": root} | {f"halo-forge {word}": one for word, one in root.commands.items()}
            if found := [f"{path} {name}" for path, group in groups.items() if name in getattr(group, "commands", ())]:
                raise UserError(f"there is no command '{name}' here; did you mean: {', or '.join(found)}")
        return super().resolve_command(ctx, args)


class _MainCommands(_Commands):
    """Lists the commands in the order in which people need them. Typer would list the groups last."""

    def list_commands(self, ctx: Any) -> list[str]:
        others = (name for name in self.commands if name not in (*_FIRST_COMMANDS, *_LAST_COMMANDS))
        return [*_FIRST_COMMANDS, *others, *_LAST_COMMANDS]


app = typer.Typer(
    name="halo-forge",
    cls=_MainCommands,
    help=HELP,
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # plain help: importing rich to draw boxes would take a third of the time
    context_settings={"help_option_names": ["-h", "--help"]},
    epilog=FIRST_STEPS,
)
benchmarks = typer.Typer(no_args_is_help=True, help="Measure models and agents; report and compare results.")
sft = typer.Typer(no_args_is_help=True, help="Train on answers that you have.")
raft = typer.Typer(no_args_is_help=True, help="Train on the model's own programs that a verifier accepted.")

add_command(benchmarks, "run", benchmark.RUN_HELP, benchmark.RunOptions, "benchmark:run_benchmark")
add_command(benchmarks, "score", benchmark.SCORE_HELP, benchmark.ScoreOptions, "benchmark:score_samples")
add_command(benchmarks, "suite", benchmark.SUITE_HELP, benchmark.SuiteOptions, "suite:measure_suite")
add_command(benchmarks, "full", training.FULL_HELP, training.FullOptions, "training:run_raft")
add_command(benchmarks, "merge", benchmark.MERGE_HELP, benchmark.MergeOptions, "benchmark:merge_results")
add_command(
    benchmarks,
    "compare",
    benchmark.COMPARE_HELP,
    benchmark.CompareOptions,
    "compare:compare_results",
    needs_linux=False,
)
add_command(benchmarks, "decide", decide.DECIDE_HELP, decide.DecideOptions, "decide:decide_between")
add_command(
    benchmarks, "report", benchmark.REPORT_HELP, benchmark.ReportOptions, "report:report_results", needs_linux=False
)
add_command(sft, "train", training.SFT_HELP, training.SftOptions, "training:run_sft")
add_command(raft, "train", training.RAFT_HELP, training.RaftOptions, "training:run_raft")
add_command(tools.data, "list", tools.LIST_HELP, Options, "data_list:list_sets", needs_linux=False)
add_command(tools.data, "show", tools.SHOW_HELP, tools.ShowOptions, "data_list:show", needs_linux=False)
add_command(tools.data, "prepare", tools.PREPARE_HELP, tools.PrepareOptions, "data_prepare:prepare_set")
add_command(tools.data, "check", tools.CHECK_HELP, tools.CheckOptions, "data_check:check_set")
add_command(tools.data, "from-repo", from_repo.HELP, from_repo.FromRepoOptions, "data_from_repo:from_repo")
add_command(tools.data, "export", export.DATA_HELP, export.DataExportOptions, "data_export:run_export")
add_command(tools.models, "export", export.MODEL_HELP, export.ModelExportOptions, "models_export:run_export")
add_command(tools.verifiers, "list", tools.VERIFIERS_HELP, Options, "doctor:list_verifiers")

app.add_typer(benchmarks, name="benchmark", cls=_Commands)
app.add_typer(sft, name="sft", cls=_Commands)
app.add_typer(raft, name="raft", cls=_Commands)
app.add_typer(tools.data, name="data", cls=_Commands)
app.add_typer(tools.models, name="models", cls=_Commands)
app.add_typer(tools.verifiers, name="verifiers", cls=_Commands)
add_command(app, "view", view.HELP, view.ViewOptions, "view:run_view", needs_linux=False)
add_command(app, "serve", serve.HELP, serve.ServeOptions, "serve:run_server")
add_command(app, "cache", tools.CACHE_HELP, tools.CacheOptions, "cache:run_cache")
add_command(app, "doctor", tools.DOCTOR_HELP, tools.DoctorOptions, "doctor:run_doctor")


def _show_version(wanted: bool) -> None:
    if wanted:
        typer.echo(f"halo-forge {__version__}")
        raise typer.Exit


@app.callback()
def root(
    version: Annotated[
        bool, typer.Option("--version", callback=_show_version, is_eager=True, help="Show the version and exit.")
    ] = False,
) -> None:
    pass


def run() -> int:
    """Run the command line; returns its exit status."""
    try:
        status = app(standalone_mode=False) or 0
        if sys.stdout is not None:  # None if it was closed
            sys.stdout.flush()  # while a full disk can still be reported
        return status
    except TooFewProblems as error:
        return _complain(str(error), UNDECIDED)
    except UserError as error:
        return _complain(str(error), USERS_MISTAKE)
    except Cancelled:
        return STOPPED
    except HaloForgeError as error:
        return _complain(str(error), NOT_DONE)
    except _USAGE_ERROR as error:  # such as an unknown or a missing option
        message = error.format_message().replace(": Value error, ", ": ", 1)  # pydantic's prefix
        if message.startswith("Usage: "):  # no arguments were given: the message is the whole help text
            typer.echo(message, err=True)
            return USERS_MISTAKE
        return _complain(f"{message} (see --help)", USERS_MISTAKE)
    except (typer.Abort, KeyboardInterrupt):
        return STOPPED
    except BrokenPipeError:  # the reader of our output, such as `head`, closed the pipe
        _discard_output()
        return 0
    except OSError as error:
        if error.errno not in _NO_ROOM or error.filename is not None:
            raise
        _discard_output()
        return _complain(f"the output cannot be written: {error.strerror}; make room and run it again", USERS_MISTAKE)


def _discard_output() -> None:
    """Redirect standard output to /dev/null, so that flushing its buffer at exit does not fail again."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), _STDOUT)


def _complain(text: str, status: int) -> int:
    """Print an error as one line and return `status`, even if standard error cannot be written either."""
    with contextlib.suppress(OSError):
        err().print("error: ", end="", style="bold red")
        err().print(" ".join(text.split()), markup=False, soft_wrap=True)
    return status
