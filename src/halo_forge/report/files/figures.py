"""Draws figures for papers: pass@k curves, outcomes, and the score against each resource.

Each figure is an SVG (with real text) and a PNG (300 dpi). They need matplotlib, an optional dependency.
"""

from __future__ import annotations

import io
import re
import textwrap
import warnings
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.comparison.resources import TradeOff
from halo_forge.errors import UserError, pip_install
from halo_forge.models.packages import not_installed
from halo_forge.report.content.chart_data import Curve, curves, outcome_bars, results_by_model
from halo_forge.report.content.resource_text import score_title
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.store.ownership import head_matches
from halo_forge.types import Outcome

if TYPE_CHECKING:
    from matplotlib.artist import Artist
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_WIDTH = 5.5  # inches: the width of a text column
_DPI = 300
_LEGEND_LINE_HEIGHT = 0.2  # inches
_MAX_INNER_LEGEND = 4  # maximum number of names in a legend inside the axes
_RC_PARAMS = {
    "svg.fonttype": "none",
    "svg.hashsalt": "halo-forge",
    "font.size": 9,
    "text.parse_math": False,
    "text.usetex": False,
}
_MAX_LABEL_WIDTH = 40  # characters of a name; a longer one leaves no room for the axes
# Distinguishable with most kinds of colour blindness, and in print (Okabe and Ito).
_COLOURS = ("#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#555555", "#a08a00")
_LINE_STYLES = ("-", "--", "-.", ":")
_OUTCOME_COLOURS = {
    Outcome.ACCEPTED: "#009e73",
    Outcome.WRONG_ANSWER: "#e69f00",
    Outcome.RUNTIME_ERROR: "#d55e00",
    Outcome.TIME_LIMIT: "#7a5cc0",
    Outcome.MEMORY_LIMIT: "#a05097",
    Outcome.OUTPUT_LIMIT: "#cc9ac7",
    Outcome.COMPILE_ERROR: "#0072b2",
    Outcome.NO_CODE: "#8a939c",
    Outcome.BAD_EDIT: "#56b4e9",
    Outcome.JUDGE_ERROR: "#c4161c",
}


def check_installed() -> None:
    """Raise `UserError` if matplotlib is missing."""
    if not_installed(["matplotlib"]):
        raise UserError(f"--figures needs matplotlib, which is missing; run: {pip_install('halo-forge[figures]')}")


def figures(comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> Iterator[tuple[str, bytes]]:
    """Yield the file name and content of each figure. `evidences` has one entry per row of `comparison`."""
    import matplotlib

    results = results_by_model(comparison)
    names = [result.name for result in results]
    benchmarks = comparison.benchmarks.items()
    fonts = _fonts_for("".join([*names, *(benchmark for benchmark, _ in benchmarks)]))
    unfinished = dict.fromkeys(name for _, compared in benchmarks for name in compared.unfinished)
    files = partial(_render_files, title=_wrap_label(f"UNFINISHED: {', '.join(unfinished)}") if unfinished else "")
    with matplotlib.rc_context({**_RC_PARAMS, "font.family": fonts}):
        for number, (benchmark, compared) in enumerate(benchmarks, 1):
            if plotted := [curve for curve in curves(compared) if curve.points]:
                file_name = f"pass_at_k_{number}" if benchmark else "pass_at_k"
                yield from files(file_name, _pass_at_k_figure(plotted, names, benchmark))
        if bars := outcome_bars(results, evidences):
            yield from files("outcomes", _outcome_figure(bars))
        for trade_off in comparison.trade_offs:
            if trade_off.amounts_differ:
                figure = _trade_off_figure(trade_off, names, score_title(comparison))
                yield from files(f"score_by_{trade_off.resource.key}", figure)


def is_our_figure(file: Path) -> bool:
    """Whether a figure has our exact width, and lacks the date or the program's name that matplotlib usually adds."""
    if file.suffix == ".svg":
        return head_matches(rb'\A(?!.*<dc:date>).*<svg [^>]*width="%dpt".*Matplotlib' % (_WIDTH * 72))(file)
    width, pixels_per_metre = (re.escape(round(number).to_bytes(4)) for number in (_WIDTH * _DPI, _DPI / 0.0254))
    return head_matches(rb"\A.{12}IHDR%b.{17}pHYs%b" % (width, pixels_per_metre))(file)


def _fonts_for(text: str) -> list[str]:
    """The default font, plus installed fonts for those characters of `text` that it lacks, such as Chinese ones."""
    from matplotlib import font_manager

    families = ["sans-serif"]
    default = font_manager.get_font(font_manager.findfont(font_manager.FontProperties(family=families)))
    missing_codepoints = set(map(ord, text)) - default.get_charmap().keys()
    for font in font_manager.fontManager.ttflist if missing_codepoints else ():
        is_plain = font.style == "normal" and font.weight == 400 and not font.name.startswith("Last Resort")
        if is_plain and (covered := missing_codepoints & font_manager.get_font(font.fname).get_charmap().keys()):
            families.append(font.name)
            missing_codepoints -= covered
    return families


def _wrap_label(name: str) -> str:
    return textwrap.fill(name, _MAX_LABEL_WIDTH)


def _pass_at_k_figure(plotted: Sequence[Curve], names: Sequence[str], title: str) -> Figure:
    is_legend_outside = len(plotted) > _MAX_INNER_LEGEND
    figure, axes = _new_figure(3.4 + (_LEGEND_LINE_HEIGHT * len(plotted) if is_legend_outside else 0.0))
    # Pass the labels explicitly, because matplotlib would skip labels that start with an underscore.
    handles = [_plot_curve(axes, curve, names.index(curve.name), len(names)) for curve in plotted]
    labels = [_wrap_label(curve.name) for curve in plotted]
    axes.set_title(title)
    axes.set_xlabel("k")
    axes.set_ylabel("pass@k (%)")
    axes.set_ylim(bottom=0)
    if max(k for curve in plotted for k in curve.points) > 1:
        axes.set_xscale("log")
        ticks = sorted({k for curve in plotted for k in curve.points} & {1, 2, 5, 10, 20, 50, 100, 200, 500, 1000})
        axes.set_xticks(ticks, [str(k) for k in ticks])
        axes.minorticks_off()
    else:
        axes.set_xticks([])
        axes.set_xlabel("pass@1")
    if is_legend_outside:
        figure.legend(handles, labels, loc="outside upper center", frameon=False)
    else:
        axes.legend(handles, labels, frameon=False)
    return figure


def _plot_curve(axes: Axes, curve: Curve, number: int, curve_count: int) -> Artist:
    points = [(k, 100 * rate.value, rate.low, rate.high) for k, rate in curve.points.items() if rate.value is not None]
    colour, style = _COLOURS[number % len(_COLOURS)], _LINE_STYLES[number // len(_COLOURS) % len(_LINE_STYLES)]
    intervals = [(k, 100 * low, 100 * high) for k, _, low, high in points if low is not None and high is not None]
    if len(points) == 1:
        x_offset = 0.03 * (number - (curve_count - 1) / 2)  # so that single points do not hide each other
        k, value, low, high = points[0]
        errors = None if low is None or high is None else [[value - 100 * low], [100 * high - value]]
        return axes.errorbar([k * (1 + x_offset)], [value], yerr=errors, fmt="o", color=colour, capsize=3).lines[0]
    ks = [k for k, *_ in points]
    (line,) = axes.plot(ks, [value for _, value, _, _ in points], style, color=colour, marker="o", markersize=3)
    if intervals:
        band_ks, lows, highs = zip(*intervals, strict=True)
        alpha = 0.15 if curve_count <= _MAX_INNER_LEGEND else 0.05  # many bands would hide each other
        axes.fill_between(band_ks, lows, highs, color=colour, alpha=alpha, linewidth=0)
    return line


def _trade_off_figure(trade_off: TradeOff, names: Sequence[str], score: str) -> Figure:
    resource, points = trade_off.resource, list(trade_off.points.values())
    figure, axes = _new_figure(3.4 + _LEGEND_LINE_HEIGHT * len(points))
    position = {point.name: (point.amount * resource.scale, 100 * (point.score.value or 0.0)) for point in points}
    xs, ys = zip(*sorted(position[point.name] for point in points if point.unbeaten), strict=True)  # the Pareto front
    axes.step(xs, ys, ":", where="pre" if resource.more_is_better else "post", color="#555555", linewidth=1)
    handles = []
    for point in points:
        (x, y), colour = position[point.name], _COLOURS[names.index(point.name) % len(_COLOURS)]
        if point.score.low is not None and point.score.high is not None:
            axes.vlines(x, 100 * point.score.low, 100 * point.score.high, color=colour, alpha=0.5)
        handles += axes.plot(x, y, "o", color=colour, markerfacecolor=colour if point.unbeaten else "white")
        axes.annotate(str(len(handles)), (x, y), xytext=(4, 4), textcoords="offset points")  # colours repeat
    axes.set_xlabel(f"{resource.title} ({resource.unit}); filled: no other model is better in both")
    axes.set_ylabel(f"{score} (%)")
    axes.set_xlim(0, 1.05 * max(x for x, _ in position.values()))
    axes.set_ylim(bottom=0)
    labels = [_wrap_label(f"{number}: {point.name}") for number, point in enumerate(points, 1)]
    figure.legend(handles, labels, loc="outside upper center", frameon=False)
    return figure


def _outcome_figure(bars: Mapping[str, Counter[Outcome]]) -> Figure:
    figure, axes = _new_figure(0.9 + 0.42 * len(bars))
    left = [0.0] * len(bars)
    for outcome, colour in _OUTCOME_COLOURS.items():
        shares = [100 * counts[outcome] / counts.total() for counts in bars.values()]
        if any(shares):
            positions = range(len(bars))
            axes.barh(positions, shares, left=left, color=colour, height=0.62, label=outcome.value.replace("_", " "))
            left = [a + b for a, b in zip(left, shares, strict=True)]
    axes.set_yticks(range(len(bars)), [_wrap_label(name) for name in bars])
    axes.invert_yaxis()
    axes.set_xlim(0, 100)
    axes.set_xlabel("samples (%)")
    figure.legend(loc="outside upper center", ncols=4, frameon=False)
    return figure


def _new_figure(height: float) -> tuple[Figure, Axes]:
    from matplotlib.figure import Figure

    figure = Figure(figsize=(_WIDTH, height), layout="constrained")
    axes = figure.add_subplot()
    axes.spines[["top", "right"]].set_visible(False)
    return figure, axes


def _render_files(name: str, figure: Figure, title: str) -> Iterator[tuple[str, bytes]]:
    if title:
        figure.axes[0].set_title(f"{figure.axes[0].get_title()}\n{title}".strip())
    for extension, metadata in (("svg", {"Date": None}), ("png", {"Software": None})):
        content = io.BytesIO()
        with warnings.catch_warnings():
            warnings.filterwarnings("ignore", "Glyph .* missing")  # no font has the glyph; the SVG keeps the text
            figure.savefig(content, format=extension, dpi=_DPI, metadata=metadata)
        yield f"{name}.{extension}", content.getvalue()
