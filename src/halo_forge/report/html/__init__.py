"""Builds a single HTML file with results and samples. It needs no network, no other file and no server.

- `build`: the page's content, from a `Comparison` (of one or several results) and the `ResultEvidence` behind it
- `leaderboard`: the same for models by benchmarks
- `raft`: the same for a RAFT run; such a page has no list of samples
- `charts`: the charts, as SVG within the page
- `packing`: the samples as data within the page, cut if necessary
- `parts`: sections, SVG elements and texts that are safe to insert

The browser gets ``page.html.j2``, ``style.css`` and ``app/``. Text from a model is untrusted. It is in the page only as
compressed data, and the page's script inserts it as text nodes, never as markup. The two samples on the page of a RAFT
run are escaped. If that ever fails, the CSP still blocks all other scripts and all requests.

Limits: browsers older than Chrome 80, Firefox 113 and Safari 16.4 show everything except the samples.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Sequence
from importlib import resources

import jinja2
from markupsafe import Markup

from halo_forge import __version__
from halo_forge._util.privacy import without_home
from halo_forge.comparison import Comparison, Leaderboard
from halo_forge.report.comparison_text import Cell
from halo_forge.report.escaping import printable
from halo_forge.report.html.build import Content, build
from halo_forge.report.html.charts import colour
from halo_forge.report.html.leaderboard import leaderboard_content
from halo_forge.report.html.packing import pack
from halo_forge.report.html.raft import raft_content
from halo_forge.report.terminal import OUTCOME_MEANINGS
from halo_forge.results.beside import ResultEvidence, evidence_of, joined_evidence
from halo_forge.results.raft_run import RaftRun
from halo_forge.types import JSONObject

_SCRIPTS = ("theme", "text", "highlight", "diff", "data", "filters", "episode", "detail", "list")


def evidences_of(comparison: Comparison | Leaderboard) -> list[ResultEvidence]:
    """The stored samples and problems for each row of a report."""
    if isinstance(comparison, Leaderboard):
        return [joined_evidence(comparison.results(model)) for model in comparison.models]
    return [evidence_of(row.result) for row in comparison.rows]


def to_html(comparison: Comparison | Leaderboard, evidences: Sequence[ResultEvidence]) -> bytes:
    """The HTML report of one result, or of several side by side. `evidences` has one entry per row."""
    packed = pack(comparison, evidences)
    index = {**packed.index, "words": {o.value: meaning for o, meaning in OUTCOME_MEANINGS.items()}}
    if isinstance(comparison, Leaderboard):
        content = leaderboard_content(comparison, evidences, packed.cuts)
    else:
        content = build(comparison, evidences, packed.cuts)
    return _page(content, _SCRIPTS, index, packed.blocks)


def raft_to_html(run: RaftRun) -> bytes:
    """The report of a run of RAFT."""
    return _page(raft_content(run), ["theme"])


def _page(
    content: Content, scripts: Sequence[str], index: JSONObject | None = None, blocks: Sequence[str] = ()
) -> bytes:
    """The complete HTML file. Without an `index`, the page has no list of samples."""
    style, parts = _read("style.css"), "\n".join(_read("app", f"{name}.js") for name in scripts)
    script = f'"use strict";\n(() => {{\n{parts}\ndocument.documentElement.dataset.ready = "";\n}})();\n'
    environment = jinja2.Environment(
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_shown,
    )
    environment.policies["json.dumps_kwargs"] = {"separators": (",", ":")}
    environment.tests["cell"] = lambda value: isinstance(value, Cell)
    text = environment.from_string(_read("page.html.j2")).render(
        colour=colour,
        content=content,
        index=index,
        blocks=_Verbatim("\n".join(blocks)),  # base64 only, so it needs no escaping
        style=_Verbatim(style),
        script=_Verbatim(script),
        policy=_policy(style, script),
        version=__version__,
    )
    return text.encode("utf-8", "replace")


class _Verbatim(Markup):
    """Code or encoded data, in which nothing may be replaced."""


def _shown(value: object) -> object:
    """A value as the page shows it: printable, and without the user's home directory."""
    if not isinstance(value, str) or isinstance(value, _Verbatim):
        return value
    public = without_home(str(value))
    return Markup(public) if isinstance(value, Markup) else printable(public)


def _policy(style: str, script: str) -> str:
    """A Content Security Policy (CSP) that blocks all requests, `eval`, and every script and style but these."""
    return (
        f"default-src 'none'; script-src '{_hash(script)}'; style-src '{_hash(style)}'; img-src data:; "
        "base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    )


def _hash(text: str) -> str:
    return f"sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}"


def _read(*path: str) -> str:
    return resources.files("halo_forge.report.html").joinpath(*path).read_text("utf-8")
