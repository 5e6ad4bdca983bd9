"""Reads the rows of published training sets, such as APPS, TACO and CodeContests.

`shapes` says in which columns a set stores each part of a problem. `encodings` reads the tests, and `parts` reads the
other columns. `convert` combines these steps into a `Problem`. Nothing here runs code from a data set.
"""
