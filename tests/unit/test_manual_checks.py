"""What `make check` finds in the manual: broken links, variables without a description, and too many words."""

from pathlib import Path

import pytest
from tools.manual import environment, links, size

from support.problems.repositories import write_files


def test_broken_links_are_found_in_pages_and_in_messages(tmp_path: Path) -> None:
    page = b"# A `--flag`, twice\n\n# A `--flag`, twice\n\n```\n# no heading\n[no link](gone.md)\n```\n"
    readme = (
        b"[a](docs/a.md#a---flag-twice) [b](docs/a.md#a---flag-twice-1) [c](https://example.org/gone.md)\n\n"
        b"| x |\n|---|\n| [d](docs/a.md#no-heading) |\n\n![e](gone.png)\n"
    )
    code = b'"see docs/a.md, not https://example.org/docs/b.md"\n"see (docs/b.md)"\n'
    write_files(tmp_path, {"docs/a.md": page, "README.md": readme, "src/x.py": code})
    assert list(links.mistakes(tmp_path)) == [
        "README.md:5: docs/a.md#no-heading: no such heading",
        "README.md:7: gone.png: no such file",
        "src/x.py:2: docs/b.md: no such file",
    ]


def test_the_budget_is_for_all_pages_together(tmp_path: Path) -> None:
    write_files(tmp_path, {"a.md": b"# Title\n\n```sh\nls -l\n```\n", "b/c.md": b"word " * (size.BUDGET - 6)})
    assert size.size_of(tmp_path) == size.Size(words=size.BUDGET, in_examples=2)
    assert size.mistakes(size.size_of(tmp_path)) == []

    (tmp_path / "d.md").write_text("two more")
    (mistake,) = size.mistakes(size.size_of(tmp_path))
    assert mistake.startswith("docs/ has 2 words too many")


@pytest.mark.parametrize(
    "code",
    [
        'os.environ.get("NEW", "1")',
        'os.environ["NEW"]',
        'os.getenv("NEW")',
        '"NEW" not in os.environ',
        'typer.Option(envvar="NEW")',
        'NAME, OTHER = "NEW", "x"\nenviron.get(NAME)',
    ],
)
def test_a_variable_without_a_description_is_found(code: str, tmp_path: Path) -> None:
    (tmp_path / "x.py").write_text(f'{code}\nos.environ["WRITTEN"] = "1"\nos.environ.get("CC")')
    undescribed = [line for line in environment.mistakes(tmp_path) if not line.startswith("nothing reads")]
    assert [line.partition(";")[0] for line in undescribed] == [f"{tmp_path / 'x.py'} reads NEW"]
