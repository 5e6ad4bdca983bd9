"""Finds what a model has answered in its text: a program (`extract`), or edits to a project's files (`edits`).

Nothing is compiled or run here.
"""
