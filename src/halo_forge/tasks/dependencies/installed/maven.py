"""The `Ecosystem` for Maven: mounts ``~/.m2/repository``, and hides the project's own jars and the user's settings."""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from html import escape  # that of xml.sax imports an HTTP client
from pathlib import Path
from xml.etree import ElementTree

from halo_forge.tasks.dependencies.installed.base import (
    Ecosystem,
    Packages,
    declared_names,
    glob_in,
    tool_prefixes,
    version_numbers,
)
from halo_forge.types.project import Tree

_DEBIAN_CONFIG = Path("/etc/maven")
_COORDINATES = re.compile(r"([\w-]+(?:\.[\w-]+)*):(\w[\w.-]*):(.*)")  # group:artifact:version


def _own_names(tree: Tree) -> list[str]:
    return declared_names(tree, "pom.xml", _coordinates)


def _coordinates(pom: bytes) -> str:
    project = ElementTree.fromstring(pom)
    keys = ("groupId", "artifactId", "version")  # each may be inherited from <parent>; {*} means any XML namespace
    values = (project.findtext(f"{{*}}{key}") or project.findtext(f"{{*}}parent/{{*}}{key}") or "" for key in keys)
    return ":".join(value.strip() for value in values)


def _settings_files() -> list[Path]:
    return [Path.home() / ".m2/settings.xml", *(prefix / "conf/settings.xml" for prefix in tool_prefixes("mvn"))]


def _settings() -> Iterator[ElementTree.Element]:
    for file in _settings_files():
        with suppress(OSError, ElementTree.ParseError):
            yield ElementTree.parse(file).getroot()


def _locate(repository: Path, tree: Tree) -> list[Path]:
    configured_paths = filter(None, (settings.findtext("{*}localRepository") for settings in _settings()))
    directory = next(configured_paths, "${user.home}/.m2/repository").strip().replace("${user.home}", str(Path.home()))
    return [Path(os.path.realpath(directory))]


def _packages(repository: Path, directories: Sequence[Path], own_names: Set[str]) -> Packages:
    configuration = [_DEBIAN_CONFIG] if _DEBIAN_CONFIG.is_dir() else []
    credentials = [*_settings_files(), *glob_in(configuration, ["settings*"])]  # they may have passwords
    copies = [jar for name in own_names for jar in _project_jars(name, directories)]
    linking = shlex.join(["link_maven", _offline_settings(directories)])
    return Packages([*directories, *configuration], [*copies, *credentials], [linking])


def _project_jars(name: str, repositories: Sequence[Path]) -> Iterator[Path]:
    """The project's jars of its current or a later version. Older ones lack the change, and plug-ins may need them."""
    if (match := _COORDINATES.fullmatch(name)) is not None:
        group, artifact, version = match.groups()
        for jar in glob_in(repositories, [f"{group.replace('.', '/')}/{artifact}/*/*.?ar"]):  # .jar, .war, .ear
            if version_numbers(jar.parent.name) >= version_numbers(version):
                yield jar


def _offline_settings(repositories: Sequence[Path]) -> str:
    """An offline settings.xml. It keeps the user's mirror ids, which Maven needs to find its cached version lists."""
    mirrors = (
        f"<mirror><id>{escape(mirror.findtext('{*}id', ''))}</id><url>https://mirror.invalid</url>"
        f"<mirrorOf>{escape(mirror.findtext('{*}mirrorOf', ''))}</mirrorOf></mirror>"
        for settings in _settings()
        for mirror in settings.iterfind("{*}mirrors/{*}mirror")
    )
    local_xml = "".join(f"<localRepository>{escape(str(directory))}</localRepository>" for directory in repositories)
    return f"<settings>{local_xml}<offline>true</offline><mirrors>{''.join(mirrors)}</mirrors></settings>"


ECOSYSTEM = Ecosystem("pom.xml", _own_names, _locate, _packages)
