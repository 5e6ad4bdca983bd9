"""Generates and checks parts of the manual: ``make docs``, ``make check`` and ``make picture``."""
