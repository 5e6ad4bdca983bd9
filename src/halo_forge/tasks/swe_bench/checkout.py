"""Installs an instance's commit once in the sandbox, stores it, and makes fresh trees of it for tests and agents.

Four archives are stored: the git directory with that one commit, the files of the tree, the small virtual environment
into which it is installed (its *layer*), and bytecode. `halo_forge.tasks.swe_bench.verifier` calls `install`.
"""

from __future__ import annotations

import io
import json
import re
import tarfile
from collections.abc import Mapping, Set
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path, PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge._util.speedups import speedups_enabled
from halo_forge.errors import JudgeError, convert_errors, last_line
from halo_forge.sandbox.base import RESULT_PATH, Command, ResourceLimits
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.tasks.originals import ProjectCopies
from halo_forge.tasks.swe_bench import script
from halo_forge.tasks.swe_bench.clones import Clone, Tick
from halo_forge.tasks.swe_bench.environments import InstanceEnvironment, shorten_line
from halo_forge.tasks.swe_bench.recipes import Recipe
from halo_forge.tasks.swe_bench.sources import Sources
from halo_forge.tasks.swe_bench.system_packages import SystemPackages
from halo_forge.types import Execution
from halo_forge.types.project import Tree
from halo_forge.verifiers.base import JudgeContext, failure
from halo_forge.verifiers.registry import shell_tools

# The shell scripts of this package hard-code the first three file names.
GIT = "git.tar"
FILES = "files.tar.gz"
LAYER = "layer.tar.gz"
BYTECODE = "bytecode.tar.gz"
_SUBMODULES = "submodules.json"  # lists the submodules' paths; written only if the tree has any
# Scripts that are prepended to other scripts; see `shell_script`.
ENTER = "enter.sh"
UNPACK = "unpack.sh"
OFFICIAL_TIMEOUT_S = 1800.0
LIMITS = ResourceLimits(
    cpu_s=OFFICIAL_TIMEOUT_S,
    memory_mb=8192,
    output_bytes=64 * 1024**2,
    file_mb=2048,
    tmp_mb=4096,
    processes=512,
    address_space=False,
)
_MAX_WHEELS = 40  # the most wheels that one installation may request
_FAST_COMPILE_FLAGS = "-O0 -g0 -fno-lto"  # an instance's tests run a few times, so optimising costs more than it saves
_MISSING_PACKAGE = re.compile(r"No matching distribution found for ([A-Za-z0-9][^;\n@]*?)(?: \(from .*|;.*)?$", re.M)
# A line with an exception or a compiler's error, but none of pip's general ones.
_CAUSE = re.compile(r"^ *(\w+Error\b.*|(?:ERROR|.*\berror): (?!subprocess-exited|metadata-generation|legacy-).*)", re.M)
_ENV = {
    "USER": "sandbox",  # there is no /etc/passwd
    "PIP_NO_INDEX": "1",
    "PIP_DISABLE_PIP_VERSION_CHECK": "1",
    "PIP_NO_CACHE_DIR": "off",
    "GIT_CONFIG_NOSYSTEM": "1",
    **dict.fromkeys(("GIT_AUTHOR_NAME", "GIT_COMMITTER_NAME"), "SWE-bench"),
    **dict.fromkeys(("GIT_AUTHOR_EMAIL", "GIT_COMMITTER_EMAIL"), "setup@swebench.invalid"),
    **dict.fromkeys(("OPENBLAS_NUM_THREADS", "OMP_NUM_THREADS", "MKL_NUM_THREADS", "NUMEXPR_NUM_THREADS"), "1"),
}


@dataclass(frozen=True, slots=True)
class InstanceTools:
    """The Python, programs and variables with which an instance's commands run in the sandbox.

    Attributes:
        environment: ``None`` if the Python is the user's.
        system: ``None`` if the machine's own programs and libraries are the only ones.
    """

    context: JudgeContext
    read_only: tuple[Path, ...]
    env: Mapping[str, str]
    environment: InstanceEnvironment | None = None
    hidden: tuple[Path, ...] = ()
    system: SystemPackages | None = None

    @classmethod
    def built(
        cls, context: JudgeContext, environment: InstanceEnvironment, system: SystemPackages | None
    ) -> InstanceTools:
        """The tools of an environment that halo-forge has built."""
        tools = shell_tools(None)
        path = tools.env["PATH"]
        env = {
            "PATH": f"{environment.python.parent}:{path}",
            "PIP_FIND_LINKS": environment.wheels.as_uri(),
        }
        read_only = [environment.directory, environment.site_packages, *tools.read_only]
        if system is not None:
            read_only.append(system.directory)
            env["PATH"] = f"{environment.python.parent}:{system.directory}/bin:{path}"
            env["PKG_CONFIG_PATH"] = f"{system.directory}/lib/pkgconfig"
            env["LDFLAGS"] = f"-Wl,-rpath,{system.directory}/lib"
        return cls(context, tuple(read_only), {**tools.env, **_ENV, **env}, environment, system=system)

    @classmethod
    def from_user_python(cls, context: JudgeContext, clone: Clone, commit: str) -> InstanceTools:
        """The tools of ``--python``. Nothing can be installed there, so the tree is put first on the module path.

        The environment's own copy of the repository is hidden, because it may have the fix.
        """
        python = context.python
        assert python is not None
        sources: dict[str, bytes] = {}
        with suppress(DependencyError):  # git fails if the commit has no Python file
            members = read_archive(clone.git("archive", "--format=tar", commit, "*.py"))
            sources = {name: content for name, (_, content) in members.items()}
        tools = shell_tools(None)
        mounts = ProjectCopies(python, Tree(sources), (".", "src"), [clone.git_directory]).mounts(shown=tools.read_only)
        env = {**tools.env, "PATH": f"{python.executable.parent}:{tools.env['PATH']}", "IMPORT_FROM_TREE": "1"}
        return cls(context, mounts.read_only, _ENV | env, hidden=mounts.hidden)

    def left_out(self) -> list[str]:
        """The packages that could not be installed."""
        return [name for part in (self.environment, self.system) if part is not None for name in part.left_out()]

    def run(
        self, shell: str, *arguments: str, files: Mapping[str, bytes], limits: ResourceLimits = LIMITS
    ) -> Execution:
        """Run a bash script. Its first argument is the path of the result."""
        argv = ("/bin/bash", "-c", shell, "bash", RESULT_PATH, *arguments)
        command = Command(
            argv, limits, files, wants_result=True, env=self.env, archive=FILES if FILES in files else None
        )
        return self.context.run(replace(command, read_only=self.read_only, hidden=self.hidden, shares_result=True))


@dataclass(frozen=True, slots=True)
class WheelFetcher:
    """Downloads the packages that pip has asked for in the sandbox, which has no network.

    Use it only for the commit and its gold patch: a model's patch must not choose what is downloaded.
    """

    environment: InstanceEnvironment | None
    repository: str
    tick: Tick
    _fetched: set[str] = field(default_factory=set)

    def fetch_missing(self, output: bytes) -> bool:
        """Download what pip's `output` says is missing. Returns whether a retry can help. Raises `DependencyError`."""
        missing = set(_MISSING_PACKAGE.findall(output.decode(errors="replace"))) - self._fetched
        if self.environment is None or len(self._fetched) >= _MAX_WHEELS:
            return False
        for requirement in missing:
            self.environment.fetch_wheels(requirement, self.repository, self.tick)
        self._fetched.update(missing)
        return bool(missing)


def install(clone: Clone, commit: str, recipe: Recipe, tools: InstanceTools, directory: Path) -> float:
    """Install a commit as `GIT`, `FILES` and `LAYER` in `directory`. Returns the CPU time. Raises `DependencyError`."""
    commit = clone.git("rev-parse", f"{commit}^{{commit}}").decode().strip()
    pack, environment = clone.pack(commit, directory), tools.environment
    pre_install = "\n".join(map(script.adapted_command, recipe.pre_install))
    arguments = [commit, clone.last_tag(commit) or "", pre_install, script.adapted_command(recipe.install or ":")]
    if environment is not None:
        flags = _FAST_COMPILE_FLAGS if speedups_enabled() else ""
        arguments += [str(environment.python), environment.minor_version, flags]
    is_public = environment is not None and environment.pins.is_trusted
    sources = Sources(clone, commit, directory, may_download=not tools.context.serves_clients, is_public=is_public)
    wheels = WheelFetcher(environment, clone.repository, clone.tick)
    shell = shell_script(__package__, ENTER, "install.sh")
    while True:  # the sandbox has no network, so fetch what each failed attempt has asked for, and try again
        execution = tools.run(shell, *arguments, files=pack | sources.files)
        if (failure_reason := failure(execution, LIMITS)) is None:
            break
        if execution.killed_by is not None:
            _, how = failure_reason
            raise DependencyError(f"installing the commit {how}")
        _fetch_missing(execution, sources, wheels)
    members = read_archive(execution.result)
    for name in (GIT, FILES, LAYER):
        _, content = members[name]
        (directory / name).write_bytes(content)
    if sources.submodules:
        (directory / _SUBMODULES).write_text(json.dumps(sources.submodules))
    return execution.cpu_s


def _fetch_missing(failed_install: Execution, sources: Sources, wheels: WheelFetcher) -> None:
    """Get what a failed installation has asked for. Raises `DependencyError` if another try would get no further."""
    urls = failed_install.result.decode(errors="replace").split()
    try:
        if sources.add_missing(urls) or wheels.fetch_missing(failed_install.stdout):
            return
        cause = f"the commit can't be installed: {_failure_cause(failed_install)}"
    except DependencyError as error:
        cause = str(error)
    raise DependencyError("; ".join([*sources.failures, cause]))


def _failure_cause(execution: Execution) -> str:
    """The line of a failed installation that most likely names the cause. pip's own last lines never do."""
    output = (execution.stdout + execution.stderr).decode(errors="replace")
    causes = _CAUSE.findall(output)
    return shorten_line(causes[0] if causes else last_line(execution.stderr or execution.stdout))


def stored_submodules(directory: Path) -> list[str]:
    file = directory / _SUBMODULES
    paths: list[str] = json.loads(file.read_bytes()) if file.exists() else []
    return paths


def store_bytecode(archive: bytes, changed: Set[str], directory: Path) -> None:
    """Store the bytecode that a run of the tests left, except that of the files `changed`, which would show the fix.

    Without stored bytecode, most instances spend half of their test time compiling the imported modules.
    """
    changed_modules = {(PurePosixPath(path).parent, PurePosixPath(path).stem) for path in changed}
    with tarfile.open(directory / BYTECODE, "w:gz", compresslevel=1) as bytecode_tar:
        for name, (member, content) in read_archive(archive).items():
            path = PurePosixPath(name).relative_to("testbed")  # such as pkg/__pycache__/a.cpython-39-pytest-7.4.pyc
            is_rewritten = "pytest" in path.name.partition(".")[2].lower()  # such bytecode embeds the tree's path
            if not is_rewritten and (path.parent.parent, path.name.partition(".")[0]) not in changed_modules:
                bytecode_tar.addfile(member, io.BytesIO(content))


def read_archive(archive: bytes) -> dict[str, tuple[tarfile.TarInfo, bytes]]:
    """The files and links of a tar archive from the sandbox, by name. Nothing is written to disk."""
    as_judge_error = convert_errors(tarfile.TarError, to=JudgeError, prefix="an archive from the sandbox can't be read")
    with as_judge_error, tarfile.open(fileobj=io.BytesIO(archive), mode="r:") as members:
        return {
            member.name: (member, archive[member.offset_data : member.offset_data + member.size])
            for member in members
            if member.isreg() or member.issym()
        }


def with_cpu(cpu_s: float, memory_mb: int) -> ResourceLimits:
    """`LIMITS` with this CPU time, and at least this memory."""
    return replace(LIMITS, cpu_s=cpu_s, memory_mb=max(LIMITS.memory_mb, memory_mb))
