"""The `Ecosystem` for Go: mounts the user's module cache, and hides the project's own releases in it."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from pathlib import Path

from halo_forge.tasks.dependencies.installed.base import Ecosystem, Packages, declared_names, glob_in, texts_named
from halo_forge.types.project import Tree

_GO_MODULE = re.compile(rb'^module\s+"?([^\s"]+)', re.M)  # module example.com/a
_GO_IMPORTS = re.compile(rb"^import\s*(?:\([^)]*\)|.*)", re.M)  # import "fmt", or import (...)
_GO_PACKAGE = re.compile(rb'"(\w[\w./~-]*)"')
_GO_MANIFESTS = ("go.mod", "go.sum", "go.work", "go.work.sum")
_TIMEOUT_S = 60


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "go.mod", lambda content: _GO_MODULE.findall(content)[0].decode())


def _locate_go(repository: Path, tree: Tree) -> Iterator[Path]:
    with suppress(OSError, subprocess.SubprocessError):
        # Run go outside the repository, whose go.mod could make go download another toolchain.
        run = subprocess.run(["go", "env", "GOMODCACHE"], cwd="/", capture_output=True, timeout=_TIMEOUT_S, check=True)
        if cache := os.fsdecode(run.stdout).strip():
            yield Path(os.path.realpath(cache))


def _go_packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    patterns = ["cache/vcs"]  # hide clones: they have the full history, and their URLs may contain a password
    copies = []
    for name in own_names:
        module = re.sub(r"[/.]v\d+$", "", name)  # without a major version such as /v2
        if not re.fullmatch(r"\w[\w.~/-]*", module) or ".." in module:
            continue
        escaped_module = re.sub("[A-Z]", lambda capital: f"!{capital[0].lower()}", module)  # the cache writes A as !a
        for major in ("", "/v[0-9]*", ".v[0-9]*"):
            # The go.mod files beside the archives stay visible: a dependency may require a version of the project.
            patterns += [f"{escaped_module}{major}@*", f"cache/download/{escaped_module}{major}/@v/*.zip"]
        copies.append(Path("/usr/share/gocode/src", module))  # where Debian's package would have it
    linking = shlex.join(["link_go", *map(str, directories)])
    return Packages(read_only=directories, secret=[*copies, *glob_in(directories, patterns)], linking=[linking])


def _prebuild_go(tree: Tree) -> tuple[str, dict[str, str]]:
    own_prefixes = tuple(f"{name}/" for name in _own_names(tree))
    sources = (content for path, content in tree.files.items() if path.endswith(".go"))
    imports = b"\n".join(statement for content in sources for statement in _GO_IMPORTS.findall(content))
    imported_packages = {name.decode() for name in _GO_PACKAGE.findall(imports)} - {"C"}  # "C" is cgo, not a package
    external_packages = sorted(name for name in imported_packages if not f"{name}/".startswith(own_prefixes))
    return shlex.join(["prebuild_go", *external_packages]), texts_named(tree, *_GO_MANIFESTS)


ECOSYSTEM = Ecosystem("go.mod", _own_names, _locate_go, _go_packages, _prebuild_go)
