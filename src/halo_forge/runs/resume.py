"""Opens a run on disk, and decides whether the one that is there can go on with the settings of now."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import JudgedDifferently, StoreError, UserError
from halo_forge.problems import ProblemSet, load_problems
from halo_forge.report.terminal import pluralise
from halo_forge.runs.events import Listener
from halo_forge.runs.identity import FORMAT, as_object, generation_settings, judging_differences, problem_hashes
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles, RunStore
from halo_forge.store.identity import differences, different_run, summarized
from halo_forge.store.resume import OnVerdict
from halo_forge.types import JSONObject


def open_run(
    output: Path,
    identity: JSONObject,
    spec: RunSpec,
    problems: ProblemSet,
    on_verdict: OnVerdict,
    listener: Listener,
    others: tuple[str, ...] = (),
) -> RunStore:
    """Begin the run of `output`, or resume it. See `ContinueRun` for `problems` and `others`.

    Raises:
        StoreError: `output` belongs to a run with other settings, or cannot be written.
    """
    join = ContinueRun(problems, str(spec.prompts), spec.rejudge, others)
    return RunStore.open(
        output, identity, fresh=spec.fresh, rejudge=spec.rejudge, on_verdict=on_verdict, reconcile=join
    )


@dataclass(frozen=True, slots=True)
class ContinueRun:
    """The `halo_forge.store.identity.Reconcile` of ``benchmark run`` and ``benchmark score``.

    Attributes:
        problems: the problems as they are judged now.
        prompts: the name or file of the full problem set.
        rejudge: whether every text gets a new verdict. The settings that decide verdicts may then differ.
        others: further differences that make it a different run.
    """

    problems: ProblemSet
    prompts: str
    rejudge: bool
    others: tuple[str, ...] = ()

    def __call__(self, files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
        """The settings of the run from now on: the stored ones, unless problems or samples are added."""
        kept = (files.samples, files.generated, files.result, files.trackers)
        if not any(path.exists() and path.stat().st_size for path in kept):
            return requested  # it ended before its first sample, for example because a server refused an option
        problems = requested["problems"]
        known = self._stored_hashes(stored)
        if known is None:
            others = ["problems: they are not those that are there"]
        else:
            others = _changed("prompt or sampling", known["prompts"], problems["prompts"])
        others += [*self.others, *differences(generation_settings(stored), generation_settings(requested))]
        judging = judging_differences(stored, requested)
        if others or known is None:
            raise different_run(files, [*others, *judging])
        judging += _changed("tests", known["hashes"], problems["hashes"])
        if judging and not self.rejudge:
            what = f"the run of {files.run} was judged in another way ({summarized(judging)})"
            if "samples_file" in requested:
                raise StoreError(f"{what}; judge all its samples again with --fresh, which keeps the old verdicts")
            raise JudgedDifferently(
                f"{what}; start over with --fresh, or judge its texts again with --rejudge, which costs no token"
            )
        has_problems = problems["hashes"].keys() <= known["hashes"].keys()
        if has_problems and not judging and requested.get("samples_file") == stored.get("samples_file"):
            return stored
        return {
            **requested,
            "model": stored.get("model"),
            "problems": {"name": problems["name"], **{key: {**known[key], **problems[key]} for key in known}},
            "tools": requested["tools"] if judging else {**as_object(stored.get("tools")), **requested["tools"]},
        }

    def _stored_hashes(self, stored: JSONObject) -> dict[str, dict[str, str]] | None:
        """The `problem_hashes` of the run's problems; ``None`` if unknown, which counts as different."""
        problems = as_object(stored.get("problems"))
        if stored.get("format") == FORMAT:
            return {name: dict(as_object(problems.get(name))) for name in ("hashes", "prompts")}
        count = problems.get("count")
        if type(count) is not int or count < 1:
            return None
        candidates = [self.problems, self.problems.limited(count)]
        with contextlib.suppress(UserError):  # the file has changed since then
            candidates.append(load_problems(self.prompts, count))  # whichever of them were selected now
        found = (candidate for candidate in candidates if candidate.hash == problems.get("hash"))
        return next(map(problem_hashes, found), None)


def _changed(what: str, stored: Mapping[str, str], requested: Mapping[str, str]) -> list[str]:
    """A list with one message if `what` has changed for some problems; an empty list if not."""
    changed = [name for name in requested if stored.get(name, requested[name]) != requested[name]]
    return [f"{what} of {pluralise(len(changed), 'problem')}, such as '{changed[0]}'"] if changed else []
