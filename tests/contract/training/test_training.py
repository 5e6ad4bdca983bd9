"""Training with small models: what counts in the loss, what comes out, that it comes out twice, and what is refused.

The models have random weights, and the first tokens of a real tokenizer, which pads with the token that ends an answer.
"""

from __future__ import annotations

import json
import shutil
import string
import threading
from collections.abc import Callable
from dataclasses import replace
from importlib.resources import files
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import TrainingError, UserError
from halo_forge.models.base import GenerationRequest, SamplingSettings
from halo_forge.models.messages import Request
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.settings.enums import Layers
from halo_forge.solvers.prompts import prompt_for
from halo_forge.solvers.single import SingleTurn
from halo_forge.training import child, done_marker
from halo_forge.training.checkpoints import Checkpoints
from halo_forge.training.examples.conversations import plain_example
from halo_forge.training.examples.tokenized import (
    IGNORED,
    Example,
    from_teacher,
    load_tokenizer,
    read_examples,
    to_example,
    write_examples,
)
from halo_forge.training.job import ADAPTER, FIGURES, FINAL_MODEL, Job, TrainSettings, check_figures, read_figures
from halo_forge.training.machine.memory import describe_base
from halo_forge.training.machine.resources import model_bytes
from halo_forge.training.raft.phases import Trainer
from halo_forge.training.raft.plan import CyclePaths
from halo_forge.types import FinishReason, Language, Problem, PromptStyle, Sample, SampleForm
from halo_forge.types.events import Counted, Done, Event, Note, Waiting

pytest.importorskip("trl", reason="training is not installed (trl)")
pytest.importorskip("gguf", reason="the model cannot be unpacked for training (gguf)")

import peft
import tokenizers
import torch
import transformers
from safetensors.torch import load_file, save_file

from halo_forge.models.transformers.engine import TransformersEngine
from halo_forge.training.trainer import activations, layers
from halo_forge.training.trainer import lora_trainer as train
from support.models.small_models import ARCHITECTURES, GREEDY, random_weights, samples_of, small_model

pytestmark = [
    pytest.mark.extended,
    pytest.mark.engines,
    pytest.mark.filterwarnings("ignore"),  # four libraries warn of each other
    pytest.mark.usefixtures("one_thread"),
]

END = 2  # of an answer and of a padded row, of the small models and of the real one
EXAMPLES = [Example(tuple(range(50, 70 + 3 * i)), (100 + i, 200, 300 + i, END), f"p/{i}", 1, i) for i in range(3)]
SETTINGS = TrainSettings(batch=1, micro_batch=1, bf16=False)
ONE_PASS = replace(SETTINGS, epochs=1, steps=0)
ASK = Problem("p", "Say hello.", Language.PYTHON)
FEW_LAYERS = 2  # a layer costs as much time as any, however narrow it is


@pytest.fixture(scope="module")
def shared_base(small_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A small model."""
    place = tmp_path_factory.mktemp("shared") / "base"
    small_model("llama", small_directory, place, num_hidden_layers=FEW_LAYERS)
    return place


@pytest.fixture(scope="module")
def small_tokenizer(small_directory: Path) -> Any:
    return transformers.AutoTokenizer.from_pretrained(small_directory)


@pytest.fixture
def base(shared_base: Path, tmp_path: Path) -> Path:
    """The same model in a directory of the test's own."""
    return Path(shutil.copytree(shared_base, tmp_path / "base"))


def job(base: Path, name: str = "job", settings: TrainSettings = SETTINGS, examples: Any = None) -> Job:
    """A training from `base`, beside it."""
    place = base.with_name(name)
    place.mkdir()
    write_examples(place / "examples.jsonl", EXAMPLES if examples is None else examples)
    return Job(base, place / "examples.jsonl", place, settings)


def quiet(**_message: object) -> None:
    """Nobody listens."""


def trained(given: Job) -> train.LoraTrainer:
    """Done, in this process, with its figures written."""
    trainer = train.LoraTrainer(given, quiet)
    trainer.train()
    given.write_figures(trainer.compare_and_save())
    return trainer


@pytest.fixture(scope="module")
def finished(shared_base: Path) -> Job:
    """A training from a small model, with all that it leaves."""
    given = job(shared_base)
    trained(given)
    return given


def losses(given: Job) -> list[float]:
    return [step.loss for step in read_figures(given.place / FIGURES).steps]


def test_a_model_without_one_hidden_size_is_refused_in_the_plan(tmp_path: Path) -> None:
    transformers.AutoConfig.for_model("blt").save_pretrained(tmp_path)
    save_file({"weight": torch.zeros(1)}, tmp_path / "model.safetensors")
    with pytest.raises(UserError, match="blt has no hidden_size"):
        describe_base(tmp_path)


def test_weights_of_an_unnamed_type_have_the_type_of_their_headers(base: Path) -> None:
    in_float32 = model_bytes(base)
    file = base / "model.safetensors"
    save_file({name: tensor.half() for name, tensor in load_file(file).items()}, file)
    edit(base / "config.json", dtype=None)
    assert model_bytes(base) == in_float32 // 2


# What counts in the loss


def test_a_samples_own_tokens_are_learnt(model_directory: Path) -> None:
    """Those of the real model, prompt and answer, as the engine had them."""
    settings = SamplingSettings(temperature=0.0, max_tokens=60)
    sampler = SingleTurn(TransformersEngine(model_directory, settings, 400))
    (sample,) = sampler.generate([GenerationRequest(ASK, 0, 1)], threading.Event())
    assert sample.finish_reason is FinishReason.STOP, "the answer has to end for this test"
    assert sample.token_ids is not None
    words = load_tokenizer(model_directory, settings)
    found = to_example(words, ASK, sample, 3)
    assert found.answer == sample.token_ids
    assert len(found.prompt) == sample.prompt_tokens
    assert (found.problem_id, found.cycle, found.index) == ("p", 3, 0)
    assert found.answer[-1] == END
    assert found.answer.count(END) == 1
    assert found.labels == [IGNORED] * len(found.prompt) + list(sample.token_ids)
    assert found.input_ids == [*found.prompt, *sample.token_ids]
    assert words.decode(found.prompt, found.answer) == sample.text


TEXTS = ("def f():\n    return 1\n", " leading", "", "ends with a newline\n", "ü 你好 🙂")
NO_END = (None, (), (504, 338))  # tokens that were not kept, or cut by a stop sequence before the end


@pytest.mark.parametrize("style", [PromptStyle.CHAT, PromptStyle.COMPLETION])
def test_a_text_alone_gets_its_tokens_and_its_end(model_directory: Path, style: PromptStyle) -> None:
    words = load_tokenizer(model_directory, SamplingSettings(prompt_style=style))
    tokenizer = transformers.AutoTokenizer.from_pretrained(model_directory)
    for text, ids in product(TEXTS, NO_END):
        found = to_example(words, ASK, Sample("p", 0, text, token_ids=ids), 1)
        assert found.answer[-1] == words.eos_token_id == END
        assert found.answer.count(END) == 1
        assert tokenizer.decode(found.answer[:-1]) == text
        assert tokenizer.decode(found.prompt) == words.render(prompt_for(ASK, words.settings))
        assert found.labels.count(IGNORED) == len(found.prompt)


def test_a_model_that_knows_several_ends_keeps_the_one_it_wrote(model_directory: Path) -> None:
    words = load_tokenizer(model_directory, SamplingSettings())
    for end in words.eos_token_ids:
        assert to_example(words, ASK, Sample("p", 0, words.token_text(104), token_ids=(104, end)), 1).answer == (
            104,
            end,
        )


@pytest.mark.parametrize("stop", [(), ("\n",)])
def test_what_follows_a_stop_sequence_that_was_applied_late_is_not_learned(
    model_directory: Path, stop: tuple[str, ...]
) -> None:
    """Token healing keeps this stop sequence from the engine, so the model writes on to its end token."""
    settings = SamplingSettings(prompt_style=PromptStyle.COMPLETION, stop=stop)
    words = load_tokenizer(model_directory, settings)
    problem = Problem("p", "def f():\n", Language.PYTHON, tests="f()", prompt_is_code=True)
    request, written = Request(prompt_for(problem, settings), 0, 1), "\n    return 1\n    # unjudged"
    ids = (*words.encode_answer("\n"), *words.encode_answer(written[1:]), END)  # not how the text is tokenized
    reply = words.to_reply(request, words.encode(request.prompt), ids, written, FinishReason.STOP)
    assert ("unjudged" in reply.text) != bool(stop)

    example = to_example(
        words, problem, Sample("p", 0, reply.text, SampleForm.COMPLETION, token_ids=reply.token_ids), 1
    )
    assert example.answer == ((*words.encode_answer("\n    return 1"), END) if stop else ids)


@pytest.mark.parametrize(
    "taught",
    [
        Sample("p", 0, "<think>\nHm.\n</think>\n\nhello", token_ids=(7, END)),
        Sample("p", 0, "Hm.\n</think>\n\nhello"),
        Sample("p", 0, "<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>final<|message|>hello"),
        Sample("p", 0, "hello", reasoning="Hm."),
        Sample("p", 0, "<think>Hm.</think>hello", SampleForm.COMPLETION),  # it is judged as a chat answer
    ],
)
@pytest.mark.parametrize(
    ("template", "thinking", "learned"),
    [
        ("smollm2", None, "hello"),
        ("qwen3_instruct_2507", None, "hello"),
        ("qwen3", False, "hello"),
        ("qwen3", None, "<think>\nHm.\n</think>\n\nhello"),
        ("qwen3_thinking_2507", None, "Hm.\n</think>\n\nhello"),
    ],
)
def test_a_teachers_thinking_is_learned_only_by_a_student_that_thinks(
    small_tokenizer: Any, taught: Sample, template: str, thinking: bool | None, learned: str
) -> None:
    """The templates are the models' own, as TRL ships them."""
    small_tokenizer.chat_template = (files("trl") / "chat_templates" / f"{template}.jinja").read_text()
    student = PromptTokenizer(small_tokenizer, {END}, SamplingSettings(thinking=thinking), "student")
    example = from_teacher(student, ASK, taught, 1)
    assert small_tokenizer.decode(example.answer) == f"{learned}<|im_end|>"
    assert list(example.prompt) == student.encode(prompt_for(ASK, student.settings))


@pytest.mark.parametrize(
    "text", ["<|START_RESPONSE|>hello<|END_RESPONSE|>", "hello<|eot_id|>", "hello<|im_end|>\n<|im_start|>user\nMore!"]
)
def test_the_special_tokens_of_a_teacher_are_not_learned(small_tokenizer: Any, text: str) -> None:
    small_tokenizer.chat_template = (files("trl") / "chat_templates" / "smollm2.jinja").read_text()
    student = PromptTokenizer(small_tokenizer, {END}, SamplingSettings(), "student")
    example = from_teacher(student, ASK, Sample("p", 0, text), 1)
    assert small_tokenizer.decode(example.answer) == "hello<|im_end|>"


def test_half_of_a_surrogate_pair_in_a_teachers_answer_is_replaced(small_tokenizer: Any) -> None:
    small_tokenizer.chat_template = (files("trl") / "chat_templates" / "smollm2.jinja").read_text()
    student = PromptTokenizer(small_tokenizer, {END}, SamplingSettings(), "student")
    example = from_teacher(student, ASK, Sample("p", 0, "hello \ud83d"), 1)
    assert small_tokenizer.decode(example.answer) == "hello \ufffd<|im_end|>"


@pytest.mark.parametrize(
    ("text", "learned"),
    [
        ("hello<|eot_id|><|start_header_id|>user<|end_header_id|>more", "hello"),
        ("Here are my reasoning steps:\nHm.\n[BEGIN FINAL RESPONSE]\nhello\n[END FINAL RESPONSE]", "hello\n"),
        ("```python\nend = '<|eot_id|>'\n```", "```python\nend = '<|eot_id|>'\n```"),
    ],
)
def test_a_teachers_answer_is_learned_up_to_its_end_token(small_tokenizer: Any, text: str, learned: str) -> None:
    small_tokenizer.chat_template = (files("trl") / "chat_templates" / "smollm2.jinja").read_text()
    student = PromptTokenizer(small_tokenizer, {END}, SamplingSettings(), "student")
    example = from_teacher(student, ASK, Sample("p", 0, text), 1)
    assert small_tokenizer.decode(example.answer) == f"{learned}<|im_end|>"


def test_a_thinking_tag_that_ends_the_prompt_is_not_learned_again(small_tokenizer: Any) -> None:
    small_tokenizer.chat_template = (files("trl") / "chat_templates" / "qwen3_thinking_2507.jinja").read_text()
    student = PromptTokenizer(small_tokenizer, {END}, SamplingSettings(), "student")
    answer = "Hm.\n</think>\n\n```python\npass\n```"
    text = student.whole_text(student.encode(prompt_for(ASK, student.settings)), student.encode_answer(answer))
    example = to_example(student, ASK, Sample("p", 0, text, finish_reason=FinishReason.CODE), 1)
    assert small_tokenizer.decode(example.input_ids).endswith(f"assistant\n<think>\n{answer}<|im_end|>")


def test_an_answer_ends_with_the_token_that_only_the_template_names(small_directory: Path, tmp_path: Path) -> None:
    base = Path(shutil.copytree(small_directory, tmp_path / "base"))
    for name, changes in {
        "config.json": {"eos_token_id": 0},
        "generation_config.json": {"eos_token_id": 0},
        "tokenizer_config.json": dict.fromkeys(("eos_token", "pad_token"), "<|endoftext|>")
        | {"additional_special_tokens": [], "extra_special_tokens": []},
    }.items():
        (base / name).write_text(json.dumps(json.loads((base / name).read_text()) | changes))
    tokenizer = load_tokenizer(base, SamplingSettings())
    assert END in tokenizer.eos_token_ids
    assert to_example(tokenizer, ASK, Sample("p", 0, "Hello."), 1).answer[-1] == END


def test_the_divergence_is_measured_on_answers_only() -> None:
    conversation = Example((1,), (2, 3, 4, 5), masked=((2, 3),))
    assert train.checks.checked_examples([conversation]) == [Example((1,), (2, 3))]


def test_several_texts_are_checked_although_they_start_with_the_same_token() -> None:
    texts = [Example((1,), (token, END)) for token in range(5, 11)]
    assert train.checks.checked_examples(texts) == texts[:4]


def test_examples_come_back_as_they_were(tmp_path: Path) -> None:
    several = [*EXAMPLES, Example((), (1, END)), Example((5,), (6, END, 7, 8, END), masked=((2, 3),))]
    write_examples(tmp_path / "x.jsonl", several)
    assert (tmp_path / "x.jsonl").read_text().count("masked") == 1  # other lines are those of earlier releases
    assert read_examples(tmp_path / "x.jsonl") == several
    for line in ("{", "[]", "{}", '{"prompt": 1, "answer": []}', '{"prompt": [1], "answer": null}'):
        (tmp_path / "x.jsonl").write_text(line + "\n")
        with pytest.raises(ValueError):  # noqa: PT011  # of JSON, or ours
            read_examples(tmp_path / "x.jsonl")


def test_the_trainer_counts_the_answer_and_its_end_and_no_padding(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As its batches are made: the token that pads is the one that ends an answer."""
    batches: list[dict[str, Any]] = []
    monkeypatch.setattr(train.MicroBatchTrainer, "train", lambda self, **_: batches.extend(self.get_train_dataloader()))
    several = [Example(e.prompt, e.answer[: 2 + i] if i < 2 else e.answer) for i, e in enumerate(EXAMPLES * 4)]
    several = [Example(e.prompt, (*e.answer[:-1], END)) for e in several]
    train.LoraTrainer(job(base, settings=replace(SETTINGS, batch=6, micro_batch=6), examples=several), quiet).train()
    rows = [
        (ids.tolist(), labels.tolist(), seen.tolist())
        for batch in batches
        for ids, labels, seen in zip(batch["input_ids"], batch["labels"], batch["attention_mask"], strict=True)
    ]
    assert len(rows) == len(several)
    assert any(0 in seen for _, _, seen in rows), "no row is padded, so nothing is told"
    left = sorted((list(e.input_ids), list(e.answer)) for e in several)
    for ids, labels, seen in rows:
        length = sum(seen)
        assert seen == [1] * length + [0] * (len(ids) - length)
        assert set(ids[length:]) <= {END}
        assert set(labels[length:]) <= {IGNORED}
        learnt = [label for label in labels if label != IGNORED]
        left.remove((ids[:length], learnt))
        assert learnt == ids[length - len(learnt) : length]
        assert learnt[-1] == END
    assert left == []


def test_a_pad_token_without_an_embedding_is_neither_used_nor_lost(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tokenizer = transformers.AutoTokenizer.from_pretrained(base)
    tokenizer.add_special_tokens({"pad_token": "[PAD]"})
    tokenizer.save_pretrained(base)
    batches: list[dict[str, Any]] = []
    monkeypatch.setattr(train.MicroBatchTrainer, "train", lambda self, **_: batches.extend(self.get_train_dataloader()))
    given = job(base, settings=replace(ONE_PASS, batch=3, micro_batch=3))
    trained(given)
    assert batches[0]["input_ids"].max() < tokenizer.pad_token_id
    assert transformers.AutoTokenizer.from_pretrained(given.place / ADAPTER).pad_token == "[PAD]"


def test_the_loss_is_that_of_the_answers_tokens(base: Path) -> None:
    """Worked out by hand: the mean over a batch's answer tokens, whatever their examples are long."""
    several = [Example(EXAMPLES[0].prompt, (9, END)), Example(EXAMPLES[1].prompt, (7, 8, 9, 10, 11, END))]
    trainer = train.LoraTrainer(job(base, settings=replace(SETTINGS, batch=2, epochs=20), examples=several), quiet)
    trainer.train()
    model = transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.float32)
    total = 0.0
    for example in several:
        logits = model(torch.tensor([example.input_ids])).logits[0, len(example.prompt) - 1 : -1]
        shares = logits.log_softmax(-1)
        total -= sum(float(shares[i, token]) for i, token in enumerate(example.answer))
    assert trainer.steps[0].loss == pytest.approx(total / 8, rel=1e-4)


# What comes out


def written(path: Path) -> dict[tuple[str, int], Any]:
    return {
        key: sample.token_ids for key, sample in samples_of(SingleTurn(TransformersEngine(path, GREEDY, 400))).items()
    }


def test_a_training_and_all_that_it_leaves(finished: Job) -> None:
    given, base = finished, finished.base
    figures = read_figures(given.place / FIGURES)
    check_figures(figures)
    said = losses(given)
    assert len(said) == 30
    assert sum(said[-5:]) < sum(said[:5]) - 5  # three answers by heart
    assert figures.steps[0].learning_rate > 0
    assert figures.tokens == sum(len(example.input_ids) for example in EXAMPLES) * 30 // figures.pass_steps
    assert figures.examples == 3
    assert figures.weight_change > 0
    assert figures.kl_to_base > 0
    assert figures.same_greedy == figures.prompts_checked == 3
    assert figures.logit_gap < 0.01
    plain, adapted, merged = (written(path) for path in (base, given.place / ADAPTER, given.place / FINAL_MODEL))
    assert adapted == merged
    assert adapted != plain
    assert json.loads((given.place / ADAPTER / "adapter_config.json").read_text())["base_model_name_or_path"] == str(
        base
    )
    for name in ("tokenizer.json", "tokenizer_config.json"):
        assert (given.place / ADAPTER / name).exists()
        assert (given.place / FINAL_MODEL / name).exists()
    assert json.loads((given.place / FINAL_MODEL / "config.json").read_text())["tie_word_embeddings"] is False
    _merged_by_hand(base, given.place)


def _merged_by_hand(base: Path, place: Path) -> None:
    """Base and B·A times alpha by rank, for every linear layer but the last; nothing else is touched."""
    before, after = (load_file(path / "model.safetensors") for path in (base, place / FINAL_MODEL))
    adapter = load_file(place / ADAPTER / "adapter_model.safetensors")
    assert before.keys() == after.keys()
    changed = set()
    for name, old in before.items():
        stem = f"base_model.model.{name.removesuffix('.weight')}"
        expected = old
        if f"{stem}.lora_A.weight" in adapter:
            changed.add(name)
            expected = old + 2.0 * adapter[f"{stem}.lora_B.weight"] @ adapter[f"{stem}.lora_A.weight"]
            assert not torch.equal(after[name], old)
        assert torch.allclose(after[name], expected, atol=1e-5), name
    assert len(changed) * 2 == len(adapter)
    assert {name for name in before if "proj" in name} == changed


def test_openvino_runs_what_was_trained(finished: Job, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    pytest.importorskip("openvino")
    from halo_forge._util.caching import cache
    from halo_forge.models.openvino.engine import OpenVinoEngine

    monkeypatch.setattr(cache, "user_cache_path", lambda name: tmp_path / "cache")
    model = finished.place / FINAL_MODEL
    found = samples_of(SingleTurn(OpenVinoEngine(model, GREEDY, 400)))
    assert {key: sample.token_ids for key, sample in found.items()} == written(model)


def test_the_same_seed_is_the_same_training(finished: Job) -> None:
    same, other = (job(finished.base, f"seed{seed}", replace(SETTINGS, seed=seed)) for seed in (0, 1))
    for given in (same, other):
        trained(given)
    assert losses(finished) == losses(same)
    assert losses(finished) != losses(other)
    weights = [(given.place / FINAL_MODEL / "model.safetensors").read_bytes() for given in (finished, same, other)]
    assert weights[0] == weights[1] != weights[2]


class Killed(Exception):
    """Ends a training as a kill would."""


def interrupted(given: Job, at_step: int) -> None:
    def report(**message: Any) -> None:
        if message.get("step", [0])[0] == at_step:
            raise Killed

    with pytest.raises(Killed):
        train.LoraTrainer(given, report).train()


def test_a_resumed_training_ends_with_the_same_weights(finished: Job) -> None:
    """Step 10 is in the middle of the fourth epoch. The last checkpoint is that of a kill while merging."""
    given = job(finished.base, "resumed")
    interrupted(given, at_step=13)
    (given.place / "trainer" / "checkpoint-15").mkdir()  # as if the kill had come while it was written
    trainer = train.LoraTrainer(given, quiet)
    assert len(trainer.steps) == 10
    trainer.train()
    assert [path.name for path in (given.place / "trainer").glob("checkpoint-*")] == ["checkpoint-30"]
    trained(given)
    ours, calm = (read_figures(one.place / FIGURES) for one in (given, finished))
    assert (ours.steps, ours.tokens) == (calm.steps, calm.tokens)
    weights = [(one.place / FINAL_MODEL / "model.safetensors").read_bytes() for one in (given, finished)]
    assert weights[0] == weights[1]


def test_a_checkpoint_is_for_the_same_examples_and_settings_but_any_micro_batch(base: Path) -> None:
    given = job(base)
    interrupted(given, at_step=6)
    assert Checkpoints(replace(given, settings=replace(SETTINGS, micro_batch=2))).latest() is not None
    assert Checkpoints(replace(given, settings=replace(SETTINGS, learning_rate=1e-5))).latest() is None
    write_examples(given.examples, EXAMPLES[:2])
    assert Checkpoints(given).latest() is None


def test_how_many_are_in_memory_at_once_changes_no_step(base: Path) -> None:
    """Up to rounding: gradients are gathered over the answers' tokens of a whole batch."""
    found = []
    for micro in (1, 3):
        settings = replace(SETTINGS, batch=3, micro_batch=micro, epochs=20)
        trainer = train.LoraTrainer(job(base, str(micro), settings), quiet)
        trainer.train()
        found.append([step.loss for step in trainer.steps])
    assert len(found[0]) == 20
    assert found[0] == pytest.approx(found[1], rel=1e-3)


@pytest.mark.parametrize("tied", [True, pytest.param(False, marks=pytest.mark.nightly)])
def test_embeddings_are_left_alone(small_directory: Path, tmp_path: Path, tied: bool) -> None:
    """Where they are the last layer's weights too, one that is trained would change the other."""
    base = tmp_path / "base"
    small_model("llama", small_directory, base, num_hidden_layers=FEW_LAYERS, tie_word_embeddings=tied)
    given = job(base)
    trained(given)
    _merged_by_hand(base, given.place)
    assert json.loads((given.place / FINAL_MODEL / "config.json").read_text())["tie_word_embeddings"] is tied
    assert written(given.place / FINAL_MODEL) == written(given.place / ADAPTER)


def test_weights_keep_the_type_that_they_came_in(small_directory: Path, tmp_path: Path) -> None:
    base = tmp_path / "base"
    small_model("llama", small_directory, base, num_hidden_layers=FEW_LAYERS)
    transformers.AutoModelForCausalLM.from_pretrained(base, dtype=torch.bfloat16).save_pretrained(base)
    given = job(base)
    trained(given)
    merged = load_file(given.place / FINAL_MODEL / "model.safetensors")
    assert {tensor.dtype for tensor in merged.values()} == {torch.bfloat16}
    adapter = load_file(given.place / ADAPTER / "adapter_model.safetensors")
    assert {tensor.dtype for tensor in adapter.values()} == {torch.float32}
    assert json.loads((given.place / FINAL_MODEL / "config.json").read_text())["dtype"] == "bfloat16"


@pytest.mark.nightly
@pytest.mark.parametrize("kind", sorted(ARCHITECTURES.keys() - {"llama"}))
def test_other_architectures(kind: str, model_directory: Path, tmp_path: Path) -> None:
    small_model(kind, model_directory, tmp_path / "base")
    given = job(tmp_path / "base", settings=replace(SETTINGS, steps=20))
    trained(given)
    check_figures(read_figures(given.place / FIGURES))
    assert written(given.place / FINAL_MODEL) == written(given.place / ADAPTER)


def other_base(base: Path, model_type: str, **settings: Any) -> Path:
    """`base` with a tiny model of another architecture in place of its own."""
    words = json.loads((base / "config.json").read_text())["vocab_size"]
    config = transformers.AutoConfig.for_model(
        model_type, vocab_size=words, hidden_size=32, intermediate_size=32, num_hidden_layers=1, **settings
    )
    random_weights(config, base)
    return base


@pytest.mark.parametrize(
    ("model_type", "settings"),
    [
        ("mamba", {}),  # it has no attention heads
        ("llama4_text", {"num_attention_heads": 4, "num_key_value_heads": 2, "head_dim": 8, "num_local_experts": 2}),
        (
            "deepseek_v4",  # one of its linear layers is block-diagonal
            {"num_attention_heads": 8, "q_lora_rank": 8, "o_lora_rank": 8, "n_routed_experts": 8}
            | {"moe_intermediate_size": 16, "index_n_heads": 2},
        ),
    ],
)
def test_an_unusual_architecture_learns(base: Path, model_type: str, settings: dict[str, int]) -> None:
    given = job(other_base(base, model_type, **settings), settings=ONE_PASS)
    trained(given)
    check_figures(read_figures(given.place / FIGURES))


def test_a_router_that_extends_a_linear_layer_learns(base: Path) -> None:
    other_base(base, "phimoe", num_attention_heads=4, num_key_value_heads=2)
    given = job(base, settings=replace(ONE_PASS, layers=(Layers.ROUTERS,)))
    trained(given)
    check_figures(read_figures(given.place / FIGURES))


def test_a_router_inside_the_experts_is_a_router() -> None:
    with torch.device("meta"):
        model = transformers.AutoModelForCausalLM.from_config(transformers.JetMoeConfig(num_hidden_layers=1))
    assert {target.kind for target in layers._targets(model) if ".router." in target.name} == {Layers.ROUTERS}


def test_shared_experts_in_one_tensor_count_as_mlp() -> None:
    with torch.device("meta"):
        model = transformers.AutoModelForCausalLM.from_config(transformers.InklingTextConfig(num_hidden_layers=1))
    assert {target.kind for target in layers._targets(model) if ".shared_experts." in target.name} == {Layers.MLP}


def test_active_experts_may_be_given_for_each_layer() -> None:
    assert layers._experts_per_token(transformers.HunYuanMoEV1Config(num_hidden_layers=2, moe_topk=[8, 8])) == 8


def test_the_parts_of_an_attention_layer_count_as_attention() -> None:
    with torch.device("meta"):
        model = transformers.AutoModelForCausalLM.from_config(
            transformers.AutoConfig.for_model("deepseek_v32", num_hidden_layers=1)
        )
    assert {target.kind for target in layers._targets(model) if ".indexer." in target.name} == {Layers.ATTENTION}


@pytest.mark.parametrize(("model_type", "name"), [("xlstm", ".mlstm_layer."), ("recurrent_gemma", ".temporal_block.")])
def test_recurrent_layers_count_as_attention(model_type: str, name: str) -> None:
    config = transformers.AutoConfig.for_model(model_type, num_hidden_layers=3)
    with torch.device("meta"):
        model = transformers.AutoModelForCausalLM.from_config(config)
    assert all((target.kind is Layers.ATTENTION) == (name in target.name) for target in layers._targets(model))


def test_training_goes_on_from_a_trained_model(finished: Job) -> None:
    second = job(finished.place / FINAL_MODEL, "second")
    trained(second)
    assert losses(second)[0] < losses(finished)[0] - 1
    assert written(second.place / FINAL_MODEL) == written(second.place / ADAPTER)


def edit(file: Path, **changes: Any) -> None:
    file.write_text(json.dumps((json.loads(file.read_text()) if file.exists() else {}) | changes))


def test_generation_settings_that_transformers_would_not_save_are_kept(base: Path) -> None:
    edit(base / "generation_config.json", temperature=0.6, top_p=0.95, do_sample=False)
    given = job(base, settings=ONE_PASS)
    trained(given)
    saved = json.loads((given.place / FINAL_MODEL / "generation_config.json").read_text())
    assert (saved["temperature"], saved["top_p"], saved["eos_token_id"]) == (0.6, 0.95, [END])


def test_the_configuration_stays_as_it_was_published(base: Path) -> None:
    """transformers would save these older keys under names that other programs do not know."""
    published = json.loads((base / "config.json").read_text())
    del published["rope_parameters"]
    published |= {"rope_theta": 10000.0, "rope_scaling": None}
    (base / "config.json").write_text(json.dumps(published))
    given = job(base, settings=ONE_PASS)
    trained(given)
    assert json.loads((given.place / FINAL_MODEL / "config.json").read_text()) == published


def test_an_untrained_end_token_is_refused_and_with_the_advice_another_one_is_learned(base: Path) -> None:
    weights = load_file(base / "model.safetensors")
    weights["lm_head.weight"][END] = weights["lm_head.weight"][END + 1]  # another special token
    save_file(weights, base / "model.safetensors", metadata={"format": "pt"})
    given = job(base, settings=replace(SETTINGS, learning_rate=1e-2))
    with pytest.raises(
        TrainingError, match=r"<\|im_end\|> is untrained.*eos_token_id in its generation_config.json .an adapter"
    ):
        trained(given)

    edit(base / "generation_config.json", eos_token_id=[0, END])
    trained(given)
    assert read_figures(given.place / FIGURES).end_token == "<|endoftext|>"
    model = transformers.AutoModelForCausalLM.from_pretrained(given.place / FINAL_MODEL)
    for example in EXAMPLES:
        assert model(torch.tensor([example.input_ids[:-1]])).logits[0, -1].argmax() == 0


@pytest.mark.parametrize("kind", ["first", "always", "bytes with a space", "bytes"])
def test_learned_tokens_spell_the_answer(kind: str) -> None:
    """The first three kinds of tokenizer put a space before a text, as those of Llama 2 and Phi-3 do."""
    backend = tokenizers.Tokenizer(tokenizers.models.BPE(byte_fallback=True))
    if kind.startswith("bytes"):
        backend.pre_tokenizer = tokenizers.pre_tokenizers.ByteLevel(add_prefix_space=kind != "bytes")
        backend.decoder = tokenizers.decoders.ByteLevel()
    else:
        backend.pre_tokenizer = tokenizers.pre_tokenizers.Metaspace(prepend_scheme=kind, split=False)
        backend.decoder = tokenizers.decoders.Metaspace(prepend_scheme=kind)
    texts = ["print(7)", " return x", "    return x\n", "\n\nx = 0", "0"]
    corpus = [*texts, "x\ue000"] * 9 + [string.printable]  # a tokenizer that loses characters is refused
    backend.train_from_iterator(corpus, tokenizers.trainers.BpeTrainer(show_progress=False))
    tokenizer = transformers.PreTrainedTokenizerFast(tokenizer_object=backend, eos_token="</s>")
    prompts = PromptTokenizer(tokenizer, set(), SamplingSettings(), "m")
    prompt = prompts.encode_text("x = 0")
    for text in texts:
        example = plain_example(prompts, prompt, text)
        assert tokenizer.decode(example.input_ids) == f"{tokenizer.decode(prompt)}{text}</s>"


def test_digits_are_split_as_the_tokenizers_file_says(base: Path) -> None:
    edit(base / "tokenizer_config.json", tokenizer_class="GPT2Tokenizer")  # as SmolLM2's is
    published = tokenizers.Tokenizer.from_file(str(base / "tokenizer.json"))
    text = "x = [\n    1,   2]"
    assert load_tokenizer(base, SamplingSettings()).encode_answer(text) == published.encode(text).ids


def test_activations_are_computed_again_only_if_memory_is_short(finished: Job, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(train.cgroups, "free_memory", lambda: 10**5)
    tight = job(finished.base, "tight")
    trained(tight)
    assert [read_figures(one.place / FIGURES).checkpointing for one in (finished, tight)] == [False, True]
    assert losses(tight) == pytest.approx(losses(finished), rel=1e-4)


@pytest.mark.parametrize(("kind", "key"), [("gpt2", "attn_pdrop"), ("starcoder2", "attention_dropout")])
@pytest.mark.parametrize("dropout", [0.0, 0.1])
def test_the_memory_of_attention_with_dropout_is_counted(kind: str, key: str, dropout: float) -> None:
    sizes = {"vocab_size": 1000, "hidden_size": 32, "intermediate_size": 32, "num_hidden_layers": 2}
    heads = {"num_attention_heads": 4, "num_key_value_heads": 4}
    config = transformers.AutoConfig.for_model(kind, **sizes, **heads, **{key: dropout})
    model = transformers.AutoModelForCausalLM.from_config(config)
    saved = activations._saved_tensor_bytes(model.train(), 1000)
    assert (saved > 50_000_000) == bool(dropout)
    assert activations.needs_checkpointing(model.eval(), 1, 1000, 100_000_000) == bool(dropout)


def test_a_checkpoint_counts_with_another_minimum_of_steps_but_not_with_other_adapters(base: Path) -> None:
    """Earlier releases had that minimum beside the user's epochs, and put adapters on vision layers."""
    given = job(base, settings=replace(SETTINGS, epochs=10))
    interrupted(given, at_step=6)
    exact = replace(given, settings=replace(given.settings, steps=0))
    assert len(train.LoraTrainer(exact, quiet).steps) == 5
    folder = given.place / "trainer" / "checkpoint-5"
    file = folder / "adapter_model.safetensors"
    save_file(load_file(file) | {"base_model.model.vision.lora_A.weight": torch.zeros(1, 1)}, file)
    done_marker.mark_complete(folder, [file.name])
    assert train.LoraTrainer(exact, quiet).steps == []


# What is refused


def test_layers_that_the_model_lacks(base: Path) -> None:
    with pytest.raises(
        TrainingError, match="--layers experts: the model has no such layers; give some of attention, mlp"
    ):
        train.LoraTrainer(job(base, settings=replace(SETTINGS, layers=(Layers.EXPERTS,))), quiet)


def test_the_check_of_the_whole_model_finds_what_no_layer_shows(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    merged = train.adapters.merged

    def without_one_adapter(adapted: Any, check: Any, **more: Any) -> Any:
        adapted.get_base_model().model.layers[0].self_attn.v_proj.lora_B["default"].weight.data.zero_()
        return merged(adapted, check, **more)

    monkeypatch.setattr(train.adapters, "merged", without_one_adapter)
    given = job(base)
    trained(given)
    with pytest.raises(TrainingError, match="log-probabilities differ"):
        check_figures(read_figures(given.place / FIGURES))


@pytest.mark.parametrize("rate", [1e4, 1e12])
def test_a_huge_learning_rate(base: Path, rate: float) -> None:
    with pytest.raises(TrainingError, match=r"the gradient norm of step \d+ is "):
        train.LoraTrainer(job(base, settings=replace(SETTINGS, learning_rate=rate)), quiet).train()


def test_a_model_that_does_not_fit_in_float32_is_merged_to_the_same_weights(
    small_directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    base = tmp_path / "base"
    small_model("llama", small_directory, base, num_hidden_layers=FEW_LAYERS).bfloat16().save_pretrained(base)
    roomy, tight = (job(base, name, replace(SETTINGS, epochs=1)) for name in ("roomy", "tight"))
    trained(roomy)
    monkeypatch.setattr("halo_forge.training.machine.memory.MERGING_MEMORY", 1e15)
    trained(tight)
    check_figures(figures := read_figures(tight.place / FIGURES))
    assert figures.logit_gap is None
    first, second = (load_file(one.place / FINAL_MODEL / "model.safetensors") for one in (roomy, tight))
    torch.testing.assert_close(first, second, rtol=0, atol=0)


def test_a_wrong_merge_is_refused(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    delta = peft.tuners.lora.Linear.get_delta_weight
    monkeypatch.setattr(peft.tuners.lora.Linear, "get_delta_weight", lambda *given: 2 * delta(*given))
    with pytest.raises(TrainingError, match="the merged weights are not base and adapter"):
        trained(job(base, settings=replace(SETTINGS, epochs=2, learning_rate=1e-2)))


def test_no_learning_rate(base: Path) -> None:
    trainer = train.LoraTrainer(job(base, settings=replace(SETTINGS, learning_rate=0.0, steps=20)), quiet)
    trainer.train()
    with pytest.raises(TrainingError, match="the learning rate was 0 at every step"):
        check_figures(trainer.compare_and_save())


def test_an_answer_that_is_longer_than_the_model(base: Path) -> None:
    with pytest.raises(TrainingError, match="the model was made for 2048"):
        train.LoraTrainer(job(base, examples=[*EXAMPLES, Example((5,), (6,) * 2048)]), quiet)


# The process that trains


class Watcher:
    """Notes what it is told."""

    def __init__(self) -> None:
        self.steps: list[Counted] = []
        self.stages: list[str] = []

    def __call__(self, event: Event) -> None:
        match event:
            case Counted():
                self.steps.append(event)
            case Waiting(title=text) | Note(text=text):
                self.stages.append(text)
            case Done():
                self.stages.append("ended")


Train = Callable[[TrainSettings, list[Example]], tuple[CyclePaths, Watcher]]


@pytest.fixture
def by_process(base: Path) -> Train:
    """Trains as a run does."""

    def do(settings: TrainSettings, examples: list[Example]) -> tuple[CyclePaths, Watcher]:
        place, watcher = CyclePaths(base.with_name("cycle_1")), Watcher()
        place.root.mkdir(exist_ok=True)
        write_examples(place.examples, examples)
        Trainer(1, threading.Event(), watcher).train(base, place, settings)
        return place, watcher

    return do


@pytest.mark.nightly
def test_main_memory_that_runs_out_is_named(by_process: Train) -> None:
    with pytest.raises(TrainingError, match=r"^memory ran out while starting the trainer; .*free some memory"):
        by_process(replace(SETTINGS, rank=2**50), EXAMPLES)


@pytest.mark.nightly
def test_a_process_trains(by_process: Train, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("RANK", "1")  # as a cluster sets it, for a machine
    sent, listen = [], child.listen

    def overhear(arguments: list[str], cancel: threading.Event, on_line: Callable[[str], None], log: int) -> int:
        def keep(line: str) -> None:
            sent.append(json.loads(line))
            on_line(line)

        return listen(arguments, cancel, keep, log)

    monkeypatch.setattr(child, "listen", overhear)
    place, watcher = by_process(SETTINGS, EXAMPLES)

    steps = read_figures(place.figures).steps
    exact = [[step.number, 30, step.loss, step.grad_norm] for step in steps]
    assert [message["step"] for message in sent if "step" in message] == exact
    assert [(count.done, count.total) for count in watcher.steps] == [(number, 30) for number in range(1, 31)]
    details = [f"loss {step.loss:.3f}, gradient norm {step.grad_norm:.2f}" for step in steps]
    assert [count.detail for count in watcher.steps] == details
    assert "so they get 10 epochs" in watcher.stages.pop(2)
    assert watcher.stages == ["starting the trainer", "training", "comparing with the base", "merging", "ended"]
    assert written(place.final_model) == written(place.adapter)
    assert not (place.root / "tmp.training").exists()


@pytest.mark.nightly
def test_the_learning_rate_is_not_blamed_for_the_first_step(by_process: Train, base: Path) -> None:
    weights = load_file(base / "model.safetensors")
    weights["model.embed_tokens.weight"][50] = float("nan")
    save_file(weights, base / "model.safetensors", metadata={"format": "pt"})
    with pytest.raises(TrainingError, match=r"step 1 is nan, although no weight has changed yet$"):
        by_process(SETTINGS, EXAMPLES)


@pytest.mark.parametrize(
    ("settings", "examples", "said"),
    [
        pytest.param(SETTINGS, [], "there is no example", marks=pytest.mark.nightly),
        (replace(SETTINGS, learning_rate=1e12), EXAMPLES, "the gradient norm of step"),
    ],
)
def test_a_process_says_why_it_does_not(
    by_process: Train, settings: TrainSettings, examples: list[Example], said: str
) -> None:
    """And what was trained before stays as it is."""
    with pytest.raises(TrainingError) as caught:
        by_process(settings, examples)
    assert str(caught.value).startswith(said)
    assert not examples or str(caught.value).endswith("; lower --learning-rate, which was 1e+12")
    assert "\n" not in str(caught.value)
