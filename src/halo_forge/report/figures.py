"""Prepares the data of charts for the HTML report, and draws figures for papers: pass@k curves and outcomes.

Each figure is an SVG (with real text) and a PNG (300 dpi). Only drawing needs matplotlib, an optional dependency.
"""

from __future__ import annotations

import io
import textwrap
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from halo_forge.comparison.types import Comparison
from halo_forge.errors import UserError, pip_install
from halo_forge.metrics import mean_pass_at_k
from halo_forge.models.registry import not_installed
from halo_forge.result import Result
from halo_forge.results.beside import Evidence
from halo_forge.types import Estimate, Outcome

_MOST_POINTS = 24  # per curve


@dataclass(frozen=True, slots=True)
class Curve:
    """pass@k of one result for several k in ascending order, with 95% intervals."""

    name: str
    points: Mapping[int, Estimate]


@dataclass(frozen=True, slots=True)
class OutcomeCounts:
    """Samples of one result by outcome, in the order of `Outcome`. Outcomes without samples are left out."""

    name: str
    counts: Mapping[Outcome, int]

    @property
    def total(self) -> int:
        """All samples, including those that could not be judged."""
        return sum(self.counts.values())


def curves(comparison: Comparison) -> list[Curve]:
    """A curve for each result over the problems that all have. For a result with totals only, the values it states."""
    counted = [row.result.problems for row in comparison.rows if row.result.problems is not None]
    common = [name for name in counted[0] if all(name in problems for problems in counted)] if counted else []
    found = []
    for row in comparison.rows:
        problems = row.result.problems
        if problems is None:
            total = 0 if row.total is None else row.total
            stated = {k: v for k, v in sorted(row.result.pass_at_k.items()) if v is not None}
            points = {k: Estimate(value, None, None, total, 0) for k, value in stated.items()}
        else:
            counts = [(problems[name].n, problems[name].c) for name in common]
            most = min((n for n, _ in counts), default=0)
            ks = list(range(1, most + 1))
            if most > _MOST_POINTS:  # a selection that is denser at the beginning
                ks = sorted({round(most ** (i / (_MOST_POINTS - 1))) for i in range(_MOST_POINTS)})
            points = {k: mean_pass_at_k(counts, k) for k in ks}
        found.append(Curve(row.result.name, points))
    return found


def outcome_counts(result: Result, evidence: Evidence) -> OutcomeCounts | None:
    """Outcomes as stated by the result, or else counted from its samples; ``None`` if neither has them."""
    stated = result.outcomes or Counter(answer.verdict.outcome.value for answer in evidence.answers)
    counts = {outcome: n for outcome in Outcome if (n := stated.get(outcome.value, 0))}
    return OutcomeCounts(result.name, counts) if counts else None


if TYPE_CHECKING:
    from matplotlib.artist import Artist
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_WIDTH = 5.5  # inches: the width of a text column
_LEGEND_LINE = 0.2
_MOST_WITHIN = 4  # maximum number of names in a legend inside the axes
_SETTINGS = {
    "svg.fonttype": "none",
    "svg.hashsalt": "halo-forge",
    "font.size": 9,
    "text.parse_math": False,
    "text.usetex": False,
}
_LONGEST_LINE = 40  # characters of a name; a longer one leaves no room for the axes
# Distinguishable with most kinds of colour blindness, and in print (Okabe and Ito).
_COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555", "#a08a00")
_STYLES = ("-", "--", "-.", ":")
_OUTCOMES = {
    Outcome.ACCEPTED: "#009e73",
    Outcome.WRONG_ANSWER: "#e69f00",
    Outcome.RUNTIME_ERROR: "#d55e00",
    Outcome.TIME_LIMIT: "#7a5cc0",
    Outcome.MEMORY_LIMIT: "#a05097",
    Outcome.OUTPUT_LIMIT: "#cc9ac7",
    Outcome.COMPILE_ERROR: "#0072b2",
    Outcome.NO_CODE: "#8a939c",
    Outcome.JUDGE_ERROR: "#c4161c",
}


def check_installed() -> None:
    """Raise `UserError` if matplotlib is missing."""
    if not_installed(["matplotlib"]):
        raise UserError(f"--figures needs matplotlib, which is missing; run: {pip_install('halo-forge[figures]')}")


def figures(comparison: Comparison, evidences: Sequence[Evidence]) -> Iterator[tuple[str, bytes]]:
    """File names with their contents. Each row has its evidence, in the same order."""
    import matplotlib

    fonts = _fonts_for("".join(row.result.name for row in comparison.rows))
    with matplotlib.rc_context({**_SETTINGS, "font.family": fonts}):
        drawn = [curve for curve in curves(comparison) if curve.points]
        if drawn:
            yield from _files("pass_at_k", _curves(drawn))
        found = [outcome_counts(row.result, e) for row, e in zip(comparison.rows, evidences, strict=True)]
        bars = [bar for bar in found if bar is not None]
        if bars:
            yield from _files("outcomes", _outcomes(bars))


def _fonts_for(text: str) -> list[str]:
    """The default font, and installed ones for the characters that it lacks, such as Chinese ones."""
    from matplotlib import font_manager

    families = ["sans-serif"]
    default = font_manager.get_font(font_manager.findfont(font_manager.FontProperties(family=families)))
    lacking = set(map(ord, text)) - default.get_charmap().keys()
    for font in font_manager.fontManager.ttflist if lacking else ():
        is_plain = font.style == "normal" and font.weight == 400 and not font.name.startswith("Last Resort")
        if is_plain and (has := lacking & font_manager.get_font(font.fname).get_charmap().keys()):
            families.append(font.name)
            lacking -= has
    return families


def _label(name: str) -> str:
    return textwrap.fill(name, _LONGEST_LINE)


def _curves(drawn: Sequence[Curve]) -> Figure:
    outside = len(drawn) > _MOST_WITHIN
    figure, axes = _axes(3.4 + (_LEGEND_LINE * len(drawn) if outside else 0.0))
    # The legend gets its labels directly: on its own it leaves out those that begin with an underscore.
    handles = [_curve(axes, curve, number, len(drawn)) for number, curve in enumerate(drawn)]
    labels = [_label(curve.name) for curve in drawn]
    axes.set_xlabel("k")
    axes.set_ylabel("pass@k (%)")
    axes.set_ylim(bottom=0)
    if max(k for curve in drawn for k in curve.points) > 1:
        axes.set_xscale("log")
        ticks = sorted({k for curve in drawn for k in curve.points} & {1, 2, 5, 10, 20, 50, 100, 200, 500, 1000})
        axes.set_xticks(ticks, [str(k) for k in ticks])
        axes.minorticks_off()
    else:
        axes.set_xticks([])
        axes.set_xlabel("pass@1")
    if outside:
        figure.legend(handles, labels, loc="outside upper center", frameon=False)
    else:
        axes.legend(handles, labels, frameon=False)
    return figure


def _curve(axes: Axes, curve: Curve, number: int, of: int) -> Artist:
    known = [(k, 100 * e.value, e.low, e.high) for k, e in curve.points.items() if e.value is not None]
    shade, style = _COLOURS[number % len(_COLOURS)], _STYLES[number // len(_COLOURS) % len(_STYLES)]
    bounded = [(k, 100 * low, 100 * high) for k, _, low, high in known if low is not None and high is not None]
    if len(known) == 1:
        aside = 0.03 * (number - (of - 1) / 2)
        _, value, low, high = known[0]
        errors = None if low is None or high is None else [[value - 100 * low], [100 * high - value]]
        return axes.errorbar([1 + aside], [value], yerr=errors, fmt="o", color=shade, capsize=3).lines[0]
    ks = [k for k, *_ in known]
    (line,) = axes.plot(ks, [value for _, value, _, _ in known], style, color=shade, marker="o", markersize=3)
    if bounded:
        at, lows, highs = ([point[i] for point in bounded] for i in range(3))
        axes.fill_between(at, lows, highs, color=shade, alpha=0.15 if of <= _MOST_WITHIN else 0.05, linewidth=0)
    return line


def _outcomes(bars: Sequence[OutcomeCounts]) -> Figure:
    figure, axes = _axes(0.9 + 0.42 * len(bars))
    left = [0.0] * len(bars)
    for outcome, shade in _OUTCOMES.items():
        shares = [100 * bar.counts.get(outcome, 0) / bar.total for bar in bars]
        if any(shares):
            places = range(len(bars))
            axes.barh(places, shares, left=left, color=shade, height=0.62, label=outcome.value.replace("_", " "))
            left = [a + b for a, b in zip(left, shares, strict=True)]
    axes.set_yticks(range(len(bars)), [_label(bar.name) for bar in bars])
    axes.invert_yaxis()
    axes.set_xlim(0, 100)
    axes.set_xlabel("samples (%)")
    figure.legend(loc="outside upper center", ncols=4, frameon=False)
    return figure


def _axes(height: float) -> tuple[Figure, Axes]:
    from matplotlib.figure import Figure

    figure = Figure(figsize=(_WIDTH, height), layout="constrained")
    axes = figure.add_subplot()
    axes.spines[["top", "right"]].set_visible(False)
    return figure, axes


def _files(name: str, figure: Figure) -> Iterator[tuple[str, bytes]]:
    for ending, metadata in (("svg", {"Date": None}), ("png", {"Software": None})):
        content = io.BytesIO()
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "Glyph .* missing")  # no installed font has it; the SVG still does
            figure.savefig(content, format=ending, dpi=300, metadata=metadata)
        yield f"{name}.{ending}", content.getvalue()
