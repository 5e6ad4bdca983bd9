"""The protocol of bigcode-evaluation-harness's task ``humaneval``: completion prompts, even for chat models.

The stop sequences are those of https://github.com/bigcode-project/bigcode-evaluation-harness (Apache-2.0). Sampling is
that of its leaderboard.

Limits: the harness allows 512 tokens for prompt and program together; here the program alone may have 512. The harness
stops a program after 3 s of wall-clock time; here the limit is CPU time. The harness sets no memory limit.
"""

from __future__ import annotations

import re

from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.types import Limits, Problem, PromptStyle, Sample, SampleForm

_STOP = ("\nclass", "\ndef", "\n#", "\n@", "\nprint", "\nif", "\n```", "<file_sep>")


def _program(problem: Problem, sample: Sample) -> str:
    """The prompt and the text up to the first stop sequence. The harness's own outputs are whole programs."""
    if sample.form is SampleForm.SOLUTION:
        return sample.text
    return problem.prompt.strip() + re.split("|".join(map(re.escape, _STOP)), sample.text, maxsplit=1)[0]


PROTOCOL = HarnessProtocol(
    name="bigcode",
    harness="bigcode-evaluation-harness of July 2025",
    program=_program,
    temperature=0.2,
    max_tokens=512,
    samples=50,
    limits=Limits(cpu_s=3.0, memory_mb=4096),
    prompt_style=PromptStyle.COMPLETION,
    completion="{stripped}",
    completion_stop=_STOP,
)
