"""Lets results, plans and comparisons show themselves, for example in a notebook.

These types lie below `halo_forge.report`, which words them. So they name their renderer like an entry point, and it is
loaded when somebody looks at them.
"""

from pkgutil import resolve_name


def render(renderer: str, value: object) -> str:
    """Call `renderer`, such as ``"halo_forge.report.plan_text:full_text"``, with `value`."""
    text: str = resolve_name(renderer)(value)
    return text
