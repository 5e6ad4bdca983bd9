"""`halo-forge manual` prints every page that a message cites, and searches the pages."""

import ast
import re
import sys
from pathlib import Path

import pytest

import halo_forge
from halo_forge.cli.commands.tools import ManualOptions
from halo_forge.cli.handlers.manual import pages_in, run_manual
from halo_forge.cli.manual_pages import search, sections_of, without_marks
from halo_forge.errors import UserError
from halo_forge.legacy.manual import FORMER_PAGES

SOURCE = Path(halo_forge.__file__).parent
DOCS = Path(__file__).parents[3] / "docs"


@pytest.mark.parametrize("name", ["formats", "formats.md#a-former-heading", "docs/reference/formats.md"])
def test_a_page_is_found_by_its_name_or_a_link(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_manual(ManualOptions(page=name)) == 0
    assert capsys.readouterr().out == without_marks((DOCS / "reference/formats.md").read_text())


def test_a_link_to_a_section_prints_only_that_section(capsys: pytest.CaptureFixture[str]) -> None:
    run_manual(ManualOptions(page="../reference/formats.md#spreadsheets"))
    assert len(re.findall(r"(?m)^##+ ", printed := capsys.readouterr().out)) == 1
    assert re.match(r"#+ Spreadsheets\n", printed)


def test_the_topic_of_each_former_page_exists() -> None:
    pages = pages_in(DOCS)
    addresses = {section.address for name, file in pages.items() for section in sections_of(name, file.read_text())}
    assert set(FORMER_PAGES.values()) - addresses == set()
    assert FORMER_PAGES.keys() & pages.keys() == set()


@pytest.mark.parametrize(
    ("former", "heading"),
    [
        ("commands", "# Running a benchmark"),
        ("docs/reference/costs.md", "## Costs"),
        ("costs#the-spending-limit", "### The spending limit"),
        ("costs#a-former-heading", "## Costs"),
        ("internals/agents", "# The design of halo-forge"),
    ],
)
def test_a_former_page_prints_its_topic(former: str, heading: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_manual(ManualOptions(page=former)) == 0
    assert capsys.readouterr().out.startswith(f"{heading}\n")


def test_only_the_marks_of_real_blocks_are_removed() -> None:
    page = '````text file=a.md\n```sh stays\n````\n\n- ```sh nightly small="--limit 1"\n  ls\n  ```\n'
    assert without_marks(page) == "````text\n```sh stays\n````\n\n- ```sh\n  ls\n  ```\n"


def test_a_section_has_its_subsections_and_a_comment_in_code_is_no_heading() -> None:
    page = "# Page\n\n## The `--k` option\n\n```sh\n# comment\n```\n\n### Below\n\n## Next\n"
    _, first, below, _ = sections_of("page", page)
    assert (first.address, below.address) == ("page#the---k-option", "page#below")
    assert (first.own_text[-4:], first.text[-10:]) == ("```\n", "### Below\n")


def test_a_heading_matches_best_and_the_target_of_a_link_does_not_match() -> None:
    page = "# A\nred fox\n## B\nRed fox, red fox\n## Red fox\n## C\nred [one](fox.md)\n"
    assert [section.title for section in search("fox RED", sections_of("page", page))] == ["Red fox", "B", "A"]


def test_a_word_lists_sections_with_commands_that_print_them(capsys: pytest.CaptureFixture[str]) -> None:
    assert run_manual(ManualOptions(page="ollama")) == 0
    addresses = re.findall(r"(?m)^    .* manual (\S+)$", capsys.readouterr().out)
    assert any("#" in address for address in addresses)
    for address in addresses:
        run_manual(ManualOptions(page=address))
        printed = capsys.readouterr().out
        assert "ollama" in printed.lower()
        assert printed.startswith("##") == ("#" in address)


def test_a_terminal_gets_no_markdown_and_whole_commands(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("COLUMNS", "40")
    run_manual(ManualOptions(page="rank-your-models"))
    printed = re.sub(r"\x1b\[[\d;]*m", "", capsys.readouterr().out)
    assert not re.search(r"```|\*\*|\n## |small=|\w…", printed)
    assert re.search(r"(?m)^halo-forge benchmark suite .* --html best.html$", printed)


def test_the_list_has_every_page(capsys: pytest.CaptureFixture[str]) -> None:
    run_manual(ManualOptions())
    names = re.findall(r"^  (\S+)", capsys.readouterr().out, re.MULTILINE)
    pages = [file.stem for file in DOCS.rglob("*.md") if file.stem != "README"]
    assert sorted(names) == sorted([*pages, "changelog", "measurements", "raft-measurements", "tested"])


def test_every_link_that_leaves_the_manual_for_another_page_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    links = {
        (link, (page.parent / link).resolve())
        for page in DOCS.rglob("*.md")
        for link in re.findall(r"\]\((\.\./[^)#]+\.md)", page.read_text())
    }
    outside = {(link, file) for link, file in links if not file.is_relative_to(DOCS)}
    outside -= {("../../README.md", DOCS.parent / "README.md")}  # says how to install
    assert len(outside) >= 4
    for link, file in outside:
        run_manual(ManualOptions(page=link))
        assert capsys.readouterr().out == without_marks(file.read_text()), link


def test_a_misspelt_page_gets_the_right_name() -> None:
    with pytest.raises(UserError, match=r"no page 'fromats', .*; did you mean 'formats'"):
        run_manual(ManualOptions(page="fromats"))


def test_a_generated_page_is_listed_by_its_title(capsys: pytest.CaptureFixture[str]) -> None:
    run_manual(ManualOptions())
    assert re.search(r"(?m)^  options +Options$", capsys.readouterr().out)


def test_a_word_that_is_nearly_a_page_also_gets_that_page(capsys: pytest.CaptureFixture[str]) -> None:
    run_manual(ManualOptions(page="format"))
    assert capsys.readouterr().out.endswith(" manual formats\n")


def test_messages_cite_pages_by_the_command_that_prints_them() -> None:
    """An installed halo-forge has no folder ``docs/`` where its user would look. Docstrings are for developers."""
    texts = {file: file.read_text() for file in SOURCE.rglob("*.py")}
    cited = {name for text in texts.values() for name in re.findall(r"halo-forge manual ([a-z][\w/-]*)", text)}
    assert "formats" in cited
    assert cited - pages_in(DOCS).keys() == set()

    with_paths = []
    for file in (file for file, text in texts.items() if ".md" in text):
        nodes = list(ast.walk(ast.parse(texts[file])))
        has_help = file.parent.name == "commands"
        docstrings = {node.value for node in nodes if isinstance(node, ast.Expr) and not has_help}
        shown = (str(node.value) for node in nodes if isinstance(node, ast.Constant) and node not in docstrings)
        with_paths += (text for text in shown if re.search(r"docs/(guide/|reference/|design)", text))
    assert with_paths == []
