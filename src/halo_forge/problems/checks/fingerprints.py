"""Recognises the same problem in another file or format, by hashes of its prompt's sentences.

Case, layout, comment marks, numbers, quoted words, the names of functions and the examples do not count.

Limits: a problem that was reworded is not recognised. A project is recognised only by its whole prompt, and a task
from a commit by its change.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from halo_forge._util.caching.facts import remembered
from halo_forge._util.counting import counted
from halo_forge.types import Problem

_BLOCK_QUOTE = re.compile(r"\"{3}|'{3}|`{3}")  # removed first, so that `_QUOTED` keeps docstrings and code blocks
_QUOTED = re.compile(r"`[^`\n]*`|\"[^\"\n]*\"|(?<!\w)'[^'\n]*'(?!\w)")  # `a`, "a" or 'a', but no apostrophes
_NOT_LETTERS = re.compile(r"[\W\d_]+")

_CODE_LINE = re.compile(
    r"^[ \t*/#]*+(?:(?:>+|assert|def|import|from \S+ import|using \S+;|package \w+$)(?!\w)|include ?<)[^\n]*"
    r"|^[^\n]{0,200}\{[ \t]*$|^(?:using|public|namespace) [\w. ]+[;(][^\n]*",
    re.MULTILINE,
)
_COMMENT_BREAK = re.compile(r"</?summary>|^[ \t]*+//++ (?=[A-Z][a-z])", re.MULTILINE)  # comments often lack a full stop
_HEADING = re.compile(r"^(?:##+|@@) \w+(?: \w+)?:?[ \t]*$", re.MULTILINE)  # "### Instruction"
_NAME = re.compile(r"\b(?=\w*?(?:_|[a-z][A-Z]))\w++(?:\([^()]{0,200}\))?")  # snake_case or camelCase, with arguments
_LANGUAGE = re.compile(r"\b(?:python|c\+\+|c#|cpp|java|javascript|typescript|golang|rust|php)(?!\w)")
_SENTENCE_END = re.compile(r"(?<=[.!?])\s|[:;](?=\s|$)|(?<=[。！？])|\*/|\n[ \t*/#]*\n")
_OWN_WORDING = frozenset({"your code should pass these tests"})  # halo-forge adds it to the problems of MBPP
_MIN_WORDS = 4  # of a sentence without a full stop; a shorter one is more likely a value in an example
_MIN_BYTES = 20  # of all sentences that identify a problem
# A sentence in so many prompts of a set is its instruction, and describes no problem.
_INSTRUCTION_COUNT, _INSTRUCTION_SHARE, _LEARNED_INSTRUCTION_SHARE = 4, 0.05, 0.5


@dataclass(frozen=True, slots=True)
class Fingerprint:
    """Identifies a problem without showing it. Trained models store these, so the hashes must not change.

    Attributes:
        keys: hashes of the whole problem. Two problems that share one are the same. The first is that of the prompt.
        sentences: the length of each sentence, by its hash.
    """

    keys: tuple[str, ...]
    sentences: Mapping[str, int]

    @classmethod
    def of(cls, problem: Problem) -> Fingerprint:
        return _fingerprint(problem)

    @classmethod
    def of_text(cls, prompt: str, *keys: str) -> Fingerprint:
        """The fingerprint of a prompt that comes without its problem, as in the data of ``sft train``."""
        return cls((_digest(_normalised_text(prompt, None)), *keys), _sentences(prompt))


@remembered(Fingerprint)
def _fingerprint(problem: Problem) -> Fingerprint:
    if is_commit(problem):  # its message says little, but a cherry-pick repeats its change
        return Fingerprint((_digest(problem.solution or problem.hash), problem.hash), {})
    is_mostly_context = problem.is_tree or problem.shared_characters or problem.suffix is not None
    sentences = {} if is_mostly_context else _sentences(problem.prompt)
    return Fingerprint((_digest(normalised(problem)), problem.hash), sentences)


def is_commit(problem: Problem) -> bool:
    return "commit" in problem.metadata


@remembered(str)
def normalised(problem: Problem) -> str:
    """The prompt in lower case, without numbers, quoted words, punctuation, spaces and the name of its entry point.

    If nothing is left, the unchanged prompt.
    """
    return _normalised_text(problem.prompt, problem.entry_point)


def _normalised_text(prompt: str, entry_point: str | None) -> str:
    text = _QUOTED.sub(" ", _BLOCK_QUOTE.sub(" ", prompt.lower()))
    if entry_point is not None:
        text = re.sub(rf"(?<!\w){re.escape(entry_point.lower())}(?!\w)", " ", text)
    return _NOT_LETTERS.sub(" ", text).strip() or prompt


def _sentences(prompt: str) -> dict[str, int]:
    text = _BLOCK_QUOTE.sub("\n\n", prompt.replace("\r\n", "\n"))
    text = _COMMENT_BREAK.sub("\n\n", _CODE_LINE.sub("\n", _HEADING.sub("\n", text)))
    text = _NAME.sub(" ", _QUOTED.sub(" ", text))
    text = _LANGUAGE.sub(" ", text.lower())

    lengths = {}
    for part in _SENTENCE_END.split(text):
        sentence = _NOT_LETTERS.sub(" ", part).strip()
        is_prose = len(set(sentence.split())) >= _MIN_WORDS or part.endswith(tuple(".!?。！？"))
        if sentence and is_prose and sentence not in _OWN_WORDING:
            lengths[_digest(sentence)] = len(sentence.encode())
    return lengths


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:16]


def matches(learned: Sequence[Fingerprint], tested: Sequence[Fingerprint]) -> list[set[int]]:
    """For each of `tested`, the positions in `learned` of the same problem. A learned prompt may say more."""
    positions: dict[str, set[int]] = {}
    for position, fingerprint in enumerate(learned):
        for digest in (*(f"key {key}" for key in fingerprint.keys), *fingerprint.sentences):
            positions.setdefault(digest, set()).add(position)
    # Training data may repeat a problem in several templates, so an instruction has to be more frequent there.
    instructions = _frequent(tested, _INSTRUCTION_SHARE) | _frequent(learned, _LEARNED_INSTRUCTION_SHARE)

    def same_as(fingerprint: Fingerprint) -> set[int]:
        same = {position for key in fingerprint.keys for position in positions.get(f"key {key}", ())}
        # Every sentence has to match, except an instruction that only the tested set has.
        required = [digest for digest in fingerprint.sentences if digest in positions or digest not in instructions]
        if instructions.issuperset(required) or sum(fingerprint.sentences[one] for one in required) < _MIN_BYTES:
            return same
        return same | set.intersection(*sorted((positions.get(digest, set()) for digest in required), key=len))

    return list(map(same_as, tested))


def _frequent(fingerprints: Iterable[Fingerprint], share: float) -> set[str]:
    distinct = {fingerprint.keys[:1]: fingerprint for fingerprint in fingerprints}
    counts = Counter(digest for fingerprint in distinct.values() for digest in fingerprint.sentences)
    limit = max(_INSTRUCTION_COUNT, share * len(distinct))
    return {digest for digest, count in counts.items() if count >= limit}


def among(problems: Sequence[Problem], learned: Sequence[Fingerprint]) -> list[Problem]:
    """The `problems` that are among the `learned` ones."""
    if not learned:
        return []
    found = matches(learned, list(map(Fingerprint.of, counted(problems, "comparing problems"))))
    return [problem for problem, positions in zip(problems, found, strict=True) if positions]
