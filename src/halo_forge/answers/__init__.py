"""Finds what a model has answered in its text: a program (`extract`), or edits to a project's files (`edits`).

`code_blocks` writes those forms. `lexer` and `declarations` find the structure of a source, also for the verifiers.
Nothing is compiled or run here.
"""
