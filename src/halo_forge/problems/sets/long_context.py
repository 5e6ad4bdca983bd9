"""The built-in set ``long-context``: can a model, on this back end, still use the start of a long prompt?

Each problem shows a generated Python module, and asks for a line that sets one of the constants in its first half. The
value cannot be guessed, and the module is not there when the answer runs. The lengths are the categories.
``long-context:N`` has only those up to N tokens. Several problems share a module, so they form a `Problem.group`.

Limits: lengths are measured with SmolLM2's tokenizer, and larger vocabularies need fewer tokens. The task is only to
find and copy a value, so that even a tiny model can do it. The set says nothing about how well a model programs.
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
LENGTHS = (500, 1000, 2000, 4000, 8000, 16000, 32000)  # prompt tokens; with the answer, each fits a power of two
_MODULE_COUNT = 8  # a paired significance test needs at least six that differ
_DEPTHS = (0.05, 0.2, 0.35, 0.5)  # position of each problem's constant, as a fraction of the module
_CHARACTERS_PER_TOKEN = 3.45
_OVERHEAD_TOKENS = 100  # the question and the chat template

_SERVICES = "walrus copper violin meadow falcon harbor lantern pepper glacier bamboo saddle tulip".split()  # noqa: SIM905
# Three of these words make the name of a function.
_ACTIONS = "get find read load count check scale round match merge parse update".split()  # noqa: SIM905
_OWNERS = "user order price stock route batch cache frame image layer queue block table field token file".split()  # noqa: SIM905
_MEASURES = "size rate cost limit score level width depth index total weight length".split()  # noqa: SIM905
_FUNCTION_TEMPLATES = (
    "def {name}({owner}, offset):\n    return {owner}.{measure} + offset\n",
    "def {name}(items):\n    return sum({owner}.{measure} for {owner} in items)\n",
    "def {name}({owner}):\n    if {owner} is None:\n        return None\n    return {owner}.{measure}\n",
    "def {name}({owner}, value):\n    {owner}.{measure} = value\n",
)
_MODULE = "Here is a Python module.\n\n```python\n{source}```\n\n"
_TASK = "Write one line of Python that sets {name} to the number that it has in the module."


def load(number: str | None = None) -> ProblemSet:
    """The problems of up to `number` tokens, or all of them."""
    max_tokens = LENGTHS[-1] if number is None else _parse_token_limit(number)
    lengths = [length for length in LENGTHS if length <= max_tokens]
    problems = (
        problem for length in lengths for module in range(_MODULE_COUNT) for problem in _problems(length, module)
    )
    name = NAME if number is None else f"{NAME}-{lengths[-1]}"
    return ProblemSet(name, f"halo-forge {__version__}", tuple(problems))


def _parse_token_limit(number: str) -> int:
    if number.isascii() and number.isdigit() and len(number) < 10 and int(number) >= LENGTHS[0]:
        return int(number)
    raise ProblemFileError(
        f"{NAME}:N takes a number of tokens, {LENGTHS[0]} or more, not {quote(number)}; try {NAME}:{LENGTHS[3]}"
    )


def _problems(length: int, number: int) -> Iterator[Problem]:
    module = f"{length}/{number + 1}"  # the module's id, which also seeds its random choices
    parts = list(_functions(module, int((length - _OVERHEAD_TOKENS) * _CHARACTERS_PER_TOKEN)))
    names = [f"{service}_port" for service in sorted(_SERVICES, key=partial(_stable_hash, module))[: len(_DEPTHS)]]
    values = {name: 1000 + _stable_hash(module, name) % 9000 for name in names}
    for name, depth in zip(names, _DEPTHS, strict=True):
        parts.insert(int(depth * len(parts)), f"{name} = {values[name]}\n")
    shared_prefix = _MODULE.format(source="\n\n".join(parts))
    for name, value in values.items():
        yield Problem(
            id=f"{module}/{name}",
            prompt=shared_prefix + _TASK.format(name=name),
            language=Language.PYTHON,
            category=f"{length} tokens",
            tests=f"assert {name} == {value}\n",
            solution=f"```python\n{name} = {value}\n```",
            concept=module,
            group=module,
            shared_characters=len(shared_prefix),
            prompt_tokens=length,
        )


def _functions(module: str, characters: int) -> Iterator[str]:
    """Yield the source of distinct functions until the budget of `characters` is used up."""
    shuffled = sorted((_stable_hash(module, "_".join(words)), words) for words in product(_ACTIONS, _OWNERS, _MEASURES))
    for rank, (action, owner, measure) in shuffled:
        template = _FUNCTION_TEMPLATES[rank % len(_FUNCTION_TEMPLATES)]
        source = template.format(name=f"{action}_{owner}_{measure}", owner=owner, measure=measure)
        characters -= len(source) + len("\n\n")
        if characters < 0:
            return
        yield source


def _stable_hash(module: str, key: str) -> int:
    """A reproducible pseudo-random number. The `random` module may give other numbers in another Python version."""
    return int.from_bytes(hashlib.sha256(f"{module}/{key}".encode()).digest()[:8])
