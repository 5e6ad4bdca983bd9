"""Names stay text at a terminal, in CSV, Markdown and LaTeX, and in figures."""

from __future__ import annotations

import csv
import html
import io
import re

import pytest
from markdown_it import MarkdownIt
from rich.text import Text

from halo_forge.comparison import Comparison
from halo_forge.comparison.build import build_comparison
from halo_forge.report.content.chart_data import Curve
from halo_forge.report.files.comparison_formats import to_csv
from halo_forge.report.files.figures import _pass_at_k_figure, figures
from halo_forge.report.files.table_formats import to_latex, to_markdown
from halo_forge.report.terminal.console import TextConsole
from halo_forge.report.terminal.tables import plain_table
from halo_forge.results.reading.companion_files import ResultEvidence
from halo_forge.types import Estimate
from support.results.comparing import discordant, result

NAMES = [
    "dp[i]",
    "[/usr]",
    "[bold]x[/]",
    ":smile:",
    "a\\[b]",
    "<b>x",
    "<!-- x",
    "&amp;",
    "a|b",
    "a\\|b",
    "*x*",
    "_x_",
    "__init__",
    "`x`",
    "~~x~~",
    "$x$",
    "[x](y)",
    "![x](y)",
    "[x]: y",
    "# x",
    "> x",
    "- x",
    "+ x",
    "12. x",
    "1) x",
    "---",
    "x\\",
    "模型",
]


def compared(name: str) -> Comparison:
    better, worse = discordant(12, 0, 4)
    return build_comparison([result("base", worse), result(name, better)], "base", [1])


def printed(*things: object) -> str:
    console = TextConsole()
    with console.capture() as captured:
        console.print(*things)
    return captured.get()


@pytest.mark.parametrize("name", NAMES)
def test_the_terminal_shows_a_name_as_it_is(name: str) -> None:
    table = plain_table(name)
    table.add_row(name)
    assert printed(name) == f"{name}\n"
    assert printed(table).count(name) == 2


def test_the_terminal_gets_no_escape_sequence_from_a_text() -> None:
    assert printed(Text("\x1b[2J \x9b \u202e \ud800")) == "\\x1b[2J \\x9b \\u202e \\ud800\n"


@pytest.mark.parametrize("name", NAMES)
def test_rendered_markdown_shows_a_name_as_it_is(name: str) -> None:
    page = MarkdownIt("commonmark").enable(["table", "strikethrough"]).render(to_markdown(compared(name)))
    texts = [html.unescape(text) for text in re.findall(r"<(?:td|p)>([^<]*)</", page)]
    assert name in texts
    assert any(text.startswith(f"{name} is better than base") for text in texts)


def test_ordinary_names_stay_readable_in_markdown() -> None:
    assert "| raft/cycle_1-Q4_K_M |" in to_markdown(compared("raft/cycle_1-Q4_K_M"))


@pytest.mark.parametrize("name", ["=1+1", "+1", "-1", "@SUM(A1)", " =1"])
def test_a_name_is_no_formula_but_a_number_stays_one(name: str) -> None:
    better, worse = discordant(12, 0, 4)
    comparison = build_comparison([result("base", better), result(name, worse)], "base", [1])
    _, row = csv.DictReader(io.StringIO(to_csv(comparison)))
    assert (row["name"], row["file"], row["difference"]) == (f"'{name}", f"'{name}.json", "-0.75")


@pytest.mark.parametrize(
    ("name", "cell"),
    [("[x]", "{[}x]"), ("*x", "{*}x"), ("a--b|c", r"a-{}-b\textbar{}c"), ("a\nb", r"a\textbackslash{}u000ab")],
)
def test_a_name_is_no_latex(name: str, cell: str) -> None:
    latex = to_latex(compared(name))
    assert f"\n{cell} & " in latex
    assert all(line.startswith("%") for line in latex.partition("\\begin")[0].splitlines())


@pytest.mark.extended
def test_a_figure_draws_a_single_point_at_its_k() -> None:
    pytest.importorskip("matplotlib")
    curve = Curve("a", {10: Estimate(0.5, None, None, 40, 0)})
    (point,) = _pass_at_k_figure([curve], ["a"], "").axes[0].lines
    assert point.get_data() == ([10], [50])


def test_a_figure_names_every_result() -> None:
    pytest.importorskip("matplotlib")
    names = ["_hidden", "$x^$", "模型", "long-" * 30]
    comparison = build_comparison([result(name, [(2, 1), (2, 0)]) for name in names], names[0], [1])
    file, svg = next(figures(comparison, [ResultEvidence()] * len(names)))
    assert file == "pass_at_k.svg"
    assert all(f">{name}<" in svg.decode() for name in names[:3])
