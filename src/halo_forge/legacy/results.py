"""Converts a result file of an earlier release.

A total is not spread over the problems here, because that would invent counts. The JSON is not yet validated, so
whatever has an unexpected type is left for the schema to refuse.
"""

from __future__ import annotations

from halo_forge.types import JSONObject

_ONLY_COMPILED = {"kind": "only_compiled", "what": "there are no tests, so answers were only compiled"}
_CONTINUES_IN_1_1 = "a higher --max-steps continues them"


def upgraded_result(result: JSONObject) -> JSONObject:
    caveats = result.get("caveats")
    if not isinstance(caveats, list) or not all(isinstance(caveat, dict) for caveat in caveats):
        return result

    caveats = [_with_current_advice(caveat, result.get("agent")) for caveat in caveats]
    lacks_note = all(caveat.get("kind") != _ONLY_COMPILED["kind"] for caveat in caveats)
    if result.get("judged_by") == "compile" and lacks_note:  # up to version 1.4
        caveats.append(_ONLY_COMPILED)
    return result | {"caveats": caveats}


def _with_current_advice(caveat: JSONObject, agent: object) -> JSONObject:
    """The first releases advised a higher step limit, but did not store what their episodes need to continue."""
    if caveat.get("kind") != "agent_step_limit" or not isinstance(agent, dict):
        return caveat
    if "continuable" not in agent:
        return caveat | {"advice": "a higher --max-steps needs a new --output"}
    if caveat.get("advice") == _CONTINUES_IN_1_1:
        return caveat | {"advice": f"{_CONTINUES_IN_1_1}, except in a training"}
    return caveat
