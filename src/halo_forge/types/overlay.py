"""`Overlay`: what ``--with-files`` and ``--without-files`` change in each workspace. It is no part of a problem."""

from __future__ import annotations

from dataclasses import dataclass

from halo_forge.types.project import Tree


@dataclass(frozen=True, slots=True)
class Overlay:
    """Files for an agent to read, such as instructions and skills.

    Attributes:
        tree: the files to add. They replace those with the same paths.
        without: patterns as in ``.gitignore``. The task's own files that match are removed first.
        folder: the name of the folder that `tree` is from.
    """

    tree: Tree
    without: tuple[str, ...] = ()
    folder: str = ""

    @property
    def digest(self) -> str | None:
        """Identifies the added files; ``None`` if there are none."""
        return self.tree.digest[:16] if self.tree.files else None

    @property
    def label(self) -> str:
        """The words that follow the model's name, such as ``with rules-3fa2c1 without CLAUDE.md``."""
        added = [f"with {self.folder}-{self.digest[:6]}"] if self.digest else []
        removed = [f"without {','.join(self.without)}"] if self.without else []
        return " ".join([*added, *removed])
