"""The types and limits that declarations need, and that would be slow to import from where they are used."""

import os
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Literal

from halo_forge.host import local_path

SCRIPTED = "scripted:"  # the prefix of a --model that replays answers from a file
SANDBOX_NAMES = ("auto", "strict", "confined")
DEFAULT_SAMPLES = 20
DEFAULT_KS = (1, 5, 10)
MAX_SAMPLES = 1_000_000
MAX_TRIES = 20
DEFAULT_BATCH = 8
SEED_LIMIT = 2**32  # the training libraries accept only seeds below this

GpuChoice = int | Literal["all"] | None
ReasoningEffort = Literal["none", "minimal", "low", "medium", "high", "xhigh", "max"]


class PromptStyle(StrEnum):
    """How a model is prompted with a problem."""

    AUTO = "auto"
    CHAT = "chat"
    COMPLETION = "completion"


def expand_user_path(value: object) -> object:
    """A path as a string, with ``~`` expanded. A `Path` would drop the trailing slash that marks a folder."""
    if isinstance(value, os.PathLike):
        value = os.fspath(value)
    if not isinstance(value, str):
        return value
    prefix = SCRIPTED if value.startswith(SCRIPTED) else ""
    return prefix + os.path.expanduser(local_path(value.removeprefix(prefix)))


class _ExpandsHome:
    """Stands for pydantic's ``BeforeValidator(expand_user_path)``, which ``--help`` must not import."""

    def __get_pydantic_core_schema__(self, source: Any, handler: Any) -> Any:
        from pydantic_core.core_schema import no_info_before_validator_function

        return no_info_before_validator_function(expand_user_path, handler(source))


PathName = Annotated[str | Path, _ExpandsHome()]
