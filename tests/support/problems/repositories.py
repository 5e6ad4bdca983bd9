"""A small project with pytest tests, in an environment that has copies of it in every usual place."""

from __future__ import annotations

import compileall
import shutil
from dataclasses import dataclass
from pathlib import Path

import pytest

from support.judge.environments import add_pytest, make_environment

SECRET = "7391"  # only the tests have it
TEXT = '''\
"""Texts."""

import functools
import os

from shop.money import Money

_MISSING = object()


def shout(text):
    """The text in capitals, with an exclamation mark."""
    import string  # a hint

    return "".join(letter.upper() if letter in string.ascii_lowercase else letter for letter in text) + "!"


@functools.lru_cache
def words(text):
    """A tuple of the words of a text."""
    return tuple(text.split())


def doubled(items, default=_MISSING):
    """Iterate over twice each item; or over the default, if there is one and no items."""
    if not items and default is not _MISSING:
        yield default
    for item in items:
        yield 2 * item


async def total(prices):
    """The sum of the prices."""
    return Money(sum(price.cents for price in prices))


def user():
    """The value of the environment variable SHOP_USER."""
    return os.environ["SHOP_USER"]


def log(text):
    """Write to the log."""
    print(text)


def unused():
    """Nobody calls this."""
    return 1


def undocumented():
    return 1
'''
MONEY = '''\
# coding: latin-1
class Money:
\t"""An amount of \xa3."""

\tdef __init__(self, cents):
\t\tself.cents = cents

\tdef __eq__(self, other):
\t\treturn self.cents == other.cents

\tdef add(self, other):
\t\t"""Add another amount to this one, and return the amount in \xa3."""
\t\tself.cents += other.cents
\t\treturn "\xa3%.2f" % (self.cents / 100)
'''
TESTS = f"""\
import asyncio
from importlib.metadata import version

import pytest

from shop import text
from shop._version import VERSION
from shop.money import Money


@pytest.mark.parametrize("word", ["a", "b{SECRET}"])
def test_shout(word):
    assert version("shop") == VERSION
    assert text.shout(word) == word.upper() + "!"


def test_words():
    assert text.words("a b") == ("a", "b")
    assert text.words.cache_info().misses == 1


def test_doubled():
    assert list(text.doubled([1, 2])) == [2, 4]
    assert list(text.doubled([], text._MISSING)) == []


def test_total():
    assert asyncio.run(text.total([Money(1), Money(2)])) == Money(3)


def test_user(monkeypatch):
    monkeypatch.setenv("SHOP_USER", "ada")
    assert text.user() == "ada"


def test_log():
    text.log(text.undocumented())


def test_add():
    money = Money(100)
    assert money.add(Money(50)) == "\\xa31.50"
    assert money == Money(150)


def test_that_fails():
    assert text.unused() == 2
"""
FILES = {
    "src/shop/__init__.py": b"",
    "src/shop/_version.py": b"VERSION = '1.0'\n",
    "src/shop/text.py": TEXT.encode(),
    "src/shop/money.py": MONEY.replace("\n", "\r\n").encode("latin-1"),
    "tests/test_shop.py": TESTS.encode(),
    "pytest.ini": b"[pytest]\naddopts = -x\nfilterwarnings = error\n",
}


@dataclass(frozen=True)
class Shop:
    """Where the project and its environment are. `copies` are the files outside the set that have the originals."""

    repository: Path
    environment: Path
    copies: list[Path]


def write_files(directory: Path, files: dict[str, bytes]) -> None:
    """Write files by their relative paths."""
    for path, content in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_bytes(content)


def make_shop(directory: Path) -> Shop:
    """The project, installed as editable, installed as a copy, and vendored by another package."""
    repository = directory / "shop"
    write_files(repository, FILES)
    packages = make_environment(repository / ".venv")
    add_pytest(packages)
    for name, version in (("pytest", pytest.__version__), ("shop", "1.0")):
        write_files(packages, {f"{name}-{version}.dist-info/METADATA": f"Name: {name}\nVersion: {version}\n".encode()})
    (packages / "shop.pth").write_text(f"{repository / 'src'}\n")
    places = [repository / "src/shop", packages / "shop", packages / "other/_vendor/their_shop"]
    for place in places[1:]:
        shutil.copytree(places[0], place)
    for place in places:
        compileall.compile_dir(place, quiet=1)
    return Shop(repository, repository / ".venv", [file for place in places for file in place.rglob("text.*")])
