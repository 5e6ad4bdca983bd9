"""Problems that are projects: `tree` reads their files, `prompt` shows them, and `keys` reads them from a record.

`masked_functions` and `commits` read the records that ``data from-repo`` writes; `objects` stores commits' trees.
"""
