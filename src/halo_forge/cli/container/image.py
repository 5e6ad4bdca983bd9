"""Finds a running container engine, and builds the image of the installed halo-forge with it."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from importlib import metadata
from pathlib import Path

import halo_forge
from halo_forge.cli.container import ENGINES, VARIABLE
from halo_forge.cli.container.build_settings import build_settings
from halo_forge.errors import UserError, last_line, os_errors
from halo_forge.host import PACKAGES_VARIABLE
from halo_forge.version import __version__

MANUAL = "halo-forge manual container"
_PACKAGE = Path(halo_forge.__file__).parent
_ANSWER_TIMEOUT_S = 60.0  # Docker Desktop first wakes its virtual machine
_STEP = re.compile(r"(?:STEP |Step |#\d+ \[ ?)(\d+)/(\d+)")  # of podman, and of Docker without and with BuildKit
_LINE_CHARS = 200
_SHOWN_LINES = 12
_NAME = "localhost/halo-forge"  # no public registry is ever asked for this name
_LABEL = "halo-forge.parts"
_INSTALL = "sh /opt/source/install.sh"


@dataclass(frozen=True, slots=True)
class Image:
    """The image for one installation of halo-forge.

    Attributes:
        engine: the path of docker or podman.
        parts: what commands have needed, in that order, so that the engine's cache has all but the new steps.
        packages: the user's further packages, as arguments of ``install.sh``.
    """

    engine: str
    tag: str
    base: str
    parts: tuple[str, ...]
    packages: tuple[str, ...]
    is_built: bool

    @property
    def engine_name(self) -> str:
        return Path(self.engine).stem.lower()

    @property
    def may_have_plugins(self) -> bool:
        return any(package.startswith("pip:") for package in self.packages)

    def with_parts(self, parts: Iterable[str]) -> Image:
        combined = tuple(dict.fromkeys([*self.parts, *parts]))
        return replace(self, parts=combined, is_built=self.is_built and combined == self.parts)


def find_image() -> Image:
    """The image, in an engine that has it or else in one that runs. A new one gets the parts of the last one."""
    base, packages = os.environ.get("HALO_FORGE_BASE_IMAGE", ""), _further_packages()
    tag = f"{_NAME}:{__version__}-{_digest([base, *packages])}"

    engines = _installed_engines()
    for engine in engines:
        if (parts := _parts_of(engine, tag)) is not None:
            return Image(engine, tag, base, parts, packages, is_built=True)

    failures = []
    for engine in engines:
        if (failure := _failure(engine, "ps")) is None:
            return Image(engine, tag, base, _parts_of(engine, f"{_NAME}:newest") or (), packages, is_built=False)
        failures.append(f"{Path(engine).stem} does not answer ({failure})")
    how = "" if sys.platform.startswith("linux") else ": open Docker Desktop, or run `podman machine start`"
    raise UserError(f"{', and '.join(failures)}; start it{how}")


def _further_packages() -> tuple[str, ...]:
    words = sorted(set(os.environ.get(PACKAGES_VARIABLE, "").split()))
    if any(re.search(r"://[^/]*@", word) for word in words):
        raise UserError(f"{PACKAGES_VARIABLE} has a URL with a login, which the image would keep; leave the login out")

    others = [word for word in words if word.startswith(("apt:", "npm:", "pipx:"))]
    for_pip = " ".join(word for word in words if word not in others)
    return (*others, f"pip:{for_pip}") if for_pip else tuple(others)


def _parts_of(engine: str, tag: str) -> tuple[str, ...] | None:
    """``None`` if the engine has no such image."""
    command = [engine, "image", "inspect", "--format", f'{{{{index .Config.Labels "{_LABEL}"}}}}', tag]
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_ANSWER_TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired):
        return None
    return None if done.returncode else tuple(done.stdout.decode().split())


def _installed_engines() -> list[str]:
    names = [name for name in ENGINES if name == os.environ.get(VARIABLE)] or ENGINES
    if engines := [path for name in names if (path := shutil.which(name))]:
        return engines
    raise UserError(
        f"there is no {' or '.join(names)} on the PATH for the Linux container; "
        f"install and start Docker or podman (see {MANUAL})"
    )


def _failure(*command: str) -> str | None:
    """The engine's own words if a command fails."""
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_ANSWER_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        return f"no reply in {_ANSWER_TIMEOUT_S:g} seconds"
    except OSError as error:
        return error.strerror or str(error)
    return (last_line(done.stderr) or f"exit status {done.returncode}") if done.returncode else None


def _digest(arguments: list[str]) -> str:
    """A hash of the installed files, because clones and git URLs differ under one version number."""
    digest = hashlib.sha256(json.dumps(arguments).encode())
    for file in _source_files():
        digest.update(file.name.encode() + file.read_bytes())
    return digest.hexdigest()[:12]


def _source_files() -> Iterator[Path]:
    for folder, subfolders, names in os.walk(_PACKAGE):
        subfolders[:] = sorted(set(subfolders) - {"__pycache__"})
        yield from (Path(folder, name) for name in sorted(names))


def write_context(folder: Path) -> None:
    """Lay the installed package out like a clone, which is what the Dockerfile expects."""
    for file in _source_files():
        copy = folder / "src" / _PACKAGE.name / file.relative_to(_PACKAGE)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)
    shutil.copyfile(Path(__file__).with_name("Dockerfile"), folder / "Dockerfile")

    installed = metadata.distribution("halo-forge")
    lines = [
        '[build-system]\nrequires = ["hatchling"]\nbuild-backend = "hatchling.build"',
        '[tool.hatch.build.targets.wheel]\npackages = ["src/halo_forge"]',
        '[tool.hatch.version]\npath = "src/halo_forge/version.py"',
        '[project]\nname = "halo-forge"\ndynamic = ["version"]',
        f"dependencies = {json.dumps(installed.requires, indent=0)}",  # their markers name each one's extra
        '[project.scripts]\nhalo-forge = "halo_forge.cli.main:main"',
        "[project.optional-dependencies]",
        *(f"{extra} = []" for extra in installed.metadata.get_all("Provides-Extra", [])),
    ]
    (folder / "pyproject.toml").write_bytes("\n".join(lines).encode())


def _dockerfile(image: Image, secrets: Iterable[str]) -> str:
    """The Dockerfile with a step for each of the image's parts. Without secrets, Docker needs no BuildKit for it."""
    steps = "".join(f"RUN {_INSTALL} {shlex.quote(part)}\n" for part in (*image.parts, *image.packages))
    text = re.sub(r"ARG PARTS=.*\n.*\n", lambda _: steps, Path(__file__).with_name("Dockerfile").read_text())
    mounts = "".join(f"--mount=type=secret,id={name} " for name in secrets)
    return text.replace(_INSTALL, mounts + _INSTALL) + f'LABEL {_LABEL}="{" ".join(image.parts)}"\n'


def build(image: Image) -> Image:
    """Build the image, with a line of progress. The engine keeps the finished steps, also after Ctrl-C."""
    from halo_forge.cli.terminal import note  # an ordinary start does not need rich

    contents = ", ".join(["python", *image.parts, *image.packages])
    note(f"building halo-forge's image with {image.engine_name} ({contents}); later commands reuse it")
    secrets, options = build_settings(image.engine_name)
    options += [f"--build-arg=BASE_IMAGE={image.base}"] if image.base else []

    with os_errors(UserError, "cannot build the image"), tempfile.TemporaryDirectory(prefix="halo-forge-") as folder:
        write_context(context := Path(folder, "context"))
        (context / "Dockerfile").write_bytes(_dockerfile(image, secrets).encode())
        for name, text in secrets.items():
            Path(folder, name).write_bytes(text.encode())
            options.append(f"--secret=id={name},src={Path(folder, name)}")

        command = [image.engine, "build", "--force-rm", "--tag", image.tag, "--tag", f"{_NAME}:newest", *options]
        status, output = _run_with_progress([*command, str(context)], {"DOCKER_BUILDKIT": "1"} if secrets else {})
        if status != 0:
            raise _build_error(image, output)
    return replace(image, is_built=True)


def _build_error(image: Image, output: bytes) -> UserError:
    """The error with the end of the failed step. The engine's own last line only repeats the step's command."""
    with tempfile.NamedTemporaryFile(prefix="halo-forge-build-", suffix=".log", delete=False) as log:
        log.write(output)

    text = re.split(r"(?m)^Dockerfile:\d+\s*$", output.decode(errors="replace"))[0]  # BuildKit then quotes that file
    lines = [line[:_LINE_CHARS] for line in text.splitlines() if line.strip()]
    error = UserError(f"{image.engine_name} could not build the image; its output is in {log.name}, and ends with:")
    error.add_note("\n".join(f"  {line}" for line in lines[-_SHOWN_LINES:]))
    return error


def _run_with_progress(command: list[str], variables: dict[str, str]) -> tuple[int, bytes]:
    from rich.text import Text

    from halo_forge.cli.terminal import err, note

    output, step = bytearray(), ""
    process = subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=os.environ | variables
    )
    with process, err().status("") as status:
        try:
            for raw in process.stdout or ():
                output += (without_login := re.sub(rb"(?<=://)[^/\s]*@", b"", raw))
                line = last_line(without_login)
                if found := _STEP.match(line):
                    step = f"step {found[1]} of {found[2]}"
                    if not err().is_terminal:
                        note(step)
                status.update(Text(f"{step}: {line}"[: err().width - len("- ")]))
        except KeyboardInterrupt:
            process.terminate()
            raise
    return process.returncode, bytes(output)
