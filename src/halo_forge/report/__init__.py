"""Presents results: at a terminal, in a notebook, as HTML, JSON, CSV, Markdown or LaTeX, and as figures.

- `content` builds the sentences and table cells that several formats share.
- `terminal` shows them with rich, and `files` writes JSON, CSV, Markdown, LaTeX and figures.
- `html` builds the report page, `view` serves it during a run, and `tracking` logs to MLflow, W&B and others.

Nothing here generates or judges samples. The data comes from `halo_forge.results` and `halo_forge.comparison`.
"""
