"""Writes the HTML report of a RAFT run to a file. `halo_forge.report.html.raft` has the page's content."""

from __future__ import annotations

from pathlib import Path

from halo_forge.report.content.raft_text import summary_errors
from halo_forge.results.raft_run import read_run
from halo_forge.runs.session.outputs import write_file
from halo_forge.types import JSONObject


def write_raft_page(page: Path, summary: JSONObject, file: Path) -> None:
    """Write the HTML report to `page`. `file` is the summary's file, for error messages."""
    from halo_forge.report.html import raft_to_html

    with summary_errors(file):
        content = raft_to_html(read_run(summary))
    write_file(page, content)
