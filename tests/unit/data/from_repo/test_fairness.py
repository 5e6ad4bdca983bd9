"""What keeps a commit from becoming a task, or a part of its message from the prompt."""

from __future__ import annotations

import pytest

from halo_forge.data.from_repo.commits.change import Change, Edit
from halo_forge.data.from_repo.commits.fairness.mocks import mocking_tests
from halo_forge.data.from_repo.commits.messages import commit_description
from halo_forge.types.project import Roles, Tree


def change_of(files: dict[str, tuple[str, str]]) -> Change:
    before, after = (Tree({path: texts[side].encode() for path, texts in files.items()}) for side in (0, 1))
    return Change.of(before, after, list(files), Roles())


OLD = "def logs(path):\n    return sorted(os.listdir(path))\n"
GLOBS = "def logs(path):\n    return sorted(glob.glob(path))\n"
REVERSES = "def logs(path):\n    return sorted(os.listdir(path), reverse=True)\n"
ADDS_ARGUMENT = "def logs(path):\n    return sorted(os.listdir(\n        path + '/logs',\n    ))\n"
MOVES = "def logs(path):\n    if path:\n        return sorted(os.listdir(path))\n"
PLAIN = "def test_plain():\n    assert logs('d') == []\n"


def mocked(source: str, tests: str, description: str = "List only logs") -> dict[str, str]:
    change = change_of({"app.py": (OLD, source), "test_app.py": ("", f"{PLAIN}\n{tests}")})
    return mocking_tests(change, ["test_app.test_plain", "test_app.Logs.test_it[1]"], description)


@pytest.mark.parametrize(
    ("source", "test", "call"),
    [
        (GLOBS, "def test_it():\n    with patch.object(app.glob, 'glob'):\n        logs('d')\n", "glob"),
        (GLOBS, "@patch(\n    'app.glob.glob'\n)\ndef test_it(\n    glob,\n):\n    logs('d')\n", "glob"),
        (GLOBS, "def test_it(monkeypatch):\n    monkeypatch.setattr(app, 'glob', Fake())\n", "glob"),
        (ADDS_ARGUMENT, "def test_it():\n    flexmock(os).should_receive('listdir').with_args('d/logs')\n", "listdir"),
        (MOVES, "def test_it():\n    os.listdir.assert_called_once_with('d')\n", "listdir"),
        # These only keep a test away from the disk.
        (REVERSES, "def test_it():\n    with patch('os.listdir') as one:\n        one.assert_called_with('d')\n", None),
        (ADDS_ARGUMENT, "def test_it():\n    with patch('os.listdir', return_value=[]):\n        logs('d')\n", None),
    ],
)
def test_a_test_that_mocks_a_new_call_is_found(source: str, test: str, call: str | None) -> None:
    assert mocked(source, test) == ({} if call is None else {"test_app.Logs.test_it[1]": call})


def test_a_fixture_counts_for_its_whole_file_unless_the_description_names_the_call() -> None:
    tests = "@pytest.fixture(autouse=True)\ndef fake(mocker):\n    mocker.patch('glob.glob')\n\ndef test_it(): pass\n"
    assert len(mocked(GLOBS, tests)) == 2
    assert mocked(GLOBS, tests, "Find the logs with `glob.glob`") == {}


@pytest.mark.parametrize(
    ("source", "tests", "text", "name"),
    [
        ("a.js", "a.test.js", "it('saves', () => {\n  expect(db.flush).toHaveBeenCalledTimes(1);\n});", "Cart saves"),
        ("a.go", "a_test.go", 'func TestSave(t *testing.T) {\n\tdb.On("flush").Return()\n}', "a.TestSave/empty"),
        ("A.java", "ATest.java", "@Test\nvoid saves() {\n  verify(db, times(1)).flush();\n}", "ATest.saves"),
    ],
)
def test_counting_a_new_call_is_found_in_other_languages(source: str, tests: str, text: str, name: str) -> None:
    change = change_of({source: ("db.add(x);\n", "db.add(x);\ndb.flush();\n"), tests: ("", text)})
    assert mocking_tests(change, [name, "other"], "Save the cart at once") == {name: "flush"}


FIX = 're.sub(r"[^a-z0-9]+", "-", s.lower()).strip("-")'


@pytest.mark.parametrize(
    ("body", "kept"),
    [
        (f"## Fix\n\n```python\nreturn {FIX}\n```\n\n<!-- Tick\nthem -->\n- [x] I added tests", ""),
        (f"```diff\n-    return s\n+    return {FIX}\n```\nAlso for commas.", "\n\nAlso for commas."),
        (f"Use `{FIX}` for that.", "\n\nUse [code removed] for that."),
        (f"It is now\n\n    return {FIX[:27]}\n        {FIX[27:]}", "\n\nIt is now"),
        ("## Why\nURLs break.\n## Checklist\nThank you!\n## Notes\n", "\n\n## Why\nURLs break."),
        ('```\n<!-- a -->\nslug("a, b!") == "a-b"\n```', '\n\n```\n<!-- a -->\nslug("a, b!") == "a-b"\n```'),
    ],
)
def test_a_message_loses_the_quoted_change_and_the_template_of_its_pull_request(body: str, kept: str) -> None:
    change = change_of({"a.py": ("def slug(s):\n    return s\n", f"def slug(s):\n    return {FIX}\n")})
    assert commit_description(f"Slugs have no punctuation\n\n{body}", [], change) == f"Slugs have no punctuation{kept}"


@pytest.mark.parametrize(
    ("path", "before", "after", "changes"),
    [
        ("a.cpp", "/* Copyright 2025 */\nint a; // one\n", "/* Copyright 2026 */\n\nint a;\n", False),
        (
            "a.py",
            '"""Copyright 2019-2025"""\n__version__ = "1.2.3"',
            '"""Copyright 2026"""\n__version__ = "1.3"',
            False,
        ),
        ("Dockerfile", "FROM golang:1.25.1\n", "FROM golang:1.26.0\n", False),
        ("Dockerfile", "from golang:1.25-alpine as build\n", "from golang:1.26@sha256:0f as build\n", False),
        ("Dockerfile", "FROM golang:1.25\n", "FROM rust:1.25\n", True),
        ("a.py", "RATE = 0.5\n", "RATE = 0.7\n", True),
        ("a.py", 'if version >= "1.2":\n', 'if version >= "1.3":\n', True),
        ("a.py", 'MARK = "# one"\n', 'MARK = "# two"\n', True),
        ("a.go", "//go:embed a.html\nvar a string\n", "//go:embed b.html\nvar a string\n", True),
        ("a.c", "#define A 1\n", "#define A 2\n", True),
    ],
)
def test_comments_and_versions_change_no_behaviour(path: str, before: str, after: str, changes: bool) -> None:
    assert Edit(path, before, after).changes_behaviour() == changes
