"""The solver that runs someone else's agent program in the workspace. Nothing here is specific to one program.

`definition` reads a program's TOML file, of which `shipped/` has some, and `installation` finds its files. `launch`
starts it in the sandbox behind `relay`, which forwards its requests to the `bridge` outside. The `controller` gets the
model's replies and decides how the episode ends, and `transcript` records it. `check` tries the program before a run,
and `solver` puts the parts together.
"""
