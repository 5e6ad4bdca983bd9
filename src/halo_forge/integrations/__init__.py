"""Adapters that let other tools use the workspace and the judge. Each is imported only by the tool that it serves."""
