"""Runs all steps that make tasks from a repository's commits. The steps themselves are in the other modules."""

from __future__ import annotations

import os
import threading
from collections import deque
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from halo_forge.dependencies.installed import ECOSYSTEMS, installed_packages, linking_script
from halo_forge.errors import Cancelled, UserError, pluralise, quote_path
from halo_forge.events import Counted, Listener, Note
from halo_forge.from_repo.commits.log import Entry, Log
from halo_forge.from_repo.commits.maker import Screened, TaskMaker
from halo_forge.from_repo.commits.runners import PYTEST, RUNNERS, Runner, recognise, users_runner
from halo_forge.from_repo.folder import Manifest, SetFolder
from halo_forge.from_repo.request import SetRequest
from halo_forge.from_repo.screening import LeftOut
from halo_forge.problems.projects.objects import OBJECTS, Objects
from halo_forge.project import Tree
from halo_forge.store.files import store_errors
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.opening import open_judge
from halo_forge.tasks.repository.jobs import require_pytest
from halo_forge.tasks.repository.origins import CommitOrigin, remember_commits


def make_from_commits(request: SetRequest, listener: Listener, cancel: threading.Event) -> tuple[SetFolder, int]:
    """Make the set. Returns its folder, and the number of commits that were not tried because of the limit."""

    def note(text: str) -> None:
        listener(Note(f"note: {text}"))

    spec, since = request.spec, request.spec.selection().since
    if not request.history.tracked:
        raise UserError(f"tasks are made from commits, but git tracks no file in {request.typed}; name a clone")
    log, folder = Log(request.root), SetFolder(Path(spec.output))
    if request.history.is_shallow:
        shallow = f"{request.typed} is a shallow clone with {pluralise(len(log.entries), 'commit')}"
        if len(log.entries) == 1:
            raise UserError(f"{shallow}; run git fetch --unshallow there")
        note(f"{shallow}; for older ones, run git fetch --unshallow there, and add --fresh")
    newest = log.tree("HEAD")
    runner = _runner(request, newest)
    entries = [entry for entry in log.entries if since is None or entry.day >= since]
    if not entries:
        raise UserError(f"--since {since} is after the newest commit, which is of {log.entries[0].day}")
    python = _environment(request, runner, newest)
    with open_judge(replace(spec.judge_config(), python=python), cancel) as opened:
        if runner is PYTEST:
            require_pytest(opened.context.interpreter)
        inputs = {"--commits": True, "history": log.key, "packages": opened.packages, "--test": spec.test}
        inputs |= {"--since": since and str(since), "--tests": request.tests}
        is_new = spec.fresh or folder.earlier(inputs) is None
        if opened.sandbox.notice is not None:
            note(opened.sandbox.notice)
        remember_commits(log.key, _origin(request, runner, newest, python))
        verifier = CommitVerifier(opened.context, opened.tasks.context.versions)
        maker = TaskMaker(request, log, runner, opened, verifier, Objects(folder.path / OBJECTS), cancel)
        note(maker.try_newest(newest, listener))
        with folder.opened(Manifest(inputs=inputs), None, is_new=is_new):
            if not is_new:
                note(f"resuming the set in {spec.output}; --fresh makes it again")
            with store_errors(folder.path):
                (folder.path / OBJECTS).mkdir(exist_ok=True)
            decided = folder.problems.keys() | folder.left_out.keys()
            waiting = deque(entry for entry in entries if maker.id_of(entry) not in decided)
            _fill(folder, maker, waiting, listener)
            return folder, len(waiting)


def _runner(request: SetRequest, newest: Tree) -> Runner:
    if request.spec.test is not None:
        runner: Runner | None = users_runner(request.spec.test, newest)
    else:
        runner = recognise(newest)
        if "package.json" in newest.files and (runner is None or runner.ecosystems == ("node",)):
            _refuse_runner_above(request)
    if runner is None:
        known = ", ".join(one.name for one in RUNNERS.values())
        advice = "give the command that runs them and writes a report to $REPORT with --test"
        raise UserError(f"{request.typed} has no tests of {known}; {advice}")
    runner.usage(request.tests)  # refuses --tests if the runner cannot select any
    if runner.ecosystems == ("node",) and runner.marker and not (request.root / "node_modules").is_dir():
        raise UserError(f"{request.typed} has no node_modules; install its packages, for example with npm ci")
    return runner


def _refuse_runner_above(request: SetRequest) -> None:
    """Refuse a package of a workspace whose test runner is installed further up, where a task's tree does not reach."""
    programs = [runner.command.split()[0] for runner in RUNNERS.values() if runner.ecosystems == ("node",)]
    directories = (request.root, *request.history.directories_above())
    top = next((one for one in directories if any((one / program).exists() for program in programs)), request.root)
    if top != request.root:
        advice = f"name that directory, and add --tests {quote_path(str(request.root.relative_to(top)))}"
        raise UserError(f"the test runner of {request.typed} is installed in {quote_path(str(top))}; {advice}")


def _environment(request: SetRequest, runner: Runner, newest: Tree) -> str | None:
    """The path of the Python environment in which the tests run; ``None`` if they need none."""
    if runner is PYTEST:
        return os.path.abspath(request.required_python())
    may_need_one = request.spec.python is not None or (request.spec.test and PYTEST.count_test_files(newest))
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


def _fill(folder: SetFolder, maker: TaskMaker, waiting: deque[Entry], listener: Listener) -> None:
    """Keep or reject each commit in order, until the limit is reached. Those that were not tried stay in `waiting`."""
    spec, total = maker.request.spec, len(waiting)
    limit = len(folder.problems) + total if spec.limit is None else spec.limit
    running = deque[Future[Screened | LeftOut]]()
    pool = ThreadPoolExecutor(spec.worker_count, "screening")
    try:
        while True:  # results are stored in order, so that the tasks do not depend on the number of workers
            while waiting and len(running) < min(2 * spec.worker_count, limit - len(folder.problems)):
                if maker.cancel.is_set():
                    raise Cancelled("stopped")
                draft = maker.draft(waiting.popleft())
                if isinstance(draft, LeftOut):
                    folder.add(draft)
                else:
                    running.append(pool.submit(maker.screen, draft))
            if not running:
                return
            if spec.limit is None:
                listener(Counted("commits", total - len(waiting) - len(running), total))
            else:
                listener(Counted("tasks", len(folder.problems), limit))
            screened = running.popleft().result()
            folder.add(screened if isinstance(screened, LeftOut) else maker.record(screened, folder.flaky_tests))
    finally:
        pool.shutdown(cancel_futures=True)
