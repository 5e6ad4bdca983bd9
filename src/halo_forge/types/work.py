"""`Work`: the data that a kind of task adds to a problem, as the rest of halo-forge sees it.

Hashes, stored runs and reports use only this interface. `halo_forge.types.project` has the built-in kinds of work, and
`halo_forge.tasks` sets them up and judges them.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol, runtime_checkable


@dataclass(frozen=True, slots=True)
class StoredWork:
    """The part of a problem's `Work` that a run stores for reports. None of it is used for judging.

    Attributes:
        reference: the reference solution, as a patch.
        reference_files: the files that it changes; ``None`` means the files named in the patch.
        tests: the source of the hidden tests, if it is one text.
        tests_to_fix: the tests that fail before the change, if the others are known to pass.
        original: the function that an answer has to write, as its repository has it.
    """

    reference: str | None = None
    reference_files: tuple[str, ...] | None = None
    tests: str | None = None
    tests_to_fix: tuple[str, ...] = ()
    original: str | None = None


@runtime_checkable
class Work(Protocol):
    """A tree of files that an answer changes, with its tests. It is frozen, and can be pickled.

    A subclass only has to implement `identity`.
    """

    __slots__ = ()

    @property
    def needs_agent(self) -> bool:
        """Whether the prompt does not show the files, so that a model has to explore them as an agent."""
        return True

    @property
    def shares_process(self) -> bool:
        """Whether the tests run in the answer's process, where it can forge a pass."""
        return True

    @property
    def function_name(self) -> str | None:
        """The function that an answer has to define, if the answer is a code block and not edits to files."""
        return None

    def identity(self) -> Mapping[str, object]:
        """Everything that affects a verdict or an episode, as JSON for `halo_forge.types.Problem.hash`."""

    def visible(self) -> object:
        """What identifies the files that an agent finds, as JSON. Stored episodes stay valid while it is the same."""
        return self.identity()

    def hidden_files(self) -> Mapping[str, str]:
        """The text of each file that an agent must not see, by its path. A text that is not known is empty."""
        return {}

    def stored(self) -> StoredWork:
        """The data that a run stores for reports."""
        return StoredWork()

    def described(self) -> Mapping[str, str | None]:
        """The sections that ``data show`` prints about the tests, keyed by heading."""
        return {}
