"""What is shown of agents: calm caveats, a table of endings, and the episodes that are being played."""

from __future__ import annotations

import io
from dataclasses import asdict

import pytest
from rich.console import Console, RenderableType

from halo_forge.comparison import Comparison, compare
from halo_forge.report import notebook
from halo_forge.report.files.comparison_formats import to_json
from halo_forge.report.files.table_formats import to_markdown
from halo_forge.report.terminal import comparison as comparison_terminal
from halo_forge.report.terminal import progress
from halo_forge.report.terminal import result as terminal
from halo_forge.results.schema import Result
from halo_forge.runs.session.counts import Counts
from halo_forge.types import Caveat, Sample
from halo_forge.types.episode import Ending, EpisodeProgress
from support.results.comparing import changed, discordant, result

RED = "\x1b[1;31m"
CAVEATS = [
    Caveat("in_process", "the tests ran in the answer's own process"),
    Caveat("not_official_images", "the tests did not run in the images"),
    Caveat("agent_step_limit", "4 of 16 episodes ended at the step limit and failed", "raise it"),
]


def agent(name: str, counts: object, *more: Caveat) -> Result:
    endings = {"finished": {"episodes": 12, "passed": 9}, "step_limit": {"episodes": 4, "passed": 0}}
    return changed(
        result(name, counts),
        agent={"episodes": 16, "median_steps": 3.0, "endings": endings},
        tokens={"completion": 1_730_000},
        compile_rate=0.5,
        caveats=[asdict(caveat) for caveat in (*CAVEATS, *more)],
    )


def coloured(view: RenderableType, width: int = 200) -> str:
    file = io.StringIO()
    Console(file=file, force_terminal=True, color_system="standard", no_color=False, width=width).print(view)
    return file.getvalue()


@pytest.fixture
def comparison() -> Comparison:
    compared = compare([agent(name, counts) for name, counts in zip("ab", discordant(2, 1, 13), strict=True)])
    assert isinstance(compared, Comparison)
    return compared


def test_a_comparison_has_a_table_of_endings_one_note_and_nothing_red(comparison: Comparison) -> None:
    shown = coloured(comparison_terminal.render(comparison, Console(width=200)))
    for text in (shown, to_markdown(comparison)):
        assert [word for word in (RED, "WARNING", "compile rate", "e+") if word in text] == []
        assert text.count("could forge a pass; the tests did not run in SWE-bench's official images") == 1
        assert "1.73M" in text
    assert "| a | 12 (9 passed) | 4 (0 passed) |" in to_markdown(comparison)
    assert len(to_json(comparison)["models"][0]["caveats"]) == len(CAVEATS)


def test_only_a_wrong_or_incomplete_number_is_red() -> None:
    more = (Caveat("cut_off", "2 were cut off"), Caveat("not_judged", "1 sample could not be judged"))
    one = agent("a", discordant(2, 1, 13)[0], *more)
    lines = coloured(terminal.render(one)).splitlines()
    (red,) = (line for line in lines if RED in line)
    assert "could not be judged" in red
    assert any("step_limit" in line and "raise it" in line for line in lines)
    assert not any("ended at the step limit and failed" in line for line in lines)
    assert "compile rate" not in notebook.result_table(one)


@pytest.mark.parametrize("width", [40, 80, 120])
def test_the_progress_lists_the_longest_episodes_within_the_terminal(width: int) -> None:
    counts = Counts(total=50, to_generate=50)
    counts.endings[Ending.STEP_LIMIT] = 2
    for number in range(32):
        counts.played(EpisodeProgress(f"p{number}", 0, number, 1000 * number, "ls \x1b[2J\n" + "long " * 999))
    counts.generated(Sample("p31", 0, ""))
    event = counts.progress()
    console = Console(file=io.StringIO(), width=width)
    lines = ["".join(part.text for part in line) for line in console.render_lines(progress.render(event, width, 24))]
    text = "\n".join(lines)
    assert len(lines) < 24
    assert ("p30  step 30    30k tokens" in text, "p31" in text, "\x1b" in text) == (True, False, False)
    assert ("2 step_limit" in text, "and 21 more" in text) == (True, True)
    assert "31 playing · endings: 2 step_limit" in progress.progress_line(event)
