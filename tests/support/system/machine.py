"""Skips a test for what the machine lacks.

The machine is asked directly, and not through halo-forge's code: a fault in that code has to fail its tests.
"""

from __future__ import annotations

import ctypes
import functools
import os
import platform
import re
import shutil
import subprocess

import pytest

from halo_forge.sandbox.base import Tier

_LANDLOCK_CREATE_RULESET, _ASK_FOR_VERSION = 444, 1
# gcc's --version starts with the name of its package, which may have a version of its own.
_VERSION_ARGUMENT = {"go": "version", "gcc": "-dumpfullversion", "g++": "-dumpfullversion"}


def require_sandbox(tier: Tier | None = None) -> None:
    """Skip the test if this machine can't have that sandbox. By default, the strict or the confined one will do."""
    if tier is Tier.STRICT and not _has_namespaces():
        pytest.skip("this machine allows no namespaces")
    if tier is Tier.CONFINED and not _can_confine():
        pytest.skip("this machine has no Landlock, and this user is not root")
    if tier is None and not (_has_namespaces() or _can_confine()):
        pytest.skip("this machine has neither namespaces nor Landlock")


def require_versions(needs: str) -> None:
    """Skip the test if a tool is older than `needs` says, as in ``"node 22, tsc 5.2"``.

    A tool is a command on PATH, except that ``python`` is the one that runs the tests.
    """
    for tool, least in (need.split() for need in needs.split(",") if need):
        if tool != "python" and shutil.which(tool) is None:
            pytest.skip(f"not installed: {tool}")
        if version_of(tool) < _version_in(least):
            pytest.skip(f"needs {tool} {least} or newer")


@functools.cache
def version_of(tool: str) -> tuple[int, ...]:
    """The version of an installed tool."""
    if tool == "python":
        return _version_in(platform.python_version())
    return _version_in(subprocess.check_output([tool, _VERSION_ARGUMENT.get(tool, "--version")], text=True))


def _version_in(text: str) -> tuple[int, ...]:
    found = re.search(r"\d+(?:\.\d+)*", text)
    assert found is not None, f"no version in {text!r}"
    return tuple(map(int, found[0].split(".")))


@functools.cache
def _has_namespaces() -> bool:
    user = () if os.geteuid() == 0 else ("--user", "--map-root-user")
    command = ["unshare", *user, "--pid", "--fork", "--net", "--mount-proc", "true"]
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


@functools.cache
def _can_confine() -> bool:
    if platform.machine() not in ("x86_64", "aarch64"):
        return False
    return os.geteuid() == 0 or ctypes.CDLL(None).syscall(_LANDLOCK_CREATE_RULESET, None, 0, _ASK_FOR_VERSION) > 0
