"""The server of `halo-forge view` within the test's process."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from halo_forge.report.view.catalogue import Catalogue
from halo_forge.report.view.server import ViewServer
from halo_forge.report.view.site import Site


@contextmanager
def viewing(path: Path) -> Iterator[ViewServer]:
    """A server for a result or a folder, on a free port."""
    with ViewServer(Site(Catalogue(str(path))), 0) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.02,))
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
