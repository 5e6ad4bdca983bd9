"""The lexer finds the same braces and comments as Pygments, in the golden programs of each language."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from pygments.lexers import get_lexer_by_name
from pygments.token import Comment, String

from halo_forge.answers.lexer import lexer_for
from halo_forge.types import Language

pytestmark = pytest.mark.extended

PROGRAMS = Path(__file__).parents[1] / "golden" / "verdicts"
COMMENTS = ["// it's {", '/* "{ \n ` */', 's = "} \\" // /*";']
C = [*COMMENTS, "c = '{';", "c = '\\'';", "c = '\"';"]
SCRIPT = [
    *COMMENTS,
    "r = /[-+/*]/g;",
    "f(/[`'{]/, a / b, { c: d / e });",
    "f(\n  /\\/*{/,\n);",
    "t = `{ ${a.map((b) => `' ${{ c: `}` }.c}`)}\n//`;",
]
# Lines that hide braces, or that only look like the start of a comment or a string.
HARD_LINES = {
    Language.C: C,
    Language.CPP: [*C, 's = R"x({ )" \n /*)x";', "if (n > 1'000) { n = 0xf'f; }"],
    Language.CSHARP: [*C, 's = @"{ ""\n\\";'],
    Language.GO: [*C, "s = `{ \n\\`"],
    Language.JAVA: [*C, 's = """\n { " //\n""";'],
    Language.JAVASCRIPT: SCRIPT,
    Language.TYPESCRIPT: SCRIPT,
    Language.RUST: [*C, 's = r#"{ " \\"#;', 's = "{\n//";', "fn f<'a>(s: &'a str) { b'{'; }"],
    Language.PHP: [*COMMENTS, "# it's {", "$s = '{\n//';", "$s = <<<END\n{ it's\nEND;"],
    Language.PYTHON: ["# it's {", 's = """{ "\n#"""', 's = {\'}\': "\\"#"}'],
    Language.BASH: ["# it's {", "echo '{ \\' $#", "cat <<END\n{ it's\nEND", 'f() { echo "{ #"; }'],
}


@cache
def programs(language: Language) -> list[str]:
    paths = sorted(path for path in (PROGRAMS / language).iterdir() if path.suffix != ".toml")
    return [path.read_text("utf-8-sig", "replace") for path in paths if "error" not in path.stem]


def disagreements(text: str, language: Language) -> list[str]:
    """The tokens of Pygments that the lexer has on the wrong side of a literal's border."""
    masked = lexer_for(language).mask_literals(text)
    reference = get_lexer_by_name(language, startinline=True)
    wrong = []
    open_substitutions = 0  # Pygments reads the code inside a string, and for the lexer it is a part of the string
    for start, kind, token in reference.get_tokens_unprocessed(text):
        ours = masked[start : start + len(token)]
        if kind in String.Interpol:
            open_substitutions += token.endswith("{") - (token == "}" and open_substitutions > 0)
        elif kind in Comment.Single or kind in Comment.Multiline:
            wrong += [token] if ours.strip() else []
        elif kind in String:
            wrong += [token] if "{" in ours or "}" in ours else []
        elif not open_substitutions and kind not in Comment and ("{" in token or "}" in token):
            wrong += [token] if ours != token else []
    return wrong


@pytest.mark.parametrize("language", HARD_LINES)
def test_the_lexer_reads_each_program_as_pygments_does(language: Language) -> None:
    assert len(programs(language)) >= 10
    for program in programs(language):
        assert disagreements(program, language) == [], program


@pytest.mark.parametrize("language", HARD_LINES)
@settings(max_examples=40, deadline=None)
@given(data=st.data())
def test_hard_literals_hide_nothing_of_the_code_after_them(language: Language, data: st.DataObject) -> None:
    lines = st.lists(st.sampled_from(HARD_LINES[language]), min_size=1, max_size=4)
    program = data.draw(st.sampled_from(programs(language))).removeprefix("<?php")
    text = "\n".join([*data.draw(lines), program, ""])

    assert disagreements(text, language) == []
    assert lexer_for(language).depth(text) == lexer_for(language).depth(program)
