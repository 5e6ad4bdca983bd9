"""Reads a user's own problems. `jsonl` has the format, `keys` renames keys, and `loaders` runs a user's function."""
