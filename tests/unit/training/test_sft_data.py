"""The data of `sft train`: which answers come out of a file, with which tokens, and the line that each fault gets."""

from __future__ import annotations

import csv
import gzip
import itertools
import json
import shutil
import threading
from collections.abc import Callable
from datetime import date
from pathlib import Path
from typing import Any, cast

import pyarrow
import pytest
from pyarrow import parquet

from halo_forge._util.readers.files import Source
from halo_forge.errors import Cancelled, HaloForgeError, ModelError, ProblemFileError, SampleFileError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.prompts.prompt_tokenizer import PromptTokenizer
from halo_forge.problems import ProblemSet
from halo_forge.problems.checks.fingerprints import Fingerprint, matches
from halo_forge.training.examples.tokenized import Example, context_length, load_tokenizer
from halo_forge.training.exporting.writing import write_rows
from halo_forge.training.sft import execute as sft
from halo_forge.training.sft.data import _hub_records, as_problem_set, read_data
from halo_forge.training.sft.execute import _references
from halo_forge.training.sft.rows import Columns, Row
from halo_forge.training.spec import SftSpec
from halo_forge.types import Language, Problem, PromptStyle
from halo_forge.types.project import Project, Tree
from support.results.rafting import candidate
from support.runs.running import write_lines

END = 2  # <|im_end|> of the real tokenizer, and of the one here
LONG = 10_000


class Letters:
    """PromptTokenizer of a made-up model: a token is a character, ``|`` is the one that ends an answer."""

    eos_token_id: int | None = END
    eos_token_ids = frozenset({END})
    # So each answer is a sequence. tests/contract/training/test_conversations.py has real templates.
    has_template = False

    def __init__(self, style: PromptStyle, tag: str = "") -> None:
        self.style = style
        self._tag = tag

    def encode_continuation(self, text: str) -> list[int]:
        return self.encode_answer(text)

    def encode_answer(self, text: str) -> list[int]:
        return [END if letter == "|" else ord(letter) for letter in text]

    def encode_text(self, text: str) -> list[int]:
        return self.encode_answer(text)

    def encode_messages(self, messages: list[dict[str, str]], whose: str) -> list[int]:
        if messages[-1]["role"] == "tool":
            raise ModelError(f"refused {whose}")
        return self.encode_answer("".join(f"[{m['role'][0]}:{m['content']}]" for m in messages))

    def token_text(self, token: int) -> str:
        return "|" if token == END else chr(token)

    def think_prefix(self, _prompt: list[int]) -> str:
        return self._tag


def letters(style: PromptStyle = PromptStyle.CHAT, tag: str = "") -> PromptTokenizer:
    return cast(PromptTokenizer, Letters(style, tag))


CHAT, BASE = letters(), letters(PromptStyle.COMPLETION)


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """Writes objects, or text as it is; returns the file's name in the current directory."""
    monkeypatch.chdir(tmp_path)

    def write(*lines: Any) -> str:
        text = [line if isinstance(line, str) else json.dumps(line) for line in lines]
        Path("a.jsonl").write_text("".join(f"{line}\n" for line in text))
        return "a.jsonl"

    return write


def read(name: str, words: PromptTokenizer = CHAT, most: int = LONG) -> list[Example]:
    return read_data(name, words, most, threading.Event()).examples


def shown(examples: list[Example]) -> list[tuple[str, str]]:
    """As text, the end as ``|``."""
    return [
        ("".join(map(chr, one.prompt)), "".join("|" if token == END else chr(token) for token in one.answer))
        for one in examples
    ]


PAIR = {"prompt": "q", "completion": "a"}
TURNS = [
    {"role": "system", "content": "s"}, {"role": "user", "content": "q"}, {"role": "assistant", "content": "a"},
    {"role": "user", "content": "r"}, {"role": "assistant", "content": "b"},
]  # fmt: skip


def test_a_prompt_is_text_for_a_base_model_and_a_message_for_one_that_chats(file: Callable[..., str]) -> None:
    name = file(PAIR, "", {**PAIR, "completion": " b\n", "source": 7})
    assert shown(read(name, BASE)) == [("q", "a|"), ("q", " b\n|")]
    assert shown(read(name)) == [("[u:q]", "a|"), ("[u:q]", " b\n|")]


def test_a_question_in_a_chat_template_gets_no_line_break(file: Callable[..., str]) -> None:
    name = file({"instruction": "[INST] q [/INST]", "output": " a"})
    assert shown(read(name, BASE)) == [("[INST] q [/INST]", " a|")]


def test_every_answer_of_a_conversation_is_learnt_with_what_was_said_before(file: Callable[..., str]) -> None:
    greeting = [{"role": "assistant", "content": "hello"}, *TURNS[1:3]]
    name = file({"messages": TURNS, "prompt": "passed over"}, {"messages": greeting})
    assert shown(read(name)) == [
        ("[s:s][u:q]", "a|"), ("[s:s][u:q][a:a][u:r]", "b|"), ("[a:hello][u:q]", "a|"),
    ]  # fmt: skip


@pytest.mark.parametrize("words", [CHAT, BASE])
def test_an_end_that_is_written_out_is_there_once(file: Callable[..., str], words: PromptTokenizer) -> None:
    name = file({**PAIR, "completion": "a|"}, {**PAIR, "completion": "a||"}, {**PAIR, "completion": "a|b"})
    assert [answer for _, answer in shown(read(name, words))] == ["a|", "a|", "a|b|"]


def test_an_answer_may_be_padded_with_any_number_of_end_tokens(file: Callable[..., str]) -> None:
    assert shown(read(file({**PAIR, "completion": "a" + "|" * 4000}))) == [("[u:q]", "a|")]


def test_an_earlier_answer_gets_its_end_only_from_the_template(file: Callable[..., str]) -> None:
    ended = [turn | {"content": turn["content"] + "|\n"} if turn["role"] == "assistant" else turn for turn in TURNS]
    assert read(file({"messages": ended})) == read(file({"messages": TURNS}))


def test_a_model_without_an_end(file: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Letters, "eos_token_id", None)
    assert shown(read(file(PAIR))) == [("[u:q]", "a")]


@pytest.mark.parametrize(
    ("answer", "learnt"),
    [
        ("a", "\n</think>\n\na|"),
        ("<think>\nwhy</think>a", "why</think>a|"),
        ("\n<think>why</think>a", "why</think>a|"),
        ("why</think>a", "why</think>a|"),
    ],
)
def test_behind_a_tag_that_the_template_has_opened(file: Callable[..., str], answer: str, learnt: str) -> None:
    """It is never there twice, and never left open."""
    name = file({**PAIR, "completion": answer})
    assert shown(read(name, letters(tag="<think>\n"))) == [("[u:q]", learnt)]
    assert shown(read(name)) == [("[u:q]", f"{answer}|")]


def test_zipped_and_a_list_and_a_byte_order_mark(file: Callable[..., str]) -> None:
    expected = read(file(PAIR, {"messages": TURNS}))
    text = Path("a.jsonl").read_bytes()
    Path("b").write_bytes(gzip.compress(text))
    Path("c.json").write_text(json.dumps([PAIR, {"messages": TURNS}], indent=1))
    Path("d").write_bytes(b"\xef\xbb\xbf" + text.replace(b"\n", b"\r\n\r\n"))
    assert len(expected) == 3
    assert read("b") == read("c.json") == read("d") == expected


def chatml(*turns: dict[str, str]) -> str:
    return "".join(f"<|im_start|>{turn['role']}\n{turn['content']}<|im_end|>\n" for turn in turns)


@pytest.mark.parametrize(
    ("row", "learned"),
    [
        ({"instruction": "q", "input": "i", "output": "a", "prompt": "q i a"}, [("[u:q\n\ni]", "a|")]),
        ({"Instruction": "q", "Input": "", "Response": "a", "text": "q a"}, [("[u:q]", "a|")]),
        ({"prompt": "q", "response": "a", "system": "s"}, [("[s:s][u:q]", "a|")]),
        ({"prompt": "q", "context": "c", "response": "a"}, [("[u:q\n\nc]", "a|")]),
        ({"prompt": "q", "context": "c", "completion": "a"}, [("[u:q]", "a|")]),
        ({"input": "q", "output": "so: a", "solution": "a"}, [("[u:q]", "so: a|")]),
        ({"question": "q", "answer": 0}, [("[u:q]", "0|")]),
        ({"prompt": "q", "response": 1.5}, [("[u:q]", "1.5|")]),
        ({"text": "q", "code": "a"}, [("[u:q]", "a|")]),
        ({"text": "4 / 2 + 2?", "answer": "4"}, [("[u:4 / 2 + 2?]", "4|")]),
        ({"text": "-10 + 14", "answer": "4"}, [("[u:-10 + 14]", "4|")]),
        ({"text": "10 * 0.4", "answer": "4"}, [("[u:10 * 0.4]", "4|")]),
        ({"text": "2 + 2? 4.</s>", "answer": "4"}, [("2", " + 2? 4.</s>|")]),
        ({"text": f"q {'a' * 21} why", "code": "a" * 21}, [("q", f" {'a' * 21} why|")]),
        ({"text": "q: x = 1", "code": "x = 1\n"}, [("q", ": x = 1|")]),
        ({"instruction": "q", "input": "i\n", "text": "q, i: a"}, [("q", ", i: a|")]),
        ({"title": "t", "description": "q", "solution": "a"}, [("[u:t\n\nq]", "a|")]),
        ({"title": "t", "description": "q", "answer": "No"}, [("[u:t\n\nq]", "No|")]),
        ({"question": "q", "gold_sql": "a"}, [("[u:q]", "a|")]),
        ({"Instruction": "q", "Response": ["a"]}, [("[u:q]", "a|")]),
        ({"instruction": "q", "instances": [{"input": "i", "output": "a"}]}, [("[u:q\n\ni]", "a|")]),
        ({"question": "q", "query": "SELECT a FROM b", "sql": {"from": "b"}}, [("[u:q]", "SELECT a FROM b|")]),
        ({"question": "q", "query": "(SELECT*FROM(b)) UNION c"}, [("[u:q]", "(SELECT*FROM(b)) UNION c|")]),
        ({"question": "q", "query": "SELECT a FROM b", "answer": "a"}, [("[u:q\n\nSELECT a FROM b]", "a|")]),
        ({"query": "r", "response": "b", "history": [["q", "a"]]}, [("[u:q]", "a|"), ("[u:q][a:a][u:r]", "b|")]),
        ({"prompt": TURNS[:4], "completion": TURNS[4:]}, [("[s:s][u:q][a:a][u:r]", "b|")]),
        ({"messages": [*TURNS[1:2], TURNS[2] | {"loss": False}, *TURNS[3:]]}, [("[u:q][a:a][u:r]", "b|")]),
        ({"messages": [TURNS[1], TURNS[2] | {"weight": "1"}]}, [("[u:q]", "a|")]),
        ({"messages": TURNS[1:3], "system": "s"}, [("[s:s][u:q]", "a|")]),
        (
            {"messages": [{"role": "developer", "content": [{"type": "text", "text": "s"}]}, *TURNS[1:3]]},
            [("[s:s][u:q]", "a|")],
        ),
        ({"text": chatml(*TURNS[:3])}, [("[s:s][u:q]", "a|")]),
        ({"prompt": chatml(TURNS[1]) + "<|im_start|>assistant\n", "completion": "a"}, [("[u:q]", "a|")]),
        ({"prompt": chatml(TURNS[1]) + "<|im_start|>assistant", "completion": "a\nb"}, [("[u:q]", "a\nb|")]),
        ({"prompt": chatml(TURNS[1]) + "<|im_start|>assistant", "completion": "\na"}, [("[u:q]", "a|")]),
        (
            {"prompt": chatml(*TURNS[:4]) + "<|im_start|>assistant\n", "completion": "b"},
            [("[s:s][u:q][a:a][u:r]", "b|")],
        ),
        ({"text": chatml(*TURNS[1:]).replace("a<|im_end|>", "a")}, [("[u:q]", "a|"), ("[u:q][a:a][u:r]", "b|")]),
        (
            {"prompt": chatml(*TURNS[:4]).replace("<|im_end|>", "") + "<|im_start|>assistant\n", "completion": "b"},
            [("[s:s][u:q][a:a][u:r]", "b|")],
        ),
        ({"input": '[{"role": "admin"}]', "output": "a"}, [('[u:[{"role": "admin"}]]', "a|")]),
        ({"text": f"<s>{chatml(*TURNS[:3])}<|im_end|>"}, [("[s:s][u:q]", "a|")]),
        ({"text": chatml(*TURNS[:3]).replace("\n", "\r\n")}, [("[s:s][u:q]", "a|")]),
        (
            {"system": "s", "prompt": chatml(*TURNS[:2]) + "<|im_start|>assistant\n", "output": "a"},
            [("[s:s][u:q]", "a|")],
        ),
        ({"question": "q", "query": "Select one from it", "answer": 7}, [("[u:q\n\nSelect one from it]", "7|")]),
        ({"instruction": "q", "Instances": '[{"output": "a"}]'}, [("[u:q]", "a|")]),
        ({"question": "q", "answer": "a", "Answer": "", "id": 1, "ID": 2}, [("[u:q]", "a|")]),
        ({"prompt": TURNS[:2], "completion": TURNS[1:3]}, [("[s:s][u:q]", "a|")]),
        ({"prompt": [TURNS[0], *TURNS[2:4]], "completion": TURNS[2:3]}, [("[s:s][a:a][u:r]", "a|")]),
        ({"prompt": "<|im_start|>user\nq\n<|im_start|>assistant", "completion": "a"}, [("[u:q]", "a|")]),
        ({"prompt": chatml(TURNS[1]), "completion": "a<|im_end|>"}, [("[u:q]", "a|")]),
        ({"prompt": chatml(TURNS[1]), "completion": "a<|im_end|>\n<|endoftext|>"}, [("[u:q]", "a|")]),
        ({"prompt": chatml(TURNS[1]), "completion": "<br>"}, [("[u:q]", "<br>|")]),
        ({"text": chatml(TURNS[1], TURNS[2] | {"content": "'<|im_end|>'"})}, [("[u:q]", "'<|im_end|>'|")]),
        ({"text": "x = 1"}, [("x", " = 1|")]),
        ({"text": "x = 1|"}, [("x", " = 1|")]),
        (
            {
                "conversations": [
                    {"from": "human", "value": "q", "weight": None},
                    {"from": "gpt", "value": "a", "weight": 1.0},
                ]
            },
            [("[u:q]", "a|")],
        ),
    ],
)
def test_the_usual_layouts(file: Callable[..., str], row: Any, learned: list[tuple[str, str]]) -> None:
    assert shown(read(file(row))) == learned


def test_an_empty_answer_is_not_replaced_by_the_query(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match="'answer' is empty"):
        read(file({"question": "q", "query": "SELECT a FROM b", "answer": ""}))


def test_the_user_can_name_the_columns(file: Callable[..., str]) -> None:
    spec = SftSpec(model="m", data="d", prompt_columns="Year, ask", answer_columns=["say", "why"])
    rows = file({"year": 2026, "Ask": "q", "say": "a", "why": "b", "output": "x"}, {"ask": "r", "say": "c"})
    data = read_data(rows, CHAT, LONG, threading.Event(), Columns(spec.prompt_columns, spec.answer_columns))
    assert shown(data.examples) == [("[u:2026\n\nq]", "a\n\nb|"), ("[u:r]", "c|")]
    assert "not read: 'output'" in data.notes[0]
    with pytest.raises(HaloForgeError, match=r"'a' is in the prompt and in the answer; .* to 'messages'"):
        SftSpec(model="m", data="d", prompt_columns="a", answer_columns="A")


def read_named(name: str, prompt: str, answer: str) -> list[tuple[str, str]]:
    return shown(read_data(name, CHAT, LONG, threading.Event(), Columns(prompt.split(), answer.split())).examples)


def test_a_named_column_is_no_mark(file: Callable[..., str]) -> None:
    rows = file({"code": "q", "label": 0}, {"code": "r", "label": 1, "verified": False})
    assert read_named(rows, "code", "label") == [("[u:q]", "0|")]


@pytest.mark.parametrize("column", ["history", "tools"])
def test_a_named_column_is_read_only_once(file: Callable[..., str], column: str) -> None:
    rows = file({"system": "s", column: "x", "ask": "q", "say": "a"})
    assert read_named(rows, f"{column} ask", "say") == [("[s:s][u:x\n\nq]", "a|")]


def test_named_answers_are_found_in_a_header_like_named_prompts(file: Callable[..., str]) -> None:
    assert read_named(file("Ask Me,Say It", "q,a"), "ask_me", "say_it") == [("[u:q]", "a|")]


def test_named_columns_may_hold_messages_or_dates(file: Callable[..., str]) -> None:
    assert read_named(file({"prompt": "q", "chosen": TURNS[1:3]}), "prompt", "chosen") == [("[u:q]", "a|")]
    sharegpt: dict[str, Any] = {
        "conversations": [{"from": "human", "value": "q"}],
        "chosen": {"from": "gpt", "value": "a"},
    }
    assert read_named(file(sharegpt), "conversations", "chosen") == [("[u:q]", "a|")]
    other_roles = {"ask": [{"from": "user", "value": "q"}], "say": [{"from": "assistant", "value": "a"}]}
    assert read_named(file(other_roles), "ask", "say") == [("[u:q]", "a|")]
    with pytest.raises(SampleFileError, match="role' must be"):  # and is not learned as JSON
        read_named(file({"ask": "q", "say": [{"role": "bot", "content": "a"}]}), "ask", "say")
    whole = {"prompt": "q", "chosen": [*sharegpt["conversations"], sharegpt["chosen"]]}
    assert read_named(file(whole), "prompt", "chosen") == [("[u:q]", "a|")]
    binary = Row({"ask": b"q", "say": b"a"}, Columns(["ask"], ["say"]))
    assert binary.converted(True, lambda _: False) == PAIR
    row = Row({"day": date(2026, 1, 2), "say": {"ok": True}}, Columns(["day"], ["say"]))  # as Parquet has it
    assert row.converted(True, lambda _: False) == {"prompt": "2026-01-02", "completion": '{"ok": true}'}


@pytest.mark.parametrize(("prompt", "answer"), [("text turns", "say"), ("say", "turns text")])
def test_messages_are_not_joined_with_another_column(file: Callable[..., str], prompt: str, answer: str) -> None:
    with pytest.raises(SampleFileError, match="'turns' has messages, which cannot be joined"):
        read_named(file({"text": "c", "turns": TURNS[1:3], "say": "a"}), prompt, answer)


def test_an_answer_column_may_hold_the_whole_conversation(file: Callable[..., str]) -> None:
    assert read_named(file({"ask": "q", "say": TURNS[:3]}), "ask", "say") == [("[s:s][u:q]", "a|")]
    assert read_named(file({"ask": "r", "say": TURNS}), "ask", "say") == [("[s:s][u:q][a:a][u:r]", "b|")]
    asked_again = {"ask": "r", "say": TURNS[2:]}
    assert read_named(file(asked_again), "ask", "say") == [("[u:r]", "a|"), ("[u:r][a:a][u:r]", "b|")]


def test_an_empty_named_column_is_called_by_its_name(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match="1: 'say' is empty; fill it, or leave the row out"):
        read_named(file({"id": 1, "ask": "q", "say": ""}), "ask", "say")
    with pytest.raises(SampleFileError, match="2: 'say' is empty"):
        read_named(file({"ask": "q", "say": "a"}, {"ask": "r"}), "ask", "say")


def test_a_named_column_of_an_instance_may_be_empty(file: Callable[..., str]) -> None:
    rows = file({"instruction": "q", "instances": [{"input": "", "output": "a"}]})
    assert read_named(rows, "instruction input", "output") == [("[u:q]", "a|")]


@pytest.mark.parametrize(
    "lines", [("text,code", "q,"), ("instruction,output,text", "q,,q:"), ({"text": "q", "Code": None},)]
)
def test_a_question_without_its_answer_is_not_learned_as_a_text(file: Callable[..., str], lines: Any) -> None:
    with pytest.raises(SampleFileError, match=r"'(code|output|Code)' is empty"):
        read(file(*lines))


def test_an_empty_completion_is_not_replaced_by_another_column(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match="row 3: 'completion' is empty"):
        read(file("question,completion,output", "q,print(2),2", "r,,3"))
    two_layouts = file("prompt,completion,instruction,output", "q,a,,", ",,r,b")
    assert shown(read(two_layouts)) == [("[u:q]", "a|"), ("[u:r]", "b|")]


def test_a_null_answer_in_parquet_is_empty(tmp_path: Path) -> None:
    rows = [{"text": "q", "code": "a"}, {"text": "q", "code": None}]
    parquet.write_table(pyarrow.Table.from_pylist(rows), tmp_path / "a.parquet")
    with pytest.raises(SampleFileError, match="'code' is empty"):
        read(str(tmp_path / "a.parquet"))


@pytest.mark.parametrize(
    "row",
    [
        {"messages": [*TURNS[:2], TURNS[2] | {"weight": 0}, *TURNS[3:]]},
        {"prompt": TURNS[:2], "completion": [TURNS[2] | {"reasoning_content": "t"}], "label": True},
    ],
)
def test_the_parquet_of_data_export_is_read_like_its_jsonl(file: Callable[..., str], tmp_path: Path, row: Any) -> None:
    write_rows([json.dumps(row).encode()], tmp_path, tmp_path / "a.parquet", print)
    assert shown(read("a.parquet")) == shown(read(file(row)))


def test_a_conversation_with_a_null_answer_is_left_out(file: Callable[..., str]) -> None:
    """Servers send null for a refusal, and for an answer that was cut off while the model was thinking."""
    unanswered = {"messages": [MESSAGE, {"role": "assistant", "content": None}]}
    data = read_data(file(unanswered, *[PAIR] * 19), CHAT, LONG, threading.Event())
    assert len(data.examples) == 19
    assert data.notes[0].startswith("note: 1 row left out, such as a.jsonl:1: 'messages[1].content' is empty")


@pytest.mark.parametrize("row", [{**PAIR, "completion": "|\n"}, {"messages": [TURNS[1], TURNS[2] | {"content": " |"}]}])
def test_a_chat_answer_with_only_an_end_token_is_left_out(file: Callable[..., str], row: Any) -> None:
    """Many scripts append the end token to every answer, also to an empty one."""
    assert shown(read(file(row, *[PAIR] * 19))) == [("[u:q]", "a|")] * 19


def test_a_conversation_without_a_question_is_left_out_like_a_pair(file: Callable[..., str]) -> None:
    unasked = {"messages": [TURNS[1] | {"content": ""}, TURNS[2]]}
    assert shown(read(file(unasked, *[PAIR] * 19))) == [("[u:q]", "a|")] * 19


def test_a_table_may_have_both_pairs_and_texts(file: Callable[..., str]) -> None:
    assert shown(read(file("prompt,completion,text", "q,a,", ",,xy"))) == [("[u:q]", "a|"), ("x", "y|")]


@pytest.mark.parametrize("empty", [[], ""])
def test_a_table_may_have_both_pairs_and_conversations(file: Callable[..., str], empty: Any) -> None:
    rows = PAIR | {"messages": empty}, {"prompt": "", "completion": "", "messages": TURNS[3:]}
    assert shown(read(file(*rows))) == [("[u:q]", "a|"), ("[u:r]", "b|")]


@pytest.mark.parametrize("column", ["messages", "conversations", "conversation"])
def test_an_empty_conversation_is_not_taken_for_a_pair(file: Callable[..., str], column: str) -> None:
    for empty in ("[]", "null"):
        with pytest.raises(SampleFileError, match="no message is an answer"):
            read(file({"id": "a", column: json.loads(empty)}))


@pytest.mark.parametrize("empty", ["", None])
def test_an_empty_text_is_not_taken_for_a_pair(file: Callable[..., str], empty: str | None) -> None:
    with pytest.raises(SampleFileError, match="'text' is empty"):
        read(file({"id": 1, "text": empty}))


def test_a_mistyped_column_is_refused(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match="no row has the column 'qestion'"):
        read_named(file({"schema": "s", "question": "q", "sql": "a"}), "schema qestion", "sql")
    with pytest.raises(SampleFileError, match="there is no answer in it"):
        read_named(file("question,sql"), "question", "sql")


def test_answers_with_a_column_of_tests_are_no_broken_problem_set(file: Callable[..., str]) -> None:
    assert as_problem_set(file({"input": "q", "answer": "a", "test_cases": "assert a"})) is None
    with pytest.raises(ProblemFileError):
        as_problem_set(file({"input": "q", "solution": "a", "test_cases": "assert a"}))


def test_marks_and_history_are_read_from_the_texts_of_a_csv_file(tmp_path: Path) -> None:
    table = tmp_path / "a.csv"
    table.write_text('instruction,output,reward,history\nq,bad,0.0,\nq,a,0.5,"[[""x"", ""y""]]"\n')
    assert shown(read(str(table))) == [("[u:x]", "y|"), ("[u:x][a:y][u:q]", "a|")]
    table.write_text("instruction,output,history\nq,a,earlier talk\n")
    with pytest.raises(SampleFileError, match="'history' must be a list of pairs"):
        read(str(table))


def test_nan_is_an_empty_cell_and_another_value_is_named(file: Callable[..., str]) -> None:
    assert shown(read(file({"instruction": "q", "input": float("nan"), "output": "a"}))) == [("[u:q]", "a|")]
    with pytest.raises(SampleFileError, match="'input' is no text"):
        read(file({"instruction": "q", "input": [1, 2], "output": "a"}))


def test_what_is_not_learned_is_named(file: Callable[..., str]) -> None:
    bad = [{**PAIR, "completion": "bad", mark: value} for mark, value in (("label", False), ("reward", 0.0))]
    rows = [{**PAIR, "label": True, "Source": "x", "system": "s"}] * 19
    data = read_data(file(*bad, {**PAIR, "completion": ""}, *rows), BASE, LONG, threading.Event())
    assert shown(data.examples) == [("q", "a|")] * 19
    assert data.notes == [
        "note: 1 row left out, such as a.jsonl:3: 'completion' is empty; fill it, or leave the row out",
        "note: 2 rows marked as bad, and left out",
        "note: these columns are not read: 'Source', 'system'; to use them, give --prompt-columns and --answer-columns",
    ]
    with pytest.raises(SampleFileError, match="every row is marked as bad"):
        read(file(*bad))


MESSAGE = {"role": "user", "content": "q"}
TOOLS = [{"type": "function", "function": {"name": "f"}}]


def calling(arguments: Any = "{}", role: str = "assistant") -> list[dict[str, Any]]:
    return [MESSAGE, {"role": role, "tool_calls": [{"function": {"name": "f", "arguments": arguments}}]}]


@pytest.mark.parametrize(
    ("line", "says"),
    [
        ({"completion": "a"}, "'prompt' is missing; give 'prompt' and 'completion', or 'messages'"),
        ({"prompt": "q"}, "'completion' is missing"),
        ({"prompt": "q", "completion": None}, "'completion' is empty"),
        ({"prompt": None, "text": "t", "completion": "a"}, "'prompt' is empty"),
        ({"prompt": [], "completion": "a"}, "'prompt' is empty"),
        ({"prompt": "", "context": "c", "completion": "a"}, "'prompt' is empty"),
        ({"prompt": [MESSAGE], "chosen": TURNS[2:3]}, "'completion' is missing; to use 'chosen', give"),
        ({"title": "t", "description": "q", "python": "a"}, "'prompt' is missing; to use 'title', 'description', 'py"),
        ({"question": "q", "Input": [1], "output": "a"}, "'Input' is no text"),
        ({"question": "q", "Code": "print(1 + 1)", "Output": "2"}, "both 'Code' and 'Output' may be the answer"),
        ({"topic": "q"}, "'prompt' is missing; to use 'topic', give --prompt-columns and --answer-columns"),
        ({"instruction": "q", "response": ["a", "b"]}, "the answer is no text; give --prompt-columns"),
        ({"instruction": "q", "response": ["a", "b"], "system": "s"}, "the answer is no text; give --prompt-columns"),
        ({"instruction": "q", "output": [{"name": "a"}]}, "the answer is no text; give --prompt-columns"),
        ({"prompt": " ", "output": "a", "system": "s"}, "'prompt' is empty"),
        ({"prompt": "", "completion": TURNS[2:3]}, "'prompt' is empty"),
        ({"text": "|"}, "'text' has only an end token"),
        ({"text": "|\n"}, "'text' has only an end token"),
        ({"text": " "}, "'text' is empty"),
        ({"instruction": "q", "output": "", "text": "q:"}, "'output' is empty"),
        ({"id": 1, "text": "q", "code": ""}, "'code' is empty; fill it, or leave the row out"),
        ({"Instruction": "", "output": "a"}, "'Instruction' is empty"),
        ({"question": "q", "Response": "\0"}, "'Response' holds a NUL character"),
        ({"question": "q", "output": "|", "system": "s"}, "'output' is empty, and is an answer"),
        ({"question": "q", "output": "a", "system_prompt": 1}, "'system_prompt' must be a string"),
        ({"question": "q", "output": "a", "system": "s", "history": [["r", ""]]}, "'history[0][1]' is empty"),
        ({"prompt": TURNS[:2], "completion": [TURNS[2] | {"content": ""}]}, "'completion[0].content' is empty"),
        ({"prompt": "q", "output": [*TURNS[:2], TURNS[2] | {"content": ""}]}, "'output[2].content' is empty"),
        ({"conversations": [MESSAGE, {"from": "gpt", "value": ""}]}, "'conversations[1].value' is empty"),
        ({"conversations": [MESSAGE, {"from": "bot", "value": "a"}]}, "'conversations[1].from' must be 'system',"),
        ({"Conversation": calling(), "system": "s"}, "'Conversation[1]' has tool calls, and 'tools' is missing"),
        ({"text": chatml(*TURNS[:3]) + "<|im_start|>assistant\n"}, "'text[3].content' is empty"),
        ({"question": "q", "code": "print(1 + 1)", "output": "2"}, "both 'code' and 'output' may be the answer"),
        ({"prompt": "<s>[INST] q [/INST]", "completion": "a"}, "a prompt is written in a chat template already"),
        ({"messages": [{"role": "user", "content": [{"type": "image"}]}]}, "a message has a part that is no text"),
        ({"messages": [{"role": "user", "content": ["q"]}]}, "'messages[0].content' must be a string"),
        (
            {"messages": [MESSAGE, {"role": "assistant", "content": [{"type": "reasoning", "text": "hm"}]}]},
            "a message has its thinking as a part of 'content'; move it to 'reasoning_content'",
        ),
        ({"problem_id": "a", "text": "x = 1", "finish_reason": "stop"}, "a run's sample has no prompt"),
        ({"prompt": 1, "completion": "a"}, "the prompt is no text; give --prompt-columns"),
        ({"prompt": "q", "completion": " \n"}, "'completion' is empty"),
        ({"prompt": "q", "completion": "\0"}, "'completion' holds a NUL character"),
        ({"prompt": "q", "completion": "\ud800"}, "'completion' holds half of a surrogate pair"),
        ({"prompt": TURNS[:3], "completion": TURNS[3:4]}, "'completion' adds no assistant message"),
        ({"prompt": TURNS, "output": TURNS}, "'output' adds no assistant message"),
        ({"prompt": chatml(*TURNS[:3]), "completion": chatml(TURNS[3])}, "'completion' adds no assistant message"),
        ({"prompt": TURNS[:4], "completion": [{"role": "bot", "content": "a"}]}, "'completion[0].role' must be"),
        ({"messages": []}, "no message is an answer"),
        ({"id": 1, "messages": [], "tools": TOOLS}, "no message is an answer"),
        ({"messages": [MESSAGE]}, "no message is an answer"),
        ({"messages": [{"role": "assistant", "content": "a"}]}, "no message is an answer"),
        ({"messages": [MESSAGE, {"role": "assistant", "content": " "}]}, "'messages[1].content' is empty"),
        ({"messages": [MESSAGE, {"role": "assistant"}]}, "'messages[1].content' is empty"),
        ({"messages": [MESSAGE, {"role": "assistant", "content": None}]}, "'messages[1].content' is empty"),
        ({"messages": [MESSAGE, {"role": "assistant", "content": 1}]}, "'messages[1].content' must be a string"),
        ({"messages": [MESSAGE, {"role": "critic", "content": "a"}]}, "'messages[1].role' must be 'system', 'user',"),
        ({"messages": [MESSAGE, {"role": "assistant", "content": "a", "tool_calls": [{}]}]}, "'messages[1].tool_calls"),
        ({"messages": [MESSAGE, {"role": "assistant", "content": "a", "function_call": {}}]}, "'messages[1].function"),
        ({"messages": [MESSAGE, TURNS[2] | {"weight": 0.5}]}, "'messages[1].weight' must be 0 or 1"),
        ({"messages": calling()}, "'messages[1]' has tool calls, and 'tools' is missing"),
        ({"messages": calling(role="user"), "tools": TOOLS}, "'messages[1]' has tool calls; give it the role"),
        ({"messages": calling("{"), "tools": TOOLS}, "'messages[1].tool_calls[0].function.arguments' must be an obj"),
        ({"messages": calling({"x": "\ud800"}), "tools": TOOLS}, "'messages[1].tool_calls[0].function.arguments' hol"),
        ({"messages": calling(), "tools": "f"}, "'tools' must be a list"),
        ({"messages": calling(), "tools": TOOLS}, "the model's chat template ignores tools"),
        ({"messages": "q"}, "'messages' must be a list of messages"),
        ({"conversations": "[{'from': 'human', 'value': 'q'}]"}, "'conversations' is a list of messages in Python's"),
        ({**PAIR, "conversation": 7}, "'conversation' must be a list of messages; to use other columns, give --"),
        ({"messages": calling(), "system": "s"}, "'messages[1]' has tool calls, and 'tools' is missing"),
        ({"messages": [MESSAGE, {"role": "user"}], "system": "s"}, "'messages[1].content' is missing"),
        ({"messages": [MESSAGE, TURNS[2] | {"content": " "}], "system": "s"}, "'messages[1].content' is empty"),
        ({"prompt": "q", "completion": str(TURNS[1:3])}, "the answer is a list of messages in Python's syntax"),
        ({"question": "q", "query": "SELECT a FROM b", "answer": None}, "'answer' is empty"),
        ({"question": "q", "answer": "a", "Answer": "b"}, "two columns are called answer"),
        ({"messages": [MESSAGE | {"content": None}, TURNS[2]]}, "every message before the answer is empty"),
        ({**PAIR, "prompt": "[gMASK]<sop><|user|>q<|assistant|>"}, "a prompt is written in a chat template already"),
        ({"messages": [MESSAGE, TURNS[2] | {"content": "<think>\n</think>"}]}, "'messages[1].content' is empty"),
        ({"prompt": "<think></think>", "completion": "<think></think>"}, "the answer has only an end token"),
        ({**PAIR, "completion": "<think>\n</think>"}, "the answer has only an end token or empty thinking"),
        ({"messages": ["q"]}, "'messages[0]' must be an object"),
        ("[]", "a list, where a JSON object is needed"),
        ("7", "the number 7, where a JSON object is needed"),
        ("{", "JSON spread over several lines"),
        ('{"prompt": "q"', "not JSON"),
        ({"prompt": "q" * 90, "completion": "a" * 6}, "an answer has 101 tokens with its prompt, and the model was"),
        ({"messages": [{"role": "tool", "content": "q"}, {"role": "assistant", "content": "a"}]}, ""),
    ],
)
def test_a_fault(file: Callable[..., str], line: Any, says: str) -> None:
    """In one line, with the place of it."""
    with pytest.raises(HaloForgeError) as caught:
        read(file(PAIR, "", line, PAIR), most=100)
    said = str(caught.value)
    assert said.startswith(f"a.jsonl:3: {says}" if says else "refused a.jsonl:3")
    assert "\n" not in said
    assert isinstance(caught.value, SampleFileError if says else ModelError)


def test_a_date_in_the_arguments_of_a_call(tmp_path: Path) -> None:
    row = {"messages": calling({"day": date(2026, 1, 2)}), "tools": TOOLS}
    parquet.write_table(pyarrow.Table.from_pylist([row]), tmp_path / "a.parquet")
    with pytest.raises(SampleFileError, match="arguments' holds a value that is not JSON"):
        read(str(tmp_path / "a.parquet"))


def test_a_fault_in_a_list(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match=r"^a.jsonl: item 2: 'completion' is missing"):
        read(file(json.dumps([PAIR, {"prompt": "q"}])))


def test_an_answer_may_be_as_long_as_the_model(file: Callable[..., str]) -> None:
    assert len(read(file({"prompt": "q" * 90, "completion": "a" * 5}), most=100)[0].input_ids) == 100


def test_messages_for_a_base_model(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match=r"^a.jsonl:1: 'messages' has .* a chat model and --prompt-style chat"):
        read(file({"messages": TURNS}), BASE)
    with pytest.raises(SampleFileError, match=r"'prompt' has a conversation, .*; otherwise give texts"):
        read(file({"prompt": TURNS[:2], "completion": TURNS[2:3]}), BASE)
    with pytest.raises(SampleFileError, match="'output' has a conversation"):
        read(file({"question": "q", "output": TURNS[2:3]}), BASE)


@pytest.mark.parametrize("lines", [(), ("", " "), ("[]",)])
def test_nothing_in_it(file: Callable[..., str], lines: tuple[str, ...]) -> None:
    with pytest.raises(SampleFileError, match=r"^a.jsonl: there is no answer in it; write one JSON object a line"):
        read(file(*lines))


def test_what_is_not_there(file: Callable[..., str]) -> None:
    """A path of two parts looks like a hub's name; its ending says that it is none."""
    Path(file(PAIR)).rename("answers.jsonl")
    Path("data").mkdir()
    for name, says in (
        ("anwsers.jsonl", "no such file; did you mean answers.jsonl?"),
        ("data/answers.jsonl", "no such file; name a JSONL file, or a data set of the hub"),
        ("data/answers.jsonl.gz", "no such file; name a JSONL file, or a data set of the hub"),
        ("data", "a directory; name a JSONL file, or a data set of the hub"),
    ):
        with pytest.raises(SampleFileError) as caught:
            read(name)
        assert str(caught.value) == f"{name}: {says}"


def test_a_torn_zip(file: Callable[..., str]) -> None:
    file(PAIR)
    Path("b.gz").write_bytes(gzip.compress(b'{"prompt": "q", "completion": "a"}\n' * 100)[:-12])
    with pytest.raises(SampleFileError, match="the gzip data is cut off or damaged"):
        read("b.gz")


def test_stopped_while_it_reads(file: Callable[..., str]) -> None:
    cancel = threading.Event()
    cancel.set()
    with pytest.raises(Cancelled):
        read_data(file(PAIR), CHAT, LONG, cancel)


# A hub


class TestHub:
    """What the package ``datasets`` says, without a network."""

    @pytest.mark.extended
    @pytest.mark.engines("datasets")
    def test_it_cannot_be_reached(self, monkeypatch: pytest.MonkeyPatch) -> None:
        datasets = pytest.importorskip("datasets")

        def load_dataset(*_: Any, **__: Any) -> None:
            raise ConnectionError("no way to org/data\nand a second line")

        monkeypatch.setattr(datasets, "load_dataset", load_dataset)
        with pytest.raises(SampleFileError) as caught:
            read("org/data")
        assert str(caught.value) == (
            "org/data: no file, and the hub gave no data set: no way to org/data; "
            "give OWNER/NAME[:CONFIG][:SPLIT], or a JSONL file"
        )

    @pytest.mark.engines("datasets")
    @pytest.mark.parametrize(
        ("parts", "answer"), [(":test", "default test"), (":hard", "hard train"), (":hard:test", "hard test")]
    )
    def test_a_configuration_and_a_split(
        self, parts: str, answer: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """The library reads a folder as it reads a repository."""
        monkeypatch.chdir(tmp_path)
        for config, split in itertools.product(("default", "hard"), ("train", "test")):
            write_lines(f"org/data/{config}/{split}.jsonl", [{"prompt": "q", "completion": f"{config} {split}"}])
        configs = [{"config_name": name, "data_dir": name} for name in ("default", "hard")]
        Path("org/data/README.md").write_text(f"---\nconfigs: {json.dumps(configs)}\n---\n")
        assert shown(read(f"org/data{parts}")) == [("[u:q]", f"{answer}|")]

    @pytest.mark.engines("datasets")
    def test_its_rows(self, monkeypatch: pytest.MonkeyPatch) -> None:
        """Columns that a row has nothing in count as missing."""
        datasets = pytest.importorskip("datasets")
        rows = [{**PAIR, "messages": None}, {"prompt": None, "completion": None, "messages": TURNS[1:3]}]
        asked = []

        def load_dataset(name: str, split: str) -> Any:
            asked.append((name, split))
            return datasets.Dataset.from_list(rows)

        monkeypatch.setattr(datasets, "load_dataset", load_dataset)
        assert shown(read("org/data")) == [("[u:q]", "a|")] * 2
        assert asked == [("org/data", "train")]
        rows[1]["messages"] = None
        with pytest.raises(SampleFileError, match=r"^org/data: row 2: no message is an answer"):
            read("org/data")

    @pytest.mark.engines("datasets")
    def test_a_call_does_not_get_the_arguments_of_other_calls(self, monkeypatch: pytest.MonkeyPatch) -> None:
        datasets = pytest.importorskip("datasets")
        rows = [{"messages": calling({"path": "a"})}, {"messages": calling({"line": 1})}]
        monkeypatch.setattr(datasets, "load_dataset", lambda *_, **__: datasets.Dataset.from_list(rows))
        assert [record.data for record in _hub_records("org/data", Source("org/data", SampleFileError))] == rows


# A real tokenizer


@pytest.fixture
def base_directory(model_directory: Path, tmp_path: Path) -> Path:
    """The same model without a template: one that goes on with text."""
    for name in ("config.json", "tokenizer.json", "tokenizer_config.json"):
        shutil.copy(model_directory / name, tmp_path)
    return tmp_path


@pytest.mark.extended
@pytest.mark.engines
def test_a_model_that_chats(file: Callable[..., str], model_directory: Path) -> None:
    words = load_tokenizer(model_directory, SamplingSettings())
    assert (words.style, words.eos_token_id) == (PromptStyle.CHAT, END)
    name = file({"messages": TURNS}, {**PAIR, "completion": "a<|im_end|>"})
    found = read(name, words, context_length(model_directory))
    text = [(words._tokenizer.decode(one.prompt), words._tokenizer.decode(one.answer)) for one in found]
    first = "<|im_start|>system\ns<|im_end|>\n<|im_start|>user\nq<|im_end|>\n<|im_start|>assistant\n"
    assert text[0] == (first, "a<|im_end|>\n<|im_start|>user\nr<|im_end|>\n<|im_start|>assistant\nb<|im_end|>\n")
    assert words._tokenizer.decode([one for one in found[0].labels if one >= 0]) == "a<|im_end|>\nb<|im_end|>\n"
    assert text[1][0].endswith("<|im_start|>user\nq<|im_end|>\n<|im_start|>assistant\n")
    assert text[1][1] == "a<|im_end|>"


@pytest.mark.extended
@pytest.mark.engines
def test_a_prompt_in_the_models_own_template_stays_as_it_is(file: Callable[..., str], model_directory: Path) -> None:
    words = load_tokenizer(model_directory, SamplingSettings())
    prompt = chatml(MESSAGE) + "<|im_start|>assistant\n"
    (found,) = read(file({"prompt": prompt, "completion": "a"}), words)
    assert words.text_of(found.input_ids) == f"{prompt}a<|im_end|>"


@pytest.mark.extended
@pytest.mark.engines
def test_a_base_model(file: Callable[..., str], base_directory: Path) -> None:
    words = load_tokenizer(base_directory, SamplingSettings())
    assert (words.style, words.eos_token_id) == (PromptStyle.COMPLETION, END)
    (found,) = read(file({"prompt": "def f():\n", "completion": "    return 1\n"}), words)
    assert words._tokenizer.decode(found.prompt) == "def f():\n"
    assert words._tokenizer.decode(found.answer) == "    return 1\n<|im_end|>"
    with pytest.raises(SampleFileError, match="'messages' has a conversation, which needs a chat model"):
        read(file({"messages": TURNS}), words)


@pytest.mark.extended
@pytest.mark.engines
def test_a_model_that_thinks(file: Callable[..., str], thinking_directory: Path) -> None:
    words = load_tokenizer(thinking_directory, SamplingSettings())
    (found,) = read(file(PAIR), words)
    whole = words._tokenizer.decode(found.input_ids)
    assert whole.endswith("<|im_start|>assistant\n<think>\n\n</think>\n\na<|im_end|>")


@pytest.mark.extended
@pytest.mark.engines
def test_a_template_that_refuses(file: Callable[..., str], thinking_directory: Path) -> None:
    (thinking_directory / "chat_template.jinja").write_text("{{ raise_exception('roles must alternate') }}")
    words = load_tokenizer(thinking_directory, SamplingSettings())
    with pytest.raises(ModelError) as caught:
        read(file(PAIR), words)
    assert str(caught.value) == ("the chat template refused a.jsonl:1: roles must alternate; fix its messages")


@pytest.mark.extended
@pytest.mark.engines
def test_the_longest_text(model_directory: Path) -> None:
    assert (
        context_length(model_directory)
        == json.loads((model_directory / "config.json").read_text())["max_position_embeddings"]
    )


def test_lists_of_messages_are_read_from_the_texts_of_a_csv_file(tmp_path: Path) -> None:
    def examples(prompt: str, completion: str) -> list[tuple[str, str]]:
        with (tmp_path / "a.csv").open("w", newline="") as table:
            csv.writer(table).writerows([("prompt", "completion"), (prompt, completion)])
        return shown(read(str(tmp_path / "a.csv")))

    question, answer = '[{"role": "user", "content": "q"}]', '[{"role": "assistant", "content": "a"}]'
    assert examples(question, answer) == examples(question, "a") == [("[u:q]", "a|")]
    assert examples("q", answer) == [("[u:q]", f"{answer}|")]  # a model may be taught to write JSON
    assert examples("q", json.dumps(TURNS[1:3])) == [("[u:q]", "a|")]
    assert examples(question, '[{"x": 1}]') == [("[u:q]", '[{"x": 1}]|')]
    assert examples('[{"x": 1}]', "[1]") == [('[u:[{"x": 1}]]', "[1]|")]

    by_pandas = "[{'content': 'q', 'role': 'user'}]"
    by_datasets = "[{'role': 'system', 'content': 's'}\n {'role': 'user', 'content': 'q'}]"
    for prompt in (by_pandas, by_datasets, "[{'from': 'human', 'value': 'q'}]"):
        with pytest.raises(SampleFileError, match="a list of messages in Python's syntax"):
            examples(prompt, "[{'role': 'assistant', 'content': 'a'}]")
    for prompt in (f"{by_pandas} fails. Why?", "[{'role': 'user', 'name': 'Ann'}]"):
        assert examples(prompt, "a") == [(f"[u:{prompt}]", "a|")]
    assert examples(json.dumps([TURNS[1] | {"content": by_pandas}]), "a") == [(f"[u:{by_pandas}]", "a|")]
    assert examples("q", json.dumps([TURNS[1], TURNS[2] | {"content": by_pandas}])) == [("[u:q]", f"{by_pandas}|")]


def test_an_end_token_before_a_line_break_is_not_doubled(file: Callable[..., str]) -> None:
    assert shown(read(file({"prompt": "q", "completion": "a|\n"}), BASE)) == [("q", "a|")]


def test_a_base_model_does_not_learn_an_answer_that_is_only_an_end_token(file: Callable[..., str]) -> None:
    with pytest.raises(SampleFileError, match="the answer has only an end token"):
        read(file({"prompt": "q", "completion": "|"}), BASE)


def test_answers_with_valid_tests_are_learned_unless_there_are_references(file: Callable[..., str]) -> None:
    row = {"prompt": "Write f.", "response": "def f(): return 1", "tests": "assert f() == 1"}
    assert as_problem_set(file(row)) is None
    for name in ("Output", "target", "Completion", "Code", "gold_sql", "conversation"):
        assert as_problem_set(file({"prompt": "Write f.", name: row["response"], "tests": row["tests"]})) is None
    assert as_problem_set(file(row | {"solution": "def f(): return 1"})) is not None


@pytest.mark.parametrize("column", ["code", "canonical_solution", "reference_solution"])
def test_a_column_that_is_not_read_as_a_reference_has_answers(file: Callable[..., str], column: str) -> None:
    row = {"prompt": "Write f.", "tests": "assert f() == 1"}
    assert as_problem_set(file(row | {column: "def f(): return 1"})) is None
    assert as_problem_set(file(row)) is not None


@pytest.mark.parametrize("column", ["completion", "response"])
def test_a_table_of_answers_with_tests_may_start_with_an_empty_answer(file: Callable[..., str], column: str) -> None:
    rows = "Write f.,,assert f() == 1", "Write g.,def g(): return 1,assert g() == 1"
    assert as_problem_set(file(f"prompt,{column},tests", *rows)) is None


def test_a_directory_may_be_a_problem_set(file: Callable[..., str]) -> None:
    Path("set").mkdir()
    rows = file({"id": "a", "prompt": "Write f.", "solution": "def f(): return 1", "tests": "assert f() == 1"})
    Path(rows).rename("set/problems.jsonl")
    problems = as_problem_set("set")
    assert problems is not None
    assert [problem.id for problem in problems.problems] == ["a"]


def test_projects_are_refused_before_their_environments_are_built() -> None:
    problem = Problem("a", "Fix it.", Language.PYTHON, project=Project(Tree(), editable=(), test="true"))
    with pytest.raises(HaloForgeError, match="trees has only projects"):
        _references(ProblemSet("trees", "trees", (problem,)), CHAT, LONG, print, threading.Event())


def test_a_table_of_problems_may_have_capitals_in_its_header(file: Callable[..., str]) -> None:
    assert as_problem_set(file("Prompt,Solution,Tests", "Write f.,def f(): return 1,assert f() == 1")) is not None


def test_a_conversation_without_an_answer_to_learn_leaves_no_fingerprint(file: Callable[..., str]) -> None:
    unlearned = {"messages": [TURNS[3], TURNS[4] | {"weight": 0}]}
    data = read_data(file(unlearned, PAIR), CHAT, LONG, threading.Event())
    assert (len(data.examples), len(data.fingerprints)) == (1, 1)
    assert data.notes == ["note: 1 row marked as bad, and left out"]


def test_a_question_after_the_last_answer_leaves_no_fingerprint(file: Callable[..., str]) -> None:
    data = read_data(file({"messages": TURNS[1:4]}), CHAT, LONG, threading.Event())
    assert data.fingerprints == [Fingerprint.of_text(TURNS[1]["content"])]


def test_a_written_bos_is_not_doubled(file: Callable[..., str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Letters, "encode_text", lambda self, text: self.encode_answer(f"^{text}"))
    rows = file(PAIR, {**PAIR, "prompt": "^q"}, {"text": "^q"})
    assert shown(read(rows, BASE)) == [("^q", "a|"), ("^q", "a|"), ("^", "q|")]


@pytest.mark.parametrize(("bos", "start"), [("^", "^"), ("^~", "^~"), ("^", "")])
def test_a_prompt_in_the_models_own_template_starts_as_the_template_does(
    file: Callable[..., str], bos: str, start: str
) -> None:
    rendered = []

    class WithTemplate(Letters):
        has_template = True

        def encode_text(self, text: str) -> list[int]:
            return self.encode_answer(bos + text)

        def render_messages(self, messages: list[dict[str, str]], _tools: object, _whose: str) -> str:
            rendered.append(messages)
            return f"{start}[{messages[0]['content']}]>"

        def encode_messages(self, messages: list[dict[str, str]], whose: str) -> list[int]:
            return self.encode_answer(self.render_messages(messages, (), whose))

    rows = file({**PAIR, "prompt": "[q]>"}, {**PAIR, "prompt": f"{start}[q]>"})
    words = cast(PromptTokenizer, WithTemplate(PromptStyle.CHAT))
    assert shown(read(rows, words)) == [(f"{start}[q]>", "a|")] * 2
    assert len(rendered) == 2  # a test question as text and as tokens, however many rows there are


def test_a_problem_in_a_text_is_recognised_as_learned(file: Callable[..., str]) -> None:
    prompt = "Write a function that adds up the even numbers of a list."
    data = read_data(file({"text": f"{prompt}\n\ndef f(x): ..."}), BASE, LONG, threading.Event())
    assert matches(data.fingerprints, [Fingerprint.of_text(prompt)]) == [{0}]


@pytest.mark.parametrize(
    "template",
    [
        "<|im_start|>user\n{}<|im_end|>\n<|im_start|>assistant\n",
        "<|start_header_id|>user<|end_header_id|>\n\n{}<|eot_id|><|start_header_id|>assistant<|end_header_id|>\n\n",
        "<|im_start|>system\n{}<|im_end|>\n<|im_start|>assistant\n",
        "<bos><start_of_turn>user\n{}<end_of_turn>\n<start_of_turn>model\n",
        "<bos><|turn>user\n{}<turn|>\n<|turn>model\n",
        "<s>[INST] <<SYS>>\nBe brief\n<</SYS>>\n{}[/INST]",
        "<\uff5cUser\uff5c>{}<\uff5cAssistant\uff5c>",
    ],
)
def test_a_problem_in_a_chat_template_is_recognised_as_learned(file: Callable[..., str], template: str) -> None:
    prompt = "Write a function that adds up the even numbers of a vector<int>."
    written = template.format(prompt)
    data = read_data(file({**PAIR, "prompt": written}, {"text": f"{written}a"}), BASE, LONG, threading.Event())
    assert matches(data.fingerprints, [Fingerprint.of_text(prompt)]) == [{0, 1}]


@pytest.mark.parametrize("question", [[], [{"role": "user", "content": ""}], [MESSAGE]])
def test_a_problem_in_the_system_prompt_is_recognised_as_learned(file: Callable[..., str], question: list[Any]) -> None:
    prompt = "Write a function that adds up the even numbers of a list."
    messages = [{"role": "system", "content": prompt}, *question, {"role": "assistant", "content": "a"}]
    data = read_data(file({"messages": messages}), CHAT, LONG, threading.Event())
    assert matches(data.fingerprints, [Fingerprint.of_text(prompt)]) == [{0}]


def test_a_guess_about_the_file_is_told(tmp_path: Path) -> None:
    (tmp_path / "a.csv").write_text("prompt,completion\nü,a\n", encoding="cp1252")
    assert "is read as Windows-1252" in read_data(str(tmp_path / "a.csv"), CHAT, LONG, threading.Event()).notes[0]


def test_a_prompt_in_chatml_may_end_with_the_users_turn(file: Callable[..., str]) -> None:
    name = file({"prompt": chatml(*TURNS[:4]), "completion": "b"})
    assert shown(read(name)) == [("[s:s][u:q][a:a][u:r]", "b|")]


def test_references_that_are_too_long_are_not_blamed_on_the_set(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sft, "passing_references", lambda *_: [candidate("a", 0)])
    monkeypatch.setattr(sft, "from_teacher", lambda *_: Example((1,), (2,)))
    problems = ProblemSet("long", "long", (Problem("a", "Write f.", Language.PYTHON),))
    with pytest.raises(HaloForgeError, match="train a model with a longer context"):
        _references(problems, CHAT, 1, print, threading.Event())


@pytest.mark.parametrize("history", ["long", ["asthma"]])
def test_named_columns_may_stand_beside_another_kind_of_history(file: Callable[..., str], history: object) -> None:
    assert read_named(file({"ask": "q", "say": "a", "history": history}), "ask", "say") == [("[u:q]", "a|")]
