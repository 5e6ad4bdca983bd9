"""Runs a project's ``setup`` command, which builds something once for all answers, such as its test framework.

The command ``setup`` runs in the sandbox, with the project's packages and only those files that it names. What it
leaves in ``$PREBUILT`` is kept like a package (`halo_forge.tasks.dependencies`), and later commands can only read it.
"""

from __future__ import annotations

import tarfile
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path

from halo_forge._util.caching.download import unpack
from halo_forge.errors import convert_errors, last_line
from halo_forge.sandbox.base import RESULT_PATH, Command, ResourceLimits
from halo_forge.tasks.dependencies.store import Dependency, DependencyError, short_digest
from halo_forge.tasks.project.command import tree_archive
from halo_forge.types import Execution, Language
from halo_forge.types.project import Tree
from halo_forge.verifiers.base import failure

_SCRIPT = """
export PREBUILT="$PWD/prebuilt"
mkdir prebuilt project && cd project && tar -xof - && /bin/sh -c "$2" </dev/null || exit
cd .. && tar --dereference --hard-dereference -cf - prebuilt >>"$1"
"""
_LIMITS = ResourceLimits(
    cpu_s=600, memory_mb=4096, output_bytes=1024**2, file_mb=1024, tmp_mb=2048, processes=512, address_space=False
)
_PREBUILT = "prebuilt"


def setup_of(
    script: str,
    tree: Tree,
    language: Language,
    packages: Sequence[Dependency],
    versions: Mapping[str, str],
    run: Callable[[Command], Execution],
) -> Dependency:
    """The result of a project's ``setup``. Projects share it if they have the same command, files and packages.

    Args:
        script, tree: the command ``setup``, and the files that it reads.
        versions: the versions of the language's tools.
        run: runs a command with these tools and `packages`.
    """
    package_versions = tuple((package.name, package.installed_version()) for package in packages)
    key = ("setup", script, tree.digest, tuple(sorted(versions.items())), package_versions)
    build = partial(_build, script, tree, run)
    return Dependency(f"{language} setup {short_digest(key)}", key, build, variable="PREBUILT", entry=_PREBUILT)


def _build(setup: str, tree: Tree, run: Callable[[Command], Execution], directory: Path) -> tuple[str, None]:
    argv = ("/bin/sh", "-c", _SCRIPT, "setup", RESULT_PATH, setup)
    execution = run(Command(argv, _LIMITS, stdin=tree_archive(tree), wants_result=True))
    if (failure_reason := failure(execution, _LIMITS)) is not None:
        _, how = failure_reason
        last_output = last_line(execution.stderr or execution.stdout)
        raise DependencyError(f"the command 'setup' failed: {how.splitlines()[0]} {last_output}".strip())
    (directory / _PREBUILT).mkdir()
    bad_archive = (tarfile.TarError, NotADirectoryError, IsADirectoryError, FileExistsError)
    with convert_errors(*bad_archive, to=DependencyError, prefix="what the command 'setup' built can't be read"):
        unpack(execution.result, directory / _PREBUILT)
    return "built", None
