"""Presents results: at a terminal, in a notebook, as HTML, JSON, CSV, Markdown or LaTeX, and as figures.

- ``*_text`` modules build the sentences and table cells that several formats share. `numbers` formats numbers.
- `terminal`, ``*_terminal`` and `progress` show them with rich. ``*_formats`` write JSON, CSV, Markdown and LaTeX.
- `html` builds the report page, `view` serves it during a run, and `tracking` logs to MLflow, W&B and others.

Nothing here generates or judges samples. The data comes from `halo_forge.results` and `halo_forge.comparison`.
"""
