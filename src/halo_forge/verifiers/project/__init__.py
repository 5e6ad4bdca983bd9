"""Judges problems that are projects (docs/reference/projects.md).

`answers` finds the `changes` in an answer, and `edits` applies them to the project. `replacements` knows
search-and-replace blocks, `diffs` reads diffs and `patching` applies them; both find their lines with `places`.
`recaps` tells a change from its repetition.

`command` builds and tests the changed project in the sandbox, `reports` reads what the tests say, and `messages` the
tools' other output. `verifier` makes the verdict from the tests that are `expected`. `own_tests` and `forgery` keep an
answer from judging itself.
"""
