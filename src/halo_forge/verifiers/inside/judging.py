"""Runs a suite of tests against a Python solution that runs in a separate process.

This is for plain tests (`halo_forge.verifiers.python.processes`), and for training; others are run by `in_process`.
This program is started in the sandbox with the numbers of two descriptors, and forks. The child becomes the candidate:
it closes both descriptors, receives the solution but not the tests, executes the solution, and answers calls. The
parent is the tester: it executes the tests, or has pytest or unittest run them. In the tests, the solution's functions
are proxies (stand-ins), which send their arguments to the candidate as plain data and get plain data back.

So a solution never sees an expected value, and can't reach anything that decides the verdict: neither the suite's
frames, builtins and assertions nor its exit status. A candidate that ends its process has failed.

`wire` and `copies` define how values are sent, `remote` what can be done with an object of the other process, `lending`
what a solution may do with the suite's objects, and `tools` which helpers the suite keeps for itself.

Limits. Copies lose identity, and a solution's global variables are read once.
"""

from __future__ import annotations

import contextlib
import ctypes
import json
import os
import sys
import time
from typing import Any

from .candidate import Candidate, run
from .exceptions import rebuild
from .lending import TESTS_MODULE
from .peer import OtherSideGone
from .record import Record, exception_text, solution_failure
from .source import encode_prelude
from .suite import AssertionSuite, FrameworkSuite, Suite
from .tester import SolutionProxies, Tester
from .tools import Tools
from .wire import is_plain

_POLL_INTERVAL_S = 0.001
_PR_SET_DUMPABLE = 4
_libc = ctypes.CDLL(None)  # loaded before the zygote forks, so that no fork has to do it


def main(argv: list[str]) -> None:
    """Fork into two connected processes: the child runs the solution, and the parent runs the tests."""
    payload_fd, result_fd = int(argv[1]), int(argv[2])
    candidate_reader, tester_writer = os.pipe()
    tester_reader, candidate_writer = os.pipe()
    pid = os.fork()
    if pid == 0:
        for fd in (payload_fd, result_fd, tester_writer, tester_reader):
            os.close(fd)
        run(Candidate(candidate_reader, candidate_writer))  # never returns
    os.close(candidate_reader)
    os.close(candidate_writer)
    # The candidate runs as the same user. From here on it can't read this process's memory or descriptors. It has not
    # received the solution yet, so no untrusted code has run before this.
    deny_process_inspection()
    tester = Tester(tester_reader, tester_writer, lambda timeout_s: _exit_code(pid, timeout_s))
    judge(tester, payload_fd, result_fd)
    os._exit(0)


def _exit_code(pid: int, timeout_s: float) -> int | None:
    """The candidate's exit code, or minus its signal; ``None`` if it still runs after `timeout_s` seconds."""
    deadline = time.monotonic() + timeout_s
    while True:
        is_past_deadline = time.monotonic() >= deadline  # read before `waitpid`: this process may be paused in between
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            return os.waitstatus_to_exitcode(status)
        if is_past_deadline:
            return None
        time.sleep(_POLL_INTERVAL_S)


def deny_process_inspection() -> None:
    """Deny other processes of the same user access to this one's memory and descriptors, or raise OSError."""
    if _libc.prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0) != 0:
        raise OSError("prctl(PR_SET_DUMPABLE) failed")


def judge(tester: Tester, payload_fd: int, result_fd: int) -> None:
    """Make the candidate load the solution, run the suite on it, and report each result immediately."""
    record = Record(tester, result_fd)  # writes a first line, which shows that the tester has started
    payload, attachment = read_payload(payload_fd)
    suite = load_suite(payload, attachment, record, TESTS_MODULE)
    if suite is None:
        return
    with contextlib.suppress(OtherSideGone):  # `Record.close` reports it
        if _execute_given_code(suite, payload["preamble"], tester, record):
            _run(suite, payload, tester, record)
    if tester.met_wildcard:
        record.write({"met_wildcard": True})
    record.close()


def read_payload(fd: int) -> tuple[dict[str, Any], bytes]:
    """Read the payload: a line of JSON that describes the problem and the solution, and the attachment after it.

    For pytest suites, the attachment holds pytest's packages, unless pytest is installed here. For assertion suites, it
    holds the suite's bytecode, if the suite was compiled ahead of time.
    """
    with open(fd, "rb", buffering=0, closefd=False) as file:
        line, _, attachment = file.read().partition(b"\n")
    return json.loads(line), attachment


def load_suite(payload: dict[str, Any], attachment: bytes, record: Record, module: str) -> Suite | None:
    """The suite, to be executed in a module of that name; ``None`` if it can't be used, which is recorded."""
    record.write({"importing": "their runner"})  # if the run dies while this key is set, it is a judge error
    try:
        suite = _create_suite(payload, attachment, module)
        _import_packages(suite, record)
    except Exception as error:
        record.fail_problem(exception_text(error))
        return None
    record.tests, record.stops_at_failure = payload["tests"], payload["stop_at_first_failure"]
    return suite


def _import_packages(suite: Suite, record: Record) -> None:
    """Import the modules that the tests need. This happens early, so that a failure can't be the solution's."""
    if suite.packages:
        record.write({"importing": ", ".join(suite.packages)})
        for name in suite.packages:
            __import__(name)
    exec(suite.imports, {})
    record.write({"importing": None})


def _create_suite(payload: dict[str, Any], attachment: bytes, module: str) -> Suite:
    if payload["framework"] == "pytest":
        if attachment:
            from .packages import Packages

            sys.meta_path.append(Packages(attachment))
        from .pytest_suite import run_tests
    elif payload["framework"] == "unittest":
        from .unittest_suite import run_tests
    else:
        return AssertionSuite(payload, module, attachment)
    return FrameworkSuite(payload, module, run_tests)


def _execute_given_code(suite: Suite, preamble: str | None, tester: Tester, record: Record) -> bool:
    """Execute the preamble in the solution's process, and the problem's code in this one. True if both worked."""
    if preamble is None:
        return suite.execute_given_code(record, with_preamble=False)
    record.write({"importing": "what the preamble needs"})
    try:
        tester.send({"preamble": preamble, "names": list(suite.names.used)})
        reply = tester.receive()
    except OtherSideGone:
        reply = {"words": f"it {tester.gone}"}
    if "words" in reply:  # "words" is the protocol's key for an error message
        record.fail_problem(f"the preamble fails: {reply['words']}")
        return False
    # This process needs the preamble only if it defines a name that the tests use, or the prompt's code may need it.
    needs_preamble = reply["defines"] or bool(suite.prelude)
    has_succeeded = suite.execute_given_code(record, with_preamble=needs_preamble)
    record.write({"importing": None})
    return has_succeeded


def _share_helpers(tools: Tools, tester: Tester, namespace: dict[str, Any]) -> dict[str, Any]:
    """Set up the definitions that both processes have, and return the description of them for the candidate."""
    copied, exceptions = tools.copied_classes(), tools.exception_classes()
    tester.copies.share(copied, namespace)
    tester.exception_classes |= exceptions
    stateful = tools.stateful_objects().items()
    lent = {name: tester.lend(value) for name, value in stateful if not is_plain(type(value))}
    return {"copied": copied, "exceptions": list(exceptions), "lent": lent}


def _run(suite: Suite, payload: dict[str, Any], tester: Tester, record: Record) -> None:
    """Send the solution to the candidate, and run the suite if the solution parses and loads."""
    source = {key: payload[key] for key in ("code", "prompt", "form", "entry_point")}
    tools = Tools(suite.namespace, suite.names, suite.entry_point)
    if tools.own:
        source["shared"] = _share_helpers(tools, tester, suite.namespace)
    try:
        tester.send({**source, "prelude": encode_prelude(suite.prelude, payload["prompt"], payload["form"])})
        reply = tester.receive()
    except OtherSideGone:  # the solution has not run yet, so compiling it has ended the process
        reply = {"words": "the source is too much for the parser"}
    parsed = reply.get("parsed") is True
    record.write({"parsed": parsed})
    if not parsed:
        record.fail_with("compile_error", str(reply.get("words", "")))
        return
    load_reply = tester.receive()
    if "error" in load_reply:
        record.fail_with(*solution_failure(rebuild(load_reply, {}, tester.unpack)))
        return
    try:
        suite.connect(SolutionProxies(tester, load_reply), tools)
        suite.test(record)
    except BaseException as error:
        record.fail_outside_tests(error)
