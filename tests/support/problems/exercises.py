"""Small exercises in Exercism's layout, one for each language, and a server for the files that tests download.

Each asks for a function that doubles a number. Its second test is skipped in the way of its track.
"""

from __future__ import annotations

import io
import json
import tarfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import NamedTuple

CATCH = Path("/usr/include/catch2/catch.hpp")
RIGHT = "2 * n"


class Sample(NamedTuple):
    """`source` has BODY where the function's result is."""

    stub: str
    example: str
    source: str
    test: str
    tests: str
    others: Mapping[str, str] = {}

    def answer(self, body: str) -> str:
        return f"{self.stub}\n```\n{self.source.replace('BODY', body)}```"


EXERCISES = {
    "cpp": Sample(
        "twice.h",
        ".meta/example.h",
        "inline int twice(int n) { return BODY; }\n",
        "twice_test.cpp",
        '#include "twice.h"\n#include "test/catch.hpp"\nTEST_CASE("zero") { REQUIRE(twice(0) == 0); }\n'
        '#if defined(EXERCISM_RUN_ALL_TESTS)\nTEST_CASE("four") { REQUIRE(twice(4) == 8); }\n#endif\n',
        {
            "test/catch.hpp": f'#include "{CATCH}"\n',
            "test/tests-main.cpp": '#define CATCH_CONFIG_MAIN\n#include "catch.hpp"\n',
        },
    ),
    "go": Sample(
        "twice.go",
        ".meta/example.go",
        'package twice\n\nfunc Twice(n int) int { print("no newline"); return BODY }\n',
        "twice_test.go",
        'package twice\n\nimport "testing"\n\nfunc TestZero(t *testing.T) { if Twice(0) != 0 { t.Fail() } }\n'
        "func TestFour(t *testing.T) { if Twice(4) != 8 { t.Fail() } }\n",
        {"go.mod": "module twice\n\ngo 1.18\n"},
    ),
    "java": Sample(
        "src/main/java/Twice.java",
        ".meta/src/reference/java/Twice.java",
        "class Twice { static int of(int n) { return BODY; } }\n",
        "src/test/java/TwiceTest.java",
        "import org.junit.jupiter.api.*;\nimport static org.assertj.core.api.Assertions.assertThat;\n"
        'class TwiceTest {\n  @Test void zero() { assertThat(Twice.of(0)).isZero(); }\n  @Disabled("Remove it")\n'
        "  @Test void four() { assertThat(Twice.of(4)).isEqualTo(8); }\n}\n",
    ),
    "javascript": Sample(
        "twice.js",
        ".meta/proof.ci.js",
        "export const twice = (n) => BODY;\n",
        "twice.spec.js",
        "import { twice } from './twice';\ntest('zero', () => expect(twice(0)).toBe(0));\n"
        "xit('four', () => expect(twice(4)).toBe(8));\n",
        {
            "babel.config.js": "module.exports = { presets: ['@exercism/babel-preset-javascript'] };\n",
            "package.json": "{}",
        },
    ),
    "python": Sample(
        "twice.py",
        ".meta/example.py",
        "def twice(n):\n    return BODY\n",
        "twice_test.py",
        "import unittest\nfrom twice import twice\n\nclass TwiceTest(unittest.TestCase):\n"
        "    def test_zero(self):\n        self.assertEqual(twice(0), 0)\n\n"
        "    def test_four(self):\n        with self.subTest(n=4):\n            self.assertEqual(twice(4), 8)\n",
    ),
    "rust": Sample(
        "src/lib.rs",
        ".meta/example.rs",
        "pub fn twice(n: i32) -> i32 { BODY }\n",
        "tests/twice.rs",
        "#[test]\nfn zero() { assert_eq!(twice::twice(0), 0); }\n\n"
        "#[test]\n#[ignore]\nfn four() { assert_eq!(twice::twice(4), 8); }\n",
        {"Cargo.toml": '[package]\nname = "twice"\nversion = "1.0.0"\nedition = "2021"\n'},
    ),
}


def write_exercise(root: Path, language: str, name: str = "twice", more: Mapping[str, str] = {}) -> Path:
    """Write the exercise of a language below `root`, with `more` files or other texts, and return its directory."""
    sample, directory = EXERCISES[language], root / language / "exercises" / "practice" / name
    named = {"solution": [sample.stub], "test": [sample.test], "example": [sample.example]}
    files = {
        ".meta/config.json": json.dumps({"files": named}),
        ".docs/instructions.md": "Double a number.\n",
        sample.stub: sample.source.replace("BODY", "n - n + 1"),
        sample.example: sample.source.replace("BODY", RIGHT),
        sample.test: sample.tests,
        **sample.others,
        **more,
    }
    for path, text in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(text)
    return directory


@contextmanager
def file_server(files: Mapping[str, bytes], asked: list[str] | None = None) -> Iterator[str]:
    """The address of a server on loopback that has these files by path, and adds each path that it is `asked` for."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            if asked is not None:
                asked.append(self.path)
            content = files.get(self.path, b"")
            self.send_response(200 if self.path in files else 404)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        def log_message(self, *words: object) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def packed(top: str, files: Mapping[str, bytes]) -> bytes:
    """A compressed tar file with these files below the directory `top`."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for path, data in files.items():
            member = tarfile.TarInfo(f"{top}/{path}")
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return content.getvalue()
