"""Each form of an edit gives the file that was meant, or is a bad edit."""

from __future__ import annotations

import difflib
import random
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.answers.code_blocks import whole_files
from halo_forge.answers.edits import edited_files
from halo_forge.answers.extract import Refusal
from halo_forge.types import Language, Outcome, Problem, Sample
from halo_forge.types.project import Project, Tree


def edited(before: str, answer: str, path: str = "a.py", **others: str) -> dict[str, str] | Refusal:
    files = {path: before, **{f"{name}.py": text for name, text in others.items()}}
    project = Project(Tree(), (*files, "new/*"), "true", files=files, expected_tests=("t",))
    return edited_files(Problem("p", "", Language.PYTHON, project=project), Sample("p", 0, answer))


def edit(search: str, replace: str) -> str:
    return f"<<<<<<< SEARCH\n{search}=======\n{replace}>>>>>>> REPLACE\n"


def assert_bad(found: dict[str, str] | Refusal, words: str) -> None:
    assert isinstance(found, Refusal), found
    assert found.outcome is Outcome.BAD_EDIT
    assert words in found.detail


LINES = ["x = 1", "x = 1", "return x", "", "", "def f():", "class A:", "```", "```python", '"""', "Usage", "=====", "}"]
LINES += ["-- a", "++ b", "- item", "@@ x", "# note", "\\ y", "é\x0c\u2028z", "--- a", "*** b"]


def random_lines(rng: random.Random, count: int) -> list[str]:
    chosen = (rng.choice([*LINES, f"v{rng.randrange(99)} = 0"]) for _ in range(count))
    return [f"{'    ' * rng.randrange(3)}{line}\n" if line else "\n" for line in chosen]


def forms(old: list[str], new: list[str], first: int, last: int, folder: Path) -> Iterator[str]:
    """`new` differs from `old` only from the index `first` to `last`."""
    yield whole_files({"a.py": "".join(new)})
    (folder / "old").write_text("".join(old))
    (folder / "new").write_text("".join(new))
    for context in (0, 3):
        command = ["git", "diff", "--no-index", "--no-color", "--no-ext-diff", f"-U{context}", "old", "new"]
        of_git = subprocess.run(command, cwd=folder, capture_output=True, check=False).stdout.decode()
        of_python = "".join(difflib.unified_diff(old, new, "a.py", "a.py", n=context))
        for diff in (of_git.replace("a/old", "a/a.py").replace("b/new", "b/a.py"), of_python):
            yield f"So:\n\n{diff}\n- It works now.\n"
            yield f"```diff\n{diff}```\n"
    # Without line numbers, an edit needs enough lines around it.
    bare = "".join(f"\n{line.strip()}" for line in old) + "\n"
    for margin in range(1, len(old) + 1):
        above, below = old[max(0, first - margin) : first], old[last : last + margin]
        search = [*above, *old[first:last], *below]
        quoted = "".join(f"\n{line.strip()}" for line in search) + "\n"
        if bare.find(quoted) == bare.rfind(quoted) and quoted.strip():
            break
    added = new[first : len(new) - len(old) + last]
    for indent in ("", "  "):
        sides = ("".join(indent + line for line in side) for side in (search, [*above, *added, *below]))
        yield f"a.py\n```python\n{edit(*sides)}```\n"
    signed = zip(" -+ ", (above, old[first:last], added, below), strict=True)
    hunk = "".join(sign + line for sign, lines in signed for line in lines)
    yield f"*** Begin Patch\n*** Update File: a.py\n@@\n{hunk}*** End Patch\n"


@pytest.mark.extended
@pytest.mark.parametrize("seeds", [range(60), pytest.param(range(60, 1500), marks=pytest.mark.nightly)], ids=str)
def test_each_form_of_a_random_change_gives_the_changed_file(seeds: range, tmp_path: Path) -> None:
    for seed in seeds:
        rng = random.Random(seed)
        old = ["import os\n", *random_lines(rng, rng.randrange(40)), "end = 0\n"]
        first, last = sorted(rng.randrange(1, len(old)) for _ in range(2))
        kept = [line for line in old[first:last] if rng.random() < 0.9]
        kept.insert(rng.randrange(len(kept) + 1), "changed = 1\n")
        new = [*old[:first], *random_lines(rng, rng.randrange(3)), *kept, *old[last:]]
        for answer in forms(old, new, first, last, tmp_path):
            assert edited("".join(old), answer) == {"a.py": "".join(new)}, (seed, answer)


TWO = "def low(xs):\n    xs = list(xs)\n    return min(xs)\n\n\ndef high(xs):\n    xs = list(xs)\n    return min(xs)\n"
FIXED = TWO.removesuffix("min(xs)\n") + "max(xs)\n"
CHANGE = "-    return min(xs)\n+    return max(xs)\n"


@pytest.mark.parametrize(
    "answer",
    [
        f"a.py\n```diff\n@@ -8 +8 @@\n{CHANGE}```",
        f"a.py\n```diff\n@@ -9,4 +9,4 @@\n{CHANGE}```",
        f"a.py\n```diff\n@@ -3 +3 @@ def high(xs):\n{CHANGE}```",
        f"a.py\n```diff\n@@ ... @@ def high\n{CHANGE}```",
        f"a.py\n```diff\n@@ ... @@\ndef high(xs):\n     xs = list(xs)\n{CHANGE}```",
        f"--- a.py\n+++ a.py\n@@\n\ndef high(xs):\n     xs = list(xs)\n{CHANGE}\nThat is all.",
        f"*** Begin Patch\n*** Update File: a.py\n@@ def high(xs):\n{CHANGE}*** End Patch",
        f"*** Begin Patch\n*** Update File: a.py\n@@\n{CHANGE}*** End of File\n*** End Patch",
        f"```sh\napply_patch <<E\n*** Begin Patch\n*** Update File: a.py\n@@ def high\n{CHANGE}*** End Patch\nE\n```",
        f"*** Begin Patch\n*** Update File: a.py\n@@\n def high(xs):\n@@\n{CHANGE}*** End Patch",
        "1. a.py\n   ```diff\n   @@ -8 +8 @@\n   -    return min(xs)\n   +    return max(xs)\n   ```",
    ],
)
def test_a_header_or_context_decides_between_equal_places(answer: str) -> None:
    assert edited(TWO, answer) == {"a.py": FIXED}


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (f"a.py\n```diff\n{CHANGE}```", "occur 2 times"),
        (f"a.py\n```diff\n@@ -5 +5 @@\n{CHANGE}```", "occur 2 times"),
        ("a.py\n" + edit("    return min(xs)\n", "    return max(xs)\n"), "occur 2 times"),
        ("a.py\n" + edit("igh(xs):\n", "uge(xs):\n"), "does not have these lines"),
        ("a.py\n" + edit("    def high(xs):\n", "    def top(xs):\nx = 1\n"), "indented differently"),
        ("a.py\n<<<<<<< SEARCH\ndef high(xs):\n=======\nUsage\n=====\ncut off", "no line >>>>>>> REPLACE"),
        ("a.py\n```diff\n@@ -40,0 +41 @@\n+x = 1\n```", "not clear where"),
        ("a.py\n```diff\n@@ ... @@\n+import os\n```", "not clear where"),
        ("a.py\n```diff\n@@ ... @@\n+    xs.sort()\n```", "not clear where"),
        ("diff --git a/a.py b/a.py\nnew file mode 120000\n--- /dev/null\n+++ b/a.py\n@@ -0,0 +1 @@\n+b.py\n", "link"),
        ("a.py\n```python\n# ... existing code ...\ndef high(xs):\n    return max(xs)\n```", "leaves out a part"),
        (
            "In a.py, replace\n```python\n    return min(xs)\n```\nwith\n```python\n    return max(xs)\n```",
            "only a part",
        ),
        ("*** Begin Patch\n*** Delete File: a.py\n*** End Patch", "deletes 'a.py'"),
        ("--- a/a.py\n+++ /dev/null\n@@ -1 +0,0 @@\n-def low(xs):\n", "deletes 'a.py'"),
        ("diff --git a/a.py b/new/b.py\nrename from a.py\nrename to new/b.py\n", "renames"),
        ("diff --git a/a.py b/a.py\nindex 1..2 100644\nBinary files a/a.py and b/a.py differ\n", "binary"),
    ],
)
def test_what_cannot_be_applied_as_it_was_meant_is_a_bad_edit(answer: str, words: str) -> None:
    assert_bad(edited(TWO, answer), words)


@pytest.mark.parametrize(
    "recap",
    [
        "a.py\n```python\n# ... rest of the file unchanged ...\ndef high(xs):\n    ...\n    return max(xs)\n```",
        "a.py\n```python\ndef high(xs):\n    xs = list(xs)\n    return max(xs)\n```",
        "Before:\na.py\n```python\n    return min(xs)\n```",
        f"```diff\n{CHANGE}```",
        f"```diff\n def high(xs):\n     ...\n{CHANGE}```",
        f"--- a/a.py\n+++ b/a.py\n@@ -8 +8 @@\n{CHANGE}",
        edit("    return min(xs)\n", "    return max(xs)\n"),
    ],
)
@pytest.mark.parametrize("is_first", [False, True])
def test_a_recap_changes_nothing(recap: str, is_first: bool) -> None:
    whole = f"a.py\n```python\n{FIXED}```\n"
    assert edited(TWO, f"{recap}\n\n{whole}" if is_first else f"{whole}\n{recap}") == {"a.py": FIXED}


ONE = "def f(xs):\n    xs.append(1)\n    return xs\n"
INSERTED = ONE.replace("    return", "    xs.append(2)\n    return")
INSERTS = edit("    xs.append(1)\n", "    xs.append(1)\n    xs.append(2)\n")
INSERTS_AS_DIFF = "```diff\n@@ -2 +2,2 @@\n     xs.append(1)\n+    xs.append(2)\n```\n"


@pytest.mark.parametrize(
    "answer",
    [
        f"{INSERTS}To summarise:\n{INSERTS}",
        f"{INSERTS}As a diff:\n{INSERTS_AS_DIFF}",
        INSERTS_AS_DIFF * 2,
        "```diff\n@@ -2,0 +3 @@\n+    xs.append(2)\n```\n" * 2,
        edit("xs.append(1)\n", "    xs.append(1)\n    xs.append(2)\n"),
        edit("xs.append(1)\n", "xs.append(1)\nxs.append(2)\n"),
        INSERTS.replace("SEARCH", "ORIGINAL").replace("REPLACE", "UPDATED"),
        INSERTS.lower(),
        edit("", INSERTED),
        "a.py\n```python\n def f(xs):\n     xs.append(1)\n+    xs.append(2)\n     return xs\n```",
        "*** Begin Patch\n*** Delete File: a.py\n*** Add File: a.py\n" + textwrap.indent(INSERTED, "+"),
    ],
)
def test_an_insertion_is_made_once_in_every_form(answer: str) -> None:
    assert edited(ONE, answer) == {"a.py": INSERTED}


def test_equal_insertions_at_two_places_are_both_made() -> None:
    answer = edit("a = 1\n", "a = 1\nlog()\n") + edit("b = 2\n", "b = 2\nlog()\n")
    assert edited("a = 1\nb = 2\n", answer) == {"a.py": "a = 1\nlog()\nb = 2\nlog()\n"}


def test_a_correction_after_the_whole_file_is_applied() -> None:
    whole = f"a.py\n```python\n{FIXED}print(1)\n```\nOr better:\n"
    assert edited(TWO, whole + edit("print(1)\n", "")) == {"a.py": FIXED}
    assert edited(TWO, f"{whole}a.py\n```python\n{FIXED}```") == {"a.py": FIXED}
    assert edited(TWO, whole + edit("print(1)\n", "print(2)\n")) == {"a.py": f"{FIXED}print(2)\n"}


def test_a_file_that_a_sentence_names_counts_beside_edits_but_a_quotation_does_not() -> None:
    of_b = "b.py\n" + edit("B = 1\n", "B = 2\n")
    assert edited(TWO, f"The new a.py is:\n```python\n{FIXED}```\n{of_b}", b="B = 1\n") == {
        "a.py": FIXED,
        "b.py": "B = 2\n",
    }
    assert edited(TWO, f"As a.py has:\n```python\ndef low(xs):\n```\n{of_b}", b="B = 1\n") == {"b.py": "B = 2\n"}


@pytest.mark.parametrize(
    ("before", "search", "replace", "after"),
    [
        (
            "\tif a {\n\t\tb\n\t}\n",
            "    if a {\n        b\n",
            "    if a {\n            c\n",
            "\tif a {\n\t\t\tc\n\t}\n",
        ),
        ("    if a:\n        b\n", "if a:\n        b\n", "if c:\n        d\n", "    if c:\n        d\n"),
        ("Install\n=======\nold\n", "Install\n=======\nold\n", "Setting\n=======\n", "Setting\n=======\n"),
        (
            "Install\n=======\nold\n",
            "old\n",
            "=======\nLicense\n=======\n",
            "Install\n=======\n=======\nLicense\n=======\n",
        ),
        ("a = 1\n", "a = 1\n", "a = 2\n=======\n", "a = 2\n"),
    ],
)
def test_indentation_and_underlines_are_read_as_meant(before: str, search: str, replace: str, after: str) -> None:
    assert edited(before, "a.py\n" + edit(search, replace)) == {"a.py": after}


def test_a_diff_creates_files_and_says_whether_they_end_with_a_newline() -> None:
    diff = 'diff --git "a/new/\\303\\251" "b/new/\\303\\251"\nnew file mode 100644\nindex 0000000..e69de29\n'
    diff += "--- a/a.py\n+++ b/a.py\n@@ -1 +1 @@\n-a\n+b\n\\ No newline at end of file\n"
    assert edited("a\n", diff) == {"new/é": "", "a.py": "b"}
    added = "*** Begin Patch\n*** Add File: new/c.py\n+c = 1\n*** Add File: doc/demo.py\n+print()\n*** End Patch"
    assert edited("a\n", added) == {"new/c.py": "c = 1\n"}


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("a.py", '"""Use:\n\n```\nf()\n```\n"""\nx = 1\n'),
        ("a.py", 'DIFF = """\n--- a/x.c\n+++ b/x.c\n@@ -1 +1 @@\n-a\n+b\n"""\n'),
        ("a.go", "package a\n/*\n```\nF()\n```\n*/\n"),
        ("README.md", "# It's this\n\n```python\nf()\n```\n\nRun:\n```\nmake\n```\n"),
    ],
)
@pytest.mark.parametrize("opening", ["```", "````"])
def test_a_whole_file_ends_at_its_own_fence(path: str, text: str, opening: str) -> None:
    answer = f"{path}\n{opening}\n{text}{opening}\nb.py\n````python\nB = 2\n```\nThat is all."
    assert edited("", answer, path, b="") == {path: text, "b.py": "B = 2\n"}


def test_a_block_that_is_not_closed_ends_before_the_next_file() -> None:
    answer = "a.py\n```python\nA = 1\nb.py\n```python\nB = 2\n```"
    assert edited("", answer, b="") == {"a.py": "A = 1\n", "b.py": "B = 2\n"}
