"""Judges problems that are projects (docs/projects.md).

`answers` finds the changes in an answer and `edits` applies them. `command` builds and tests the changed project in the
sandbox, `reports` reads what the tests say, and `verifier` makes the verdict. `messages` reads the tools' other output.
"""
