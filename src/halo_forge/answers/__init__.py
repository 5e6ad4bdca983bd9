"""Finds what a model has answered in its text: a program (`extract`), or edits to a project's files (`edits`).

`code_blocks` writes those forms. Nothing is compiled or run here.
"""
