"""Warms up `candidate`, the code that runs a solution, in the prestarted Python (the zygote) before it forks.

Python specialises the bytecode of hot code in place (PEP 659). In a fork, that copies every affected copy-on-write
page, and the fork ends before the faster code pays off. If the zygote has already specialised the code, judging Python
takes about a fifth less time.
"""

from __future__ import annotations

import contextlib
import os
import sys

from .candidate import Candidate, run
from .copies import Copies
from .peer import ChannelError, Peer
from .source import encode_prelude

_FUNCTION_NUMBER = 1  # a candidate numbers the objects that the tests may use: 0 is the solution's module, and 1 is f
_WARM_UP_RUNS = 10  # more runs than Python needs before it optimises code
_PROMPT = "def f(x):\n"
_SOLUTION = "from typing import List\n\ndef f(*x: List):\n    return x[0]\n"
# What suites often pass, as `wire` encodes it.
_ARGUMENTS = ([1, 2], ["a", "b"], "a", 1, 0.5, {"tuple": [1, 2]}, {"dict": [["a"], [1]]}, [[1, 2], [3]])
_INVALID_MESSAGE = b"\0\0\0\1?"  # a length of 1, then one byte that is not valid JSON


def warm_up() -> None:
    """Load and call a small dummy solution several times, so that this code runs faster in later forks."""
    for _ in range(_WARM_UP_RUNS):
        _run_once()
    sys.modules.pop("solution", None)


def _run_once() -> None:
    """Play both sides in this process: first put all messages of a tester in the pipe, then let a candidate answer."""
    from_tester, to_candidate = os.pipe()
    from_candidate, to_tester = os.pipe()
    tester = Peer(from_candidate, to_candidate, Copies("tests", is_tester=True))
    prelude = encode_prelude([], _PROMPT, "solution")
    tester.send({"code": _SOLUTION, "prompt": _PROMPT, "form": "solution", "entry_point": "f", "prelude": prelude})
    call = {"do": "call", "on": _FUNCTION_NUMBER, "names": []}  # "names" are keyword names
    for argument in _ARGUMENTS:
        tester.send({**call, "args": [argument, argument]})
    tester.send({**call, "args": []})  # raises an exception in the solution, so that this path is warm too

    # At the end of the stream, a candidate would end the process. A broken message makes it raise instead.
    os.write(to_candidate, _INVALID_MESSAGE)
    with contextlib.suppress(ChannelError):
        run(Candidate(from_tester, to_tester))
    for fd in (from_tester, to_candidate, from_candidate, to_tester):
        os.close(fd)
