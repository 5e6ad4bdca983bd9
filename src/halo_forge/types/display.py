"""Lets results, plans and comparisons show themselves, for example in a notebook.

These types may not import `halo_forge.report`, which formats them, because it is in a higher layer. So they name their
renderer as a ``module:function`` string, which is imported only when an object is displayed.
"""

from pkgutil import resolve_name


def render(renderer: str, value: object) -> str:
    """Call `renderer`, such as ``"halo_forge.report.content.plan_text:full_text"``, with `value`."""
    text: str = resolve_name(renderer)(value)
    return text
