"""Protocols of other evaluation harnesses, by name. Each is declared in a file of its own."""

from __future__ import annotations

from collections.abc import Mapping

from halo_forge.answers.protocols import bigcode, evalplus, livecodebench, lm_eval
from halo_forge.answers.protocols.base import HarnessProtocol
from halo_forge.errors import UserError, closest

_ALL = (evalplus.PROTOCOL, lm_eval.PROTOCOL, bigcode.PROTOCOL, livecodebench.PROTOCOL)
PROTOCOLS: Mapping[str, HarnessProtocol] = {protocol.name: protocol for protocol in _ALL}


def find_protocol(name: str) -> HarnessProtocol:
    """The protocol called `name`."""
    if name in PROTOCOLS:
        return PROTOCOLS[name]
    near = closest(name, list(PROTOCOLS))
    hint = f" (did you mean {near}?)" if near else ""
    raise UserError(f"[[--protocol {name}]]: there is no such protocol{hint}; give one of {', '.join(PROTOCOLS)}")
