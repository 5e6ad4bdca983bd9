"""``doctor --gpu``: tries every part of halo-forge that uses a GPU, with a tiny model and without a download.

`model` builds the model and computes reference logits, `child` runs one engine, and `parts` has the checks.
"""
