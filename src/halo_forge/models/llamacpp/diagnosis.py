"""Load a model with llama.cpp's errors shown. `library` runs this module as a child process after a load has failed.

xllamacpp raises the same exception for every cause, and llama.cpp logs its reason only to the standard error of the
whole process, where it would mix with other output. Standard input has a pickled function that builds the parameters.
"""

from __future__ import annotations

import os
import pickle
import secrets
import sys

_ERRORS_ONLY = 1  # llama.cpp's verbosity


def main() -> None:
    import xllamacpp

    params = pickle.load(sys.stdin.buffer)()
    params.api_keys = [secrets.token_hex(16)]
    params.verbosity = _ERRORS_ONLY
    params.fit_params = False  # memory fitting logs harmless errors, which would hide the real one
    try:
        _server = xllamacpp.Server(params)
    except RuntimeError:
        return  # a normal exit, which flushes the log
    os._exit(0)  # closing a server that has only just started may hang


if __name__ == "__main__":
    main()
