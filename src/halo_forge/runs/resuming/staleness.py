"""The one rule for repeating a command: which problems of a stored run need new answers, and which new verdicts.

An answer holds as long as the weights, the settings and its own prompt are the same. A verdict holds as long as the
answer, its problem's tests and the judge for its language are the same. Other weights or settings make another run,
which `halo_forge.runs.resuming.resume` refuses. Nothing is written here.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace

from halo_forge.advice import say, say_all
from halo_forge.errors import first_few, pluralise, quote
from halo_forge.problems import ProblemSet
from halo_forge.runs.resuming import reuse
from halo_forge.runs.resuming.stored_run import StoredRun
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles
from halo_forge.store.changes import Changes, progress_after
from halo_forge.store.identity import join_differences
from halo_forge.store.record import RunRecord
from halo_forge.store.reopening import read_cut
from halo_forge.store.resume import StoredProgress, other_revisions, peek
from halo_forge.types import Language, Problem, SampleKeys
from halo_forge.version import JUDGE_REVISION, equivalent_revision

type ToolsOf = Callable[[Language], Collection[str]]
"""The names of the tools that judge a language."""

_MAX_SHOWN = 3


@dataclass(frozen=True, kw_only=True)
class Staleness:
    """What resuming a stored run redoes.

    Attributes:
        changes: the problems that need new answers or verdicts.
        judges_all: whether every answer gets a new verdict, whatever `changes` says.
        has_other_judge: whether the judge's settings or tools differ from the stored ones.
        refused: the problems with other prompts, if the run is refused for them.
        reasons: why answers are judged again, in words.
    """

    changes: Changes = field(default_factory=Changes)
    judges_all: bool = False
    has_other_judge: bool = False
    refused: frozenset[str] = frozenset()
    reasons: tuple[str, ...] = ()
    answered: frozenset[str] = frozenset()  # the problems with stored answers; only known if something has changed

    @property
    def redoes_verdicts(self) -> bool:
        return self.judges_all or bool(self.changes.without_verdicts)

    def kept_work(self, files: RunFiles, run: StoredRun) -> StoredProgress:
        """The stored samples that resuming keeps, and which of them keep their verdicts."""
        kept = progress_after(files, run.record, self.changes)
        if not self.judges_all:
            return kept
        keys = ((run.renamed.get(name, name), index) for name, index in kept.judged | kept.waiting)
        return StoredProgress(waiting=SampleKeys(keys))

    def summary(self) -> str | None:
        """One line that says what is kept, and what is redone and why; ``None`` if the user needs none."""
        reworded = self.changes.reworded & self.answered
        rejudged = (self.answered if self.judges_all else self.changes.without_verdicts & self.answered) - reworded

        redone = []
        if reworded:
            what = pluralise(len(reworded), "problem needs", "problems need")
            which = _names(reworded) + reuse.position_hint(reworded)
            redone.append(f"{what} new answers, because the prompt has changed ({which})")
        if rejudged and self.reasons:
            what = "all answers are" if rejudged == self.answered else f"the answers to {_count(rejudged)} are"
            redone.append(say(f"{what} judged again, because ", say_all(" and ", self.reasons)))
        if not redone:
            return None

        untouched = self.answered - reworded - rejudged
        kept = f"the answers and verdicts of {_count(untouched)} are kept" if untouched else "no answer is lost"
        return say_all("; ", [*redone, kept])


def find_staleness(
    files: RunFiles,
    run: StoredRun,
    requested: RunRecord,
    problems: ProblemSet,
    spec: RunSpec,
    tools_of: ToolsOf | None = None,
) -> Staleness:
    """Compare the stored `run` with the `requested` identity. Without `tools_of`, each tool concerns all languages."""
    if not run.record or run.has_other_problems:
        return Staleness()

    stored, now = run.problems, requested.problems
    changed = frozenset(reuse.changed_problems(stored, now))
    judge_changes = reuse.judging_differences(run.record, requested)
    judges_all = spec.rejudge or run.corrects_problems

    # A training has learned from its verdicts, so it keeps an earlier judge's, unless it would have to mix them.
    follows_revision = spec.policy.changes_stored_answers or changed or judge_changes
    revisions = other_revisions(files) if follows_revision else {}
    if not (changed or judge_changes or judges_all or revisions):
        return Staleness()

    answered = _answered(files, run)
    reworded = frozenset(reuse.reworded(stored, requested))
    if refused := _refused(reworded & answered, answered, run, requested, spec):
        return Staleness(refused=refused)

    by_id = {problem.id: problem for problem in problems.problems}
    outdated = {name for name, found in revisions.items() if _is_outdated(found, by_id.get(name))}
    concerned = _concerned_by_judge(run.record, requested, answered, by_id, tools_of) if judge_changes else set()
    judges_all = judges_all or (bool(answered) and answered <= outdated | concerned)

    changes = Changes(requested=now, reworded=reworded, retested=changed - reworded)
    if spec.samples_file is not None:  # its answers come from the file, whatever the prompts are
        changes = Changes(rejudged=changed | outdated | concerned)
    elif revisions or concerned:
        changes = replace(changes, rejudged=frozenset(outdated | concerned))
    if run.corrects_problems:  # the stored digests are those of another reading, and not of an edit
        changes = replace(changes, retested=frozenset())

    retested = (changed if spec.samples_file is not None else changed - reworded) & answered
    return Staleness(
        changes=replace(changes, rejudged=None) if judges_all else changes,
        judges_all=judges_all,
        has_other_judge=bool(judge_changes),
        reasons=tuple(_reasons(run, retested, judge_changes, has_other_revision=bool(outdated))),
        answered=answered,
    )


def _answered(files: RunFiles, run: StoredRun) -> frozenset[str]:
    progress = peek(files)
    return frozenset(run.renamed.get(name, name) for name, _ in (*progress.judged, *progress.waiting, *read_cut(files)))


def _refused(
    reworded: frozenset[str], answered: frozenset[str], run: StoredRun, requested: RunRecord, spec: RunSpec
) -> frozenset[str]:
    """The `reworded` problems, if answering them again may be a mistake, such as naming another set with these ids."""
    stored, now = run.problems, requested.problems
    with_edits = reworded & stored.hashes.keys() & (stored.unedited.keys() | now.unedited.keys())
    unexplained = reworded - {name for name in with_edits if stored.unedited_hash(name) == now.unedited_hash(name)}
    if run.renamed or not spec.policy.changes_stored_answers:
        return unexplained

    is_one_of_several = len(unexplained) == 1 < len(answered)  # as with --only, after its prompt was corrected
    are_most = 2 * len(unexplained) > len(answered & now.hashes.keys())
    return unexplained if are_most and not is_one_of_several else frozenset()


def _is_outdated(revisions: Iterable[int], problem: Problem | None) -> bool:
    languages = () if problem is None or problem.any_language else (problem.language,)
    return any(equivalent_revision(revision, languages) != JUDGE_REVISION for revision in revisions)


def _concerned_by_judge(
    stored: RunRecord,
    requested: RunRecord,
    answered: frozenset[str],
    by_id: dict[str, Problem],
    tools_of: ToolsOf | None,
) -> set[str]:
    """The problems whose verdicts may depend on what differs in the judge. Those that are not requested all may."""
    with_same_tools = replace(stored, tools=requested.tools, packages=requested.packages)
    if tools_of is None or reuse.judging_differences(with_same_tools, requested):
        return set(answered)

    known = {problem.language for problem in by_id.values() if problem.fault is None and problem.custom is None}
    tools = {language: set(tools_of(language)) for language in known}
    other_tools = {name for name, version in requested.tools.items() if stored.tools.get(name) != version}
    if other_tools.difference(*tools.values()):  # such as the headers of --compile-flags
        return set(answered)

    languages = {language for language in known if tools[language] & other_tools}
    if (stored.packages or {}) != (requested.packages or {}):
        languages.add(Language.PYTHON)
    return {name for name in answered if not _is_judged_only_as(by_id.get(name), known - languages)}


def _is_judged_only_as(problem: Problem | None, languages: Collection[Language]) -> bool:
    """Whether a problem needs no tool besides those of its language, and that is one of `languages`."""
    if problem is None or problem.is_tree or problem.any_language:
        return False
    return problem.language in languages and not (problem.custom or problem.checker or problem.interactor)


def _reasons(
    run: StoredRun, retested: frozenset[str], judge_changes: list[str], *, has_other_revision: bool
) -> Iterator[str]:
    if run.corrects_problems:
        yield "the tests have changed, or this version reads the problems differently"
    elif retested:
        yield f"the tests have changed ({_names(retested)})"
    if judge_changes:
        yield say("the judge has changed (", join_differences(judge_changes, _MAX_SHOWN), ")")
    if has_other_revision:
        yield f"the judge now has revision {JUDGE_REVISION}"


def _names(ids: Iterable[str]) -> str:
    return first_few(list(map(quote, sorted(ids))), _MAX_SHOWN)


def _count(ids: Collection[str]) -> str:
    return pluralise(len(ids), "problem")
