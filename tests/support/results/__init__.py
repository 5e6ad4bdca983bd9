"""Builds results, and opens the reports of them."""
