"""Every field of a problem and every kind of caveat declares its use, and the code follows that."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from dataclasses import Field, dataclass, fields, replace
from pathlib import Path
from typing import Any

import pytest

import halo_forge
from halo_forge.problems.wire import to_wire
from halo_forge.results.caveats.answer_faults import AnswerFault
from halo_forge.types import (
    Case,
    Checker,
    Convention,
    CustomTest,
    Framework,
    Language,
    LimitOverrides,
    Match,
    OutputComparison,
    Problem,
    SamplingOverrides,
)
from halo_forge.types.calls import Calls
from halo_forge.types.caveat_kinds import CAVEAT_KINDS, LATER, Severity, caveat_kind
from halo_forge.types.problem_fields import Hashed, Sent, use_of
from halo_forge.types.project import Instance, MaskedFunction, Project, Tree

SOURCE = Path(halo_forge.__file__).parent


PLAIN = Problem("p", "p", Language.PYTHON)
CHECKER = Checker(Convention.KATTIS, {"a.py": ""}, "a.py")
PROJECT = Project(Tree(), editable=(), test="")
OTHER_VALUES: dict[str, Any] = {
    "language": Language.C, "cases": (Case("", ""),), "tests": "", "comparison": OutputComparison(Match.EXACT),
    "framework": Framework.PYTEST, "custom": CustomTest("true"), "preamble": "", "suffix": "", "needs_main": False,
    "sampling": SamplingOverrides(top_p=1.0), "limits": LimitOverrides(cpu_s=1), "checker": CHECKER,
    "interactor": CHECKER, "project": PROJECT, "own_work": PROJECT, "blank": MaskedFunction("f", 1, (), ""),
    "calls": Calls("f", ()), "instance": Instance("i", "a/b", "1234567", "", "", (), (), "pytest"),
}  # fmt: skip


@pytest.mark.parametrize("field", fields(Problem), ids=lambda field: field.name)
def test_a_field_changes_the_hash_if_it_declares_that(field: Field[Any]) -> None:
    changed = replace(PLAIN, **{field.name: OTHER_VALUES.get(field.name, "other")})
    assert (changed.hash == PLAIN.hash) == (use_of(field).hashed is Hashed.NO)


def test_a_field_that_declares_nothing_is_refused() -> None:
    @dataclass(frozen=True)
    class Later(Problem):
        new: int = 0

    with pytest.raises(TypeError, match="declare whether the field 'new'"):
        use_of(fields(Later)[-1])


def test_a_judge_server_gets_the_fields_that_are_declared_for_it() -> None:
    sent = to_wire(replace(PLAIN, needs_main=False, group="g"))["problem"]
    assert sent.keys() == {field.name for field in fields(Problem) if use_of(field).sent is Sent.YES}
    assert (sent["needs_main"], "group" in sent) == (False, False)


def kinds_in(file: Path) -> Iterator[str]:
    """The kinds that a module gives to a new caveat, as a text or as one of its constants."""
    if not re.search(r"[Cc]aveat\(|Finding\(", text := file.read_text()):
        return

    tree = ast.parse(text)
    constants = {ast.unparse(one.targets[0]): one.value for one in tree.body if isinstance(one, ast.Assign)}
    for call in ast.walk(tree):
        if isinstance(call, ast.Call) and call.args:
            kind = constants.get(ast.unparse(call.args[0]), call.args[0])
            makes_caveat = ast.unparse(call.func).endswith(("Caveat", "FileFinding", ".caveat", ".problem_caveat"))
            if makes_caveat and isinstance(kind, ast.Constant):
                yield str(kind.value).removesuffix(LATER)


def test_every_caveat_has_a_declared_kind() -> None:
    made = {kind for file in SOURCE.rglob("*.py") for kind in kinds_in(file)}
    assert {"no_main", "unread_key", "adapter_unused"} <= made  # each way to make one is found
    assert (made | set(AnswerFault)) - CAVEAT_KINDS.keys() == set()


def test_later_tries_have_the_severity_of_the_first_and_unknown_kinds_warn() -> None:
    assert caveat_kind("not_judged_later").severity is Severity.FAULT
    assert caveat_kind("from_a_plug_in").severity is Severity.WARNING
