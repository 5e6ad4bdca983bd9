"""Provides the packages that a repository's tests need.

`installing` and `in_container` install them, and `missing_requirements` explains what is lacking.
"""
