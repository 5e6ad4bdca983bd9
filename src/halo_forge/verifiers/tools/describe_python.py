"""A script that describes the Python environment of ``--python``, and compiles the sandbox's programs for it.

`interpreter.find_interpreter` runs it with that environment's own Python. It reads sources from standard input, as a
JSON object by path, and prints a JSON object: the version and paths of Python, the installed packages, and the
bytecode. A Python that is too old prints only its name and version, for the error message. So this file imports nothing
from halo-forge, and uses no syntax that is newer than Python 3.7.
"""

from __future__ import annotations

import base64
import importlib.util
import json
import marshal
import os
import re
import sys
from typing import Any

OLDEST = (3, 9)
_EMPTY_PYC_HEADER = bytes(12)  # the rest of a .pyc header, all zeros; see `halo_forge.sandbox.zygote.archive`


def _describe(sources: dict[str, str]) -> dict[str, Any]:
    import site
    from importlib.metadata import distributions

    stdlib_paths = set(sys.path)
    site.main()  # adds the directories of installed packages, and runs their .pth files
    packages: dict[str, str] = {}
    for distribution in distributions():
        name = re.sub("[-_.]+", "-", distribution.metadata["Name"] or "").lower()
        packages.setdefault(name, distribution.version)
    return {
        "executable": sys.executable,
        "prefixes": [sys.prefix, sys.base_prefix, sys.base_exec_prefix],
        "directories": [path for path in sys.path if path not in stdlib_paths and os.path.isdir(path)],
        "packages": packages,
        "magic": importlib.util.MAGIC_NUMBER.hex(),
        "bytecode": {path + "c": _bytecode(path, source) for path, source in sources.items()},
    }


def _bytecode(path: str, source: str) -> str:
    code = compile(source, path, "exec", dont_inherit=True)
    return base64.b64encode(importlib.util.MAGIC_NUMBER + _EMPTY_PYC_HEADER + marshal.dumps(code)).decode()


if __name__ == "__main__":
    description = {"implementation": sys.implementation.name, "version": ".".join(map(str, sys.version_info[:3]))}
    if sys.version_info >= OLDEST and sys.implementation.name == "cpython":
        description.update(_describe(json.load(sys.stdin)))
    print(json.dumps(description))  # noqa: T201
