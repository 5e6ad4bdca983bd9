"""Writes the prompt of a commit's task, and checks that its tests ask for nothing that the prompt leaves open.

`describing` asks a model for a description, and `quoting` keeps the solution out of it. `definitions` finds signatures,
and `disclosure` decides which of them the prompt shows. `mocks` finds the tests that accept only one implementation,
and `values` the unstated numbers and options. `review` checks a stored task.
"""
