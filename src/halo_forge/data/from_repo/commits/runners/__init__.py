"""Finds out how a repository is built and tested, and installs what that needs.

`known` lists the test runners, `recognition` and `python_runner` find those of a repository, and `runner_choice` picks
one for each commit. `scripts` and `builds` read the project's own commands, and `suites` combines them. `incremental`
and `django_start` make them quicker. `installing` and `in_container` install packages, and `missing_requirements`
explains what is lacking.
"""
