"""Finds, downloads and describes a model's weights: built-in, on the hub, in a directory, or in a GGUF file."""
