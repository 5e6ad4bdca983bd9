"""Builds a single HTML file with results and samples. It needs no network, no other file and no server.

- `build`: the page's content, from a `Comparison` (of one or several results) and their stored samples
- `analyses`, `effort`: the cards below the samples. Those of one result are laid out from `content.sections`
- `leaderboard`: the content for several models on several benchmarks
- `absent`: what a page adds for the models without a score
- `raft`: the same for a RAFT run; such a page has no list of samples
- `runs`: the list of runs, for `halo-forge view`, which serves the same pages without the texts of the samples
- `episodes`: an agent's episodes as data, and the tasks to review
- `markdown`, `task_starts`: parsed Markdown, and the one-line preview of each prompt
- `charts`, `scatter`: the charts, as SVG within the page
- `packing`: the samples as data within the page, cut if necessary
- `parts`: sections, SVG elements and texts that are safe to insert

The browser gets ``page.html.j2``, the style sheets and ``app/``. Text from a model is untrusted. It is in the page only
as data, and the page's script inserts it as text nodes, never as markup. The two samples on the page of a RAFT
run are escaped. If that ever fails, the CSP still blocks all other scripts and all requests.

Limits: browsers older than Chrome 80, Firefox 113 and Safari 16.4 show everything except the samples.
"""

from __future__ import annotations

import base64
import functools
import hashlib
from collections.abc import Callable, Sequence
from dataclasses import replace
from importlib import resources

import jinja2
from jinja2.utils import htmlsafe_json_dumps
from markupsafe import Markup

from halo_forge._util.privacy import without_home
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.report.content.cells import Cell, without_empty_columns
from halo_forge.report.content.chart_data import as_listed
from halo_forge.report.content.common_part import reading_common_part
from halo_forge.report.escaping import printable
from halo_forge.report.html.absent import with_absent_models
from halo_forge.report.html.build import Content, build
from halo_forge.report.html.charts import colour
from halo_forge.report.html.leaderboard import leaderboard_content
from halo_forge.report.html.packing import pack, page_index
from halo_forge.report.html.raft import raft_content
from halo_forge.report.html.runs import Baseline, ListedRun, runs_content
from halo_forge.results.raft_run import RaftRun
from halo_forge.results.reading.companion_files import ResultEvidence, evidence_of, joined_evidence
from halo_forge.results.reading.unfinished import is_running
from halo_forge.results.schema import Result
from halo_forge.types import JSONObject
from halo_forge.types.caveat_kinds import Severity
from halo_forge.version import __version__

_POLLING_SCRIPTS = ("refresh", "suite", "writing", "poll")
_SCRIPTS = (
    *("theme", "print", "text", "highlight", "markdown", "diff", "data", "filters", "links"),
    *("episode", "steps", "detail", "episode_table", "list", "printed_list"),
    *("sort", *_POLLING_SCRIPTS, "follow", "start"),
)
_WAITING_SCRIPTS = ("theme", "print", "text", "sort", *_POLLING_SCRIPTS, "waiting")
_RUN_LIST_SCRIPTS = ("theme", "print", "sort", "refresh", "runs")


def evidences_of(
    comparison: Comparison | Leaderboard, read: Callable[[Result], ResultEvidence] = evidence_of
) -> list[ResultEvidence]:
    """The stored samples and problems for each row of a report. `read` returns those of one result."""
    read, comparison = reading_common_part(comparison, read), as_listed(comparison)
    if isinstance(comparison, Leaderboard):
        return [joined_evidence(comparison.results(model), read) for model in comparison.models]
    return [read(row.result) for row in comparison.rows]


def to_html(comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> bytes:
    """The HTML report of one result, or of several side by side. `evidences` has one entry per row."""
    packed = pack(comparison, evidences)
    return _page(_content(comparison, evidences, packed.cuts), _SCRIPTS, without_home(packed.index), packed.blocks)


def to_served_html(
    comparison: Comparison | Leaderboard,
    evidences: Sequence[ResultEvidence],
    server: Callable[[], JSONObject],
    *,
    has_list: bool,
    baseline: Baseline | None,
) -> bytes:
    """The report as `halo-forge view` serves it. The browser fetches the samples' texts, so `evidences` may lack them.

    Args:
        server: returns the polling settings for ``app/follow.js``. It is called late, so that it can time the work.
        has_list: whether the page links to the list of runs.
        baseline: ``None`` if the page has only one model.
    """
    content = _content(comparison, evidences, ())
    if all(is_running(one) and not one.total for one in comparison.named_results.values()):
        content = replace(content, subline="No answer has been judged yet.")
    index = page_index(comparison, evidences)
    return _page(content, _SCRIPTS, {**index, "server": server()}, is_served=True, has_list=has_list, baseline=baseline)


def waiting_to_html(folder: str, headline: str) -> bytes:
    """The served page of a folder in which no run has a score. It shows the work in progress."""
    return _page(Content(folder, headline), _WAITING_SCRIPTS, is_served=True, has_list=True)


def runs_to_html(folder: str, runs: Sequence[ListedRun], pause_s: float) -> bytes:
    """The page that lists the runs of a folder. It fetches itself again after `pause_s`."""
    return _page(runs_content(folder, runs), _RUN_LIST_SCRIPTS, is_served=True, pause_s=pause_s)


def raft_to_html(run: RaftRun) -> bytes:
    """The report of a run of RAFT."""
    return _page(raft_content(run), ["theme", "print"])


def _content(comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence], cuts: Sequence[str]) -> Content:
    if isinstance(comparison, Leaderboard):
        return with_absent_models(leaderboard_content(comparison, evidences, cuts), comparison)
    return with_absent_models(build(comparison, evidences, cuts), comparison)


def _page(
    content: Content,
    scripts: Sequence[str],
    index: JSONObject | None = None,
    blocks: Sequence[str] = (),
    *,
    is_served: bool = False,
    has_list: bool = False,
    baseline: Baseline | None = None,
    pause_s: float | None = None,
) -> bytes:
    """The complete HTML file. Without an `index`, the page has no list of samples."""
    style = "".join(map(_read_asset, ("style.css", "suite.css", "print.css")))
    sources = "\n".join(_read_asset("app", f"{name}.js") for name in scripts)
    script = f'"use strict";\n(() => {{\n{sources}\ndocument.documentElement.dataset.ready = "";\n}})();\n'
    parts = _template().generate(
        colour=colour,
        Severity=Severity,
        content=content,
        index=None if index is None else _Verbatim(htmlsafe_json_dumps(index, separators=(",", ":"))),
        has_list=has_list,
        baseline=baseline,
        pause_s=pause_s,
        blocks=_Verbatim("\n".join(blocks)),  # base64 only, so it needs no escaping
        style=_Verbatim(style),
        script=_Verbatim(script),
        policy=_content_security_policy(style, script, is_served=is_served),
        version=__version__,
    )
    # As one string, a single wide character would double the memory of all blocks.
    return b"".join(part.encode("utf-8", "replace") for part in parts)


@functools.cache
def _template() -> jinja2.Template:
    environment = jinja2.Environment(
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_sanitized,
    )
    environment.filters["without_empty_columns"] = without_empty_columns
    environment.tests["cell"] = lambda value: isinstance(value, Cell)
    return environment.from_string(_read_asset("page.html.j2"))


class _Verbatim(Markup):
    """Markup that `_sanitized` must leave unchanged: code or encoded data."""


def _sanitized(value: object) -> object:
    """A value as the page shows it: printable, and without the user's home directory."""
    if not isinstance(value, str) or isinstance(value, _Verbatim):
        return value
    public = without_home(str(value))
    return Markup(public) if isinstance(value, Markup) else printable(public)


def _content_security_policy(style: str, script: str, *, is_served: bool) -> str:
    """A policy that blocks `eval`, all other scripts and styles, and all requests except a served page's own."""
    requests = "connect-src 'self'; form-action 'self'" if is_served else "form-action 'none'"
    return (
        f"default-src 'none'; script-src '{_hash(script)}'; style-src '{_hash(style)}'; img-src data:; "
        f"base-uri 'none'; {requests}; require-trusted-types-for 'script'; trusted-types 'none'"
    )


def _hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


@functools.cache
def _read_asset(*path: str) -> str:
    return resources.files("halo_forge.report.html").joinpath(*path).read_text("utf-8")
