"""The sandbox program for problems from a repository: unpacks the project, and runs one job on it.

`halo_forge.tasks.function.jobs` starts it. The payload is a line of JSON and a tar file. The report has one JSON object
per line, and is not buffered.

- ``outline`` lists the definitions in the project's files (`outline`).
- ``survey`` runs all tests, and finds which functions each one runs. It reports on standard output, to show progress.
- ``tests`` and ``answer`` together judge one answer, in two sandboxes, connected by stdin and stdout
  (`repository_peers`). The first has the tests and not the answer, the second the answer and not the tests.
- ``both`` runs the tests on the answer in one process. The answer can then read the tests and forge the report.
"""

from __future__ import annotations

import ast
import builtins
import json
import os
import subprocess
import sys
import traceback
from collections.abc import Callable
from typing import Any

from .exceptions import MAX_DETAIL_CHARS
from .outline import outline
from .peer import OtherSideGone
from .repository_peers import Answerer, ProjectCopies, ProjectTester
from .source import UNPARSABLE
from .splicing import NoFunction, splice

Write = Callable[..., None]

DIRECTORY = "project"
_DECORATOR = "__halo_forge__"  # a builtin that we add and put on the function, to connect it to the other sandbox


def main(argv: list[str]) -> None:
    """Run one job. The arguments are ``repository JOB PAYLOAD_FD RESULT_FD``."""
    job, result_fd = argv[1], int(argv[3])
    with open(int(argv[2]), "rb") as file:
        payload, archive = json.loads(file.readline()), file.read()
    stdin, stdout = os.dup(0), os.dup(1)  # keep both for us; the project gets /dev/null and stderr instead
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)
    os.set_inheritable(result_fd, False)
    write = _make_report_writer(stdout if job == "survey" else result_fd)
    if job == "outline":
        _outline(payload["sources"], write)
        return
    os.mkdir(DIRECTORY)
    subprocess.run(["tar", "-xof", "-", "-C", DIRECTORY], input=archive, check=True)
    package_path = sys.modules[str(__package__)].__path__
    package_path[:] = map(os.path.abspath, package_path)  # so that our own imports still work after the chdir
    os.chdir(DIRECTORY)
    sys.path[:0] = roots = [os.path.abspath(root) for root in payload["roots"]]
    os.environ["PYTHONPATH"] = os.pathsep.join(roots)  # for programs that the tests start
    write(started=True)
    if job == "survey":
        from .repository_tests import Survey, run_pytest  # imported late, because pytest may depend on the project

        write(status=run_pytest(payload["paths"], Survey(write, payload["functions"])))
    elif job == "tests":
        copies = ProjectCopies(payload["shared"], is_tester=True)
        _run_tests(payload, write, ProjectTester(stdin, stdout, copies))
    elif job == "answer":
        copies = ProjectCopies(payload["shared"], is_tester=False)
        _serve_answer(payload, write, result_fd, Answerer(stdin, stdout, copies))
    elif _write_function(payload, write, payload["code"], decorator=None) is not None:  # the job "both"
        _run_tests(payload, write, tester=None)
    sys.stderr.flush()
    os._exit(0)  # the tests may have left threads behind


def _make_report_writer(fd: int) -> Write:
    file, dumps = open(fd, "w", encoding="ascii", buffering=1, closefd=False), json.dumps  # noqa: SIM115

    def write(**line: Any) -> None:  # uses the saved `dumps`, because tests may patch the json module
        file.write(dumps(line) + "\n")

    return write


def _outline(sources: dict[str, str], write: Write) -> None:
    write(started=True)
    for path, source in sources.items():
        try:
            write(path=path, **outline(source))
        except UNPARSABLE:  # a template, or a file for another version of Python
            continue


def _write_function(payload: dict[str, Any], write: Write, code: str | None, decorator: str | None) -> set[str] | None:
    """Put the answer into its file, and return the names that it adds. If that fails, report why and return None."""
    with open(payload["path"], encoding="utf-8") as file:
        source = file.read()
    try:
        module = splice(source, payload["line"], code, decorator)
        compile(module, "answer", "exec", dont_inherit=True)
    except NoFunction as error:
        write(refused="no_code", detail=str(error))
        return None
    except UNPARSABLE as error:
        write(refused="compile_error", detail="".join(traceback.format_exception_only(type(error), error)))
        return None
    shebang = source.partition("\n")[0] + "\n" if source.startswith("#!") else ""
    with open(payload["path"], "w", encoding="utf-8") as file:
        file.write(shebang + ast.unparse(module))
    write(parsed=True)
    return set() if code is None else _top_level_names(module) - _top_level_names(ast.parse(source))


def _top_level_names(module: ast.Module) -> set[str]:
    """The `name` of each definition, and the `id` of each assignment's target. Anything else adds "", harmlessly."""
    nodes = [part for node in module.body for part in (node, *getattr(node, "targets", ()), getattr(node, "target", 0))]
    return {str(getattr(node, "name", getattr(node, "id", ""))) for node in nodes}


def _serve_answer(payload: dict[str, Any], write: Write, result_fd: int, answerer: Answerer) -> None:
    added_names = _write_function(payload, write, payload["code"], _DECORATOR)
    os.close(result_fd)  # before the answer's first line runs
    if added_names is not None:
        answerer.copies.own_names = frozenset(added_names)
        setattr(builtins, _DECORATOR, answerer.capture)
        answerer.send({})  # tells the tester that the answer parses
        while True:
            answerer.serve(answerer.receive())


def _run_tests(payload: dict[str, Any], write: Write, tester: ProjectTester | None) -> None:
    if tester is not None:
        _write_function(payload, write, code=None, decorator=_DECORATOR)  # this side never gets the answer
        setattr(builtins, _DECORATOR, tester.stand_in)
        try:
            tester.receive()  # wait for the message that the answer parses
        except OtherSideGone:
            return
    from .repository_tests import JudgingReporter, run_pytest  # imported late, as in `main`

    files = list(dict.fromkeys(test.partition("::")[0] for test in payload["tests"]))
    try:
        status = run_pytest(files, JudgingReporter(write, payload, tester))
    except OtherSideGone:  # while the tests were imported
        status = None
    why_gone = None if tester is None else tester.gone
    write(status=status, gone=None if why_gone is None else why_gone[:MAX_DETAIL_CHARS])
