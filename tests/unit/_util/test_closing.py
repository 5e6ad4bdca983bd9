"""Releasing resources after a failure, and at the exit."""

from __future__ import annotations

import subprocess
import sys

import pytest

from halo_forge._util.closing import on_failure

EXIT = """
import atexit, gc, sys
from halo_forge._util.closing import exit_quickly
sys.modules.update(dict.fromkeys(sys.argv[1:]))
atexit.register(lambda: print(gc.get_freeze_count() > frozen))
frozen = gc.get_freeze_count()
exit_quickly(3)
"""


def test_only_a_failure_is_cleaned_up_after() -> None:
    cleaned: list[str] = []
    with on_failure(lambda: cleaned.append("success")):
        pass
    with pytest.raises(KeyboardInterrupt), on_failure(lambda: cleaned.append("interrupt")):
        raise KeyboardInterrupt
    assert cleaned == ["interrupt"]


@pytest.mark.parametrize(("modules", "skips_garbage"), [((), True), (("torch",), False)])
def test_a_quick_exit_runs_the_exit_handlers(modules: tuple[str, ...], skips_garbage: bool) -> None:
    ended = subprocess.run([sys.executable, "-c", EXIT, *modules], capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout) == (3, f"{skips_garbage}\n")
