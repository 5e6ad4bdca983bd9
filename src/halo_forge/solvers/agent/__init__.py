"""The solver that lets a model work in a shell. Each episode becomes one sample, whose text is its final patch.

`config` has the prompts and rules, and `mini` reads them from a file of mini-swe-agent. `replies` turns a reply into a
step, `loop` plays one episode, and `lanes` plays several side by side on one engine, which `probe` tests first.
`solver` puts them together.
"""
