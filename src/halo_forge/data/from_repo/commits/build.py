"""Runs ``data from-repo --commits``: turns a repository's commits into tasks, and stores them in the set's folder.

`make_from_commits` finds the test runners and checks that one works at HEAD. `TaskSetBuilder` then tries each commit.
"""

from __future__ import annotations

import threading
import time
from collections import Counter, deque
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from halo_forge.advice import say
from halo_forge.data.from_repo.commits.candidates import find_candidates
from halo_forge.data.from_repo.commits.fairness.describing import Describer, destination_note
from halo_forge.data.from_repo.commits.log import Log, LogEntry
from halo_forge.data.from_repo.commits.maker import Draft, ScreenedCommit, TaskMaker, id_of
from halo_forge.data.from_repo.commits.packages.in_container import with_newest_packages
from halo_forge.data.from_repo.commits.packages.installing import Installer
from halo_forge.data.from_repo.commits.packages.missing_requirements import may_need_other_packages, package_note
from halo_forge.data.from_repo.commits.projects import ProjectFactory
from halo_forge.data.from_repo.commits.rechecking import installed_versions, recheck_tasks, reinstall_packages
from halo_forge.data.from_repo.commits.runner_choice import RunnerChooser
from halo_forge.data.from_repo.commits.runners.recognition import RecognisedRunners, not_run_note, recognise
from halo_forge.data.from_repo.commits.trees import TreeReader
from halo_forge.data.from_repo.files import dummies_note
from halo_forge.data.from_repo.folder import LastCheck, Manifest, SetFolder
from halo_forge.data.from_repo.request import SetRequest
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import UserError, pluralise, stop_if_cancelled
from halo_forge.host import container_host
from halo_forge.judge.opening import open_judge
from halo_forge.models.registry import find_model
from halo_forge.problems.projects.objects import OBJECTS, Objects
from halo_forge.store.files import store_errors
from halo_forge.tasks.commit.databases import find_servers
from halo_forge.tasks.dependencies.installed import ECOSYSTEMS, installed_packages, linking_script
from halo_forge.tasks.function.origins import (
    CommitOrigin,
    commit_origin,
    commit_variables,
    remember_commits,
    remember_variables,
    restorer,
    setup_key,
)
from halo_forge.types import JSONObject
from halo_forge.types.events import Counted, Listener, Note
from halo_forge.types.project import Tree

# If a merge is left out for one of these reasons, the commits of its branch are tried one by one.
_REASONS_TO_SPLIT_MERGE = (Reason.TOO_LARGE, Reason.MERGE, Reason.ROOT, Reason.IN_A_BRANCH)
# A commit is named as slow after this time, or after this multiple of the tests' time at HEAD if that is longer.
_SLOW_S, _SLOW_FACTOR = 60, 20
_POLL_S = 1.0


def make_from_commits(request: SetRequest, listener: Listener, cancel: threading.Event) -> tuple[SetFolder, int]:
    """Make the set. Returns its folder, and the number of commits that were not tried because of the limit."""

    def note(text: str) -> None:
        listener(Note(say("note: ", text)))

    spec = request.spec
    model = None if spec.describe is None else find_model(str(spec.describe))
    log, entries = _read_history(request, listener)
    folder, trees = SetFolder(Path(spec.output)), TreeReader(request.root, request.kept)
    head = trees.of("HEAD")  # `head.own` is its tree without submodules
    if container_host() is not None:
        request = with_newest_packages(request, log, head.own, listener)
    runners = recognise(request, head.own)
    inputs = _set_inputs(request, log)
    old_manifest = None if spec.fresh else folder.stored_manifest(inputs)
    with ExitStack() as stack:
        judge = stack.enter_context(open_judge(replace(spec.judge_config(), python=runners.python), cancel))
        if judge.sandbox.notice is not None:
            note(judge.sandbox.notice)
        find_servers(request.databases, judge.sandbox.tier)
        factories = [ProjectFactory(request, log.key, suites, judge) for suites in runners.usable]
        installer = Installer(factories, log, head.own, listener) if spec.install else None
        candidates = find_candidates(log, entries)
        note(candidates.note())

        describer = None
        if model is not None:
            note(destination_note(model))
            describer = stack.enter_context(closing(Describer(model, listener, cancel)))

        # Check that the tests run at HEAD before the output folder is touched.
        for line in _first_notes(request, runners, head.own):
            note(line)
        if head.secrets:
            note(say(f"{dummies_note(head.secrets)}; [[--keep-file]] keeps a file as it is"))
        stack.enter_context(folder.undoing_on_failure(restorer(log.key)))
        changed = [*_store_dependencies(request, log.key, runners, head.own), *_store_variables(request, log.key)]
        chooser = RunnerChooser(factories, [runner for runner, _ in runners.unusable], head, listener)
        first_runner = chooser.start(candidates.test_files)
        if changed:
            names = ", ".join(changed)
            listener(Note.warning(f"the new value of {names} also holds for this repository's other sets"))
        if candidates.test_files and old_manifest is None:
            note(candidates.time_note(first_runner.cpu_s, spec.limit, runs_all_tests=first_runner.runs_all_tests))

        last_check = None if old_manifest is None else folder.last_check()
        stack.enter_context(folder.opened(Manifest(inputs=inputs), tree=None, is_new=old_manifest is None))
        versions = installed_versions(factories, head.own)
        if old_manifest is not None:
            note(say(f"resuming the set in {spec.output}; [[--fresh]] makes it again"))
            folder.forget(lambda commit: commit.reason is Reason.OTHER_TESTS)  # their test runner may work now
            if installer is not None:
                folder.forget(lambda commit: may_need_other_packages(commit) and not commit.had_own_packages)
                reinstall_packages(folder, installer, factories, log, trees)
            old_versions = old_manifest.inputs.get("packages", versions) if last_check is None else last_check.packages
            recheck_tasks(folder, first_runner.factory, old_versions, versions, listener)
        folder.flaky_tests.update(last_check.flaky_tests if last_check else ())
        folder.save_last_check(LastCheck(packages=versions, flaky_tests=sorted(folder.flaky_tests)))

        with store_errors(folder.path):
            (folder.path / OBJECTS).mkdir(exist_ok=True)
        maker = TaskMaker(log, trees, request, chooser, head.own, Objects(folder.path / OBJECTS), describer, installer)
        builder = TaskSetBuilder(folder, maker, entries)
        builder.fill(listener, cancel)
        chooser.note_untried()
        return folder, len(builder.waiting)


def _set_inputs(request: SetRequest, log: Log) -> JSONObject:
    """The settings that must be unchanged to resume a stored set. ``None`` means an unused option."""
    spec = request.spec
    inputs = {"--commits": True, "history": log.key, "--test": spec.test, "--tests": request.tests}
    inputs |= {"--show-tests": spec.show_tests or None, "--describe": None if spec.describe is None else True}
    inputs |= {"--database": list(request.databases) or None}
    return inputs | {"--env": sorted(request.variables) or None, "--keep-file": list(request.kept) or None}


def _first_notes(request: SetRequest, runners: RecognisedRunners, head: Tree) -> Iterator[str]:
    if runners.python is not None and (line := request.python_note()) is not None:
        yield line
    yield from (not_run_note(runner, head, why) for runner, why in runners.unusable)


def _read_history(request: SetRequest, listener: Listener) -> tuple[Log, list[LogEntry]]:
    if not request.history.tracked:
        why = request.history.refusal or f"git tracks no file in {request.typed}; name a clone"
        raise UserError(f"tasks are made from commits, but {why}")
    log, since = Log(request.root, request.kept), request.spec.selection().since
    if request.history.is_shallow:
        shallow = f"{request.typed} is a shallow clone with {pluralise(len(log.entries), 'commit')}"
        if len(log.entries) == 1:
            raise UserError(f"{shallow}; run git fetch --unshallow there")
        listener(Note(f"note: {shallow}; for older ones, run git fetch --unshallow there, and add [[--fresh]]"))
    entries = [entry for entry in log.entries if since is None or entry.day >= since]
    if not entries:
        raise UserError(f"[[--since {since}]] is after the newest commit, which is of {log.entries[0].day}")
    return log, entries


def _store_dependencies(request: SetRequest, key: str, runners: RecognisedRunners, head: Tree) -> list[str]:
    """Record in the cache where the dependencies are installed and how to compile those of HEAD, for judging later.

    Returns the options whose stored value this has changed.
    """
    # Extend the stored record: another set of this repository may use a test runner that this set does not.
    origin = commit_origin(key) or CommitOrigin()
    for runner in (suites.runner for suites in runners.usable):
        setup: list[str] = []
        setup_files: dict[str, str] = {}
        for name in runner.ecosystems:
            ecosystem = ECOSYSTEMS[name]
            origin.installed[name] = list(map(str, ecosystem.locate(request.installed_in(name), head)))
            if name == "node":
                origin = replace(origin, node_project=str(request.node_project or ""))
            origin.own_names[name] = ecosystem.own_names(head)
            if ecosystem.prebuild is not None:
                line, files = ecosystem.prebuild(head)
                packages = installed_packages(name, str(request.root), origin.installed[name], frozenset())
                setup += [*packages.linking, line]
                setup_files |= files
        origin.setups[setup_key(runner.ecosystems)] = linking_script(setup), setup_files
    folders = [str(request.root), str(request.output)]
    remember_commits(key, replace(origin, python=runners.python or origin.python, folders=folders))
    return ["--python"] if origin.python and runners.python not in (None, origin.python) else []


def _store_variables(request: SetRequest, key: str) -> list[str]:
    """Store the values of ``--env``. Returns the names of the variables whose stored value this has changed."""
    old_values = commit_variables(key)
    if (values := old_values | dict(request.variables)) != old_values:
        remember_variables(key, values)
    return [name for name, value in old_values.items() if values[name] != value]


class TaskSetBuilder:
    """Screens commits in parallel, but stores them in order, so that the set does not depend on the worker count."""

    def __init__(self, folder: SetFolder, maker: TaskMaker, entries: list[LogEntry]) -> None:
        self._folder, self._maker = folder, maker
        decided = folder.problems.keys() | folder.left_out.keys()
        self.waiting = deque(entry for entry in entries if id_of(entry) not in decided)  # the commits not tried yet
        self._merge_ids: dict[str, str] = {}  # maps a branch's commit to the id of the merge that replaces it
        self._slow_at: dict[str, float] = {}  # when each commit that is being tested counts as slow
        for entry in maker.log.entries:
            if id_of(entry) in decided:
                self._skip_branch_commits(entry, folder.left_out.get(id_of(entry)))

    def fill(self, listener: Listener, cancel: threading.Event) -> None:
        """Try commits until none is waiting, or until the set has as many tasks as the limit allows."""
        folder, maker, total = self._folder, self._maker, len(self.waiting)
        spec = maker.request.spec
        limit = len(folder.problems) + total if spec.limit is None else spec.limit
        running = deque[Future[ScreenedCommit | LeftOut]]()  # also those that are done, and wait for an earlier one
        packages = Counter[str]()
        pool = ThreadPoolExecutor(spec.worker_count, "screening")
        try:
            while True:
                busy = [future for future in running if not future.done()]
                while (
                    self.waiting and len(busy) < 2 * spec.worker_count and len(running) + len(folder.problems) < limit
                ):
                    stop_if_cancelled(cancel)
                    draft = self._draft(self.waiting.popleft())
                    if isinstance(draft, LeftOut):
                        folder.add(draft)
                    else:
                        running.append(pool.submit(self._screen, draft))
                        busy.append(running[-1])
                if not running:
                    return

                if spec.limit is None:
                    listener(Counted("commits", total - len(self.waiting) - len(busy), total))
                else:
                    listener(Counted("tasks", len(folder.problems), limit))
                self._name_slow_commits(listener)
                if running[0] in busy:
                    wait(busy, _POLL_S, FIRST_COMPLETED)
                    continue

                screened = running.popleft().result()
                if isinstance(screened, LeftOut) and (line := package_note(screened, packages, installs=spec.install)):
                    listener(Note(line))
                folder.add(screened if isinstance(screened, LeftOut) else maker.record(screened, folder.flaky_tests))
        finally:
            pool.shutdown(cancel_futures=True)

    def _screen(self, draft: Draft) -> ScreenedCommit | LeftOut:
        name = id_of(draft.entry)
        self._slow_at[name] = time.monotonic() + max(_SLOW_S, _SLOW_FACTOR * draft.runner.cpu_s)
        try:
            return self._maker.screen(draft)
        finally:
            self._slow_at.pop(name, None)

    def _name_slow_commits(self, listener: Listener) -> None:
        for name, slow_at in self._slow_at.copy().items():
            if slow_at < time.monotonic() and self._slow_at.pop(name, None) is not None:
                listener(Note(f"note: commit {name} takes long to test; a test that hangs is stopped at a time limit"))

    def _draft(self, entry: LogEntry) -> Draft | LeftOut:
        if (merge := self._merge_ids.get(entry.hash)) is not None:
            return LeftOut(id=id_of(entry), reason=Reason.IN_A_BRANCH, detail=f"see {merge}")
        branch = map(id_of, self._maker.log.branches.get(entry.hash, ()))
        if (task := next((name for name in branch if name in self._folder.problems), None)) is not None:
            return LeftOut(id=id_of(entry), reason=Reason.MERGE, detail=f"its branch has the task {task}")
        draft = self._maker.draft(entry)
        self._skip_branch_commits(entry, draft if isinstance(draft, LeftOut) else None)
        return draft

    def _skip_branch_commits(self, entry: LogEntry, left_out: LeftOut | None) -> None:
        """If the merge `entry` is used in place of its branch, record that the branch's commits must be skipped."""
        if left_out is None or left_out.reason not in _REASONS_TO_SPLIT_MERGE:
            self._merge_ids |= {commit.hash: id_of(entry) for commit in self._maker.log.branches.get(entry.hash, ())}
