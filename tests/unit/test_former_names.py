"""What has been renamed can be imported under its released name."""

import subprocess
import sys
from importlib import import_module

import pytest


@pytest.mark.parametrize(
    ("former", "now"),
    [
        ("benchmark.Pipeline", "runs.pipeline.Pipeline"),
        ("hub.hub_errors", "hub_errors.hub_errors"),
        ("judging_client.JudgingClient", "judge.client.JudgingClient"),
        ("protocols.base.Protocol", "protocols.base.HarnessProtocol"),
        ("report.raft_run.RaftRun", "raft.record.RaftRun"),
        ("summary.summarize", "results.summary.summarize"),
        ("types.Comparison", "types.OutputComparison"),
    ],
)
def test_a_former_name_is_the_same_thing(former: str, now: str) -> None:
    old, new = (name.rpartition(".") for name in (former, now))
    assert getattr(import_module(f"halo_forge.{old[0]}"), old[2]) is getattr(
        import_module(f"halo_forge.{new[0]}"), new[2]
    )


def test_the_former_module_compare_does_not_hide_the_function() -> None:
    program = (
        "from halo_forge.compare import compare, obstacles; import halo_forge as hf; hf.compare('a.json', 'b.json')"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert "a.json" in done.stderr.splitlines()[-1]
