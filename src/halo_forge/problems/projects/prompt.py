"""Writes a project's prompt: task, files and answer format. `halo_forge.answers.edits` parses answers."""

from __future__ import annotations

from collections.abc import Iterable

from halo_forge.answers.code_blocks import whole_files
from halo_forge.types.project import Project, matches

_WHOLE = (
    "For each file that you change, write its path on a line, and below it the whole new file in a code block, or its "
    "edits."
)
# This comes before the task, because small models copy it into their answer if the prompt ends with it.
_EDITS = """You will work on the files of a project. An edit to a part of a file has this form:

<<<<<<< SEARCH
the lines as they are
=======
the new lines
>>>>>>> REPLACE"""


def project_prompt(task: str, project: Project, shown: Iterable[str] = ()) -> str:
    """The whole prompt. It has the editable files, and the other files that fit a path or pattern of `shown`."""
    patterns, paths = tuple(shown), project.paths()
    editable = [path for path in paths if project.is_editable(path)]
    others = [path for path in paths if path not in editable and any(matches(path, glob) for glob in patterns)]
    parts = [_EDITS, task.strip()]
    for heading, group in (("These files are only for you to read:", others), ("The files to work on:", editable)):
        if group:
            parts += [heading, whole_files({path: str(project.text(path)) for path in group})]
    allowed = f"You may change or create only {', '.join(project.editable)}."
    return "\n\n".join([*parts, f"{allowed} {_WHOLE}"])
