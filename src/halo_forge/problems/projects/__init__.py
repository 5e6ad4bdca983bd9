"""Reads problems that are projects: source trees with their own build and test commands.

`tree` reads a directory, and `keys` reads a record's ``project`` key and writes the prompt. `masked_functions` and
`commits` read the records that ``data from-repo`` writes, and `objects` stores the source trees of commits.
"""
