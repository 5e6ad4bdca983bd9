"""Executes a run, from its settings to its result. Nothing here prints, or depends on the command line.

`spec` says what to run, and `execute` runs it; `child` does so in a child process. Progress is reported as
`halo_forge.types.events`. `dry_run`, `merge` and `updating` are the other things that can be done with a run.

- `from_model` and `from_file` supply the samples.
- `resuming` decides which stored work still holds.
- `session` judges, counts, applies the limits, and writes the result.
- `estimates` predicts tokens, cost and time.
"""
