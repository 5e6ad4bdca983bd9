"""Executes a run, from its settings to its result. Nothing here prints, or depends on the command line.

`spec` says what to run, and `execute` runs it; `child` does so in a child process. Progress is reported as
`halo_forge.types.events`. `dry_run`, `merge` and `updating` are the other things that can be done with a run.

- `from_model` and `from_file` supply the samples.
- `resuming` decides which stored work still holds.
- `session` judges, counts, applies the limits, and writes the result.
- `estimates` predicts tokens, cost and time.
"""

OFFERED = """
    child current_verdicts dry_run estimates.episode_estimates estimates.planning estimates.precision execute fields
    from_model.agent from_model.episodes from_model.learned from_model.model_plan from_model.model_request
    from_model.opening_notes from_model.overlay from_model.solvers merge policy resuming.digests
    resuming.earlier_settings resuming.earlier_versions resuming.resume resuming.reuse resuming.stored_run session.costs
    session.dependencies session.failing_references session.inputs session.judging session.outputs session.publish
    session.stubs session.time_limit spec updating
"""
