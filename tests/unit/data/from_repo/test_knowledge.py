"""What an agent is told about a commit, and what it cannot know."""

from __future__ import annotations

import pytest

from halo_forge.data.from_repo.commits.change import Change
from halo_forge.data.from_repo.commits.fairness.definitions import definitions
from halo_forge.data.from_repo.commits.fairness.disclosure import Disclosure, disclosure_for
from halo_forge.data.from_repo.commits.messages import (
    commit_description,
    is_chore,
    is_too_short,
    only_cites_issue,
)
from halo_forge.types.project import Roles, Tree, comes_with_tests

# The source, and the signatures of its public and of its private definitions.
SOURCES = {
    "a.py": (
        'class A:\n    @property\n    def f(\n        self, x: int = 1\n    ) -> str: return "BODY"\n'
        "    def _g(self):\n        # one\n        # two\n        local = 1\n        self.size = 2\nLIMIT: int = 5\n",
        ["class A", "@property def f( self, x: int = 1 ) -> str", "self.size", "LIMIT: int"],
        ["def _g(self)"],
    ),
    "a.go": (
        "type T struct {\n\tSize int\n\tn int\n}\nconst (\n\tA = 1\n)\nfunc (t *T) F() interface{} {\n\tvar x = 1\n}\n",
        ["type T struct", "Size int", "const A", "func (t *T) F() interface{}"],
        ["n int"],
    ),
    "a.rs": (
        "#[derive(Debug)]\npub enum E {\n    One(u8),\n}\nimpl E {\n    pub fn f() -> impl Iterator<Item = u8> {\n"
        "        let x = 1;\n    }\n    fn g() {}\n}\nimpl Drop for E {\n    fn drop(&mut self) {}\n}\n",
        [
            "#[derive(Debug)] pub enum E",
            "One(u8)",
            "pub fn f() -> impl Iterator<Item = u8>",
            "impl Drop for E",
            "fn drop(&mut self)",
        ],
        ["fn g()"],
    ),
    "a.ts": (
        "export const f = (a: number): number => a * 2;\nexport const N = (1 + 2);\n"
        "export interface O {\n  map?: (a: string) => string;\n}\nclass C {\n  private g() {\n    let x;\n  }\n}\n",
        [
            "export const f = (a: number): number",
            "export const N",
            "export interface O",
            "map?: (a: string) => string",
            "class C",
        ],
        ["private g()"],
    ),
    "A.java": (
        "public class A {\n  public static int f(int a) {\n    int x = 1;\n  }\n  private int n = 2;\n}\n",
        ["public class A", "public static int f(int a)"],
        ["private int n"],
    ),
    "a.hpp": (
        "namespace n {\n#ifdef X\nenum class Mode { Replace, Append = 2 };\n#endif\nclass LIB_API A {\n  int n = 1;\n"
        " public:\n  A(int a) : n(a) {}\n  LIB_NODISCARD\n  const int&\n  f(Mode m = Mode::Append) const;\n"
        "  template <typename T>\n  void g(T t) { int x; }\n};\nconst int& A::f(Mode m) const {}\n}\n",
        [
            "namespace n",
            "enum class Mode",
            "Replace",
            "Append",
            "class LIB_API A",
            "A(int a)",
            "const int& f(Mode m = Mode::Append) const",
            "template <typename T> void g(T t)",
        ],
        ["int n"],
    ),
    "a.c": (
        "#define MOST 3\ntypedef struct { int n; } box;\nstatic int g(void) { int x; }\nchar *f(box *b) { }\n",
        ["#define MOST", "typedef struct { … } box", "int n", "char *f(box *b)"],
        ["static int g(void)"],
    ),
    "a.js": (
        "res.send = function send(body) { var x; };\nexports.N = 2;\n"
        "class C {\n  #n = 1;\n  f(a) { this.size = a; }\n}\n",
        ["res.send = function send(body)", "exports.N", "class C", "f(a)"],
        ["#n"],
    ),
    "A.cs": (
        "class A {\n  public int F(int a) => a;\n  public int N { get; }\n  private int n = 2;\n}\n",
        ["class A", "public int F(int a)", "public int N"],
        ["private int n"],
    ),
    "a.php": (
        "<?php\nclass A {\n  const N = 2;\n  public function f(int $a): int { $x = 1; }\n  private $n = 2;\n}\n",
        ["class A", "const N", "public function f(int $a): int"],
        ["private $n"],
    ),
}


@pytest.mark.parametrize("path", SOURCES)
def test_definitions_have_signatures_without_bodies_values_or_local_names(path: str) -> None:
    text, public, private = SOURCES[path]
    found = [(" ".join(one.signature.split()), one.is_public) for one in definitions(path, text)]
    assert [signature for signature, is_public in found if is_public] == public
    assert [signature for signature, is_public in found if not is_public] == private


def disclosure(before: dict[str, str], changed: dict[str, str], message: str = "Improve the thing") -> Disclosure:
    old, new = (Tree({path: text.encode() for path, text in files.items()}) for files in (before, before | changed))
    return disclosure_for(Change.of(old, new, list(changed), Roles()), message, "run")


def test_only_the_new_names_that_the_tests_use_are_shown() -> None:
    old = "func Old() {}\n"
    new = old + "func Used() {}\nfunc Unused() {}\ntype oops struct{}\nfunc (e *oops) Error() string {}\n"
    found = disclosure({"a.go": old}, {"a.go": new, "a_test.go": "Old(); Used().Error()"}, "Return an Error")
    assert "a.go\n```go\nfunc Used()\n```" in found.prompt
    assert found.unknown == ()


def test_a_new_type_in_a_signature_is_shown_with_its_members() -> None:
    new = "enum class Mode { Replace, Append };\nenum class Other { One };\nvoid f(Mode mode);\n"
    found = disclosure({"a.hpp": "void f();\n"}, {"a.hpp": new, "test/a.cpp": "f({});"})
    assert "\nenum class Mode\n    Replace\n    Append\nvoid f(Mode mode)\n" in found.prompt


def test_a_private_function_with_a_new_signature_is_renamed_everywhere_unless_the_message_names_it() -> None:
    before = {"a.go": "func cut(a int) {}\n", "b.go": "func F() { cut(1) }\n"}
    changed = {"a.go": "func cut(a ...int) {}\n", "a_test.go": "cut(1, 2)"}
    found = disclosure(before, changed)
    assert (found.unknown, sorted(found.variant)) == (("cut",), ["a.go", "b.go"])
    named = disclosure(before, changed, "Let cut take several numbers")
    assert (named.unknown, "func cut(a ...int)" in named.prompt) == ((), True)


@pytest.mark.parametrize(
    ("message", "readme", "unknown"),
    [
        ("Refuse it", "", ("is far too wide",)),
        ("Say 'is far\ntoo wide'", "", ()),
        ("Say 'Is Far too wide'", "", ("is far too wide",)),
        ("Refuse it", "is far too wide", ()),
    ],
)
def test_a_text_is_unknown_unless_the_message_or_the_tree_has_it(
    message: str, readme: str, unknown: tuple[str, ...]
) -> None:
    changed = {"a.py": 'fail(f"{n} is far too wide for %s")\n', "test_a.py": 'check("3 is far too wide")\n'}
    found = disclosure({"a.py": "fail(n)\n", "README.md": readme}, changed, message)
    assert found.unknown == unknown
    assert found.variant == ({"a.py": 'fail(f"{n} vf sne gbb jvqr for %s")\n'} if unknown else {})


@pytest.mark.parametrize(
    ("old", "new", "message", "unknown"),
    [
        ("%s is too wide", "%q is too wide", "Update the messages", ("is too wide",)),
        ("is too wide", "is too wide: %d.", "Update the messages", ("is too wide",)),
        ("%s is too wide", "%q is too wide", 'Say: "3" is too wide', ()),
        ("^wide+$", "^wide*$", "Repair the pattern", ()),
    ],
)
def test_the_new_punctuation_of_an_old_message_is_unknown(
    old: str, new: str, message: str, unknown: tuple[str, ...]
) -> None:
    changed = {"a.go": f'fail("{new}")\n', "a_test.go": 'check(`"3" is too wide: 3.`)\n'}
    assert disclosure({"a.go": f'fail("{old}")\n'}, changed, message).unknown == unknown


@pytest.mark.parametrize(
    ("path", "test_path", "code"),
    [
        ("a.py", "test_a.py", "import math\nfrom decimal import Decimal\nf(len(x.strip()), math.inf, Decimal, x.odd)"),
        ("a.py", "test_a.py", "from typing_extensions import ReadOnly\nf(ReadOnly, x.odd)"),
        ("a.ts", "a.test.ts", 'import { styleText } from "node:util";\nf(styleText, x.odd)'),
        ("a.go", "a_test.go", 'import "math/bits"\nf(len(x), bits.UintSize, nil, x.odd)'),
        ("a.js", "a.test.js", "f(new RangeError(), Math.floor(x.length), x.odd)"),
        ("a.rs", "tests/a.rs", "f(Some(String::new()), x.odd)"),
    ],
)
def test_the_names_of_a_language_and_its_library_are_known(path: str, test_path: str, code: str) -> None:
    assert disclosure({path: "import from\nf(x)\n"}, {path: code, test_path: code}).unknown == ("odd",)


def test_a_message_needs_three_words_besides_its_prefix_and_its_links() -> None:
    assert is_too_short("fix(core)!: typo\n\nCloses #12 https://example.org/a/b/c")
    assert not is_too_short("fix: allow hex input")
    assert not is_too_short("空のリストを受け付ける")


def test_the_title_of_an_issue_is_no_description() -> None:
    title = "Fix #590 (Incorrect expansion of functional macros) (#646)"
    assert only_cites_issue(title)
    assert not only_cites_issue(f"{title}\n\nA macro must not be expanded again inside its own expansion.")
    assert not only_cites_issue("Allow hex input (#646)")


def test_a_branch_is_described_by_its_messages_and_its_changelog_without_repetitions() -> None:
    before = Tree({"CHANGELOG.md": b"# Changes\n"})
    changeset = b'---\n"calc": patch\n---\n\nRounds half to even.\n'
    after = Tree({"CHANGELOG.md": b"# Changes\n## 2.0\n- Prices are rounded.\n", ".changeset/a.md": changeset})
    of_branch = ["Round every price", "initial commit", "Merge branch 'main' into round", "Round the sum as well"]
    change = Change.of(before, after, list(after.files), Roles())
    one = "Round every price\n\nTo whole cents."
    assert (
        commit_description("Merge pull request #7 from a/round\n\nRound every price", [one], change).count("every") == 1
    )
    assert commit_description("Merge pull request #7 from a/round\n\nRound every price", of_branch, change) == (
        "Round every price\n\nRound the sum as well\n\nFrom the changelog:\nRounds half to even.\n- Prices are rounded."
    )


def test_a_refactoring_denies_a_change_unless_it_is_marked_as_breaking() -> None:
    assert is_chore("refactor(parser): merge two functions")
    assert not is_chore("refactor!: return a list, and no chore: more")


def test_tests_their_configuration_and_manifests_come_with_the_tests() -> None:
    supplied = ["a/testdata/x.json", "src/a.spec.tsx", "conftest.py", "go.sum", "vitest.config.ts", "node_modules/a"]
    assert all(map(comes_with_tests, supplied))
    assert not any(map(comes_with_tests, ["src/contest.py", "latest.go", "testing/helpers.py", "src/Attest.java"]))


@pytest.mark.parametrize(
    ("old", "new", "message", "other"),
    [
        ("limit(40)", "limit(12)", "Tighten the limit (#12)", "limit(26)"),
        ("limit(4)", "limit(5)", "Allow more", "limit(6)"),
        ("pass", "limit(20, 3600)", "Add an hourly limit", "limit(30, 3600)"),
        ("limit(40)", "limit(12)", "Allow twelve", None),
        ("wait(60)", "wait(300)", "Wait 5 minutes", None),
        ("a / b", "100 * a / b", "Return a percentage", None),
        ("t", "1000 * t", "Report the time in milliseconds", None),
        ("pass", "abort(404)", "Answer Not Found for a deleted item", None),
        ("row[0]", "row[1]", "Take the right column", None),
        ("a(400)", "a(400)\nb(400)  # 77", "Refuse that too", None),
    ],
)
def test_a_number_that_the_author_chose_is_varied(old: str, new: str, message: str, other: str | None) -> None:
    assert disclosure({"a.py": old}, {"a.py": new, "test_a.py": "f()"}, message).other_numbers.get("a.py") == other


def test_new_options_and_hash_algorithms_that_the_tests_need_are_stated() -> None:
    old = 'option("--old")\n'
    new = f'{old}option("-s", "--strict")\noption("--unused")\nhashlib.sha256(key)\n'
    test = f'run("-s", "--old", "--strict") == "{"0a" * 32}"'
    prompt = disclosure({"a.py": old}, {"a.py": new, "test_a.py": test}, "Add --strict").prompt
    assert "options: `-s` (the same as `--strict`).\n" in prompt
    assert "made with sha256" in prompt


@pytest.mark.parametrize(("shared", "bystanders"), [("", {"test_c"}), ('WANTED = "too wide"\n', set())])
def test_a_test_may_need_a_text_that_it_has_in_part_or_from_its_file(shared: str, bystanders: set[str]) -> None:
    tests = 'def test_a():\n    f("too wide")\ndef test_b():\n    f("Wide")\ndef test_c():\n    f(3)\n'
    assert disclosure({"a.py": ""}, {"a.py": 'fail("too wide")', "test_a.py": shared + tests}).bystanders == bystanders


@pytest.mark.parametrize(
    ("code", "message", "is_known"),
    [
        ("f(x == %r)", 'Refuse "is banned"', True),
        ("f(x in (0, %r))", "Refuse `is banned`", True),
        ("f(x == %r)", "Refuse who is banned", False),
        ("f(%r)", 'Say "is banned"', False),
    ],
)
def test_quoted_words_are_enough_for_a_text_that_is_only_recognised(code: str, message: str, is_known: bool) -> None:
    text = "the sender is banned here"
    found = disclosure({"a.py": "f(x)"}, {"a.py": code % text, "test_a.py": f"check({text!r})"}, message)
    assert found.unknown == (() if is_known else (text,))
