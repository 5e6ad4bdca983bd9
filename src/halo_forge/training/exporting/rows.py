"""The columns of each format of ``data export``, as TRL and verl document them (docs/reference/export.md).

Every row is a conversation, so that the trainer applies the chat template of the model that it trains. Thinking is in
a message's ``reasoning_content``, which only the templates of thinking models read.
"""

from __future__ import annotations

import ast
import json
import warnings
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from halo_forge.answers.code_blocks import code_block
from halo_forge.answers.extract import extract_code
from halo_forge.answers.extract.completions import reclassify_completion, trim_completion
from halo_forge.answers.extract.turn import without_special_tokens
from halo_forge.answers.lexer import JAVASCRIPT
from halo_forge.models.base import SamplingSettings
from halo_forge.runs.estimates.planning import estimated_tokens
from halo_forge.solvers.prompts import chat_messages
from halo_forge.training.examples.episodes import episode_conversations
from halo_forge.training.examples.tokenized import ignores_special_tokens, split_thinking
from halo_forge.training.exporting.samples import SelectedSample
from halo_forge.types import JSONObject, Language, Problem, PromptStyle, SampleForm
from halo_forge.verifiers.inside.source import UNPARSABLE, compile_completion
from halo_forge.verifiers.joining import ProgramParts
from halo_forge.verifiers.joining.modules import link_modules
from halo_forge.verifiers.languages import bash, javascript
from halo_forge.verifiers.registry import lexer_of


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the file."""

    columns: JSONObject
    problem_hash: str
    kinds: tuple[str, ...]  # for the summary, such as "accepted" or "failed" for each sample in it

    @property
    def tokens(self) -> int:
        """An estimate for the longest sequence that a trainer makes of this row. Its tokenizer is not known."""

        def tokens_of(column: str) -> int:
            if column not in self.columns:
                return 0
            return estimated_tokens(json.dumps(self.columns[column], ensure_ascii=False))

        answer = max(map(tokens_of, ("completion", "chosen", "rejected")))
        return tokens_of("tools") + (tokens_of("messages") or tokens_of("prompt") + answer)

    def line(self) -> bytes | None:
        """The row as a line of JSON; ``None`` if it has a lone surrogate, which no trainer's loader can read."""
        try:
            return json.dumps(self.columns, ensure_ascii=False).encode() + b"\n"
        except UnicodeEncodeError:
            return None


def sft(answers: Sequence[SelectedSample], *, has_context: bool, has_tools: bool) -> Iterator[Row]:
    """The conversations of one problem's answers.

    All rows of a file need the same columns. So `has_context` says whether any row has replies that must not be
    learned, and `has_tools` whether any row has tools.
    """
    for answer in answers:
        for number, (prompt, completion, tools) in enumerate(_conversations(answer)):
            columns: JSONObject = {"messages": [*prompt, *completion]}
            if has_context:
                # Failed tries and an agent program's few-shot examples must stay out of the loss. TRL takes that from
                # the columns `prompt` and `completion`, and other trainers from `weight`.
                context = [message | {"weight": 0} if message["role"] == "assistant" else message for message in prompt]
                columns = {"messages": [*context, *completion], "prompt": prompt, "completion": completion}
            if has_tools:
                columns["tools"] = tools
            row = _row(columns, answer)
            yield replace(row, kinds=()) if number else row  # count only an episode's first row


def _conversations(answer: SelectedSample) -> Iterator[tuple[list[JSONObject], list[JSONObject], list[JSONObject]]]:
    """For each row of a sample: the messages before the first reply to learn, the other messages, and the tools."""
    if answer.sample.episode is None:
        yield _prompt(answer), _completion(answer), []
        return
    for conversation in episode_conversations(answer.sample.episode):
        messages, first_answer = conversation.messages, conversation.answers[0]
        yield messages[:first_answer], messages[first_answer:], list(conversation.tools)


def pairs(answers: Sequence[SelectedSample], dropped: Counter[str]) -> Iterator[Row]:
    """Pairs of an accepted and a failed answer, for DPO. Answers without a partner are counted in `dropped`."""
    accepted = [answer for answer in answers if answer.passed]
    failed = [answer for answer in answers if not answer.passed]
    dropped["no partner with the opposite verdict"] += abs(len(accepted) - len(failed))
    for chosen, rejected in zip(accepted, failed, strict=False):
        columns = {"prompt": _prompt(chosen), "chosen": _completion(chosen), "rejected": _completion(rejected)}
        yield _row(columns, chosen, rejected)


def kto(answers: Sequence[SelectedSample]) -> Iterator[Row]:
    for answer in answers:
        yield _row({"prompt": _prompt(answer), "completion": _completion(answer), "label": answer.passed}, answer)


def _row(columns: JSONObject, *answers: SelectedSample) -> Row:
    problem = answers[0].problem
    return Row(columns | {"problem_id": problem.id}, problem.hash, tuple(map(_kind, answers)))


def _kind(answer: SelectedSample) -> str:
    if not answer.passed:
        return "failed"
    if answer.sample.episode is not None:
        return "accepted episodes"
    return "accepted after feedback" if answer.problem.history else "accepted"


def _prompt(answer: SelectedSample) -> list[JSONObject]:
    return chat_messages(answer.problem, answer.prompting)


def _completion(answer: SelectedSample) -> list[JSONObject]:
    """The model's messages. A program without prose gets a code block, as a chat model would write it."""
    problem = answer.problem
    sample = reclassify_completion(problem, answer.sample)
    thought, text = split_thinking(sample)
    if sample.form is SampleForm.COMPLETION:
        text = code_block(_completed_program(problem, text), problem.language.value)
    elif sample.form is SampleForm.PROGRAM:
        text = code_block(text, problem.language.value)
    elif ignores_special_tokens(problem):
        text = without_special_tokens(text, problem.language)
        is_from_chat = answer.prompting.prompt_style is PromptStyle.CHAT  # its prompt may have asked for bare code
        if not is_from_chat and not problem.is_tree and (program := _bare_program(problem, text)) is not None:
            text = code_block(program, problem.language.value)
    return [{"role": "assistant", "content": text, **({"reasoning_content": thought} if thought else {})}]


def _completed_program(problem: Problem, completion: str) -> str:
    """The program that the judge makes of a completion, without the tests. A whole program keeps its ``main``."""
    code = trim_completion(problem, without_special_tokens(completion, problem.language))
    if problem.tests is None:
        return problem.program_of(code)
    if problem.language is Language.PYTHON:
        # The judge repairs a body that has lost its indentation, as when a tool has stripped the text.
        with suppress(*UNPARSABLE), warnings.catch_warnings(action="ignore"):  # about invalid escape sequences
            _, repaired = compile_completion(problem.prompt, code)
            if repaired is not None:
                return ast.unparse(repaired)
        return problem.program_of(code)

    if problem.language is Language.PHP:
        code = code.rstrip().removesuffix("?>")  # a closing brace after it would be printed, not run
    parts = ProgramParts(problem.prompt, code.rstrip(), True, problem.tests, problem.entry_point, marker="")
    if problem.language is Language.BASH:
        return bash.complete_function(parts)
    if (lexer := lexer_of(problem.language)) is None:
        return problem.program_of(code)
    if (opened_by_prompt := lexer.depth(problem.prompt)) <= 0:
        # The judge drops the examples in JavaScript, unless the tests import the answer.
        if lexer is JAVASCRIPT and link_modules(parts.prompt_and_answer, parts.tests, parts) is None:
            return javascript.answer_and_tests(parts)[0].rstrip()
        return problem.program_of(code)
    function, class_ends = parts.complete_function(lexer)
    is_closed = lexer.depth(function) < opened_by_prompt  # otherwise the end of its class would seem to close it
    return function + class_ends if is_closed else function


def _bare_program(problem: Problem, text: str) -> str | None:
    """The code of an answer that has nothing else, or that closes a block which its prompt has opened."""
    code = extract_code(text, problem.language.value, problem.entry_point)
    parts = (text, text.partition("\n```")[0])
    return next((part for part in parts if code is not None and code.split() == part.split()), None)


def grpo(problem: Problem, ground_truth: str) -> Row:
    """A problem for TRL's GRPOTrainer with `halo_forge.rewards.code_reward`."""
    prompt = chat_messages(problem, SamplingSettings())
    return Row({"prompt": prompt, "ground_truth": ground_truth, "problem_id": problem.id}, problem.hash, ("problems",))


def verl(problem: Problem, ground_truth: str, set_name: str) -> Row:
    """A problem for verl with `halo_forge.rewards.compute_score`."""
    columns = {
        "data_source": set_name,
        "prompt": chat_messages(problem, SamplingSettings()),
        "ability": "code",
        "reward_model": {"style": "rule", "ground_truth": ground_truth},
        # verl groups a problem's answers by `index` where it has no id of its own. The number fits an int64.
        "extra_info": {"id": problem.id, "index": int(problem.hash[:15], 16)},
    }
    return Row(columns, problem.hash, ("problems",))
