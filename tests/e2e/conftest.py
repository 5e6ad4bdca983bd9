"""The real command line, as a user would call it, in a directory of its own."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from e2e.fork_server import fork_server
from e2e.warm import FORK_VARIABLES, warm

HALO_FORGE = Path(sys.executable).with_name("halo-forge")
HANG_S = 400.0  # a command that takes longer hangs; the slowest needs a minute of CPU time, and the machine may be busy

_tests_in_one_process: set[str] = set()


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Note the marked tests by their ids, because a `CommandLine` may belong to a fixture that several tests share."""
    _tests_in_one_process.update(item.nodeid for item in items if item.get_closest_marker("one_process"))


@dataclass(frozen=True)
class Answer:
    """How a command ended and what it said."""

    status: int
    out: str
    err: str

    @property
    def complaint(self) -> str:
        """The one line that a mistake has to get."""
        lines = [line for line in self.err.splitlines() if line.startswith("error: ")]
        assert len(lines) == 1, self.err
        assert "Traceback" not in self.err
        return lines[0]


@dataclass(frozen=True)
class CommandLine:
    """Runs halo-forge in `directory`. With `warm_torch`, the value of that fixture, a call does not import torch."""

    directory: Path
    warm_torch: Mapping[str, str] | None = None

    def __call__(self, *words: str, env: Mapping[str, str] | None = None, timeout: float = HANG_S) -> Answer:
        """Run a command to its end, in a fork, or in a shared process with the mark ``one_process`` (`e2e.warm`).

        It gets a new process instead if `env` is empty, or has a name that is not in `FORK_VARIABLES`.
        """
        command = [str(HALO_FORGE), *words]
        if env is None and self.warm_torch is not None:
            command, env = [sys.executable, "-P", "-m", "halo_forge", *words], self.warm_torch
        elif env is None or (env and env.keys() <= FORK_VARIABLES):
            test = os.environ.get("PYTEST_CURRENT_TEST", "").rpartition(" ")[0]  # the last word is the test's phase
            shares_process = env is None and test in _tests_in_one_process
            return Answer(*warm(forks=not shares_process).run(command, self.directory, self.environment(env), timeout))
        done = subprocess.run(
            command, cwd=self.directory, env=self.environment(env), capture_output=True, text=True,
            timeout=timeout, check=False,
        )  # fmt: skip
        return Answer(done.returncode, done.stdout, done.stderr)

    def shell(self, line: str) -> Answer:
        """What happens when a printed command is pasted into a shell."""
        done = subprocess.run(
            ["/bin/sh", "-c", line], cwd=self.directory, env=self.environment(None), capture_output=True, text=True,
            timeout=HANG_S, check=False,
        )  # fmt: skip
        return Answer(done.returncode, done.stdout, done.stderr)

    def start(self, *words: str, env: Mapping[str, str] | None = None) -> subprocess.Popen[str]:
        """Start it and go on."""
        return subprocess.Popen(
            [HALO_FORGE, *words], cwd=self.directory, env=self.environment(env), text=True, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True,
        )  # fmt: skip

    @staticmethod
    def environment(changes: Mapping[str, str] | None) -> dict[str, str]:
        return {**os.environ, "COLUMNS": "160", "NO_COLOR": "1", **(changes or {})}

    def write(self, name: str, *objects: dict[str, Any]) -> Path:
        """A JSONL file."""
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("".join(json.dumps(one) + "\n" for one in objects))
        return path

    def json(self, name: str) -> Any:
        """A JSON file that the command left."""
        return json.loads((self.directory / name).read_text())

    def lines(self, name: str) -> list[Any]:
        """A JSONL file that the command left."""
        return [json.loads(line) for line in (self.directory / name).read_text().splitlines()]


@pytest.fixture
def halo(tmp_path: Path) -> CommandLine:
    """The command line in an empty directory."""
    return CommandLine(tmp_path)


@pytest.fixture(scope="session")
def warm_torch() -> Iterator[Mapping[str, str] | None]:
    """For the `CommandLine` of tests that train; see `e2e.fork_server`."""
    pytest.importorskip("trl")
    import torch

    if torch.cuda.is_available():  # a fork can't use the GPU
        yield None
        return
    with fork_server(trains=True) as variables:
        yield variables
