"""Selects the samples that RAFT trains a model on: the good ones, without duplicates, and a few for each problem.

`select` is the entry point. `reward` grades a verdict, and `normalised_program` recognises duplicates: Python by its
syntax tree, and other code by its text. Each dropped sample is counted under one reason.

Sources: best of K for each prompt, and fresh samples in every cycle (RAFT, arXiv:2304.06767); a cap for each problem,
and training from the base again (ReST-EM, arXiv:2312.06585); *distinct* correct solutions are what helps (RFT,
arXiv:2308.01825); problems that are always solved teach nothing (Minimal RL, arXiv:2504.11343).
"""

from __future__ import annotations

import ast
import hashlib
import itertools
import re
import warnings
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass

from halo_forge._util import python_syntax
from halo_forge.answers.extract import extract_program, with_answer_language
from halo_forge.answers.extract.completions import reclassify_completion
from halo_forge.answers.lexer import lexer_for
from halo_forge.errors import JudgeError
from halo_forge.results.raft_run import Dropped
from halo_forge.settings.enums import Keep, References
from halo_forge.training.examples.episodes import ended_by_itself, episode_length
from halo_forge.types import FinishReason, Language, Outcome, Problem, Sample, SampleForm, Turn, Verdict

# The five reward levels
_NOT_COMPILED = 0.0
_COMPILED_WITH_WARNINGS = 0.3
_COMPILED = 0.5
_WRONG_ANSWER = 0.7  # the program ran to its end, but its result was wrong
_ACCEPTED = 1.0


def reward(verdict: Verdict) -> float:
    """The reward of a verdict, one of five values.

    Warnings are only known if the compiler reports them (``--compile-flags`` without ``-w``). Otherwise a program that
    compiles counts as clean. The number of passed tests does not matter.

    Raises `JudgeError` if the sample was not judged, so that there is nothing to reward or to punish.
    """
    match verdict.outcome:
        case Outcome.JUDGE_ERROR:
            raise JudgeError(f"sample {verdict.index} of {verdict.problem_id} was not judged")
        case Outcome.ACCEPTED:
            return _ACCEPTED
        case Outcome.WRONG_ANSWER:
            return _WRONG_ANSWER
        case Outcome.COMPILE_ERROR | Outcome.NO_CODE | Outcome.BAD_EDIT:
            return _NOT_COMPILED
        case _:
            return _COMPILED_WITH_WARNINGS if verdict.warned else _COMPILED


_SEPARATED_DIGITS = re.compile(r"\b\d\w*+(?:'[\da-f]++)++", re.IGNORECASE)  # 1'000, but not u8'1'
_NO_COMMENT = re.compile(r"(?<=[\\:\[+*-])/|(?<=\S )#\S")  # /a\//, http://, /[+/*]/, and Bash's "$(printf "a #%s")"
_WITH_DOCSTRING = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Module)


def normalised_program(problem: Problem, sample: Sample) -> str | None:
    """The normalised program of an answer; ``None`` if it contains no code.

    Only Python is parsed. Elsewhere an unusual comment may count as code, such as PHP's ``#`` or a nested one in Rust.
    """
    if sample.form is SampleForm.PATCH:
        return sample.text.strip() or None
    if problem.is_tree:
        from halo_forge.tasks.registry import kind_of  # needs Linux, unlike reports of a run

        return kind_of(problem).normalised(problem, sample, lambda code: _normalised(code, problem.language))
    sample = reclassify_completion(problem, sample)
    problem = with_answer_language(problem, sample)
    code = extract_program(problem, sample)
    return _normalised(problem.program_of(code, sample.form), problem.language) if isinstance(code, str) else None


def _normalised(code: str, language: Language) -> str:
    return _syntax_tree(code) if language is Language.PYTHON else _without_comments(code, language)


def _syntax_tree(code: str) -> str:
    """Python code as the dump of its syntax tree without docstrings; as text if it does not parse."""
    try:
        with warnings.catch_warnings(action="ignore"):  # about invalid escape sequences
            tree = python_syntax.parse(code)
        for node in ast.walk(tree):
            if isinstance(node, _WITH_DOCSTRING) and ast.get_docstring(node, clean=False) is not None:
                node.body = node.body[1:] or [ast.Pass()]
        return ast.dump(tree)
    except (SyntaxError, ValueError, RecursionError, MemoryError):  # the tree can be too deep for ast.dump()
        return _without_comments(code, Language.PYTHON)


def _without_comments(code: str, language: Language) -> str:
    lexer = lexer_for(language)
    if language in (Language.C, Language.CPP):
        code = _SEPARATED_DIGITS.sub(lambda number: number[0].replace("'", ""), code)
    parts, end = [], 0
    while opening := lexer.opening.search(code, end):
        parts.append(code[end : opening.start()])
        literal_end = lexer.end_of(opening, opening.end(), len(code))
        end = literal_end or len(code)
        is_code = literal_end is None or _NO_COMMENT.match(code, opening.start())
        is_comment = opening[0].startswith((language.info.comment, "/*")) and not is_code
        if is_comment and code.startswith((")", "]", ",", ";"), end):
            parts[-1] = parts[-1].rstrip(" ")  # the space belongs to the comment
        literal = code[opening.start() : end].encode("unicode_escape").decode()
        separator = " " if re.fullmatch(r"\w\w", parts[-1][-1:] + code[end : end + 1]) else ""
        parts.append(separator if is_comment else literal.replace(" ", r"\x20"))  # the spaces in a string count
    return _without_formatting("".join([*parts, code[end:]]), language)


def _without_formatting(code: str, language: Language) -> str:
    """Reduce white space to single spaces, except where it has a meaning: in Python, Bash and ``#`` directives."""
    if language is Language.PYTHON:
        return "\n".join(line.rstrip() for line in code.split("\n") if line.strip())
    lines = (" ".join(line.split()) for line in code.split("\n") if line.strip())
    return "".join(line + ("\n" if language is Language.BASH or line[0] == "#" else " ") for line in lines).rstrip()


@dataclass(frozen=True, slots=True)
class SelectionRules:
    """The rules of selection.

    Attributes:
        keep: the reward that a sample needs.
        per_problem: maximum number of samples for one problem.
        solved_above: drop problems of which more than this share of the base model's samples passed; 1 drops none.
        seed: decides which of several equal samples are kept.
        solved_samples: how many samples it takes to show that a problem is solved anyway.
        references: which reference solutions `with_references` adds.
    """

    keep: Keep = Keep.ACCEPTED
    per_problem: int = 4
    solved_above: float = 0.9
    seed: int = 0
    solved_samples: int = 1
    references: References = References.NONE


def samples_to_show_solved(drawn: int) -> int:
    """All `drawn` samples count, up to 8. Fewer than 4 pass too often by luck."""
    return max(4, min(drawn, 8))


@dataclass(frozen=True, slots=True)
class TrainingCandidate:
    """A sample that may be kept.

    Attributes:
        cycle: the cycle in which it was generated.
        of_base: whether it was generated by the model from which training starts.
        history: the sample's earlier tries; empty for a first try.
    """

    sample: Sample
    verdict: Verdict
    cycle: int
    of_base: bool
    history: tuple[Turn, ...] = ()


type ProgramOf = Callable[[TrainingCandidate], str | None]
"""Returns a candidate's program, normalised so that comments do not matter; ``None`` if it has no code."""

type Unfit = Callable[[TrainingCandidate], Dropped | None]
"""Why the model that is trained cannot learn a candidate, for example because it is too long; ``None`` if it can."""


@dataclass(frozen=True, slots=True)
class TrainingSelection:
    """The kept samples, in training order, and the number of dropped samples by reason."""

    kept: tuple[TrainingCandidate, ...]
    dropped: Mapping[Dropped, int]

    @property
    def per_problem(self) -> dict[str, int]:
        return dict(sorted(Counter(candidate.sample.problem_id for candidate in self.kept).items()))


class DuplicateFilter:
    """Accepts each distinct program of a problem once, and at most `cap` programs per problem."""

    def __init__(self, cap: int) -> None:
        self._cap = cap
        self._programs: set[tuple[str, Hashable]] = set()
        self._counts: Counter[tuple[str, Hashable]] = Counter()

    def drops(self, problem_id: str, program: Hashable, group: Hashable = None) -> Dropped | None:
        """Why the next sample is dropped; ``None`` if it passes. Each `group` of a problem has a cap of its own."""
        if (problem_id, program) in self._programs:
            return Dropped.REPEATED
        self._programs.add((problem_id, program))
        self._counts[problem_id, group] += 1
        return Dropped.OVER_CAP if self._counts[problem_id, group] > self._cap else None


def select(
    candidates: Iterable[TrainingCandidate], program: ProgramOf, rules: SelectionRules, unfit: Unfit = lambda _: None
) -> TrainingSelection:
    """Select the samples to train on from those of all cycles so far, whose order does not matter.

    A later try is kept only if it is correct. First and later tries share a problem's cap; first tries have priority.
    Shorter episodes have priority. An episode that hit a limit is kept only if its problem has no good finished one.
    """
    candidates = list(candidates)
    judged = [c for c in candidates if c.verdict.outcome is not Outcome.JUDGE_ERROR]
    usable = [c for c in judged if _has_regular_end(c) and not _is_failed_repair(c)]
    min_reward = _required_rewards(usable, rules.keep)
    finished_ids = _finished_problems(c for c in usable if reward(c.verdict) >= min_reward[c.sample.problem_id])
    solved_ids = solved_problems(candidates, rules)
    kept: list[TrainingCandidate] = []
    dropped = Counter({Dropped.NOT_JUDGED: len(candidates) - len(judged)})
    duplicates = DuplicateFilter(rules.per_problem)
    for candidate in sorted(judged, key=lambda c: (len(c.history), _length_key(c), random_key(c, rules.seed))):
        problem_id = candidate.sample.problem_id
        if candidate.sample.finish_reason is FinishReason.LENGTH:  # its verdict says little about the model
            dropped[Dropped.CUT_OFF] += 1
        elif reward(candidate.verdict) < min_reward.get(problem_id, _ACCEPTED) or _is_failed_repair(candidate):
            dropped[Dropped.NOT_GOOD_ENOUGH] += 1
        elif _is_cut_off(candidate, finished_ids):
            dropped[Dropped.CUT_OFF] += 1
        elif (reason := unfit(candidate)) is not None:
            dropped[reason] += 1
        elif problem_id in solved_ids:
            dropped[Dropped.SOLVED] += 1
        elif (reason := duplicates.drops(problem_id, program(candidate))) is not None:
            dropped[reason] += 1
        else:
            kept.append(candidate)
    kept.sort(key=lambda c: random_key(c, rules.seed))
    return TrainingSelection(tuple(kept), {reason: dropped[reason] for reason in Dropped if dropped[reason]})


def with_references(
    selection: TrainingSelection, references: Sequence[TrainingCandidate], seed: int
) -> TrainingSelection:
    """Add reference solutions. Each replaces the wrong samples that ``--keep best`` has kept for its problem."""
    ids = {reference.sample.problem_id for reference in references}
    kept = [c for c in selection.kept if c.verdict.passed or c.sample.problem_id not in ids]
    dropped = Counter(selection.dropped) + Counter({Dropped.NOT_GOOD_ENOUGH: len(selection.kept) - len(kept)})
    return TrainingSelection(tuple(sorted([*kept, *references], key=lambda c: random_key(c, seed))), dict(dropped))


def select_randomly(
    candidates: Iterable[TrainingCandidate], count: int, seed: int, unfit: Unfit = lambda _: None
) -> TrainingSelection:
    """Select `count` random samples, whatever their verdicts, to train the control model (the sham).

    If training on these also brings a gain, that gain does not come from the verifier. Samples that were cut off or
    do not fit are dropped as in `select`, because no verifier is needed to notice them. If too few are left, some
    are repeated.
    """
    candidates = list(candidates)
    finished_ids = _finished_problems(candidates)
    usable: list[TrainingCandidate] = []
    dropped: Counter[Dropped] = Counter()
    for candidate in sorted(candidates, key=lambda c: random_key(c, seed)):
        reason = Dropped.CUT_OFF if _is_cut_off(candidate, finished_ids) else unfit(candidate)
        if reason is None:
            usable.append(candidate)
        else:
            dropped[reason] += 1
    kept = tuple(itertools.islice(itertools.cycle(usable), count))
    return TrainingSelection(kept, {**dropped, Dropped.OVER_CAP: max(0, len(usable) - count)})


def _has_regular_end(candidate: TrainingCandidate) -> bool:
    """Whether no limit on tokens has ended a sample. That includes an episode that reached the step limit."""
    return candidate.sample.finish_reason in (FinishReason.STOP, FinishReason.CODE)


def is_whole(sample: Sample) -> bool:
    """Whether the model ended an answer itself, or ``--stop-after-code`` did."""
    return ended_by_itself(sample) or sample.finish_reason is FinishReason.CODE


def _finished_problems(candidates: Iterable[TrainingCandidate]) -> set[str]:
    return {c.sample.problem_id for c in candidates if is_whole(c.sample)}


def _is_cut_off(candidate: TrainingCandidate, finished_ids: set[str]) -> bool:
    """Whether a limit ended a sample. An episode's steps can still be learned, unless its problem has a better one."""
    sample = candidate.sample
    return not _has_regular_end(candidate) or (sample.problem_id in finished_ids and not is_whole(sample))


def _length_key(candidate: TrainingCandidate) -> tuple[int, ...]:
    """A sort key for episodes. It is the same for all single answers."""
    episode = candidate.sample.episode
    return () if episode is None else episode_length(episode)


def _is_failed_repair(candidate: TrainingCandidate) -> bool:
    return bool(candidate.history) and not candidate.verdict.passed


def _required_rewards(candidates: Sequence[TrainingCandidate], keep: Keep) -> dict[str, float]:
    """For each problem, the reward that a sample needs: a pass, or with `Keep.BEST` its best, at least `_COMPILED`."""
    min_reward: dict[str, float] = {}
    for candidate in candidates:
        problem_id = candidate.sample.problem_id
        sample_reward = _ACCEPTED if keep is Keep.ACCEPTED else reward(candidate.verdict)
        min_reward[problem_id] = max(min_reward.get(problem_id, _COMPILED), sample_reward)
    return min_reward


def solved_problems(candidates: Iterable[TrainingCandidate], rules: SelectionRules) -> set[str]:
    """The problems that the model to be trained solves anyway, at the first try."""
    tried, passed = Counter[str](), Counter[str]()
    for candidate in candidates:
        if candidate.of_base and not candidate.history and candidate.verdict.outcome is not Outcome.JUDGE_ERROR:
            tried[candidate.sample.problem_id] += 1
            passed[candidate.sample.problem_id] += candidate.verdict.passed
    return {problem_id for problem_id, count in tried.items() if is_solved(passed[problem_id], count, rules)}


def is_solved(passed: int, tried: int, rules: SelectionRules) -> bool:
    return tried >= rules.solved_samples and passed / tried > rules.solved_above


def random_key(candidate: TrainingCandidate, seed: int) -> bytes:
    """A random sort key that depends only on the sample and the seed, not on the order in a file."""
    sample, tries = candidate.sample, "+" * len(candidate.history)  # gives each try of a sample its own key
    return hashlib.sha256(f"{seed}\0{sample.problem_id}\0{candidate.cycle}\0{sample.index}{tries}".encode()).digest()
