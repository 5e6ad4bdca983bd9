"""Recognises answer faults, such as empty or looping answers, which point to a wrong prompt or wrong settings.

Every model writes a few such answers, so `results.caveats.answers` reports a fault only if many samples have it.
The checks run on every failed sample, so they are cheap patterns, and report nothing when in doubt.
"""

from __future__ import annotations

import re
import zlib
from dataclasses import dataclass, replace
from enum import StrEnum

from halo_forge._util.text import without_spaces
from halo_forge.advice import say, say_all
from halo_forge.answers.extract import extract_program, strip_reasoning, with_answer_language
from halo_forge.answers.extract.blocks import find_fences, parse_blocks
from halo_forge.answers.extract.completions import has_ended, is_chat_answer
from halo_forge.answers.protocols import PROTOCOLS
from halo_forge.errors import option_of
from halo_forge.results.schema import Result
from halo_forge.solvers.prompts import COMPLETE_CODE, COMPLETE_FUNCTION
from halo_forge.types import FinishReason, Outcome, Problem, PromptStyle, Sample, SampleForm, TestStyle, Verdict
from halo_forge.types.languages import Language
from halo_forge.version import FIRST_PROMPT_REVISION, PROMPT_REVISION


class AnswerFault(StrEnum):
    """What is wrong with an answer. The values are kinds of caveat."""

    EMPTY = "empty_answers"
    REPEATS_PROMPT = "repeated_prompt"
    NO_BODY = "no_body"
    LOOPS = "looping_answers"
    CHAT_AS_COMPLETION = "chat_as_completion"
    TOKEN_MARKERS = "token_markers"


MIN_SAMPLES, MIN_SHARE = 3, 0.1  # a fault is reported only if this many samples, and this share, have it
DESCRIPTIONS = {
    AnswerFault.EMPTY: "are empty",
    AnswerFault.REPEATS_PROMPT: "repeat the question instead of answering it",
    AnswerFault.NO_BODY: "leave the function without a body",
    AnswerFault.LOOPS: "repeat themselves until they are cut off",
    AnswerFault.CHAT_AS_COMPLETION: "are chat answers and not completions",
    AnswerFault.TOKEN_MARKERS: "have a tokenizer's markers in place of their spaces",
}
"""Each completes "5 of 16 samples …"."""

WHOLE_PROGRAM_STYLES = (TestStyle.COMPILE, TestStyle.OUTPUT, TestStyle.CHECKER, TestStyle.INTERACTIVE)
_ANSWERED_FINISH_REASONS = (FinishReason.STOP, FinishReason.CODE, FinishReason.LENGTH, FinishReason.UNKNOWN)
_NO_PROGRAM_OUTCOMES = (Outcome.NO_CODE, Outcome.COMPILE_ERROR)
_QUOTED_CHARACTERS = 40  # an answer repeats the question if it starts with this much of it
_INSTRUCTION_PREFIXES = tuple(wording.partition("{")[0] for wording in (COMPLETE_CODE, COMPLETE_FUNCTION))
# An answer loops if its last 50 characters occur 4 times within its last 3000.
_LOOP_UNIT, _LOOP_REPEATS, _LOOP_WINDOW = 50, 4, 3000
_NUMBER = re.compile(r"\d+")  # numbers are ignored, because a loop may count: "test 1", "test 2", …
# It also loops if zlib shrinks its last 800 bytes to a fifth: "int a = 0;", "int b = 0;", …
_COMPRESSED_WINDOW, _LOOP_COMPRESSION = 800, 5
_INDENTATION = re.compile(r"^[ \t]+", re.MULTILINE)
_SPACE_MARKERS = "\u0120\u2581"  # of byte-level BPE, and of SentencePiece
_ADVISED_PENALTY = 1.1
_CHAT_SETTINGS = ("stop_after_code", "thinking", "think_budget", "reasoning_effort")
_MORE_TEXT = "_more_text_"  # stands for what the model would have written next
_CLASS = re.compile(r"\b(?:class|struct) (\w+)")  # its constructor has the same name, and may be empty
_UNINDENTED_BODY = re.compile(r"^(?:return|for|while|if(?! __name__))\b", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class _FunctionSyntax:
    """Patterns for the parts of a function."""

    last_line_before_body: re.Pattern[str]
    signature: re.Pattern[str]  # what follows the name
    empty_body: re.Pattern[str]  # only white space, comments and placeholders, and then the end of the body


_PYTHON_SYNTAX = _FunctionSyntax(
    last_line_before_body=re.compile(r"""(?:def |async def |[)\s]).*(?::|"{3}|'{3})"""),  # of a signature or docstring
    signature=re.compile(r"\s*\(.{0,1000}?\)[^:\n]{0,200}:", re.S),  # (a, b) -> int:
    empty_body=re.compile(
        r"""(?s)(?>(?:\s+|#[^\n]*|[rR]?("{3}|'{3}).*?\1|pass\b|\.\.\.|raise NotImplementedError[^\n]*)*)"""
        r"(?:\Z|```|(?<=\n)\S)"  # the end of the text, a code fence, or an unindented line
    ),
)
_BRACE_SYNTAX = _FunctionSyntax(
    last_line_before_body=re.compile(r".*\{"),
    signature=re.compile(r"\s*\([^;{}()]{0,1000}\)[^;{}()\n]{0,200}\s*\{"),  # (int a) const {
    # The closing brace has to end its line, or else the braces may be a type, such as interface{}.
    empty_body=re.compile(r"(?>(?:\s+|//[^\n]*|/\*.*?\*/|\.\.\.)*)(?:\Z|```|\};?\s*$)", re.S | re.M),
)


def fault_of(problem: Problem, sample: Sample, verdict: Verdict) -> AnswerFault | None:
    """The fault of a judged sample, or ``None`` if no `AnswerFault` applies."""
    text = sample.text
    if sample.finish_reason is FinishReason.LOOP:
        return None if verdict.passed else AnswerFault.LOOPS
    if sample.episode is not None or sample.finish_reason not in _ANSWERED_FINISH_REASONS:
        return None
    if not verdict.passed and " " not in text and any(marker in text for marker in _SPACE_MARKERS):
        return AnswerFault.TOKEN_MARKERS
    if problem.suffix is not None:  # in fill-in-the-middle, no code or a bare `pass` may be right
        return AnswerFault.LOOPS if _is_cut_in_a_loop(problem, sample, verdict) else None
    if sample.form is SampleForm.COMPLETION and is_chat_answer(text):
        return AnswerFault.CHAT_AS_COMPLETION
    if verdict.passed:
        return None
    if not text or text.isspace():
        has_other_cause = sample.form is SampleForm.PATCH or sample.reasoning  # no file changed, or it only thought
        return None if has_other_cause else AnswerFault.EMPTY
    if _repeats_question(problem, sample, verdict):
        return AnswerFault.REPEATS_PROMPT
    if sample.finish_reason is FinishReason.LENGTH:
        return AnswerFault.LOOPS if _is_cut_in_a_loop(problem, sample, verdict) else None
    if not _lacks_body(problem, sample.form, text):  # this spares most samples the slower extraction
        return None
    program = extract_program(problem, sample)  # the empty function may only be a draft
    return AnswerFault.NO_BODY if isinstance(program, str) and _lacks_body(problem, sample.form, program) else None


def is_code_cut(problem: Problem, sample: Sample, verdict: Verdict) -> bool:
    """Whether the token limit came within the code, or before any. Text after a closed block counts as explanation."""
    if sample.finish_reason is not FinishReason.LENGTH:
        return False
    continued = f"{sample.text}\n{_MORE_TEXT}"
    if problem.is_tree and problem.suffix is None:
        answer = strip_reasoning(continued) or ""
        if verdict.outcome is Outcome.NO_CODE or not find_fences(answer):  # an unfenced edit does not show its end
            return verdict.outcome in (Outcome.NO_CODE, Outcome.BAD_EDIT)
        blocks, _ = parse_blocks(answer, problem.language)
        return any(_MORE_TEXT in block.code for block in blocks)  # a block that is still open is one of the edits
    if sample.form is SampleForm.COMPLETION and not is_chat_answer(sample.text):
        return not has_ended(problem, sample.text)

    ends_with_fence = sample.text.rstrip().endswith(("```", "\n``", " ``"))  # more text would break this fence
    solution = replace(sample, form=SampleForm.SOLUTION, text=sample.text if ends_with_fence else continued)
    program = extract_program(with_answer_language(problem, solution), solution)
    return not isinstance(program, str) or _MORE_TEXT in program


def _repeats_question(problem: Problem, sample: Sample, verdict: Verdict) -> bool:
    text = sample.text
    start = text[: 2 * _QUOTED_CHARACTERS].lstrip()
    if problem.prompt_starts_program:  # it is normal to repeat the code, but not the instruction around it
        if not start.startswith(_INSTRUCTION_PREFIXES):
            return False
        program = extract_program(problem, replace(sample, form=SampleForm.SOLUTION))
        return not isinstance(program, str) or without_spaces(program) in without_spaces(problem.prompt)
    question = problem.prompt[: 2 * _QUOTED_CHARACTERS].strip()[:_QUOTED_CHARACTERS]
    has_no_program = verdict.outcome in _NO_PROGRAM_OUTCOMES and "```" not in text.replace(problem.prompt.strip(), "")
    return has_no_program and bool(question) and start.startswith(question)


def _is_cut_in_a_loop(problem: Problem, sample: Sample, verdict: Verdict) -> bool:
    return not verdict.passed and _ends_in_a_loop(sample.text) and is_code_cut(problem, sample, verdict)


def _ends_in_a_loop(text: str) -> bool:
    end = _NUMBER.sub("0", text[-_LOOP_WINDOW:])
    if end.count(end[-_LOOP_UNIT:]) >= _LOOP_REPEATS:
        return True
    unindented = _INDENTATION.sub("", text[-_LOOP_WINDOW:]).encode(errors="replace")[-_COMPRESSED_WINDOW:]
    return len(unindented) > _LOOP_COMPRESSION * len(zlib.compress(unindented))


def _lacks_body(problem: Problem, form: SampleForm, text: str) -> bool:
    """Whether the completion, or every definition of the tested function in the text, has an empty body."""
    is_python = problem.language is Language.PYTHON
    if is_python and _UNINDENTED_BODY.search(text):
        return False
    syntax = _PYTHON_SYNTAX if is_python else _BRACE_SYNTAX
    body_starts = []
    if form is SampleForm.COMPLETION and problem.test_style not in WHOLE_PROGRAM_STYLES:
        last_line = problem.prompt.rstrip().rpartition("\n")[2]
        body_starts = [0] if syntax.last_line_before_body.fullmatch(last_line) else []
    function = (problem.entry_point or "").rpartition(".")[2].removesuffix("()")  # add, for Solution().add
    if function and function not in _CLASS.findall(text):
        name = f"def {function}" if is_python else f" {function}"
        for occurrence in re.finditer(re.escape(name), text):
            if (signature := syntax.signature.match(text, occurrence.end())) is not None:
                body_starts.append(signature.end())
    return bool(body_starts) and all(syntax.empty_body.match(text, start) for start in body_starts)


def remedy(fault: AnswerFault, result: Result) -> str:
    """What to do about a fault that many of a result's samples have."""
    if fault is AnswerFault.TOKEN_MARKERS:
        return "their tokens were not decoded, so check the tokenizer's files and the version of the server"
    run = result.run_record
    if not run.is_generated:  # the samples came from a file
        if fault is AnswerFault.CHAT_AS_COMPLETION:
            return "other harnesses would append them to the prompt, so store them under the key 'solution'"
        return "check the prompts with which they were generated, or let benchmark run generate them"
    is_completion = run.has_completion_prompts
    protocol = run.protocol.name
    # The options that need a chat.
    in_the_way = [say("[[--tries]]"), say("[[--feedback]]")] if result.max_tries > 1 else []
    in_the_way += [option_of(name) for name in _CHAT_SETTINGS if getattr(run.sampling, name) is not None]
    completion = say("[[--prompt-style completion]]") + (
        say(" without ", say_all(" or ", in_the_way)) if in_the_way else ""
    )
    if fault is AnswerFault.LOOPS:
        has_penalty = (run.sampling.repetition_penalty or 1) >= _ADVISED_PENALTY
        option = (
            say("a higher [[--repetition-penalty]]")
            if has_penalty
            else say(f"[[--repetition-penalty {_ADVISED_PENALTY}]]")
        )
        penalty = say(option, " ends most loops, and a higher token limit does not")
        return penalty if is_completion else say("if this is a base model, give ", completion, "; else ", penalty)
    # For the other faults, suspect the prompt's wording first, then its style.
    depends_on_wording = fault is AnswerFault.NO_BODY or (fault is AnswerFault.EMPTY and is_completion)
    harness = PROTOCOLS.get(protocol or "")
    has_no_chat = harness is not None and harness.prompt_style is PromptStyle.COMPLETION
    if has_no_chat or (depends_on_wording and protocol is not None):
        return say(
            f"the prompt of [[--protocol {protocol}]] may not suit this model; measure it without that option too"
        )
    if depends_on_wording and run.sampling.prompt_revision == FIRST_PROMPT_REVISION:
        return say(f"the prompts of revision 1 are known to cause that; give [[--prompt-revision {PROMPT_REVISION}]]")
    if run.model.is_function:  # it refuses --prompt-style
        return "check what the function sends to its model, and what it returns"
    if is_completion or fault is AnswerFault.CHAT_AS_COMPLETION:
        return say("if this is a chat model, give [[--prompt-style chat]]")
    if fault is AnswerFault.NO_BODY:
        return say("if the prompts are code, ", completion, " lets the model continue the function itself")
    return say("if this is a base model, give ", completion)
