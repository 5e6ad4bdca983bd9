"""lm-evaluation-harness: its tasks ``humaneval`` for base models and ``humaneval_instruct`` for chat models.

Templates, stop sequences and defaults are those of https://github.com/EleutherAI/lm-evaluation-harness (MIT), run with
``--apply_chat_template`` for chat models. The answer of a chat model starts with the whole prompt again, so that only
the function's body is left to write.

Limits: the harness stops a program after 3 s of wall-clock time, here it is CPU time. It sets no limit on memory.
"""

from __future__ import annotations

from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.types import Limits, Problem, Sample, SampleForm

_STOP = ("\nclass", "\ndef", "\n#", "\nif", "\nprint")


def _program(problem: Problem, sample: Sample) -> str:
    """The prompt followed by the model's text. A chat answer is cut at the fence that closes the prefilled block."""
    text = sample.text if sample.form is SampleForm.COMPLETION else sample.text.partition("```")[0]
    return problem.program_of(text)


PROTOCOL = HarnessProtocol(
    name="lm-eval",
    harness="lm-evaluation-harness 0.4.13",
    program=_program,
    max_tokens=1024,
    limits=Limits(cpu_s=3.0, memory_mb=4096),
    task=(
        "Write a solution to the following problem and make sure that it passes the tests:\n```python\n{prompt}\n```\n"
    ),
    answer_start="Here is the completed function:\n```python\n{prompt}\n",
    chat_stop=_STOP,
    completion_stop=_STOP,
)
