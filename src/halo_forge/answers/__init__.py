"""Finds what a model has answered in its text: a program (`extract`), or edits to a project's files (`edits`).

`code_blocks` writes those forms. `lexer` and `declarations` find the structure of a source, also for the verifiers.
Nothing is compiled or run here.
"""

OFFERED = """
    code_blocks declarations edits edits.changes edits.diffs edits.recaps extract extract.blocks extract.choice
    extract.code extract.completions extract.early_stop extract.examples extract.function_end extract.infilling
    extract.literals extract.syntax extract.turn lexer opened_thinking own_functions protocols protocols.base
    requested_part
"""
