"""EvalPlus with a model that answers from a file. `protocols.py` runs this in EvalPlus's own environment.

It reads problems, answers and the tokenizer's folder from standard input, and writes the prompts that EvalPlus sent,
the programs that it found, and its verdicts. EvalPlus's data set is replaced by HumanEval's own file, so its evaluator
gets HumanEval's function ``check`` as the only test.
"""

import json
import os
import sys

given = json.load(sys.stdin)
answer = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)  # EvalPlus prints its progress

from evalplus import codegen
from evalplus.eval import untrusted_check
from evalplus.provider.base import DecoderBase
from evalplus.provider.utility import make_raw_chat_prompt
from transformers import AutoTokenizer

problems = {problem["task_id"]: problem for problem in given["problems"]}
tokenizer = AutoTokenizer.from_pretrained(given["tokenizer"]) if given["chat"] else None
prompts = {}


class Replayed(DecoderBase):
    """Prompts like EvalPlus's decoders for transformers and vLLM, and then answers from the file."""

    def is_direct_completion(self) -> bool:
        return tokenizer is None

    def codegen(self, prompt: str, do_sample: bool = True, num_samples: int = 200) -> list[str]:
        if tokenizer is not None:
            prompt = make_raw_chat_prompt(prompt, self.instruction_prefix, self.response_prefix, tokenizer)
        name = list(problems)[len(prompts)]  # EvalPlus goes through the problems in their order
        prompts[name] = prompt
        return [given["answers"][name].replace("\t", "    ")]


def passes(problem: dict, program: str) -> bool:
    """Whether EvalPlus's evaluator passes a program."""
    tests = f"{problem['prompt']}    pass\n{problem['test']}"
    code = f"{program}\n_tests = {{}}\nexec({tests!r}, _tests)\n"
    name = problem["entry_point"]  # some tests call the solution by its name
    code += f"def _passes():\n    _tests[{name!r}] = {name}\n    _tests['check']({name})\n    return True\n"
    status, _ = untrusted_check("humaneval", code, [[]], "_passes", [True], 0, [0.0], fast_check=True)
    return status == "pass"


codegen.get_human_eval_plus = lambda version: problems
codegen.make_model = lambda model, instruction_prefix, response_prefix, **_: Replayed(
    model, instruction_prefix=instruction_prefix, response_prefix=response_prefix
)
with open(codegen.run_codegen("replayed", "humaneval", root="/tmp/evalplus", greedy=True, bs=1)) as lines:
    programs = {line["task_id"]: line["solution"] for line in map(json.loads, lines)}
verdicts = {name: passes(problems[name], program) for name, program in programs.items()}
json.dump({"prompts": prompts, "programs": programs, "verdicts": verdicts}, answer)
