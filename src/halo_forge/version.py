"""The version of halo-forge, and the revision of its judge."""

__version__ = "1.0.0"

JUDGE_REVISION = 4
"""Is stored with each verdict. Raise it by one in every change that can give the same answer another verdict, and then
run ``python -m tools.revision``. CONTRIBUTING.md has the rule."""

UNRECORDED_REVISION = 0
"""Stands for all releases that stored no revision. Their judges differ from today's, and from each other."""
