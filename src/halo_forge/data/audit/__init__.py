"""``data check``: find out whether the tests of a set tell right answers from wrong ones, before any model is run.

`problem` audits one problem. It uses the wrong answers that `trivial` and `mutants` generate, and the heuristic in
`several_answers`. `run` audits a whole set and stores the findings.
"""
