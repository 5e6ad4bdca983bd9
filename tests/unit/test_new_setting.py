"""One new declaration is enough: a copy of `settings/` gets a field, and every interface has to find it."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from halo_forge import settings

pytestmark = pytest.mark.extended

DECLARATION = """\
    patience: int = setting(
        "Wait for N replies.",
        default=3, metavar="N", valid=between(1, 9), owner=Owner.MODEL, teacher=ForTeacher.OWN, not_for=Mode.DECIDE,
    )
"""
PROGRAM = """
import inspect, json, sys
import halo_forge.settings
halo_forge.settings.__path__[:] = ["settings"]

import halo_forge as hf
from typer.testing import CliRunner
from halo_forge.cli.app import app
from halo_forge.cli.handlers import benchmark
from halo_forge.experiments.suite_file import read_suite
from halo_forge.training.spec import RaftSpec
from tools.manual.options import page

def refusal(call, *arguments, **keywords):
    try:
        call(*arguments, **keywords)
    except hf.UserError as error:
        return str(error)

def command(text):
    return CliRunner().invoke(app, text.split(), catch_exceptions=False).output

specs = []
benchmark._execute = lambda spec, options: specs.append(spec)  # the engines do not know the setting
command("benchmark run -m m -p demo --patience 5")
teacher = RaftSpec(model="m", prompts="demo", patience=2, teacher="t", teacher_option="patience=7").chosen_teacher()

print(json.dumps({
    "help": {name: " ".join(command(f"benchmark {name} --help").split()) for name in ("run", "full", "decide")},
    "manual": page(),
    "typed": specs[0].patience,
    "repeated": specs[0].command_line(),
    "keyword": [str(inspect.signature(function).parameters.get("patience")) for function in (hf.run, hf.decide)],
    "out of range": refusal(hf.run, "m", "demo", patience=10),
    "in a suite": [spec.patience for spec in read_suite("suite.toml").specs().values()],
    "misplaced": refusal(read_suite, {"benchmarks": [{"prompts": "demo", "patience": 4}]}),
    "teacher": teacher.identity(),
}))
"""


@pytest.fixture(scope="module")
def found(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> dict[str, Any]:
    folder = tmp_path_factory.mktemp("new_setting")
    shutil.copytree(Path(settings.__file__).parent, folder / "settings")
    with (folder / "settings/model.py").open("a") as module:
        module.write(DECLARATION)
    (folder / "suite.toml").write_text('benchmarks = ["demo"]\nmodels = ["a.gguf", {model = "b.gguf", patience = 4}]')

    program = f"import sys; sys.path.append({str(pytestconfig.rootpath)!r})\n{PROGRAM}"
    ran = subprocess.run([sys.executable, "-c", program], cwd=folder, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr
    return json.loads(ran.stdout)


def test_it_is_an_option_of_the_commands_that_it_is_for(found: dict[str, Any]) -> None:
    line = "--patience N Wait for N replies. [default: 3]"
    assert [name for name, text in found["help"].items() if line in text] == ["run", "full"]
    assert "| `--patience N` | Wait for N replies. | 3 |" in found["manual"]
    assert found["typed"] == 5
    assert "--patience=5" in found["repeated"]


def test_it_is_a_keyword_with_its_range(found: dict[str, Any]) -> None:
    assert found["keyword"] == ["patience: int = 3", "None"]
    assert "10 is out of range; give 1 to 9" in found["out of range"]


def test_it_is_a_key_of_a_suite_and_of_a_teacher(found: dict[str, Any]) -> None:
    assert found["in a suite"] == [3, 4]
    assert "patience is a setting of a model" in found["misplaced"]
    assert found["teacher"]["patience"] == 7
