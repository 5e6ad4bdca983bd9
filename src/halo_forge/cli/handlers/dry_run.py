"""Implements ``--dry-run`` for all commands that have it: makes the plan and prints it."""

from __future__ import annotations

import threading
from collections.abc import Callable

from rich.text import Text

from halo_forge.cli.terminal import out, print_json, with_progress
from halo_forge.report.console import wrapped
from halo_forge.report.plan_text import full_text, to_json
from halo_forge.types.events import Listener
from halo_forge.types.plan import DryRun

_LAST_LINE = "dry run: nothing was generated or stored; leave --dry-run out to start"
_INDENT = " " * 14  # of the texts beside the plan's labels


def print_plan(make_plan: Callable[[Listener, threading.Event], DryRun], *, as_json: bool) -> int:
    """Print the plan that `make_plan` returns, and return the exit status."""
    plan = with_progress(make_plan)
    console = print_json(to_json(plan)) if as_json else out()
    text = Text(wrapped(f"\n{full_text(plan)}\n\n{_LAST_LINE}", console, _INDENT))
    text.highlight_regex(r"(?m)^  WARNING", "bold red")
    console.print(text, soft_wrap=True)
    return 0
