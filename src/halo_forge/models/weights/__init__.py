"""Finds, downloads and describes a model's weights: on the hub, in a directory, or in a GGUF file."""
