"""The version of halo-forge, and the revisions of its judge and its prompts."""

from collections.abc import Collection

__version__ = "2.0.0"

JUDGE_REVISION = 25
"""Is stored with each verdict. Raise it by one in every change that can give the same answer another verdict, and then
run ``python -m tools.revision``. CONTRIBUTING.md has the rule."""

JUDGE_CHANGES: dict[int, tuple[str, ...] | None] = {23: None, 24: None, 25: None}
"""For each revision, the languages of the problems whose verdicts it can change, such as ``("c", "cpp")``. ``None``
stands for all problems, as does an earlier revision that is not listed. Use it too if checkers or projects change."""

PROMPT_REVISION = 3
"""Is stored with each run. Give it a new number in every change that gives a model other prompts by default, and keep
the prompts of the earlier revisions, with which stored runs resume."""

PROGRAM_PROMPT_REVISION = 4
"""Differs from `PROMPT_REVISION` only for agent programs. Other runs don't record it, and so stay comparable."""

FIRST_PROMPT_REVISION = 1
"""The prompts of version 1.0 and all versions before it, which stored no revision."""

UNRECORDED_REVISION = 0
"""Stands for all releases that stored no revision. Their judges differ from today's, and from each other."""


def equivalent_revision(revision: int, languages: Collection[str]) -> int:
    """The latest revision that judges problems in `languages` as `revision` does. Without any, they are unknown."""
    while languages and (concerned := JUDGE_CHANGES.get(revision + 1)) is not None:
        if not set(concerned).isdisjoint(languages):
            break
        revision += 1
    return revision
