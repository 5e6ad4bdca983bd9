"""Presents results: at a terminal, in a notebook, as HTML, JSON, CSV, Markdown or LaTeX, and as figures.

- `content` builds the sentences and table cells that several formats share, and all `sections` of one result.
- `terminal` shows them with rich, and `files` writes JSON, CSV, Markdown, LaTeX and figures.
- `html` builds the report page, `view` serves it during a run, and `tracking` logs to MLflow, W&B and others.

Nothing here generates or judges samples. The data comes from `halo_forge.results` and `halo_forge.comparison`.
"""

OFFERED = """
    content.agent_text content.caveat_text content.listing content.numbers content.plan_text content.raft_text
    content.ranking_text content.sections.provenance content.training_plan_text files.atif files.comparison_formats
    files.figures files.table_formats html notebook terminal.code_changes terminal.comparison terminal.console
    terminal.decision terminal.markdown terminal.progress terminal.raft terminal.result terminal.samples
    terminal.sentences terminal.tables tracking.base tracking.logged tracking.post tracking.record view.catalogue
    view.server view.site
"""
