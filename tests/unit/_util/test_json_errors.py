"""A trailing comma is called that, wherever it is."""

from __future__ import annotations

import io

import pytest

from halo_forge._util.readers.files import MULTILINE_JSON_MESSAGE, Source, read_items
from halo_forge.errors import UserError
from halo_forge.results.result_file import parse_object

SOURCE = Source("f.json", UserError)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{"a": 1,}\n', "a trailing comma at column 8; remove it"),
        ('{"a": 1},\n{"a": 2}\n', "a trailing comma at column 9; remove it"),
        ('[\n {"a": 1},\n]\n', "a trailing comma at line 2, column 10; remove it"),
        ('\n{\n "a": {"b": 1},\n}\n', "a trailing comma at line 3, column 15; remove it"),
        ('{\n "a": 1\n "b": 2\n}\n', "Expecting ',' delimiter at line 3, column 2; correct it"),
        ('{\n "a": 1\n}\n{\n "a": 2\n}\n', MULTILINE_JSON_MESSAGE),
    ],
)
def test_the_message_names_the_fault_and_its_place(text: str, message: str) -> None:
    with pytest.raises(UserError) as raised:
        list(read_items(io.BytesIO(text.encode()), SOURCE, allows_multiline_object=True))
    assert str(raised.value).endswith(message)


def test_a_result_file_gets_the_same_message() -> None:
    with pytest.raises(UserError, match=r"a trailing comma at line 1, column 17\); remove it"):
        parse_object('{"pass_at_k": {},}', SOURCE)
