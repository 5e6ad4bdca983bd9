"""Finds out which files of ``--with-files`` have reached the model, and warns early of those that have not.

Each agent program reads other file names. So this looks for a file's text in what the model was sent.
"""

from __future__ import annotations

import json
import logging
import re
import threading
from collections.abc import Iterator
from dataclasses import replace

from halo_forge._util.readers.decoding import decode
from halo_forge.errors import first_few
from halo_forge.solvers.conversation import conversation
from halo_forge.solvers.episodes.parallel import Ask, Play
from halo_forge.solvers.stored_requests import new_texts
from halo_forge.types import Problem, Sample
from halo_forge.types.episode import Episode
from halo_forge.types.project import Tree

_log = logging.getLogger(__name__)

_FIRST_EPISODES = 3
_SKILL = "SKILL.md"
_MAX_LINES = 50  # of a file, evenly spread, that are looked for
_FRONT_MATTER = re.compile(r"\A---\r?\n.*?\n---\r?\n(?=\s*\S)", re.DOTALL)


class SeenFiles:
    """Plays episodes with `play`, and records `Episode.seen_files`. Safe to use from several threads at once."""

    def __init__(self, play: Play, added: Tree) -> None:
        self._play = play
        self._lines = {path: lines for path in _to_read(added) if (lines := _lines_of(added.files[path]))}
        self._unseen = set(self._lines)
        self._episodes = 0
        self._lock = threading.Lock()

    def play(self, ask: Ask, problem: Problem, index: int, lane: int) -> Sample:
        sample = self._play(ask, problem, index, lane)
        if sample.episode is None or sample.error is not None:
            return sample

        sent = _sent_text(sample.episode)
        seen = {path: _is_mostly_in(lines, sent) for path, lines in self._lines.items()}
        with self._lock:
            self._episodes += 1
            self._unseen -= {path for path, is_seen in seen.items() if is_seen}
            if self._episodes == _FIRST_EPISODES and self._unseen:
                _log.warning(
                    "the model saw %s in none of the first %d episodes; check which file names the agent reads",
                    first_few(sorted(self._unseen), 3),
                    _FIRST_EPISODES,
                )
        return replace(sample, episode=replace(sample.episode, seen_files=seen))


def _to_read(added: Tree) -> Iterator[str]:
    """The files that are meant to reach the model. A skill's licence and references are opened only if needed."""
    skills = tuple(path.removesuffix(_SKILL) for path in added.files if path.endswith(f"/{_SKILL}"))
    for path in added.files:
        is_script = path in added.executable and not path.endswith(".md")
        if path.endswith(f"/{_SKILL}") or not (is_script or path.startswith(skills)):
            yield path


def _lines_of(content: bytes) -> list[str]:
    """The lines to look for; none in a binary file. Programs list a skill's front matter even if it is never used."""
    # Windows PowerShell saves UTF-16. A program that takes it for UTF-8 sends no readable text.
    text = decode(content, "replace")
    if "\0" in text:
        return []

    body = _FRONT_MATTER.sub("", text)
    lines = list(filter(None, map(str.strip, body.splitlines())))
    return lines[:: len(lines) // _MAX_LINES + 1]


def _is_mostly_in(lines: list[str], sent: str) -> bool:
    """Programs number the lines, remove comments, or wrap a command's output in JSON, so half of the text will do."""
    found = (line for line in lines if line in sent or json.dumps(line)[1:-1] in sent)
    return 2 * sum(map(len, found)) >= sum(map(len, lines))


def _sent_text(episode: Episode) -> str:
    if episode.has_requests:
        return "\n".join(text for step in episode.steps if step.request for text in new_texts(step.request).values())
    before_last_reply = replace(episode, steps=episode.steps[:-1])  # no request followed the last commands
    return "\n".join(message.content for message in conversation(before_last_reply))
