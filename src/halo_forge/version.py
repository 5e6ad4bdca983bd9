"""The version of halo-forge, and the revisions of its judge and its prompts."""

__version__ = "1.8.0"

JUDGE_REVISION = 22
"""Is stored with each verdict. Raise it by one in every change that can give the same answer another verdict, and then
run ``python -m tools.revision``. CONTRIBUTING.md has the rule."""

PROMPT_REVISION = 3
"""Is stored with each run. Give it a new number in every change that gives a model other prompts by default, and keep
the prompts of the earlier revisions, with which stored runs resume."""

PROGRAM_PROMPT_REVISION = 4
"""Differs from `PROMPT_REVISION` only for agent programs. Other runs don't record it, and so stay comparable."""

FIRST_PROMPT_REVISION = 1
"""The prompts of version 1.0 and all versions before it, which stored no revision."""

UNRECORDED_REVISION = 0
"""Stands for all releases that stored no revision. Their judges differ from today's, and from each other."""
