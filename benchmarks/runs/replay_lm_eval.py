"""lm-evaluation-harness with a model that answers from a file. `protocols.py` runs this in the harness's environment.

It reads problems, answers and the tokenizer's folder from standard input, and writes the prompts that the harness sent,
the programs that it found, and its verdicts. The data set comes from the input instead of a hub.
"""

import json
import os
import sys

given = json.load(sys.stdin)
answer = os.fdopen(os.dup(1), "w")
os.dup2(2, 1)  # the harness prints its progress
os.chdir("/tmp")  # `evaluate` looks for the folder code_eval here
os.environ["HF_ALLOW_CODE_EVAL"] = "1"

import datasets

rows = datasets.Dataset.from_list(given["problems"])
datasets.load_dataset = lambda *_, **__: datasets.DatasetDict(test=rows)

import lm_eval
from lm_eval.api.model import LM
from transformers import AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained(given["tokenizer"])
names = [problem["task_id"] for problem in given["problems"]]


class Replayed(LM):
    """Applies the chat template like the harness's model for transformers, and then answers from the file."""

    tokenizer_name = "replayed"

    def apply_chat_template(self, history: list, add_generation_prompt: bool = True) -> str:
        return tokenizer.apply_chat_template(
            history, tokenize=False, add_generation_prompt=add_generation_prompt,
            continue_final_message=not add_generation_prompt,
        )  # fmt: skip

    def generate_until(self, requests: list, disable_tqdm: bool = False) -> list[str]:
        return [given["answers"][request.doc["task_id"]] for request in requests]

    def loglikelihood(self, requests: list, disable_tqdm: bool = False) -> list:
        raise NotImplementedError

    loglikelihood_rolling = loglikelihood


task = "humaneval_instruct" if given["chat"] else "humaneval"
found = lm_eval.simple_evaluate(
    Replayed(), tasks=[task], apply_chat_template=given["chat"], log_samples=True, confirm_run_unsafe_code=True,
    bootstrap_iters=0,
)  # fmt: skip
prompts, programs, verdicts = {}, {}, {}
for sample in found["samples"][task]:
    name = sample["doc"]["task_id"]
    prompts[name] = sample["arguments"][0][0]
    ((programs[name],),) = sample["filtered_resps"]
    verdicts[name] = bool(sample["pass@1"] == 1)
json.dump({"prompts": prompts, "programs": programs, "verdicts": verdicts}, answer)
