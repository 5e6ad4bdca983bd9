"""Executes a run, from its settings to its result. Nothing here prints, or depends on the command line.

`spec` says what to run, and `execute` runs it. Its samples come from a file (`from_file`) or from a model
(`model_request`, `opened_model`, `model_work`, `generation`, in that order). It reports its progress as
`halo_forge.types.events`. `child` does the same in a child process.
"""
