"""A run in a place that cannot be written, or on a disk that fills up."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from halo_forge.errors import StoreError
from halo_forge.store import (
    RunStore,
    read_samples_file,
)
from halo_forge.store.files import atomic_write, back_up, backup_path, is_locked, scratch_folder, store_errors
from support.runs.storing import IDENTITY, MADE, files_in, judge, output, run_python, sample

__all__ = ["output"]  # fixtures


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """A file system of its own, with room for 64 KiB."""
    if os.geteuid() != 0:
        pytest.skip("only root can mount a small disk")
    folder = tmp_path / "disk"
    folder.mkdir()
    mount = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", str(folder)], capture_output=True, check=False
    )
    if mount.returncode:
        pytest.skip(f"cannot mount here: {mount.stderr.decode().strip()}")
    yield folder
    subprocess.run(["umount", "-l", str(folder)], check=True)


def make_read_only(folder: Path) -> None:
    subprocess.run(["mount", "-o", "remount,ro", str(folder)], check=True)


@pytest.mark.parametrize("name", ["x.json", "x.samples.jsonl", "x.generated.jsonl", "x.run.json"])
@pytest.mark.parametrize("fresh", [False, True])
def test_a_directory_in_the_place_of_a_file(output: Path, name: str, fresh: bool) -> None:
    (output.parent / name).mkdir()
    with pytest.raises(StoreError, match=rf"{name} is a directory"):
        RunStore.open(output, IDENTITY, fresh=fresh)
    assert list(output.parent.iterdir()) == [output.parent / name]


def test_other_kinds_of_files(output: Path) -> None:
    os.mkfifo(output)
    with pytest.raises(StoreError, match="not a regular file"):
        RunStore.open(output, IDENTITY)
    output.unlink()
    output.symlink_to("nowhere")
    with pytest.raises(StoreError, match="not a regular file"):
        RunStore.open(output, IDENTITY, fresh=True)
    with pytest.raises(StoreError, match="not a regular file"):
        RunStore.open(Path("/dev/null"), IDENTITY, fresh=True)


@pytest.mark.parametrize("name", ["x.run.json", "x.samples.jsonl", "x.generated.jsonl", ".json", "..", "", "n" * 255])
def test_names_that_cannot_be(tmp_path: Path, name: str) -> None:
    with pytest.raises(StoreError) as caught:
        RunStore.open(tmp_path / name if name else Path(), IDENTITY)
    assert "\n" not in str(caught.value)
    assert list(tmp_path.iterdir()) == []


def test_a_file_in_the_place_of_a_parent(tmp_path: Path) -> None:
    (tmp_path / "results").write_text("")
    with pytest.raises(StoreError, match=r"cannot write .*choose another --output"):
        RunStore.open(tmp_path / "results" / "x.json", IDENTITY)


def test_a_file_that_is_not_chosen_by_output_gets_advice_without_that_option(tmp_path: Path) -> None:
    with pytest.raises(StoreError, match=r"too long; make it writable, or choose another path$"):
        atomic_write(tmp_path / ("n" * 300), [])


def test_a_private_file_stays_private(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0))
    files = store.files
    files.run.chmod(0o600)
    files.samples.chmod(0o600)

    atomic_write(files.samples, [files.samples.read_bytes()])
    back_up(files, [], copied=[files.samples])
    for path in (files.samples, backup_path(files.samples, 1), backup_path(files.run, 1)):
        assert path.stat().st_mode & 0o777 == 0o600


def test_an_empty_output_gets_no_backup(output: Path) -> None:
    output.touch()  # as mktemp does
    RunStore.open(output, IDENTITY).close()
    assert [path.name for path in output.parent.iterdir()] == ["x.run.json"]


def test_a_folder_that_cannot_be_copied_says_why(tmp_path: Path) -> None:
    (tmp_path / "tries").mkdir()
    (tmp_path / "tries" / "link").symlink_to("nowhere")
    with pytest.raises(StoreError, match="No such file"), store_errors(tmp_path):
        shutil.copytree(tmp_path / "tries", tmp_path / "copy")


def test_where_nothing_can_be_written(small_disk: Path) -> None:
    make_read_only(small_disk)
    for place in (small_disk / "x.json", small_disk / "new" / "x.json"):
        with pytest.raises(StoreError, match=r"cannot write .*Read-only file system; choose another --output"):
            RunStore.open(place, IDENTITY)


def test_a_directory_without_permission(tmp_path: Path) -> None:
    if os.geteuid() == 0:
        pytest.skip("root may write everywhere")
    tmp_path.chmod(0o555)
    try:
        with pytest.raises(StoreError, match="Permission denied"):
            RunStore.open(tmp_path / "x.json", IDENTITY)
    finally:
        tmp_path.chmod(0o755)


def test_a_finished_run_opens_where_nothing_can_be_written(small_disk: Path) -> None:
    output = small_disk / "x.json"
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0))
        store.write_result({})
        store.finish()
    make_read_only(small_disk)
    with RunStore.open(output, IDENTITY) as store:
        assert [j.sample for j in store.read_judged()] == [sample(0)]
        with pytest.raises(StoreError, match="another process"):
            RunStore.open(output, IDENTITY)
        with pytest.raises(StoreError, match="Read-only file system"):
            store.ensure_writable()
        with pytest.raises(StoreError, match="Read-only file system"):
            store.write_result({})
        store.finish()


def test_opening_a_finished_run_writes_nothing(output: Path) -> None:
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
        store.finish()
    before = {path.name: path.stat() for path in output.parent.iterdir()}
    time.sleep(0.02)
    with RunStore.open(output, IDENTITY) as store:
        assert len(list(store.read_judged())) == 1
        store.finish()
    after = {path.name: path.stat() for path in output.parent.iterdir()}
    assert {n: (s.st_ino, s.st_mtime_ns) for n, s in before.items()} == {
        n: (s.st_ino, s.st_mtime_ns) for n, s in after.items()
    }


def fill(store: RunStore) -> None:
    for i in range(100):
        judge(store, sample(i, text="x" * 3000))


def test_a_full_disk(small_disk: Path) -> None:
    output = small_disk / "x.json"
    with RunStore.open(output, IDENTITY) as store:
        with pytest.raises(StoreError) as caught:
            fill(store)
        kept = len(store.judged_keys)
        assert str(caught.value) == (
            f"cannot write {small_disk / 'x.samples.jsonl'}: No space left on device; "
            "make room and run the command again; if it had --fresh and has stored new work, leave that out"
        )
        content = (small_disk / "x.samples.jsonl").read_bytes()
        assert content.count(b"\n") == kept > 3
        assert content.endswith(b"}\n"), "the torn part is cut off"
        with pytest.raises(StoreError, match="No space left"):
            store.write_result({"x": "y" * 65536})
        assert sorted(files_in(small_disk)) == ["x.run.json", "x.samples.jsonl"]
        subprocess.run(["mount", "-o", "remount,size=1m", str(small_disk)], check=True)
        judge(store, sample(kept, text="x" * 3000))
    with RunStore.open(output, IDENTITY) as store:
        assert len(store.judged_keys) == kept + 1


def test_a_disk_that_is_full_from_the_start(small_disk: Path) -> None:
    (small_disk / "big").write_bytes(b"x" * (64 << 10))
    with pytest.raises(StoreError, match="No space left"):
        RunStore.open(small_disk / "x.json", IDENTITY)
    (small_disk / "big").unlink()
    RunStore.open(small_disk / "x.json", IDENTITY).close()


def test_a_file_that_may_not_grow(output: Path) -> None:
    code = (
        "import pathlib, resource, sys\n"
        "from halo_forge.errors import StoreError\n"
        "from halo_forge.store import RunStore, Times\n"
        "from halo_forge.types import Sample\n"
        "resource.setrlimit(resource.RLIMIT_FSIZE, (10_000, 10_000))\n"
        f"store = RunStore.open(pathlib.Path(sys.argv[1]), {IDENTITY!r})\n"
        "try:\n"
        "    for i in range(100):\n"
        "        store.add_generated(Sample('p', i, 'x' * 3000), Times())\n"
        "except StoreError as error:\n"
        "    print(len(store.waiting_keys), error)\n"
    )
    out, err = run_python(code, output).communicate()
    assert not err
    assert out.startswith("3 cannot write ")
    assert "File too large; allow larger files" in out
    assert (output.parent / "x.generated.jsonl").read_bytes().count(b"\n") == 3
    assert (output.parent / "x.generated.jsonl").read_bytes().endswith(b"}\n")


@pytest.mark.parametrize("option", ["fresh", "rejudge"])
def test_nothing_is_set_aside_without_room_for_its_identity(output: Path, option: str) -> None:
    with RunStore.open(output, IDENTITY) as store:
        store.add_generated(sample(0), MADE)
        judge(store, sample(0))
    before = files_in(output.parent)
    code = (
        "import pathlib, resource, sys\n"
        "from halo_forge.store import RunStore\n"
        "resource.setrlimit(resource.RLIMIT_FSIZE, (10, 10))\n"
        f"RunStore.open(pathlib.Path(sys.argv[1]), {IDENTITY!r}, {option}=True)\n"
    )
    assert "WriteFailed: cannot write" in run_python(code, output).communicate()[1]
    assert files_in(output.parent) == before


def test_a_torn_part_that_cannot_be_cut_off_is_cut_off_later(output: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(fd: int, data: memoryview) -> int:
        if len(data) < 100:
            raise OSError(28, "No space left on device")
        return write(fd, data[:-50])

    def broken(fd: int, length: int) -> None:
        raise OSError(5, "Input/output error")

    write = os.write
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
        with monkeypatch.context() as patch:
            patch.setattr(os, "write", full)
            patch.setattr(os, "ftruncate", broken)
            for _ in range(2):
                with pytest.raises(StoreError):
                    judge(store, sample(1))
        assert not (output.parent / "x.samples.jsonl").read_bytes().endswith(b"\n")
        judge(store, sample(2))
        assert [j.sample.index for j in read_samples_file(output.parent / "x.samples.jsonl")] == [0, 2]


def test_nothing_is_set_aside_if_the_name_of_one_backup_is_too_long(tmp_path: Path) -> None:
    output = tmp_path / f"{'n' * 235}.json"
    with RunStore.open(output, IDENTITY) as store:
        judge(store, sample(0))
        store.write_problems([{"id": "p"}])
    before = files_in(tmp_path)
    with pytest.raises(StoreError, match="File name too long"):
        RunStore.open(output, IDENTITY, fresh=True)
    assert files_in(tmp_path) == before


def test_a_new_scratch_folder_never_looks_abandoned(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def look_and_lock(fd: int, operation: int) -> None:
        if operation != fcntl.LOCK_UN:
            assert not list(tmp_path.glob("tmp-*/*.lock"))
        flock(fd, operation)

    flock = fcntl.flock
    monkeypatch.setattr(fcntl, "flock", look_and_lock)
    with scratch_folder(tmp_path, "tmp-") as folder:
        assert [is_locked(path) for path in folder.iterdir()] == [True]
