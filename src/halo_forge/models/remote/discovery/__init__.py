"""Finds out what a server has: its kind, its models, their prices, and how they are prompted."""
