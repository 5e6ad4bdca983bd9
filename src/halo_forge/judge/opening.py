"""`open_judge` opens a sandbox, with the verifier and the tasks that use it. All judging starts from there."""

from __future__ import annotations

import threading

from halo_forge._util.processes.closing import Closeable, on_failure
from halo_forge.sandbox.base import named_tier
from halo_forge.sandbox.environment import raise_open_files
from halo_forge.sandbox.registry import FairSandbox, open_sandbox
from halo_forge.tasks.dependencies.python.environment import named_environment
from halo_forge.tasks.registry import Tasks
from halo_forge.types import Language
from halo_forge.verifiers.base import JudgeContext
from halo_forge.verifiers.config import JudgeConfig
from halo_forge.verifiers.tools.interpreter import find_interpreter


class OpenJudge(Closeable):
    """A verifier and the tasks, with the sandbox that they use. As a context manager, it closes the sandbox on exit."""

    def __init__(self, sandbox: FairSandbox, context: JudgeContext, tasks: Tasks) -> None:
        self.sandbox = sandbox
        self.context = context
        self.tasks = tasks
        self.verifier = tasks.named_verifier
        self._prepared_languages: set[Language] = set()
        self._prepare_lock = threading.Lock()

    @property
    def packages(self) -> dict[str, str]:
        """The versions of the packages that Python programs may use."""
        python = self.context.python
        return {} if python is None else dict(python.packages or {})

    def prepare_once(self, language: Language) -> None:
        """Test a language's tools at its first use, and raise `ToolchainError` if they fail. It is thread-safe."""
        if language in self._prepared_languages:
            return
        with self._prepare_lock:
            if language not in self._prepared_languages:
                self.verifier.prepare(frozenset({language}))
                self._prepared_languages.add(language)

    def close(self) -> None:
        """Close the sandbox. May be called twice."""
        self.sandbox.close()


def open_judge(config: JudgeConfig, cancel: threading.Event | None = None) -> OpenJudge:
    """Open the sandbox and the verifier of `config`.

    From then on, this process adopts orphaned processes, and has a higher soft limit on open files.

    Args:
        cancel: once it is set, running programs are killed and `Cancelled` is raised.

    Raises:
        UserError: the Python environment, the sandbox or the verifier does not exist or does not work.
    """
    raise_open_files()
    python = None if config.python is None else find_interpreter(named_environment(config.python))
    sandbox = open_sandbox(unsafe=config.unsafe, tier=named_tier(config.sandbox), cancel=cancel)
    with on_failure(sandbox.close):
        flags = None if config.compile_flags is None else tuple(config.compile_flags)
        context = JudgeContext(sandbox, config.limits, flags, python, cancel, config.serves_clients, config)
        return OpenJudge(sandbox, context, Tasks(context, config.verifier))
