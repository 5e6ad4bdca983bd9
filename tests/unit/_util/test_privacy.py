"""Only the user's own directories are replaced."""

from __future__ import annotations

import pytest

from halo_forge._util.privacy import without_home


@pytest.mark.parametrize(
    ("home", "text", "public"),
    [
        ("/home/ada", "in /home/ada. -I/home/ada/include '/home/ada/x'", "in ~. -I~/include '~/x'"),
        ("/home/ada/", "/home/adam /home/ada.old /mnt/home/ada", "/home/adam /home/ada.old /mnt/home/ada"),
        ("/root", "(a + b)/root, tree/root/x, /root/x", "(a + b)/root, tree/root/x, ~/x"),
        ("/", "/usr/bin", "/usr/bin"),
    ],
)
def test_a_path_is_replaced_as_a_whole(monkeypatch: pytest.MonkeyPatch, home: str, text: str, public: str) -> None:
    monkeypatch.setenv("HOME", home)
    assert without_home({"a": [text, 1, None]}) == {"a": [public, 1, None]}
