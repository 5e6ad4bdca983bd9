"""Runs all steps that make tasks from a repository's commits. The steps themselves are in the other modules."""

from __future__ import annotations

import os
import threading
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from halo_forge.dependencies.installed import ECOSYSTEMS, installed_packages, linking_script
from halo_forge.errors import Cancelled, UserError, pluralise, quote_path
from halo_forge.events import Counted, Listener, Note
from halo_forge.from_repo.commits.describing import Describer, destination
from halo_forge.from_repo.commits.growing import check_again, installed_versions
from halo_forge.from_repo.commits.log import Entry, Log
from halo_forge.from_repo.commits.maker import Draft, Screened, TaskMaker, id_of
from halo_forge.from_repo.commits.newest import REPEATS, try_newest
from halo_forge.from_repo.commits.projects import Projects
from halo_forge.from_repo.commits.runners import NODE_TEST, PYTEST, Runner
from halo_forge.from_repo.commits.suites import Suites, count_test_files
from halo_forge.from_repo.commits.trees import Trees
from halo_forge.from_repo.folder import Checked, Manifest, SetFolder
from halo_forge.from_repo.request import SetRequest
from halo_forge.from_repo.screening import LeftOut, Reason
from halo_forge.models.registry import find_model
from halo_forge.problems.projects.objects import OBJECTS, Objects
from halo_forge.project import Tree
from halo_forge.store.files import store_errors
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.opening import open_judge
from halo_forge.tasks.repository.jobs import require_pytest
from halo_forge.tasks.repository.origins import CommitOrigin, remember_commits

_NOT_AS_A_WHOLE = (Reason.TOO_LARGE, Reason.MERGE, Reason.ROOT)  # the commits of such a branch are tried one by one


def make_from_commits(request: SetRequest, listener: Listener, cancel: threading.Event) -> tuple[SetFolder, int]:
    """Make the set. Returns its folder, and the number of commits that were not tried because of the limit."""

    def note(text: str) -> None:
        listener(Note(f"note: {text}"))

    spec = request.spec
    model = None if spec.describe is None else find_model(str(spec.describe))
    log, entries = _history(request, listener)
    folder, trees = SetFolder(Path(spec.output)), Trees(request.root)
    files = trees.of("HEAD")
    suites = _suites(request, files.own)
    python = _environment(request, suites.runner, files.own)
    inputs = {"--commits": True, "history": log.key, "--test": spec.test, "--tests": request.tests}
    inputs |= {"--show-tests": spec.show_tests or None, "--describe": model and True}
    earlier = None if spec.fresh else folder.earlier(inputs)
    with ExitStack() as stack:
        opened = stack.enter_context(open_judge(replace(spec.judge_config(), python=python), cancel))
        if suites.runner is PYTEST:
            require_pytest(opened.context.interpreter)
        if opened.sandbox.notice is not None:
            note(opened.sandbox.notice)
        describer = None
        if model is not None:
            note(destination(model))
            describer = stack.enter_context(closing(Describer(model, listener, cancel)))

        remember_commits(log.key, _origin(request, suites.runner, files.own, python))
        verifier = CommitVerifier(opened.context, opened.tasks.context.versions)
        projects = Projects(request, log.key, suites, opened, verifier, cancel)
        checked = None if earlier is None else folder.checked()
        newest = try_newest(projects, files, listener, repeats=REPEATS if checked is None else 0)

        stack.enter_context(folder.opened(Manifest(inputs=inputs), None, is_new=earlier is None))
        versions = installed_versions(projects, files.own)
        if earlier is not None:
            note(f"resuming the set in {spec.output}; --fresh makes it again")
            stored = earlier.inputs.get("packages", versions) if checked is None else checked.packages
            check_again(folder, projects, stored, versions, listener)
        folder.flaky_tests |= {*newest.flaky, *(checked.flaky_tests if checked else ())}
        folder.note_checked(Checked(packages=versions, flaky_tests=sorted(folder.flaky_tests)))
        with store_errors(folder.path):
            (folder.path / OBJECTS).mkdir(exist_ok=True)
        maker = TaskMaker(log, trees, projects, newest, Objects(folder.path / OBJECTS), describer)
        filling = _Filling(folder, maker, entries)
        filling.fill(listener)
        return folder, len(filling.waiting)


def _history(request: SetRequest, listener: Listener) -> tuple[Log, list[Entry]]:
    """The history, and its commits from ``--since`` on."""
    if not request.history.tracked:
        why = request.history.refusal or f"git tracks no file in {request.typed}; name a clone"
        raise UserError(f"tasks are made from commits, but {why}")
    log, since = Log(request.root), request.spec.selection().since
    if request.history.is_shallow:
        shallow = f"{request.typed} is a shallow clone with {pluralise(len(log.entries), 'commit')}"
        if len(log.entries) == 1:
            raise UserError(f"{shallow}; run git fetch --unshallow there")
        listener(Note(f"note: {shallow}; for older ones, run git fetch --unshallow there, and add --fresh"))
    entries = [entry for entry in log.entries if since is None or entry.day >= since]
    if not entries:
        raise UserError(f"--since {since} is after the newest commit, which is of {log.entries[0].day}")
    return log, entries


def _suites(request: SetRequest, newest: Tree) -> Suites:
    if request.spec.test is None and "package.json" in newest.files:
        _refuse_runner_above(request)
    suites = Suites(request, newest)
    needs_packages = suites.runner.manifest == "package.json" and suites.runner.name != NODE_TEST
    if needs_packages and not any(ECOSYSTEMS["node"].locate(request.root, newest)):
        raise UserError(f"{request.typed} has no node_modules; install its packages, for example with npm ci")
    return suites


def _refuse_runner_above(request: SetRequest) -> None:
    """Refuse a package of a workspace whose test runner is installed further up, where a task's tree does not reach."""
    programs = [f"node_modules/.bin/{name}" for name in ("vitest", "jest", "mocha")]
    directories = (request.root, *request.history.directories_above())
    top = next((one for one in directories if any((one / program).exists() for program in programs)), request.root)
    if top != request.root and request.python is None:
        advice = f"name that directory, and add --tests {quote_path(str(request.root.relative_to(top)))}"
        raise UserError(f"the test runner of {request.typed} is installed in {quote_path(str(top))}; {advice}")


def _environment(request: SetRequest, runner: Runner, newest: Tree) -> str | None:
    """The path of the Python environment in which the tests run; ``None`` if they need none."""
    if runner is PYTEST:
        return os.path.abspath(request.required_python())
    may_need_one = request.spec.python is not None or (request.spec.test and count_test_files(PYTEST, newest))
    return os.path.abspath(request.python) if may_need_one and request.python is not None else None


def _origin(request: SetRequest, runner: Runner, newest: Tree, python: str | None) -> CommitOrigin:
    """Where the dependencies are installed, and how those of the newest commit are compiled once for all tasks."""
    installed, own_names = {}, {}
    setup: list[str] = []
    setup_files: dict[str, str] = {}
    for name in runner.ecosystems:
        ecosystem = ECOSYSTEMS[name]
        installed[name] = list(map(str, ecosystem.locate(request.root, newest)))
        own_names[name] = ecosystem.own_names(newest)
        if (prebuild := ecosystem.prebuild(newest)).line:
            packages = installed_packages(name, str(request.root), installed[name], frozenset())
            setup += [*packages.linking, prebuild.line]
            setup_files |= prebuild.files
    folders = [str(request.root), str(request.output)]
    return CommitOrigin(python, folders, installed, own_names, linking_script(setup), setup_files)


class _Filling:
    """Keeps or rejects each commit in order, so that the tasks do not depend on the number of workers.

    Attributes:
        waiting: the commits that have not been tried.
    """

    def __init__(self, folder: SetFolder, maker: TaskMaker, entries: list[Entry]) -> None:
        self._folder, self._maker = folder, maker
        decided = folder.problems.keys() | folder.left_out.keys()
        self.waiting = deque(entry for entry in entries if id_of(entry) not in decided)
        self._merges: dict[str, str] = {}  # by commit, the id of the merge that stands for it
        for entry in maker.log.entries:
            if id_of(entry) in decided:
                self._note_branch(entry, folder.left_out.get(id_of(entry)))

    def fill(self, listener: Listener) -> None:
        """Try commits until none is waiting, or until the set has as many tasks as the limit allows."""
        folder, maker, total = self._folder, self._maker, len(self.waiting)
        spec = maker.projects.request.spec
        limit = len(folder.problems) + total if spec.limit is None else spec.limit
        running = deque[Future[Screened | LeftOut]]()
        pool = ThreadPoolExecutor(spec.worker_count, "screening")
        try:
            while True:
                while self.waiting and len(running) < min(2 * spec.worker_count, limit - len(folder.problems)):
                    if maker.projects.cancel.is_set():
                        raise Cancelled("stopped")
                    draft = self._draft(self.waiting.popleft())
                    if isinstance(draft, LeftOut):
                        folder.add(draft)
                    else:
                        running.append(pool.submit(maker.screen, draft))
                if not running:
                    return
                if spec.limit is None:
                    listener(Counted("commits", total - len(self.waiting) - len(running), total))
                else:
                    listener(Counted("tasks", len(folder.problems), limit))
                screened = running.popleft().result()
                folder.add(screened if isinstance(screened, LeftOut) else maker.record(screened, folder.flaky_tests))
        finally:
            pool.shutdown(cancel_futures=True)

    def _draft(self, entry: Entry) -> Draft | LeftOut:
        if (merge := self._merges.get(entry.hash)) is not None:
            return LeftOut(id=id_of(entry), reason=Reason.IN_A_BRANCH, detail=f"see {merge}")
        branch = map(id_of, self._maker.log.branches.get(entry.hash, ()))
        if (task := next((name for name in branch if name in self._folder.problems), None)) is not None:
            return LeftOut(id=id_of(entry), reason=Reason.MERGE, detail=f"its branch has the task {task}")
        draft = self._maker.draft(entry)
        self._note_branch(entry, draft if isinstance(draft, LeftOut) else None)
        return draft

    def _note_branch(self, entry: Entry, left_out: LeftOut | None) -> None:
        if left_out is None or left_out.reason not in (*_NOT_AS_A_WHOLE, Reason.IN_A_BRANCH):
            self._merges |= {one.hash: id_of(entry) for one in self._maker.log.branches.get(entry.hash, ())}
