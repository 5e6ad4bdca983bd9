"""The patch collector, with real git: what it keeps, what it names, and that no agent's files make it fail."""

from __future__ import annotations

import contextlib
import io
import tarfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from halo_forge.sandbox.base import Sandbox, Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.sandbox.workspace import Workspace
from halo_forge.tasks import patches
from halo_forge.tasks.patches import PatchRules, collect_patch
from halo_forge.tasks.project.task import patch_rules
from halo_forge.types import Answer, Limits
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers.base import JudgeContext
from support.problems.instances import commit_files, git

pytestmark = pytest.mark.extended

FILES = {".gitignore": b"build/\n*.log\n", "src/a.py": b"a = 1\n", "src/data/b.txt": b"b\n", "z.py": b"z = 1\n"}
ANY_PATH = tuple("/".join("*" * depth) for depth in range(1, 5))
FIX = "echo 'z = 2' >z.py"
Collect = Callable[[str], Answer]


@pytest.fixture(scope="module")
def repository(tmp_path_factory: pytest.TempPathFactory) -> Path:
    commit_files(directory := tmp_path_factory.mktemp("repository"), FILES)
    return directory


def of_commit(repository: Path) -> PatchRules:
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as members:
        members.add(repository / ".git", ".git")
    return PatchRules(lambda is_wanted: archive.getvalue())


def of_project(*editable: str) -> PatchRules:
    return patch_rules(Project(Tree(FILES), editable, test="", hidden=()))


def collected(sandbox: Sandbox, rules: PatchRules, command: str) -> Answer:
    with Workspace(FILES, sandbox=sandbox) as workspace:
        done = workspace.run(command)
        assert done.exit_code == 0, done.stderr
        return collect_patch(JudgeContext(sandbox, Limits()), workspace, rules)


@pytest.fixture(params=["commit", "project"])
def collect(request: pytest.FixtureRequest, sandbox: Sandbox, repository: Path) -> Collect:
    """Runs a command in a workspace, and collects the patch from each kind of start."""
    rules = of_commit(repository) if request.param == "commit" else of_project(*ANY_PATH)
    return lambda command: collected(sandbox, rules, command)


@pytest.fixture
def changed(repository: Path, tmp_path: Path) -> Callable[[Answer], list[str]]:
    """Applies a patch to a copy of the index, and lists its changes as git's letter and the path."""

    def apply(answer: Answer) -> list[str]:
        (tmp_path / "patch").write_bytes(answer.text.encode(errors="surrogateescape"))
        git(tmp_path, "clone", "--quiet", str(repository), "clone")
        git(tmp_path / "clone", "apply", "--cached", "../patch")
        listed = git(tmp_path / "clone", "diff", "--cached", "--name-status", "--no-renames")
        return listed.replace("\t", " ").splitlines()

    return apply


def test_no_change_is_an_empty_patch(collect: Collect) -> None:
    answer = collect("touch z.py && git init -q && mkdir empty && mkfifo pipe")
    assert (answer.text, answer.left_out) == ("", ())


def test_every_kind_of_change_is_in_the_patch(collect: Collect, changed: Callable[[Answer], list[str]]) -> None:
    answer = collect(f"{FIX}; rm -r src/data; printf '\\0\\377' >src/data; chmod +x src/a.py; echo >':(x) y'")
    assert changed(answer) == ["A :(x) y", "M src/a.py", "A src/data", "D src/data/b.txt", "M z.py"]
    assert answer.left_out == ()


def test_ignored_files_are_named_and_use_up_no_limit(collect: Collect, changed: Callable[[Answer], list[str]]) -> None:
    answer = collect(f"{FIX}; echo >src/new.py; mkdir build; cd build; seq 5100 | xargs touch")
    assert changed(answer) == ["A src/new.py", "M z.py"]
    named = "build/1, build/10, build/100, build/1000, build/1001 and 5,095 more"
    assert answer.left_out == (f"left out, because git ignores them: {named}",)


def test_the_agents_own_rules_decide_what_is_ignored(collect: Collect, changed: Callable[[Answer], list[str]]) -> None:
    answer = collect(f"{FIX}; echo '*.py' >.gitignore; touch kept.log new.py")
    assert changed(answer) == ["M .gitignore", "A kept.log", "M z.py"]
    assert answer.left_out == ("left out, because git ignores them: new.py",)


def test_a_crowd_of_new_files_displaces_no_fix(
    collect: Collect, changed: Callable[[Answer], list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(patches, "_MAX_FILES", 4)
    answer = collect(f"{FIX}; echo >src/new.py; mkdir a; cd a; touch 1 2 3 4")
    assert changed(answer) == ["A a/1", "A a/2", "A src/new.py", "M z.py"]
    assert answer.left_out == ("left out, because a patch has at most 4 files and 48 MB: a/3, a/4",)


@pytest.mark.parametrize(
    ("command", "reason", "path"),
    [
        ("truncate -s 17M big", "they are larger than 16 MB", "big"),
        ("mkdir src/__pycache__; touch src/__pycache__/a.pyc", "they are caches", "src/__pycache__/a.pyc"),
        ("mkdir .GIT; touch .GIT/config", "git can't store such a path", ".GIT/config"),
        ("ln -s z.py .gitmodules", "they are links", ".gitmodules"),
    ],
)
def test_what_a_rule_leaves_out_is_named(
    collect: Collect, changed: Callable[[Answer], list[str]], command: str, reason: str, path: str
) -> None:
    answer = collect(f"{FIX}; {command}")
    assert changed(answer) == ["M z.py"]
    assert answer.left_out == (f"left out, because {reason}: {path}",)


ODD_FILES = {
    "a short name of Windows": "mkdir 'src/GIT~1' '.git '; touch 'src/GIT~1/a.py' '.git /a' 'a\\.git'",
    "names that are no text": "touch $'\\xff' $'a\\nb' -- --help '*'",
    "a very long path": "for i in $(seq 30); do mkdir -p $(printf %0200d 0) && cd $_; touch a; done",
    "attributes that refuse": "echo '* working-tree-encoding=UTF-16 filter=x' >.gitattributes",
    "rules that are no file": "rm .gitignore; mkdir .gitignore; touch .gitignore/a; ln -s /etc/passwd src/.gitignore",
    "a link for a directory": "rm -r src; ln -s /etc src",
    "a nested repository": "git init -q src/data; echo 'gitdir: /nowhere' >src/.git; touch src/data/c",
    "no rights": "touch src/new; chmod 0 src/new src/data src z.py .",
}


@pytest.fixture(scope="module")
def confined() -> Iterator[Sandbox]:
    with contextlib.closing(open_sandbox(tier=Tier.CONFINED)) as opened:
        yield opened


@pytest.mark.parametrize("command", ODD_FILES.values(), ids=ODD_FILES)
def test_odd_files_do_not_hide_the_fix(collect: Collect, changed: Callable[[Answer], list[str]], command: str) -> None:
    answer = collect(f"{FIX}; {command}; true")
    assert "M z.py" in changed(answer)
    assert all(line.isprintable() and len(line) < 1000 for line in answer.left_out)


def test_odd_files_do_not_hide_the_fix_in_the_confined_sandbox(
    confined: Sandbox, repository: Path, changed: Callable[[Answer], list[str]]
) -> None:
    commands = [f"({command})" for name, command in ODD_FILES.items() if name != "a link for a directory"]
    assert "M z.py" in changed(collected(confined, of_commit(repository), f"{FIX}; {'; '.join(commands)}; true"))


def test_new_files_that_make_the_patch_too_long_are_given_up_first(
    collect: Collect, changed: Callable[[Answer], list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(patches, "MAX_PATCH_BYTES", 1000)
    answer = collect(f"{FIX}; seq 1000 >numbers")
    assert changed(answer) == ["M z.py"]
    assert answer.left_out == ("left out, because git could not make a patch with them: numbers",)


def test_a_project_keeps_only_editable_files_and_those_even_if_git_ignores_them(
    sandbox: Sandbox, changed: Callable[[Answer], list[str]]
) -> None:
    answer = collected(sandbox, of_project("*.log", "z.py", "link"), f"{FIX}; echo >src/a.py >a.log; ln -s z.py link")
    assert changed(answer) == ["A a.log", "M z.py"]
    assert answer.left_out == (
        "left out, because the task does not let them be changed: src/a.py",
        "left out, because they are links: link",
    )
