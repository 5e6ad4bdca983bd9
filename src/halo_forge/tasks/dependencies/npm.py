"""Installs the npm packages of a project's ``package-lock.json``, without running any of their scripts.

Only names, versions and checksums are taken from the file. Its URLs are dropped, so that every package comes from
the registry in the user's npm configuration, and never from git or from local files.
"""

from __future__ import annotations

import functools
import json
import re
from pathlib import Path

from halo_forge.errors import pluralise, quote
from halo_forge.tasks.dependencies.store import Dependency, DependencyError, run_client, short_digest
from halo_forge.types import JSONObject

_NAME = r"(?:@\w[\w.-]*/)?\w[\w.-]*"  # lodash, @types/node
_PATH = re.compile(rf"node_modules/{_NAME}(?:/node_modules/{_NAME})*", re.ASCII)  # node_modules/a/node_modules/b
# "^1.2", ">=1 <3" or "npm:other@1", but no URL, path or archive
_VERSION_RANGE = re.compile(rf"(?:npm:{_NAME}@)?(?!\.|.*\.(?:tgz|tar|gz)$)[\w.+*^~<>=| -]*", re.ASCII | re.IGNORECASE)
_DEPENDENCY_KEYS = ("dependencies", "devDependencies", "optionalDependencies", "peerDependencies")
_INSTALL_COMMAND = ("npm", "ci", "--ignore-scripts", "--include=dev", "--git=false", "--no-audit", "--no-fund")


@functools.lru_cache(maxsize=16)  # called for every answer, and a lock file may be megabytes long
def locked_packages(lock_file: str) -> Dependency:
    """One `Dependency` for all packages of a ``package-lock.json``, given the file's text."""
    try:
        packages = {path: _validated_entry(path, entry) for path, entry in json.loads(lock_file)["packages"].items()}
        # The entry "" is the project itself.
        packages[""] = {key: value for key, value in packages[""].items() if key in _DEPENDENCY_KEYS}
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        advice = "write one with npm 7 or newer: npm install --package-lock-only"
        raise DependencyError(f"'npm' names no package-lock.json with 'packages'; {advice}") from None
    key = ("npm", json.dumps(packages, sort_keys=True))
    install = functools.partial(_install, packages)
    return Dependency(f"npm packages {short_digest(key)}", key, install, variable="NODE_PATH", entry="node_modules")


def _validated_entry(path: str, entry: JSONObject) -> JSONObject:
    """A lock file's entry without its URL. Anything but a registry's package with a checksum is refused."""
    ranges = [entry.get("version", "")]
    for key in _DEPENDENCY_KEYS:
        ranges += entry.get(key, {}).values()
    if (bad_range := next((text for text in ranges if not _VERSION_RANGE.fullmatch(text)), None)) is not None:
        raise DependencyError(
            f"package-lock.json asks for {quote(bad_range)}; only packages of the registry are installed"
        )
    is_pinned = "integrity" in entry or entry.get("inBundle")
    is_project_itself = path == ""
    if not is_project_itself and (entry.get("link") or not is_pinned or not _PATH.fullmatch(path)):
        raise DependencyError(f"{quote(path)} in package-lock.json is not a registry package with a checksum")
    return {key: value for key, value in entry.items() if key != "resolved"}


def _install(packages: JSONObject, directory: Path) -> tuple[str, None]:
    (directory / "package.json").write_text(json.dumps(packages[""]))
    (directory / "package-lock.json").write_text(json.dumps({"lockfileVersion": 3, "packages": packages}))
    run_client(_INSTALL_COMMAND, directory, {"npm_config_update_notifier": "false"}, error_pattern="(?i)npm err")
    (directory / "node_modules").mkdir(exist_ok=True)
    return pluralise(len(packages) - 1, "package"), None
