"""Skips a test for what the machine lacks.

The machine is asked directly, and not through halo-forge's code: a fault in that code has to fail its tests.
"""

from __future__ import annotations

import ctypes
import functools
import os
import platform
import subprocess

import pytest

from halo_forge.sandbox.base import Tier

_LANDLOCK_CREATE_RULESET, _ASK_FOR_VERSION = 444, 1


def require_sandbox(tier: Tier | None = None) -> None:
    """Skip the test if this machine can't have that sandbox. By default, the strict or the confined one will do."""
    if tier is Tier.STRICT and not _has_namespaces():
        pytest.skip("this machine allows no namespaces")
    if tier is Tier.CONFINED and not _can_confine():
        pytest.skip("this machine has no Landlock, and this user is not root")
    if tier is None and not (_has_namespaces() or _can_confine()):
        pytest.skip("this machine has neither namespaces nor Landlock")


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
