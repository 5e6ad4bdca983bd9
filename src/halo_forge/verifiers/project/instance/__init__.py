"""Judges the projects that are instances of SWE-bench (docs/reference/swe-bench.md).

`checkout` installs a commit once, and stores it. `patches` applies a prediction by the official rules. `script` adapts
the record's test script to the sandbox, `logs` reads its output, and `verifier` checks the instance and makes the
verdict.

The commands run at a path that differs between sandboxes, so ``/testbed`` is rewritten in every sandbox alike.
"""
