"""Reads users' files: their encoding, JSONL, YAML, tables and spreadsheets. Start in `files`."""
