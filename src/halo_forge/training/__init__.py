"""Makes a model better: RAFT (`raft`), supervised fine-tuning (`sft`), and exports for other programs (`exporting`).

The other modules are shared: the settings, the split of problems, the selection of samples, and the examples.
`trainer` is the process that trains.
"""
