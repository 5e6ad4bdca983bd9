"""Reads results from files, and the samples and problems that are stored next to them.

`find` finds and names result files. `unfinished` reads a run that has no result yet.
"""
