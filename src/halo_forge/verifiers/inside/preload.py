# ruff: noqa: F401  # imported only to be loaded
"""Imports common modules into the zygote, the prestarted Python in the sandbox that is forked for each sample.

The forks then start faster, which is all that a solution can notice. A module that it does not import itself is not
in its namespace, and none of these modules loads a submodule of a different package that importing the package alone
would not load (a test checks this). Rarely needed modules are left out, because every page of the zygote's memory makes
each fork a little slower.

The list includes the modules that halo-forge itself needs, except those that forks use most. The zygote imports those
after this module, so that they lie close together in memory.
"""

import _socket
import bisect
import collections
import contextlib
import copy
import ctypes
import functools
import heapq
import itertools
import json
import math
import mmap
import operator
import os
import re
import resource
import select
import string
import typing

from . import remote, wire


def load_programs(*others: str) -> None:
    """Import halo-forge's sandbox programs and the modules `others` into the zygote, so that its forks have them.

    This is the last step before the zygote forks.
    """
    from . import batch, entry, exiting, suite, warmup  # imported late for memory locality, see above

    for name in entry.PROGRAMS:
        entry.entry(name)
    for name in others:
        __import__(f"{__package__}.{name}")
    warmup.warm_up()
    exiting.quick_exit.enable()
