"""What a command that runs or trains something prints: its plan, its progress, and its document for ``--json``."""

from __future__ import annotations

import threading
from collections.abc import Callable

from rich.console import Console
from rich.text import Text

from halo_forge.cli.terminal import err, out, print_document, stoppable
from halo_forge.cli.wording import CURRENT_WORDING
from halo_forge.report.content.plan_text import full_text, to_json
from halo_forge.report.terminal.console import wrapped
from halo_forge.report.terminal.progress import Display
from halo_forge.store.lines import encode_document
from halo_forge.types import JSONObject
from halo_forge.types.events import WARNING_LABEL, Listener, with_wording
from halo_forge.types.plan import DryRun

_DRY_RUN_LAST_LINE = "dry run: nothing was generated or stored; leave --dry-run out to start"
_PLAN_INDENT = " " * 14  # of the texts beside the plan's labels


def print_json(document: JSONObject) -> Console:
    """Print a document for ``--json``. Returns the console for the rest of the output, which is standard error."""
    print_document(encode_document(document).decode())
    return err()


def print_plan(plan: DryRun, *, as_json: bool) -> int:
    """Print the plan of ``--dry-run``, and return the exit status."""
    console = print_json(to_json(plan)) if as_json else out()
    text = Text(wrapped(f"\n{full_text(plan)}\n\n{_DRY_RUN_LAST_LINE}", console, _PLAN_INDENT))
    text.highlight_regex(f"(?m)^  {WARNING_LABEL}", "bold red")
    console.print(text, soft_wrap=True)
    return 0


def for_command(listener: Listener) -> Listener:
    """Wrap `listener` to get only the remedies that the running command has."""
    return listener if (wording := CURRENT_WORDING.get()) is None else with_wording(listener, wording)


def with_progress[*Arguments, Value](
    work: Callable[[*Arguments, Listener, threading.Event], Value], *arguments: *Arguments
) -> Value:
    """Call ``work(*arguments, listener, cancel)``, show its events, and let Ctrl-C stop it."""
    with stoppable() as cancel, Display(err()) as display:
        return work(*arguments, for_command(display), cancel)
