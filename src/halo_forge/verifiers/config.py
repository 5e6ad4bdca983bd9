"""`JudgeConfig`: everything that is needed to open a judge. It is plain data, so it can be sent to another machine."""

from __future__ import annotations

from dataclasses import dataclass, field

from halo_forge.types import Limits


@dataclass(frozen=True, slots=True)
class JudgeConfig:
    """How programs are judged. `halo_forge.tasks.opening.open_judge` takes it.

    Attributes:
        verifier: the verifier's name; ``auto`` chooses one by the problem's language.
        limits: the limits for problems that have none of their own.
        compile_flags: flags that replace the toolchain's default ones.
        python: the path of the virtual environment in which Python runs.
        sandbox: ``strict``, ``confined``, or ``auto`` for the first of them that works.
        unsafe: whether programs run without any sandbox.
        serves_clients: whether the problems come from a server's clients, who must not choose what is downloaded.
    """

    verifier: str = "auto"
    limits: Limits = field(default_factory=Limits)
    compile_flags: tuple[str, ...] | None = None
    python: str | None = None
    sandbox: str = "auto"
    unsafe: bool = False
    serves_clients: bool = False
