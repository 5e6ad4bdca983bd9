"""Problems that are projects: `tree` reads their files, `prompt` shows them, and `keys` reads them from a record.

`blanks` and `commits` read the records that ``data from-repo`` writes, and `objects` stores the trees of commits.
"""
