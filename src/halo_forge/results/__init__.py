"""Computes results from judged samples, and reads results from files.

`schema` defines `Result` and its file, and `result_file` parses that.

Computing: `summary` builds a result, `tries` adds the later tries, and `hardware` measures memory and energy. `caveats`
finds reasons why a score may not reflect the model's skill, and `causes` says why samples have failed.

Reading: `reading` has our own results and runs, and `other_tools` those of other harnesses. `raft_run` reads the
summary of a RAFT run, and `swe_bench` an official report.

Nothing is written or printed here.
"""

OFFERED = """
    causes.counts causes.error_line causes.naming caveats.finding caveats.limit_advice caveats.missing_work
    caveats.tests failure_facts hardware.devices hardware.figures hardware.reserved hardware.sampler hardware.session
    near_misses other_tools other_tools.harbor other_tools.trials raft_run reading.companion_files reading.find
    reading.inspecting reading.newer_edits reading.programs reading.run_state reading.stored_causes reading.unfinished
    reading.unjudged result_file revisions schema shortening stages summary swe_bench tries
"""
