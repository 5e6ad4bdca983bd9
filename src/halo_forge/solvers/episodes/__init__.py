"""The parts of running episodes that halo-forge's own agent loop and the solver for agent programs share.

`workspaces` has the interface to a task's files and shell. `recording` turns a reply into a step, and an episode into a
sample. `parallel` runs several episodes at once, and `request_queue` passes their requests to one engine. `probe` tests
that engine first, and `watching` looks for set-up errors during the run.
"""
