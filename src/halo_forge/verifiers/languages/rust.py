"""Compiling and running Rust with rustc alone (no crates, build scripts or procedural macros), or with cargo.

cargo can use the crates that are installed on the system.
"""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial

from halo_forge._util.scripts import shell_script
from halo_forge.answers.declarations import declarations, identifiers
from halo_forge.answers.lexer import RUST
from halo_forge.errors import JudgeError
from halo_forge.types import Language, Problem
from halo_forge.verifiers.joining import JoinedTests, Program, ProgramParts, SourceNames, prompt_imports
from halo_forge.verifiers.joining.shared_types import without_shared_types
from halo_forge.verifiers.toolchain import CompiledLanguage
from halo_forge.verifiers.tools.compilers import c_compiler
from halo_forge.verifiers.tools.installed import Tool

_MAIN = re.compile(r"(?:\bpub\s+)?\bfn\s+main\s*\(\s*\)[^{;]*\{")
_EXIT = re.compile(r"(?<![\w:])(?:std::)?process::exit(?=\s*\()")
# debug_assert is checked too, although optimised builds would omit it.
_ASSERTION = re.compile(r"(?<![\w:])(?:debug_)?(assert(?:_eq|_ne)?)\s*!")
_STRING = r"""(?:r#"(?s:.*?)"#|r"[^"]*"|"(?:\\(?s:.)|[^"\\])*")"""  # r#"a"#, r"a" or "a"
_ATTRIBUTE = rf'#\[(?:{_STRING}|[^\]"])*+\]'  # #[should_panic(expected = "a[0]")]
# A function with its attributes, which may include #[test].
_TEST = re.compile(rf"((?:{_ATTRIBUTE}\s*(?://[^\n]*\n\s*)*)+)(?:pub\s+)?fn\s+(\w+)\s*\(\s*\)([^{{;]*)\{{")
# The message in #[should_panic(expected = "empty")], or in the short form #[should_panic = "empty"].
_EXPECTED_PANIC = re.compile(rf"should_panic\s*(?:\(\s*expected\s*)?=\s*({_STRING})")
_MODULE = re.compile(r"\s*(?:pub\s+)?mod\s+(\w+)")  # "mod tests"
_USE = re.compile(r"^use\s+(?:::)?(\w+)([^;]{0,499});", re.M)  # "use rand::Rng;": the crate, and the rest
_PATH_PREFIX = re.compile(r"\b(\w+)\s*::")  # "regex" in regex::Regex
_STANDARD_CRATES = ("std", "core", "alloc", "crate", "self", "super")
# Print the marker only after the tests have returned, so that a panic does not print it. The standard library gets a
# secret name, which the answer can't redefine.
_MAIN_TEMPLATE = """
extern crate std as {std};
fn main() {result} {{ let ended = {tests}(); {std}::println!("{marker}"); ended }}
#[allow(dead_code)]
fn {exit}(status: i32) -> ! {{ if status == 0 {{ {std}::println!("{marker}"); }} {std}::process::exit(status) }}
"""
# As in `cargo test`, the message of the panic must contain the expected text. It is a String if it was formatted.
_PANIC_TEMPLATE = """assert!(std::panic::catch_unwind(|| {{ {test}(); }}).err().map_or(false, |panic| {{
    let formatted = panic.downcast_ref::<std::string::String>().map(|message| message.as_str());
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("").contains({expected})
}}), "assertion failed: {test} did not panic as expected");"""


def join(parts: ProgramParts, *, has_crates: bool = True) -> Program:
    """The complete program, whose ``main`` calls the ``main`` of the tests, or else each ``#[test]`` function."""
    crates = {match[1] for match in _USE.finditer(parts.prompt)}.difference(_STANDARD_CRATES)
    crates_in_tests = crates.intersection(_PATH_PREFIX.findall(RUST.mask_literals(parts.tests)))
    if crates_in_tests and not has_crates:  # without cargo, only the standard crates are available
        raise JudgeError(f"the tests need crates, which rustc alone has not: {', '.join(sorted(crates_in_tests))}")
    exit_name = parts.secret_name("halo_forge_exit")
    parts = parts.normalized(RUST).with_own_exit(RUST, _EXIT, f"crate::{exit_name}")
    answer = without_shared_types(_answer_source(parts), parts.tests, RUST)
    tests = _with_main(parts.distinct_tests(answer, RUST))
    main = RUST.find_function(tests, _MAIN)
    if main is None:
        raise JudgeError("the tests have no main function, and no #[test]")
    start, brace, _ = main
    name, std = parts.secret_name("halo_forge_tests"), parts.secret_name("halo_forge_std")
    return_type = "".join(tests[start:brace].partition("->")[1:])  # "-> Result<…>", or empty
    tests = f"{tests[:start]}fn {name}() {return_type}{tests[brace:]}"
    tests = _ASSERTION.sub(rf"{std}::\1!", tests)  # qualified, so that the answer can't shadow the macro
    end = _MAIN_TEMPLATE.format(marker=parts.marker, tests=name, std=std, exit=exit_name, result=return_type)
    return Program(f"{answer}\n{tests}{end}", SourceNames("main.rs"))


def _with_main(tests: str) -> str:
    """The tests with an added ``main`` that calls each ``#[test]`` function, if there are any."""
    # A test may be called ``main``, which would be taken for the program's.
    tests = _TEST.sub(
        lambda test: re.sub(r"\bfn\s+main\b", "fn main_test", test[0]) if "#[test]" in test[1] else test[0], tests
    )
    calls = []
    for declaration in declarations(tests, RUST):
        module = _MODULE.match(declaration.head)
        for attributes, function, return_type in _TEST.findall(declaration.text):
            name = function if module is None else f"{module[1]}::{function}"
            if "#[test]" not in attributes:
                continue
            if "should_panic" in attributes:
                expected = _EXPECTED_PANIC.search(attributes)
                calls.append(_PANIC_TEMPLATE.format(test=name, expected=expected[1] if expected else '""'))
            else:
                calls.append(f"assert!({name}().is_ok());" if "->" in return_type else f"{name}();")
    if not calls:
        return tests
    # Outside test mode rustc drops tests, so make them ordinary functions: "#[test] fn a() {" becomes "pub fn a(){".
    tests = tests.replace("#[cfg(test)]", "")
    tests = _TEST.sub(lambda match: f"pub fn {match[2]}(){match[3]}{{" if "#[test]" in match[1] else match[0], tests)
    return f"{tests}\nfn main() {{ {' '.join(calls)} }}\n"


def _answer_source(parts: ProgramParts) -> str:
    """The answer without its own ``main``, and with the prompt's imports and helpers."""
    prompt = _without_unused_crates(parts.prompt, program=parts.prompt_and_answer, prompt=parts.prompt)
    if parts.is_completion:
        return RUST.remove_function("".join(replace(parts, prompt=prompt).complete_function(RUST)), _MAIN)
    answer = _without_unused_crates(parts.answer, program=parts.answer, prompt=parts.prompt)
    # Import the prompt's names with a glob, so that the answer's own imports and definitions take precedence.
    uses = prompt_imports(prompt, answer, ("use ",)).replace("use ", "pub use ")
    module = parts.secret_name("halo_forge_prompt")
    head = f"mod {module} {{\n{uses}}}\n#[allow(unused_imports)]\nuse {module}::*;\n" if uses else ""
    return f"{RUST.remove_function(answer, _MAIN)}\n{head}{parts.prompt_helpers(RUST)}"


def _without_unused_crates(text: str, program: str, prompt: str) -> str:
    """`text` without the prompt's imports from crates that `program` never uses, which may not be installed."""
    used = identifiers(_USE.sub("", program), RUST)

    def keep_if_used(match: re.Match[str]) -> str:
        statement, crate, rest = match[0], match[1], match[2]
        is_used = not used.isdisjoint((crate, *re.findall(r"\w+", rest)))
        return statement if is_used or crate in _STANDARD_CRATES or statement not in prompt else ""

    return _USE.sub(keep_if_used, text)


def _second_try(flags: tuple[str, ...], problem: Problem, errors: str) -> tuple[str, ...]:
    """Edition 2024, whatever the errors are. For its rules of lifetimes and its prelude, rustc does not name it."""
    if _NEW_EDITION in flags or (problem.has_fixed_standard and not _NEEDS_2024.search(errors)):
        return flags
    return (_NEW_EDITION, *(flag for flag in flags if flag != _EDITION))


_EDITION, _NEW_EDITION = "--edition=2021", "--edition=2024"
_FAILED_ASSERTION = re.compile(rb"\bassertion .*failed")
_NEEDS_2024 = re.compile(r"^error.*(?:Rust|edition) 2024", re.M)  # "let chains are only allowed in Rust 2024 or later"
_NO_TESTS = "fn main() {}"
_RUSTC = Tool("rustc", "apt install rustc", files=("lib/rustlib", "bin/rustdoc", "bin/rustfmt", "bin/clippy-driver"))
_CC = c_compiler("cc", "apt install gcc libc6-dev")
_RUSTC_START = ("{rustc}", "--crate-type=bin", "--cap-lints=allow", "--error-format=human", "--color=never")
_RUSTC_END = ("{flags}", "-C", "linker={cc}", "-o", "program", "{source}")
_CARGO_START = ("/bin/sh", "-c", shell_script(__package__, "cargo_build.sh"), "{cargo}", "{rustc}", "{cc}", "{source}")
# With tests, an integer overflow panics, as in `cargo test` and MultiPL-E. Otherwise it wraps, as in online judges.
_RUSTC_FOR_TESTS = (*_RUSTC_START, "-C", "overflow-checks=on", *_RUSTC_END)
_CARGO_FOR_TESTS = (*_CARGO_START, "--config", "profile.release.overflow-checks=true", "{flags}")
RUSTC = CompiledLanguage(
    language=Language.RUST,
    lexer=RUST,
    names="main.rs",
    tools=(_RUSTC, _CC),
    compile=(*_RUSTC_START, *_RUSTC_END),
    flags=(_EDITION, "-C", "opt-level=2", "-C", "codegen-units=1"),
    second_try=_second_try,
    keeps_first_errors=lambda errors, _: _NEEDS_2024.search(errors) is None,
    self_test='fn main() { println!("ready"); }\n',
    tests=JoinedTests(partial(join, has_crates=False), _FAILED_ASSERTION, _RUSTC_FOR_TESTS, empty=_NO_TESTS),
)
CARGO = replace(
    RUSTC,
    tools=(Tool("cargo", "apt install cargo", files=("bin/cargo-clippy", "bin/cargo-fmt")), _RUSTC, _CC),
    compile=(*_CARGO_START, "{flags}"),
    flags=("--release",),
    tests=JoinedTests(join, _FAILED_ASSERTION, _CARGO_FOR_TESTS, empty=_NO_TESTS),
)

TOOLCHAINS = {"rustc": RUSTC, "cargo": CARGO}
