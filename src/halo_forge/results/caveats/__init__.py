"""Finds anything besides the model that affects a score. Start in `finding`, which lists the checks.

Each caveat is a class in the module of its subject: `missing_work`, `model`, `limits`, `answers`, `tests`, `machine`
or `agents`.
"""
