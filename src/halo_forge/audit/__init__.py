"""``data check``: find out whether the tests of a set tell right answers from wrong ones, before a model is paid for.

`problem` audits one problem, with the answers of `trivial` and `mutants` and the guess of `several_answers`. `run` goes
through a set, and keeps what it found.
"""
