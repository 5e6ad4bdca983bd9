"""Judges languages that have a compiler or a syntax check.

A program is compiled in one sandbox and run in a second one, and its output is compared outside. The compiled program
leaves the first sandbox through a memory file and enters the second as a copy, so this process never opens a path that
a sample could have prepared. A problem without cases is judged by compiling alone.
"""

from __future__ import annotations

import re
import secrets
import shlex
import shutil
import signal
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain
from pathlib import Path

from halo_forge._util.image_parts import parts_with, require_parts
from halo_forge._util.processes.closing import on_failure
from halo_forge._util.verbose import show_once
from halo_forge.advice import say
from halo_forge.answers.extract import Refusal, extract_program, shorter_programs
from halo_forge.answers.requested_part import has_loose_methods, needs_no_main
from halo_forge.errors import JudgeError, ToolchainError, convert_errors, quote
from halo_forge.sandbox.base import RESULT_FD, RESULT_PATH, Command, ResourceLimits
from halo_forge.types import (
    Case,
    Execution,
    KilledBy,
    Language,
    Outcome,
    Problem,
    Sample,
    SampleForm,
    TestStyle,
    Verdict,
)
from halo_forge.verifiers import broken_tests, forgery, safe_errors, undefined_values
from halo_forge.verifiers.base import SIGKILL, JudgeContext, VerdictBuilder, failure, limit_failure, shorten
from halo_forge.verifiers.caches import HeaderCache
from halo_forge.verifiers.frameworks import cpp, java, javascript
from halo_forge.verifiers.frameworks.base import TestFramework, with_report
from halo_forge.verifiers.frameworks.cpp_headers import PROBE_ARGS, AnswerBeforeFramework, framework_includes
from halo_forge.verifiers.headers import (
    PREFIX_HEADER,
    TO_RESULT,
    leading_includes,
    may_affect_linker,
    mentions_only,
    read_added_names,
)
from halo_forge.verifiers.health import ToolchainHealth
from halo_forge.verifiers.joining import REPORT, Program, ProgramParts, SourceNames, split_tests
from halo_forge.verifiers.joining.libraries import check_javatuples
from halo_forge.verifiers.known_passes import forget_pass
from halo_forge.verifiers.loading import require_loadable
from halo_forge.verifiers.output_comparison import run_cases
from halo_forge.verifiers.shortcuts import repeated_errors
from halo_forge.verifiers.special_judge import checker_of, judge_interactive
from halo_forge.verifiers.static_memory import run_with_room, with_room_for_globals
from halo_forge.verifiers.toolchain import (
    CompiledLanguage,
    PrecompileSpec,
    Shortcut,
    Toolchain,
    c_library,
)
from halo_forge.verifiers.toolchain_files import ToolchainFiles
from halo_forge.verifiers.tools.launchers import Launchers

FRAMEWORKS = {
    Language.CPP: cpp.FRAMEWORKS,
    Language.JAVA: java.FRAMEWORKS,
    Language.JAVASCRIPT: javascript.FRAMEWORKS,
    Language.TYPESCRIPT: javascript.FRAMEWORKS,
}
_ONLY_COMPILED = "compiled; there is nothing to compare with"
_ARCHIVE = "made.tar"
# Shell scripts that run the compiler, and copy what it made to the result descriptor: RESULT_FD PRODUCT COMPILER...
_RUN_COMPILER = 'result=$1 made=$2; shift 2; test -x "$1" || exit 127; "$@" || exit'
_RETURN_FILE = f'{_RUN_COMPILER}; test -f "$made" || exit 0; exec cat "$made" >"/proc/self/fd/$result"'
_RETURN_DIRECTORY = f'{_RUN_COMPILER}; test -d "$made" || exit 0; exec tar -cf "/proc/self/fd/$result" "$made"'
_UNPACK_AND_RUN = f'tar -xf {_ARCHIVE} && exec "$@"'
_LINK_REPORT_AND_RUN = f'ln -s "$0" {REPORT} && exec "$@"'
_FRAMEWORK_COMPILE_S, _FRAMEWORK_RUN_S = 40.0, 3.0  # the CPU time that is added to the limits for a test framework
_NOT_FOUND = 127  # a shell's exit status
_MAX_ATTEMPTS = 3
_POSITION = re.compile(r"\.\w+(?:[:(]|:? (?:on )?line )\d")  # "main.c:3", "main.cs(3,1)", "main.sh: line 3"
_WARNING = re.compile(rb"\bwarning\b", re.I)
# Messages of compiler drivers when one of their processes was killed. A sample can make the compiler print the same
# text (with a pragma), so a match is only a reason to check again, not a proof.
_SUBPROCESS_KILLED = re.compile(
    rb"fatal error: (Killed|Terminated) signal terminated program|unable to execute command: (Killed|Terminated)"
    rb"|signal: (killed|terminated)|signal: (9|15)\b|terminated with signal (9|15)\b"
)


class CompileError(Exception):
    """The source does not compile. The message is the compiler's output, and `killed_by` any limit that it hit."""

    def __init__(self, message: str, killed_by: KilledBy | None = None) -> None:
        super().__init__(message)
        self.killed_by = killed_by


@dataclass(frozen=True, slots=True)
class CompiledVerifier:
    """Judges the languages in `specs` with one family of tools."""

    name: str
    specs: Mapping[Language, CompiledLanguage]
    context: JudgeContext
    toolchains: dict[Language, Toolchain] = field(default_factory=dict)  # of the languages that were prepared
    header_caches: dict[Language, HeaderCache] = field(default_factory=dict)  # of those that precompile headers
    _shortcuts: dict[Language, Shortcut] = field(default_factory=dict)
    _health: dict[Language, ToolchainHealth] = field(default_factory=dict)
    _test_errors: dict[str, str] = field(default_factory=dict)  # cache of `_error_in_tests`, by problem hash
    _details_without_answer: dict[str, str] = field(default_factory=dict)  # by problem hash
    _frameworks: dict[tuple[Language, str], Toolchain | str] = field(default_factory=dict)  # or why it does not work
    _second_tries: dict[tuple[Language, tuple[str, ...]], CompiledVerifier | None] = field(default_factory=dict)
    _set_up_lock: threading.Lock = field(default_factory=threading.Lock)
    _first_errors: str = ""  # in a second try, those of the first

    @property
    def languages(self) -> frozenset[Language]:
        return frozenset(self.specs)

    def prepare(self, languages: frozenset[Language]) -> dict[str, str]:
        versions: dict[str, str] = {}
        for language in sorted(languages & self.languages):
            require_parts(*parts_with(tool.name for tool in self.specs[language].tools))
            spec = self.specs[language].installed()
            spec = spec.configured(self.context.flags(spec.flags))
            toolchain = self.toolchains[language] = self._with_warm_files(Toolchain.find(spec))
            if spec.shortcut is not None:
                self._shortcuts.setdefault(language, spec.shortcut(self.context))
            self._require_working(spec)
            self_test = partial(self._self_test, spec)
            self._health[language] = ToolchainHealth(spec.compiler, toolchain.programs.values(), self_test)

            cache = HeaderCache.of(toolchain, self._compile_command(toolchain, spec.names_for(""), {}), self.context)
            if cache is not None:
                self.header_caches.setdefault(language, cache)
            versions |= toolchain.versions
        return versions

    def _self_test(self, spec: CompiledLanguage) -> Verdict:
        with on_failure(partial(forget_pass, spec)):
            verdict = self._verify(*self_test_of(spec))
        if not verdict.passed:
            forget_pass(spec)
        return verdict

    def _require_working(self, spec: CompiledLanguage) -> None:
        with convert_errors(JudgeError, to=ToolchainError, prefix=f"{spec.compiler} does not work in the sandbox"):
            verdict = self._self_test(spec)
        if not verdict.passed:
            flags = self.context.compile_flags
            if flags is None:
                cause = f"install it with: {spec.tools[0].install}"
            else:
                cause = say(f"[[--compile-flags {' '.join(flags)}]]")
            reason = next(iter(verdict.detail.splitlines()), "")
            raise ToolchainError(say(f"{spec.compiler} fails on a small correct program: {reason} (", cause, ")"))

    def toolchain_for_tests(self, problem: Problem) -> Toolchain:
        """The toolchain that runs a problem's tests. Raises `ToolchainError` if their framework does not work here."""
        reasons = []
        for framework in frameworks_of(problem):
            key = (problem.language, framework.name)
            with self._set_up_lock:
                if key not in self._frameworks:
                    self._frameworks[key] = self._try_framework(self.toolchains[problem.language], framework)
            if isinstance(found := self._frameworks[key], Toolchain):
                return found
            reasons.append(f"{framework.name} ({framework.install}), but {found}")
        if reasons:
            raise ToolchainError(f"the tests of {quote(problem.id)} need {reasons[0]}")
        return self.toolchains[problem.language].for_tests()

    def _try_framework(self, plain: Toolchain, framework: TestFramework) -> Toolchain | str:
        """The toolchain for a framework, or why it does not work."""
        prebuilt: list[ToolchainFiles] = []

        def prebuild(warm: PrecompileSpec) -> Path | None:
            if (files := self._open_files(plain, warm)) is None:
                return None
            prebuilt.append(files)
            return files.directory / warm.product

        spec = framework.adapt(plain.spec, prebuild)
        for tool in set(spec.tools) - set(plain.spec.tools):
            if shutil.which(tool.name) is None:
                return f"{tool.name} is not on the PATH"
        toolchain = self._with_warm_files(Toolchain.find(spec)).for_tests()
        toolchain = replace(toolchain, cached=(*toolchain.cached, *prebuilt))
        problem = Problem("self-test", "", spec.language, tests=framework.self_test)
        verdict = self._run_tests(toolchain, problem, Sample(problem.id, 0, ""), code="")
        return toolchain if verdict.passed else f"a small test fails: {broken_tests.first_error(verdict.detail)}"

    def verify(self, problem: Problem, sample: Sample) -> Verdict:
        """Compile one sample, run it on the problem's tests, and return the verdict."""
        verdict = self._verify(problem, sample)
        if verdict.passed:
            self._health[problem.language].note_pass(verdict)
        elif verdict.outcome is Outcome.COMPILE_ERROR:
            if not repeated_errors.start_alike(self._first_errors, verdict.detail):  # or the first try has checked it
                self.check_compiler(problem.language, verdict.detail)
        elif verdict.outcome is Outcome.RUNTIME_ERROR:
            self._health[problem.language].check(is_ordinary=True)

        if verdict.outcome is not Outcome.COMPILE_ERROR or self.context.compile_flags is not None:
            return verdict

        # The default flags come first, because published scores have them, and others break some programs.
        spec = self.specs[problem.language]
        flags = spec.flags if spec.second_try is None else spec.second_try(spec.flags, problem, verdict.detail)
        other = None if flags == spec.flags else self._with_flags(spec, flags)
        second = verdict if other is None else replace(other, _first_errors=verdict.detail).verify(problem, sample)
        errors = verdict.detail, second.detail
        keeps_errors = spec.keeps_first_errors(*errors) or repeated_errors.start_alike(*errors)
        return second if second.compiled or not keeps_errors else verdict

    def check_compiler(self, language: Language, errors: str) -> None:
        """After a compile that gave `errors`, raise `JudgeError` if the toolchain has stopped working."""
        self._health[language].check(is_ordinary=_POSITION.search(errors) is not None)

    def _with_flags(self, spec: CompiledLanguage, flags: tuple[str, ...]) -> CompiledVerifier | None:
        """A verifier with these default flags; ``None`` if they do not work on this machine."""
        key = (spec.language, flags)
        with self._set_up_lock:
            if key not in self._second_tries:
                specs = {spec.language: repeated_errors.for_second_try(spec, flags)}
                verifier = CompiledVerifier(self.name, specs, self.context)
                self._second_tries[key] = None
                with suppress(ToolchainError):
                    verifier.prepare(verifier.languages)
                    self._second_tries[key] = verifier
            return self._second_tries[key]

    def _verify(self, problem: Problem, sample: Sample) -> Verdict:
        code = extract_program(problem, sample)
        if isinstance(code, Refusal):
            return VerdictBuilder(sample).build(code.outcome, compiled=False, detail=code.detail)

        verify = self._verify_with_tests if problem.test_style is TestStyle.PROGRAM else self._verify_program
        verdict = verify(problem, sample, code)
        if verdict.compiled:
            return verdict
        others = (verify(problem, sample, shorter) for shorter in shorter_programs(problem, sample, code))
        return next((other for other in others if other.compiled), verdict)

    def _verify_program(self, problem: Problem, sample: Sample, code: str) -> Verdict:
        builder = VerdictBuilder(sample)
        toolchain = self.toolchains[problem.language]
        spec, is_interactive = toolchain.spec, problem.test_style is TestStyle.INTERACTIVE
        source = spec.complete(problem.program_of(code, sample.form))
        errors = ""
        if needs_no_main(problem, source, spec.lexer):
            whole = f"{source}\n{spec.tests.empty}\n" if spec.with_main is None else spec.with_main(source)
            names = spec.names_for(whole)
            try:
                _, builder.warned = self.compile(toolchain, names, _source_files(Program(whole, names)))
                return builder.build(Outcome.ACCEPTED, compiled=True, detail=_ONLY_COMPILED)
            except CompileError as error:
                # The unchanged source may still compile. Its errors may start with the missing main function or class.
                if spec.with_main is None or has_loose_methods(source, problem.language):
                    errors = str(error)

        program = Program(source, spec.names_for(source))
        inputs = [case.stdin for case in problem.cases] if spec.run and not is_interactive else []
        limits = run_limits(self.context, spec, problem, program.source)
        try:
            runs, files, builder.warned = self._build(toolchain, program, inputs, limits)
        except CompileError as error:
            errors = errors or str(error)
            return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=errors, errors=errors)

        if not problem.cases:
            return builder.build(Outcome.ACCEPTED, compiled=True, detail=_ONLY_COMPILED)
        if not spec.run:
            return builder.build(Outcome.ACCEPTED, compiled=True, detail="compiled; such programs can't be run here")
        if is_interactive:
            command = run_command(toolchain, program.names, files, "", limits)
            verdict = judge_interactive(self.context, problem, command, builder)
            require_loadable(self.context, command, verdict.detail)
            return verdict
        return run_cases(problem, limits, runs, builder, checker_of(self.context, problem))

    def _verify_with_tests(self, problem: Problem, sample: Sample, code: str) -> Verdict:
        with convert_errors(ToolchainError, to=JudgeError):
            toolchain = self.toolchain_for_tests(problem)
        verdict = self._run_tests(toolchain, problem, sample, code)
        if verdict.passed:
            inverted = forgery.with_comparisons_inverted(code, problem.language, (problem.prompt, problem.solution))
            second = verdict if inverted == code else self._run_tests(toolchain, problem, sample, inverted)
            if second.compiled and not second.passed:
                return replace(second, outcome=Outcome.WRONG_ANSWER, detail=forgery.ALWAYS_EQUAL, tests_passed=0)
            return verdict

        if not verdict.compiled and (reason := self._error_in_tests(toolchain, problem)):
            raise JudgeError(f"the tests of the problem do not compile with any answer: {reason}")
        for name in sorted(broken_tests.missing_imports(problem, verdict.detail)):
            if name in broken_tests.missing_imports(problem, self._detail_without_answer(toolchain, problem)):
                raise JudgeError(f"the tests of the problem need {quote(name)}, which is missing")
        syntax_error = broken_tests.syntax_error(verdict.detail)
        may_be_in_tests = syntax_error and syntax_error in self._detail_without_answer(toolchain, problem)
        if may_be_in_tests and not self._errors_without_tests(problem, sample, code):
            raise JudgeError(f"the tests of the problem do not compile with any answer: {syntax_error}")

        if not verdict.compiled and problem.wants_errors:  # the model will read `errors`, which must not quote tests
            errors = safe_errors.shared_error_lines(verdict.detail, self._errors_without_tests(problem, sample, code))
            return replace(verdict, errors=shorten(errors))
        return verdict

    def _run_tests(self, toolchain: Toolchain, problem: Problem, sample: Sample, code: str) -> Verdict:
        """Run the answer joined with its tests. It passes if it prints a secret marker, which only their end does.

        Without a framework, the tests count as one test.
        """
        builder, spec, marker = VerdictBuilder(sample), toolchain.spec, secrets.token_hex(16)
        program = spec.tests.join(ProgramParts.of(problem, sample, code, marker))
        limits = run_limits(self.context, spec, problem, program.source)
        try:
            runs, _, builder.warned = self._build(toolchain, program, [""], limits)
        except CompileError as error:
            check_javatuples(program.source, str(error))
            return builder.build(Outcome.COMPILE_ERROR, compiled=False, detail=str(error))

        execution = next(runs)
        outcome, detail = _outcome_of_tests(execution, limits, spec, marker)
        passed = int(outcome is Outcome.ACCEPTED)
        errors = "A hidden test fails."
        if problem.wants_errors and outcome is Outcome.RUNTIME_ERROR:
            errors += f"\n{safe_errors.crash_text(execution, problem.program_of(sample.text))}"
        verdict = builder.build(
            outcome, compiled=True, detail=detail, cpu_s=execution.cpu_s, passed=passed, total=1, errors=errors
        )
        if not spec.tests.writes_report:
            return verdict
        return with_report(verdict, execution.result.decode(errors="replace"), str(problem.tests), sample.text)

    def _detail_without_answer(self, toolchain: Toolchain, problem: Problem) -> str:
        """How the tests fail with an empty answer."""
        if problem.hash not in self._details_without_answer:
            verdict = self._run_tests(toolchain, replace(problem, entry_point=None), Sample(problem.id, 0, ""), code="")
            self._details_without_answer[problem.hash] = verdict.detail
        return self._details_without_answer[problem.hash]

    def _errors_without_tests(self, problem: Problem, sample: Sample, code: str) -> str:
        """The compiler's messages for the answer joined with empty tests, so that they can't quote the real tests."""
        toolchain = self.toolchains[problem.language].for_tests()
        tests_close_function, _ = split_tests(str(problem.tests))
        closing = "}\n" if tests_close_function else ""
        parts = replace(ProgramParts.of(problem, sample, code, "unused"), tests=closing + toolchain.spec.tests.empty)
        try:
            program = toolchain.spec.tests.join(parts)
            self.compile(toolchain, program.names, _source_files(program))
        except CompileError as error:
            return str(error)
        return ""

    def _error_in_tests(self, toolchain: Toolchain, problem: Problem) -> str:
        """The compiler's message if the problem's tests do not compile with any answer; otherwise empty.

        This is checked only for tests that close the prompt's function, by compiling them with a stub as its body.
        """
        stub = toolchain.spec.tests.stub
        if stub is None or not (problem.prompt_starts_program and str(problem.tests).lstrip().startswith("}")):
            return ""
        if problem.hash not in self._test_errors:
            sample = Sample(problem.id, 0, stub, SampleForm.COMPLETION)
            program = toolchain.spec.tests.join(ProgramParts.of(problem, sample, stub, secrets.token_hex(16)))
            try:
                self.compile(toolchain, program.names, _source_files(program))
                self._test_errors[problem.hash] = ""
            except CompileError as error:
                if error.killed_by is not None:  # a limit proves no error in the tests, so cache nothing
                    return ""
                self._test_errors[problem.hash] = str(error).partition("\n")[0]
        return self._test_errors[problem.hash]

    def _with_warm_files(self, toolchain: Toolchain) -> Toolchain:
        """Add the toolchain's "warm" files, which are built once and speed up every compile."""
        warm = toolchain.spec.warm
        if warm is None or (files := self._open_files(toolchain, warm)) is None:
            return toolchain
        return replace(toolchain, warm=files.directory / warm.product, cached=(files,))

    def _open_files(self, toolchain: Toolchain, warm: PrecompileSpec) -> ToolchainFiles | None:
        spec = replace(toolchain.spec, compile=warm.compile, product=warm.product)
        names = spec.names_for(warm.source)
        builder = replace(toolchain, spec=spec, cached=())
        command = self._compile_command(builder, names, {names.source: warm.source.encode()})

        tools, versions = sorted(toolchain.tools.items()), sorted(toolchain.versions.items())
        flags = spec.flags if "{flags}" in warm.compile else ()
        identity = repr((warm, flags, tools, versions, sorted(command.env.items()), c_library()))
        return ToolchainFiles.open(spec.compiler, identity, command, self.context)

    def _build(
        self, toolchain: Toolchain, program: Program, inputs: Sequence[str], limits: ResourceLimits
    ) -> tuple[Iterator[Execution], dict[str, bytes], bool]:
        """Compile a program. Return its runs on `inputs`, made on demand, its files, and whether the compiler warned.

        A language with `parses_before_running` is run on the first input before it is compiled: a successful run proves
        the syntax correct.
        """
        names, files, warned = program.names, _source_files(program), False

        def run(stdin: str) -> Execution:
            command = run_command(toolchain, names, files, stdin, limits)
            run_once = partial(run_with_room, self.context.run, source=program.source)
            execution = undefined_values.run_guarded(toolchain.spec.language, command, run_once)
            if execution.exit_code != 0:
                require_loadable(self.context, command, execution.stderr.decode(errors="replace"))
            return execution

        early_runs = []
        # Flags go only to the syntax check, so with flags it is never skipped.
        if toolchain.spec.parses_before_running and inputs and not toolchain.spec.flags:
            early_runs.append(run(inputs[0]))
        syntax_is_proven = early_runs and early_runs[0].killed_by is None and early_runs[0].exit_code == 0
        if not syntax_is_proven:
            files, warned = self._compile_guarded(toolchain, program)
        return chain(early_runs, map(run, inputs[len(early_runs) :])), files, warned

    def _compile_guarded(self, toolchain: Toolchain, program: Program) -> tuple[dict[str, bytes], bool]:
        """Like `compile`, with the guards of `undefined_values`. Errors and warnings are about the unchanged source."""
        spec = toolchain.spec
        guards = undefined_values.guard_flags(spec, program.source)

        def compile(source: str, *flags: str) -> tuple[dict[str, bytes], bool]:
            guarded = replace(toolchain, spec=replace(spec, flags=(*flags, *spec.flags)))
            try:
                return self.compile(guarded, program.names, _source_files(replace(program, source=source)))
            except CompileError as error:
                if undefined_values.PATTERN_FLAG not in flags or undefined_values.PATTERN_FLAG not in str(error):
                    raise
            return compile(source, *(flag for flag in flags if flag != undefined_values.PATTERN_FLAG))  # an old gcc

        files = None
        if (with_returns := undefined_values.with_made_up_returns(spec, program.source)) != program.source:
            with suppress(CompileError):
                files, _ = compile(with_returns, *guards, "-w")
        if files is not None and "-w" in spec.flags:
            return files, False
        unchanged_files, warned = compile(program.source, *guards)
        return files or unchanged_files, warned

    def compile(
        self, toolchain: Toolchain, names: SourceNames, files: dict[str, bytes]
    ) -> tuple[dict[str, bytes], bool]:
        """The files needed to run the program, and whether the compiler warned. Raises `CompileError` on failure."""
        needed: tuple[Launchers | ToolchainFiles, ...] = (*toolchain.launchers, *toolchain.cached)
        for _ in range(_MAX_ATTEMPTS):
            editions = {cached: cached.restore() for cached in needed}
            try:
                return self._compile(toolchain, names, files)
            except (CompileError, JudgeError):
                if all(cached.is_intact(edition) for cached, edition in editions.items()):
                    raise
        raise JudgeError(f"the cached files of {toolchain.spec.compiler} are deleted again and again")

    def _compile(
        self, toolchain: Toolchain, names: SourceNames, files: dict[str, bytes]
    ) -> tuple[dict[str, bytes], bool]:
        spec = toolchain.spec
        command = self._compile_command(toolchain, names, files)
        execution = self._compile_fast(toolchain, names, command) or self._compile_normally(toolchain, command)
        # Some compilers use stdout for their messages.
        output = (execution.stderr + b"\n" + execution.stdout).decode(errors="replace").strip()
        if (failed := failure(execution, command.limits)) is not None:
            if execution.killed_by is None and execution.signal == SIGKILL:
                raise JudgeError(f"{spec.compiler} was killed, and not by halo-forge")
            if execution.exit_code == _NOT_FOUND:
                raise JudgeError(f"{spec.compiler} could not be started: {output}")
            if execution.killed_by is not None:
                _, exceeded = limit_failure(execution.killed_by, command.limits)
                raise CompileError(f"the compiler {exceeded}\n{output}", execution.killed_by)
            raise CompileError(output or failed[1])
        counts_warnings = self.context.compile_flags is not None or not spec.ignores_default_warnings
        warned = counts_warnings and _WARNING.search(execution.stderr + execution.stdout) is not None
        if not spec.product:  # the source was only checked
            return files, warned
        if not execution.result:
            raise CompileError(f"{spec.compiler} made no program of it\n{output}")
        file_name = _ARCHIVE if spec.product.endswith("/") else spec.product  # a directory comes as a tar file
        return {file_name: execution.result}, warned

    def _compile_fast(self, toolchain: Toolchain, names: SourceNames, command: Command) -> Execution | None:
        """Compile in a quicker way than `command`; ``None`` if there is none, or it might change the result."""
        if toolchain.has_warm_files and (shortcut := self._shortcuts.get(toolchain.spec.language)) is not None:
            return shortcut.compile(toolchain, names, command)
        with suppress(JudgeError):  # the directory of the headers may have been deleted
            return self._compile_with_headers(toolchain, names, command)
        return None

    def _compile_with_headers(self, toolchain: Toolchain, names: SourceNames, command: Command) -> Execution | None:
        cache, source = self.header_caches.get(toolchain.spec.language), command.files[names.source]
        if cache is None or may_affect_linker(source):
            return None
        compiler, *arguments = toolchain.argv(toolchain.spec.compile, names, command.limits)
        command = replace(command, argv=(compiler, *cache.fast_args, *arguments, *TO_RESULT))
        if self._repeats_first_error(cache, toolchain, command):
            raise CompileError(self._first_errors)

        guarded = framework_includes(toolchain.spec)
        answer = AnswerBeforeFramework.of(source, guarded) if guarded else None
        if answer is not None and (execution := self._compile_framework_first(cache, answer, names, command)):
            return execution

        with cache.lease(leading_includes(source, guarded)) as directory:
            if directory is None and not cache.fast_args:
                return None
            execution = self.context.run(_with_header(command, directory))
        if execution.killed_by is not None:
            return None
        if execution.exit_code == 0:
            return execution if execution.result else None
        is_error_in_source = execution.exit_code == 1 and mentions_only(names.source, execution.stderr)
        return execution if is_error_in_source else None

    def _repeats_first_error(self, cache: HeaderCache, toolchain: Toolchain, command: Command) -> bool:
        if toolchain.spec.language is not Language.CPP or not repeated_errors.is_worth_checking(self._first_errors):
            return False
        with cache.lease(repeated_errors.WHOLE_LIBRARY) as directory:
            check = replace(command, argv=(*command.argv, *repeated_errors.CHECK_ARGS))
            errors = self.context.run(_with_header(check, directory)).stderr.decode(errors="replace")
        return repeated_errors.start_alike(self._first_errors, errors)

    def _compile_framework_first(
        self, cache: HeaderCache, answer: AnswerBeforeFramework, names: SourceNames, command: Command
    ) -> Execution | None:
        """Compile with the tests' includes precompiled too; ``None`` if that fails, or the answer may gain from it."""
        with cache.lease(answer.all_includes) as directory:
            added = None if directory is None else read_added_names(directory)
            if added is None or answer.uses_any(added):
                return None

            probe = replace(command, argv=(*command.argv, *PROBE_ARGS), files={names.source: answer.probe})
            with cache.lease(leading_includes(answer.text)) as own_directory:
                if not answer.compiles_alone(self.context.run(_with_header(probe, own_directory)).stderr):
                    return None
            execution = self.context.run(_with_header(command, directory))
        return execution if execution.killed_by is None and execution.exit_code == 0 and execution.result else None

    def _compile_normally(self, toolchain: Toolchain, command: Command) -> Execution:
        spec = toolchain.spec
        execution = self.context.run(command)
        if _subprocess_was_killed(execution):
            execution = self.context.run(command)  # retry once
            # A sample can fake the message, but the self-test program does not, so it shows whether the kill is real.
            names = spec.names_for(spec.self_test)
            self_test = self._compile_command(toolchain, names, {names.source: spec.self_test.encode()})
            if _subprocess_was_killed(execution) and _subprocess_was_killed(self.context.run(self_test)):
                raise JudgeError(f"{spec.compiler}, or a part of it, is killed again and again, and not by halo-forge")
        return execution

    def _compile_command(self, toolchain: Toolchain, names: SourceNames, files: Mapping[str, bytes]) -> Command:
        spec = toolchain.spec
        limits = self.context.compile_limits(address_space=False)  # linkers have threads
        if not toolchain.has_warm_files:
            limits = toolchain.with_time_to_warm_up(limits)
        if spec.tests.writes_report:
            limits = replace(limits, cpu_s=limits.cpu_s + _FRAMEWORK_COMPILE_S)
        script = _RUN_COMPILER
        if spec.product:
            script = _RETURN_DIRECTORY if spec.product.endswith("/") else _RETURN_FILE
        compiler = toolchain.command(spec.compile, spec.compile_env, names, limits)
        show_once(f"the command of {spec.compiler}", lambda: shlex.join(compiler.argv))
        argv = ("/bin/sh", "-c", script, "compile", RESULT_FD, spec.product, *compiler.argv)
        read_only = (*compiler.read_only, *(cached.directory for cached in toolchain.cached))
        return replace(compiler, argv=argv, files=files, wants_result=True, read_only=read_only)


def self_test_of(spec: CompiledLanguage) -> tuple[Problem, Sample]:
    """A problem, and a small answer that passes if the toolchain works."""
    problem = Problem(id="self-test", prompt="", language=spec.language, cases=(Case("", "ready\n"),))
    return problem, Sample(problem.id, 0, spec.self_test, SampleForm.COMPLETION)


def frameworks_of(problem: Problem) -> list[TestFramework]:
    """The frameworks that can run a problem's `TestStyle.PROGRAM` tests, the best one first. Plain tests have none."""
    return [framework for framework in FRAMEWORKS.get(problem.language, ()) if framework.recognises(str(problem.tests))]


def run_limits(context: JudgeContext, spec: CompiledLanguage, problem: Problem, source: str) -> ResourceLimits:
    """The limits for a program of this toolchain that answers `problem`."""
    limits = context.run_limits(problem, source, address_space=spec.address_space, stack_mb=spec.stack_mb)
    if spec.tests.writes_report:
        limits = replace(limits, cpu_s=limits.cpu_s + _FRAMEWORK_RUN_S)
    return replace(limits, has_shadow_memory=spec.has_shadow_memory)


def run_command(
    toolchain: Toolchain, names: SourceNames, files: Mapping[str, bytes], stdin: str, limits: ResourceLimits
) -> Command:
    """The command that runs a program with an input; `files` are those that `CompiledVerifier.compile` returned."""
    spec = toolchain.spec
    command = toolchain.command(spec.run, spec.run_env, names, with_room_for_globals(limits, files.values()))
    argv = command.argv
    if _ARCHIVE in files:
        argv = ("/bin/sh", "-c", _UNPACK_AND_RUN, "run", *argv)
    if spec.tests.writes_report:
        argv = ("/bin/sh", "-c", _LINK_REPORT_AND_RUN, RESULT_PATH, *argv)
    needs_tools = spec.run[0].startswith("{")  # "{node}", as opposed to "./program"
    return replace(
        command,
        argv=argv,
        files=files,
        stdin=stdin.encode("utf-8", "surrogatepass"),
        wants_result=spec.tests.writes_report,
        read_only=toolchain.read_only if needs_tools else spec.run_directories,
    )


def _with_header(command: Command, directory: Path | None) -> Command:
    """A compiler's command that reads the precompiled header in `directory` first, if there is one."""
    if directory is None:
        return command
    compiler, *arguments = command.argv
    argv = (compiler, "-include", str(directory / PREFIX_HEADER), *arguments)
    # Make the directory of all headers visible, so that one zygote can serve compiles with any of them.
    return replace(command, argv=argv, read_only=(*command.read_only, directory.parent))


def _source_files(program: Program) -> dict[str, bytes]:
    source = program.source.encode("utf-8", "replace")
    return {program.names.source: source, **{name: text.encode() for name, text in program.extra_files.items()}}


def _outcome_of_tests(
    execution: Execution, limits: ResourceLimits, spec: CompiledLanguage, marker: str
) -> tuple[Outcome, str]:
    failed = failure(execution, limits)
    if failed is None:
        if marker.encode() in execution.stdout:
            return Outcome.ACCEPTED, ""
        return Outcome.RUNTIME_ERROR, "the program ended before its tests did"
    outcome, detail = failed
    ended_itself = execution.signal in (None, signal.SIGABRT)  # C's assert aborts
    output = execution.stdout + b"\n" + execution.stderr
    with_stdout = f"{detail}\n{execution.stdout.decode(errors='replace')}"
    if outcome is Outcome.RUNTIME_ERROR and ended_itself and spec.tests.failed_assertion.search(output):
        return Outcome.WRONG_ANSWER, with_stdout
    return outcome, with_stdout if spec.tests.writes_report else detail  # GoogleTest prints which test it has started


def _subprocess_was_killed(execution: Execution) -> bool:
    killed = execution.signal == SIGKILL or _SUBPROCESS_KILLED.search(execution.stderr) is not None
    return execution.killed_by is None and killed
