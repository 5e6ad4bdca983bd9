"""Threads do not build syntax trees at the same time, which some releases of CPython cannot do."""

import ast
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from halo_forge._util.python_syntax import PARSER_LOCK
from halo_forge.types import Language, Problem
from halo_forge.verifiers.python.processes import runs_in_process
from halo_forge.verifiers.python.suites import compile_suite, framework_of


def is_locked() -> bool:
    if was_free := PARSER_LOCK.acquire(blocking=False):
        PARSER_LOCK.release()
    return not was_free


def test_other_threads_are_locked_out_while_a_suite_is_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    prompt, tests = "def f():\n", "def test_under_the_lock():\n    assert f()"
    real_parse, seen = ast.parse, set()

    def parse(*arguments: Any) -> Any:
        seen.add(other_thread.submit(is_locked).result())
        return real_parse(*arguments)

    with ThreadPoolExecutor(1) as other_thread, monkeypatch.context() as patch:
        patch.setattr(ast, "parse", parse)
        runs_in_process(Problem("p", prompt, Language.PYTHON, tests=tests, prompt_is_code=True))
        framework_of(tests, "f")
        compile_suite(tests, prompt, "f")
    assert seen == {True}
