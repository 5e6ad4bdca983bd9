"""The task of making a repository's commit again (docs/reference/commits.md).

`task` implements the interface, and `verifier` has what differs from judging any other project. `surroundings` shows
the user's installed dependencies, and `inline_tests` restores the tests in source files.
"""
