"""The building blocks of the report: sections, tables, and SVG elements and texts that are safe to insert."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import urlencode

from markupsafe import Markup, escape

from halo_forge.report.content.cells import Cell
from halo_forge.report.content.sections.base import Line
from halo_forge.report.escaping import printable

MAX_COLUMNS = 6  # results that fit side by side

Table = Sequence[Mapping[str, str | Cell]]
"""A list of rows, each mapping column titles to cells. A `Cell` has a second line. Markup is not escaped."""


@dataclass(frozen=True, slots=True)
class Section:
    """One card of the page.

    Attributes:
        keyed: whether the table has a row for each result, in order, which is marked with that result's colour.
        has_model_colours: whether the charts use the results' colours, and so need a legend of the results.
        legend: CSS classes of other colours, with their meaning.
        lines: the sentences below the table.
        remarks: details that few readers want, such as why something was not measured.
        open_table: whether the table is shown at once, not only on request.
        is_narrow: whether an open table leaves room for another section beside it.
        texts: a model's texts, made safe by `text_lines`, each with a heading.
        body: any other content, as wide as the page.
    """

    id: str
    title: str
    charts: Sequence[Markup] = ()
    note: str = ""
    table: Table = ()
    keyed: bool = False
    has_model_colours: bool = False
    legend: Sequence[tuple[str, str]] = ()
    lines: Sequence[Line] = ()
    remarks: Sequence[str] = ()
    open_table: bool = False
    is_narrow: bool = False
    texts: Sequence[tuple[str, Markup]] = ()
    body: Sequence[Markup] = ()


def element(name: str, *content: str, **attributes: str | float) -> Markup:
    """The element ``<name …>content</name>``. Content is escaped unless it is markup.

    In `attributes`, ``class_`` becomes ``class``, and other ``_`` become ``-``. Numbers get at most two decimals.
    """
    attribute_markup = Markup("").join(
        Markup(' {}="{}"').format(
            key.rstrip("_").replace("_", "-"),
            value if isinstance(value, str) else f"{value:.2f}".rstrip("0").rstrip("."),
        )
        for key, value in attributes.items()
    )
    inner = Markup("").join(text if isinstance(text, Markup) else printable(text) for text in content)
    return Markup("<{0}{1}>{2}</{0}>").format(Markup(name), attribute_markup, inner)


def filter_address(**filters: str | Sequence[str]) -> str:
    """The address of the list of samples with these filters, whose names are those of ``app/filters.js``."""
    return f"#{urlencode(filters, doseq=True, errors='replace')}"


def filter_link(text: str, **filters: str | Sequence[str]) -> Markup:
    """A link to the `filter_address`."""
    return element("a", text, href=filter_address(**filters))


def transposed(table: Table) -> Table:
    """Transpose a table that has a row for each result. It is left as it is with one row, or with too many."""
    if not 2 <= len(table) <= MAX_COLUMNS:
        return table
    names_title, *titles = table[0]
    return [{"": title, **{str(row[names_title]): row[title] for row in table}} for title in titles]


def text_lines(text: str) -> Markup:
    """Escape multi-line text for an element that preserves line breaks. Each line is made `printable`."""
    return Markup("\n").join(escape(printable(line)) for line in text.expandtabs(4).split("\n"))


def points(pairs: Iterable[tuple[float, float]]) -> str:
    """The coordinates for a polyline or a polygon."""
    return " ".join(f"{x:.1f},{y:.1f}" for x, y in pairs)
