"""The commands of every page in docs/guide, at a small size.

Each ``sh`` block is run, in the page's order and in one directory: by a real shell, unless it only calls halo-forge
with plain words. Words after a block's language change that:

- ``setup``: the block installs or downloads something, or needs a large model, and is not run. `stand_ins` provides
  what it would leave.
- ``file=NAME``: the block, of any language, is saved as this file.
- ``status=0,4``: the exit statuses that the block may end with; 0 by default.
- ``needs=MODULE``: the page is skipped without this module, and so runs in ``make test-engines``.
- ``nightly``: the block is too heavy for every change. It runs at night, with the real built-in model.
- ``small="OPTIONS"``: the options that make this block small, in place of `SIZES`.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from e2e.conftest import HALO_FORGE, Answer, CommandLine
from support.histories import commit
from support.repositories import make_shop

GUIDE = Path(__file__).parents[2] / "docs/guide"
# The most that each size may be, as an option, a key of a suite or a keyword. `decide` needs more than 6 problems.
SIZES = {"limit": 8, "samples": 2, "max-tokens": 4, "max_completion_length": 4, "max_steps": 1}
LONGEST_S = 3600  # one page trains a real model at night
BUILT_IN = "--model smollm2-135m"
HUB_MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
PLAIN_COMMAND = re.compile(r"halo-forge [\w ./:,=-]+")  # a shell would only split it at the spaces


@dataclass(frozen=True)
class Block:
    """A fenced block of a page, and the words after its language."""

    marks: dict[str, str]
    text: str


def blocks_of(page: Path) -> Iterator[Block]:
    for token in MarkdownIt().parse(page.read_text(encoding="utf-8")):
        if token.type == "fence":
            assert token.info, f"{page.name}: a block without a language would not be tested"
            language, *words = shlex.split(token.info)
            marks = {name: value for name, _, value in (word.partition("=") for word in words)}
            if "file" in marks or (language == "sh" and "setup" not in marks):
                yield Block(marks, token.content)


def pages() -> Iterator[object]:
    """Each page without its nightly blocks, and at night also with them."""
    for page in sorted(GUIDE.glob("*.md")):
        blocks = list(blocks_of(page))
        quick = [block for block in blocks if "nightly" not in block.marks]
        if quick:
            yield pytest.param(quick, id=page.stem, marks=engine_marks(quick))
        if quick != blocks:
            marks = [pytest.mark.nightly, pytest.mark.timeout(LONGEST_S), *engine_marks(blocks)]
            yield pytest.param(blocks, id=f"{page.stem}-whole", marks=marks)


def engine_marks(blocks: list[Block]) -> list[pytest.MarkDecorator]:
    packages = {block.marks["needs"] for block in blocks if "needs" in block.marks}
    if any(HUB_MODEL in shrunk(block) for block in blocks):
        packages.add("transformers")
    return [pytest.mark.engines(*packages)] if packages else []


def shrunk(block: Block) -> str:
    text = block.text if "nightly" in block.marks else block.text.replace(BUILT_IN, "--model small.gguf")
    if "small" in block.marks:
        return f"{text.rstrip()} {block.marks['small']}"  # of an option that is given twice, the last one counts
    sizes = re.compile(rf"\b({'|'.join(SIZES)})( ?=? ?)(\d+)")
    return sizes.sub(lambda found: f"{found[1]}{found[2]}{min(int(found[3]), SIZES[found[1]])}", text)


def stand_ins(text: str, directory: Path, request: pytest.FixtureRequest) -> None:
    """Provide the models and the project that `text` names. The models write nonsense, at once."""
    for name in set(re.findall(r"[\w.-]+\.gguf", text)):
        (directory / name).write_bytes(request.getfixturevalue("small_file").read_bytes())
    if HUB_MODEL in text:
        (directory / HUB_MODEL).parent.mkdir()
        (directory / HUB_MODEL).symlink_to(request.getfixturevalue("small_directory"))
    if "pflag" in text:
        if shutil.which("go") is None:
            pytest.skip("needs go")
        test = 'package a\n\nimport "testing"\n\nfunc TestN(t *testing.T) {\n\tif N != %d {\n\t\tt.Fail()\n\t}\n}\n'
        for n in (1, 2):
            files = {"go.mod": "module a\n", "a.go": f"package a\n\nconst N = {n}\n", "a_test.go": test % n}
            commit(directory / "pflag", f"Set the number to {n}", files)
    if "myproject" in text:
        shop = make_shop(directory / "elsewhere")
        (directory / "myproject").symlink_to(shop.repository)
        (directory / "env").symlink_to(shop.environment)


def run(text: str, halo: CommandLine) -> Answer:
    """Run a block up to its first failure. Plain commands need no shell, which saves them halo-forge's imports."""
    lines = text.replace("\\\n", "").splitlines()
    if all(map(PLAIN_COMMAND.fullmatch, lines)):
        for line in lines:
            if (answer := halo(*line.split()[1:], timeout=LONGEST_S)).status != 0:
                break
        return answer
    environment = halo.environment({"PATH": f"{HALO_FORGE.parent}{os.pathsep}{os.environ['PATH']}"})
    command = ["/bin/sh", "-ec", text]
    done = subprocess.run(command, cwd=halo.directory, env=environment, capture_output=True, text=True, check=False)
    return Answer(done.returncode, done.stdout, done.stderr)


@pytest.mark.slow
@pytest.mark.parametrize("blocks", list(pages()))
def test_the_commands_of_a_page_work(blocks: list[Block], halo: CommandLine, request: pytest.FixtureRequest) -> None:
    stand_ins("\n".join(map(shrunk, blocks)), halo.directory, request)

    for block in blocks:
        text = shrunk(block)
        if "file" in block.marks:
            (halo.directory / block.marks["file"]).write_text(text, encoding="utf-8")
            continue
        answer = run(text, halo)
        assert str(answer.status) in block.marks.get("status", "0").split(","), f"{text}\n{answer.out}{answer.err}"
