"""The page of environment variables, and the check that it describes every variable that the source reads."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from halo_forge.models.remote.services import SERVICES

SETTINGS = {
    "HALO_FORGE_SANDBOX": "`strict` or `confined`: the default of `--sandbox`. The variable also applies to `Judge`, "
    "the reward functions and `serve`.",
    "HALO_FORGE_CONTAINER": "`1` or `0`: the default of [`--container`](container.md). `docker` and `podman` also "
    "choose the engine.",
    "HALO_FORGE_CONTAINER_PACKAGES": "Further pip requirements for [the image](container.md#the-image), separated by "
    "spaces, such as `halo-forge[openvino]` or a plug-in.",
    "HALO_FORGE_BASE_IMAGE": "The Debian image from which [the image](container.md#the-image) is built.",
    "HALO_FORGE_BWRAP": "The path of the bubblewrap program to use. If that program does not work, halo-forge does not "
    "fall back to another sandbox.",
    "HALO_FORGE_LANDLOCK_ABI": "The highest Landlock ABI version to use, for testing the behaviour on an older kernel.",
    "HALO_FORGE_SPEEDUPS": "`off` disables the [optimisations of judging](../internals/judging.md), of streams and of "
    "[llama.cpp's sampling](../internals/engines.md#local-engines). Results stay the same, but take longer. "
    "`no-resident-javac`, `no-direct-go` and [`no-known-hashes`](engines.md#loading-and-hangs) disable one each, "
    "and a comma joins them.",
    "HALO_FORGE_WHOLE_COMPLETIONS": "`1` lets a completion continue after its function's closing brace.",
    "HALO_FORGE_VERBOSE": "`1` does what `--verbose` does, also for the Python functions.",
    "HALO_FORGE_HANG_TIMEOUT": "The seconds after which an engine or a trainer that "
    "[hangs](engines.md#loading-and-hangs) is ended; by default 300, and 0 for never.",
    "HALO_FORGE_TOKEN": "The [access token](serve.md#access) of `halo-forge serve`, for the server, the runs that "
    "use it, and NeMo Gym.",
    "HALO_FORGE_WORKERS": "The number of answers that a [reward function](rewards.md#workers) judges in parallel, in "
    "each process.",
    "HALO_FORGE_PYTHON": "A virtual environment whose packages are available to the answers that a "
    "[reward function](rewards.md#workers) judges.",
    "HALO_FORGE_TESTLIB": "The path of a local `testlib.h` for [checkers](checkers.md#conventions), which avoids the "
    "download.",
    "HALO_FORGE_MAVEN_URL": "The URL of a [mirror](dependencies.md#mirrors-and-machines-without-a-registry) of Maven "
    "Central.",
    "HALO_FORGE_REPOS": "A directory of local clones, as `OWNER/NAME`, that "
    "[SWE-bench](swe-bench.md#downloads-and-the-cache) uses instead of GitHub.",
    "HALO_FORGE_SOURCES": "A directory of the archives that [SWE-bench's builds](swe-bench.md#compiled-projects) "
    "would otherwise download.",
    "HALO_FORGE_CONDA_CHANNEL": "The URL of a mirror of conda-forge, for SWE-bench's environments.",
    "HALO_FORGE_SWE_CACHE_GB": "The most gigabytes that SWE-bench's clones, environments and instances take in the "
    "cache; by default 30.",
    "MLFLOW_EXPERIMENT_NAME": "The experiment for `--track mlflow`; by default `halo-forge`.",
    "WANDB_PROJECT": "The project for `--track wandb`; by default `halo-forge`.",
    "TRACKIO_PROJECT": "The project for `--track trackio`; by default `halo-forge`.",
}
OF_SERVICES = {
    name: f"The {'address' if name == service.root_variable else 'API key'} "
    f"for [`{service.name}:NAME`](servers.md#short-names)."
    for service in SERVICES.values()
    for name in (*service.key_variables, service.root_variable)
} | {
    "OPENAI_API_KEY": "The API key for `openai:NAME`, and for [a server's URL](servers.md#keys).",
    "OPENAI_BASE_URL": "The address for `openai:NAME`, and for `--engine openai --model NAME`.",
}
OF_THE_SYSTEM = {
    "OLLAMA_CONTEXT_LENGTH": "If it is set, a local [Ollama](servers.md#ollama) keeps its own context.",
    "OLLAMA_NUM_PARALLEL": "The number of episodes that an agent plays at once on a local [Ollama](servers.md#ollama).",
    "CUDA_VISIBLE_DEVICES": "The GPUs that [`--gpus`](gpus.md) chooses from, in this order.",
    "HIP_VISIBLE_DEVICES": "The equivalent of `CUDA_VISIBLE_DEVICES` for ROCm.",
    "OMP_NUM_THREADS": "The number of threads of the engine `vllm` on a CPU, and of each replica and rank. By "
    "default they divide all CPUs among them.",
    "GOMP_SPINCOUNT": "How long a model's idle OpenMP threads spin. halo-forge's default is 100, because threads that "
    "spin for longer stall when a compiler needs one of their CPUs.",
    "OMP_WAIT_POLICY": "If this variable is set, halo-forge does not set `GOMP_SPINCOUNT`.",
    "TORCH_ROCM_AOTRITON_ENABLE_EXPERIMENTAL": "On a Strix Halo, halo-forge's default is 1, because attention would "
    "otherwise need memory in the square of the length.",
    "VLLM_USE_FLASHINFER_SAMPLER": "halo-forge's default is 0, because compiling that sampler takes minutes and nvcc.",
    "CC": "The C compiler that Triton needs on a GPU. halo-forge warns if no C compiler is found.",
    "LD_LIBRARY_PATH": "Passed on to the Python that runs the confined sandbox's monitor.",
    **dict.fromkeys(
        ("UV_INDEX", "UV_FIND_LINKS"),
        "Your sources of packages, which [`--install`](commits.md#packages-of-old-commits) adds to the project's.",
    ),
    "CARGO_HOME": "Where [tasks from commits](commits.md) find the cached crates; by default `~/.cargo`.",
    **dict.fromkeys(
        (
            *("VIRTUAL_ENV", "CONDA_PREFIX", "CONDA_DEFAULT_ENV", "UV_PROJECT_ENVIRONMENT"),
            *("POETRY_VIRTUALENVS_PATH", "POETRY_CACHE_DIR"),
        ),
        "Helps to find [a repository's environment](commits.md#the-python-environment).",
    ),
    "XDG_CONFIG_HOME": "The directory in which halo-forge looks for `llama.cpp/config.ini`; by default `~/.config`.",
    **dict.fromkeys(
        ("TORCHELASTIC_RUN_ID", "WORLD_SIZE", "SLURM_STEP_NUM_TASKS", "SLURM_PTY_PORT"),
        "Shows whether [a launcher](gpus.md#torchrun-and-srun) has started the command several times.",
    ),
    **dict.fromkeys(
        ("NCCL_P2P_DISABLE", "NCCL_IB_DISABLE"),
        "halo-forge's default is 1 for the cards that accelerate knows to need it, such as the RTX 4090.",
    ),
    "LOCAL_WORLD_SIZE": "Set by `torchrun` and `accelerate`. Reward functions divide the machine's CPUs among this "
    "many processes.",
}
OF_LIBRARIES = {
    "XDG_CACHE_HOME": "The parent directory of halo-forge's [cache](cache.md); by default `~/.cache`.",
    "HF_HOME": "The directory in which models and data sets from the Hugging Face hub are stored.",
    "HF_HUB_CACHE": "The directory for downloads from the hub, if the downloads should not be in `HF_HOME`.",
    "HF_TOKEN": "The access token for private models and data sets on the hub.",
    "HF_ENDPOINT": "The address of a mirror of the hub.",
    "HF_HUB_OFFLINE": "`1` restricts halo-forge to files that were already downloaded from the hub.",
}
OF_THE_NETWORK = {
    "SSL_CERT_FILE": "A file with the certificates of the authorities to trust, in place of the public ones.",
    "SSL_CERT_DIR": "A directory of such certificates, as OpenSSL has it.",
    **dict.fromkeys(
        ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"),
        "Further authorities to trust, if neither of the above is set. The hub's client does not read it.",
    ),
    **dict.fromkeys(
        ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"),
        "A proxy, as `http://USER:PASSWORD@HOST:PORT` or `socks5://HOST:PORT`. The name may be in lower case.",
    ),
    "NO_PROXY": "The domains, addresses and networks that are reached without the proxy, separated by commas.",
}
FOR_COMMANDS = {
    "HALO_FORGE_RESULT": "The file to which a [custom command](tests.md#a-command-of-your-own) may write details.",
    "REPORT": "The path to which a project's `test` command writes its [report](projects.md#reports).",
    "PYTHON": "A Python interpreter; with `--python`, the interpreter of that environment.",
    "PREBUILT": "The directory with the output of a project's [`setup` command](dependencies.md).",
}
FOR_PROGRAMS = dict.fromkeys(
    ("HALO_FORGE_TASK", "HALO_FORGE_CONTEXT", "HALO_FORGE_MAX_TOKENS", "HALO_FORGE_PROGRAM_DIR"),
    "See [a program's file](agent-programs.md#a-programs-file).",
)
INTERNAL = frozenset({"HALO_FORGE_HOST", "HALO_FORGE_JOB", "SWE_DOWNLOADS", "REPEAT_REPORTS", "UNITTEST_REPORT"})
"""Variables that halo-forge sets for its own child processes. Users have no use for them."""

_SECTIONS = {
    "Settings of halo-forge": SETTINGS,
    "Model services": OF_SERVICES,
    "Variables of libraries that halo-forge uses": OF_LIBRARIES,
    "The network": OF_THE_NETWORK,
    "Variables of the system and of launchers": OF_THE_SYSTEM,
    "Variables that halo-forge sets for a problem's commands": FOR_COMMANDS,
    "Variables that halo-forge sets for an agent program": FOR_PROGRAMS,
}
_ENVIRONMENT = re.compile(r"(os\.)?environ|environment")
_OUR_NAME = re.compile(r"HALO_FORGE_[A-Z_]+")


def page() -> str:
    """The whole page, as Markdown."""
    lines = ["# Environment variables", "", "[Trackers](trackers.md) and [Ray](cluster.md) read further variables."]
    for heading, variables in _SECTIONS.items():
        lines += ["", f"## {heading}", "", "| variable | meaning |", "|---|---|"]
        lines += [f"| `{name}` | {meaning} |" for name, meaning in variables.items()]
    return "\n".join(lines) + "\n"


def mistakes(source: Path) -> Iterator[str]:
    """A line for each variable that is read below `source` but not described, or described but no longer read."""
    described = INTERNAL.union(*_SECTIONS.values())
    unread = {*SETTINGS, *OF_THE_SYSTEM}
    for file in sorted(source.rglob("*.py")):
        names = variables_read(file.read_text(encoding="utf-8"))
        unread -= names
        for name in sorted(names - described):
            yield f"{file} reads {name}; describe it in tools/manual/environment.py, and run `make docs`"
    for name in sorted(unread):
        yield f"nothing reads {name}; remove it from tools/manual/environment.py, and run `make docs`"


def variables_read(code: str) -> set[str]:
    """The variables that a module reads by a literal or a constant, and all of halo-forge's own that it names."""
    nodes = list(ast.walk(ast.parse(code)))
    constants = dict(_constants(nodes))
    names = {text for node in nodes if (text := _string(node)) and _OUR_NAME.fullmatch(text)}
    for node in nodes:
        key = _key_read(node)
        name = constants.get(key.id) if isinstance(key, ast.Name) else _string(key)
        if name is not None:
            names.add(name)
    return names


def _key_read(node: ast.AST) -> ast.expr | None:
    """The expression that names the variable, if `node` reads one."""
    match node:
        case ast.Call(func=ast.Attribute(attr="getenv") | ast.Name(id="getenv"), args=[key, *_]):
            return key
        case ast.keyword(arg="envvar", value=key):
            return key
        case (
            ast.Call(func=ast.Attribute(value=mapping, attr="get" | "setdefault"), args=[key, *_])
            | ast.Subscript(value=mapping, slice=key, ctx=ast.Load())
            | ast.Compare(left=key, ops=[ast.In() | ast.NotIn()], comparators=[mapping])
        ) if _ENVIRONMENT.fullmatch(ast.unparse(mapping)):
            return key
    return None


def _constants(nodes: list[ast.AST]) -> Iterator[tuple[str, str]]:
    """Names that are bound to a string: ``A = "x"``, ``A, B = "x", "y"`` and ``for a in ("x",)``."""
    for node in nodes:
        match node:
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
                pairs = list(zip(targets, values, strict=False))
            case ast.Assign(targets=[target], value=value) | ast.comprehension(target, ast.Tuple(elts=[value])):
                pairs = [(target, value)]
            case _:
                continue
        for target, value in pairs:
            if isinstance(target, ast.Name) and (text := _string(value)):
                yield target.id, text


def _string(node: ast.AST | None) -> str | None:
    return node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else None
