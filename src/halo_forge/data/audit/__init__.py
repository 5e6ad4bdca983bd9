"""``data check``: find out whether the tests of a set tell right answers from wrong ones, before any model is run.

`problem` audits one problem, with the answers of `trivial` and `mutants` and the guess of `several_answers`. `run`
audits a whole set and stores the findings.
"""
