"""Says which revisions of the judge and the prompts a result has, and how to judge its samples again.

A fix to the judge can change the scores of an unchanged model. So a result gets a caveat if it mixes revisions, or if
it is compared with a result of another revision. This module only finds that, and words it.
"""

from __future__ import annotations

import os
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress

from halo_forge._util.privacy import with_home
from halo_forge._util.readers.loader_names import is_loader, without_function
from halo_forge.advice import say
from halo_forge.errors import option_of
from halo_forge.host import shell_join
from halo_forge.results.schema import Result
from halo_forge.store.record import RunRecord
from halo_forge.types import Caveat
from halo_forge.verifiers.config import DEFAULTS, read_record
from halo_forge.version import (
    JUDGE_REVISION,
    PROGRAM_PROMPT_REVISION,
    PROMPT_REVISION,
    UNRECORDED_REVISION,
    equivalent_revision,
)

MIXED_REVISIONS, OTHER_REVISION = "mixed_revisions", "other_revision"  # kinds of caveat
_SAMPLES = ".samples.jsonl"


def outdated_prompt_revision(run: RunRecord) -> int | None:
    """The revision of a run's prompts, if a new run of its kind would get a later one."""
    revision = run.sampling.prompt_revision
    newest = PROMPT_REVISION if run.agent.program is None else PROGRAM_PROMPT_REVISION
    return revision if revision and revision < newest else None


def revisions_of(result: Result) -> tuple[int, ...]:
    """The revisions of the judge that gave a result's verdicts; empty if it has none, or is another tool's result.

    A later revision stands in for one that judges the result's languages in the same way.
    """
    run = result.run_record
    if not result.judge_revisions and result.total and run.is_ours:
        return (UNRECORDED_REVISION,)
    return tuple(sorted({equivalent_revision(revision, run.problems.languages) for revision in result.judge_revisions}))


def has_other_revision(result: Result) -> bool:
    """Whether some verdict of a result comes from another revision of the judge than this installation's."""
    return any(revision != JUDGE_REVISION for revision in revisions_of(result))


def describe_judges(result: Result) -> str:
    """Who gave a result's verdicts, such as "revision 2 of the judge"."""
    return " and ".join(
        "an earlier release's judge" if revision == UNRECORDED_REVISION else f"revision {revision} of the judge"
        for revision in revisions_of(result)
    )


def have_different_judges(results: Sequence[Result]) -> bool:
    """Whether the same answer may have got different verdicts in these results. Other tools' results don't count."""
    revisions = {revision for result in results for revision in revisions_of(result)}
    return len(revisions) > 1 or UNRECORDED_REVISION in revisions  # that value stands for several releases


def other_revision(result: Result, compared: Sequence[Result]) -> Caveat | None:
    """A caveat if `result` has to be judged again for a fair comparison with the `compared` results.

    Results that all have the same revision are comparable, even if that is not this installation's.
    """
    if len(compared) < 2 or not has_other_revision(result) or not have_different_judges(compared):
        return None
    what = (
        f"its verdicts come from {describe_judges(result)}, and this installation has revision {JUDGE_REVISION}, so a "
        "difference may come from the judge and not from the models"
    )
    return Caveat(OTHER_REVISION, what, how_to_judge_again(result, compared), result.total)


def how_to_judge_again(result: Result, compared: Sequence[Result]) -> str:
    """Advice with the command that judges `result` again. If it lacks ``--prompts``, `compared` may have it."""
    if (arguments := _update_arguments(result)) is not None:
        return f"to judge it again, run `halo-forge benchmark update {shell_join(arguments)}`"

    samples = _samples_file(result)
    if samples is None:
        return "its samples were not found, so measure it again with this installation"
    condition = ", unless that was a training" if result.run_record.is_generated else ""  # which keeps its verdicts
    repeat = f"repeat its command{condition}"
    output = f"{samples.rpartition(_SAMPLES)[0]}-rejudged.json"
    prompts = _prompts_argument(result, compared)
    arguments = [samples, "--prompts", prompts, *judging_options(result), "--output", output]
    if os.path.exists(output):  # `benchmark score` would refuse it if the samples have changed since
        arguments.append("--fresh")
    # `benchmark score` knows only the first try, judges every sample of the file, and gives no shard to merge.
    gives_other_result = result.max_tries > 1 or _has_other_samples(result, samples) or bool(result.run_record.shard)
    if gives_other_result or not all(map(str.isprintable, arguments)):
        return f"to judge it again, {repeat}"
    command = f"`halo-forge benchmark score {shell_join(arguments)}`"
    return f"to judge it again, run {command}" + (f", or {repeat}" if result.run_record.is_generated else "")


def _update_arguments(result: Result) -> list[str] | None:
    """Those of ``benchmark update``, if that finds the stored run and its problems. It keeps all other figures."""
    run, stem = result.run_record, result.path.removesuffix(".json")
    has_run = all(os.path.isfile(stem + ending) for ending in (".run.json", _SAMPLES))
    is_part = run.looks or run.part_of or os.path.exists(f"{stem}.phase")
    if not has_run or is_part or (prompts := _prompts_argument(result, ())) == "SET":
        return None
    arguments = [result.path]
    arguments += ["--prompts", prompts] if is_loader(prompts) else []  # a stored name does not make it run
    arguments += ["--python", "ENV"] if run.packages else []
    return arguments if all(map(str.isprintable, arguments)) else None


def _samples_file(result: Result) -> str | None:
    whole = result.run_record.part_of
    path = result.path if whole is None else with_home(whole)
    results = (path, os.path.realpath(path))  # `path` may be a link such as "latest.json", or "x.samples.jsonl.gz"
    files = (*(name.removesuffix(".gz").removesuffix(".json") + _SAMPLES for name in results), path)
    return next((file for file in files if _SAMPLES in os.path.basename(file) and os.path.isfile(file)), None)


def _has_other_samples(result: Result, samples: str) -> bool:
    """Whether the file also has samples that only an earlier command asked for."""
    with suppress(OSError), open(samples, "rb") as lines:
        # Counted apart, because a problem that cannot be judged has unscored samples without any lines.
        is_unscored = Counter(b'"outcome": "judge_error"' in line for line in lines)
        has_more = is_unscored[False] > result.samples.total or is_unscored[True] > result.unscored
        return bool(result.outcomes) and has_more
    return False


def _prompts_argument(result: Result, compared: Sequence[Result]) -> str:
    """The value of ``--prompts``, or a placeholder for it, if no result has recorded it."""
    from halo_forge.problems.registry import is_known_set  # slow to import

    for other in (result, *compared):
        if (recorded := other.run_record.prompts) is not None and _hashes(result) <= _hashes(other):
            prompts = with_home(recorded)
            is_name = is_known_set(prompts) or other.run_record.problems.revision  # only a download has a revision
            if is_name or os.path.exists(without_function(prompts)):  # the run may have had another working directory
                return prompts
    return "SET"


def _hashes(result: Result) -> set[str]:
    return {count.hash for count in (result.problems or {}).values() if count.hash is not None}


def judging_options(result: Result) -> Iterator[str]:
    """The options for a result's settings of the judge, except ``--unsafe``. A file of samples records none."""
    run = result.run_record
    record = read_record(run.to_json())
    settings = {name: value for name, value in record.items() if name != "limits" and value != DEFAULTS[name]}
    settings["protocol"] = run.protocol.name
    settings["time_limit"] = run.limits.cpu_s  # always, since a set or a protocol has its own defaults
    settings["memory_limit"] = run.limits.memory_mb
    settings["python"] = "ENV" if run.packages else None
    for name, value in settings.items():
        if isinstance(value, bool):
            yield option_of(name if value else f"no_{name}")
        elif isinstance(value, list):  # with "=", because flags start with a hyphen
            yield say(option_of(name), f"={shlex.join(with_home(str(item)) for item in value)}")
        elif value is not None:
            yield from (option_of(name), str(value))
