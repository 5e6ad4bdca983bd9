"""Finds the topics of the manual's former pages, which the advice in stored results still names."""

from __future__ import annotations

from pathlib import Path

FORMER_PAGES = {
    "agent-programs": "agents#agent-programs",
    "agent-training": "rewards#episodes-for-a-trainer",
    "checkers": "tests#checkers",
    "commands": "running",
    "commits": "from-repo",
    "costs": "servers#costs",
    "datasets": "sets#data-sets-for-training",
    "decide": "compare#sampling-until-the-result-is-clear",
    "dependencies": "projects#dependencies",
    "dry-run": "running#see-the-plan-first",
    "forged-passes": "sandbox#forged-passes",
    "gpus": "engines#several-gpus",
    "hardware": "results#memory-and-energy",
    "infilling": "prompts#fill-in-the-middle",
    "languages": "verdicts#languages",
    "polyglot": "sets#aiders-polyglot-set",
    "protocols": "prompts#protocols-of-other-harnesses",
    "strengthen": "audit#add-tests",
    "time-limit": "running#limit-the-time",
    "token-limits": "running#token-limits",
    "trackers": "report#experiment-trackers",
    "view": "report#watch-a-run-in-a-browser",
    "watching": "report#in-the-terminal",
    "workspace": "python#workspaces",
}


def moved_topic(given: str) -> str | None:
    """Today's address for the name, the path or a link of a former page; ``None`` for anything else."""
    page = Path(given.partition("#")[0])
    return "design" if page.parent.name == "internals" else FORMER_PAGES.get(page.stem)
