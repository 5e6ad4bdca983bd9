"""Judges the problems that ``data from-repo`` creates: writing the removed body of a function of a Python project.

`task` implements the interface, and `verifier` produces the verdict. `jobs` runs the project in the sandbox, and
`origins` remembers which environment a problem set was created with. The program that runs in the sandbox is
`halo_forge.verifiers.inside.repository`.
"""
