"""The settings that affect verdicts, and that say where programs run."""

from collections.abc import Sequence

from halo_forge.settings.declaring import Mode, Owner, Range, Stale, at_least, between, group, setting
from halo_forge.settings.roles import Role
from halo_forge.settings.values import SANDBOX_NAMES, PathName

_JUDGES_NO_ANSWER = Mode.PREPARE | Mode.FROM_REPO

# fmt: off


@group
class Verdicts:
    """Verifiers find these unchanged in `JudgeContext.settings`. They are also keywords of `halo_forge.Judge`."""

    verifier: str = setting(
        "auto (by language), or one of `halo-forge verifiers list`.",
        default="auto", metavar="NAME", role=Role.VERIFIER, completes="verifiers",
        stale=Stale.VERDICTS, owner=Owner.BENCHMARK,
        not_for=_JUDGES_NO_ANSWER | Mode.STRENGTHEN | Mode.SERVE | Mode.ENVIRONMENT,  # each problem keeps its language
    )
    compile_flags: Sequence[str] | None = setting(
        "Replace the compiler's flags.",
        metavar="FLAGS", role=Role.FLAGS, shown="C: -w -O2 -std=gnu17; C++: -O2 -std=gnu++17",
        parse="runs.fields:parse_flags", stale=Stale.VERDICTS, owner=Owner.BENCHMARK, not_for=_JUDGES_NO_ANSWER,
    )


@group
class Judging(Verdicts):
    time_limit: float | None = setting(
        "CPU seconds that a program may use.",
        metavar="S", shown=5, valid=between(0.1, 3600, "seconds of CPU time"),
        stale=Stale.VERDICTS, owner=Owner.BENCHMARK, not_for=_JUDGES_NO_ANSWER,
    )
    memory_limit: int | None = setting(
        "Memory that a program may use.",
        metavar="MB", shown=512, valid=between(16, 1_048_576, "MB"),
        stale=Stale.VERDICTS, owner=Owner.BENCHMARK, not_for=_JUDGES_NO_ANSWER,
    )
    python: PathName | None = setting(
        "Run Python solutions and tests in this virtual environment, or with a requirements file.",
        metavar="ENV", role=Role.PATH, shown="the standard library and numpy",
        stale=Stale.VERDICTS, owner=Owner.BENCHMARK,
    )
    workers: int | None = setting(
        "Judge N programs at once.",
        metavar="N", shown="one for each CPU", valid=at_least(1),
        stale=Stale.NOTHING, not_for=Mode.PREPARE | Mode.REPEATING,  # dependencies are prepared one after another
    )
    cluster: str | None = setting(
        "Judge on other machines: a Ray cluster's HOST:PORT, auto, or URLs of halo-forge serve.",
        metavar="ADDRESS", role=Role.SERVERS, stale=Stale.NOTHING,
        not_for=Mode.PREPARE | Mode.FROM_REPO | Mode.STRENGTHEN | Mode.SERVE | Mode.REPEATING,
    )
    sandbox: str = setting(
        "strict (bubblewrap), confined (no namespaces), or auto: the first that works here.",
        default="auto", metavar="NAME", completes="sandboxes", stale=Stale.VERDICTS, owner=Owner.BENCHMARK,
        valid=Range(lambda name: name in SANDBOX_NAMES, f"give one of {', '.join(SANDBOX_NAMES)}", "is no sandbox"),
    )
    unsafe: bool = setting(
        "Run programs WITHOUT a sandbox, with your own rights.",
        default=False, stale=Stale.VERDICTS, owner=Owner.BENCHMARK,
        not_for=Mode.SERVE | Mode.ENVIRONMENT,  # they run other people's programs, or those of a model that learns
    )
