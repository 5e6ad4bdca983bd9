"""The cache of precompiled headers. `halo_forge.verifiers.toolchain_files` has what is needed for every program.

Precompiled headers are built on demand and limited in size; one that is in use is locked (`_util.caching.cache`).
The thread that first needs a missing header builds it and waits for it, because the CPUs are busy judging anyway.
Threads that need the same header during that time compile without it.
"""

from __future__ import annotations

import logging
import os
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from pathlib import Path

from halo_forge._util.caching.cache import cache_path, cached_directory, evict, lock_directory, remove_directory
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import JudgeError
from halo_forge.sandbox.base import Command
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.headers import PREFIX_HEADER, Headers, build_header, is_up_to_date, may_affect_linker
from halo_forge.verifiers.joining import SourceNames
from halo_forge.verifiers.toolchain import Toolchain

KIND = "headers"  # the directory's name in the cache
_MAX_BYTES = 2 * 1024**3  # for all headers together; one with <bits/stdc++.h> takes 100 MB
_FORMAT = 2  # raise it when the layout of a header's directory changes, or what is checked before a build
_log = logging.getLogger(__name__)


@dataclass(slots=True)
class HeaderCache:
    """The precompiled headers of one compiler with one set of flags. Safe to use from several threads.

    Attributes:
        build: builds a header from the includes in a directory.
        identity: everything that the built files depend on, apart from the includes.
        fast_args: additional compiler arguments, which only save time or make the compile fail.
        settings: the language's settings, which say when a header is worth building.
    """

    build: Callable[[bytes, Path], None]
    identity: object
    name: str
    fast_args: tuple[str, ...]
    settings: Headers
    _uses: Counter[bytes] = field(default_factory=Counter)  # how often each block of includes was needed
    _tried: set[bytes] = field(default_factory=set)  # the blocks of includes for which a build was started
    _up_to_date: set[Path] = field(default_factory=set)  # the header directories that were already validated
    _mutex: threading.Lock = field(default_factory=threading.Lock)

    @classmethod
    def of(cls, toolchain: Toolchain, template: Command, context: JudgeContext) -> HeaderCache | None:
        """The cache of a language; ``None`` if it is not supported, switched off, or unsafe with the flags."""
        spec, headers = toolchain.spec, toolchain.spec.headers
        flags = (*spec.flags, *spec.libraries)
        if not speedups_enabled() or headers is None:
            return None
        if any(not re.fullmatch(headers.flags, flag) or may_affect_linker(os.fsencode(flag)) for flag in flags):
            return None

        fill_in = partial(toolchain.argv, names=SourceNames(PREFIX_HEADER), limits=template.limits)
        expand, precompile = tuple(fill_in(headers.expand)), tuple(fill_in(headers.precompile))
        fast_args = tuple(fill_in(headers.fast_args)) if toolchain.has_warm_files else ()
        compiler = os.stat(toolchain.programs[spec.compiler])
        identity = (
            _FORMAT,
            sorted(toolchain.tools.items()),
            sorted(toolchain.versions.items()),
            compiler.st_size,
            compiler.st_mtime_ns,
            expand,
            precompile,
            sorted(template.env.items()),
        )
        build = partial(build_header, template, context.run, expand, precompile)
        return cls(build, identity, name=spec.compiler, fast_args=fast_args, settings=headers)

    @contextmanager
    def lease(self, includes: bytes) -> Iterator[Path | None]:
        """The directory of a precompiled header, which is not removed while the context is open.

        ``None`` if there are no `includes` or the header is not available. A build may raise `Cancelled`.
        """
        if not includes:
            yield None
            return
        with self._mutex:
            self._uses[includes] += 1
        key = (self.identity, includes)
        directory = cache_path(KIND, key, self.name)
        lock = self._lock_if_up_to_date(directory)
        if lock is None and directory in self._up_to_date:  # it was cleared, so it may be built again
            self._up_to_date.discard(directory)
            self._tried.discard(includes)
        if lock is None and self._is_worth_building(includes):
            try:
                cached_directory(KIND, key, partial(self.build, includes), JudgeError, self.name)
                evict(directory, max_bytes=_MAX_BYTES)
            except (JudgeError, OSError) as error:  # only speed is lost
                _log.debug("%s compiles without a precompiled header for %r: %s", self.name, includes, error)
            lock = self._lock_if_up_to_date(directory)
        try:
            yield None if lock is None else directory
        finally:
            if lock is not None:
                os.close(lock)

    def _lock_if_up_to_date(self, directory: Path) -> int | None:
        """A file descriptor whose lock protects a header from removal; ``None`` if there is no valid header."""
        lock = lock_directory(directory)
        if lock is None:
            return None
        if directory not in self._up_to_date:
            if not is_up_to_date(directory):
                os.close(lock)
                remove_directory(directory)
                return None
            self._up_to_date.add(directory)
        with suppress(OSError):  # the cache may belong to a different user
            os.utime(directory)  # mark it as recently used, for `evict`
        return lock

    def _is_worth_building(self, includes: bytes) -> bool:
        """Whether to build a header now. True only once per missing header, so that no thread repeats a build."""
        with self._mutex:
            # Cached blocks count too. Otherwise each run would build the next few, which are ever rarer.
            is_among_first_headers = includes in islice(self._uses, self.settings.eager)
            is_needed_often = self._uses[includes] >= self.settings.min_uses
            if includes in self._tried or not (is_among_first_headers or is_needed_often):
                return False
            self._tried.add(includes)
            return True
