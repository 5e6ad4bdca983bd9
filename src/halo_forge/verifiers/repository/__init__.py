"""Judges the problems that ``data from-repo`` makes: a function of a Python project has lost its body.

`verifier` makes the verdict. `jobs` runs the project in the sandbox, where `originals` keeps copies of the function out
of reach. `origins` remembers which environment a set was made with. What runs inside is `inside.repository`.
"""
