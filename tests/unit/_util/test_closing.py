"""Releasing resources after a failure."""

from __future__ import annotations

import pytest

from halo_forge._util.processes.closing import on_failure


def test_only_a_failure_is_cleaned_up_after() -> None:
    cleaned: list[str] = []
    with on_failure(lambda: cleaned.append("success")):
        pass
    with pytest.raises(KeyboardInterrupt), on_failure(lambda: cleaned.append("interrupt")):
        raise KeyboardInterrupt
    assert cleaned == ["interrupt"]
