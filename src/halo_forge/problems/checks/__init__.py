"""Finds what is wrong or unusual in a set of problems, before any answer exists. Nothing here runs code."""
