"""Declares each setting once. Its option, keyword and key, its help, and the rules of reuse follow from that.

`declaring` says what a declaration can state. The other modules have the groups, as ``--help`` shows them.
Rules between settings are validators of the specs, such as `halo_forge.runs.spec`.

``--help`` imports this package, so it must not import pydantic, or anything else that is slow.
"""
