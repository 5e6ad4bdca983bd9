"""LiveCodeBench: its code generation scenario for chat models.

The texts, the stop sequence and the sampling are those of https://github.com/LiveCodeBench/LiveCodeBench (MIT) for
models with a chat template.

Limits: the harness has special prompts for some models, and gives base models a solved example; neither is supported
here. The harness stops a program after 6 s of wall-clock time in a test; here the limit is CPU time.
"""

from __future__ import annotations

from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.types import Limits, Problem, PromptStyle, Sample

_WITH_STARTER_CODE = (
    "You will use the following starter code to write the solution to the problem and enclose your code within "
    "delimiters."
)
_WITHOUT_STARTER_CODE = (
    "Read the inputs from stdin solve the problem and write the answer to stdout (do not directly test on the sample "
    "inputs). Enclose your code within delimiters as follows. Ensure that when the python program runs, it reads the "
    "inputs, runs the algorithm and writes output to STDOUT."
)


def _task(problem: Problem) -> str:
    starter_code = problem.texts["starter_code"]
    return (
        f"### Question:\n{problem.texts['question_content']}\n\n"
        f"### Format: {_WITH_STARTER_CODE if starter_code else _WITHOUT_STARTER_CODE}\n"
        f"```python\n{starter_code or '# YOUR CODE HERE'}\n```\n\n"
        "### Answer: (use the provided format with backticks)\n\n"
    )


def _program(_problem: Problem, sample: Sample) -> str:
    """The code between the last two lines that contain a fence; empty if there are fewer than two such lines."""
    lines = sample.text.split("\n")
    fences = [number for number, line in enumerate(lines) if "```" in line]
    return "\n".join(lines[fences[-2] + 1 : fences[-1]]) if len(fences) > 1 else ""


PROTOCOL = HarnessProtocol(
    name="livecodebench",
    harness="LiveCodeBench of July 2025",
    program=_program,
    temperature=0.2,
    max_tokens=2000,
    samples=10,
    limits=Limits(cpu_s=6.0, memory_mb=1024),
    prompt_style=PromptStyle.CHAT,
    system_prompt=(
        "You are an expert Python programmer. You will be given a question (problem specification) and will generate a "
        "correct Python program that matches the specification and passes all tests."
    ),
    task=_task,
    chat_stop=("###",),
    stops_hosted_models=False,  # only the harness's runner for local weights passes the stop sequence on
    covers=lambda problem: problem.is_of_livecodebench,
    covered="LiveCodeBench's own files",
)
