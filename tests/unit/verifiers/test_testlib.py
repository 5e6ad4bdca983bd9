"""testlib.h comes from the file that a variable names, or is fetched once and checked."""

import hashlib
import threading
from collections.abc import Iterator
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from halo_forge.errors import ToolchainError
from halo_forge.types import Case, Checker, Convention, Language, Limits, Outcome, Problem, Sample
from halo_forge.verifiers import special_judge
from halo_forge.verifiers.special_judge import build, testlib
from support.judge.judging import Judges

HEADER = b"enum { RIGHT };\n"
CHECKER = Checker(Convention.TESTLIB, {"c.c": "#include <testlib.h>\nint main() { return RIGHT; }\n"}, "c.c")
PROBLEM = Problem("p", "", Language.PYTHON, cases=(Case("", ""),), checker=CHECKER)


@pytest.fixture
def served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The file that a server on this machine has in place of the real one."""
    (tmp_path / "testlib.h").write_bytes(HEADER)
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=str(tmp_path))) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        monkeypatch.setattr(testlib, "URL", f"http://127.0.0.1:{server.server_port}/testlib.h")
        monkeypatch.setattr(testlib, "SHA256", hashlib.sha256(HEADER).hexdigest())
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        monkeypatch.delenv(testlib.VARIABLE, raising=False)
        yield tmp_path / "testlib.h"
        server.shutdown()


def test_it_is_fetched_once(served: Path) -> None:
    assert testlib.header() == HEADER
    served.unlink()
    assert testlib.header() == HEADER


def test_another_file_is_refused_before_anything_is_generated(served: Path) -> None:
    served.write_bytes(b"something else")
    with pytest.raises(ToolchainError, match=r"wrong hash.*set HALO_FORGE_TESTLIB"):
        special_judge.prepare([PROBLEM])
    served.unlink()
    with pytest.raises(ToolchainError, match="404"):
        special_judge.prepare([PROBLEM])


def test_the_variable_has_to_name_a_file(served: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(testlib.VARIABLE, str(served.with_name("missing.h")))
    with pytest.raises(ToolchainError, match="No such file"):
        testlib.header()


def test_a_checker_is_compiled_with_it_once(served: Path, monkeypatch: pytest.MonkeyPatch, judges: Judges) -> None:
    monkeypatch.setenv(testlib.VARIABLE, str(served))
    monkeypatch.setattr(testlib, "SHA256", "of no file")
    verifier = judges.verifier(Language.PYTHON, Limits())
    assert verifier.verify(PROBLEM, Sample("p", 0, "pass")).outcome is Outcome.ACCEPTED
    monkeypatch.delattr(build, "_BUILD_AND_PACK")  # so that compiling again fails
    build._cached_build.cache_clear()  # as in a later run
    assert verifier.verify(PROBLEM, Sample("p", 0, "pass")).outcome is Outcome.ACCEPTED
