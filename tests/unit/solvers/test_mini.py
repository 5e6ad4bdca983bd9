"""The kinds of configuration that mini-swe-agent ships: each works, or is refused."""

from __future__ import annotations

from importlib.util import find_spec
from pathlib import Path

import pytest
import yaml

from halo_forge.errors import UserError
from halo_forge.solvers.agent.config import AgentConfig
from halo_forge.solvers.agent.mini import read_config
from halo_forge.types.episode import AgentFormat
from support.episodes.loops import ending, play, reply

LINE = "COMPLETE_TASK_AND_SUBMIT_FINAL_OUTPUT"


def config_with(folder: Path, instructions: str, **model: str) -> AgentConfig:
    content = {"agent": {"system_template": "Be brief.", "instance_template": instructions}, "model": model}
    (folder / "mini.yaml").write_text(yaml.safe_dump(content))
    return read_config(str(folder / "mini.yaml"))


@pytest.mark.parametrize(
    ("submit", "commands", "judged"),
    [
        (f"`echo {LINE}`.", ["fix", LINE], f"fix; {LINE}"),
        (f"`echo {LINE}`.", ["fix", f"{LINE}\nA summary"], f"fix; {LINE}\nA summary"),
        (f"`echo {LINE}`.", ["fix"], "fix"),
        (f"echo {LINE} && cat patch.txt", ["fix", f"{LINE}\nthe patch"], "the patch"),
        (f"echo {LINE} && cat patch.txt", ["fix", LINE], ""),
        (f"echo {LINE} && cat patch.txt", ["fix", f"false {LINE}\nthe patch"], ""),
    ],
)
def test_the_files_are_judged_unless_the_prompts_ask_for_a_patch(
    submit: str, commands: list[str], judged: str, tmp_path: Path
) -> None:
    config = config_with(tmp_path, f"{{{{task}}}} Submit with {submit}")
    sample, _ = play(tmp_path, *(reply("", command) for command in commands), config=config)
    assert sample.text == judged


def test_templates_know_the_steps_so_far_and_the_model(tmp_path: Path) -> None:
    observation = "{{model_name}} {{n_model_calls}} {{model_cost}} {{elapsed_seconds >= 0}}"
    config = config_with(tmp_path, "{{task}} {{n_model_calls}}", observation_template=observation, model_name="m")
    _, prompts = play(tmp_path, reply("", "ls"), reply("", "ls"), config=config, max_steps=3)
    told = [message.content for message in prompts[-1].messages if message.role in ("user", "tool")]
    assert told == ["Do it. 0", "m 1 0.0 True", "m 2 0.0 True"]


def test_prompts_that_never_show_the_problem_are_refused(tmp_path: Path) -> None:
    with pytest.raises(UserError, match="never show the problem"):
        config_with(tmp_path, "Write the program that is in the workspace.")


def test_each_file_of_the_installed_package_works_or_is_refused(tmp_path: Path) -> None:
    package = find_spec("minisweagent")  # it is not imported
    if package is None or package.origin is None:
        pytest.skip("mini-swe-agent is not installed (pip install --no-deps mini-swe-agent)")
    refused = set()
    for file in Path(package.origin).parent.glob("config/**/*.yaml"):
        try:
            config = read_config(str(file))
        except UserError:
            refused.add(file.name)
            continue
        block = "```mswea_bash_command\n{}\n```"
        if "xml" in file.name:
            block = "<mswea_bash_command>{}</mswea_bash_command>"
        is_text = config.format is AgentFormat.TEXT
        replies = [reply(block.format(one)) if is_text else reply("", one) for one in ("fix", f"{LINE}\nfix")]
        (tmp_path / file.stem).mkdir()
        sample, _ = play(tmp_path / file.stem, reply("No command."), *replies, config=config)
        assert (ending(sample), sample.text[:3]) == ("finished", "fix"), file.name
    assert refused == {"programbench.yaml", "swebench_modal.yaml"}  # a task of its own, and no prompts


def test_a_bare_name_is_a_file_of_the_installed_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(UserError, match="pipx install mini-swe-agent"):
        read_config("swebench.yaml")

    config = "agent: {system_template: Work., instance_template: '{{task}}', step_limit: %d}"
    for name in ("venv/bin/mini", "venv/lib/python3.13/site-packages/minisweagent/config/benchmarks/swebench.yaml"):
        Path(name).parent.mkdir(parents=True)
        Path(name).write_text(config % 250)
        Path(name).chmod(0o755)
    Path("mini").symlink_to("venv/bin/mini")
    assert read_config("swebench.yaml").max_steps == 250

    Path("swebench.yaml").write_text(config % 7)
    assert read_config("swebench.yaml").max_steps == 7
