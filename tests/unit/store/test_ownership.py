"""Which files a command may replace, and how earlier work is set aside."""

from __future__ import annotations

import errno
import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from halo_forge.errors import StoreError
from halo_forge.store import RunStore
from halo_forge.store.files import atomic_write
from halo_forge.store.ownership import Output, check_movable, declare, document_with, lines_with, set_aside_from
from halo_forge.training.exporting.model import _whole_folder


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def ours(name: str, *, is_folder: bool = False) -> Output:
    return Output(Path(name), lambda path: True, is_folder=is_folder)


@pytest.mark.parametrize(
    ("content", "is_ours"),
    [
        (b'{"a": 1, "b": 2}\n{"a', True),
        (b'\0\0\n{"a": 1, "b": 2}\n', True),
        (b'{"a": 1, "', True),
        (b'\0\0: 2}\n{"a": 1, "', True),
        (b"notes\n{", False),
        (b'{"a": True}\n{"a": False}', False),
        (b'{"a": 1}', False),
        (b'{"a": 1}\n{"a": 1, "b": 2}\n', False),
        (b"notes", False),
        (b"[1]\n\xff\n", False),
    ],
)
def test_our_lines_are_recognised_even_if_damaged(content: bytes, is_ours: bool) -> None:
    Path("x").write_bytes(content)
    assert Output(Path("x"), lines_with("a", "b")).is_ours() is is_ours


def test_only_what_is_missing_empty_or_ours_is_no_obstacle() -> None:
    for name, text in {"empty": "", "ours": '{"a": 1}', "other": '{"b": 1}'}.items():
        Path(name).write_text(text)
    os.mkfifo("pipe")
    os.symlink("nowhere", "link")
    names = ("missing", "empty", "ours", "other", "pipe", "link", ".")
    assert tuple(name for name in names if Output(Path(name), document_with("a")).obstacle() is None) == names[:3]


def test_an_input_is_never_an_output_however_it_is_spelt() -> None:
    Path("d").mkdir()
    Path("d/x").touch()
    os.symlink("d/x", "link")
    for output in (ours("d/../d/x"), ours("d", is_folder=True)):
        with pytest.raises(StoreError, match="would replace link, which is an input"):
            declare(reads=[None, "owner/model", "link"], writes=[None, output])
    with pytest.raises(StoreError, match="would both write"):
        declare(reads=[], writes=[ours("link"), ours("d/x")])


def test_an_output_is_not_inside_a_file_that_is_still_to_be_written() -> None:
    page = Output(Path("qwen2.5/html/x.html"), lambda path: True, "--html")
    declare(reads=[], writes=[ours("qwen2.5", is_folder=True), page])
    for writes in ([ours("qwen2.5"), page], [page, ours("qwen2.5")]):
        with pytest.raises(StoreError, match=r"x\.html would be inside the file qwen2\.5; choose another --html"):
            declare(reads=[], writes=writes)


def test_only_declared_files_are_set_aside() -> None:
    Path("out").mkdir()
    Path("out/notes").touch()
    for text in ("first", "second"):
        Path("out/x").write_text(text)
        set_aside_from(Path("out"), [ours("out/x"), ours("out/missing")])
    assert os.listdir("out") == ["notes"]
    assert [Path(f"out.old-{number}/x").read_text() for number in (1, 2)] == ["first", "second"]


def test_nothing_is_set_aside_from_a_mount_point(monkeypatch: pytest.MonkeyPatch) -> None:
    Path("out").mkdir()
    Path("out/x").touch()
    monkeypatch.setattr("os.path.ismount", lambda path: path.name == "out")  # mounting needs privileges
    with pytest.raises(StoreError, match="out is a mount point"):
        set_aside_from(Path("out"), [ours("out/x")])
    assert os.listdir() == ["out"]


def test_a_temporary_file_replaces_nothing() -> None:
    Path("x.tmp").write_text("mine")
    atomic_write(Path("x"), [b"new"])
    assert {path.name: path.read_text() for path in Path().iterdir()} == {"x": "new", "x.tmp": "mine"}


def test_opening_a_run_removes_the_temporary_files_that_a_kill_has_left_of_it(monkeypatch: pytest.MonkeyPatch) -> None:
    def hidden() -> set[Path]:
        return set(Path().glob(".*"))

    def leave_temporary(name: str) -> set[Path]:
        with monkeypatch.context() as patch:
            patch.setattr("os.replace", lambda source, target: None)  # as if killed just before it
            atomic_write(Path(name), [b"text"])
        return hidden()

    of_another_run = leave_temporary("y.samples.jsonl")
    assert leave_temporary("x.samples.jsonl") > of_another_run
    RunStore.open(Path("x.json"), {}).close()
    assert hidden() == of_another_run


def test_no_name_of_a_redirected_stream_is_an_output(tmp_path: Path) -> None:
    with (tmp_path / "redirected").open("w") as stream:
        descriptor, link, second_link = Path(f"/dev/fd/{stream.fileno()}"), tmp_path / "a", tmp_path / "b"
        link.symlink_to(descriptor)
        second_link.symlink_to(link.name)
        for path in (descriptor, link, second_link):
            with pytest.raises(StoreError, match="is not a regular file"):
                declare(reads=(), writes=[Output(path, lines_with("text"))])

    (ordinary_link := tmp_path / "c").symlink_to("redirected")
    declare(reads=(), writes=[Output(ordinary_link, lines_with("text"))])


def test_an_export_that_was_killed_while_it_wrote_its_record_keeps_its_folder() -> None:
    Path("out").mkdir()
    for name in ("run.lock", ".0123-4567.tmp"):
        Path("out", name).touch()
    assert _whole_folder(Path("out")).obstacle() is None


def test_an_output_that_cannot_be_read_is_refused_with_the_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    os.symlink("n" * 300, "link")
    with pytest.raises(StoreError, match=r"^link cannot be read: File name too long; choose another"):
        declare(reads=[], writes=[ours("link")])

    Path("x").write_text("private")
    monkeypatch.setattr(os, "open", Mock(side_effect=PermissionError(errno.EACCES, "Permission denied")))
    assert Output(Path("x"), document_with("a")).obstacle() == "cannot be read: Permission denied"


@pytest.mark.parametrize(
    ("name", "stand_in", "says"),
    [
        ("rename", Mock(side_effect=OSError(errno.EXDEV, "")), "out is a mount point"),  # as with a bind mount
        ("access", Mock(return_value=False), "make that writable"),
    ],
)
def test_a_folder_without_a_place_for_its_backup_is_refused_early(
    name: str, stand_in: Mock, says: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    Path("out/x").mkdir(parents=True)
    monkeypatch.setattr(os, name, stand_in)
    with pytest.raises(StoreError, match=says):
        check_movable(Path("out"), [ours("out/x")])


def test_the_backup_of_a_private_folder_is_private() -> None:
    Path("out").mkdir(mode=0o700)
    Path("out/x").touch()
    set_aside_from(Path("out"), [ours("out/x")])
    assert Path("out.old-1").stat().st_mode & 0o777 == 0o700
