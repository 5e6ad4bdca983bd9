"""Declares each environment variable that halo-forge reads: its meaning, and how it enters the container.

The manual's page is generated from this, without the variables of services and of the system. ``make check`` fails for
a variable that is read but not declared.
"""

from __future__ import annotations

import os
from enum import Enum
from fnmatch import fnmatchcase
from functools import partial
from typing import NamedTuple

from halo_forge.models.remote.services import SERVICES


class Entry(Enum):
    """How a variable enters the container, in the manual's words."""

    PASSED = "passed"
    NETWORK = "passed, also to the build"
    CERTIFICATES = "its file is passed, also to the build"
    IF_NAMED = "passed if the command names the service"
    HOST_ONLY = "not passed"


class Variable(NamedTuple):
    entry: Entry
    meaning: str


_passed = partial(Variable, Entry.PASSED)
_network = partial(Variable, Entry.NETWORK)
_certificates = partial(Variable, Entry.CERTIFICATES)
_if_named = partial(Variable, Entry.IF_NAMED)
_host_only = partial(Variable, Entry.HOST_ONLY)

SETTINGS = {
    "HALO_FORGE_SANDBOX": _passed(
        "`strict` or `confined`: the default of `--sandbox`. The variable also applies to `Judge`, "
        "the reward functions and `serve`."
    ),
    "HALO_FORGE_CONTAINER": _passed(
        "`1` or `0`: the default of [`--container`](container.md). `docker` and `podman` also choose the engine."
    ),
    "HALO_FORGE_CONTAINER_PACKAGES": _passed(
        "Further packages for [the image](container.md#the-image), separated by "
        "spaces, such as a plug-in or `npm:@openai/codex`."
    ),
    "HALO_FORGE_BASE_IMAGE": _passed(
        "The Debian image with Python from which [the image](container.md#the-image) is built."
    ),
    "HALO_FORGE_BWRAP": _host_only(
        "The path of the bubblewrap program to use. If that program does not work, halo-forge does not "
        "fall back to another sandbox."
    ),
    "HALO_FORGE_LANDLOCK_ABI": _passed(
        "The highest Landlock ABI version to use, for testing the behaviour on an older kernel."
    ),
    "HALO_FORGE_SPEEDUPS": _passed(
        "`off` disables the [optimisations of judging](../design.md#optimisations), of streams and of "
        "llama.cpp's sampling. Results stay the same, but take longer. "
        "`no-resident-javac`, `no-direct-go`, `no-known-passes`, `no-known-hashes` and `no-forked-runs` "
        "disable one each, and a comma joins them. `off` and `no-native` also ignore llama.cpp's "
        "[build for this CPU](engines.md#a-faster-build-for-your-cpu), whose texts differ."
    ),
    "HALO_FORGE_WHOLE_COMPLETIONS": _passed("`1` lets a completion continue after its function's closing brace."),
    "HALO_FORGE_VERBOSE": _passed("`1` does what `--verbose` does, also for the Python functions."),
    "HALO_FORGE_HANG_TIMEOUT": _passed(
        "The seconds after which an engine or a trainer that hangs is ended; by default 300, and 0 for never."
    ),
    "HALO_FORGE_TOKEN": _passed(
        "The [access token](serve.md#access) of `halo-forge serve`, for the server, the runs that use it, and NeMo Gym."
    ),
    "HALO_FORGE_WORKERS": _passed(
        "The number of answers that a [reward function](rewards.md#settings) judges in parallel, in each process."
    ),
    "HALO_FORGE_PYTHON": _host_only(
        "A virtual environment whose packages are available to the answers that a "
        "[reward function](rewards.md#settings) judges."
    ),
    "HALO_FORGE_TESTLIB": _host_only(
        "The path of a local `testlib.h` for [checkers](tests.md#checkers), which avoids the download."
    ),
    "HALO_FORGE_MAVEN_URL": _passed("The URL of a [mirror](projects.md#dependencies) of Maven Central."),
    "HALO_FORGE_REPOS": _host_only(
        "A directory of local clones, as `OWNER/NAME`, that [SWE-bench](swe-bench.md#downloads) uses instead of GitHub."
    ),
    "HALO_FORGE_SOURCES": _host_only(
        "A directory of the archives that [SWE-bench's builds](swe-bench.md#downloads) would otherwise download."
    ),
    "HALO_FORGE_CONDA_CHANNEL": _network(
        "The URL of a mirror of conda-forge, for SWE-bench's environments and the container's toolchains."
    ),
    "HALO_FORGE_SWE_CACHE_GB": _passed(
        "The most gigabytes that SWE-bench's clones, environments and instances take in the cache; by default 30."
    ),
    "MLFLOW_EXPERIMENT_NAME": _if_named("The experiment for `--track mlflow`; by default `halo-forge`."),
    "WANDB_PROJECT": _if_named("The project for `--track wandb`; by default `halo-forge`."),
    "TRACKIO_PROJECT": _if_named("The project for `--track trackio`; by default `halo-forge`."),
}
OF_SERVICES = {
    name: _if_named(f"The {'address' if name == service.root_variable else 'API key'} for `{service.name}:NAME`.")
    for service in SERVICES.values()
    for name in (*service.key_variables, service.root_variable)
} | {
    "OPENAI_API_KEY": _passed("The API key for `openai:NAME`, and for `OPENAI_BASE_URL`."),
    "OPENAI_BASE_URL": _passed("The address for `openai:NAME`, and for `--engine openai --model NAME`."),
}
OF_THE_SYSTEM = {
    "OLLAMA_CONTEXT_LENGTH": _passed("If it is set, a local Ollama keeps its own context."),
    "OLLAMA_NUM_PARALLEL": _passed("The number of episodes that an agent plays at once on a local Ollama."),
    "CUDA_VISIBLE_DEVICES": _host_only("The GPUs that `--gpus` chooses from, in this order."),
    "HIP_VISIBLE_DEVICES": _host_only("The equivalent of `CUDA_VISIBLE_DEVICES` for ROCm."),
    "OMP_NUM_THREADS": _host_only(
        "The number of threads of the engine `vllm` on a CPU, and of each replica and rank. By "
        "default they divide all CPUs among them."
    ),
    "GOMP_SPINCOUNT": _host_only(
        "How long a model's idle OpenMP threads spin. halo-forge's default is 100, because threads that "
        "spin for longer stall when a compiler needs one of their CPUs."
    ),
    "OMP_WAIT_POLICY": _host_only("If this variable is set, halo-forge does not set `GOMP_SPINCOUNT`."),
    "TORCH_ROCM_AOTRITON_ENABLE_EXPERIMENTAL": _host_only(
        "On a Strix Halo, halo-forge's default is 1, because attention would "
        "otherwise need memory in the square of the length."
    ),
    "VLLM_USE_FLASHINFER_SAMPLER": _host_only(
        "halo-forge's default is 0, because compiling that sampler takes minutes and nvcc."
    ),
    "CC": _host_only("The C compiler that Triton needs on a GPU. halo-forge warns if no C compiler is found."),
    "LD_LIBRARY_PATH": _host_only("Passed on to the Python that runs the confined sandbox's monitor."),
    **dict.fromkeys(
        ("UV_INDEX", "UV_FIND_LINKS"),
        _network("Your sources of packages, which `--install` adds to the project's."),
    ),
    "CARGO_HOME": _host_only("Where tasks from commits find the cached crates; by default `~/.cargo`."),
    **dict.fromkeys(
        (
            *("VIRTUAL_ENV", "CONDA_PREFIX", "CONDA_DEFAULT_ENV", "UV_PROJECT_ENVIRONMENT"),
            *("POETRY_VIRTUALENVS_PATH", "POETRY_CACHE_DIR"),
        ),
        _host_only("Helps to find a repository's environment."),
    ),
    "XDG_CONFIG_HOME": _host_only(
        "The directory in which halo-forge looks for `llama.cpp/config.ini`; by default `~/.config`."
    ),
    **dict.fromkeys(
        ("TORCHELASTIC_RUN_ID", "WORLD_SIZE", "SLURM_STEP_NUM_TASKS", "SLURM_PTY_PORT"),
        _host_only("Shows whether a launcher has started the command several times."),
    ),
    **dict.fromkeys(
        ("NCCL_P2P_DISABLE", "NCCL_IB_DISABLE"),
        _host_only("halo-forge's default is 1 for the cards that accelerate knows to need it, such as the RTX 4090."),
    ),
    "LOCAL_WORLD_SIZE": _host_only(
        "Set by `torchrun` and `accelerate`. Reward functions divide the machine's CPUs among this many processes."
    ),
}
OF_LIBRARIES = {
    "XDG_CACHE_HOME": _host_only("The parent directory of halo-forge's [cache](cache.md); by default `~/.cache`."),
    "HF_HOME": _host_only("The directory in which models and data sets from the Hugging Face hub are stored."),
    "HF_HUB_CACHE": _host_only(
        "The directory for downloads from the hub, if the downloads should not be in `HF_HOME`."
    ),
    "HF_TOKEN": _passed("The access token for private models and data sets on the hub."),
    "HF_ENDPOINT": _passed("The address of a mirror of the hub."),
    "HF_HUB_OFFLINE": _passed("`1` restricts halo-forge to files that were already downloaded from the hub."),
    **dict.fromkeys(("HF_HUB_DISABLE_*", "HF_HUB_*_TIMEOUT"), _passed("Settings of the hub's client.")),
    **dict.fromkeys(("TERM", "COLORTERM", "NO_COLOR", "FORCE_COLOR", "COLUMNS"), _passed("How output is drawn.")),
}
OF_THE_NETWORK = {
    "SSL_CERT_FILE": _certificates(
        "A file with the certificates of the authorities to trust, in place of the public ones."
    ),
    "SSL_CERT_DIR": _host_only("A directory of such certificates, as OpenSSL has it."),
    **dict.fromkeys(
        ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"),
        _certificates(
            "Further authorities to trust, if neither of the above is set. The hub's client does not read it."
        ),
    ),
    **dict.fromkeys(
        ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"),
        _network(
            "A proxy, as `http://USER:PASSWORD@HOST:PORT` or `socks5://HOST:PORT`. The name may be in lower case."
        ),
    ),
    "NO_PROXY": _network(
        "The domains, addresses and networks that are reached without the proxy, separated by commas."
    ),
    **dict.fromkeys(
        ("PIP_CERT", "NODE_EXTRA_CA_CERTS", "CARGO_HTTP_CAINFO"),
        _certificates("The authorities that a package manager trusts."),
    ),
    **dict.fromkeys(
        (
            *("PIP_INDEX_URL", "PIP_EXTRA_INDEX_URL", "PIP_TRUSTED_HOST", "NPM_CONFIG_REGISTRY"),
            *("UV_DEFAULT_INDEX", "UV_EXTRA_INDEX_URL", "UV_INDEX_*", "CARGO_REGISTRIES_*"),
            *("GOPROXY", "GOPRIVATE", "GONOPROXY", "GOSUMDB", "GONOSUMDB"),
        ),
        _network("Where a package manager gets its packages."),
    ),
}
SECTIONS = {
    "Settings of halo-forge": SETTINGS,
    "Model services": OF_SERVICES,
    "Variables of libraries that halo-forge uses": OF_LIBRARIES,
    "The network": OF_THE_NETWORK,
    "Variables of the system and of launchers": OF_THE_SYSTEM,
}


def variables_set(*entries: Entry) -> dict[str, str]:
    """This process's variables that enter the container in one of these ways."""
    return {name: value for name, value in os.environ.items() if _entry_of(name.upper()) in entries}


def _entry_of(name: str) -> Entry:
    for section in SECTIONS.values():
        for pattern, variable in section.items():
            if name == pattern or ("*" in pattern and fnmatchcase(name, pattern)):
                return variable.entry
    return Entry.PASSED if name.startswith("HALO_FORGE_") else Entry.HOST_ONLY  # a plug-in may have its own
