"""Writes results for other programs and for papers: JSON, CSV, Markdown, LaTeX, ATIF and figures."""
