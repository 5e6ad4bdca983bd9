"""The trees of a set of commits share their files, and a damaged or hostile store is refused."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from halo_forge.problems.projects.objects import Objects
from halo_forge.types.project import Tree


def test_a_second_tree_adds_only_its_changed_file_and_the_listings_above_it(tmp_path: Path) -> None:
    first = Tree({f"{folder}/{n}": f"{folder}{n}".encode() for folder in "ab" for n in range(20)}, frozenset({"a/1"}))
    second = Tree({**first.files, "b/3": b"\xff"}, first.executable)
    names = [Objects(tmp_path).add_tree(tree) for tree in (first, second)]
    assert len(list(tmp_path.iterdir())) == (40 + 3) + (1 + 2)
    read = list(map(Objects(tmp_path).tree, names))
    assert [tree.digest for tree in read] == [first.digest, second.digest]
    assert read[0].files["a/2"] is read[1].files["a/2"]


def test_a_changed_object_and_a_path_that_leaves_the_tree_are_refused(tmp_path: Path) -> None:
    objects = Objects(tmp_path)
    changed, intact = objects.add(b"a"), objects.add(b"b")
    (tmp_path / changed).write_bytes(b"other")
    listings = [{"a": ["file", changed]}, {"..": ["file", intact]}, {"a": ["file", "../secret"]}, {}, [1]]
    for listing in listings:
        with pytest.raises(ValueError, match="missing or damaged"):
            objects.tree(objects.add(json.dumps(listing).encode()))
