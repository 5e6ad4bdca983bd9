"""Makes tasks for an agent from a repository's commits: ``data from-repo --commits`` (docs/reference/from-repo.md).

`build` makes the set, `maker` makes one task, and `rechecking` reruns stored tasks.

- Reading commits: `log` and `trees` ask git, and `candidates` counts the commits that may become tasks. `roles` tells
  source files from test files, and `change` divides a commit accordingly. `reworking` finds a branch's drafts.
- Running tests: `runners` finds the commands, `runner_choice` picks those of a commit, `packages` installs what they
  need, and `trials` runs them. `head_run` tests HEAD, `projects` wraps a commit in a `Project` for the judge, and
  `screening` chooses the tests that decide the task. `nearby` bounds a slow suite.
- Writing the prompt: `messages` collects what the authors wrote, and `fairness` makes a fair task of it.
"""
