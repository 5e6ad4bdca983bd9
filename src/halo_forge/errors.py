"""The exceptions that several packages raise on purpose, and helpers for their messages.

`halo_forge.cli.app.run` turns each into an exit status: 2 for a `UserError`, 130 for `Cancelled`, and 3 for the others.

The message of a `UserError` is one line. It says what is wrong, where, and what to type instead. File contents and
paths may hold control characters, lone surrogates or a megabyte of text, so pass them through `quote`, whose result
is always short, on one line, and encodable.
"""

from __future__ import annotations

import difflib
import os
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import islice

from halo_forge.advice import Option, offer, say
from halo_forge.host import adding_to_image, container_host, shell_join, shell_program


class HaloForgeError(Exception):
    """Base class of all errors in this module. Its message is what `halo_forge.advice.say` makes of the arguments."""

    def __init__(self, *pieces: object) -> None:
        super().__init__(say(*pieces))


class UserError(HaloForgeError):
    """A mistake that the user can correct. The message is shown unchanged, and the exit status is 2."""


class ProblemFileError(UserError):
    """A problem set cannot be used as it is: its file is missing, empty or has an invalid line, for example."""


class UnknownProblem(ProblemFileError):
    """A set has no problem with an id that was asked for."""


class SampleFileError(UserError):
    """A file of samples cannot be used as it is."""


class ResultFileError(UserError):
    """A result cannot be read, or results cannot be compared."""


class Undecidable(UserError):
    """A decision between two models is impossible, whatever they answer next. There may be too few problems.

    The exit status is 4, as for any undecided comparison.
    """


class ModelError(UserError):
    """The model cannot be found, or no installed engine can run it."""


class TemplateRefused(ModelError):
    """The model's chat template raised an error for some messages."""


class NoToolCalls(ModelError):
    """The model's server or chat template does not support tools. The solver adds advice to the message."""


class EngineUnfit(ModelError):
    """The engine cannot run this model correctly. ``--engine auto`` then tries the next engine."""


class ToolchainError(UserError):
    """A compiler or an interpreter is missing or does not work.

    Attributes:
        fault: the message for a command that has no ``--verifier``.
    """

    def __init__(self, fault: str = "", *, suggests_verifier: bool = False) -> None:
        super().__init__(fault, offer(" or choose another [[--verifier]]") if suggests_verifier else "")
        self.fault = fault


class SandboxError(UserError):
    """No sandbox of the requested kind (strict or confined) works on this machine."""


class StoreError(UserError):
    """A run cannot be written, or the files on disk belong to a different run."""


class WriteFailed(StoreError):
    """The system has refused to write a file, such as on a full disk."""


class OtherWeights(StoreError):
    """The stored run has the answers of a local model whose files have changed since."""


class TrainingError(HaloForgeError):
    """Training would not help, or it failed. Generated and judged samples are kept."""


class SuiteFailed(HaloForgeError):
    """No run of a suite has a result. Each run has already reported its own error."""


class TimeIsUp(HaloForgeError):
    """``--max-time`` is over, and nothing could be measured in it."""


class PhaseFailed(HaloForgeError):
    """A phase of RAFT ended before all its samples were generated and judged."""


class PhaseNeedsNewRun(PhaseFailed):
    """A phase failed with `NeedsNewRun`, so the training can't be resumed."""


class RunKilled(HaloForgeError):
    """The process that executed a run ended without a result. Finished work is kept."""


class ChildHung(HaloForgeError):
    """A child process hung, and was killed. The caller puts the child's name before the message."""


class EngineError(HaloForgeError):
    """The engine failed on a request. Everything generated before is kept."""


class GenerationStopped(EngineError):
    """No further request may start, as at the spending limit. The answers that are in flight are awaited and kept."""

    user_error: UserError | None = None  # what the run raises after that, if the cause is a mistake such as a wrong key


class OutOfMoney(GenerationStopped):
    """The spending limit is reached."""


class NeedsNewRun(EngineError):
    """Generating failed for a reason that resuming cannot remove. The message says how to start over."""


class ClusterLost(HaloForgeError):
    """The connection to a Ray cluster has ended for good. Finished work is kept."""


class JudgeError(HaloForgeError):
    """Judging failed for a reason that is not the sample's fault. The sample gets `Outcome.JUDGE_ERROR`."""


class UnusableTests(JudgeError):
    """The problem's own code has failed, before the answer could."""


class NeedsOneProcess(JudgeError):
    """The answer passes only in the process of its tests."""


class HostLost(JudgeError):
    """The process or machine that held an episode's workspace has died. Another host may rebuild the workspace."""


class Shortage(JudgeError):
    """The machine ran out of disk space, memory, processes or open files, so a command's result is meaningless.

    The command itself was within its limits.
    """


class SandboxKilled(JudgeError):
    """A signal from outside has ended a command's sandbox, so the command has no result."""


class Cancelled(HaloForgeError):
    """The run was stopped on request. Finished work is kept."""


def stop_if_cancelled(cancel: threading.Event | None) -> None:
    """Raise `Cancelled` if the event is set."""
    if cancel is not None and cancel.is_set():
        raise Cancelled("stopped")


MISSING_PROMPTS = say(
    "[[--prompts]] is missing; try [[--prompts humaneval]], or choose a set from `halo-forge data list`"
)
HOW_TO_RESUME = say("[[run the same command]], without [[--fresh]], to resume")


@contextmanager
def os_errors(make_error: Callable[[str], Exception], what: str, advice: str = "") -> Iterator[None]:
    """Turn an `OSError` into the error that `make_error` makes of ``WHAT: the system's reason; ADVICE``."""
    try:
        yield
    except OSError as error:
        raise make_error(say(what, f": {error.strerror or error}", "; " if advice else "", advice)) from error


@contextmanager
def convert_errors(*kinds: type[Exception], to: Callable[[str], Exception], prefix: str = "") -> Iterator[None]:
    """Turn an error of one of these kinds into the error that `to` makes of ``PREFIX: the original message``."""
    try:
        yield
    except kinds as error:
        raise to(say(prefix, ": " if prefix else "", error)) from error


def last_line(output: bytes) -> str:
    """The last line of a program's output, for a one-line error message; empty if there was no output."""
    lines = output.decode(errors="replace").strip().splitlines()
    return lines[-1] if lines else ""


def first_line(error: BaseException) -> str:
    """The first line of a third-party exception's message, or its type if the message is empty.

    If that line ends with a colon, the reason is on the second line, which is then included.
    """
    lines = [line.strip() for line in str(error).splitlines() if line.strip()]
    if not lines:
        return type(error).__name__
    return " ".join(lines[:2]) if lines[0].endswith(":") else lines[0]


def is_out_of_memory(error: BaseException) -> bool:
    """Whether a library could not allocate memory. Most raise a plain `RuntimeError` for that."""
    phrases = ("can't allocate memory", "out of memory", "bad_alloc")
    return isinstance(error, MemoryError) or any(phrase in str(error) for phrase in phrases)


def require_linux() -> None:
    """Raise `SandboxError` unless this system is Linux. Call this before importing the sandbox's modules."""
    if not sys.platform.startswith("linux"):
        raise SandboxError(
            "running programs needs Linux; use the command halo-forge, which starts a container by itself, or run "
            "your Python in a Linux VM or container (see halo-forge manual container)"
        )


_WITHOUT_BUILD = (
    {"cluster": "Ray", "trackio": "trackio's orjson", "vllm": "vLLM"} if sys.version_info >= (3, 15) else {}
)


def missing_build(extra: str) -> str | None:
    """Why an extra can't be installed for this Python, and what to do; ``None`` if it can."""
    if extra not in _WITHOUT_BUILD:
        return None
    python = f"{sys.version_info.major}.{sys.version_info.minor}"
    return f"{_WITHOUT_BUILD[extra]} has no build for Python {python}; install halo-forge with Python 3.14 instead"


def pip_install(*arguments: str) -> str:
    """The ``pip install`` command for a message; see `pip_command`. Our container gets packages by a variable."""
    if container_host() is not None:
        return adding_to_image(*(argument for argument in arguments if not argument.startswith("-")))
    return pip_command("install", *arguments)


def pip_command(*arguments: str) -> str:
    """A shell-quoted pip command for a message. It names our own Python, which may not be the one on PATH."""
    python = sys.executable
    with suppress(ValueError):  # on Windows, it may be on another drive
        python = min(python, os.path.relpath(python), key=len)
    return f"{shell_program(python)} -m pip {shell_join(arguments)}"


MAX_QUOTED_CHARS = 60
MAX_COMPARED_CHARS = 200  # difflib is quadratic
MAX_COMPARED_NAMES = 10_000


def quote(text: str) -> str:
    """`text` in quotes, with unprintable characters escaped, cut after `MAX_QUOTED_CHARS` characters."""
    return repr(text) if len(text) <= MAX_QUOTED_CHARS else repr(text[:MAX_QUOTED_CHARS] + "…")


def quote_path(path: str) -> str:
    """`path` as the user typed it, or quoted and escaped if it is empty or has unprintable characters."""
    return path if path and path.isprintable() else repr(path)


def json_type(value: object) -> str:
    """The type of a JSON value in words, for messages such as "must be …, not …"."""
    match value:
        case None:
            return "null"
        case bool():
            return "true or false"
        case int() | float():
            return f"the number {str(value)[:MAX_QUOTED_CHARS]}"
        case str():
            return "a string"
        case list():
            return "a list"
        case _:
            return "an object"


def closest(word: str, known: Iterable[str], cutoff: float = 0.6) -> str | None:
    """The name in `known` that is most similar to `word`, ignoring letter case; ``None`` if none is similar enough."""
    if len(word) > MAX_COMPARED_CHARS:
        return None
    by_folded_name = {name.casefold(): name for name in islice(known, MAX_COMPARED_NAMES)}
    matches = difflib.get_close_matches(word.casefold(), by_folded_name, n=1, cutoff=cutoff)
    return by_folded_name[matches[0]] if matches else None


def option_of(name: str) -> str:
    """The command-line option for a setting: ``--top-p`` for ``top_p``."""
    return say(Option(name))


def did_you_mean(word: str, known: Iterable[str]) -> str:
    """The closest of `known`, as a part of an error message; empty if none is close."""
    match = closest(word, known)
    return "" if match is None else f" (did you mean '{match}'?)"


def first_few(names: Sequence[str], limit: int) -> str:
    """At most `limit` names, and the number of the others: ``a, b and 3 more``."""
    more = f" and {len(names) - limit} more" if len(names) > limit else ""
    return ", ".join(names[:limit]) + more


def pluralise(number: int, word: str, plural: str | None = None) -> str:
    """A number followed by `word` or its plural: ``1 sample``, ``2 samples``. `plural` defaults to adding an s.

    It may include a verb, as in ``1 sample is`` and ``2 samples are``.
    """
    plural = plural or f"{word}s"
    return f"{number} {word if number == 1 else plural}"
