"""Implements ``--describe``: asks the user's model to write a task's description from the change and its tests."""

from __future__ import annotations

import difflib
import re
import threading
from collections.abc import Iterable, Sequence
from typing import cast

from halo_forge.advice import say
from halo_forge.data.from_repo.commits.change import Change, Edit
from halo_forge.data.from_repo.commits.fairness.disclosure import disclosure_for
from halo_forge.data.from_repo.commits.fairness.quoting import QuoteFinder
from halo_forge.data.from_repo.screening import LeftOut, Reason
from halo_forge.errors import HOW_TO_RESUME, ModelError, quote, stop_if_cancelled
from halo_forge.models.base import Engine, SamplingSettings
from halo_forge.models.messages import Message, Prompt, Reply, Request, encodable
from halo_forge.models.registry import EngineRequest, ModelSource, open_engine
from halo_forge.runs.session.inputs import download_model
from halo_forge.types import Anomaly, FinishReason
from halo_forge.types.events import Listener

_INSTRUCTIONS = """\
You write a task for a programmer from a real commit. The programmer gets the repository as it was before the commit, \
your text, and the signatures of the new public names. They see neither the change nor its tests. Those tests then \
judge their work.

Write the task as a good issue would state it:
- Say what is wrong or missing today, and what should happen instead.
- State all the behaviour that the failing tests check, including their edge cases. Give the exact names, options, \
defaults, error types and texts that the tests rely on, because the programmer cannot guess them.
- Give no solution. Do not say which lines to change or how, and do not quote the change. Do not copy the tests or \
mention them. A short example of a call and its result is fine.
- Leave out whatever the tests do not need.

Reject the task if no such text can make it fair: for example, if the tests check private details of one \
implementation, or if stating what they need would give the whole solution away.

Reply with the text between <task> and </task>, or with the reason between <reject> and </reject>."""
_CHECK_REQUEST = """\
Now check your text against each failing test, one assertion at a time. Could a programmer do all that your text says, \
and still fail it? Look for numbers, names, options, texts, formats, orders and edge cases that the text lacks.{hint}

Add what is missing, as behaviour and without the solution. Reply with the whole text between <task> and </task>, also \
if it is unchanged, or with a reason between <reject> and </reject>."""
_HINT = " The change has these, and your text does not; state those that a test needs: {unknown}."
_REWRITE_REQUEST = "Your text quotes this line of the change: {line}\nWrite it again, and describe only the behaviour."
_ANSWER = re.compile(r"<(task|reject)>((?:(?!<\1>).)*?)</\1>", re.S)  # <task>…</task> or <reject>…</reject>
_SETTINGS = SamplingSettings(max_tokens=8192, needs_chat=say("[[--describe]]"))  # with room for thinking
_MAX_PROMPT_CHARS = 60_000
_MAX_TEST_NAMES, _MAX_NAME_CHARS = 40, 150  # limits on the prompt's list of failing tests
_CONTEXT_LINES = 8


class Describer:
    """Asks one model for task descriptions. It is thread-safe, but runs one request at a time."""

    def __init__(self, source: ModelSource, listener: Listener, cancel: threading.Event) -> None:
        """Raises `ModelError` if the model cannot be used."""
        engine = open_engine(EngineRequest(download_model(source, listener, cancel), _SETTINGS, _MAX_PROMPT_CHARS))
        if not hasattr(engine, "reply"):
            engine.close()
            raise ModelError(f"[[--describe]] needs a chat model, and {source.name} is none; name a model or a server")
        self._engine, self._cancel = cast("Engine", engine), cancel
        self._lock = threading.Lock()
        self.name = self._engine.info.name

    def close(self) -> None:
        self._engine.close()

    def describe(self, name: str, change: Change, message: str, failing: Sequence[str]) -> str | LeftOut:
        """The description of the task `name`, or why it has none. The model writes it, and then checks it.

        Raises `ModelError` if the model or its server fails. That is no reason to reject the task.
        """
        messages = [Message("user", encodable(describing_prompt(change, message, failing)))]
        quotes = QuoteFinder(change)
        draft = self._ask_for_text(name, messages, quotes)
        if isinstance(draft, LeftOut):
            return draft

        unknown = disclosure_for(change, draft, usage="").unknown
        hint = _HINT.format(unknown=", ".join(map(quote, unknown[:_MAX_TEST_NAMES]))) if unknown else ""
        request = encodable(_CHECK_REQUEST.format(hint=hint))
        messages += [Message("assistant", f"<task>{draft}</task>"), Message("user", request)]
        checked = self._ask_for_text(name, messages, quotes)
        # An unusable reply says nothing against the draft, and the tests that need more are dropped in any case.
        return draft if isinstance(checked, LeftOut) and checked.reason is Reason.NOT_DESCRIBED else checked

    def _ask_for_text(self, name: str, messages: Sequence[Message], quotes: QuoteFinder) -> str | LeftOut:
        """The task in the model's reply. A text that quotes the change gets a second try."""
        for _ in range(2):
            reply = self._ask(name, messages)
            may_be_cut = not {Anomaly.PROMPT_CUT, Anomaly.LOW_PROMPT_COUNT}.isdisjoint(reply.anomalies or ())
            if reply.finish_reason is FinishReason.CONTEXT or may_be_cut:
                return LeftOut(id=name, reason=Reason.NOT_DESCRIBED, detail="the prompt does not fit into its context")
            answers = _ANSWER.findall(reply.text)
            kind, text = answers[-1] if answers else ("", "")
            if not text.strip():
                return LeftOut(id=name, reason=Reason.NOT_DESCRIBED, detail=f"it replied {quote(reply.text)}")
            if kind == "reject":
                return LeftOut(id=name, reason=Reason.REJECTED, detail=text.strip())
            if (line := quotes.first_in(text)) is None:
                return str(text).strip()
            request = encodable(_REWRITE_REQUEST.format(line=line))
            messages = [*messages, Message("assistant", reply.text), Message("user", request)]
        return LeftOut(id=name, reason=Reason.NOT_DESCRIBED, detail=f"it quotes the change: {line}")

    def _ask(self, name: str, messages: Sequence[Message]) -> Reply:
        with self._lock:
            replies = list(self._engine.reply([Request(Prompt(name, tuple(messages)))], self._cancel))
        stop_if_cancelled(self._cancel)
        if replies[0].finish_reason in (FinishReason.ERROR, FinishReason.REFUSED):
            reason = replies[0].error or replies[0].refusal
            raise ModelError(f"{self.name} gave no description of {name}: {reason}; ", HOW_TO_RESUME)
        return replies[0]


def destination_note(source: ModelSource) -> str:
    """A note for the user on where the repository's code is sent."""
    addresses = [] if source.address is None else [source.address, *source.other_addresses]
    if not addresses:
        return f"{source.name} describes the tasks on this machine, and no code leaves it"
    return f"the change and the tests of each task are sent to {', '.join(address.base for address in addresses)}"


def can_be_described(change: Change, message: str) -> bool:
    """Whether `describing_prompt` is short enough for a change, whichever tests fail."""
    return len(describing_prompt(change, message, ())) <= _MAX_PROMPT_CHARS - _MAX_TEST_NAMES * _MAX_NAME_CHARS


def describing_prompt(change: Change, message: str, failing: Sequence[str]) -> str:
    """The prompt that asks for the description of a change. The tests `failing` fail without the change."""
    more = [f"and {len(failing) - _MAX_TEST_NAMES} more"] if len(failing) > _MAX_TEST_NAMES else []
    parts = {
        "message": message,
        "change": _diff(change.source),
        "tests": _diff(change.tests),
        "failing_tests": "\n".join([*(name[:_MAX_NAME_CHARS] for name in failing[:_MAX_TEST_NAMES]), *more]),
    }
    return "\n\n".join([*(f"<{tag}>\n{text}\n</{tag}>" for tag, text in parts.items()), _INSTRUCTIONS])


def _diff(edits: Iterable[Edit]) -> str:
    lines: list[str] = []
    for edit in edits:
        if "\0" in edit.after:
            lines.append(f"{edit.path} is a binary file that changes")
        else:
            old, new = edit.before.splitlines(), edit.after.splitlines()
            lines += difflib.unified_diff(old, new, edit.path, edit.path, n=_CONTEXT_LINES, lineterm="")
    return "\n".join(lines)
