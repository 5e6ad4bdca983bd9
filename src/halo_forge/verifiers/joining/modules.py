"""Lets tests in JavaScript and TypeScript import the answer, whatever its file is called and however it exports.

Limits: answer and tests stay in one script, so the answer runs first and only once, and ``jest.mock`` cannot replace
a module that it has already loaded.
"""

from __future__ import annotations

import re

from halo_forge.answers.declarations import Declaration, declarations, identifiers, remove_declarations
from halo_forge.answers.lexer import JAVASCRIPT as LEXER
from halo_forge.verifiers.joining import ProgramParts

_PATH = r"""['"](?P<path>\.\.?(?:/[^'"\n]*)?(?<!\.json))['"]"""  # './stack'
_IMPORT = re.compile(  # import Stack, { a as b } from './stack'
    r"(?:^|(?<=['\"];))[ \t]*+import\s++(?P<type>type\s++)?(?:(?:(?P<all>\*\s*+as\s++)?(?P<name>[\w$]++))?[\s,]*+"
    rf"(?P<members>\{{[^}}]*\}})?\s*+from\s*+)?{_PATH}",
    re.M,
)
_REQUIRE = re.compile(  # const Stack = require('./stack'), import('./stack')
    rf"(?P<start>(?P<name>[\w$]++)\s*+=\s*+)?\b(?P<call>require|import)\(\s*+{_PATH}\s*+\)(?P<member>\s*+[.\[])?"
)
_NAMED_DEFAULT = re.compile(
    r"^export\s+default\s+((?:async\s+)?(?:function\b[\s*]*|class\s+(?!extends\b))([\w$]+))", re.M
)
_EXPORT_LIST = re.compile(r"^export\s*\{([^}]*)\}", re.M)
_VALUE = re.compile(r"\s*(?:(?:export|abstract|async)\s+)*(?:function|class|const|let|var|enum)\b")
_IMPORT_META = re.compile(r"\bimport\.meta\b")
_VARIABLE_OR_IF = re.compile(r"\s*(?:const|let|var|if)\b(?!.*(?:=>|\bfunction\b))")
# Tests need not fit the answer's types, so these are hidden, unless the tests cannot compile without them.
_NEEDS_TYPES = re.compile(r"(?<!\bMap)(?<!\bSet)(?<!\bPromise)(?<!\bfn)\b<[^\n]{1,200}?>\(|@ts-expect-error")
# Both are also valid JavaScript. In the second, only names that are not values, such as interfaces, have the type any.
_UNTYPED_MODULE = "Object({})"
_TYPED_MODULE = "Object.assign({}, Object.fromEntries(Object.keys({{}}).map((key) => [key, Object()])))"


def link_modules(answer: str, tests: str, parts: ProgramParts) -> tuple[str, str] | None:
    """The answer with its exports in a constant, and tests that import from it; ``None`` if they import no answer."""
    imports = [*_IMPORT.finditer(tests), *_REQUIRE.finditer(tests)]
    paths = parts.solution_files({match["path"] for match in imports})
    if not paths:
        return None

    module = parts.secret_name("halo_forge_solution")
    is_commonjs = re.search(r"\bmodule\.exports\b|\bexports\.", LEXER.mask_literals(answer)) is not None
    answer, exports = _without_exports(answer, f"{module}_default")
    if is_commonjs:
        exports = {}
    members = ", ".join(f"{name}: {value}" for name, value in exports.items())
    value = "module.exports" if is_commonjs else f"{{ {members} }}"
    template = _TYPED_MODULE if _NEEDS_TYPES.search(tests) else _UNTYPED_MODULE
    answer += f"\n;const {module} = {template.format(value)};"

    def whole(name: str | None) -> str:
        """What a variable gets that is bound to the whole module, or to its default export."""
        return next((f"{module}.{member}" for member in ("default", name) if member in exports), module)

    def from_import(match: re.Match[str]) -> str:
        bindings = []
        if match["name"]:
            bindings.append(f"const {match['name']} = {module if match['all'] else whole(match['name'])};")
        if match["members"]:
            members = re.sub(r"\s+as\s+", ": ", re.sub(r"\btype\s+(?=\w)", "", match["members"]))
            bindings.append(f"const {members} = {module};")
        return match[0] if match["path"] not in paths else "" if match["type"] else " ".join(bindings)

    def from_require(match: re.Match[str]) -> str:
        value = module if match["member"] or not match["name"] else whole(match["name"])
        if match["call"] == "import":
            value = f"Promise.resolve({module})"
        return (match["start"] or "") + value + (match["member"] or "") if match["path"] in paths else match[0]

    return answer, _REQUIRE.sub(from_require, _IMPORT.sub(from_import, tests))


def without_main_guard(answer: str) -> str:
    """The answer without the statements with which an ES module asks whether it is the program.

    Under tests it is not, and ``import.meta`` is a syntax error in the script that they share.
    """
    derived: set[str] = set()  # const isMain = import.meta.url === …

    def is_guard(item: Declaration) -> bool:
        asks = _IMPORT_META.search(item.head) or not derived.isdisjoint(identifiers(item.head, LEXER))
        if not (asks and _VARIABLE_OR_IF.match(item.head.lstrip())):
            return False
        derived.update(item.names - {"require"})  # the script has the one that createRequire would make
        return True

    return remove_declarations(answer, LEXER, is_guard) if _IMPORT_META.search(answer) else answer


def _without_exports(answer: str, default: str) -> tuple[str, dict[str, str]]:
    """The answer as a script, and the variable for each name that can be imported: all that it defines."""
    named_default = _NAMED_DEFAULT.search(answer)
    exports = {} if named_default is None else {"default": named_default[2]}
    answer = _NAMED_DEFAULT.sub(r"\1", answer)
    answer, has_default = re.subn(r"(?m)^export\s+default\b", f"const {default} =", answer)
    if has_default:
        exports["default"] = default
    for listed in _EXPORT_LIST.findall(answer):
        exports |= {alias: name for name, alias in re.findall(r"([\w$]+)\s+as\s+([\w$]+)", listed)}
    answer = re.sub(r"(?m)^export\s+", "", _EXPORT_LIST.sub("", answer))

    defined = (name for item in declarations(answer, LEXER) if _VALUE.match(item.head) for name in sorted(item.names))
    return answer, {name: name for name in defined} | exports
