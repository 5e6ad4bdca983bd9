"""A C function's made-up result fails a program only if that result changes what the program does."""

import pytest

from halo_forge.sandbox.base import Command, ResourceLimits
from halo_forge.types import Execution, Language
from halo_forge.verifiers.undefined_values import MISSING_RETURN, run_guarded


@pytest.mark.parametrize(
    ("outputs", "exit_code"),
    [
        ([b"1", b"1"], 0),
        ([b"1", b"0", b"1", b"0"], 1),
        ([b"took 7 ms", b"took 8 ms", b"took 9 ms"], 0),
        ([b"took 7 ms", b"took 8 ms", b"took 7 ms", b"took 7 ms"], 0),
    ],
)
def test_output_that_varies_by_itself_is_no_effect_of_a_missing_return(outputs: list[bytes], exit_code: int) -> None:
    runs = (Execution(0, None, output, MISSING_RETURN.encode(), 0.0, 0.0) for output in outputs)
    command = Command(("./program",), ResourceLimits(1, 64, output_bytes=1024, file_mb=1, tmp_mb=1, processes=1))

    assert run_guarded(Language.C, command, lambda _: next(runs)).exit_code == exit_code
