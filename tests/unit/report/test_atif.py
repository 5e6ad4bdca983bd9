"""Steps of an episode in the Agent Trajectory Interchange Format."""

from __future__ import annotations

from halo_forge.report.files.atif import _agent_step
from halo_forge.types.episode import Call, Step


def test_calls_without_an_id_get_different_ones() -> None:
    step = Step("", (Call("", "ls"), Call("", "pwd"), Call("own", "true")))
    ids = [call["tool_call_id"] for call in _agent_step(step, 3, None)["tool_calls"]]
    assert ids == ["call_3_1", "call_3_2", "own"]
