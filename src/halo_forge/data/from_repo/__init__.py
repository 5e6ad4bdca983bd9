"""Makes problems from a repository: ``data from-repo`` (docs/reference/from-repo.md).

`build` runs all steps, `request` validates the user's paths, and `commits` makes tasks from commits. The other modules
make problems from the functions of a Python project: `files` chooses the files, `history` queries git, `modules` lists
the functions, `survey` finds the tests that call each function, `prompt` writes the prompt, `screening` keeps the
problems whose tests are reliable, and `folder` stores them. The repository is only read, and none of its code runs
outside the sandbox.
"""
