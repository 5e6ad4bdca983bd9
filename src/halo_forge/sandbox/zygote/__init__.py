"""Zygotes. A zygote is a process that is kept ready to fork: it does its start-up work once, then forks per command.

One such command is a *job*. halo-forge itself, the *host*, packs these modules with `archive`, and controls zygotes
from `sandbox.zygote_host` and `sandbox.zygote_job`. All other modules here run in the zygote, inside the sandbox, and
import only the standard library and each other:

- for all sandboxes: `forking` and `forker` (the zygote process), `server` (a fork that outlives commands), `messages`
  (the format that both sides share) and `syscalls` (system calls that Python may lack);
- with namespaces: `namespaced` and `isolation`;
- without them: `confined`, `confinement`, and `monitor` (checks a job's system calls) with the modules that it imports.
"""
