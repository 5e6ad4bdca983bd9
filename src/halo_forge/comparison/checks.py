"""Checks whether results may be compared: reasons against it, and notes for the reader if they may.

Settings that affect verdicts have to be the same. Settings that belong to the model, such as temperature and prompt,
may differ. A note reports such differences, and the settings that only some files state.

Token limits may differ, because `cut_answers` allows for them. It can't do that for agents.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import combinations
from typing import Any

from halo_forge._util.truncate import excerpt
from halo_forge.advice import say
from halo_forge.comparison.lost_samples import asked_problems, lost_counts
from halo_forge.comparison.settings import (
    AGENT_PROMPTS,
    ENGINE,
    FEEDBACK,
    MAX_TOKENS,
    SANDBOX,
    VERIFIER,
    Setting,
    may_differ,
    must_match,
)
from halo_forge.errors import first_few, pluralise, quote_path
from halo_forge.problems.task_edits import EDITS_FILE
from halo_forge.results.caveats.limit_advice import limit_of
from halo_forge.results.caveats.tests import VISIBLE_TESTS
from halo_forge.results.revisions import describe_judges
from halo_forge.results.schema import Result
from halo_forge.results.tries import AfterTries, counts_after, first_try
from halo_forge.sandbox.base import Tier, comparable_tier
from halo_forge.types.events import WarningText
from halo_forge.version import PROGRAM_PROMPT_REVISION, PROMPT_REVISION

_TOO_EASY = 0.95  # pass@1
_MAX_LISTED_NAMES = 3
_MAX_VALUE_CHARS = 60


def obstacles(results: Sequence[Result], *, any_token_limit: bool = False) -> list[str]:
    """Reasons against comparing the results, one text each; empty if they may be compared."""
    finished = [result for result in results if result.unfinished is None]  # unfinished results are not tested anyway
    settings = must_match(results)
    if any_token_limit or not any(result.run_record.agent for result in results):
        settings = [setting for setting in settings if setting is not MAX_TOKENS]
    if any(isinstance(result, AfterTries) for result in results):
        settings.append(FEEDBACK)
    return [
        *_test_visibility_difference(_written_by_us(finished)),
        *(_edit_differences(results) or _problem_differences(finished)),
        *_differing_settings(results, settings),
        *_package_differences(results),
    ]


def token_limits(results: Sequence[Result]) -> list[str]:
    """A note if the results have different token limits."""
    limits = {result.path: str(limits) for result in results if (limits := limit_of(result.run_record))}
    return list(_if_different("the token limits differ (max tokens)", limits))


def remarks(results: Sequence[Result]) -> list[str]:
    """Differences that are allowed, and settings that are unknown, one line each."""
    prompted = _prompted_by_us(results)
    checked = must_match(results)
    estimated = [quote_path(result.path) for result in results if first_try(result).tokens.estimated]
    return [
        *_unfinished_note(results),
        *_too_easy_note(results),
        *token_limits(results),
        *_if_different("the agent's context", {r.path: r.tokens.context for r in results if r.tokens.context}),
        *_same_weights_notes(results),
        *_protocol_warning(_written_by_us(results)),
        *_prompt_revision_warning(prompted),
        *_prompt_style_notes(results),
        *_stop_after_code_warning(prompted),
        *_tries_notes(results),
        *_agent_warning(prompted),
        *(line for result in results for line in _unchecked_notes(result, checked)),
        *_differing_settings(results, may_differ(results)),
        *_sandbox_note(results),
        *_energy_note(results),
        *_concurrency_note(results),
        *(f"{path}: its tokens and its cost are estimates" for path in estimated),
    ]


def setting_differences(results: Sequence[Result]) -> list[str]:
    """Differences between results that should differ only in the weights: in problems, sampling or judging."""
    return [
        *_problem_differences(results),
        *_differing_settings(results, [*must_match(results), *may_differ(results), *ENGINE]),
        *_package_differences(results),
        *_if_different("verdicts", {result.path: describe_judges(result) for result in results}),
        *_prompt_revision_warning(_prompted_by_us(results)),
        *_prompt_style_notes(results),
        *_stop_after_code_warning(_prompted_by_us(results)),
    ]


def _concurrency_note(results: Sequence[Result]) -> Iterator[str]:
    values = {result.path: result.timing.concurrency for result in results if result.timing.concurrency}
    return _if_different("concurrency", values, "; a busier server may take longer for an answer")


def _written_by_us(results: Sequence[Result]) -> list[Result]:
    return [result for result in results if result.run_record.is_ours]


def _prompted_by_us(results: Sequence[Result]) -> list[Result]:
    """The results whose samples halo-forge has asked a model for, even if they were judged again since."""
    return [result for result in _written_by_us(results) if result.run_record.sampling]


def common_problems(results: Sequence[Result]) -> list[str]:
    """The problems that all results with counts have, in the order of the first such result."""
    known = [result.problems for result in results if result.problems is not None]
    return [name for name in known[0] if all(name in problems for problems in known[1:])] if known else []


def _test_visibility_difference(results: Sequence[Result]) -> Iterator[str]:
    kinds = {
        result.path: "visible" if any(caveat.kind == VISIBLE_TESTS for caveat in result.caveats) else "hidden"
        for result in results
    }
    yield from _if_different("the tests that judge an agent", kinds)


def _edit_differences(results: Sequence[Result]) -> list[str]:
    """The first task that the user has edited differently for the results."""
    edits = {result.path: result.run_record.problems.edits for result in results}
    for task in sorted({task for of_result in edits.values() for task in of_result}):
        with_task = [result.path for result in results if task in (result.problems or {})]
        lines = {
            path: ", ".join(own.get(task, ["none"])) for path, own in edits.items() if task in own or path in with_task
        }
        advice = f"; benchmark update applies the current {EDITS_FILE} to all"
        if with_task and (difference := list(_if_different(f"different edits of {quote_path(task)}", lines, advice))):
            return difference
    return []


def _problem_differences(results: Sequence[Result]) -> Iterator[str]:
    with_counts = [(result, result.problems) for result in results if result.problems is not None]
    all_ids = dict.fromkeys(name for _, problems in with_counts for name in problems)
    common = common_problems(results)
    asked = set(asked_problems(results) if 0 < len(common) < len(all_ids) else common)  # lost samples are no obstacle
    sets = {digest for result in results if (digest := result.run_record.problems.hash)}
    whole = [(result, ids) for result, ids in with_counts if result.beginning is None or len(sets) > 1]
    gaps = ((name, result) for name in all_ids if name not in asked for result, ids in whole if name not in ids)
    if (gap := next((gap for gap in gaps if gap[0] not in lost_counts(gap[1])), None)) is not None:
        absent, lacking = gap
        unjudged = lacking.missing + lacking.unscored  # an incomplete result may lack problems for that reason
        has_other_set = len(sets) > 1 or lacking.run_record.problems.count in range(len(all_ids))
        hint = ""
        if has_other_set and lacking.run_record.shard:
            hint = ", which is a shard; benchmark merge joins the shards of a run"
        elif unjudged and not has_other_set:
            subject = pluralise(unjudged, "sample is", "samples are")
            advice = (
                "run its command again" if lacking.run_record.is_generated else "its samples may also lack that problem"
            )
            hint = f", where {subject} missing or not judged; {advice}"
        yield (
            f"different problems: only {len(common)} of {len(all_ids)} are in all results ({_show(absent)[0]} is not "
            f"in {quote_path(lacking.path)}{hint})"
        )
    distinct = {name: {problems[name].hash: problems[name] for _, problems in with_counts} for name in common}
    pairs = {name: combinations(counts.values(), 2) for name, counts in distinct.items()}
    if edited := [name for name in common if not all(a.is_same_problem(b) for a, b in pairs[name])]:
        yield f"different problems under the same ids: {len(edited)} of {len(common)} ({_show(edited[0])[0]})"
    if len(with_counts) < len(results):  # some have only totals, so their ids could not be compared
        yield from _if_different("number of problems", {r.path: r.total for r in results if r.total is not None})


def _differing_settings(results: Sequence[Result], settings: Sequence[Setting]) -> Iterator[str]:
    """Yield a line for each setting whose value differs between the files that record it."""
    for setting in settings:
        values = setting.values(results)
        distinct = {_as_json(comparable_tier(value) if setting is SANDBOX else value) for value in values.values()}
        if len(distinct) < 2 or (setting is VERIFIER and _same_judge(results)):
            continue

        readable = {file: _without_hash(value) for file, value in values.items()}
        if setting is AGENT_PROMPTS:
            by_program = {(r.run_record.agent.program, values[r.path]) for r in results if r.path in values}
            if len(dict(by_program)) == len(by_program):
                continue  # the prompts differ only between programs, and the note on those says more
            readable = {}  # they are hashes

        if len(set(map(_as_json, readable.values()))) >= len(distinct):
            yield _values_by_file(setting.label, readable)
        else:  # some values differ only in their hash
            yield f"{setting.label}: not the same in {_list_names(list(values))}"


def _without_hash(value: Any) -> Any:
    """A setting without its hash, which tells a reader nothing."""
    return {key: part for key, part in value.items() if key != "hash"} if isinstance(value, dict) else value


def _package_differences(results: Sequence[Result]) -> Iterator[str]:
    """Yield an obstacle if the programs could import different Python packages, because a run used ``--python``."""
    installed = {r.path: frozenset(r.run_record.packages or ()) for r in _written_by_us(results)}
    if len(set(installed.values())) > 1:
        common = frozenset.intersection(*installed.values())
        own_packages = {path: ", ".join(sorted(names - common)) or "none" for path, names in installed.items()}
        yield _values_by_file("packages that differ", own_packages)


def _unfinished_note(results: Sequence[Result]) -> Iterator[str]:
    if len(results) > 1 and any(result.is_partial or result.beginning for result in results):
        yield f"all rates cover only the problems that every run has judged so far: {len(common_problems(results))}"
        if len({result.total for result in results}) > 1:
            yield "tokens, costs and times are those of each whole result"
    elif len(results) > 1 and (lost := len(asked_problems(results)) - len(common_problems(results))):
        yield f"all rates leave out {pluralise(lost, 'problem')} for which a run has no verdict"


def _too_easy_note(results: Sequence[Result]) -> Iterator[str]:
    if len(results) < 2 or any((result.pass_at_k.get(1) or 0.0) < _TOO_EASY for result in results):
        return
    is_contest = any((result.run_record.problems.name or "").startswith("livecodebench") for result in results)
    harder = "swe-bench-verified" if is_contest or any(result.agent for result in results) else "livecodebench:v6"
    yield f"every model passes at least {_TOO_EASY:.0%}, so this set is too easy to tell them apart; {harder} is harder"


def _same_weights_notes(results: Sequence[Result]) -> Iterator[str]:
    """Yield a note for results of identical weights, such as a base model and a "merged" one that is only its copy."""
    paths_by_hash: dict[str, list[str]] = {}
    for result in results:
        model = result.run_record.model
        if model.sha256 is not None and model.size_bytes:
            paths_by_hash.setdefault(model.sha256, []).append(result.path)
    yield from (f"{_list_names(paths)} have the same weights" for paths in paths_by_hash.values() if len(paths) > 1)


def _protocol_warning(results: Sequence[Result]) -> Iterator[str]:
    """Yield a warning if the protocols differ, because they use different prompts and code extraction."""
    names = {result.path: result.run_record.protocol.name or "halo-forge's own" for result in results}
    yield from _warning_if_different("measured with different protocols (prompt, program, limits)", names)


def _prompt_revision_warning(results: Sequence[Result]) -> Iterator[str]:
    """Yield a warning if halo-forge prompted the models in different ways, which can move a score by many points."""
    revisions = {result.path: result.run_record.sampling.prompt_revision for result in results}
    of_programs = {revisions[r.path] == PROGRAM_PROMPT_REVISION for r in results if r.run_record.agent.program}
    programs_differ = len(of_programs) > 1
    if not programs_differ:
        revisions = {path: PROMPT_REVISION if n == PROGRAM_PROMPT_REVISION else n for path, n in revisions.items()}

    # Agents and protocols have prompts of their own. For them, the other revisions differ in the default for thinking.
    has_own_prompts = all(result.run_record.agent or result.run_record.protocol for result in results)
    has_thinking_switch = any(result.run_record.model.thinking is not None for result in results)
    if programs_differ or has_thinking_switch or not has_own_prompts:
        advice = say("; a difference may come from the prompts, so measure all with the same [[--prompt-revision]]")
        yield from _warning_if_different("measured with different revisions of the prompts", revisions, advice)


def _prompt_style_notes(results: Sequence[Result]) -> Iterator[str]:
    """Yield a note if the models differed in prompt style or thinking mode, whether by an option or by default."""
    styles = {result.path: style for result in results if (style := result.run_record.model.prompt_style)}
    yield from _if_different("prompts", styles)
    switches = {result.path: result.run_record.model.thinking for result in results}
    thinking = {path: "on" if is_on else "off" for path, is_on in switches.items() if is_on is not None}
    advice = say("; to leave that out of the difference, give all the same [[--thinking]]")
    yield from _warning_if_different("measured with and without thinking", thinking, advice)


def _stop_after_code_warning(results: Sequence[Result]) -> Iterator[str]:
    """Yield a warning if only some runs stopped after the first code block, so that their model could not revise it."""
    stops = {result.path: "on" if result.run_record.sampling.stop_after_code else "off" for result in results}
    yield from _warning_if_different(say("measured with and without [[--stop-after-code]]"), stops)


def _agent_warning(results: Sequence[Result]) -> Iterator[str]:
    # The part of a stored result that `decide` uses has the agent's settings, but no counts of episodes.
    ways = {r.path: "an agent" if r.agent or r.run_record.agent else "single answers" for r in results}
    yield from _warning_if_different("measured in different ways", ways)


def _tries_notes(results: Sequence[Result]) -> Iterator[str]:
    if len(results) < 2 or isinstance(results[0], AfterTries):
        return
    yield from _if_different("tries", {result.path: result.max_tries for result in _written_by_us(results)})
    feedback = replace(FEEDBACK, label="the later tries had different feedback")
    yield from map(WarningText.of, _differing_settings(results, [feedback]))
    can_compare = all(result.unfinished is None and result.feedback is results[0].feedback for result in results)
    count = min(result.max_tries for result in results)
    has_rates = count > 1 and all(counts_after(result.problems or {}, count) for result in results)
    if can_compare and has_rates and common_problems(results):
        # A table's other benchmarks may have fewer tries.
        advice = say(f"compare these results with [[--tries {count}]]")
        yield say(f"the verdict is on the first try; for one on the rate after {count}, ", advice)


def _sandbox_note(results: Sequence[Result]) -> Iterator[str]:
    """Yield a note if strict and confined sandboxes are mixed. docs/reference/sandbox.md lists their differences."""
    tiers = {r.path: tier for r in results if (tier := r.run_record.sandbox.tier) in (Tier.STRICT, Tier.CONFINED)}
    tiers |= {result.path: "strict and confined" for result in results if result.run_record.sandbox.also}
    yield from _if_different("sandbox", tiers)


def _energy_note(results: Sequence[Result]) -> Iterator[str]:
    """Yield a note if energy was measured on different devices, for example with and without the CPU."""
    names = {"gpu_energy_wh": "GPU", "cpu_energy_wh": "CPU"}
    known = {}
    for result in results:
        devices = [name for key, name in names.items() if getattr(result.hardware, key, None) is not None]
        if devices and result.energy_wh is not None:
            known[result.path] = " and ".join(devices)
    yield from _if_different("energy was measured on different devices", known)


def _same_judge(results: Sequence[Result]) -> bool:
    """Whether the results differ only in ``--verifier auto`` against one named verifier, with the same tools."""
    runs = [result.run_record for result in results]
    named = {_as_json(verifier) for verifier in VERIFIER.values(results).values() if verifier != "auto"}
    # A run lists pytest only if one of its problems uses it, so a part of a set may lack it.
    tools = {frozenset(run.tools) - {"pytest"} for run in runs if run.lists_tools}
    return len(named) == 1 and len(tools) == 1 and all(tools)  # all have the same set of tools, and it is not empty


def _unchecked_notes(result: Result, settings: Sequence[Setting]) -> Iterator[str]:
    file = quote_path(result.path)
    if result.problems is None:
        yield f"{file} holds totals only, no counts for each problem: it cannot be tested against other results"
    unknown = dict.fromkeys(
        "limits" if setting.is_limit and not result.run_record.limits else setting.label
        for setting in settings
        if not setting.values([result])
    )
    if unknown:
        yield f"{file} does not record these settings, so they were not checked: {', '.join(unknown)}"


def _as_json(value: Any) -> str:
    """A value as printable JSON, the same for equal values: 5.0 becomes 5, and the keys of objects are sorted."""
    value = json.loads(json.dumps(value), parse_float=lambda number: json.loads(number.removesuffix(".0")))
    return quote_path(json.dumps(value, sort_keys=True, ensure_ascii=False))


def _if_different(label: str, values: Mapping[str, Any], advice: str = "") -> Iterator[str]:
    """Yield a line that says which file has which value, unless all have the same."""
    if len(set(map(_as_json, values.values()))) > 1:
        yield _values_by_file(label, values) + advice


def _warning_if_different(label: str, values: Mapping[str, Any], advice: str = "") -> Iterator[str]:
    return map(WarningText.of, _if_different(label, values, advice))


def _values_by_file(label: str, values: Mapping[str, Any]) -> str:
    """Say which file has which value: ``time limit: 5.0 in a.json, 2.0 in b.json and c.json``."""
    files_by_key: dict[str, list[str]] = {}
    for path, value in values.items():
        files_by_key.setdefault(_as_json(value), []).append(path)
    texts = _show(*(values[paths[0]] for paths in files_by_key.values()))
    parts = (f"{text} in {_list_names(paths)}" for text, paths in zip(texts, files_by_key.values(), strict=True))
    return say(label, f": {', '.join(parts)}")


def _list_names(paths: Sequence[str]) -> str:
    # Without quotes, "MODEL in PROGRAM" would be misread.
    names = [f"'{name}'" if " in " in name else name for name in map(quote_path, paths)]
    if len(names) > _MAX_LISTED_NAMES:
        return first_few(names, _MAX_LISTED_NAMES - 1)
    *others, last = names
    return f"{', '.join(others)} and {last}" if others else last


def _show(*values: Any) -> list[str]:
    """The values as short texts, in which a reader can see how they differ."""
    is_plain = all(text and text.isprintable() and text == text.strip() for text in values if isinstance(text, str))
    texts = [value if is_plain and isinstance(value, str) else _as_json(value) for value in values]
    return [excerpt(text, _MAX_VALUE_CHARS, texts) for text in texts]
