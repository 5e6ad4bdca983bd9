"""halo-forge's own loop, which lets a model work in a shell. Each episode becomes one sample.

`config` has the prompts and rules, and `mini` reads them from a file of mini-swe-agent. `replies` finds the commands in
a reply, `loop` plays one episode, and `solver` puts them together with `halo_forge.solvers.episodes`.
"""
