"""Runs all steps that make tasks from a repository's commits. The steps themselves are in the other modules."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from pathlib import Path

from halo_forge.data.from_repo.commits.candidates import Candidates, find_candidates
from halo_forge.data.from_repo.commits.describing import Describer, destination
from halo_forge.data.from_repo.commits.incremental import IncrementalVerifier
from halo_forge.data.from_repo.commits.log import Entry, Log
from halo_forge.data.from_repo.commits.maker import Draft, Screened, TaskMaker, id_of
from halo_forge.data.from_repo.commits.missing_requirements import LostPackages
from halo_forge.data.from_repo.commits.projects import Projects
from halo_forge.data.from_repo.commits.rechecking import check_again, installed_versions
from halo_forge.data.from_repo.commits.recognition import Recognised, not_run_note, recognise
from halo_forge.data.from_repo.commits.runner_choice import Testers
from halo_forge.data.from_repo.commits.suites import Suites
from halo_forge.data.from_repo.commits.trees import Trees
from halo_forge.data.from_repo.folder import Checked, Manifest, SetFolder
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import Cancelled, UserError, pluralise
from halo_forge.models.registry import find_model
from halo_forge.problems.projects.objects import OBJECTS, Objects
from halo_forge.sandbox.base import Tier
from halo_forge.sandbox.environment import speedups_enabled
from halo_forge.store.files import store_errors
from halo_forge.tasks.commit.verifier import CommitVerifier
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS, installed_packages, linking_script
from halo_forge.tasks.function.origins import (
    CommitOrigin,
    commit_origin,
    commit_variables,
    remember_commits,
    remember_variables,
    setup_key,
)
from halo_forge.tasks.opening import OpenJudge, open_judge
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.types.project import Tree

_NOT_AS_A_WHOLE = (Reason.TOO_LARGE, Reason.MERGE, Reason.ROOT)  # the commits of such a branch are tried one by one


def make_from_commits(request: SetRequest, listener: Listener, cancel: threading.Event) -> tuple[SetFolder, int]:
    """Make the set. Returns its folder, and the number of commits that were not tried because of the limit."""

    def note(text: str) -> None:
        listener(Note(f"note: {text}"))

    spec = request.spec
    model = None if spec.describe is None else find_model(str(spec.describe))
    log, entries = _history(request, listener)
    folder, trees = SetFolder(Path(spec.output)), Trees(request.root, request.kept)
    head = trees.of("HEAD")
    found = recognise(request, head.own)
    inputs = {"--commits": True, "history": log.key, "--test": spec.test, "--tests": request.tests}
    inputs |= {"--show-tests": spec.show_tests or None, "--describe": model and True}
    inputs |= {"--env": sorted(request.variables) or None, "--keep-file": list(request.kept) or None}
    earlier = None if spec.fresh else folder.earlier(inputs)
    with ExitStack() as stack:
        opened = stack.enter_context(open_judge(replace(spec.judge_config(), python=found.python), cancel))
        if opened.sandbox.notice is not None:
            note(opened.sandbox.notice)
        describer = None
        if model is not None:
            note(destination(model))
            describer = stack.enter_context(closing(Describer(model, listener, cancel)))

        candidates = find_candidates(log, entries)
        for line in _first_notes(request, found, head.own, candidates):
            note(line)
        _remember(request, log.key, found, head.own)
        projects = [_projects(request, log.key, suites, opened, cancel) for suites in found.usable]
        testers = Testers(projects, [runner for runner, _ in found.unusable], head, listener)
        with _trying_variables(request, log.key, listener):
            first = testers.start(candidates.test_files)
        if candidates.test_files and earlier is None:
            note(candidates.time_note(first.newest.cpu_s, spec.limit))

        checked = None if earlier is None else folder.checked()
        stack.enter_context(folder.opened(Manifest(inputs=inputs), None, is_new=earlier is None))
        versions = {name: version for one in projects for name, version in installed_versions(one, head.own).items()}
        if earlier is not None:
            note(f"resuming the set in {spec.output}; --fresh makes it again")
            folder.forget(Reason.OTHER_TESTS)  # their runner may work by now
            stored = earlier.inputs.get("packages", versions) if checked is None else checked.packages
            check_again(folder, first.projects, stored, versions, listener)
        folder.flaky_tests.update(checked.flaky_tests if checked else ())
        folder.note_checked(Checked(packages=versions, flaky_tests=sorted(folder.flaky_tests)))
        with store_errors(folder.path):
            (folder.path / OBJECTS).mkdir(exist_ok=True)
        maker = TaskMaker(log, trees, request, testers, head.own, Objects(folder.path / OBJECTS), describer)
        filling = TaskSetBuilder(folder, maker, entries)
        filling.fill(listener, cancel)
        testers.note_untried()
        return folder, len(filling.waiting)


def _first_notes(request: SetRequest, found: Recognised, head: Tree, candidates: Candidates) -> Iterator[str]:
    """What is known before any test has run."""
    yield candidates.note()
    if found.python is not None and (line := request.python_note()) is not None:
        yield line
    yield from (not_run_note(runner, head, why) for runner, why in found.unusable)


def _projects(request: SetRequest, key: str, suites: Suites, opened: OpenJudge, cancel: threading.Event) -> Projects:
    arguments = opened.context, opened.tasks.context.versions
    verifier = CommitVerifier(*arguments)
    is_incremental = suites.build_directories and opened.sandbox.tier is Tier.STRICT and speedups_enabled()
    quick = IncrementalVerifier(*arguments) if is_incremental else verifier
    return Projects(request, key, suites, opened, verifier, quick, cancel)


def _history(request: SetRequest, listener: Listener) -> tuple[Log, list[Entry]]:
    """The history, and its commits from ``--since`` on."""
    if not request.history.tracked:
        why = request.history.refusal or f"git tracks no file in {request.typed}; name a clone"
        raise UserError(f"tasks are made from commits, but {why}")
    log, since = Log(request.root, request.kept), request.spec.selection().since
    if request.history.is_shallow:
        shallow = f"{request.typed} is a shallow clone with {pluralise(len(log.entries), 'commit')}"
        if len(log.entries) == 1:
            raise UserError(f"{shallow}; run git fetch --unshallow there")
        listener(Note(f"note: {shallow}; for older ones, run git fetch --unshallow there, and add --fresh"))
    entries = [entry for entry in log.entries if since is None or entry.day >= since]
    if not entries:
        raise UserError(f"--since {since} is after the newest commit, which is of {log.entries[0].day}")
    return log, entries


def _remember(request: SetRequest, key: str, found: Recognised, newest: Tree) -> None:
    """Store where the dependencies are installed, and how those of the newest commit are compiled for all tasks."""
    # Another set of this repository may use a suite that this one leaves out.
    origin = commit_origin(key) or CommitOrigin(None, [], {}, {}, "", {})
    for runner in (suites.runner for suites in found.usable):
        setup: list[str] = []
        setup_files: dict[str, str] = {}
        for name in runner.ecosystems:
            ecosystem = ECOSYSTEMS[name]
            origin.installed[name] = list(map(str, ecosystem.locate(request.root, newest)))
            origin.own_names[name] = ecosystem.own_names(newest)
            if (prebuild := ecosystem.prebuild(newest)).line:
                packages = installed_packages(name, str(request.root), origin.installed[name], frozenset())
                setup += [*packages.linking, prebuild.line]
                setup_files |= prebuild.files
        origin.setups[setup_key(runner.ecosystems)] = linking_script(setup), setup_files
    folders = [str(request.root), str(request.output)]
    remember_commits(key, replace(origin, python=found.python or origin.python, folders=folders))


@contextmanager
def _trying_variables(request: SetRequest, key: str, listener: Listener) -> Iterator[None]:
    """Store the values of ``--env``. All sets of a repository share them, so a failed try brings the old ones back."""
    earlier = commit_variables(key)
    if (values := earlier | dict(request.variables)) == earlier:
        yield
        return
    remember_variables(key, values)
    try:
        yield
    except BaseException:
        remember_variables(key, earlier)
        raise
    if changed := [name for name, value in earlier.items() if values[name] != value]:
        listener(Note(f"warning: the new value of {', '.join(changed)} also holds for this repository's other sets"))


class TaskSetBuilder:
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

    def fill(self, listener: Listener, cancel: threading.Event) -> None:
        """Try commits until none is waiting, or until the set has as many tasks as the limit allows."""
        folder, maker, total = self._folder, self._maker, len(self.waiting)
        spec = maker.request.spec
        limit = len(folder.problems) + total if spec.limit is None else spec.limit
        running = deque[Future[Screened | LeftOut]]()
        lost_packages = LostPackages()
        pool = ThreadPoolExecutor(spec.worker_count, "screening")
        try:
            while True:
                while self.waiting and len(running) < min(2 * spec.worker_count, limit - len(folder.problems)):
                    if cancel.is_set():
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
                if isinstance(screened, LeftOut) and (line := lost_packages.note_after(screened)) is not None:
                    listener(Note(line))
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
