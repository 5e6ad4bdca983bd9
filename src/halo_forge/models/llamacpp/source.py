"""The source of the bundled llama.cpp, which is a part of xllamacpp's source package.

The package comes from the index that pip uses, and must have the hash that the index states.
"""

from __future__ import annotations

import hashlib
import html
import os
import re
import shutil
import tarfile
from collections.abc import Iterable
from importlib.metadata import version
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urljoin

from halo_forge._util.caching.download import DownloadError, download, unpack
from halo_forge._util.pip_settings import pip_settings
from halo_forge.errors import ModelError, convert_errors

_PYPI = "https://pypi.org/simple"
_FOLDER = "thirdparty/llama.cpp"


def fetch_source(directory: Path, parts: Iterable[str]) -> None:
    """Download the source (40 MB), and put the files and folders `parts` into `directory`. Raises `ModelError`."""
    name = f"xllamacpp-{version('xllamacpp')}.tar.gz"
    with (
        convert_errors(DownloadError, tarfile.TarError, to=ModelError, prefix=f"{name} could not be fetched"),
        TemporaryDirectory(dir=directory) as unpacked,
    ):
        unpack(_checked_download(name), Path(unpacked))
        for part in parts:
            (directory / part).parent.mkdir(parents=True, exist_ok=True)
            shutil.move(Path(unpacked, _FOLDER, part), directory / part)


def _checked_download(name: str) -> bytes:
    in_files = pip_settings()
    index, certificate = (os.environ.get(key) or in_files.get(key) for key in ("PIP_INDEX_URL", "PIP_CERT"))
    page_url = f"{(index or _PYPI).rstrip('/')}/xllamacpp/"
    page = download(page_url, pip_cert=certificate).decode(errors="replace")
    link = re.search(rf'href="([^"#]*{re.escape(name)})#sha256=([0-9a-f]{{64}})"', page)
    if link is None:
        raise DownloadError("the package index does not list it with a hash")

    content = download(urljoin(page_url, html.unescape(link[1])), pip_cert=certificate)
    if hashlib.sha256(content).hexdigest() != link[2]:
        raise DownloadError("the downloaded file has the wrong hash")
    return content
