"""Supplies a run with existing samples, from a file or a folder. Start in `file_work`."""
