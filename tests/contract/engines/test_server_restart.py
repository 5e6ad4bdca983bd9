"""A real llama-server is killed in the middle of long answers, and started again."""

from __future__ import annotations

import threading
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest

from support.models.small_gguf import talkative_gguf
from support.runs.running import read_lines, run, write_problems
from support.servers.real_servers import free_port, started

pytestmark = [pytest.mark.nightly, pytest.mark.usefixtures("sandbox")]

ANSWERS, TOKENS = 4, 1000
WORDS = [f"\u0120{word}" for word in ("a", "and", "for", "in", "is", "of", "the", "to")]


def endless_model(source: Path, file: Path) -> Path:
    """It writes random words, each of which is one token, and never stops."""
    shares = {
        last: {word: 0.3 if word == WORDS[position % len(WORDS)] else 0.1 for word in WORDS}
        for position, last in enumerate(["", *WORDS])
    }
    return talkative_gguf(source, file, shares)


def test_a_kill_costs_at_most_5_percent_more_tokens(
    model_path: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, record_property: Callable[[str, object], None]
) -> None:
    monkeypatch.chdir(tmp_path)
    write_problems("a")
    port, is_over = free_port(), threading.Event()
    command = ["llama-server", "--model", str(endless_model(model_path, tmp_path / "m.gguf")), "--offline", "--verbose"]
    command += ["--host", "127.0.0.1", "--port", str(port), "--ctx-size", "8192", "--parallel", "4", "--threads", "1"]
    settings = {"model": f"http://127.0.0.1:{port}/v1", "samples": ANSWERS, "max_tokens": TOKENS, "temperature": 1.0}

    def start(name: str) -> None:
        (tmp_path / name).mkdir()
        running.enter_context(started(command, {}, port, tmp_path / name))

    def tokens(name: str) -> int:
        """By the server's own log."""
        return (tmp_path / name / "log").read_bytes().count(b"next token:")

    def restart() -> None:
        while not is_over.wait(0.02):
            if tokens("killed") >= ANSWERS * TOKENS / 4:
                running.close()
                start("restarted")
                return

    with ExitStack() as running:
        start("undisturbed")
        run(output="undisturbed.json", **settings)
        running.close()

        start("killed")
        (killer := threading.Thread(target=restart)).start()
        try:
            run(**settings)
        finally:
            is_over.set()
            killer.join()

    counts = {name: tokens(name) for name in ("undisturbed", "killed", "restarted")}
    record_property("tokens", counts)
    samples = [
        (line["anomalies"], line["n_tokens"], len(line["text"].split())) for line in read_lines("r.samples.jsonl")
    ]
    assert samples == [(["continued"], TOKENS, TOKENS)] * ANSWERS
    assert counts["undisturbed"] >= ANSWERS * TOKENS
    assert counts["killed"] + counts["restarted"] <= 1.05 * ANSWERS * TOKENS
