"""Re-exports the renderers, so that imports written for earlier releases keep working."""

from halo_forge.report.comparison_text import headline as comparison_headline
from halo_forge.report.decision_text import headline as decision_headline
from halo_forge.report.decision_text import to_markdown as decision_markdown
from halo_forge.report.leaderboard_text import headline as leaderboard_headline
from halo_forge.report.notebook import result_table
from halo_forge.report.plan_text import full_text as plan_text
from halo_forge.report.table_formats import to_markdown as comparison_markdown
from halo_forge.report.table_formats import to_markdown as leaderboard_markdown
from halo_forge.results.records import records_of

__all__ = [
    "comparison_headline",
    "comparison_markdown",
    "decision_headline",
    "decision_markdown",
    "leaderboard_headline",
    "leaderboard_markdown",
    "plan_text",
    "records_of",
    "result_table",
]
