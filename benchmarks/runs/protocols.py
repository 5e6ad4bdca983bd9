"""Does ``--protocol`` do what the harness does? The same answers through both: prompts, programs and verdicts.

The answers are HumanEval's reference solutions in the shapes that models give them: whole, cut off, without imports,
followed by prose. With ``--samples`` they are those of a run that halo-forge has stored, such as

    halo-forge benchmark run --model smollm2-135m --prompts humaneval --protocol evalplus --output x.json

The harness is installed in an environment of its own. It runs in a sandbox without network, because its evaluator
executes what the model wrote. lm-eval also needs the folder ``metrics/code_eval`` of
https://github.com/huggingface/evaluate, which it would otherwise fetch.

    python -m benchmarks.runs.protocols evalplus --python ENV/bin/python --tokenizer DIRECTORY
    python -m benchmarks.runs.protocols lm-eval --python ENV/bin/python --tokenizer DIRECTORY --code-eval DIRECTORY

Limits: problems of HumanEval. What stop sequences cut is not compared, because the answers exist already.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from benchmarks.machine import measured_on
from transformers import AutoTokenizer

from halo_forge.answers.protocols import PROTOCOLS
from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.problems import load_problems
from halo_forge.runs.session.judging import ProtocolVerifier
from halo_forge.sandbox.bubblewrap import find_bwrap
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.solvers.prompts import prompt_for
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Problem, PromptStyle, Sample, SampleForm
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.verdict import judge

REPLAYS = {"evalplus": "replay_evalplus.py", "lm-eval": "replay_lm_eval.py"}
SHOWN = 5
Found = Mapping[str, Mapping[str, Any]]
"""``prompts``, ``programs`` and ``verdicts``, each by problem"""


def shapes(problem: Problem) -> list[str]:
    """The reference solution as models write it."""
    whole = f"{problem.prompt}{problem.solution}"
    more = "def helper(x):\n\treturn x\n\n@staticmethod\ndef other(x):\n    return x\n\nclass A:\n    pass\n\n"
    return [
        str(problem.solution),
        whole,
        whole.partition("\n")[2],  # without the first import
        whole[: int(0.8 * len(whole))],
        f"{whole}\n```\n\nThis isn't hard.\n\n```python\nassert {problem.entry_point}(1) == 2\n```",
        f"{problem.solution}```\n\nThat's all.",
        f"{more}{whole}\n\nX = helper\nY = {problem.entry_point}",
    ]


def ours(
    protocol: HarnessProtocol, problems: list[Problem], answers: dict[str, str], tokenizer: str, *, chat: bool
) -> Found:
    """What halo-forge does."""
    style = PromptStyle.CHAT if chat else PromptStyle.COMPLETION
    settings = SamplingSettings(prompt_style=style, protocol=protocol)
    words = PromptTokenizer(AutoTokenizer.from_pretrained(tokenizer), set(), settings, tokenizer)
    form = SampleForm.SOLUTION if chat else SampleForm.COMPLETION
    samples = {problem.id: Sample(problem.id, 0, answers[problem.id], form) for problem in problems}
    with contextlib.closing(open_sandbox()) as sandbox:
        verifier = ProtocolVerifier(open_verifier("python", JudgeContext(sandbox, protocol.limits)), protocol)
        verdicts = {problem.id: judge(verifier, problem, samples[problem.id]) for problem in problems}
    return {
        "prompts": {problem.id: words.render(prompt_for(problem, words.settings)) for problem in problems},
        "programs": {problem.id: protocol.program(problem, samples[problem.id]) for problem in problems},
        "verdicts": {name: verdict.passed for name, verdict in verdicts.items()},
    }


def theirs(
    name: str, python: Path, problems: list[Problem], answers: dict[str, str], tokenizer: str, code_eval: str | None,
    *, chat: bool,
) -> Found:  # fmt: skip
    """What the harness does, in a sandbox that can write nowhere but to its own /tmp."""
    rows = [
        {
            "task_id": problem.id, "prompt": problem.prompt, "canonical_solution": problem.solution,
            "test": problem.tests, "entry_point": problem.entry_point,
        }
        for problem in problems
    ]  # fmt: skip
    script, environment = Path(__file__).with_name(REPLAYS[name]), python.absolute().parent.parent
    visible = [str(path) for path in (environment, script, Path(tokenizer).resolve())]
    walls = ["--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/tmp"]
    for path in visible:
        walls += ["--ro-bind", path, path]
    if code_eval is not None:
        walls += ["--ro-bind", str(Path(code_eval).resolve()), "/tmp/code_eval"]
    for variable, value in {"HOME": "/tmp", "HF_HOME": "/tmp/hf", "HF_HUB_OFFLINE": "1"}.items():
        walls += ["--setenv", variable, value]
    command = [
        str(find_bwrap()), *walls, "--unshare-all", "--die-with-parent", "--new-session", "--cap-drop", "ALL", "--",
        str(python.absolute()), str(script),
    ]  # fmt: skip
    given = {"problems": rows, "answers": answers, "tokenizer": visible[-1], "chat": chat}
    said = subprocess.run(command, input=json.dumps(given), stdout=subprocess.PIPE, text=True, check=True).stdout
    found: Found = json.loads(said)
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("protocol", choices=REPLAYS)
    parser.add_argument("--samples", type=Path, help="the file NAME.samples.jsonl of a run with HumanEval")
    parser.add_argument("--python", type=Path, required=True, help="the Python in whose environment the harness is")
    parser.add_argument("--tokenizer", required=True, help="a folder with a chat model's tokenizer")
    parser.add_argument("--code-eval", help="for lm-eval: the folder of the metric code_eval")
    parser.add_argument("--base", action="store_true", help="as a base model, which continues the prompt")
    options = parser.parse_args()
    problems = list(load_problems("humaneval", None).problems)
    answers = {problem.id: shapes(problem)[number % len(shapes(problem))] for number, problem in enumerate(problems)}
    if options.samples is not None:
        lines = map(json.loads, options.samples.read_text().splitlines())
        answers = {line["problem_id"]: line["text"] for line in lines if line["index"] == 0}
        problems = [problem for problem in problems if problem.id in answers]
    chat = not options.base
    protocol = PROTOCOLS[options.protocol]
    other = theirs(options.protocol, options.python, problems, answers, options.tokenizer, options.code_eval, chat=chat)
    mine = ours(protocol, problems, answers, options.tokenizer, chat=chat)
    source = "reference solutions in several shapes" if options.samples is None else "what a model wrote"
    print(f"\n## `--protocol {protocol.name}` against the harness: {'chat' if chat else 'base'} model, {source}\n")
    print(f"{measured_on(None, protocol.harness)}\n")
    print(f"{len(problems)} answers to HumanEval.\n")
    print("| | the same | different |\n|---|---|---|")
    for what in ("prompts", "programs", "verdicts"):
        different = [problem.id for problem in problems if mine[what][problem.id] != other[what][problem.id]]
        listed = f": {', '.join(different[:SHOWN])}" if different else ""
        print(f"| {what} | {len(problems) - len(different)} | {len(different)}{listed} |")
        for name in different[:SHOWN]:
            print(f"{what} of {name}\n  here  {mine[what][name]!r}\n  there {other[what][name]!r}", file=sys.stderr)
    print(f"\nPassed: {sum(mine['verdicts'].values())} here, {sum(other['verdicts'].values())} there.")


if __name__ == "__main__":
    main()
