"""How much does a reader have to know? Counts the source files whose functions a run, and its verdict, call.

    python benchmarks/code_paths.py >>benchmarks/RESULTS.md

The run has one Python problem and a scripted model. It is traced when it has run once before in the same process, so
imports do not count. Neither does what runs inside the sandbox.
"""

from __future__ import annotations

import contextlib
import io
import json
import os
import sys
import tempfile
import threading
import traceback
from pathlib import Path
from types import FrameType

from machine import measured_on

import halo_forge
from halo_forge.cli.main import main as command_line
from halo_forge.verifiers.verdict import judge

SOURCE = str(Path(halo_forge.__file__).parent)
PROBLEM = {"id": "add", "prompt": "Write add(a, b).", "language": "python", "tests": "assert add(1, 2) == 3"}
ANSWER = {"problem_id": "add", "text": "```python\ndef add(a, b):\n    return a + b\n```"}
RUN = "halo-forge benchmark run --model scripted:answers.jsonl --prompts problems.jsonl --samples 1 --k 1 --fresh"


def count_files(option: str) -> tuple[int, int]:
    """The number of files that the run goes through with this option, and the number that its verdict does."""
    run: set[str] = set()
    verdict: set[str] = set()

    def record(frame: FrameType, event: str, _: object) -> None:
        if event == "call" and (file := frame.f_code.co_filename).startswith(SOURCE):
            run.add(file)
            if any(caller.f_code is judge.__code__ for caller, _ in traceback.walk_stack(frame)):
                verdict.add(file)

    sys.argv = [*RUN.split(), option]
    for profile in (None, record):
        threading.setprofile(profile)
        sys.setprofile(profile)
        with contextlib.suppress(SystemExit), contextlib.redirect_stdout(io.StringIO()):
            command_line()
    sys.setprofile(None)
    assert verdict, "nothing was judged"
    return len(run), len(verdict)


def main() -> None:
    """Count, and print a section of Markdown."""
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        Path("problems.jsonl").write_text(json.dumps(PROBLEM))
        Path("answers.jsonl").write_text(json.dumps(ANSWER))
        run, verdict = count_files("--no-hardware-metrics")
        with_hardware, _ = count_files("--hardware-metrics")
    print(f"\n## Source files on the way of a problem\n\n{measured_on(os.getloadavg()[0])}\n")
    print(f"`python benchmarks/code_paths.py`: a run of one Python problem goes through {run} files", end=" ")
    print(f"without hardware metrics and {with_hardware} with them, its verdict through {verdict}.")


if __name__ == "__main__":
    main()
