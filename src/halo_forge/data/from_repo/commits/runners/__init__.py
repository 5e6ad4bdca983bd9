"""Finds out how a repository is built and tested.

`known` lists the test runners, and `recognition` and `python_runner` find those of a repository. `scripts` and `builds`
read the project's own commands, and `suites` combines them. `incremental` and `django_start` make them quicker.
"""
