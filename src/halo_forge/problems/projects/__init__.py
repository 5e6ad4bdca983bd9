"""Problems that are projects: `tree` reads their files, and `keys` reads them from a record and writes the prompt.

`masked_functions` and `commits` read the records that ``data from-repo`` writes; `objects` stores commits' trees.
"""
