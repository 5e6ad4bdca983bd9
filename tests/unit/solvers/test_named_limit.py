"""Whether a prompt tells the model its step limit, which keeps a run from continuing at a higher one."""

from __future__ import annotations

import pytest

from halo_forge.solvers.agent.config import default_agent_config
from halo_forge.types.episode import AgentFormat


@pytest.mark.parametrize(
    ("system_prompt", "is_named"),
    [
        (None, False),
        ("You have 40 steps.", True),
        ("Use at most 40 shell commands.", True),
        ("Your step limit is 40.", True),
        ("{{ step_limit - n_model_calls }} are left.", True),
        ("Follow these 3 steps. Keep lines below 40 characters, and expect 140 commands to exist.", False),
    ],
)
def test_the_limit_is_found_as_a_variable_or_in_words(system_prompt: str | None, is_named: bool) -> None:
    assert default_agent_config(AgentFormat.TOOLS).mentions_step_limit(40, system_prompt) is is_named
