"""Tells the user about failed downloads from the Hugging Face hub in one line, for models and data sets alike."""

from __future__ import annotations

import contextlib
import errno
import functools
import logging
from collections.abc import Iterator
from pathlib import Path

from halo_forge._util.network import CERTIFICATE_ADVICE, tls_context
from halo_forge._util.text import format_bytes
from halo_forge.errors import UserError, first_line

_warn_once = functools.cache(logging.getLogger(__name__).warning)

_LEFTOVER_GLOB = "*.*.incomplete"  # older clients use no random part, and resume their files
_DISK_FULL_ERRNOS = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG)
# Exception class names, because versions of the hub's client use different HTTP libraries.
_CONNECTION_ERROR_NAMES = ("ConnectError", "ConnectTimeout", "OfflineModeIsEnabled")


@contextlib.contextmanager
def hub_errors(what: str, error: type[UserError], instead: str) -> Iterator[None]:
    """Convert any exception of the hub's client to the type `error`, with a one-line message.

    Args:
        what: what is fetched, such as ``model 'org/name'``.
        instead: advice on what the user can do without the hub, which is appended to some messages.
    """
    from huggingface_hub.errors import HFValidationError, HTTPError

    try:
        yield
    except (OSError, HTTPError, HFValidationError, RuntimeError) as exc:  # hf_xet raises RuntimeError
        tls_context()  # raises for a wrong SSL_CERT_FILE, which would look like an error of the disk
        raise error(_explanation(what, exc, instead)) from exc


def _explanation(what: str, exc: Exception, instead: str) -> str:
    from huggingface_hub import errors
    from huggingface_hub.constants import HF_HUB_CACHE

    # After most errors the client tries its cache. If that fails too, the original error is the cause.
    is_cache_miss = isinstance(exc, errors.LocalEntryNotFoundError)
    cause = exc.__cause__ if is_cache_miss and exc.__cause__ else exc
    match cause:
        case errors.GatedRepoError():
            return f"{what} requires you to accept its licence; do so on its page, then: hf auth login"
        case errors.RepositoryNotFoundError() | errors.HFValidationError():
            return f"the hub has no {what} (or you have no access); check its name, or: hf auth login"
        case errors.RevisionNotFoundError():
            return f"the hub has no such revision of {what}; name a commit, a branch or a tag"
        case errors.HfHubHTTPError(response=response) if response.status_code in (401, 403):
            return f"the hub refuses your token for {what}; correct HF_TOKEN, or: hf auth login"
        case errors.HfHubHTTPError(response=response):
            return f"the hub answers with HTTP {response.status_code} for {what}; try again later, or {instead}"

    if getattr(cause, "errno", None) in _DISK_FULL_ERRNOS or "No space left" in str(cause):
        return f"the disk is too full for {what}; make room in {HF_HUB_CACHE}, or set HF_HUB_CACHE"
    if "CERTIFICATE_VERIFY_FAILED" in str(cause):
        return f"{what} cannot be fetched, because the hub's certificate is not trusted; {CERTIFICATE_ADVICE}"
    if is_cache_miss or type(exc).__name__ in _CONNECTION_ERROR_NAMES:
        return f"{what} is not in the local cache and the hub cannot be reached ({first_line(cause)}); {instead}"
    if isinstance(exc, OSError) and exc.errno is not None:  # a disk error; the client's own have no errno
        return f"{what} cannot be stored: {exc.strerror}; make room, or set HF_HOME"
    return f"{what} was not downloaded completely ({first_line(exc)}); repeat the command, which keeps finished files"


def warn_about_partial_downloads(repository: str, kind: str = "model") -> None:
    """Warn once if killed downloads have left partial files. `kind` is ``model`` or ``dataset``.

    The hub's client gives each download a file with a random name, which it never reads again. Nothing is deleted here,
    because the cache is shared, and another program may still be writing the file.
    """
    from huggingface_hub.constants import HF_HUB_CACHE

    folder = Path(HF_HUB_CACHE, f"{kind}s--{repository.replace('/', '--')}", "blobs")
    with contextlib.suppress(OSError):  # a running download may rename its file at any moment
        if size := sum(file.stat().st_size for file in folder.glob(_LEFTOVER_GLOB)):
            _warn_once(
                "unfinished downloads take %s, and cannot be resumed; unless one is still running, delete %s",
                format_bytes(size),
                folder / _LEFTOVER_GLOB,
            )
