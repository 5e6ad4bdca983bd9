"""What a ranking counts, recommends and warns of."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from rich.console import Console

from halo_forge.cli.handlers import report
from halo_forge.comparison import compare
from halo_forge.comparison.entry import leaderboard
from halo_forge.errors import UserError
from halo_forge.report.content.ranking_summary import compared_lines, practical_choice
from halo_forge.report.files.table_formats import to_markdown
from halo_forge.report.terminal.comparison import render
from halo_forge.results.schema import Result
from halo_forge.types.caveat_kinds import Severity
from support.results.comparing import RUN, changed, result, write_result
from support.results.harbor import write_job


def model(name: str, passed: int, **keys: Any) -> Result:
    return changed(result(name, [(1, int(i < passed)) for i in range(70)]), samples={"total": 70}, **keys)


def served(name: str, passed: int, dollars: float, seconds: float, concurrency: int = 16) -> Result:
    return model(
        name,
        passed,
        run=RUN | {"model": {"name": name, "engine": "openai"}},
        cost=dict.fromkeys(("price_in", "price_out", "prompt_tokens", "completion_tokens", "per_solved"))
        | {"total": dollars},
        tokens={"per_second": 1000 / seconds},
        timing={"median_answer_time": seconds, "concurrency": concurrency},
    )


def test_a_ranking_has_differences_only_from_a_chosen_baseline() -> None:
    models = [model("a", 60), model("b", 59), model("c", 20)]
    assert "pts" not in to_markdown(compare(models))
    assert "c - a: -57.1 pts" in to_markdown(compare(models, baseline="a"))


def test_a_set_of_two_weak_models_does_not_decide_the_ranking() -> None:
    cells = {(f"m{n}", "main"): model(f"m{n}", 65 - 10 * n) for n in range(5)}
    board = leaderboard(cells | {(name, "extra"): model(name, 70) for name in ("m3", "m4")})
    assert (board.headline, board.unranked_benchmarks) == ("m0 is the best, with 92.9%.", ["extra"])


def test_the_cheapest_and_the_fastest_are_chosen_among_the_leaders() -> None:
    ranked = compare([served("a", 60, 0.7, 2), served("b", 59, 0.07, 5), served("c", 20, 0.001, 1, concurrency=4)])
    assert practical_choice(ranked) == (
        "Of these 2, the cheapest is b ($1.00 per 1,000 answers), and the fastest is a (2.0 s)."
    )
    assert "note: concurrency: 16" in to_markdown(ranked)
    assert "tokens/s" not in to_markdown(ranked)


def test_speed_does_not_choose_among_the_stages_of_a_training() -> None:
    assert practical_choice(compare([served(f"cycle_{n}", 60, 0.7, seconds=n) for n in (1, 2, 3)])) == ""


@pytest.mark.parametrize(
    ("passed", "samples", "severity"),
    [(20, 5, Severity.NOTE), (20, 38, Severity.WARNING), (57, 1, Severity.NOTE), (59, 2, Severity.WARNING)],
)
def test_a_caveat_is_a_warning_only_if_it_could_change_the_answer(
    passed: int, samples: int, severity: Severity
) -> None:
    doubtful = model("c", passed, caveats=[{"kind": "missing_package", "what": "no scipy", "samples": samples}])
    (line,) = compared_lines(compare([model("a", 60), model("b", 40), doubtful]))
    assert line.severity is severity


def test_a_job_without_a_model_takes_the_name_of_its_folder(tmp_path: Path) -> None:
    for day, name in enumerate(("large", "small"), 10):
        write_job(tmp_path / name / f"jobs/2026-05-{day}__01-23-57", [1, 0], agent_info={"name": "shell"})
    assert compare([tmp_path / "large", tmp_path / "small"]).models == ("large", "small")


def test_a_report_that_does_not_fit_in_memory_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("halo_forge.report.html.evidences_of", lambda _: bytes(2**60))
    with pytest.raises(UserError, match="not enough memory"):
        report.render_reports(compare([model("a", 1), model("b", 2)]), None, tmp_path)


def printed_lines(results: list[Result] | list[Path], width: int) -> list[str]:
    console = Console(width=width)
    with console.capture() as captured:
        console.print(render(compare(results), console))
    return captured.get().splitlines()


def test_two_models_have_their_costs_in_lines_and_not_in_a_second_table() -> None:
    lines = printed_lines([served("a", 60, 0.7, 2), served("b", 20, 0.07, 5)], width=120)
    assert sum(line.startswith("model ") for line in lines) == 1
    assert "time for an answer: 2.0 s for a, 5.0 s for b" in lines


def test_a_rate_of_two_models_that_does_not_fit_gets_a_line(tmp_path: Path) -> None:
    counts = {"a": [(4, n % 2) for n in range(70)], "b": [(4, n % 5) for n in range(70)]}
    pair = [write_result(tmp_path / f"{name}.json", pairs) for name, pairs in counts.items()]
    lines = printed_lines(pair, width=60)
    assert sum(line.startswith("model ") for line in lines) == 1
    assert any(line.startswith(("pass@4: ", "compile rate: ")) for line in lines)
