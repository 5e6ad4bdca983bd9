"""What released versions offer keeps working: their names can be imported, and their commands have their options."""

import subprocess
import sys
import tomllib
from importlib import import_module
from pathlib import Path

import pytest
import typer

from halo_forge import _compat
from halo_forge.cli.app import app

RELEASED = tomllib.loads((Path(__file__).parents[1] / "golden" / "released.toml").read_text())


@pytest.mark.parametrize("module", RELEASED["names"])
def test_every_released_name_can_be_imported(module: str) -> None:
    if module == "halo_forge.compare":
        module = "halo_forge._compat.compare"  # the released name would replace `hf.compare` for the other tests
    names = RELEASED["names"][module.replace("._compat", "")].split()
    assert [name for name in names if not hasattr(import_module(module), name)] == []


@pytest.mark.parametrize("command", RELEASED["options"])
def test_every_released_option_is_there(command: str) -> None:
    found = typer.main.get_command(app)
    for word in command.split():
        found = found.commands[word]
    options = {option for parameter in found.params for option in (*parameter.opts, *parameter.secondary_opts)}
    assert options >= set(RELEASED["options"][command].split())


@pytest.mark.parametrize("name", sorted(_compat.MODULES.keys() - {"compare"}))
def test_a_moved_module_is_the_same_module(name: str) -> None:
    assert import_module(f"halo_forge.{name}") is import_module(f"halo_forge.{_compat.MODULES[name]}")


@pytest.mark.parametrize("name", _compat.NAMES)
def test_a_moved_name_is_found_in_its_former_module(name: str) -> None:
    module, _, attribute = name.rpartition(".")
    assert getattr(import_module(f"halo_forge.{module}"), attribute) is not None


@pytest.mark.parametrize(
    ("released", "now"),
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
def test_a_former_name_is_the_same_thing(released: str, now: str) -> None:
    old, new = (name.rpartition(".") for name in (released, now))
    assert getattr(import_module(f"halo_forge.{old[0]}"), old[2]) is getattr(
        import_module(f"halo_forge.{new[0]}"), new[2]
    )


@pytest.mark.slow
def test_the_former_module_compare_does_not_hide_the_function() -> None:
    program = (
        "from halo_forge.compare import compare, obstacles; import halo_forge as hf; hf.compare('a.json', 'b.json')"
    )
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert "a.json" in done.stderr.splitlines()[-1]
