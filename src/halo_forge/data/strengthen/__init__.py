"""``data strengthen``: add tests to a set's functions, with expected values from their references. It needs no model.

`python` and `cpp` read a problem's calls and write new ones. `shapes` says what the given inputs share, and `inputs`
varies them within that. `problem` strengthens one problem, and `run` a whole set, which `records` writes as a file.
"""
