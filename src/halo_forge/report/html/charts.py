"""Draws the report's charts as SVG. Colours come from the page's style sheet (light and dark).

Colours are CSS classes: ``m0`` to ``m7`` for results in their order, and ``o-OUTCOME`` for outcomes. A ninth result has
the first colour again, dashed. Metrics are grey (``r0`` to ``r2``), so that no colour has two meanings.
A table beside each chart has the same data.
"""

from __future__ import annotations

import math
import textwrap
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from markupsafe import Markup

from halo_forge.report.content.chart_data import Curve
from halo_forge.report.content.numbers import format_interval, format_percent
from halo_forge.report.content.sections.rates import OUTCOME_MEANINGS
from halo_forge.report.html.parts import element, filter_address, points
from halo_forge.types import Estimate, Outcome

MIN_POINTS = 5  # with fewer points than this, a table says the same in less space
_WIDTH, _HEIGHT = 480, 300
_LEFT, _RIGHT, _TOP, _BOTTOM = 46, 14, 24, 40  # margins around the axes
_COLOUR_COUNT = 8
_MAX_SOLID_BANDS = 4  # with more results, the bands hide each other
_LONGEST_LABEL = 36  # characters in a line, so that the number of samples fits beside it
_MAX_STAGE_LABELS, _AXIS_CHARACTERS = 7, 64
_LABEL_HEIGHT, _BAR_HEIGHT = 18, 20
_TICKS_OF_K = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000)

Lines = Mapping[str, Sequence[tuple[float, float]]]
"""The points of each line of a chart, by the line's name."""


@dataclass(frozen=True, slots=True)
class _Frame:
    """Converts values to coordinates within the axes."""

    x_low: float
    x_high: float
    y_high: float
    log_x: bool = False

    def x(self, value: float) -> float:
        low, high, at = (math.log(v) if self.log_x else v for v in (self.x_low, self.x_high, value))
        share = (at - low) / (high - low) if high > low else 0.5
        return _LEFT + share * (_WIDTH - _LEFT - _RIGHT)

    def y(self, value: float) -> float:
        share = min(1.0, value / self.y_high)
        return _HEIGHT - _BOTTOM - share * (_HEIGHT - _TOP - _BOTTOM)


def colour(number: int) -> str:
    """The CSS class of the result with this number."""
    return f"m{number % _COLOUR_COUNT}{' again' if number >= _COLOUR_COUNT else ''}"


def pass_at_k_chart(curves: Sequence[Curve]) -> Markup:
    """The chart of pass@k against k, with interval bands. The curves have at least `MIN_POINTS` values of k."""
    ks = sorted({k for curve in curves for k in curve.points})
    frame = _Frame(ks[0], ks[-1], _axis_maximum(rate for curve in curves for rate in curve.points.values()), log_x=True)
    body = _axes(frame, [(k, str(k)) for k in _k_ticks(ks)], "k (samples)")
    for number, curve in enumerate(curves):
        body += _curve(frame, curve, number, len(curves))
    return _svg("pass@k for each k, with 95% intervals", body)


def _k_ticks(ks: Sequence[int]) -> list[int]:
    ticks = [k for k in _TICKS_OF_K if ks[0] <= k <= ks[-1]]
    return [*ticks, ks[-1]] if ks[-1] > 1.3 * ticks[-1] else ticks  # closer labels would overlap


def _curve(frame: _Frame, curve: Curve, number: int, curve_count: int) -> list[Markup]:
    known = [(k, rate) for k, rate in curve.points.items() if rate.value is not None]
    bounded = [(k, rate.low, rate.high) for k, rate in known if rate.low is not None and rate.high is not None]
    if len(known) == 1:
        x_offset = 18.0 * (number - (curve_count - 1) / 2)  # so that results with a single k do not hide each other
        k, estimate = known[0]
        return _with_interval(frame.x(k) + x_offset, frame, estimate, f"{curve.name}, pass@{k}", colour(number))
    elements, faint = [], " faint" if curve_count > _MAX_SOLID_BANDS else ""
    if bounded:
        edge = [(frame.x(k), frame.y(high)) for k, _, high in bounded]
        edge += [(frame.x(k), frame.y(low)) for k, low, _ in reversed(bounded)]
        elements.append(element("polygon", points=points(edge), class_=f"band {colour(number)}{faint}"))
    path = points((frame.x(k), frame.y(rate.value)) for k, rate in known if rate.value is not None)
    elements.append(element("polyline", points=path, class_=f"curve {colour(number)}"))
    return elements + [_dot(frame.x(k), frame, rate, f"{curve.name}, pass@{k}", colour(number)) for k, rate in known]


def _with_interval(x: float, frame: _Frame, rate: Estimate, name: str, style: str) -> list[Markup]:
    dot = _dot(x, frame, rate, name, style)
    if rate.low is None or rate.high is None:
        return [dot]
    return [element("line", x1=x, x2=x, y1=frame.y(rate.low), y2=frame.y(rate.high), class_=f"curve {style}"), dot]


def _dot(x: float, frame: _Frame, estimate: Estimate, name: str, style: str) -> Markup:
    label_text = f"{name}: {format_percent(estimate)} ({format_interval(estimate)})"
    y = frame.y(0.0 if estimate.value is None else estimate.value)
    return element("circle", element("title", label_text), cx=x, cy=y, r=3.2, class_=f"dot {style}")


def outcome_chart(bars: Mapping[str, Counter[Outcome]], *, is_comparison: bool = False) -> Markup:
    """A bar for each result, divided by outcome. Each part is a link to its samples."""
    body: list[Markup] = []
    y = 0
    for name, counts in bars.items():
        for line in textwrap.wrap(name, _LONGEST_LABEL) or [""]:  # names often differ only at their ends
            y += _LABEL_HEIGHT
            body.append(_text(0, y - 4, line, "label"))
        noun = "sample" if counts.total() == 1 else "samples"  # `pluralise` has no thousands separator
        body.append(_text(_WIDTH, y - 4, f"{counts.total():,} {noun}", "tick", "end"))

        x = 0.0
        for outcome, count in counts.items():
            share = count / counts.total()
            width = _WIDTH * share
            tooltip = f"{name}, {OUTCOME_MEANINGS[outcome]}: {count:,} of {counts.total():,} ({share:.1%})"
            style = f"seg o-{outcome.value}"
            part = element(
                "rect", element("title", tooltip), x=x, y=y + 2, width=width, height=_BAR_HEIGHT, class_=style
            )
            address = filter_address(outcome=outcome, model=[name] if is_comparison else [])
            # It is only for a pointer. The keyboard and a screen reader have the legend and the filters.
            body.append(element("a", part, href=address, tabindex="-1", aria_hidden="true"))
            if width > 38:  # wide enough for its label
                body.append(_text(x + width / 2, y + 16, f"{share:.0%}", f"on-{outcome.value}", "middle"))
            x += width
        y += _BAR_HEIGHT + 8
    return _svg("samples by outcome", body, y)


def interval_bar(estimate: Estimate, number: int) -> Markup:
    """A rate from 0 to 1 with its interval, small enough for a table cell."""
    if estimate.value is None:
        return Markup("")
    width, middle = 120, 7
    body = [element("line", x1=0, x2=width, y1=middle, y2=middle, class_="track")]
    if estimate.bounds is not None:
        left, right = (width * bound for bound in estimate.bounds)
        body.append(element("line", x1=left, x2=right, y1=middle, y2=middle, class_=f"whisker {colour(number)}"))
    body.append(element("circle", cx=width * estimate.value, cy=middle, r=4, class_=f"dot {colour(number)}"))
    return element("svg", *body, viewBox=f"-5 0 {width + 10} 14", class_="bar", aria_hidden="true")


def rates_chart(title: str, groups: Sequence[tuple[str, Sequence[tuple[str, Estimate]]]], x_label: str) -> Markup:
    """Rates with their intervals side by side, in groups; empty if there are none.

    `groups` has the label of each group, and its rates by name. The order of names is the same in all groups.
    """
    known = [rate for _, rates in groups for _, rate in rates if rate.value is not None]
    if not known:
        return Markup("")
    frame = _Frame(0.0, len(groups), _axis_maximum(known))
    ticks = [(i + 0.5, name) for i, (name, _) in enumerate(groups)]
    body = _axes(frame, ticks, x_label, title)
    for i, (group, rates) in enumerate(groups):
        for number, (name, rate) in enumerate(rates):
            if rate.value is not None:
                x = frame.x(i + (number + 1) / (len(rates) + 1))
                body += _with_interval(x, frame, rate, f"{group}, {name}", f"r{number}")
    return _svg(title, body)


def stages_chart(title: str, scores: Sequence[tuple[str, Estimate]]) -> Markup:
    """One line through the scores of the named stages, with their intervals; empty if none is known."""
    known = [(place + 0.5, name, rate) for place, (name, rate) in enumerate(scores) if rate.value is not None]
    if not known:
        return Markup("")
    frame = _Frame(0.0, len(scores), _axis_maximum(rate for _, _, rate in known))
    body = _axes(frame, _stage_ticks([(x, name) for x, name, _ in known], len(scores)), "stage", title)
    path = points((frame.x(x), frame.y(rate.value or 0.0)) for x, _, rate in known)
    body.append(element("polyline", points=path, class_="curve r0"))
    for x, name, rate in known:
        body += _with_interval(frame.x(x), frame, rate, name, "r0")
    return _svg(f"{title} after each stage of training", body)


def shares_chart(title: str, lines: Mapping[str, Mapping[str, float]]) -> Markup:
    """A line for each name through its shares, which are by stage. All lines have the same stages."""
    places = {stage: place + 0.5 for place, stage in enumerate(next(iter(lines.values())))}
    frame = _Frame(0.0, len(places), _round_up(max(max(shares.values()) for shares in lines.values()), limit=1.0))
    body = _axes(frame, _stage_ticks([(x, stage) for stage, x in places.items()], len(places)), "stage", title)
    for number, (name, shares) in enumerate(lines.items()):
        dots = {stage: (frame.x(places[stage]), frame.y(share)) for stage, share in shares.items()}
        body.append(element("polyline", points=points(dots.values()), class_=f"curve {colour(number)}"))
        for stage, (x, y) in dots.items():
            label = element("title", f"{name}: {shares[stage]:.1%} in {stage}")
            body.append(element("circle", label, cx=x, cy=y, r=3.2, class_=f"dot {colour(number)}"))
    return _svg(f"{title} after each stage of training", body)


def _stage_ticks(labels: Sequence[tuple[float, str]], stages: int) -> list[tuple[float, str]]:
    """With many stages, only every second or third one gets a label."""
    stride = math.ceil(stages / _MAX_STAGE_LABELS)
    return [(x, _shortened(name, _AXIS_CHARACTERS * stride // stages)) for x, name in labels[::stride]]


def trainings_chart(title: str, curves: Sequence[Sequence[tuple[int, str, Estimate]]]) -> Markup:
    """A line for each training through the step, name and score of its checkpoints; empty if no score is known."""
    known = [[point for point in curve if point[2].value is not None] for curve in curves]
    if not (all_points := [point for curve in known for point in curve]):
        return Markup("")
    last = max(1, *(step for step, _, _ in all_points))
    frame = _Frame(-0.03 * last, last, _axis_maximum(rate for _, _, rate in all_points))
    body = _axes(frame, [(step, f"{step:,.0f}") for step in _tick_values(last) if step % 1 == 0], "step", title)

    for number, curve in enumerate(known):
        shift = 5.0 * (number - (len(known) - 1) / 2)  # so that the intervals at one step do not hide each other
        path = points((frame.x(step) + shift, frame.y(rate.value or 0.0)) for step, _, rate in curve)
        body.append(element("polyline", points=path, class_=f"curve {colour(number)}"))
        for step, name, rate in curve:
            body += _with_interval(frame.x(step) + shift, frame, rate, name, colour(number))
    return _svg(f"{title} by step, for each training", body)


def _shortened(name: str, max_chars: int) -> str:
    if len(name) <= max_chars:
        return name
    return f"…{name[1 - max_chars :]}" if "/" in name else f"{name[: max_chars - 1]}…"  # paths differ at their ends


def line_chart(title: str, lines: Lines, x_label: str, limit: float = math.inf) -> Markup:
    """A line chart whose y axis runs from 0 to at most `limit`; empty if no line has `MIN_POINTS`."""
    shown = [line for line in lines.values() if len(line) > 1]
    if all(len(line) < MIN_POINTS for line in shown):
        return Markup("")
    xs = [x for line in shown for x, _ in line]
    frame = _Frame(0.0, max(xs), _round_up(max(y for line in shown for _, y in line), limit))
    ticks = [(value, f"{value:g}") for value in _tick_values(max(xs))]
    body = _axes(frame, ticks, x_label, title, as_percent=False)
    for number, (name, line) in enumerate(lines.items()):
        if len(line) > 1:
            path = points((frame.x(x), frame.y(y)) for x, y in line)
            body.append(element("polyline", element("title", name), points=path, class_=f"curve {colour(number)}"))
    return _svg(title, body)


def _svg(title: str, body: Sequence[Markup], height: float = _HEIGHT) -> Markup:
    return element("svg", *body, viewBox=f"0 0 {_WIDTH} {height}", role="img", aria_label=title, class_="chart")


def _axes(
    frame: _Frame,
    ticks: Sequence[tuple[float, str]],
    x_label: str,
    title: str | None = None,
    *,
    as_percent: bool = True,
) -> list[Markup]:
    """A chart's title, the grid lines and labels of its y axis, and the `ticks` and the label of its x axis."""
    elements = [] if title is None else [_text(0, 12, title, "heading")]
    for value in _tick_values(frame.y_high):
        y = frame.y(value)
        label_text = f"{100 * value:g}%" if as_percent else f"{value:g}"
        elements.append(element("line", x1=_LEFT, x2=_WIDTH - _RIGHT, y1=y, y2=y, class_="grid"))
        elements.append(_text(_LEFT - 6, y + 4, label_text, "tick", "end"))
    elements += [_text(frame.x(value), _HEIGHT - _BOTTOM + 17, label, "tick", "middle") for value, label in ticks]
    return [*elements, _text((_LEFT + _WIDTH - _RIGHT) / 2, _HEIGHT - 4, x_label, "tick", "middle")]


def _text(x: float, y: float, label_text: str, class_: str, anchor: str = "start") -> Markup:
    return element("text", label_text, x=x, y=y, class_=class_, text_anchor=anchor)


def _tick_values(high: float) -> list[float]:
    """Round numbers from 0 to `high`, about five of them."""
    if high <= 0:
        return [0.0]
    rough = high / 5
    unit = 10.0 ** math.floor(math.log10(rough))
    step = next(unit * factor for factor in (1, 2, 5, 10) if unit * factor >= rough * 0.999)
    return [round(i * step, 12) for i in range(int(high / step + 1e-9) + 1)]


def _axis_maximum(rates: Iterable[Estimate]) -> float:
    return _round_up(max((max(rate.value or 0.0, rate.high or 0.0) for rate in rates), default=0.0), limit=1.0)


def _round_up(value: float, limit: float = math.inf) -> float:
    """The upper end of an axis: the next round number above `value`, so that nothing touches the edge."""
    if value <= 0:
        return 1.0
    step = _tick_values(value * 1.02)[1]
    return min(limit, math.ceil(value * 1.02 / step) * step)
