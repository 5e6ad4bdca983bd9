"""Decides for a problem, before any answer is seen, whether its Python tests run in the answer's process.

*Plain* tests only pass data to the solution's functions and compare the results. They run in a process of their own,
where a pass cannot be forged. Copies of data lose identity, aliasing and classes, and two processes share no state. So
this module lists what is known to be safe, and tests that do anything else run in the answer's process.
"""

from __future__ import annotations

import ast
import builtins
import re
from importlib import import_module

from halo_forge._util import python_syntax
from halo_forge._util.caching.facts import remembered
from halo_forge._util.caching.lru import LruCache
from halo_forge.types import Language, Problem, SampleForm
from halo_forge.types.calls import OWN_SUITE_START
from halo_forge.verifiers.inside.names import free_names, stubs
from halo_forge.verifiers.inside.source import SOLUTION_MODULE, UNPARSABLE, prompt_prelude
from halo_forge.verifiers.inside.syntax import bound_names, is_test_case, nodes_of
from halo_forge.verifiers.python.suites import PURE_MODULES, UNSAFE_NAMES, suite_fields

_LIBRARIES = PURE_MODULES | {"cmath", "datetime", "decimal", "json", "operator", "pytest", "unittest"}
_STATEFUL = re.compile(r"seed|mock|MonkeyPatch|warns|deprecated_call|\w*context|assert(Logs|NoLogs|Warns\w*)|_\w*")
_UNSAFE_NAMES = (UNSAFE_NAMES - {"exit", "quit"}) | {"callable", "dir", "hasattr", "id", "issubclass", "type"}
_READING = {*dir(str), *dir(frozenset), "get", "items", "keys", "values", "args", "exception", "value", "randint"}
_TESTING = re.compile(r"assert[A-Z]\w*|fail|subTest|skip\w*|parametrize|xfail|exit|maxsize|platform")
# A class with bases or with its own operators. Its objects may not compare or print as their copies do.
_SPECIAL_CLASS = re.compile(
    r"^class \w+(\[[^\n]*\])?\((?!(object|\w*Error|\w*Exception|)\))|\bdef __(eq|[lg][te]|r?sub)__\b", re.MULTILINE
)
# "Write a function max(values)", "implement `max`"
_ASKED_NAME = re.compile(r"(?i)\b(?:def|functions?|called|named|write|implement|own|and) `?(\w+)[(`]")
_CONTAINERS = (ast.List, ast.Dict, ast.Set, ast.ListComp, ast.DictComp, ast.SetComp)
_CONTAINER_CLASSES = {"list", "dict", "set", "bytearray", "deque", "defaultdict", "Counter", "OrderedDict"}
# The tools of the standard library and of pytest that capture a process's output, logs or warnings, or that patch it.
_PROCESS_TOOLS = re.compile(
    r"redirect_std(out|err)|cap(sys|fd)(binary)?|caplog|monkeypatch|MonkeyPatch"
    r"|assert(Logs|Warns\w*)|warns|recwarn|deprecated_call"
)
_ORDERINGS = (ast.Lt, ast.LtE, ast.Gt, ast.GtE)


@remembered(bool)
def runs_in_process(problem: Problem) -> bool:
    """Whether the problem has Python tests that run in the answer's process, by its own choice or by ours."""
    if problem.in_process is not None or problem.language is not Language.PYTHON:
        return bool(problem.in_process)
    tests = problem.tests
    if tests is None or problem.calls is not None or tests.startswith(OWN_SUITE_START):  # ours are made for two
        return False
    try:
        is_plain = _are_plain(tests, problem.preamble, problem.given_code(SampleForm.SOLUTION), problem.entry_point)
    except UNPARSABLE:  # the tester reports it
        return False
    return not is_plain or _SPECIAL_CLASS.search(problem.solution or "") is not None or _replaces_a_builtin(problem)


def acts_on_process(problem: Problem) -> bool:
    """Whether the tests capture output or patch a module, which does not reach an answer in another process."""
    return runs_in_process(problem) and _acts_on_process(problem.tests or "")


@LruCache
def _acts_on_process(tests: str) -> bool:
    try:
        nodes = nodes_of(python_syntax.parse(tests, "/tests.py"))
    except UNPARSABLE:
        return False

    imports = [node for node in nodes if isinstance(node, ast.Import | ast.ImportFrom)]
    modules = {SOLUTION_MODULE, "sys", *bound_names(node for node in imports if isinstance(node, ast.Import))}
    has_mock = any("mock" in ast.unparse(node) for node in imports)
    for node in nodes:
        match node:
            case ast.Attribute(value=owner, ctx=ast.Store()) | ast.Subscript(value=owner, ctx=ast.Store()):
                if _name(owner).partition(".")[0] in modules:  # sys.stdout = …, os.environ["HOME"] = …
                    return True
            case ast.Name(id=name) | ast.Attribute(attr=name):
                if _PROCESS_TOOLS.fullmatch(name) or (has_mock and name == "patch"):
                    return True
    return False


def _replaces_a_builtin(problem: Problem) -> bool:
    """Whether the answer is to define a name such as ``max``, for which tests in their own process take the builtin."""
    if problem.entry_point is not None:  # that always comes from the solution
        return False
    asked = {*_ASKED_NAME.findall(problem.prompt), *re.findall(r"(?m)^def (\w+)", problem.solution or "")}
    return any(re.search(rf"(?<![\w.]){name}\(", str(problem.tests)) for name in asked & vars(builtins).keys())


@LruCache
def _are_plain(tests: str, preamble: str | None, prompt: str | None, candidate: str | None) -> bool:
    entry_point = suite_fields(tests, prompt, candidate, preamble)["entry_point"] or ""
    tree, given = python_syntax.parse(tests, "/tests.py"), python_syntax.parse(preamble or "", "preamble.py")
    with python_syntax.PARSER_LOCK:
        given.body += prompt_prelude(prompt or "", entry_point or None).body
    if given.body and _has_state(given, tree):
        return False

    nodes = nodes_of(tree)
    reader = _Reader(nodes, given, entry_point)
    # By their ends, and inner nodes first, the nodes are in the order in which Python evaluates them.
    steps = [node for node in reversed(nodes) if isinstance(node, ast.stmt | ast.expr)]
    return all(map(reader.accepts, sorted(steps, key=lambda node: (node.end_lineno, node.end_col_offset))))


def _has_state(given: ast.Module, tests: ast.Module) -> bool:
    """Whether the preamble or the prompt has variables that the tests and the solution may share."""
    nodes = nodes_of(given)
    has_containers = any(isinstance(getattr(node, "value", None), _CONTAINERS) for node in given.body)
    has_globals = any(isinstance(node, ast.Global) for node in nodes)
    return has_containers or has_globals or not free_names(nodes).isdisjoint(bound_names(tests.body))


class _Reader:
    """Reads the tests once from top to bottom, with one scope for all names."""

    def __init__(self, nodes: list[ast.AST], given: ast.Module, entry_point: str) -> None:
        self._entry_point = entry_point
        self._helpers = {node.name for node in nodes if isinstance(node, ast.FunctionDef)}
        self._own = {*vars(builtins), *_LIBRARIES, *bound_names(given.body), *self._helpers}  # not the solution's
        for node in (*given.body, *nodes):
            if isinstance(node, ast.ImportFrom) and node.module in PURE_MODULES and node.names[0].name == "*":
                self._own.update(dir(import_module(node.module)))
            elif isinstance(node, ast.Import | ast.ImportFrom):
                self._own |= bound_names([node])
        self._own -= {*stubs(given), entry_point}

        self._called = {entry_point, *(_name(node.func) for node in nodes if isinstance(node, ast.Call))}
        # ``abs(f(1) - 0.5) < 1e-6`` compares numbers, and an object with its own operators could only cheat it.
        calls = (node for node in nodes if isinstance(node, ast.Call) and _name(node.func).endswith("abs"))
        self._distances = {part for call in calls for part in nodes_of(call)}
        self._free = free_names(nodes) - self._own - {SOLUTION_MODULE}
        self._wrappers = {SOLUTION_MODULE, "Solution()"}  # they only hold the solution's functions
        self._calls: set[ast.AST] = set()  # of the solution
        self._containers: set[str] = set()  # variables with the tests' own lists, dicts and sets
        self._nested: set[str] = set()  # those of them that have further containers in them
        self._inner: set[str] = set()  # variables for parts of other containers; a call's changes do not reach them
        self._results: set[str] = set()  # variables with something that the solution has returned
        self._stale: set[str] = set()  # results whose originals a later call may have changed

    def accepts(self, node: ast.AST) -> bool:
        """Whether the next node is known to work in two processes."""
        match node:
            case ast.Name(id=name, ctx=ast.Load()):
                is_safe = name not in _UNSAFE_NAMES and name not in self._stale
                return is_safe and (name not in self._free or self._is_constant(name))
            case ast.Call():
                return self._accepts_call(node)
            case ast.Attribute():
                return self._accepts_attribute(node)
            case ast.Assign(targets=targets, value=value):
                names = {_name(part) for target in targets for part in getattr(target, "elts", [target])}
                self._assign(names - {"?"}, value)
            case ast.Compare(ops=[ast.Is() | ast.IsNot(), *_], comparators=[other, *_]):
                return isinstance(other, ast.Constant)
            case ast.Compare(left=left, ops=[first, *_], comparators=others) if isinstance(first, _ORDERINGS):
                return not self._mixes_operands([left, *others])
            case ast.BinOp(left=left, right=right) if node not in self._distances:
                return not self._mixes_operands([left, right])
            case ast.Subscript(value=value, ctx=ast.Store() | ast.Del()):
                return self._is_being_built(value)
            case ast.AugAssign(target=value) | ast.With(items=[*_, ast.withitem(context_expr=value)]):
                return not self._holds_result(value)
            case ast.ImportFrom(module=module, names=names) if module != SOLUTION_MODULE:
                return module in _LIBRARIES and not any(_STATEFUL.fullmatch(alias.name) for alias in names)
            case ast.ClassDef(name=name):
                return is_test_case(node) or name.startswith("Test")
        return not isinstance(node, ast.AsyncFunctionDef | ast.Global)

    def _accepts_call(self, call: ast.Call) -> bool:
        owner, _, name = _name(call.func).rpartition(".")
        if name in ("assertIs", "assertIsNot"):
            return any(isinstance(argument, ast.Constant) for argument in call.args[:2])
        if owner in self._containers:  # rows.append(row)
            self._inner |= self._variables_in(ast.Tuple(call.args, ast.Load())) & self._containers
        if owner not in self._wrappers and (owner or name in self._own or name == "Solution"):
            return True

        # A class has objects with state. A result that goes back is a copy, and a function stays in this process.
        arguments = ast.Tuple([*call.args, *(keyword.value for keyword in call.keywords)], ast.Load())
        is_class = name[:1].isupper() and name != self._entry_point
        passes_code = any(isinstance(part, ast.Lambda) or _name(part) in self._helpers for part in nodes_of(arguments))
        passes_result = self._holds_result(arguments)
        self._calls.add(call)
        for argument in arguments.elts:
            self._inner |= self._wrapped_by(argument)
        self._stale |= self._results | self._inner
        return not (is_class or passes_code or passes_result)

    def _accepts_attribute(self, node: ast.Attribute) -> bool:
        owner = _name(node.value)
        if _STATEFUL.fullmatch(node.attr) or (owner != "self" and not isinstance(node.ctx, ast.Load)):
            return False
        if owner in self._wrappers:
            return owner != SOLUTION_MODULE or self._is_constant(_name(node))
        if owner == "self" or owner.partition(".")[0] in _LIBRARIES:
            return _name(node) not in self._stale
        return node.attr in _READING or bool(_TESTING.fullmatch(node.attr)) or self._is_being_built(node.value)

    def _assign(self, names: set[str], value: ast.expr) -> None:
        self._stale -= names
        self._results -= names
        self._inner -= names
        if _name(value) in self._wrappers:
            self._wrappers |= names
        elif self._holds_result(value):
            self._results |= names
        elif shared := self._containers & {_name(part) for part in getattr(value, "elts", [value])}:
            self._results |= shared  # they now have a second name, whose changes a copy would hide
        else:
            self._assign_data(names, value)

    def _assign_data(self, names: set[str], value: ast.expr) -> None:
        if _is_container(value):
            self._inner |= self._wrapped_by(value)
            self._containers |= names
            if any(map(_is_container, nodes_of(value)[1:])):
                self._nested |= names
        elif isinstance(value, ast.Subscript) and self._variables_in(value) & self._nested:
            self._inner |= names  # first = rows[0]

    def _wrapped_by(self, value: ast.expr) -> set[str]:
        """The variables whose data an expression puts into a new container, as ``[row]`` and ``rows[1:]`` do."""
        if isinstance(value, ast.List | ast.Tuple | ast.Dict):
            return self._variables_in(value) & self._containers
        is_slice = isinstance(value, ast.Subscript) and isinstance(value.slice, ast.Slice)
        return self._variables_in(value) & self._nested if is_slice or _is_container(value) else set()

    def _variables_in(self, value: ast.expr) -> set[str]:
        return set(map(_name, nodes_of(value))) if self._containers else set()  # most suites have none

    def _mixes_operands(self, operands: list[ast.expr]) -> bool:
        """Whether an operator gets a result and a value of the tests, which a proxy refuses."""
        are_results = [operand in self._calls or _name(operand) in self._results for operand in operands]
        return any(are_results) and not all(are_results)

    def _holds_result(self, node: ast.AST) -> bool:
        return any(part in self._calls or _name(part) in self._results for part in nodes_of(node))

    def _is_being_built(self, node: ast.expr) -> bool:
        return not self._calls and _name(node) in self._containers

    def _is_constant(self, name: str) -> bool:
        """Whether a name of the solution is a function or an exception, or a variable that no call has changed."""
        return name in self._called or name.endswith(("Error", "Exception")) or not self._calls


def _is_container(node: ast.AST) -> bool:
    if isinstance(node, ast.Call):
        return _name(node.func).rpartition(".")[2] in _CONTAINER_CLASSES
    if isinstance(node, ast.BinOp):  # [0] * 3
        return _is_container(node.left)
    return isinstance(node, _CONTAINERS)


def _name(node: ast.AST) -> str:
    """The text of ``x``, ``self.x`` or ``Solution().f``. Any other expression within it is ``?``."""
    match node:
        case ast.Name(id=name):
            return name
        case ast.Attribute(value=value, attr=name):
            return f"{_name(value)}.{name}"
        case ast.Call(func=function, args=[]):
            return f"{_name(function)}()"
    return "?"
