"""A seeded state machine over the commands that reuse stored work.

Between commands, it edits a problem or changes an option. Each command is either refused with the files intact, and
then its advice works, or it gives what the same command gives in an empty folder.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import json
import random
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from unittest import mock

from halo_forge.cli import app
from halo_forge.types import JSONObject
from support.runs.running import read_json, read_lines, write_lines
from support.servers.serving import Act, Body
from support.servers.writer import Writer

REFUSED = 2
RESULT, DECIDED = "results/a-p.json", "results/decide-a-vs-b-p/a.json"
_PROBLEMS = 6  # the fewest with which `decide` starts
_EDITS = ("prompt", "expected", "name", "reference", "in_process", "category", "temperature")
_OPTIONS = {
    "--temperature": ("0.3", "0.7"),
    "--time-limit": ("3", "5"),
    "--system-prompt": ("Be brief.", "Be exact."),
}
_CAPTURING = (
    "import contextlib, io\nwith contextlib.redirect_stdout(io.StringIO()) as out:\n    {}\nassert out.getvalue()"
)


class Model:
    """Each answer has a digest of its request, so that an answer to another request shows. It ignores the seed."""

    def __init__(self) -> None:
        self.on_request: Callable[[], None] = lambda: None

    def __call__(self, number: int, body: Body) -> Act:
        self.on_request()
        asked = [message["content"] for message in body["messages"] if message["role"] != "assistant"]
        key = hashlib.sha256(json.dumps([asked, body["model"]]).encode()).hexdigest()[:8]
        name = next(iter(re.findall(r"define `(\w+)", asked[-1])), "f")
        value = int(next(iter(re.findall(r"\d+", asked[-1])), 0))

        remarks = "Well. " * 4 * value  # so the token limit cuts the last problems first
        code = f"def {name}():\n    print('{key}', {body['temperature']})\n    return {value}"
        return Writer(said=f"{remarks}\n```python\n{code}\n```")(number, body)


def _problem(number: int, edits: set[str]) -> JSONObject:
    """The verdict depends on whether the tests run in the answer's process, and the prompt on the tested name."""
    name = "g" if "name" in edits else "f"
    row = {
        "id": f"t{number}",
        "prompt": f"Return {number}{'!' if 'prompt' in edits else '.'}",
        "language": "python",
        "tests": _CAPTURING.format(f"assert {name}() == {number + ('expected' in edits)}"),
    }
    keys: dict[str, JSONObject] = {
        "reference": {"solution": "def misspelled():\n    to be written"},  # a program would cost its problem
        "in_process": {"in_process": False},
        "category": {"category": "other"},
        "temperature": {"temperature": 0.5},
    }
    return row | {key: value for edit in sorted(edits) for key, value in keys.get(edit, {}).items()}


def _call(arguments: list[str]) -> tuple[int, str]:
    """The exit status of a command, and its error message."""
    errors = io.StringIO()
    with mock.patch("sys.argv", ["halo-forge", "benchmark", *arguments]), contextlib.redirect_stderr(errors):
        status = app.run()
    return status, errors.getvalue().partition("error")[2]


def _files() -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


def _outcome(path: str) -> JSONObject:
    """The figures of a result, and the samples that it counts."""
    result = read_json(path)
    lines = read_lines(path.replace(".json", ".samples.jsonl"))
    counted = (line for line in lines if line["index"] < result["run"]["samples"])
    samples = {f"{line['problem_id']} {line['index']}": (line["text"], line["outcome"]) for line in counted}
    return samples | {key: result[key] for key in ("problems", "outcomes", "verdict_digests")}


class History:
    """One history in the current directory. `log` has its steps."""

    def __init__(self, seed: int, url: str, model: Model) -> None:
        self.log = [f"seed {seed}"]
        self._random, self._url, self._model = random.Random(seed), url, model
        self._edits = [set[str]() for _ in range(_PROBLEMS)]
        self._options = {option: values[0] for option, values in _OPTIONS.items()}
        self._samples, self._max_tokens = 1, 22
        self._expected: dict[str, JSONObject] = {}

    def play(self, steps: int) -> None:
        changes = [self._edit] * 4 + [self._change_option, self._change_samples, self._raise_limit]
        commands = [self._run] * 3 + [self._judge_again, self._kill, self._shard_and_merge, self._decide]
        self._write_problems()
        self._run()
        for _ in range(steps):
            self._random.choice(changes)()
            self._random.choice(commands)()

    def _edit(self) -> None:
        number, edit = self._random.randrange(2), self._random.choice(_EDITS)  # so few, that edits undo each other
        self._edits[number] ^= {edit}
        self._write_problems()
        self.log.append(f"edit {edit} of t{number}")

    def _change_option(self) -> None:
        option = self._random.choice(list(_OPTIONS))
        (self._options[option],) = set(_OPTIONS[option]) - {self._options[option]}
        self.log.append(f"change {option}")

    def _change_samples(self) -> None:
        self._samples = 3 - self._samples
        self.log.append(f"--samples {self._samples}")

    def _raise_limit(self) -> None:
        self._max_tokens += 4
        self.log.append(f"--max-tokens {self._max_tokens}")

    def _run(self) -> None:
        self._do("run", self._run_command(self._samples))
        self._compare(RESULT)

    def _judge_again(self) -> None:
        self._do("judge again", self._run_command(self._samples), "--rejudge")
        self._compare(RESULT)

    def _kill(self) -> None:
        """Kill a run with more samples at one of its requests. The next command finds what it has left."""
        requests = iter(range(self._random.randrange(1, _PROBLEMS), -_PROBLEMS, -1))
        command = [sys.executable, "-m", "halo_forge", "benchmark", *self._run_command(self._samples + 1)]
        with subprocess.Popen(command) as process:
            self._model.on_request = lambda: None if next(requests, 0) > 0 else process.kill()
        self._model.on_request = lambda: None
        self.log.append(f"kill: {process.returncode}")

    def _shard_and_merge(self) -> None:
        """One shard may be missing or outdated at first."""
        merged = f"merged-{len(self.log)}.json"
        for number in self._random.sample([1, 2], 2):
            shard = [*self._run_command(self._samples), "--shard", f"{number}/2", "--output", f"{number}.json"]
            self._do(f"shard {number}", shard)
            if self._refusal("merge", ["merge", "1.json", "2.json", "--output", merged]) is None:
                break
        self._compare(merged)

    def _decide(self) -> None:
        self._do("decide", ["decide", *self._flags(), "--model", f"{self._url}#b", "--max-samples", "1"])
        self._compare(DECIDED, samples=1)

    def _write_problems(self) -> None:
        write_lines("p.jsonl", (_problem(number, edits) for number, edits in enumerate(self._edits)))

    def _flags(self) -> list[str]:
        fixed = {"--model": f"{self._url}#a", "--prompts": "p.jsonl", "--workers": "1", "--concurrency": "1"}
        options = fixed | self._options | {"--max-tokens": str(self._max_tokens)}
        return ["--no-hardware-metrics", *(word for pair in options.items() for word in pair)]

    def _run_command(self, samples: int) -> list[str]:
        return ["run", *self._flags(), "--samples", str(samples), "--k", "1"]

    def _do(self, name: str, command: list[str], *extra: str) -> None:
        """Run a command. If it is refused, follow its advice, and keep the texts if that is offered."""
        if (refusal := self._refusal(name, [*command, *extra])) is None:
            return
        advised = [option for option in ("--rejudge", "--fresh") if option in refusal]
        assert advised, f"no advice in {refusal!r} after {self.log}"
        again = self._refusal(f"{name} {advised[0]}", [*command, advised[0]])
        assert again is None, f"the advice fails with {again!r} after {self.log}"

    def _refusal(self, name: str, command: list[str]) -> str | None:
        before = _files()
        status, error = _call(command)
        self.log.append(f"{name}: {status}")
        if status != REFUSED:
            assert status in (0, app.UNDECIDED), f"{error!r} after {self.log}"
            return None
        assert _files() == before, f"a refusal has changed files after {self.log}"
        return error

    def _compare(self, result: str, samples: int | None = None) -> None:
        command = self._run_command(samples or self._samples)
        inputs = repr([command, Path("p.jsonl").read_text()])
        if inputs not in self._expected:
            with tempfile.TemporaryDirectory() as empty, contextlib.chdir(empty):
                self._write_problems()
                _call(command)
                self._expected[inputs] = _outcome(RESULT)
        assert _outcome(result) == self._expected[inputs], f"an empty folder gives another result after {self.log}"
