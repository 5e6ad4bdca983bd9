"""Implements `benchmark report` for the summary of a RAFT run."""

from __future__ import annotations

from pathlib import Path

from halo_forge.cli.commands.benchmark import ReportOptions
from halo_forge.cli.terminal import note, out
from halo_forge.errors import UserError, option_of, quote_path
from halo_forge.report.content import raft_text
from halo_forge.report.terminal import raft as raft_terminal
from halo_forge.runs.session.outputs import page_output
from halo_forge.store.ownership import declare
from halo_forge.training.raft.outputs import raft_outputs
from halo_forge.training.raft.page import write_raft_page
from halo_forge.training.raft.plan import RunPaths
from halo_forge.types import JSONObject


def report_raft(file: Path, summary: JSONObject, options: ReportOptions) -> None:
    """Print a RAFT run's summary, or write its page to ``--html``."""
    for name in ("figures", "k", "baseline", "force", "atif", "show", "full", "format_"):
        if getattr(options, name):
            option, results = option_of(name.rstrip("_")), quote_path(str(file.parent / "baseline.json"))
            raise UserError(f"{option}: not for a run of RAFT; leave it out, or name the run's results, {results} …")
    if (page := page_output(options.html)) is None:
        console = out()
        with raft_text.summary_errors(file):
            view = raft_terminal.render(summary, console)
        console.print(view)
        return
    run_files = raft_outputs(RunPaths(file.parent), exports=False)
    declare(reads=[file, *(output.path for output in run_files)], writes=[page])
    write_raft_page(page.path, summary, file)
    note(f"report   {page.path}")
