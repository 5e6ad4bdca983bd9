"""The messages at the start of a run, such as the chosen engine and prompt style."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from halo_forge._util.verbose import is_verbose
from halo_forge.advice import say
from halo_forge.errors import pluralise
from halo_forge.models.base import Engine, Placement, Sampler, SamplingSettings, runs_on_this_cpu
from halo_forge.models.preview import engine_plan
from halo_forge.models.prompts import fim
from halo_forge.models.prompts.chat_template import TODAY
from halo_forge.models.prompts.prompt_style import WITH_TEMPLATE, PromptChoice
from halo_forge.models.registry import SERVER
from halo_forge.models.remote.keys import check_keys
from halo_forge.runs.spec import RunSpec
from halo_forge.store import RunStore
from halo_forge.types.events import Listener, Note

_LONG_RUN_BYTES = 5e9  # the weights' size times the samples: 50 answers of the built-in model, or 3 of one with 3B


def announce_shared_keys(specs: Iterable[RunSpec], listener: Listener) -> None:
    """Apply `check_keys` to all runs of a command, before any of them sends a request."""
    recipients = (
        recipient._replace(fields=spec.request_field)
        for spec in specs
        if not callable(spec.model)
        for recipient in spec.source_of(str(spec.model)).recipients
    )
    for warning in check_keys(recipients):
        listener(Note.warning(warning))


def engine_note(opened_engine: Engine | Sampler, why: str, *, is_expected: bool = False) -> Note:
    """The engine, with its device and context as far as they are known. The reason for it is shown if it is news."""
    engine, info = engine_plan(opened_engine), opened_engine.info
    is_server = info.engine == SERVER
    name = f"model {info.name} on a server" if is_server else f"engine {info.engine}"
    if is_verbose() or not is_expected:
        name = f"engine {info.engine} ({info.engine_version}): {why}"

    device = "" if engine.device is None or is_server else f"; device: {engine.device}"
    context = "" if engine.context is None else f"; context: {engine.context:,} tokens"
    return Note(name + device + context)


def faster_build_note(engine: Engine | Sampler, weight_bytes: int | None, samples: int) -> Note | None:
    """The command that makes the bundled llama.cpp faster, for a run that takes longer than that command."""
    is_long = (weight_bytes or 0) * samples >= _LONG_RUN_BYTES
    if not (is_long and engine.info.engine == "llamacpp" and runs_on_this_cpu(engine)):
        return None
    from halo_forge.models.llamacpp import native  # only this engine has imported it

    advice = native.build_advice()
    return None if advice is None else Note(f"note: {advice}")


def prompt_notes(choice: PromptChoice | None, settings: SamplingSettings, new: SamplingSettings) -> Iterator[Note]:
    """Notes on the prompt style, if the engine reports one, and on `settings` that a `new` run would not have."""
    if choice is not None:
        thinking = ""
        if choice.thinking is not None:
            reason = "by default" if settings.thinking is None else "as asked"
            if settings.reasoning_effort is not None:  # it may switch thinking on or off
                reason = say(f"with [[--reasoning-effort {settings.reasoning_effort}]]")
            thinking = say(f"; thinking is {'on' if choice.thinking else 'off'} ", reason)
        if thinking or choice.reason != WITH_TEMPLATE.reason or is_verbose():  # a chat model's chat is no news
            yield Note(say(f"prompts: {choice.style}, because ", choice.reason, thinking))
        if choice.warning is not None:
            yield Note.warning(choice.warning)
        if choice.date == TODAY:
            yield Note("note: the chat template prints today's date, so its texts are not reproducible on another day")
    if settings.prompt_revision != new.prompt_revision:
        yield kept_revision_note(settings.prompt_revision, new.prompt_revision)
    kept, usual = settings.limit, new.limit
    if kept != usual and not kept.has_room and "max_tokens" not in (settings.left_to_server or ()):
        yield Note(f"note: the stored run keeps [[--max-tokens {kept.max_tokens}]]; [[--fresh]] gives {usual}")


def fim_note(template: str, missing_tokens: Sequence[str], *, is_given: bool) -> Note:
    """A note on the fill-in-the-middle template. A wrong template raises no error and only lowers the score."""
    named = f"{template}, which is {fim.TEMPLATES[template]}" if template in fim.TEMPLATES else repr(template)
    if template not in fim.TEMPLATES and "{suffix}" not in template:
        return Note.warning(f"the template {named} has no {{suffix}}, so the model never sees it")
    if missing_tokens:
        lacks = f"the model has no token {missing_tokens[0]}, so expect a low score"
        return Note.warning(f"fill-in-the-middle with the template {named}: {lacks}")
    reason = say("[[--fim-template]] asks for it") if is_given else "the model has its tokens"
    return Note(say(f"template: {named}, because ", reason))


def kept_revision_note(revision: int, newest: int) -> Note:
    """A note that a resumed run keeps the older prompt revision with which it was started."""
    return Note(f"note: the stored run keeps revision {revision} of the prompts; [[--fresh]] gives {newest}")


def nothing_generated_note(store: RunStore, samples: int) -> Note:
    """Says that all samples come from the stored run, so that nobody takes its score for a new measurement."""
    first = next(iter(store.read_judged()), None) or next(iter(store.waiting()))
    date = datetime.fromtimestamp(first.times.generated_at or store.files.run.stat().st_mtime)
    stored = f"the stored run of {date:%Y-%m-%d %H:%M} has {pluralise(samples, 'sample')} already"
    return Note(f"nothing is generated: {stored}; to ask the model again, add [[--fresh]]")


def placement_note(placement: Placement) -> Note:
    """A note on where a GPU model was loaded. It is a warning if only some layers were offloaded to the GPU."""
    if placement.gpu_layers == placement.layers:
        return Note(f"running on {placement}")
    advice = "raise gpu_layers if you set it, or else free the GPU's memory, or use a smaller model or context"
    return Note.warning(f"running on {placement}; what is not on the GPU is slower; {advice}")
