"""Answers as models write them, and the files that they leave."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from halo_forge.answers.code_blocks import whole_files
from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import Refusal, program_digest
from halo_forge.types import Language, Outcome, Problem, Sample, SampleForm, Turn
from halo_forge.types.project import Project, Tree

A = "class Stack:\n    def push(self, item):\n        pass\n\n    def pop(self):\n        pass\n"
B = "LIMIT = 1\n"
NEW = "class Stack(list):\n    push = list.append\n"
TREE = Tree({"src/a.py": A.encode(), "src/b.py": B.encode(), "tests/test_a.py": b"assert 0\n", "setup.cfg": b"[x]\n"})


def problem(*editable: str, history: tuple[str, ...] = (), tree: Tree = TREE) -> Problem:
    project = Project(tree, editable or ("src/a.py", "src/b.py"), "true", expected_tests=("t",))
    return Problem("p", "", Language.PYTHON, project=project, history=tuple(Turn(text, "") for text in history))


def files(answer: str, of: Problem | None = None) -> dict[str, str] | Refusal:
    return edited_files(of or problem(), Sample("p", 0, answer))


def edit(search: str, replace: str) -> str:
    return f"<<<<<<< SEARCH\n{search}=======\n{replace}>>>>>>> REPLACE\n"


@pytest.mark.parametrize(
    "label",
    [
        "src/a.py",
        "./src/a.py",
        "a.py",
        "src\\a.py",
        "project/src/a.py",
        "**src/a.py**",
        "`src/a.py`:",
        "### src/a.py\n",
        "### 1. **File: `src/a.py`** (updated):",
        "Filename: a.py",
        "Here is the new version of `a.py`:",
        "I changed src/a.py.",
        "### 1. Update `src/a.py`\n\nA list can do all of it:",
        "**src/a.py**\nA list can do all of it.\n\nSo:",
        "```\nsrc/a.py\n```",
        "<think>src/b.py\n```\nno\n```</think>\nsrc/a.py",
    ],
)
@pytest.mark.parametrize("newline", ["\n", "\r\n"])
def test_a_whole_file_is_named_above_its_block(label: str, newline: str) -> None:
    assert files(f"Sure.\n\n{label}\n```python\n{NEW}```\nThat is all.".replace("\n", newline)) == {"src/a.py": NEW}


@pytest.mark.parametrize("info", ["src/a.py", "python src/a.py", "python:src/a.py", 'python title="a.py"'])
def test_a_whole_file_is_named_on_its_fence(info: str) -> None:
    assert files(f"```{info}\n{NEW}```") == {"src/a.py": NEW}


def test_whole_files_are_named_inside_a_block() -> None:
    assert files(f"```\nsrc/a.py\n{NEW}```") == {"src/a.py": NEW}
    both = files(f"```python\n# src/a.py\n{NEW}# file: b.py\nLIMIT = 2\n```")
    assert both == {"src/a.py": f"# src/a.py\n{NEW}", "src/b.py": "# file: b.py\nLIMIT = 2\n"}


def test_the_last_version_of_a_file_counts_and_an_excerpt_does_not() -> None:
    answer = f"src/a.py\n```python\n{A}```\nsrc/a.py\n```python\n{NEW}```\nNote this in a.py:\n```python\npush\n```"
    assert files(answer) == {"src/a.py": NEW}


def test_commands_and_examples_beside_the_files_are_left_out() -> None:
    answer = f"a.py\n```python\n{NEW}```\nRun b.py:\n```bash\npython b.py\n```\n**demo.py**\n```python\nprint(1)\n```"
    assert files(f"{answer}\nsetup.cfg\n```\n[x]\n```") == {"src/a.py": NEW}


@pytest.mark.parametrize("between", ["b.py stays.\nUse it so:", "## b.py\nIt stays.\n## Example\nUse it so:"])
def test_a_heading_names_only_the_first_block_of_its_section(between: str) -> None:
    example = "```python\n" + "print(Stack())\n" * 9 + "```\n"
    answer = f"## Fix a.py\nWith a list:\n```python\n{NEW}```\nTry:\n{example}{between}\n{example}"
    assert files(answer) == {"src/a.py": NEW}


def test_a_block_in_a_list_loses_the_list_s_indentation() -> None:
    assert files("1. `b.py`\n   ```python\n   if 1:\n       LIMIT = 2\n   ```") == {
        "src/b.py": "if 1:\n    LIMIT = 2\n"
    }


def test_fences_in_a_docstring_are_text() -> None:
    text = 'def f():\n    """Use:\n    ```\n    f()\n    ```\n    """\nHELP = """\n```python\nf()\n```\n"""\n'
    assert files(f"src/a.py\n```python\n{text}```") == {"src/a.py": text}


@pytest.mark.parametrize(
    "answer",
    [
        f"```python\n{NEW}```",
        NEW,
        f"```python\n{NEW}```\nUse it so:\n```python\nstack = Stack()\nstack.push(1)\nprint(stack, stack, stack)\n```",
        f"```python\n{NEW}```\nexample.py\n```python\nprint(1)\n```",
    ],
)
def test_the_only_editable_file_needs_no_name(answer: str) -> None:
    assert files(answer, problem("src/a.py")) == {"src/a.py": NEW}


def test_a_bare_program_is_the_only_editable_file() -> None:
    assert edited_files(problem("src/a.py"), Sample("p", 0, NEW, SampleForm.PROGRAM)) == {"src/a.py": NEW}


def test_a_pattern_lets_an_answer_create_files() -> None:
    assert files(f"c.py\n```\n{B}```\nsrc/d.py\n```\n```", problem("src/*.py")) == {"src/c.py": B, "src/d.py": ""}


POP = A.replace("def pop(self):\n        pass", "def pop(self):\n        return 1")
HUNK = "@@ -9,2 +9,2 @@\n     def pop(self):\n-        pass\n+        return 1\n"
GOOD = edit("    def pop(self):\n        pass\n", "    def pop(self):\n        return 1\n")


@pytest.mark.parametrize(
    "answer",
    [
        f"src/a.py\n```python\n{GOOD}```",
        f"```python\nsrc/a.py\n{GOOD}```",
        f"src/a.py\n{GOOD}",
        f"src/a.py\n<source>python\n{GOOD}</source>",
        GOOD,
        f"```\n{GOOD.replace('>>>>>>> REPLACE', '=======')}```",
        GOOD.replace("<<<<<<<", "-------").replace(">>>>>>>", "+++++++"),
        edit("def pop(self):  \n    pass\n", "def pop(self):\n    return 1\n"),
        edit("pop(self):\n        pass\n", "pop(self):\n        return 1\n"),
        f"```diff\n--- a/src/a.py\n+++ b/src/a.py\n{HUNK}```",
        f"a.py\n```diff\n{HUNK}```",
    ],
)
def test_a_part_of_a_file_is_replaced(answer: str) -> None:
    assert files(answer) == {"src/a.py": POP}


def test_blocks_are_applied_in_their_order_each_at_its_first_place() -> None:
    one, two = edit("        pass\n", "        x\n"), edit("        pass\n", "        y\n")
    appended = edit("", "MORE = 2\n")
    found = files(f"a.py\n```\n{one}\n{two}\nb.py\n{appended}```")
    assert found == {"src/a.py": A.replace("pass", "x", 1).replace("pass", "y"), "src/b.py": f"{B}MORE = 2\n"}


def test_a_file_as_windows_saves_it_can_be_edited() -> None:
    tree = Tree({"src/a.py": b"\xef\xbb\xbf" + A.replace("\n", "\r\n").encode().rstrip()})
    assert files(GOOD, problem("src/a.py", tree=tree)) == {"src/a.py": POP}


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        ("src/a.py\n" + edit("not there\n", "x\n"), "does not have these lines"),
        ("src/a.py\n<<<<<<< SEARCH\npass\n=======\nx\n", ">>>>>>> REPLACE"),
        (f"```python\n{NEW}```", "does not say which file"),
        (f"src/a.py\n```\n{NEW}```\ntests/test_a.py\n```\npass\n```", "changes 'tests/test_a.py', but only"),
        ("tests/test_a.py\n" + edit("assert 0\n", ""), "changes 'tests/test_a.py'"),
        (f"conftest.py\n```\n{NEW}```", "writes 'conftest.py'"),
        (f"../src/a.py\n```\n{NEW}```", "changes '../src/a.py'"),
        (f"/src/a.py\n```\n{NEW}```", "changes '/src/a.py'"),
        (f"src/../tests/test_a.py\n```\n{NEW}```", "but only src/a.py, src/b.py may be written"),
        ("b.py\n```\n" + "x\n" * 50_000, "more than 50000 lines"),
        ("b.py\n" + edit("", "x\n") * 1001, "more than 1000"),
    ],
    ids=lambda value: value[:30],
)
def test_an_edit_that_cannot_be_applied_has_its_own_outcome(answer: str, words: str) -> None:
    refusal = files(answer)
    assert isinstance(refusal, Refusal)
    assert refusal.outcome is Outcome.BAD_EDIT
    assert words in refusal.detail


@pytest.mark.parametrize("answer", ["", "I can't do that.", f"<think>a.py\n```\n{NEW}```"])
def test_an_answer_without_changes_has_no_code(answer: str) -> None:
    refusal = files(answer)
    assert isinstance(refusal, Refusal)
    assert refusal.outcome is Outcome.NO_CODE


def test_a_later_try_goes_on_from_the_earlier_ones_that_could_be_applied() -> None:
    half_bad = "b.py\n" + edit(B, "") + edit("not there\n", "")
    later = problem(history=(GOOD, half_bad))
    answer = "a.py\n" + edit("        return 1\n", "        return 2\n")
    assert files(answer, later) == {"src/a.py": POP.replace("1", "2")}
    assert program_digest(later, Sample("p", 0, answer)) != program_digest(problem(), Sample("p", 0, answer))


PIECES = ["src/a.py", "tests/test_a.py", "../x.py", "x.py", "```", "````", "```diff", "--- a", "+++ b/setup.cfg", "@@"]
PIECES += ["<<<<<<< SEARCH", "=======", ">>>>>>> REPLACE", "+x", "-x", "", " pass", "# b.py", "\ud800.py", "\0"]


@given(st.lists(st.sampled_from(PIECES), max_size=25), st.sampled_from([(), ("src/a.py",), ("src/*",)]))
def test_no_answer_writes_a_path_that_is_not_editable(lines: list[str], editable: tuple[str, ...]) -> None:
    found = files("\n".join(lines), problem(*editable))
    assert isinstance(found, Refusal) or all(path.startswith("src/") and ".." not in path for path in found)


@given(st.lists(st.sampled_from(["```", "````python", "x = 1", "", "    ~~~", "src/b.py"]), min_size=1, max_size=8))
def test_files_as_the_prompt_shows_them_are_read_back(lines: list[str]) -> None:
    given_files = {"src/a.py": "\n".join(["import os", *lines, ""]), "src/b.py": B}
    assert files(whole_files(given_files)) == given_files
