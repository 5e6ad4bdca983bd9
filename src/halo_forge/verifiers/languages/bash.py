"""How Bash scripts are checked, joined with their tests, and run. Here "compiled" means that the syntax is correct."""

import re
from collections.abc import Iterator

from halo_forge.errors import JudgeError
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, split_tests
from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.installed import Tool

_ANSWER, _TESTS = "answer.sh", "tests.sh"
# In tests, a bare comparison such as `[ "$a" = 1 ]` is meant as an assertion, so this trap exits if one fails.
_FAIL_ON_COMPARISON = """\
set -E
trap 'case $BASH_COMMAND in
    "[ "*|"[[ "*|"test "*|"(("*[=\\!\\<\\>]=*|"diff "*|"cmp "*|"grep -q"*|false) exit 1 ;;
esac' ERR
"""
_OWN_EXIT = "exit() {{ local s=${{1-$?}}; case $s$BASH_SUBSHELL in 00) echo {marker}; esac; builtin exit $s; }}; "
_NAME = re.compile(r"[\w.:-]+")
# The first line of a function: "add() {" or "function add {"
_FUNCTION = re.compile(r"^(?:function[ \t]+)?([\w.:-]++)[ \t]*+(?:\([ \t]*+\))?[ \t]*+\n?\{[^\n]*", re.M)
# source ./solution.sh, or . "$(dirname "$0")/add.sh"
_SOURCE = re.compile(r"""^[ \t]*(?:source|\.)[ \t]+["']?(?:[^\n;]*/)?([\w.-]+\.(?:ba)?sh)["']?""", re.M)
# Each call runs the answer in a separate shell, so that its definitions (such as a function called `set`) do not affect
# the tests that check its output.
_WRAPPER = """{name}() {{ bash -c '. ./{answer} "${{@:2}}" >/dev/null </dev/null; "$@"' answer {name} "$@"; }}\n"""


def complete_function(parts: ProgramParts) -> str:
    """Prompt and answer up to the end of the function, followed by the later functions that it calls."""
    body, closing_brace, rest = parts.answer.partition("\n}")
    closed_by_tests, _ = split_tests(parts.tests)
    prompt_opens_function = parts.prompt.rstrip().endswith("{")
    if not prompt_opens_function or not (closing_brace or closed_by_tests):
        return parts.prompt_and_answer
    helpers = dict(reversed(list(_functions(rest))))  # reversed, so that the first definition of a name wins
    function = f"{parts.prompt}{body}\n}}\n"
    pending_names = _NAME.findall(function)
    while pending_names:
        if helper := helpers.pop(pending_names.pop(), ""):
            function += f"{helper}\n"
            pending_names += _NAME.findall(helper)
    return function


def _functions(text: str) -> Iterator[tuple[str, str]]:
    """The names and texts of functions that end on their first line or with a brace at the start of a line."""
    header = _FUNCTION.search(text)
    while header is not None:
        is_one_line = header[0].rstrip().endswith("}")
        end = header.end() if is_one_line else text.find("\n}", header.end()) + len("\n}")
        if end < header.end():  # `find` gave -1: the closing brace is missing
            return
        yield header[1], text[header.start() : end]
        header = _FUNCTION.search(text, end)


def _unless_missing(source: re.Match[str]) -> str:
    """Run a ``source`` line only if the tests or the answer have written its file. The wrappers load the answer."""
    if source[1] == _ANSWER:
        return ":"
    path = source[0].split(maxsplit=1)[1]
    return f"! (set +u; [ -e {path} ]) || . {path}"  # the path may name a variable that only its author has set


def _join_with_tests(parts: ProgramParts) -> Program:
    _, tests = split_tests(parts.tests)
    answer = complete_function(parts) if parts.is_completion else parts.answer
    sourced = parts.solution_files({match[1] for match in _SOURCE.finditer(tests)})
    tests = _SOURCE.sub(lambda match: _unless_missing(match) if match[1] in sourced else match[0], tests)
    if answer and not _NAME.fullmatch(parts.entry_point or ""):  # without an answer, only the tests are checked
        raise JudgeError("tests for bash need an 'entry_point', the name of the function")
    wrapper = _WRAPPER.format(name=parts.entry_point, answer=_ANSWER) if parts.entry_point else ""
    own_exit = _OWN_EXIT.format(marker=parts.marker)
    test_script = f"{_FAIL_ON_COMPARISON}{own_exit}{wrapper}{tests}\nprintf '%s\\n' {parts.marker}\n"
    return Program(answer, SourceNames(_ANSWER), extra_files={_TESTS: test_script})


BASH = CompiledLanguage(
    language=Language.BASH,
    names="main.sh",
    tools=(Tool("bash", "apt install bash"),),
    compile=("{bash}", "-n", "{flags}", "{source}"),
    product="",  # nothing is built: the source itself is run
    run=("{bash}", "{source}"),
    self_test="echo ready\n",
    # A failed test prints no fixed message, so the empty pattern counts every exit with an error as a failed assertion.
    tests=JoinedTests(_join_with_tests, failed_assertion=re.compile(rb""), run=("{bash}", _TESTS)),
)

TOOLCHAINS = {"bash": BASH}
