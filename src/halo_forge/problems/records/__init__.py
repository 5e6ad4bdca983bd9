"""Reads single parts of a problem's record. Every format is built on these.

`fields` validates a record, `keys` renames its keys, and `reading` says how it was read. `unpack` and `pickles` decode
values that are stored as text. `code_prompts`, `gaps`, `checker_keys` and `characters` each read one aspect of a
problem, and `judging` and `tolerance` decide how its answers are compared.
"""
