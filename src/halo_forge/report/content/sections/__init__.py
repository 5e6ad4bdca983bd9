"""Builds the sections of one result, which the terminal and the HTML report only lay out.

`rates`, `causes`, `episodes` and `usage` have a function for each section. A row or a line that is added there appears
in both formats, and so does a section that is listed in `sections_of`. A page of several results uses the same
functions where they accept several.
"""

from __future__ import annotations

from typing import NamedTuple

from halo_forge.report.content.sections.base import ResultSection
from halo_forge.report.content.sections.causes import cause_section
from halo_forge.report.content.sections.episodes import Episodes, endings_section, failure_section
from halo_forge.report.content.sections.rates import (
    Rates,
    category_section,
    outcome_section,
    rate_section,
    tries_section,
)
from halo_forge.report.content.sections.usage import hardware_section, usage_section
from halo_forge.results.caveats.finding import caveats_of
from halo_forge.results.schema import Result


class ResultSections(NamedTuple):
    """The sections of a result that are not empty. A terminal shows its warnings between these groups."""

    rates: ResultSection
    attempts: list[ResultSection]
    breakdowns: list[ResultSection]
    costs: list[ResultSection]


def sections_of(
    result: Result, rates: Rates, episodes: Episodes, *, is_detailed: bool, shows_hardware: bool = False
) -> ResultSections:
    """All sections of a result.

    Args:
        episodes: those that are stored beside the result, which are only read if it is an agent's.
        is_detailed: whether to add what few readers need. That holds for a page, and for ``--verbose``.
        shows_hardware: whether the user has asked for the figures of the hardware.
    """
    attempts = (
        tries_section([result]),
        endings_section([result], caveats_of(result)),
        failure_section({result.name: episodes}, is_detailed=is_detailed) if result.agent else None,
    )
    breakdowns = (
        category_section(result, rates, is_detailed=is_detailed),
        outcome_section(result),
        cause_section(result, is_detailed=is_detailed),
    )
    costs = (
        usage_section(result, is_detailed=is_detailed),
        hardware_section(result, is_detailed=is_detailed or shows_hardware),
    )
    return ResultSections(
        rate_section(result, rates, is_detailed=is_detailed),
        *([section for section in group if section] for group in (attempts, breakdowns, costs)),
    )
