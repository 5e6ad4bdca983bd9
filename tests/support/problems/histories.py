"""Git repositories with a history, for the tasks that are made from commits."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path


def git(repository: Path, *arguments: str, day: str = "2026-01-01") -> str:
    """Run git without the user's settings, and return its output."""
    dates = dict.fromkeys(("GIT_AUTHOR_DATE", "GIT_COMMITTER_DATE"), f"{day}T12:00:00Z")
    env = {**os.environ, **dates, "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
    command = ["git", "-C", str(repository), "-c", "user.name=A", "-c", "user.email=a@example.org", *arguments]
    return subprocess.run(command, env=env, check=True, capture_output=True, text=True).stdout.strip()


def write(directory: Path, files: Mapping[str, str | None]) -> None:
    """Write files by their relative paths. ``None`` deletes one."""
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        if text is None:
            (directory / path).unlink()
        else:
            (directory / path).write_text(text)


def commit(repository: Path, message: str, files: Mapping[str, str | None], day: str = "2026-01-01") -> str:
    """Commit these files in a repository, which is created if it is missing. Returns the id of the commit's task."""
    write(repository, files)
    if not (repository / ".git").exists():
        git(repository, "init", "-q", "-b", "main")
    git(repository, "add", "--", *files)
    git(repository, "commit", "-q", "-m", message, day=day)
    return git(repository, "rev-parse", "HEAD")[:10]


def counting_history(repository: Path) -> dict[str, str]:
    """The repository of the set in ``tests/golden/earlier/f7b5bedd/counting``. Returns the ids of its three tasks.

    Its commits have the same hashes on every machine, so that set can grow from it.
    """
    source, test, ids = "", "import count\n", {}
    for name, number in (("zero", 0), ("one", 1), ("two", 2), ("three", 3)):
        source += f"{name} = {number}\n"
        test += f'print("ok" if vars(count).get("{name}") == {number} else "not ok", "- {name}")\n'
        message = f"Define {name} in the module count, with the value {number}"
        ids[name] = commit(
            repository, message, {"count.py": source, "tests/check.py": f'{test}print("1..{number + 1}")\n'}
        )
    del ids["zero"]  # has no parent
    return ids
