"""``x.spending.jsonl``: the tokens of every paid request of a run, including those that gave no sample.

A request gets a line with an estimate when it starts, and further lines that replace it, the last when it ends.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, replace
from functools import partial

from halo_forge.store import files as disk
from halo_forge.store.files import RunFiles
from halo_forge.store.lines import decode_as, encode_line, intact_lines
from halo_forge.store.reopening import stored_samples
from halo_forge.store.steps import decode_step
from halo_forge.types import Prices
from halo_forge.types.figures import ONLY_STATED_COSTS
from halo_forge.types.usage import Charge, Spent, Usage


@dataclass(frozen=True, slots=True)
class _Line:
    """One request. `usd` is its cost at the prices of that time."""

    usage: Usage
    usd: float | None
    request: str | None = None  # None if no other line is about the same request
    estimated: bool = False


_decode = partial(decode_as, _Line)


def read_spent(files: RunFiles, prices: Prices | None) -> Spent:
    """What a run has spent so far. Without `prices`, the recorded costs count."""
    spent = Spent()
    for line in _last_lines(files) if files.spending.exists() else _unrecorded(files):
        spent = spent.plus(_cost(line, prices) or 0.0, is_estimate=line.estimated)
    return spent


def _last_lines(files: RunFiles) -> Iterator[_Line]:
    """The last line of each request."""
    estimates: dict[str | None, _Line] = {}
    for line in intact_lines(files.spending, _decode):
        if line.estimated:
            estimates[line.request] = line
        else:
            estimates.pop(line.request, None)
            yield line
    yield from estimates.values()


def _cost(line: _Line, prices: Prices | None) -> float | None:
    if prices is None:
        return line.usd
    # Listed prices change with the hour, so a line without a listed cost keeps the cost that it has recorded.
    has_own_price = prices.source == "genai-prices" and line.usage.listed is None and line.usd is not None
    return line.usd if has_own_price else prices.cost(line.usage)


def _unrecorded(files: RunFiles) -> Iterator[_Line]:
    """The requests of a run that has not recorded them, such as one without prices, as far as its samples show them."""
    for run in (files, *files.of_all_tries()):
        steps = {
            (one.problem_id, one.index, one.number): one.step.usage for one in intact_lines(run.steps, decode_step)
        }
        for sample in (line.sample for line in stored_samples(run, lambda _: True)):
            replies = (sample,) if sample.episode is None else sample.episode.steps
            steps |= {(*sample.key, number): reply.usage for number, reply in enumerate(replies)}
        yield from (_Line(usage, usage.dollars) for usage in steps.values())


class SpendingLog:
    """Appends to the file of a locked run. A run gets one with its first request that has a cost."""

    def __init__(self, files: RunFiles, prices: Prices | None) -> None:
        self._files = files
        self._prices = prices
        self._appender = disk.Appender(files.spending)
        self._exists = files.spending.exists()
        self._is_closed = False
        disk.repair_tail(files.spending, _decode)

    def add(self, charge: Charge) -> None:
        if self._is_closed:  # a cancelled request may outlive the run
            return
        if not self._exists and (self._prices is not None or charge.usage.dollars):
            earlier = (Charge(None, line.usage) for line in _unrecorded(self._files))
            disk.atomic_write(self._files.spending, map(self._encode, earlier))
            self._exists = True
        if self._exists:
            self._appender.append(self._encode(charge))

    def correct_estimates(self, tokens: Mapping[str, int]) -> float:
        """Give the estimated requests with these ids their generated tokens. Returns how much less they cost."""
        saved = 0.0
        for line in list(_last_lines(self._files)):
            if line.estimated and line.request is not None and line.request in tokens:
                usage = replace(line.usage, completion=tokens[line.request], listed=None)
                self.add(Charge(line.request, usage, is_estimate=True))
                saved += (_cost(line, self._prices) or 0.0) - ((self._prices or ONLY_STATED_COSTS).cost(usage) or 0.0)
        return saved

    def close(self) -> None:
        self._is_closed = True
        self._appender.close()

    def _encode(self, charge: Charge) -> bytes:
        counts = {name: value for name, value in asdict(charge.usage).items() if value is not None}
        usd = (self._prices or ONLY_STATED_COSTS).cost(charge.usage)
        return encode_line({"usage": counts, "usd": usd, "request": charge.request, "estimated": charge.is_estimate})
