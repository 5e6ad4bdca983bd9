"""Runs ``data from-repo``. It makes problems from Python functions here, or delegates to the package `commits`."""

from __future__ import annotations

import os
import threading
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import date
from pathlib import Path

from halo_forge.advice import from_stored, say
from halo_forge.data.from_repo.commits.build import make_from_commits
from halo_forge.data.from_repo.commits.runners.known import RUNNERS
from halo_forge.data.from_repo.files import import_roots, read_repository
from halo_forge.data.from_repo.folder import TREE, Manifest, SetFolder
from halo_forge.data.from_repo.imports import documented_base
from halo_forge.data.from_repo.modules import Function, Module, functions_of, read_modules
from halo_forge.data.from_repo.prompt import function_prompt
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.data.from_repo.screening import LeftOut, Reason, Screening
from halo_forge.data.from_repo.spec import FromRepoSpec, RepositorySet
from halo_forge.data.from_repo.survey import Survey, survey
from halo_forge.errors import HOW_TO_RESUME, Cancelled, StoreError, UserError
from halo_forge.judge.opening import open_judge
from halo_forge.problems.projects.masked_functions import MaskedFunctionRecord, with_masked_function
from halo_forge.tasks.function.jobs import Checkout, is_test
from halo_forge.tasks.function.origins import remember, restorer
from halo_forge.tasks.function.verifier import project_and_function
from halo_forge.types import JSONObject, Language, Problem
from halo_forge.types.events import Counted, Done, Listener, Note
from halo_forge.verifiers.tools.interpreter import find_interpreter


def make_set(spec: FromRepoSpec, listener: Listener, cancel: threading.Event) -> RepositorySet:
    """Make the set, or resume making it.

    Raises `UserError` for an invalid spec or tests that do not run, and `Cancelled`, with progress saved, on `cancel`.
    """
    if spec.unsafe:
        listener(
            Note("no sandbox: the tests will run with your own rights, and nothing hides the originals ([[--unsafe]])")
        )
    try:
        request = SetRequest.of(spec)
        wants_commits = _wants_commits(request)
        if (refusal := request.history.refusal) is not None and not wants_commits:
            listener(Note(f"note: all files are used as they are, because {refusal}"))
        function_set = None if wants_commits else _make_from_functions(request, listener, cancel)
        folder, untried = function_set or make_from_commits(request, listener, cancel)
    except Cancelled:
        listener(Note(say("stopped; ", HOW_TO_RESUME)))
        raise
    finally:
        listener(Done())
    if function_set and folder.problems and folder.path.resolve().is_relative_to(Path(spec.repository).resolve()):
        advice = "move it out of the repository"
        listener(Note(f"note: {folder.path} has a copy of the tests, which pytest may collect; {advice}"))
    left_out = {}
    for reason in Reason:
        if ids := tuple(item.id for item in folder.left_out.values() if item.reason == reason):
            left_out[reason.value] = ids
    in_process = tuple(name for name, is_in_process in folder.problems.items() if is_in_process)
    from_commits = function_set is None
    return RepositorySet(folder.path, tuple(folder.problems), in_process, left_out, untried, from_commits)


def _wants_commits(request: SetRequest) -> bool:
    """Whether to make tasks from commits: the user asked for it, or the file names show no usable Python functions."""
    spec = request.spec
    if spec.asks_for_commits or spec.fill_in is not None:  # --fill-in asks for functions
        return spec.asks_for_commits
    if not request.history.tracked:  # no commits to use; but without Python files, let them report git's refusal
        return request.history.refusal is not None and not any(request.root.rglob("*.py"))
    paths = request.history.tracked | request.history.untracked
    if not any(path.endswith(".py") and not is_test(path) for path in paths):
        return True
    has_python_tests = any(path.endswith(".py") and is_test(path) for path in paths)
    # A project in another language (one with go.mod, for example) may have some scripts in Python.
    if request.python is None and any(runner.manifest in paths for runner in RUNNERS.values()):
        return not has_python_tests or paths.isdisjoint({"pyproject.toml", "setup.py"})
    return spec.python is None and not has_python_tests


def _make_from_functions(
    request: SetRequest, listener: Listener, cancel: threading.Event
) -> tuple[SetFolder, int] | None:
    """Make the set. Returns its folder, and the number of functions that were not tried because of the limit.

    Returns ``None`` if no function has a docstring, and commits can be used instead.
    """

    def note(text: str) -> None:
        listener(Note(say("note: ", text)))

    spec, root, output, history = request.spec, request.root, request.output, request.history
    since, repo_name = spec.selection().since, request.typed
    folder = SetFolder(Path(spec.output))
    if since is not None and history.why_no_dates is not None:
        raise UserError(f"[[--since]] needs the history of {repo_name}, but ", history.why_no_dates)
    environment = request.required_python()
    if request.other_python is not None:
        note(str(request.python_note()))
    python = find_interpreter(environment)
    tree, file_notes = read_repository(root, history)
    options = {"--since": since and str(since), "--tests": request.tests, "--fill-in": spec.fill_in}
    inputs = {"files": tree.digest, "packages": python.packages, **options}
    with open_judge(replace(spec.judge_config(), python=environment), cancel) as judge:
        checkout = Checkout(judge.context, python, tree, import_roots(root, tree, python), (root, output))
        modules = read_modules(checkout)
        functions = functions_of(modules)
        documented = _documented_ids(functions, modules)
        if not documented and history.tracked and spec.fill_in is None:
            note("no Python function has a docstring, so the tasks are made from commits")
            return None
        if not documented:
            raise UserError(f"{repo_name} has no Python function with a docstring and a body, outside of its tests")
        # A set of commits has stored "--commits": True, so it is not resumed here.
        manifest = None if spec.fresh else folder.stored_manifest({"--commits": None, **inputs})
        stored_survey = None if manifest is None else manifest.survey
        for line in (*filter(None, [judge.sandbox.notice]), *file_notes):
            note(line)
        test_survey = stored_survey or survey(checkout, functions, request.tests, listener)
        for line in map(from_stored, test_survey.notes):
            note(line)
        with (
            folder.opened(Manifest(inputs=inputs, survey=test_survey), tree, is_new=stored_survey is None),
            folder.undoing_on_failure(restorer(tree.digest)),
        ):
            if stored_survey is not None:
                note(say(f"resuming the set in {spec.output}; [[--fresh]] makes it again"))
            try:
                remember(tree, Path(os.path.abspath(environment)), (root, output))
            except (OSError, StoreError):
                note(say("the cache can't be written, so runs of this set need [[--python]] again"))
            source_modules = {module.name: module for module in modules if module.path not in test_survey.of_tests}
            maker = _ProblemMaker(request, checkout, source_modules, documented, test_survey, since)
            decided_ids = folder.problems.keys() | folder.left_out.keys()
            undecided = (item for item in functions if item.id not in decided_ids)
            pending = [item for item in undecided if item.module.path not in test_survey.of_tests]
            return folder, _add_problems(folder, maker, pending, listener)


def _documented_ids(functions: Sequence[Function], modules: Iterable[Module]) -> frozenset[str]:
    """The ids of the functions that have a docstring, or that inherit one."""
    by_name = {module.name: module for module in modules}
    documented = (item for item in functions if item.definition.summary or documented_base(item, by_name))
    return frozenset(function.id for function in documented)


@dataclass(frozen=True, slots=True)
class _ProblemMaker:
    """Turns a function of the repository into a problem in which the model has to write the function's body."""

    request: SetRequest
    checkout: Checkout
    modules: Mapping[str, Module]
    documented: frozenset[str]
    survey: Survey
    since: date | None

    def why_unusable(self, function: Function) -> LeftOut | None:
        """Why a function cannot become a problem, if that is clear without running it; otherwise ``None``."""
        if function.id not in self.documented:
            return LeftOut(id=function.id, reason=Reason.UNDOCUMENTED)
        if not function.body:
            return LeftOut(id=function.id, reason=Reason.ONE_LINE)
        if function.id not in self.survey.tests:
            return LeftOut(id=function.id, reason=Reason.UNTESTED)
        if self.since is not None and ((day := self._date_written(function)) is None or day < self.since):
            return LeftOut(id=function.id, reason=Reason.OLDER, detail=str(day or "git does not know its date"))
        return None

    def make(self, function: Function, screening: Screening) -> JSONObject | LeftOut:
        """The problem's JSON record, or a `LeftOut` with the reason why the function is rejected."""
        path, definition = function.module.path, function.definition
        record = MaskedFunctionRecord(
            tree=TREE,
            path=path,
            name=definition.name,
            line=definition.line,
            body=[definition.docstring_end + 1, definition.last],
            roots=list(self.checkout.roots),
            tests=self.survey.tests[function.id],
        )
        problem = with_masked_function(Problem(function.id, "", Language.PYTHON), record, self.checkout.tree)
        screened = screening.screen(problem, "\n".join(function.body))
        if isinstance(screened, LeftOut):
            return screened
        day = self._date_written(function)
        function_fields = record.model_copy(update={"fill_in": self.request.spec.fill_in}).model_dump(exclude_none=True)
        python = ".".join(self.checkout.python.version.split(".")[:2])  # such as 3.12
        return {
            "id": function.id,
            "category": function.module.name,
            "concept": path,  # a prompt shows the other functions of its file, so a split must not separate them
            **({} if day is None else {"date": str(day)}),
            "in_process": screened.in_process,
            "time_limit": screened.limits.cpu_s,
            "prompt": function_prompt(function, self.modules, python, self.survey.exceptions.get(function.id, ())),
            "repo_function": {**function_fields, "tests": project_and_function(screened)[0].expected_tests},
        }

    def _date_written(self, function: Function) -> date | None:
        first_line = function.definition.docstring_end + 1
        return self.request.history.date_written(function.module.path, first_line, function.body)


def _add_problems(folder: SetFolder, maker: _ProblemMaker, functions: Sequence[Function], listener: Listener) -> int:
    """Keep or reject each function in order, until the limit is reached. Returns how many were not tried."""
    spec = maker.request.spec
    waiting = deque[Function]()
    for function in functions:
        if (left_out := maker.why_unusable(function)) is None:
            waiting.append(function)
        else:
            folder.add(left_out)
    limit = len(folder.problems) + len(waiting) if spec.limit is None else spec.limit
    screening, workers = Screening(maker.checkout), spec.worker_count
    running = deque[Future[JSONObject | LeftOut]]()
    pool = ThreadPoolExecutor(workers, "screening")
    try:
        while True:  # results are stored in order, so that the set does not depend on the number of workers
            while waiting and len(running) < min(4 * workers, limit - len(folder.problems)):  # keep the workers busy
                running.append(pool.submit(maker.make, waiting.popleft(), screening))
            if not running:
                return len(waiting)
            kept_count = len(folder.problems)
            listener(Counted("problems", kept_count, min(limit, kept_count + len(running) + len(waiting))))
            folder.add(running.popleft().result())
    finally:
        pool.shutdown(cancel_futures=True)
