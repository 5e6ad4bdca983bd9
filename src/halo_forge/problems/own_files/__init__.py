"""Reads a user's problems from other sources than a file of rows.

`folders` reads a directory, `nested` one JSON object, and `loaders` runs a user's function, which yields `exact` rows.
"""
