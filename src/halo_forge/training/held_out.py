"""Keeps the problems that measure a model apart from those that it learns now, or has learned before.

A few duplicates are left out with a note. Many are a mistake in the command, and stop it.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import replace

from halo_forge.advice import say
from halo_forge.errors import ProblemFileError, UserError, pluralise, quote
from halo_forge.problems import load_problems
from halo_forge.problems.checks.fingerprints import Fingerprint, among
from halo_forge.problems.sets import easy_go, mbxp
from halo_forge.problems.vacuous import is_vacuous
from halo_forge.training.split import Split, overlap
from halo_forge.types import Problem
from halo_forge.types.events import Listener, Note

TRAINING_SETS = {"demo": "demo-train-v2", easy_go.NAME: easy_go.TRAINING_SET, **mbxp.TRAINING_SETS}
"""Maps each set that is only for testing to the set that is trained on instead."""

FIRST_DEMO_TRAINING_SET = "demo-train"  # still used if a stored run or --train-only names its problems
_FEW = 0.2  # the largest share of a part that may be left out


def refuse_test_set(option: str, name: str) -> None:
    if name in TRAINING_SETS:
        raise UserError(option, f" {name}: these problems only test; train on {TRAINING_SETS[name]}")


def without_own_tests(
    name: str, problems: Sequence[Problem], listener: Listener, keep: Container[str] = ()
) -> tuple[Problem, ...]:
    """The `problems` of a set such as ``mbcpp:train``, without those that repeat a problem of its test split.

    `keep` has the ids that a stored run already trains on, which it needs to resume.
    """
    test_set = next((test for test, train in TRAINING_SETS.items() if train == name), None)
    pairs = [] if test_set is None else overlap(problems, load_problems(test_set).problems)
    if ids := {train_id for train_id, _ in pairs if train_id not in keep}:
        listener(Note(f"note: {pluralise(len(ids), 'problem is', 'problems are')} left out for repeating {test_set}"))
    return _without(problems, ids)


def without_faults(
    problems: Sequence[Problem], purpose: str, listener: Listener, *, planned: Container[str] = ()
) -> tuple[Problem, ...]:
    """The `problems` that can be judged. A test with any other would never be complete.

    One that any answer would pass stays if a stored run has `planned` it, so that the run resumes. No score counts it.
    """
    unplanned = (problem for problem in problems if not (problem.id in planned and is_vacuous(problem)))
    if faulty := [problem.id for problem in unplanned if problem.fault is not None]:
        left_out = f"{pluralise(len(faulty), 'problem')} that can't be judged, such as {quote(faulty[0])}"
        listener(Note(say("note: ", purpose, f" leaves out {left_out}")))
    return _without(problems, set(faulty))


def without_duplicates(parts: Split, listener: Listener, *, is_one_set: bool) -> Split:
    """The split without the training and dev problems that repeat a problem which is held out from them."""
    pairs = overlap(parts.train, (*parts.test, *parts.dev)) + overlap(parts.dev, parts.test)
    if not pairs:
        return parts

    train_id, test_id = pairs[0]
    example = f"{quote(train_id)} has the wording or the concept of {quote(test_id)}, which is held out from it"
    ids = {name for name, _ in pairs}
    train, dev = _without(parts.train, ids), _without(parts.dev, ids)
    if not train or len(pairs) > _FEW * (len(parts.train) + len(parts.dev)):
        advice = "take one of each pair out"
        if is_one_set or not overlap((*parts.train, *parts.dev), parts.test):  # the dev set is a part of one set too
            advice += ", or give such problems the same 'concept' in a file of halo-forge's own format"
        elif train_id == test_id:  # as if one file is given twice
            advice += say(", or leave [[--train-prompts]] out, so that [[--prompts]] is split")
        raise ProblemFileError(f"problem {example} ({pluralise(len(pairs), 'such problem')}); ", advice)
    listener(Note(f"note: {pluralise(len(pairs), 'duplicate is', 'duplicates are')} left out: {example}"))
    return replace(parts, train=train, dev=dev)


def not_learned(
    problems: Sequence[Problem], learned: Sequence[Fingerprint], option: str, listener: Listener
) -> tuple[Problem, ...]:
    """The test problems of `option` that are not among the `learned` ones."""
    seen = among(problems, learned)
    if not seen:
        return tuple(problems)

    share = f"{len(seen)} of its {pluralise(len(problems), 'test problem')}"
    what = say(option, f": the model's training includes {share}, such as {quote(seen[0].id)}")
    if len(seen) > _FEW * len(problems):
        raise ProblemFileError(what, "; test with other problems")
    listener(Note(say("note: ", what, "; such problems are left out")))
    return _without(problems, {problem.id for problem in seen})


def _without(problems: Sequence[Problem], ids: set[str]) -> tuple[Problem, ...]:
    return tuple(problem for problem in problems if problem.id not in ids)
