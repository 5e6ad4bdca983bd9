"""Finds what an instance's tests lacked on this machine, so that a failed check does not blame the record for it."""

from __future__ import annotations

import re
from collections.abc import Sequence

from halo_forge._util.text import NO_NETWORK
from halo_forge.tasks.project import messages

_MOST_NAMED = 5
_SKIPPED_IMPORT = re.compile(r"could not import '([\w.]+)'")  # by pytest.importorskip


def of_the_machine(log: str, left_out: Sequence[str]) -> list[str]:
    """What the tests lacked here, and may have had in the image that the record was made with.

    Args:
        left_out: the pinned Python packages that could not be installed.
    """
    found = []
    if (words := NO_NETWORK.search(log)) is not None:
        found.append(f"the tests have no network here, and their log says {words[0]!r}")
    if left_out:
        found.append(f"these packages could not be installed: {_some(left_out)}")
    if names := messages.missing_names(log) | set(_SKIPPED_IMPORT.findall(log)):
        found.append(f"the log says that these were not found: {_some(sorted(names))}")
    return found


def _some(names: Sequence[str]) -> str:
    more = f" and {len(names) - _MOST_NAMED} more" if len(names) > _MOST_NAMED else ""
    return ", ".join(names[:_MOST_NAMED]) + more
