"""Measures memory, power and energy during a run, in one thread.

`sampler` reads every device that `probes` finds about once a second, and adds up what happened between two readings in
a `Slice`. Slices are merged in pairs when there are too many, so a run of any length has a few hundred. Only slices are
stored for a session (one start or resumption of a run), and `figures` calculates all figures from the slices of all
sessions.

A value that cannot be read is ``None``, with the reason. An error in a probe never stops the run.

Limits: the figures are for this machine, not for a remote server that runs the model. Peaks between two readings are
missed. Devices that appear after the session started are ignored.
"""
