"""What becomes of the replies of the model of ``--describe``."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator
from types import SimpleNamespace

import pytest

from halo_forge.data.from_repo.commits.change import Change
from halo_forge.data.from_repo.commits.fairness import describing
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.models.messages import Reply, Request
from halo_forge.models.registry import find_model
from halo_forge.types.events import ignore
from halo_forge.types.project import Roles, Tree

LINE = "return sum(price for price in prices if price > 0)"
FILES = {"a.py": f"def total_of_all(prices, tax=0.0):\n    {LINE}\n", "test_a.py": "assert total_of_all([-1]) == 0\n"}
QUOTES = f"<task>Write `{LINE}`.</task>"
FAIR = "Add `def total_of_all(prices, tax=0.0):`, which ignores negative prices."


@pytest.mark.parametrize(
    ("replies", "wanted"),
    [
        ([f"I use <task> tags.\n<task>\n{FAIR}\n</task>", "It is complete."], FAIR),
        ([QUOTES, f"<task>{FAIR}</task>", QUOTES, QUOTES], FAIR),
        (["<task>Add a total.</task>", f"<task>{FAIR}</task>"], FAIR),
        (["<task>Add a total.</task>", "<reject>Its test needs a private detail.</reject>"], Reason.REJECTED),
        ([QUOTES, QUOTES], Reason.NOT_DESCRIBED),
        (["<task>It was cut off"], Reason.NOT_DESCRIBED),
        (["<reject>It tests a private detail.</reject>"], Reason.REJECTED),
    ],
)
def test_a_description_counts_unless_it_quotes_the_change(
    monkeypatch: pytest.MonkeyPatch, replies: list[str], wanted: str
) -> None:
    waiting = list(replies)

    def reply(requests: Iterable[Request], cancel: threading.Event) -> Iterator[Reply]:
        for request in requests:
            assert f"+    {LINE}" in request.prompt.messages[0].content
            yield Reply(request.prompt.id, 0, waiting.pop(0))

    monkeypatch.setattr(
        describing, "open_engine", lambda _: SimpleNamespace(reply=reply, info=SimpleNamespace(name="m"))
    )
    describer = describing.Describer(find_model("http://localhost:1/v1#m"), ignore, threading.Event())
    change = Change.of(Tree(), Tree({path: text.encode() for path, text in FILES.items()}), list(FILES), Roles())
    found = describer.describe("id", change, "wip", ["test_a"])
    assert (found.reason if isinstance(found, LeftOut) else found, waiting) == (wanted, [])


def test_a_change_that_is_too_long_to_describe_is_known_before_its_tests_run() -> None:
    def change_with(lines: int) -> Change:
        return Change.of(Tree(), Tree({"test_a.py": b"assert total_of_all([]) == 0\n" * lines}), ["test_a.py"], Roles())

    assert [describing.can_be_described(change_with(lines), "wip") for lines in (100, 2000)] == [True, False]


def test_the_user_is_told_where_the_code_goes() -> None:
    assert describing.destination_note(find_model("https://example.org/v1#m")).endswith(
        "sent to https://example.org/v1"
    )
    assert "on this machine" in describing.destination_note(find_model("smollm2-135m"))
