"""The process of one replica. It sees only its own GPUs, and runs an ordinary engine on them."""

from __future__ import annotations

import logging
import os
import queue
import signal
import sys
import threading
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from typing import cast

from halo_forge._util.processes.remote import ParentConnection, to_picklable_error
from halo_forge._util.processes.signals import stop_signals
from halo_forge._util.processes.threads import periodically, start_daemon
from halo_forge.errors import EngineError, HaloForgeError, first_line
from halo_forge.models.base import capabilities
from halo_forge.models.local import LocalEngine
from halo_forge.models.messages import NOTHING_YET, Request
from halo_forge.models.registry import open_engine
from halo_forge.models.replicas.protocol import END, EXIT, NEXT, START, STOP
from halo_forge.types.running import RunningAnswers

_REPORT_EVERY_S = 1.0


@dataclass(frozen=True, slots=True)
class _Call:
    requests: queue.SimpleQueue[Request | None] = field(default_factory=queue.SimpleQueue)
    cancel: threading.Event = field(default_factory=threading.Event)
    running: RunningAnswers = field(default_factory=RunningAnswers)

    def stop(self) -> None:
        self.cancel.set()
        self.requests.put(None)


class _Parent(ParentConnection):
    def emit(self, record: logging.LogRecord) -> None:
        self.send(logging.makeLogRecord({"msg": self.format(record)}))

    def serve(self) -> None:
        request = self.connection.recv()
        loading = _Call()
        calls: queue.SimpleQueue[_Call | None] = queue.SimpleQueue()
        start_daemon("parent", lambda: self._receive_all(loading, calls))

        with closing(cast(LocalEngine, open_engine(request))) as engine:
            placement = engine.load_model(loading.cancel)
            self.send((engine.info, placement, capabilities(engine)))
            for call in iter(calls.get, None):
                try:
                    self._answer(engine, call)
                    self.send(END)
                except HaloForgeError as error:
                    self.send(to_picklable_error(error))

    def _answer(self, engine: LocalEngine, call: _Call) -> None:
        in_order = threading.Lock()  # no answer may grow after its reply

        def report() -> None:
            with in_order:
                if (changes := call.running.changes()).grown:
                    self.send(changes)

        with periodically(_REPORT_EVERY_S, report):
            for reply in engine.reply(self._requests(call), call.cancel):
                with in_order:
                    call.running.end(reply.key)
                    self.send(reply)
        report()

    def _requests(self, call: _Call) -> Iterator[Request]:
        self.send(NEXT)
        for request in iter(call.requests.get, None):
            reporting = replace(request, prompt=replace(request.prompt, running=call.running))
            yield reporting if request.count else NOTHING_YET  # engines know it by its identity
            self.send(NEXT)

    def _receive_all(self, call: _Call, calls: queue.SimpleQueue[_Call | None]) -> None:
        with suppress(EOFError, OSError):
            for message in iter(self.connection.recv, EXIT):
                if message == START:
                    calls.put(call := _Call())
                elif message == STOP:
                    call.stop()
                else:
                    call.requests.put(message)
        call.stop()
        calls.put(None)


def main(descriptor: int) -> None:
    for number in stop_signals():  # a scheduler signals every process; leave it to the parent
        signal.signal(number, lambda *_: None)
    parent = _Parent(descriptor)
    try:
        parent.serve()
    except HaloForgeError as error:
        parent.send(to_picklable_error(error))
    except Exception as error:  # a library or a driver may raise anything
        parent.send(EngineError(f"{type(error).__name__}: {first_line(error)}"))
    os._exit(0)  # a regular exit of all libraries would take seconds


if __name__ == "__main__":
    main(int(sys.argv[1]))
