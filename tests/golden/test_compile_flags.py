"""``--compile-flags`` for C and C++ with the real compilers: libraries, their directories, and sanitizers."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from halo_forge.errors import ToolchainError
from halo_forge.sandbox.base import Sandbox
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.verifiers.base import JudgeContext
from support.judge.sandboxes import Box, shared

pytestmark = pytest.mark.extended

__all__ = ["shared"]

SEVEN = Problem("seven", "", Language.C, cases=(Case("", "7\n"),))
USES_LIBRARY = '#include <stdio.h>\n#include <seven.h>\nint main(void) { printf("%d\\n", seven()); }'


def judge_with(sandbox: Sandbox, *flags: str) -> Callable[[str], Verdict]:
    verifier = open_verifier("gcc", JudgeContext(sandbox, Limits(memory_mb=256), flags))
    verifier.prepare(frozenset({Language.C}))
    return lambda source: verifier.verify(SEVEN, Sample(SEVEN.id, 0, f"```c\n{source}\n```"))


def main_with(body: str) -> str:
    return f'#include <stdio.h>\n#include <stdlib.h>\n#include <string.h>\nint main(void) {{ {body}; puts("7"); }}'


@pytest.fixture(scope="module")
def prefix() -> Iterator[Path]:
    """A library outside /usr, static in ``static`` and shared in ``lib``, that every user may read."""
    with tempfile.TemporaryDirectory(prefix="seven-") as name:
        root = Path(name)
        root.chmod(0o755)
        script = (
            "mkdir include lib static && echo 'int seven(void);' >include/seven.h && "
            "echo 'int seven(void) { return 7; }' >seven.c && gcc -fPIC -c seven.c && "
            "ar rc static/libseven.a seven.o && gcc -shared -o lib/libseven.so seven.o"
        )
        subprocess.run(["sh", "-c", script], cwd=root, check=True, umask=0o022)
        yield root


@pytest.mark.parametrize(
    "flags",
    [
        "-O2 -lseven -I{0}/include -L{0}/lib",
        "-l seven -L {0}/static -isystem {0}/include",
        "{0}/static/libseven.a -I include",
    ],
)
def test_a_library_is_linked_wherever_its_flags_stand(
    flags: str, prefix: Path, sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(prefix)
    verdict = judge_with(sandbox, *flags.format(prefix).split())(USES_LIBRARY)
    assert verdict.outcome is Outcome.ACCEPTED, verdict.detail


def test_flags_show_neither_the_working_directory_nor_the_home(
    prefix: Path, sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(prefix / "include")
    assert "seven.h: No such file" in judge_with(sandbox, "-I.")(USES_LIBRARY).detail
    with pytest.raises(ToolchainError, match="programs would see all of"):
        judge_with(sandbox, f"-I{Path.home()}")


@pytest.mark.parametrize("kind", ["fair-bubblewrap", "confined"])
def test_sanitizers_find_faults_under_a_memory_limit(kind: str, shared: Callable[[str], Box]) -> None:
    judge = judge_with(shared(kind).sandbox, "-w", "-O0", "-fsanitize=address,undefined")
    for body, outcome, detail in (
        ("char *leaked = malloc(9)", Outcome.ACCEPTED, ""),
        ("for (int i = 0; i < 600; i++) free(memset(malloc(1 << 20), 1, 1 << 20))", Outcome.ACCEPTED, ""),
        ("char *p = malloc(3), past = p[3]", Outcome.RUNTIME_ERROR, "heap-buffer-overflow"),
        ("int n = 2147483647; n++", Outcome.RUNTIME_ERROR, "signed integer overflow"),
        ("for (;;) memset(malloc(1 << 20), 1, 1 << 20)", Outcome.MEMORY_LIMIT, "256 MB"),
    ):
        verdict = judge(main_with(body))
        assert (verdict.outcome, detail in verdict.detail) == (outcome, True), verdict.detail
