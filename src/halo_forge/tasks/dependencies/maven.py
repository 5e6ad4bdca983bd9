"""Downloads jars from Maven Central. Transitive dependencies are not resolved: a problem has to list every jar.

If the repository can't be reached, Debian's jar of the same name is taken, in whatever version is installed.
"""

from __future__ import annotations

import hashlib
import os
import re
from functools import partial
from pathlib import Path

from halo_forge._util.caching.download import DownloadError, download
from halo_forge.errors import quote
from halo_forge.host import apt_install
from halo_forge.tasks.dependencies.store import Dependency, DependencyError

MIRROR_VARIABLE = "HALO_FORGE_MAVEN_URL"
_CENTRAL = "https://repo.maven.apache.org/maven2"
_DEBIAN_REPOSITORY = Path("/usr/share/maven-repo")
_DEBIAN_PACKAGES = {
    "org.junit.platform": "junit5",
    "org.junit.jupiter": "junit5",
    "org.assertj": "libassertj-core-java",
}
_COORDINATE = r"\w[\w.+-]*"
_COORDINATES = re.compile(  # org.assertj:assertj-core:3.24.2, which may be followed by #CHECKSUM
    rf"({_COORDINATE}):({_COORDINATE}):({_COORDINATE})(?:#([0-9a-f]{{40}}|[0-9a-f]{{64}}))?", re.ASCII
)
_JAR = "library.jar"


def jar(coordinates: str) -> Dependency:
    """The jar ``GROUP:ARTIFACT:VERSION``, which may be followed by ``#`` and its SHA-256 or SHA-1."""
    if (match := _COORDINATES.fullmatch(coordinates)) is None:
        raise DependencyError(f"{quote(coordinates)} names no jar; write GROUP:ARTIFACT:VERSION, or the same #SHA256")
    group, artifact, version, checksum = match.groups()
    install = partial(_install, group, artifact, version, checksum)
    return Dependency(coordinates.partition("#")[0], ("maven", coordinates), install, variable="CLASSPATH", entry=_JAR)


def _install(group: str, artifact: str, version: str, checksum: str | None, directory: Path) -> tuple[str, str | None]:
    folder, remark = f"{group.replace('.', '/')}/{artifact}", None
    repository = os.environ.get(MIRROR_VARIABLE, _CENTRAL).rstrip("/")
    try:
        content = download(f"{repository}/{folder}/{version}/{artifact}-{version}.jar")
    except DownloadError as error:
        debian_jars = sorted((_DEBIAN_REPOSITORY / folder).glob("[0-9]*/*.jar"))
        if not debian_jars:
            package = _DEBIAN_PACKAGES.get(group)
            advice = "" if package is None else f", or take Debian's: {apt_install(package)}"
            raise DependencyError(f"{error}; name a mirror in {MIRROR_VARIABLE}{advice}") from error
        content = debian_jars[-1].read_bytes()
        version = f"{debian_jars[-1].parent.name} from Debian"
        remark = str(error)
    else:
        if checksum not in (None, hashlib.sha256(content).hexdigest(), hashlib.sha1(content).hexdigest()):
            raise DependencyError(f"the jar that was downloaded does not have the checksum {checksum}")
        if not content.startswith(b"PK"):  # the magic bytes of a zip file
            raise DependencyError("the download is not a jar; a proxy may have answered instead")
    (directory / _JAR).write_bytes(content)
    return f"{version} ({hashlib.sha256(content).hexdigest()[:8]})", remark
