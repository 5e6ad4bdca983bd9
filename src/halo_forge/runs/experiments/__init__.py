"""Experiments combine several runs into one answer. Nothing here prints.

`decide` samples two models until their difference is settled, and `suite` measures several models on several
benchmarks. Each of their runs is an ordinary one (`halo_forge.runs`).
"""
