"""Says that a quick trial replaces a measured model's result with a narrower one, and which command restores it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from halo_forge.errors import UserError, quote_path
from halo_forge.host import own_command, shell_join
from halo_forge.runs.session.inputs import choose_problems
from halo_forge.runs.spec import RunSpec
from halo_forge.settings.declaring import declared
from halo_forge.settings.problems import Problems
from halo_forge.store import RunStore
from halo_forge.types.events import Note, NoteKind


def narrowing_note(spec: RunSpec, store: RunStore) -> Iterator[Note]:
    """The note for a command that asks for only a part of the stored run, if that run has a result."""
    if not spec.policy.is_own_command or not store.files.result.exists():
        return
    output, how = str(store.files.result), "repeat the earlier command"
    if options := _options_of_whole_run(spec, store):
        how = f"run `{own_command()} benchmark run {shell_join([*options, '--output', output])}`"
    what = f"this narrows the result {quote_path(output)}"
    yield Note(f"note: {what}; to restore it from the stored samples, {how}", kind=NoteKind.PARTIAL_RUN)


def _options_of_whole_run(spec: RunSpec, store: RunStore) -> list[str] | None:
    """Options that ask for exactly the stored samples, so that nothing is generated; ``None`` if none are found."""
    ids = {name for name, _ in store.judged_keys}
    samples = max((index + 1 for _, index in store.judged_keys), default=0)
    if not ids or len(ids) * samples != len(store.judged_keys) or spec.command_line() is None:
        return None

    settings = {"model": spec.model, "prompts": spec.prompts, **spec.given(), "limit": len(ids), "samples": samples}
    id_files = {name for name, one in declared(Problems).items() if one.role.is_input}
    unfiltered = {name: value for name, value in settings.items() if name not in id_files}
    for candidate in (settings,) if unfiltered == settings else (settings, unfiltered):
        with suppress(UserError):
            whole = RunSpec(**candidate)
            if {problem.id for problem in choose_problems(whole).problems.problems} == ids:
                return whole.command_line()
    return None
