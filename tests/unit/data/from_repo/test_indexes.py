"""``--install`` takes a package from the project's own index and with its hash, or not at all."""

from __future__ import annotations

import hashlib
import os
import sys
import zipfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from halo_forge.data.from_repo.commits.packages import installing
from halo_forge.tasks.dependencies.indexes import node_settings, with_variables
from halo_forge.tasks.dependencies.python.declared import python_requirements
from halo_forge.tasks.dependencies.python.installing import PythonInstallation
from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.types.project import Tree
from support.problems.commit_tasks import needs

pytestmark = pytest.mark.extended

PROJECT = '[project]\nname = "shop"\ndependencies = ["a"]\n'
LOCKED = '[[package]]\nname = "a"\nversion = "1"\n'
EXPLICIT = '[tool.uv]\nsources.a.index = "own"\nindex = [{name = "own", url = "URL", explicit = true}]'
PIPENV = '{"_meta": {"sources": [{"name": "x", "url": "URL"}]}, "develop": {}, "default": {"a": {"version": "==1"}}}'


def publish(index: Path, name: str) -> str:
    """Add a package whose module has the name of the index. Returns its hash."""
    file = index / name / f"{name}-1-py3-none-any.whl"
    file.parent.mkdir(parents=True)
    with zipfile.ZipFile(file, "w") as wheel:
        wheel.writestr(f"{name}.py", index.name)
        wheel.writestr(f"{name}-1.dist-info/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: 1\n")
        wheel.writestr(f"{name}-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{name}-1.dist-info/RECORD", "")
    file.with_name("index.html").write_text(f'<a href="{file.name}">{file.name}</a>')
    return f"sha256:{hashlib.sha256(file.read_bytes()).hexdigest()}"


@needs("uv")
@pytest.mark.parametrize(
    ("files", "installed"),
    [
        ({"uv.lock": LOCKED + 'source.registry = "URL"\nwheels = [{hash = "HASH"}]'}, {"a": "own"}),
        ({"uv.lock": LOCKED + 'source.registry = "https://pypi.org/simple"'}, {"a": "mirror"}),
        ({"poetry.lock": LOCKED + 'source = {type = "legacy", url = "URL"}'}, {"a": "own"}),
        ({"poetry.lock": LOCKED + 'files = [{hash = "HASH"}]\n' + LOCKED.replace('"a"', '"b"')}, {"b": "mirror"}),
        ({"pdm.lock": LOCKED, "pyproject.toml": 'tool.pdm.source = [{name = "x", url = "URL"}]'}, {"a": "own"}),
        ({"Pipfile.lock": PIPENV}, {"a": "own"}),
        ({"requirements.txt": "\ufeff-i ${OWN}\r\na\r\nb\r\n"}, {"a": "own"}),
        ({"requirements.txt": "-r x.in\na\nb", "x.in": "--extra-index-url=URL"}, {"a": "own", "b": "mirror"}),
        ({"requirements.txt": "--no-index\n-f own/a\na\nb"}, {"a": "own"}),
        ({"requirements.txt": "a[x]==1 ; os_name == 'posix' \\\r\n  --hash=HASH\nb"}, {"b": "mirror"}),
        ({"pyproject.toml": PROJECT + EXPLICIT, "requirements.txt": "b"}, {"a": "own", "b": "mirror"}),
        ({"pyproject.toml": PROJECT + EXPLICIT.replace("explicit", "default"), "requirements.txt": "b"}, {"a": "own"}),
        ({"pyproject.toml": PROJECT + "[tool.uv]\nsources.a.workspace = true"}, {}),
    ],
)
def test_a_private_name_never_gets_the_public_package(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, files: dict[str, str], installed: dict[str, str]
) -> None:
    own, mirror = tmp_path / "own", tmp_path / "mirror"
    own_hash, *_ = publish(own, "a"), publish(mirror, "a"), publish(mirror, "b")
    for name in [name for name in os.environ if name.startswith("UV_")]:
        monkeypatch.delenv(name)
    (tmp_path / "user.toml").write_text(f'index = [{{url = "{mirror.as_uri()}", default = true}}]')
    switches = dict.fromkeys(("UV_NO_CACHE", "UV_OFFLINE"), "1")
    for name, value in {"UV_CONFIG_FILE": str(tmp_path / "user.toml"), "OWN": own.as_uri(), **switches}.items():
        monkeypatch.setenv(name, value)

    texts = {path: text.replace("HASH", own_hash).replace("URL", own.as_uri()) for path, text in files.items()}
    requirements = python_requirements(Tree({path: text.encode() for path, text in texts.items()}), "")
    python: Any = SimpleNamespace(executable=sys.executable, packages={})
    PythonInstallation(python, requirements, None, tmp_path).install(tmp_path / "target")
    assert {file.stem: file.read_text() for file in tmp_path.glob("target/*.py")} == installed


@pytest.mark.quick
def test_only_registries_and_their_credentials_are_taken_from_nodes_settings() -> None:
    old = "\ufeff@a:registry=old\r\ngit=./run\r\nregistry=https://registry.npmjs.org/\r\n//x/:_authToken=${NOT_SET}\r\n"
    assert node_settings([old]) == "@a:registry=old\n"
    assert node_settings([old, "@a:registry=new\n//new/:_authToken=t"]) == "@a:registry=new\n//new/:_authToken=t\n"
    scopes = "npmScopes:\n  a:\n    npmRegistryServer: own\n"
    assert node_settings([f"yarnPath: run.js\n{scopes}plugins:\n  - run.js\n"]) == scopes
    with pytest.raises(DependencyError, match="NOT_SET"):
        with_variables(node_settings(["registry=${NOT_SET}"]))


def test_nodes_package_manager_runs_outside_the_checkout_and_leaves_no_credentials(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".git").mkdir()
    (tmp_path / "cache").mkdir()
    (tmp_path / "pnpm").write_text("#!/bin/sh\ngrep -q own .npmrc && pwd >where\n")
    (tmp_path / "pnpm").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    installing._install(None, {"pnpm-lock.yaml": b""}, {".npmrc": "registry=own\n"}, tmp_path / "cache")
    assert str(tmp_path) not in (tmp_path / "cache/node/where").read_text()
    assert not list(tmp_path.rglob(".npmrc"))
