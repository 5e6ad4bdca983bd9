"""Exports for other programs: training data (`data`), and a model for llama.cpp and Ollama (`model`).

Nothing here prints.
"""
