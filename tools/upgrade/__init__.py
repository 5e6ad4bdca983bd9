"""Runs the same scenarios with two versions, and prints what differs: ``make test-upgrade OLD=COMMIT``."""
