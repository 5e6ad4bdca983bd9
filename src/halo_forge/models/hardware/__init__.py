"""Finds the machine's GPUs, and fits a model to them. Start in `layout`."""
