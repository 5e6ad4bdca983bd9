"""Says why samples have failed, from what the toolchain stated. No model is asked, and nothing is run.

`error_line` finds the line that states an error, `naming` turns it into a cause, and `counts` adds the causes up.
`halo_forge.results.reading.stored_causes` finds those of a result that has not counted them.
"""
