"""Whole runs in the test's process, and their files on disk."""
