"""Reads the programs of a Kattis package: its output validator, and its submissions with their expected verdicts."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from halo_forge.errors import quote
from halo_forge.problems.kattis.package import Package, PackageError, as_dict, as_number, as_words
from halo_forge.problems.records.code_prompts import parse_python
from halo_forge.types import Checker, Convention, JSONObject, Match, Outcome, OutputComparison, Submission
from halo_forge.types.languages import LANGUAGE_BY_EXTENSION, Language

_OUTCOMES = {
    "AC": (Outcome.ACCEPTED,),
    "WA": (Outcome.WRONG_ANSWER, Outcome.OUTPUT_LIMIT),  # judges differ on what too much output is
    "TLE": (Outcome.TIME_LIMIT,),
    "RTE": (Outcome.RUNTIME_ERROR, Outcome.MEMORY_LIMIT, Outcome.OUTPUT_LIMIT),
}
# Every test case must get a "permitted" verdict, and at least one case must get a "required" verdict.
_RULES_BY_FOLDER: dict[str, JSONObject] = {
    "accepted": {"permitted": ["AC"]},
    "partially_accepted": {"permitted": ["WA", "TLE", "RTE"]},
    "rejected": {"required": ["WA", "TLE", "RTE"]},
    "wrong_answer": {"permitted": ["AC", "WA"], "required": ["WA"]},
    "time_limit_exceeded": {"permitted": ["AC", "TLE"], "required": ["TLE"]},
    "run_time_error": {"permitted": ["AC", "RTE"], "required": ["RTE"]},
    "brute_force": {"permitted": ["AC", "TLE", "RTE"], "required": ["TLE", "RTE"]},
}
_LEGACY_RULES_BY_FOLDER: dict[str, JSONObject] = {  # other cases may fail in a milder way than the folder's name says
    **_RULES_BY_FOLDER,
    "time_limit_exceeded": {"permitted": ["AC", "WA", "TLE"], "required": ["TLE"]},
    "run_time_error": {"permitted": ["AC", "WA", "TLE", "RTE"], "required": ["RTE"]},
}
_TOLERANCES = ("float_tolerance", "float_absolute_tolerance", "float_relative_tolerance")
_HAS_MAIN = re.compile(r"\b[Mm]ain[ \t]*\(|__main__")
_PYTHON_2 = re.compile(r"#![^\n]*(?:python2|pypy2?\b)")
_PYTHON_2_SYNTAX = re.compile(r"(?:^|:)[ \t]*print[ \t]+[^\s(=]|^[ \t]*except [\w.]+, *\w+:", re.MULTILINE)  # print x
_PYTHON_2_NAMES = frozenset({"raw_input", "xrange"})
_NOT_SOURCE = (".disabled", ".md", ".txt", ".out", ".yaml", ".pdf", ".class", ".pyc", ".o")


def read_validator(package: Package) -> Checker | None:
    """The package's own output validator; ``None`` if the default one judges."""
    if package.is_legacy and "custom" not in package.types:
        return None
    folder = package.path / "output_validator"
    if package.files(folder):
        programs = [folder]
    else:
        programs = [path for path in _entries(package.path / "output_validators") if _has_source(package, path)]
    if not programs and not package.is_legacy:
        return None
    if len(programs) != 1:
        raise PackageError(f"it has {len(programs)} output validators that halo-forge can run; exactly one is needed")
    files = _source_texts(package, programs[0])
    main = "run" if "run" in files or "build" in files else _find_main_file(files)
    if main is None:
        raise PackageError(f"{package.name(programs[0])} has no program in a language that halo-forge can run")
    if main.endswith(".py") and _needs_python_2(files[main]):
        raise PackageError(f"its output validator ({main}) is in Python 2; port it to Python 3")
    return Checker(Convention.KATTIS, files, main)


def _needs_python_2(source: str) -> bool:
    """Whether a program fails in Python 3. In a legacy package, ``.py`` without a shebang means Python 2."""
    if (tree := parse_python(source)) is None:
        return _PYTHON_2_SYNTAX.search(source) is not None
    if any(map(_binds_with_comma, ast.walk(tree))):
        return True
    used = {node.id for node in ast.walk(tree) if isinstance(node, ast.Name)} & _PYTHON_2_NAMES
    supports_both = re.search(r"NameError|version_info|\bsix\b|\b(raw_input|xrange) *=|def (raw_input|xrange)", source)
    return bool(used) and not supports_both


def _binds_with_comma(node: ast.AST) -> bool:
    """Whether a node is ``except OSError, error``, which Python 3.14 parses again, but as two classes."""
    match node:
        case ast.ExceptHandler(type=ast.Tuple(elts=[first, ast.Name(id=name)]) as classes):
            return classes.col_offset == first.col_offset and classes.lineno == first.lineno and name.islower()
    return False


def _entries(folder: Path) -> list[Path]:
    return sorted(folder.glob("[!.]*")) if folder.is_dir() else []


def _files_of(package: Package, program: Path) -> list[Path]:
    """The files of a program, which is one file or a directory."""
    return package.files(program) if program.is_dir() else [program]


def _has_source(package: Package, program: Path) -> bool:
    return any(
        _language(path.name) is not None or path.name in ("build", "run") for path in _files_of(package, program)
    )


def _source_texts(package: Package, program: Path) -> dict[str, str]:
    """The text files of a program, by their paths in it. Compiled files that were left there are skipped."""
    paths = [path for path in _files_of(package, program) if b"\0" not in package.read(path)]
    root = program if program.is_dir() else program.parent
    if len(members := _entries(root)) == 1 and members[0].is_dir():  # a draft of the format nested deeper
        root = members[0]
    return {path.relative_to(root).as_posix(): package.text(path) for path in paths}


def _language(name: str) -> Language | None:
    extension = Path(name).suffix[1:]
    return Language.CPP if extension in ("C", "c++") else LANGUAGE_BY_EXTENSION.get(extension)


def _find_main_file(files: dict[str, str]) -> str | None:
    sources = [name for name in files if Path(name).suffix[1:] in LANGUAGE_BY_EXTENSION]
    named_main = (name for name in sources if Path(name).stem.lower() in ("main", "__main__"))
    with_main_function = (name for name in sources if _HAS_MAIN.search(files[name]))
    return next(named_main, None) or next(with_main_function, None) or next(iter(sources), None)


def default_comparison(arguments: Sequence[str]) -> OutputComparison:
    """The comparison that the default output validator makes with these flags."""
    flags, tolerances = iter(arguments), {}
    switches = set()
    for flag in flags:
        if flag in ("case_sensitive", "space_change_sensitive"):
            switches.add(flag)
        elif flag in _TOLERANCES and (tolerance := as_number(next(flags, None))) is not None:
            tolerances[flag] = tolerance
        else:
            raise PackageError(f"the flag {quote(flag)} of the default output validator is unknown or lacks its number")
    case_sensitive, is_exact = "case_sensitive" in switches, "space_change_sensitive" in switches
    if not tolerances:
        return OutputComparison(Match.EXACT if is_exact else Match.TOKENS, case_sensitive=case_sensitive)
    if is_exact:
        raise PackageError("space_change_sensitive together with a tolerance is not supported")
    both, absolute, relative = (tolerances.get(flag, 0.0) for flag in _TOLERANCES)
    return OutputComparison(Match.FLOATS, max(both, absolute), case_sensitive, relative_tolerance=max(both, relative))


def read_submissions(package: Package) -> tuple[Submission, ...]:
    """The submissions for which a folder's name or ``submissions.yaml`` states a verdict."""
    root = package.path / "submissions"
    yaml_rules = {str(glob): as_dict(rule) for glob, rule in package.yaml(root / "submissions.yaml").items()}
    folders = _LEGACY_RULES_BY_FOLDER if package.is_legacy else _RULES_BY_FOLDER
    # submissions.yaml adds rules, and overrides single keys of the folders' default rules.
    rules = {**yaml_rules, **{folder: rule | yaml_rules.get(folder, {}) for folder, rule in folders.items()}}
    submissions = []
    for path in (path for folder in _entries(root) for path in _entries(folder) if path.suffix not in _NOT_SOURCE):
        name = path.relative_to(root).as_posix()
        matching_rules = [rule for glob, rule in rules.items() if _matches(glob, name)]
        if expected := tuple(dict.fromkeys(_expected_outcomes(matching_rules))):
            submissions.append(_submission(package, name, path, expected))
    return tuple(submissions)


def _matches(glob: str, name: str) -> bool:
    """Whether a glob with ``*`` and ``{a,b}`` names a submission or its folder."""

    def translate(part: re.Match[str]) -> str:
        if part["choices"] is not None:
            return f"(?:{'|'.join(re.escape(choice.strip()) for choice in part['choices'].split(','))})"
        return "[^/]*" if part[0] == "*" else re.escape(part[0])

    regex = re.sub(r"\{(?P<choices>[^{}]*)\}|.", translate, glob.rstrip("/"))
    return re.match(regex + r"(?:/|\Z)", name) is not None


def _expected_outcomes(rules: list[JSONObject]) -> Iterator[Outcome]:
    """Yield the outcomes that the rules permit for a submission, including a pass unless they require a failure."""
    rules = [rule for rule in rules if "permitted" in rule or "required" in rule]
    if not rules:
        return
    for verdict, outcomes in _OUTCOMES.items():
        keys = ("permitted", "required") if verdict == "AC" else ("permitted",)
        if all(verdict in as_words(rule[key]) for rule in rules for key in keys if key in rule):
            yield from outcomes


def _submission(package: Package, name: str, path: Path, expected: tuple[Outcome, ...]) -> Submission:
    """Read a submission. If it has several files, it gets no language and is not run, as an answer is one file."""
    paths = _files_of(package, path)
    if len(paths) != 1 or (language := _language(paths[0].name)) is None:
        return Submission(name, language=None, source="", expected=expected)
    source = package.plain_text(paths[0])  # constants are not substituted, as in BAPCtools: {{n}} is valid code
    is_python_2 = _PYTHON_2.match(source) or (language is Language.PYTHON and _needs_python_2(source))
    return Submission(name, None if is_python_2 else language, source, expected)
