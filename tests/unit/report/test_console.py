"""At a terminal, a message breaks only between words, and a command can still be pasted."""

import io
import subprocess

from rich.console import Console

from halo_forge.report.terminal.console import next_step, wrapped

TERMINAL = Console(file=io.StringIO(), width=40, force_terminal=True)
PIPE = Console(file=io.StringIO(), width=40, force_terminal=False)
MESSAGE = "note: the answers were cut, so add --max-tokens or see docs/reference/a-page-with-a-very-long-name.md"


def test_a_message_keeps_its_words_and_options_whole() -> None:
    lines = wrapped(MESSAGE, TERMINAL).splitlines()
    assert [line.split()[0] for line in lines] == ["note:", "--max-tokens", MESSAGE.split()[-1]]
    assert wrapped(MESSAGE, PIPE) == MESSAGE


def test_a_command_in_a_sentence_stays_on_one_line() -> None:
    command = "pip install --index-url https://example.org/whl/cpu torch"
    assert command in wrapped(f"torch is missing; to install it: {command}", TERMINAL).splitlines()


def test_a_shell_reads_a_long_command_as_it_was() -> None:
    words = ["--model", "a model's name", "--prompts", "problems.jsonl", "--output", "results/a.json"]
    command = """printf '%s|' --model "a model's name" --prompts problems.jsonl --output results/a.json"""
    _, *lines = next_step("run it", command, TERMINAL).splitlines()
    assert max(map(len, lines)) <= 40
    assert subprocess.check_output(["sh", "-c", "\n".join(lines)], text=True) == "|".join(words) + "|"
    assert next_step("run it", command, PIPE).splitlines()[1].strip() == command
