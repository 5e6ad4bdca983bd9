"""Decides which stored work still holds (`reuse`), and opens a stored run with it (`resume`)."""
