"""Extracts the program from a model's answer.

The answer may contain markdown fences of all usual shapes, raw code with or without prose around it, reasoning blocks
and special tokens. ``None`` means that it contains no code. Nothing is executed or repaired: the result is a slice of
the answer, or several parts of it joined together. The only things removed are the byte order mark, CR before LF, outer
blank lines, the indentation or quote marks of a block, and what `linking` removes to join files.

`thinking.read` removes the reasoning, and `turn` the special tokens with the text after them.
`blocks` finds the code, `choice` decides which block is the program, and `assembly` adds what it needs from the others.
Both look at the `top_level` of each block. The patterns of all languages are in `syntax`.
A program in a different language is the last resort, because it is what the model answered. `completions` finds where
the continuation of a prompt ends, `infilling` fills in the middle, and `early_stop` finds where an answer can stop.

Limits. This is not a parser: it uses line patterns, and a scanner that knows comments and strings. It can mistake
unfenced prose for code, or the reverse; in doubt, text is kept. Comments alone do not count as code, nor does unfenced
code in a different language. If the chat template opened the reasoning and the text ends before the closing tag, the
reasoning can't be distinguished from an answer, unless `answers.opened_thinking` has restored the opening tag.

Samples that are too long are refused first, because extraction takes time and memory in halo-forge itself, where no
sandbox limits them. Every step takes linear time: patterns are anchored to a line or possessive, and searches beyond a
fence stop after a fixed number of fences.
"""

from __future__ import annotations

import hashlib
import re
import threading
from collections.abc import Iterator
from dataclasses import dataclass, replace

from halo_forge._util.text import indent_of
from halo_forge.answers.extract.blocks import (
    dedent,
    labels,
    parse_blocks,
    rejoined,
    strip_blank_lines,
    unfenced_blocks,
    unwrap,
)
from halo_forge.answers.extract.choice import ExpectedProgram, Fit, choose, gives_input
from halo_forge.answers.extract.completions import reclassify_completion, trim_completion, without_broken_rest
from halo_forge.answers.extract.infilling import with_gap_filled
from halo_forge.answers.extract.linking import without_added_includes
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.answers.requested_part import request_of
from halo_forge.types import Outcome, Problem, Sample, SampleForm, thinking
from halo_forge.types.languages import Language

# A short line that names a file, as a heading or a comment: "**stack.h**", "// File: stack.hpp"
_NAMED_FILE = re.compile(r"^(?!.{0,20}# ?include).{0,60}?(?<![\w-])([\w-]{1,60}\.(?:h|hpp|py|php|sh))\b.{0,30}$", re.M)


def strip_reasoning(text: str) -> str | None:
    """The answer without its thinking; None if the thinking never ended and no answer came before it."""
    return thinking.read(text).answer


def is_only_reasoning(text: str) -> bool:
    """Whether a text ends within its reasoning, and so contains no answer."""
    return strip_reasoning(normalize(text)) is None


def labelled_language(text: str, expected: Language | None = None) -> Language | None:
    """The language that the code fences of an answer name; None if they name none. Reasoning is ignored.

    It is `expected` if any fence names it, and otherwise that of the last fence. Shell blocks count only if there are
    no others, because they usually show how to run the program. This is much cheaper than extraction.
    """
    fence_languages = labels(strip_reasoning(normalize(text[:MAX_CHARACTERS])) or "")
    if expected in fence_languages:
        return expected
    candidates = [label for label in fence_languages if label is not Language.BASH] or fence_languages
    return candidates[-1] if candidates else None


def with_answer_language(problem: Problem, sample: Sample) -> Problem:
    """The problem with its language set to that of the answer, if the problem allows any language."""
    if not problem.any_language or sample.form is not SampleForm.SOLUTION:
        return problem
    language = labelled_language(sample.text, problem.language)
    if language is None or language in (problem.language, Language.BASH):  # a shell block shows how to run a program
        return problem
    return replace(problem, language=language, preamble=None, any_language=False)


def extract_code(text: str, language: str, entry_point: str | None = None) -> str | None:
    """The program in a model's answer, or None if it contains no code."""
    return _extract(text, ExpectedProgram(Language(language), entry_point))


def _extract(text: str, expected: ExpectedProgram) -> str | None:
    answer, language = strip_reasoning(normalize(text)), expected.language
    if answer is None:
        return None
    blocks, outside = parse_blocks(strip_blank_lines(unwrap(without_special_tokens(answer, language))), language)
    blocks = rejoined(blocks, language)
    code = (
        choose(blocks, expected, worst=Fit.OTHER_TAG, own_files=set(_NAMED_FILE.findall(answer)))
        # No fence contains a program in this language, so search the text between them.
        or choose(unfenced_blocks(outside, language), expected, worst=Fit.OTHER_TAG)
        or choose(blocks, expected, worst=Fit.LAST_RESORT)
    )
    return _without_margin(code, expected) if code and language is Language.PYTHON else code


def _without_margin(code: str, expected: ExpectedProgram) -> str:
    """Python code without indentation that is not its own. A function's body and a method keep theirs."""
    margin = indent_of(code)
    if margin == " " and not re.search(r"\n \S", code):  # some servers put a space before each answer
        return code[1:]
    if not margin or re.search(rf"(?m)^{margin}(?:return\b|yield\b|def \w+(?:\[.*\])?\(self\b)", code):
        return code
    name = re.split(r"\W", expected.entry_point)[0] if expected.entry_point else r"\w+"
    is_whole = re.search(rf"(?m)^{margin}(?:def|class) {name}\b", code)
    return dedent(code, margin) if is_whole else code


def normalize(text: str) -> str:
    """The text without a byte order mark, and with LF for CRLF."""
    return text.removeprefix("\ufeff").replace("\r\n", "\n")


THINKING_CUT = "thinking cut: the answer ends before its thinking does, so there is no code in it"
MAX_CHARACTERS = 8 * 1024 * 1024  # per sample; about a hundred times as much as models write
# Each thread's last extraction is kept, because a sample is judged right after its digest is taken.
_last_extraction = threading.local()


@dataclass(frozen=True, slots=True)
class Refusal:
    """Why a sample has no program to compile, and the outcome that it gets for that."""

    outcome: Outcome
    detail: str


def extract_program(problem: Problem, sample: Sample) -> str | Refusal:
    """The program in a sample: the code in an answer, or the part of a completion that follows the prompt."""
    length = len(sample.text)
    if length > MAX_CHARACTERS:
        detail = f"the source has {length} characters; more than {MAX_CHARACTERS} are not looked at"
        return Refusal(Outcome.COMPILE_ERROR, detail)
    if sample.form is SampleForm.PROGRAM:
        return sample.text if sample.text.strip() else Refusal(Outcome.NO_CODE, "no code in the answer")
    if sample.form is SampleForm.COMPLETION:
        return trim_completion(problem, without_special_tokens(sample.text, problem.language))
    arguments = (sample.text, _expected_by(problem))
    if getattr(_last_extraction, "arguments", None) != arguments:
        _last_extraction.arguments, _last_extraction.code = arguments, _extract(*arguments)
    code: str | None = _last_extraction.code
    if code is None:
        return Refusal(Outcome.NO_CODE, THINKING_CUT if is_only_reasoning(sample.text) else "no code in the answer")
    return without_broken_rest(problem, code)


def _expected_by(problem: Problem) -> ExpectedProgram:
    return ExpectedProgram(
        problem.language,
        problem.entry_point,
        problem.tests,
        gives_input(problem),
        request_of(problem),
        problem.preamble,
    )


def shorter_programs(problem: Problem, sample: Sample, program: str) -> Iterator[str]:
    """The sample's `program` without what it took from other blocks, and may not need. Only a compiler can tell.

    A later block might only show how the library defines ``swap`` or ``Option``. And a header of an earlier draft may
    declare a name that the program uses for something else.
    """
    if sample.form is not SampleForm.SOLUTION or sample.text.count("```") <= 2:
        return

    # In the other languages, no compiler would miss a helper that is really needed, so a broken one would be hidden.
    if problem.language.info.main is not None and problem.language is not Language.C:
        shorter = _extract(sample.text, _expected_by(problem)._replace(trusts_library=True))
        if shorter is not None and shorter != program:
            yield shorter
    if (shorter := without_added_includes(program, sample.text)) != program:
        yield shorter


def program_digest(problem: Problem, sample: Sample) -> str | None:
    """A digest of everything in a sample that its verdict depends on; ``None`` if the sample has no program.

    It has 32 hexadecimal digits. Samples with the same digest answer the same problem with exactly the same program, in
    the same form, so the program is joined with the problem in the same way. If the problem has its own test command,
    the digest covers the whole answer, because the command can read it. It also covers the whole answer if the answer
    chooses its language or the reading of the cases, and if the problem is a project.
    """
    problem, sample = with_gap_filled(problem, sample)
    left_out = () if sample.episode is None else sample.episode.left_out  # the verdict names them
    if problem.is_tree:  # the edits of earlier tries count too
        answers = (problem.id, sample.form, *(turn.answer for turn in problem.history), sample.text, *left_out)
        return hashlib.sha256(ascii(answers).encode()).hexdigest()[:32]
    sample = reclassify_completion(problem, sample)
    adapted_problem = with_answer_language(problem, sample)
    program = extract_program(adapted_problem, sample)
    if isinstance(program, Refusal):
        return None
    whole_answer_matters = problem.custom is not None or adapted_problem is not problem
    if problem.language_is_inferred:  # a code block's label may show that the language is another
        whole_answer_matters |= "```" in sample.text and labelled_language(sample.text) is not problem.language
    answer = sample.text if whole_answer_matters or problem.other_readings else ""
    answer = answer or "".join(shorter_programs(adapted_problem, sample, program))
    text = f"{sample.form} {len(problem.id)} {len(program)} {problem.id}{program}{answer}{''.join(left_out)}"
    return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:32]
