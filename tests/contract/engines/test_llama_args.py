"""``--engine-option args=…`` reaches a real llama-server, unless a flag would open it or falsify the result."""

from __future__ import annotations

import threading
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from halo_forge.errors import ModelError
from halo_forge.models.base import SamplingSettings
from halo_forge.models.messages import Message, Prompt, Request
from halo_forge.models.registry import EngineRequest, check_request, fallback, find_model, open_engine
from support.models.fixtures_models import own_llama_server

pytestmark = pytest.mark.extended


def request(file: Path, args: str, engine: str = "llama-server") -> EngineRequest:
    own_llama_server()
    options = {"args": args, "threads": "1"}
    return EngineRequest(find_model(str(file), engine), SamplingSettings(max_tokens=12), 100, options=options)


@pytest.mark.parametrize("args", ["--spec-type ngram-simple", "--spec-type draft-simple -md MODEL"])
def test_a_server_with_speculative_decoding_answers_and_its_flags_are_recorded(args: str, small_file: Path) -> None:
    args = args.replace("MODEL", str(small_file))
    with closing(open_engine(request(small_file, args))) as engine:
        replies = list(engine.reply([Request(Prompt("p", (Message("user", "Hi."),)), 0, 3)], threading.Event()))
        command = " ".join(psutil.Process(engine._model.process.pid).cmdline())

    assert [reply.n_tokens for reply in replies] == [12] * 3
    assert args in command
    assert engine.info.runs_as == (f"args={args}",)


@pytest.mark.parametrize(
    ("args", "complaint"),
    [
        ("--host 0.0.0.0", "--host is not passed on: it could open the server"),
        ("-t 2 --api_key=mine", "--api-key is not passed on: it could open the server"),
        ("--tools all", "it could open the server"),
        ("-m other.gguf", "-m is not passed on: the result would name another model"),
        ("--lora tuned.gguf", "would name another model"),
        ("--gpt-oss-20b-default", "would name another model"),
        ("-c 8192", "give --engine-option context=N"),
        ("-np 4", "give --engine-option slots=N"),
        ("--mirostat 2", "halo-forge sets and records the sampling"),
        ("-l 5+1", "halo-forge sets and records the sampling"),
        ("-n 10", "give --max-tokens"),
        ("--spec-type 'ngram", "no closing quotation"),
    ],
)
def test_a_flag_is_refused_in_any_spelling(args: str, complaint: str, small_file: Path) -> None:
    with pytest.raises(ModelError, match=complaint):
        check_request(request(small_file, args))


def test_usual_tuning_is_accepted(small_file: Path) -> None:
    tuned = request(small_file, "-ngl -1 -fa on -ctk q8_0 --n-cpu-moe 4 -ot 'exps=CPU' --spec-default --jinja --no-ui")
    check_request(tuned)
    assert fallback(replace(tuned, source=replace(tuned.source, otherwise="llamacpp"))) is None


def test_an_unknown_flag_gets_the_servers_own_complaint(small_file: Path) -> None:
    with pytest.raises(ModelError, match=r"invalid argument: --faster.*check --engine-option args"):
        open_engine(request(small_file, "--faster")).load_model(threading.Event())


def test_the_bundled_engine_names_the_one_that_takes_flags(small_file: Path) -> None:
    with pytest.raises(ModelError, match="add --engine llama-server"):
        check_request(request(small_file, "--spec-default", "llamacpp"))
