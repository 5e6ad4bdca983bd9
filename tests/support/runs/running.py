"""Whole runs in this process, on tiny Bash problems in the current directory. One takes about a tenth of a second."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest

from halo_forge.errors import HaloForgeError, UserError
from halo_forge.models import registry
from halo_forge.models.base import Capabilities, ModelInfo, Placement, SamplingSettings, sample_seed
from halo_forge.models.messages import Reply, Request
from halo_forge.models.registry import EngineRequest
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.results.schema import Result
from halo_forge.runs.dry_run import dry_run
from halo_forge.runs.execute import execute
from halo_forge.runs.session import inputs
from halo_forge.runs.spec import RunSpec
from halo_forge.types import FinishReason, JSONObject
from halo_forge.types.events import Event, Note, NoteKind, Planned, Progress, ignore
from halo_forge.types.plan import DryRun, RunPlan

RIGHT, WRONG, NO_CODE = "```bash\necho ok\n```", "```bash\necho no\n```", ""
UNJUDGEABLE = {"cases": None, "command": "no-such-command"}  # the keys of a problem whose samples get a judge error
RESUME = "run the same command, without --fresh, to resume"
_ABOUT_THE_MACHINE = ("the machine was busy", "sandbox")


class Events(list[Event]):
    """A listener that keeps its events."""

    def __call__(self, event: Event) -> None:
        self.append(event)

    def of[T](self, kind: type[T]) -> list[T]:
        return [event for event in self if isinstance(event, kind)]

    @property
    def notes(self) -> list[str]:
        """The texts of the notes, without the `reading`, and without those that depend on the machine."""
        texts = (note.text for note in self.of(Note) if note.kind is not NoteKind.READING)
        return [text for text in texts if not any(words in text for words in _ABOUT_THE_MACHINE)]

    @property
    def reading(self) -> list[str]:
        return [note.text for note in self.of(Note) if note.kind is NoteKind.READING]

    @property
    def alarms(self) -> list[str]:
        return [note.text for note in self.of(Note) if note.alarming]

    @property
    def plan(self) -> RunPlan:
        """The plan of the only run that was announced."""
        (planned,) = self.of(Planned)
        (only,) = planned.plan.runs
        return only

    def counts(self, try_number: int = 1) -> list[tuple[int, int | None, int]]:
        """The total, generated and judged samples in the first and in the last `Progress` of a try."""
        events = [event for event in self.of(Progress) if event.try_number == try_number]
        return [(event.total, event.generated, event.judged) for event in (events[0], events[-1])]


def write_lines(file: str | Path, rows: Iterable[JSONObject]) -> Path:
    path = Path(file)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return path


def read_lines(file: str) -> list[JSONObject]:
    return [json.loads(line) for line in Path(file).read_text().splitlines()]


def read_json(file: str) -> Any:
    return json.loads(Path(file).read_text())


def files_in(folder: str = ".") -> list[str]:
    return sorted(str(path.relative_to(folder)) for path in Path(folder).rglob("*") if path.is_file())


def problem(name: str, **keys: Any) -> JSONObject:
    """A problem that `RIGHT` solves. A key that is ``None`` is left out."""
    row = {"id": name, "prompt": f"Say ok, {name}.", "language": "bash", "cases": [{"expected_output": "ok"}], **keys}
    return {key: value for key, value in row.items() if value is not None}


def write_problems(names: Iterable[str], file: str = "p.jsonl", **keys: Any) -> None:
    write_lines(file, (problem(name, **keys) for name in names))


def write_answers(file: str = "m.jsonl", **texts: Sequence[str]) -> None:
    """A scripted model with these answers for each problem. Each has 5 tokens, and its prompt 10."""
    counts = {"n_tokens": 5, "prompt_tokens": 10}
    write_lines(file, ({"problem_id": name, "text": text, **counts} for name in texts for text in texts[name]))


def store_as_old_judge(name: str = "r", **changes: Any) -> None:
    """Make the verdicts of the run ``NAME.json`` those of revision 1 of the judge, with these other keys."""
    old = {"judge_revision": 1, **changes}
    for file in map(str, (f"{name}.samples.jsonl", *Path(f"{name}.tries").glob("*.samples.jsonl"))):
        write_lines(file, [line | old for line in read_lines(file)])
    write_lines(f"{name}.json", [read_json(f"{name}.json") | {"judge_revisions": [1]}])


def change_problems(monkeypatch: pytest.MonkeyPatch, **changes: dict[str, Any]) -> None:
    """Give problems fields that only built-in sets have, such as a ``fault``."""

    def load(*arguments: Any, **options: Any) -> ProblemSet:
        loaded = load_problems(*arguments, **options)
        return replace(loaded, problems=tuple(replace(p, **changes.get(p.id, {})) for p in loaded.problems))

    monkeypatch.setattr(inputs, "load_problems", load)


def spec(**settings: Any) -> RunSpec:
    """Two samples of ``m.jsonl`` on ``p.jsonl`` into ``r.json``. A setting that is ``None`` is left out."""
    usual = {"prompts": "p.jsonl", "output": "r.json", "workers": 1, "hardware_metrics": False}
    source = {} if "samples_file" in settings else {"model": "scripted:m.jsonl", "samples": 2}
    return RunSpec(**{name: value for name, value in (usual | source | settings).items() if value is not None})


def run(**settings: Any) -> tuple[Result, Events]:
    events = Events()
    return execute(spec(**settings), events, threading.Event()), events


def plan(**settings: Any) -> DryRun:
    return dry_run(spec(**settings), ignore, threading.Event())


def sample_index(body: JSONObject) -> int:
    """Which sample of the first problem a request is for. Its number at the server may differ: requests overtake."""
    return int(body["seed"]) - sample_seed(SamplingSettings().seed, load_problems("p.jsonl").problems[0], 0)


def passes(result: Result) -> dict[str, tuple[int, int]]:
    """The judged and the passed samples of each problem."""
    return {name: (count.n, count.c) for name, count in (result.problems or {}).items()}


def refusal(call: Callable[..., object], *arguments: Any, kind: type[HaloForgeError] = UserError, **keys: Any) -> str:
    """The message of the error that a call must raise."""
    with pytest.raises(kind) as caught:
        call(*arguments, **keys)
    return str(caught.value)


def other_run(differences: str, name: str = "r") -> str:
    """The message for a stored run with other settings."""
    advice = "start over with --fresh, which keeps a backup of the stored run, or choose another --output"
    return f"{name}.run.json belongs to a run with other settings ({differences}); {advice}"


@dataclass
class FakeEngine:
    """A local engine that always gives the same answer, and records how it is used."""

    info: ModelInfo = field(default_factory=lambda: ModelInfo("fake", "fake.bin", "scripted", "1.0", size_bytes=9))
    settings: SamplingSettings = field(default_factory=SamplingSettings)
    capabilities: Capabilities = field(default_factory=Capabilities)
    text: str = NO_CODE
    placement: Placement = field(default_factory=Placement)
    load_error: HaloForgeError | None = None
    omitted_settings: tuple[str, ...] = ()
    opened_with: list[EngineRequest] = field(default_factory=list)
    requests: list[Request] = field(default_factory=list)
    loads: int = 0
    closes: int = 0

    def install(self, monkeypatch: pytest.MonkeyPatch) -> FakeEngine:
        """Take the place of the engine that `info` names."""
        monkeypatch.setitem(registry.ENGINES, self.info.engine, self._open)
        return self

    def _open(self, request: EngineRequest) -> FakeEngine:
        self.opened_with.append(request)
        self.settings = request.settings
        return self

    def load_model(self, cancel: threading.Event) -> Placement:
        assert not cancel.is_set()
        if self.load_error is not None:
            raise self.load_error
        self.loads += 1
        return self.placement

    def reply(self, requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        for request in requests:
            self.requests.append(request)
            for index in () if cancel.is_set() else request.indices:
                yield Reply(request.prompt.id, index, self.text, finish_reason=FinishReason.STOP, n_tokens=3)

    def close(self) -> None:
        self.closes += 1
