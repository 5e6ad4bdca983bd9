"""A task presents a problem as work in a tree of files: an agent edits them, and the changes are judged.

`base` has the interface, and `registry` lists the kinds that implement it: `project`, `commit`, `function`,
`swe_bench` and `single_file`. `workspaces` opens a tree in the sandbox, `shell` runs an agent's commands there, and
`patches` turns the changes into a patch. `originals` finds the copies of a project that an answer must not see.
"""

OFFERED = """
    base commit.databases commit.installed_packages commit.own_packages commit.verifier dependencies dependencies.crates
    dependencies.indexes dependencies.installed dependencies.installed.base dependencies.installed.cmake
    dependencies.installed.python dependencies.python.declared dependencies.python.environment
    dependencies.python.installing dependencies.store function.jobs function.origins function.verifier image_needs
    originals project.applying project.command project.exit_status project.expected project.inline_tests
    project.own_tests project.task project.verifier registry shell swe_bench.cache swe_bench.predictions
    swe_bench.recipes
"""
