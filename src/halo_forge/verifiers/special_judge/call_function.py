"""Runs in a checker's sandbox, and calls the checker's Python function. It imports nothing from halo-forge.

Arguments: the source file, the function's name, and the files whose contents are passed to the function: three for a
checker, two for an interactor. The exit status is 42 for a right answer, 43 for a wrong one, and 1 after an exception.
"""

import io
import json
import os
import runpy
import sys

# The HardTests judge imports sys and json for this function, and accepts any true value.
_HARDTESTS_FUNCTION = "output_judging_function"


def main() -> int:
    """Call the function, and return the exit status."""
    source, name, *paths = sys.argv[1:]
    texts = []
    for path in paths:
        with open(path, encoding="utf-8", errors="replace", newline="") as file:
            texts.append(file.read())
    if hasattr(sys, "set_int_max_str_digits"):
        sys.set_int_max_str_digits(0)
    if isinstance(sys.stdout, io.TextIOWrapper) and isinstance(sys.stdin, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)  # the answer waits for each line
        sys.stdin.reconfigure(errors="replace")
    function = runpy.run_path(source, init_globals={"sys": sys, "json": json}, run_name="checker")[name]
    try:
        is_right = function(*texts)
    except EOFError:  # raised by input()
        sys.stderr.write("the program ended before the dialogue did")
        return 43
    if name == _HARDTESTS_FUNCTION and not isinstance(is_right, tuple):  # (False, reason) would count as true
        is_right = bool(is_right)
    if is_right is None or isinstance(is_right, (str, tuple, list, dict)):
        raise TypeError(f"{name} returned {is_right!r:.80}, and not True or False")
    return 42 if is_right == 1 else 43  # True, or a full score of 1


if __name__ == "__main__":
    status = main()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(status)  # threads that the function left must not delay the verdict
