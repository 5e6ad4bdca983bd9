"""Compiles and runs the Python tests of a problem (its suite): plain assertions, or a file for pytest or unittest.

The host compiles a suite ahead of time if it can, and `judging` or `in_process` runs it in the sandbox. Errors of the
suite itself are found, as far as possible, before the solution is loaded. From then on most failures count against the
solution, whose process may have caused them.
"""

from __future__ import annotations

import builtins
import functools
import json
import marshal
import sys
from collections.abc import Callable
from types import CodeType, ModuleType
from typing import TYPE_CHECKING, Any

from .lending import TESTS_MODULE
from .peer import OtherSideGone
from .record import FILE, Record, exception_text
from .source import ENDED, FAILED, PREAMBLE_FILE, SOLUTION_MODULE, prompt_prelude, referenced_names
from .tester import SolutionModule, SolutionProxies
from .tools import Names, Tools

if TYPE_CHECKING:
    import ast

_STDLIB_MODULES = getattr(sys, "stdlib_module_names", sys.builtin_module_names)  # 3.9 has only the built-in ones
FIXTURES = frozenset({"setUpModule", "tearDownModule"})  # unittest looks for them in the module of a test case


class Suite:
    """The tests of one problem, ready to be executed.

    Attributes:
        packages: the modules outside the standard library that the tests need.
        imports: the imports at the top level of the tests, to be tried before the solution can cause their failure.
        preamble: the problem's compiled set-up code, which runs before tests and solution; ``None`` if there is none.
        prelude: the compiled code of the prompt, without the function to be written.
        module: the module in which all of this is executed.
        prepared: the number of tests for an `AssertionSuite`; the names that the file binds for a `FrameworkSuite`.
    """

    extra_modules = frozenset({SOLUTION_MODULE})  # modules that a suite can import besides the standard ones
    directories: tuple[str, ...] | None = None  # where installed packages are; ``None`` for the import path

    def __init__(self, payload: dict[str, Any], module: str, compiled: bytes = b"") -> None:
        """Compile the tests and the problem's other code, or load `compiled`. Unusable tests raise any exception."""
        self.entry_point: str | None = payload["entry_point"]
        self.module = ModuleType(module)
        self.namespace = self.module.__dict__
        self._parts = _load_compiled(compiled) if compiled else self._compile(payload)
        self.code, self.imports, self.preamble, self.prelude, self.packages, name_sets, self.prepared = self._parts
        self.names = Names(*name_sets)

    @property
    def compiled(self) -> bytes:
        """The compiled suite as bytes."""
        return marshal.dumps(self._parts)

    def _compile(self, payload: dict[str, Any]) -> tuple[Any, ...]:
        import ast  # imported late, to keep this large module out of the zygote

        from .names import free_names, missing_imports, stubs, unfinished_statement
        from .syntax import bound_names, imported_modules, nodes_of, top_level_imports

        tree = ast.parse(payload["tests"], FILE)
        preamble = ast.parse(payload["preamble"] or "", PREAMBLE_FILE)
        prelude = prompt_prelude(payload["prompt"] or "", self.entry_point)
        nodes, other_nodes = nodes_of(tree), nodes_of(preamble) + nodes_of(prelude)
        free = free_names(nodes)
        # Add the imports that the tests forgot, after their docstring and their __future__ imports.
        added_imports = missing_imports(nodes, free - {self.entry_point} - bound_names(preamble.body + prelude.body))
        insert_at = sum(getattr(node, "module", None) == "__future__" for node in tree.body)
        insert_at += ast.get_docstring(tree) is not None
        tree.body[insert_at:insert_at] = added_imports
        free -= bound_names(added_imports)
        packages = tuple(sorted(set(imported_modules(tree)) - {*_STDLIB_MODULES, *self.extra_modules}))
        if missing := [name for name in packages if not self._is_available(name)]:
            advice = "--python ENV gives packages, and the answer is the module solution"
            raise ImportError(f"there is no {', '.join(missing)} here; {advice}")
        imports = _compile(top_level_imports(tree), FILE)
        # Collect the sets of names that `Names` describes.
        from_solution = (node for node in nodes if isinstance(node, ast.ImportFrom) and node.module == SOLUTION_MODULE)
        bare = free - {alias.name for node in from_solution for alias in node.names} - {SOLUTION_MODULE, "__file__"}
        assigned = bound_names(node for node in tree.body if isinstance(node, (ast.Assign, ast.For)))
        assigned.update(*(node.names for node in nodes + other_nodes if isinstance(node, ast.Global)))
        unfinished = {self.entry_point or "", *stubs(preamble), *stubs(prelude)}
        unfinished |= bound_names(unfinished_statement(prelude, self.entry_point))
        self.inspect_nodes([*nodes, *other_nodes, *added_imports])
        prepared = self.prepare(tree, nodes, payload["candidate"])
        code = _compile(tree, FILE)
        used = {name.partition(".")[0] for name in referenced_names(code)}
        return (
            code,
            imports,
            None if payload["preamble"] is None else _compile(preamble, PREAMBLE_FILE),
            [] if payload["prompt"] is None else [_compile(prelude, "prompt.py")],
            packages,
            (used, free, bare, assigned, unfinished),
            prepared,
        )

    def prepare(self, tree: ast.Module, nodes: list[ast.AST], candidate: str | None) -> Any:
        """Change the syntax tree of the tests before it is compiled. What it returns is kept as `prepared`.

        Args:
            nodes: the relevant nodes of the tree.
            candidate: the expression for the function under test, if the problem names one.
        """
        raise NotImplementedError

    def inspect_nodes(self, nodes: list[ast.AST]) -> None:
        """Inspect the relevant nodes of the tests and of the problem's other code before they are compiled."""

    def execute_given_code(self, record: Record, *, with_preamble: bool) -> bool:
        """Execute the preamble and the prompt's code. Returns whether that worked, and records the error if not."""
        preamble = [self.preamble] if with_preamble and self.preamble is not None else []
        for code in preamble + self.prelude:
            try:
                exec(code, self.namespace)
            except (Exception, SystemExit) as error:
                part = "preamble" if code is self.preamble else "code of the prompt"
                record.fail_problem(f"the {part} fails: {exception_text(error)}")
                return False
        return True

    def connect(self, proxies: SolutionProxies, tools: Tools) -> None:
        """Put proxies (stand-ins) for the solution's names into the tests' namespace, except for helpers (`tools`)."""
        for name in self.namespace.keys() - tools.values.keys():  # such as the prompt's unfinished functions
            if not name.startswith("__"):
                del self.namespace[name]
        # Names of the solution do not replace built-in ones, because the suite may rely on those.
        requested_names = {name for name in tools.needed if not hasattr(builtins, name) and name not in tools.values}
        new_stand_ins = self.stand_ins(proxies, requested_names)
        self.namespace |= new_stand_ins
        if SOLUTION_MODULE in self.names.used:
            sys.modules[SOLUTION_MODULE] = SolutionModule(proxies, tools.own | new_stand_ins)

    def stand_ins(self, proxies: SolutionProxies, requested_names: set[str]) -> dict[str, Any]:
        """Stand-ins for the entry point, and for the `requested_names` that the solution defines."""
        return proxies.create(requested_names, self.entry_point)

    def test(self, record: Record) -> None:
        """Test the solution, whose names are in the namespace. Any exception means that the suite can't continue."""
        raise NotImplementedError

    def _execute(self, record: Record) -> None:
        try:
            exec(self.code, self.namespace)
        except SystemExit as error:
            if not record.is_end_of_tests(error):
                raise

    def _is_available(self, module: str) -> bool:
        from importlib.machinery import PathFinder  # not at the top, or forks would expose it to solutions

        return PathFinder.find_spec(module, self.directories) is not None


def _compile(tree: ast.Module, file: str) -> CodeType:
    return compile(tree, file, "exec", dont_inherit=True, optimize=0)  # with assertions, regardless of -O


_load_compiled = functools.lru_cache(1)(marshal.loads)  # one entry suffices: samples often come problem by problem


class AssertionSuite(Suite):
    """A suite of plain assertions. Each is wrapped so that it can fail on its own (see `syntax`)."""

    def prepare(self, tree: ast.Module, nodes: list[ast.AST], candidate: str | None) -> int:
        """Rewrite the syntax tree so that each test can fail without ending the suite. Returns the number of tests."""
        from .syntax import add_missing_calls, wrap_tests

        return wrap_tests(tree, nodes + add_missing_calls(tree, nodes, candidate))

    def test(self, record: Record) -> None:
        counter = _TestCounter(record, total=self.prepared)
        self.namespace |= {ENDED: counter.ended, FAILED: counter.failed}
        self._execute(record)
        counter.close()


class _TestCounter:
    """Counts tests by their numbers. A test that runs several times has passed if it never failed."""

    def __init__(self, record: Record, total: int) -> None:
        self._record = record
        self._total, self._reported_total = total, max(total, 1)  # a suite without tests counts as one
        self._passed: set[int] = set()
        self._failed: set[int] = set()
        self._report_count()

    def failed(self, test: int) -> None:
        """Record that a test raised the exception that is being handled."""
        error = sys.exc_info()[1]
        assert error is not None
        if self._record.is_end_of_tests(error):
            raise error

        self._failed.add(test)
        if test in self._passed:
            self._passed.discard(test)
            self._report_count()
        self._record.fail(error)

    def ended(self, test: int) -> None:
        """Record that a test has ended. It has passed unless it failed before."""
        if test not in self._passed and test not in self._failed:
            self._passed.add(test)
            self._report_count()

    def close(self) -> None:
        """Finish the count. Tests that the suite chose not to reach count as passed, but at least one must have run."""
        if self._total > 0 and not self._passed and not self._failed:
            self._record.fail_suite("the suite ended before the first of its tests")
        elif not self._failed and len(self._passed) != self._reported_total:
            self._record.count(self._reported_total, self._reported_total)

    def _report_count(self) -> None:
        self._record.count(len(self._passed), self._reported_total)


class FrameworkSuite(Suite):
    """A test file for pytest or unittest, which imports the solution. It is executed before any test is run."""

    def __init__(self, payload: dict[str, Any], module: str, run_tests: Callable[[ModuleType, Record], None]) -> None:
        """Compile the test file; `run_tests` has the framework run the tests of a module."""
        self.extra_modules = self.extra_modules | {payload["framework"]}
        super().__init__(payload, module)
        self._run_tests = run_tests

    def prepare(self, tree: ast.Module, nodes: list[ast.AST], candidate: str | None) -> set[str]:
        """Remove statements that would start the framework, and collect the names that the file binds."""
        from .syntax import bound_names, starts_framework

        tree.body = [node for node in tree.body if not starts_framework(node)]
        return bound_names(tree.body)

    def stand_ins(self, proxies: SolutionProxies, requested_names: set[str]) -> dict[str, Any]:
        bound_by_tests = self.prepared
        entry_point = {}
        if self.entry_point and self.entry_point in self.names.used - bound_by_tests:  # even if the name is built in
            entry_point[self.entry_point] = proxies.get(self.entry_point)
        return proxies.create(requested_names - bound_by_tests - FIXTURES) | entry_point

    def test(self, record: Record) -> None:
        self.namespace.setdefault("__file__", FILE)
        sys.modules[self.module.__name__] = self.module
        try:
            self._execute(record)
        except OtherSideGone:
            raise
        except BaseException as error:
            record.fail_loading(error)
            return
        test_module = ModuleType(self.module.__name__)  # only the file's own names, not the solution's tests and hooks
        vars(test_module).update(
            {name: self.namespace[name] for name in self.namespace if name in self.prepared}, __file__=FILE
        )
        self._run_tests(test_module, record)


def main(argv: list[str]) -> None:
    """Compile a suite of assertions for later runs, in the sandbox, because the bytecode must fit that Python."""
    with open(int(argv[1]), "rb") as payload, open(int(argv[2]), "wb") as result:
        result.write(AssertionSuite(json.loads(payload.read()), TESTS_MODULE).compiled)
