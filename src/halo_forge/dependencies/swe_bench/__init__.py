"""Fetches and builds what SWE-bench's instances need outside the sandbox (docs/reference/swe-bench.md).

`clones` has the repositories, `recipes` reads SWE-bench's own files for the packages and commands of an instance, and
`environments` keeps the Python environments, which the child process `build` makes. All of it is stored in `cache`.
halo-forge has no recipe of its own for any repository.
"""
