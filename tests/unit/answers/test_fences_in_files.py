"""A whole file stays whole if it has fences of its own, although only three backticks enclose it."""

from __future__ import annotations

import pytest

from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import extract_code
from halo_forge.types import Language, Problem, Sample
from halo_forge.types.project import Project, Tree

DOCSTRING = 'def f():\n    """Do it.\n\n{}\n    """\n    return 1\n'
PROGRAMS = {
    "a lone fence": DOCSTRING.format("    ```"),
    "an example that is not closed": DOCSTRING.format("    ```python\n    f()"),
    "a second example in the first": DOCSTRING.format("    ```python\n    f()\n    ```python\n    f()\n    ```"),
    "a backtick too many": DOCSTRING.format("    ```name`` is a name."),
    "an example on one line": DOCSTRING.format("``` [section of a file]\nkey = 1```"),
}
DOCUMENTS = {
    "an example below a heading": "# Keys\n```\na.pem  the root\n```\nThat is all.\n",
    "an example at the end": "# Keys\n```\na.pem  the root\n```\n",
    "an example between blank lines": "A letter\n\n```\n\nDear all\n\n```\n",
    "a lone fence in a list": "* Install it\n   make install\n   ```\n\n* Run it\n",
    "examples in a longer fence": "````{note}\nOne\n```\na\n```\n\nTwo\n\n```\nb\n```\n````\n\nEnd.\n",
    "a template": "{% if a %}\n```text\na\n```{% endif %}\n\n```text\nb\n```\n",
}
FILES = {name: ("a.py", "python", text) for name, text in PROGRAMS.items()}
FILES |= {name: ("a.md", "markdown", text) for name, text in DOCUMENTS.items()}
AFTERWARDS = {
    "nothing": ("", {}),
    "prose": ("\nThat is all.\n", {}),
    "a command": ("\nRun it with:\n\n```\nmake\n```\n", {}),
    "a file": ("\nb.py\n```python\nb = 2\n```\n", {"b.py": "b = 2\n"}),
}


@pytest.mark.parametrize(("after", "others"), AFTERWARDS.values(), ids=AFTERWARDS)
@pytest.mark.parametrize(("path", "tag", "text"), FILES.values(), ids=FILES)
def test_a_file_of_a_project(path: str, tag: str, text: str, after: str, others: dict[str, str]) -> None:
    problem = Problem("a", "", Language.PYTHON, project=Project(Tree(), (path, "b.py"), ""))
    assert edited_files(problem, Sample("a", 0, f"{path}\n```{tag}\n{text}```\n{after}")) == {path: text, **others}


@pytest.mark.parametrize("text", PROGRAMS.values(), ids=PROGRAMS)
def test_a_program_of_its_own(text: str) -> None:
    assert extract_code(f"Here:\n\n```python\n{text}```\n\nThat is all.", "python") == text
