"""The built-in set ``long-context``: can a model, on this back end, still use the start of a long prompt?

Each problem shows a generated Python module, and asks for a line that sets one of the constants in its first half. The
value cannot be guessed, and the module is not there when the answer runs. The lengths are the categories.
``long-context:N`` has only those up to N tokens. Several problems share a module, so they form a `Problem.group`.

Limits: a length is that for SmolLM2's tokenizer, and larger vocabularies need fewer tokens. The task is only to find
and to copy, so that even a tiny model can do it. The set says nothing about how well a model programs.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from functools import partial
from itertools import product

from halo_forge.errors import ProblemFileError, quote
from halo_forge.problems.base import ProblemSet
from halo_forge.types import Language, Problem
from halo_forge.version import __version__

NAME = "long-context"
LENGTHS = (500, 1000, 2000, 4000, 8000, 16000, 32000)  # tokens of a prompt; with an answer, each fits a power of two
_MODULES = 8  # of each length; a paired test needs at least six that differ
_DEPTHS = (0.05, 0.2, 0.35, 0.5)  # where in its module the constant of each problem is
_CHARACTERS_PER_TOKEN = 3.45
_TOKENS_OF_TASK = 100  # with a chat template

_SERVICES = "walrus copper violin meadow falcon harbor lantern pepper glacier bamboo saddle tulip".split()  # noqa: SIM905
# Three of these words make the name of a function.
_ACTIONS = "get find read load count check scale round match merge parse update".split()  # noqa: SIM905
_OWNERS = "user order price stock route batch cache frame image layer queue block table field token file".split()  # noqa: SIM905
_MEASURES = "size rate cost limit score level width depth index total weight length".split()  # noqa: SIM905
_FUNCTIONS = (
    "def {name}({owner}, offset):\n    return {owner}.{measure} + offset\n",
    "def {name}(items):\n    return sum({owner}.{measure} for {owner} in items)\n",
    "def {name}({owner}):\n    if {owner} is None:\n        return None\n    return {owner}.{measure}\n",
    "def {name}({owner}, value):\n    {owner}.{measure} = value\n",
)
_MODULE = "Here is a Python module.\n\n```python\n{source}```\n\n"
_TASK = "Write one line of Python that sets {name} to the number that it has in the module."


def load(number: str | None = None) -> ProblemSet:
    """The problems of up to `number` tokens, or all of them."""
    max_tokens = LENGTHS[-1] if number is None else _tokens(number)
    lengths = [length for length in LENGTHS if length <= max_tokens]
    problems = (problem for length in lengths for module in range(_MODULES) for problem in _problems(length, module))
    name = NAME if number is None else f"{NAME}-{lengths[-1]}"
    return ProblemSet(name, f"halo-forge {__version__}", tuple(problems))


def _tokens(number: str) -> int:
    if number.isascii() and number.isdigit() and len(number) < 10 and int(number) >= LENGTHS[0]:
        return int(number)
    raise ProblemFileError(
        f"{NAME}:N takes a number of tokens, {LENGTHS[0]} or more, not {quote(number)}; try {NAME}:{LENGTHS[3]}"
    )


def _problems(length: int, number: int) -> Iterator[Problem]:
    module = f"{length}/{number + 1}"
    parts = list(_functions(module, int((length - _TOKENS_OF_TASK) * _CHARACTERS_PER_TOKEN)))
    names = [f"{service}_port" for service in sorted(_SERVICES, key=partial(_draw, module))[: len(_DEPTHS)]]
    values = {name: 1000 + _draw(module, name) % 9000 for name in names}
    for name, depth in zip(names, _DEPTHS, strict=True):
        parts.insert(int(depth * len(parts)), f"{name} = {values[name]}\n")
    start = _MODULE.format(source="\n\n".join(parts))
    for name, value in values.items():
        yield Problem(
            id=f"{module}/{name}",
            prompt=start + _TASK.format(name=name),
            language=Language.PYTHON,
            category=f"{length} tokens",
            tests=f"assert {name} == {value}\n",
            solution=f"```python\n{name} = {value}\n```",
            concept=module,
            group=module,
            shared_characters=len(start),
            prompt_tokens=length,
        )


def _functions(module: str, characters: int) -> Iterator[str]:
    """The sources of as many different functions as fit into so many characters."""
    drawn = sorted((_draw(module, "_".join(words)), words) for words in product(_ACTIONS, _OWNERS, _MEASURES))
    for draw, (action, owner, measure) in drawn:
        template = _FUNCTIONS[draw % len(_FUNCTIONS)]
        source = template.format(name=f"{action}_{owner}_{measure}", owner=owner, measure=measure)
        characters -= len(source) + len("\n\n")
        if characters < 0:
            return
        yield source


def _draw(module: str, key: str) -> int:
    """A pseudo-random number that never changes. Those of `random` may change between Python versions."""
    return int.from_bytes(hashlib.sha256(f"{module}/{key}".encode()).digest()[:8])
