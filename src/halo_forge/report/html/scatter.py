"""Draws the score against a cost, on a logarithmic axis. A name that has no free place is only in its dot's tooltip."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from markupsafe import Markup

from halo_forge.comparison.resources import Point, Resource
from halo_forge.report.content.numbers import format_interval, format_percent
from halo_forge.report.content.resource_text import format_amount
from halo_forge.report.html.parts import element

_SIZES = {"on-desktop": (570, 220), "on-phone": (330, 280)}  # a scaled chart would have unreadable names
_LEFT, _RIGHT, _TOP, _BOTTOM = 40, 22, 10, 24
_RADIUS, _LINE_HEIGHT, _TICK_WIDTH = 4.5, 14, 62
_MAX_NAME_CHARS = 26


class _Box(NamedTuple):
    x: float  # of its centre
    y: float
    width: float
    height: float

    def overlaps(self, other: _Box) -> bool:
        is_in_column = 2 * abs(self.x - other.x) < self.width + other.width
        return is_in_column and 2 * abs(self.y - other.y) < self.height + other.height


def scatter_chart(title: str, resource: Resource, points: Sequence[Point], leaders: Collection[str]) -> Markup:
    """The chart in two sizes, of which the style sheet shows one. All amounts are above 0."""
    points = sorted(points, key=lambda point: (point.name not in leaders, not point.unbeaten))  # who gets a name first
    charts = []
    for screen, (width, height) in _SIZES.items():
        body, view = _body(resource, points, leaders, width, height), f"0 0 {width} {height}"
        charts.append(element("svg", *body, viewBox=view, role="img", aria_label=title, class_=f"chart {screen}"))
    return Markup("").join(charts)


def _body(
    resource: Resource, points: Sequence[Point], leaders: Collection[str], width: int, height: int
) -> Iterator[Markup]:
    amounts = [point.amount for point in points]
    margin = max(1.25, (max(amounts) / min(amounts)) ** 0.08)
    low, high, axis_width = min(amounts) / margin, max(amounts) * margin, width - _LEFT - _RIGHT
    percents = _percent_ticks([100 * (point.score.value or 0) for point in points])

    def x_of(amount: float) -> float:
        return _LEFT + axis_width * math.log(amount / low, high / low)

    def y_of(percent: float) -> float:
        return _TOP + (height - _TOP - _BOTTOM) * (percents[-1] - percent) / (percents[-1] - percents[0])

    for percent in percents:
        yield element("line", x1=_LEFT, x2=width, y1=y_of(percent), y2=y_of(percent), class_="grid")
        yield element("text", f"{percent}%", x=_LEFT - 6, y=y_of(percent) + 4, class_="tick", text_anchor="end")
    tick_width = max(_TICK_WIDTH, _text_width(format_amount(resource, high)))
    for amount in _log_ticks(low, high, min_ratio=(high / low) ** (tick_width / axis_width)):
        label = format_amount(resource, amount)
        yield element("text", label, x=x_of(amount), y=height - 5, class_="tick", text_anchor="middle")

    size = 2 * _RADIUS
    dots = {point.name: _Box(x_of(point.amount), y_of(100 * (point.score.value or 0)), size, size) for point in points}
    yield from _labels(dots, width, height)
    for point in reversed(points):  # the leaders lie on top
        score = f"{format_percent(point.score)} ({format_interval(point.score)})"
        tooltip = element("title", f"{point.name}: {score}, {format_amount(resource, point.amount)}")
        dot, style = dots[point.name], "dot leads" if point.name in leaders else "dot trails"
        yield element("circle", tooltip, cx=dot.x, cy=dot.y, r=_RADIUS, class_=style)


def _percent_ticks(scores: Sequence[float]) -> range:
    low, high = max(0, min(scores) - 1), min(100, max(scores) + 1)
    step = next(step for step in (2, 5, 10, 20) if high - low <= 5 * step)
    return range(step * math.floor(low / step), step * math.ceil(high / step) + 1, step)


def _log_ticks(low: float, high: float, min_ratio: float) -> Iterator[float]:
    """Round amounts from `low` to `high`, each at least `min_ratio` times the one before."""
    factors = (1,) if min_ratio > 2 else (1, 2, 5) if high > 10 * low else (1, 1.2, 1.5, 2, 3, 4, 5, 6, 8)
    for power in range(math.floor(math.log10(low)), math.ceil(math.log10(high))):
        for factor in factors:
            if low <= (amount := factor * 10.0**power) <= high:
                yield amount
                low = amount * min_ratio


def _labels(dots: Mapping[str, _Box], width: int, height: int) -> Iterator[Markup]:
    """Each name at the nearest free place, with a line to its dot."""
    taken, half = list(dots.values()), _MAX_NAME_CHARS // 2
    for name, dot in dots.items():
        label = name if len(name) <= _MAX_NAME_CHARS else f"{name[:half]}…{name[-half:]}"  # quantisations end apart
        for box, x, anchor in _places(dot, _text_width(label)):
            is_inside = _LEFT + box.width / 2 <= box.x <= width - box.width / 2 and 0 <= box.y <= height - _BOTTOM
            if is_inside and not any(map(box.overlaps, taken)):
                taken.append(box)
                y = box.y + math.copysign(6, dot.y - box.y) if anchor == "middle" else box.y
                yield element("line", x1=dot.x, y1=dot.y, x2=x, y2=y, class_="pointer")
                yield element("text", label, x=x, y=box.y + 4, class_="point", text_anchor=anchor)
                break


def _places(dot: _Box, width: float) -> Iterator[tuple[_Box, float, str]]:
    """The places for a name, the nearest first, each with the x and the anchor of its text."""
    for rise in (0, -7, 7, -15, 15, -23, 23, -31, 31):
        for side, anchor in ((0, "middle"), (1, "start"), (-1, "end")):
            x = dot.x + 10 * side
            yield _Box(x + side * width / 2, dot.y + rise, width, _LINE_HEIGHT), x, anchor


def _text_width(text: str) -> float:
    """A generous estimate, because the reader's font is not known."""
    return sum(
        11 if c in "mwMW" or not c.isascii() else 8.5 if c.isupper() else 4.5 if c in "-.il " else 7 for c in text
    )
