"""The solver that runs someone else's agent program, such as aider or Codex, in the workspace.

`definition` reads a program's TOML file, of which `shipped/` has some, and `installation` finds its files. `launch`
starts it in the sandbox behind `relay`, which forwards its requests to the `bridge` outside, within the limits of
`in_flight`. The `controller` gets the model's replies and decides how the episode ends. `transcript` records it, after
`turns` and `signed_thinking` have prepared each request for the model's server, and `labels` has found its
conversation. `check` tries the program before a run, and `solver` puts the parts together.
"""
