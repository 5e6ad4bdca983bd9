"""Opens a run on disk, and decides whether the stored run can be resumed with the current settings."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from halo_forge.errors import JudgedDifferently, StoreError, pluralise
from halo_forge.events import Listener, Note
from halo_forge.problems import ProblemSet
from halo_forge.runs import continuing
from halo_forge.runs.earlier import EarlierProblems, earlier_problems
from halo_forge.runs.identity import FORMAT, as_object, generation_settings, judging_differences
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunFiles, RunStore
from halo_forge.store.files import store_errors
from halo_forge.store.identity import (
    EARLIER_TIMES,
    differences,
    different_run,
    read_identity,
    resumed_identity,
    summarized,
)
from halo_forge.store.lines import encode_document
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
    """Start the run whose result file is `output`, or resume it.

    Args:
        problems: the problems as they are judged now.
        others: further differences that make the stored run a different one.

    Raises:
        StoreError: `output` belongs to a run with other settings, or cannot be written.
    """
    files = RunFiles.of(output)
    with store_errors(output):
        files.refuse_other_kinds()
        stored = None if spec.fresh else read_identity(files)
        earlier = None if spec.fresh else earlier_problems(files, stored, problems, spec)
    continues = continuing.raises_limit(stored, spec)
    is_corrected = earlier is not None and earlier.are_corrected
    rejudge = spec.rejudge or is_corrected
    store = RunStore.open(
        output,
        identity,
        fresh=spec.fresh or (is_corrected and spec.samples_file is not None),  # the file has the texts
        rejudge=rejudge,
        renamed={} if earlier is None else earlier.renamed,
        retry_refused=spec.retry_refused,
        continues=continuing.ended_at_limit if continues else None,
        on_verdict=on_verdict,
        reconcile=_Reconcile(earlier, rejudge, others, spec),
    )
    if is_corrected:
        listener(Note("note: this version reads the problems differently, so the stored samples are judged again"))
    if continues:
        limits = f"from {continuing.step_limit(stored)} to {spec.max_steps}"
        listener(Note(f"the step limit rises {limits}: the episodes that reached it continue, and the others are kept"))
    return store


def check_resumable(
    output: Path, identity: JSONObject, spec: RunSpec, problems: ProblemSet, others: tuple[str, ...] = ()
) -> None:
    """Raise the error that `open_run` would raise for a stored run with other settings. Nothing is written."""
    if spec.fresh:
        return
    files = RunFiles.of(output)
    with store_errors(output):
        earlier = earlier_problems(files, read_identity(files), problems, spec)
        rejudge = spec.rejudge or (earlier is not None and earlier.are_corrected)
        resumed_identity(files, json.loads(encode_document(identity)), _Reconcile(earlier, rejudge, others, spec))


@dataclass(frozen=True, slots=True)
class _Reconcile:
    """Decides whether a stored run can be resumed; see `halo_forge.store.identity.Reconcile`.

    Attributes:
        earlier: the stored problems, if an earlier version stored them.
        rejudge: whether every text gets a new verdict. The settings that decide verdicts may then differ.
    """

    earlier: EarlierProblems | None
    rejudge: bool
    others: tuple[str, ...]
    spec: RunSpec

    def __call__(self, files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
        """The identity under which the run continues: the stored one, unless problems, samples or steps are added."""
        kept = (files.samples, files.generated, files.steps, files.result, files.trackers)
        if not any(path.exists() and path.stat().st_size for path in kept):
            return requested  # the run ended before its first sample, for example because a server refused an option
        if not continuing.raises_limit(stored, self.spec):
            return self._resumed(files, stored, requested)
        identity = self._resumed(files, continuing.with_limit(stored, self.spec.max_steps), requested)
        continuing.check_continuable(files, stored, requested)
        return identity

    def _resumed(self, files: RunFiles, stored: JSONObject, requested: JSONObject) -> JSONObject:
        problems = requested["problems"]
        known = self._stored_hashes(stored)
        if known is None:
            others = ["other problems; if only their tests changed, --rejudge keeps the texts"]
        else:
            others = _changed("prompt or sampling", known["prompts"], problems["prompts"])
        others += [*self.others, *differences(generation_settings(stored), generation_settings(requested))]
        judging = judging_differences(stored, requested)
        if others or known is None:
            raise different_run(files, [*others, *judging])
        judging += _changed("tests", known["hashes"], problems["hashes"])
        if judging and not self.rejudge:
            what = f"the run of {files.run} was judged with other settings ({summarized(judging)})"
            if "samples_file" in requested:
                raise StoreError(f"{what}; judge all its samples again with --fresh, which keeps the old verdicts")
            raise JudgedDifferently(
                f"{what}; start over with --fresh, or judge its texts again with --rejudge, which costs no token"
            )
        has_problems = problems["hashes"].keys() <= known["hashes"].keys()
        if has_problems and not self.rejudge and requested.get("samples_file") == stored.get("samples_file"):
            return stored
        # Stored problems that are not requested now may still have the hashes that an earlier version gave them.
        is_earlier = "format" in stored and not known["hashes"].keys() <= problems["hashes"].keys()
        return {
            **requested,
            **({EARLIER_TIMES: stored[EARLIER_TIMES]} if EARLIER_TIMES in stored else {}),
            "format": stored["format"] if is_earlier else FORMAT,
            "model": stored.get("model"),
            "sandbox": requested["sandbox"] if self.rejudge else stored["sandbox"],
            "problems": {"name": problems["name"], **{key: {**known[key], **problems[key]} for key in known}},
            "tools": requested["tools"] if judging else {**as_object(stored.get("tools")), **requested["tools"]},
        }

    def _stored_hashes(self, stored: JSONObject) -> dict[str, dict[str, str]] | None:
        """The `problem_hashes` of the run's problems; ``None`` if unknown, which counts as different."""
        if self.earlier is not None:
            return self.earlier.hashes
        return {name: dict(as_object(as_object(stored.get("problems")).get(name))) for name in ("hashes", "prompts")}


def _changed(what: str, stored: Mapping[str, str], requested: Mapping[str, str]) -> list[str]:
    """A list with one message if `what` has changed for some problems; an empty list if not."""
    changed = [name for name in requested if stored.get(name, requested[name]) != requested[name]]
    return [f"{what} of {pluralise(len(changed), 'problem')}, such as '{changed[0]}'"] if changed else []
