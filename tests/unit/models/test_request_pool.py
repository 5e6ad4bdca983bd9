"""Requests in threads: as many as there are slots for, one prompt at a time, and an end whatever happens."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator

import pytest

from halo_forge.models.messages import Message, Prompt, Reply, Request
from halo_forge.models.request_pool import ThreadRequestPool
from support.patience import LONG_S, SOON_S

PROMPT = Prompt("p", (Message("user", "x"),))


def requests(*counts: int) -> list[Request]:
    return [Request(PROMPT, sum(counts[:i]), count) for i, count in enumerate(counts)]


class Watched:
    """Answers after a moment and notes what was under way together."""

    def __init__(self, prompt_s: float = 0.005, sample_s: float = 0.005) -> None:
        self.prompt_s, self.sample_s = prompt_s, sample_s
        self.lock = threading.Lock()
        self.samples = self.prompts = self.most_samples = self.most_prompts = 0

    def add(self, samples: int, prompts: int) -> None:
        with self.lock:
            self.samples += samples
            self.prompts += prompts
            self.most_samples = max(self.most_samples, self.samples)
            self.most_prompts = max(self.most_prompts, self.prompts)

    def __call__(self, request: Request, pool: ThreadRequestPool) -> None:
        self.add(request.count, 1)
        time.sleep(self.prompt_s)
        self.add(0, -1)
        pool.prefill_done()
        for index in range(request.first_index, request.first_index + request.count):
            time.sleep(self.sample_s)
            if pool.stopped():
                return
            self.add(-1, 0)
            pool.deliver(Reply(request.prompt.id, index, ""))


def run(counts: list[int], work: Watched, slots: int) -> list[int]:
    return [
        sample.index for sample in ThreadRequestPool(iter(requests(*counts)), slots, threading.Event(), work).samples()
    ]


@pytest.mark.parametrize("slots", [4, 5, 16])
def test_each_sample_once_and_never_too_many(slots: int) -> None:
    work = Watched()
    counts = [4, 1, 4, 3, 2, 4, 4, 1, 1, 1]
    assert sorted(run(counts, work, slots)) == list(range(25))
    assert work.most_samples <= slots
    assert work.most_prompts == 1


@pytest.mark.extended
def test_all_slots_are_used() -> None:
    work = Watched(prompt_s=0.0, sample_s=0.5)
    run([1] * 24, work, 8)
    assert work.most_samples == 8


def test_samples_come_as_they_are_finished() -> None:
    first_came = threading.Event()

    def work(request: Request, pool: ThreadRequestPool) -> None:
        pool.deliver(Reply("p", 0, "first"))
        assert first_came.wait(SOON_S)
        pool.deliver(Reply("p", 1, "second"))

    samples = ThreadRequestPool(iter(requests(2)), 4, threading.Event(), work).samples()
    assert next(samples).text == "first"
    first_came.set()
    assert [sample.text for sample in samples] == ["second"]


def test_a_failure_reaches_the_consumer_and_ends_the_others() -> None:
    def work(request: Request, pool: ThreadRequestPool) -> None:
        raise ValueError(request.first_index)

    with pytest.raises(ValueError, match="0"):
        list(ThreadRequestPool(iter(requests(1, 1, 1)), 2, threading.Event(), work).samples())


@pytest.mark.extended
def test_a_call_that_hangs_is_left_behind() -> None:
    release = threading.Event()

    def work(request: Request, pool: ThreadRequestPool) -> None:
        release.wait(LONG_S)

    cancel = threading.Event()
    threading.Timer(0.2, cancel.set).start()
    before = time.monotonic()
    assert list(ThreadRequestPool(iter(requests(1)), 1, cancel, work).samples()) == []
    assert time.monotonic() - before < SOON_S
    release.set()


def test_a_slow_consumer_slows_it_down() -> None:
    pulled = []

    def source() -> Iterator[Request]:
        for request in requests(*[1] * 50):
            pulled.append(request.first_index)
            yield request

    samples = ThreadRequestPool(source(), 4, threading.Event(), Watched(0.0, 0.0)).samples()
    next(samples)
    time.sleep(0.2)
    assert len(pulled) <= 4
    assert len(list(samples)) == 49
