"""Reads the TOML file that defines an agent program (docs/reference/agents.md)."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import msgspec

from halo_forge._util.readers.files import read_toml
from halo_forge.advice import say
from halo_forge.errors import ToolchainError, UserError, did_you_mean, quote, quote_path
from halo_forge.types.episode import TOOL_ARGUMENT

_SHIPPED_DIRECTORY = Path(__file__).with_name("shipped")
_UNHASHED_KEYS = ("name", "install", "ignore")  # they don't affect an episode, so the digest omits them
_Text = Annotated[str, msgspec.Meta(pattern=r"\A[^\0]*\Z")]  # without NUL
_Word = Annotated[str, msgspec.Meta(pattern=r"\A[^\0\n]+\Z")]  # not empty, and on one line
_Variable = Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z_][A-Za-z0-9_]*\Z")]


class ProgramSettings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The keys of a program's TOML file.

    Attributes:
        needs: the programs to find on PATH; by default the first word of `command`.
        install: the installation command to suggest if a program is missing.
        read: further files and directories of this machine that the program can read.
        files: path below the home directory -> the content to write there.
        shell_tool, shell_argument: the tool with which the model runs a command, and its argument for the command.
        max_silence_s: after this time without an open request, the program counts as hung. The default is above the
            ten minutes that some programs allow one command.
        ignore: unknown request fields or item types that our API server (`Bridge`) may drop without a warning.
        reply_share: the least share of the context that the program is told a reply may take.
    """

    command: _Text
    name: _Word | None = None
    needs: tuple[_Word, ...] | None = None
    install: str | None = None
    read: tuple[_Word, ...] = ()
    env: dict[_Variable, _Text] = {}
    files: dict[_Word, str] = {}
    shell_tool: _Word | None = None
    shell_argument: _Word = TOOL_ARGUMENT
    max_silence_s: Annotated[float, msgspec.Meta(gt=0)] = 660.0
    ignore: tuple[_Word, ...] = ()
    reply_share: Annotated[float, msgspec.Meta(ge=0, le=0.5)] = 0.0


@dataclass(frozen=True, slots=True)
class Program:
    """An agent program's definition.

    Attributes:
        option: the option with which the user chose it, for messages.
        folder: where its file is. Relative paths start there.
    """

    name: str
    option: str
    folder: Path
    settings: ProgramSettings

    @property
    def digest(self) -> str:
        """A hash of the settings, independent of the file's comments and layout."""
        content = {key: value for key, value in msgspec.to_builtins(self.settings).items() if key not in _UNHASHED_KEYS}
        if self.folder == _SHIPPED_DIRECTORY:  # the revision of the prompts stands for it, so that stored runs resume
            content.pop("reply_share", None)
        return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:16]

    def error(self, fault: str) -> ToolchainError:
        """The error for a program that can't be run. `fault` continues the sentence that its `option` starts."""
        return ToolchainError(say(self.option, fault))


def shipped_programs() -> list[str]:
    """The names of the programs that halo-forge has a file for."""
    return sorted(path.stem for path in _SHIPPED_DIRECTORY.glob("*.toml"))


def read_program(name: str) -> Program:
    """Read the shipped program called `name`, or else the file at that path. Raises `UserError` if it is invalid."""
    option, shipped = say(f"[[--agent-program {quote_path(name)}]]"), shipped_programs()
    path = _SHIPPED_DIRECTORY / f"{name}.toml" if name in shipped else Path(name)
    if not os.path.lexists(path) and os.sep not in name and not path.suffix:
        raise UserError(option, f": there is no such program or file; give a TOML file, or one of {', '.join(shipped)}")
    content = read_toml(str(path), "halo-forge manual agents")
    settings = _validate_settings({key.replace("-", "_"): value for key, value in content.items()}, option)
    return Program(settings.name or path.stem, option, Path(os.path.abspath(path)).parent, settings)


def _validate_settings(content: Mapping[str, object], option: str) -> ProgramSettings:
    known_keys = ProgramSettings.__struct_fields__
    if (unknown_key := next((key for key in content if key not in known_keys), None)) is not None:
        raise UserError(option, f": there is no key {quote(unknown_key)}{did_you_mean(unknown_key, known_keys)}")
    command = content.get("command")
    if not isinstance(command, str) or not command.strip():
        raise UserError(option, ": it needs a command, as one string for bash; write command = '…'")
    for key in ("needs", "read", "ignore"):
        if isinstance(content.get(key), str):
            raise UserError(option, f": {key} has to be a list; put its value in [ ]")
    for key in ("env", "files"):
        table = content.get(key)
        for name, value in table.items() if isinstance(table, dict) else ():
            if not isinstance(value, str):
                raise UserError(option, f": {quote(name)} in {key} has to be a string; put it and its value in quotes")
    try:
        settings = msgspec.convert(content, ProgramSettings)
    except msgspec.ValidationError as error:
        raise UserError(option, f": {error}; 'halo-forge manual agents' describes the keys") from None
    for name in settings.files:
        if not name.startswith("~/") or ".." in Path(name).parts or name.endswith("/"):
            raise UserError(option, f": the file {quote(name)} has to be in the home directory; write it as ~/NAME")
    return settings
