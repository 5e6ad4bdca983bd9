"""Regular expressions that tell lines of code from prose, and find the names that code defines.

`blocks`, `choice` and `code` use them instead of a parser, because answers may be cut off, wrong, or in a different
language than requested. Most tables have a pattern for each `Syntax`: Python, the shell, and all languages with braces.

Adjacent repetitions in a pattern must not be able to divide the same characters between them in more than one way. A
long answer may be a single line, and trying every division would take quadratic time.
"""

import re

from halo_forge.types.languages import LANGUAGE_BY_EXTENSION, Language, Syntax, name_pattern

# Known tags that are not programming languages. A fence with any known tag opens a block, even inside an unclosed one.
TEXT_TAGS = frozenset(
    {
        "text",
        "txt",
        "plain",
        "plaintext",
        "output",
        "out",
        "console",
        "terminal",
        "stdout",
        "stdin",
        "input",
        "log",
        "json",
        "yaml",
        "yml",
        "toml",
        "xml",
        "html",
        "css",
        "csv",
        "sql",
        "diff",
        "markdown",
        "md",
        "cmake",
        "makefile",
        "dockerfile",
        "powershell",
        "cmd",
        "bat",
        "none",
        "pseudo",
        "pseudocode",
        "pseudo-code",
        "algorithm",
        "math",
        "latex",
        "tex",
        "mermaid",
    }
)


def _line_starts(*alternatives: str, indent: str = r"[ \t]*+") -> re.Pattern[str]:
    """A pattern for the start of a line: `indent`, followed by one of the alternatives."""
    return re.compile(rf"^{indent}(?:{'|'.join(alternatives)})", re.M)


_MODIFIERS = (
    r"(?:(?:export|default|declare|public|private|protected|internal|static|final|abstract|sealed|partial"
    r"|pub(?:\([a-z]+\))?|async|unsafe|const|extern|inline|typedef)[ \t]+){0,4}"
)
_FUNCTION = "|".join(sorted({language.info.function_keyword or "" for language in Language} - {""}))
_C_TYPE = r"(?:int|void|bool|char|double|float|long|auto|size_t|u?int\d+_t|(?:std::)?(?:string|vector|map))\b"
# Line starts that practically never occur in prose. One such line makes a text count as code.
CERTAIN_CODE = {
    Syntax.BRACES: _line_starts(
        r"//|/\*|#[ \t]*(?:include|define|pragma|ifn?def|if)\b|#!|#\[|template[ \t]*<|macro_rules!",
        r"(?:import|package|using|use)\b[^\n]*;[ \t]*(?://[^\n]*)?$|package[ \t]+\w+$",
        r"import[ \t]++(?:[^\n]*[\"']|\($)|[\"']use strict|module\.exports",  # import x from "y"
        # `struct Point {`, `impl<T> Stack<T>`
        _MODIFIERS + r"(?:class|struct|union|namespace|enum|interface|record|trait|impl|mod)\b[ \t]*+"
        r"(?:<[ \t<]*+(?:[\w.:][\w.:<]*+)?|(?=[\w.:][^\n])[\w.:<]++)[^.;\n]*(?:[{;]|(?<=[>\w}])$)",
        _MODIFIERS + rf"(?:{_FUNCTION})\b[ \t*]*+(?:\([^)\n]*\)[ \t]*+)?[\w$]*+[ \t]*+[(<\[]",  # fn f(
        # `let mut n: u32 =`, `const {a, b} =`
        r"(?:export[ \t]+)?(?:const|let|var)[ \t]+(?:mut[ \t]+)?(?:[\w$]+[ \t]*(?::[^=\n]*)?|[{\[(][^=\n]*)"
        r"(?:[=;]|$)",
        r"(?:export[ \t]+)?type[ \t]+\w[^=\n]*[={]|typedef\b|var[ \t]+\w+[ \t]+[\w.\[\]*]+[ \t]*(?:=|$)",
        r"(?:public|private|protected|internal)[ \t][\w<>\[\], \t]++(?:[({;=]|$)",  # public int size(
        # `static int main(`, `vector<int> v;`
        r"(?:(?:static|inline|const|constexpr|unsigned|extern|long|short)[ \t]+){0,5}"
        + _C_TYPE
        + r"[\w:<>,*& \t]*+[(=;{\[]",
    ),
    Syntax.PYTHON: _line_starts(
        r"(?:lazy[ \t]+)?from[ \t]+[\w.]+[ \t]+import\b|lazy[ \t]+import[ \t]",
        r"(?:async[ \t]+)?def[ \t]+\w+[ \t]*[(\[]|class[ \t]+\w+[ \t]*[(:\[]",
        r"import[ \t]+\w[\w.]*(?:[ \t]+as[ \t]+\w+)?(?:[ \t]*,[ \t]*[\w.]+)*[ \t]*(?:[#;][^\n]*)?$",  # import a as b, c
        r"@\w[\w.]*(?:\([^\n]*)?$|if[ \t]+__name__|#!/|[rR]?\"\"\"|[rR]?'''",  # a decorator, a shebang, a docstring
    ),
    Syntax.SHELL: _line_starts(
        # `set -e`, `f()`, `n=1`
        r"#!|set[ \t]+-\w|[\w-]+[ \t]*\(\)|function[ \t]+[\w-]+[ \t]*+(?:\(\)[ \t]*+)?\{|[A-Za-z_]\w*=",
        r"for[ \t]+(?:\w+[ \t]+in\b|\(\()|(?:if|while|until)[ \t]+(?:\[|!|\(\(|read\b)",  # `for x in`, `if [`
        r"(?:if|while|until)[ \t][^\n]*;[ \t]*(?:then|do)\b|\[\[?[ \t][^\]\n]*[ \t]\]",  # `if x; then`, `[ -f x ]`
        r"[a-z][^\n]*?<<-?[ \t]*[\"']?[A-Za-z_]|case[ \t]+[^\s$]*\$\S*[ \t]+in\b",  # `cat <<EOF`, `case $x in`
    ),
}
# Shell commands. Some of their names can also begin a sentence ("sort the list"). These count only with shell syntax,
# with arguments that are not words, or alone on a line, where they read the input.
_COMMANDS = (
    r"(?:echo|printf|seq|tac|rev|nl|bc|dc|tr|wc|awk|gawk|sed|e?grep|uniq|xargs|expr|shuf|od|xxd|jq|perl|python3?|base64"
    r"|md5sum|sha\d+sum|numfmt|comm|mapfile|readarray|declare|ls|mkdir|rm|cp|mv|df|du|ps|tar|cd)(?![\w'-])"
)
_FILTERS = r"(?:cat|sort|head|tail|fold|factor|column|tee|date|paste)\b"
_COMMANDS_ALSO_ENGLISH = (
    r"(?:cut|expand|join|split|find|read|test|yes|true|let|diff|sleep|exec|eval|source|export|local|trap|exit|return"
    r"|shift|time|while|if)\b"
)
_SHELL_SYNTAX = r"""[^\n]*?(?:[|<>$&"\\{}=*]|[ \t][-'][\w']|;[ \t]*[a-z])"""  # a pipe, a variable, a flag
_NON_WORD_ARGUMENTS = r"(?:[ \t]++(?![A-Za-z']{2,}[.,:;!?]?(?:\s|$))\S++)++[ \t]*$"  # "sleep 1", not "sleep well"
# Forms of lines that are often code. A text counts as code if half of its lines have such a form.
LIKELY_CODE = {
    Syntax.BRACES: _line_starts(
        r"(?!\\)[^\n]*(?:[;{}]|\}\))[ \t]*(?://[^\n]*)?$",  # ends with ; { } or })
        r"[A-Za-z_$][\w$.:]*(?:\([^\n]*\)$|\($|[ \t]*[-+*/:]?=[ \t]*[^\s=])|[)\]]+[ \t]*$",  # `f(x)`, `n += 1`, `)`
        r"(?:console|process|require|Console|System)[.(]",
        r"(?:for|while|if)[ \t]*\([^\n]*\)[ \t]*[\w$.]+\(|[\[(\"'][^\n]*(?:\.\w+\(|=>)",  # `if (x) f(`, `[1, 2].map(`
    ),
    Syntax.PYTHON: _line_starts(
        # "return x", but not "return the sum"
        r"(?:return|raise|yield|assert|del)\b(?![ \t]+(?:an?|the|to|from|it|this|that|values?)"
        r"(?:$|[ \t]+(?!(?:if|and|or|in|is|not)\b)[A-Za-z]))",
        r"(?:pass|break|continue|(?:else|try|finally)[ \t]*:)[ \t]*(?:#[^\n]*)?$",
        r"(?:if|elif|for|while|with|except|match|case)\b[^\n]*:[ \t]*(?:#[^\n]*)?$",  # for x in xs:
        # `a, b = f()`, `memo[n] += 1`, `n: int = 0`
        r"[A-Za-z_][\w.]*(?:\[[^\]\n]*\])?(?:[ \t]*,[ \t]*[\w.]+)*[ \t]*+(?::[\w\[\], .\t]++)?+"
        r"(?:[-+%&|^]|\*\*?|//?|>>|<<)?=[ \t]*[^\s=]",
        # `f(x)`, `]`, `"item",`
        r"[A-Za-z_][\w.]*\([^\n]*\)[ \t]*(?:#[^\n]*)?$|[)\]}]+[,:]?[ \t]*$|[\"'(\[{\d-][^\n]*,[ \t]*$",
        r"print[ \t]*\(|(?:for|while|if|with|try)\b[^\n]*:[ \t]*(?:[\w.]+(?:\(|[ \t]*=)|return\b)",  # if x: f(
        r"[\[(](?=[^\n]*[\])]$)[^\n]*?\w\(|[\w, \t]*+\*\w++,?[\w, \t]*+=",  # `[f(x) for x in xs]`, `n, *rest =`
    ),
    Syntax.SHELL: _line_starts(
        rf"(?:[({{!][ \t]*)?(?:{_COMMANDS}|{_FILTERS}[ \t]*$"
        rf"|(?:{_FILTERS}|{_COMMANDS_ALSO_ENGLISH})(?:{_SHELL_SYNTAX}|{_NON_WORD_ARGUMENTS}))",
        r"[a-z][\w.-]*+(?:[ \t]+-{1,2}[A-Za-z0-9]|[^\n|]*+\|[ \t]*[a-z])",  # any command with a flag or a pipe
        r"(?:fi|done|esac|then|else|do|;;|\})[ \t]*(?:#[^\n]*)?$",
    ),
}
# Unfenced prose: line starts that are never code outside strings and comments.
_WORD = r"(?:\*\*)?(?:[^\W\d_][\w'\u2019-]*+(?:\(\))?|`[^`\n]+`)(?:\*\*)?[,:.!?]?"
# A line of several words that assigns nothing, and starts no comment or long string
_SENTENCE = (
    r"(?![\w.,:\[\] ]*+[-+*/]?=|\w++::|\w++\([^\n]*\):$|[^\n]*?(?:(?<![Cc])#|//|/\*|\"{3}|'{3}))"
    r"(?=[^\n]*?(?:[^\W\d] [\w(`]|[^\x00-\x7f]))[^\n]*\S"
)
_FILE_NAME = rf"[*`]*+(?:File: )?(?:[\w-]++/)*[\w-]++\.(?:h|hpp|{'|'.join(LANGUAGE_BY_EXTENSION)})[*`]*+"  # src/lib.rs
_PROSE_LINES = (
    # "- This function adds two numbers": four words, and the line does not end as code does
    rf"(?:[-*+>][ \t]+|\d{{1,3}}[.)][ \t]+)?(?=[A-Z`*])(?![A-Z]{{2}}){_WORD}(?:[ \t]{_WORD}){{3}}"
    r"(?![^\n]*[;{}(\\]$)[^\n]*$",
    r"[A-Z][a-z'\u2019]*(?:[ ,]{1,2}[\w'\u2019]+){1,6}[.!?:]$|\A[A-Z][a-z]+:$",  # "Here it is:", "Answer:"
    r"(?:Explanation|Examples?|Usage|Outputs?|Inputs?|Notes?|Sure|Certainly|Solution|Complexity)\b[^;{}=()\n]*$",
    # **A heading**, ---, [PYTHON], <answer>
    r"\*\*[A-Z][^*\n]*\*\*:?$|(?:-{3,}|\*{3,})$|\[/?(?:PYTHON|CODE|INST)\]$|</?(?:answer|solution|response|code)>$",
    # <plan>, but not the <T> of a generic method, or common HTML
    r"(?P<tag></?(?!(?:html|head|body|div|table|tr|td|ul|ol|li|form|pre|script|style)>)[A-Za-z][\w-]++>)[ \t]*$",
    # It starts with a non-ASCII character, as Chinese prose does, and is no assignment, call or declaration.
    r"(?=[^\x00-\x7f])(?:[^=(){};\n]*$|(?![\w.,:\[\] ]*+[-+*/]?=|[\w.]++\([^\n]*\)[ \t]*+(?:#|$)|[^\n]*(?://|[;{}(,\\]$))"
    r"[^\n]*$)",
    # "Call total(3) to get 6.", "Usage (with g++):"
    rf"(?:[-*+][ \t]++|\d{{1,3}}[.)][ \t]++)?(?=[A-Z`]|\*\*){_SENTENCE}(?<=[.!?:])(?<! :)[ \t]*+$",
    rf"{_FILE_NAME}:[*`]*+[ \t]*+$",
)
# In a shell, these lines would be commands.
_PROSE_OUTSIDE_SHELL = (
    rf"(?=[a-z\d*-]){_SENTENCE}(?<=[^\x00-\x7f][.!?]|.[\u3002\uff01\uff1a\uff1f\u0964])[ \t]*+$",  # starts with a name
    rf"{_FILE_NAME}[ \t]*+$",
)
_LANGUAGE_LABEL = rf"(?:{name_pattern()}|(?i:csharp|python3))$"  # alone on a line
PROSE = {
    # Headings are harmless in languages in which "#" starts a comment. In bash a bare "python3" is a command.
    Syntax.BRACES: _line_starts(
        *_PROSE_LINES, *_PROSE_OUTSIDE_SHELL, _LANGUAGE_LABEL, r"#{1,6}[ \t]+[A-Z*][^\n]*$", indent=""
    ),
    Syntax.PYTHON: _line_starts(*_PROSE_LINES, *_PROSE_OUTSIDE_SHELL, _LANGUAGE_LABEL, indent=""),
    Syntax.SHELL: _line_starts(*_PROSE_LINES, indent=""),
}
# The names that a block defines and, in the group "imports", those that it imports.
NAMES = {
    Syntax.BRACES: _line_starts(
        # int f(int n) {
        r"(?!(?:return|else|throw|new|case|delete|goto|await|yield|if|while|switch|match|defer|go|assert)\b"
        r"|[^(\n]*<<)"
        r"[A-Za-z_][\w:<>,&*?\[\]. \t]*[\s&*>:]~?([A-Za-z_]\w*)[ \t]*"
        r"\((?:(?=[^()\n]*\)[ \t]*=>)|(?![^\n]*;[ \t]*$))",
        # push(item) {, a method without a type
        r"(?!(?:if|for|while|switch|catch)\b|[^\n]*\bfunction\b)(?:(?:async|static)[ \t]+)?"
        r"([\w$]+)[ \t]*\([^;\n\"'=]*(?:\{[ \t]*$|\)[ \t]*\n\{)",
        # `class Stack`, `pub fn f`, `func (s *Stack) Push`
        _MODIFIERS + r"(?:class|struct|union|enum(?:[ \t]+class)?|interface|record|trait|mod|type"
        rf"|{_FUNCTION})\b[ \t*]*(?:\([^)\n]*\)[ \t]*)?([\w$]+)",
        r"(?:const|let|var)[ \t]+(?P<required>[^=\n]*)=[ \t]*(?:await[ \t]+import|require)\b",  # const fs = require
        # const N =, auto f = [
        r"(?:export[ \t]+|pub[ \t]+)?(?:const|static)[ \t]+([\w$]+)[ \t]*[:=]|auto[ \t]+(\w+)[ \t]*=[ \t]*\[",
        # let f = x => …, exports.f =
        r"(?:let|var)[ \t]+([\w$]+)[ \t]*=[^\n]*(?:=>|\bfunction\b)|(?:module\.)?exports\.([\w$]+)[ \t]*=",
        r"(?P<imports>#[ \t]*(?:include|define[ \t]+\w+)|use[ \t][^\n;]*|import[ \t][^\n;]*)",
    ),
    Syntax.PYTHON: _line_starts(
        # `def f`, `class C`, `LIMIT = 1`, `f = lambda`, `alias = other.name`
        r"(?:async[ \t]+)?(?:def|class)[ \t]+(\w+)|([A-Z_][A-Z0-9_]*)[ \t]*=|(\w+)[ \t]*=[ \t]*lambda\b"
        r"|(?<![ \t])(\w+)[ \t]*=[ \t]*[A-Za-z_][\w.]*[ \t]*$",
        r"type[ \t]+(\w+)[ \t]*[=\[]",  # `type Pair[T] = tuple[T, T]`
        r"(?:lazy[ \t]+)?(?:from[ \t]+(?P<module>[\w.]+)[ \t]+)?import[ \t]+(?P<imports>[^\n#]+)",
    ),
    Syntax.SHELL: _line_starts(r"(?:function[ \t]+)?([\w-]+)[ \t]*\(\)|function[ \t]+([\w-]+)"),
}
# Lines of pseudo-code that no language here accepts.
_PSEUDO = (
    r"(?i:for[ \t]+(?:each|every|all)[ \t]+(?!in\b|of\b)\w|end[ \t]*(?:if|for|while|function|procedure)[ \t]*$)",
    # for i from 1 to n
    r"(?i:for[ \t]+\w+[ \t]+(?:from|=)[ \t][^\n;]*?[ \t](?:down)?to[ \t]|set[ \t]+\w+[ \t]+to[ \t])",
    r"[\w.\[\]]++[ \t]*+\u2190",  # x ← 1
)
PSEUDO_CODE = {
    Syntax.BRACES: _line_starts(*_PSEUDO),
    Syntax.PYTHON: _line_starts(*_PSEUDO, r"(?i:function|procedure|algorithm)[ \t]+\w+\(|if[ \t][^\n]*[ \t]then$"),
    Syntax.SHELL: _line_starts(*_PSEUDO),
}
# Patterns for code that reads input or prints, in any language. In doubt, they match.
READS = re.compile(
    r"(?i:stdin)(?![ \t]*=[^=])|\b(?:raw_|file)?input\b(?![ \t]*=[^=])|\b(?:open|read\w{0,20})\([ \t]*0|\bw?cin\b"
    r"|(?i:scan[fl(])|\b(?:getchar|gets\b|(?i:readline))|\b(?:System|FileDescriptor)\.in\b|\bConsole\.(?:In|Read|Open)"
    r"|\bIO\.read"
)
# sys.stdin = StringIO(…), System.setIn(…)
REPLACES_INPUT = re.compile(r"\b(?:sys\.stdin|builtins\.input)[ \t]*=[ \t]*(?:(?:io\.)?StringIO|lambda)|\.setIn\(")
WRITES = re.compile(r"(?i:print|stdout|write)|cout\b|\bput[cs]|\bconsole\.|System\.out|\becho\b|\bopen\([ \t]*1")
