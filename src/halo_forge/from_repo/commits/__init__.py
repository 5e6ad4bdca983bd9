"""Makes tasks for an agent from a repository's commits: ``data from-repo --commits`` (docs/reference/commits.md).

`build` makes the set, and `maker` makes one task. `log` asks git, `change` divides a commit into source and tests, and
`runners` knows the test commands. `definitions` finds signatures, `knowledge` decides what the agent is told and what
it cannot know, and `screening` runs the tests to choose those that judge fairly.
"""
