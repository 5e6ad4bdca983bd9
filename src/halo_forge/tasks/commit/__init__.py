"""The task of making a repository's commit again (docs/reference/commits.md).

`surroundings` shows the user's installed dependencies, and `inline_tests` restores the tests in source files.
"""
