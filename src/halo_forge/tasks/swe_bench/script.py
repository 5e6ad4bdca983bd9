"""Adapts an instance's test script, which was written for a docker image, to the sandbox. Nothing is run here.

`script_of` gets the official script, and `adapted` rewrites it. The adapted script writes the tests' output to
descriptor 9, and a line ``ended STATUS`` to descriptor 8 (see ``verifier.sh``). `test_command`, `programs_of` and
`patched_paths` find the files that the script runs or changes, so that a model's changes to them can be left out.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from itertools import pairwise
from pathlib import PurePosixPath

from halo_forge.tasks.swe_bench import logs
from halo_forge.tasks.swe_bench.recipes import Recipe
from halo_forge.types.project import Instance

TREE = "/testbed"
_START, _END = ">>>>> Start Test Output", ">>>>> End Test Output"  # the official markers around the test command
_START_CAPTURE = "{ set +x; } 2>/dev/null; exec >&9 2>&9"
_REPORT_EXIT_STATUS = 'printf "ended %s\\n" "$?" >&8; exit'
_HERE_DOCUMENT = re.compile(r"(?<!<)<<-?\s*(['\"]?)(?P<end>[A-Za-z_]\w*)\1")  # <<EOF, <<-'EOF'
_TREE_PATH = re.compile(rf"(?<![\w./-]){TREE}(?![\w.-])")  # /testbed
_REAL_TREE = re.compile(rf"(?<![\w./-])/[\w./-]{{1,200}}?{TREE}(?![\w.-])")  # /tmp/sandbox-1/testbed
# Commands that set up the image. In the sandbox they could only fail, and outside it they would change the machine.
_IMAGE_SETUP_COMMAND = re.compile(
    r"\s*(?:(?:source|\.) \S*conda\S*(?: \w+)?|conda [^&;|]*)\s*$|.*(?:locale[.-]gen|\bapt-get )"
)
_CONDA_STUB = "conda() { :; }"  # makes any remaining conda command do nothing
_ONLY_PRINTS = re.compile(r"git (?:status|show|-c core\.fileMode=false diff \w+)$")
_LOCALE = re.compile(r"^(export (?:LANG|LC_\w+)=)\w+\.(?i:UTF-?8)$")  # export LANG=en_US.UTF-8
# A path in the header of a diff
_PATCHED_PATH = re.compile(r"^(?:--- a/|\+\+\+ b/|rename (?:from|to) |diff --git a/.* b/)([^\t\r\n]+)", re.M)
_ASSIGNMENT = re.compile(r"\w+=")
_INTERPRETER = re.compile(r"(?:^|/)(?:python[\d.]*|(?:ba)?sh|coverage|\$\{?PYTHON\}?)$")
# The official harness's NON_TEST_EXTS, where "csv" has no dot either
_NOT_TESTS = (".json", ".png", "csv", ".txt", ".md", ".jpg", ".jpeg", ".pkl", ".yml", ".yaml", ".toml")


def script_of(instance: Instance, recipe: Recipe) -> str:
    """The instance's ``eval_script``. Older data sets have none, so build one as the official harness did."""
    if instance.script is not None:
        return instance.script
    end = "END_OF_TEST_PATCH"
    lines = [*recipe.before_tests, recipe.install or ":", f"git apply -v - <<'{end}'\n{instance.test_patch}\n{end}"]
    tests = " ".join([str(recipe.test_command), *map(shlex.quote, _test_arguments(instance, recipe))])
    return "\n".join([*lines, f": '{_START}'", tests, f": '{_END}'"])


def _test_arguments(instance: Instance, recipe: Recipe) -> list[str]:
    paths = re.findall(r"^diff --git a/.* b/(.*)", instance.test_patch, re.M)
    paths = [path for path in paths if not path.endswith(_NOT_TESTS)]
    if logs.reader_of(instance) is not logs.READERS["django"]:
        return paths
    # Django's runner takes modules below its own directory: for tests/runtests.py, tests/a/b.py becomes a.b.
    directory = f"{PurePosixPath(str(recipe.test_command).split()[0]).parent}/"
    return [path.removesuffix(".py").removeprefix(directory).replace("/", ".") for path in paths]


def adapted(script: str, *, without: str | None = None) -> str:
    """The script for the sandbox, minus the line `without`. ``$TESTBED`` is the tree. Here-documents are unchanged."""
    has_markers = _START in script and _END in script
    lines = [_CONDA_STUB] if has_markers else [_CONDA_STUB, _START_CAPTURE]  # without markers, all output is the log
    for line, is_command in _lines(script):
        if not is_command:
            lines.append(line)
        elif has_markers and (_START in line or _END in line):
            lines.append(_START_CAPTURE if _START in line else _REPORT_EXIT_STATUS)
        elif line == without or _ONLY_PRINTS.match(line):
            lines.append(":")  # the shell's no-op
        else:
            lines.append(adapted_command(line))
    # The end marker exits. A script without one has no known test command, so it reports 0, and its log alone decides.
    return "\n".join([*lines, 'printf "ended 0\\n" >&8', ""])


def adapted_command(line: str) -> str:
    """One line of a script for the sandbox. Every locale becomes C.UTF-8, which all machines have."""
    if _IMAGE_SETUP_COMMAND.match(line) and not line.endswith("\\"):
        return ":"
    line = _LOCALE.sub(r"\1C.UTF-8", line)
    # A variable does not expand between single quotes, so they are closed around it.
    return _TREE_PATH.sub(lambda match: "'${TESTBED}'" if _is_quoted(line[: match.start()]) else "${TESTBED}", line)


def _is_quoted(line_start: str) -> bool:
    """Whether this start of a line is inside single quotes: one is left after removing escapes and whole strings."""
    return re.sub(r"""\\.|'[^']*'|"(?:\\.|[^"\\])*(?:"|$)""", "", line_start).count("'") == 1


def with_official_paths(output: str) -> str:
    """The output of a script with the path that the tree has in the official images. Some tests' names contain it."""
    return _REAL_TREE.sub(TREE, output)


def test_command(script: str) -> str:
    """The lines of the script that run the tests."""
    commands = "\n".join(line for line, is_command in _lines(script) if is_command)
    if _START not in commands:
        return commands
    between_markers = commands.partition(_START)[2].partition(_END)[0]
    return "\n".join(between_markers.split("\n")[1:-1])  # without the rest of the markers' own lines


def programs_of(commands: str) -> set[str]:
    """The files that some commands start: each command's program, and the script that it gives to an interpreter."""
    programs = set()
    for command in re.split(r"[\n;|&()]+", commands.replace("\\\n", " ")):
        words = [word.strip("'\"") for word in command.split() if not _ASSIGNMENT.match(word)]
        programs.update(words[:1])
        interpreter = next((position for position, word in enumerate(words) if _INTERPRETER.search(word)), len(words))
        arguments = words[interpreter + 1 :]
        for previous, argument in pairwise(["", *arguments]):
            if previous == "-m" and argument != "coverage":  # "python -m a.b" starts a/b.py
                programs.add(f"{argument.replace('.', '/')}.py")
                break
            if "/" in argument or argument.endswith((".py", ".sh")):  # "python -m coverage run tests/run.py"
                programs.add(argument)
                break
    return {_TREE_PATH.sub(".", program).removeprefix("./") for program in programs}


def patched_paths(patches: Iterable[str]) -> set[str]:
    """The paths that some trusted patches change."""
    return {path for patch in patches for path in _PATCHED_PATH.findall(patch)}


def _lines(script: str) -> Iterator[tuple[str, bool]]:
    """Each line, and whether it is a command and not a part of a here-document."""
    end = None  # inside a here-document, the word that ends it, such as EOF
    for line in script.split("\n"):
        yield line, end is None
        if line.lstrip("\t") == end:
            end = None
        elif end is None and (opening := _HERE_DOCUMENT.search(line)):
            end = opening["end"]
