"""The entry point of the programs that judge Python in the sandbox. `entry` picks one by its first argument.

The process is either new, or a fork of a prestarted Python (the zygote). In both cases the solution has the same frames
below it on the stack, and ends like any other program.
"""

from __future__ import annotations

import _thread
import collections.abc  # noqa: F401  # always loaded, as in a fork, for solutions that import only collections
import os
import sys
import types
from collections.abc import Callable

from .child_processes import ImportHook
from .exiting import quick_exit

PROGRAMS = {
    "suite": "judging",
    "in-process": "in_process",
    "compile": "suite",
    "candidate": "candidate",
    "serve": "serving",
    "run": "entry",
    "parse": "entry",
    "batch": "entry",
}
"""The module of each program that a fork can run. Its function ``main`` runs the program."""
_NEVER_FORKED = {"repository": "repository"}
_THREAD_STACK_BYTES = 8 * 1024 * 1024  # the usual default; otherwise each thread reserves the main thread's limit
_IMPORT_HOOK = ImportHook()
_main_by_program: dict[str, Callable[[list[str]], None]] = {}


def entry(name: str) -> Callable[[list[str]], None]:
    """The function that runs a program. It takes a list of arguments, of which the first is the program's name.

    - ``suite``, ``compile`` or ``in-process``, then ``PAYLOAD_FD RESULT_FD``
    - ``run`` or ``parse``, then ``RESULT_FD SOURCE PREAMBLE``; for ``batch`` also ``PAYLOAD_FD``
    - ``candidate READER_FD WRITER_FD``
    - ``serve CONTROL_FD``
    - ``repository JOB PAYLOAD_FD RESULT_FD``
    """
    if name not in _main_by_program:  # the zygote fills this cache before it forks
        _thread.stack_size(_THREAD_STACK_BYTES)
        if _IMPORT_HOOK not in sys.meta_path:
            sys.meta_path.insert(0, _IMPORT_HOOK)
        _main_by_program[name] = __import__(f"{__package__}.{(PROGRAMS | _NEVER_FORKED)[name]}", fromlist=["main"]).main
    return _main_by_program[name]


def main(argv: list[str]) -> None:
    """Parse a Python solution, report whether that worked, and execute it unless the first argument is ``parse``.

    Progress is written to the result descriptor: ``started``, then ``parsed``, ``unparsed`` or (if the preamble fails)
    ``preamble``. It is closed before the solution's first line runs. The solution can use the names of the preamble.
    Its output is judged outside the sandbox. In ``batch`` mode it is executed once for each input (see `batch`).
    """
    mode, result_fd, path, preamble_path = argv[0], int(argv[1]), argv[2], argv[3]
    sys.argv[:] = [path]
    sys.excepthook = _print_exception
    os.write(result_fd, b"started ")
    with open(path, "rb") as file:
        source = file.read()
    try:
        code = compile(source, path, "exec", dont_inherit=True)
    except (SyntaxError, ValueError, RecursionError, MemoryError, OverflowError) as error:
        os.write(result_fd, b"unparsed")
        sys.exit(f"{type(error).__name__}: {error}")
    with open(preamble_path, "rb") as file:
        preamble_source = file.read()
    if mode == "batch":
        from .batch import fork_for_each_input

        os.write(result_fd, b"parsed")
        preamble_code = compile(preamble_source, preamble_path, "exec", dont_inherit=True)
        fork_for_each_input(int(argv[4]), result_fd, preamble_code.co_names + code.co_names)  # returns in forks
    # Create the module after the fork: older objects are frozen, so nothing that they hold is garbage-collected.
    module = sys.modules["__main__"] = types.ModuleType("__main__")
    module.__dict__.update(__file__=path, __builtins__=__builtins__)
    if mode == "batch":
        exec(preamble_code, module.__dict__)
    else:
        if preamble_source:
            os.write(result_fd, b"preamble")  # stays only if the next line fails
            exec(compile(preamble_source, preamble_path, "exec", dont_inherit=True), module.__dict__)
            os.ftruncate(result_fd, len(b"started "))
        os.pwrite(result_fd, b"parsed", len(b"started "))
        os.close(result_fd)
    try:
        if mode != "parse":
            exec(code, module.__dict__)
    except SystemExit as stop:
        quick_exit.has_succeeded = stop.code is None or (type(stop.code) is int and stop.code == 0)  # exit(0.0) fails
        raise
    quick_exit.has_succeeded = True


def _print_exception(kind: type[BaseException], error: BaseException, trace: types.TracebackType | None) -> None:
    """Print the exception that ends the program, without the frames of halo-forge in its traceback."""
    main_frame_trace = trace
    while main_frame_trace is not None and main_frame_trace.tb_frame.f_code is not main.__code__:
        main_frame_trace = main_frame_trace.tb_next
    if main_frame_trace is not None:
        trace = main_frame_trace.tb_next
        BaseException.with_traceback(error, trace)  # the exception's class may override this method
    sys.__excepthook__(kind, error, trace)
