"""Child processes, calls into them, background threads, and the release of resources."""
