"""The task of changing a project that has its own tests (docs/reference/projects.md).

`task` implements the interface, and `applying` applies a patch. `command` builds and tests the changed project in the
sandbox, and `halo_forge.verifiers.frameworks` reads their output. `verifier` makes the verdict from the tests that
are `expected`. `own_tests`, `runner_config`, `exit_status` and `forgery` catch answers that cheat the tests, and
`inline_tests` restores the tests in source files.
"""
