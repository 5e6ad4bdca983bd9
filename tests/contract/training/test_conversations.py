"""Episodes as training data, with the models' own chat templates as TRL ships them, and against TRL's SFTTrainer."""

from __future__ import annotations

import copy
import json
import threading
from collections.abc import Callable
from importlib.resources import files
from pathlib import Path
from typing import Any

import pytest

import halo_forge as hf
from halo_forge.errors import SampleFileError, TemplateRefused
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.solvers.conversation import tools_of
from halo_forge.training.examples.conversations import THOUGHT, Encoded, Remark, Unlearnable
from halo_forge.training.examples.episodes import encode_episode, episode_messages
from halo_forge.training.examples.tokenized import IGNORED, from_teacher
from halo_forge.training.sft.data import read_data
from halo_forge.types import Language, Problem, Sample
from halo_forge.types.episode import AgentFormat, Call, Episode, Step
from support.episodes.agents import FIX, bash, project, said, scripted
from support.servers.serving import serving

pytest.importorskip("trl", reason="training is not installed (trl)")

import datasets
import transformers
import trl
from tokenizers import Regex
from tokenizers.pre_tokenizers import Sequence, Split

from support.models.small_models import SMALL

pytestmark = [
    pytest.mark.extended,
    pytest.mark.engines,
    pytest.mark.filterwarnings("ignore"),
]  # four libraries warn of each other

TEMPLATES = files("trl") / "chat_templates"
# The models have these tokens in their generation_config.json.
ENDS = ["<|im_end|>", "<|eot_id|>", "<|call|>", "<|return|>", "<|observation|>", "<|tool_response>", "<turn|>"]
Student = Callable[..., PromptTokenizer]


@pytest.fixture(scope="module")
def words(small_directory: Path) -> Any:
    """A real tokenizer, with the end tokens of several models. Like theirs, it keeps line breaks in a row together."""
    tokenizer = transformers.AutoTokenizer.from_pretrained(small_directory)
    tokenizer.add_special_tokens({"additional_special_tokens": ENDS})
    backend = tokenizer.backend_tokenizer
    backend.pre_tokenizer = Sequence([Split(Regex(r"\n+"), "isolated"), backend.pre_tokenizer])
    return tokenizer


@pytest.fixture
def student(words: Any) -> Student:
    def with_template(name: str, **settings: Any) -> PromptTokenizer:
        words.chat_template = (TEMPLATES / f"{name}.jinja").read_text()
        return PromptTokenizer(words, set(words.convert_tokens_to_ids(ENDS)), SamplingSettings(**settings), name)

    return with_template


def read(rows: list[dict[str, Any]], tokenizer: PromptTokenizer, folder: Path) -> Encoded:
    (folder / "rows.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
    return read_data(str(folder / "rows.jsonl"), tokenizer, 10_000, threading.Event())


def learned(encoded: Encoded, words: Any) -> list[str]:
    """The text in the loss, for each sequence."""
    return [words.decode([token for token in one.labels if token != IGNORED]) for one in encoded.examples]


# Against TRL


@pytest.fixture(scope="module")
def exported(tmp_path_factory: pytest.TempPathFactory) -> list[dict[str, Any]]:
    """The rows that ``data export`` makes of three episodes. The last one has two calls in one reply."""
    folder = tmp_path_factory.mktemp("exported")
    scripts = {
        "[a]": [FIX],
        "[b]": ["cat twice.py", said("", bash("echo 'ü \"你好\"'\nfalse")), FIX],
        "[c]": [said("Both.", bash("ls"), bash(FIX))],
    }
    problems = folder / "problems.jsonl"
    problems.write_text("".join(json.dumps(project(name)) + "\n" for name in "abc"))
    with serving(scripted(scripts), context=40_000) as server:
        result = hf.run(server.url, problems, agent=True, output=folder / "result.json")
    hf.export(result, prompts=problems, output=folder / "sft.jsonl")
    return [json.loads(line) for line in (folder / "sft.jsonl").read_text().splitlines()]


@pytest.mark.parametrize(
    ("template", "count", "thinks"),
    [
        ("qwen2_5", 3, False),
        ("qwen3_coder", 3, False),
        ("llama3_1", 2, False),  # takes one call in a reply
        ("qwen3", 3, True),
        ("qwen3_5_think", 3, True),
    ],
)
def test_tokens_and_loss_masks_are_those_of_trl(
    exported: list[dict[str, Any]],
    student: Student,
    words: Any,
    tmp_path: Path,
    template: str,
    count: int,
    thinks: bool,
) -> None:
    rows = copy.deepcopy(exported[:count])
    for message in (message for row in rows for message in row["messages"]):
        if thinks and message["role"] == "assistant":
            message["reasoning_content"] = "Let me think."
    ours = read(rows, student(template), tmp_path).examples

    config = transformers.LlamaConfig(**SMALL | {"vocab_size": len(words), "num_hidden_layers": 1})
    trainer = trl.SFTTrainer(
        transformers.LlamaForCausalLM(config),
        trl.SFTConfig(str(tmp_path), assistant_only_loss=True, max_length=None, use_cpu=True, bf16=False),
        train_dataset=datasets.load_dataset(
            "json", data_files=str(tmp_path / "rows.jsonl"), split="train", cache_dir=str(tmp_path / "cache")
        ),
        processing_class=copy.deepcopy(words),
    )
    theirs = [trainer.data_collator([row]) for row in trainer.train_dataset]
    assert len(ours) == count
    assert [one.input_ids for one in ours] == [one["input_ids"][0].tolist() for one in theirs]
    assert [one.labels for one in ours] == [one["labels"][0].tolist() for one in theirs]


# What is learned


def episode(thinks: bool = False, form: AgentFormat = AgentFormat.TOOLS) -> Episode:
    """Two commands with a format error between them, and a last reply."""
    steps = (
        Step("TEXT1", (Call("c00000001", "COMMAND1", "OUTPUT1"),), "THOUGHT1" if thinks else None),
        Step("MISTAKE", format_error="COMPLAINT"),
        Step("TEXT2", (Call("c00000002", "COMMAND2", "OUTPUT2"),), "THOUGHT2" if thinks else None),
        Step("TEXT3", (), "THOUGHT3" if thinks else None),
    )
    return Episode(form, "SYSTEM", "TASK", steps)


def check_sequences(tokenizer: PromptTokenizer, words: Any, played: Episode) -> Encoded:
    """Each reply is learned behind the prompt that the model would get, with its end token, and nothing else is."""
    encoded = encode_episode(tokenizer, played, "x")
    messages = episode_messages(played)
    if tokenizer.thinking_marks is None:  # such a model has no thinking to get back
        messages = [{key: value for key, value in message.items() if key != THOUGHT} for message in messages]
    prompts = [tokenizer.render_messages(messages[:at], tools_of(played), "x") for at in (2, 4, 6)]
    starts = [(one, start) for one in encoded.examples for start in (0, *(end for _, end in one.masked))]
    assert [words.decode([*one.prompt, *one.answer[:start]]) for one, start in starts] == prompts
    text = "".join(learned(encoded, words))
    assert not any(word in text for word in ("SYSTEM", "TASK", "OUTPUT", "MISTAKE", "COMPLAINT"))
    assert sum(map(text.count, ENDS)) == 3
    assert text.count("COMMAND") == (2 if played.format is AgentFormat.TOOLS else 0)
    assert text.count("TEXT") + encoded.remarks[Remark.TEXT] == 3
    assert text.count("THOUGHT") + encoded.remarks[Remark.THINKING] == (3 if played.steps[0].reasoning else 0)
    assert len(encoded.examples) == 1 + encoded.remarks[Remark.SPLIT]
    return encoded


@pytest.mark.parametrize(
    ("template", "played", "settings", "remarks"),
    [
        ("smollm2", episode(form=AgentFormat.TEXT), {}, {}),
        ("qwen2_5", episode(thinks=True), {}, {Remark.THINKING: 3}),
        ("qwen3", episode(), {}, {}),
        ("qwen3", episode(thinks=True), {"thinking": False}, {Remark.THINKING: 3, Remark.SPLIT: 2}),
        ("qwen3", episode(thinks=True, form=AgentFormat.TEXT), {}, {Remark.SPLIT: 2}),
        ("deepseek_r1_distill", episode(thinks=True, form=AgentFormat.TEXT), {}, {Remark.SPLIT: 2}),
        ("llama3_1", episode(), {}, {Remark.TEXT: 2}),
        ("glm4moe", episode(thinks=True), {}, {}),
        ("gptoss", episode(), {}, {}),
    ],
)
def test_an_episode_is_one_sequence_unless_the_template_rewrites_it(
    student: Student, words: Any, template: str, played: Episode, settings: dict[str, Any], remarks: dict[Remark, int]
) -> None:
    assert +check_sequences(student(template, **settings), words, played).remarks == remarks


@pytest.mark.nightly
@pytest.mark.parametrize("played", [episode(), episode(thinks=True), episode(thinks=True, form=AgentFormat.TEXT)])
def test_every_template_learns_the_replies_or_refuses(student: Student, words: Any, played: Episode) -> None:
    names = [file.name.removesuffix(".jinja") for file in TEMPLATES.iterdir() if file.name.endswith(".jinja")]
    checked = 0
    for name in (name for name in names if not name.endswith("_training")):
        tokenizer = student(name)
        try:
            if "TASK" not in tokenizer.render_messages([{"role": "user", "content": "TASK"}], (), name):
                continue  # some templates of vision models take only lists as content
            check_sequences(tokenizer, words, played)
        except (Unlearnable, TemplateRefused):
            continue
        except AssertionError as error:
            raise AssertionError(name) from error
        checked += 1
    assert checked > 3


def row_with_other_tools() -> dict[str, Any]:
    """A conversation as OpenAI's API has it: arguments as JSON text, and no text beside the calls."""
    calls = [
        {"id": "1", "type": "function", "function": {"name": "read", "arguments": '{"path": "a.py", "lines": [1, 9]}'}},
        {"id": "2", "type": "function", "function": {"name": "todo", "arguments": "{}"}},
    ]
    messages = [
        {"role": "user", "content": "TASK", "tool_calls": None},
        {"role": "assistant", "content": "WRONG", "weight": 0},
        {"role": "user", "content": "Again."},
        {"role": "assistant", "content": None, "tool_calls": calls},
        {"role": "tool", "content": "OUTPUT<|im_end|>", "tool_call_id": "1"},
        {"role": "tool", "content": "", "tool_call_id": "2"},
        {"role": "assistant", "content": "Done.<|im_end|>"},
    ]
    tools = [
        {"type": "function", "function": {"name": name, "description": f"ABOUT {name}"}} for name in ("read", "todo")
    ]
    return {"messages": messages, "tools": json.dumps(tools)}


def test_any_tools_are_learned(student: Student, words: Any, tmp_path: Path) -> None:
    encoded = read([row_with_other_tools()], student("qwen2_5"), tmp_path)
    assert learned(encoded, words) == [
        '<tool_call>\n{"name": "read", "arguments": {"path": "a.py", "lines": [1, 9]}}\n</tool_call>\n'
        '<tool_call>\n{"name": "todo", "arguments": {}}\n</tool_call><|im_end|>\nDone.<|im_end|>\n'
    ]
    prompt = words.decode(encoded.examples[0].prompt)
    assert all(text in prompt for text in ("ABOUT read", "ABOUT todo", "WRONG"))


@pytest.mark.parametrize(
    ("template", "says"),
    [
        ("smollm2", "rows.jsonl:1: the model's chat template ignores tools"),
        ("lfm2", r"leaves out 'messages\[3\].tool_calls\[0\]'"),
        ("gptoss", r"leaves out 'messages\[3\].tool_calls\[1\]'"),
        ("llama3_1", "rows.jsonl:1: This model only supports single tool-calls"),
    ],
)
def test_a_call_that_the_template_cannot_show_is_refused(
    student: Student, tmp_path: Path, template: str, says: str
) -> None:
    with pytest.raises((SampleFileError, TemplateRefused), match=says):
        read([row_with_other_tools()], student(template), tmp_path)


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("gptoss", "<|channel|>final<|message|>  a<|return|>"),
        ("qwen3", "<think>\n\n</think>\n\n  a<|im_end|>\n"),
        ("qwen3_instruct_2507_v2", "  a<|im_end|>"),  # it does not think, although its template has the tags
        ("llama3_1", "  a<|eot_id|>"),  # its template would strip the indentation
    ],
)
def test_a_single_answer_gets_what_the_template_adds(
    student: Student, words: Any, tmp_path: Path, template: str, text: str
) -> None:
    assert learned(read([{"prompt": "q", "completion": "  a"}], student(template), tmp_path), words) == [text]


@pytest.mark.parametrize(
    ("template", "answer", "blocks"),
    [("qwen3_instruct_2507_v2", "TEXT", 0), ("qwen3_8", "<think>\nHm.\n</think>\n\nTEXT", 2)],
)
def test_no_empty_thinking_is_added_to_an_answer_that_has_its_own_or_needs_none(
    student: Student, words: Any, tmp_path: Path, template: str, answer: str, blocks: int
) -> None:
    row = row_with_other_tools()
    for position in (3, 6):
        row["messages"][position]["content"] = answer
    encoded = read([row], student(template), tmp_path)
    text = "".join(learned(encoded, words))
    assert (text.count("TEXT"), text.count("</think>"), encoded.remarks[Remark.TEXT]) == (2, blocks, 0)


@pytest.mark.parametrize("template", ["qwen3", "qwen3_5_think", "glm4_7"])
def test_a_template_does_not_split_an_answer_at_a_quoted_tag(
    student: Student, words: Any, tmp_path: Path, template: str
) -> None:
    row, answer = row_with_other_tools(), 'text.split("</think>")'
    for position in (3, 6):
        row["messages"][position]["content"] = answer
    text = "".join(learned(read([row], student(template), tmp_path), words))
    assert (text.count(answer), text.count("</think>")) == (2, 4)


@pytest.mark.parametrize("template", ["qwen3_5_nothink", "qwen3_instruct_2507_v2"])
@pytest.mark.parametrize("answer", ['text.split("</think>")', "<think>Hm.</think>TEXT"])
def test_a_model_that_does_not_think_learns_a_tag_beside_a_call_as_text(
    student: Student, words: Any, tmp_path: Path, template: str, answer: str
) -> None:
    row = row_with_other_tools()
    row["messages"][3]["content"] = answer
    assert learned(read([row], student(template), tmp_path), words)[0].startswith(answer)


@pytest.mark.parametrize("template", ["qwen2_5", "qwen3"])
@pytest.mark.parametrize(
    ("answer", "thought"), [("a", "\n\n"), ("<think>\nHm.\n</think>\n\na", "Hm."), ("Hm.\n</think>\n\na", "Hm.")]
)
def test_thinking_that_is_empty_or_also_in_the_text_changes_nothing(
    student: Student, tmp_path: Path, template: str, answer: str, thought: str
) -> None:
    question, reply = {"role": "user", "content": "q"}, {"role": "assistant", "content": answer}
    without = read([{"messages": [question, reply]}], student(template), tmp_path)
    assert read([{"messages": [question, reply | {THOUGHT: thought}]}], student(template), tmp_path) == without


@pytest.mark.parametrize(("template", "blocks"), [("qwen3_5_nothink", 0), ("qwen3", 1), ("qwen2_5", 1)])
def test_empty_thinking_is_not_learned_where_the_prompt_has_it(
    student: Student, words: Any, tmp_path: Path, template: str, blocks: int
) -> None:
    text = "<|im_start|>user\nq<|im_end|>\n<|im_start|>assistant\n<think>\n\n</think>\n\na<|im_end|>\n"
    encoded = read([{"text": text}], student(template), tmp_path)
    assert learned(encoded, words) == ["<think>\n\n</think>\n\n" * blocks + "a<|im_end|>"]


def test_a_prompt_in_the_models_own_template_gets_no_system_prompt(student: Student, tmp_path: Path) -> None:
    tokenizer = student("glm4_7")
    row = {"prompt": tokenizer.render_messages([{"role": "user", "content": "q"}], (), ""), "completion": "a"}
    assert read([row | {"system": "s"}], tokenizer, tmp_path).examples == read([row], tokenizer, tmp_path).examples


def test_a_refused_prompt_with_tools_is_named_by_its_line(student: Student, tmp_path: Path) -> None:
    row = row_with_other_tools()
    row["messages"][3]["weight"] = 0
    with pytest.raises(TemplateRefused, match=r"rows.jsonl:1: This model only supports single tool-calls"):
        read([row], student("llama3_1"), tmp_path)


def test_a_result_that_the_template_drops_is_refused_without_tools_too(student: Student, tmp_path: Path) -> None:
    roles = ("user", "assistant", "tool", "assistant")
    rows = [{"messages": [{"role": role, "content": "text"} for role in roles]}]
    assert len(read(rows, student("qwen2_5"), tmp_path).examples) == 1
    with pytest.raises(SampleFileError, match=r"leaves out the result in 'messages\[2\]'"):
        read(rows, student("phi4"), tmp_path)


@pytest.mark.parametrize(("answer", "added"), [('text.split("</think>")', "\n</think>\n\n"), ("Hm.</think>a", "")])
def test_a_quoted_tag_does_not_end_the_thinking(
    student: Student, words: Any, tmp_path: Path, answer: str, added: str
) -> None:
    encoded = read([{"prompt": "q", "completion": answer}], student("qwen3_5_think"), tmp_path)
    assert learned(encoded, words) == [f"{added}{answer}<|im_end|>"]


@pytest.mark.parametrize("template", ["qwen2_5", "qwen3"])
def test_the_last_answer_ends_with_the_templates_token_and_not_with_that_of_the_data(
    student: Student, tmp_path: Path, template: str
) -> None:
    def examples(end: str) -> object:
        turns = [{"role": "user", "content": "q"}, {"role": "assistant", "content": f"a{end}"}]
        return read([{"messages": turns}, {"messages": turns * 2}], student(template), tmp_path).examples

    assert examples("<|eot_id|>") == examples("")


def test_a_prompt_in_the_models_own_template_may_end_before_the_thinking(
    student: Student, words: Any, tmp_path: Path
) -> None:
    row = {"prompt": "<\uff5cUser\uff5c>q<\uff5cAssistant\uff5c>", "completion": "<think>Hm.</think>a"}
    (example,) = read([row], student("deepseek_r1_distill"), tmp_path).examples
    assert words.decode(example.input_ids[:-1]) == row["prompt"] + row["completion"]


def test_an_answer_gets_no_second_empty_thinking_block(student: Student, words: Any, tmp_path: Path) -> None:
    question, answer = {"role": "user", "content": "q"}, "<think>\n\n</think>\n\na"
    tokenizer = student("qwen3_5_nothink")
    pair = {"prompt": tokenizer.render_messages([question], (), ""), "completion": answer}
    assert learned(read([pair], tokenizer, tmp_path), words) == ["a<|im_end|>"]
    row = {"messages": [question, {"role": "assistant", "content": answer, THOUGHT: "Hm."}]}
    assert learned(read([row], student("qwen3"), tmp_path), words) == ["<think>\nHm.\n</think>\n\na<|im_end|>\n"]


def test_a_call_may_follow_an_empty_thinking_block_that_only_the_prompt_has(student: Student, words: Any) -> None:
    check_sequences(student("gemma4_v10"), words, episode())


@pytest.mark.parametrize(
    ("template", "text"), [("muse_glimmer", " to=user<|message|>a"), ("qwen3_instruct_2507_v2", "a")]
)
def test_a_teachers_answer_gets_the_header_that_the_template_writes(
    student: Student, words: Any, template: str, text: str
) -> None:
    example = from_teacher(student(template), Problem("p", "q", Language.PYTHON), Sample("p", 0, "a"), 1)
    assert words.decode(example.answer[:-1]) == text


def test_a_template_that_only_writes_prompts_takes_a_teachers_answer(words: Any) -> None:
    words.chat_template = "{{ raise_exception('no') if messages[-1].role != 'user' else messages[-1].content }}"
    student = PromptTokenizer(words, set(words.convert_tokens_to_ids(ENDS)), SamplingSettings(), "prompts only")
    example = from_teacher(student, Problem("p", "q", Language.PYTHON), Sample("p", 0, "a"), 1)
    assert words.decode(example.answer[:-1]) == "a"
