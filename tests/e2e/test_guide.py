"""The commands of every page in docs/guide and docs/reference, at a small size.

Each ``sh`` block is run, in the page's order and in one directory: by a real shell, unless it only calls halo-forge
with plain words. Words after a block's language change that:

- ``setup``: the block installs or downloads something, or needs a large model, and is not run. `stand_ins` provides
  what it would leave.
- ``file=NAME``: the block, of any language, is saved as this file.
- ``status=0,4``: the exit statuses that the block may end with; 0 by default.
- ``needs=MODULE``: the page is skipped without this module, and so runs in ``make test-engines``.
- ``nightly``: the block is too heavy for every change. It runs at night, with the real built-in model.
- ``small="OPTIONS"``: the options that make this block small, in place of `SIZES`.

The models ``ollama:NAME``, ``openai:NAME`` and ``http://localhost:PORT/v1`` get a server on loopback.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

from e2e.conftest import HALO_FORGE, Answer, CommandLine
from support.problems.histories import commit
from support.problems.repositories import make_shop
from support.servers.local_ollama import Model, Ollama
from support.servers.serving import Server

GUIDE = Path(__file__).parents[2] / "docs/guide"
REFERENCE = GUIDE.with_name("reference")
# The most that each size may be, as an option, a key of a suite or a keyword. `decide` needs more than 6 problems.
SIZES = {"limit": 8, "samples": 2, "max-tokens": 4, "max_completion_length": 4, "max_steps": 1}
LONGEST_S = 3600  # one page trains a real model at night
BUILT_IN = "--model smollm2-135m"
HUB_MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"
PLAIN_COMMAND = re.compile(r"halo-forge [\w ./:,=-]+")  # a shell would only split it at the spaces
LOCAL_SERVER = re.compile(r"http://localhost:\d+/v1")


@dataclass(frozen=True)
class Block:
    """A fenced block of a page, and the words after its language."""

    marks: dict[str, str]
    text: str


def blocks_of(page: Path, *, only_introduction: bool = False) -> Iterator[Block]:
    for token in MarkdownIt().parse(page.read_text(encoding="utf-8")):
        if only_introduction and token.tag == "h2":
            return
        if token.type == "fence" and (token.info or page.parent == GUIDE):
            assert token.info, f"{page.name}: a block without a language would not be tested"
            language, *words = shlex.split(token.info)
            marks = {name: value for name, _, value in (word.partition("=") for word in words)}
            if "file" in marks or (language == "sh" and "setup" not in marks):
                yield Block(marks, token.content)


def pages() -> Iterator[object]:
    """Each page without its nightly blocks, and at night also with them."""
    for page in [*sorted(GUIDE.glob("*.md")), *sorted(REFERENCE.glob("*.md"))]:
        name = page.stem if page.parent == GUIDE else f"reference-{page.stem}"
        blocks = list(blocks_of(page))
        quick = [block for block in blocks if "nightly" not in block.marks]
        if quick:
            yield pytest.param(quick, id=name, marks=engine_marks(quick))
        if quick != blocks:
            marks = [pytest.mark.nightly, pytest.mark.timeout(LONGEST_S), *engine_marks(blocks)]
            yield pytest.param(with_one_model(blocks), id=f"{name}-whole", marks=marks)


def with_one_model(blocks: list[Block]) -> list[Block]:
    """If a nightly block gets the real built-in model, all do, because it may extend their runs."""
    if not any("nightly" in block.marks and BUILT_IN in block.text for block in blocks):
        return blocks
    return [Block(block.marks | {"nightly": ""}, block.text) for block in blocks]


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


def start_servers(text: str, servers: ExitStack) -> dict[str, str]:
    """Start a server for each kind that `text` names, and return the variables that lead to them."""
    variables = {}
    if "ollama:" in text:
        names = set(re.findall(r"ollama:([\w.:/-]+)", text))
        if "ollama:*" in text:
            names |= {"first:1b", "second:1b"}
        ollama = Ollama({name: Model(listed={"digest": name}) for name in sorted(names)})
        variables["OLLAMA_HOST"] = servers.enter_context(closing(ollama)).url
    if "openai:" in text or LOCAL_SERVER.search(text):
        names = set(re.findall(r"(?:openai:|/v1#)([\w./-]+)", text)) or {"tiny"}
        server = servers.enter_context(closing(Server(models=tuple(sorted(names)))))
        variables |= {"OPENAI_BASE_URL": server.url, "OPENAI_API_KEY": "sk-manual"}
    return variables


def run(text: str, halo: CommandLine, variables: dict[str, str]) -> Answer:
    """Run a block up to its first failure. Plain commands need no shell, which saves them halo-forge's imports."""
    lines = text.replace("\\\n", "").splitlines()
    if all(map(PLAIN_COMMAND.fullmatch, lines)):
        for line in lines:
            if (answer := halo(*line.split()[1:], env=variables or None, timeout=LONGEST_S)).status != 0:
                break
        return answer
    environment = halo.environment({**variables, "PATH": f"{HALO_FORGE.parent}{os.pathsep}{os.environ['PATH']}"})
    command = ["/bin/sh", "-ec", text]
    done = subprocess.run(command, cwd=halo.directory, env=environment, capture_output=True, text=True, check=False)
    return Answer(done.returncode, done.stdout, done.stderr)


@pytest.mark.nightly
@pytest.mark.extended(cases=["README", "measure-a-model", "gate-in-ci", "reference-rewards", "reference-python"])
@pytest.mark.parametrize("blocks", list(pages()))
def test_the_commands_of_a_page_work(blocks: list[Block], halo: CommandLine, request: pytest.FixtureRequest) -> None:
    page = "\n".join(map(shrunk, blocks))
    stand_ins(page, halo.directory, request)

    with ExitStack() as servers:
        variables = start_servers(page, servers)
        for block in blocks:
            text = LOCAL_SERVER.sub(variables.get("OPENAI_BASE_URL", ""), shrunk(block))
            if "file" in block.marks:
                path = halo.directory / block.marks["file"]
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")
                continue
            answer = run(text, halo, variables)
            assert str(answer.status) in block.marks.get("status", "0").split(","), f"{text}\n{answer.out}{answer.err}"


def test_every_page_of_the_reference_starts_with_an_example_that_is_run() -> None:
    pages = (page for page in sorted(REFERENCE.glob("*.md")) if page.name not in ("README.md", "glossary.md"))
    written = (page for page in pages if not page.read_text(encoding="utf-8").startswith("<!-- Generated"))
    introductions = {page.name: list(blocks_of(page, only_introduction=True)) for page in written}
    assert [name for name, blocks in introductions.items() if all("file" in block.marks for block in blocks)] == []
