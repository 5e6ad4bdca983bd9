"""A task presents a problem as work in a tree of files: an agent edits them, and the changes are judged.

`base` has the interface, and `registry` lists the kinds that implement it: `project`, `commit`, `function`,
`swe_bench` and `single_file`. `workspaces` opens a tree in the sandbox, `shell` runs an agent's commands there, and
`patches` turns the changes into a patch. `opening` opens a judge for all of them.
"""
