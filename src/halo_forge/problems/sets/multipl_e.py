"""MultiPL-E: HumanEval and MBPP in other languages.

Cassano et al., "MultiPL-E: A Scalable and Polyglot Approach to Benchmarking Neural Code Generation", 2022,
arXiv:2208.08227. The keys are ``name``, ``language``, ``prompt``, ``tests`` and, optionally, ``stop_tokens``, which cut
the completions of base models. The published files have no reference solutions. If a file has one under
``canonical_solution``, it is read as a completion.

The prompt ends inside the function that the model has to write. The tests continue from there, and most of them begin
with the function's closing brace. A problem's id is its ``name``. `Problem.entry_point` is the function in that name,
spelt as in the prompt.
"""

from __future__ import annotations

import re

from pydantic import Field

from halo_forge._util.readers.files import Record, Source
from halo_forge.errors import quote
from halo_forge.problems.base import Format
from halo_forge.problems.records.fields import Characters, Code, Label, StrictRecord, checked
from halo_forge.types import JSONObject, Language, Problem, SampleForm

LANGUAGES = {language.info.extension: language for language in Language} | {"go_test.go": Language.GO}
_HALO_FORGE_ONLY_KEYS = frozenset({"id", "entry_point", "framework", "prompt_is_code"})
_IGNORED_KEYS = frozenset({"doctests", "original", "prompt_terminology"})


class MultiplERecord(StrictRecord):
    name: Label
    language: Label
    prompt: Code
    tests: Code
    stop_tokens: list[Characters] = Field(default=[])
    canonical_solution: Code | None = None


def to_problem(record: Record, source: Source) -> Problem:
    fields = checked(MultiplERecord, record, source)
    if fields.language not in LANGUAGES:
        message = f"MultiPL-E's {quote(fields.language)} cannot be judged; these can: {', '.join(sorted(LANGUAGES))}"
        raise source.invalid(message, record)
    entry_point = _entry_point(fields.name, fields.prompt)
    if entry_point is None and LANGUAGES[fields.language] is Language.BASH:
        raise source.invalid("no function of the prompt has the name after the number in 'name'; correct it", record)
    return Problem(
        id=fields.name,
        prompt=fields.prompt,
        language=LANGUAGES[fields.language],
        tests=fields.tests,
        entry_point=entry_point,
        prompt_is_code=True,
        stop=tuple(filter(None, fields.stop_tokens)),
        solution=fields.canonical_solution,
        solution_form=SampleForm.COMPLETION,
    )


def _entry_point(name: str, prompt: str) -> str | None:
    """The function under test: for ``HumanEval_0_add_two``, ``add_two`` or its camel case, as spelt in the prompt.

    The last match counts, because comments before the function may use a different spelling.
    """
    match = re.fullmatch(r"[A-Za-z]+_[0-9]+_(\w+)", name)
    if match is None:
        return None
    snake = match[1]
    first, *others = snake.split("_")
    camel = first + "".join(word[:1].upper() + word[1:] for word in others)
    spellings = (snake, camel, camel[:1].upper() + camel[1:])
    matches = re.findall(rf"\b(?:{'|'.join(spellings)})\b(?=\s*[(<])", prompt)
    return matches[-1] if matches else None


def _recognises(first: JSONObject) -> bool:
    """Whether the file is MultiPL-E's: it has a key that only MultiPL-E uses, or no key that only halo-forge uses."""
    return not {*_IGNORED_KEYS, "stop_tokens"}.isdisjoint(first) or _HALO_FORGE_ONLY_KEYS.isdisjoint(first)


FORMAT = Format(
    keys=frozenset(MultiplERecord.model_fields) | _IGNORED_KEYS,
    recognises=_recognises,
    to_problem=to_problem,
    required=frozenset({"name", "language", "tests"}),
)
