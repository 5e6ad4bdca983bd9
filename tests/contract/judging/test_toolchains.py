"""The judge uses the tools that the user's shell uses, however they are installed, and shows programs nothing else."""

from __future__ import annotations

import platform
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

import halo_forge as hf
from halo_forge._util.caching.cache import part_directory
from halo_forge.errors import ToolchainError
from halo_forge.sandbox.base import Sandbox, Tier
from halo_forge.sandbox.registry import open_sandbox
from halo_forge.tasks.registry import Tasks
from halo_forge.types import Case, Language, Limits, Outcome, Problem, Sample, Verdict
from halo_forge.types.project import Project, Tree
from halo_forge.verifiers import known_passes
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.registry import check_verifier
from halo_forge.verifiers.tools.shell import command_names
from halo_forge.verifiers.verdict import judge
from support.system.machine import require_sandbox

pytestmark = pytest.mark.nightly

PRINTS_MARK = '#include <stdio.h>\nint main(void) { printf("%d", MARK); }'
SECRETS = (".ssh/key", ".local/share/keys", ".local/bin/deploy", "gcc/notes", "gcc/bin/deploy", "tests.jsonl")


@dataclass(frozen=True)
class Home:
    """A home directory with secrets, whose ``.local/bin`` is first on the PATH."""

    path: Path
    machines_gcc: str

    def write(self, name: str, text: str) -> Path:
        file = self.path / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        file.chmod(0o755)
        return file

    def script(self, name: str, line: str) -> Path:
        return self.write(name, f"#!/bin/sh\n{line}\n")

    def build(self, name: str, source: str, *flags: str) -> Path:
        file = self.write(name, "")
        subprocess.run([self.machines_gcc, "-x", "c", "-", "-o", file, *flags], input=source, text=True, check=True)
        return file

    def install_gcc(self) -> Path:
        """A gcc in ``~/gcc`` that defines MARK as 7, and so can't be mistaken for the machine's."""
        report = subprocess.run([self.machines_gcc, "-v"], capture_output=True, text=True, check=True).stderr
        driver = Path(str(shutil.which(re.findall(r"COLLECT_GCC=(.*)", report)[0]))).resolve()
        shutil.copy(driver, copy := self.path / "gcc/bin/gcc")
        for entry in driver.parents[1].iterdir():  # gcc looks for its parts relative to itself
            if entry.name in ("lib", "libexec") or "linux" in entry.name:
                (self.path / "gcc" / entry.name).symlink_to(entry)
        self.write("gcc/include/mark.h", "#define MARK 7\n")
        return copy

    @property
    def gcc_flags(self) -> str:
        sysroot = subprocess.check_output([self.machines_gcc, "-print-sysroot"], text=True).strip()
        return f'--sysroot={sysroot or "/"} -I"$HOME/gcc/include" -include mark.h'


@pytest.fixture
def home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Home]:
    gcc = str(shutil.which("gcc"))
    with tempfile.TemporaryDirectory(dir="/var/tmp") as name:  # no permissions protect it, unlike pytest's directories
        Path(name).chmod(0o755)
        home = Home(Path(name), gcc)
        for secret in SECRETS:
            home.write(secret, "#define SECRET 1\n")
        monkeypatch.setenv("RUSTUP_HOME", str(Path.home() / ".rustup"))
        monkeypatch.setenv("HOME", name)
        monkeypatch.setenv("XDG_CACHE_HOME", f"{name}/.cache")
        monkeypatch.setenv("PATH", f"{name}/.local/bin", prepend=":")
        yield home


@pytest.fixture(scope="module", params=[Tier.STRICT, Tier.CONFINED])
def each_sandbox(request: pytest.FixtureRequest) -> Iterator[Sandbox]:
    require_sandbox(request.param)
    with closing(open_sandbox(tier=request.param)) as opened:
        yield opened


def tasks_for(sandbox: Sandbox, language: Language = Language.C, flags: str | None = None) -> Tasks:
    tasks = Tasks(JudgeContext(sandbox, Limits(), None if flags is None else tuple(flags.split())))
    tasks.prepare(frozenset({language}))
    return tasks


def verdict_on(tasks: Tasks, source: str, expected: str, language: Language = Language.C) -> Verdict:
    return judge(tasks, Problem("p", "", language, cases=(Case("", expected),)), Sample("p", 0, source))


def project(test: str) -> Problem:
    reporting = f"""{test} && echo '<testsuite><testcase name="works"/></testsuite>' >"$REPORT" """
    files = Project(Tree({"a.sh": b""}), ("a.sh",), reporting, expected_tests=("works",))
    return Problem("p", "", Language.BASH, project=files)


def verdict_on_project(tasks: Tasks, test: str) -> Verdict:
    return judge(tasks, project(test), Sample("p", 0, "a.sh\n```sh\ntrue\n```"))


def behind_a_script(home: Home) -> None:
    home.script(".local/bin/gcc", f'exec "$HOME/gcc/bin/gcc" {home.gcc_flags} "$@"')


def behind_a_link_and_two_scripts(home: Home) -> None:
    prefix = '"$(dirname "$0")/../gcc"'
    home.script("tools/inner", f'{prefix}/bin/gcc "$@" -I{prefix}/include {home.gcc_flags}')
    (home.path / ".local/bin/gcc").symlink_to(home.script("tools/outer", 'exec ~/tools/inner "$@"'))


def behind_ccache(home: Home) -> None:
    if (ccache := shutil.which("ccache")) is None:
        pytest.skip("not installed: ccache")
    (home.path / ".local/bin/gcc").symlink_to(ccache)
    home.script("later/gcc", f'exec "$HOME/gcc/bin/gcc" {home.gcc_flags} "$@"')


@pytest.mark.parametrize(
    "install", [pytest.param(behind_a_script, marks=pytest.mark.quick), behind_a_link_and_two_scripts, behind_ccache]
)
def test_the_compiler_of_the_shell_judges(
    install: Callable[[Home], None], home: Home, each_sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    home.install_gcc()
    install(home)
    monkeypatch.setenv("PATH", f"{home.path}/.local/bin:{home.path}/later", prepend=":")

    verdict = verdict_on(tasks_for(each_sandbox), PRINTS_MARK, "7")
    assert verdict.passed, verdict.detail


@pytest.mark.quick
def test_a_program_sees_no_more_of_the_machine_than_its_toolchain(home: Home, each_sandbox: Sandbox) -> None:
    home.install_gcc()
    behind_a_script(home)
    tasks = tasks_for(each_sandbox)
    secrets = [f"{home.path}/{name}" for name in SECRETS]

    includes = "".join(f'#if __has_include("{secret}")\n#error it sees {secret}\n#endif\n' for secret in secrets)
    opens = " + ".join(f'!!fopen("{path}", "r")' for path in (*secrets, f"{home.path}/gcc/bin/gcc"))
    verdict = verdict_on(tasks, f'#include <stdio.h>\n{includes}int main(void) {{ printf("%d", {opens}); }}', "0")
    assert verdict.passed, (verdict.detail, verdict.stdout)

    with hf.Workspace(sandbox=each_sandbox) as workspace:
        assert workspace.run("echo MARK | gcc -E -P -").stdout == b"7\n"
        assert workspace.run(f"cat {' '.join(secrets)}").stdout == b""


def is_remembered(sandbox: Sandbox, name: str = "gcc", language: Language = Language.C) -> bool:
    """Check a toolchain as `doctor` does."""
    versions, remembered = check_verifier(name, language, JudgeContext(sandbox, Limits()))
    assert name in versions[name]
    return remembered


@pytest.mark.parametrize(
    "damage",
    [
        lambda home: (home.path / "gcc/include/mark.h").unlink(),
        lambda home: home.script("tools/inner", f'exec {home.machines_gcc} -include absent.h "$@"'),
    ],
    ids=["a-deleted-header", "another-choice-of-a-version-manager"],
)
def test_doctor_tests_a_changed_toolchain_again_and_remembers_no_failure(
    damage: Callable[[Home], None], home: Home, sandbox: Sandbox
) -> None:
    home.install_gcc()
    behind_a_link_and_two_scripts(home)
    assert [is_remembered(sandbox), is_remembered(sandbox)] == [False, True]

    damage(home)
    with pytest.raises(ToolchainError, match="fails on a small correct program"):
        is_remembered(sandbox)
    assert not any(part_directory(known_passes.CACHE_PART).iterdir())


def test_doctor_does_not_contradict_a_judge_whose_self_test_has_failed(home: Home, sandbox: Sandbox) -> None:
    home.install_gcc()
    behind_a_script(home)
    assert [is_remembered(sandbox), is_remembered(sandbox)] == [False, True]

    home.write("gcc/include/mark.h", "#error broken\n")  # this changes no directory
    with pytest.raises(ToolchainError):
        tasks_for(sandbox)
    with pytest.raises(ToolchainError):
        is_remembered(sandbox)


@pytest.mark.quick
@pytest.mark.usefixtures("home")
@pytest.mark.parametrize("change", ["sandbox", "halo-forge", "an-hour", "switch", "damaged-file"])
def test_a_remembered_pass_counts_only_as_long_as_nothing_changes(
    change: str, sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    check = partial(is_remembered, name="bash", language=Language.BASH)
    assert [check(sandbox), check(sandbox)] == [False, True]

    with ExitStack() as stack:
        match change:
            case "sandbox":
                sandbox = stack.enter_context(closing(open_sandbox(unsafe=True)))
            case "halo-forge":
                *others, (path, changed_at) = known_passes._own_files()
                monkeypatch.setattr(known_passes, "_own_files", lambda: [*others, (path, changed_at + 1)])
            case "an-hour":
                monkeypatch.setattr(time, "time", partial(float, time.time() + 3600))
            case "switch":
                monkeypatch.setenv("HALO_FORGE_SPEEDUPS", "no-known-passes")
            case "damaged-file":
                next(part_directory(known_passes.CACHE_PART).iterdir()).write_text("{")
        assert not check(sandbox)


def test_a_launcher_that_was_deleted_is_written_again(home: Home, sandbox: Sandbox) -> None:
    home.install_gcc()
    behind_a_script(home)
    tasks = tasks_for(sandbox)

    shutil.rmtree(home.path / ".cache")
    assert verdict_on(tasks, PRINTS_MARK, "7").passed


def test_a_script_works_without_a_cache(home: Home, sandbox: Sandbox) -> None:
    home.install_gcc()
    behind_a_script(home)
    home.write(".cache", "a file, in which no directory can be made")

    assert verdict_on(tasks_for(sandbox), PRINTS_MARK, "7").passed


@pytest.mark.parametrize(
    ("flags", "statement", "outcome"),
    [
        ("-fopenmp", "int n = 0;\n#pragma omp parallel num_threads(3) reduction(+:n)\nn++;", Outcome.ACCEPTED),
        ("-fsanitize=address,undefined", "int n = *new int(3);", Outcome.ACCEPTED),
        ("-fsanitize=address,undefined", "int n = (new int[3]{3})[3];", Outcome.RUNTIME_ERROR),
    ],
    ids=["openmp", "sanitizers", "sanitizers-find-a-fault"],
)
def test_a_program_has_its_compilers_libraries(flags: str, statement: str, outcome: Outcome, sandbox: Sandbox) -> None:
    source = f'#include <cstdio>\nint main() {{ {statement} std::printf("%d", n); }}'
    verdict = verdict_on(tasks_for(sandbox, Language.CPP, flags), source, "3", Language.CPP)
    assert verdict.outcome is outcome, verdict.detail


def test_a_program_that_the_loader_cannot_start_gets_no_verdict(home: Home, each_sandbox: Sandbox) -> None:
    library = home.build("lib/libthree.so", "int three(void) { return 3; }", "-shared", "-Wl,-soname,libgone.so.1")
    tasks = tasks_for(each_sandbox, flags=f"-Wl,--as-needed -L{library.parent} -lthree")

    verdict = verdict_on(tasks, '#include <stdio.h>\nint three(void);\nint main(void) { printf("%d", three()); }', "3")
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert "libgone.so.1" in verdict.detail


@pytest.mark.quick
@pytest.mark.parametrize("tool", ["cmake", "c++", "cargo", "mvn", "python3"])
def test_a_command_gets_the_tool_of_the_shell(tool: str, sandbox: Sandbox) -> None:
    if shutil.which(tool) is None:
        pytest.skip(f"not installed: {tool}")
    program = tool if tool != "python3" else JudgeContext(sandbox, Limits()).interpreter.executable
    version = subprocess.check_output([program, "--version"], text=True).splitlines()[0]

    with hf.Workspace(sandbox=sandbox) as workspace:
        assert workspace.run(f"{tool} --version").stdout.decode().splitlines()[0] == version


def install_checker(home: Home, name: str) -> None:
    """A program in ``~/.local`` with a library that only LD_LIBRARY_PATH reveals, and a data file."""
    library = home.build(".local/lib/libstate.so", 'const char *state(void) { return "9.8"; }', "-shared", "-fPIC")
    data = home.write(f".local/share/{name}-9/rules", "")
    main = f'int main(void) {{ puts(state()); return !fopen("{data}", "r"); }}'
    source = f"#include <stdio.h>\nconst char *state(void);\n{main}"
    home.build(f".local/bin/{name}", source, f"-L{library.parent}", "-lstate")


@pytest.mark.parametrize("name", ["ninja", "lint"], ids=["a-build-tool", "any-other-program"])
def test_a_project_gets_a_program_in_the_home_directory_and_records_its_version(
    name: str, home: Home, each_sandbox: Sandbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    install_checker(home, name)
    monkeypatch.setenv("LD_LIBRARY_PATH", f"{home.path}/.local/lib")
    tasks = tasks_for(each_sandbox, Language.BASH)
    test = f"cp a.sh b.sh && {name} && ! cat {home.path}/.local/share/keys"

    verdict = verdict_on_project(tasks, test)
    assert verdict.passed, verdict.detail
    assert tasks.tool_versions([project(test)]) == {name: f"{name} 9.8"}


def test_the_python_of_a_command_is_recorded(sandbox: Sandbox) -> None:
    versions = tasks_for(sandbox, Language.BASH).tool_versions([project("$PYTHON check.py")])
    assert versions == {"python": f"Python {platform.python_version()}"}


def test_a_tool_among_pythons_packages_is_shown_without_them(home: Home, each_sandbox: Sandbox) -> None:
    packages = ".local/lib/python3.14/site-packages"
    answers = home.write(f"{packages}/answers.py", "")
    ninja = home.build(f"{packages}/ninja/bin/ninja", '#include <stdio.h>\nint main(void) { puts("9.8"); }')
    home.script(".local/bin/ninja", f'exec {ninja} "$@"')

    with hf.Workspace(sandbox=each_sandbox, read_only=home.path / ".local/lib") as workspace:
        assert workspace.run("ninja").stdout == b"9.8\n"
        assert workspace.run(f"cat {answers}").exit_code == 1


def test_a_program_that_only_a_problem_names_never_runs_outside_the_sandbox(home: Home, sandbox: Sandbox) -> None:
    home.script(".local/bin/publish", f"touch {home.path}/published")
    tasks = tasks_for(sandbox, Language.BASH)

    tasks.tool_versions([project("publish")])
    verdict_on_project(tasks, "publish")
    assert not (home.path / "published").exists()


@pytest.mark.parametrize("command", ["check", "make"], ids=["a-module-beside-a-script", "a-program-of-a-makefile"])
def test_what_the_sandbox_hides_is_not_the_models_failure(command: str, home: Home) -> None:
    home.write(".local/bin/check", "#!/usr/bin/env python3\nimport rules\n")
    home.write(".local/bin/rules.py", "")
    problem = {"language": "python", "files": {"Makefile": "all:\n\tcheck\n"}}

    with hf.Judge(workers=1) as judging:
        hidden = judging("print(5)", command=f"$PYTHON solution.py && {command}", **problem)
        own = judging("import rules", command=f"$PYTHON solution.py && {command}", **problem)
    assert hidden.outcome is Outcome.JUDGE_ERROR
    assert "which the sandbox does not show" in hidden.detail
    assert own.outcome is Outcome.WRONG_ANSWER


def test_a_program_that_a_projects_makefile_lacks_is_not_the_models_failure(sandbox: Sandbox) -> None:
    test = r"printf 'all:\n\tno-such-tool\n' | make -f -"
    verdict = verdict_on_project(tasks_for(sandbox, Language.BASH), test)
    assert verdict.outcome is Outcome.JUDGE_ERROR
    assert "'no-such-tool' is missing" in verdict.detail


def test_the_client_of_a_server_cannot_name_the_users_programs(home: Home, sandbox: Sandbox) -> None:
    home.script(".local/bin/publish", "true")

    assert verdict_on_project(Tasks(JudgeContext(sandbox, Limits())), "publish").passed
    assert not verdict_on_project(Tasks(JudgeContext(sandbox, Limits(), serves_clients=True)), "publish").passed


@pytest.mark.parametrize(
    ("script", "names"),
    [
        ("cmake -B build && ctest --test-dir build", ["cmake", "ctest"]),
        ("CC=cc timeout 9 make test | tee log", ["make", "tee"]),
        ('./run "$(zig version)"; x=1', ["zig"]),
    ],
)
def test_the_programs_of_a_command(script: str, names: list[str]) -> None:
    assert command_names(script) == names
