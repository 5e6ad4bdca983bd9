"""Completes the content of a page with the models that have no score, and with the state of their suite."""

from __future__ import annotations

from dataclasses import replace

from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.report.content.absent_text import absent_rows
from halo_forge.report.content.ranking_summary import scope
from halo_forge.report.html.build import Content, with_scores


def with_absent_models(content: Content, compared: Comparison | Leaderboard) -> Content:
    """The page of one or two results words its own headline, which would hide that there is more to come."""
    if compared.absent or compared.is_interim:
        content = replace(content, headline=compared.headline)
    if not compared.absent:
        return content

    if isinstance(compared, Comparison) and len(compared.rows) == 1:  # a row for the model, and not for each rate
        content = replace(with_scores(content, compared), tiles=())
    return replace(content, subline=scope(compared), absent=absent_rows(compared))
