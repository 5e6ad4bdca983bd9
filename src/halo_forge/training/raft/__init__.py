"""RAFT: keep the samples that a verifier accepted, train on them, repeat (Dong et al. 2023, arXiv:2304.06767).

`execute` checks the inputs and starts `loop`, which has the cycles. `plan` has the settings and the files' names,
`resume` continues a stored training, and `phases` runs the sampling and the training as processes. Nothing here prints.
"""
