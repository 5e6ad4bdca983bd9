"""Logs what a trainer's rows alone show, once in each process. It changes no reward."""

from __future__ import annotations

import logging
from collections.abc import Iterable

from halo_forge.problems.checks import set_warnings
from halo_forge.problems.rows import findings_of
from halo_forge.types import JSONObject, Problem

_log = logging.getLogger(__name__)
_MAX_INSPECTED = 1000  # problems; a training may have millions, and each row comes again in every epoch


class RowWarnings:
    """Remembers which problems were inspected, and what was said."""

    def __init__(self) -> None:
        self._inspected: set[int] = set()
        self._said: set[str] = set()

    def inspect(self, rows: Iterable[tuple[JSONObject, Problem]]) -> None:
        """Warn about new rows."""
        new = []
        for row, problem in rows:
            key = hash((problem.prompt, problem.tests, problem.cases[:1], *row))
            if len(self._inspected) < _MAX_INSPECTED and key not in self._inspected:
                self._inspected.add(key)
                new.append(problem)
                for finding in findings_of(row, problem):
                    self._say(f"a row has {finding.what}")

        for what, _, _ in set_warnings.findings_in(new):
            self._say(f"in a row, {what}")

    def _say(self, warning: str) -> None:
        if warning not in self._said:
            self._said.add(warning)
            _log.warning("%s; halo-forge data check says more", warning)
