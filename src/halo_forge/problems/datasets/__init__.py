"""Reads the rows of the data sets that people train on, as they are published.

`shapes` says where a set has its question, tests, limits and reference. `encodings` reads the five ways in which tests
are written, after `unpack` has taken them out of their text. `convert` makes a problem of a row.
"""
