"""The names that every programmer of a language knows, even if a repository has never used them.

`disclosure` treats a name that is new in a commit as unguessable, unless it is listed here. The lists need not be
complete: most repositories use the common names anyway, and a missing name loses at worst one task.
"""

from __future__ import annotations

import builtins
import keyword
import re
import sys
from collections.abc import Mapping, Set

from halo_forge.types.languages import Language

_JAVASCRIPT = """
    Array BigInt Boolean Date Error Infinity JSON Map Math NaN Number Object Promise RangeError RegExp Set String Symbol
    SyntaxError TypeError URL async await catch const else false for function if instanceof length let new null of
    return throw true try typeof undefined
"""
_GO = """
    _ any append bool byte cap copy defer else err error false float64 for if int int64 len make map max min new nil
    panic range return rune string struct true uint uint64 var
"""
_RUST = """
    _ Box Err None Ok Option Result Some String Vec as bool char clone collect else f64 false for format i32 i64 if in
    into is_empty iter len let match mut std str to_string true u8 u32 u64 unwrap usize vec
"""
_PYTHON = [*keyword.kwlist, *(name for owner in (builtins, str, list, dict, set) for name in dir(owner))]
_BUILT_IN: Mapping[Language | None, list[str]] = {
    Language.PYTHON: _PYTHON,
    Language.GO: _GO.split(),
    Language.RUST: _RUST.split(),
    Language.JAVASCRIPT: _JAVASCRIPT.split(),
    Language.TYPESCRIPT: _JAVASCRIPT.split(),
}
_PYTHON_IMPORT = re.compile(r"^[ \t]*(?:lazy )?(?:import|from) (\w+)(?:[\w.]* import (\([^)]*|.*))?", re.M)
_GO_IMPORT = re.compile(r'^(?:import |\t)"(?:\w+/)*(\w+)"\s*$', re.M)  # no dot in the path: standard library
_JAVASCRIPT_IMPORT = re.compile(r"""^import ([^;'"]+) from ['"](?:node:|@[\w-]+/)?([\w-]+)""", re.M)


def standard_names(language: Language | None, source: str, project_names: Set[str]) -> set[str]:
    """The keywords and built-in names of a language, and the names that `source` takes from libraries.

    A module is not a library if it is named like one of the project's files or directories (`project_names`).
    """
    names = set(_BUILT_IN.get(language, ()))
    namespaces = {name for name in names if name[0].isupper()}  # as in Math.floor
    if language is Language.GO:
        namespaces.update(_GO_IMPORT.findall(source))
    if language is Language.PYTHON:
        for module, imported in _PYTHON_IMPORT.findall(source):
            if module in sys.stdlib_module_names or module not in project_names:
                namespaces.update([module, *re.findall(r"\w+", imported)])
    if language in (Language.JAVASCRIPT, Language.TYPESCRIPT):
        for imported, module in _JAVASCRIPT_IMPORT.findall(source):
            namespaces.update(() if module in project_names else re.findall(r"\w+", imported))
    members = (member for namespace, member in re.findall(r"\b(\w+)(?:\.|::)(\w+)", source) if namespace in namespaces)
    return names.union(namespaces, members)
