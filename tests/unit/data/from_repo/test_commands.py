"""The commands that are read from a project's own scripts and settings."""

from __future__ import annotations

import json
from typing import Any

import pytest

from halo_forge.data.from_repo.commits.runners.builds import cmake_build, missing_build_requirements
from halo_forge.data.from_repo.commits.runners.scripts import builds_for, packages_in
from halo_forge.types.project import Tree


def tree_of(manifests: dict[str, dict[str, Any]]) -> Tree:
    return Tree({f"{directory}package.json": json.dumps(keys).encode() for directory, keys in manifests.items()})


@pytest.mark.parametrize(
    ("scripts", "everything", "of_one_file"),
    [
        (
            {"test": "nyc --reporter=lcov mocha --require env -R spec --bail --ui tdd test/ more/"},
            "mocha --require env --ui tdd test/ more/",
            "mocha --require env --ui tdd a.js",
        ),
        (
            {"test": "npm run lint && cross-env TZ=UTC pnpm unit -- --watch", "lint": "eslint", "unit": "vitest dev"},
            "TZ=UTC vitest run",
            "TZ=UTC vitest run a.js",
        ),
        (
            {"test": "run-s test:*", "test:js": "c8 node --test --test-reporter spec 'test/*.js' | tee log"},
            "node --test 'test/*.js'",
            "node --test a.js",
        ),
        (
            {"test:unit": "node --no-warnings node_modules/jest/bin/jest.js --coverage"},
            "node --no-warnings node_modules/jest/bin/jest.js",
            "node --no-warnings node_modules/jest/bin/jest.js a.js",
        ),
    ],
)
def test_a_test_script_keeps_its_settings(scripts: dict[str, str], everything: str, of_one_file: str) -> None:
    runner = packages_in(tree_of({"": {"scripts": scripts}}))[""].runner()
    assert runner is not None
    assert (runner.usage(()), runner.usage(["a.js"])) == (everything, of_one_file)


def test_the_packages_that_one_imports_are_built_in_their_order() -> None:
    def package(name: str, *needs: str) -> dict[str, Any]:
        scripts = {"build": f"eslint . && make {name} 2>&1"}
        return {"name": name, "main": "dist/a.js", "scripts": scripts, "dependencies": dict.fromkeys(needs, "*")}

    tree = tree_of({"": {}, "a/": package("a", "b"), "b/": package("b", "c", "a"), "c/": package("c"), "d/": {}})
    nothing, imported, _ = [*builds_for(["a"], tree), None][:3]
    assert (nothing, imported) == ("", "(cd c && make c 2>&1) && (cd b && make b 2>&1)")


def test_cmake_gets_the_users_options_with_tests_and_without_examples() -> None:
    options = {"A_TESTS": "OFF", "A_FUZZ_TESTS": "OFF", "A_EXAMPLES": "ON", "A_UNICODE": "OFF", "A_SMALL": "OFF"}
    text = "".join(f'option({name} "Why" {value})\n' for name, value in options.items())
    configured = {"A_UNICODE": "true", "A_SMALL": "OFF", "CMAKE_BUILD_TYPE": "Release"}
    command = cmake_build(Tree({"CMakeLists.txt": text.encode()}), configured)
    assert [word for word in command.split() if word[:2] == "-D"] == [
        "-DA_UNICODE=ON",
        "-DA_TESTS=ON",
        "-DA_EXAMPLES=OFF",
    ]


def test_the_build_requirements_that_an_environment_lacks_are_named() -> None:
    tree = Tree({"pyproject.toml": b'[build-system]\nrequires = ["setuptools>=80", "wheel", "Cython~=3.0"]\n'})
    assert missing_build_requirements(tree, {"setuptools": "66.1"}) == ["setuptools>=80", "Cython~=3.0"]
    assert missing_build_requirements(tree, {"setuptools": "80", "cython": "3.1.2"}) == []


def steps_before_the_tests(step: str) -> list[str]:
    """The steps that are kept of a script with this one step, which is the same for `build` and for `pretest`."""
    package = packages_in(tree_of({"": {"scripts": {"build": step, "pretest": step, "test": "mocha"}}}))[""]
    runner = package.script_runner()
    assert runner is not None
    assert runner[1] == package.build_steps()
    return runner[1]


@pytest.mark.parametrize(
    "step",
    [
        "tsup src/index.ts --format cjs,esm",
        "esbuild src/format.ts --format=cjs",
        "cross-env FORMAT=cjs rollup -c rollup.standard.js",
        "node build.js --format cjs",
        "node scripts/build-formats.js",
        "tsc -p packages/eslint-plugin --noEmitOnError",
        "tsc --noEmit false",
        "next build --no-lint",
    ],
)
def test_a_build_is_kept_whatever_its_arguments_are_called(step: str) -> None:
    assert steps_before_the_tests(step) == [step]


@pytest.mark.parametrize(
    "step",
    [
        "eslint --format unix build",
        "cross-env CI=1 ./node_modules/.bin/prettier --check .",
        "npx -y @biomejs/biome check",
        "semistandard | snazzy",
        "git ls-files | xargs clang-format -n",
        "node scripts/lint.js",
        "pnpm -r run lint:js",
        "pnpm --filter core lint",
        "vue-cli-service lint",
        "markdownlint-cli2 README.md",
        "concurrently 'xo' 'tsd'",
        "tsc -p . --noEmit",
    ],
)
def test_a_style_check_is_left_out(step: str) -> None:
    assert steps_before_the_tests(step) == []
