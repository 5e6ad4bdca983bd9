"""Answers a build's requests to urllib from stored files, and lists the URLs for which there is none.

halo-forge never imports this module. `install.sh` makes each Python process of an installation import it, in the
sandbox, so it has to work with Python 3.5.
"""

import os
import pathlib
import urllib.request

_DIRECTORY = pathlib.Path(os.environ.get("SWE_DOWNLOADS", ""))
_open = urllib.request.OpenerDirector.open


def _open_stored(self, fullurl, *arguments, **options):  # type: ignore[no-untyped-def]
    url = getattr(fullurl, "full_url", fullurl)
    if url.startswith(("http://", "https://")):
        stored_file = _DIRECTORY / url.rpartition("/")[2]
        if stored_file.is_file():
            return _open(self, stored_file.as_uri())
        with (_DIRECTORY.parent / "lacking").open("a") as missing_urls:  # the directory itself may be read-only
            missing_urls.write(url + "\n")
    return _open(self, fullurl, *arguments, **options)


if "SWE_DOWNLOADS" in os.environ:
    urllib.request.OpenerDirector.open = _open_stored  # type: ignore[method-assign]
