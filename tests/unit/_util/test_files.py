"""Opening the files that the user names."""

from io import BytesIO
from pathlib import Path

import pytest

from halo_forge._util.readers.files import Source, is_of_a_run, open_file, read_items, read_toml
from halo_forge.errors import UserError
from halo_forge.store import RunFiles


def test_the_error_for_a_directory_names_the_kind_of_file_that_is_expected(tmp_path: Path) -> None:
    (tmp_path / "problems.jsonl").touch()
    with pytest.raises(UserError, match=r"a directory; name a TOML file$"):
        read_toml(str(tmp_path), "halo-forge manual suites")
    (tmp_path / "suite.toml").touch()
    with pytest.raises(UserError, match=r"a directory; name a file in it, such as .*/suite\.toml$"):
        read_toml(str(tmp_path), "halo-forge manual suites")


def test_only_a_file_of_the_expected_kind_is_suggested_for_a_missing_one(tmp_path: Path) -> None:
    for name in ("nightly.json", "nightly.run.json", "a.toml"):
        (tmp_path / name).touch()
    with pytest.raises(UserError, match=r"no such file; name a TOML file$"):
        read_toml(str(tmp_path / "nightly.toml"), "halo-forge manual suites")
    problems = Source(str(tmp_path / "nightly.jsonl"), UserError)
    with pytest.raises(UserError, match=r"no such file; name a JSONL file$"), open_file(problems.name, problems):
        pass


def test_only_the_names_that_a_run_writes_are_of_a_run(tmp_path: Path) -> None:
    files = RunFiles.of(tmp_path / "x.json")
    others = [tmp_path / name for name in ("x.jsonl", "x.sft.jsonl", "y.samples.jsonl")]
    for path in (*files.all(), *others):
        path.touch()
    assert all(is_of_a_run(str(path)) for path in files.all())
    assert not any(is_of_a_run(str(path)) for path in others)
    assert not is_of_a_run(str(tmp_path / "x"))  # such as the name of a built-in set


def test_a_wrong_byte_in_a_list_is_not_blamed_on_its_first_line() -> None:
    with pytest.raises(UserError, match=r"^p\.json: not UTF-8 \(byte 7 is 0xe9\)"):
        list(read_items(BytesIO(b'[\n"caf\xe9"]'), Source("p.json", UserError)))


@pytest.mark.parametrize("content", [b'["a long line", 2]', b'[\n"a long line", 2]'])
def test_the_list_of_a_published_set_may_have_any_size(
    content: bytes, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("halo_forge._util.readers.files.MAX_LINE_BYTES", 5)
    (tmp_path / "p.json").write_bytes(content)
    source = Source(str(tmp_path / "p.json"), UserError, limits_lines=False)
    with open_file(source.name, source) as stream:
        assert [item.data for item in read_items(stream, source)] == ["a long line", 2]


def test_the_settings_of_a_run_are_not_suggested_as_its_result(tmp_path: Path) -> None:
    (tmp_path / "q0.5b.run.json").touch()
    result = Source(str(tmp_path / "q0.5b.json"), UserError)
    with pytest.raises(UserError, match=r"name a result$"), open_file(result.name, result, (), "a result", ".json"):
        pass
