"""Converts what earlier releases have stored when it is opened, so that other code knows only today's shape.

There is a module for each subject: `runs`, `results`, `trainings`, `tasks` and `manual`. They work on plain values, and
their numbers and texts are history, which does not follow today's defaults. Nothing is invented: if a release did not
record something, its field is optional. What needs the problems or the model is in `halo_forge.runs.resuming`.
"""

OFFERED = "manual results runs tasks trainings"
