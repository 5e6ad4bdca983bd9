"""Uses the packages that a user has installed for a repository: ``node_modules``, and the caches of Go and cargo.

Nothing is downloaded, and nothing of the repository is run. For each package manager, this module knows where the
packages are, which of them are copies of the project, and which functions of ``installed.sh`` make them usable.

Limits: a copy of the project under another name, or bundled into another package, is not found.
"""

from __future__ import annotations

import glob
import json
import os
import re
import shlex
import shutil
import subprocess
import tomllib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath

from halo_forge._util.scripts import shell_script
from halo_forge.project import Project, Tree

_NODE_CACHES = (".cache", ".vite*", ".tmp")
_GO_MODULE = re.compile(rb'^module\s+"?([^\s"]+)', re.M)
_GO_IMPORTS = re.compile(rb"^import\s*(?:\([^)]*\)|.*)", re.M)
_GO_PACKAGE = re.compile(rb'"(\w[\w./~-]*)"')
_GO_MANIFESTS = ("go.mod", "go.sum", "go.work", "go.work.sum")
_REGISTRY_KEYS = ("registry", "replace-with", "directory", "index")  # those of cargo's keys that hold no token
_TIMEOUT_S = 60


@dataclass(frozen=True, slots=True)
class Packages:
    """The installed packages of one package manager, as commands in the sandbox get them.

    Attributes:
        secret: the copies of the project and the credentials, which have to be hidden wherever they are visible.
        linking: the lines for `linking_script`.
    """

    read_only: Sequence[Path]
    secret: Sequence[Path]
    linking: Sequence[str]


@dataclass(frozen=True, slots=True)
class Prebuild:
    """A line for `linking_script` that compiles a project's dependencies, and the files that it needs."""

    line: str = ""
    files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Ecosystem:
    """A package manager.

    Attributes:
        manifest: the name of the file that declares a package.
        name_in: the package's name, given the content of such a file. It may raise ValueError and LookupError.
        locate: the directories with the installed packages, given the repository and its newest tree.
        packages: given the repository, those directories, and the names of the project's own packages.
        prebuild: how to compile the dependencies of a tree, but nothing of the tree itself.
    """

    manifest: str
    name_in: Callable[[bytes], str]
    locate: Callable[[Path, Tree], Iterable[Path]]
    packages: Callable[[Path, Sequence[Path], Set[str]], Packages]
    prebuild: Callable[[Tree], Prebuild] = lambda tree: Prebuild()

    def own_names(self, tree: Tree) -> list[str]:
        """The names of the packages that a tree declares, apart from examples, tests' data and vendored packages."""
        names = set()
        for path in _named(tree, self.manifest):
            if "examples" in path.split("/"):  # an example is often named after the dependency that it shows
                continue
            with suppress(ValueError, LookupError, TypeError):
                names.add(str(self.name_in(tree.files[path])))
        return sorted(names)


def installed_packages(ecosystem: str, repository: str, directories: Sequence[str], own_names: Set[str]) -> Packages:
    """The packages in those of `directories` that still exist."""
    existing = [path for path in map(Path, directories) if path.is_dir()]
    return ECOSYSTEMS[ecosystem].packages(Path(repository), existing, own_names)


def linking_script(lines: Iterable[str]) -> str:
    """A shell script that calls functions of ``installed.sh``; empty if there are no `lines`."""
    calls = [f"{line} || exit" for line in lines]
    return "\n".join([shell_script(__package__, "installed.sh"), *calls]) if calls else ""


def link_npm_packages(project: Project) -> str:
    """A script that gives a project a ``node_modules`` with the packages that ``data prepare`` has installed."""
    if project.dependencies.npm is None:
        return ""
    target = PurePosixPath(project.dependencies.npm).with_name("node_modules")
    return linking_script([f'link_node_modules "$NODE_PATH" {shlex.quote(f"./{target}")}'])


def _named(tree: Tree, *names: str) -> list[str]:
    """The paths of the project's own files that have one of these names."""
    foreign = {"vendor", "node_modules", "testdata", "fixtures", "__fixtures__"}
    return [path for path in tree.files if path.rpartition("/")[2] in names and foreign.isdisjoint(path.split("/"))]


def _texts(tree: Tree, paths: Iterable[str]) -> dict[str, str]:
    return {path: tree.files[path].decode(errors="replace") for path in paths}


def _matching(directories: Iterable[Path], patterns: Sequence[str]) -> list[Path]:
    return [found for directory in directories for pattern in patterns for found in directory.glob(pattern)]


def _prefixes(tool: str) -> list[Path]:
    """The directory in which a tool is installed. The sandbox shows all of it."""
    found = shutil.which(tool)
    return [] if found is None else [Path(os.path.realpath(found)).parents[1]]


def _locate_node(repository: Path, tree: Tree) -> Iterator[Path]:
    for manifest in _named(tree, "package.json"):
        directory = (repository / manifest).with_name("node_modules")
        if directory.is_dir() and Path(os.path.realpath(directory.parent)).is_relative_to(repository):
            yield directory


def _node_packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    real = [Path(os.path.realpath(directory)) for directory in directories]
    targets = [f"./{directory.relative_to(repository)}" for directory in directories]
    linking = [shlex.join(["link_node_modules", str(one), target]) for one, target in zip(real, targets, strict=True)]
    of_system = [Path("/usr/share/nodejs"), *(prefix / "lib/node_modules" for prefix in _prefixes("node"))]
    packages = (package for directory in real for package in _below_node_modules(directory))
    copies = [package for package in packages if _node_name(package) in own_names]
    copies += [directory / name for directory in of_system for name in own_names if name and ".." not in name]
    credentials = [prefix / "etc/npmrc" for prefix in _prefixes("node")]
    return Packages(real, [*copies, *_matching(real, _NODE_CACHES), *credentials], linking)


def _below_node_modules(directory: Path) -> Iterator[Path]:
    """The packages that are no links, at any depth and in pnpm's store."""
    for entry in directory.glob("*"):
        if entry.is_symlink() or not entry.is_dir():
            continue
        if entry.name.startswith("@") and directory.name == "node_modules":
            yield from _below_node_modules(entry)
        elif entry.name in (".pnpm", ".store"):
            for inner in _matching([entry], ["*/node_modules"]):
                yield from _below_node_modules(inner)
            yield from _matching([entry], ["*/package"])  # yarn's layout
        else:
            yield entry
            yield from _below_node_modules(entry / "node_modules")


def _node_name(package: Path) -> str:
    """The name that a package declares. Its directory may have an alias."""
    try:
        return str(json.loads((package / "package.json").read_bytes())["name"])
    except (OSError, ValueError, LookupError, TypeError):
        return package.name


def _locate_go(repository: Path, tree: Tree) -> Iterator[Path]:
    with suppress(OSError, subprocess.SubprocessError):
        # Outside the repository, whose go.mod could make go download another toolchain.
        done = subprocess.run(["go", "env", "GOMODCACHE"], cwd="/", capture_output=True, timeout=_TIMEOUT_S, check=True)
        if cache := os.fsdecode(done.stdout).strip():
            yield Path(os.path.realpath(cache))


def _go_packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    patterns = ["cache/vcs"]  # clones, with their history and perhaps a password in their address
    copies = []
    for name in own_names:
        module = re.sub(r"[/.]v\d+$", "", name)
        if not re.fullmatch(r"\w[\w.~/-]*", module) or ".." in module:
            continue
        stored = re.sub("[A-Z]", lambda capital: f"!{capital[0].lower()}", module)
        for major in ("", "/v[0-9]*", ".v[0-9]*"):
            # The go.mod files beside the archives stay, because a dependency may require a version of the project.
            patterns += [f"{stored}{major}@*", f"cache/download/{stored}{major}/@v/*.zip"]
        copies.append(Path("/usr/share/gocode/src", module))
    linking = shlex.join(["link_go", *map(str, directories)])
    return Packages(directories, [*copies, *_matching(directories, patterns)], [linking])


def _prebuild_go(tree: Tree) -> Prebuild:
    own = tuple(f"{name}/" for name in ECOSYSTEMS["go"].own_names(tree))
    sources = (content for path, content in tree.files.items() if path.endswith(".go"))
    imports = b"\n".join(found for content in sources for found in _GO_IMPORTS.findall(content))
    imported = {name.decode() for name in _GO_PACKAGE.findall(imports)} - {"C"}
    foreign = sorted(name for name in imported if not f"{name}/".startswith(own))
    return Prebuild(shlex.join(["prebuild_go", *foreign]), _texts(tree, _named(tree, *_GO_MANIFESTS)))


def _locate_cargo(repository: Path, tree: Tree) -> list[Path]:
    return [Path(os.path.realpath(os.environ.get("CARGO_HOME") or Path.home() / ".cargo"))]


def _cargo_packages(repository: Path, homes: Sequence[Path], own_names: Set[str]) -> Packages:
    # Only these two directories are shown, because the others have tokens and installed programs.
    caches = [Path(os.path.realpath(path)) for path in _matching(homes, ["registry", "git"])]
    # Each part is shown by itself, because the sandbox hides a "src" that lies directly below a shown directory.
    shown = _matching(caches, ["index", "cache", "src", "db", "checkouts"])
    clone = f"-{'[0-9a-f]' * 16}"  # follows the last name in the address of a git dependency
    patterns = ["credentials*", "config", "config.toml", f"git/*/{glob.escape(repository.name)}{clone}"]
    of_debian = []
    for name in filter(re.compile(r"[\w-]+").fullmatch, own_names):
        version = f"{name}-[0-9]*.[0-9]*.[0-9]*"
        patterns += [f"registry/*/*/{version}", f"git/*/{name}{clone}"]
        of_debian += _matching([Path("/usr/share/cargo/registry")], [version])
    settings = "\n".join(line for home in homes for line in _registry_settings(home))
    linking = shlex.join(["link_cargo", settings, *map(str, caches)])
    return Packages(shown, [*_matching(homes, patterns), *of_debian], [linking])


def _registry_settings(home: Path) -> Iterator[str]:
    """The user's mirrors and registries as lines of TOML, without credentials. cargo finds cached crates by them."""
    with suppress(OSError, ValueError, AttributeError):
        config = tomllib.loads((home / "config.toml").read_text(encoding="utf-8"))
        for table in ("source", "registries"):
            for name, keys in config.get(table, {}).items():
                for key, value in keys.items():
                    if key in _REGISTRY_KEYS and not re.search(r"//[^/]*:[^/]*@|https?://[^/]*@", str(value)):
                        yield f"{table}.{json.dumps(name)}.{key} = {json.dumps(value)}"


def _prebuild_cargo(tree: Tree) -> Prebuild:
    stubs = {path: "fn main() {}\n" for path in tree.files if path.endswith(".rs")}
    return Prebuild("prebuild_cargo", stubs | _texts(tree, _named(tree, "Cargo.toml", "Cargo.lock")))


ECOSYSTEMS: Mapping[str, Ecosystem] = {
    "node": Ecosystem("package.json", lambda content: json.loads(content)["name"], _locate_node, _node_packages),
    "go": Ecosystem(
        "go.mod", lambda content: _GO_MODULE.findall(content)[0].decode(), _locate_go, _go_packages, _prebuild_go
    ),
    "cargo": Ecosystem(
        "Cargo.toml",
        lambda content: tomllib.loads(content.decode())["package"]["name"],
        _locate_cargo,
        _cargo_packages,
        _prebuild_cargo,
    ),
}
