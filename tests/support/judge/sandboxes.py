"""What the tests of sandboxes share: a real one of each kind, and checks that no test leaves a process."""

from __future__ import annotations

import contextlib
import functools
import os
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from halo_forge.sandbox import proc
from halo_forge.sandbox.base import Command, ResourceLimits, Sandbox, Tier, Zygote
from halo_forge.sandbox.bubblewrap import BubblewrapSandbox
from halo_forge.sandbox.confined.sandbox import ConfinedSandbox
from halo_forge.sandbox.registry import FairSandbox
from halo_forge.sandbox.unsafe import UnsafeSandbox
from halo_forge.types import Execution
from halo_forge.verifiers.tools.shipped import executor
from support.system.machine import require_sandbox

LIMITS = ResourceLimits(cpu_s=5, memory_mb=256, output_bytes=1 << 20, file_mb=8, tmp_mb=16, processes=32)
PYTHON = "/usr/bin/python3"


class Forked:
    """The strict sandbox, with every command in a fork of a process that is kept ready."""

    def __init__(self, cancel: threading.Event) -> None:
        self._inner = BubblewrapSandbox(cancel=cancel)
        self.tier, self.description, self.close = self._inner.tier, self._inner.description, self._inner.close
        self._kinds: dict[Zygote, Zygote] = {}

    def run(self, command: Command) -> Execution:
        kind = executor(command.read_only, command.hidden)
        assert kind is not None
        return self._inner.run(replace(command, zygote=self._kinds.setdefault(kind, replace(kind, min_uses=0))))


KINDS: dict[str, Callable[[threading.Event], Sandbox]] = {
    "bubblewrap": lambda cancel: BubblewrapSandbox(cancel=cancel),
    "forked-bubblewrap": Forked,
    "confined": lambda cancel: FairSandbox(ConfinedSandbox(cancel)),
    "unsafe": UnsafeSandbox,
    "fair-bubblewrap": lambda cancel: FairSandbox(BubblewrapSandbox(cancel=cancel)),
    "fair-unsafe": lambda cancel: FairSandbox(UnsafeSandbox(cancel)),
}
needs_python = pytest.mark.skipif(not os.access(PYTHON, os.X_OK), reason=f"there is no {PYTHON}")


class Box:
    """A sandbox, the event that stops it, and shorter ways to use it."""

    def __init__(self, kind: str) -> None:
        self.cancel = threading.Event()
        self.sandbox = KINDS[kind](self.cancel)
        self.strict = self.sandbox.tier is Tier.STRICT

    def sh(self, script: str, *arguments: str, limits: ResourceLimits = LIMITS, **given: object) -> Execution:
        argv = ("/bin/sh", "-c", script, "sh", *arguments)
        return self.sandbox.run(Command(argv=argv, limits=limits, **given))  # type: ignore[arg-type]

    def python(self, source: str, limits: ResourceLimits = LIMITS, **given: object) -> Execution:
        command = Command(argv=(PYTHON, "-I", "main.py"), limits=limits, files={"main.py": source.encode()}, **given)  # type: ignore[arg-type]
        return self.sandbox.run(command)


@contextlib.contextmanager
def opened(kind: str) -> Iterator[Box]:
    require_sandbox(Tier.STRICT if "bubblewrap" in kind else Tier(kind.removeprefix("fair-")))
    box = Box(kind)
    with contextlib.closing(box.sandbox):
        ran = box.sh("true")
        assert ran.exit_code == 0, ran.stderr
        yield box


OTHERS: set[int] = set()  # what tests of other files left standing by


@pytest.fixture(autouse=True)
def other_processes() -> None:
    remember_others()


def remember_others() -> None:
    """From now on, `children` leaves out the processes that there are."""
    OTHERS.clear()
    OTHERS.update(proc.children(os.getpid()))


def children() -> list[int]:
    """The processes that this test has started."""
    return [pid for pid in proc.children(os.getpid()) if pid not in OTHERS]


@pytest.fixture(scope="module")
def shared() -> Iterator[Callable[[str], Box]]:
    """Opens a sandbox of each kind once, for all tests that leave it as it was."""
    before = set(proc.children(os.getpid()))
    with contextlib.ExitStack() as stack:
        yield functools.cache(lambda kind: stack.enter_context(opened(kind)))
    assert set(proc.children(os.getpid())) <= before


def is_zygote(pid: int) -> bool:
    """Whether this is the outermost process of a zygote."""
    return b"zygote.forking" in Path(f"/proc/{pid}/cmdline").read_bytes()


def lent(shared: Callable[[str], Box], kind: str) -> Iterator[Box]:
    """The sandbox of this kind, for one test, which may leave no process."""
    made = shared(kind)
    remember_others()
    yield made
    assert [pid for pid in children() if not is_zygote(pid)] == []


# The fair sandboxes run every command in a plain one.
EVERY_KIND = [
    pytest.param("bubblewrap", marks=pytest.mark.nightly),
    "forked-bubblewrap",
    pytest.param("unsafe", marks=pytest.mark.nightly),
    "fair-bubblewrap",
    "fair-unsafe",
]


@pytest.fixture(params=[*EVERY_KIND, pytest.param("confined", marks=pytest.mark.nightly)])
def box(request: pytest.FixtureRequest, shared: Callable[[str], Box]) -> Iterator[Box]:
    yield from lent(shared, request.param)


@pytest.fixture(params=["fair-bubblewrap", "fair-unsafe", pytest.param("confined", marks=pytest.mark.nightly)])
def fair_box(request: pytest.FixtureRequest, shared: Callable[[str], Box]) -> Iterator[Box]:
    yield from lent(shared, request.param)


@pytest.fixture(params=["bubblewrap", "forked-bubblewrap"])
def strict(request: pytest.FixtureRequest, shared: Callable[[str], Box]) -> Iterator[Box]:
    yield from lent(shared, request.param)
