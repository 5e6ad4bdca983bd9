"""The process that runs a tracker. Its argument is the tracker's name, and its standard input has the record.

Trackers print, start threads and processes, install signal and exit handlers, and wait minutes for a network. They run
in a separate process so that none of this affects a run.

Standard output gets one line of JSON: ``{"failed": null}``, or the reason in place of ``null``. All other output goes
to standard error.
"""

from __future__ import annotations

import json
import os
import sys
from importlib import import_module

from halo_forge.errors import first_line
from halo_forge.report.tracking.base import TrackerRecord

_ENVIRONMENT_DEFAULTS = {  # mainly to turn off telemetry; the user's environment overrides them
    "MLFLOW_DISABLE_TELEMETRY": "true",
    "MLFLOW_HTTP_REQUEST_MAX_RETRIES": "3",  # MLflow's default would outlast `post.TIMEOUT_S`
    "WANDB_ERROR_REPORTING": "false",
    "HF_HUB_DISABLE_TELEMETRY": "1",
}


def main(name: str) -> None:
    """Log the record from standard input, and print whether that worked."""
    real_stdout = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)  # redirect standard output to standard error
    for variable, value in _ENVIRONMENT_DEFAULTS.items():
        os.environ.setdefault(variable, value)
    error_text = None
    try:
        import_module(f"halo_forge.report.tracking.{name}").log(TrackerRecord(**json.load(sys.stdin)))
    except BaseException as error:  # a tracker may raise anything, and may call sys.exit()
        kind, message = type(error).__name__, first_line(error)
        error_text = kind if message == kind else f"{kind}: {message}"  # no message: `first_line` gave the type
    print(json.dumps({"failed": error_text}), file=real_stdout, flush=True)


if __name__ == "__main__":
    main(sys.argv[1])
