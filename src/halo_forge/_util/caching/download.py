"""Downloads a file over HTTP, and unpacks an untrusted archive. Only `cached_download` checks the content."""

from __future__ import annotations

import hashlib
import io
import stat
import tarfile
import zlib
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit

from halo_forge._util.caching.cache import cached_directory
from halo_forge.errors import UserError, convert_errors, first_line
from halo_forge.types.project import is_safe_relative_path

_TIMEOUT_S = 30.0
_MAX_MB = 512


class DownloadError(UserError):
    """A server can't be reached, or does not have the file."""


def download(url: str, *, only_https: bool = False, pip_cert: str | None = None) -> bytes:
    """The content at a URL. Variables such as ``HTTPS_PROXY`` apply, and `only_https` covers redirects too."""
    import httpx2  # slow to import, and most runs download nothing

    from halo_forge._util.network import proxy_for, tls_context

    def require_https(request: httpx2.Request) -> None:
        if only_https and request.url.scheme != "https":
            raise DownloadError(f"{request.url.host} would be reached without HTTPS")

    host = urlsplit(url).netloc.rpartition("@")[2]  # without a password
    content = bytearray()
    try:
        proxy = proxy_for(url)
        client = httpx2.Client(
            follow_redirects=True,
            timeout=_TIMEOUT_S,
            event_hooks={"request": [require_https]},
            verify=tls_context(pip_cert),
            proxy=None if proxy is None else proxy.url,
            trust_env=False,
        )
        with client, client.stream("GET", url) as response:
            if not response.is_success:
                raise DownloadError(f"{host} answers with HTTP {response.status_code}")
            for chunk in response.iter_bytes():
                content += chunk
                if len(content) > _MAX_MB * 1024**2:
                    raise DownloadError(f"{host} sends more than {_MAX_MB} MB")
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise DownloadError(f"{host} can't be reached ({first_line(error)})") from error
    return bytes(content)


def cached_download(kind: str, url: str, sha256: str, on_error: Callable[[str], Exception], name: str = "") -> Path:
    """The file at `url`, fetched once into a `cached_directory`. Raises `DownloadError`, also for a wrong hash."""
    file_name = url.rpartition("/")[2]

    def fetch(directory: Path) -> None:
        content = download(url)
        if hashlib.sha256(content).hexdigest() != sha256:
            raise DownloadError("the downloaded file has the wrong hash")
        (directory / file_name).write_bytes(content)

    return cached_directory(kind, sha256, fetch, on_error, name) / file_name


def unpack(archive: bytes, directory: Path) -> None:
    """Extract a tar archive's regular files, without its top-level directory. Raises `TarError` if it is damaged."""
    with convert_errors(EOFError, zlib.error, to=tarfile.ReadError), tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            path = member.name.partition("/")[2]  # project-1.0/src/a.py -> src/a.py
            if member.isreg() and not member.issparse() and is_safe_relative_path(path):
                content = tar.extractfile(member)
                assert content is not None
                (directory / path).parent.mkdir(parents=True, exist_ok=True)
                (directory / path).write_bytes(content.read())
                (directory / path).chmod(0o755 if member.mode & stat.S_IXUSR else 0o644)
