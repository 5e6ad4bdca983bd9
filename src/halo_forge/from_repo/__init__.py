"""Makes problems from a Python project with pytest tests: ``data from-repo`` (docs/from-repo.md).

`build` goes from top to bottom. `files` chooses the files and `history` asks git. `modules` lists the functions,
`survey` finds the tests that run each, `prompt` shows it, `screening` keeps the sound problems, and `folder` stores
them. The repository is only read, and nothing of it runs outside the sandbox.
"""
