"""Trains models with RAFT (`raft`) or supervised fine-tuning (`sft`), and exports data and models (`exporting`).

Both kinds of training share the settings (`spec`), the split of problems (`split`), the examples to learn (`examples`),
and the plan for the machine (`machine`). `trainer` is the child process that runs the training.
"""

OFFERED = """
    child examples.tokenized exporting.data exporting.model exporting.spec job raft.execute raft.outputs raft.page
    raft.phases raft.plan result sft.execute spec
"""
