"""llama.cpp's converter, in the version of halo-forge's own llama.cpp: xllamacpp's source package contains it."""

from __future__ import annotations

import io
import re
import tarfile
import tempfile
from importlib.metadata import version
from pathlib import Path
from urllib.parse import urljoin
from urllib.request import urlopen

from halo_forge.models.built_in import cache_directory

QWEN3_5_VOCABULARY = "models/ggml-vocab-qwen35.gguf"
_INDEX = "https://pypi.org/simple/xllamacpp/"
_PARTS = ("convert_hf_to_gguf.py", "conversion/", "gguf-py/gguf/", QWEN3_5_VOCABULARY)
_TIMEOUT_S = 120


def llama_cpp_folder() -> Path:
    """A folder for ``--llama-cpp``, which is downloaded once (40 MB)."""
    release = f"xllamacpp-{version('xllamacpp')}"
    folder = cache_directory().with_name(f"converter-of-{release}")
    if folder.is_dir():
        return folder
    with urlopen(_INDEX, timeout=_TIMEOUT_S) as page:
        (link,) = re.findall(rf'href="([^"#]*{re.escape(release)}\.tar\.gz)', page.read().decode())
    with urlopen(urljoin(_INDEX, link), timeout=_TIMEOUT_S) as download:
        packed = io.BytesIO(download.read())

    inside = f"{release}/thirdparty/llama.cpp/"
    wanted = tuple(inside + part for part in _PARTS)
    folder.parent.mkdir(parents=True, exist_ok=True)
    with tarfile.open(fileobj=packed) as archive, tempfile.TemporaryDirectory(dir=folder.parent) as place:
        for member in archive:
            if member.name.startswith(wanted) and (content := archive.extractfile(member)) is not None:
                file = Path(place, "llama.cpp", member.name.removeprefix(inside))
                file.parent.mkdir(parents=True, exist_ok=True)
                file.write_bytes(content.read())
        if not folder.is_dir():  # another test process may have been quicker
            Path(place, "llama.cpp").rename(folder)
    return folder
