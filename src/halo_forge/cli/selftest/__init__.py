"""``doctor --gpu``: tries every part of halo-forge that uses a GPU, with a tiny model and without a download.

`model` makes the model and knows what it should write, `child` runs one engine, and `parts` has the checks.
"""
