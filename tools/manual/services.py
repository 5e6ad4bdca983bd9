"""Writes the manual's page on the services, from their records."""

from __future__ import annotations

from collections.abc import Iterator

from halo_forge.models.remote.services import SERVICES, Family, Rules

_START = """\
# Services

`--model SERVICE:NAME` is [short for](servers.md#short-names) `URL#NAME`.

| service | URL | variable for another address | key |
|---|---|---|---|
"""
_RULES = """
## What each service gets

The first request follows the service's documentation. If a rule is outdated, the service's refusal
[corrects it](servers.md#requests). A setting that is refused or ignored is listed in `run.model.omitted_settings`,
and a run whose temperature is among them does not count as greedy. OpenRouter's list says which settings a model
ignores.

| service | an episode's cache key | other names |
|---|---|---|
"""
_FAMILIES = """
The first pattern that matches the start of a model's name applies.

| service | models | refused | ignored | the effort for `--thinking on` |
|---|---|---|---|---|
"""


def page() -> str:
    """The page as Markdown."""
    addresses, rules, families = [], [], list[str]()
    for name, service in SERVICES.items():
        keys = ", else ".join(f"`{variable}`" for variable in service.key_variables)
        addresses.append(f"| `{name}` | `{service.url({})}` | `{service.root_variable}` | {keys} |\n")
        if any(cells := list(_rule_cells(service.rules))):
            rules.append(f"| `{name}` | {' | '.join(cells)} |\n")
        families += (f"| `{name}` | {' | '.join(_family_cells(family))} |\n" for family in service.rules.families)
    return "".join([_START, *addresses, _RULES, *rules, _FAMILIES, *families])


def _rule_cells(rules: Rules) -> Iterator[str]:
    yield f"the header `{rules.cache_header}`" if rules.cache_header else _listed(*filter(None, [rules.cache_field]))
    yield ", ".join(f"`{name}` for `{setting}`" for setting, name in rules.field_names.items())


def _family_cells(family: Family) -> Iterator[str]:
    yield _listed(family.pattern.replace("|", "\\|"))
    for always, in_thinking in (
        (family.refuses, family.refuses_in_thinking),
        (family.ignores, family.ignores_in_thinking),
    ):
        only_in_thinking = _listed(*(name for name in in_thinking if name not in always))
        yield "; ".join(filter(None, (_listed(*always), only_in_thinking and f"{only_in_thinking} while it thinks")))
    yield _listed(*filter(None, [family.thinking_effort]))


def _listed(*names: str) -> str:
    return ", ".join(f"`{name}`" for name in names)
