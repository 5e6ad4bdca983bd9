"""Checks the flags that ``--engine-option args=…`` passes to the user's llama-server.

A flag is refused if it would open the server to others, or if the result would then describe another run than the one
that took place. The server's own ``--help`` supplies each flag's other spellings, and says which ones are for sampling.
An unknown flag is left to the server, which refuses it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from halo_forge.advice import say
from halo_forge.errors import ModelError

_SAMPLING = say("halo-forge sets and records the sampling; give its own options, such as [[--temperature]]")
# A pattern for a flag's long name -> why it is refused.
_REFUSED = {
    r"host|port|reuse-port|path|api-.*|ssl-.*|cors-.*|rpc|props|tools.*|agent|.*mcp.*|(web)?ui.*|media-path|models-.*"
    r"|slot-save-path": "it could open the server to other programs",
    r"model|model-url|docker-repo|hf-(repo|file)(-v)?|alias|lora.*|control-vector.*|(?!spec-).*-default|fim-.*": (
        "the result would name another model than the one that answers; start the server yourself, and give its URL"
    ),
    r"hf-token": "the result would record the token; set HF_TOKEN",
    r"ctx-size|kv-unified-per-slot": say("give [[--engine-option context=N]], which counts for each sample"),
    r"parallel": say("give [[--engine-option slots=N]]"),
    r"(no-)?kv-unified": say("give [[--engine-option kv_unified=on]] or off"),
    r"chat-template.*|no-jinja|skip-chat-parsing": say(
        "give [[--engine-option chat_template=FILE]], or [[--thinking]]"
    ),
    r"reasoning.*": say("give [[--thinking]], [[--think-budget]] or [[--reasoning-effort]]"),
    r"predict|reverse-prompt|special|context-shift|embeddings?|rerank": (
        say("it would change where answers end or what they contain; give [[--max-tokens]] or [[--stop]]")
    ),
    r"log-.*|help|version": "halo-forge reads the server's output",
}
_FLAG = re.compile(r"--?[A-Za-z][\w.-]*")
_HELP_ENTRY = re.compile(r"(?:-[\w.-]+, +)*-[\w.-]+")  # "-c,    --ctx-size" in "-c,    --ctx-size N   size of …"
_ONLY_FOR_SPEED = "--backend-sampling"  # it is listed with the samplers


def check_args(args: Sequence[str], help_text: str) -> None:
    """Raise `ModelError` for the first flag that is refused."""
    for flag, spellings, section in _flags(args, help_text):
        # The help lists a flag together with its opposite.
        names = [name.lstrip("-") for name in spellings if ("-no-" in name) == ("-no-" in flag)]
        reasons = [why for pattern, why in _REFUSED.items() if any(re.fullmatch(pattern, name) for name in names)]
        if "sampling" in section and _ONLY_FOR_SPEED not in spellings:
            reasons.append(_SAMPLING)
        if reasons:
            raise ModelError(f"[[--engine-option args]]: {flag} is not passed on: ", reasons[0])


def has_draft_model(args: Sequence[str], help_text: str) -> bool:
    """Whether a second model, or a part of the first, drafts tokens. A saved slot lacks its cache."""
    names = [name for _, spellings, _ in _flags(args, help_text) for name in spellings]
    return any(re.search(r"(model|repo)-draft|^(?!-).*\b(draft-|mtp)", word) for word in (*names, *args))


def _flags(args: Sequence[str], help_text: str) -> Iterator[tuple[str, list[str], str]]:
    """Each flag among `args`, with all its spellings, and the title of its section in the help."""
    known: dict[str, tuple[list[str], str]] = {}
    section = ""
    for line in help_text.splitlines():
        if line.startswith("-----"):
            section = line
        elif entry := _HELP_ENTRY.match(line):
            spellings = entry[0].replace(",", " ").split()
            known |= dict.fromkeys(spellings, (spellings, section))

    for word in args:
        if flag := _FLAG.fullmatch(word.partition("=")[0]):
            name = flag[0].replace("_", "-")  # as llama-server reads it
            yield name, *known.get(name, ([name], ""))
