"""Reads from which indexes a project takes its packages, so that ``--install`` asks no other one for a private name.

The public index stands for the user's own default, which may be a mirror. No other setting of a package manager is
taken from a project, because some of them run programs.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Literal

from halo_forge.tasks.dependencies.store import DependencyError
from halo_forge.types import JSONObject

NODE_SETTINGS_FILES = (".npmrc", ".yarnrc", ".yarnrc.yml")
_PUBLIC = re.compile(r"https?://(?:pypi\.org|pypi\.python\.org|registry\.npmjs\.org|registry\.yarnpkg\.com)(?![\w.-])")
_VARIABLE = re.compile(r"\$\{(\w+)\}")
_PIP_OPTION = re.compile(r"(?<!\S)(-i|-f|--index-url|--extra-index-url|--find-links)[ \t=]*['\"]?([^\s'\"]+)")
# A setting of npm, pnpm or yarn that names a registry or gives access to one. In YAML, indented lines continue it.
_NODE_SETTING = re.compile(
    r"""^[ \t]*"?(?P<key>(?:@[^:\s]+:)?registry\b|(?P<credential>//[^\s="]+|_auth\w*|always-auth)).*
    | ^(?P<yaml_key>npm[A-Z]\w+|unsafeHttpWhitelist):.*(?:\n+[ \t\#-].*)*""",
    re.MULTILINE | re.VERBOSE,
)

Role = Literal["default", "extra", "explicit", "links"]
_PIP_ROLES: dict[str, Role] = {"-i": "default", "--index-url": "default", "--extra-index-url": "extra"}


@dataclass(frozen=True, slots=True)
class Index:
    """A source of Python packages.

    Attributes:
        role: a default index replaces the public one, an extra one is asked before it, and an explicit one only for the
            packages that name it. Links are a page or a directory with wheels.
        name: the name by which packages refer to it, and by which uv finds its credentials.
    """

    url: str
    role: Role = "explicit"
    name: str | None = None
    is_flat: bool = False  # whether it is one list of files

    @property
    def is_public(self) -> bool:
        return _PUBLIC.match(self.url) is not None


def pip_indexes(line: str) -> Iterator[Index]:
    """The indexes that a line of a requirements file names."""
    yield from (Index(url, _PIP_ROLES.get(option, "links")) for option, url in _PIP_OPTION.findall(line))


def uv_indexes(settings: JSONObject) -> Iterator[Index]:
    """The indexes of ``uv.toml`` or ``[tool.uv]``."""
    for index in settings.get("index", ()):
        role: Role = "default" if index.get("default") else "explicit" if index.get("explicit") else "extra"
        yield Index(index["url"], role, index.get("name"), is_flat=index.get("format") == "flat")
    for table in (settings, settings.get("pip", {})):
        yield from (Index(url, "default") for url in filter(None, [table.get("index-url")]))
        yield from (Index(url, "extra") for url in table.get("extra-index-url", ()))
        yield from (Index(url, "links") for url in table.get("find-links", ()))


def poetry_and_pdm_indexes(tools: JSONObject) -> Iterator[Index]:
    """The sources in the ``[tool]`` table. They come before the public index, even if it has the higher priority."""
    for source in tools.get("pdm", {}).get("source", ()):
        role: Role = "default" if source["name"] == "pypi" else "extra"
        yield Index(source["url"], "links" if source.get("type") == "find_links" else role, source["name"])

    sources = tools.get("poetry", {}).get("source", ())
    own = [source for source in sources if "url" in source]  # PyPI has only a name
    for source in own:
        replaces_pypi = own == sources and source.get("priority", "primary") in ("primary", "default")
        yield Index(source["url"], "default" if replaces_pypi else "extra", source["name"])


def node_settings(texts: Iterable[str]) -> str:
    """The registries and their credentials in several versions of one settings file. A later version wins."""
    settings = {}
    for text in texts:
        for setting in _NODE_SETTING.finditer("\n".join(text.removeprefix("\ufeff").splitlines())):
            key, value = setting["key"] or setting["yaml_key"], setting[0].strip()
            is_public_default = key in ("registry", "npmRegistryServer") and _PUBLIC.search(value)
            # A token that is not set is often only for publishing.
            lacks_token = (setting["credential"] or key.startswith("npmAuth")) and _unset_variables(value)
            if not is_public_default and not lacks_token:
                settings[key] = value
    return "".join(f"{setting}\n" for setting in settings.values())


def with_variables(text: str) -> str:
    """The text with the value of each ``${NAME}``. Raises `DependencyError` if one is not set."""
    if unset := _unset_variables(text):
        raise DependencyError(f"the project's index needs the variable {unset[0]}, which is not set")
    return _VARIABLE.sub(lambda variable: os.environ[variable[1]], text)


def without_values(message: str, settings: Iterable[str]) -> str:
    """A message without the values of the variables that these settings use, because it is stored in the set."""
    for name in filter(os.environ.get, _VARIABLE.findall("\n".join(settings))):
        message = message.replace(os.environ[name], f"${{{name}}}")
    return message


def _unset_variables(text: str) -> list[str]:
    return [name for name in _VARIABLE.findall(text) if name not in os.environ]
