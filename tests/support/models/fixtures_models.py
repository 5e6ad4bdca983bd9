"""The built-in model: its file, fetched on the first use, a server that has it, and a directory for transformers."""

from __future__ import annotations

import contextlib
import functools
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.models.llamacpp import program
from halo_forge.models.llamacpp.build import Build
from support.weights import weights

LLAMA_KEY = "sk-llama"
# One slot, and nothing that makes a sample depend on another: what a server has to be for samples that can be repeated.
_LLAMA_SERVER = """
import os, sys, xllamacpp
params = xllamacpp.CommonParams()
params.model.path, key = sys.argv[1:]
params.n_ctx, params.n_parallel = 4096, 1
params.cpuparams.n_threads = params.cpuparams_batch.n_threads = len(os.sched_getaffinity(0))
params.flash_attn_type = xllamacpp.llama_flash_attn_type.LLAMA_FLASH_ATTN_TYPE_DISABLED
params.cache_ram_mib = 0
params.hostnames, params.port, params.api_keys = ["127.0.0.1"], 0, [key]
params.ui, params.warmup, params.verbosity = False, False, -1
server = xllamacpp.Server(params)
print(server.listening_address, flush=True)
sys.stdin.read()
"""


@pytest.fixture(scope="session")
def model_path() -> Path:
    """The weights of smollm2-135m."""
    return weights()


def own_llama_server() -> Build:
    """The build of llama.cpp on the PATH; the test is skipped without one."""
    if shutil.which(program.NAME) is None:
        pytest.skip("there is no llama-server on the PATH (conda-forge has it as llama.cpp)")
    return _build()


_build = functools.cache(program.build)


@contextlib.contextmanager
def llama_serving(weights: Path) -> Iterator[str]:
    """The address of llama.cpp's server with a GGUF file, for who has `LLAMA_KEY`."""
    command = [sys.executable, "-c", _LLAMA_SERVER, str(weights), LLAMA_KEY]
    environment = {**os.environ, "GOMP_SPINCOUNT": "100"}  # other tests want the processors too
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
    ) as process:
        assert process.stdout is not None
        address = process.stdout.readline().strip()
        assert address.startswith("http://127.0.0.1:")
        yield address
        process.kill()


# A template that begins every answer's thinking, short enough to take the place of the model's own.
THINKING_TEMPLATE = (
    "{% for m in messages %}{{ '<|im_start|>' + m.role + '\\n' }}{% if m.reasoning_content %}{{ '<think>\\n' + "
    "m.reasoning_content + '\\n</think>\\n\\n' }}{% endif %}{{ m.content + '<|im_end|>\\n' }}{% endfor %}"
    "{% if add_generation_prompt %}{{ '<|im_start|>assistant\\n<think>\\n' }}{% endif %}"
)


def with_template(file: Path, template: str, place: Path) -> Path:
    """A copy of a GGUF file with another chat template, which has to be shorter than its own."""
    content = file.read_bytes()
    key = b"tokenizer.chat_template"
    length_at = content.index(key) + len(key) + 4  # behind the value's type
    start = length_at + 8
    end = start + int.from_bytes(content[length_at:start], "little")
    comment = "{#" + " " * (end - start - len(template) - 4) + "#}"
    place.write_bytes(content[:start] + (comment + template).encode() + content[end:])
    return place


@pytest.fixture
def thinking_file(small_file: Path, tmp_path: Path) -> Path:
    """`small_file` with `THINKING_TEMPLATE`."""
    return with_template(small_file, THINKING_TEMPLATE, tmp_path / "thinking.gguf")


@pytest.fixture
def thinking_directory(small_directory: Path, tmp_path: Path) -> Path:
    """The same for transformers."""
    for file in small_directory.iterdir():
        if file.name != "chat_template.jinja":
            (tmp_path / file.name).symlink_to(file)
    (tmp_path / "chat_template.jinja").write_text(THINKING_TEMPLATE)
    return tmp_path


@pytest.fixture(scope="session")
def llama_server(model_path: Path) -> Iterator[str]:
    """Such a server, with that model."""
    with llama_serving(model_path) as address:
        yield address


@pytest.fixture(scope="session")
def small_server(small_file: Path) -> Iterator[str]:
    """A server with `small_file`."""
    with llama_serving(small_file) as address:
        yield address


@pytest.fixture(scope="session")
def model_directory(model_path: Path) -> Path:
    """The same weights, unpacked to float32, as a directory of transformers (540 MB, made in half a minute)."""
    for package in ("torch", "transformers", "peft", "gguf"):
        pytest.importorskip(package, reason=f"engine transformers is not installed ({package})")
    from halo_forge.models.gguf_export.dequantize import dequantize_gguf

    return dequantize_gguf(model_path)


@pytest.fixture(scope="session")
def small_file(model_path: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A GGUF file of a model that writes nonsense at once; it has the built-in one's template and first tokens."""
    from support.models.small_gguf import small_gguf

    return small_gguf(model_path, tmp_path_factory.mktemp("small") / "small.gguf")


@pytest.fixture(scope="session")
def small_directory(model_directory: Path, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The same for transformers."""
    from support.models.small_models import short_tokenizer, small_model

    words, place = tmp_path_factory.mktemp("words"), tmp_path_factory.mktemp("small")
    short_tokenizer(model_directory, words)
    small_model("llama", words, place, num_hidden_layers=2)
    for file in ("chat_template.jinja", "generation_config.json"):
        shutil.copy(words / file, place)
    return place


@pytest.fixture(scope="module")
def one_thread() -> Iterator[None]:
    """Let torch use one thread. With small models, waiting for each other would take longer."""
    import torch

    before = torch.get_num_threads()
    torch.set_num_threads(1)
    yield
    torch.set_num_threads(before)
