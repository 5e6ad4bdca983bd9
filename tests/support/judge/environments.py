"""Virtual environments for tests, with a package made on the spot, and the numpy that is installed here."""

from __future__ import annotations

import compileall
import os
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

GREETING = "def greet(name):\n    return f'hello {name}'\n"


def make_environment(directory: Path, python: str = sys.executable) -> Path:
    """An environment with the package ``greeting`` 1.2 in it. Returns the directory of its packages."""
    subprocess.run([python, "-m", "venv", "--without-pip", directory], check=True)
    (packages,) = (directory / "lib").glob("python3.*/site-packages")
    (packages / "greeting.py").write_text(GREETING)
    about = packages / "greeting-1.2.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: greeting\nVersion: 1.2\n")
    return packages


def add_installed(packages: Path, *names: str) -> None:
    """Share the files of packages that are installed here, as far as they are."""
    installed = Path(np.__file__).parents[1]
    for name in names:
        for directory in (installed / name, installed / f"{name}.libs"):
            if directory.is_dir():
                shutil.copytree(directory, packages / directory.name, copy_function=_link)


def add_pytest(packages: Path) -> None:
    """Share the pytest that is installed here, without its plug-ins."""
    add_installed(packages, "pytest", "_pytest", "pluggy", "iniconfig", "packaging", "pygments")
    shutil.copy(Path(pytest.__file__).parents[1] / "py.py", packages)
    compileall.compile_dir(packages / "_pytest", quiet=1)


def _link(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:  # on another file system
        shutil.copy2(source, target)
