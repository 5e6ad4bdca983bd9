"""What everything that plays episodes has in common, whoever decides the next step.

`workspaces` has the interface to a task's files and shell. `recording` turns a reply into a step, and an episode into a
sample. `lanes` plays several episodes side by side, and `exchange` passes their requests to one engine. `probe` tests
that engine first, and `watching` looks for faults of the set-up meanwhile.
"""
