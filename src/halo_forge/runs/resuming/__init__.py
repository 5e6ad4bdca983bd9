"""Decides which stored work still holds (`staleness`, with the comparisons of `reuse`).

`resume` opens a stored run with that.
`earlier_versions`, `earlier_settings` and `stored_thinking` adapt the run of an earlier release where that needs the
problems, the model or the request. `halo_forge.legacy` has converted the rest when the files were read.
"""
