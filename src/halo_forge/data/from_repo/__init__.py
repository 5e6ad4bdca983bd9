"""Makes problems from a repository: ``data from-repo`` (docs/reference/from-repo.md).

`request` checks the paths, and `commits` makes tasks from commits. The other modules make problems from the functions
of a Python project. `build` runs all steps. `files` chooses the files and `history` asks git.
`modules` lists the functions, `survey` finds the tests that run each, `prompt` writes its prompt,
`screening` keeps the problems whose tests are reliable, and `folder` stores them. The repository is only read, and none
of its code runs outside the sandbox.
"""
