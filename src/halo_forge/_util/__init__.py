"""Helpers that know nothing about problems, models or verdicts.

`readers` reads users' files, `caching` has the cache and downloads, and `processes` starts children and threads.
"""
