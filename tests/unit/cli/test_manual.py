"""`halo-forge manual` prints every page that a message cites."""

import ast
import re
from pathlib import Path

import pytest

import halo_forge
from halo_forge.cli.commands.tools import ManualOptions
from halo_forge.cli.handlers.manual import pages_in, run_manual
from halo_forge.errors import UserError

SOURCE = Path(halo_forge.__file__).parent
DOCS = Path(__file__).parents[3] / "docs"


@pytest.mark.parametrize("name", ["formats", "formats.md#spreadsheets", "docs/reference/formats.md"])
def test_a_page_is_found_by_its_name_or_a_link(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_manual(ManualOptions(page=name)) == 0
    assert capsys.readouterr().out == (DOCS / "reference/formats.md").read_text()


def test_the_list_has_every_page(capsys: pytest.CaptureFixture[str]) -> None:
    run_manual(ManualOptions())
    names = re.findall(r"^  (\S+)", capsys.readouterr().out, re.MULTILINE)
    assert len(names) == len([file for file in DOCS.glob("*/*.md") if file.stem != "README"])
    assert {"agents", "internals/agents", "troubleshooting"} <= set(names)


def test_a_misspelt_page_gets_the_right_name() -> None:
    with pytest.raises(UserError, match="no page 'format'; did you mean 'formats'"):
        run_manual(ManualOptions(page="format"))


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
        with_paths += (text for text in shown if re.search(r"docs/(guide|reference|internals)/", text))
    assert with_paths == []
