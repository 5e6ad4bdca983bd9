"""The order in which a llama-server gets its samples, tried on slots that remember their last prompt."""

from __future__ import annotations

import random
from collections import Counter

from halo_forge.models.messages import NOTHING_YET, Prompt, Reply, Request
from halo_forge.models.remote.affinity import SlotAffinity


def play(requests: list[Request], slots: int) -> tuple[Counter[str], int]:
    """How often each prompt and each shared start is computed, and the most samples that ran at once."""
    affinity, draw = SlotAffinity(requests, slots), random.Random(0)
    held: list[Prompt | None] = [None] * slots
    running: dict[int, Request] = {}
    computed, answered, most = Counter[str](), [], 0
    while True:
        while len(running) < slots and (request := next(affinity)) is not NOTHING_YET:
            prompt, idle = request.prompt, [slot for slot in range(slots) if slot not in running]
            with_start = [slot for slot in idle if (had := held[slot]) and had.shared_start() == prompt.shared_start()]
            slot = next((slot for slot in idle if held[slot] is prompt), (with_start or idle)[0])
            computed[prompt.id] += held[slot] is not prompt
            computed[prompt.shared_start()] += not with_start
            held[slot], running[slot] = prompt, request
        if not running:
            break
        most = max(most, len(running))
        done = running.pop(draw.choice(list(running)))
        answered.append((done.prompt.id, done.first_index))
        affinity.finished(Reply(done.prompt.id, done.first_index, ""))
    assert sorted(answered) == sorted((one.prompt.id, index) for one in requests for index in one.indices)
    del computed[""]
    return computed, most


def asked(name: str, count: int, start: str = "") -> Request:
    return Request(Prompt(name, (), start + name, own_part=name if start else ""), 0, count)


def test_each_of_many_prompts_is_computed_once_and_all_slots_work() -> None:
    computed, most = play([asked(f"p{number}", 20) for number in range(8)], slots=4)
    assert (set(computed.values()), most) == ({1}, 4)


def test_a_single_prompt_gets_all_slots() -> None:
    assert play([asked("p", 20)], slots=4) == ({"p": 4}, 4)


def test_prompts_with_one_start_follow_each_other_in_a_slot() -> None:
    computed, most = play([asked(f"p{file}{n}", 1, f"file {file}:") for file in range(6) for n in range(4)], slots=4)
    assert (set(computed.values()), most) == ({1}, 4)


def test_a_start_that_all_prompts_have_is_computed_once_in_each_slot() -> None:
    computed, most = play([asked(f"p{number}", 1, "examples:") for number in range(40)], slots=4)
    assert (computed["examples:"], most) == (4, 4)
