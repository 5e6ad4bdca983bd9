"""Rust's unit tests are taken from the reference, and the source from the answer."""

from __future__ import annotations

import re

from halo_forge.tasks.project import inline_tests
from halo_forge.types.project import Project, Tree

SOURCE = '#![no_std]\nconst A: &str = "\n}#[test] {";\n#[cfg(not(test))]\nfn a() {}\n#[cfg(test)]\n#[macro_use]\nmod m;'
TESTS = "\n/// Old.\n#[cfg(all(test, unix))]\nmod tests {\n    use a::{b, c};\n}\n#[test]\nfn t() { let _ = '}'; }"


def test_only_the_items_for_tests_are_split_off() -> None:
    assert inline_tests.split("a.rs", f"{SOURCE}{TESTS}\nfn b() {{}}") == (f"{SOURCE}\nfn b() {{}}", TESTS)
    assert inline_tests.split("a.md", TESTS) == (TESTS, "")


def test_an_answer_gets_the_tests_of_the_reference_except_in_a_new_file() -> None:
    tree = Tree(dict.fromkeys(("a.rs", "b.rs"), b"fn old() {}\n#[test]\nfn old_test() {}"))
    reference = dict.fromkeys(("a.rs", "new.rs"), "fn new() {}\n#[test]\nfn new_test() {}")
    answer = {"b.rs": "fn own() {}\n#[test]\nfn own_test() {}", "new.rs": ""}
    restored = inline_tests.with_reference_tests(Project(tree, (), "", reference=reference), answer)
    functions = {path: re.findall(r"fn (\w+)", text) for path, text in restored.items()}
    assert functions == {"a.rs": ["old", "new_test"], "b.rs": ["own", "old_test"]}
