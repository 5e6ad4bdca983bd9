"""Turns a prompt into what a model reads: chat templates, fill-in-the-middle, and tokens."""
