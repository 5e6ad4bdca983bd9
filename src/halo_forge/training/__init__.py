"""Trains models with RAFT (`raft`) or supervised fine-tuning (`sft`), and exports data and models (`exporting`).

The other modules are shared: the settings, the split of problems, the selection of samples, and the examples.
`trainer` is the child process that runs the training.
"""
