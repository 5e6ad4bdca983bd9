"""Writes the manual's page on the services, from their records."""

from __future__ import annotations

from halo_forge.models.remote.services import SERVICES

_START = """\
# Services

`--model SERVICE:NAME` is short for [`URL#NAME`](servers.md). So Ollama's model `mistral:7b` is `ollama:mistral:7b`.

| service | URL | variable for another address | key |
|---|---|---|---|
"""


def page() -> str:
    """The page as Markdown."""
    page = _START
    for name, service in SERVICES.items():
        keys = ", else ".join(f"`{variable}`" for variable in service.key_variables)
        page += f"| `{name}` | `{service.url({})}` | `{service.root_variable}` | {keys} |\n"
    return page
