"""Experiments combine several runs into one answer. Nothing here prints.

`decide` samples two models until their difference is settled, `suite` measures several models on several benchmarks,
and `checkpoints` does that for a trainer's folder, and `trainings` for several. Each of their runs is an ordinary one
(`halo_forge.runs`).
"""

OFFERED = "check decide decide_settings suite suite_file sweep trainings"
