"""The descriptions of languages, and the finding of their tools."""

from __future__ import annotations

import io
import mmap
import os
import pickle
import re
import tarfile
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from halo_forge.errors import ToolchainError
from halo_forge.sandbox.base import Command, ResourceLimits, Sandbox
from halo_forge.tasks.registry import open_verifier
from halo_forge.types import Execution, Language, Limits
from halo_forge.types.languages import NAMES
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.joining import SourceNames
from halo_forge.verifiers.languages import java, javascript
from halo_forge.verifiers.registry import DEFAULT_JUDGES, TOOLCHAINS, compiles_only
from halo_forge.verifiers.toolchain import NO_DIRECTORY, CompiledLanguage, c_library
from halo_forge.verifiers.toolchain_files import BuiltFile, ToolchainFiles
from halo_forge.verifiers.tools.installed import Tool, find_tool
from support.judge.judging import missing_tools

SPECS = [
    pytest.param(spec, id=f"{name}-{spec.language}") for name, specs in TOOLCHAINS.items() for spec in specs.values()
]
LIMITS = ResourceLimits(cpu_s=1, memory_mb=1, output_bytes=1, file_mb=1, tmp_mb=1, processes=1)


@pytest.mark.parametrize("spec", SPECS)
def test_every_mark_of_a_command_has_a_meaning(spec: CompiledLanguage) -> None:
    known = {tool.name for tool in spec.tools} | {"source", "main", "heap_mb", "warm", "flags", "libraries"}
    words = [*spec.compile, *spec.run, *spec.compile_env.values(), *spec.run_env.values()]
    words += () if spec.warm is None else spec.warm.compile
    marks = {mark for word in words for mark in re.findall(r"\{(.*?)\}", word)}
    assert marks <= known
    assert {spec.compiler} <= marks
    assert [word for word in words if "{flags}" in word and word != "{flags}"] == []


@pytest.mark.parametrize("spec", SPECS)
def test_every_tool_says_how_to_install_it(spec: CompiledLanguage) -> None:
    for tool in spec.tools:
        assert tool.install.startswith(("apt install ", "npm install -g "))


def test_every_language_has_a_judge_a_name_and_a_tag() -> None:
    assert set(DEFAULT_JUDGES) == set(Language)
    for language in Language:
        assert NAMES[language.value] is NAMES[language.info.extension] is language
        assert Language(language.value) is pickle.loads(pickle.dumps(language)) is language


def test_no_two_languages_share_a_name() -> None:
    one_by_one = [{name for name, whose in NAMES.items() if whose is language} for language in Language]
    said = [
        {language.value, language.info.extension, *language.info.other_extensions, *language.info.other_names}
        for language in Language
    ]
    assert one_by_one == said


def test_the_default_compiler_of_c_is_gcc() -> None:
    judges = [DEFAULT_JUDGES[language] for language in (Language.C, Language.CPP, Language.RUST)]
    assert judges == ["gcc", "gcc", "rustc"]


def test_the_c_library_is_found_beside_a_mapped_file_whose_name_is_not_utf8(tmp_path: Path) -> None:
    expected, path = c_library(), tmp_path / os.fsdecode(b"caf\xe9.so")
    path.write_bytes(b"x")
    with path.open("r+b") as file, mmap.mmap(file.fileno(), 0):
        assert c_library() == expected


def test_what_can_not_be_run() -> None:
    assert [name for name in TOOLCHAINS if compiles_only(name)] == ["mingw"]
    assert not compiles_only("python")


@pytest.mark.parametrize(
    ("source", "names"),
    [
        ("", ("Main.java", "Main")),
        ("class A {}", ("A.java", "A")),
        ("class A {} public class B { }", ("B.java", "B")),
        ("public class A {} class B { public static void main(String[] a) {} }", ("A.java", "B")),
        ("package x.y; class A { static void main(String... a) {} }", ("A.java", "x.y.A")),
        ("// public class No {}\n/* public class No {} */ public final class Yes {}", ("Yes.java", "Yes")),
        ('class A { String s = "} public class No {"; char c = \'{\'; } public enum E { X }', ("E.java", "E")),
        ('class A { String s = """\n } public class No { "" \\""" """; }\npublic record R() {}', ("R.java", "R")),
        ("class A {} public /* final */ class B {}", ("B.java", "B")),
        ("public abstract sealed interface Shape permits A {} final class A {}", ("Shape.java", "Shape")),
        ("class Out { public static class In { public static void main(String[] a) {} } }", ("Out.java", "Out")),
        ("@Deprecated(since = \"public class No\") public class Größe {}", ("Größe.java", "Größe")),
        ("class A { Class<?> k = A.class; } class B { void main() {} }", ("A.java", "B")),
        (
            "class Test { static void main(String[] a) {} } public class Sum { static void main(String[] a) {} }",
            ("Sum.java", "Sum"),
        ),
        (
            "class Test { static void main(String[] a) {} } class Main { static void main(String[] a) {} }",
            ("Test.java", "Main"),
        ),
        (
            "class A { static void main(String[] a) {} } class B { static void main(String[] a) {} } public class C {}",
            ("C.java", "A"),
        ),
    ],
)  # fmt: skip
def test_names_in_java(source: str, names: tuple[str, str]) -> None:
    assert java.JAVA.names_for(source) == SourceNames(*names)


@pytest.mark.parametrize("source", ["/*" * 100_000, '"' * 100_000, "public " * 50_000, "{" * 200_000, "'\\" * 50_000])
def test_names_in_java_take_linear_time(source: str) -> None:
    assert java.JAVA.names_for(source) == SourceNames("Main.java", "Main")


@pytest.mark.parametrize(
    ("source", "name"),
    [
        ('import fs from "fs";', "main.mjs"),
        ("import { a } from 'b';", "main.mjs"),
        ("import * as a from 'b';", "main.mjs"),
        ('import "side-effect";', "main.mjs"),
        ("const a = 1;\nexport default a;", "main.mjs"),
        ("export { a };", "main.mjs"),
        ("const fs = require('fs');", "main.js"),
        ("import('fs').then(console.log);", "main.js"),
        ("  // import x from 'y'", "main.js"),
        ("important = 1; exported = 2;", "main.js"),
    ],
)
def test_modules_in_javascript(source: str, name: str) -> None:
    assert javascript.NODE.names_for(source).source == name


def test_a_missing_tool_says_what_to_install() -> None:
    with pytest.raises(ToolchainError, match=r"nosuchtool is not installed; install it \(apt install nosuch\)"):
        find_tool(Tool("nosuchtool", "apt install nosuch"))


@pytest.mark.parametrize(
    ("script", "complaint"),
    [
        ("exit 1", "bash fails on a small correct program"),
        ("kill -KILL $$", "bash does not work in the sandbox"),
        ("test $1 = -n && exit; echo steady", "bash fails on a small correct program"),
    ],
)
def test_a_broken_tool(
    script: str, complaint: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, sandbox: Sandbox
) -> None:
    tool = tmp_path / "broken" / "bin" / "bash"
    tool.parent.mkdir(parents=True)
    tool.write_text(f"#!/bin/sh\n{script}\n")
    tool.chmod(0o755)
    monkeypatch.setenv("PATH", str(tool.parent))
    with pytest.raises(ToolchainError, match=complaint):
        open_verifier("bash", JudgeContext(sandbox, Limits())).prepare(frozenset({Language.BASH}))


def toolchain_files(
    name: str, identity: str, command: Command, run: Callable[[Command], Execution]
) -> ToolchainFiles | None:
    return ToolchainFiles.open(name, identity, command, JudgeContext(SimpleNamespace(run=run), Limits()))


def cached_files(name: str, identity: str, command: Command, run: Callable[[Command], Execution]) -> Path:
    files = toolchain_files(name, identity, command, run)
    return NO_DIRECTORY if files is None else files.directory


class TestWarm:
    """What is kept from one run to the next."""

    command = Command(argv=("/bin/true",), limits=LIMITS)

    @pytest.fixture(autouse=True)
    def _cache(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))

    @staticmethod
    def _answer(exit_code: int, result: bytes, calls: list[Command]) -> Callable[[Command], Execution]:
        def run(command: Command) -> Execution:
            calls.append(command)
            return Execution(exit_code, None, b"", b"some words\n", 0.0, 0.0, result=result)

        return run

    def test_made_once_and_readable_by_others(self) -> None:
        calls: list[Command] = []
        run = self._answer(0, archive("made/thing", b"42"), calls)
        place = cached_files("tool", "version 1", self.command, run)
        assert cached_files("tool", "version 1", self.command, run) == place
        assert (place / "made" / "thing").read_bytes() == b"42"
        assert place.stat().st_mode & 0o777 == 0o755
        assert len(calls) == 1
        assert calls[0].limits.cpu_s > LIMITS.cpu_s
        assert cached_files("tool", "version 2", self.command, run) != place
        assert sorted(path.name[:5] for path in place.parent.iterdir()) == ["tool-", "tool-"]

    @pytest.mark.parametrize(("code", "result"), [(1, b""), (0, b"no archive")])
    def test_does_without_what_can_not_be_made(self, code: int, result: bytes, tmp_path: Path) -> None:
        assert cached_files("tool", "1", self.command, self._answer(code, result, [])) == NO_DIRECTORY
        assert list((tmp_path / "halo-forge" / "toolchains").glob("*")) == []

    def test_does_without_where_nothing_can_be_kept(self, tmp_path: Path) -> None:
        (tmp_path / "halo-forge").write_text("a file in the way")
        assert cached_files("tool", "1", self.command, self._answer(0, archive("a", b""), [])) == NO_DIRECTORY

    def test_does_without_where_nothing_can_be_looked_for(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setenv("XDG_CACHE_HOME", f"/{'too_long_a_name' * 40}")
        assert cached_files("tool", "1", self.command, self._answer(0, archive("a", b""), [])) == NO_DIRECTORY

    @pytest.mark.parametrize("lost", ["made/thing", "later", "index.json", "edition"])
    def test_the_loss_of_any_file_is_noticed_and_repaired(self, lost: str) -> None:
        files = toolchain_files("tool", "1", self.command, self._answer(0, archive("made/thing", b"42"), []))
        edition = files.restore()
        files.add({"later": BuiltFile(b"")})
        assert files.is_intact(edition)

        (files.directory / lost).unlink()
        assert not files.is_intact(edition)
        assert files.is_intact(files.restore())
        assert not files.is_intact(edition)
        assert sorted(path.name for path in files.directory.rglob("*")) == ["edition", "index.json", "made", "thing"]

    def test_what_is_kept_is_the_users_own(self) -> None:
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as file:
            for name, kind, mode, link in (
                ("made", tarfile.DIRTYPE, 0o700, ""), ("made/data", tarfile.REGTYPE, 0o600, ""),
                ("made/tool", tarfile.REGTYPE, 0o6777, ""), ("made/link", tarfile.SYMTYPE, 0o777, "/bin/true"),
            ):  # fmt: skip
                member = tarfile.TarInfo(name)
                member.type, member.mode, member.linkname, member.uid, member.gid = kind, mode, link, 60000, 60000
                file.addfile(member, io.BytesIO())
        place = cached_files("tool", "1", self.command, self._answer(0, buffer.getvalue(), [])) / "made"
        assert [oct(path.stat().st_mode & 0o7777) for path in (place, place / "data", place / "tool")] == [
            "0o755", "0o644", "0o755",
        ]  # fmt: skip
        assert os.readlink(place / "link") == "/bin/true"
        assert {path.lstat().st_uid for path in (place, *place.iterdir())} == {os.geteuid()}

    @pytest.mark.extended
    @pytest.mark.nightly(cases=["go"])
    @pytest.mark.parametrize("name", ["go", "java"])
    def test_verdicts_do_not_depend_on_it(self, name: str, tmp_path: Path, sandbox: Sandbox) -> None:
        (tmp_path / "halo-forge").write_text("a file in the way")
        (spec,) = TOOLCHAINS[name].values()
        verifier = open_verifier(name, JudgeContext(sandbox, Limits()))
        if missing := missing_tools(spec.language, name):
            pytest.skip(f"not installed: {', '.join(missing)}")
        assert verifier.prepare(frozenset({spec.language}))


def archive(name: str, content: bytes) -> bytes:
    """A tar file with one file."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as made:
        info = tarfile.TarInfo(name)
        info.size = len(content)
        made.addfile(info, io.BytesIO(content))
    return buffer.getvalue()
