"""Reads the test cases of a Kattis package. Test groups are flattened, because an answer must pass all of them."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from halo_forge.errors import os_errors
from halo_forge.problems.kattis.package import Package, PackageError, as_dict, as_number, as_words
from halo_forge.types import Case, JSONObject

_MAX_DEPTH = 20  # maximum nesting of test groups; symlinks may form a loop
_NOT_INHERITED = ("max_score", "score_aggregation", "scoring")
_SECRET_SCORE = 100  # the format's default maximum for data/secret


def read_cases(package: Package) -> tuple[Case, ...]:
    """The samples and then the secret cases. A case that several groups share is listed once."""
    data = package.path / "data"
    settings = _settings(package, data, inherited={})
    counts_samples = "ignore_sample" not in as_words(settings.get("grader_flags"))
    groups = ("sample", "secret") if counts_samples else ("secret",)
    cases = (case for group in groups for case in _group_cases(package, data / group, settings))
    unique = tuple(dict.fromkeys(cases))
    if not unique:
        raise PackageError("there is no test case in data/sample or data/secret; generate them first")
    return unique


def _settings(package: Package, group: Path, inherited: JSONObject) -> JSONObject:
    group_settings = package.yaml(group / "testdata.yaml") | package.yaml(group / "test_group.yaml")
    inheritable = {key: value for key, value in inherited.items() if key not in _NOT_INHERITED}
    return inheritable | group_settings


def _group_cases(package: Package, group: Path, inherited: JSONObject) -> Iterator[Case]:
    if not group.is_dir():
        return
    if len(group.relative_to(package.path).parts) > _MAX_DEPTH:
        raise PackageError("the links between the groups in data/ form a loop; remove one")
    settings = _settings(package, group, inherited)
    with os_errors(PackageError, f"{package.name(group)} can't be read"):
        members = sorted(path for path in group.iterdir() if path.suffix == ".in" or path.is_dir())
    full_score = _full_score(package, group, settings, len(members))
    for path in members:
        if path.name.startswith("."):
            continue
        if path.suffix == ".files":
            raise PackageError(f"cases with files ({package.name(path)}) are not supported")
        if path.is_dir():
            yield from _group_cases(package, path, settings)
            continue
        case_settings = settings | package.yaml(path.with_suffix(".yaml"))
        if case_settings.get("args"):
            raise PackageError(f"cases with arguments for the submission ({package.name(path)}) are not supported")
        args = as_words(case_settings.get("output_validator_args", case_settings.get("output_validator_flags")))
        answer = path.with_suffix(".ans")
        expected = "" if "interactive" in package.types and not answer.exists() else _text(package, answer)
        common_args = as_words(package.settings.get("validator_flags"))
        yield Case(_text(package, path), expected, args=(*common_args, *args), full_score=full_score)


def _text(package: Package, path: Path) -> str:
    try:
        return package.exact_text(path)
    except UnicodeDecodeError:
        raise PackageError(f"{package.name(path)} is not UTF-8, and binary test data are not supported") from None


def _full_score(package: Package, group: Path, settings: JSONObject, member_count: int) -> float | None:
    """The maximum score of one case of this group; ``None`` if cases are not scored or have no maximum."""
    if not member_count or as_dict(package.settings.get("grading")).get("objective") == "min":
        return None
    if package.is_legacy:
        if "score" not in package.types:
            return None
        score_range = as_words(settings.get("range"))  # such as "0 100"
        maximum = as_number(score_range[-1]) if score_range else None
        is_sum = {"min", "max", "avg"}.isdisjoint(as_words(settings.get("grader_flags")))
    else:
        if "scoring" not in package.types:
            return None
        maximum = as_number(settings.get("max_score", _SECRET_SCORE if group.name == "secret" else None))
        is_sum = settings.get("score_aggregation") != "min"
    return maximum / member_count if maximum is not None and is_sum else maximum
