"""Makes tasks for an agent from a repository's commits: ``data from-repo --commits`` (docs/reference/commits.md).

`build` makes the set, and `maker` makes one task. `rechecking` reruns stored tasks, and `review` checks their fairness.

- Reading commits: `log` and `trees` ask git, and `candidates` counts the commits that may become tasks. `roles` tells
  source files from test files, and `change` divides a commit accordingly. `reworking` finds a branch's drafts.
- Finding test commands: `runners` lists the known test runners, and `recognition` and `python_runner` find those of a
  repository. `scripts` and `builds` read the project's own commands, and `suites` combines them.
- Running tests: `trials` runs the commands, and `incremental` reuses a build. `head_run` tests HEAD, and
  `missing_requirements` explains a failure there. `runner_choice` picks each commit's runner, `projects` wraps a commit
  in a `Project` for the judge, and `screening` chooses the tests that decide the task. `nearby` bounds a
  slow suite, and `django_start` shortens Django's start.
- Packages: `installing` installs those of an old commit, and `in_container` those of the newest one.
- Writing the prompt: `messages` collects what the authors wrote, `describing` asks a model, and `quoting` keeps the
  solution out of both. `definitions` finds signatures, `disclosure` decides which of them the prompt shows, and
  `mocks` finds the tests that accept only one implementation. `values` finds unstated numbers and options.
"""
