"""Gives stored results the verdicts of this installation's judge, for the commands that compare them."""

from __future__ import annotations

import threading
from collections.abc import Mapping, Sequence
from typing import Any

from halo_forge.advice import say
from halo_forge.errors import Cancelled, HaloForgeError, quote_path
from halo_forge.results.revisions import describe_judges, has_other_revision
from halo_forge.results.schema import Result
from halo_forge.types.events import Finished, Listener, Note, without_events


def with_one_judge(results: Sequence[Result], listener: Listener, cancel: threading.Event) -> list[Result]:
    """`results`, in which those of another revision are judged again. They are rewritten in their place."""
    return [with_current_judge(result, listener, cancel) for result in results]


def with_current_judge(result: Result, listener: Listener, cancel: threading.Event) -> Result:
    """`result` with this installation's verdicts, or unchanged if its answers cannot be judged here."""
    if not has_other_revision(result) or result.unfinished:
        return result
    return updated(result, {}, f"its verdicts come from {describe_judges(result)}", listener, cancel)


def updated(
    result: Result, options: Mapping[str, Any], why: str, listener: Listener, cancel: threading.Event
) -> Result:
    """Do what ``benchmark update`` does with these `options`. If that is impossible, `result` is returned."""
    from halo_forge.runs.child import execute_in_child  # slow to import, and most comparisons do not need it
    from halo_forge.runs.updating import has_stored_answers, update_spec

    if not has_stored_answers(result):
        return result
    try:
        with update_spec(result, options) as spec:
            listener(Note(f"note: {quote_path(result.path)} is updated, because {why}"))
            after = execute_in_child(spec, without_events(listener, Finished), cancel)
    except Cancelled:
        raise
    except HaloForgeError as error:
        listener(Note(say(f"note: {quote_path(result.path)} was not judged again: ", error)))
        return result
    return after.model_copy(update={"path": result.path, "name": result.name})
