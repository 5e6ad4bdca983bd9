"""Writes the manual's page on the keys of halo-forge's files, from the descriptions at their declarations.

A key needs no line of its own if the description of its parent or of a sibling names it. Every other key must have a
description, or be listed in `_INTERNAL`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from enum import Enum

from tools.manual.declarations import Declaration, descriptions_of, inner_class, keys_of, summary_of

from halo_forge.data.audit.problem import ProblemAudit
from halo_forge.report.files import comparison_formats
from halo_forge.report.terminal import decision
from halo_forge.results.schema import Result
from halo_forge.store import record
from halo_forge.store.lines import JudgedLine, Times
from halo_forge.store.order import Gap
from halo_forge.training.raft import summary
from halo_forge.types import Sample, Verdict, episode, plan

_START = """\
# Keys of the files

Rates are unrounded fractions, and costs are US dollars. `null` means undefined or not measured, and never zero. A key
that does not apply may be absent.
"""

_CODE = re.compile(r"`[^`]*`|\b(?:null|true)\b|--[a-z][a-z-]*")  # with or without backticks

# The sections of the page: a heading, what declares the keys, and further classes that describe them.
_SECTIONS: list[tuple[str, Declaration, tuple[type, ...]]] = [
    ("## A result", Result, ()),
    ("### Settings of a run", record.RunRecord, ()),
    ("## A sample", JudgedLine, (Sample, Verdict)),
    ("## A comparison", comparison_formats._document, ()),
    ("### A model", comparison_formats._row, ()),
    ("### A pair", comparison_formats._pair, ()),
    ("### A gate", comparison_formats._gate, ()),
    ("### A decision", decision.to_json, ()),
    ("## A dry run", plan.DryRun, ()),
    ("## A training", summary.summary, ()),
    ("### One fine-tuning", summary.training_figures, ()),
    ("## A checked problem", ProblemAudit, ()),
]

# Keys that only halo-forge reads. The manual does not promise them.
_INTERNAL: dict[Declaration, str] = {
    Gap: "position index round_start round_end",
    record.RunRecord: "prompt_names_step_limit format earlier_times k workers key part_of official_report "
    "halo_forge python platform",
    record.ModelRecord: "config_sha256 runs_as trainer_log grows_context model_name_or_path load_time weights_warning "
    "lacks_template",
    record.SamplesFileRecord: "sha256 samples problems",
    record.SamplingRecord: "left_to_server",
    record.FewShotRecord: "name",
    record.ProblemsRecord: "hashes prompts forms asked judged unedited",
    record.SandboxRecord: "description on_cluster",
    record.ShardRecord: "prompts hash shuffle",
    record.LooksRecord: "role alpha",
    Times: "generation_started_at generated_at judging_started_at judged_at generation_session judging_session",
    episode.Episode: "tools warnings",
    episode.Step: "is_dropped is_cut echo",
    episode.Call: "id echo",
    episode.StoredRequest: "messages tools stop seed",
    plan.RunPlan: "prices",
    plan.EnginePlan: "prices key_variables cheaper_tier",
    summary.summary: "problems resumed seconds plan halo_forge",
    summary.training_figures: "sum_learning_rate grad_norm_median grad_norm_max grad_norms losses entropy_end "
    "token_accuracy_end weight_change relative_weight_change log_prob_gap_after_merging tokens seconds device dtype "
    "versions loss_start loss_end",
    comparison_formats._document: "kind",
    ProblemAudit: "key ids_extension",
}


@dataclass
class _Page:
    lines: list[str] = field(default_factory=list)
    undescribed: list[str] = field(default_factory=list)
    listed: set[Declaration] = field(default_factory=set)  # a class that several keys hold is listed under the first

    def add(self, declaration: Declaration, further: tuple[type, ...] = (), parent: str = "", depth: int = 0) -> None:
        """List the keys of an object, each followed by the keys inside it. `parent` is the object's own description."""
        self.listed.update(getattr(declaration, "__mro__", [declaration]))
        keys = [key for key in keys_of(declaration) if key not in _INTERNAL.get(declaration, "").split()]
        entries = dict(_entries(keys, declaration, further))

        for names, text in entries.items():
            self.lines.append(f"{'  ' * depth}- {', '.join(f'`{name}`' for name in names)}: {_for_users(text)}")
            for name in names:
                if (inner := inner_class(declaration, name)) and inner not in self.listed:
                    self.add(inner, parent=text, depth=depth + 1)

        if isinstance(declaration, type) and issubclass(declaration, Enum) and not entries:
            return  # another page explains these values, such as the outcomes
        mentioned = re.findall(r"`(\w+)`", " ".join([parent, *entries.values()]))
        covered = {*mentioned, *(name for names in entries for name in names)}
        self.undescribed += (f"{declaration.__module__}.{declaration.__name__}: {k}" for k in keys if k not in covered)


def page() -> str:
    """The page as Markdown."""
    return "\n".join([_START, *_page().lines])


def undescribed() -> list[str]:
    """The keys that lack a description, each with its class or function."""
    return _page().undescribed


def _page() -> _Page:
    written = _Page()
    for heading, declaration, further in _SECTIONS:
        introduction = summary_of(declaration)
        written.lines += [heading, "", _for_users(introduction, is_sentence=True), ""]
        written.add(declaration, further, parent=introduction)
        written.lines.append("")
    return written


def _entries(keys: list[str], owner: Declaration, further: tuple[type, ...]) -> Iterator[tuple[tuple[str, ...], str]]:
    """Each description with the keys that share it. A key without one takes the summary of the class that it holds."""
    described = [item for source in (owner, *further) for item in descriptions_of(source).items()]
    for key in keys:
        if own := next(((names, text) for names, text in described if key in names), None):
            yield tuple(name for name in own[0] if name in keys), own[1]
        elif (inner := inner_class(owner, key)) and not issubclass(inner, Enum) and summary_of(inner):
            yield (key,), summary_of(inner)


def _for_users(text: str, *, is_sentence: bool = False) -> str:
    """A description in the terms of JSON and Markdown. In a list, all are phrases without a full stop."""
    text = text.replace("``", "`").replace("`None`", "null")
    text = _CODE.sub(lambda code: f"`{code[0].strip('`')}`", text)
    return text if is_sentence else re.sub(r"^[A-Z](?=[a-z ])", lambda first: first[0].lower(), text).removesuffix(".")
