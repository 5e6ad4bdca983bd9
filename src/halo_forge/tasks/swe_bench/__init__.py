"""The task of fixing an issue of SWE-bench (docs/reference/swe-bench.md). `task` implements the interface.

Outside the sandbox, `set_up` gets a run's instances ready, and `costs` estimates what that takes. `clones` has the
repositories, `recipes` reads SWE-bench's own files for an instance's packages and commands, and `environments` keeps
the Python environments, which the child process `build` makes. It also installs the `system_packages`. `sources` gets
the submodules and `archives` that a commit's build asks for. All of it is stored in `cache`. halo-forge has no recipe
of its own for any repository.

In the sandbox, `checkout` installs a commit once, and `predictions` applies a patch by the official rules. `script`
adapts the record's test script, `logs` reads its output, and `verifier` checks the instance and makes the verdict. The
commands run at a path that differs between sandboxes, so ``/testbed`` is rewritten in every sandbox alike.
"""
