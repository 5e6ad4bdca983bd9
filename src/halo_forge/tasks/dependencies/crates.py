"""Downloads the crates that a project's ``Cargo.toml`` names with ``cargo vendor``, which runs none of their code.

Only names, versions and features are taken from the file. If crates.io can't be reached, Debian's crates are taken.
"""

from __future__ import annotations

import json
import re
import shutil
import tomllib
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from halo_forge.errors import pluralise, quote
from halo_forge.host import apt_install
from halo_forge.tasks.dependencies.store import Dependency, DependencyError, run_client, short_digest
from halo_forge.types import JSONObject

_DEBIAN_REGISTRY = Path("/usr/share/cargo/registry")
_TABLES = ("dependencies", "dev-dependencies", "build-dependencies")
_ALLOWED_KEYS = frozenset({"version", "features", "default-features", "default_features", "package", "optional"})
_CARGO_VENDOR = ("cargo", "vendor", "--respect-source-config", "--versioned-dirs", "--color=never")
_EMPTY_MANIFEST = '[package]\nname = "needs"\nversion = "0.0.0"\n[lib]\npath = "lib.rs"\n[workspace]\n'
_ERROR_LINES = "  (?! )(?!Updating|Download|failed to load)"  # the lines below "Caused by:"
_OTHER_SOURCE = re.compile(r"\b(git|sparse|path)\+")  # in a lock file, where crates.io is "registry+"
_CARGO_HOME = "home"
_MAX_NAMED = 3  # the most crates to list in a dependency's name or in a message
# Without a lock file, take the newest versions that the installed Rust can compile. Supported since cargo 1.84.
_COMPATIBLE_VERSIONS_ENV = {"CARGO_RESOLVER_INCOMPATIBLE_RUST_VERSIONS": "fallback"}


def crates_of(manifest: str, lock_file: str | None) -> list[Dependency]:
    """A list with one `Dependency` for all crates of a ``Cargo.toml``, or an empty list if it needs none.

    The versions are those of the lock file, if there is one.
    """
    required_crates = requirements(manifest)
    if not required_crates:
        return []
    if lock_file is not None and _OTHER_SOURCE.search(lock_file):
        raise DependencyError("Cargo.lock has a crate that is not from crates.io; only those are installed")
    key = ("crates", json.dumps(required_crates, sort_keys=True), lock_file)
    name = f"crates {', '.join(sorted(required_crates)[:_MAX_NAMED])} {short_digest(key)}"
    return [Dependency(name, key, partial(_install, required_crates, lock_file), "CARGO_HOME", _CARGO_HOME)]


def requirements(manifest: str) -> dict[str, JSONObject]:
    """The entry of each crate in a ``Cargo.toml``, by name, including dev, build and target-specific dependencies."""
    required_crates: dict[str, JSONObject] = {}
    try:
        for name, entry in _dependency_entries(tomllib.loads(manifest)):
            crate = {"version": entry} if isinstance(entry, str) else entry
            if bad_keys := sorted(crate.keys() - _ALLOWED_KEYS):
                raise DependencyError(
                    f"the crate {quote(name)} has {quote(bad_keys[0])}; only crates.io's are installed"
                )
            # A crate that is in several tables needs the features of all of them.
            earlier = required_crates.get(name, {})
            features = sorted({*crate.get("features", ()), *earlier.get("features", ())})
            required_crates[name] = {**crate, "features": features}
        json.dumps(required_crates)  # raises TypeError for TOML-only values, such as dates
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise DependencyError(f"'cargo' does not name a readable Cargo.toml: {error}") from None
    return required_crates


def _dependency_entries(manifest: JSONObject) -> Iterator[tuple[str, Any]]:
    sections = (manifest, *manifest.get("target", {}).values())
    tables = [section.get(table, {}) for section in sections for table in _TABLES]
    for table in tables:
        yield from table.items()


def _install(required_crates: dict[str, JSONObject], lock_file: str | None, directory: Path) -> tuple[str, str | None]:
    package = directory / "package"
    vendor = directory / "vendor"
    _write_package(package, required_crates, lock_file)
    origin = ""
    remark = None
    try:
        run_client((*_CARGO_VENDOR, str(vendor)), package, _COMPATIBLE_VERSIONS_ENV, _ERROR_LINES)
    except DependencyError as error:
        origin = " from Debian"
        remark = str(error)
        _write_config(directory / "debian", str(_DEBIAN_REGISTRY))
        try:
            run_client((*_CARGO_VENDOR, "--config", "../debian/config.toml", str(vendor)), package, {}, _ERROR_LINES)
        except DependencyError:
            packages = " ".join(map(_debian_package, sorted(required_crates)[:_MAX_NAMED]))
            raise DependencyError(f"{error}; without crates.io, try Debian's: {apt_install(packages)}") from error
    shutil.rmtree(package)
    _write_config(directory / _CARGO_HOME, vendor.name)  # a path relative to the parent of CARGO_HOME
    crates = sorted(path.name for path in vendor.iterdir())
    return f"{pluralise(len(crates), 'crate')}{origin} ({short_digest(crates)})", remark


def _write_package(package: Path, required_crates: dict[str, JSONObject], lock_file: str | None) -> None:
    """Make an empty library that depends on the crates, because ``cargo vendor`` works only on a package."""
    package.mkdir()
    (package / "lib.rs").touch()
    tables = "".join(_toml_table(name, crate) for name, crate in required_crates.items())
    (package / "Cargo.toml").write_text(_EMPTY_MANIFEST + tables)
    if lock_file is not None:
        (package / "Cargo.lock").write_text(lock_file)


def _debian_package(crate: str) -> str:
    return f"librust-{crate.replace('_', '-')}-dev"


def _toml_table(name: str, crate: JSONObject) -> str:
    # For these types, JSON is also valid TOML.
    lines = (f"{key} = {json.dumps(value)}\n" for key, value in crate.items())
    return f"[dependencies.{json.dumps(name)}]\n{''.join(lines)}"


def _write_config(directory: Path, source: str) -> None:
    """Make a directory with a cargo ``config.toml`` that takes all crates from the directory `source`, offline."""
    directory.mkdir()
    (directory / "config.toml").write_text(
        '[source.crates-io]\nreplace-with = "prepared"\n'
        f"[source.prepared]\ndirectory = {json.dumps(source)}\n"
        "[net]\noffline = true\n"
    )
