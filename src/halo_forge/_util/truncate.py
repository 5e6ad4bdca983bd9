"""Shortens long texts before they are stored or shown, and marks where they were cut."""

MAX_OUTPUT_CHARS = 4_000  # characters stored of one input or output of a program
CUT = "\n[…]"  # marks the end of a text that was cut


def truncate(text: str, max_chars: int = MAX_OUTPUT_CHARS) -> str:
    """The first `max_chars` characters of `text`, followed by `CUT` if there are more."""
    return text if len(text) <= max_chars else text[:max_chars] + CUT
