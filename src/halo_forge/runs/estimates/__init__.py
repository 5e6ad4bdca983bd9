"""Estimates a run's tokens, cost, time and precision, before it starts and while it runs."""
