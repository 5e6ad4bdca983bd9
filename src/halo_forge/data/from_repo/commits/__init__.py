"""Makes tasks for an agent from a repository's commits: ``data from-repo --commits`` (docs/reference/commits.md).

`build` makes the set, `growing` checks a stored one, `maker` makes one task, and `review` checks a stored task.

- Reading: `log` and `trees` ask git, and `candidates` counts the commits that may become tasks. `roles` tells source
  from tests, and `change` divides a commit accordingly.
- Commands: `runners` knows the test commands, and `recognition` and `python_runner` find those of a repository.
  `scripts` and `builds` read the project's own, and `suites` combines them.
- Running: `trials` runs the commands, and `incremental` reuses a build. `newest` checks the newest commit, and `lacks`
  explains a failure there. `testing` gives each commit its runner, and `screening` chooses the tests that judge it.
- Telling: `messages` collects what the authors wrote, `describing` asks a model, and `quoting` keeps the change out of
  both. `definitions` finds signatures, `knowledge` decides what the agent is told and what it cannot know, and `mocks`
  finds the tests that accept only one implementation.
"""
