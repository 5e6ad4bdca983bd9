"""Resolves imports and inherited methods among a project's modules for `prompt`, without running any code."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from halo_forge.data.from_repo.modules import Definition, Function, Module

_MAX_REEXPORT_DEPTH = 4
_CONSTRUCTORS = ("__init__", "__new__")  # a base class's docstring does not say what these add
_PUBLIC_SPECIAL_METHODS = ("__init__", "__call__")

Modules = Mapping[str, Module]
"""A project's modules, by their dotted names."""


class Imported(NamedTuple):
    """A definition that an import provides."""

    module: Module
    definition: Definition
    with_whole_module: bool  # whether the import names the module or "*", and not this definition


def resolve(importer: Module, source: str, name: str | None, modules: Modules, depth: int = 0) -> Iterator[Imported]:
    """Yield what ``from source import name`` in `importer` provides, or ``import source`` if there is no `name`.

    A class comes with its public members.
    """
    source = _absolute(source, importer)
    is_submodule = f"{source}.{name}" in modules and not _defines(modules.get(source), name)
    if is_submodule:
        source, name = f"{source}.{name}", None
    if (module := modules.get(source)) is None:  # not of this project
        return

    imports_everything = name in (None, "*")
    for definition in module.definitions:
        top_name = definition.name.partition(".")[0]
        if (imports_everything or top_name == name) and _is_public(definition, name):
            yield Imported(module, definition, imports_everything)

    # Follow re-exports: a module that does not define the name may import it.
    if not imports_everything and not _defines(module, name) and depth < _MAX_REEXPORT_DEPTH:
        for statement in module.imports:
            if statement.name in (name, "*"):
                yield from resolve(module, statement.module, name, modules, depth + 1)


def _absolute(source: str, importer: Module) -> str:
    """The dotted name of a module that `importer` may name relatively, as in ``..utils``."""
    dots = len(source) - len(source.lstrip("."))
    if not dots:
        return source
    importer_path = importer.name.split(".")
    if importer.path.endswith("__init__.py"):  # there, one dot means the package itself
        importer_path.append("__init__")
    return ".".join(filter(None, [*importer_path[:-dots], source[dots:]]))


def _defines(module: Module | None, name: str | None) -> bool:
    return module is not None and any(definition.name == name for definition in module.definitions)


def _is_public(definition: Definition, imported_name: str | None) -> bool:
    """Whether no part of its qualified name is private. A name that is imported explicitly counts as public."""
    allowed = (imported_name, *_PUBLIC_SPECIAL_METHODS)
    return all(not part.startswith("_") or part in allowed for part in definition.name.split("."))


def documented_base(function: Function, modules: Modules) -> tuple[Module, Definition] | None:
    """For a method without a docstring, the nearest overridden method that has one, with its module."""
    class_name, _, method_name = function.definition.name.rpartition(".")
    if function.definition.summary or method_name in _CONSTRUCTORS:
        return None
    for module, cls in _with_ancestors(function.module, class_name, modules):
        for definition in module.definitions:
            if definition.name == f"{cls.name}.{method_name}" and definition.summary:
                return module, definition
    return None


def _with_ancestors(module: Module, class_name: str, modules: Modules) -> Iterator[tuple[Module, Definition]]:
    """Yield a class and then its ancestors in the project, breadth first."""
    queue = [(module, definition) for definition in module.definitions if definition.name == class_name]
    for class_module, cls in queue:  # the loop appends to the queue
        yield class_module, cls
        bases = (base for base_name in cls.bases for base in _classes_named(base_name, class_module, modules))
        queue += [base for base in bases if base not in queue]


def _classes_named(base_name: str, module: Module, modules: Modules) -> list[tuple[Module, Definition]]:
    """The classes that a base such as ``Storage`` or ``storages.Storage`` may mean in `module`."""
    prefix, _, name = base_name.rpartition(".")
    imported: list[Imported] = []
    for statement in module.imports:
        if not prefix and statement.name in (name, "*"):
            imported += resolve(module, statement.module, name, modules)
        elif prefix == (statement.name or statement.module):
            imported += resolve(module, statement.module, statement.name, modules)
    candidates = [(module, definition) for definition in module.definitions if definition.name == base_name]
    candidates += [(item.module, item.definition) for item in imported]
    return [(source, cls) for source, cls in candidates if cls.kind == "class" and cls.name in (name, base_name)]
