"""The frozen data types that lead from a problem to a verdict.

A `Problem` gets a `Sample`, a sample gets a `Verdict`, and `halo_forge.result` is built from these. Everything here is
plain data from the standard library: nothing is read, run or printed. Values are validated once, where they enter the
program (`halo_forge.problems`, `halo_forge.store`, `halo_forge.cli`). Inside, these types are trusted.

Name suffixes give the units: ``_s`` seconds, ``_mb`` mebibytes, ``_bytes`` bytes. ``None`` means "not known" or "not
measured", never zero.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Container, Iterable, Iterator, Mapping, MutableSet
from dataclasses import dataclass, field, fields, replace
from enum import StrEnum
from functools import cached_property
from typing import Any

from halo_forge.episode import Episode
from halo_forge.languages import Language as Language  # re-exported, because other modules import it from here
from halo_forge.project import PLACEHOLDER, Blank, Instance, Project, RepositoryFunction
from halo_forge.usage import HasUsage, Usage
from halo_forge.work import Work

UNCATEGORIZED = "uncategorized"  # shown as the category of problems that have none


class TestStyle(StrEnum):
    """How a problem decides whether a program is right."""

    __test__ = False  # keep pytest from collecting this class as a test

    COMPILE = "compile"  # no tests: the program only has to compile
    OUTPUT = "output"  # run the program and compare its standard output
    CHECKER = "checker"  # run the program, and let a checker judge its output
    INTERACTIVE = "interactive"  # run the program in a dialogue with an interactor
    ASSERTS = "asserts"  # Python: assertions that call the program
    PYTEST = "pytest"  # Python: a file of pytest tests that imports the program
    UNITTEST = "unittest"  # Python: a file of unittest test cases that imports the program
    PROGRAM = "program"  # the tests are appended to the program: a main function with assertions
    CUSTOM = "custom"  # a user-supplied command checks the program
    PROJECT = "project"  # the answer changes files of a project, whose own tests run


class Framework(StrEnum):
    """The test framework of a Python problem."""

    ASSERTS = "asserts"
    PYTEST = "pytest"
    UNITTEST = "unittest"


class Match(StrEnum):
    """How a program's output is compared with the expected output."""

    EXACT = "exact"  # byte for byte
    LINES = "lines"  # ignores trailing spaces on lines and newlines at the end of the text
    TOKENS = "tokens"  # compares whitespace-separated tokens, however they are spread over lines
    NUMERIC = "numeric"  # the same tokens on each line, where numbers may differ by a tolerance
    DECIMALS = "decimals"  # like LiveCodeBench: line by line, and lines that hold only numbers are compared as numbers
    FLOATS = "floats"  # like Kattis: compares tokens, and numbers may differ by a tolerance
    FRACTIONS = "fractions"  # like FLOATS, but two integers have to be equal


class Convention(StrEnum):
    """How a checker or an interactor is called, and how it gives its verdict (docs/reference/checkers.md)."""

    KATTIS = "kattis"  # INPUT EXPECTED FEEDBACK_DIR, with the output on stdin; exit status 42 or 43
    TESTLIB = "testlib"  # INPUT OUTPUT EXPECTED; exit status 0 is right
    OPEN_R1 = "open-r1"  # INPUT EXPECTED OUTPUT; prints 1 or 100 if it is right
    FUNCTION = "function"  # a Python function of the texts (input, output, expected)


class SampleForm(StrEnum):
    """The form of a sample's text."""

    SOLUTION = "solution"  # an answer that contains a whole program, perhaps with prose around it
    COMPLETION = "completion"  # the continuation of the problem's prompt, character for character
    PROGRAM = "program"  # exactly the program: nothing is extracted from it or added to it
    PATCH = "patch"  # exactly a patch of a project, as `git diff --binary` writes it: nothing is extracted from it


class PromptStyle(StrEnum):
    """How a model is prompted with a problem."""

    AUTO = "auto"
    CHAT = "chat"
    COMPLETION = "completion"


class FinishReason(StrEnum):
    """Why a model stopped generating."""

    STOP = "stop"  # the model ended its answer, or reached a stop sequence
    CODE = "code"  # ``--stop-after-code`` ended the answer after its program
    LENGTH = "length"  # the token limit was reached
    CONTEXT = "context"  # the prompt did not fit, so nothing was generated
    FILTERED = "content_filter"  # a hosted server cut or withheld the answer
    ERROR = "error"  # the server returned no answer from the model, so the sample gets no verdict
    REFUSED = "refused"  # a working server kept answering with an error, which the model's own text may have caused
    UNKNOWN = "unknown"  # the file or the server does not say


class Anomaly(StrEnum):
    """A way in which a server's answer is not what was asked for. The answer is still judged."""

    OTHER_MODEL = "other_model"  # clearly not the model that was named
    PROMPT_CUT = "prompt_cut"  # the server dropped a part of the prompt to fit its context
    CONTEXT_FULL = "context_full"  # the server's context ended the answer before the token limit did
    THOUGHT_ANYWAY = "thought_anyway"  # the model thought although thinking was switched off
    TOKENS_ESTIMATED = "tokens_estimated"  # the stream was closed before the server had sent its token counts


class Outcome(StrEnum):
    """The result of judging one sample. Only `ACCEPTED` is a pass."""

    ACCEPTED = "accepted"
    WRONG_ANSWER = "wrong_answer"
    RUNTIME_ERROR = "runtime_error"
    TIME_LIMIT = "time_limit"
    MEMORY_LIMIT = "memory_limit"
    OUTPUT_LIMIT = "output_limit"
    COMPILE_ERROR = "compile_error"
    NO_CODE = "no_code"
    BAD_EDIT = "bad_edit"  # a change to a project's files can't be applied
    JUDGE_ERROR = "judge_error"  # the fault of halo-forge or the machine, never the model's: excluded from every rate


class Feedback(StrEnum):
    """How much a model is told about its failed answer before the next try (docs/reference/tries.md)."""

    ERRORS = "errors"  # reveals nothing about the hidden tests
    FULL = "full"  # also the failed test, with its input and what it expects


class KilledBy(StrEnum):
    """The limit that ended a run before the program finished."""

    CPU = "cpu"
    WALL = "wall"
    MEMORY = "memory"
    OUTPUT = "output"
    FILES = "files"  # only in sandboxes without a size-limited file system, where the writes would fail instead


@dataclass(frozen=True, slots=True)
class Limits:
    """Resource limits for one sample. The result file records them, because they affect verdicts."""

    compile_cpu_s: float = 20.0
    compile_memory_mb: int = 2048
    cpu_s: float = 5.0
    memory_mb: int = 512
    output_bytes: int = 4 * 1024 * 1024  # for stdout and stderr each
    file_mb: int = 64  # largest single file; the total size of /tmp is limited too
    processes: int = 64


@dataclass(frozen=True, slots=True)
class LimitOverrides:
    """A problem's own limits; ``None`` keeps the run's limit."""

    cpu_s: float | None = None
    memory_mb: int | None = None
    processes: int | None = None
    output_bytes: int | None = None

    def apply(self, limits: Limits) -> Limits:
        """The run's `limits`, overridden by this problem's own."""
        given = {f.name: v for f in fields(self) if (v := getattr(self, f.name)) is not None}
        return replace(limits, **given)


@dataclass(frozen=True, slots=True)
class SamplingOverrides:
    """A problem's own sampling settings; ``None`` keeps the run's setting.

    Stop sequences are in `Problem.stop`.
    """

    temperature: float | None = None
    top_p: float | None = None
    max_tokens: int | None = None
    system_prompt: str | None = None


@dataclass(frozen=True, slots=True)
class OutputComparison:
    """How a problem's output is compared with the expected output.

    Attributes:
        tolerance: for `Match.NUMERIC`: the largest allowed difference. It is relative to the expected number if that is
            above 1, otherwise absolute. With 0, only equal numbers match, such as 1 and 1.0.
        case_sensitive: whether ``YES`` and ``Yes`` differ.
        relative_tolerance: for `Match.FLOATS` and `Match.FRACTIONS`, where `tolerance` is absolute. Meeting one of the
            two is enough.
    """

    match: Match = Match.LINES
    tolerance: float = 0.0
    case_sensitive: bool = True
    relative_tolerance: float = 0.0


Comparison = OutputComparison  # its former name, which plug-ins may import


@dataclass(frozen=True, slots=True)
class CustomTest:
    """A user's command that judges an answer (contract: docs/reference/tests.md).

    Attributes:
        command: run with ``/bin/sh -c``.
        files: text files, by name, that are placed in its working directory beside the answer.
    """

    command: str
    files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Checker:
    """A problem's program that judges an answer's output or, as an interactor, talks to the answer.

    Attributes:
        files: its sources, by name.
        main: the file that is started, whose extension names the language. ``run`` is a script, which a script
            ``build`` may have to prepare.
        args: further arguments, after those of the convention.
        function: the name of the function, for `Convention.FUNCTION`.
    """

    convention: Convention
    files: Mapping[str, str] = field(hash=False)
    main: str
    args: tuple[str, ...] = ()
    function: str | None = None


@dataclass(frozen=True, slots=True)
class Case:
    """One run of a program: its input and the output that it has to print.

    With a checker, that output is only one of the correct ones. With an interactor, both texts are given to the
    interactor.

    Attributes:
        args: further arguments of the checker or interactor, for this case.
        full_score: the points needed to pass, if the checker or interactor gives points.
        comparison: replaces the problem's comparison for this case.
    """

    stdin: str
    expected_output: str
    args: tuple[str, ...] = ()
    full_score: float | None = None
    comparison: OutputComparison | None = None


@dataclass(frozen=True, slots=True)
class Submission:
    """A program whose verdict is published with its problem, for ``data check``.

    Attributes:
        name: for example ``wrong_answer/greedy.cc``.
        language: ``None`` if halo-forge can't run it.
        expected: the outcomes that agree with the published verdict.
    """

    name: str
    language: Language | None
    source: str
    expected: tuple[Outcome, ...]


@dataclass(frozen=True, slots=True)
class Turn:
    """An earlier try at a problem: the `Sample.text` that failed, and the message that the model got in reply."""

    answer: str
    feedback: str
    finish_reason: FinishReason = FinishReason.UNKNOWN


@dataclass(frozen=True)
class Problem:
    """A prompt for a model, and a way to judge its answers.

    Attributes:
        id: unique within its set.
        prompt: the question for the model, or the code that it has to continue.
        language: the language of the answer.
        category: for the breakdown by category; ``None`` is shown as `UNCATEGORIZED`.
        concept: the skill that the problem teaches. A split never puts problems of one concept on both sides.
        difficulty: free text, shown by ``data show``.
        cases: runs with their expected output (`TestStyle.OUTPUT`), compared according to `comparison`.
        tests: for Python, the source of a test suite for `framework`. For other languages, the end of the program
            (`TestStyle.PROGRAM`); if the prompt is code, it follows the completion.
        entry_point: the function under test.
        custom: the user's own test (`TestStyle.CUSTOM`).
        preamble: for Python, source that is executed before the solution, which may use its names.
        prompt_is_code: whether the prompt is the start of the program (as in HumanEval), not a request in prose.
        stop: stop sequences for completions, unless the user gives others.
        sampling: this problem's own sampling settings.
        solution: a reference answer, for ``data check`` and as an example for other problems.
        solution_form: the form of `solution`.
        limits: this problem's own limits.
        fault: why no answer to this problem can be judged, or ``None``. Its samples become `Outcome.JUDGE_ERROR`.
        limit_per_test: whether the time limit applies to each test separately. `tests` are then bare asserts, one on
            each line.
        any_language: whether an answer is judged in the language of its code block; `language` is the one asked for.
        in_process: for Python, whether the tests run in the solution's process. They can then patch and observe it, but
            a solution can also forge a pass.
        checker: judges the output of each case, instead of `comparison`.
        interactor: talks to the program in each case. A `checker` then judges what the interactor wrote (testlib).
        submissions: programs with published verdicts.
        stop_at_first_failure: whether the tests after one that failed are left out, for all-or-nothing rewards. They
            count as not passed.
        project: the files that an answer changes, with their tests (`TestStyle.PROJECT`). `prompt` shows them.
        blank: the function that `project` lacks.
        instance: the commit that an answer changes, with its tests (`TestStyle.PROJECT`), in place of a `project`.
        texts: the texts of the data set from which `prompt` was made, for the prompts of other harnesses.
        history: the earlier tries of the one sample that answers this copy of the problem, oldest first.
        wants_errors: whether a failure's verdict should have `Verdict.errors`, because another try may follow.
        metadata: where the problem comes from; no part of its hash. A task from a repository's history has
            ``repository``. One that was made from a commit also has ``commit``, ``date``, and ``commit_order``, which
            is smaller for the commit's ancestors.
        own_work: the `work` of any other kind of task. Only the released kinds have fields of their own.
        prompt_seems_code: whether the prompt is plainly the start of the program, although its file does not say so.
        suffix: the code after the answer, which then fills the gap between `prompt` and this (fill-in-the-middle).
        group: problems of one group count as one observation in intervals and comparisons.
        shared_characters: the length of the start of `prompt` that other problems have too.
        prompt_tokens: the length of a prompt that is long on purpose. A model whose context is too short for it does
            not fail; the problem is left out.
    """

    id: str
    prompt: str
    language: Language
    category: str | None = None
    difficulty: str | None = None
    cases: tuple[Case, ...] = ()
    comparison: OutputComparison = OutputComparison()
    tests: str | None = None
    framework: Framework = Framework.ASSERTS
    entry_point: str | None = None
    custom: CustomTest | None = None
    preamble: str | None = None
    prompt_is_code: bool = False
    stop: tuple[str, ...] = ()
    sampling: SamplingOverrides = SamplingOverrides()
    solution: str | None = None
    solution_form: SampleForm = SampleForm.SOLUTION
    limits: LimitOverrides = field(default_factory=LimitOverrides)
    concept: str | None = None
    fault: str | None = None
    limit_per_test: bool = False
    texts: Mapping[str, str] = field(default_factory=dict, hash=False)
    in_process: bool = False
    stop_at_first_failure: bool = False
    checker: Checker | None = None
    interactor: Checker | None = None
    submissions: tuple[Submission, ...] = ()
    any_language: bool = False
    project: Project | None = None
    history: tuple[Turn, ...] = ()
    wants_errors: bool = False
    blank: Blank | None = None
    instance: Instance | None = None
    metadata: Mapping[str, str | int] = field(default_factory=dict, compare=False)
    own_work: Work | None = None
    prompt_seems_code: bool = False
    suffix: str | None = None
    group: str | None = None
    shared_characters: int = 0
    prompt_tokens: int | None = None

    @property
    def prompt_starts_program(self) -> bool:
        """Whether the prompt is the start of the program, as its file says or as its text shows."""
        return self.prompt_is_code or self.prompt_seems_code

    def program_of(self, text: str, form: SampleForm = SampleForm.COMPLETION) -> str:
        """The whole program for an answer's code. This is the one place that joins the prompt and a completion."""
        if form is not SampleForm.COMPLETION:
            return text
        if self.suffix is not None and self.blank is not None:
            return text.join(self.around_body())  # the whole file, of which the model saw a part
        return self.prompt + text + (self.suffix or "")

    def around_body(self) -> tuple[str, str]:
        """The text of its file before and after the body that a repository's function lacks."""
        assert self.project is not None
        assert self.blank is not None
        lines = self.project.files[self.project.editable[0]].split("\n")
        at = next(at for at in range(self.blank.line, len(lines)) if lines[at].strip() == PLACEHOLDER)
        # The suffix starts with the body's last line break, so that an answer need not end with one.
        return "\n".join([*lines[:at], ""]), "\n".join(["", *lines[at + 1 :]])

    def given_code(self, form: SampleForm) -> str | None:
        """The start of the program that the problem gives to an answer of this form; ``None`` if there is none."""
        return self.prompt if self.prompt_starts_program or form is SampleForm.COMPLETION else None

    @property
    def reference_program(self) -> str | None:
        """The reference `solution` as a whole, with the code of the prompt if it continues that."""
        return None if self.solution is None else self.program_of(self.solution, self.solution_form)

    @property
    def work(self) -> Work | None:
        """The tree that an answer changes, with its tests; ``None`` if the answer is a program of its own."""
        if self.project is not None and self.blank is not None:
            return RepositoryFunction(self.project, self.blank)
        return self.project or self.instance or self.own_work

    @property
    def is_tree(self) -> bool:
        """Whether an answer changes files, instead of being a program of its own."""
        return self.work is not None

    @property
    def needs_agent(self) -> bool:
        """Whether an answer changes files that `prompt` does not show, so that a model has to look for itself."""
        return (work := self.work) is not None and work.needs_agent

    @property
    def test_style(self) -> TestStyle:
        """How an answer is judged."""
        if self.is_tree:
            return TestStyle.PROJECT
        if self.custom is not None:
            return TestStyle.CUSTOM
        if self.tests is not None:
            return TestStyle(self.framework) if self.language is Language.PYTHON else TestStyle.PROGRAM
        if not self.cases:
            return TestStyle.COMPILE
        if self.interactor is not None:
            return TestStyle.INTERACTIVE
        return TestStyle.OUTPUT if self.checker is None else TestStyle.CHECKER

    def in_try(self, history: tuple[Turn, ...] = ()) -> Problem:
        """A copy of the problem for one try of a sample: it has the earlier tries, and asks for error feedback."""
        copy = object.__new__(type(self))  # `replace` would load tests that are on disk, and lose the hash
        vars(copy).update(vars(self), hash=self.hash, history=history, wants_errors=True)
        return copy

    @property
    def shares_process(self) -> bool:
        """Whether the tests run in the answer's process, where it can forge a pass. A project's own commands do."""
        return self.in_process or ((work := self.work) is not None and work.shares_process)

    @cached_property  # a run asks several times, and tests may have many megabytes
    def hash(self) -> str:
        """SHA-256 (first 16 hex digits) of everything that affects a verdict or a generation.

        Seeds are derived from it and runs are resumed by it, so the hash of a problem must never change. That is why
        every field is named here, and why a new one may enter only when it is set.

        Category, concept, difficulty, the reference solution and submissions are left out, because they affect no
        verdict. `fault` is left out because it contains the file's name, and `texts` because the prompt repeats them.
        `history` is left out because it belongs to one sample and does not make this a different problem.
        The output limit is left out because Kattis packages had their hashes before that limit was read, and
        `prompt_seems_code` for the same reason. `group`, `shared_characters` and `prompt_tokens` only describe
        the prompt.
        """
        comparison = _pick(self.comparison, "match", "tolerance")
        if not self.comparison.case_sensitive:
            comparison["case_sensitive"] = False
        comparison |= _unless(0, relative_tolerance=self.comparison.relative_tolerance)
        sampling = _pick(self.sampling, "temperature", "top_p", "max_tokens", "system_prompt")
        content = {
            **_pick(self, "id", "prompt", "language"),
            "limits": _pick(self.limits, "cpu_s", "memory_mb") | _unless(None, processes=self.limits.processes),
            **_unless([], cases=list(map(_of_case, self.cases))),
            **_unless(None, checker=_of_checker(self.checker), interactor=_of_checker(self.interactor)),
            **_unless({"match": Match.LINES, "tolerance": 0}, comparison=comparison),
            **_unless(dict.fromkeys(sampling), sampling=sampling),
            **_unless(None, custom=self.custom and _pick(self.custom, "command", "files")),
            **_unless(None, project=self.work and self.work.identity()),
            **_unless(None, blank=self.blank and _pick(self.blank, "name", "line", "roots")),
            **_unless(None, tests=self.tests, entry_point=self.entry_point, preamble=self.preamble, suffix=self.suffix),
            **_unless(Framework.ASSERTS, framework=self.framework),
            **_unless(False, prompt_is_code=self.prompt_is_code, limit_per_test=self.limit_per_test),
            **_unless(False, any_language=self.any_language),
            **_unless((), stop=self.stop),
            **_unless(False, in_process=self.in_process, stop_at_first_failure=self.stop_at_first_failure),
        }
        return hashlib.sha256(json.dumps(content, sort_keys=True, ensure_ascii=True).encode()).hexdigest()[:16]


def _of_case(case: Case) -> JSONObject:
    rare = {**_unless((), args=case.args), **_unless(None, full_score=case.full_score)}
    if case.comparison is not None:
        rare["comparison"] = _pick(case.comparison, "match", "tolerance", "case_sensitive", "relative_tolerance")
    return {**_pick(case, "stdin", "expected_output"), **rare}


def _of_checker(checker: Checker | None) -> JSONObject | None:
    return None if checker is None else _pick(checker, "convention", "files", "main", "args", "function")


def _pick(value: object, *names: str) -> JSONObject:
    return {name: getattr(value, name) for name in names}


def _unless(default: object, **values: object) -> JSONObject:
    return {name: value for name, value in values.items() if value != default}


@dataclass(frozen=True, slots=True)
class Sample(HasUsage):
    """One answer of a model to one problem.

    Attributes:
        index: 0, 1, … within its problem.
        n_tokens: number of generated tokens; ``None`` if the engine or the file does not say.
        think_tokens: generated tokens that belong to the thinking before the answer, tags included; ``None`` if
            unknown.
        prompt_tokens: number of tokens of the rendered prompt.
        token_ids: the generated tokens, if the engine returns them.
        seed: the seed of this individual sample.
        reasoning: the thinking before the answer, if a server returned it apart from `text`.
        model: the model that a server's reply names, followed by the provider if a gateway names one.
        error: why the server gave no answer (`FinishReason.ERROR`).
        feedback: for a later try, the message that the model received about its previous try.
        cached_tokens: the prompt tokens that came from a cache; ``None`` if the engine does not say.
        episode: an agent's transcript. `text` is then its patch or file, and the token counts are sums over its steps.
        cache_write_tokens: the prompt tokens that a service wrote to its cache, and charges more for.
        refusal: the words with which the server kept refusing this answer, or the next step of this episode.
    """

    problem_id: str
    index: int
    text: str
    form: SampleForm = SampleForm.SOLUTION
    finish_reason: FinishReason = FinishReason.UNKNOWN
    n_tokens: int | None = None
    prompt_tokens: int | None = None
    token_ids: tuple[int, ...] | None = None
    seed: int | None = None
    think_tokens: int | None = None
    reasoning: str | None = None
    model: str | None = None
    anomalies: tuple[Anomaly, ...] | None = None
    error: str | None = None
    feedback: str | None = None
    cached_tokens: int | None = None
    episode: Episode | None = None
    cache_write_tokens: int | None = None
    refusal: str | None = None

    @property
    def key(self) -> SampleKey:
        """The sample's unique key within its run."""
        return (self.problem_id, self.index)


SampleKey = tuple[str, int]
_BLOCK = 1024  # indices that share one integer in `SampleKeys`; a file may give a sample any index, however large


class SampleKeys(MutableSet[SampleKey]):
    """A set of sample keys that needs one bit per sample, where a `set` needs about a hundred bytes.

    While one thread changes it, others may ask whether it has a key.
    """

    def __init__(self, keys: Iterable[SampleKey] = ()) -> None:
        self._bits: dict[tuple[str, int], int] = {}  # by problem and block
        for key in keys:
            self.add(key)

    def __contains__(self, key: Any) -> bool:
        block, bit = divmod(key[1], _BLOCK)
        return bool(self._bits.get((key[0], block), 0) >> bit & 1)

    def __iter__(self) -> Iterator[SampleKey]:
        for (problem_id, block), bits in self._bits.items():
            yield from ((problem_id, block * _BLOCK + bit) for bit in range(bits.bit_length()) if bits >> bit & 1)

    def __len__(self) -> int:
        return sum(bits.bit_count() for bits in self._bits.values())

    def count(self, problems: Container[str], below: int | None) -> int:
        """Count the keys that belong to `problems` and, if `below` is given, have a smaller index."""
        total = 0
        for (problem_id, block), bits in self._bits.items():
            if problem_id in problems:
                beyond = 0 if below is None else bits >> max(0, below - block * _BLOCK)
                total += bits.bit_count() - beyond.bit_count()
        return total

    def add(self, value: SampleKey) -> None:
        """Add a key."""
        self.add_new(value)

    def add_new(self, key: SampleKey) -> bool:
        """Add a key. Returns whether it was missing."""
        block, bit = (key[0], key[1] // _BLOCK), 1 << key[1] % _BLOCK
        bits = self._bits.get(block, 0)
        self._bits[block] = bits | bit
        return not bits & bit

    def discard(self, value: SampleKey) -> None:
        """Remove a key if it is there."""
        if value in self:
            block, bit = divmod(value[1], _BLOCK)
            self._bits[value[0], block] ^= 1 << bit


@dataclass(frozen=True, slots=True)
class Execution:
    """The result of running a command in a sandbox.

    Attributes:
        exit_code: ``None`` if the sandbox had to kill it.
        signal: the signal that ended it, unless the sandbox sent it (SIGSEGV is 11); ``None`` if there was none.
        cpu_s: user and system time of the whole process tree.
        peak_rss_mb: largest observed resident size of the process tree; ``None`` if it ended before the first
            measurement.
        killed_by: the limit that it exceeded, if any.
        truncated: whether stdout or stderr was cut at the output limit.
        kept_waiting_s: how long it was ready to run but waited for a CPU; 0 for very short runs.
        result: output on the descriptor that only trusted code can write to, such as a compiled program or a tester's
            report.
        suspended_s: how long halo-forge was suspended meanwhile. It is not part of `wall_s`.
    """

    exit_code: int | None
    signal: int | None
    stdout: bytes
    stderr: bytes
    cpu_s: float
    wall_s: float
    peak_rss_mb: float | None = None
    killed_by: KilledBy | None = None
    truncated: bool = False
    kept_waiting_s: float = 0.0
    result: bytes = b""
    suspended_s: float = 0.0


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of an agent's command.

    Attributes:
        output: its standard output and standard error, merged.
        exit_code: as a shell reports it; ``None`` if a limit ended the command.
        limit: that limit, in words without a subject, such as "used more than 256 MB".
        timed_out: whether it was a limit on time.
    """

    output: bytes
    exit_code: int | None
    limit: str | None = None
    timed_out: bool = False


@dataclass(frozen=True, slots=True)
class Answer:
    """What counts of an agent's work: the text and the form of its sample.

    Attributes:
        left_out: see `halo_forge.episode.Episode.left_out`.
    """

    text: str
    form: SampleForm
    left_out: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of judging one sample.

    Attributes:
        compiled: ``None`` if unknown (`Outcome.JUDGE_ERROR`).
        tests_passed: how many of `tests_total` passed; both are ``None`` if there are no tests to count.
        detail: explanation for the reader, from one line to a screenful: compiler output, a difference or an exception.
        cpu_s: CPU seconds of the program without compilation; ``None`` if it never ran.
        wall_s: seconds that judging took, including compilation.
        warned: whether it compiled with warnings, as far as the compiler flags enable them; ``None`` if unknown.
        case: number, from 1, of the problem's first case that failed; ``None`` if none did.
        stdout: the program's standard output in that case, cut if it is long; ``None`` if no case failed.
        program: digest of the judged program, equal for equal programs of the same problem; ``None`` if programs are
            not identified or there is none.
        same_as: index of the sample whose verdict this one shares, because it has the same program for the same
            problem; ``None`` if this sample was judged itself.
        errors: what the model may be told about the failure. Unlike `detail`, it reveals only the names of the
            hidden tests. ``None`` unless the sample failed and `Problem.wants_errors`.
    """

    problem_id: str
    index: int
    outcome: Outcome
    compiled: bool | None
    tests_passed: int | None = None
    tests_total: int | None = None
    detail: str = ""
    cpu_s: float | None = None
    wall_s: float | None = None
    warned: bool | None = None
    case: int | None = None
    stdout: str | None = None
    program: str | None = None
    same_as: int | None = None
    errors: str | None = None

    @property
    def passed(self) -> bool:
        """Whether the sample is correct."""
        return self.outcome is Outcome.ACCEPTED

    @property
    def score(self) -> float | None:
        """1.0 for a correct sample and 0.0 for another one; ``None`` if there is no verdict."""
        return None if self.outcome is Outcome.JUDGE_ERROR else float(self.passed)

    @property
    def partial_score(self) -> float | None:
        """The share of tests that passed, or `score` if there are none to count."""
        if self.outcome is Outcome.JUDGE_ERROR or not self.tests_total or self.tests_passed is None:
            return self.score
        return self.tests_passed / self.tests_total


@dataclass(frozen=True, slots=True)
class Estimate:
    """A rate with its 95% interval.

    Attributes:
        value: ``None`` if it is undefined (pass@k with fewer than k samples of some problem).
        low, high: bounds of the interval; ``None`` if there is none.
        problems: number of problems that the rate is based on.
        samples: number of samples that the rate is based on.
    """

    value: float | None
    low: float | None
    high: float | None
    problems: int
    samples: int

    @property
    def bounds(self) -> tuple[float, float] | None:
        """The interval, if there is one."""
        return None if self.low is None or self.high is None else (self.low, self.high)


@dataclass(frozen=True, slots=True)
class Caveat:
    """A reason why a score may not reflect the model's skill. It is shown wherever the score is.

    Attributes:
        kind: a machine-readable name, such as ``prompt_too_long``; docs/reference/results.md lists them.
        what: what was found, as a sentence without a full stop.
        advice: what to do about it, also without a full stop; empty if nothing can be done.
        problems: how many problems it concerns; ``None`` if that is not known.
        samples: how many samples it concerns; ``None`` if that is not known.
    """

    kind: str
    what: str
    advice: str = ""
    problems: int | None = None
    samples: int | None = None

    def __str__(self) -> str:
        return f"{self.what}; {self.advice}." if self.advice else f"{self.what}."


@dataclass(frozen=True, slots=True)
class Prices:
    """US dollars per million tokens.

    Attributes:
        cached: of prompt tokens from a cache; by default they cost as much as the others.
        cache_write: of prompt tokens that are written to a cache; by default a quarter more, as at Anthropic.
    """

    prompt: float
    completion: float
    cached: float | None = None
    cache_write: float | None = None

    def cost(self, usage: Usage) -> float | None:
        """US dollars for some tokens; ``None`` if the prompt or the generated tokens were not counted."""
        if usage.prompt is None or usage.completion is None:
            return None
        discount = 0.0 if self.cached is None else (usage.cached or 0) * (self.prompt - self.cached)
        write_price = 1.25 * self.prompt if self.cache_write is None else self.cache_write
        surcharge = (usage.cache_write or 0) * (write_price - self.prompt)
        return (usage.prompt * self.prompt - discount + surcharge + usage.completion * self.completion) / 1_000_000


JSONObject = dict[str, Any]
