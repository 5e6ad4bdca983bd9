"""Makes tasks for an agent from a repository's commits: ``data from-repo --commits`` (docs/reference/commits.md).

`build` makes the set, `growing` checks a stored one, and `maker` makes one task.

- Reading: `log` and `trees` ask git. `roles` tells source from tests, and `change` divides a commit accordingly.
- Running: `runners` knows the test commands, `scripts` and `builds` read the project's own, and `suites` combines them.
  `trials` runs them, `newest` checks the newest commit, and `screening` chooses the tests that judge fairly.
- Telling: `messages` collects what the authors wrote, and `describing` asks a model. `definitions` finds signatures,
  and `knowledge` decides what the agent is told and what it cannot know.
"""
