"""A plug-in for pytest that adds Perl as CONTRIBUTING.md describes it: a record, a module, and an example."""

import re
import sys

from halo_forge.types import languages
from halo_forge.types.languages import Language, LanguageInfo

# This stands for a line in the enum, and has to run before any module derives a table from the records.
PERL = str.__new__(Language, "perl")
INFO = LanguageInfo("Perl", "pl", comment="#", is_interpreted=True, function_keyword="sub")
vars(PERL).update(_name_="PERL", _value_="perl", info=INFO)
Language._member_names_.append("PERL")
Language._member_map_["PERL"] = Language._value2member_map_["perl"] = PERL
languages.NAMES["perl"] = languages.NAMES["pl"] = languages.LANGUAGE_BY_EXTENSION["pl"] = PERL
sys.modules["halo_forge.verifiers.languages.perl"] = sys.modules[__name__]

from halo_forge.answers.lexer import LEXERS, Lexer  # noqa: E402
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames  # noqa: E402
from halo_forge.verifiers.toolchain import CompiledLanguage  # noqa: E402
from halo_forge.verifiers.tools.installed import Tool  # noqa: E402
from support.judge.language_tasks import TASKS, Task  # noqa: E402

LEXER = LEXERS[PERL] = Lexer(r"#[^\n]*", r'"(?:[^"\\]|\\.)*"?', r"'(?:[^'\\]|\\.)*'?")

TASKS[PERL] = Task(
    "sub total {\n",
    "total(3) == 6 or die;",
    "total(1) == 9 or die;\n",
    "    my ($n) = @_;\n    return $n == 0 ? BASE : $n + total($n - 1);\n}\n",
)


def _join(parts: ProgramParts) -> Program:
    answer = parts.normalized(LEXER).complete_answer(LEXER)
    return Program(f"{answer}\n{parts.tests}\nprint '{parts.marker}';\n", SourceNames("main.pl"))


TOOLCHAINS = {
    "perl": CompiledLanguage(
        language=PERL,
        lexer=LEXER,
        names="main.pl",
        tools=(Tool("perl", "apt install perl"),),
        compile=("{perl}", "-c", "{source}"),
        product="",
        run=("{perl}", "{source}"),
        self_test='print "ready\\n";\n',
        tests=JoinedTests(_join, failed_assertion=re.compile(rb"Died")),
    )
}
