"""Advice is data: each caller words it in its own terms, and gets only the remedies that it has."""

import ast
import functools
import inspect
import json
import logging
import pickle
import random
import re
from collections.abc import Callable, Collection, Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

import halo_forge as hf
from halo_forge.advice import (
    Action,
    Keywords,
    Option,
    Wording,
    advice_in,
    from_stored,
    offer,
    say,
    say_all,
    with_advice_of,
    without_ending,
)
from halo_forge.cli.app import app
from halo_forge.data.from_repo.spec import FromRepoSpec
from halo_forge.errors import HOW_TO_RESUME, HaloForgeError, UserError
from halo_forge.experiments.decide_settings import DecideSettings
from halo_forge.runs.spec import RunSpec, SampleFileSettings
from halo_forge.training.exporting.spec import ExportSpec
from halo_forge.training.spec import FullSpec, RaftSpec, SftSpec
from halo_forge.types.events import Note

PYTHON = Keywords(["tries", "fresh", "agent", "engine", "thinking", "max_steps", "key"], flags=["fresh", "agent"])


@pytest.mark.parametrize(
    ("written", "command_line", "python"),
    [
        ("add [[--tries 2]]", "add --tries 2", "add tries=2"),
        ("add [[--max_steps N]]", "add --max-steps N", "add max_steps=N"),
        ("[[--fresh]] or [[--no-agent]]", "--fresh or --no-agent", "fresh=True or agent=False"),
        ("try [[--engine vllm]]", "try --engine vllm", 'try engine="vllm"'),
        ("[[--thinking off]]", "--thinking off", "thinking=False"),
        ("[[--key ['a']]]: wrong", "--key ['a']: wrong", "key=['a']: wrong"),
        ("[[run the same command]]", "run the same command", "make the same call"),
        ("the server says: no --engine", "the server says: no --engine", "the server says: no --engine"),
    ],
)
def test_each_caller_has_its_wording(written: str, command_line: str, python: str) -> None:
    assert say(written) == command_line
    assert PYTHON.of(say(written)) == python


def test_a_remedy_is_offered_only_to_a_caller_that_has_it() -> None:
    message = "no library; " + offer("add [[--rejudge]]", otherwise="add [[--fresh]]") + offer(", or [[--k 1]]")
    assert Wording(["rejudge", "k"]).of(message) == message == "no library; add --rejudge, or --k 1"
    assert Wording(["fresh"]).of(message) == "no library; add --fresh"
    assert PYTHON.of(Wording(["rejudge"]).of(message)) == "no library; add fresh=True"


def test_advice_survives_pickling_and_other_messages() -> None:
    error = pickle.loads(pickle.dumps(UserError("cut; ", offer("add [[--tries 2]]"))))
    note = pickle.loads(pickle.dumps(Note.warning(say_all("; ", [say("x: ", error), HOW_TO_RESUME]))))
    logged = logging.makeLogRecord({"msg": "%s!", "args": (note.text,)}).getMessage()

    assert PYTHON.of(with_advice_of(logged, note.text)).endswith("same call, without fresh=True, to resume!")
    assert PYTHON.of(without_ending(note.text, f"; {HOW_TO_RESUME}")) == "WARNING: x: cut; add tries=2"
    assert PYTHON.of(note.text.replace("cut", "short")).startswith("WARNING: x: short; add tries=2")


def test_a_file_keeps_the_text_and_its_options_are_found_again() -> None:
    stored = json.loads(json.dumps(say("a/models--b--key failed; give [[--max-steps 50]], or [[--fresh]]")))
    assert stored == "a/models--b--key failed; give --max-steps 50, or --fresh"
    assert PYTHON.of(from_stored(stored)) == "a/models--b--key failed; give max_steps=50, or fresh=True"


def command(path: str) -> Any:
    return functools.reduce(lambda group, name: group.commands[name], path.split(), root_command())


@functools.cache
def root_command() -> Any:
    return typer.main.get_command(app)


def options_of(parent: Any) -> set[str]:
    """The names of a command's options, or of those of all commands in a group."""
    names = {name[2:].replace("-", "_") for one in parent.params for name in (*one.opts, *one.secondary_opts)}
    return names.union(*(options_of(parent.commands[name]) for name in getattr(parent, "commands", ())))


# Most of these settings are wrong by themselves, or beside some of the others.
DOUBTFUL: dict[str, Any] = {
    "agent": False,
    "greedy": True,
    "unsafe": True,
    "stop_after_code": True,
    "sandbox": "strict",
    "feedback": "full",
    "max_steps": 3,
    "tries": 2,
    "samples": 2,
    "k": "5",
    "temperature": 0.5,
    "top_p": 7,
    "few_shot": "a.jsonl",
    "n_few_shot": 2,
    "prompt_style": "completion",
    "protocol": "evalplus",
    "price_in": 1,
    "price_cached": 1,
    "max_cost": 1,
    "max_time": "soon",
    "request_field": "n=2",
    "header": "a",
    "reasoning_effort": "high",
    "think_budget": 10,
    "teacher_option": "top-p=7",
    "teacher": "scripted:a",
    "references": "all",
    "llama_cpp": "a",
    "dev_share": 0.6,
    "test_share": 0.6,
    "prompt_columns": "a",
    "margin": 3,
    "require": "no-worse",
    "fill_in": 1,
    "test": "",
    "per_problem": 2,
    "workers": 0,
    "key": "a=b",
    "since": "2030-01-01",
    "until": "2020-01-01",
    "time_limit": -1,
}
MISSING = "/dev/fd/987"  # no call gets past this input, so none starts a process


def drawn_mistakes(accepted: Collection[str]) -> Iterator[dict[str, Any]]:
    names, draw = [name for name in DOUBTFUL if name in accepted], random.Random(0)
    yield from ({name: DOUBTFUL[name]} for name in names)
    for _ in range(20):
        yield {name: DOUBTFUL[name] for name in draw.sample(names, min(3, len(names)))}


@pytest.mark.parametrize(
    ("path", "arguments"),
    [
        ("benchmark run", f"--model scripted:a --prompts {MISSING}"),
        ("benchmark score", f"a.jsonl --prompts {MISSING}"),
        ("benchmark decide", f"--model scripted:a --model scripted:b --prompts {MISSING}"),
        ("benchmark suite", f"--model scripted:a --prompts {MISSING}"),
        ("benchmark compare", f"{MISSING} {MISSING}"),
        ("benchmark full", f"--model ./a --prompts {MISSING}"),
        ("raft train", f"--model ./a --prompts {MISSING}"),
        ("sft train", f"--model ./a --data {MISSING}"),
        ("data check", MISSING),
        ("data from-repo", f"{MISSING} --output set"),
        ("data export", f"{MISSING} --output a.jsonl"),
    ],
)
def test_the_advice_of_a_command_names_only_its_options(
    path: str, arguments: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    accepted, advised = options_of(command(path)), set()
    for mistake in drawn_mistakes(accepted):
        words = [*path.split(), *arguments.split()]
        for name, value in mistake.items():
            option = str(Option(f"no_{name}" if value is False else name))
            words += [option] if isinstance(value, bool) else [f"{option}={value}"]
        monkeypatch.setattr("sys.argv", ["halo-forge", *words])

        with pytest.raises(HaloForgeError) as caught:
            root_command()(words, standalone_mode=False)
        named = {part.name for part in advice_in(str(caught.value)) if isinstance(part, Option)}
        assert named <= accepted, caught.value
        advised |= named
    assert advised


@pytest.mark.parametrize(
    ("function", "arguments", "keywords"),
    [
        (hf.run, ("scripted:a", MISSING), RunSpec.model_fields),
        (hf.score, ("a.jsonl", MISSING), SampleFileSettings.model_fields),
        (hf.decide, ("scripted:a", "scripted:b", MISSING), DecideSettings.model_fields),
        (hf.compare, (MISSING, MISSING), inspect.signature(hf.compare).parameters),
        (hf.full, ("./a", MISSING), FullSpec.model_fields),
        (hf.train_raft, ("./a", MISSING), RaftSpec.model_fields),
        (hf.train_sft, ("./a", MISSING), SftSpec.model_fields),
        (functools.partial(hf.problems_from_repo, output="set"), (MISSING,), FromRepoSpec.model_fields),
        (functools.partial(hf.export, output="a.jsonl"), (MISSING,), ExportSpec.model_fields),
        (
            lambda **keys: hf.suite({"models": ["scripted:a"], "benchmarks": [MISSING], **keys}),
            (),
            RunSpec.model_fields,
        ),
    ],
    ids=["run", "score", "decide", "compare", "full", "raft", "sft", "from_repo", "export", "suite"],
)
def test_the_advice_of_a_function_names_only_its_keywords(
    function: Callable[..., object],
    arguments: tuple[str, ...],
    keywords: Collection[str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.chdir(tmp_path)
    advised, word = set(), Keywords.word

    def with_name(self: Keywords, part: Option | Action) -> str:
        return f"{word(self, part)}<{part.name.removeprefix('no_')}>" if isinstance(part, Option) else str(part)

    monkeypatch.setattr(Keywords, "word", with_name)
    for mistake in drawn_mistakes(keywords):
        with pytest.raises(UserError) as caught:
            function(*arguments, **mistake)
        assert not re.search(r"--\w|\[\[", str(caught.value))
        advised.update(re.findall(r"<(\w+)>", str(caught.value)))
        assert advised <= {*keywords, "model", "prompts"}, caught.value
    assert advised


SOURCE = Path(hf.__file__).parent
# Python has no function for these, or they name the keyword themselves.
NOT_CONVERTED = (
    "settings/",  # the help of the options
    *("cli/", "report/", "legacy/", "rewards/", "integrations/serve/", "data/audit/", "data/strengthen/"),
    *("experiments/checkpoints.py", "training/exporting/model.py", "results/reading/inspecting.py"),
    *("verifiers/inside/", "verifiers/python/two_passes.py"),
)
MARK = re.compile(r"\[\[(?:--([\w-]*)|run the same|leave ).*?\]\]")
# A whole command keeps its options, whether it is ours or another program's.
WHOLE_COMMAND = re.compile(r"\b(benchmark|from-repo|cargo|node|jest|uv pip|build_ext) [^;,]*|^--runInBand.*")
READS_MARKS = re.compile(r"say|offer|Note(\.warning)?")


def strings_in(file: Path) -> Iterator[tuple[str, str]]:
    """Each string besides docstrings, with the function that it is passed to. A field of an f-string is ``{}``."""

    def below(node: ast.AST, function: str) -> Iterator[tuple[str, str]]:
        if isinstance(node, ast.Constant):
            yield str(node.value), function
        elif isinstance(node, ast.JoinedStr):
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "{}" for part in node.values), function
            for part in node.values:
                yield from below(part, "") if isinstance(part, ast.FormattedValue) else ()
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            function = function if isinstance(node, ast.IfExp | ast.keyword) else ""
            for child in ast.iter_child_nodes(node):
                yield from below(child, ast.unparse(node.func) if isinstance(node, ast.Call) else function)

    source = file.read_text()
    return below(ast.parse(source), "") if "--" in source or "[[" in source else iter(())


def error_names(kind: type[Exception] = HaloForgeError) -> set[str]:
    return {kind.__name__}.union(*map(error_names, kind.__subclasses__()))


@pytest.mark.extended
def test_a_message_has_its_options_in_brackets_and_something_reads_them() -> None:
    ours, faults = options_of(root_command()), []
    classes = re.compile(r"^class (\w+)\((\w+)\)", re.MULTILINE)
    errors = error_names()
    errors |= {
        name for file in SOURCE.rglob("*.py") for name, base in classes.findall(file.read_text()) if base in errors
    }

    for file in SOURCE.rglob("*.py"):
        name = file.relative_to(SOURCE).as_posix()
        for text, function in strings_in(file) if name != "advice.py" else ():
            marked = {option.replace("-", "_") for option in MARK.findall(text)}
            if marked and function not in errors and not READS_MARKS.fullmatch(function):
                faults.append(f"{name}: pass {text!r} to say")
            if marked - ours - {""}:
                faults.append(f"{name}: {text!r} names no option of ours")

            # A single word is an argument for a program, or a key of a file.
            rest = WHOLE_COMMAND.sub("", MARK.sub("", text)) if " " in text else ""
            unmarked = {option.replace("-", "_") for option in re.findall(r"(?<![\w|:-])--([\w-]+)", rest)}
            if unmarked & ours and not name.startswith(NOT_CONVERTED):
                faults.append(f"{name}: put the options of {text!r} in [[ ]]")
    assert faults == []
