"""How PHP programs are checked, joined with their tests, and run. Here "compiled" means that the syntax is correct."""

import re
from dataclasses import replace

from halo_forge._util.text import end_of_brackets
from halo_forge.answers.lexer import PHP as LEXER
from halo_forge.types import Language
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames
from halo_forge.verifiers.joining.examples import without_examples
from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.installed import Tool

_OPENING_TAG = re.compile(r"<\?(?:php\b|=)")  # <?php or <?=
_OUTER_TAG = re.compile(r"\A\s*<\?php\b|\?>\s*\Z")  # <?php at the start of a text, or ?> at its end
_EXIT = re.compile(r"(?<![\w$>:])exit(?=\s*\(\s*[^\s)])")  # with a status
_ASSERT = re.compile(r"(?P<definition>\bfunction[\s&]++)?(?<![\w$>:\\])\\?assert(?=\s*\()")
# PHP's own `assert` obeys settings that the answer can change at any time.
_OWN_ASSERT = (
    "(static function ($assertion, $description = '{call}') {{ if ($assertion) return true; "
    "throw $description instanceof \\Throwable ? $description : new \\AssertionError((string) $description); }})"
)
_TO_STDERR = ("-d", "display_errors=stderr", "-d", "log_errors=0")  # warnings are not the program's output


def _add_opening_tag(source: str) -> str:
    """Add the opening tag if it is missing, because PHP would otherwise only print the source."""
    return source if _OPENING_TAG.search(source) else f"<?php {source}"


def _with_own_assert(tests: str) -> str:
    """The tests with assertions that can't be switched off. Like PHP's, a failed one quotes its call."""
    code, copied_to = LEXER.mask_literals(tests), 0
    pieces: list[str] = []
    for name in _ASSERT.finditer(code):
        if name["definition"]:
            continue
        call = " ".join(tests[name.start() : end_of_brackets(code, "()", name.end())].split())
        pieces += tests[copied_to : name.start()], _OWN_ASSERT.format(call=re.sub(r"['\\]", r"\\\g<0>", call))
        copied_to = name.end()
    return "".join(pieces) + tests[copied_to:]


def _join_with_tests(parts: ProgramParts) -> Program:
    prompt, answer, tests = (_OUTER_TAG.sub("", text) for text in (parts.prompt, parts.answer, parts.tests))
    parts = replace(parts, prompt=prompt, answer=answer, tests=tests).normalized(LEXER)
    answer = parts.complete_answer(LEXER)
    if not parts.is_completion:
        answer = without_examples(answer, parts, LEXER, _EXIT)
    own_exit = f"(function ($status) {{ if ($status === 0) echo '{parts.marker}'; exit($status); }})"
    tests = _with_own_assert(parts.with_own_exit(LEXER, _EXIT, own_exit).distinct_tests(answer, LEXER))
    return Program(f"<?php {answer}\n{tests}\necho '{parts.marker}';\n", SourceNames("main.php"))


PHP = CompiledLanguage(
    language=Language.PHP,
    lexer=LEXER,
    names="main.php",
    tools=(Tool("php", "apt install php-cli"),),
    compile=("{php}", *_TO_STDERR, "{flags}", "-l", "{source}"),
    product="",  # nothing is built: the source itself is run
    complete=_add_opening_tag,
    run=("{php}", *_TO_STDERR, "-d", "memory_limit=-1", "-d", "zend.assertions=1", "{source}"),
    self_test='echo "ready\\n";\n',
    tests=JoinedTests(
        _join_with_tests, failed_assertion=re.compile(rb"AssertionError|Uncaught Exception: Test failed")
    ),
    read_only=("php/*/cli/conf.d", "php/*/mods-available"),  # on Debian, these load ctype and other extensions
    parses_before_running=True,
    address_space=False,  # limit only the resident memory, not the virtual memory
)

TOOLCHAINS = {"php": PHP}
